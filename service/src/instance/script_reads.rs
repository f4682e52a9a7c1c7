//! The ways to read that only the host of scripts has. Its view holds the value of every key, all at one position of the log.

use std::time::Duration;

use dacapo_core::{Key, Version};

use super::Context;
use crate::service::Interrupt;

impl<'a, State: Default> Context<'a, State> {
    /// Returns a state that is in memory and has the event `followed`, without counting that as a read.
    pub(crate) fn peek(&self, key: &Key, followed: Version) -> Option<&'a State> {
        let entry = self.entry(key)?;
        // The states of a recorded moment and of a snapshot are older than the view on purpose.
        let is_past = self.is_historical() || self.snapshot.is_some_and(|snapshot| snapshot.copy_of(key).is_some());
        (is_past || entry.folded >= followed).then(|| self.state_of(entry))
    }

    /// Returns a state whose last folded event has exactly this version, without counting that as a read.
    pub(crate) fn state_at(&self, key: &Key, folded: Version) -> Option<&'a State> {
        self.entry(key).filter(|entry| entry.folded == folded).map(|entry| self.state_of(entry))
    }

    /// Makes this run void, and has the key's state fetched together with all others that it lacks.
    pub(crate) fn lack(&mut self, key: &Key) -> Interrupt {
        self.ran.missing.insert(key.clone());
        Interrupt::Missing(key.clone())
    }

    /// Fails if the run has lacked a state.
    pub(crate) fn require_nothing_missing(&self) -> Result<(), Interrupt> {
        self.ran.missing.first().map_or(Ok(()), |key| Err(Interrupt::Missing(key.clone())))
    }

    /// Interrupts the run until the view has all that the log had when the request or event arrived.
    pub(crate) fn require_current_view(&mut self) -> Result<(), Interrupt> {
        self.viewing();
        self.ran.awaits_probe = !self.view.is_current(self.step.arrival);
        if self.ran.awaits_probe { Err(Interrupt::Behind) } else { Ok(()) }
    }

    /// Says that all values of this run are the view's, so that the instance need not compare the states with each other.
    pub(crate) fn reads_at_view(&mut self) {
        self.viewed_values();
        self.ran.is_at_view = true;
    }

    /// Records that a key's value was read from the view, where it has this version. Nothing guards it.
    pub(crate) fn record_view_read(&mut self, key: Key, version: Version) {
        self.ran.reads.entry(key.clone()).or_insert(version);
        self.ran.exempt.insert(key);
    }

    /// Whether a key may hold an event of a dropped type, which the view does not see.
    pub(crate) fn may_refuse_keys(&self) -> bool {
        self.dropped.needs_whole_keys()
    }

    /// Returns a state that was compared with the bus after the request or event arrived. It fails if the state lacks an event.
    pub(crate) fn fresh_state(&mut self, key: &Key) -> Result<&'a State, Interrupt> {
        match self.entry(key).filter(|entry| entry.is_fresh(self.step.arrival, Duration::ZERO)) {
            Some(entry) => self.check_lacking(&entry.unreadable).map(|()| self.state_of(entry)),
            None => Err(self.lack(key)),
        }
    }
}
