//! `/`: what needs attention, the services, and the newest events.

use dacapo_picture::{frame::figure, words::grouped};
use maud::{Html, html};

use super::{
    PageContext, PageError, attention, event_table,
    frame::{Head, Here, page},
    workflows::one::Sources,
};

const NEWEST_MAX: usize = 14;

/// Renders the page.
pub(crate) fn show(context: &mut PageContext<'_>, sources: Sources<'_>) -> Result<Html, PageError> {
    let (overview, note) = attention::overview(context, sources.bus)?;
    let problems = attention::list(context, &overview, sources.judged, sources.bus)?;
    let mut newest = context.log.newest(NEWEST_MAX)?;
    newest.reverse();
    let outcomes = context.log.outcomes(&newest, &context.standing)?;
    let (origin, streams) = (super::origin::card(context)?, super::streams::section(context)?);
    let standing = &context.standing;
    let body = html! {
        h1 { (context.name) }
        (origin)
        dl.figures {
            (figure("Events", &grouped(standing.end.0)))
            (figure("Keys", &grouped(standing.keys)))
            (figure("Correlations", &grouped(standing.correlations)))
            (figure("Types", &grouped(standing.types.len() as u64)))
        }
        section aria-labelledby="attention" {
            h2 #attention { "What needs attention" }
            // With a bus, the note says that it does not respond, which may explain all else.
            @if sources.bus.is_some() { (note) }
            @if let Some(progress) = sources.progress { (progress) }
            (super::forged::card(context))
            (problems)
            @if sources.bus.is_none() { (note) }
        }
        section aria-labelledby="services" { h2 #services { "Services" } (super::services::show(context, &overview)) }
        section aria-labelledby="recent" {
            h2 #recent { "Newest events" }
            @if newest.is_empty() { p.empty { "The log is empty. New events will appear here." } }
            @else {
                (event_table::table(context, &newest, &outcomes, None))
                p { a href=(context.link(&["events"])) { "All events" } }
            }
        }
        (streams)
    };
    Ok(page(context, &Head::at(Here::Overview, "Overview"), &body))
}
