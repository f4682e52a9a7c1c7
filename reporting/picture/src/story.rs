//! What led to a violation, on a page: its sentences, and the steps of a race side by side.
//!
//! The lines of a story are those of the terminal. One that is set in by two spaces is a difference from calm runs, and
//! one with more is a step or what a program wrote. The steps are drawn from the actions that the story tells.

use std::collections::{BTreeMap, BTreeSet};

use dacapo_core::{
    readable::readable,
    trace::{InProgram, What},
};
use maud::{Markup, html};

use crate::{
    detail::{Action, Detail, Kind, Request},
    run::Run,
};

/// Of a statement, and of its reply, on the page of a campaign. The page of the run has them whole.
const TEXT_CHARS_MAX: usize = 300;
/// So many different statements of a run can be searched on the page of its campaign.
const STATEMENTS_MAX: usize = 400;

/// Whose step it is.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Side<'a> {
    /// The request that began at this step.
    Request(u64),
    /// A host that works for none of the told requests.
    Host(&'a str),
}

/// The told steps of a run.
struct Steps<'a> {
    actions: Vec<&'a Action>,
    /// The first two have a column each. The steps of others lie across both.
    sides: Vec<Side<'a>>,
    requests: BTreeMap<u64, Request<'a>>,
    replies: BTreeMap<u64, &'a Action>,
    /// The page of the run, if this is another one.
    address: Option<&'a str>,
}

/// Joins the request of a trial with what was done to it, which its record keeps apart.
pub fn whole_sentences(lines: &[impl AsRef<str>]) -> Vec<String> {
    let mut lines: Vec<String> = lines.iter().map(|line| line.as_ref().to_owned()).collect();
    if lines.get(1).is_some_and(|line| line.starts_with("was ")) {
        let rest = lines.remove(1);
        lines[0].extend([" ", &rest]);
    }
    lines
}

/// A story of which only the lines are known.
pub fn of_lines(lines: &[impl AsRef<str>]) -> Markup {
    html! { div.told { @for text in whole_sentences(lines) { (line(&text)) } } }
}

/// The story of a run. On another page than its own, each step leads to the `address` of that.
pub fn of_run(run: &Run, detail: &Detail, address: Option<&str>) -> Markup {
    let Some(violation) = &run.manifest.violation else { return html! {} };
    let (lines, steps) = (whole_sentences(&violation.story()), Steps::of(run, detail, address));
    let is_trial = is_of_comparison(run);
    let is_step = |line: &String| line.starts_with("    ");
    let has_letter = |line: &String| line.starts_with("    A ") || line.starts_with("    A?");
    let blocks = lines.chunk_by(|one, other| is_step(one) == is_step(other)).collect::<Vec<_>>();
    let drawn = match steps.sides.len() {
        1.. if is_trial => blocks.iter().position(|block| is_step(&block[0])),
        2.. => blocks.iter().position(|block| block.iter().any(has_letter)),
        _ => None,
    };
    html! { div.told { @for (index, block) in blocks.iter().enumerate() {
        @let text = html! { @for text in *block { (line(text)) } };
        @if drawn == Some(index) {
            (steps.draw())
            details.twin { summary { "The steps as text" } (text) }
        } @else { (text) }
    } } }
}

/// The statements, commands and calls of a run, for a search. Those nearest to its story are kept.
pub fn statements(run: &Run, detail: &Detail) -> Markup {
    let first = detail.actions.iter().find(|it| it.is_told).map_or(run.point(), |it| it.step);
    let is_statement = |it: &&Action| matches!(it.kind, Kind::Call | Kind::Message | Kind::File) && !it.is_routine();
    let mut actions: Vec<&Action> = detail.actions.iter().filter(is_statement).collect();
    actions.sort_by_key(|it| (!it.is_told, it.step.abs_diff(first)));
    let mut seen = BTreeSet::new();
    actions.retain(|it| seen.insert(it.text.clone()));
    actions.truncate(STATEMENTS_MAX);
    actions.sort_by_key(|it| it.id);
    html! { @if !actions.is_empty() { details.twin.statements {
        summary {
            "The statements and commands of its run"
            @if seen.len() > actions.len() { " (the nearest " (actions.len()) " of " (seen.len()) ")" }
        }
        @for action in actions { p.mono data-line { span.faint { (who(action)) } " " (readable(&action.text)) } }
    } } }
}

/// Whether its violation is a trial's difference from calm runs.
pub(crate) fn is_of_comparison(run: &Run) -> bool {
    run.at(run.point()).is_some_and(|record| matches!(record.what, What::Program(InProgram::Compared { .. })))
}

fn line(text: &str) -> Markup {
    html! {
        @if text.starts_with("   ") { p.detail { (text) } }
        @else if text.starts_with(' ') { p.difference data-line { (text.trim_start()) } }
        @else { p .pattern[text.starts_with("Pattern: ")] data-line { (text) } }
    }
}

fn who(action: &Action) -> String {
    if action.is_message() { format!("{} → {}", action.host, action.peer) } else { action.host.clone() }
}

impl<'a> Side<'a> {
    fn of(action: &'a Action) -> Self {
        action.request.map_or(Self::Host(&action.host), Self::Request)
    }
}

impl<'a> Steps<'a> {
    fn of(run: &Run, detail: &'a Detail, address: Option<&'a str>) -> Self {
        let mut actions: Vec<&Action> =
            detail.actions.iter().filter(|it| it.is_told && it.kind != Kind::Undone).collect();
        let sides: BTreeSet<Side<'_>> = actions.iter().map(|action| Side::of(action)).collect();
        // A request itself is the heading of its column.
        actions.retain(|it| !(it.is_http() && it.cause.is_none() && it.request.is_some()) || it.is_deciding);
        let (sides, requests) = if actions.is_empty() {
            Default::default()
        } else {
            (Vec::from_iter(sides), detail.requests(&run.records))
        };
        Self { actions, sides, requests, replies: detail.replies(), address }
    }

    fn draw(&self) -> Markup {
        html! { div .steps .race[self.sides.len() > 1] {
            div.sides-of { @for column in 0..self.sides.len().min(2) { div { (self.heading(column)) } } }
            @for action in &self.actions { (self.step(action)) }
        } }
    }

    fn heading(&self, column: usize) -> Markup {
        html! { @match self.sides[column] {
            Side::Request(step) => {
                @if self.sides.len() > 1 { b { (Request::letter(column)) } " " }
                @if let Some(request) = self.requests.get(&step) {
                    code { (readable(&request.asked)) } " " span.faint { "→ " (readable(&request.outcome)) }
                }
            }
            Side::Host(host) => { b { (host) } " " span.faint { "other work" } }
        } }
    }

    fn step(&self, action: &Action) -> Markup {
        let column = self.sides.iter().position(|side| *side == Side::of(action)).unwrap_or_default();
        let chars_max = if self.address.is_some() { TEXT_CHARS_MAX } else { usize::MAX };
        let reply = self.replies.get(&action.id);
        let is_wrong = action.is_error || action.kind == Kind::Stop || reply.is_some_and(|reply| reply.is_error);
        let id = format!("step-{}", action.id);
        let link = self.address.map(|address| format!("{address}#{id}"));
        html! {
            a .step-of .(["left", "right", "across"][column.min(2)]) .deciding[action.is_deciding] .failing[is_wrong]
                id=[link.is_none().then_some(&id)] href=[&link] data-line {
                code { (readable(&action.brief(chars_max))) }
                @match reply {
                    Some(reply) if reply.text.eq_ignore_ascii_case(&action.text) => {}
                    Some(reply) => { " " code.reply { "→ " (readable(&reply.brief(chars_max))) } }
                    None => { @if action.kind == Kind::Call { " " code.reply { "→ no reply" } } }
                }
                small {
                    @if action.is_deciding { b { "decides" } " · " }
                    @if action.request.is_some() && self.sides.len() > 1 { (Request::letter(column)) " · " }
                    (who(action)) " · " (action.at)
                    @if action.is_guess { " · its request is a guess" }
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_sentence_is_one_paragraph_and_stays_text() {
        let page = of_lines(&["POST /a <b>", "was sent twice at once.", "What followed:", "  a is 1"]).into_string();
        assert!(page.contains(">POST /a &lt;b&gt; was sent twice at once.</p>"), "{page}");
        assert_eq!(page.matches("<p").count(), 3);
    }

    #[test]
    fn the_statements_of_a_long_run_are_limited_and_keep_those_of_its_story() {
        let call = |id| Action { id, is_told: id == 500, ..Action::new(Kind::Call, format!("GET key-{id}")) };
        let detail = Detail { actions: (1..=500).map(call).collect(), ..Detail::default() };
        let manifest = crate::run::Manifest::default();
        let run = Run { id: String::new(), path: "".into(), manifest, records: Vec::new().into() };
        let page = statements(&run, &detail).into_string();
        assert!(page.contains("the nearest 400 of 500") && page.contains("key-500") && !page.contains("key-499"));
    }
}
