//! The causation graph as indented text, for the terminal and for screen readers.

use dacapo_core::Event;
use dacapo_picture::words::{grouped, signed};

use crate::graph::{Graph, Problem};

/// Lines are indented at most this deep, and deeper ones state their depth. Otherwise a chain's text would grow quadratically.
const INDENT_MAX: usize = 24;
/// A page shows at most this many lines. Its table has all events.
const PAGE_LINES_MAX: usize = 2_000;

/// Returns the index and depth of each event, in the order of the tree. Each appears once, even if causes form a cycle.
pub fn order(graph: &Graph) -> Vec<(usize, usize)> {
    let mut seen = std::collections::BTreeSet::new();
    let mut order = Vec::with_capacity(graph.nodes().len());
    // Use an explicit stack, since a long chain of causes could overflow the thread's.
    let mut stack: Vec<(usize, usize)> = graph.roots().into_iter().rev().map(|root| (root, 0)).collect();
    while let Some((index, depth)) = stack.pop() {
        if seen.insert(index) {
            order.push((index, depth));
            stack.extend(graph.effects(index).into_iter().rev().map(|effect| (effect, depth + 1)));
        }
    }
    order
}

/// A line for each event, an effect below its cause.
pub fn lines(graph: &Graph) -> Vec<String> {
    lines_of(graph, &order(graph))
}

/// The lines for a page: repeating stretches are folded, and the number of lines is limited.
pub(crate) fn folded_lines(graph: &Graph) -> Vec<String> {
    let stretches = graph.stretches();
    let mut is_hidden = vec![false; graph.nodes().len()];
    // A note is a line of text, with the index in `shown` before which it goes.
    let (mut shown, mut notes) = (Vec::new(), Vec::new());
    for (index, depth) in order(graph) {
        if is_hidden[index] {
            continue;
        }
        if shown.len() == PAGE_LINES_MAX {
            notes.push((shown.len(), "… the table has the other events".to_owned()));
            break;
        }
        let Some(stretch) = stretches.get(&index) else {
            shown.push((index, depth));
            continue;
        };
        let members = graph.rest_of(*stretch, index);
        notes.push((shown.len(), format!("… the same repeats for {} events", grouped(members.len() as u64))));
        for member in members {
            is_hidden[member] = true;
        }
    }
    let mut lines = lines_of(graph, &shown);
    for (at, note) in notes.into_iter().rev() {
        lines.insert(at, note);
    }
    lines
}

/// For each line, whether a sibling is still to come.
fn later_siblings(order: &[(usize, usize)]) -> Vec<bool> {
    let mut has_next = vec![false; order.len()];
    // The line and depth of the previous event and of its ancestors. Each gets its answer when its subtree ends.
    let mut above: Vec<(usize, usize)> = Vec::new();
    for (line, &(_, depth)) in order.iter().enumerate() {
        while let Some((earlier, its_depth)) = above.pop_if(|(_, its_depth)| *its_depth >= depth) {
            has_next[earlier] = its_depth == depth;
        }
        above.push((line, depth));
    }
    has_next
}

fn lines_of(graph: &Graph, order: &[(usize, usize)]) -> Vec<String> {
    let mut lines = Vec::with_capacity(order.len());
    // For each depth, whether another sibling is still to come, so that the vertical line continues.
    let mut continues: Vec<bool> = Vec::new();
    for ((index, depth), has_next) in order.iter().zip(later_siblings(order)) {
        continues.resize(INDENT_MAX.min(*depth), false);
        let mut line = String::new();
        for above in continues.iter().skip(1) {
            line.push_str(if *above { "│  " } else { "   " });
        }
        if *depth > 0 {
            line.push_str(if has_next { "├─ " } else { "└─ " });
        }
        if *depth > INDENT_MAX {
            line.extend(["(depth ", &depth.to_string(), ") "]);
        }
        continues.push(has_next);
        let node = &graph.nodes()[*index];
        line.push_str(&describe(&node.event));
        if let Some(since) = node.since_cause_us {
            line.extend(["  ", &signed(since)]);
        }
        line.extend(graph.mark(node).map(|mark| format!("  !! {mark}")));
        for problem in &node.problems {
            line.extend(["  !! ", &problem.to_string()]);
        }
        // An orphan's problem says already that its cause is missing.
        let is_orphan = node.problems.iter().any(|problem| matches!(problem, Problem::Orphan { .. }));
        if let Some(cause) = &node.event.causation
            && graph.cause(*index).is_none()
            && !is_orphan
        {
            line.extend(["  (its cause ", cause.as_str(), " is not shown)"]);
        }
        lines.push(line);
    }
    lines
}

fn describe(event: &Event) -> String {
    format!("{} {} {}@{}  {}", event.position, event.event_type, event.key, event.version, event.source)
}

#[cfg(test)]
mod tests {
    use std::{collections::BTreeSet, sync::Arc};

    use dacapo_core::{CorrelationId, Data, EventId, EventType, Key, NewEvent, Position, Source, Version, WallTime};

    use super::*;

    fn event(position: u64, event_type: &str, key: &str, cause: Option<&str>) -> Arc<Event> {
        Arc::new(Event {
            causation: cause.map(EventId::of),
            ..NewEvent::new(EventId::of(format!("e-{position}")), EventType::of(event_type), Key::of(key), Data::null())
                .with_correlation(CorrelationId::of("c"))
                .with_source(Source::of("accounts"))
                .accepted(Position(position), Version(1), WallTime(position * 5_000))
        })
    }

    #[test]
    fn effects_stand_under_their_cause() {
        let events = [
            event(1, "PendingTransaction", "trans-1", None),
            event(2, "AcceptedTransaction", "trans-1", Some("e-1")),
            event(3, "ConfirmedDebit", "acc-1", Some("e-1")),
            event(4, "Noticed", "user-1", Some("e-2")),
            event(5, "Noticed", "user-2", Some("e-4")),
            event(6, "Elsewhere", "acc-8", Some("other")),
            event(7, "Stray", "acc-9", Some("gone")),
        ];
        let graph = Graph::of(&events, &BTreeSet::from([EventId::of("other")]));
        assert_eq!(
            lines(&graph).join("\n"),
            "\
1 PendingTransaction trans-1@1  accounts
├─ 2 AcceptedTransaction trans-1@1  accounts  +5.0 ms
│  └─ 4 Noticed user-1@1  accounts  +10 ms
│     └─ 5 Noticed user-2@1  accounts  +5.0 ms
└─ 3 ConfirmedDebit acc-1@1  accounts  +10 ms
6 Elsewhere acc-8@1  accounts  (its cause other is not shown)
7 Stray acc-9@1  accounts  !! its cause gone is not in the log"
        );
    }
}
