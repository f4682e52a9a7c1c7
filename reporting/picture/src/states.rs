//! The states that the instances of programs have reported, as a table.

use std::collections::BTreeMap;

use dacapo_core::{Key, invocation::Invocation, readable::readable};
use maud::{Html, html};

use crate::{
    detail::{Detail, values},
    run::Run,
};

/// Of a longer table, only the last rows are shown.
const ROWS_MAX: usize = 40;

/// Shows, up to `step`, each state of the `chosen` key, or else of the violation's keys, or else the latest of every key.
pub fn section(run: &Run, detail: &Detail, step: u64, chosen: Option<&Key>) -> Html {
    // An invocation that reports a state is a fold.
    let reported = detail.invocations.iter().filter(|fold| fold.state.is_some() && fold.step <= step);
    // The violation's keys are those that its text mentions.
    let seen = run.manifest.violation.as_ref().map_or("", |violation| violation.seen());
    let is_wanted = |fold: &&Invocation| match chosen {
        Some(key) => key.as_str() == fold.key,
        None => values(seen).any(|word| word == fold.key),
    };
    let mut rows: Vec<&Invocation> = reported.clone().filter(is_wanted).collect();
    if rows.is_empty() && chosen.is_none() {
        let latest: BTreeMap<_, _> = reported.map(|fold| ((&fold.key, &fold.host, &fold.service), fold)).collect();
        rows = latest.into_values().collect();
        rows.sort_by_key(|fold| fold.step);
    }
    let from = rows.len().saturating_sub(ROWS_MAX);
    html! { @if !rows.is_empty() { section #states {
        h2 { "States that instances have reported" }
        @if from > 0 { p.faint { "The last " (ROWS_MAX) " of " (rows.len()) "." } }
        div.scroll { table {
            thead { tr {
                th scope="col" .number { "Step" } th scope="col" .number { "Time" }
                th scope="col" { "Host" } th scope="col" { "Key" } th scope="col" { "State" }
            } }
            tbody { @for fold in &rows[from..] { tr {
                td.number.mono { (fold.step) } td.number.mono { (fold.at) } td { (fold.host) }
                td.mono { (readable(&fold.key)) "@" (fold.version) }
                td.mono { (readable(fold.state.as_deref().unwrap_or_default())) }
            } } }
        } }
    } } }
}
