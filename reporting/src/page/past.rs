//! `/forms/{type}`, `/rehearsal/{service}`, and the section that shows a request on the page of its recorded response.

use dacapo_core::{
    Event, EventType, Position,
    personal::{Expiry, annex},
    recorded::Answered,
    store::Query,
};
use dacapo_picture::{frame::figure, words::grouped};
use maud::{Html, html};

use super::{PageContext, PageError, frame, parts};
use crate::{code::Services, forms::Forms};

/// A page counts the forms of at most this many events of a type.
const COUNTED_MAX: usize = 200_000;
/// A page rehearses the decisions of at most this many of the newest events.
const REHEARSED_MAX: u64 = 10_000;
/// At most this many positions of a finding are linked.
const POSITIONS_SHOWN: usize = 8;

/// Renders the *forms* of the event type `name`: every set of fields that it was written with.
pub(crate) fn forms(context: &mut PageContext<'_>, name: &str) -> Result<Html, PageError> {
    let missing = || PageError::Missing(format!("there is no event of the type {name:?} in this log"));
    let types = vec![EventType::new(name.to_owned()).map_err(|_| missing())?];
    let mut query = Query { types, cursor: Some(Position::ZERO), ..Query::default() };
    let (mut forms, mut counted) = (Forms::default(), 0);
    while query.cursor.is_some() && counted < COUNTED_MAX {
        let page = context.log.ask(&query)?;
        page.events.iter().for_each(|event| forms.add(event));
        query.cursor = page.next;
        counted += page.events.len();
    }
    if counted == 0 {
        return Err(missing());
    }
    let body = html! {
        p.crumbs { "Forms" }
        h1 { (name) }
        p { "Every set of fields that it was written with. A service that takes it has to read all of them." }
        @if query.cursor.is_some() { p.faint { "Of the first " (grouped(counted as u64)) " events; " code { "dacapo events --forms" } " reads all." } }
        div.scroll { table {
            thead { tr { th scope="col" { "Fields" } th scope="col" .number { "Events" } th scope="col" .number { "First" } th scope="col" .number { "Last" } } }
            tbody { @for form in forms.list() { tr {
                td.what { @for field in &form.fields { span.chip.quiet { (field) } " " } }
                td.number.mono { (grouped(form.count)) }
                td.number { (parts::position(context, form.first)) }
                td.number { (parts::position(context, form.last)) }
            } } }
        } }
        @if forms.others > 0 { p.faint { (grouped(forms.others)) " events have further forms." } }
    };
    Ok(frame::static_page(context, name, &body))
}

/// Renders the recorded decisions that the service's current code would make differently.
pub(crate) fn rehearsal(context: &mut PageContext<'_>, services: &Services, name: &str) -> Result<Html, PageError> {
    let missing =
        || PageError::Missing(format!("the code of {name:?} is not at hand; start the viewer with --services DIR"));
    let code = services.iter().find(|code| code.name() == name).ok_or_else(missing)?;
    let after = Position(context.standing.end.0.saturating_sub(REHEARSED_MAX));
    let found = context.log.unmasked(|store| code.rehearse(store, after)).map_err(PageError::Asked)?;
    let body = html! {
        p.crumbs { "Rehearsal" }
        h1 { (parts::service(context, name)) }
        p { "Today's code takes every recorded decision again, on its recorded past." }
        dl.figures {
            (figure("Decisions", &grouped(found.decisions)))
            (figure("Different", &grouped(found.different)))
            (figure("Cannot tell", &grouped(found.cannot_tell)))
        }
        @if after > Position::ZERO { p.faint { "For the newest " (grouped(REHEARSED_MAX)) " events; " code { "dacapo rehearse" } " takes all." } }
        @if found.findings.is_empty() { p.empty { "No differences." } }
        @else { div.scroll { table {
            thead { tr { th scope="col" { "Finding" } th scope="col" .number { "Times" } th scope="col" { "First positions" } } }
            tbody { @for finding in &found.findings { tr {
                td.what { @if finding.is_different { span.chip.bad { "different" } } @else { span.chip.warn { "cannot tell" } } " " bdi { (finding.what) } }
                td.number.mono { (grouped(finding.count)) }
                td { @for position in finding.positions.iter().take(POSITIONS_SHOWN) { (parts::position(context, *position)) " " } }
            } } }
        } } }
    };
    Ok(frame::static_page(context, name, &body))
}

/// Renders the request, if the event is a recorded response.
pub(super) fn request(context: &PageContext<'_>, event: &Event) -> Html {
    let Some(Answered { status, body, request: Some(asked), .. }) = Answered::of(event) else { return html! {} };
    html! { section aria-labelledby="request" {
        h2 #request { "Request" }
        dl.facts {
            dt { "Asked" } dd.mono { bdi { (asked) } " → " (status) }
            @if let Some(caller) = &asked.caller { dt { "Caller" } dd { bdi { (caller) } } }
            @if event.attributes.get(annex::ABSENCE).is_some() {
                dt { "Contents" } dd { "They have expired. " a href=(context.link(&["key", Expiry::key().as_str()])) { "How far back requests reach" } }
            } @else {
                dt { "Response" } dd.mono { bdi { (body) } }
            }
            @if !asked.read.is_empty() { dt { "Decided on" } dd.mono { @for (key, version) in &asked.read {
                @if version.0 == 0 { (key) "@0" } @else { a href={ (context.link(&["key", key.as_str()])) "?at=v" (version) } { (key) "@" (version) } } " "
            } } }
            @if !asked.left_out.is_empty() { dt { "Not on record" } dd { (asked.left_out.join(", ")) } }
        }
    } }
}
