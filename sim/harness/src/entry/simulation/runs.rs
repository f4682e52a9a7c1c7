//! Performs the runs of a check, for saved plans and seeds, and examines a failure.

use std::{
    fs,
    path::{Path, PathBuf},
    sync::Once,
    time::Duration,
};

use dacapo_core::{
    Timestamp, digest::digest_of, finding::Diagnosis, hooks::Clock as _, system::SystemClock, text_file,
    trace::history::History,
};

use super::{
    alarm::Alarm,
    check::Check,
    error::{CheckError, SetupError},
    failure::Failure,
    picture, save,
    summary::{print_uncaptured, test},
    which::Environment,
    workers::{self, TestWorkers},
};
use crate::{
    campaigns::{
        detailed::DetailedRun,
        early,
        examination::Examination,
        goal::Goal,
        partition::{Partition, share::Share},
        pulse::Pulse,
        result::{FinishedRun, SeedFailure, SeedResult},
        schedule::{Schedule, Workers},
        seed::SeedRunner,
        shrink::{ShrinkError, ShrinkOptions, Shrunk, Watch, budget_for, shrink_run},
        tally::Tally,
        tested::Tester,
    },
    findings::{
        acceptance::Acceptance,
        neighbours::{Nearby, passes_in_other_revision},
        report::{self, Plain, Thoroughness, Violated, minimality::Minimality},
        verify::{AuditedRun, Difference, RunComparison, verify},
    },
    plans::plan::{Plan, PlanError},
    runs::{
        engine::phases::BEYOND_LIMITS,
        judging::properties::is_of_bus,
        logs::logged,
        recorder::Keep,
        run::{Outcome, RunOptions, Runner},
    },
    stories::{explain, recording},
};

/// At most this many records are shown with a failure.
const STORY_LINES_MAX: usize = 16;

/// A regression with at most this many operations and faults is also run with other timings.
const RETIMED_ITEMS_MAX: usize = 16;

/// The interval at which a long run reports its progress.
const PULSE_EVERY: Duration = Duration::from_secs(30);

/// After this time, a check in a debug build prints advice on how to make it faster.
const SLOW_AFTER: Duration = Duration::from_secs(20);

fn read(file: &Path) -> Result<Plan, SetupError> {
    let text = fs::read(file).and_then(|bytes| Ok(text_file::decode(&bytes)?));
    let text = text.map_err(|error| SetupError::File { path: file.to_owned(), error })?;
    Plan::from_json(&text).map_err(|error| SetupError::Plan { whose: file.display().to_string(), error })
}

/// The digest of a seed's plan and of the names of the properties. It cannot show what closures have captured.
fn digest_of_plan(check: &Check<'_>, seed: u64) -> Option<u64> {
    let names: Vec<&str> = check.runner.scenario().properties().iter().map(|it| it.name()).collect();
    Some(digest_of(0, &(check.draw(seed).ok()?.to_json(), names)))
}

/// Where a plan comes from.
#[derive(Debug, Clone, Copy)]
pub(super) enum Origin<'a> {
    /// It was drawn from a seed.
    Seed,
    /// The test names its file.
    File(&'a Path),
    /// It is in the folder of regressions.
    Regression(&'a Path),
    /// It is the plan of this file, with another timing.
    Retimed(&'a Path),
}

impl Origin<'_> {
    fn label(self, plan: &Plan) -> String {
        match self {
            Self::Seed => format!("the plan of seed {}", plan.seed),
            Self::File(file) | Self::Regression(file) | Self::Retimed(file) => file.display().to_string(),
        }
    }
}

/// The runs of a check. Without workers they happen on the test's thread, which has the test's name and captures its output.
/// A failure is examined at once, and ends the campaign as an error.
pub(super) struct Runs<'a> {
    check: &'a Check<'a>,
    environment: Environment,
    tester: Tester,
    pub(super) alarm: Alarm,
    workers: Option<TestWorkers>,
    began: (SystemClock, Timestamp),
    /// The runs without a verdict, in sentences.
    pub(super) undecided: Vec<String>,
    /// The first plan, and its run with all records.
    first: Option<(Plan, AuditedRun)>,
    /// The result that the campaign has not taken yet.
    latest: Option<SeedResult>,
    /// The seeds that have passed.
    pub(super) seeds: Vec<u64>,
    /// How many saved plans have passed.
    pub(super) regressions: usize,
}

impl Workers<CheckError> for Runs<'_> {
    fn jobs(&self) -> usize {
        1
    }

    fn start(&mut self, seed: u64) -> Result<(), CheckError> {
        self.advise_if_slow();
        // The first plan is never taken from a worker, since it is run twice, and again at the end.
        self.latest = self.workers.as_mut().filter(|_| self.first.is_some()).and_then(|workers| workers.passed(seed));
        if self.latest.is_some() {
            return Ok(());
        }
        let mut plan = self.check.draw(seed)?;
        // The first plan never trusts the bus, so that every check counts every promise of the bus.
        if self.first.is_none() && plan.details.trusts_bus {
            plan = plan.doubting_bus();
        }
        if self.environment.names_one() {
            self.show(&plan, self.environment.wants_trace());
        }
        self.latest = Some(SeedResult { seed, ..self.run_one(&plan, Origin::Seed)? });
        Ok(())
    }

    fn wait(&mut self, _: &Tally) -> Result<Option<SeedResult>, CheckError> {
        Ok(self.latest.take())
    }

    fn counted(&mut self, result: &SeedResult) {
        if result.has_passed() {
            self.seeds.push(result.seed);
        }
    }

    fn announce_round(&mut self, seeds: &[u64], _: &Tally) {
        self.offer(seeds, Partition::WHOLE);
    }
}

impl<'a> Runs<'a> {
    pub(super) fn new(check: &'a Check<'a>, environment: Environment) -> Self {
        let (alarm, workers, undecided, first, latest, seeds, regressions) = Default::default();
        let (tester, clock) = (Tester::of(check.runner.scenario()), SystemClock::new());
        let now = clock.now().monotonic;
        let began = (clock, now);
        Self { check, environment, tester, alarm, workers, began, undecided, first, latest, seeds, regressions }
    }

    /// In a worker of a parallel check, this does not return.
    pub(super) fn serve_if_worker(&mut self) {
        let check = self.check;
        workers::serve_if_worker(&|seed| digest_of_plan(check, seed), &mut |seed| {
            // The check runs a seed again that has not passed, and then reports its error.
            let run = check.draw(seed).ok().and_then(|plan| self.examine(&plan, Origin::Seed, false, &|_| {}).ok());
            let unusable = || SeedResult::unusable(seed, (check.engine_of)(seed), String::new());
            run.map_or_else(unusable, |run| SeedResult { seed, ..run.result })
        });
    }

    pub(super) fn start_workers(&mut self, seeds: &[u64]) {
        self.workers = TestWorkers::start(seeds, &|seed| digest_of_plan(self.check, seed));
    }

    pub(super) fn end_workers(&mut self) {
        self.workers = None;
    }

    /// Hands the partition's seeds to the workers, except for the first plan of the check, which is run here.
    fn offer(&mut self, seeds: &[u64], partition: Partition) {
        if let Some(workers) = &mut self.workers {
            let own = partition.deal(seeds.iter().copied(), self.check.engine_of).map(|(_, seed)| seed);
            own.skip(usize::from(self.first.is_none())).for_each(|seed| workers.pool.submit(seed));
        }
    }

    /// A build cannot tell how far it is optimised, but cargo's default profile puts it into a folder named `debug`.
    fn advise_if_slow(&self) {
        static ADVISED: Once = Once::new();
        let (clock, began) = &self.began;
        let is_debug_build = || std::env::current_exe().is_ok_and(|program| program.iter().any(|it| it == "debug"));
        if clock.now().monotonic.since(*began) > SLOW_AFTER && is_debug_build() {
            ADVISED.call_once(|| {
                print_uncaptured(
                    "note: seeds are slow in a debug build; use `--profile campaign` of the template, or `--release`",
                );
            });
        }
    }

    pub(super) fn seeds(
        &mut self,
        goal: &Goal,
        seeds: Vec<u64>,
        share: Option<&mut Share>,
        tally: &mut Tally,
    ) -> Result<(), CheckError> {
        self.offer(&seeds, share.as_deref().map_or(Partition::WHOLE, Share::partition));
        let (seeds, engine_of) = (&mut seeds.into_iter(), self.check.engine_of);
        Schedule { goal, seeds, engine_of, keep_going: false, until_covered: None, share }.run(self, tally)?;
        self.rerun_first(tally)
    }

    /// Runs the first plan once more after all seeds. A dependence on a clock in whole seconds, on a written file or on a global
    /// variable may show only later.
    fn rerun_first(&self, tally: &mut Tally) -> Result<(), CheckError> {
        let Some((plan, first)) = self.first.as_ref().filter(|_| self.seeds.len() > 1) else { return Ok(()) };
        let wrong = |error| SetupError::Plan { whose: Origin::Seed.label(plan), error };
        let runner = self.check.runner;
        let again = AuditedRun::run(runner, plan, &self.options_all(plan)).map_err(wrong)?;
        let traces = Difference::between(&first.outcome, &again.outcome);
        // Differing system calls only warn, and one such warning is enough.
        if traces.is_none() && tally.tested.calls_differ.is_some() {
            return Ok(());
        }
        let calls = first.differing_calls(&again, runner, plan, &self.options(plan)).map_err(wrong)?;
        match RunComparison::new(plan, traces, calls) {
            RunComparison::Equal => {}
            RunComparison::Calls(warning) => tally.tested.calls_differ = Some(warning),
            RunComparison::Traces(difference) => return Err(CheckError::NotDeterministic(difference)),
        }
        Ok(())
    }

    /// Prints what is logged in a run of a plan. Errors in the plan are reported later, when it is judged.
    #[expect(clippy::print_stderr, reason = "whoever asks for one seed wants to see it")]
    fn show(&self, plan: &Plan, with_trace: bool) {
        let observed = logged(|| recording::run_observed(self.check.runner, plan, self.options(plan).engine));
        if let (Ok((outcome, detail)), logged) = observed {
            for (line, record) in logged.among(&outcome.records, with_trace) {
                eprintln!("{line}");
                if with_trace && record.is_some() {
                    detail.lines_after(line.step).for_each(|(line, _)| eprintln!("{line}"));
                }
            }
        }
    }

    fn options_all(&self, plan: &Plan) -> RunOptions {
        RunOptions { keep: Keep::All, ..self.options(plan) }
    }

    fn options(&self, plan: &Plan) -> RunOptions {
        RunOptions { engine: (self.check.engine_of)(plan.seed).for_plan(plan), ..RunOptions::default() }
    }

    pub(super) fn regressions(&mut self, folder: &Path, tally: &mut Tally) -> Result<(), CheckError> {
        let unreadable = |error| SetupError::File { path: folder.to_owned(), error };
        let mut files: Vec<PathBuf> = Vec::new();
        for entry in fs::read_dir(folder).map_err(unreadable)? {
            files.push(entry.map_err(unreadable)?.path());
        }
        files.retain(|file| file.extension().is_some_and(|extension| extension == "json"));
        files.sort();
        for file in files {
            let plan = read(&file)?;
            self.saved(&plan, Origin::Regression(&file), tally)?;
            let is_small = plan.operations.len() + plan.faults.len() <= RETIMED_ITEMS_MAX;
            if is_small || self.is_of_other_revision(&plan) {
                self.retimed(&plan, &file)?;
            }
            self.regressions += 1;
        }
        Ok(())
    }

    /// Runs the plan that the test names.
    pub(super) fn file(&mut self, file: &Path, tally: &mut Tally) -> Result<(), CheckError> {
        let plan = read(file)?;
        self.saved(&plan, Origin::File(file), tally)?;
        if self.is_of_other_revision(&plan) { self.retimed(&plan, file) } else { Ok(()) }
    }

    fn is_of_other_revision(&self, plan: &Plan) -> bool {
        plan.is_of_other_revision(self.check.runner.scenario())
    }

    /// Runs a saved plan. If an accepted finding cuts it short, it has missed its purpose, and counts as undecided.
    fn saved(&mut self, plan: &Plan, origin: Origin<'_>, tally: &mut Tally) -> Result<(), CheckError> {
        let result = self.run_one(plan, origin)?;
        if let Some(Acceptance { reason, .. }) = &result.accepted {
            let whose = origin.label(plan);
            self.undecided
                .push(format!("an accepted finding cut {whose} short ({reason}); remove the plan or the acceptance"));
        }
        tally.add_run(&result);
        tally.has_run_saved_plan = true;
        Ok(())
    }

    /// Runs a plan with slightly different timings. It may pass only because a change in the code has shifted its timing.
    fn retimed(&mut self, plan: &Plan, file: &Path) -> Result<(), CheckError> {
        // No timing can show what no check judges. The plan's own run has said so.
        if plan.details.removed_check.is_some() {
            return Ok(());
        }
        let nearby = Nearby::of(self.check.runner, plan, &|other| self.options(other).engine, None);
        if let Nearby::Passes(tried) = nearby
            && self.is_of_other_revision(plan)
        {
            print_uncaptured(&format!("note: {}: {}", file.display(), passes_in_other_revision(tried, false)));
        }
        let Nearby::Fails { plan: other, outcome, message } = nearby else { return Ok(()) };
        let origin = Origin::Retimed(file);
        let property = outcome.violation.as_deref().expect("it has failed").property;
        // An acceptance is matched with a trial's finding, which only an examined run has.
        let may_fit =
            |it: &Acceptance| (other.has_trial() && it.property == property) || it.fits(&other, property, &message);
        if property == BEYOND_LIMITS || self.check.demands.accepted.iter().any(may_fit) {
            return self.run_one(&other, origin).map(drop);
        }
        self.alarm.raise(self.check.plans, &other, property, &message);
        let wrong = |error| SetupError::Plan { whose: origin.label(plan), error };
        Err(self.broken(&other, &outcome, origin).map_err(wrong)?)
    }

    /// Runs one plan, which must violate nothing but what is accepted.
    fn run_one(&mut self, plan: &Plan, origin: Origin<'_>) -> Result<SeedResult, CheckError> {
        let wrong = |error| SetupError::Plan { whose: origin.label(plan), error };
        let plan_of = |result: &SeedResult| {
            let violating = result.violated().and_then(|violated| Plan::from_json(&violated.plan).ok());
            violating.unwrap_or_else(|| plan.clone())
        };
        // The alarm is taken out meanwhile, since `examine` borrows all of `self`.
        let (alarm, plans) = (std::mem::take(&mut self.alarm), self.check.plans);
        let ran = self.examine(plan, origin, self.first.is_none(), &|result| {
            if let Some(Violated { property, message, .. }) = result.violated() {
                alarm.raise(plans, &plan_of(result), property, message);
            }
        });
        self.alarm = alarm;
        let FinishedRun { result, outcome, difference, calls } = ran.map_err(wrong)?;
        if let Some(difference) = difference {
            return Err(CheckError::NotDeterministic(difference));
        }
        if result.violated().is_some() {
            self.end_workers();
            return Err(self.broken(&plan_of(&result), &outcome, origin).map_err(wrong)?);
        }
        if let Some(SeedFailure::Undecided(why) | SeedFailure::Differs(why)) = &result.failure {
            let sentence = format!("{}: {why}", origin.label(plan));
            print_uncaptured(&format!("undecided: {sentence}"));
            self.undecided.push(sentence);
        } else {
            self.first.get_or_insert_with(|| (result.judged_plan(plan).clone(), AuditedRun { outcome, calls }));
        }
        Ok(result)
    }

    /// Performs all runs of a plan. `seen` is called as soon as there is a violation.
    fn examine(
        &mut self,
        plan: &Plan,
        origin: Origin<'_>,
        is_first: bool,
        seen: &dyn Fn(&SeedResult),
    ) -> Result<FinishedRun, PlanError> {
        let options = if is_first { self.options_all(plan) } else { self.options(plan) };
        let twice = self.check.twice || is_first;
        let accepted = &self.check.demands.accepted;
        let examination = Examination { twice, telling: Thoroughness::Brief, accepted, seen };
        let run = |runner: &dyn Runner| {
            if !matches!(origin, Origin::Seed) {
                self.tester.prepare_for(plan);
                let run = examination.run(runner, plan, &self.tester.watching(options))?;
                return Ok(FinishedRun { result: run.result.watched_by(&self.tester), ..run });
            }
            SeedRunner { runner, tester: &self.tester, examination, explains: &|_| true }.run(plan, &options)
        };
        Pulse::during_runs(plan.seed, self.check.runner, (PULSE_EVERY, &|it| print_uncaptured(&it.to_string())), run)
    }

    /// Examines, shrinks and saves a plan that violates a property, and builds the error that reports it.
    fn broken(&self, drawn: &Plan, failed: &Outcome, origin: Origin<'_>) -> Result<CheckError, PlanError> {
        let seen = failed.violation.as_deref().expect("it has failed");
        let (runner, engine) = (self.check.runner, self.options(drawn).engine);
        let shrinks = matches!(origin, Origin::Seed) && !self.check.shrink_within.is_zero();
        let detailed = |plan: &Plan, telling| {
            let (run, logged) = logged(|| DetailedRun::of(runner, plan, engine, telling));
            run.map(|run| (run, logged))
        };
        // Further runs for a story are made only of a small plan.
        let telling = if matches!(origin, Origin::Seed) { Thoroughness::OneRun } else { Thoroughness::Story };
        let (mut run, mut logged) = detailed(drawn, telling)?;
        // The first run may have trusted the bus, and so have gone on behind a violation of its promises.
        let is_ended_sooner = run.result.failed().is_some_and(|it| it != seen.property && is_of_bus(it));
        if let Some(difference) = Difference::between(failed, &run.outcome).filter(|_| !is_ended_sooner) {
            // Two runs that keep their records show more of the difference.
            let in_records = verify(runner, drawn, &self.options(drawn))?.difference;
            return Ok(CheckError::NotDeterministic(in_records.unwrap_or(difference)));
        }
        let (mut minimality, mut otherwise) = (None, None);
        if shrinks {
            let (shrunk, other) = self.shrink(&run, run.result.failed().unwrap_or(seen.property))?;
            (minimality, otherwise) = (Some(shrunk.minimality), other);
            (run, logged) = detailed(&shrunk.plan, Thoroughness::Story)?;
        }
        let DetailedRun { plan, outcome, detail, .. } = run;
        let violation = outcome.violation.as_deref().expect("this very plan was seen to break a promise");
        let (violated, lines) =
            Violated::with_story(self.check.runner.scenario(), &plan, &outcome, violation, (&outcome.records, &detail));
        let (found, shrunk) = ((seen.message.as_str(), drawn), (violated.message.as_str(), &plan));
        let is_minimal = minimality == Some(Minimality::Minimal);
        let acceptance = Acceptance::suggested(runner.scenario(), violation.property, found, shrunk)
            .map(|it| if is_minimal { it.after_needed_fault(runner, engine, drawn, &plan) } else { it });
        let Violated { property, sentence, step, at_us, message, told, timeline, .. } = violated;
        let steps = explain::steps(violation, &outcome.records);
        let save = |plan: &Plan, what: &str| save::plan(self.check.plans, plan, what);
        let otherwise = otherwise.map(|other| {
            let saved = save(&other.plan, &format!("{}-otherwise", violation.property));
            (other.violation.message, saved)
        });
        // If the user asked for one seed or one plan, show the whole story, as a replay does.
        let is_whole = self.environment.names_one() || matches!(origin, Origin::File(_)) || logged.backtrace.is_some();
        let mut failure = Failure {
            brief: if is_whole { Vec::new() } else { explain::brief_text(&lines) },
            property,
            sentence,
            message,
            seed: drawn.seed,
            step,
            at: Timestamp(at_us),
            told,
            diagnosis: Diagnosis::of_run(&outcome.records, &lines),
            story: report::story(&steps, &outcome.records, STORY_LINES_MAX),
            saved: match origin {
                Origin::Seed | Origin::Retimed(_) => save(&plan, violation.property),
                Origin::File(file) | Origin::Regression(file) => Ok(file.to_owned()),
            },
            // The picture needs the failure, so it is filled in below.
            picture: Err(String::new()),
            regression: match origin {
                Origin::Regression(file) | Origin::Retimed(file) => Some(file.to_owned()),
                Origin::Seed | Origin::File(_) => None,
            },
            engine,
            drawn: drawn.clone(),
            plan,
            minimality,
            otherwise,
            backtrace: logged.backtrace,
            fingerprint: outcome.fingerprint,
            test: test(),
            timeline,
            acceptance,
            also_violated: failed.reached.invariants.also_violated(drawn, &self.check.demands.accepted),
        };
        if failure.saved.is_ok() {
            self.alarm.clear();
        }
        save::beside(self.check.plans, &failure, History::of(&outcome.records).files(&violation.steps));
        save::beside(self.check.plans, &failure, crate::runs::host_logs::files(&outcome.records));
        let page = picture::draw(self.check.runner.scenario(), &failure, steps, outcome, &detail);
        failure.picture = save::picture(self.check.plans, &failure, &page);
        Ok(CheckError::Broken(Box::new(failure)))
    }

    /// Shrinks the plan of a run, as far as time allows.
    fn shrink(&self, run: &DetailedRun, property: &str) -> Result<(Shrunk, Option<Shrunk>), PlanError> {
        let Check { runner, jobs, plans, shrink_within, .. } = *self.check;
        let file = save::unfinished(plans, &run.plan, property);
        let budget = if shrink_within == Duration::MAX { budget_for(run.took) } else { shrink_within };
        let note =
            |note: String| print_uncaptured(&format!("{note}; the smallest plan so far is in {}", file.display()));
        let watch = Watch { note: &note, smaller: &|smaller| save::replace(&file, smaller) };
        let story = Plain::default();
        early::print_glimpse(&story, &run.result);
        let (story, options) = (story.text(), ShrinkOptions::within(budget, run.result.engine, jobs));
        let shrink = || shrink_run(runner, run, &options, None, watch);
        match early::unless_done(early::patience(&run.plan, run.took), &|| print_uncaptured(&story), shrink) {
            Ok(shrunk) => Ok(shrunk),
            Err(ShrinkError::Plan(error)) => Err(error),
            Err(ShrinkError::Passes) => unreachable!("this very plan was seen to break a promise"),
        }
    }
}
