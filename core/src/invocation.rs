//! What one run of a handler, route or fold has read and emitted, and at which lines.
//!
//! Invocations stand beside the trace, so they change no step and no fingerprint. Services in Rust and Lua note them only within
//! [`collecting`]. Programs report them as `service/REPORTS.md` describes.

use std::cell::{Cell, RefCell};

use serde::{Deserialize, Serialize};

use crate::{Position, Timestamp, Version, finding::Source, underway};

/// At most this many invocations are kept, to bound the memory of a run. A story lacks the source lines of later ones.
pub const INVOCATIONS_MAX: usize = 100_000;
/// At most this many frames of a stack are inspected.
pub const FRAMES_MAX: usize = 64;
/// A recorded state is truncated to this length.
const STATE_CHARS_MAX: usize = 400;

/// A call stack, innermost line first. Line 0 stands for calls that the language has no record of. When the run has ended,
/// only one source is left, whose outermost caller is the line that made the decision.
pub type Stack = Vec<Source>;

/// One run of a function of a service.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct Invocation {
    /// The step of the last record before the invocation.
    pub step: u64,
    pub at: Timestamp,
    pub host: String,
    /// The reports of its beginning and its end share this number. It is 0 if there is only one report.
    pub id: u64,
    pub has_ended: bool,
    pub service: String,
    /// Instances with the same code have the same number.
    pub release: u32,
    pub kind: Kind,
    /// The position of the event that it was given.
    pub position: Position,
    /// The request that it was given, such as `GET /orders/3`.
    pub request: String,
    /// Where the function is defined or registered.
    pub stack: Stack,
    /// The type that implements a service or an entity in Rust. Its functions are looked up by this name.
    #[serde(skip)]
    pub rust_type: &'static str,
    /// Whether the function is a listener of a script, which can have no effects other than its events.
    #[serde(skip)]
    pub is_script: bool,
    pub reads: Vec<Read>,
    pub emits: Vec<Emit>,
    pub failure: Option<Failure>,
    /// What a check of a script has found wrong with it.
    pub flaw: Option<Failure>,
    /// The key of a fold.
    pub key: String,
    /// The version of the state after a fold.
    pub version: Version,
    /// That state, if a program has reported it.
    pub state: Option<String>,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum Kind {
    /// A function that was registered for the event's type.
    Handler,
    /// The work on a delivered event, which may only be folded.
    Delivery,
    /// A route, a tick or a publish.
    #[default]
    Decision,
    #[serde(rename = "applied")]
    Fold,
    ReadModel,
    /// A service declares that it starts later than the log. Only its line is recorded.
    Registration,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct Read {
    pub key: String,
    /// A value that a script gathers over keys has no version.
    pub version: Option<Version>,
    pub state: Option<String>,
    pub stack: Stack,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct Emit {
    #[serde(rename = "type")]
    pub event_type: String,
    pub key: String,
    pub stack: Stack,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct Failure {
    pub error: String,
    pub stack: Stack,
}

impl Read {
    pub fn set_state(&mut self, state: &str) {
        self.state = Some(truncate_state(state));
    }
}

impl Failure {
    pub fn new(error: &str, stack: Stack) -> Self {
        Self { error: error.to_owned(), stack }
    }
}

impl Invocation {
    /// Records a read. Only the first read of a key is kept.
    pub fn add_read(&mut self, key: &str, version: Option<Version>, state: Option<&str>, stack: Stack) {
        if self.reads.iter().all(|read| read.key != key) {
            self.reads.push(Read { key: key.to_owned(), version, state: state.map(truncate_state), stack });
        }
    }

    pub fn add_emit(&mut self, event_type: &str, key: &str, stack: Stack) {
        self.emits.push(Emit { event_type: event_type.to_owned(), key: key.to_owned(), stack });
    }

    /// Returns its own stack, and those of all that it did.
    pub fn stacks_mut(&mut self) -> Vec<&mut Stack> {
        let mut stacks = vec![&mut self.stack];
        stacks.extend(self.reads.iter_mut().map(|read| &mut read.stack));
        stacks.extend(self.emits.iter_mut().map(|emit| &mut emit.stack));
        stacks.extend(self.failure.iter_mut().chain(&mut self.flaw).map(|failure| &mut failure.stack));
        stacks
    }

    /// Passes its states and its error through a function that hides secrets.
    pub fn mask(&mut self, masked: &dyn Fn(&str) -> String) {
        let states = self.reads.iter_mut().filter_map(|read| read.state.as_mut()).chain(&mut self.state);
        for text in states.chain(self.failure.as_mut().map(|failure| &mut failure.error)) {
            *text = masked(text);
        }
    }
}

thread_local! {
    static IS_COLLECTING: Cell<bool> = const { Cell::new(false) };
    static CURRENT: RefCell<Option<Invocation>> = const { RefCell::new(None) };
    static ENDED: RefCell<Vec<Invocation>> = const { RefCell::new(Vec::new()) };
}

/// Returns the invocations that `work` makes on this thread, until its first simulated run has ended.
pub fn collecting<T>(work: impl FnOnce() -> T) -> (T, Vec<Invocation>) {
    // The state of an enclosing call is put aside, and restored at the end.
    let (was_collecting, outer) = (IS_COLLECTING.replace(true), ENDED.take());
    let returned = work();
    IS_COLLECTING.set(was_collecting);
    CURRENT.set(None);
    (returned, ENDED.replace(outer))
}

pub(crate) fn stop_collecting() {
    IS_COLLECTING.set(false);
}

/// Begins an invocation. An earlier one that was not [ended](end) is discarded.
pub fn begin(fill: impl FnOnce(&mut Invocation)) {
    if IS_COLLECTING.get() {
        let (step, at) = underway::here().map_or((0, Timestamp(0)), |run| run.step());
        let mut invocation = Invocation { step, at, has_ended: true, ..Invocation::default() };
        fill(&mut invocation);
        CURRENT.set(Some(invocation));
    }
}

/// Lets `add` change the current invocation, if there is one.
pub fn note(add: impl FnOnce(&mut Invocation)) {
    if IS_COLLECTING.get() {
        CURRENT.with_borrow_mut(|open| {
            if let Some(open) = open {
                add(open);
            }
        });
    }
}

/// Returns how many invocations have been kept so far.
pub fn count() -> usize {
    ENDED.with_borrow(Vec::len)
}

/// Ends the current invocation, and keeps it.
pub fn end() {
    if IS_COLLECTING.get() && count() < INVOCATIONS_MAX {
        ENDED.with_borrow_mut(|ended| ended.extend(CURRENT.take()));
    }
}

fn truncate_state(state: &str) -> String {
    state.chars().take(STATE_CHARS_MAX).collect()
}
