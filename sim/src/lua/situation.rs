//! What must happen in some run, as a workload in Lua says it.

use dacapo_core::trace::Record;
use dacapo_harness::simulation::{Eye, Observation};
use dacapo_properties::{Property, Verdict, Violation};
use dacapo_service::lua::LuaWorkload;

/// Counts a situation. It fails only if the script does.
pub(super) struct Met {
    pub(super) name: &'static str,
    pub(super) workload: LuaWorkload,
    pub(super) eye: Eye,
    pub(super) count: u64,
}

impl Property for Met {
    fn name(&self) -> &'static str {
        self.name
    }

    fn sentence(&self) -> &'static str {
        "a situation that should be met now and then"
    }

    fn source(&self) -> &'static str {
        "the workload"
    }

    fn observe(&mut self, record: &Record) -> Verdict {
        let Self { name, workload, eye, count } = self;
        let looked = eye.look(record, |observation| {
            let Observation::Event(event) = observation else { return Ok(()) };
            if let Some(shown) = LuaWorkload::shown(event) {
                *count += u64::from(workload.met(name, &shown, event.time)?);
            }
            Ok(())
        });
        looked.map_err(|(message, steps)| {
            let sentence = "the functions of the workload do not fail";
            Box::new(Violation { property: name, sentence, step: record.step, message, steps })
        })
    }

    fn checks(&self) -> u64 {
        self.count
    }

    fn sometimes(&self) -> Vec<(&'static str, u64)> {
        vec![(self.name, self.count)]
    }
}
