//! `/run/{id}`: the violated property, the diagram of messages, the state of each node, the faults and the plan.
//!
//! The diagram has three views: the story (`?view=story`), the bus's records, and every record, minor ones too (`?quiet=1`).

use dacapo_core::{Key, NodeName, uri::encoded};
use dacapo_picture::{
    by_host,
    declared::Declared,
    detail::Detail,
    drawing::Drawing,
    requests,
    run::{Moment, Rows, Run, lanes},
    sections::{closed, facts, faults, knowledge, opening, plan},
    segment,
    words::grouped,
};
use maud::{Html, html};

use super::{
    PageError,
    moment::{self, Choice},
};
use crate::ask::Ask;

/// How many rows of the diagram are shown at once.
const WINDOW_ROWS: usize = 120;
/// How many of those rows come before the selected step.
const ROWS_BEFORE: usize = 90;

/// Renders the page's body. `base` is the URL prefix of the pages of the run's log, or `None` if there are none.
pub fn body(run: &Run, declared: Option<&Declared>, ask: &Ask, base: Option<&str>) -> Result<Html, PageError> {
    let quiet = ask.get("quiet").is_some();
    // A step, key or node refers to records, so a URL that names one shows records unless it asks for the story.
    let names_record = run.has_bus() && ["step", "key", "node"].iter().any(|name| ask.get(name).is_some());
    let is_story = !quiet && (ask.get("view") == Some("story") || !names_record);
    let mut rows = if is_story { Rows::story(run) } else { Rows::of(run, quiet) };
    let (host, text) = (ask.get("host"), ask.get("text"));
    let is_filtered = host.is_some() || text.is_some();
    if is_filtered {
        rows.filter(run, host, text);
    }
    let (key, node) = (chosen_key(ask)?, chosen_node(&[run], ask)?);
    if let Some(key) = &key {
        // Finds the nodes that have owned the key. This removes no rows.
        rows.owned(&run.records, std::slice::from_ref(key));
    }
    let step: u64 = match ask.get("step") {
        Some(text) => text.parse().map_err(|_| PageError::Asked(format!("{text:?} is not a step; use a number")))?,
        None => run.point(),
    };
    // A row may fold several steps, of which `through` is the last. The rows `from..to` are drawn.
    let selected_row = rows.rows.partition_point(|row| row.through < step).min(rows.rows.len().saturating_sub(1));
    let from = selected_row.saturating_sub(ROWS_BEFORE);
    let to = (from + WINDOW_ROWS).min(rows.rows.len());
    let detail = Detail::of(run);
    let drawing = if is_story { Drawing::of_story(run, &rows) } else { Drawing::of(run, &rows) };
    let path = format!("/run/{}", encoded(&run.id));
    let drawing = if is_filtered { drawing } else { drawing.with_detail(&detail) };
    let requests = requests::section(run, &detail, Some(&path), ask.get("request").and_then(|step| step.parse().ok()));
    // The part of the query that keeps the current view in links.
    let view = if quiet {
        "&quiet=1"
    } else if is_story {
        "&view=story"
    } else {
        ""
    };
    let filter_query = [
        ("key", key.as_ref().map(Key::as_str)),
        ("node", node.as_ref().map(NodeName::as_str)),
        ("host", host),
        ("text", text),
    ]
    .into_iter()
    .filter_map(|(name, value)| Some(format!("&{name}={}", encoded(value?))))
    .collect::<String>();
    let step_url = |step: u64| format!("{path}?step={step}{view}{filter_query}#diagram");
    let choice = Choice {
        heading: &format!("At step {step}"),
        action: &format!("{path}#moment"),
        params: quiet.then(|| ("quiet", "1".to_owned())).into_iter().collect(),
        runs: &[run],
        step,
        key: key.as_ref(),
        node: node.as_ref(),
    };
    let shows_all = to - from == rows.rows.len();
    let row_step = |index: usize| rows.rows.get(index).map(|row| row.step);
    let hosts = html! {
        section aria-labelledby="diagram" {
            h2 #diagram { (drawing.title()) }
            nav.tabs aria-label="Detail" {
                @for (own, name) in [("&view=story", "Story"), ("", "The bus's records"), ("&quiet=1", "Every record")] {
                    @if run.has_bus() || !own.is_empty() { a href={ (path) "?step=" (step) (own) (filter_query) "#diagram" } aria-current=[(own == view).then_some("page")] { (name) } }
                }
            }
            @if is_story || host.or(text).is_some() { (by_host::filter(run, Some(&format!("{path}#diagram")), host, text)) }
            @if rows.rows.is_empty() { p.empty { "There is no such row." } }
            @if !shows_all { p.faint { "Rows " (grouped(from as u64 + 1)) " to " (grouped(to as u64)) " of " (grouped(rows.rows.len() as u64)) "." } }
            @if !(is_story && shows_all) { nav.pages aria-label="Steps" {
                @if from > 0 { a rel="prev" href=(step_url(row_step(from.saturating_sub(WINDOW_ROWS / 2)).unwrap_or(1))) { "Earlier" } } @else { span { "Earlier" } }
                // The script steps within the window, and goes to `data-beyond` at its edge.
                a data-step-link="-1" data-beyond=[from.checked_sub(1).and_then(row_step)] href=(step_url(selected_row.checked_sub(1).and_then(row_step).unwrap_or(step))) { "← Step" }
                a data-step-link="1" data-beyond=[row_step(to)] href=(step_url(row_step(selected_row + 1).unwrap_or(step))) { "Step →" }
                @if to < rows.rows.len() { a rel="next" href=(step_url(row_step((to + WINDOW_ROWS / 2).min(rows.rows.len() - 1)).unwrap_or(step))) { "Later" } } @else { span { "Later" } }
                @if let Some(violation) = &run.manifest.violation { a href=(step_url(run.point())) { "To the violation" } @for one in &violation.steps { " " a href=(step_url(*one)) { "step " (one) } } }
            } }
            div.picture.space .short[is_story && shows_all] .hosts[drawing.is_by_host()] tabindex="0" aria-label="Diagram of messages" { (drawing.head()) (drawing.window(from, to, Some(step))) }
            (drawing.legend())
        }
    };
    let states = html! {
        // Without a bus there are no keys.
        @if run.has_bus() { section aria-labelledby="moment" { (moment::form(&choice)) } }
        @if let Some(node) = &node { (moment::panel(&Moment::of(&run.records, &Rows::of(run, quiet), node, step, declared), declared)) }
        (dacapo_picture::states::section(run, &detail, step, key.as_ref()))
        (knowledge(run, declared, step, key, &|key| base.map(|base| format!("{base}/key/{}", segment::encoded(key)))))
    };
    // If an id has failed, its events come first and the other sections are collapsed, unless the URL has parameters.
    let is_collapsed = detail.breach.is_some() && ask.parameters.is_empty();
    Ok(html! {
        (opening(run, &detail, declared, base))
        @if requests.is_some() { (requests::link()) }
        @if let Some(operations) = dacapo_picture::bars::section(run) { (operations) }
        @if let Some(requests) = &requests { (requests) }
        (closed(is_collapsed, "What each host did", &hosts))
        (facts(run, base))
        (closed(is_collapsed, "The states of the nodes", &states))
        @if !run.is_trial() { (faults(&run.manifest)) }
        (plan(run))
    })
}

/// Parses the query parameter `key`.
pub(super) fn chosen_key(ask: &Ask) -> Result<Option<Key>, PageError> {
    let Some(name) = ask.get("key") else { return Ok(None) };
    Key::new(name.to_owned()).map(Some).map_err(|error| PageError::Asked(format!("{name:?} is not a key: {error}")))
}

/// Returns the node that the query parameter `node` names. Fails unless one of `runs` has that node.
pub(super) fn chosen_node(runs: &[&Run], ask: &Ask) -> Result<Option<NodeName>, PageError> {
    let Some(name) = ask.get("node") else { return Ok(None) };
    let found = runs.iter().flat_map(|run| lanes(&run.records)).find(|node| node.as_str() == name);
    found.map(Some).ok_or_else(|| PageError::Asked(format!("there is no node {name:?} here; choose another")))
}
