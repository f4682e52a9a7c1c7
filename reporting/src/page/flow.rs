//! `/map`: the types of events, from causes to effects.

use dacapo_check::Snapshot;
use dacapo_picture::{frame::zoomable, words::grouped};
use maud::{Html, html};

use super::{
    PageContext, PageError,
    frame::{Head, Here, page},
    span,
};
use crate::{
    ask::Ask,
    draw, export,
    filter::Field,
    flow::{ArrowKind, Flow, Node, Readers, join_names},
    progress::step_name,
    site::{Kind, Reply, RunningBus},
    workflows::WorkflowCounts,
};

/// Renders the page, or exports the map as a file.
pub(crate) fn show(
    context: &mut PageContext<'_>,
    ask: &Ask,
    bus: Option<&dyn RunningBus>,
    declared: Option<&Snapshot<'_>>,
) -> Result<Reply, PageError> {
    let span = span::parse(context, ask)?;
    let counts = WorkflowCounts::of(context.log, &context.standing, span, None)?;
    let (readers, bus_error) = match bus.map(RunningBus::readers) {
        Some(Ok(readers)) => (readers, None),
        Some(Err(error)) => (Readers::new(), Some(error)),
        None => (Readers::new(), None),
    };
    let flow = Flow::build(context.log, &context.standing, &counts, readers, declared)?;
    match ask.get("as") {
        Some("svg") => return Ok(Reply::of(Kind::Svg, export::workflows::svg(&flow, counts.part))),
        Some("dot") => return Ok(Reply::of(Kind::Dot, export::dot::flow(&flow, &flow.caption(counts.part)))),
        Some(other) => return Err(PageError::Asked(format!("there is no format {other:?}; use svg or dot"))),
        None => {}
    }
    let order = declared.map(|_| ("edge order", "then, without a cause"));
    let files = html! {
        a.small href=(span::link(context, ask, &["map"], &[("as", "svg")])) download="map.svg" { "SVG" }
        a.small href=(span::link(context, ask, &["map"], &[("as", "dot")])) download="map.dot" { "DOT" }
    };
    let body = html! {
        h1 { "Map" }
        (span::coverage_note(context, ask, &["map"], &counts))
        (span::form(context, ask, "map"))
        (tabs(context, Some(&files)))
        @if let Some(error) = bus_error { p.alert { "Read models may be missing, since the bus cannot tell its readers: " (error) } }
        @if flow.is_capped { p.alert { "There is more than one picture can hold. The rarest types and arrows are left out." } }
        @if flow.nodes.is_empty() { p.empty { "Nothing was published in this span." } }
        @else {
            p.legend {
                @for (class, name) in [("edge", "causes"), ("edge timer", "after a timer"), ("edge read", "is read by")].into_iter().chain(order) {
                    span.line { svg width="26" height="10" aria-hidden="true" { path class=(class) d="M1 5H25" {} } (name) }
                }
                @if flow.nodes.iter().any(Node::is_untaken) { (super::parts::dashed_box("nobody takes it")) }
                span { "In a box: who publishes → who takes. Click one to light its causes and effects." }
                @if flow.nodes.iter().any(Node::has_problem) { a href=(span::link(context, ask, &["workflows"], &[])) { "Workflows that need attention" } }
            }
            (zoomable("Map of types", &draw::flow::draw(&flow, None, &|node| link(context, node))))
            @if context.live && bus.is_none() {
                p.faint { "A store does not record every program that follows its log. To see those too, start the viewer with " code { "--bus URL" } "." }
            }
            (table(context, &flow))
        }
    };
    Ok(Reply::page(page(context, &Head::at(Here::Map, "Map"), &body)))
}

/// Renders the tabs of both maps. Only the map of types has files to download.
pub(super) fn tabs(context: &PageContext<'_>, files: Option<&Html>) -> Html {
    html! { nav.tabs aria-label="Maps" {
        a href=(context.link(&["map"])) aria-current=[files.is_some().then_some("page")] data-key="1" { "Types" }
        a href=(context.link(&["map", "services"])) aria-current=[files.is_none().then_some("page")] data-key="2" { "Services" }
        @if let Some(files) = files { span.grow {} (files) }
    } }
}

fn link(context: &PageContext<'_>, node: &Node) -> Option<String> {
    if node.is_read_model {
        context.has_service(&node.name).then(|| context.link(&["service", &node.name]))
    } else {
        Some(context.table_of(Field::Type, &node.name))
    }
}

fn table(context: &PageContext<'_>, flow: &Flow) -> Html {
    html! { div.scroll { table {
        thead { tr {
            th scope="col" { "Type" } th scope="col" .number { "Events" }
            @for name in ["Work here", "Published by", "Taken by", "Leads to"] { th scope="col" { (name) } }
        } }
        tbody { @for (index, node) in flow.nodes.iter().enumerate().filter(|(_, node)| !node.is_read_model) { tr {
            th scope="row" { a href=[link(context, node)] { (node.name) } }
            td.number.mono { (grouped(node.count)) }
            td { @for (class, words) in node.badges() { span .chip .(class) { (words) } " " } }
            td { (join_names(&node.sources)) }
            td { @if node.is_untaken() { span.chip { "nobody" } } @else { (join_names(&node.takers)) } }
            td { @for arrow in flow.arrows.iter().filter(|arrow| arrow.from == index && arrow.kind != ArrowKind::Read) {
                span.chip { (grouped(arrow.count)) " × " (step_name(&flow.nodes[arrow.to].name)) } " "
            } }
        } } }
    } } }
}
