//! The overview's section on public streams: which services take or read each event type, which types are retired,
//! and which services have moved from an old type to a new one.

use dacapo_core::{
    EventType,
    store::{Query, StoreError, Taken, service_key},
    streams::{MOVED, Moved, READINGS_NOTED, Readings, Retirements, has_version},
};
use dacapo_picture::words::day_and_clock;
use maud::{Html, html};

use super::{PageContext, parts};
use crate::filter::{Field, Filter};

/// At most this many event types are listed.
const TYPES_SHOWN: usize = 200;

/// Renders the section, or nothing if the log has no public types and no service has moved.
pub(super) fn section(context: &mut PageContext<'_>) -> Result<Html, StoreError> {
    // Retirements are folded from all their events. For the readings, and for each service's moves, the newest event is enough.
    let (mut retirements, mut readings, mut moved) = (Retirements::default(), Readings::default(), Vec::<Moved>::new());
    let mut query = Query { types: Retirements::types(), ..Query::default() };
    loop {
        let page = context.log.ask(&query)?;
        for event in &page.events {
            retirements.apply(event);
        }
        let Some(next) = page.next else { break };
        query.cursor = Some(next);
    }
    let newest_of =
        |of: &str, key| Query { key, types: vec![EventType::of(of)], newest_first: true, limit: 1, ..Query::default() };
    if let Some(noted) = context.log.ask(&newest_of(READINGS_NOTED, None))?.events.first() {
        readings.apply(noted);
    }
    let standing = &context.standing;
    for service in &standing.services {
        let last = context.log.ask(&newest_of(MOVED, Some(service_key(&service.name))))?.events;
        moved.extend(last.first().and_then(|event| event.data.to().ok()));
    }
    // A type is public if its name has a version such as `v1`, if it is retired, or if a reading of it was noted.
    let is_public = |it: &&EventType| {
        has_version(it.as_str())
            || retirements.of(it.as_str()).is_some()
            || readings.all().any(|read| read.event_type == **it)
    };
    let types: Vec<&EventType> = standing.types.iter().filter(is_public).collect();
    Ok(html! { @if !types.is_empty() || !moved.is_empty() { section aria-labelledby="streams" {
        h2 #streams { "Public streams" }
        div.scroll { table {
            thead { tr { @for name in ["Type", "Taken by", "Last read", "Retired on"] { th scope="col" { (name) } } } }
            tbody { @for event_type in types.iter().take(TYPES_SHOWN) { tr {
                th scope="row" { a href=(context.table(&Filter::of(Field::Type, event_type.as_str()).to_string())) { (event_type) } }
                td { @for service in standing.services.iter().filter(|it| Taken::find(&it.types, event_type).is_some()) {
                    (parts::service(context, service.name.as_str())) " "
                } }
                td { @for read in readings.all().filter(|it| it.event_type == **event_type) {
                    div { (read.reader) ", " (parts::time(read.time)) }
                } }
                td { @if let Some(retirement) = retirements.of(event_type.as_str()) {
                    span.chip.warn { (day_and_clock(retirement.on).0) }
                } }
            } } }
        } }
        @if types.len() > TYPES_SHOWN { p.faint { (TYPES_SHOWN) " of " (types.len()) " types are shown." } }
        @for Moved { service, moves, .. } in &moved { @for it in moves {
            p { (parts::service(context, service.as_str())) " takes " (it.new) " instead of " (it.old)
                ", which it gave up after position " (parts::position(context, it.until)) "." }
        } }
    } } })
}
