//! The properties that a campaign has checked, the faults that were injected, and what was never reached.

use dacapo_picture::words::{count, grouped};
use dacapo_reporting::page::parts::bar;
use maud::{Html, html};

use crate::report::{
    campaign::{Campaign, Property},
    pluralise,
};

pub(super) fn properties(campaign: &Campaign) -> Html {
    html! {
        div.scroll { table {
            thead { tr { th scope="col" { "Verdict" } th scope="col" { "Property" } th scope="col" .number { "Checks" } } }
            tbody { @for Property { name, sentence, checks, violations, is_also_violated, accepted } in &campaign.properties { tr {
                td {
                    @if *violations > 0 {
                        a.chip.bad href={ "#of-" (name) } { "violated" }
                        div.faint.small { "in " (grouped(*violations)) " " (pluralise(*violations as usize, campaign.run_noun())) }
                    }
                    @else if *is_also_violated { a.chip.bad href="#failures" { "violated" } }
                    @else if !accepted.is_empty() { a.chip.quiet href="#failures" { "accepted" } }
                    @else if checks.is_some_and(|checks| checks > 0) { span.chip.good { "held" } }
                    @else { span.chip.quiet { "never reached" } }
                }
                td.breaks { b { (name) } @if let Some(sentence) = sentence { " " span.faint { (sentence) } } }
                td.number.mono { @if let Some(checks) = checks { (grouped(*checks)) } }
            } } }
        } }
    }
}

pub(super) fn faults(campaign: &Campaign) -> Html {
    let mut injected: Vec<_> = campaign.faults.iter().filter(|(_, times)| **times > 0).collect();
    injected.sort_by_key(|(_, times)| std::cmp::Reverse(**times));
    html! {
        @if injected.is_empty() { p.empty { "No fault was injected." } }
        table.totals { tbody { @for (name, times) in &injected {
            tr { th scope="row" { (name) } td { (bar(**times, *injected[0].1)) } td.number.mono { (grouped(**times)) } }
        } } }
    }
}

pub(super) fn unreached(campaign: &Campaign) -> Html {
    let idle = campaign.faults.iter().filter(|(_, times)| **times == 0);
    let idle = idle.map(|(name, _)| format!("faults of the kind {name} were planned, and none was injected"));
    let (sentences, marks) = (idle.collect::<Vec<_>>(), &campaign.missing_marks);
    html! {
        @if sentences.is_empty() && marks.is_empty() { p.empty { "Nothing that was expected is missing." } }
        ul { @for sentence in &sentences { li { (sentence) } } }
        @if !marks.is_empty() {
            p { (marks.len()) " of " (count(campaign.expected_marks as u64, "situation", "situations")) " did not come about; more seeds may reach them:" }
            ul { @for (name, risk) in marks { li { b { (name) } " " span.faint { (risk) } } } }
        }
    }
}
