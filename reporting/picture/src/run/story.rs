//! The story view of a run with a bus, in the user's terms: requests, the events of services, faults, and what went wrong.

use std::collections::{BTreeMap, BTreeSet};

use dacapo_core::{
    Event, EventId, NewEvent, NodeName, Position,
    bookkeeping::is_bookkeeping,
    store::Commit,
    trace::{Frame, InProgram, Record, What},
    wire::{FromBus, ToBus},
};

use super::{Row, RowKind, Rows, Run, asked::merge, rows::service_of};
use crate::demands::format_demands;

/// Of the bus's records that the violation names, the last this many are shown whatever their kind.
const NAMED_MAX: usize = 4;

impl Rows {
    /// Builds the rows that a run's page shows by default. A row's node is its actor: for events, the instance that wrote them.
    pub fn story(run: &Run) -> Self {
        if !run.has_bus() {
            return Self::of(run, false);
        }
        // Begins with a row for every record, which `Story` rewords, counts or drops. Only the messages of programs keep their arrows.
        let mut all = Self::of(run, true);
        all.messages.retain(|it| run.at(it.sent).is_some_and(|record| matches!(record.what, What::Message { .. })));
        let joined = merge(&run.records, &mut all.messages);
        let named = all.rows.iter().rev().filter(|row| row.story).take(NAMED_MAX).map(|row| row.step).collect();
        let mut story = Story { named, ..Story::default() };
        for row in std::mem::take(&mut all.rows).into_iter().filter(|row| !joined.contains_key(&row.step)) {
            if let Some(record) = run.at(row.step) {
                story.add_record(record, row);
            }
        }
        all.open.retain(|open| open.class == "operation");
        let counted = |(row, times): (Row, u64)| {
            if times > 1 { Row { text: format!("{} ({times} times from here on)", row.text), ..row } } else { row }
        };
        all.rows = story.rows.into_iter().map(counted).collect();
        all.recompute_pauses();
        all
    }

    /// Keeps the rows of a host or service that contain `text`, ignoring case. Faults count as rows of every host.
    pub fn filter(&mut self, run: &Run, host: Option<&str>, text: Option<&str>) {
        let text = text.unwrap_or_default().trim().to_lowercase();
        self.rows.retain(|row| {
            let whole = match run.at(row.step).map(|record| &record.what) {
                Some(What::Said { text } | What::Message { text, .. }) => text,
                Some(What::OperationSent { body, .. } | What::OperationAnswered { body, .. }) => body,
                _ => "",
            };
            let is_of_host = |host| row.node.as_str() == host || service_of(&row.node).as_str() == host;
            (row.kind == RowKind::Fault || host.is_none_or(is_of_host))
                && format!("{} {} {whole}", row.node, row.text).to_lowercase().contains(&text)
        });
        self.recompute_pauses();
    }
}

#[derive(Default)]
struct Story<'a> {
    /// The rows, each with how often it happened.
    rows: Vec<(Row, u64)>,
    /// The steps that are shown whatever their records are.
    named: BTreeSet<u64>,
    /// The index of each row since a fault last began, by node and text, so that repeats are only counted.
    row_of_text: BTreeMap<(NodeName, String), usize>,
    /// For each event, who last sent it at which step, and what that write demanded.
    writers: BTreeMap<&'a EventId, (&'a NodeName, u64, Option<String>)>,
    events: BTreeMap<Position, &'a Event>,
    started: BTreeSet<&'a NodeName>,
}

impl<'a> Story<'a> {
    /// Adds the record's row, if it has one. Records with a `text` are only counted when they repeat; the others return early.
    fn add_record(&mut self, record: &'a Record, row: Row) {
        let is_named = self.named.contains(&row.step);
        let text = match &record.what {
            What::CommitDurable { commit } => return self.add_commit(commit, row, is_named),
            What::FaultBegun { .. } => {
                self.row_of_text.clear();
                return self.rows.push((row, 1));
            }
            // Retries get no rows, since the response says how many attempts it took.
            What::OperationSent { attempt: 1, .. }
            | What::OperationUnknown { attempt: 1, .. }
            | What::OperationAnswered { attempt: 1, .. }
            | What::OperationAnswered { status: ..500, .. }
            | What::Program(InProgram::History(_))
            | What::FaultEnded { .. } => return self.rows.push((row, 1)),
            What::FrameSent { frame: Frame::ToBus(frame), .. } => self.on_frame_sent(record, frame),
            What::FrameReceived { frame: Frame::FromBus(frame), .. } => match &**frame {
                FromBus::Conflict(conflict) => {
                    Some(format!("decides again on {}, since a state has changed", self.event_name(conflict.position)))
                }
                _ => None,
            },
            What::Started { .. } => (!self.started.insert(&record.node)).then(|| "starts again".to_owned()),
            What::HandlerChecked { flaw, .. } => flaw.clone(),
            What::Said { text } => Some(text.clone()),
            What::Stopped { .. }
            | What::Called { .. }
            | What::Full {}
            | What::LogReplaced { .. }
            | What::Program(InProgram::Exited { .. } | InProgram::Lost { .. } | InProgram::Variation { .. }) => {
                Some(row.text.clone())
            }
            _ => None,
        };
        let Some(text) = text.or_else(|| is_named.then(|| row.text.clone())) else { return };
        // For a new text, the index is that of the row about to be added, so `get_mut` finds nothing.
        let index = *self.row_of_text.entry((row.node.clone(), text.clone())).or_insert(self.rows.len());
        match self.rows.get_mut(index).filter(|_| !is_named) {
            Some((_, times)) => *times += 1,
            None => self.rows.push((Row { text, ..row }, 1)),
        }
    }

    /// Records who writes which events. Returns a description if the frame says that a delivery failed or paused.
    fn on_frame_sent(&mut self, record: &'a Record, frame: &'a ToBus) -> Option<String> {
        let (events, guards) = match frame {
            ToBus::Publish(publish) => (&publish.events, &publish.guards),
            ToBus::Complete(complete) => (&complete.events, &complete.guards),
            ToBus::Nack(nack) => {
                let does = if nack.pause.is_some() { "pauses" } else { "fails at" };
                return Some(format!("{does} {}: {}", self.event_name(nack.position), nack.reason));
            }
            _ => return None,
        };
        let own: Vec<NewEvent> = events.iter().filter(|event| !is_bookkeeping(&event.event_type)).cloned().collect();
        let writer = (&record.node, record.step, format_demands(&own, guards));
        self.writers.extend(events.iter().map(|event| (&event.id, writer.clone())));
        None
    }

    /// Adds a row for each write of a commit.
    fn add_commit(&mut self, commit: &'a Commit, row: Row, is_named: bool) {
        self.events.extend(commit.events.iter().map(|event| (event.position, &**event)));
        let own: Vec<_> = commit.events.iter().filter(|event| !is_bookkeeping(&event.event_type)).collect();
        for events in own.chunk_by(|one, next| self.writers.get(&one.id) == self.writers.get(&next.id)) {
            let writer = self.writers.get(&events[0].id);
            let lines = events.iter().map(|event| {
                let data = dacapo_core::json::one_line(event.data.as_str().to_owned());
                format!("{} on {}@{} {data}", event.event_type, event.key, event.version)
            });
            // Only the writes that belong to the violation say what they demanded.
            let demands =
                writer.filter(|_| row.story).and_then(|(.., demanded)| Some(format!("demands {}", demanded.as_ref()?)));
            let text = format!("writes {}", lines.chain(demands).collect::<Vec<_>>().join("\n"));
            let node = writer.map_or(&row.node, |(node, ..)| node).clone();
            self.rows.push((Row { node, text, ..row.clone() }, 1));
        }
        if own.is_empty() && is_named {
            self.rows.push((row, 1));
        }
    }

    fn event_name(&self, position: Position) -> String {
        let words = |event: &&Event| format!("{} on {}@{}", event.event_type, event.key, event.version);
        self.events.get(&position).map_or_else(|| format!("event {position}"), words)
    }
}
