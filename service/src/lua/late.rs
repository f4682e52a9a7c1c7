//! Listeners whose key has changed more often since their event than a state keeps steps.
//!
//! Such a listener sees what any other does: its key's events folded in order, without its own. The cost of that depends on the
//! backlog alone:
//!
//! * Nothing is folded for a listener that neither writes nor reads a value which its event may have changed.
//! * Otherwise the fold starts at a [milestone](Milestones) shortly before the event. The backlog is read once.
//! * The later events are folded for each listener, but only until the value is one that the previous listener's fold had there.

use std::{
    collections::VecDeque,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

use dacapo_core::{Event, Version};
use serde_json::Value;

use super::{LuaService, LuaState, former::is_large, memo::After, run::Run};
use crate::service::{Context, Interrupt};

/// The events between two milestones, at the least.
const MILESTONE_EVERY: u64 = 16;

/// Later events of a listener that reads its key. They are all in memory.
const BACKLOG_MAX: usize = 100_000;

/// For so many later events it is kept which value they were applied to.
const INPUTS_MAX: usize = 4_096;

/// A listener that costs so many calls of rebuild handlers is warned of.
const FOLDS_TO_WARN: usize = 1_000;

type Found = Option<Arc<Value>>;

/// Former values of a key, at distances that double: 15 of them for 200,000 events. The one before an event is at most four
/// times as far back as the event.
#[derive(Debug, Clone, Default)]
pub(super) struct Milestones {
    events: u64,
    /// Oldest first.
    kept: Vec<Milestone>,
}

#[derive(Debug, Clone, Default)]
struct Milestone {
    /// It replaces the former one of its rank.
    rank: u32,
    version: Version,
    value: Found,
}

impl Milestones {
    /// Notes the value that an event is about to be applied to. They begin at the first event that may be asked for.
    pub(super) fn pass(&mut self, event: &Event, value: Option<&Arc<Value>>, is_asked_for: bool) {
        if self.events == 0 && !is_asked_for {
            return;
        }
        if self.events.is_multiple_of(MILESTONE_EVERY) && event.version > Version(1) {
            let rank = self.events.trailing_zeros();
            self.kept.retain(|milestone| milestone.rank != rank);
            self.kept.push(Milestone { rank, version: Version(event.version.0 - 1), value: value.cloned() });
        }
        self.events += 1;
    }

    fn before(&self, version: Version) -> Milestone {
        self.kept.iter().rfind(|milestone| milestone.version < version).cloned().unwrap_or_default()
    }
}

/// What a key's late listeners share. Handlers cannot change a state, hence the lock.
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
    base: Found,
    folded: Version,
    /// The events from there up to the version `read`.
    waiting: VecDeque<Waiting>,
    read: Version,
    /// What the previous listener was shown, and up to which version.
    shown: Found,
    shown_up_to: Version,
}

#[derive(Debug, Clone)]
struct Waiting {
    event: Arc<Event>,
    /// Folding on from this value leads to what the previous listener was shown.
    input: Option<After>,
}

impl LuaService {
    pub(super) fn is_late(&self, state: &LuaState, event: &Event) -> bool {
        state.has_forgotten(event.version) && self.vm.registered.rebuilds.contains_key(&event.event_type)
    }

    /// Calls a late listener without taking its event out of the state. None if that has to be done.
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
        let result = self.call_listeners(Run::idle(), event, &mut |asked| {
            needs_state |= asked == event.key.as_str() || self.gathered().is_foreign(asked);
            if needs_state { Err(Interrupt::Behind) } else { self.look_at(context, None, asked) }
        });
        if needs_state || result.as_ref().is_ok_and(|run| !run.writes.is_empty()) {
            stateful().insert(event.event_type.clone());
            return Ok(None);
        }
        result.map(Some)
    }

    /// The value of a late event's key, with all its events but this one.
    pub(super) fn own_without_late(
        &self,
        state: &LuaState,
        event: &Event,
        context: &mut Context<'_, LuaState>,
    ) -> Result<Found, Interrupt> {
        let mut shared = state.backlog.lock();
        let backlog = &mut **shared.get_or_insert_default();
        let Milestone { version, value, .. } = state.milestones.before(event.version);
        if backlog.folded >= event.version || backlog.read < version {
            *backlog = Backlog { base: value, folded: version, read: version, ..Backlog::default() };
        }
        let reading = context.read_on(&event.key, &mut backlog.read, |next| {
            backlog.waiting.push_back(Waiting { event: Arc::clone(next), input: None });
        });
        let earlier = backlog.waiting.partition_point(|next| next.event.version < event.version);
        for next in backlog.waiting.drain(..earlier) {
            self.fold_own(&mut backlog.base, &next.event);
            backlog.folded = next.event.version;
        }
        if backlog.waiting.len() > BACKLOG_MAX {
            return Err(Interrupt::Failed(format!(
                "the listener for {} uses the state of {}, and is more than {BACKLOG_MAX} events late; {WAY_OUT}",
                event.event_type, event.key
            )));
        }
        reading?;
        if self.fold_later(backlog, event.version) > FOLDS_TO_WARN {
            self.warn_of_late_listener(event);
        }
        Ok(backlog.shown.clone())
    }

    /// Makes `shown` of the events after this version. Returns how many it has folded.
    fn fold_later(&self, backlog: &mut Backlog, version: Version) -> usize {
        let place_after =
            |waiting: &VecDeque<Waiting>, version| waiting.partition_point(|next| next.event.version <= version);
        let (mut value, mut place, mut folds) = (backlog.base.clone(), place_after(&backlog.waiting, version), 0);
        while let Some(next) = backlog.waiting.get_mut(place) {
            if next.input.as_ref().is_some_and(|After(input)| *input == value) {
                value.clone_from(&backlog.shown);
                place = place_after(&backlog.waiting, backlog.shown_up_to);
                continue;
            }
            let is_worth_keeping = place < INPUTS_MAX && !value.as_deref().is_some_and(is_large);
            next.input = is_worth_keeping.then(|| After(value.clone()));
            self.fold_own(&mut value, &next.event);
            place += 1;
            folds += 1;
        }
        (backlog.shown, backlog.shown_up_to) = (value, backlog.read);
        folds
    }

    fn warn_of_late_listener(&self, Event { event_type, key, .. }: &Event) {
        if self.warnings.lock().unwrap_or_else(PoisonError::into_inner).is_news(&format!("late {event_type}")) {
            tracing::warn!(
                target: "lua",
                "the listener for {event_type} uses the state of {key}, and is more than {FOLDS_TO_WARN} events late; each of \
                 its calls may fold all later events again; {WAY_OUT}"
            );
        }
    }
}

const WAY_OUT: &str = "put what it needs into the event, or let it listen to a type without a rebuild handler";
