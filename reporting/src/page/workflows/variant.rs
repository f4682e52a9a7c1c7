//! `/variant/{id}`: one variant, and its workflows.

use dacapo_picture::{
    frame::figure,
    words::{grouped, lasting},
};
use maud::{Html, html};

use super::elements::{Pages, share, state_chip, steps, title};
use crate::{
    ask::Ask,
    page::{
        PageContext, PageError,
        frame::{self, Head, Here},
        parts, span, state,
        summary::summary,
    },
    workflows::{Beginning, Campaigns, Row, WorkflowCounts},
};

/// Renders the page of the variant `id`.
pub(crate) fn show(
    context: &mut PageContext<'_>,
    campaigns: &Campaigns,
    id: &str,
    ask: &Ask,
) -> Result<Html, PageError> {
    let span = span::parse(context, ask)?;
    let counts = WorkflowCounts::of(context.log, &context.standing, span, None)?;
    let pages = Pages { context, ask, campaigns };
    let found = counts.rows().find(|(_, row)| row.id() == id);
    let title = found.map_or_else(|| "Variant".to_owned(), |(_, row)| title(row.example()));
    let body = html! {
        (pages.crumbs("Variant"))
        h1 { (title) @if let Some((_, row)) = found { " " (state_chip(row.progress)) } }
        (span::coverage_note(context, ask, &["variant", id], &counts))
        @match found {
            Some((beginning, row)) => { (facts(&pages, beginning, row)) (examples(&pages, beginning, row)) }
            None => p.empty { "No workflow that began among these events has this variant now." },
        }
    };
    Ok(frame::page(context, &Head::at(Here::Workflows, &title), &body))
}

fn facts(pages: &Pages<'_>, beginning: &Beginning, row: &Row) -> Html {
    let (median_us, longest_us) = row.durations_us();
    html! {
        (steps(row, beginning.usual()))
        dl.figures {
            (figure("Workflows", &format!("{} of {}", grouped(row.workflows.len() as u64), grouped(beginning.total as u64))))
            (figure("Share", &share(beginning, row)))
            (figure("Median", &lasting(median_us)))
            (figure("Longest", &lasting(longest_us)))
        }
        div.cards {
            (pages.simulation_card(row.example()))
        }
    }
}

fn examples(pages: &Pages<'_>, beginning: &Beginning, row: &Row) -> Html {
    let newest_first: Vec<_> = row.workflows.iter().rev().collect();
    let (shown, other_pages) = pages.paginate(&["variant", &row.id()], &newest_first);
    let is_unusual = row.example().variant != beginning.usual().example().variant;
    html! {
        h2 { "Examples, newest first" }
        div.scroll { table.stacked #examples {
            thead { tr {
                th scope="col" { "Key" } th scope="col" { "Began with" }
                @if row.example().obstacle.is_some() { th scope="col" { "Waits for" } }
                th scope="col" { "Since (" span.zone { "UTC" } ")" } th scope="col" .number { "Duration" }
                @if is_unusual { th scope="col" { "Compare" } }
            } }
            tbody { @for workflow in shown { tr {
                td.nowrap { (pages.workflow(workflow)) }
                td.what { bdi.data { (summary(pages.context.declared, workflow.first())) } }
                @if let Some(obstacle) = &workflow.obstacle { td.state { (state::obstacle(obstacle)) } }
                td.mono.nowrap data-label="since" { (parts::time(workflow.since())) }
                td.number.mono data-label="took" { (lasting(workflow.duration_us())) }
                @if is_unusual { td.nowrap { a href={ (pages.workflow_link(workflow)) "#usual" } { "beside the usual" } } }
            } } }
        } }
        (other_pages)
    }
}
