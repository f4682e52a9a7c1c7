//! Handles *late* listeners: since their event, the key has changed more often than its state keeps undo steps.
//!
//! A late listener sees what any other does: its key's events folded in order, without its own event. The cost of that
//! depends only on the backlog of later events:
//!
//! * Nothing is folded for a listener that neither writes nor reads a value which its event may have changed.
//! * Otherwise the fold starts at a [milestone](Milestones) shortly before the event. The backlog is read once, and
//!   what does not fit into memory is read again when it is needed.
//! * The later events are folded for each listener, but only until the value equals that of the previous listener's fold there.

use std::{
    collections::{BTreeMap, VecDeque},
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

use dacapo_core::{Event, Version};
use serde_json::Value;

use super::{LuaService, LuaState, former::is_large, memo::After, reads::Cause, run::Run, vm::Reader};
use crate::service::{Context, Interrupt};

/// The minimum number of events between two milestones.
const MILESTONE_EVERY: u64 = 16;

/// The most later events for a listener that reads its key. Each has an entry in memory.
const BACKLOG_MAX: usize = 100_000;

/// The bytes of those events that stay in memory. With two pages, the next listeners seldom wait for a read.
const EVENT_BYTES_MAX: usize = 4 << 20;

/// For this many later events, the value that they were applied to is remembered.
const INPUTS_MAX: usize = 4_096;

/// A listener that costs more than this many calls of rebuild handlers causes a warning.
const FOLDS_TO_WARN: usize = 1_000;

type KeyValue = Option<Arc<Value>>;

/// Earlier values of a key, at distances that double: 15 of them cover 200,000 events. The milestone before an event is at
/// most four times as far back as the event.
#[derive(Debug, Clone, Default)]
pub(super) struct Milestones {
    event_count: u64,
    /// Oldest first.
    list: Vec<Milestone>,
}

#[derive(Debug, Clone, Default)]
struct Milestone {
    /// A milestone replaces the previous one of the same rank.
    rank: u32,
    version: Version,
    value: KeyValue,
}

impl Milestones {
    /// Records the value that an event is about to be applied to. Milestones begin at the first event that may be needed.
    pub(super) fn record(&mut self, event: &Event, value: Option<&Arc<Value>>, is_needed: bool) {
        if self.event_count == 0 && !is_needed {
            return;
        }
        if self.event_count.is_multiple_of(MILESTONE_EVERY) && event.version > Version(1) {
            // Each higher rank comes half as often, which makes the distances double.
            let rank = self.event_count.trailing_zeros();
            self.list.retain(|milestone| milestone.rank != rank);
            self.list.push(Milestone { rank, version: Version(event.version.0 - 1), value: value.cloned() });
        }
        self.event_count += 1;
    }

    fn before(&self, version: Version) -> Milestone {
        self.list.iter().rfind(|milestone| milestone.version < version).cloned().unwrap_or_default()
    }
}

/// The backlog that a key's late listeners share. Handlers cannot change a state, hence the lock.
#[derive(Debug, Default)]
pub(super) struct SharedBacklog(Mutex<Option<Box<Backlog>>>);

impl SharedBacklog {
    pub(super) fn clear(&self) {
        *self.lock() = None;
    }

    fn lock(&self) -> MutexGuard<'_, Option<Box<Backlog>>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Clone for SharedBacklog {
    fn clone(&self) -> Self {
        Self(Mutex::new(self.lock().clone()))
    }
}

#[derive(Debug, Clone, Default)]
struct Backlog {
    /// The key's value at the version `folded`.
    base: KeyValue,
    folded: Version,
    /// The events after `folded`, up to the version `read`.
    waiting: VecDeque<Waiting>,
    read: Version,
    /// Those of the waiting events that are in memory.
    events: BTreeMap<Version, Arc<Event>>,
    event_bytes: usize,
    /// The fold for the present listener, which is interrupted for each page that it reads.
    unfinished: Option<Fold>,
    /// The value that the previous listener was shown. It includes the events up to `shown_up_to`.
    shown: KeyValue,
    shown_up_to: Version,
}

impl Backlog {
    fn add(&mut self, event: &Arc<Event>) {
        if event.version > self.read {
            self.waiting.push_back(Waiting { version: event.version, input: None });
        }
        if self.events.insert(event.version, Arc::clone(event)).is_none() {
            self.event_bytes += event.bytes();
        }
    }

    /// Drops the latest events, since the next listener begins with the earliest.
    fn drop_excess_events(&mut self) {
        while self.event_bytes > EVENT_BYTES_MAX
            && let Some((_, latest)) = self.events.pop_last()
        {
            self.event_bytes -= latest.bytes();
        }
    }
}

/// The value of a key with its events up to the version `through`, except that of the version `without`.
#[derive(Debug, Clone)]
struct Fold {
    without: Version,
    value: KeyValue,
    through: Version,
    /// The calls of rebuild handlers that it has cost.
    calls: usize,
}

#[derive(Debug, Clone)]
struct Waiting {
    version: Version,
    /// The value that this event was applied to. Folding on from it leads to what the previous listener was shown.
    input: Option<After>,
}

impl LuaService {
    pub(super) fn is_late(&self, state: &LuaState, event: &Event) -> bool {
        state.is_too_old(event.version) && self.vm.registered.rebuilds.contains_key(&event.event_type)
    }

    /// Calls a late listener without taking its event out of the state. Returns `None` if the listener needs the state after all.
    pub(super) fn listen_without_state(
        &self,
        event: &Event,
        context: &mut Context<'_, LuaState>,
    ) -> Result<Option<Run>, Interrupt> {
        let state = context.state(&event.key)?;
        let stateful = || self.stateful_listeners.lock().unwrap_or_else(PoisonError::into_inner);
        if !self.is_late(state, event) || state.broken.is_some() || stateful().contains(&event.event_type) {
            return Ok(None);
        }
        if self.vm.registered.only_folds(&event.event_type) {
            return Ok(Some(Run::idle()));
        }
        let mut needs_state = false;
        let call = |read: &mut Reader<'_>| {
            self.call_listeners(Run::idle(), event, &mut |asked| {
                // The state is needed for the event's own key, and for values that several keys write. The error only ends the call.
                needs_state |= asked == event.key.as_str() || self.gathered().is_foreign(asked);
                if needs_state { Err(Interrupt::Behind) } else { read(asked) }
            })
        };
        let result =
            self.call_reading(Cause::Event(event, None), context, call, |run, key| run.listener_guards(key, event));
        if needs_state || result.as_ref().is_ok_and(|run| !run.writes.is_empty()) {
            stateful().insert(event.event_type.clone());
            return Ok(None);
        }
        result.map(Some)
    }

    /// Returns the value of a late event's key, folded from all its events except this one.
    pub(super) fn value_without_event(
        &self,
        state: &LuaState,
        event: &Event,
        context: &mut Context<'_, LuaState>,
    ) -> Result<KeyValue, Interrupt> {
        let mut shared = state.backlog.lock();
        let backlog = &mut **shared.get_or_insert_default();
        let Milestone { version, value, .. } = state.milestones.before(event.version);
        // Start again at the milestone if the backlog is past this event, or has not even been read up to the milestone.
        if backlog.folded >= event.version || backlog.read < version {
            *backlog = Backlog { base: value, folded: version, read: version, ..Backlog::default() };
        }
        // The inputs of a fold that was given up lead nowhere.
        if backlog.unfinished.take_if(|fold| fold.without != event.version).is_some() {
            backlog.waiting.iter_mut().for_each(|next| next.input = None);
        }
        loop {
            let lacking_after = self.fold_at_hand(backlog, event.version);
            backlog.drop_excess_events();
            if backlog.waiting.len() > BACKLOG_MAX {
                return Err(Interrupt::Failed(format!(
                    "the listener for {} uses the state of {}, and is more than {BACKLOG_MAX} events late; {ADVICE}",
                    event.event_type, event.key
                )));
            }
            let (mut cursor, mut has_read) = (lacking_after.unwrap_or(backlog.read), false);
            let reading = context.read_more(&event.key, &mut cursor, |next| {
                backlog.add(next);
                has_read = true;
            });
            backlog.read = backlog.read.max(cursor);
            if let Some(after) = lacking_after.filter(|after| *after < cursor) {
                // An event that the log no longer shows has been skipped meanwhile.
                let Backlog { waiting, events, .. } = backlog;
                let is_gone = |next: &Waiting| {
                    after < next.version && next.version <= cursor && !events.contains_key(&next.version)
                };
                waiting.retain(|next| !is_gone(next));
            } else if !has_read {
                reading?;
                break;
            }
        }
        let fold = backlog.unfinished.take();
        if fold.as_ref().is_some_and(|fold| fold.calls > FOLDS_TO_WARN) {
            self.warn_of_late_listener(event);
        }
        backlog.shown = fold.map_or(backlog.base.clone(), |fold| fold.value);
        backlog.shown_up_to = backlog.read;
        Ok(backlog.shown.clone())
    }

    /// Folds the events before the version `without` into the base, and the later ones into the unfinished fold. If it meets
    /// an event that is not in memory, it returns the version before that one.
    fn fold_at_hand(&self, backlog: &mut Backlog, without: Version) -> Option<Version> {
        while let Some(&Waiting { version, .. }) = backlog.waiting.front().filter(|next| next.version < without) {
            let Some(earlier) = backlog.events.remove(&version) else { return Some(Version(version.0 - 1)) };
            backlog.event_bytes -= earlier.bytes();
            backlog.waiting.pop_front();
            self.fold_own(&mut backlog.base, &earlier);
            backlog.folded = version;
        }
        let Backlog { base, waiting, events, shown, shown_up_to, unfinished, .. } = backlog;
        // Earlier events may still come.
        waiting.front()?;
        let fold = unfinished.get_or_insert(Fold { without, value: base.clone(), through: without, calls: 0 });
        loop {
            let index = waiting.partition_point(|next| next.version <= fold.through);
            let next = waiting.get_mut(index)?;
            // The previous listener's fold had the same value here, so its result holds for this one too.
            if next.input.as_ref().is_some_and(|After(input)| *input == fold.value) {
                (fold.value, fold.through) = (shown.clone(), *shown_up_to);
                continue;
            }
            let Some(later) = events.get(&next.version) else { return Some(Version(next.version.0 - 1)) };
            let is_worth_keeping = index < INPUTS_MAX && !fold.value.as_deref().is_some_and(is_large);
            next.input = is_worth_keeping.then(|| After(fold.value.clone()));
            self.fold_own(&mut fold.value, later);
            fold.through = next.version;
            fold.calls += 1;
        }
    }

    fn warn_of_late_listener(&self, Event { event_type, key, .. }: &Event) {
        if self.warnings.lock().unwrap_or_else(PoisonError::into_inner).is_new(&format!("late {event_type}")) {
            tracing::warn!(
                target: "lua",
                "the listener for {event_type} uses the state of {key}, and is more than {FOLDS_TO_WARN} events late; each of \
                 its calls may fold all later events again; {ADVICE}"
            );
        }
    }
}

const ADVICE: &str = "put what it needs into the event, or let it listen to a type without a rebuild handler; if a guard has made it \
     late, use redis:get_unguarded";
