//! `/variant/{id}`: one variant, and its cases.

use dacapo_check::State;
use dacapo_picture::{
    frame::figure,
    words::{grouped, lasting},
};
use maud::{Html, html};

use super::elements::{self, Verdicts, chip, steps, title};
use crate::page::{
    PageContext, PageError,
    frame::{self, Head, Here},
    workflows::elements::percent,
};

/// Renders the page, or returns `None` if no case currently has this variant.
pub(super) fn show(context: &PageContext<'_>, judged: &Verdicts<'_>, id: &str) -> Result<Option<Html>, PageError> {
    let (snapshot, selection, pages) = (judged.snapshot, judged.selection()?, judged.pages(context));
    let all = snapshot.variants(selection, &State::ALL)?;
    let Some(variant) = all.iter().find(|variant| judged.variant_id(variant) == id) else { return Ok(None) };
    let total: u64 = all.iter().filter(|other| other.declaration == variant.declaration).map(|it| it.count).sum();
    let (range, other_pages) = pages.page_range(&["variant", id], variant.count as usize);
    let path = snapshot.path(variant)?;
    let title = title(&path, variant.state);
    let body = html! {
        (pages.crumbs(judged.name(variant.declaration)))
        h1 { (title) " " (chip(variant.state)) }
        (judged.alerts())
        (steps(&path))
        dl.figures {
            (figure("Cases", &format!("{} of {}", grouped(variant.count), grouped(total))))
            (figure("Share", &percent(variant.count, total)))
            (figure("Median", &lasting(variant.median_us)))
            (figure("Longest", &lasting(variant.longest_us)))
        }
        div.cards { (judged.simulation_card(variant.declaration, &path, variant.state)) }
        h2 { @if variant.state.is_problem() { "Cases, oldest first" } @else { "Cases, newest first" } }
        div.scroll { table.stacked #examples {
            thead { tr { th scope="col" { "Id" } th scope="col" { "Since (" span.zone { "UTC" } ")" } th scope="col" .number { "Duration" } } }
            tbody { @for case in snapshot.examples(variant, selection, range.start as u64, range.len())? { tr {
                td.what { (elements::id(context, &case.id)) }
                td data-label="since" { (judged.since(case.since)) }
                td.number.mono data-label="took" { (lasting(case.duration_us)) }
            } } }
        } }
        (other_pages)
    };
    Ok(Some(frame::page(context, &Head::at(Here::Workflows, &title), &body)))
}
