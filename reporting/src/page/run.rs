//! `/run/{id}`: the violated property, the diagram of messages, the state of each node, the faults and the plan.

use dacapo_core::{Key, NodeName};
pub use dacapo_picture::sections::head;
pub(super) use dacapo_picture::sections::known;
use dacapo_picture::{
    drawing::Drawing,
    sections::{faults, knowledge, plan},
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
    words::{count, encoded, grouped},
};

/// Rows of a window.
const ROWS: usize = 120;
/// Rows of a window that stand before the step that it is about.
const ROWS_BEFORE: usize = 90;

/// The body of the page; `base` is what addresses of the run's log begin with, none where there are no such pages.
pub fn body(run: &Run, declared: Option<&Declared>, ask: &Ask, base: Option<&str>) -> Result<Markup, PageError> {
    let quiet = ask.get("quiet").is_some();
    let mut rows = Rows::of(run, quiet);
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
    let drawing = Drawing::of(run, &rows);
    let chosen = [("key", key.as_ref().map(Key::as_str)), ("node", node.as_ref().map(NodeName::as_str))]
        .into_iter()
        .filter_map(|(name, value)| Some(format!("&{name}={}", encoded(value?))))
        .collect::<String>();
    let address = |step: u64| {
        format!("/run/{}?step={step}{}{chosen}#diagram", encoded(&run.id), if quiet { "&quiet=1" } else { "" })
    };
    let choice = Choice {
        heading: &format!("At step {step}"),
        action: &format!("/run/{}#moment", encoded(&run.id)),
        kept: quiet.then(|| ("quiet", "1".to_owned())).into_iter().collect(),
        runs: &[run],
        step,
        key: key.as_ref(),
        node: node.as_ref(),
    };
    let row_step = |index: usize| rows.rows.get(index).map(|row| row.step);
    Ok(html! {
        (head(run, base))
        @if let Some(operations) = dacapo_picture::bars::section(run) { (operations) }
        section aria-labelledby="diagram" {
            h2 #diagram { (drawing.title()) }
            p.faint {
                "Rows " (grouped(from as u64 + 1)) " to " (grouped(to as u64)) " of " (grouped(rows.rows.len() as u64)) "; "
                (count(run.records.len() as u64, "record", "records")) " in all. "
                @if quiet { a href=(address(step).replace("&quiet=1", "")) { "Hide details" } }
                @else { "Details are hidden. " a href={ "/run/" (encoded(&run.id)) "?step=" (step) (chosen) "&quiet=1#diagram" } { "Show every record" } }
            }
            nav.pages aria-label="Steps" {
                @if from > 0 { a rel="prev" href=(address(row_step(from.saturating_sub(ROWS / 2)).unwrap_or(1))) { "Earlier" } } @else { span { "Earlier" } }
                @match at.checked_sub(1).and_then(row_step) { Some(step) => a data-step-link="-1" href=(address(step)) { "← Step" }, None => span { "← Step" } }
                @match row_step(at + 1) { Some(step) => a data-step-link="1" href=(address(step)) { "Step →" }, None => span { "Step →" } }
                @if to < rows.rows.len() { a rel="next" href=(address(row_step((to + ROWS / 2).min(rows.rows.len() - 1)).unwrap_or(step))) { "Later" } } @else { span { "Later" } }
                @if let Some(violation) = &run.manifest.violation { a href=(address(run.point())) { "To the violation" } @for one in &violation.steps { " " a href=(address(*one)) { "step " (one) } } }
            }
            div.picture.space .hosts[drawing.is_by_host()] data-zoom[!drawing.is_by_host()] tabindex="0" aria-label="Diagram of messages" { (drawing.head()) (drawing.window(from, to, Some(step))) }
            (drawing.legend())
        }
        // Without a bus there are no keys.
        @if run.has_bus() { section aria-labelledby="moment" { (moment::choice(&choice)) } }
        @if let Some(node) = &node { (moment::panel(&Moment::of(&run.records, &rows, node, step, declared), declared)) }
        (knowledge(run, declared, step, key, &|key| base.map(|base| format!("{base}/key/{}", encoded(key)))))
        (faults(&run.manifest))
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
