//! On `/run/{id}` and `/compare`: the form for a step, a node and a key, and the state of that node after the step.

use std::collections::BTreeMap;

use dacapo_core::{Key, NodeName, trace::What};
use dacapo_picture::{
    declared::Declared,
    run::{Moment, Run, lanes},
    sections::known,
    words::grouped,
};
use maud::{Html, html};

/// At most this many keys are suggested, those with the most events first. Any other can be typed.
const OFFERED_MAX: usize = 500;
/// At most this many keys are shown in the state of a node. The page says how many more there are.
const KEYS_MAX: usize = 200;

/// What the form offers, and what is chosen.
pub(super) struct Choice<'a> {
    /// The heading above the form.
    pub(super) heading: &'a str,
    /// The URL that the form is sent to.
    pub(super) action: &'a str,
    /// Query parameters that the form passes on.
    pub(super) params: Vec<(&'static str, String)>,
    /// The runs whose nodes and keys are offered.
    pub(super) runs: &'a [&'a Run],
    /// The step.
    pub(super) step: u64,
    /// The key, if one is chosen.
    pub(super) key: Option<&'a Key>,
    /// The node, if one is chosen.
    pub(super) node: Option<&'a NodeName>,
}

/// Renders the form, which works without a script.
pub(super) fn form(choice: &Choice<'_>) -> Html {
    let Choice { heading, action, params, runs, step, key, node } = choice;
    let mut events: BTreeMap<&Key, usize> = BTreeMap::new();
    for record in runs.iter().flat_map(|run| run.records.iter()) {
        if let What::CommitDurable { commit } = &record.what {
            for event in &commit.events {
                *events.entry(&event.key).or_default() += 1;
            }
        }
    }
    let mut keys: Vec<&Key> = events.keys().copied().collect();
    keys.sort_by_key(|key| (std::cmp::Reverse(events[key]), *key));
    let mut nodes: Vec<NodeName> = Vec::new();
    for one in runs.iter().flat_map(|run| lanes(&run.records)) {
        if !nodes.contains(&one) {
            nodes.push(one);
        }
    }
    let last = runs.iter().map(|run| run.records.len()).max().unwrap_or(0);
    html! {
        h2 #moment { (heading) }
        form.moment action=(action) method="get" {
            @for (name, value) in params { input type="hidden" name=(name) value=(value); }
            label { "Step " input type="number" name="step" min="1" max=(last) value=(step); }
            label { "Node " select name="node" {
                option value="" { "–" }
                @for one in &nodes { option value=(one) selected[Some(one) == *node] { (one) } }
            } }
            label { "Key " input type="text" name="key" list="of-keys" value=(key.map_or_default(Key::as_str)) autocomplete="off" spellcheck="false"; }
            datalist #of-keys { @for one in keys.iter().take(OFFERED_MAX) { option value=(one) {} } }
            button type="submit" { "Show" }
        }
    }
}

/// Renders whether the node is running, and what it has not finished.
pub(super) fn node_status(moment: &Moment) -> Html {
    html! {
        p { @match moment.alive_since {
            Some(from) => { "Running since step " (from) ". " },
            None => span.chip.bad { "not running" },
        }
        @if let Some(last) = moment.last { " Its last record is at step " (last) "." } @else { " It has no record yet." } }
        @if !moment.open.is_empty() {
            ul { @for open in &moment.open { li { (open.text) span.faint { ", since step " (open.from) } } } }
        }
    }
}

/// Renders the state of the node at the step.
pub(super) fn panel(moment: &Moment, declared: Option<&Declared>) -> Html {
    html! {
        section.moment {
            h3 { (moment.node) }
            (node_status(moment))
            @if moment.knew.is_empty() { p.faint { "It has no state of any key." } }
            @else {
                @if moment.knew.len() > KEYS_MAX { p.faint { "The first " (KEYS_MAX) " keys of " (grouped(moment.knew.len() as u64)) "; choose a key to see another one." } }
                div.scroll { table {
                    thead { tr { th scope="col" { "Key" } th scope="col" .number { "State" } th scope="col" .number { "In the log" } th scope="col" .number { "Behind by" } th scope="col" { "Digest" } } }
                    tbody { @for (key, own, log) in moment.knew.iter().take(KEYS_MAX) {
                        @let behind = log.version.0.saturating_sub(own.version.0);
                        tr {
                            td.mono { (key) }
                            (known(own, false, declared))
                            (known(log, false, declared))
                            td .number .mono .changed[behind > 0] { (behind) }
                            td.mono.faint { @if let Some(digest) = own.digest { (format!("{digest:016x}")) } }
                        }
                    } }
                } }
            }
        }
    }
}
