//! The personal fields of an event: whose they are, and whether they are forgotten.

use dacapo_core::{
    Event,
    personal::{
        self, FORGOTTEN,
        annex::{ABSENCE, Lifetime},
    },
};
use maud::{Html, html};

use super::PageContext;

/// Renders the label that a table row gets if the event has forgotten fields, or is a request that has expired.
pub(super) fn chip(event: &Event) -> Html {
    html! { @if let Some(absence) = event.attributes.get(ABSENCE) { " " span.chip { (absence) } }
    @else if let Some(fields) = event.attributes.get(FORGOTTEN) { " " span.chip.warn title=(fields) { "forgotten" } } }
}

/// Renders the section of the event's page that lists its personal fields.
pub(super) fn section(context: &PageContext<'_>, event: &Event) -> Html {
    let parts = personal::parts(event);
    html! {
        @if !parts.is_empty() && Lifetime::of(event).is_none() {
            section aria-labelledby="personal" {
                h2 #personal { "Personal fields" }
                div.scroll { table {
                    thead { tr { th scope="col" { "Field" } th scope="col" { "About" } th scope="col" { "Value" } } }
                    tbody {
                        @for part in parts {
                            tr {
                                td.mono { (part.field) }
                                td.mono { @for person in &part.about { (person) " " } }
                                td {
                                    @if part.value().is_some() { "kept beside the log" }
                                    @else { span.chip.warn { "forgotten" } " the payload shows a placeholder" }
                                }
                            }
                        }
                    }
                } }
                p { a href=(context.link(&["key", personal::KEY])) { "All declarations and forgettings" } }
            }
        }
    }
}
