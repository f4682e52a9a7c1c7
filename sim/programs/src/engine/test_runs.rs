//! Performs runs that record a test or play a script, and collects their evidence.

use std::collections::BTreeSet;

use dacapo_core::trace::{InProgram, What};
use dacapo_harness::{Plan, RunOptions, plans::secrets::masked};
use dacapo_properties::{Moment, Scenario};

use super::{Engine, Run};
use crate::{
    run_request::{Ending, Exit, Listener, ProbeReport, RunRequest, Task},
    script::{Script, ScriptRun},
    system::HostSpec,
};

impl<S: Scenario> Engine<S> {
    /// Runs a test on an additional host. Returns the test's failure message, if it failed.
    pub(crate) fn record(&self, plan: Plan, test: HostSpec, to: Listener<'_>) -> Result<Option<String>, String> {
        let mut request = RunRequest { captures: true, ..self.request_for(plan, Task::Record)? };
        request.system.hosts.push(test);
        let run = self.run_to_end(&request, Some(to))?;
        Ok(if let Some(Ending::TestFailed(how)) = run.ending { Some(how) } else { None })
    }

    pub(crate) fn play(&self, plan: Plan, script: Script) -> Result<ScriptRun, String> {
        let request = RunRequest { allows_exits: true, ..self.request_for(plan, Task::Play(script))? };
        self.run_to_end(&request, None).map(|run| ScriptRun { refusals: run.refusals, ..run.evidence })
    }

    fn request_for(&self, plan: Plan, task: Task) -> Result<RunRequest, String> {
        self.prepare(&plan).map_err(|error| error.to_string())?;
        Ok(RunRequest { task, ..self.build_request(plan, &RunOptions::default()) })
    }

    /// Performs a run. If it ends before its test or script has finished, the error gives the reason.
    fn run_to_end(&self, request: &RunRequest, listener: Option<Listener<'_>>) -> Result<Run, String> {
        let run = self.run_unjudged(request, listener).map_err(|error| error.to_string())?;
        let reason = match run.ending {
            Some(Ending::Done | Ending::TestFailed(_)) | None => return Ok(run),
            Some(Ending::Panicked(host, how)) => format!("{host}: {how}"),
            Some(Ending::Exited(Exit { host, code, said, .. })) => format!("{host} ended with code {code}: {said}"),
            Some(
                Ending::Stuck(reason)
                | Ending::Asserted(reason)
                | Ending::DoesNotRestart(reason)
                | Ending::StaleReadModel(reason)
                | Ending::ParkedByUpdate(reason)
                | Ending::FormerRouteFails(reason)
                | Ending::EmittedLate(reason)
                | Ending::RunsDiffer(reason)
                | Ending::CallsForEver(reason)
                | Ending::Unusable(reason)
                | Ending::BeyondLimits(reason)
                | Ending::Broken(reason),
            ) => reason,
        };
        Err(run.refusals.excuse(&reason).unwrap_or(reason))
    }
}

impl ScriptRun {
    pub(super) fn add_report(
        &mut self,
        ProbeReport { waited, accesses, frames, moments, calls, hit, encounter, gaps }: ProbeReport,
    ) {
        (self.accesses, self.calls, self.hit, self.gaps) = (accesses, calls, hit, gaps);
        self.frames = frames;
        self.encounter = encounter;
        self.moments.extend(moments);
        self.waited = waited;
    }

    /// Notes the record `what`, which has this step and time, and masks the secrets in it.
    pub(super) fn observe(&mut self, Moment { step, at }: Moment, what: &mut What, secrets: &BTreeSet<String>) {
        match what {
            What::Said { text }
            | What::Message { text, .. }
            | What::Program(InProgram::Warning { text, .. } | InProgram::Exited { said: text, .. }) => {
                *text = masked(text, secrets);
            }
            What::OperationSent { operation, .. }
            | What::OperationUnknown { operation, .. }
            | What::OperationAnswered { operation, .. } => {
                self.steps.entry(*operation).or_default().push(step);
                self.answered_us.insert(*operation, at.0);
            }
            What::FaultBegun { .. } => self.fault_step = Some(step),
            _ => {}
        }
        self.exceptions.feed(at.0, what);
    }
}
