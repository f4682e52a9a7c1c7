//! The findings of a campaign by state, each with its story, and the search over them.

use std::collections::{BTreeMap, BTreeSet};

use dacapo_core::{
    finding::{reworded, with_expected},
    readable::readable,
};
use dacapo_harness::{campaign::result::SeedResult, report::Plain};
use dacapo_reporting::{
    run::{Detail, Run},
    story,
};
use maud::{Markup, html};

use super::CampaignPage;
use crate::{
    bugs::state::{QuietFinding, State},
    diagnose::plan_text,
    sim_command::{
        failure::{self, SavedFailure, program},
        groups::{self, Group},
        repeat,
        report::Found,
    },
};

/// The field of the search, and a choice of the states. The script shows them.
pub(super) fn search(page: &CampaignPage<'_>) -> Markup {
    let states = states(page);
    html! { form.search data-search role="search" hidden {
        input #q type="search" name="text" aria-label="Search" placeholder="Search routes, statements, commands";
        @if !states.is_empty() { label.button { input type="radio" name="state" value="" checked; "all" } }
        @for (state, number) in states {
            label.button { input type="radio" name="state" value=(state.word()); (state.word()) " " b { (number) } }
        }
        output.faint name="result" {}
    } }
}

/// The findings, if there are any. Within a state, the worst come first.
pub(super) fn section(page: &CampaignPage<'_>) -> anyhow::Result<Option<Markup>> {
    let (mut cards, mut properties) = (Vec::new(), BTreeSet::new());
    for group in groups::of(page.found) {
        cards.push((state_of_group(&group), failing(&group, &mut properties, page, true)?));
    }
    cards.extend(page.info.review.quiet.iter().map(|finding| (finding.state, quiet(finding))));
    for sentence in accepted_without_test(page) {
        let state = State::Accepted;
        cards.push((state, html! { p.card data-searched data-state=(state.word()) { (chip(state)) " " (sentence) } }));
    }
    cards.sort_by_key(|(state, _)| *state);
    Ok((!cards.is_empty()).then(|| {
        html! { section #failures data-searched-part { h2 { "Findings" } @for (_, card) in &cards { (card) } } }
    }))
}

pub(super) fn chip(state: State) -> Markup {
    let colour = match state {
        State::New | State::Known => "bad",
        State::Accepted => "quiet",
        State::Fixed => "good",
        _ => "warn",
    };
    html! { span.chip.(colour) { (state.word()) } }
}

/// How many findings have each state.
fn states(page: &CampaignPage<'_>) -> BTreeMap<State, usize> {
    let quiet = page.info.review.quiet.iter().map(|finding| finding.state);
    let accepted = accepted_without_test(page).into_iter().map(|_| State::Accepted);
    let mut states = BTreeMap::new();
    for state in groups::of(page.found).iter().map(state_of_group).chain(quiet).chain(accepted) {
        *states.entry(state).or_default() += 1;
    }
    states
}

/// The state that most needs attention.
fn state_of_group(group: &Group<'_>) -> State {
    group.others.iter().copied().map(state_of).fold(state_of(group.first), State::min)
}

fn state_of((result, saved): &Found<'_>) -> State {
    match saved {
        Some(saved) => saved.state,
        None if result.violated().is_some() => State::New,
        None => State::Undecided,
    }
}

/// The accepted findings of a test are among those of the review.
fn accepted_without_test(page: &CampaignPage<'_>) -> Vec<String> {
    if page.info.subject.has_test() { Vec::new() } else { page.tally.cut_short.sentences() }
}

fn quiet(QuietFinding { identity, state, bug, reason }: &QuietFinding) -> Markup {
    let differs = identity.differs().join(", ");
    html! { div.card.settled data-searched data-state=(state.word()) {
        (chip(*state)) " "
        @if let Some(route) = &identity.route { b.mono { (readable(route)) } " " }
        (identity.property) " " @if let Some(bug) = bug { span.faint.mono { (bug) } }
        p.faint { @if !differs.is_empty() { (readable(&differs)) ": " } (readable(reason)) }
    } }
}

/// One bug with all its seeds, or a failure that is no violation. The table of properties leads to the first of each.
/// The cards of findings with the same lines lie within that of the first.
fn failing<'a>(
    group: &Group<'a>,
    properties: &mut BTreeSet<&'a str>,
    page: &CampaignPage<'_>,
    is_outer: bool,
) -> anyhow::Result<Markup> {
    let (result, saved, state) = (group.first.0, group.first.1.as_ref(), state_of_group(group));
    let (first_of, diagnosis) = (result.failed().filter(|property| properties.insert(*property)), group.diagnosis());
    let report = Plain::default();
    failure::write(&report, group, page.info)?;
    let report = report.text();
    let smallest = failure::smallest(result, saved);
    let (violated, finding) = (smallest.violated(), smallest.finding());
    let route = saved.and_then(|saved| saved.identity.route.as_deref());
    let message = match &finding {
        Some(finding) if route.is_some() => {
            &format!("It {}", reworded(&with_expected(&finding.summary, &finding.story)))
        }
        _ => violated.map_or(&report, |violated| &violated.message),
    };
    let gist = message.lines().next().unwrap_or_default();
    let command = match saved.filter(|_| page.has_pages_of_seeds) {
        Some(saved) => Some(repeat::command("replay", &saved.added.bug, page.info.subject)),
        None => failure::replay_of(result, saved, page.info).map(|rest| format!("{} {rest}", program())),
    };
    Ok(html! {
        details.card.bad.failure id=[saved.map(|saved| &saved.added.bug.id)] open[page.found.len() == 1 + group.others.len()] data-searched[is_outer] data-state=(state.word()) {
            summary id=[first_of.map(|property| format!("of-{property}"))] {
                (chip(state)) " "
                @if let Some(title) = &diagnosis.title { b { (title) } " " }
                (result.failed().unwrap_or_default())
                @if let Some(place) = diagnosis.place() { span.gist.mono { (place) } }
                span.gist.faint { (story::with_code(&readable(gist))) }
            }
            @if let Some(file) = saved.and_then(|saved| saved.regression.as_ref()) {
                p.alert { "This bug was fixed before: the regression " (file.display()) " fails again." }
            }
            @let run = saved.filter(|_| page.info.subject.is_programs()).and_then(recorded);
            @match (&run, &finding, violated) {
                (Some((run, detail, address)), ..) => (story::of_run(run, detail, Some(address))),
                (None, Some(finding), _) => (story::without_run(&finding.story)),
                (None, None, Some(violated)) => (story::of_lines(&violated.told)),
                (None, None, None) => {}
            }
            div.command-line {
                @if let Some(saved) = saved.filter(|saved| saved.picture.is_some()) { a.button href={ (saved.added.bug.id) ".html" } { "See its run" } }
                @if let Some(command) = &command { code { (command) } button type="button" data-copy=(command) data-what="Command" hidden { "Copy" } }
            }
            @if !group.others.is_empty() { p { "The same lines cause these findings, each with its own id:" } }
            @for other in &group.others { (failing(&Group::alone(other), properties, page, false)?) }
            @if let Some((run, detail, _)) = &run { (story::statements(run, detail)) }
            @if let Some(saved) = saved { (plan(result, saved, page)) }
            details.twin open[violated.is_none()] { summary { "Terminal output" @if route.is_some() { ", and how to accept this finding" } } pre.payload data-line { (report) } }
        }
    })
}

/// The recorded run of a bug, and the address of its page.
fn recorded(saved: &SavedFailure) -> Option<(Run, Detail, String)> {
    let run = Run::open(&saved.picture.as_ref()?.1).ok().filter(|run| run.manifest.violation.is_some())?;
    let detail = Detail::of(&run);
    Some((run, detail, format!("{}.html", saved.added.bug.id)))
}

/// The seeds that found a bug, and its plan unless that is a trial, which its story tells.
fn plan(result: &SeedResult, saved: &SavedFailure, page: &CampaignPage<'_>) -> Markup {
    let bug = &saved.added.bug;
    let mut seeds = Vec::from_iter((!result.is_saved).then_some(result.seed));
    seeds.extend(&saved.again);
    html! {
        @if page.has_pages_of_seeds && !seeds.is_empty() { p.faint {
            "Found by "
            @for (index, seed) in seeds.iter().enumerate() {
                @if index > 0 { ", " } a href={ "seed-" (seed) ".html" } { (page.info.subject.run_noun()) " " (seed) }
            }
            "."
        } }
        @if saved.identity.route.is_none() { details.twin open[bug.small.is_some()] {
            summary { @match &bug.small {
                Some(small) => { "The smallest plan has " (plan_text::size(&small.plan)) "; " (plan_text::minimality(small.minimality)) }
                None => { "The plan was not shrunk, and has " (plan_text::size(&bug.plan)) }
            } }
            pre.payload { (plan_text::lines(bug.smallest()).join("\n")) }
        } }
    }
}
