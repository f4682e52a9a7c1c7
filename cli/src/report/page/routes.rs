//! The routes of a test by kinds of trials, and what was not tested.

use std::collections::BTreeSet;

use dacapo_core::{finding::reworded, readable::readable};
use dacapo_harness::tested::{
    RouteRow, TrialKind,
    ledger::{Account, State, Weight},
};
use dacapo_reporting::story::with_code;
use maud::{Markup, html};

use super::{CampaignPage, findings};
use crate::sim_command::{groups, learned};

/// The columns: the kind, its name, and what its trials do.
const KINDS: [(TrialKind, &str, &str); 6] = [
    (TrialKind::Hold, "Paused", "a race in which one request is paused while the other is served"),
    (TrialKind::Timing, "Sent at once", "a race in which two requests start together"),
    (TrialKind::Strike, "Crashes", "a host is killed or loses power, or a reply is lost"),
    (TrialKind::Provider, "External services", "a call to an external service fails or is slow"),
    (TrialKind::Webhook, "Webhooks", "a webhook comes twice or out of order"),
    (TrialKind::Circumstance, "Circumstances", "one thing is as in production, such as a second click or a restart"),
];

/// The labels of the learned lines that name something as left out, each with what that means.
const LEFT_OUT: [(&str, &str); 9] = [
    ("left out", "Left out"),
    ("differs", "Not tried, since a replay differs"),
    ("stores", "Not read directly"),
    ("noise", "Not compared, since baseline runs differ"),
    ("times", "Compared only as null or not"),
    ("ignored", "Ignored as you asked"),
    ("bookkeeping", "Taken for bookkeeping"),
    ("unseen", "Judged only with --strict"),
    ("note", "Note"),
];

pub(super) fn table(page: &CampaignPage<'_>) -> Markup {
    html! { section data-searched-part {
        h2 #routes { "Routes" }
        div.scroll { table.routes {
            thead { tr {
                th scope="col" { "Route" }
                @for (_, name, meaning) in KINDS { th scope="col" title=(meaning) { (name) } }
                th scope="col" { "Findings" }
            } }
            tbody { @for row in page.tally.tested.routes.rows() { tr data-searched {
                th.mono scope="row" { (readable(row.name)) }
                @for (kind, name, _) in KINDS { @match row.trials(kind) {
                    None => td.none.faint { "–" },
                    Some((run, 0)) => td data-kind=(name) { span.chip.good[has_tested(row, kind)] { (run) " run" } },
                    Some((run, failed)) => td data-kind=(name) { span.chip.bad { (failed) " of " (run) " failed" } },
                } }
                td.found { (found_in(row, page)) }
            } } }
        } }
        p.legend { @for (_, name, meaning) in KINDS { span { b { (name) } ": " (meaning) "." } } }
        p.faint.small { "These are all trials that ran. The terminal counts a race only if its requests overlapped." }
        @if let Some(ledger) = page.tally.tested.routes.ledger() {
            (account("Requests", &ledger.requests)) (account("Pairs of requests", &ledger.rivals))
        }
    } }
}

/// The sums of the requests or the rivals, which open to show what has become of each.
fn account(title: &str, account: &Account) -> Markup {
    html! { details.twin {
        summary { (title) ", " (account.sums()) }
        dl.reasons { @for entry in &account.entries {
            dt { (readable(&entry.name)) @if entry.count > 1 { " × " (entry.count) } }
            dd { @match &entry.state {
                State::Tried => "tried",
                State::StoodFor { by } => { "like " (readable(by)) },
                State::OnlyReads => "only reads",
                State::LeftOut(reason) => {
                    span.chip.warn[reason.weight > Weight::Harmless] { "left out" } " " (shown(&reason.why))
                },
            } }
        } }
    } }
}

fn has_tested(row: RouteRow<'_>, kind: TrialKind) -> bool {
    row.untested().is_none() && (row.not_raced().is_none() || !matches!(kind, TrialKind::Hold | TrialKind::Timing))
}

/// Links to what was found in a route.
fn found_in(row: RouteRow<'_>, page: &CampaignPage<'_>) -> Markup {
    let mut failing = Vec::new();
    for group in groups::of(page.found) {
        // Findings that are shown as one get one link for each property.
        let mut properties = BTreeSet::new();
        for saved in [group.first].into_iter().chain(group.others).filter_map(|(_, saved)| saved.as_ref()) {
            if saved.identity.route.as_deref() == Some(row.name) && properties.insert(&saved.identity.property) {
                failing.push(saved);
            }
        }
    }
    html! {
        @for saved in failing {
            a href={ "#" (saved.added.bug.id) } { (saved.identity.property) } " "
        }
        @for quiet in page.info.review.quiet.iter().filter(|quiet| quiet.identity.route.as_deref() == Some(row.name)) {
            span.nowrap { (quiet.identity.property) " " (findings::chip(quiet.state)) } " "
        }
        @if row.untested().is_some() { a.chip.warn href="#untested" { "untested" } " " }
        @if row.not_raced().is_some() {
            a.chip.warn href="#untested" { @if row.was_raced() { "partly raced" } @else { "not raced" } } " "
        }
        @if row.has_warning() { a.chip.warn href="#warnings" { "warning" } }
    }
}

pub(super) fn untested(page: &CampaignPage<'_>) -> Markup {
    let (routes, info) = (&page.tally.tested.routes, page.info);
    let mut gaps: Vec<(&str, &str)> = routes.rows().filter_map(|row| Some((row.name, row.untested()?))).collect();
    let unraced: Vec<(&str, String)> = routes.rows().filter_map(|row| Some((row.name, row.not_raced()?))).collect();
    gaps.extend(unraced.iter().map(|(route, why)| (*route, why.as_str())));
    let mut omissions = routes.omissions();
    omissions.retain(|(names, why)| !gaps.iter().any(|(route, told)| route == names && told.starts_with(*why)));
    gaps.extend(omissions.iter().map(|(names, why)| (names.as_str(), *why)));
    let of_campaign = info.cut.iter().chain(&info.verdict.untested).chain(info.verdict.warnings());
    // The routes that such a sentence counts are named above.
    let of_campaign = of_campaign.filter(|sentence| !sentence.ends_with("the table says why"));
    gaps.extend(of_campaign.flat_map(|sentence| sentence.lines()).map(|line| ("The campaign", line.trim())));
    for (kind, name, _) in KINDS {
        if routes.rows().all(|row| row.trials(kind).is_none()) {
            gaps.push((name, why_none(kind, info.cut.is_some())));
        }
    }
    let mut others = Vec::new();
    for (label, line) in page.learned {
        match LEFT_OUT.iter().find(|(own, _)| own == label) {
            Some((_, meaning)) => gaps.push((*meaning, line.as_str())),
            None => others.push(learned::explained(label, line)),
        }
    }
    let others: Vec<(&str, &str)> = others.iter().map(|(label, line)| (*label, line.as_str())).collect();
    let list = |lines: &[(&str, &str)]| {
        html! { dl.reasons { @for (what, why) in lines { dt { (readable(what)) } dd { (with_evidence(why)) } } } }
    };
    html! {
        h2 #untested { "Not tested, and why" }
        @if gaps.is_empty() { p.empty { "Every route had its trials." } } @else { (list(&gaps)) }
        @if !others.is_empty() { details.twin { summary { "What else was learned from the test" } (list(&others)) } }
    }
}

/// A sentence, and the lines after it as they were printed.
fn with_evidence(text: &str) -> Markup {
    let Some((sentence, evidence)) = text.split_once('\n') else { return shown(text) };
    html! { (shown(sentence)) pre.payload { @for line in evidence.lines() { (readable(line)) "\n" } } }
}

fn shown(sentence: &str) -> Markup {
    with_code(&readable(&reworded(sentence)))
}

/// Why a campaign may have no trial of a kind.
const fn why_none(kind: TrialKind, is_cut: bool) -> &'static str {
    match kind {
        _ if is_cut => "none was run before the campaign ended",
        TrialKind::Hold => "no tried request has a statement or call at which it can be paused",
        TrialKind::Strike => "the chosen faults allow none, or no request has an effect that can be seen",
        TrialKind::Provider => "no request calls a mock with `stands_in_for`, or the chosen faults lack `reset`",
        TrialKind::Webhook => "no request looks like a webhook; --test-webhook names their routes",
        TrialKind::Circumstance => "--profile calm or --faults leaves them out, or no request could be tried",
        _ => "no request could be tried",
    }
}
