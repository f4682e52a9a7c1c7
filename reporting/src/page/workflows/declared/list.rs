//! `/workflows`: what is violated or stuck, and the variants of each workflow.

use std::collections::{BTreeMap, BTreeSet};

use dacapo_check::{Row, State, Variant};
use dacapo_picture::words::{count, grouped, lasting};
use maud::{Html, html};

use super::{
    blind::NOT_JUDGED,
    elements::{Verdicts, chip, steps, title},
    problems::id_count,
};
use crate::{
    export,
    page::{
        PageContext, PageError, attention,
        frame::{self, Head, Here},
        parts, span,
        workflows::{
            elements::{Pages, percent},
            list::NEVER_SIMULATED,
        },
    },
    site::{Kind, Reply},
    workflows::{InCampaign, RARE_ONE_IN},
};

struct Tab {
    /// Its value of `?show=`.
    parameter: &'static str,
    name: &'static str,
    explanation: &'static str,
    content: Content,
}

/// What a tab lists.
#[derive(Clone, Copy)]
enum Content {
    Ids(State),
    NotJudged,
    /// The variants that the function accepts.
    Variants(fn(&Line<'_>) -> bool),
}

const TABS: [Tab; 7] = [
    Tab {
        parameter: "",
        name: "All",
        explanation: "Cases with the same declared steps in the same order are one variant. Times run from the first step to the last.",
        content: Content::Variants(|_| true),
    },
    Tab {
        parameter: "violated",
        name: "Violated",
        explanation: "These ids of the whole log have broken an invariant, grouped by what broke. In the list, the oldest come first. An id counts once for each invariant.",
        content: Content::Ids(State::Violated),
    },
    Tab {
        parameter: "stuck",
        name: "Stuck",
        explanation: "These ids of the whole log have been open for longer than their declaration allows, grouped by cause. In the list, the oldest come first. An id counts once for each declaration.",
        content: Content::Ids(State::Stuck),
    },
    Tab {
        parameter: "waiting",
        name: "Waiting",
        explanation: "They have not ended, and are in time.",
        content: Content::Variants(|line| matches!(line.variant.state, State::Open | State::Waiting)),
    },
    Tab {
        parameter: "rare",
        name: "Rare",
        explanation: "At most 1 % of the cases of their workflow went this way.",
        content: Content::Variants(|line| line.variant.count * RARE_ONE_IN as u64 <= line.total),
    },
    Tab {
        parameter: NEVER_SIMULATED,
        name: "Never simulated",
        explanation: "These variants are in this log, and no seed has reached them.",
        content: Content::Variants(|line| line.simulated == InCampaign::Never),
    },
    Tab {
        parameter: NOT_JUDGED,
        name: "Not judged",
        explanation: "For these ids a function has failed, or has read a forgotten value. Their later events are not judged.",
        content: Content::NotJudged,
    },
];

/// A tab shows the counts of at most this many declarations.
const TAB_COUNTS_MAX: usize = 3;

/// A variant, with the figures that its table row needs.
struct Line<'a> {
    variant: Variant,
    /// The number of cases of the variant's workflow, over all variants.
    total: u64,
    simulated: InCampaign<'a>,
}

/// Renders the page, or its data as JSON for `?as=json`.
pub(super) fn show(context: &mut PageContext<'_>, judged: &Verdicts<'_>) -> Result<Reply, PageError> {
    let Verdicts { snapshot, campaigns, ask, .. } = *judged;
    let asked = ask.get("show").unwrap_or_default();
    let unknown =
        format!("there is no list {asked:?}; use violated, stuck, waiting, rare, {NEVER_SIMULATED} or {NOT_JUDGED}");
    let tab = TABS.iter().find(|tab| tab.parameter == asked).ok_or(PageError::Asked(unknown))?;
    match ask.get("as") {
        Some("json") => {
            let json = export::declared::json(context.log, snapshot, judged.selection()?, campaigns)?;
            return Ok(Reply::of(Kind::Json, format!("{json}\n")));
        }
        Some(other) => return Err(PageError::Asked(format!("there is no format {other:?}; use json"))),
        None => {}
    }
    // A row has the figures of one declaration, and a line those of one variant.
    let (rows, lines) = (snapshot.rows()?, variant_lines(judged)?);
    let is_all_tab = asked.is_empty();
    let problems = match tab.content {
        Content::Ids(State::Violated) => judged.violated_list(context, &rows)?,
        Content::Ids(_) => judged.stuck_list(context, &rows)?,
        _ if is_all_tab => {
            let (overview, _) = attention::overview(context, judged.bus)?;
            attention::list(context, &overview, Some(judged), judged.bus)?
        }
        _ => html! {},
    };
    let pages = judged.pages(context);
    let body = html! {
        (pages.heading("an id"))
        p.part { "The whole log: " (count(snapshot.position().0, "event", "events")) ", judged by " code { (snapshot.rules.name) } "." }
        @if let Content::Variants(_) = tab.content { (span::form(context, ask, "workflows")) }
        @if is_all_tab { h2.hidden { "What needs attention" } (problems) } @else { (judged.alerts()) }
        (tabs(&pages, &rows, &lines, asked))
        p.faint { (tab.explanation) }
        @match tab.content {
            _ if asked == NEVER_SIMULATED && !campaigns.has_paths() => (Pages::no_campaign()),
            Content::Ids(_) => { h2.hidden { (tab.name) } (problems) }
            Content::NotJudged => (judged.not_judged(context, &rows)?),
            Content::Variants(has) => (tables(judged, &pages, &lines, has)?),
        }
        @if campaigns.has_paths() { (pages.compared_with()) }
        @if is_all_tab {
            h2 { "What was judged" }
            ul #judged {
                @for row in &rows { li { strong { (row.name) } ": " (row) } }
                @for warning in snapshot.warnings() { li { span.chip.warn { "warning" } " " (warning) } }
            }
            (judged.last_events())
        }
    };
    Ok(Reply::page(frame::page(context, &Head::at(Here::Workflows, "Workflows"), &body)))
}

fn variant_lines<'a>(judged: &Verdicts<'a>) -> Result<Vec<Line<'a>>, PageError> {
    let variants = judged.snapshot.variants(judged.selection()?, &State::ALL)?;
    let mut totals: BTreeMap<usize, u64> = BTreeMap::new();
    for variant in &variants {
        *totals.entry(variant.declaration).or_default() += variant.count;
    }
    let line = |variant: Variant| Line {
        total: totals[&variant.declaration],
        simulated: judged.campaigns.judge_digest(judged.name(variant.declaration), variant.digest, variant.state),
        variant,
    };
    Ok(variants.into_iter().map(line).collect())
}

fn tabs(pages: &Pages<'_>, rows: &[Row], lines: &[Line<'_>], asked: &str) -> Html {
    let size = |tab: &Tab| match tab.content {
        Content::Ids(state) => format_counts(rows, |row| id_count(row, state)),
        Content::NotJudged => format_counts(rows, |row| row.not_judged),
        Content::Variants(has) => grouped(lines.iter().filter(|line| has(line)).map(|line| line.variant.count).sum()),
    };
    let is_shown = |tab: &&Tab| tab.parameter != NOT_JUDGED || rows.iter().any(|row| row.not_judged > 0);
    html! { nav.tabs aria-label="Lists" {
        @for (key, tab) in (1..).zip(TABS.iter().filter(is_shown)) {
            a href=(pages.link(&["workflows"], &[("show", tab.parameter)])) aria-current=[(tab.parameter == asked).then_some("page")] data-key=(key) {
                (tab.name)
                @if tab.parameter != NEVER_SIMULATED || pages.campaigns.has_paths() { " " span.chip { (size(tab)) } }
            }
        }
        span.grow {}
        a.small href=(pages.link(&["workflows"], &[("as", "json")])) download="workflows.json" { "JSON" }
    } }
}

/// Writes `6 + 5` for two declarations. A sum would look like a number of ids, although both may mean the same ones.
fn format_counts(rows: &[Row], number: impl Fn(&Row) -> u64) -> String {
    let mut numbers: Vec<String> = rows.iter().map(number).filter(|it| *it > 0).map(grouped).collect();
    if numbers.len() > TAB_COUNTS_MAX {
        numbers.truncate(TAB_COUNTS_MAX);
        numbers.push("…".to_owned());
    }
    if numbers.is_empty() { "0".to_owned() } else { numbers.join(" + ") }
}

fn tables(
    judged: &Verdicts<'_>,
    pages: &Pages<'_>,
    all: &[Line<'_>],
    is_listed: fn(&Line<'_>) -> bool,
) -> Result<Html, PageError> {
    let listed: Vec<&Line<'_>> = all.iter().filter(|line| is_listed(line)).collect();
    let (shown, other_pages) = pages.paginate(&["workflows"], &listed);
    Ok(html! {
        @if shown.is_empty() { p.empty { "There is no such case." } }
        @for lines in shown.chunk_by(|one, next| one.variant.declaration == next.variant.declaration) { section {
            @let workflow = lines[0].variant.declaration;
            @let paths: BTreeSet<u64> = all.iter().filter(|it| it.variant.declaration == workflow).map(|it| it.variant.digest).collect();
            h2 {
                (judged.name(workflow)) " "
                span.faint.small { (count(lines[0].total, "case", "cases")) ", " (count(paths.len() as u64, "variant", "variants")) }
            }
            div.scroll { table.variants.stacked {
                thead { tr {
                    th scope="col" { "Variant" }
                    @for name in ["Cases", "Share", "Median", "Longest"] { th scope="col" .number { (name) } }
                    @if pages.campaigns.has_paths() { th scope="col" { "Simulation" } }
                } }
                tbody { @for line in lines { (table_row(judged, pages, line)?) } }
            } }
        } }
        (other_pages)
    })
}

fn table_row(judged: &Verdicts<'_>, pages: &Pages<'_>, line: &Line<'_>) -> Result<Html, PageError> {
    let Line { variant, total, simulated } = line;
    let (path, link) = (judged.snapshot.path(variant)?, pages.link(&["variant", &judged.variant_id(variant)], &[]));
    Ok(html! { tr {
        td.what { a.event href=(link) { (title(&path, variant.state)) } " " (chip(variant.state)) (steps(&path)) }
        td.number.mono data-label="cases" { (grouped(variant.count)) }
        td.number.mono data-label="share" { (percent(variant.count, *total)) (parts::bar(variant.count, *total)) }
        td.number.mono data-label="median" { (lasting(variant.median_us)) }
        td.number.mono data-label="longest" { (lasting(variant.longest_us)) }
        @match simulated {
            InCampaign::Unknown => {}
            InCampaign::Failed(run) => td { a.chip.bad href=(link) { strong { "failed: seed " (run.seed) } } },
            InCampaign::Reached(run) => td { a.chip.good[!variant.state.is_problem()] href=(link) { "reached: seed " (run.seed) } },
            InCampaign::NotEnded => td.faint.nowrap { "not ended yet" },
            InCampaign::Never => td { a.chip.warn href=(link) { strong { "never simulated" } } },
        }
    } })
}
