//! Renders the story of a violation: its sentences, and the steps of a race side by side.
//!
//! The lines of a story are the ones printed in the terminal. The steps are drawn from the actions that the story mentions.

mod evidence;
mod released;

use std::collections::{BTreeMap, BTreeSet};

use dacapo_core::{
    finding::{self, Line, LineKind, outermost},
    readable::readable,
    trace::{InProgram, What},
};
use maud::{Html, html};

pub use self::released::lines_of;
use crate::{
    detail::{Action, Detail, Kind, Request},
    run::Run,
};

/// On a campaign's page, a statement and its reply are cut to this length. The run's own page shows them in full.
const TEXT_CHARS_MAX: usize = 300;
/// At most this many distinct statements of a run can be searched on its campaign's page.
const STATEMENTS_MAX: usize = 400;

/// The request or host to which a step belongs.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Side<'a> {
    /// The request that began at this step.
    Request(u64),
    /// A host that acts for none of the story's requests.
    Host(&'a str),
}

/// The steps of a run that its story mentions: the actions that have `is_told`.
struct Steps<'a> {
    actions: Vec<&'a Action>,
    /// The first two have a column each. The steps of others lie across both.
    sides: Vec<Side<'a>>,
    requests: BTreeMap<u64, Request<'a>>,
    replies: BTreeMap<u64, &'a Action>,
    /// The URL of the run's page, if the steps are shown on another page.
    run_url: Option<&'a str>,
}

/// Renders a story of which only the text is known.
pub fn of_lines(lines: &[impl AsRef<str>]) -> Html {
    without_run(&lines_of(lines, false))
}

/// A story whose run was not recorded.
pub fn without_run(story: &[Line]) -> Html {
    story_markup(story, None)
}

/// Renders the story of a run. On another page than the run's own, each step links to the run's page at `address`.
pub fn of_run(run: &Run, detail: &Detail, address: Option<&str>) -> Html {
    let Some(violation) = &run.manifest.violation else { return html! {} };
    let (is_trial, steps) = (is_trial_difference(run), Steps::of(run, detail, address));
    let story = if detail.story.is_empty() { &lines_of(&violation.story(), is_trial) } else { &detail.story };
    // Steps are drawn for a request that has another side beside it, and for any trial that has steps. Requests sort first.
    let is_drawn = match steps.sides[..] {
        [] => false,
        [Side::Request(_), _, ..] => true,
        _ => is_trial,
    };
    story_markup(story, is_drawn.then_some(&steps))
}

/// Lists a run's statements, commands and calls for searching. If there are too many, those nearest to the story are kept.
pub fn statements(run: &Run, detail: &Detail) -> Html {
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
        @for action in actions { p.mono data-line { span.faint { (actor(action)) } " " (readable(&action.text)) } }
    } } }
}

/// Renders a sentence from the terminal, with text between backticks as code. With unpaired backticks, it stays as it is.
pub fn with_code(sentence: &str) -> Html {
    let parts: Vec<&str> = sentence.split('`').collect();
    if parts.len().is_multiple_of(2) || sentence.contains("``") {
        return html! { (sentence) };
    }
    html! { @for pair in parts.chunks(2) { (pair[0]) @if let Some(quoted) = pair.get(1) { code { (quoted) } } } }
}

/// Whether its violation is a trial's difference from calm runs.
pub(crate) fn is_trial_difference(run: &Run) -> bool {
    run.at(run.point()).is_some_and(|record| matches!(record.what, What::Program(InProgram::Compared { .. })))
}

fn story_markup(story: &[Line], drawn: Option<&Steps<'_>>) -> Html {
    let story = finding::whole_sentences(story);
    // A block is a stretch of comparisons, or of other lines of one kind.
    let is_one_block = |one: &Line, other: &Line| match (&one.comparison, &other.comparison) {
        (None, None) => one.kind == other.kind,
        (one, other) => one.is_some() && other.is_some(),
    };
    html! { div.told {
        @for block in story.chunk_by(is_one_block) {
            @if let Some(steps) = drawn.filter(|_| block[0].kind == LineKind::Step) {
                (steps.draw())
                details.twin { summary { "The steps as text" } (render_block(block)) }
            } @else { (render_block(block)) }
        }
        (evidence::excerpts(&story))
    } }
}

/// Renders a block of lines of the same kind.
fn render_block(block: &[Line]) -> Html {
    match block[0].kind {
        _ if block[0].comparison.is_some() => evidence::comparisons(block),
        LineKind::Step | LineKind::Detail => html! { @for text in finding::as_text(block) { p.detail { (text) } } },
        _ => html! { @for one in block { (render_line(one)) } },
    }
}

fn render_line(line: &Line) -> Html {
    match line.kind {
        LineKind::Difference | LineKind::FurtherRow => html! { p.difference data-line { (with_code(&line.text)) } },
        kind => html! { p .pattern[kind == LineKind::Pattern] data-line {
            (with_code(&line.text))
            @if let Some(source) = &line.source { " " span.faint.mono { (source.path) ":" (source.line) } }
        } },
    }
}

fn actor(action: &Action) -> String {
    if action.is_message() { format!("{} → {}", action.host, action.peer) } else { action.host.clone() }
}

impl<'a> Side<'a> {
    fn of(action: &'a Action) -> Self {
        action.request.map_or(Self::Host(&action.host), Self::Request)
    }
}

impl<'a> Steps<'a> {
    fn of(run: &Run, detail: &'a Detail, run_url: Option<&'a str>) -> Self {
        let mut actions: Vec<&Action> =
            detail.actions.iter().filter(|it| it.is_told && it.kind != Kind::Undone).collect();
        let sides: BTreeSet<Side<'_>> = actions.iter().map(|action| Side::of(action)).collect();
        // A request itself is the heading of its column, and is a step only if it is part of the cause.
        let opens_request = |it: &Action| it.is_http() && it.cause.is_none() && it.request.is_some();
        actions.retain(|it| !opens_request(it) || it.is_deciding);
        let (sides, requests) = if actions.is_empty() {
            Default::default()
        } else {
            (Vec::from_iter(sides), detail.requests(&run.records))
        };
        Self { actions, sides, requests, replies: detail.replies(), run_url }
    }

    fn draw(&self) -> Html {
        html! { div .steps .race[self.sides.len() > 1] {
            div.sides-of { @for column in 0..self.sides.len().min(2) { div { (self.draw_heading(column)) } } }
            @for action in &self.actions { (self.draw_step(action)) }
        } }
    }

    fn draw_heading(&self, column: usize) -> Html {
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

    fn draw_step(&self, action: &Action) -> Html {
        let column = self.sides.iter().position(|side| *side == Side::of(action)).unwrap_or_default();
        let chars_max = if self.run_url.is_some() { TEXT_CHARS_MAX } else { usize::MAX };
        let reply = self.replies.get(&action.id);
        let is_wrong = action.is_error || action.kind == Kind::Stop || reply.is_some_and(|reply| reply.is_error);
        let id = format!("step-{}", action.id);
        let link = self.run_url.map(|address| format!("{address}#{id}"));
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
                    @if action.is_deciding { b { "part of the cause" } " · " }
                    @if action.request.is_some() && self.sides.len() > 1 { (Request::letter(column)) " · " }
                    (actor(action)) " · " (action.at)
                    @if let Some(source) = &action.source { " · " span.mono { (outermost(source)) } }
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
    fn only_pairs_of_backticks_become_code() {
        assert_eq!(with_code("`<a>` has `b`.").into_string(), "<code>&lt;a&gt;</code> has <code>b</code>.");
        assert_eq!(with_code("`a` has `b…").into_string(), "`a` has `b…");
    }

    #[test]
    fn a_line_is_shown_by_its_kind_whatever_it_says() {
        let story =
            [LineKind::Sentence.line("    Pattern: a"), LineKind::Pattern.line("b"), LineKind::Difference.line("c")];
        let page = without_run(&story).into_string();
        assert!(page.contains(r#""pattern" data-line>b<"#) && page.contains(r#""difference" data-line>c<"#), "{page}");
        assert_eq!((page.matches("pattern").count(), page.matches("detail").count()), (1, 0));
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
