//! Runs and events as single HTML pages, which need no network and no other file. The same run gives the same bytes.

use dacapo_core::{json, store::StoreError};
use dacapo_picture::{
    declared::Declared,
    detail::Detail,
    file,
    frame::zoomable,
    run::{Knew, Run},
    words::{count, grouped},
};
use maud::{Html, html};

use crate::{
    draw::{self, graph::Picture},
    graph::{Focus, Graph, Node},
    log::Log,
    outcomes::Outcomes,
    page::parts,
    symbols::Symbols,
    tree,
};

/// The graphs of at most this many correlations are drawn.
const GRAPHS_MAX: usize = 3;

/// Renders a run as a page.
pub fn run(run: &Run, declared: Option<&Declared>) -> Result<String, StoreError> {
    let detail = Detail::of(run);
    // If an id has broken a declaration, the page shows its events with their causes already.
    let graphs = if detail.breach.is_some() { Vec::new() } else { draw_graphs(run, declared)? };
    Ok(file::page(run, &detail, declared, &graphs))
}

/// A selection of events as a single HTML page: graph, text, table.
pub fn events(
    graph: &Graph,
    symbols: &Symbols,
    outcomes: &Outcomes,
    declared: Option<&Declared>,
    title: &str,
) -> String {
    let title = if title.is_empty() { "Events" } else { title };
    let folded = graph.fold(outcomes, Focus::default());
    let event = &|node: &Node| Some(format!("#e{}", node.event.position));
    let picture = Picture { event, ..Picture::without_links(graph, &folded, symbols, outcomes) };
    let body = html! {
        h1.mono { (title) }
        p.faint { (count(graph.nodes().len() as u64, "event", "events"))
            @if folded.hidden() > 0 { "; " (grouped(folded.hidden() as u64)) " are hidden in the graph, but not in the table" } "." }
        (zoomable("Causation graph", &draw::graph::draw(&picture, declared)))
        details.twin { summary { "As text" } pre { @for line in tree::folded_lines(graph) { (line) "\n" } } }
        div.scroll { table {
            thead { tr { th scope="col" .number { "Position" } th scope="col" { (parts::time_heading()) } th scope="col" { "Type" } th scope="col" { "Key" } th scope="col" { "Source" } th scope="col" { "Payload" } } }
            tbody { @for node in graph.nodes() { @let event = &node.event; tr id={ "e" (event.position) } data-p=(event.position) {
                td.number.mono { (event.position) } td.mono.nowrap { (parts::time(event.time)) } td { (event.event_type) }
                td.mono { (event.key) "@" (event.version) } td { (event.source) } td.mono.what data-payload=(event.position) { (event.data.as_str()) }
            } } }
        } }
    };
    file::alone(title, &[], &body)
}

/// Draws the correlations of the events that the violation is about, beginning with that of the newest event.
fn draw_graphs(run: &Run, declared: Option<&Declared>) -> Result<Vec<Html>, StoreError> {
    let Some(violation) = run.manifest.violation.as_ref().filter(|_| run.has_bus()) else { return Ok(Vec::new()) };
    let mut log = Log::of_run(run)?;
    let standing = log.standing()?;
    let steps: Vec<u64> = violation.steps.iter().copied().chain([violation.step]).collect();
    let mut correlations = Vec::new();
    let positions = Knew::positions_of(&run.records, &steps);
    for position in positions.iter().rev() {
        if let Some(event) = log.at(*position)?
            && !correlations.contains(&event.correlation)
            && correlations.len() < GRAPHS_MAX
        {
            correlations.push(event.correlation.clone());
        }
    }
    let mut drawn = Vec::new();
    for correlation in correlations {
        let events = log.correlation(&correlation)?.events;
        let graph = Graph::in_log(&mut log, declared, &events)?;
        let outcomes = log.outcomes(&events, &standing)?;
        let symbols = Symbols::of(standing.services.iter().map(|service| service.name.as_str()).chain(["$bus"]));
        let selected = events.iter().map(|event| event.position).find(|position| positions.contains(position));
        let folded = graph.fold(&outcomes, Focus { part: None, selected });
        let picture = Picture { selected, ..Picture::without_links(&graph, &folded, &symbols, &outcomes) };
        drawn.push(html! {
            @match declared.and_then(|declared| events.iter().find_map(|event| declared.title(event))) {
                Some(title) => h3 { (title) " " span.faint.mono { (correlation) } },
                None => h3.mono { (correlation) },
            }
            @for event in folded.shown().into_keys().map(|index| &graph.nodes()[index].event) {
                pre hidden data-payload=(event.position) { (json::pretty(event.data.as_str())) }
            }
            div.picture { (draw::graph::draw(&picture, declared)) }
            details.twin { summary { "As text" } pre { @for line in tree::folded_lines(&graph) { (line) "\n" } } }
        });
    }
    Ok(drawn)
}
