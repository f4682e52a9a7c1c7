//! A hosted service reports what it folds and handles in the lines that other programs write.

use std::{collections::VecDeque, fs::File, io::Write as _, sync::Arc};

use dacapo_core::{
    Now, Position,
    finding::Source,
    invocation::{self, Invocation, Kind},
    personal::{Change, NOTICE},
    trace::{How, What},
    underway,
    wire::{FromBus, ToBus},
};
use dacapo_service::instance::{Input, Machine, Output};
use serde_json::{Value, json};

const STATE_CHARS_MAX: usize = 400;

/// An instance whose records of folds are written to a file.
pub(super) struct Reporting {
    machine: Box<dyn Machine>,
    file: Arc<File>,
    outputs: VecDeque<Output>,
    has_begun: bool,
    reports_steps: bool,
    forgetting: Position,
}

impl Reporting {
    /// The machine has to make records.
    pub(super) fn new(machine: Box<dyn Machine>, file: File) -> Self {
        let reports_steps = std::env::var_os("DACAPO_STEPS").is_some();
        Self {
            machine,
            file: Arc::new(file),
            outputs: VecDeque::new(),
            has_begun: false,
            reports_steps,
            forgetting: Position::ZERO,
        }
    }

    fn report_step(&mut self, mut run: Invocation) {
        // The simulator takes the text of a line from the checkout.
        for source in run.stacks_mut().into_iter().flatten() {
            *source = Source::new(&source.path, source.line, "", "");
        }
        // The other end is memory.
        let _ = self.file.write_all(format!("{}\n", json!({ "dacapo_step": run })).as_bytes());
    }

    fn report(&mut self, output: &Output) -> Option<Value> {
        Some(match output {
            Output::Send(ToBus::Hello(hello)) if !self.has_begun => {
                self.has_begun = true;
                let types: Vec<_> = hello.event_types().collect();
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
                    "forgetting": self.forgetting, "digest": format!("{digest:016x}"), "state": state,
                })
            }
            Output::Record(What::Forgotten { key, .. }) if self.has_begun => json!({ "kind": "dropped", "key": key }),
            _ => return None,
        })
    }
}

#[warn(clippy::missing_trait_methods, reason = "a default would hide what the machine says")]
impl Machine for Reporting {
    dacapo_service::forward_to! {
        machine: allow_early_deliveries, allow_narrow_guards, behave_as_0_6, catching_up, check_invariants, digest,
        failing_timers, has_failing_read_model, has_read_models, header_names, incarnation, keep_data_in, key_lifetime,
        known_types, logs_replaced, outsides, poll_timeout, record_times, routes, stale_read_model, timers,
        record_forgettings, trace_request, trust_failures, trust_responses, undeclared, wake_for_each_state
    }

    fn handle_input(&mut self, now: Now, input: Input) {
        if let Input::Frame(FromBus::Events(notice)) = &input
            && notice.request == NOTICE
        {
            let latest = notice.events.iter().rfind(|event| matches!(Change::of(event), Some(Change::Forgotten(_))));
            self.forgetting = latest.map_or(Position::ZERO, |event| event.position);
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
                if let Some(mut report) = self.report(&output) {
                    // A process has one cache, and `begun` empties that of the host's former life.
                    report["cache"] = 0.into();
                    // The other end is memory.
                    let _ = self.file.write_all(format!("{}\n", json!({ "dacapo_fold": report })).as_bytes());
                }
                if !matches!(output, Output::Record(_)) {
                    self.outputs.push_back(output);
                }
            }
        });
    }

    fn poll_output(&mut self) -> Option<Output> {
        self.outputs.pop_front()
    }

    /// A simulation fails for every panic.
    fn catch_panics(&mut self) {}

    fn boxed_clone(&self) -> Box<dyn Machine> {
        let (machine, file, outputs) = (self.machine.boxed_clone(), Arc::clone(&self.file), self.outputs.clone());
        Box::new(Self { machine, file, outputs, ..*self })
    }
}
