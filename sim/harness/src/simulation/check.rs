//! Runs a check: saved plans first, then the seeds. It ends at the first violation.

use std::{
    io::{self, Write as _},
    path::Path,
    time::Duration,
};

use super::{
    alarm::Alarm,
    checked::Checked,
    demands::Demands,
    error::{CheckError, SetupError},
    part,
    runs::Runs,
    which::{Environment, Which},
    workers, workflows,
};
use crate::{
    campaign::{
        tally::Tally,
        verdict::{ALL_CUT_SHORT, Conclusion, Verdict},
    },
    cast::Cast,
    engine::Engine,
    judging::{policy::Enforcement, properties::enforcement_of},
    plan::{Plan, requests::INSPECTIONS_FROM, rest::has_bus},
    profile::Profile,
    report::{self, Layout, Plain, Printer as _},
    run::Runner,
    tested::{Tested, Warning},
};

/// What to run, and what to demand of the runs.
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
    /// Whether to run every plan twice and compare the traces. Otherwise only the first plan is run twice.
    pub twice: bool,
    /// The folder of plans that are run first.
    pub regressions: Option<&'a Path>,
    /// Where the plans of failures are saved; none: in `dacapo` in cargo's target directory.
    pub plans: Option<&'a Path>,
}

impl Check<'_> {
    /// Runs the saved plans, then `which`, unless the environment overrides that. If the environment names a single seed,
    /// the logs of its handlers are shown.
    pub fn run(&self, which: Which, environment: Environment) -> Result<Checked, CheckError> {
        let mut runs = Runs::new(self, environment);
        let may_have_workers = workers::is_first_check() && self.demands.is_parallel;
        if may_have_workers {
            runs.serve_if_worker();
        }
        let asked_for = which.clone();
        // `demands_situations` says whether the check is also judged by what never happened in it.
        let (which, demands_situations) = environment.choose(which);
        // In a partition of a check on many machines, this has the journal.
        let mut share = match (&which, environment.partition) {
            (Which::Seeds(seeds), Some(partition)) if seeds.len() > 1 => {
                Some(part::begin(self, partition, seeds, demands_situations)?)
            }
            _ => None,
        };
        if let Which::Seeds(seeds) = &which {
            if let Some(share) = &share {
                runs.alarm = Alarm::of_partition(share.second_journal()?, seeds.clone());
            }
            if may_have_workers {
                runs.start_workers(seeds);
            }
        }
        let mut tally = Tally::default();
        let is_seed_of_environment = which != asked_for && environment.names_one();
        let folder = self.regressions.filter(|_| !is_seed_of_environment);
        if let Some(skipped) = self.regressions.filter(|_| folder.is_none()) {
            print_uncaptured(&format!(
                "note: DACAPO_SEED runs one seed, without the regressions in {}",
                skipped.display()
            ));
        }
        let ran = folder.map_or(Ok(()), |folder| runs.regressions(folder, &mut tally));
        // The chained fingerprint of the regressions alone.
        let regressions = tally.chained.0;
        let ran = ran.and_then(|()| match which {
            Which::Plan(file) => runs.file(&file, &mut tally),
            Which::Seeds(seeds) if seeds.is_empty() => Err(SetupError::NoSeeds.into()),
            Which::Seeds(seeds) if demands_situations && share.is_none() => {
                runs.seeds(seeds.clone(), None, &mut tally)?;
                runs.make_up_for_light_seeds(&seeds, &mut tally)
            }
            Which::Seeds(seeds) => runs.seeds(seeds, share.as_mut(), &mut tally),
        });
        runs.end_workers();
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
        workflows::save_variants(self, &tally);
        for sentence in tally.cut_short.sentences() {
            print_uncaptured(&format!("accepted in {}: {sentence}", test().as_deref().unwrap_or("this check")));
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
        let draw = |profile: &Profile| Ok::<_, SetupError>(self.runner.draw_plan(seed, profile));
        let mut plan = self.demands.mix.draw(self.runner.scenario(), seed, self.profile, draw)?;
        if self.demands.awaits_marks() {
            plan = plan.doubting_bus();
        }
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
        print_uncaptured(&plain.text());
    }
    if verdict.warnings().is_empty() {
        return;
    }
    let plain = Plain::default();
    let runs = format!("{seeds} seeds{}", test().map(|test| format!(" of {test}")).unwrap_or_default());
    report::warn(&plain, &runs, verdict.warnings(), ".untested([…])", "`.strict()`, the test");
    print_uncaptured(&plain.text());
}

fn warn_of_programs(tested: &Tested) {
    let advised = |Warning { text, property, .. }| match enforcement_of(&property) {
        Enforcement::WithCheck => {
            format!("{text}\nTo fail there and get a report, demand the property with `.always(Warning::…)`.")
        }
        _ => text,
    };
    let parked = tested.parked();
    let suspicious: Vec<_> = tested.probable_mistakes().into_iter().map(advised).collect();
    if !parked.is_empty() || !suspicious.is_empty() || !tested.routes.is_empty() {
        let (plain, runs) = (Plain::default(), test().unwrap_or_else(|| "this check".to_owned()));
        tested.routes.print(&plain);
        report::warn_of_parked(&plain, &runs, &parked);
        report::warn_of_suspicious(&plain, &runs, &suspicious, "");
        print_uncaptured(&plain.text());
    }
}

/// Prints directly to stderr. Cargo captures what `eprintln!` writes, and drops it if the test passes.
pub(super) fn print_uncaptured(text: &str) {
    let _ = io::stderr().write_all(format!("{text}\n").as_bytes());
}

/// Prints a summary of the runs. Cargo shows it if the test fails, or with `--nocapture`.
#[expect(clippy::print_stderr, reason = "it is the summary of a test")]
fn summarise(check: &Check<'_>, tested: &Tested) {
    /// A test has no `--stats`, so its lines are long enough for a few names of each kind.
    const UNJUDGED_CHARS_MAX: usize = 400;
    let (plain, invariants) = (Plain::default(), check.demands.invariants());
    let (mut lines, unwatched) = (tested.invariants.table(), tested.invariants.unwatched());
    lines.extend((!invariants.is_empty()).then(|| invariants.join(", ")));
    for (index, line) in lines.iter().enumerate() {
        plain.print(Layout::Status(if index == 0 { "invariants" } else { "" }), line);
    }
    let idle = tested.invariants.idle_rules();
    if !idle.is_empty() {
        plain.print(Layout::Status("never ran"), &report::within(UNJUDGED_CHARS_MAX, &idle));
    }
    // It is unknown which types a closure of `promise` examines.
    let (types, hint) =
        if invariants.is_empty() { (&unwatched[..], "") } else { (&[][..], " (promises were not asked)") };
    let unjudged = tested.invariants.unjudged(&tested.untried_routes(), types, UNJUDGED_CHARS_MAX, hint);
    for (index, line) in unjudged.iter().enumerate() {
        plain.print(Layout::Status(if index == 0 { "unjudged" } else { "" }), line);
    }
    tested.print_answers(&plain);
    tested.print_incidents(&plain);
    if lines.is_empty() && has_bus(check.runner.scenario()) && tested.routes.is_empty() {
        plain.print(Layout::Sentence, "you have declared no invariant; add one with `.declare(…)`");
    }
    eprintln!("{}", plain.text());
}

/// The name of the test, which is that of its thread.
pub(super) fn test() -> Option<String> {
    std::thread::current().name().filter(|name| *name != "main").map(str::to_owned)
}
