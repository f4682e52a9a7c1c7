//! The properties that a campaign has checked, the faults that struck, and what was never reached.

use std::collections::{BTreeMap, BTreeSet};

use dacapo_core::finding::reworded;
use dacapo_harness::campaign::tally::Tally;
use dacapo_reporting::{page::parts::bar, words::says_more};
use maud::{Markup, html};

use crate::{
    sim_command::{catalogue, summary::CampaignInfo},
    terminal::{count, grouped},
};

/// Violated ones first, then the user's own.
pub(super) fn properties(tally: &Tally, info: &CampaignInfo<'_>) -> Markup {
    let own = info.subject.scenario().map(|scenario| scenario.properties()).unwrap_or_default();
    let known = catalogue::properties();
    let mut sentences: BTreeMap<&str, &str> = known.iter().map(|item| (&*item.name, &*item.sentence)).collect();
    sentences.extend(own.iter().map(|property| (property.name(), property.sentence())));
    // What is demanded of every program is judged once a run.
    let of_programs = info.subject.built_in_properties().iter();
    let mut checks: BTreeMap<&str, u64> = of_programs.map(|(name, _)| (*name, tally.seeds)).collect();
    checks.extend(tally.checks.iter().map(|(name, checks)| (name.as_str(), *checks)));
    let mut violations: BTreeMap<&str, u64> = BTreeMap::new();
    for violated in tally.failed.iter().filter_map(|result| result.violated()) {
        *violations.entry(&violated.property).or_default() += 1;
        sentences.insert(&violated.property, &violated.sentence);
    }
    let mut names = Vec::from_iter(checks.keys().chain(violations.keys()).copied().collect::<BTreeSet<_>>());
    let is_built_in = |name: &str| sentences.contains_key(name) && own.iter().all(|property| property.name() != name);
    let accepted = tally.cut_short.by_finding();
    names.sort_by_key(|name| (!violations.contains_key(name), is_built_in(name)));
    html! {
        div.scroll { table {
            thead { tr { th scope="col" { "Verdict" } th scope="col" { "Property" } th scope="col" .number { "Checks" } } }
            tbody { @for name in names { tr {
                td { @match (violations.get(name), checks.get(name)) {
                    (Some(seeds), _) => { a.chip.bad href={ "#of-" (name) } { "violated" } div.faint.small { "in " (info.subject.runs(*seeds)) } }
                    _ if accepted.keys().any(|it| it.property == name) => a.chip.quiet href="#failures" { "accepted" },
                    (None, None | Some(0)) => span.chip.quiet { "never reached" },
                    (None, Some(_)) => span.chip.good { "held" },
                } }
                td.breaks { b { (name) } @if let Some(sentence) = sentences.get(name).filter(|it| says_more(it, name)) { " " span.faint { (reworded(sentence)) } } }
                td.number.mono { @if let Some(checks) = checks.get(name) { (grouped(*checks)) } }
            } } }
        } }
    }
}

pub(super) fn faults(tally: &Tally) -> Markup {
    let mut struck: Vec<_> = tally.faults.iter().filter(|(_, times)| **times > 0).collect();
    struck.sort_by_key(|(_, times)| std::cmp::Reverse(**times));
    html! {
        @if struck.is_empty() { p.empty { "No fault was injected." } }
        table.totals { tbody { @for (name, times) in &struck {
            tr { th scope="row" { (name) } td { (bar(**times, *struck[0].1)) } td.number.mono { (grouped(**times)) } }
        } } }
    }
}

pub(super) fn unreached(tally: &Tally, info: &CampaignInfo<'_>) -> Markup {
    let idle = tally.faults.iter().filter(|(_, times)| **times == 0);
    let idle = idle.map(|(name, _)| format!("faults of the kind {name} were planned, and none was injected"));
    let sentences: Vec<String> =
        info.verdict.untested.iter().chain(info.verdict.warnings()).cloned().chain(idle).collect();
    let marks: Vec<_> = info.expected.iter().filter(|mark| !tally.reached(mark.name)).collect();
    html! {
        @if sentences.is_empty() && marks.is_empty() { p.empty { "Nothing that was expected is missing." } }
        ul { @for sentence in &sentences { li { (sentence) } } }
        @if !marks.is_empty() {
            p { (marks.len()) " of " (count(info.expected.len() as u64, "situation", "situations")) " did not come about; more seeds may reach them:" }
            ul { @for mark in marks { li { b { (mark.name) } " " span.faint { (mark.risk) } } } }
        }
    }
}
