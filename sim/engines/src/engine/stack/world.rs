//! Clock, entropy and hooks of a simulated process.

use std::{
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use dacapo_core::{
    NodeName, Now, ServiceName, Timestamp,
    hooks::{Clock, Entropy, Hooks, Point, Verdict, World},
    trace::What,
};
use dacapo_harness::{
    plans::fault::points,
    runs::engine::{clock, faults::Completing},
};

use super::run_state::{Incarnation, RunState};

/// The `World` of a process of this incarnation. `service` is set for instances.
pub(crate) fn world(run_state: &Arc<RunState>, incarnation: &Arc<Incarnation>, service: Option<ServiceName>) -> World {
    World {
        node: incarnation.host.clone(),
        clock: Arc::new(SimClock { run_state: Arc::clone(run_state), host: incarnation.host.clone() }),
        entropy: Arc::new(SimEntropy {
            run_state: Arc::clone(run_state),
            incarnation: Arc::clone(incarnation),
            drawn: AtomicU64::new(0),
        }),
        hooks: Arc::new(SimHooks { run_state: Arc::clone(run_state), incarnation: Arc::clone(incarnation), service }),
    }
}

/// The run's time. Its wall clock is wrong while a fault says so.
struct SimClock {
    run_state: Arc<RunState>,
    host: NodeName,
}

impl Clock for SimClock {
    fn now(&self) -> Now {
        let run_us = self.run_state.now().0;
        clock::now(run_us, self.run_state.faults().clocks(&self.host, run_us))
    }
}

/// Each draw depends on seed, host, incarnation and count, so the draws of other processes do not shift it.
struct SimEntropy {
    run_state: Arc<RunState>,
    incarnation: Arc<Incarnation>,
    drawn: AtomicU64,
}

impl Entropy for SimEntropy {
    fn next_u64(&self) -> u64 {
        let count = self.drawn.fetch_add(1, Ordering::Relaxed);
        let identity = (self.incarnation.host.as_str(), self.incarnation.number, count);
        // JSON's numbers are exact up to 2^53 in every language, and incarnations travel as JSON.
        self.run_state.chance.number("entropy", &identity) >> 11
    }
}

/// Injects the active faults, and passes records to the recorder.
struct SimHooks {
    run_state: Arc<RunState>,
    incarnation: Arc<Incarnation>,
    service: Option<ServiceName>,
}

impl Hooks for SimHooks {
    fn before(&self, point: Point) -> Verdict {
        if !self.run_state.reach(&self.incarnation, point) {
            return Verdict::Die;
        }
        match (point.name, &self.service) {
            (points::SEND_COMPLETE, Some(service)) => {
                match self.run_state.faults().completing(&self.incarnation.host, service, point.identity) {
                    Some(Completing::Lost) => Verdict::Lose,
                    Some(Completing::Twice) => Verdict::Twice,
                    Some(Completing::Late(us)) => Verdict::Delay(Duration::from_micros(us)),
                    None => Verdict::Go,
                }
            }
            _ => Verdict::Go,
        }
    }

    fn paused_until(&self) -> Option<Timestamp> {
        let until = self.run_state.faults().paused_until(&self.incarnation.host)?;
        // The driver compares with the host's own clock.
        Some(clock::now(until.0, self.run_state.faults().clocks(&self.incarnation.host, until.0)).monotonic)
    }

    fn recording(&self) -> bool {
        true
    }

    fn record(&self, node: &NodeName, _now: Now, what: What) {
        // Records have the run's time, not the node's own, since a destructor may record outside of any tick.
        if !self.incarnation.is_dead() {
            self.run_state.record(node, what);
        }
    }
}
