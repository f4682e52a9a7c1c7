//! Shows the blind spots of declarations: ids that are not judged, warnings, and when each event type last occurred.

use dacapo_check::Row;
use dacapo_picture::words::grouped;
use maud::{Html, html};

use super::elements::{Verdicts, id};
use crate::page::{PageContext, PageError};

/// The value of `?show=` that lists the ids that are not judged.
pub(super) const NOT_JUDGED: &str = "not-judged";

/// A card names at most this many ids or warnings.
const NAMED_MAX: usize = 3;

impl Verdicts<'_> {
    /// Renders a card for each declaration that leaves ids unjudged. Unused declarations and warnings get cards only
    /// on a live log, because a single run is too short for most of them.
    pub(crate) fn blind_spots(&self, context: &PageContext<'_>, rows: &[Row]) -> Result<Html, PageError> {
        let (list, warnings) = (context.link(&["workflows"]), self.snapshot.warnings());
        let idle: Vec<&str> = rows.iter().filter(|row| row.ids == 0).map(|row| row.name.as_str()).collect();
        Ok(html! {
            @for (declaration, row) in rows.iter().enumerate().filter(|(_, row)| row.not_judged > 0) { div.card.warn {
                h3 { a href={ (list) "?show=" (NOT_JUDGED) } { (row.name) ": " (grouped(row.not_judged)) " not judged" } }
                @for listed in self.snapshot.not_judged(declaration, 0, NAMED_MAX)? {
                    p { (id(context, &listed.id)) " " bdi { (listed.reason.unwrap_or_default()) } }
                }
            } }
            @if !idle.is_empty() && context.live { div.card.warn { h3 { "No id was judged" } p { "by " (idle.join(", ")) } } }
            @if !warnings.is_empty() && context.live { div.card.warn {
                h3 { "Rules may judge less than they seem to" }
                @for warning in warnings.iter().take(NAMED_MAX) { p { bdi { (warning) } } }
                @if warnings.len() > NAMED_MAX { p { "There are " (grouped(warnings.len() as u64)) " warnings. " code { "dacapo check" } " prints all." } }
            } }
        })
    }

    /// One page of the ids that are not judged, by declaration, the oldest first.
    pub(super) fn not_judged(&self, context: &PageContext<'_>, rows: &[Row]) -> Result<Html, PageError> {
        let total: u64 = rows.iter().map(|row| row.not_judged).sum();
        let (range, other_pages) = self.pages(context).page_range(&["workflows"], total as usize);
        // The page runs on from one declaration's ids to the next one's. `skipped` counts the ids still to pass before it begins.
        let (mut shown, mut skipped) = (Vec::new(), range.start as u64);
        for (declaration, row) in rows.iter().enumerate() {
            shown.extend(self.snapshot.not_judged(declaration, skipped, range.len() - shown.len())?);
            skipped = skipped.saturating_sub(row.not_judged);
        }
        Ok(html! {
            @if shown.is_empty() { p.empty { "There is no such id." } }
            @else { div.scroll { table.stacked #ids {
                thead { tr { @for name in ["Id", "Invariant", "Why"] { th scope="col" { (name) } } } }
                tbody { @for listed in shown { tr {
                    td.nowrap { (id(context, &listed.id)) }
                    td { (listed.invariant) }
                    td.what { bdi { (listed.reason.unwrap_or_default()) } }
                } } }
            } } }
            (other_pages)
        })
    }

    /// Lists when each event type last occurred. The oldest comes first, since that type may have been renamed.
    pub(super) fn last_events(&self) -> Html {
        let mut types = Vec::from_iter(self.snapshot.last_events());
        types.sort_by_key(|(_, time)| *time);
        html! { @if !types.is_empty() { p.faint #last-came {
            "Last came: "
            @for (index, (name, time)) in types.iter().enumerate() { @if index > 0 { ", " } strong { (name) } " " (self.age(*time)) }
            "."
        } } }
    }
}
