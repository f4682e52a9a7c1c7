//! A run as a single HTML page, which needs no network and no other file. The same run gives the same bytes.
//!
//! The page contains the whole diagram. The part around the violation is plain markup. The other parts are compressed,
//! and the script unpacks them when they are scrolled into view. Everything else is readable without the script.

use std::{collections::BTreeSet, io::Read as _};

use base64::prelude::*;
use dacapo_core::narrate;
use flate2::{Compression, bufread::ZlibEncoder};
use maud::{DOCTYPE, Html, html};

use crate::{
    bars, by_host,
    declared::Declared,
    detail::Detail,
    drawing::Drawing,
    frame::{SCRIPT, STYLE, brand, buttons, meta, notice, without_direction_marks},
    requests,
    run::{Rows, Run},
    sections,
    words::grouped,
};

/// The diagram is split into windows of this many rows.
const ROWS: usize = 80;
/// The content security policy, which allows only what is in the file.
pub(crate) const POLICY: &str = "default-src 'none'; style-src 'unsafe-inline'; script-src 'unsafe-inline'; img-src data:; base-uri 'none'; form-action 'none'";

/// Renders the page.
///
/// `causes` are drawings of what caused the violation's events. Only a caller that has the log can provide them.
pub fn page(run: &Run, detail: &Detail, declared: Option<&Declared>, causes: &[Html]) -> String {
    let title = match &run.manifest.violation {
        Some(violation) => format!("{}: {} is violated", run.manifest.name, violation.property),
        None => format!("{} passed", run.manifest.name),
    };
    let operations = bars::section(run);
    let requests = requests::section(run, detail, None, None);
    let parts = [
        operations.is_some().then_some(("operations", "Operations")),
        requests.is_some().then_some(("requests", "Requests")),
        Some((if detail.breach.is_some() { "history" } else { "diagram" }, "What happened")),
        (!causes.is_empty()).then_some(("causes", "Causes")),
        (!run.manifest.faults.is_empty() && !run.is_trial()).then_some(("faults", "Faults")),
    ];
    let rows = Rows::story(run);
    // If an id has failed, its events are drawn as rails at the top, and the other sections are collapsed.
    let has_rails = detail.breach.is_some();
    let hosts = html! { section {
        h2 #diagram { "What happened" }
        (by_host::filter(run, None, None, None))
        (diagram(run, &rows, &Drawing::of_story(run, &rows).with_detail(detail)))
    } };
    let states = html! {
        (crate::states::section(run, detail, run.point(), None))
        (sections::knowledge(run, declared, run.point(), None, &|_| None))
    };
    let body = html! {
        (sections::opening(run, detail, declared, None))
        @if requests.is_some() { (requests::link()) }
        @if let Some(operations) = &operations { (operations) }
        @if let Some(requests) = &requests { (requests) }
        (sections::closed(has_rails, "What each host did", &hosts))
        @if run.has_bus() {
            @let rows = Rows::of(run, true);
            details.closed #records {
                summary { "Messages and events: the bus's own records" }
                (violation_records(run))
                (diagram(run, &rows, &Drawing::of(run, &rows)))
            }
        }
        (sections::facts(run, None))
        (sections::closed(has_rails, "The states of the nodes", &states))
        @if !causes.is_empty() {
            section #causes { h2 { "Causes of these events" } @for graph in causes { (graph) } }
        }
        @if !run.is_trial() { div #faults { (sections::faults(&run.manifest)) } }
        (sections::plan(run))
    };
    alone(&title, &parts.into_iter().flatten().collect::<Vec<_>>(), &body)
}

/// Renders a standalone page with its stylesheet and script inlined. `parts` are the ids and names that its header links to.
pub fn alone(title: &str, parts: &[(&str, &str)], body: &Html) -> String {
    let page = html! {
        (DOCTYPE)
        html lang="en" {
            head {
                (meta(title))
                meta http-equiv="Content-Security-Policy" content=(POLICY);
                style { (Html::from_already_escaped_const(STYLE)) }
            }
            body.file {
                header.top {
                    span.brand { (brand()) "dacapo" }
                    @if !parts.is_empty() { nav aria-label="Parts" { @for (id, name) in parts { a href={ "#" (id) } { (name) } } } }
                    span.grow {}
                    (buttons())
                }
                main #main tabindex="-1" { (without_direction_marks(body)) }
                (notice())
                script type="module" { (Html::from_already_escaped_const(SCRIPT)) }
            }
        }
    };
    page.into_string() + "\n"
}

fn violation_records(run: &Run) -> Html {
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

/// Renders all windows. The one with the step that the run is about is plain markup, and the others are compressed.
fn diagram(run: &Run, rows: &Rows, diagram: &Drawing<'_>) -> Html {
    let point_row = rows.rows.partition_point(|row| row.through < run.point()).min(rows.rows.len().saturating_sub(1));
    let windows = rows.rows.len().div_ceil(ROWS).max(1);
    // A story that fits in one window gets no anchor, so that it is read from its beginning.
    let anchor = (windows > 1 || !diagram.is_by_host()).then_some(run.point());
    let shown = point_row / ROWS;
    let end_row = |number: usize| ((number + 1) * ROWS).min(rows.rows.len());
    let window = |number: usize| diagram.window(number * ROWS, end_row(number), anchor);
    // The first and the last step of a window.
    let first = |number: usize| rows.rows.get(number * ROWS).map_or(0, |row| row.step);
    let last = |number: usize| rows.rows.get(end_row(number).saturating_sub(1)).map_or(0, |row| row.through);
    html! {
        div {
            @if windows > 1 { noscript { p.alert { "Without JavaScript, only steps " (grouped(first(shown))) " to " (grouped(last(shown))) " are shown." } } }
            div.picture.space .short[windows == 1] .hosts[diagram.is_by_host()] tabindex="0" aria-label="Diagram of messages" data-at=(run.point()) {
                (diagram.head())
                @for number in 0..windows {
                    @if number == shown { div.chunk { (window(number)) } }
                    @else {
                        div.chunk.packed data-packed=(compress(&window(number)))
                            data-first=(first(number)) data-last=(last(number))
                            style={ "height:" (diagram.height(number * ROWS, end_row(number))) "px" } { "steps " (first(number)) " to " (last(number)) }
                    }
                }
            }
            (diagram.legend())
        }
    }
}

/// Compresses markup in the format that browsers call `deflate`, and encodes it as Base64.
fn compress(markup: &Html) -> String {
    let mut bytes = Vec::new();
    let read =
        ZlibEncoder::new(markup.clone().into_string().as_bytes(), Compression::default()).read_to_end(&mut bytes);
    debug_assert!(read.is_ok(), "it reads from memory");
    BASE64_STANDARD.encode(bytes)
}
