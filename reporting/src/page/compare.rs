//! `/compare`: the first difference between two runs, and the state that a node had of a key in both.

use std::collections::BTreeMap;

use dacapo_core::{Key, NodeName, uri::encoded};
use dacapo_picture::{
    declared::Declared,
    demands,
    run::{Beside, Known, Moment, Rows, Run, Side, divergence, telling},
    sections::known,
    words::{count, grouped},
};
use maud::{Html, html};

use super::{
    PageError, difference,
    moment::{self, Choice},
    run::{chosen_key, chosen_node},
};
use crate::ask::Ask;

/// The number of records that are shown before the selected step.
const BEFORE: u64 = 12;
/// The number of records that are shown from that step on.
const AFTER: u64 = 40;
/// The state of the selected key is shown for at most this many steps.
const STATES_MAX: usize = 40;
/// At most this many keys are shown whose state on the selected node differs between the runs.
const KEYS_MAX: usize = 100;

/// The two runs, and the step, node and key that are selected in them.
struct Focus<'a> {
    runs: [&'a Run; 2],
    declared: Option<&'a Declared>,
    /// The step of the first record that differs.
    first_diff: u64,
    /// The selected step. States are shown as they are after it.
    step: u64,
    node: Option<NodeName>,
    key: Option<Key>,
}

impl Focus<'_> {
    /// Returns the URL of the same selection at another step.
    fn address(&self, step: u64, part: &str) -> String {
        let [a, b] = self.runs.map(|run| encoded(&run.id));
        let node = self.node.as_ref().map_or_default(|node| format!("&node={}", encoded(node.as_str())));
        let key = self.key.as_ref().map_or_default(|key| format!("&key={}", encoded(key.as_str())));
        format!("/compare?a={a}&b={b}&step={step}{node}{key}#{part}")
    }

    fn last_step(&self) -> u64 {
        self.runs.iter().map(|run| run.records.len() as u64).max().unwrap_or(0)
    }
}

/// The body of the page.
pub fn show(a: &Run, b: &Run, declared: Option<&Declared>, ask: &Ask) -> Result<Html, PageError> {
    // The index of the first record that differs. Steps count from 1.
    let at = divergence(&a.records, &b.records);
    let focus = at.map(|at| read_focus([a, b], declared, at, ask)).transpose()?;
    Ok(html! {
        h1 { (a.manifest.name) " " span.faint { "compared with" } " " (b.manifest.name) }
        @match &focus {
            None => div.card.good { h3 { "The runs are equal" } p { (grouped(a.records.len() as u64)) " records, fingerprint " span.mono { (a.manifest.fingerprint) } } },
            Some(focus) if focus.first_diff == 1 => p { "The runs differ from the first record on." },
            Some(focus) => p { "The first " (count(focus.first_diff - 1, "record is", "records are")) " equal. The first difference is at " a href=(focus.address(focus.first_diff, "first")) { "step " (focus.first_diff) } "." },
        }
        div.sides { (verdict(a)) (verdict(b)) }
        @if let Some(focus) = &focus { (records(focus)) @if a.has_bus() || b.has_bus() { (states(focus)) } }
        @if a.manifest.violation.is_some() || b.manifest.violation.is_some() {
            h2 { "Records of the violations" }
            div.sides { (story(a)) (story(b)) }
        }
    })
}

/// Reads the selection from the URL. By default, it is the step, node and key that show the difference first.
fn read_focus<'a>(
    runs: [&'a Run; 2],
    declared: Option<&'a Declared>,
    at: usize,
    ask: &Ask,
) -> Result<Focus<'a>, PageError> {
    let first_diff = at as u64 + 1;
    let step: u64 = match ask.get("step") {
        Some(text) => text.parse().map_err(|_| PageError::Asked(format!("{text:?} is not a step; use a number")))?,
        None => first_diff,
    };
    let last = runs.iter().map(|run| run.records.len() as u64).max().unwrap_or(1);
    let (mut node, mut key) = (chosen_node(&runs, ask)?, chosen_key(ask)?);
    // Use the defaults only if the form was not sent. A form that was sent empty selects nothing.
    // `telling` finds the node and the key that show the difference first.
    if ask.parameters.iter().all(|(name, _)| name != "node" && name != "key") {
        (node, key) = telling(&runs[0].records, &runs[1].records, at);
    }
    Ok(Focus { runs, declared, first_diff, step: step.clamp(1, last), node, key })
}

/// Renders the records around the step, side by side.
fn records(focus: &Focus<'_>) -> Html {
    let [a, b] = focus.runs;
    let from = focus.step.min(focus.last_step()).saturating_sub(BEFORE).max(1);
    let to = (focus.step + AFTER).min(focus.last_step() + 1);
    html! {
        h2 #records { "Record by record" }
        nav.pages aria-label="Records" {
            @if from > 1 { a rel="prev" href=(focus.address(focus.step.saturating_sub(AFTER).max(1), "records")) { "Earlier" } } @else { span { "Earlier" } }
            @if focus.step == focus.first_diff { span { "First difference" } } @else { a href=(focus.address(focus.first_diff, "first")) { "First difference" } }
            @if to <= focus.last_step() { a rel="next" href=(focus.address(focus.step + AFTER, "records")) { "Later" } } @else { span { "Later" } }
        }
        div.scroll { table.beside {
            thead { tr { th scope="col" .number { "Step" } th scope="col" { (a.manifest.name) } th scope="col" { (b.manifest.name) } } }
            tbody { @for step in from..to {
                @let index = usize::try_from(step - 1).unwrap_or(usize::MAX);
                @let (one, other) = (a.records.get(index), b.records.get(index));
                @let same = one == other;
                tr .differs[!same] id=[(step == focus.first_diff).then_some("first")] {
                    td.number.mono { a href=(focus.address(step, "state")) aria-current=[(step == focus.step).then_some("step")] { (step) } }
                    td { (difference::side(one, other)) }
                    td { @if same { span.faint { "equal" } } @else { (difference::side(other, one)) } }
                }
            } }
        } }
    }
}

/// Renders the state of the selected node and key after the step, in both runs.
fn states(focus: &Focus<'_>) -> Html {
    let choice = Choice {
        heading: "State after a step",
        action: "/compare#state",
        params: vec![("a", focus.runs[0].id.clone()), ("b", focus.runs[1].id.clone())],
        runs: &focus.runs,
        step: focus.step,
        key: focus.key.as_ref(),
        node: focus.node.as_ref(),
    };
    html! {
        section #state {
            (moment::form(&choice))
            nav.pages aria-label="Steps" {
                @if focus.step > 1 { a data-step-link="-1" href=(focus.address(focus.step - 1, "state")) { "← Step" } } @else { span { "← Step" } }
                @if focus.step < focus.last_step() { a data-step-link="1" href=(focus.address(focus.step + 1, "state")) { "Step →" } } @else { span { "Step →" } }
                @if focus.step != focus.first_diff { a href=(focus.address(focus.first_diff, "state")) { "First difference" } }
            }
            @if let Some(key) = &focus.key { (key_states(focus, key)) }
            @if let Some(node) = &focus.node { (node_states(focus, node)) }
            @if focus.key.is_none() && focus.node.is_none() { p.faint { "Choose a node or a key to compare its state in both runs." } }
        }
    }
}

/// Renders the state of the key after the step, and after each later step that changed it.
fn key_states(focus: &Focus<'_>, key: &Key) -> Html {
    let records = focus.runs.map(|run| run.records.as_ref());
    let rows = Beside::of(records, key, focus.node.as_ref(), focus.step, focus.declared);
    let node = focus.node.as_ref().map(NodeName::as_str);
    html! {
        h3 { "State of " span.mono { (key) } }
        div.scroll { table.states {
            thead {
                tr {
                    th scope="col" rowspan="2" .number { "After step" }
                    @for run in focus.runs { th scope="colgroup" colspan=(2 + usize::from(node.is_some())) { (run.manifest.name) } }
                    th scope="col" rowspan="2" { "Compared" }
                }
                tr { @for _ in focus.runs {
                    th scope="col" .number { "Time" } th scope="col" .number { "In the log" } @if let Some(node) = node { th scope="col" .number { (node) } }
                } }
            }
            tbody { @for row in rows.iter().take(STATES_MAX) {
                @let same = row.sides[0].knows_as(&row.sides[1]);
                tr .differs[!same] {
                    td.number.mono { a href=(focus.address(row.step, "state")) { (row.step) } }
                    @for side in &row.sides { (side_cells(side, node.is_some(), focus.declared)) }
                    td { @if same { span.faint { "equal" } } @else { "differs" } }
                }
            } }
        } }
        @if let Some(next) = rows.get(STATES_MAX) {
            p { (grouped((rows.len() - STATES_MAX) as u64)) " later changes: " a href=(focus.address(next.step, "state")) { "continue at step " (next.step) } }
        } @else if rows.len() == 1 { p.faint { "It does not change later in either run." } }
    }
}

fn side_cells(side: &Side, with_node: bool, declared: Option<&Declared>) -> Html {
    html! {
        td.number.mono { @match side.at { Some(at) => (at), None => span.faint { "(run had ended)" } } }
        (known(&side.log, false, declared))
        @if with_node { @match &side.node { Some(one) => (known(one, false, declared)), None => td.number.faint { "–" } } }
    }
}

/// Renders the node in both runs, and the keys for which its states differ.
fn node_states(focus: &Focus<'_>, node: &NodeName) -> Html {
    let moments =
        focus.runs.map(|run| Moment::of(&run.records, &Rows::of(run, true), node, focus.step, focus.declared));
    // For each key, what the node knew of it in each run.
    let mut keys: BTreeMap<&Key, [Option<Known>; 2]> = BTreeMap::new();
    for (index, moment) in moments.iter().enumerate() {
        for (key, own, _) in &moment.knew {
            keys.entry(key).or_default()[index] = Some(*own);
        }
    }
    let all = keys.len();
    keys.retain(|_, [one, other]| one != other);
    html! {
        h3 { "State of " span.mono { (node) } }
        div.sides { @for (run, moment) in focus.runs.iter().zip(&moments) {
            div.card { h3 { a href=(format!("/run/{}?step={}&node={}#moment", encoded(&run.id), focus.step, encoded(node.as_str()))) { (run.manifest.name) } } (moment::node_status(moment)) }
        } }
        @if all == 0 { p.faint { "It has no state of any key in either run." } }
        @else if keys.is_empty() { p { "Its state is equal in both runs: " (count(all as u64, "key", "keys")) "." } }
        @else {
            p { "Its state differs for " (count(keys.len() as u64, "key", "keys")) ", and is equal for " (grouped((all - keys.len()) as u64)) "."
                @if keys.len() > KEYS_MAX { " The first " (KEYS_MAX) " are shown; choose a key to see another one." } }
            div.scroll { table {
                thead { tr { th scope="col" { "Key" } @for run in focus.runs { th scope="col" .number { (run.manifest.name) } } } }
                tbody { @for (key, sides) in keys.iter().take(KEYS_MAX) { tr {
                    td.mono { (key) }
                    @for side in sides { @match side { Some(one) => (known(one, false, focus.declared)), None => td.number.faint { "–" } } }
                } } }
            } }
        }
    }
}

fn verdict(run: &Run) -> Html {
    let manifest = &run.manifest;
    html! {
        div .card .bad[manifest.violation.is_some()] .good[manifest.violation.is_none()] {
            h3 { a href=(format!("/run/{}", encoded(&run.id))) { (manifest.name) } }
            @match &manifest.violation { Some(violation) => { p { strong { (violation.property) } } p { (violation.seen()) } } None => p { "No property was violated." } }
            p.faint { (grouped(manifest.operations.len() as u64)) " operations, " (grouped(manifest.faults.len() as u64)) " faults, " (grouped(run.records.len() as u64)) " records" }
            p.faint { @for fault in manifest.faults.iter().take(6) { "#" (fault.id) " " (fault.text) br; } @if manifest.faults.len() > 6 { "and " (manifest.faults.len() - 6) " other faults" } }
        }
    }
}

/// The records that the violation is about.
fn story(run: &Run) -> Html {
    let steps =
        run.manifest.violation.iter().flat_map(|violation| violation.steps.iter().copied().chain([violation.step]));
    html! {
        ol.story { @for record in steps.filter_map(|step| run.at(step)) {
            li { a.mono href=(format!("/run/{}?step={}#diagram", encoded(&run.id), record.step)) { "step " (record.step) } " " span.mono.faint { (record.at) " " (record.node) } " " (demands::words(record)) }
        } }
    }
}
