//! The service `counts` on the simulated bus, for tests that plant a mistake in it.

#![cfg(target_os = "linux")]

use std::{fs, process::Command};

use crate::support::{
    programs::python_with,
    trial::{Trial, assert_prints, printed},
};

pub(crate) const WORKLOAD: &str = r#"
bus:workload(function()
  local list = {}
  for n = 0, 5 do
    local event = { id = "e" .. n, type = "Asked", key = "k" .. n % 2, source = "test" }
    list[n + 1] = { at = 1 + n // 2 / 2, customer = n % 2, service = "bus", method = "POST", path = "/v1/events", body = { events = { event } } }
  end
  return list
end)
bus:invariant("reports_are_no_output", function(seen) return not (seen.text or ""):find("dacapo_fold") end)"#;

/// The instance that owns `k0` folds it live, and the other one reads it from the log.
pub(crate) const PYTHON: &str = r#"
import asyncio, random, time, dacapo
service, begun = dacapo.Service("counts", lambda: 0), time.monotonic()
service.fold("Asked")(lambda count, event: count + 1)
@service.on("Asked")
async def answer(event, step):
    print("half a line", end="", flush=True)
    step.emit("Counted", "of-" + event.key, await step.state("k0"))
asyncio.run(service.run())"#;

/// A service with a copy of its client.
pub(crate) struct Subject {
    pub(crate) trial: Trial,
    command: String,
}

impl Subject {
    pub(crate) fn of(test: &str, copied: &[&str], command: String) -> Self {
        let trial = Trial::of(&format!("reports-{test}"));
        trial.write("w.lua", WORKLOAD);
        for folder in copied {
            assert!(
                Command::new("cp").args(["-r", folder]).arg(trial.scratch.path()).status().expect("starts").success()
            );
        }
        Self { trial, command }
    }

    pub(crate) fn in_python(test: &str) -> Option<Self> {
        let client = concat!(env!("CARGO_MANIFEST_DIR"), "/../service/python/dacapo");
        let subject = Self::of(test, &[client], format!("{} -B counts.py", python_with(&["h11", "websockets"])?));
        subject.trial.write("counts.py", PYTHON);
        Some(subject)
    }

    pub(crate) fn simulated(&self, flags: &[&str]) -> (i32, String) {
        let program = format!("counts:2={}", self.command);
        let own = ["sim", "--with-bus", "--program", &program, "--directory", "counts:.", "--workload", "w.lua"];
        let plan = ["--seed", "1", "--profile", "calm", "--lasting", "5s", "--no-shrink", "--strict"];
        printed(&self.trial, &[&own[..], &plan, flags].concat())
    }

    /// Simulates it with a change in a file.
    pub(crate) fn with(&self, file: &str, right: &str, wrong: &str) -> (i32, String) {
        let text = fs::read_to_string(self.trial.scratch.join(file)).expect("is there");
        assert!(text.contains(right), "{file} no longer has {right:?}");
        self.trial.write(file, &text.replace(right, wrong));
        let said = self.simulated(&[]);
        self.trial.write(file, &text);
        said
    }

    pub(crate) fn passes_with_all_judged(&self) {
        let passed = self.simulated(&[]);
        assert_prints(&passed, 0, &["no_duplicate_processing", "rebuild_equals_live"]);
        assert!(!passed.1.contains("not judged") && !passed.1.contains("WARNING"), "{}", passed.1);
    }
}
