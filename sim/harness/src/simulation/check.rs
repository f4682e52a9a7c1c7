//! Running a check: saved plans first, then the seeds; it ends at the first violation.

use std::{
    fs,
    io::{self, Write as _},
    path::{Path, PathBuf},
    time::Duration,
};

use dacapo_core::{Timestamp, finding::Diagnosis, text_file, trace::history::History};

use super::{
    alarm::Alarm,
    checked::Checked,
    demands::Demands,
    error::{CheckError, SetupError},
    failure::Failure,
    part, picture, save,
    seen::INSPECTIONS_FROM,
    which::{Environment, Which},
    workflows,
};
use crate::{
    acceptance::Acceptance,
    campaign::{
        detailed::{Depth, DetailedRun},
        examination::Examination,
        mix,
        policy::Policy,
        pulse::Pulse,
        result::{FinishedRun, SeedFailure, SeedResult},
        schedule::{Schedule, Workers},
        seed::SeedRuns,
        tally::Tally,
        verdict::{ALL_CUT_SHORT, Conclusion, Verdict},
    },
    cast::Cast,
    engine::{Engine, phases::BEYOND_LIMITS},
    explain,
    logs::logged,
    neighbours::Nearby,
    partition::share::Share,
    plan::{Plan, PlanError, rest::has_bus},
    profile::Profile,
    recorder::Keep,
    recording,
    report::{self, Layout, Plain, Printer as _, Telling, Violated, early},
    run::{Outcome, RunOptions, Runner},
    shrink::{ShrinkError, ShrinkOptions, Shrunk, Watch, budget_for, shrink_run},
    tested::{Tested, Tester, Warning},
    verify::{Audited, Compared, Difference, verify},
    workflows::CommonBaselines,
};

/// Records that are told with a failure.
const STORY_LINES_MAX: usize = 16;

/// Regressions of up to so many operations and faults are run with other timings, too.
const RETIMED_ITEMS_MAX: usize = 16;

/// A run says in this interval how far it is.
const PULSE_EVERY: Duration = Duration::from_secs(30);

/// What is run, and what must come of it.
pub struct Check<'a> {
    /// Carries the plans out.
    pub runner: &'a dyn Runner,
    /// What plans are drawn from.
    pub profile: &'a Profile,
    /// Changes a plan that was drawn.
    pub change: &'a dyn Fn(&mut Plan),
    /// The engine for a plan of this seed.
    pub engine_of: &'a dyn Fn(u64) -> Engine,
    /// What must hold, and what must happen.
    pub demands: &'a Demands,
    /// How long to shrink a failing plan, by the system's clock. Zero: not at all; [`Duration::MAX`]: as long as the
    /// time of a run suggests.
    pub shrink_within: Duration,
    /// Plans that are tried at once while shrinking; 0 counts as 1.
    pub jobs: usize,
    /// Run every plan twice and compare the traces; else the first one only.
    pub twice: bool,
    /// The folder of plans that are run first.
    pub regressions: Option<&'a Path>,
    /// Where the plans of failures are saved; none: in `dacapo` in cargo's target directory.
    pub plans: Option<&'a Path>,
}

impl Check<'_> {
    /// Runs the saved plans, then what is asked for, or what the environment wants instead. Of a single seed that the
    /// environment names, it shows what handlers log.
    pub fn run(&self, which: Which, environment: Environment) -> Result<Checked, CheckError> {
        let asked_for = which.clone();
        let (which, demands_situations) = environment.choose(which);
        let mut share = match (&which, environment.partition) {
            (Which::Seeds(seeds), Some(partition)) if seeds.len() > 1 => {
                Some(part::begin(self, partition, seeds, demands_situations)?)
            }
            _ => None,
        };
        let tester = Tester::of(self.runner.scenario());
        let alarm = match (&share, &which) {
            (Some(share), Which::Seeds(seeds)) => Alarm::of_partition(share.second_journal()?, seeds.clone()),
            _ => Alarm::default(),
        };
        let (first, latest, seeds, undecided, baselines) = Default::default();
        let mut runs = Runs {
            check: self,
            environment,
            tester,
            alarm,
            first,
            latest,
            seeds,
            undecided,
            baselines,
            regressions: 0,
        };
        let mut tally = Tally::default();
        let folder = self.regressions.filter(|_| which == asked_for || !environment.names_one());
        if let Some(skipped) = self.regressions.filter(|_| folder.is_none()) {
            tell(&format!("note: DACAPO_SEED runs one seed, without the regressions in {}", skipped.display()));
        }
        let ran = folder.map_or(Ok(()), |folder| runs.regressions(folder, &mut tally));
        let regressions = tally.chained.0;
        let ran = ran.and_then(|()| match which {
            Which::Plan(file) => runs.saved(&read(&file)?, Origin::File(&file), &mut tally),
            Which::Seeds(seeds) if seeds.is_empty() => Err(SetupError::NoSeeds.into()),
            Which::Seeds(seeds) if demands_situations && share.is_none() => {
                runs.seeds(seeds.clone(), None, &mut tally)?;
                runs.make_up_for_light_seeds(&seeds, &mut tally)
            }
            Which::Seeds(seeds) => runs.seeds(seeds, share.as_mut(), &mut tally),
        });
        let checked = Checked::of(&tally, runs.seeds, runs.regressions);
        let missed = self.demands.missed(&checked);
        if let Some(share) = share {
            // What was never tested is judged after merging.
            let failure = ran.as_ref().err().map(|error| (share.place, error.to_string()));
            let written = share.end(&part::End {
                regressions,
                tested: tally.tested,
                missed,
                failure,
                strict: self.demands.is_strict,
                compares: self.demands.baseline_endings,
                cut_short: tally.cut_short,
                undecided: runs.undecided,
            });
            return ran.and(written.map_err(CheckError::from)).map(|()| checked);
        }
        ran?;
        if let Some(claims) = self.runner.claims() {
            tally.tested.routes.settle(&claims, tally.trials.keys().copied());
        }
        summarise(self, &tally.tested);
        warn_of_programs(&tally.tested);
        workflows::conclude(self, &tally);
        for sentence in tally.cut_short.sentences() {
            tell(&format!("accepted in {}: {sentence}", test().as_deref().unwrap_or("this check")));
        }
        if tally.seeds > 0 && tally.cut_short.seeds() == tally.seeds {
            runs.undecided.push(ALL_CUT_SHORT.to_owned());
        }
        if !runs.undecided.is_empty() {
            return Err(CheckError::Inconclusive { missed: runs.undecided, seeds: tally.seeds.max(1) as usize });
        }
        if demands_situations {
            let verdict = Verdict::of_check(&tally, Some(missed), self.demands.is_strict);
            warn(&verdict, checked.seeds.len());
            if verdict.conclusion == Conclusion::Inconclusive {
                return Err(CheckError::Inconclusive { missed: reasons(&verdict), seeds: checked.seeds.len() });
            }
        }
        Ok(checked)
    }

    /// The plan of a seed, with the test's own changes.
    pub(super) fn draw(&self, seed: u64) -> Result<Plan, SetupError> {
        let (policy, scenario) = (self.policy(), self.runner.scenario());
        Ok(policy.mark_drawn(self.draw_from(seed, &policy.profile(self.profile, scenario))?, scenario))
    }

    fn policy(&self) -> Policy {
        Policy::new(self.demands.is_strict, &self.profile.name, self.runner.scenario())
    }

    fn draw_from(&self, seed: u64, profile: &Profile) -> Result<Plan, SetupError> {
        let draw = |profile: &Profile| Ok::<_, SetupError>(self.runner.draw_plan(seed, profile));
        let mut plan = self.demands.mix.draw(self.runner.scenario(), seed, profile, draw)?;
        (self.change)(&mut plan);
        if plan.operation_count() == 0 {
            return Err(SetupError::NoOperations(seed));
        }
        if plan.operations.iter().any(|operation| operation.id >= INSPECTIONS_FROM) {
            return Err(SetupError::TooManyOperations { seed, operations: plan.operations.len() });
        }
        let cast = Cast::of(self.runner.scenario(), self.profile.customers);
        for operation in &plan.operations {
            let asks_bus = self.runner.scenario().has_programs_on_bus()
                && operation.service.as_str() == crate::cast::bus().as_str();
            if !asks_bus && !cast.services.iter().any(|(service, _)| *service == operation.service) {
                let known: Vec<&str> = cast.services.iter().map(|(service, _)| service.as_str()).collect();
                return Err(SetupError::NoSuchService {
                    operation: operation.id,
                    service: operation.service.to_string(),
                    known: known.join(", "),
                });
            }
            if operation.customer >= cast.customers {
                return Err(SetupError::NoSuchCustomer {
                    operation: operation.id,
                    customer: operation.customer,
                    customers: cast.customers,
                });
            }
        }
        Ok(plan)
    }
}

/// Why a check is inconclusive, in sentences.
pub(super) fn reasons(verdict: &Verdict) -> Vec<String> {
    let mut reasons = verdict.untested.clone();
    if let Some(last) = reasons.iter_mut().rfind(|it| verdict.unreached.contains(it) && !report::has_remedy(it)) {
        last.push_str(" (if that is meant, name it in `.untested([…])`)");
    }
    reasons
}

fn warn(verdict: &Verdict, seeds: usize) {
    if !verdict.doubts().is_empty() {
        let plain = Plain::default();
        report::warn_of_suspicious(&plain, test().as_deref().unwrap_or("this check"), verdict.doubts(), "");
        tell(&plain.text());
    }
    if verdict.warnings().is_empty() {
        return;
    }
    let plain = Plain::default();
    let runs = format!("{seeds} seeds{}", test().map(|test| format!(" of {test}")).unwrap_or_default());
    report::warn(&plain, &runs, verdict.warnings(), ".untested([…])", "`.strict()`, the test");
    tell(&plain.text());
}

fn warn_of_programs(tested: &Tested) {
    let advised = |Warning { text, needs, .. }| match needs.advice_in_rust() {
        Some(advice) => format!("{text}\n{advice}"),
        None => text,
    };
    let (parked, suspicious) =
        (tested.parked(), tested.probable_mistakes().into_iter().map(advised).collect::<Vec<_>>());
    if !parked.is_empty() || !suspicious.is_empty() || !tested.routes.is_empty() {
        let (plain, runs) = (Plain::default(), test().unwrap_or_else(|| "this check".to_owned()));
        tested.routes.print(&plain);
        report::warn_of_parked(&plain, &runs, &parked);
        report::warn_of_suspicious(&plain, &runs, &suspicious, "");
        tell(&plain.text());
    }
}

/// Cargo captures what `eprintln!` writes, and drops it if the test passes. It does not capture this.
pub(super) fn tell(text: &str) {
    let _ = io::stderr().write_all(format!("{text}\n").as_bytes());
}

/// Prints what the runs were like. Cargo shows it if the test fails, or with `--nocapture`.
#[expect(clippy::print_stderr, reason = "it is the summary of a test")]
fn summarise(check: &Check<'_>, tested: &Tested) {
    /// A test has no `--stats`, so its lines are long enough for a few names of each kind.
    const UNJUDGED_CHARS_MAX: usize = 400;
    let (plain, invariants) = (Plain::default(), check.demands.invariants());
    let (mut lines, unwatched) = (tested.invariants.table(), tested.invariants.unwatched());
    lines.extend((!invariants.is_empty()).then(|| invariants.join(", ")));
    for (place, line) in lines.iter().enumerate() {
        plain.print(Layout::Status(if place == 0 { "invariants" } else { "" }), line);
    }
    let idle = tested.invariants.idle_rules();
    if !idle.is_empty() {
        plain.print(Layout::Status("never ran"), &report::within(UNJUDGED_CHARS_MAX, &idle));
    }
    // Nobody knows what a closure of `promise` looks at.
    let (types, hint) =
        if invariants.is_empty() { (&unwatched[..], "") } else { (&[][..], " (promises were not asked)") };
    let unjudged = tested.invariants.unjudged(&tested.untried_routes(), types, UNJUDGED_CHARS_MAX, hint);
    for (place, line) in unjudged.iter().enumerate() {
        plain.print(Layout::Status(if place == 0 { "unjudged" } else { "" }), line);
    }
    tested.print_answers(&plain);
    tested.print_incidents(&plain);
    if let Some(sentence) = tested.workflows.sentence() {
        plain.print(Layout::Status("workflows"), &sentence);
    }
    if lines.is_empty() && has_bus(check.runner.scenario()) && tested.routes.is_empty() {
        plain.print(Layout::Sentence, "you have declared no invariant; add one with `.declare(…)`");
    }
    eprintln!("{}", plain.text());
}

/// The name of the test, which is that of its thread.
pub(super) fn test() -> Option<String> {
    std::thread::current().name().filter(|name| *name != "main").map(str::to_owned)
}

fn read(file: &Path) -> Result<Plan, SetupError> {
    let text = fs::read(file).and_then(|bytes| Ok(text_file::decode(&bytes)?));
    let text = text.map_err(|error| SetupError::File { path: file.to_owned(), error })?;
    Plan::from_json(&text).map_err(|error| SetupError::Plan { whose: file.display().to_string(), error })
}

/// Where a plan comes from.
#[derive(Debug, Clone, Copy)]
enum Origin<'a> {
    /// It was drawn.
    Seed,
    /// The test names its file.
    File(&'a Path),
    /// It lies in the folder of the regressions.
    Regression(&'a Path),
    /// It is such a regression with another timing.
    Retimed(&'a Path),
}

impl Origin<'_> {
    fn whose(self, plan: &Plan) -> String {
        match self {
            Self::Seed => format!("the plan of seed {}", plan.seed),
            Self::File(file) | Self::Regression(file) | Self::Retimed(file) => file.display().to_string(),
        }
    }
}

/// The runs of a check. They are made on the test's thread, which has its name and captures its output. A failure is
/// examined at once, and ends the campaign as an error.
struct Runs<'a> {
    check: &'a Check<'a>,
    environment: Environment,
    tester: Tester,
    alarm: Alarm,
    baselines: CommonBaselines,
    /// The runs that decide nothing, in sentences.
    undecided: Vec<String>,
    /// The first plan, and its run with all records.
    first: Option<(Plan, Audited)>,
    /// The result that the campaign has not taken yet.
    latest: Option<SeedResult>,
    /// The seeds that have passed.
    seeds: Vec<u64>,
    /// How many saved plans have passed.
    regressions: usize,
}

impl Workers<CheckError> for Runs<'_> {
    fn jobs(&self) -> usize {
        1
    }

    fn start(&mut self, seed: u64) -> Result<(), CheckError> {
        let plan = self.check.draw(seed)?;
        if self.environment.names_one() {
            self.show(&plan, self.environment.wants_trace());
        }
        self.latest = Some(SeedResult { seed, ..self.one(&plan, Origin::Seed)? });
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
}

impl Runs<'_> {
    fn seeds(&mut self, seeds: Vec<u64>, share: Option<&mut Share>, tally: &mut Tally) -> Result<(), CheckError> {
        let (seeds, engine_of) = (&mut seeds.into_iter(), self.check.engine_of);
        Schedule { seeds, engine_of, keep_going: false, until_covered: None, share }.run(self, tally)?;
        self.first_again(tally)
    }

    fn make_up_for_light_seeds(&mut self, seeds: &[u64], tally: &mut Tally) -> Result<(), CheckError> {
        let Check { demands, runner, engine_of, .. } = *self.check;
        if !demands.mix.applies_to(runner.scenario()) {
            return Ok(());
        }
        for round in mix::making_up_for(seeds) {
            let missed = demands.missed(&Checked::of(tally, self.seeds.clone(), self.regressions));
            if Verdict::of_check(tally, Some(missed), demands.is_strict).untested.is_empty() {
                break;
            }
            let seeds = &mut round.into_iter();
            Schedule { seeds, engine_of, keep_going: false, until_covered: None, share: None }.run(self, tally)?;
        }
        Ok(())
    }

    /// Runs the first plan once more when all are done: a clock in whole seconds, a file that was written or a variable
    /// of the process may show only later.
    fn first_again(&self, tally: &mut Tally) -> Result<(), CheckError> {
        let Some((plan, first)) = self.first.as_ref().filter(|_| self.seeds.len() > 1) else { return Ok(()) };
        let wrong = |error| SetupError::Plan { whose: Origin::Seed.whose(plan), error };
        let runner = self.check.runner;
        let again = Audited::run(runner, plan, &self.keeping(plan)).map_err(wrong)?;
        let traces = Difference::between(&first.outcome, &again.outcome);
        if traces.is_none() && tally.tested.calls_differ.is_some() {
            return Ok(());
        }
        let calls = first.differing_calls(&again, runner, plan, &self.options(plan)).map_err(wrong)?;
        match Compared::of(plan, traces, calls) {
            Compared::Equal => {}
            Compared::Calls(warning) => tally.tested.calls_differ = Some(warning),
            Compared::Traces(difference) => return Err(CheckError::NotDeterministic(difference)),
        }
        Ok(())
    }

    /// Prints what is logged in a run of a plan. What is wrong with the plan is told when it is judged.
    #[expect(clippy::print_stderr, reason = "whoever asks for one seed wants to see it")]
    fn show(&self, plan: &Plan, with_trace: bool) {
        if let (Ok((outcome, detail)), logged) =
            logged(|| recording::observed(self.check.runner, plan, self.options(plan).engine))
        {
            for (line, record) in logged.among(&outcome.records, with_trace) {
                eprintln!("{line}");
                if with_trace && record.is_some() {
                    detail.lines_after(line.step).for_each(|(line, _)| eprintln!("{line}"));
                }
            }
        }
    }

    fn keeping(&self, plan: &Plan) -> RunOptions {
        RunOptions { keep: Keep::All, ..self.options(plan) }
    }

    fn options(&self, plan: &Plan) -> RunOptions {
        RunOptions { engine: (self.check.engine_of)(plan.seed).for_plan(plan), ..RunOptions::default() }
    }

    fn regressions(&mut self, folder: &Path, tally: &mut Tally) -> Result<(), CheckError> {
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
            if plan.operations.len() + plan.faults.len() <= RETIMED_ITEMS_MAX {
                self.retimed(&plan, Origin::Retimed(&file))?;
            }
            self.regressions += 1;
        }
        Ok(())
    }

    /// Runs a saved plan. It has a purpose, which it misses if an accepted finding cuts it short.
    fn saved(&mut self, plan: &Plan, origin: Origin<'_>, tally: &mut Tally) -> Result<(), CheckError> {
        let mut result = self.one(plan, origin)?;
        // Its own marks decide, however strict the check is.
        result.tested.changed_keys.excuse();
        if let Some(Acceptance { reason, .. }) = &result.accepted {
            let whose = origin.whose(plan);
            self.undecided
                .push(format!("an accepted finding cut {whose} short ({reason}); remove the plan or the acceptance"));
        }
        tally.add_run(&result);
        Ok(())
    }

    /// A plan may pass only because a change of the code has moved its timing.
    fn retimed(&mut self, plan: &Plan, origin: Origin<'_>) -> Result<(), CheckError> {
        let nearby = Nearby::of(self.check.runner, plan, &|other| self.options(other).engine, None);
        let Nearby::Fails { plan: other, outcome, message } = nearby else { return Ok(()) };
        let property = outcome.violation.as_deref().expect("it has failed").property;
        // Only a run that is examined has the finding of a trial, which an acceptance is matched with.
        let may_fit =
            |it: &Acceptance| (other.has_trial() && it.property == property) || it.fits(&other, property, &message);
        if property == BEYOND_LIMITS || self.check.demands.accepted.iter().any(may_fit) {
            return self.one(&other, origin).map(drop);
        }
        self.alarm.raise(self.check.plans, &other, property, &message);
        let wrong = |error| SetupError::Plan { whose: origin.whose(plan), error };
        Err(self.broken(&other, &outcome, origin).map_err(wrong)?)
    }

    /// Runs one plan, which must violate nothing but what is accepted.
    fn one(&mut self, plan: &Plan, origin: Origin<'_>) -> Result<SeedResult, CheckError> {
        let wrong = |error| SetupError::Plan { whose: origin.whose(plan), error };
        let is_first = self.first.is_none();
        let options = if is_first { self.keeping(plan) } else { self.options(plan) };
        let plan_of = |result: &SeedResult| {
            let violating = result.violated().and_then(|violated| Plan::from_json(&violated.plan).ok());
            violating.unwrap_or_else(|| plan.clone())
        };
        let examination = Examination {
            twice: self.check.twice || is_first,
            telling: Telling::Brief,
            accepted: &self.check.demands.accepted,
            seen: &|result| {
                if let Some(Violated { property, message, .. }) = result.violated() {
                    self.alarm.raise(self.check.plans, &plan_of(result), property, message);
                }
            },
        };
        let run = |runner: &dyn Runner| {
            if !matches!(origin, Origin::Seed) {
                self.tester.prepare_for(plan);
                let run = examination.run(runner, plan, &self.tester.watching(options))?;
                return Ok(FinishedRun { result: run.result.watched_by(&self.tester), ..run });
            }
            let runs = SeedRuns {
                runner,
                policy: &self.check.policy(),
                profile: self.check.profile,
                draw: &|seed, from| self.check.draw_from(seed, from).map_err(|it| PlanError::Malformed(it.to_string())),
                tester: &self.tester,
                examination,
                explains: &|_| true,
                repeat_strictly: Some(&|| format!("DACAPO_SEED={}, with `.strict()` in the test", plan.seed)),
            };
            runs.run(plan, &options, &mut self.baselines)
        };
        let ran = Pulse::during_runs(plan.seed, self.check.runner, (PULSE_EVERY, &|it| tell(&it.to_string())), run);
        let FinishedRun { result, outcome, difference, calls } = ran.map_err(wrong)?;
        if let Some(difference) = difference {
            return Err(CheckError::NotDeterministic(difference));
        }
        if result.violated().is_some() {
            return Err(self.broken(&plan_of(&result), &outcome, origin).map_err(wrong)?);
        }
        if let Some(SeedFailure::Undecided(why) | SeedFailure::Differs(why)) = &result.failure {
            let sentence = format!("{}: {why}", origin.whose(plan));
            tell(&format!("undecided: {sentence}"));
            self.undecided.push(sentence);
        } else {
            self.first.get_or_insert_with(|| (result.judged_plan(plan).clone(), Audited { outcome, calls }));
        }
        Ok(result)
    }

    /// What there is to tell of a plan that breaks a promise.
    fn broken(&self, drawn: &Plan, failed: &Outcome, origin: Origin<'_>) -> Result<CheckError, PlanError> {
        let seen = failed.violation.as_deref().expect("it has failed");
        let (runner, engine) = (self.check.runner, self.options(drawn).engine);
        let shrinks = matches!(origin, Origin::Seed) && !self.check.shrink_within.is_zero();
        let detailed = |plan: &Plan, depth| {
            let (run, logged) = logged(|| DetailedRun::of(runner, plan, engine, depth));
            run.map(|run| (run, logged))
        };
        let (mut run, mut logged) = detailed(drawn, if shrinks { Depth::OneRun } else { Depth::Needs })?;
        if let Some(difference) = Difference::between(failed, &run.outcome) {
            // Two runs that have their records show more of it.
            let in_records = verify(runner, drawn, &self.options(drawn))?.difference;
            return Ok(CheckError::NotDeterministic(in_records.unwrap_or(difference)));
        }
        let (mut minimality, mut otherwise) = (None, None);
        if shrinks {
            let (shrunk, other) = self.smaller(&run, seen.property)?;
            (minimality, otherwise) = (Some(shrunk.minimality), other);
            (run, logged) = detailed(&shrunk.plan, Depth::Needs)?;
        }
        let DetailedRun { plan, outcome, detail, .. } = run;
        let violation = outcome.violation.as_deref().expect("this very plan was seen to break a promise");
        let (violated, lines) =
            Violated::with_story(self.check.runner.scenario(), &plan, &outcome, violation, (&outcome.records, &detail));
        let acceptance = Acceptance::suggested(&violated, &plan, minimality.is_some());
        let Violated { property, sentence, step, at_us, message, told, timeline, .. } = violated;
        let steps = explain::steps(violation, &outcome.records);
        let save = |plan: &Plan, what: &str| save::plan(self.check.plans, plan, what);
        let otherwise = otherwise.map(|other| {
            let saved = save(&other.plan, &format!("{}-otherwise", violation.property));
            (other.violation.message, saved)
        });
        let mut failure = Failure {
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
        save::beside(self.check.plans, &failure, crate::host_logs::files(&outcome.records));
        let page = picture::draw(self.check.runner.scenario(), &failure, steps, outcome, &detail);
        failure.picture = save::picture(self.check.plans, &failure, &page);
        Ok(CheckError::Broken(Box::new(failure)))
    }

    /// The smallest plan that breaks the same promise, as far as there is time.
    fn smaller(&self, run: &DetailedRun, property: &str) -> Result<(Shrunk, Option<Shrunk>), PlanError> {
        let Check { runner, jobs, plans, shrink_within, .. } = *self.check;
        let file = save::unfinished(plans, &run.plan, property);
        let budget = if shrink_within == Duration::MAX { budget_for(run.took) } else { shrink_within };
        let note = |note: String| tell(&format!("{note}; the smallest plan so far is in {}", file.display()));
        let watch = Watch { note: &note, smaller: &|smaller| save::so_far(&file, smaller) };
        let story = Plain::default();
        early::print(&story, &run.result, &run.plan, early::WHILE_SHRINKING);
        let (story, options) = (story.text(), ShrinkOptions::within(budget, run.result.engine, jobs));
        let shrink = || shrink_run(runner, run, &options, None, watch);
        match early::unless_done(early::patience(&run.plan, run.took), &|| tell(&story), shrink) {
            Ok(shrunk) => Ok(shrunk),
            Err(ShrinkError::Plan(error)) => Err(error),
            Err(ShrinkError::Passes) => unreachable!("this very plan was seen to break a promise"),
        }
    }
}
