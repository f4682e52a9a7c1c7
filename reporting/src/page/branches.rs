//! Shows a selection of events as a tree, with each effect below its cause. The URL says which branches are opened or closed.

use std::{collections::BTreeSet, sync::Arc};

use dacapo_core::{Event, Position};
use dacapo_picture::{
    causes::{self, step_name},
    rails::{self, EventRows, Order, Row, Shape, Tone},
    words::{count, grouped},
};
use maud::{Html, html};

use super::rails::{Annotator, folded_label};
use crate::{
    ask::Ask,
    graph::{Branches, Graph, Line, Mark, Node},
    outcomes::State,
};

/// A URL may open at most this many branches, and close as many. The link of every branch repeats them.
const OPENED_MAX: usize = 200;
/// The label of equal branches names at most this many steps.
const STEPS_MAX: usize = 5;
const NAME_CHARS_MAX: usize = 40;

pub(super) struct Tree<'a> {
    pub(super) annotator: &'a Annotator<'a>,
    pub(super) graph: &'a Graph,
    /// The events that match the filter, if there is one. The other events are their causes.
    pub(super) matches: Option<&'a BTreeSet<Position>>,
    pub(super) ask: &'a Ask,
    /// Returns the URL of the page with these further query parameters.
    pub(super) address: &'a dyn Fn(&str) -> String,
}

pub(super) fn positions(ask: &Ask, name: &str) -> BTreeSet<Position> {
    ask.all(name).filter_map(|text| text.parse().ok()).take(OPENED_MAX).map(Position).collect()
}

pub(super) fn selected_position(ask: &Ask) -> Option<Position> {
    ask.get("on")?.parse().ok().map(Position)
}

/// Returns the events at some positions, and all their causes.
pub(super) fn with_causes(events: &[Arc<Event>], positions: &BTreeSet<Position>) -> Vec<Arc<Event>> {
    if positions.len() == events.len() {
        return events.to_vec();
    }
    let (causes, mut is_kept) = (causes::among(events), vec![false; events.len()]);
    for index in (0..events.len()).filter(|index| positions.contains(&events[*index].position)) {
        let mut next = Some(index);
        while let Some(index) = next.filter(|index| !is_kept[*index]) {
            is_kept[index] = true;
            next = causes[index];
        }
    }
    events.iter().zip(is_kept).filter(|(_, is_kept)| *is_kept).map(|(event, _)| Arc::clone(event)).collect()
}

impl Tree<'_> {
    pub(super) fn show(&self) -> Html {
        let (nodes, selected) = (self.graph.nodes(), selected_position(self.ask));
        let events: Vec<Arc<Event>> = nodes.iter().map(|node| Arc::clone(&node.event)).collect();
        let causes: Vec<Option<usize>> = nodes.iter().map(|node| self.graph.cause(node.index)).collect();
        let event_rows = EventRows::new(&events, &causes, self.annotator.context.declared, &Event::happened);
        let marks: Vec<Mark> = nodes.iter().map(|node| self.mark(node, causes[node.index], selected)).collect();
        // An event's line can be followed by rows for what it awaits, so lines and rows have different indices.
        let (mut rows, mut row_of_line) = (Vec::<Row>::new(), Vec::new());
        for (line, cause) in
            Branches::of(self.graph, &marks, &positions(self.ask, "open"), &positions(self.ask, "close")).lines()
        {
            let cause = cause.map(|line| row_of_line[line]);
            row_of_line.push(rows.len());
            let Line::Event { index, branch } = line else {
                rows.push(self.fold_row(&line, cause));
                continue;
            };
            let (node, event) = (&nodes[index], &events[index]);
            let is_other_correlation = cause.is_none() && event.correlation != events[0].correlation;
            let mut notes = self.annotator.notes(event, is_other_correlation);
            if let Some((events, is_open)) = branch {
                let words =
                    format!("{} {}", if is_open { "▾" } else { "▸" }, count(events as u64, "effect", "effects"));
                notes.by = html! { (notes.by) (self.toggle(index, is_open, &html! { span.chip data-hidden=[(!is_open).then_some(events)] { (words) } })) };
            }
            notes.errors = html! {
                (notes.errors)
                @if self.graph.is_forged(node) { p.error { "Part of a payment without a request" } }
                @for problem in &node.problems { p.error { strong { (problem.name()) ": " } (problem) } }
            };
            let mut row = event_rows.row(index, cause, &notes);
            if row.tone == Tone::Plain && marks[index] == Mark::Selected {
                row.tone = Tone::Selected;
            } else if row.tone == Tone::Plain && self.matches.is_some_and(|matches| !matches.contains(&event.position))
            {
                row.tone = Tone::Dimmed;
            }
            let awaited = self.annotator.awaited_rows(event, rows.len(), row.colour);
            rows.extend([row].into_iter().chain(awaited));
        }
        rails::list(&rows, Order::Causes)
    }

    /// Marks an event. If a whole branch is waiting or matches the filter, only its first event is notable.
    fn mark(&self, node: &Node, cause: Option<usize>, selected: Option<Position>) -> Mark {
        let Annotator { outcomes, waits, .. } = self.annotator;
        let states = |node: &Node| outcomes.of(node.event.position).iter().map(|handling| &handling.state);
        let is_notable = |node: &Node| match self.matches {
            Some(matches) => matches.contains(&node.event.position),
            None => states(node).any(|state| !matches!(state, State::Completed { .. })),
        };
        let wait = waits.iter().find(|wait| wait.event.position == node.event.position);
        let has_failed = wait.is_some_and(|wait| wait.reason.has_failed())
            || states(node).any(|it| matches!(it, State::Parked { .. }));
        let has_notable_cause = || cause.is_some_and(|cause| is_notable(&self.graph.nodes()[cause]));
        if selected == Some(node.event.position) {
            Mark::Selected
        } else if has_failed || self.graph.is_wrong(node) {
            Mark::Wrong
        } else if (wait.is_some() || is_notable(node)) && !has_notable_cause() {
            Mark::Notable
        } else {
            Mark::None
        }
    }

    /// Renders the row of a line that stands for several events.
    fn fold_row(&self, line: &Line, cause: Option<usize>) -> Row {
        let content = match line {
            Line::Equals { path, siblings, events, is_open } => {
                let steps = path
                    .iter()
                    .take(STEPS_MAX)
                    .map(|index| step_name(&self.graph.nodes()[*index].name(NAME_CHARS_MAX)));
                let steps =
                    steps.chain((path.len() > STEPS_MAX).then(|| "…".to_owned())).collect::<Vec<_>>().join(" › ");
                let words =
                    html! { @if *is_open { "▾ " } @else { "▸ " } strong { (grouped(*siblings as u64)) " × " (steps) } };
                html! { (self.toggle(path[0], *is_open, &words)) " " span.data data-hidden=[(!is_open).then_some(events)] { (count(*events as u64, "event", "events")) } }
            }
            Line::Fold { first, events, is_repeat } => {
                self.toggle(*first, false, &html! { span data-hidden=(events) { (folded_label(*events, *is_repeat)) } })
            }
            Line::Event { .. } | Line::Rest => {
                html! { "No more rows fit on a page. Close a branch, or see the table." }
            }
        };
        let mut row = Row::new(Some(Shape::Bookkeeping), Tone::Fold, html! { p { (content) } });
        row.cause = cause;
        row
    }

    /// Renders a link that opens or closes the branch of an event.
    fn toggle(&self, index: usize, is_open: bool, words: &Html) -> Html {
        let at = self.graph.nodes()[index].event.position;
        let (mut opened, mut closed) = (positions(self.ask, "open"), positions(self.ask, "close"));
        let (remove_from, add_to) = if is_open { (&mut opened, &mut closed) } else { (&mut closed, &mut opened) };
        // If the URL has set the present state, removing that entry restores the default.
        if !remove_from.remove(&at) {
            add_to.insert(at);
        }
        let parameters =
            opened.iter().map(|at| format!("&open={at}")).chain(closed.iter().map(|at| format!("&close={at}")));
        let link = (self.address)(&parameters.collect::<String>());
        html! { a href={ (link) "#" (rails::anchor(at)) } data-in-place aria-expanded=(is_open) { (words) } }
    }
}
