//! A run as a single HTML page, which needs no network and no other file. The same run gives the same bytes.
//!
//! It contains the whole diagram: the part around the violation as SVG, the other parts packed; the script unpacks them
//! when they are scrolled into view. Everything but these other parts is readable without the script.

use std::collections::BTreeSet;

use dacapo_core::narrate;
use maud::{DOCTYPE, Markup, PreEscaped, html};

use crate::{
    bars,
    declared::Declared,
    drawing::Drawing,
    frame::{SCRIPT, STYLE, brand, buttons, meta, notice},
    pack::Packed,
    run::{Rows, Run},
    sections,
    words::{count, grouped},
};

/// Rows of a window.
const ROWS: usize = 80;
/// What a template of the diagram begins with: what differs from its neighbours as a whole.
const BEGINNINGS: &[&str] = &[
    "<g class=\"row",
    "<text class=\"words",
    "<path class=\"message",
    "<path class=\"again",
    "<path class=\"head",
    "<path class=\"cross",
    "<line",
    "<rect class=\"open",
    "<g class=\"fault",
];
/// Only what is in the file.
pub const POLICY: &str = "default-src 'none'; style-src 'unsafe-inline'; script-src 'unsafe-inline'; img-src data:; base-uri 'none'; form-action 'none'";

/// Makes the page.
///
/// `causes` are drawings of what caused the events that the violation is about, for those who have the log.
pub fn page(run: &Run, declared: Option<&Declared>, causes: &[Markup]) -> String {
    let title = match &run.manifest.violation {
        Some(violation) => format!("{}: {} is violated", run.manifest.name, violation.property),
        None => format!("{} passed", run.manifest.name),
    };
    // Where there is no bus, what leads to the violation is marked in the diagram, which says all of it.
    let has_story = run.manifest.violation.is_some() && run.has_bus();
    let operations = bars::section(run);
    let page = html! {
        (DOCTYPE)
        html lang="en" {
            head {
                (meta(&title))
                meta http-equiv="Content-Security-Policy" content=(POLICY);
                style { (PreEscaped(STYLE)) }
            }
            body.file {
                header.top {
                    span.brand { (brand()) "dacapo" }
                    nav aria-label="Parts" {
                        @if operations.is_some() { a href="#operations" { "Operations" } }
                        a href="#diagram" { (if run.has_bus() { "Messages and events" } else { "What happened" }) }
                        @if has_story { a href="#story" { "Violation" } }
                        @if !causes.is_empty() { a href="#causes" { "Causes" } }
                        @if !run.manifest.faults.is_empty() || run.has_bus() { a href="#faults" { "Faults" } }
                    }
                    span.grow {}
                    (buttons())
                }
                main #main tabindex="-1" {
                    (sections::head(run, None))
                    @if let Some(operations) = &operations { (operations) }
                    @if has_story { (story(run)) }
                    (diagram(run))
                    (sections::knowledge(run, declared, run.point(), None, &|_| None))
                    @if !causes.is_empty() {
                        section #causes { h2 { "Causes of these events" } @for graph in causes { (graph) } }
                    }
                    div #faults { (sections::faults(&run.manifest)) }
                    (sections::plan(run))
                }
                footer.foot { span { (run.manifest.provenance) } span.grow {} span { "fingerprint " (run.manifest.fingerprint) } }
                (notice())
                script type="module" { (PreEscaped(SCRIPT)) }
            }
        }
    };
    page.into_string() + "\n"
}

fn story(run: &Run) -> Markup {
    let Some(violation) = &run.manifest.violation else { return html! {} };
    let steps = violation.steps.iter().copied().chain([violation.step]);
    let mut seen = BTreeSet::new();
    let records = steps.filter(|step| seen.insert(*step)).filter_map(|step| run.at(step));
    html! {
        section #story {
            h2 { "Records of the violation" }
            ol.story { @for record in records {
                @let line = narrate::line(record);
                li { a.mono href={ "#s" (record.step) } data-goto=(record.step) { "step " (record.step) } " "
                    span.mono.faint { (record.at) " " (line.node) } " " (line.text) }
            } }
        }
    }
}

fn diagram(run: &Run) -> Markup {
    let rows = Rows::of(run, run.has_bus());
    let diagram = Drawing::of(run, &rows).in_full();
    let at = rows.rows.partition_point(|row| row.through < run.point()).min(rows.rows.len().saturating_sub(1));
    let windows = rows.rows.len().div_ceil(ROWS);
    // What can be read from its beginning is.
    let anchor = Some(run.point()).filter(|_| windows > 1 || !diagram.is_by_host());
    let shown = at / ROWS;
    let mut packed = Packed::beginning_with(BEGINNINGS);
    for number in (0..windows).filter(|number| *number != shown) {
        let (from, to) = (number * ROWS, ((number + 1) * ROWS).min(rows.rows.len()));
        packed.add(&diagram.window(from, to, anchor).into_string());
    }
    let first = |number: usize| rows.rows.get(number * ROWS).map_or(0, |row| row.step);
    let last = |number: usize| {
        rows.rows.get(((number + 1) * ROWS).min(rows.rows.len()).saturating_sub(1)).map_or(0, |row| row.through)
    };
    html! {
        section {
            h2 #diagram { (diagram.title()) }
            p.faint { @if diagram.is_by_host() { "Each lane is a host; time runs down. " }
                (count(run.records.len() as u64, "record", "records")) "."
                @if windows > 1 { " Steps " (grouped(first(shown))) " to " (grouped(last(shown))) " are shown; scroll to see the others." } }
            @if windows > 1 { noscript { p.alert { "Without JavaScript, only these steps are shown." } } }
            div.picture.space .hosts[diagram.is_by_host()] data-zoom[!diagram.is_by_host()] tabindex="0" aria-label="Diagram of messages" data-at=(run.point()) {
                (diagram.head())
                @for number in 0..windows {
                    @if number == shown { div.chunk { (diagram.window(number * ROWS, ((number + 1) * ROWS).min(rows.rows.len()), anchor)) } }
                    @else {
                        div.chunk.packed data-piece=(if number < shown { number } else { number - 1 })
                            data-first=(first(number)) data-last=(last(number))
                            style={ "height:" (diagram.height(number * ROWS, ((number + 1) * ROWS).min(rows.rows.len()))) "px" } { "steps " (first(number)) " to " (last(number)) }
                    }
                }
            }
            (diagram.legend())
            script type="application/json" #packed { (PreEscaped(packed.into_json())) }
        }
    }
}
