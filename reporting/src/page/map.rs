//! `/map/services`: services, and the events that they exchange.

use dacapo_picture::{frame::zoomable, words::grouped};
use maud::{Html, html};

use super::{
    PageContext, PageError,
    frame::{Head, Here, page},
    parts,
};
use crate::{
    draw::{self, map::Edge},
    filter::{Field, Filter},
    forgery::MARK,
    survey::LogStatistics,
};

/// The page.
pub fn show(context: &mut PageContext<'_>) -> Result<Html, PageError> {
    let survey = LogStatistics::of(context.log, &context.standing)?;
    let link = |name: &str| context.has_service(name).then(|| context.link(&["service", name]));
    let forged = context.log.scan().findings().unwrap_or_default().payments;
    // An edge is marked if it carries the first cause of a forged payment, and the survey has read that event.
    let edge = |pair: &(String, String)| {
        let surveyed = forged.iter().filter(|one| one.origin().0 + survey.looked_at > context.standing.end.0);
        let on_edge: Vec<_> = surveyed
            .filter(|one| one.source.as_str() == pair.0 && survey.flows[pair].contains_key(one.origin_type.as_str()))
            .collect();
        let link = on_edge.first().map(|first| context.link(&["event", first.id.as_str()]));
        Edge { mark: link.is_some().then(|| format!("{} with {MARK}", on_edge.len())), link }
    };
    let body = html! {
        h1 { "Map" }
        (super::flow::tabs(context, None))
        @if !survey.is_whole() { p.faint { "For the newest " (grouped(survey.looked_at)) " events." } }
        @if survey.flows.is_empty() { p.empty { "No service handles any of these events." } }
        @else {
            (zoomable("Map of services", &draw::map::draw(&survey.flows, &context.symbols, &link, &edge)))
            div.scroll { table {
                thead { tr { th scope="col" { "From" } th scope="col" { "To" } th scope="col" { "Type" } th scope="col" .number { "Events" } } }
                tbody { @for ((from, to), types) in &survey.flows { @for (name, number) in types { tr {
                    td { (parts::service(context, from)) }
                    td { (parts::service(context, to)) }
                    td { a href=(context.table(&format!("{} {}", Filter::of(Field::Type, name), Filter::of(Field::Source, from)))) { (name) } }
                    td.number.mono { (grouped(*number)) }
                } } } }
            } }
        }
    };
    Ok(page(context, &Head::at(Here::Map, "Map"), &body))
}
