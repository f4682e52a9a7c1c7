//! Feeds events to [read models](crate::read_model). Each has its own stream, so one that fails holds nothing else up.
//!
//! * Each session, and each attempt after a failure, begins at the stored checkpoint. The log must still have its event.
//! * No event is left out, except an unreadable one that an administrator has skipped.
//! * A simulated fault of a handler ends a transaction before its commit, as a crash there would.
//!
//! `queries` lets steps wait for a read model, and `health` reports its condition.

mod health;
mod queries;

use std::{
    collections::BTreeSet,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use dacapo_core::{
    Data, Event, EventId, EventType, Key, Position, Timestamp, Version, WallTime,
    personal::{ALL_VALUES, Change, hinted_id},
    trace::{Check, What},
    wire::{Credit, Events, Read, ReadWhat, Rebuild},
};
use serde::{Deserialize, Serialize};

use self::health::Health;
use super::{AnyInstance, Purpose, Waiter, ids, views::PAGES_AHEAD};
use crate::{
    read_model::{AnyReadModel, DataDirectory, Storage},
    typed::Stop,
};

/// A bus allows a connection 16 streams by default, and an instance needs four for itself.
const READ_MODELS_MAX: usize = 12;

/// The pause after a failure doubles from `PAUSE_MIN` up to `PAUSE_MAX`.
const PAUSE_MIN: Duration = Duration::from_millis(100);
const PAUSE_MAX: Duration = Duration::from_secs(5);

const FORGOTTEN: &str = "$Forgotten";

#[derive(Clone, Default)]
pub(super) struct ReadModels {
    all: Vec<Follower>,
    pub(super) directory: DataDirectory,
    waiters: BTreeSet<Waiter>,
}

// A `Context` refers to them, and is promised to be unwind safe. It reaches a storage only through its mutex.
impl std::panic::RefUnwindSafe for ReadModels {}

/// Runs one read model.
#[derive(Clone)]
struct Follower {
    model: Arc<AnyReadModel>,
    storage: Arc<Mutex<Option<Box<dyn Storage>>>>,
    attempt: Attempt,
    retry_at: Option<Timestamp>,
    pause: Duration,
    /// The position of the last restore without personal values for which the storage was cleared.
    cleared_for: Position,
    /// The position of the last event at which a simulated fault was injected.
    fault_at: Position,
    health: Health,
}

/// The progress of a read model, valid until the session ends or the read model fails.
#[derive(Clone, Default)]
struct Attempt {
    /// The checkpoint at which the attempt began.
    checkpoint: Option<Checkpoint>,
    /// The storage has everything up to here.
    position: Position,
    /// An end of the log that the storage has yet to reach, and the input at which the bus was asked for it.
    goal: Option<(Position, u64)>,
    /// The storage has all that the log had at this input.
    current_at: Option<u64>,
}

/// Identifies the last event in a storage, by the fields that a forgetting does not change.
#[derive(Clone, PartialEq, Serialize, Deserialize)]
struct Checkpoint {
    position: Position,
    key: Key,
    version: Version,
    time: WallTime,
    id: EventId,
    /// A digest of the read model's types.
    types: String,
}

/// Why an attempt ends.
enum EndReason {
    Failed(Position, String),
    /// A restore has dropped all personal values from the log, so the storage must be cleared.
    ValuesAreGone,
    InjectedFault,
}

impl ReadModels {
    pub(super) fn is_awaited_by(&self, waiter: Waiter) -> bool {
        self.waiters.contains(&waiter)
    }

    pub(super) fn new(models: Vec<AnyReadModel>) -> Self {
        assert!(models.len() <= READ_MODELS_MAX, "a service has at most {READ_MODELS_MAX} read models; join some");
        let mut all: Vec<Follower> = Vec::new();
        for model in models {
            let is_new = all.iter().all(|other| other.model.name != model.name && other.model.storage != model.storage);
            assert!(
                is_new,
                "the read model {} has the name or the storage type of another; give it its own",
                model.name
            );
            all.push(Follower {
                model: Arc::new(model),
                storage: Arc::default(),
                attempt: Attempt::default(),
                retry_at: None,
                pause: PAUSE_MIN,
                cleared_for: Position::ZERO,
                fault_at: Position::ZERO,
                health: Health::default(),
            });
        }
        Self { all, ..Self::default() }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.all.is_empty()
    }

    pub(super) fn next_deadline(&self) -> Option<Timestamp> {
        self.all.iter().filter_map(|follower| follower.retry_at).min()
    }

    /// Drops the waiters too, since the next session runs all requests again.
    pub(super) fn lose_session(&mut self) {
        self.waiters.clear();
        for follower in &mut self.all {
            (follower.attempt, follower.retry_at) = (Attempt::default(), None);
        }
    }
}

impl std::fmt::Debug for ReadModels {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_list().entries(self.all.iter().map(|follower| &follower.model)).finish()
    }
}

impl Follower {
    fn storage(&self) -> MutexGuard<'_, Option<Box<dyn Storage>>> {
        self.storage.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn checkpoint_of(&self, event: &Event) -> Checkpoint {
        let Event { position, version, time, .. } = *event;
        let types = ids::hex(ids::wide(&self.model.types.types()));
        Checkpoint { position, key: event.key.clone(), version, time, id: event.id.clone(), types }
    }
}

impl AnyInstance {
    pub(super) fn start_read_models(&mut self) {
        for index in 0..self.read_models.all.len() {
            self.try_work(index, Self::begin_at_checkpoint);
        }
    }

    pub(super) fn retry_read_models(&mut self) {
        for index in 0..self.read_models.all.len() {
            if self.read_models.all[index].retry_at.take_if(|at| *at <= self.now.monotonic).is_some() {
                self.try_work(index, Self::begin_at_checkpoint);
            }
        }
    }

    /// Handles the bus's answer about the event at a checkpoint. If that is another event, the read model starts empty.
    pub(super) fn on_checkpoint_read(&mut self, index: usize, page: &Events) {
        let follower = &mut self.read_models.all[index];
        if page.events.first().map(|event| follower.checkpoint_of(event)) == follower.attempt.checkpoint {
            return self.open_stream(index);
        }
        follower.cleared_for = Position::ZERO;
        self.try_work(index, Self::begin_empty);
    }

    pub(super) fn on_read_model_page(&mut self, index: usize, page: &Events) {
        self.try_work(index, |instance, index| {
            instance.apply_events(index, &page.events)?;
            instance.send(Credit { request: Some(page.request), credit: 1 });
            let follower = &mut instance.read_models.all[index];
            follower.attempt.position = page.position;
            if follower.health.record_page(page, instance.now.monotonic) {
                tracing::warn!("the read model {} has recovered", follower.model.name);
                follower.pause = PAUSE_MIN;
            }
            instance.wake_queries();
            Ok(())
        });
    }

    /// Does a piece of a read model's work. If that fails, ends the attempt and arranges the next one.
    fn try_work(&mut self, index: usize, work: impl FnOnce(&mut Self, usize) -> Result<(), EndReason>) {
        if let Err(reason) = work(self, index) {
            self.end_attempt(index, reason);
        }
    }

    fn end_attempt(&mut self, index: usize, reason: EndReason) {
        for request in self.questions.numbers_of(&[Purpose::ReadModel(index)]) {
            self.questions.end(request);
            // A credit of 0 ends the stream.
            self.send(Credit { request: Some(request), credit: 0 });
        }
        self.runnable.extend(std::mem::take(&mut self.read_models.waiters));
        let follower = &mut self.read_models.all[index];
        *follower.storage() = None;
        follower.attempt = Attempt::default();
        match reason {
            EndReason::InjectedFault => self.try_work(index, Self::begin_at_checkpoint),
            EndReason::ValuesAreGone => self.try_work(index, Self::begin_empty),
            EndReason::Failed(position, message) => {
                let flaw = format!("the read model {} fails at position {position}: {message}", follower.model.name);
                if follower.health.fails_at.replace(position) != Some(position) {
                    tracing::error!("{flaw}; it is tried again from its checkpoint");
                }
                // The clearing itself may have failed, so it must be repeated.
                follower.cleared_for = Position::ZERO;
                follower.retry_at = Some(self.now.monotonic + follower.pause);
                follower.pause = PAUSE_MAX.min(2 * follower.pause);
                self.record(What::HandlerChecked { position, check: Check::Errors, flaw: Some(flaw) });
            }
        }
    }

    fn begin_at_checkpoint(&mut self, index: usize) -> Result<(), EndReason> {
        let checkpoint: Option<Checkpoint> =
            self.with_storage(index, None, |storage| match &*storage.checkpoint()? {
                "" => Ok(None),
                text => Ok(serde_json::from_str(text).map_err(|_| "its checkpoint is damaged; store that text whole")?),
            })?;
        let Some(checkpoint) = checkpoint else { return self.begin_empty(index) };
        let (key, after) = (checkpoint.key.clone(), Version(checkpoint.version.0.saturating_sub(1)));
        self.read_models.all[index].attempt.checkpoint = Some(checkpoint);
        let request = self.questions.ask(Purpose::Checkpoint(index), self.now.monotonic);
        self.send(Read { request, what: ReadWhat::Key { key, after, types: Vec::new() } });
        Ok(())
    }

    fn begin_empty(&mut self, index: usize) -> Result<(), EndReason> {
        self.with_storage(index, None, |storage| {
            storage.begin()?;
            storage.clear()?;
            storage.commit("")
        })?;
        let follower = &mut self.read_models.all[index];
        follower.attempt.checkpoint = None;
        follower.health.has_caught_up = false;
        self.open_stream(index);
        Ok(())
    }

    fn open_stream(&mut self, index: usize) {
        let Follower { model, attempt, .. } = &mut self.read_models.all[index];
        let after = attempt.checkpoint.as_ref().map_or(Position::ZERO, |checkpoint| checkpoint.position);
        attempt.position = after;
        let types = [model.types.types(), vec![EventType::of(FORGOTTEN)]].concat();
        let request = self.questions.ask(Purpose::ReadModel(index), self.now.monotonic);
        self.send(Rebuild { request, after, types, follow: true, credit: PAGES_AHEAD });
    }

    fn apply_events(&mut self, index: usize, events: &[Arc<Event>]) -> Result<(), EndReason> {
        let Some(last) = events.last() else { return Ok(()) };
        self.with_storage(index, None, Storage::begin)?;
        for event in events {
            match Change::of(event) {
                Some(Change::Forgotten(persons)) => self.apply_forgetting(index, event, &persons)?,
                // No row has a value that it deletes.
                Some(Change::NewLog) => {}
                _ => self.apply_event(index, event)?,
            }
        }
        let checkpoint = Data::of(&self.read_models.all[index].checkpoint_of(last));
        self.with_storage(index, None, |storage| storage.commit(checkpoint.as_str()))?;
        self.record(What::HandlerChecked { position: last.position, check: Check::Errors, flaw: None });
        Ok(())
    }

    fn apply_event(&mut self, index: usize, stored: &Event) -> Result<(), EndReason> {
        let event = match self.convert(stored) {
            Ok(event) => event,
            Err(_) if self.forms.is_skipped(stored.position) => return Ok(()),
            Err(unreadable) => {
                self.ask_for_skips();
                return Err(EndReason::Failed(stored.position, unreadable.to_string()));
            }
        };
        for (_, handler) in &self.read_models.all[index].model.handlers {
            self.with_storage(index, Some(stored), |storage| handler(storage, &event))?;
        }
        let fault_at = &mut self.read_models.all[index].fault_at;
        // A simulated fault is always drawn for attempt 1, and hits an event only once.
        let fault = self.config.handler_faults.as_ref().and_then(|faults| faults(stored, 1));
        if fault.is_some() && *fault_at < stored.position {
            *fault_at = stored.position;
            return Err(EndReason::InjectedFault);
        }
        Ok(())
    }

    fn apply_forgetting(&mut self, index: usize, event: &Event, persons: &[Key]) -> Result<(), EndReason> {
        let follower = &mut self.read_models.all[index];
        // A restore that drops all values forgets `ALL_VALUES`. None happens within a session, so an attempt that began empty
        // has no rows from before it.
        let may_be_older = follower.attempt.checkpoint.is_some() && follower.cleared_for != event.position;
        if may_be_older && persons.iter().any(|person| person.as_str() == ALL_VALUES) {
            follower.cleared_for = event.position;
            return Err(EndReason::ValuesAreGone);
        }
        // The other reserved names are those of the bus's own copies.
        let names = persons.iter().map(|name| hinted_id(name).unwrap_or_else(|| name.clone()));
        for person in names.filter(|name| !name.is_reserved()) {
            self.with_storage(index, Some(event), |storage| storage.forget(&person))?;
        }
        Ok(())
    }

    /// Calls the service's own code with the storage, which is opened if need be.
    fn with_storage<T>(
        &self,
        index: usize,
        event: Option<&Event>,
        work: impl FnOnce(&mut dyn Storage) -> Result<T, Stop>,
    ) -> Result<T, EndReason> {
        let follower = &self.read_models.all[index];
        let result = self.panics.guard(|| {
            let mut slot = follower.storage();
            if let Some(storage) = &mut *slot {
                return work(&mut **storage);
            }
            let names = [self.name.as_str(), self.config.name.as_str(), follower.model.name.as_str()];
            let opened = (follower.model.open)(&self.read_models.directory.create(names)?)?;
            work(&mut **slot.insert(opened))
        });
        result.unwrap_or_else(|panic| Err(panic.into())).map_err(|why| match event {
            Some(event) => EndReason::Failed(event.position, format!("{} of {}: {why}", event.event_type, event.key)),
            None => EndReason::Failed(follower.attempt.position.next(), why.to_string()),
        })
    }
}
