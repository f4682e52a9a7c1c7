//! What the viewer asks of the code of services. It runs none itself: whoever starts it passes the code in.

use std::{collections::BTreeMap, fmt, sync::Arc};

use dacapo_core::{Key, Position, store::Reader};

/// The services whose code is at hand.
pub type Services = Vec<Arc<dyn ServiceCode>>;

/// The code of one service.
pub trait ServiceCode: fmt::Debug + Send + Sync {
    /// The service's name.
    fn name(&self) -> &str;
    /// What a key held at a position, and after those of its events that are `shown`. With `gathers`, events of other
    /// keys are read, too.
    fn held(&self, log: &mut dyn Reader, key: &Key, at: Position, shown: &[Position], gathers: bool) -> Held;
    /// Takes the decisions after a position again.
    fn rehearse(&self, log: &mut dyn Reader, after: Position) -> Result<Rehearsal, String>;
}

/// What a key held in one service.
#[derive(Debug, Clone)]
pub struct Held {
    /// The number of the code, and the state as JSON; or why the key is stopped.
    pub state: Result<(u32, String), String>,
    /// Whether any event has changed it.
    pub changed: bool,
    /// Of each event: what it changed, a line for each field, and the state after it as JSON.
    pub steps: BTreeMap<Position, (Vec<String>, String)>,
}

/// What a rehearsal has found.
#[derive(Debug, Clone)]
pub struct Rehearsal {
    /// How many decisions were taken again.
    pub decisions: u64,
    /// How many of them differ.
    pub different: u64,
    /// Of how many the log does not say enough.
    pub cannot_tell: u64,
    /// By kind.
    pub findings: Vec<Finding>,
}

/// Differences of one kind.
#[derive(Debug, Clone)]
pub struct Finding {
    /// Else nobody can tell.
    pub is_different: bool,
    /// In words.
    pub what: String,
    /// How often.
    pub count: u64,
    /// The first places.
    pub positions: Vec<Position>,
}
