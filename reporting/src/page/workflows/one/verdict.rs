//! The cards at the top of an id's page. They say what is wrong and why, so that nobody has to work it out from the graph.
//!
//! * Each source adds its findings, which are sorted by [`Rank`]. A cause comes before its symptom.
//! * Red means that something is wrong, amber that something is awaited, and green that a declaration holds.
//! * A page that has found something wrong, or an id that is not judged, shows no green.

use dacapo_check::{Problem, State, history::History};
use dacapo_core::{Event, recorded::Answered};
use dacapo_picture::{
    causes::{called, is_of_timer, step_name},
    rails::anchor,
    summary::summary,
};
use maud::{Html, html};

use super::{
    IdFacts,
    judgement::{Judgement, RuleStatus},
    waiting,
};
use crate::{
    page::{PageContext, PageError, parts, violations::breaking_position, workflows::declared::elements},
    site::RunningBus,
};

/// Up to this many events fit on a screen, so no link to one of them is needed.
const SHORT_EVENTS_MAX: usize = 12;

/// The urgency of a finding, most urgent first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Rank {
    Violated,
    Failed,
    /// A service or an external service has not responded.
    Pending,
    Stuck,
    NotJudged,
    Timer,
    Open,
    /// Nothing is wrong, but no declaration confirms that either.
    Neutral,
    Holds,
}

/// The content of one card.
pub(super) struct Finding {
    pub(super) rank: Rank,
    /// A word or two.
    pub(super) label: &'static str,
    pub(super) headline: Html,
    pub(super) details: Html,
}

impl Rank {
    fn class(self) -> &'static str {
        match self {
            Self::Violated | Self::Failed | Self::Stuck => "bad",
            Self::Pending | Self::NotJudged | Self::Timer | Self::Open => "warn",
            Self::Neutral => "plain",
            Self::Holds => "good",
        }
    }
}

pub(super) fn findings(
    context: &PageContext<'_>,
    facts: &IdFacts<'_>,
    bus: Option<&dyn RunningBus>,
) -> Result<Vec<Finding>, PageError> {
    let mut all: Vec<Finding> =
        facts.history.waits.iter().map(|wait| waiting::finding(context, facts.id, bus, wait)).collect();
    for problem in facts.problems {
        all.push(problem_finding(context, facts, problem)?);
    }
    if let Some(judgement) = facts.judgement {
        all.extend(judgement.statuses().filter_map(|status| unjudged_finding(&status)));
        all.extend(judgement.statuses().filter_map(|status| status_finding(judgement, &status)));
    }
    if all.is_empty() {
        all.extend(at_rest_finding(context, facts));
    }
    all.sort_by_key(|finding| finding.rank);
    // The ranks up to `NotJudged` say that something is wrong, unanswered or unknown.
    if all.first().is_some_and(|worst| worst.rank <= Rank::NotJudged) {
        all.retain(|finding| finding.rank != Rank::Holds);
    }
    Ok(all)
}

pub(super) fn cards(findings: &[Finding]) -> Html {
    html! { section #verdict aria-label="Verdict" { @for finding in findings { div .card .(finding.rank.class()) {
        h2 { span .chip .(finding.rank.class()) { (finding.label) } " " (finding.headline) }
        (finding.details)
    } } } }
}

/// Describes a violated or stuck id. That is the page's own id, or another in whose problem its events are involved.
fn problem_finding(context: &PageContext<'_>, facts: &IdFacts<'_>, problem: &Problem) -> Result<Finding, PageError> {
    let breaking = breaking_position(problem).and_then(|position| facts.history.index_of(position));
    let is_own = problem.id == facts.id;
    let mut statuses = facts.judgement.iter().flat_map(|judgement| judgement.statuses());
    let status = statuses.find(|status| is_own && status.declaration.name == problem.invariant);
    let details = html! {
        p {
            @if is_own { "It" } @else { (elements::id(context, &problem.id)) }
            @if problem.is_stuck { " is overdue by the rule " } @else { " has broken the rule " }
            strong { (problem.invariant) } @if !problem.line.is_empty() { " (" code { (problem.line) } ")" }
            @if problem.is_stuck { ", and open since " } @else { " at " } (parts::since(context, problem.since)) "."
            @if let Some(steps) = status.as_ref().and_then(RuleStatus::awaited_steps) { " It still awaits " strong { (steps) } "." }
        }
        @if let Some(index) = breaking { p {
            (describe_origin(context, facts.history, index)) (describe_race(context, facts.history, index))
            @if facts.history.events.len() > SHORT_EVENTS_MAX {
                " " a href={ "#" (anchor(facts.history.events[index].position)) } { "Show it below" }
            }
        } }
        @for lookup in &problem.read { p.faint {
            "The rule has read " (elements::id(context, &lookup.id)) ": "
            @match &lookup.state { Some(state) => code { bdi { (state) } }, None => "it had no event", }
        } }
        @if let Some(judgement) = facts.judgement { (judgement.judged.replay_offer(&problem.invariant, &problem.id)?) }
    };
    let (rank, label) = if problem.is_stuck { (Rank::Stuck, "Stuck") } else { (Rank::Violated, "Violated") };
    Ok(Finding { rank, label, headline: html! { bdi { (problem.message) } }, details })
}

/// Reports from which position the id is not judged. An id may be violated first, and not judged from a later event on.
fn unjudged_finding(status: &RuleStatus<'_>) -> Option<Finding> {
    let (position, reason) = status.record.not_judged()?;
    let headline = html! { (status.declaration.name) " says nothing about it from position " (position) " on" };
    Some(Finding {
        rank: Rank::NotJudged,
        label: "Not judged",
        headline,
        details: html! { p { "Why: " bdi { (reason) } } },
    })
}

/// Returns `None` for an id that is violated, stuck or not judged, because that has a finding of its own.
fn status_finding(judgement: &Judgement<'_>, status: &RuleStatus<'_>) -> Option<Finding> {
    let (name, entry) = (&status.declaration.name, &status.record.entry);
    let (rank, label, headline, details) = match status.state {
        State::Violated | State::Stuck | State::NotJudged => return None,
        State::Open | State::Waiting => {
            let headline = html! { @match (status.awaited_steps(), &entry.unsatisfied) {
                (Some(steps), _) => { "Awaits " (steps) }
                (None, Some(unsatisfied)) => bdi { (unsatisfied.message) },
                (None, None) => "It has not ended",
            } };
            let details = html! { p { "By the rule " strong { (name) } @match status.deadline() {
                Some(deadline) => { ", it counts as stuck from " span.dated { (parts::time(deadline)) } "." }
                None => ", it may wait for ever.",
            } } };
            (Rank::Open, "Open", headline, details)
        }
        State::Accepted => {
            let reasons = judgement.judged.snapshot.rules.reasons(status.index).join("; ");
            (Rank::Neutral, "Accepted", html! { "It has broken " (name) }, html! { p { bdi { (reasons) } } })
        }
        State::Satisfied => {
            // Only workflows get a card. The invariants that hold are listed further down the page.
            let ending = entry.step.as_ref()?;
            let details =
                html! { p { "The rule " strong { (name) } " holds" @if entry.is_late { ", but it was late" } "." } };
            (Rank::Holds, "Ended", html! { "Ended with " (ending) }, details)
        }
    };
    Some(Finding { rank, label, headline, details })
}

/// Returns the finding to show if nothing is wrong and no declared workflow says how the id ends.
fn at_rest_finding(context: &PageContext<'_>, facts: &IdFacts<'_>) -> Option<Finding> {
    let history = facts.history;
    let newest = history.steps().next_back().or(history.events.last())?;
    // Among the events of the last commit, the one on the id's own key is the most informative.
    let mut last_commit = history.steps().rev().take_while(|step| step.time == newest.time);
    let last = last_commit.find(|step| step.key.as_str() == facts.id).unwrap_or(newest);
    let details = html! {
        p { (describe_origin(context, history, history.index_of(last.position)?)) " " (data(context, last)) }
        p.faint.dated {
            "Since " (parts::time(last.time)) ", no service, call or timer has work for it"
            @if history.is_partial { ", as far as it was read" } ". No declared workflow says whether this is an ending."
        }
    };
    let headline = html! { "Last step " (step_name(last.event_type.as_str())) };
    Some(Finding { rank: Rank::Neutral, label: "At rest", headline, details })
}

/// Says who wrote an event, and why.
fn describe_origin(context: &PageContext<'_>, history: &History, index: usize) -> Html {
    let event = &history.events[index];
    let cause = history.causes[index].map(|cause| &history.events[cause]);
    let request = cause.and_then(|cause| Answered::of(cause)?.request);
    html! {
        @if let Some(Answered { status, request: Some(asked), .. }) = Answered::of(event) {
            strong { (event.source) } " responded to " a href=(context.event(event)) { code { (asked.method) " " (asked.path()) } }
            " with " (status)
        }
        @else if is_of_timer(event) { "A timer of " strong { (event.source) } " appended " (link(context, event)) }
        @else if let Some(outside) = cause.and_then(|cause| called(cause.event_type.as_str())) {
            (link(context, event)) " is the response of " strong { (outside) }
        } @else {
            strong { (event.source) } " wrote " (link(context, event))
            @if let Some(request) = request { " for the request " code { (request.method) " " (request.path()) } }
            @else if let Some(cause) = cause {
                " when it handled " (link(context, cause)) @if is_of_timer(cause) { ", which a timer had appended" }
            }
        }
        "."
    }
}

/// Names the step of another correlation that came between an event and its cause. That is how a race looks in a log.
fn describe_race(context: &PageContext<'_>, history: &History, index: usize) -> Html {
    let event = &history.events[index];
    let Some(cause) = history.causes[index].map(|cause| &history.events[cause]) else { return html! {} };
    let is_between = |step: &Event| cause.position < step.position && step.position < event.position;
    let other = history.steps().rev().find(|step| is_between(step) && step.correlation != event.correlation);
    html! { @if let Some(other) = other { " " (link(context, other)) " came between the two." } }
}

/// Renders a summary of the event's data, if it has any.
pub(super) fn data(context: &PageContext<'_>, event: &Event) -> Html {
    html! { @if event.data.as_str() != "null" { bdi.data { (summary(context.declared, event)) } } }
}

pub(super) fn link(context: &PageContext<'_>, event: &Event) -> Html {
    html! { a href=(context.event(event)) { (step_name(event.event_type.as_str())) } }
}
