//! Renders the table of a test's routes, with a column for each kind of trial.

use std::collections::BTreeSet;

use dacapo_core::readable::readable;
use dacapo_harness::{
    campaigns::tested::TrialKind,
    runs::judging::ledger::{Account, State, Weight},
};
use dacapo_picture::story::with_code;
use maud::{Html, html};

use super::findings;
use crate::report::{
    Level, Report,
    campaign::{KINDS, Route},
};

pub(super) fn table(report: &Report) -> Html {
    html! { section data-searched-part {
        h2 #routes { "Routes" }
        div.scroll { table.routes {
            thead { tr {
                th scope="col" { "Route" }
                @for (_, name, meaning) in KINDS { th scope="col" title=(meaning) { (name) } }
                th scope="col" { "Findings" }
            } }
            tbody { @for row in &report.campaign.routes { tr data-searched {
                th.mono scope="row" { (readable(&row.name)) }
                @for (kind, name, _) in KINDS { @match row.trials.get(&kind) {
                    None => td.none.faint { "–" },
                    Some((run, 0)) => td data-kind=(name) { span.chip.good[has_tested(row, kind)] { (run) " run" } },
                    Some((run, failed)) => td data-kind=(name) { span.chip.bad { (failed) " of " (run) " failed" } },
                } }
                td.found { (found_in(row, report)) }
            } } }
        } }
        p.legend { @for (_, name, meaning) in KINDS { span { b { (name) } ": " (meaning) "." } } }
        p.faint.small { "These are all trials that ran. The terminal counts a race only if its requests overlapped." }
        @if let Some(ledger) = &report.campaign.ledger {
            (account("Requests", &ledger.requests)) (account("Pairs of requests", &ledger.rivals))
        }
    } }
}

/// Renders the totals of the requests or the rivals, which expand to show what happened to each.
fn account(title: &str, account: &Account) -> Html {
    html! { details.twin {
        summary { (title) ", " (account.sums()) }
        dl.reasons { @for entry in &account.entries {
            dt { (readable(&entry.name)) @if entry.count > 1 { " × " (entry.count) } }
            dd { @match &entry.state {
                State::Tried => "tried",
                State::StoodFor { by } => { "like " (readable(by)) },
                State::OnlyReads => "only reads",
                State::LeftOut(reason) => {
                    span.chip.warn[reason.weight > Weight::Harmless] { "left out" } " " (with_code(&reason.why))
                },
            } }
        } }
    } }
}

/// Whether passed trials of this kind count as a test of the route. Races do not if the route was not fully raced.
fn has_tested(row: &Route, kind: TrialKind) -> bool {
    let is_race = matches!(kind, TrialKind::Hold | TrialKind::Timing);
    row.is_tested && (!is_race || row.shortfall.is_none())
}

/// Renders links to the findings and warnings of a route.
fn found_in(row: &Route, report: &Report) -> Html {
    let mut found = Vec::new();
    for first in &report.entries {
        // Findings that are shown as one get one link for each property.
        let mut properties = BTreeSet::new();
        for entry in first.group() {
            if entry.about.as_ref() == Some(&row.name) && properties.insert(&entry.property) {
                found.push(entry);
            }
        }
    }
    html! {
        @for entry in found {
            @if let (Level::Violation, Some(id)) = (entry.level, &entry.id) { a href={ "#" (id) } { (entry.property) } " " }
            @else if let Some(state) = entry.state { span.nowrap { (entry.property) " " (findings::chip(state)) } " " }
        }
        @if !row.is_tested { a.chip.warn href="#untested" { "untested" } " " }
        @if let Some(shortfall) = row.shortfall { a.chip.warn href="#untested" { (shortfall) } " " }
        @if row.has_warning { a.chip.warn href="#warnings" { "warning" } }
    }
}
