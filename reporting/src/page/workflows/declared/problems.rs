//! The violated and the stuck ids of the whole log: as cards, and as a list.

use dacapo_check::{Row, State};
use maud::{Markup, html};

use super::elements::{Judged, id};
use crate::{
    page::{PageContext, PageError},
    words::{count, grouped},
};

/// The oldest ids, which a card names.
const NAMED_MAX: usize = 3;

pub(super) fn number(row: &Row, state: State) -> u64 {
    if state == State::Violated { row.violated } else { row.stuck }
}

impl Judged<'_> {
    /// A card for each declaration that has violated ids, and for each that has stuck ones.
    pub(super) fn attention(&self, context: &PageContext<'_>) -> Result<Markup, PageError> {
        let rows = self.snapshot.rows()?;
        let idle: Vec<&str> = rows.iter().filter(|row| row.ids == 0).map(|row| row.name.as_str()).collect();
        let all_hold = rows.iter().all(|row| row.violated + row.stuck == 0 && row.mistake.is_none());
        let is_well = all_hold && idle.is_empty() && self.snapshot.lost_variables().is_empty();
        Ok(html! {
            (self.alerts())
            div.cards #problems {
                @for state in [State::Violated, State::Stuck] {
                    @for (place, row) in rows.iter().enumerate() { @if number(row, state) > 0 { (self.card(context, place, row, state)?) } }
                }
                @if !idle.is_empty() { div.card.warn { h3 { "No id was judged" } p { "by " (idle.join(", ")) } } }
                @if is_well { div.card.good {
                    h3 { "No id is violated or stuck" }
                    p { "By " code { (self.snapshot.rules.name) } ", over " (count(self.snapshot.position().0, "event", "events")) "." }
                    @for warning in self.snapshot.warnings().iter().take(NAMED_MAX) { p.faint { (warning) } }
                } }
            }
        })
    }

    fn card(
        &self,
        context: &PageContext<'_>,
        declaration: usize,
        row: &Row,
        state: State,
    ) -> Result<Markup, PageError> {
        let (word, all) = (if state == State::Violated { "violated" } else { "stuck" }, number(row, state));
        let oldest = self.snapshot.problems(declaration, state, 0, NAMED_MAX)?;
        Ok(html! { div.card.bad {
            h3 { a href={ (context.link(&["workflows"])) "?show=" (word) } { (row.name) ": " (grouped(all)) " " (word) } }
            @if let Some(first) = oldest.first() { p { "Since " (self.since(first.since)) } }
            ul { @for problem in &oldest { li { (id(context, &problem.id)) " " bdi { (problem.message) } } } }
        } })
    }

    /// One page of all ids with this state, by declaration, the oldest first.
    pub(super) fn problems(&self, context: &PageContext<'_>, rows: &[Row], state: State) -> Result<Markup, PageError> {
        let all: u64 = rows.iter().map(|row| number(row, state)).sum();
        let (range, other_pages) = self.pages(context).range_of(&["workflows"], all as usize);
        let (mut shown, mut skipped) = (Vec::new(), range.start as u64);
        for (declaration, row) in rows.iter().enumerate() {
            shown.extend(self.snapshot.problems(declaration, state, skipped, range.len() - shown.len())?);
            skipped = skipped.saturating_sub(number(row, state));
        }
        Ok(html! {
            @if shown.is_empty() { p.empty { "There is no such id." } }
            @else { div.scroll { table.stacked #ids {
                thead { tr {
                    @for name in ["Id", "Invariant", "What is wrong"] { th scope="col" { (name) } }
                    th scope="col" { "Since (" span.zone { "UTC" } ")" }
                } }
                tbody { @for problem in &shown { tr {
                    td.nowrap { (id(context, &problem.id)) }
                    td { (problem.invariant) }
                    td.what { bdi { (problem.message) } }
                    td data-label="since" { (self.since(problem.since)) }
                } } }
            } } }
            (other_pages)
        })
    }
}
