//! Turns a plan into its outcome: builds the request, runs it, derives violations from how the run ended, and reports them.

use dacapo_core::{Limits, Timestamp};
use dacapo_harness::{
    Harm, Outcome, Plan, PlanError, RunOptions,
    runs::{
        engine::{Carried, phases},
        recorder::Recorder,
        run::calls::Calls,
    },
};
use dacapo_properties::{
    Judge, Judged, Scenario, Violation,
    eventually::everything_is_done,
    of_programs::{folds::Folds, ticks},
};

use super::{Engine, Receivers, Run, masking};
use crate::{
    hold::Attendant,
    run_request::{
        Audit, EVERYTHING_ENDS, Ending, Exit, FORMER_ROUTES_WORK, KEEPS_RUNNING, READ_MODELS_KEEP_UP, RunRequest,
        STARTS_AGAIN, STEPS_COMMIT_WHOLE, UPDATE_PARKS_NO_KEY,
    },
};

impl<S: Scenario> Engine<S> {
    /// Checks a plan, prepares its system, and returns the request for its run.
    pub(crate) fn admit(&self, plan: &Plan, options: &RunOptions, audit: Audit) -> Result<RunRequest, PlanError> {
        plan.check(&self.scenario)?;
        self.check_rolling_updates(plan)?;
        self.prepare(plan)?;
        if let Some(bug) = plan.bug.filter(|_| !self.scenario.has_programs_on_bus()) {
            return Err(PlanError::Malformed(format!("{bug} is a bug of the bus, and there is none; add --with-bus")));
        }
        let attendant = Attendant::of(options).inspect(|attendant| self.skip_breakpoints(attendant));
        let attendance = attendant.map(|attendant| attendant.attendance.clone());
        Ok(RunRequest { audit, attendance, ..self.build_request(plan.clone(), options) })
    }

    /// Performs a run, and feeds its records to the scenario's properties. The returned recorder is still open.
    pub(crate) fn run(&self, request: &RunRequest, options: &RunOptions, calls: &mut Calls) -> (Run, Recorder) {
        let judge = self.build_judge(&request.plan);
        let mut recorder = Recorder::new(judge, options.keep, options.until, options.tamper.clone())
            .tapped_by(options.tap.clone())
            .judging_declarations(&self.scenario, &request.plan);
        recorder.leave_out_directory(&std::env::current_dir().unwrap_or_default());
        let mut folds = Folds::default();
        let receivers = Receivers {
            recorder: &mut recorder,
            calls,
            folds: Some(&mut folds),
            listener: None,
            attendant: Attendant::of(options),
        };
        match self.execute(request, receivers) {
            Ok(run) => (Run { folds, ..run }, recorder),
            Err(error) => (Run { folds, ending: Some(Ending::Broken(error.to_string())), ..Run::default() }, recorder),
        }
    }

    fn build_judge(&self, plan: &Plan) -> Judge {
        if !self.scenario.has_programs_on_bus() {
            return Judge::without_bus(self.scenario.properties());
        }
        let properties = || plan.properties_of(&self.scenario).into_iter().chain([ticks::property()]).collect();
        // Each restore of the log needs a fresh set of properties.
        let spares = (0..plan.restores()).map(|_| properties()).collect();
        let judge = Judge::of_programs(&Limits::default(), properties()).renewing(spares);
        judge.judging_pauses(plan.pauses_service()).judging_keys(!self.scenario.calls().is_empty())
    }

    fn check_rolling_updates(&self, plan: &Plan) -> Result<(), PlanError> {
        for fault in &plan.faults {
            let Harm::RollingUpdate { hosts, .. } = &fault.what else { continue };
            if let Some(host) = self.system.hosts.iter().find(|it| hosts.contains(&it.name) && it.former.is_none()) {
                return Err(PlanError::Malformed(format!(
                    "fault {} updates {}, which has no former release; add --former {}=COMMAND",
                    fault.id,
                    host.name,
                    host.written_name()
                )));
            }
        }
        Ok(())
    }

    /// Builds the outcome. A violation that the simulator may have caused becomes `BEYOND_LIMITS`, and secrets are masked.
    pub(crate) fn outcome(&self, plan: &Plan, run: &Run, mut carried: Carried, options: &RunOptions) -> Outcome {
        let recorded = &mut carried.recorded;
        // There is an *excuse* if the simulator has refused a program something that may explain the failure.
        if let Some(violation) = recorded.violation.as_deref_mut().filter(|it| it.property != phases::BEYOND_LIMITS)
            && let Some(excuse) = run.refusals.excuse(&format!("{}: {}", violation.property, violation.message))
        {
            *violation = phases::beyond_limits(violation.step, excuse);
        }
        masking::mask_run(recorded, &self.system.hosts, plan);
        Outcome { snapshots: run.snapshots.clone(), ..Outcome::judged(plan, carried, options) }
    }
}

impl Run {
    /// Closes the recorder, after recording any violation that follows from how the run ended.
    pub(crate) fn finish(&mut self, request: &RunRequest, mut recorder: Recorder) -> Result<Carried, PlanError> {
        let (mut panicked, mut stuck) = (false, false);
        let violation =
            |(property, sentence), step, message| Violation { property, sentence, step, message, steps: Vec::new() };
        let step = recorder.step();
        match &self.ending {
            None => {}
            Some(Ending::Done) => recorder.finish(),
            Some(Ending::Panicked(node, how)) => {
                panicked = true;
                recorder.accuse(phases::panicked(step, format!("{node}: {how}")));
            }
            Some(Ending::Exited(Exit { host, code, said: output, .. })) => {
                let output = if output.is_empty() { String::new() } else { format!(": {output}") };
                recorder.accuse(violation(
                    KEEPS_RUNNING,
                    step,
                    format!("{host} ended by itself with code {code}{output}"),
                ));
            }
            Some(Ending::Asserted(how)) => recorder.accuse(violation(KEEPS_RUNNING, step, how.clone())),
            Some(Ending::DoesNotRestart(how)) => recorder.accuse(violation(STARTS_AGAIN, step, how.clone())),
            Some(Ending::StaleReadModel(how)) => recorder.accuse(violation(READ_MODELS_KEEP_UP, step, how.clone())),
            Some(Ending::ParkedByUpdate(how)) => recorder.accuse(violation(UPDATE_PARKS_NO_KEY, step, how.clone())),
            Some(Ending::FormerRouteFails(how)) => recorder.accuse(violation(FORMER_ROUTES_WORK, step, how.clone())),
            Some(Ending::EmittedLate(how)) => recorder.accuse(violation(STEPS_COMMIT_WHOLE, step, how.clone())),
            Some(Ending::RunsDiffer(how)) => {
                let promise = dacapo_properties::handlers::TRANSACTIONS;
                recorder.accuse(violation((promise.name, promise.sentence), step, how.clone()));
            }
            Some(Ending::CallsForEver(how)) => {
                let promise = everything_is_done::PROMISE;
                recorder.accuse(violation((promise.name, promise.sentence), step, how.clone()));
            }
            Some(Ending::Stuck(locks)) => {
                recorder.finish();
                stuck = true;
                recorder.accuse(violation(EVERYTHING_ENDS, 0, self.describe_stuck(request, locks)));
            }
            Some(Ending::Unusable(why) | Ending::TestFailed(why)) => match self.refusals.excuse(why) {
                Some(excuse) => recorder.accuse(phases::beyond_limits(step, excuse)),
                None => return Err(PlanError::Malformed(why.clone())),
            },
            Some(Ending::Broken(why)) => {
                recorder.accuse(phases::beyond_limits(step, format!("the simulator has failed: {why}")));
            }
            Some(Ending::BeyondLimits(why)) => {
                recorder.accuse(phases::beyond_limits(step, format!("at {}, {why}", Timestamp(self.now_us))));
            }
        }
        let mut recorded = recorder.into_parts();
        // If a checker lacks its last read because the client is stuck, report the stuck client instead.
        if let (Some(Ending::Stuck(locks)), Some(undecided)) = (&self.ending, recorded.violation.as_deref_mut())
            && undecided.property == phases::BEYOND_LIMITS
        {
            *undecided = violation(EVERYTHING_ENDS, 0, self.describe_stuck(request, locks));
        }
        recorded.judged.extend(std::mem::take(&mut self.assertions).into_judged().chain(self.folds.judged()));
        if self.read_models > 0 {
            let ((name, sentence), source) = (READ_MODELS_KEEP_UP, "docs/reference/python-and-typescript.md");
            recorded.judged.push(Judged { name, sentence, source, checks: self.read_models, sometimes: Vec::new() });
        }
        // The properties of rolling updates count as checked once for each replaced instance, if they had anything to judge.
        for ((name, sentence), had_work) in
            [(UPDATE_PARKS_NO_KEY, self.events > 0), (FORMER_ROUTES_WORK, self.succeeded > 0)]
        {
            let (source, checks) = ("docs/guides/test-services.md", self.replaced_instances);
            if had_work && checks > 0 {
                recorded.judged.push(Judged { name, sentence, source, checks, sometimes: Vec::new() });
            }
        }
        let operations = (self.succeeded, self.refused, self.skipped);
        Ok(Carried { recorded, simulated_us: self.now_us, events: self.events, operations, panicked, stuck })
    }
}
