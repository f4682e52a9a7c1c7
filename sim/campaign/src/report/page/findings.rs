//! Renders the findings of a campaign, sorted by state and each with its story, and the search over them.

use std::collections::{BTreeMap, BTreeSet};

use dacapo_core::readable::readable;
use dacapo_harness::findings::finding::{Identity, State};
use dacapo_picture::{detail::Detail, run::Run, story};
use maud::{Html, html};

use crate::report::{
    Entry, Level, Violation,
    campaign::{Campaign, Kind},
    plan_text,
    text::Form,
};

/// Renders the search field and a filter by state. Both are hidden until the page's script shows them.
pub(super) fn search(entries: &[&Entry]) -> Html {
    let mut states: BTreeMap<State, usize> = BTreeMap::new();
    for entry in entries {
        *states.entry(state_of_group(entry)).or_default() += 1;
    }
    html! { form.search data-search role="search" hidden {
        input #q type="search" name="text" aria-label="Search" placeholder="Search routes, statements, commands";
        @if !states.is_empty() { label.button { input type="radio" name="state" value="" checked; "all" } }
        @for (state, number) in states {
            label.button { input type="radio" name="state" value=(state.word()); (state.word()) " " b { (number) } }
        }
        output.faint name="result" {}
    } }
}

/// Renders the findings, sorted by state. Within a state, the most severe come first.
pub(super) fn section(entries: &[&Entry], campaign: &Campaign) -> Html {
    let is_alone = entries.iter().filter(|entry| entry.level != Level::Settled).count() == 1;
    let place = if is_alone { Place::Alone } else { Place::AmongOthers };
    let (mut cards, mut properties) = (Vec::new(), BTreeSet::new());
    for entry in entries {
        let card = if entry.level == Level::Settled {
            settled_card(entry)
        } else {
            failing(entry, &mut properties, campaign, place)
        };
        cards.push((state_of_group(entry), card));
    }
    cards.sort_by_key(|(state, _)| *state);
    html! { section #failures data-searched-part { h2 { "Findings" } @for (_, card) in &cards { (card) } } }
}

pub(super) fn chip(state: State) -> Html {
    let colour = match state {
        State::New | State::Known => "bad",
        State::Accepted => "quiet",
        State::Fixed => "good",
        _ => "warn",
    };
    html! { span.chip.(colour) { (state.word()) } }
}

/// Where the card of a failure is on the page.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Place {
    Alone,
    AmongOthers,
    /// Within the card of the first finding with the same lines.
    Within,
}

/// Returns the state that most needs attention in the entry's group. `State` is ordered so that this is the least.
fn state_of_group(entry: &Entry) -> State {
    let unsaved = if entry.level == Level::Violation { State::New } else { State::Undecided };
    entry.group().filter_map(|entry| entry.state).min().unwrap_or(unsaved)
}

fn settled_card(entry: &Entry) -> Html {
    let state = state_of_group(entry);
    let differs = entry.identity.as_ref().map_or_default(Identity::differs);
    html! { div.card.settled data-searched data-state=(state.word()) {
        (chip(state)) " "
        @if let Some(route) = &entry.about { b.mono { (readable(route)) } " " }
        (entry.property) " " @if let Some(id) = &entry.id { span.faint.mono { (id) } }
        p.faint { @if !differs.is_empty() { (readable(&differs.join(", "))) ": " } (entry.summary) }
    } }
}

/// Renders one bug with all its seeds, or a failure that is not a violation. The first card of each property gets the
/// anchor to which the table of properties links. `properties` holds those that have one already.
fn failing<'a>(entry: &'a Entry, properties: &mut BTreeSet<&'a str>, campaign: &Campaign, place: Place) -> Html {
    let state = state_of_group(entry);
    let diagnosis = entry.group_diagnosis();
    let violation = entry.violation.as_deref();
    let anchor = properties.insert(&entry.property).then(|| format!("of-{}", entry.property));
    let command = violation.and_then(|it| it.repeat_elsewhere.as_ref()).or(entry.repeat_command.as_ref());
    let address = format!("{}.html", entry.id.as_deref().unwrap_or_default());
    let run = if campaign.kind == Kind::Services { None } else { violation.and_then(load_recording) };
    html! {
        details.card.bad.failure id=[entry.id.as_ref()] open[place == Place::Alone] data-searched[place != Place::Within] data-state=(state.word()) {
            summary id=[anchor] {
                (chip(state)) " "
                @if let Some(title) = &diagnosis.title { b { (title) } " " }
                (entry.property)
                @if let Some(line) = diagnosis.place() { span.gist.mono { (line) } }
                span.gist.faint { (story::with_code(&entry.summary)) }
            }
            @if let Some(violation) = violation {
                @if let Some(file) = &violation.regression {
                    p.alert { "This bug was fixed before: the regression " (file.display()) " fails again." }
                }
                @match (&run, &violation.finding) {
                    (Some((run, detail)), _) => (story::of_run(run, detail, Some(&address))),
                    (None, Some(finding)) => (story::without_run(&finding.story)),
                    (None, None) => (story::of_lines(&violation.violated.told)),
                }
            }
            div.command-line {
                @if violation.is_some_and(|it| it.picture.is_some()) { a.button href=(address) { "See its run" } }
                @if let Some(command) = command { code { (command) } button type="button" data-copy=(command) data-what="Command" hidden { "Copy" } }
            }
            @if !entry.same_lines.is_empty() { p { "The same lines cause these findings, each with its own id:" } }
            @for other in &entry.same_lines { (failing(other, properties, campaign, Place::Within)) }
            @if let Some((run, detail)) = &run { (story::statements(run, detail)) }
            @if let Some(violation) = violation { (plan(violation, campaign)) }
            details.twin open[violation.is_none()] {
                summary { "Terminal output" @if entry.about.is_some() { ", and how to accept this finding" } }
                pre.payload data-line { (entry.text(Form::Full)) }
            }
        }
    }
}

/// Loads the recorded run of a bug.
fn load_recording(violation: &Violation) -> Option<(Run, Detail)> {
    let (_page, recording) = violation.picture.as_ref()?;
    let run = Run::open(recording).ok().filter(|run| run.manifest.violation.is_some())?;
    let detail = Detail::of(&run);
    Some((run, detail))
}

/// Renders the seeds that found a bug, and its plan. The plan of a trial is left out, because its story describes it.
fn plan(Violation { bug, seeds, finding, .. }: &Violation, campaign: &Campaign) -> Html {
    let Some(bug) = bug else { return Html::default() };
    html! {
        @if campaign.has_seed_pages && !seeds.is_empty() { p.faint {
            "Found by "
            @for (index, seed) in seeds.iter().enumerate() {
                @if index > 0 { ", " } a href={ "seed-" (seed) ".html" } { (campaign.run_noun()) " " (seed) }
            }
            "."
        } }
        @if finding.is_none() { details.twin open[bug.small.is_some()] {
            summary { @match &bug.small {
                Some(small) => { "The smallest plan has " (plan_text::size(&small.plan)) "; " (plan_text::minimality(small.minimality)) }
                None => { "The plan was not shrunk, and has " (plan_text::size(&bug.plan)) }
            } }
            pre.payload { (plan_text::lines(bug.smallest()).join("\n")) }
        } }
    }
}
