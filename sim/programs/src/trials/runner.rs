//! Carries out a trial: the engine runs its script, and the judge compares the evidence with that of baselines.
//!
//! A *branch* resumes from a snapshot. Those on which a violation depends are confirmed by *cold* runs, which start from
//! scratch. A plan without a trial only passes through the engine.

use std::sync::{Arc, OnceLock};

use dacapo_core::{
    Timestamp,
    digest::digest_of,
    finding::{Finding, Severity, Verdict},
    trace::{InProgram, Meeting, Overlap, What},
};
use dacapo_harness::{
    Outcome, Plan, PlanError, Profile, RunOptions, Runner,
    findings::finding::{in_words, message},
    plans::secrets::{masked, without},
    runs::{engine::phases, recorder::Recorder, run::calls::Calls},
};
use dacapo_picture::detail::{Action, Detail};
use dacapo_properties::{Judged, Scenario, Violation};

use super::{Runs, Test, judge, record::hooks};
use crate::{
    engine::{Engine, Run, masking},
    error::ForkServerError,
    hold::Attendant,
    run_request::{Audit, Ending, RunRequest, Task},
    script::Encounter,
    sources::{self, Checkout, node, second_run},
    swarm,
    system::SystemSpec,
};

pub(crate) struct TrialRunner<S> {
    engine: Engine<S>,
    /// The first trial creates this, unless it is shared.
    baseline_runs: OnceLock<Result<Arc<Runs>, String>>,
}

impl<S: Scenario> Runner for TrialRunner<S> {
    fn scenario(&self) -> &dyn Scenario {
        &self.engine.scenario
    }

    fn draw_plan(&self, seed: u64, profile: &Profile) -> Plan {
        swarm::draw(&self.engine.scenario, &self.engine.system.hosts, seed, profile)
            .unwrap_or_else(|mistake| panic!("{mistake}"))
    }

    fn run(&self, plan: &Plan, options: &RunOptions) -> Result<Outcome, PlanError> {
        self.judged(plan, options, Audit::None, &mut Calls::default())
    }

    fn run_audited(&self, plan: &Plan, options: &RunOptions, calls: &mut Calls) -> Result<Outcome, PlanError> {
        let audit = if calls.wants_detail() { Audit::Detail } else { Audit::Hash };
        self.judged(plan, options, if calls.wants_list() { Audit::List } else { audit }, calls)
    }
}

impl<S: Scenario> TrialRunner<S> {
    pub(crate) fn start(scenario: S, system: SystemSpec) -> Result<Self, ForkServerError> {
        Ok(Self { engine: Engine::start(scenario, system)?, baseline_runs: OnceLock::new() })
    }

    /// Makes its trials share these baselines, with their snapshots and fixtures.
    pub(crate) fn sharing(self, runs: Arc<Runs>) -> Self {
        Self { engine: self.engine.sharing(&runs.engine), baseline_runs: Ok(runs).into() }
    }

    fn baseline_runs(&self) -> Result<Arc<Runs>, String> {
        let start = || Runs::start(self.engine.system.clone(), Test::default(), Arc::clone(&self.engine.branches));
        self.baseline_runs.get_or_init(|| start().map_err(|error| error.to_string())).clone()
    }

    fn judged(&self, plan: &Plan, options: &RunOptions, audit: Audit, calls: &mut Calls) -> Result<Outcome, PlanError> {
        let were_trusted = self.engine.branches.are_trusted();
        let outcome = self.judged_once(plan, options, audit, calls);
        // The run of a workload that has lost the trust was judged by its cold run.
        if were_trusted == self.engine.branches.are_trusted() || !plan.has_trial() {
            return outcome;
        }
        // Branches have just lost trust, so the verdict may be wrong: judge again. Any `calls` already come from a cold run.
        self.judged_once(plan, options, Audit::None, &mut Calls::default())
    }

    fn judged_once(
        &self,
        plan: &Plan,
        options: &RunOptions,
        audit: Audit,
        calls: &mut Calls,
    ) -> Result<Outcome, PlanError> {
        let mut request = self.engine.admit(plan, options, audit)?;
        if let Task::Play(script) = &mut request.task
            && let Ok(runs) = self.baseline_runs()
        {
            if let Some(attendant) = Attendant::of(options) {
                runs.engine.skip_breakpoints(attendant);
            }
            runs.expect_confirmation(plan, script);
        }
        let (mut run, mut recorder) = self.engine.run(&request, options, calls);
        let (compared, finding) = self.compare(plan, &mut run, &mut recorder, calls);
        self.clear_usual_refusals(plan, &mut run);
        let mut carried = run.finish(&request, recorder)?;
        carried.recorded.judged.extend(compared);
        if let Some((trial, violation)) = plan.trial().zip(carried.recorded.violation.as_deref_mut()) {
            self.engine.branches.confirm(&[digest_of(0, &(&trial.route, violation.property))], &run.evidence.receipt);
            violation.message = masked(&violation.message, &trial.secrets);
        }
        let mut outcome = self.engine.outcome(plan, &run, carried, options);
        // A finding is masked field by field, and keeps the route by which it is accepted.
        if let Some((finding, violation)) = finding.zip(outcome.violation.as_deref_mut())
            && finding.violates(violation.property)
        {
            violation.message = message(&finding);
        }
        if let Some(detail) = calls.detail_mut() {
            // A trial without its faults shows what a crash has left undone.
            let is_reported = outcome.violation.is_some() || (plan.trial().is_some() && plan.faults.is_empty());
            self.add_sources(&request, detail, is_reported);
        }
        outcome.unless_mistaken()
    }

    /// Adds source locations to the detail. Only a run that may be reported is worth a second run for its stacks.
    fn add_sources(&self, request: &RunRequest, detail: &mut Detail, is_reported: bool) {
        if is_reported && let Some(second) = self.run_with_hooks(request, detail) {
            second_run::copy_stacks(&second, &mut detail.actions);
        }
        let secrets = std::mem::take(&mut detail.secrets);
        let mut checkout = Checkout::new(&request.system.hosts);
        sources::add_to(&mut detail.actions, &mut checkout, &secrets);
        sources::invocations::resolve(&mut detail.invocations, &mut checkout, &secrets);
    }

    /// Repeats a run with the hook for Node, if any host needs that. However the run ends, only its actions are used.
    fn run_with_hooks(&self, request: &RunRequest, detail: &Detail) -> Option<Vec<Action>> {
        let needing = request.system.hosts.iter().filter(|host| node::needs_hook(host, detail));
        let services: Vec<_> = needing.map(|host| &host.service).collect();
        if services.is_empty() {
            return None;
        }
        let mut hooked = RunRequest { attendance: None, ..request.clone() };
        let mut calls = Calls::default();
        for host in hooked.system.hosts.iter_mut().filter(|host| services.contains(&&host.service)) {
            let option = node::add_hook(&mut host.program);
            hooks::prepend(&mut host.program, "NODE_OPTIONS", &option, ' ');
        }
        drop(self.engine.run(&hooked, &RunOptions::default(), &mut calls));
        calls.detail_mut().map(|detail| std::mem::take(&mut detail.actions))
    }

    /// Drops the refusals of the simulator that the baseline has too, since they cannot be why the trial differs from it.
    fn clear_usual_refusals(&self, plan: &Plan, run: &mut Run) {
        if let Some(trial) = plan.trial().filter(|_| !run.refusals.is_empty())
            && let Some(Ending::Done | Ending::DoesNotRestart(_) | Ending::Panicked(..)) = run.ending
            && let Ok(baseline) = self.baseline_runs().and_then(|runs| runs.play_in_turn(plan, trial))
        {
            run.refusals.drop_shared_with(&baseline.refusals);
        }
    }

    /// Describes how two racers overlapped. A result that no serial order gives proves a race, such as one between their jobs.
    fn meeting(&self, Encounter { overlap, host, .. }: Encounter, is_held: bool, is_violated: bool) -> Meeting {
        let (host, overlap) = (&self.engine.system.hosts[host], if is_violated { Overlap::Met } else { overlap });
        Meeting::new(overlap, host.service.to_string(), is_held, host.is_one_at_a_time)
    }

    /// Compares a finished trial with baselines, and records the result. Returns the judged properties and the finding.
    fn compare(
        &self,
        plan: &Plan,
        run: &mut Run,
        recorder: &mut Recorder,
        calls: &mut Calls,
    ) -> (Vec<Judged>, Option<Finding>) {
        let Some(trial) = plan.trial() else { return (Vec::new(), None) };
        let evidence = &run.evidence;
        // The judge's story of a finding, `None` if there is none, or an error if a baseline has failed.
        let story = match &run.ending {
            Some(Ending::Done) => self.baseline_runs().and_then(|runs| judge::judge(&runs, plan, trial, evidence)),
            Some(Ending::BeyondLimits(why) | Ending::Unusable(why)) => {
                let Some(story) = judge::unfinished(trial, why) else { return (Vec::new(), None) };
                Ok(Some(story))
            }
            Some(ending) if trial.circumstance().is_some() => {
                let Some(how) = exit_in(ending) else { return (Vec::new(), None) };
                let how = masked(&how, &trial.secrets);
                self.baseline_runs().map(|runs| judge::after_exit(&runs, plan, trial, evidence, &how))
            }
            Some(ending @ (Ending::DoesNotRestart(how) | Ending::Panicked(_, how))) => {
                // A panic before the program got any request after the fault counts as a failure to start.
                let is_unasked = evidence.steps.values().all(|steps| steps.first().copied() < evidence.fault_step);
                let is_at_start = matches!(ending, Ending::DoesNotRestart(_)) || is_unasked;
                Ok(judge::after_power_cut(plan, trial, evidence, is_at_start, &masked(how, &trial.secrets)))
            }
            _ => return (Vec::new(), None),
        };
        // A baseline that has failed may be a finding too.
        let story = story.or_else(|why| judge::unfinished(trial, &why).map(Some).ok_or(why));
        if let Some(encounter) = evidence.encounter {
            let is_violated = matches!(&story, Ok(Some(story)) if story.finding.severity == Severity::Violation);
            let meeting = self.meeting(encounter, trial.aim.is_some(), is_violated);
            recorder.record(
                Timestamp(run.now_us),
                &dacapo_harness::basics::cast::simulator::simulator(),
                What::Program(InProgram::Raced(meeting)),
            );
        }
        let (step, mut found) = (recorder.step(), None);
        match story {
            Ok(None) => {}
            Ok(Some(story)) => {
                calls.set_differing(story.differing);
                let finding = found.insert(story.finding);
                // Mask it here, because taps see a record before the records of the whole run are masked.
                let secrets = masking::given_secrets(&self.engine.system.hosts, plan);
                finding.mask(&|text| without(text, &secrets));
                for mut what in [in_words(finding), InProgram::Found(Box::new(finding.clone()))].map(What::Program) {
                    masking::mask_record(&mut what, &secrets);
                    recorder.record(Timestamp(run.now_us), &dacapo_harness::basics::cast::simulator::simulator(), what);
                }
                if finding.severity == Severity::Violation {
                    let ((property, sentence), message) = (finding.verdict.words(), message(finding));
                    recorder.accuse(Violation { property, sentence, step: step + 1, message, steps: story.steps });
                }
                run.ending = Some(Ending::Done);
            }
            Err(why) => {
                recorder.accuse(phases::beyond_limits(step, format!("a baseline run has failed: {why}")));
            }
        }
        // A trial whose circumstance has missed its step has checked nothing.
        let is_missed = trial.circumstance().is_some()
            && found.as_ref().is_some_and(|it: &Finding| it.verdict == Verdict::StepIsMissed);
        let judged = |((name, sentence), is_checked)| Judged {
            name,
            sentence,
            source: "docs/reference/verdicts.md",
            checks: u64::from(is_checked && !is_missed),
            sometimes: Vec::new(),
        };
        (judge::checked_properties(trial, evidence).map(judged).collect(), found)
    }
}

/// How a program has exited, if that has ended the run.
fn exit_in(ending: &Ending) -> Option<String> {
    match ending {
        Ending::Panicked(host, how) => Some(format!("{host}: {how}")),
        Ending::Exited(exit) => Some(format!("{} ended by itself with code {}: {}", exit.host, exit.code, exit.said)),
        Ending::DoesNotRestart(how) => Some(how.clone()),
        _ => None,
    }
}
