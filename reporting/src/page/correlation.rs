//! `/correlation/{id}`: the events of one request as a tree (*rails*), a graph and a table. Other selections use the same views.

use std::{collections::BTreeSet, sync::Arc};

use dacapo_check::history::waits_among;
use dacapo_core::{CorrelationId, Event, uri::encoded};
use dacapo_picture::{
    frame::{figure, zoomable},
    words::{count, grouped, span},
};
use maud::{Html, html};

use super::{
    PageContext, PageError,
    branches::{self, Tree, selected_position},
    event_table,
    frame::{Head, page},
    parts,
    rails::{Annotator, Handlers},
    violations::Violations,
};
use crate::{
    ask::Ask,
    draw,
    filter::{Field, Filter},
    graph::{Focus, Graph},
    log::LogError,
    outcomes::{Outcomes, State},
    progress::{Obstacles, Progress, beginning},
    tree,
};

/// At most this many rows of a list are shown on one page.
const ROWS: usize = 500;

/// The values of `?view=`, with their names. Any other value selects the first.
const TABS: [(&str, &str); 3] = [("rails", "Causes"), ("graph", "Graph"), ("table", "Table")];

/// A set of events to show, with the URL of its page.
pub struct Selection {
    /// The events.
    pub events: Vec<Arc<Event>>,
    /// The path of the page.
    pub link: String,
    /// Query parameters that all its links keep, each with `&` before it.
    pub kept: String,
    /// Whether it can be saved as a file from the same address.
    pub has_files: bool,
}

/// The page.
pub fn show(context: &mut PageContext<'_>, id: &str, ask: &Ask) -> Result<Html, PageError> {
    let missing = || PageError::Missing(format!("there is no correlation {id:?} in this log"));
    let correlation = CorrelationId::new(id.to_owned()).map_err(|_| missing())?;
    let all = context.log.correlation(&correlation)?;
    if all.events.is_empty() {
        return Err(missing());
    }
    let selection = Selection {
        link: context.link(&["correlation", id]),
        kept: String::new(),
        has_files: true,
        events: all.events.clone(),
    };
    let first = all.events[0].event_type.clone();
    // In a log about money, the title describes the transfer.
    let about = context.declared.and_then(|declared| all.events.iter().find_map(|event| declared.title(event)));
    let has_moved = has_moved_money(context, &all.events);
    let title = about.clone().unwrap_or_else(|| format!("{first} and its effects"));
    let above = html! {
        @match &about {
            Some(about) => h1 { (about) @if !has_moved && !all.more { " " span.chip.warn { "no money has moved" } } },
            None => h1 { (first) " " span.faint { "and its effects" } },
        }
        p.faint { @if about.is_some() { (first) " and its effects, " } span.mono { (correlation) } " " (parts::workflow_button(context, beginning(&all.events))) }
        @if all.more {
            p.alert { "This correlation has more than " (grouped(all.events.len() as u64)) " events; the first ones are shown. "
                a href=(context.table_of(Field::Correlation, id)) { "Show all in the table" } "." }
        }
    };
    let body = selected(context, &selection, ask, &above)?;
    Ok(page(context, &Head::below(&title), &body))
}

pub(super) fn has_moved_money(context: &PageContext<'_>, events: &[Arc<Event>]) -> bool {
    context.declared.is_some_and(|declared| events.iter().any(|event| declared.moves_money(event.event_type.as_str())))
}

/// Renders a selection with its tabs, below the markup `above`.
pub(crate) fn selected(
    context: &mut PageContext<'_>,
    selection: &Selection,
    ask: &Ask,
    above: &Html,
) -> Result<Html, PageError> {
    let text = ask.get("q").unwrap_or_default();
    let (view, _) = TABS.into_iter().find(|(view, _)| ask.get("view") == Some(view)).unwrap_or(TABS[0]);
    let all = &selection.events;
    let outcomes = &context.log.outcomes(all, &context.standing)?;
    let (filter, mistake) = match context.filter(text).and_then(|filter| context.log.ready(&filter)) {
        Ok(filter) => (filter, None),
        Err(LogError::Filter(error)) => (Filter::default(), Some(error.to_string())),
        Err(error) => return Err(error.into()),
    };
    let mut events = all.clone();
    events.retain(|event| filter.matches(event, &outcomes.for_filter(event.position)));
    let matches = events.iter().map(|event| event.position).collect();
    let violations = Violations::find(context, all, None)?;
    // The tree needs the causes of the matching events too. The other views show only the matches.
    let shown = if view == "rails" { branches::with_causes(all, &matches) } else { events.clone() };
    let graph = &Graph::in_log(context.log, context.declared, &shown)?.with_breaking(violations.positions());
    let obstacles = Obstacles::among(context.log.store(), &context.standing, all)?;
    let waits = &waits_among(context.log.store(), &context.standing, all, &obstacles)?;
    let progress = obstacles.worst_of(all).map(|obstacle| obstacle.progress);
    let on = selected_position(ask).map_or_default(|on| format!("&on={on}"));
    let part = focus(ask).part.map_or_default(|part| format!("&part={}", part + 1));
    let address = |view: &str, more: &str| {
        format!("{}?view={view}{}&q={}{on}{more}", selection.link, selection.kept, encoded(text))
    };
    let annotator =
        &Annotator { context, subject: "", outcomes, problems: &violations.0, waits, handlers: Handlers::Active(None) };
    // This is `None` if the filter hides nothing.
    let matches = (events.len() < all.len()).then_some(&matches);
    Ok(html! {
        (above)
        (violations.banner(context))
        @if let Some(node) = graph.nodes().iter().find(|node| graph.is_forged(node)) {
            p.alert { "Money was paid here without a request. It began with " a href=(context.event(&node.event)) { (node.event.event_type) " of " bdi { (node.event.source) } } "." }
        }
        div.heading {
            (summary(graph, outcomes, progress, violations.worst_label()))
            form.within method="get" action=(selection.link) role="search" aria-label="These events" {
                input type="hidden" name="view" value=(view);
                @for (name, value) in ask.parameters.iter().filter(|(name, _)| !["view", "q", "open", "close", "on", "page", "part", "as"].contains(&name.as_str())) {
                    input type="hidden" name=(name) value=(value);
                }
                input #within name="q" type="search" value=(text) spellcheck="false" placeholder="filter these events" aria-label="Filter these events";
                @if matches.is_some() { span.faint { (grouped(events.len() as u64)) " of " (grouped(all.len() as u64)) " match" } }
            }
        }
        (problems(graph))
        @if let Some(mistake) = &mistake { p.alert role="alert" { (mistake) } }
        nav.tabs aria-label="Views" {
            @for (number, (one, name)) in (1..).zip(TABS) { a href=(address(one, "")) aria-current=[(one == view).then_some("page")] data-key=(number) { (name) } }
            span.grow {}
            @if selection.has_files { @for (format, name) in [("svg", "SVG"), ("dot", "DOT"), ("jsonl", "JSON Lines")] {
                a.small href=(address(view, &format!("{part}&as={format}"))) download { (name) }
            } }
        }
        @match view {
            _ if events.is_empty() => p.empty { "No event matches the filter." },
            "graph" => {
                (picture(context, graph, outcomes, focus(ask), &|more| address(view, more)))
                details.twin { summary { "As text" } pre tabindex="0" { @for line in tree::folded_lines(graph) { (line) "\n" } } }
            }
            "table" => (table(context, &events, outcomes, ask, &|more| address(view, more))),
            _ => (Tree { annotator, graph, matches, ask, address: &|more| address(view, more) }.show()),
        }
    })
}

/// Renders the figures of a selection. `verdict` is "violated" or "stuck", and `progress` is the worst wait of its events.
fn summary(graph: &Graph, outcomes: &Outcomes, progress: Option<Progress>, verdict: Option<&str>) -> Html {
    let states =
        || graph.nodes().iter().flat_map(|node| outcomes.of(node.event.position)).map(|handling| &handling.state);
    let parked = states().filter(|state| matches!(state, State::Parked { .. } | State::Behind { .. })).count();
    let pending = states().filter(|state| matches!(state, State::Pending { .. })).count();
    let end = match (parked, pending) {
        (0, 0) => verdict.or(progress.map(Progress::name)).unwrap_or("all completed").to_owned(),
        (0, _) if progress == Some(Progress::Call) => Progress::Call.name().to_owned(),
        (0, pending) => format!("{pending} pending"),
        (parked, _) => format!("{parked} parked"),
    };
    html! {
        dl.figures {
            (figure("Events", &grouped(graph.nodes().len() as u64)))
            (figure("Depth", &grouped(graph.depth() as u64)))
            (figure("Duration", &span(graph.duration_us())))
            (figure("Status", &end))
        }
    }
}

fn problems(graph: &Graph) -> Html {
    let problems: Vec<_> = graph.problems().collect();
    html! {
        @if !problems.is_empty() {
            div.alert role="alert" {
                strong { (count(problems.len() as u64, "problem", "problems")) }
                ul { @for (position, problem) in problems.iter().take(ROWS) { li data-problem=(position) { "Position " (position) ": " (problem) } } }
            }
        }
    }
}

/// Renders a page of the table, with links to the other pages.
fn table(
    context: &PageContext<'_>,
    events: &[Arc<Event>],
    outcomes: &Outcomes,
    ask: &Ask,
    address: &dyn Fn(&str) -> String,
) -> Html {
    let page_count = events.len().div_ceil(ROWS).max(1);
    let number = ask.get("page").and_then(|text| text.parse().ok()).unwrap_or(0_usize).min(page_count - 1);
    let (from, to) = (number * ROWS, ((number + 1) * ROWS).min(events.len()));
    html! {
        @if page_count > 1 { p.faint { "Events " (grouped(from as u64 + 1)) " to " (grouped(to as u64)) " of " (grouped(events.len() as u64)) "." } }
        (event_table::table(context, &events[from..to], outcomes, events.first().map(|first| first.time)))
        @if page_count > 1 { nav.pages aria-label="Parts" {
            @if number > 0 { a rel="prev" href=(address(&format!("&page={}", number - 1))) { "Earlier" } } @else { span { "Earlier" } }
            @if number + 1 < page_count { a rel="next" href=(address(&format!("&page={}", number + 1))) { "Later" } } @else { span { "Later" } }
        } }
    }
}

/// Reads which part of a graph the URL asks for. There, parts are counted from 1.
pub(crate) fn focus(ask: &Ask) -> Focus {
    let part = ask.get("part").and_then(|text| text.parse::<usize>().ok()?.checked_sub(1));
    Focus { part, selected: selected_position(ask) }
}

/// Draws a part of the graph, with links to the others.
fn picture(
    context: &PageContext<'_>,
    graph: &Graph,
    outcomes: &Outcomes,
    focus: Focus,
    address: &dyn Fn(&str) -> String,
) -> Html {
    let folded = graph.fold(outcomes, focus);
    let link = |part: usize| address(&format!("&part={}", part + 1));
    let picture = draw::graph::Picture {
        graph,
        folded: &folded,
        symbols: &context.symbols,
        outcomes,
        event: &|node| Some(context.event(&node.event)),
        open: &|part| Some(link(part)),
        selected: focus.selected,
    };
    html! {
        @if folded.parts > 1 { nav.pages aria-label="Parts" {
            @if folded.part > 0 { a rel="prev" href=(link(folded.part - 1)) { "Earlier" } } @else { span { "Earlier" } }
            span { "Part " (folded.part + 1) " of " (folded.parts) }
            @if folded.part + 1 < folded.parts { a rel="next" href=(link(folded.part + 1)) { "Later" } } @else { span { "Later" } }
        } }
        (zoomable("Causation graph; arrow keys move it", &draw::graph::draw(&picture, context.declared)))
        (legend(context, graph, folded.hidden() > 0))
    }
}

fn legend(context: &PageContext<'_>, graph: &Graph, has_folds: bool) -> Html {
    let sources: BTreeSet<&str> = graph.nodes().iter().map(|node| node.event.source.as_str()).collect();
    html! {
        p.legend {
            @for name in sources { (parts::service(context, name)) " " }
            span.line { svg width="26" height="10" aria-hidden="true" { path.edge d="M1 5H25" {} } "cause" }
            span.line { svg width="26" height="10" aria-hidden="true" { path.edge.critical d="M1 5H25" {} } "critical path" }
            span.line { svg width="26" height="10" aria-hidden="true" { path.same-key d="M1 5H25" {} } "next event of the same key" }
            @if has_folds { (parts::dashed_box("folded events; a click opens them")) }
            span { "+time: since the first event" }
        }
    }
}
