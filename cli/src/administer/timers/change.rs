//! Moves and cancels timers while services keep running.
//!
//! A timer that has fired, or that its service has replaced or cancelled, must not be set again. So a batch first reads the
//! versions of its keys, then checks which of its timers still wait, and is published with those versions as guards. The
//! guards cover only event types that could change a timer, so a busy key is no obstacle.

use std::collections::BTreeMap;

use dacapo_core::{
    Attributes, Data, EventType, Guard, NewEvent, Version, lineage,
    store::Query,
    timer::{self, CancelTimer, SetTimer, TimerId},
    wire::Only,
};
use dacapo_picture::words::count;
use dacapo_service::{
    Client, ClientError,
    client::{Batch, event_id},
};
use dacapo_terminal::Terminal;
use serde_json::json;

use super::waiting::{Timer, Waiting};
use crate::administer::cli_error;

/// The number of timers in one commit. With more, it is likelier that one of their keys changes meanwhile.
const BATCH_TIMERS: usize = 64;

/// How often a timer is tried alone while its key keeps changing.
const ATTEMPTS_MAX: usize = 16;

pub(super) enum Action {
    MoveTo(EventType),
    Cancel,
}

pub(super) struct Changer<'a, 'w> {
    bus: &'a Client,
    waiting: &'a mut Waiting<'w>,
    actions: &'a BTreeMap<EventType, Action>,
    /// How many timers have been changed, by their previous type.
    changed: BTreeMap<EventType, u64>,
}

impl<'a, 'w> Changer<'a, 'w> {
    pub(super) fn new(bus: &'a Client, waiting: &'a mut Waiting<'w>, actions: &'a BTreeMap<EventType, Action>) -> Self {
        Self { bus, waiting, actions, changed: BTreeMap::new() }
    }

    /// Changes the timers in batches. A failed batch is retried timer by timer at the end, so one timer blocks no other.
    pub(super) async fn change_all(&mut self, terminal: &Terminal, ids: &[TimerId]) -> anyhow::Result<()> {
        let mut deferred = Vec::new();
        for batch in ids.chunks(BATCH_TIMERS) {
            match self.change(batch).await {
                Err(
                    ClientError::Inconsistent { .. }
                    | ClientError::Refused { .. }
                    | ClientError::Answered { status: 413, .. },
                ) => deferred.extend(batch),
                outcome => outcome.map_err(cli_error)?,
            }
        }
        for id in deferred {
            match self.change_alone(id).await {
                Err(error @ (ClientError::Inconsistent { .. } | ClientError::Refused { .. })) => {
                    terminal.note(format_args!("the timer {} for {} is not changed: {error}", id.name, id.key));
                }
                outcome => outcome.map_err(cli_error)?,
            }
        }
        Ok(())
    }

    pub(super) fn print(&self, terminal: &Terminal) {
        terminal.object("timers_changed", &json!({ "changed": self.changed }));
        for (old, number) in &self.changed {
            let timers = count(*number, "timer", "timers");
            match &self.actions[old] {
                Action::MoveTo(new) => terminal.line(format_args!("moved {timers} from {old} to {new}")),
                Action::Cancel => terminal.line(format_args!("cancelled {timers} of {old}")),
            }
        }
        if self.changed.is_empty() {
            terminal.line("no timer was changed");
        }
    }

    async fn change_alone(&mut self, id: &TimerId) -> Result<(), ClientError> {
        let mut attempts = 1;
        loop {
            match self.change(std::slice::from_ref(id)).await {
                Err(ClientError::Inconsistent { .. }) if attempts < ATTEMPTS_MAX => attempts += 1,
                outcome => return outcome,
            }
        }
    }

    /// Changes all of these timers that still wait, or none of them.
    async fn change(&mut self, ids: &[TimerId]) -> Result<(), ClientError> {
        let mut batch = Batch::default();
        for TimerId { key, .. } in ids {
            let latest = Query { key: Some(key.clone()), newest_first: true, limit: 1, ..Query::default() };
            let version = self.bus.query(&latest).await?.events.first().map_or(Version::ZERO, |event| event.version);
            batch.guards.push(Guard { key: key.clone(), version });
        }
        self.waiting.catch_up(self.bus).await?;
        let mut old_types = Vec::new();
        for timer in ids.iter().filter_map(|id| self.waiting.get(id)) {
            if let Some(action) = self.actions.get(&timer.set.event_type) {
                batch.events.push(action.request(timer));
                old_types.push(timer.set.event_type.clone());
            }
        }
        if !batch.events.is_empty() {
            let keys = ids.iter().map(|id| id.key.clone());
            batch.only = Only::new(keys, self.waiting.followed.iter().cloned());
            self.bus.publish_all(batch).await?;
        }
        for event_type in old_types {
            *self.changed.entry(event_type).or_default() += 1;
        }
        Ok(())
    }
}

impl Action {
    /// The event that moves or cancels a timer. It has no cause, since no handler would produce it again after a restore.
    fn request(&self, Timer { id, due, set, request }: &Timer) -> NewEvent {
        let (event_type, data) = match self {
            Self::MoveTo(new) => (timer::SET, Data::of(&SetTimer::at(*due, &id.name, new.clone(), set.data.clone()))),
            Self::Cancel => (timer::CANCELLED, Data::of(&CancelTimer::new(&id.name))),
        };
        let mut change = NewEvent::new(event_id(), EventType::of(event_type), id.key.clone(), data)
            .with_source(id.source.clone())
            .with_correlation(request.correlation.clone())
            .with_attributes(Attributes::default().caused_by(&request.attributes));
        if let (Self::MoveTo(_), Some(name)) = (self, lineage::of(request)) {
            lineage::set(&mut change, name);
        }
        change
    }
}
