//! Gathers the inputs of the `bus:at_the_end` checks of one run. They are converted once, and each check gets its own copy in Lua.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use dacapo_core::{Position, WallTime, trace::Record};
use dacapo_service::lua::LuaWorkload;
use serde_json::{Value, json};

use super::mocks::MockCalls;
use crate::entry::simulation::{Eye, Observation};

/// One check's handle to the inputs that all checks share.
#[derive(Clone)]
pub(super) struct SharedGathering {
    gathered: Arc<Mutex<EndInputs>>,
    /// How many records this check was shown. All checks see the same records, and the first to get one adds it to the inputs.
    shown: u64,
}

pub(super) struct EndInputs {
    has_bus: bool,
    pub(super) eye: Eye,
    /// How many records have been added.
    added: u64,
    pub(super) events: Vec<Value>,
    /// The responses. Without a bus, also what programs have printed and sent.
    pub(super) others: Vec<Value>,
    pub(super) mocks: MockCalls,
    /// The position of the last event.
    position: Position,
    pub(super) time: WallTime,
}

impl SharedGathering {
    pub(super) fn new(workload: &LuaWorkload, has_bus: bool) -> Self {
        let (eye, added, events, others, position, time) = Default::default();
        let gathered =
            EndInputs { has_bus, eye, added, events, others, mocks: MockCalls::of(workload), position, time };
        Self { gathered: Arc::new(Mutex::new(gathered)), shown: 0 }
    }

    pub(super) fn observe(&mut self, record: &Record) {
        self.shown += 1;
        let mut gathered = self.gathered();
        if gathered.added < self.shown {
            gathered.add_record(record);
        }
    }

    pub(super) fn gathered(&self) -> MutexGuard<'_, EndInputs> {
        self.gathered.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl EndInputs {
    fn add_record(&mut self, record: &Record) {
        self.added += 1;
        let mut eye = std::mem::take(&mut self.eye);
        let looked = eye.look(record, |observation| {
            self.see(observation);
            Ok(())
        });
        debug_assert!(looked.is_ok(), "gathering objects to nothing");
        self.eye = eye;
    }

    fn see(&mut self, observation: Observation<'_>) {
        match observation {
            // An event that was only later proved durable is observed a second time.
            Observation::Event(event) if self.has_bus && event.position > self.position => {
                (self.position, self.time) = (event.position, event.time);
                self.events.extend(LuaWorkload::shown(event));
            }
            Observation::Called(called) => self.mocks.record(called),
            Observation::Answer(answer) => self.others.push(super::answer(answer)),
            _ if self.has_bus => {}
            other => self.others.extend(of_program(other)),
        }
    }
}

/// Converts what a program has printed or sent to the form in which a workload's functions see it.
pub(super) fn of_program(observation: Observation<'_>) -> Option<Value> {
    match observation {
        Observation::Said(host, text) => Some(json!({ "type": "said", "host": host, "text": text })),
        Observation::Message(from, to, text) => {
            Some(json!({ "type": "message", "from": from, "to": to, "text": text }))
        }
        _ => None,
    }
}
