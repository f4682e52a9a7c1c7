//! Engines execute plans. This module names them, and holds their result type and the code that they share.
//!
//! Fingerprints of different engines are not comparable.
//!
//! | module | content |
//! |---|---|
//! | [`chance`] | random draws during a run |
//! | [`pending_operations`] | the operations that customers still have to do |
//! | `fill` | operations that use earlier answers |
//! | [`asking`] | how customers send requests |
//! | [`times`] | durations |
//! | [`phases`] | faults, recovery, completion, final requests |
//! | [`panics`] | a panic anywhere fails the run |
//! | [`faults`], [`disk_faults`] | the active faults, and their combined effect |
//! | [`trouble`] | what is wrong with a disk |
//! | [`wanted_state`] | when a host has to be down |
//! | [`clock`] | the clocks of hosts |
//! | `deadlines` | faults that keep something waiting while time jumps |
//! | [`waiting_timers`] | which timers for keys a run waits for |
//! | `waits` | requests that wait for the log |
//! | `wall_clocks` | shifts of all wall clocks together |
//! | `forgettings`, `pauses` | the faults `person-forgotten` and `service-paused` |
//! | `releases`, `update_parks_no_key` | rolling updates, and their property |
//! | [`identity`] | what random draws depend on |

pub mod asking;
pub mod chance;
pub mod clock;
pub mod deadlines;
pub mod disk_faults;
pub mod faults;
pub(crate) mod fill;
pub mod forgettings;
pub mod identity;
pub mod panics;
pub mod pauses;
pub mod pending_operations;
pub mod phases;
pub mod releases;
pub mod times;
pub mod trouble;
pub(crate) mod update_parks_no_key;
pub mod waiting_timers;
pub mod waits;
mod wall_clocks;
pub mod wanted_state;

use serde::{Deserialize, Serialize};

pub use self::chance::Branch;
pub use crate::plans::plan::date::EPOCH_US;
use crate::{
    plans::{fault::Family, plan::Plan},
    runs::recorder::Recorded,
};

/// An engine that executes plans.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Engine {
    /// The full stack on a simulated network: server, WebSocket, HTTP.
    #[default]
    Stack,
    /// The full stack in the crate `turmoil`.
    Turmoil,
    /// The state machines of the bus and the services, in a loop that jumps from event to event.
    Event,
}

impl Engine {
    /// Whether this engine can simulate faults of this family.
    pub fn can_do(self, family: Family) -> bool {
        self == Self::Event || !family.needs_event_engine()
    }

    /// The engine that runs this plan if `self` was asked for. A cluster needs the full stack.
    #[must_use]
    pub fn for_plan(self, plan: &Plan) -> Self {
        if self == Self::Event && plan.is_of_cluster() { Self::Stack } else { self }
    }

    /// The engine that this name means in a bug or a regression of this version. In version 1, `turmoil` names the full stack.
    #[must_use]
    pub const fn named_in(self, version: u32) -> Self {
        match self {
            Self::Turmoil if version <= 1 => Self::Stack,
            engine => engine,
        }
    }

    /// Its name on the command line.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Stack => "stack",
            Self::Turmoil => "turmoil",
            Self::Event => "event",
        }
    }
}

impl std::fmt::Display for Engine {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.pad(self.name())
    }
}

/// What an engine hands back at the end of a run, to be [judged](crate::Outcome::judged).
#[derive(Debug)]
pub struct Carried {
    /// The recorder's results.
    pub recorded: Recorded,
    /// The run's time at its end, in microseconds.
    pub simulated_us: u64,
    /// The number of events in the log.
    pub events: u64,
    /// How many operations (succeeded, were refused, were skipped).
    pub operations: (u64, u64, u64),
    /// Whether a process panicked. The recorder has been given that violation.
    pub panicked: bool,
    /// Whether something had not ended within the time bound after the faults healed.
    pub stuck: bool,
}
