//! The engine's part in a recorded test: runs that nobody judges, and the comparison at the end of a trial.

use std::{
    collections::BTreeSet,
    sync::{Arc, PoisonError},
};

use dacapo_core::{
    NodeName, Timestamp,
    trace::{InProgram, What},
};
use dacapo_harness::{Plan, RunOptions, engine::phases, plan::Trial, recorder::Recorder, verify::Calls};
use dacapo_properties::{Judged, Moment, Scenario};

use super::{Engine, Run, masking, unjudged};
use crate::{
    protocols::secrets::masked,
    run_request::{Ending, Exit, Probed, RunRequest, Task},
    system::HostSpec,
    trials::{Runs, judge, runs::Observed},
};

impl<S: Scenario> Engine<S> {
    /// Lets its trials share these calm runs, with their snapshots and fixtures.
    pub(crate) fn sharing(self, runs: Arc<Runs>) -> Self {
        let fixtures = Arc::clone(&runs.engine.fixtures);
        Self { branches: Arc::clone(runs.branches()), fixtures, runs: Ok(runs).into(), ..self }
    }

    /// Records a test on a further host, or plays a script. The error says how the run has ended instead.
    pub(crate) fn observe(&self, plan: Plan, task: Task, test: Option<HostSpec>) -> Result<Observed, String> {
        self.prepare(&plan).map_err(|error| error.to_string())?;
        let mut request = RunRequest { task, captures: test.is_some(), ..self.request(plan, &RunOptions::default()) };
        request.allows_exits = test.is_none();
        request.system.hosts.extend(test);
        let mut run =
            self.carry_out(&request, &mut unjudged(), &mut Calls::default(), None).map_err(|it| it.to_string())?;
        run.observed.played.refusals.clone_from(&run.refusals);
        let why = match run.ending {
            Some(Ending::Done) | None => return Ok(run.observed),
            Some(Ending::TestFailed(how)) => return Ok(Observed { test_failure: Some(how), ..run.observed }),
            Some(Ending::Panicked(host, how)) => format!("{host}: {how}"),
            Some(Ending::Exited(Exit { host, code, said, .. })) => format!("{host} ended with code {code}: {said}"),
            Some(
                Ending::Stuck(why)
                | Ending::Asserted(why)
                | Ending::DoesNotRestart(why)
                | Ending::Unusable(why)
                | Ending::BeyondLimits(why)
                | Ending::Broken(why),
            ) => why,
        };
        Err(run.refusals.excuse(&why).unwrap_or(why))
    }

    /// Takes the line of a hook.
    pub(super) fn take_event(&self, observed: &mut Observed, at_us: u64, line: &str) {
        observed.recording.take_event(at_us, line);
        *self.recorded.lock().unwrap_or_else(PoisonError::into_inner) = observed.recording.progress();
    }

    /// Compares a trial that has run with calm runs, and records what that finds. Returns what was judged.
    pub(super) fn compare(&self, plan: &Plan, trial: &Trial, run: &mut Run, recorder: &mut Recorder) -> Vec<Judged> {
        let played = &run.observed.played;
        let story = match &run.ending {
            Some(Ending::Done) => self.calm_runs().and_then(|runs| judge::judge(&runs, plan, trial, played)),
            Some(ending @ (Ending::DoesNotRestart(how) | Ending::Panicked(_, how))) => {
                // A program that panics before anything was asked of it does not start either.
                let is_unasked = played.steps.values().all(|steps| steps.first().copied() < played.struck);
                let is_at_start = matches!(ending, Ending::DoesNotRestart(_)) || is_unasked;
                Ok(judge::after_power_cut(plan, trial, played, is_at_start, &masked(how, &trial.secrets)))
            }
            _ => return Vec::new(),
        };
        let step = recorder.step();
        match story {
            Ok(None) => {}
            Ok(Some(story)) => {
                run.differing.clone_from(&story.differing);
                let (compared, violation) = story.at(step + 1);
                let mut what = What::Program(compared);
                // Warnings are counted as they are recorded.
                masking::mask_record(&mut what, &masking::given_secrets(&self.system.hosts, plan));
                recorder.record(Timestamp(run.now_us), &phases::simulator(), what);
                if let Some(violation) = violation {
                    recorder.accuse(violation);
                }
                run.ending = Some(Ending::Done);
            }
            Err(why) => {
                recorder.accuse(phases::beyond_limits(step, format!("a calm run to compare with has failed: {why}")));
            }
        }
        let judged = |((name, sentence), is_checked)| Judged {
            name,
            sentence,
            source: "docs/YOUR-TEST.md",
            checks: u64::from(is_checked),
            sometimes: Vec::new(),
        };
        judge::checked_properties(trial, played).map(judged).collect()
    }
}

impl Observed {
    pub(super) fn take(&mut self, Probed { accesses, moments, calls, hit, gaps }: Probed) {
        let played = &mut self.played;
        (played.accesses, played.calls, played.hit, played.gaps) = (accesses, calls, hit, gaps);
        played.moments.extend(moments);
    }

    /// Takes the record that gets this step and time, and masks the secrets in it.
    pub(super) fn see(
        &mut self,
        request: &RunRequest,
        Moment { step, at }: Moment,
        node: &NodeName,
        what: &mut What,
        secrets: &BTreeSet<String>,
    ) {
        let is_of_test = request.system.hosts.last().is_some_and(|host| host.is_test && host.name == *node);
        match what {
            What::Said { text } if is_of_test => self.recording.hear(&masked(text, secrets)),
            What::Said { text } if matches!(request.task, Task::Record) => {
                if let Some(host) = request.system.hosts.iter().find(|host| host.name == *node) {
                    self.recording.logs.hear(at.0, &host.service, &masked(text, secrets));
                }
            }
            What::Said { text }
            | What::Message { text, .. }
            | What::Program(InProgram::Warning { text, .. } | InProgram::Exited { said: text, .. }) => {
                *text = masked(text, secrets);
            }
            What::OperationSent { operation, .. }
            | What::OperationUnknown { operation, .. }
            | What::OperationAnswered { operation, .. } => {
                self.played.steps.entry(*operation).or_default().push(step);
                self.played.answered_us.insert(*operation, at.0);
            }
            What::FaultBegun { .. } => self.played.struck = Some(step),
            _ => {}
        }
    }
}
