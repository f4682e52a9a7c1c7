//! Describes the faults that let deadlines pass, for plans. [`engine::deadlines`](crate::runs::engine::deadlines) carries them out.
//!
//! A plan names no timer and no time to jump to, since only the run knows them.

use dacapo_core::ServiceName;
use dacapo_properties::Scenario;
use serde::{Deserialize, Serialize};

use super::{Family, Fault, Harm, Trigger};
use crate::{basics::draw::Stream, plans::plan::Plan};

const MS: u64 = 1_000;

/// Such a fault lasts at most this long, even if other faults keep its timer from firing.
const DURATION_MAX_US: u64 = 4_000 * MS;

/// What waits while a deadline passes.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum Waits {
    /// A service gets no deliveries. Its routes work.
    Service,
    /// A service gets no deliveries of one key.
    Key,
    /// Calls to this external service fail. Without a name, it is whichever is called.
    Outside(Option<ServiceName>),
}

impl Waits {
    pub(super) fn describe(&self) -> &str {
        match self {
            Self::Service => "a service",
            Self::Key => "a key",
            Self::Outside(None) => "an external service",
            Self::Outside(Some(name)) => name.as_str(),
        }
    }

    /// Whether it is the calls to this external service that wait.
    pub(crate) fn is_outside(&self, outside: &ServiceName) -> bool {
        matches!(self, Self::Outside(name) if name.as_ref().is_none_or(|name| name == outside))
    }
}

impl Fault {
    /// Whether the fault, once triggered, waits for an event or a request before it begins.
    pub(crate) fn awaits_workflow(&self) -> bool {
        matches!(self.what, Harm::DeadlinePasses { .. } | Harm::TimerFirst { .. })
    }
}

/// Draws the trigger, the duration and the harm of a fault of one of these kinds.
pub(crate) fn draw(family: Family, stream: &mut Stream, run_us: u64) -> (Trigger, u64, Harm) {
    // Some workloads send everything at once, so a quarter of these faults begin at 0. The others begin in the first two thirds.
    let us = if stream.chance(250) { 0 } else { stream.between(0, run_us / MS * 2 / 3) * MS };
    // With a small share, the fault also reaches the later steps of a workflow.
    let share_permille = *stream.pick(&[250, 500]);
    let lag_us = stream.between(100, 700) * MS;
    let what = if family == Family::TimerFirst {
        Harm::TimerFirst { share_permille, lag_us, handled: stream.chance(333) }
    } else {
        let waits = stream.pick(&[Waits::Service, Waits::Key, Waits::Outside(None)]).clone();
        Harm::DeadlinePasses { waits, share_permille, lag_us, deadlines: *stream.pick(&[1, 2, 4]) }
    };
    (Trigger::At { us }, DURATION_MAX_US, what)
}

impl Plan {
    /// Picks the external service for each drawn fault that delays calls. The external services of programs may be unknown.
    pub fn name_waiting_outsides(&mut self, scenario: &dyn Scenario) {
        for fault in &mut self.faults {
            let Harm::DeadlinePasses { waits: waits @ Waits::Outside(None), .. } = &mut fault.what else { continue };
            let calls = scenario.calls();
            if !calls.is_empty() {
                let (_, outside) = Stream::new(self.seed, &format!("outside of {}", fault.id)).pick(&calls);
                *waits = Waits::Outside(Some(outside.clone()));
            } else if !scenario.has_programs_on_bus() {
                *waits = Waits::Key;
            }
        }
    }
}
