//! `/run/{id}`: the violated property, the diagram of messages, the state of each node, the faults and the plan.

use dacapo_core::{Key, NodeName};
pub use dacapo_picture::sections::head;
pub(super) use dacapo_picture::sections::known;
use dacapo_picture::{
    by_host,
    detail::Detail,
    drawing::Drawing,
    requests,
    sections::{closed, facts, faults, knowledge, opening, plan},
};
use maud::{Markup, html};

use super::{
    PageError,
    moment::{self, Choice},
};
use crate::{
    ask::Ask,
    declared::Declared,
    run::{Moment, Rows, Run, lanes},
    words::{encoded, grouped},
};

/// Rows of a window.
const ROWS: usize = 120;
/// Rows of a window that stand before the step that it is about.
const ROWS_BEFORE: usize = 90;

/// The body of the page; `base` is what addresses of the run's log begin with, none where there are no such pages.
pub fn body(run: &Run, declared: Option<&Declared>, ask: &Ask, base: Option<&str>) -> Result<Markup, PageError> {
    let quiet = ask.get("quiet").is_some();
    // A step is a record, so the address of one shows records unless it asks for the story.
    let names_record = run.has_bus() && ["step", "key", "node"].iter().any(|name| ask.get(name).is_some());
    let is_story = !quiet && (ask.get("view") == Some("story") || !names_record);
    let mut rows = if is_story { Rows::story(run) } else { Rows::of(run, quiet) };
    let (host, text) = (ask.get("host"), ask.get("text"));
    if host.or(text).is_some() {
        rows.filter(run, host, text);
    }
    let (key, node) = (chosen_key(ask)?, chosen_node(&[run], ask)?);
    if let Some(key) = &key {
        rows.owned(&run.records, std::slice::from_ref(key));
    }
    let step: u64 = match ask.get("step") {
        Some(text) => text.parse().map_err(|_| PageError::Asked(format!("{text:?} is not a step; use a number")))?,
        None => run.point(),
    };
    let at = rows.rows.partition_point(|row| row.through < step).min(rows.rows.len().saturating_sub(1));
    let from = at.saturating_sub(ROWS_BEFORE);
    let to = (from + ROWS).min(rows.rows.len());
    let detail = Detail::of(run);
    let drawing = if is_story { Drawing::of_story(run, &rows) } else { Drawing::of(run, &rows) };
    let path = format!("/run/{}", encoded(&run.id));
    let drawing = if host.or(text).is_none() { drawing.with_detail(&detail) } else { drawing };
    let requests = requests::section(run, &detail, Some(&path), ask.get("request").and_then(|step| step.parse().ok()));
    let view = if quiet {
        "&quiet=1"
    } else if is_story {
        "&view=story"
    } else {
        ""
    };
    let chosen = [
        ("key", key.as_ref().map(Key::as_str)),
        ("node", node.as_ref().map(NodeName::as_str)),
        ("host", host),
        ("text", text),
    ]
    .into_iter()
    .filter_map(|(name, value)| Some(format!("&{name}={}", encoded(value?))))
    .collect::<String>();
    let address = |step: u64| format!("{path}?step={step}{view}{chosen}#diagram");
    let choice = Choice {
        heading: &format!("At step {step}"),
        action: &format!("{path}#moment"),
        kept: quiet.then(|| ("quiet", "1".to_owned())).into_iter().collect(),
        runs: &[run],
        step,
        key: key.as_ref(),
        node: node.as_ref(),
    };
    let is_whole = to - from == rows.rows.len();
    let row_step = |index: usize| rows.rows.get(index).map(|row| row.step);
    let hosts = html! {
        section aria-labelledby="diagram" {
            h2 #diagram { (drawing.title()) }
            nav.tabs aria-label="Detail" {
                @for (own, name) in [("&view=story", "Story"), ("", "The bus's records"), ("&quiet=1", "Every record")] {
                    @if run.has_bus() || !own.is_empty() { a href={ (path) "?step=" (step) (own) (chosen) "#diagram" } aria-current=[(own == view).then_some("page")] { (name) } }
                }
            }
            @if is_story || host.or(text).is_some() { (by_host::filter(run, Some(&format!("{path}#diagram")), host, text)) }
            @if rows.rows.is_empty() { p.empty { "There is no such row." } }
            @if !is_whole { p.faint { "Rows " (grouped(from as u64 + 1)) " to " (grouped(to as u64)) " of " (grouped(rows.rows.len() as u64)) "." } }
            @if !(is_story && is_whole) { nav.pages aria-label="Steps" {
                @if from > 0 { a rel="prev" href=(address(row_step(from.saturating_sub(ROWS / 2)).unwrap_or(1))) { "Earlier" } } @else { span { "Earlier" } }
                @match at.checked_sub(1).and_then(row_step) { Some(step) => a data-step-link="-1" href=(address(step)) { "← Step" }, None => span { "← Step" } }
                @match row_step(at + 1) { Some(step) => a data-step-link="1" href=(address(step)) { "Step →" }, None => span { "Step →" } }
                @if to < rows.rows.len() { a rel="next" href=(address(row_step((to + ROWS / 2).min(rows.rows.len() - 1)).unwrap_or(step))) { "Later" } } @else { span { "Later" } }
                @if let Some(violation) = &run.manifest.violation { a href=(address(run.point())) { "To the violation" } @for one in &violation.steps { " " a href=(address(*one)) { "step " (one) } } }
            } }
            div.picture.space .short[is_story && is_whole] .hosts[drawing.is_by_host()] tabindex="0" aria-label="Diagram of messages" { (drawing.head()) (drawing.window(from, to, Some(step))) }
            (drawing.legend())
        }
    };
    let states = html! {
        // Without a bus there are no keys.
        @if run.has_bus() { section aria-labelledby="moment" { (moment::choice(&choice)) } }
        @if let Some(node) = &node { (moment::panel(&Moment::of(&run.records, &Rows::of(run, quiet), node, step, declared), declared)) }
        (dacapo_picture::states::section(run, &detail, step, key.as_ref()))
        (knowledge(run, declared, step, key, &|key| base.map(|base| format!("{base}/key/{}", encoded(key)))))
    };
    // The rails of a failed id come first, unless the address asks for something else.
    let is_closed = detail.breach.is_some() && ask.parameters.is_empty();
    Ok(html! {
        (opening(run, &detail, declared, base))
        @if requests.is_some() { (requests::link()) }
        @if let Some(operations) = dacapo_picture::bars::section(run) { (operations) }
        @if let Some(requests) = &requests { (requests) }
        (closed(is_closed, "What each host did", &hosts))
        (facts(run, base))
        (closed(is_closed, "The states of the nodes", &states))
        @if !run.is_trial() { (faults(&run.manifest)) }
        (plan(run))
    })
}

/// The key that an address names.
pub(super) fn chosen_key(ask: &Ask) -> Result<Option<Key>, PageError> {
    let Some(name) = ask.get("key") else { return Ok(None) };
    Key::new(name.to_owned()).map(Some).map_err(|error| PageError::Asked(format!("{name:?} is not a key: {error}")))
}

/// The node that an address names; one of the runs must have it.
pub(super) fn chosen_node(runs: &[&Run], ask: &Ask) -> Result<Option<NodeName>, PageError> {
    let Some(name) = ask.get("node") else { return Ok(None) };
    let found = runs.iter().flat_map(|run| lanes(&run.records)).find(|node| node.as_str() == name);
    found.map(Some).ok_or_else(|| PageError::Asked(format!("there is no node {name:?} here; choose another")))
}
