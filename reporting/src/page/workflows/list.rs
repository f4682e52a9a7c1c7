//! `/workflows`: lists the variants of guessed workflows, grouped by their *beginning*, which is their first step.

use dacapo_picture::words::{count, grouped, lasting};
use maud::{Html, html};

use super::elements::{Pages, share, state_chip, steps, title};
use crate::{
    ask::Ask,
    export,
    page::{
        PageContext, PageError,
        frame::{self, Head, Here},
        parts, span,
    },
    progress::step_name,
    site::{Kind, Reply},
    workflows::{Beginning, Campaigns, Coverage, Draft, Row, WorkflowCounts},
};

/// At most this many cards of stuck workflows are shown above the list.
const CARDS_MAX: usize = 3;
/// A card or a row names at most this many workflows. The variant's page has all of them.
const NAMED_MAX: usize = 8;

struct Tab {
    /// Its value of `?show=`.
    parameter: &'static str,
    name: &'static str,
    explanation: &'static str,
    /// Whether the tab lists a row, which is one variant with its workflows.
    lists: fn(&Campaigns, &Beginning, &Row) -> bool,
}

pub(super) const NEVER_SIMULATED: &str = "never-simulated";

const TABS: [Tab; 5] = [
    Tab {
        parameter: "",
        name: "All",
        explanation: "A workflow is all that belongs to one order or sign-up. Those with the same steps are one variant. + marks steps that the usual one lacks.",
        lists: |_, _, _| true,
    },
    Tab {
        parameter: "stuck",
        name: "Stuck",
        explanation: "A handler or a timer has failed. A workflow that only stops is not noticed, unless it is declared.",
        lists: |_, _, row| row.is_stuck(),
    },
    Tab {
        parameter: "waiting",
        name: "Waiting",
        explanation: "They wait for a service, a call or a timer.",
        lists: |_, _, row| row.progress.is_open() && !row.is_stuck(),
    },
    Tab {
        parameter: "rare",
        name: "Rare",
        explanation: "At most 1 % of the workflows that began alike went this way.",
        lists: |_, beginning, row| beginning.is_rare(row),
    },
    Tab {
        parameter: NEVER_SIMULATED,
        name: "Never simulated",
        explanation: "These endings are in this log, and no seed has reached them.",
        lists: |campaigns, _, row| campaigns.judge(row.example()) == Coverage::Never,
    },
];

/// Renders the page, or its data as JSON for `?as=json`.
pub(crate) fn show(context: &mut PageContext<'_>, campaigns: &Campaigns, ask: &Ask) -> Result<Reply, PageError> {
    let asked = ask.get("show").unwrap_or_default();
    let unknown =
        || PageError::Asked(format!("there is no list {asked:?}; use stuck, waiting, rare or {NEVER_SIMULATED}"));
    let tab = TABS.iter().find(|tab| tab.parameter == asked).ok_or_else(unknown)?;
    let span = span::parse(context, ask)?;
    let counts = WorkflowCounts::of(context.log, &context.standing, span, None)?;
    match ask.get("as") {
        Some("json") => {
            return Ok(Reply::of(Kind::Json, format!("{}\n", export::workflows::json(&counts, campaigns))));
        }
        Some(other) => return Err(PageError::Asked(format!("there is no format {other:?}; use json"))),
        None => {}
    }
    let pages = Pages { context, ask, campaigns };
    let listed: Vec<_> = counts.rows().filter(|(beginning, row)| (tab.lists)(campaigns, beginning, row)).collect();
    let (shown, other_pages) = pages.paginate(&["workflows"], &listed);
    let body = html! {
        (pages.heading(&example_key(&counts)))
        (guess_card(context, &counts))
        (span::coverage_note(context, ask, &["workflows"], &counts))
        (span::form(context, ask, "workflows"))
        @if asked.is_empty() { (stuck_cards(&pages, &counts)) }
        (tabs(&pages, &counts, asked))
        @if asked == NEVER_SIMULATED && campaigns.files.is_empty() {
            (Pages::no_campaign())
        } @else {
            p.faint { (tab.explanation) }
            @if shown.is_empty() { p.empty { "No such workflow began among these events." } }
        }
        @for rows in shown.chunk_by(|one, next| one.0.name == next.0.name) { (table(&pages, rows)) }
        (other_pages)
        @if !campaigns.files.is_empty() { (pages.compared_with()) }
    };
    Ok(Reply::page(frame::page(context, &Head::at(Here::Workflows, "Workflows"), &body)))
}

/// Says that the grouping is a guess, and offers a declaration if one holds for these workflows.
fn guess_card(context: &PageContext<'_>, counts: &WorkflowCounts) -> Html {
    let file = html! { code { "invariants.lua" } ", and start the viewer in that directory, or with " code { "--invariants FILE" } };
    html! { div.card #guess {
        h3 { "This grouping is a guess" }
        p { "It goes by causes, correlations and keys, so counts may be wrong, and a workflow that stops is not noticed." }
        // A declaration that holds for a failed run would accept its bug.
        @if context.run.as_ref().is_some_and(|run| run.manifest.violation.is_some()) {}
        @else if let Some(draft) = Draft::of(counts) {
            p {
                "This declaration holds for the " (count(draft.completed as u64, "completed workflow", "completed workflows"))
                " that it describes. Write it into " (file) ":"
            }
            pre { (draft) }
            @if !draft.waits_after.is_empty() {
                p { "Some have stopped at a step in " code { "waits_after" } ", where others went on. Remove the step, and those count as stuck." }
            }
        } @else {
            p { "No simple declaration fits these workflows. " code { "docs/guides/invariants.md" } " shows how to write one. Put it into " (file) "." }
        }
    } }
}

fn example_key(counts: &WorkflowCounts) -> String {
    counts.rows().next().map_or_else(|| "a key".to_owned(), |(_, row)| row.example().key.to_string())
}

/// Renders the tabs with their counts. "Never simulated" is offered only on a live log, and counted only if a campaign is known.
fn tabs(pages: &Pages<'_>, counts: &WorkflowCounts, asked: &str) -> Html {
    html! { nav.tabs aria-label="Lists" {
        @for (number, tab) in (1..).zip(&TABS).filter(|(_, tab)| pages.context.live || tab.parameter != NEVER_SIMULATED) {
            @let rows = counts.rows().filter(|(beginning, row)| (tab.lists)(pages.campaigns, beginning, row));
            a href=(pages.link(&["workflows"], &[("show", tab.parameter)])) aria-current=[(tab.parameter == asked).then_some("page")] data-key=(number) {
                (tab.name)
                @if tab.parameter != NEVER_SIMULATED || !pages.campaigns.files.is_empty() {
                    " " span.chip title="workflows" { (grouped(rows.map(|(_, row)| row.workflows.len() as u64).sum())) }
                }
            }
        }
        span.grow {}
        a.small href=(pages.link(&["workflows"], &[("as", "json")])) download="workflows.json" { "JSON" }
    } }
}

fn stuck_cards(pages: &Pages<'_>, counts: &WorkflowCounts) -> Html {
    html! { div.cards { @for (_, row) in counts.rows().filter(|(_, row)| row.is_stuck()).take(CARDS_MAX) { div.card.bad {
        h3 {
            (count(row.workflows.len() as u64, "workflow is", "workflows are")) " stuck: "
            a href=(pages.variant_link(row)) { (title(row.example())) }
        }
        p { (state_chip(row.progress)) }
        (examples(pages, row))
    } } } }
}

fn examples(pages: &Pages<'_>, row: &Row) -> Html {
    html! { p.examples {
        @for workflow in row.workflows.iter().take(NAMED_MAX) { (pages.workflow(workflow)) " " }
        @if row.workflows.len() > NAMED_MAX { a href=(pages.variant_link(row)) { "and " (grouped((row.workflows.len() - NAMED_MAX) as u64)) " more" } }
    } }
}

/// Renders the table for `rows`, which all have the same beginning.
fn table(pages: &Pages<'_>, rows: &[(&Beginning, &Row)]) -> Html {
    let beginning = rows[0].0;
    html! { section {
        h2 {
            "Beginning with " (step_name(&beginning.name)) " "
            span.faint.small { (count(beginning.total as u64, "workflow", "workflows")) ", " (count(beginning.rows.len() as u64, "variant", "variants")) }
        }
        div.scroll { table.variants.stacked {
            thead { tr {
                th scope="col" { "Variant" }
                @for name in ["Workflows", "Share", "Median", "Longest"] { th scope="col" .number { (name) } }
                @if !pages.campaigns.files.is_empty() { th scope="col" { "Simulation" } }
            } }
            tbody { @for (_, row) in rows { (table_row(pages, beginning, row)) } }
        } }
    } }
}

fn table_row(pages: &Pages<'_>, beginning: &Beginning, row: &Row) -> Html {
    let (usual, link) = (beginning.usual(), pages.variant_link(row));
    let (median_us, longest_us) = row.durations_us();
    html! { tr data-p=(row.example().first().position) {
        td.what {
            a.event href=(link) { (title(row.example())) } " " (state_chip(row.progress))
            @if beginning.is_rare(row) { " " span.chip { "rare" } }
            @else if std::ptr::eq(row, usual) && beginning.rows.len() > 1 { " " span.chip { "usual" } }
            (steps(row, usual))
            @if row.is_stuck() { (examples(pages, row)) }
        }
        td.number.mono data-label="workflows" { (grouped(row.workflows.len() as u64)) }
        td.number.mono data-label="share" { (share(beginning, row)) (parts::bar(row.workflows.len() as u64, beginning.total as u64)) }
        td.number.mono data-label="median" { (lasting(median_us)) }
        td.number.mono data-label="longest" { (lasting(longest_us)) }
        @match pages.campaigns.judge(row.example()) {
            Coverage::Unknown => {}
            Coverage::Reached(reached) => td { a.chip.good href=(link) { "reached: seed " (reached.seed) } },
            Coverage::NotEnded => td.faint.nowrap { "not ended yet" },
            Coverage::Never => td { a.chip.warn href=(link) { strong { "never simulated" } } },
        }
    } }
}
