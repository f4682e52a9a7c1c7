//! Graphs for Graphviz: the causes of events, or what the hosts of a run without a bus sent each other.

use std::{collections::BTreeMap, fmt::Write as _};

use dacapo_core::trace::What;
use dacapo_picture::{run::Run, words::signed};

use crate::{
    draw,
    flow::{ArrowKind, Flow},
    graph::Graph,
};

/// Writes a causation graph.
pub fn graph(graph: &Graph) -> String {
    let mut out = String::from("digraph causes {\n  node [shape=box, style=rounded, fontname=\"sans-serif\"];\n");
    for node in graph.nodes() {
        let event = &node.event;
        let label =
            format!("{}\\n{}@{}", escaped(event.event_type.as_str()), escaped(event.key.as_str()), event.version);
        let label = label + &graph.mark(node).map_or_default(|mark| format!("\\n{mark}"));
        let mark = match (!graph.is_wrong(node), node.critical) {
            (false, _) => ", color=red, penwidth=3, style=\"rounded,dashed\"",
            (true, true) => ", penwidth=2",
            (true, false) => "",
        };
        // Writing to a `String` cannot fail.
        let _ = writeln!(out, "  e{} [label=\"{label}\"{mark}];", event.position);
    }
    for node in graph.nodes() {
        if let Some(cause) = graph.cause(node.index) {
            let since = node.since_cause_us.map_or_default(signed);
            let from = graph.nodes()[cause].event.position;
            let _ = writeln!(out, "  e{from} -> e{} [label=\"{since}\"];", node.event.position);
        }
    }
    for (before, after) in graph.next_on_key() {
        let (before, after) = (graph.nodes()[before].event.position, graph.nodes()[after].event.position);
        let _ = writeln!(out, "  e{before} -> e{after} [style=dashed, constraint=false];");
    }
    out.push_str("}\n");
    out
}

/// Writes the flow map of a log. `part` says which events were read.
pub(crate) fn flow(flow: &Flow, part: &str) -> String {
    let mut out = String::from("digraph flow {\n  node [shape=box, style=rounded, fontname=\"sans-serif\"];\n");
    // Writing to a `String` cannot fail.
    let _ = writeln!(out, "  label=\"{}\";", escaped(part));
    for (index, node) in flow.nodes.iter().enumerate() {
        let label = escaped(&node.lines().join("\n")).replace('\n', "\\n");
        let colour = if node.has_problem() { ", color=red, penwidth=3" } else { "" };
        let shape = if node.is_read_model { ", shape=cylinder" } else { "" };
        let _ = writeln!(out, "  n{index} [label=\"{label}\"{colour}{shape}];");
    }
    for arrow in &flow.arrows {
        let style = match arrow.kind {
            ArrowKind::Cause => "solid",
            ArrowKind::Timer | ArrowKind::Order => "dashed",
            ArrowKind::Read => "dotted",
        };
        let label = draw::flow::label(arrow);
        let _ = writeln!(out, "  n{} -> n{} [label=\"{label}\", style={style}];", arrow.from, arrow.to);
    }
    out + "}\n"
}

/// The hosts of a run of programs, with an edge for each kind of message, and how often it was sent.
pub fn hosts(run: &Run) -> String {
    let mut sent = BTreeMap::new();
    for record in run.records.iter() {
        if let What::Message { to, text } = &record.what {
            *sent.entry((record.node.as_str(), to.as_str(), text.as_str())).or_insert(0_u64) += 1;
        }
    }
    let mut out = String::from("digraph hosts {\n  node [shape=box, style=rounded, fontname=\"sans-serif\"];\n");
    for ((from, to, text), times) in sent {
        let [from, to, text] = [from, to, text].map(escaped);
        let times = if times > 1 { format!(" ({times} times)") } else { String::new() };
        // Writing to a `String` cannot fail.
        let _ = writeln!(out, "  \"{from}\" -> \"{to}\" [label=\"{text}{times}\"];");
    }
    out + "}\n"
}

fn escaped(text: &str) -> String {
    text.replace('\\', "\\\\").replace('"', "\\\"")
}
