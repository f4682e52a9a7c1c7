//! `/runs`: the list of recorded runs, and a form to compare two of them.

use dacapo_core::uri::encoded;
use dacapo_picture::{
    run::{Manifest, RunError},
    words::{grouped, span},
};
use maud::{Html, html};

/// Renders the table of runs. Each run is given as its id and its manifest.
pub fn list(runs: &[(String, Manifest)]) -> Html {
    html! {
        h1 { "Runs" }
        @if runs.is_empty() { p.empty { "There are no recorded runs here. " code { "dacapo sim" } " records the first failure of a campaign; " code { "dacapo replay SEED --view" } " records any run." } }
        @else {
            div.scroll { table {
                thead { tr {
                    th scope="col" { "Run" } th scope="col" { "Scenario" } th scope="col" { "Result" } th scope="col" .number { "Step" }
                    th scope="col" .number { "Operations" } th scope="col" .number { "Faults" } th scope="col" .number { "Simulated" } th scope="col" { "Compare" }
                } }
                tbody { @for (id, manifest) in runs { tr {
                    th scope="row" { a.event href=(format!("/run/{}", encoded(id))) { (manifest.name) } }
                    td { (manifest.scenario) }
                    td { @match &manifest.violation { Some(violation) => span.chip.bad { (violation.property) }, None => span.chip.good { "passed" } } }
                    td.number.mono { @if let Some(violation) = &manifest.violation { (violation.step) } }
                    td.number.mono { (grouped(manifest.operations.len() as u64)) }
                    td.number.mono { (grouped(manifest.faults.len() as u64)) }
                    td.number.mono { (span(manifest.simulated_us)) }
                    td { @for (what, other) in &manifest.beside { a href=(format!("/compare?a={}&b={}", encoded(id), encoded(other))) { (what) } " " } }
                } } }
            } }
        }
        @if runs.len() > 1 {
            form.compare action="/compare" method="get" {
                h2 { "Compare two runs" }
                label { "First " select name="a" { @for (id, manifest) in runs { option value=(id) { (manifest.name) } } } }
                label { "Second " select name="b" { @for (id, manifest) in runs.iter().rev() { option value=(id) { (manifest.name) } } } }
                button { "Compare" }
            }
        }
    }
}

/// Lists the runs that cannot be read, with their errors.
pub(crate) fn unreadable(errors: &[RunError]) -> Html {
    html! {
        @if !errors.is_empty() {
            h2 { "Runs that cannot be read" }
            ul { @for error in errors { li { (error) } } }
        }
    }
}
