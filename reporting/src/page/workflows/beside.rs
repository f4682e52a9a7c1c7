//! Compares a workflow, step by step, with an example of the usual variant.

use std::collections::BTreeSet;

use dacapo_picture::words::lasting;
use maud::{Html, html};

use super::elements::{Pages, share};
use crate::{
    page::summary::summary,
    progress::step_name,
    workflows::{Beginning, Workflow},
};

/// At most this many distinct steps are compared.
const ROWS_MAX: usize = 100;

/// Renders the comparison, or nothing if the workflow has the usual variant.
pub(super) fn section(pages: &Pages<'_>, workflow: &Workflow, beginning: &Beginning) -> Html {
    let row = beginning.usual();
    let usual = row.example();
    if usual.variant == workflow.variant {
        return html! {};
    }
    let names = merge_steps(workflow, usual);
    // Whether a workflow has the step, and whether it repeats it. A row is marked if the two workflows differ in either.
    let kind = |side: &Workflow, name: &str| (side.variant.steps.contains(name), side.variant.repeated.contains(name));
    html! { section {
        h2 #usual { "Beside the usual variant" }
        div.scroll { table.beside.usual {
            thead { tr {
                th scope="col" { "This one: " (workflow.key) }
                th scope="col" { a href=(pages.variant_link(row)) { "The usual one" } " (" (share(beginning, row)) "), such as " (pages.workflow(usual)) }
            } }
            tbody { @for name in names.iter().take(ROWS_MAX) {
                tr.differs[kind(workflow, name) != kind(usual, name)] { td { (cell(pages, workflow, name)) } td { (cell(pages, usual, name)) } }
            } }
        } }
        @if names.len() > ROWS_MAX { p.faint { "Only the first " (ROWS_MAX) " different steps are compared." } }
    } }
}

/// Lists the steps of both workflows, each once. A step that only `usual` has comes before the next step that both have.
fn merge_steps<'a>(own: &'a Workflow, usual: &'a Workflow) -> Vec<&'a str> {
    let mut others = usual.step_names().into_iter();
    let (mut names, mut passed) = (Vec::new(), BTreeSet::new());
    for name in own.step_names() {
        // At a step that both have, walks through the steps of `usual` up to that one, unless it has been passed already.
        while usual.variant.steps.contains(name)
            && !passed.contains(name)
            && let Some(other) = others.next()
        {
            passed.insert(other);
            if !own.variant.steps.contains(other) {
                names.push(other);
            }
        }
        names.push(name);
    }
    names.extend(others.filter(|other| !own.variant.steps.contains(*other)));
    names
}

fn cell(pages: &Pages<'_>, workflow: &Workflow, name: &str) -> Html {
    let mut occurrences = workflow.steps.iter().zip(&workflow.events).filter(|(step, _)| step.name == name);
    let Some((_, event)) = occurrences.next() else { return html! { "–" } };
    let times = 1 + occurrences.count();
    html! {
        a href=(pages.context.event(event)) { (step_name(name)) } @if times > 1 { " ×" (times) } " "
        span.mono.nowrap { "+" (lasting(workflow.offset_us(event))) }
        @if event.data.as_str() != "null" { div.small { bdi.data { (summary(pages.context.declared, event)) } } }
    }
}
