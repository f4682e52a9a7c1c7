//! What the checks at the end of one run are given. It is converted once for all of them, and each gets its own copy in Lua.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use dacapo_core::{Position, WallTime, trace::Record};
use dacapo_service::lua::LuaWorkload;
use serde_json::{Value, json};

use super::mocks::MockCalls;
use crate::simulation::{Exchange, Eye, Observation};

/// One check's handle of what is gathered.
#[derive(Clone)]
pub(super) struct SharedGathering {
    gathered: Arc<Mutex<EndInputs>>,
    /// How many records this check was shown. All checks are shown the same, and the first one to get a record takes it.
    shown: u64,
}

pub(super) struct EndInputs {
    has_bus: bool,
    eye: Eye,
    /// How many records it has taken.
    taken: u64,
    pub(super) events: Vec<Value>,
    /// The responses. Without a bus, also what programs have said and sent.
    pub(super) others: Vec<Value>,
    pub(super) mocks: MockCalls,
    /// Of the last event.
    position: Position,
    pub(super) time: WallTime,
}

impl SharedGathering {
    pub(super) fn new(workload: &LuaWorkload, has_bus: bool) -> Self {
        let (eye, taken, events, others, position, time) = Default::default();
        let gathered =
            EndInputs { has_bus, eye, taken, events, others, mocks: MockCalls::of(workload), position, time };
        Self { gathered: Arc::new(Mutex::new(gathered)), shown: 0 }
    }

    pub(super) fn observe(&mut self, record: &Record) {
        self.shown += 1;
        let mut gathered = self.gathered();
        if gathered.taken < self.shown {
            gathered.take(record);
        }
    }

    pub(super) fn gathered(&self) -> MutexGuard<'_, EndInputs> {
        self.gathered.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl EndInputs {
    fn take(&mut self, record: &Record) {
        self.taken += 1;
        let mut eye = std::mem::take(&mut self.eye);
        let looked = eye.look_closely(record, &mut |observation, exchange| {
            self.see(observation, exchange);
            Ok(())
        });
        debug_assert!(looked.is_ok(), "gathering objects to nothing");
        self.eye = eye;
    }

    fn see(&mut self, observation: Observation<'_>, exchange: Option<&Exchange>) {
        match (observation, exchange) {
            // What was proved durable later comes once more.
            (Observation::Event(event), _) if self.has_bus && event.position > self.position => {
                (self.position, self.time) = (event.position, event.time);
                self.events.extend(LuaWorkload::shown(event));
            }
            (Observation::Called(called), _) => self.mocks.note(called),
            (_, Some(exchange)) => self.others.push(super::exchange(exchange)),
            _ if self.has_bus => {}
            (other, _) => self.others.extend(of_program(other)),
        }
    }
}

/// What a program has said or sent, as the functions of a workload see it.
pub(super) fn of_program(observation: Observation<'_>) -> Option<Value> {
    match observation {
        Observation::Said(host, text) => Some(json!({ "type": "said", "host": host, "text": text })),
        Observation::Message(from, to, text) => {
            Some(json!({ "type": "message", "from": from, "to": to, "text": text }))
        }
        _ => None,
    }
}
