//! Runs the current code on a recorded log, to show what a key held at some moment, or to *rehearse* the recorded
//! decisions: to take them again and check that they come out the same.
//!
//! A log is any [`Reader`] of a store. It is only read, and a bus may write to it meanwhile. Folds and handlers are run by
//! an [`Instance`](crate::Instance) that is never started, so they see what they would see on a bus.
//!
//! In a test, `dacapo_sim::Rehearsal` opens the file, too.

mod changes;
mod comparison;
mod decisions;
mod dropped;
mod findings;
mod own_times;
mod rehearsal;
mod replay;
mod state;

use std::{fmt, sync::Arc};

use dacapo_core::{
    Key, Position, ServiceName,
    moment::{Moment, MomentError},
    store::{Reader, StoreError},
};
use serde_json::Value;

pub use self::{
    changes::{Change, changes},
    findings::{Accepted, Finding, Rehearsed, Verdict},
    state::{EachStep, StateAt, state_at},
};
use super::erased::ErasedService;
use crate::service::{Context, Interrupt, Service};

/// Why a question about a recorded log cannot be answered.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum PastError {
    /// The log has no such moment, or more was asked than can be answered.
    #[error("{0}")]
    Asked(String),
    /// The code cannot fold the key's events into a state.
    #[error("{0}")]
    Stopped(String),
    /// The log cannot be read.
    #[error(transparent)]
    Store(#[from] StoreError),
}

impl From<MomentError> for PastError {
    fn from(error: MomentError) -> Self {
        match error {
            MomentError::Store(error) => Self::Store(error),
            other => Self::Asked(other.to_string()),
        }
    }
}

/// A service of any type, which shows its states as JSON. It is meant for tools.
#[derive(Clone)]
pub struct Code {
    name: ServiceName,
    service: Arc<dyn InspectableService>,
    /// Whether events of other keys may change what a key holds.
    reads_other_keys: bool,
}

impl Code {
    /// Wraps a service that is written in Rust.
    pub fn of<S: Service>(service: S) -> Self {
        Self::with_show(service, false, |_, key, context| Ok(Arc::new(serde_json::to_value(context.state(key)?)?)))
    }

    pub(crate) fn with_show<S: Service>(service: S, reads_other_keys: bool, show: Show<S, Arc<Value>>) -> Self {
        Self { name: service.name(), service: Arc::new((service, show)), reads_other_keys }
    }

    /// The service's name.
    pub fn name(&self) -> &ServiceName {
        &self.name
    }

    /// Reads only the events of the key that is asked about. What a script writes there for events of other
    /// keys is then missing.
    #[must_use]
    pub fn own_events_only(self) -> Self {
        Self { reads_other_keys: false, ..self }
    }

    /// Returns what a key held at a moment. `each` is called for each event that led there, with the values before and after.
    pub fn state(
        &self,
        log: &mut dyn Reader,
        key: &Key,
        moment: &Moment,
        each: Option<&mut EachStep<'_, Arc<Value>>>,
    ) -> Result<StateAt<Arc<Value>>, PastError> {
        self.service.state(log, state::Question { key, moment, with_view: self.reads_other_keys }, each)
    }

    /// Rehearses the recorded decisions after a position: takes each one again, on the log as it was at the time.
    pub fn rehearse(&self, log: &mut dyn Reader, after: Position, accepted: &Accepted) -> Result<Rehearsed, PastError> {
        self.service.rehearse(log, after, accepted)
    }
}

impl fmt::Debug for Code {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Code").field("name", &self.name).finish_non_exhaustive()
    }
}

/// Reads what a key holds, as a route would.
pub(crate) type Show<S, T> = fn(&S, &Key, &mut Context<'_, <S as Service>::State>) -> Result<T, Interrupt>;

/// A service with the function that shows its keys.
trait InspectableService: Send + Sync {
    fn state(
        &self,
        log: &mut dyn Reader,
        question: state::Question<'_>,
        each: Option<&mut EachStep<'_, Arc<Value>>>,
    ) -> Result<StateAt<Arc<Value>>, PastError>;
    fn rehearse(&self, log: &mut dyn Reader, after: Position, accepted: &Accepted) -> Result<Rehearsed, PastError>;
}

impl<S: Service> InspectableService for (S, Show<S, Arc<Value>>) {
    fn state(
        &self,
        log: &mut dyn Reader,
        question: state::Question<'_>,
        each: Option<&mut EachStep<'_, Arc<Value>>>,
    ) -> Result<StateAt<Arc<Value>>, PastError> {
        state::fold(self.0.clone(), self.1, log, question, each)
    }

    fn rehearse(&self, log: &mut dyn Reader, after: Position, accepted: &Accepted) -> Result<Rehearsed, PastError> {
        rehearsal::rehearse(Box::new(ErasedService(self.0.clone())), log, after, accepted)
    }
}
