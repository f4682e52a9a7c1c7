//! The interface through which the viewer runs the code of services. The program that starts the viewer supplies that code.

use std::{collections::BTreeMap, fmt, sync::Arc};

use dacapo_core::{Key, Position, store::Reader};

/// The services whose code is available.
pub type Services = Vec<Arc<dyn ServiceCode>>;

/// The code of one service.
pub trait ServiceCode: fmt::Debug + Send + Sync {
    /// The service's name.
    fn name(&self) -> &str;
    /// Computes the state of a key at position `at`, and after each of its events that are in `shown`. With `gathers`, events
    /// of other keys are read too.
    fn held(&self, log: &mut dyn Reader, key: &Key, at: Position, shown: &[Position], gathers: bool) -> Held;
    /// Runs the handlers again for the events after a position, and compares their decisions with the log.
    fn rehearse(&self, log: &mut dyn Reader, after: Position) -> Result<Rehearsal, String>;
}

/// The state of a key in one service.
#[derive(Debug, Clone)]
pub struct Held {
    /// The version number of the code and the state as JSON, or the reason why the key is stopped.
    pub state: Result<(u32, String), String>,
    /// Whether any event has changed it.
    pub changed: bool,
    /// For each event: what it changed, with a line for each field, and the state after it as JSON.
    pub steps: BTreeMap<Position, (Vec<String>, String)>,
}

/// What a rehearsal has found.
#[derive(Debug, Clone)]
pub struct Rehearsal {
    /// How many decisions were taken again.
    pub decisions: u64,
    /// How many of them differ.
    pub different: u64,
    /// How many cannot be compared, because the log does not hold enough.
    pub cannot_tell: u64,
    /// The differences, by kind.
    pub findings: Vec<Finding>,
}

/// Differences of one kind.
#[derive(Debug, Clone)]
pub struct Finding {
    /// Whether the decisions differ. If false, they could not be compared.
    pub is_different: bool,
    /// A description of the difference.
    pub what: String,
    /// How often it occurred.
    pub count: u64,
    /// The positions of its first occurrences.
    pub positions: Vec<Position>,
}
