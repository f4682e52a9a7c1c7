//! The operations of clients that lead to a violation, as bars on a time line, with the faults among them.
//!
//! Operations take milliseconds but lie seconds apart, so the time line shows their order and is not to scale.

use std::collections::BTreeSet;

use dacapo_core::{
    Timestamp,
    readable::readable,
    trace::{
        What,
        history::{EntryType, History, Operation},
    },
};
use maud::{Html, html};

use crate::run::Run;

/// At most this many other operations on the same key are drawn, and at most `FAULTS_MAX` faults.
const OTHERS_MAX: usize = 8;
const FAULTS_MAX: usize = 6;

struct Bar {
    actor: String,
    text: String,
    /// The CSS class: `named` for an operation that the violation names, `other` or `fault`.
    class: &'static str,
    /// Each is a step with its time. `ended` is `None` if the operation may still take effect.
    began: (u64, Timestamp),
    ended: Option<(u64, Timestamp)>,
}

impl Bar {
    fn of(operation: &Operation, class: &'static str) -> Self {
        // The outcome `Info` means that the client has not learnt whether the operation took effect.
        let ended = operation.ended.as_ref().filter(|_| operation.outcome() != EntryType::Info);
        Self {
            actor: operation.client.to_string(),
            text: readable(&operation.to_string()).into_owned(),
            class,
            began: (operation.began.step, operation.began.at),
            ended: ended.map(|(_, moment)| (moment.step, moment.at)),
        }
    }
}

/// Renders the section, or returns `None` if no client's operation leads to a violation.
pub fn section(run: &Run) -> Option<Html> {
    let bars = collect_bars(run)?;
    let ends = bars.iter().flat_map(|bar| [Some(bar.began), bar.ended]).flatten();
    let steps: BTreeSet<u64> = ends.map(|(step, _)| step).collect();
    // The steps at which bars begin or end are spread evenly over the width. An open end reaches the right edge.
    let percent = |step: Option<u64>| step.map_or(100, |step| steps.range(..step).count() * 100 / steps.len());
    Some(html! {
        section #operations {
            h2 { "Operations of the clients" }
            p.faint { "Time runs to the right, in order but not to scale. An operation takes effect somewhere within its bar; \
                       a bar with an open end may take effect later, or never. Those marked ● lead to the violation." }
            div.bars { @for bar in &bars {
                @let (from, to) = (percent(Some(bar.began.0)), percent(bar.ended.map(|(step, _)| step)));
                div .(bar.class) {
                    span { @if bar.class == "named" { "● " } b { (bar.actor) } " " code { (bar.text) } }
                    span.mono.faint { (bar.began.1) " – " @if let Some((_, at)) = bar.ended { (at) } @else { "?" } }
                    svg aria-hidden="true" {
                        rect .open-ended[bar.ended.is_none()] x={ (from) "%" } width={ ((to - from).max(1)) "%" } y="2" height="14" rx="3" {}
                    }
                }
            } }
        }
    })
}

/// Returns bars for the operations that the violation names, for others that overlap them on the same key, and for the
/// last faults that began before their end.
fn collect_bars(run: &Run) -> Option<Vec<Bar>> {
    let history = History::of(&run.records);
    let named: Vec<&Operation> = history.at(&run.manifest.violation.as_ref()?.steps).collect();
    let first = named.first()?;
    let last_step = named.iter().flat_map(|it| it.steps()).max()?;
    let overlaps = |it: &&Operation| {
        it.invoked.key == first.invoked.key
            && !named.contains(it)
            && it.began.step < last_step
            && it.steps().any(|step| step > first.began.step)
    };
    let others = history.operations.iter().filter(overlaps).take(OTHERS_MAX);
    let mut bars: Vec<Bar> = named.iter().map(|it| Bar::of(it, "named")).collect();
    bars.extend(others.map(|it| Bar::of(it, "other")));
    let faults = run.records.iter().take_while(|record| record.step < last_step).filter_map(|record| {
        let What::FaultBegun { fault } = record.what else { return None };
        let end = run.records.iter().find(|it| it.step > record.step && it.what == What::FaultEnded { fault });
        Some(Bar {
            actor: "fault".to_owned(),
            text: run.manifest.faults.iter().find(|it| it.id == fault)?.text.clone(),
            class: "fault",
            began: (record.step, record.at),
            ended: Some(end.map_or((record.step, record.at), |end| (end.step, end.at))),
        })
    });
    bars.extend(faults.collect::<Vec<_>>().into_iter().rev().take(FAULTS_MAX));
    bars.sort_by_key(|bar| bar.began);
    Some(bars)
}
