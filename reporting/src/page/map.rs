//! `/map`: services, and the events that they exchange.

use maud::{Markup, html};

use super::{
    PageContext, PageError,
    frame::{Head, Here, page},
    parts,
};
use crate::{draw, survey::Survey, words::grouped};

/// The page.
pub fn show(context: &mut PageContext<'_>) -> Result<Markup, PageError> {
    let standing = context.standing.clone();
    let survey = Survey::of(context.log, &standing)?;
    let link = |name: &str| context.has_service(name).then(|| context.link(&["service", name]));
    let body = html! {
        h1 { "Map" }
        @if !survey.is_whole() { p.faint { "For the newest " (grouped(survey.looked_at)) " events." } }
        @if survey.flows.is_empty() { p.empty { "No service handles any of these events." } }
        @else {
            div.picture data-zoom tabindex="0" aria-label="Map of services" { (draw::map::draw(&survey.flows, &context.cast, &link)) }
            div.scroll { table {
                thead { tr { th scope="col" { "From" } th scope="col" { "To" } th scope="col" { "Type" } th scope="col" .number { "Events" } } }
                tbody { @for ((from, to), types) in &survey.flows { @for (name, number) in types { tr {
                    td { (parts::service(context, from)) }
                    td { (parts::service(context, to)) }
                    td { a href=(context.table(&format!("type:\"{name}\" source:\"{from}\""))) { (name) } }
                    td.number.mono { (grouped(*number)) }
                } } } }
            } }
        }
    };
    Ok(page(context, &Head { title: "Map", here: Here::Map, filter: "" }, &body))
}
