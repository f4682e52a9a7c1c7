//! Makes a hosted service report what it folds and handles, in the JSON lines that other programs write for this purpose.

use std::{collections::VecDeque, fs::File, io::Write as _, sync::Arc};

use dacapo_core::{
    Now, Position,
    finding::Source,
    invocation::{self, Invocation, Kind},
    personal::Change,
    trace::{How, What},
    underway,
    wire::{FromBus, Notice, ToBus},
};
use dacapo_service::instance::{Input, Machine, Output};
use serde_json::{Value, json};

const STATE_CHARS_MAX: usize = 400;

/// Wraps an instance's machine, and writes its records of folds to a file.
pub(super) struct ReportingMachine {
    machine: Box<dyn Machine>,
    file: Arc<File>,
    outputs: VecDeque<Output>,
    /// Whether `begun` has been reported, which happens at the first `Hello`.
    has_begun: bool,
    /// Whether each run of a handler or route is reported too.
    reports_steps: bool,
    /// The position of the latest forgetting in the bus's last notice.
    last_forgetting: Position,
}

impl ReportingMachine {
    /// `machine` must be configured to emit `Output::Record`.
    pub(super) fn new(machine: Box<dyn Machine>, file: File) -> Self {
        let reports_steps = std::env::var_os("DACAPO_STEPS").is_some();
        Self {
            machine,
            file: Arc::new(file),
            outputs: VecDeque::new(),
            has_begun: false,
            reports_steps,
            last_forgetting: Position::ZERO,
        }
    }

    fn report_step(&mut self, mut invocation: Invocation) {
        // The source text is left out, because the simulator reads it from the checkout.
        for source in invocation.stacks_mut().into_iter().flatten() {
            *source = Source::new(&source.path, source.line, "", "");
        }
        // The file is in memory, so errors are ignored.
        let _ = self.file.write_all(format!("{}\n", json!({ "dacapo_step": invocation })).as_bytes());
    }

    /// Returns the record of folds that `output` stands for, if any: `begun`, `applied` or `dropped`.
    fn fold_report(&mut self, output: &Output) -> Option<Value> {
        Some(match output {
            Output::Send(ToBus::Hello(hello)) if !self.has_begun => {
                self.has_begun = true;
                let types: Vec<_> = hello.types.iter().collect();
                json!({ "kind": "begun", "service": hello.service, "instance": hello.instance, "types": types })
            }
            Output::Record(What::Applied { key, position, version, after, digest, how, .. }) => {
                let how = match how {
                    How::Delivered | How::Produced => "live",
                    How::Hydrated => "hydrated",
                    How::Rebuilt => "rebuilt",
                };
                let state: String =
                    underway::value_of(*digest).unwrap_or_default().chars().take(STATE_CHARS_MAX).collect();
                json!({
                    "kind": "applied", "key": key, "position": position, "version": version, "after": after, "how": how,
                    "forgetting": self.last_forgetting, "digest": format!("{digest:016x}"), "state": state,
                })
            }
            // The machine has dropped a key's state from its cache. This is not the forgetting of a person.
            Output::Record(What::Forgotten { key, .. }) if self.has_begun => json!({ "kind": "dropped", "key": key }),
            _ => return None,
        })
    }
}

#[warn(clippy::missing_trait_methods, reason = "a default would hide what the machine says")]
impl Machine for ReportingMachine {
    dacapo_service::forward_to! {
        machine: allow_early_deliveries, catching_up, check_invariants, digest,
        failing_timers, failure, has_failing_read_model, has_personal_fields, has_read_models, header_names,
        holds_unauthorized, incarnation, keep_data_in, key_lifetime, known_types, logs_replaced, outsides, poll_timeout, record_times, routes, stale_read_model, timers,
        record_forgettings, note_headers, undeclared
    }

    fn handle_input(&mut self, now: Now, input: Input) {
        // A notice is the bus's list of changes to personal data, such as persons who were forgotten.
        if let Input::Frame(FromBus::Events(notice)) = &input
            && notice.notice() == Some(Notice::Personal)
        {
            let latest =
                notice.events.iter().rfind(|event| Change::of(event).is_some_and(|change| change.is_forgetting()));
            self.last_forgetting = latest.map_or(Position::ZERO, |event| event.position);
        }
        underway::keeping_values(|| {
            if self.reports_steps {
                let ((), invocations) = invocation::collecting(|| self.machine.handle_input(now, input));
                for run in invocations.into_iter().filter(|run| run.kind != Kind::Fold) {
                    self.report_step(run);
                }
            } else {
                self.machine.handle_input(now, input);
            }
            while let Some(output) = self.machine.poll_output() {
                if let Some(mut report) = self.fold_report(&output) {
                    // A process has only one cache, and `begun` empties the cache of the host's previous incarnation.
                    report["cache"] = 0.into();
                    // The file is in memory, so errors are ignored.
                    let _ = self.file.write_all(format!("{}\n", json!({ "dacapo_fold": report })).as_bytes());
                }
                // Records exist only for the report, so they are not passed on.
                if !matches!(output, Output::Record(_)) {
                    self.outputs.push_back(output);
                }
            }
        });
    }

    fn poll_output(&mut self) -> Option<Output> {
        self.outputs.pop_front()
    }

    /// Does nothing, because every panic must fail a simulation.
    fn catch_panics(&mut self) {}

    fn boxed_clone(&self) -> Box<dyn Machine> {
        let (machine, file, outputs) = (self.machine.boxed_clone(), Arc::clone(&self.file), self.outputs.clone());
        Box::new(Self { machine, file, outputs, ..*self })
    }
}
