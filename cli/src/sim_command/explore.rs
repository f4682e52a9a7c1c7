//! `dacapo sim`: a campaign of many seeds.
//!
//! Seeds are started in order. After a failure no later seed is started, and the earlier ones are completed. The
//! results end with the first failing seed, so the same command prints the same result whatever the number of workers.

use std::{collections::BTreeMap, fs, thread};

use dacapo_core::planted::Bug;
use dacapo_harness::{
    marks::{Mark, one_in},
    partition::{Journal, Partition},
};
use dacapo_sim::{
    Engine, Engines,
    engines::{FULL_STACK_EVERY, TURMOIL_EVERY},
    lua,
};
use serde::Serialize;

use super::{
    CampaignConfig, Telling,
    campaign_end::{CampaignEnd, Coverage},
    partition,
    pool::Pool,
    report::report,
    result::{Failure, SeedResult},
    summary::CampaignInfo,
    tally::Tally,
};
use crate::{
    arguments::SimArguments,
    bugs::save::{FailureSaver, Shrinking},
    exit::{Exit, Usage},
    interrupt::Interrupt,
    provenance::Provenance,
    scenarios,
    seed::Seed,
    stopwatch::Stopwatch,
    terminal::{Progress, ProgressState, Terminal, bad, count, strong},
    work_directory::WorkDirectory,
};

/// Enough to reach all but the rare coverage marks of the profile `swarm`, in less than a minute.
const SEEDS: u64 = 100;
/// The most seeds with `--until-covered`.
const SEEDS_UNTIL_COVERED: u64 = 10_000;
/// The first seed unless `--seed` names one.
const FIRST_SEED: Seed = Seed(1);

/// What `.dacapo/seeds.jsonl` says of a run before it starts.
#[derive(Serialize)]
pub(super) struct Begun<'a> {
    /// The seed.
    pub(super) seed: Seed,
    /// Of which scenario.
    pub(super) scenario: &'a str,
    /// With which profile.
    pub(super) profile: &'a str,
    /// With which planted bug.
    pub(super) bug: Option<&'a str>,
    /// On which code.
    pub(super) commit: &'a str,
}

/// The result of a seed, for `--json`.
#[derive(Serialize)]
pub(super) struct SeedLine<'a> {
    seed: Seed,
    engine: Engine,
    passed: bool,
    property: Option<&'a str>,
    step: Option<u64>,
    fingerprint: String,
    simulated_s: f64,
    events: u64,
    records: u64,
}

impl<'a> SeedLine<'a> {
    pub(super) fn of(result: &'a SeedResult) -> Self {
        let step = match &result.failure {
            Some(Failure::Violated(violated)) => Some(violated.step),
            _ => None,
        };
        Self {
            seed: result.seed,
            engine: result.engine,
            passed: result.failure.is_none(),
            property: result.failed(),
            step,
            fingerprint: format!("{:016x}", result.fingerprint),
            simulated_s: result.simulated_us as f64 / 1e6,
            events: result.events,
            records: result.records,
        }
    }
}

/// A running campaign.
struct Campaign<'a> {
    terminal: &'a Terminal,
    arguments: &'a SimArguments,
    /// The seeds in order; none when time is the limit.
    seeds: Option<u64>,
    first: Seed,
    /// By the seed's place in the order.
    results: BTreeMap<u64, SeedResult>,
    /// The place of the first seed that failed.
    first_failure: Option<u64>,
    coverage: Coverage,
    /// The place up to which it is covered.
    covered: Option<u64>,
    running: Tally,
    /// Of a partition.
    journal: Option<Journal>,
    /// How many of the seeds are run here.
    share: Option<u64>,
}

/// Runs a campaign.
pub(crate) fn run(terminal: &Terminal, arguments: &SimArguments) -> anyhow::Result<Exit> {
    let config = CampaignConfig {
        // With many failures, finding out the needed faults of each would take too long.
        telling: if arguments.keep_going { Telling::Story } else { Telling::Attributed },
        engines: if arguments.programs.program.is_empty() { arguments.engine.engines() } else { Engines::Event },
        ..CampaignConfig::new(
            &arguments.recorded.applied_to(terminal, scenario_of(arguments)?)?,
            &arguments.shape.name(&arguments.profile),
            arguments.bug.as_deref(),
            arguments.verify,
        )?
    }
    .fitted()?;
    let provenance = Provenance::here();
    let reports = partition::report_directory(arguments);
    // Otherwise a long campaign might end without its report.
    if let Some(report) = &reports {
        fs::create_dir_all(report)
            .map_err(|error| Usage::error(format!("cannot write the report to {}: {error}", report.display())))?;
    }
    let mut directory = WorkDirectory::open()?;
    let interrupt = Interrupt::listen()?;
    let watch = Stopwatch::start();
    let seeds = match (arguments.seeds, arguments.time) {
        (Some(seeds), _) => Some(seeds),
        (None, Some(_)) => None,
        (None, None) if arguments.until_covered.is_some() => Some(SEEDS_UNTIL_COVERED),
        // `--seed 42` alone means that seed only.
        (None, None) => Some(if arguments.seed.is_some() { 1 } else { SEEDS }),
    };
    let mut expected = config.expected_marks()?;
    if arguments.until_covered.is_some() {
        // It does not wait for what takes more seeds than it has.
        expected.retain(|mark| one_in(mark.name, &config.profile).is_none_or(|runs| runs < SEEDS_UNTIL_COVERED));
    }
    let first = arguments.seed.unwrap_or(FIRST_SEED);
    let mut campaign = Campaign {
        terminal,
        arguments,
        seeds,
        first,
        results: BTreeMap::new(),
        first_failure: None,
        coverage: Coverage::default(),
        covered: None,
        running: Tally::of(&config.profile),
        journal: partition::begin(arguments, &config, first, seeds, &provenance)?,
        share: seeds,
    };
    let is_part = campaign.journal.is_some();
    if is_part {
        campaign.share = seeds.map(|_| campaign.dealt(config.engines).count() as u64);
    }
    campaign.announce(&config);
    let ended = campaign.explore(&config, &expected, &mut directory, &provenance, &interrupt, &watch)?;

    let cut = campaign.cut();
    if let Some(journal) = campaign.journal.filter(|_| ended != CampaignEnd::Interrupted) {
        journal.end(&partition::End { wall_s: watch.elapsed().as_secs_f64(), clean: provenance.clean })?;
    }
    let mut tally = Tally { is_part, ..Tally::of(&config.profile) };
    for (place, result) in campaign.results {
        if cut.is_none_or(|cut| place <= cut) {
            terminal.object("seed", &SeedLine::of(&result));
            tally.add(result);
        }
    }
    let info = CampaignInfo {
        scenario: &config.scenario,
        profile: &config.profile,
        engines: config.engines,
        ended,
        bug: arguments.bug.as_deref(),
        expected: &expected,
        as_drawn: true,
        verbose: arguments.verbose,
        wall_s: watch.elapsed().as_secs_f64(),
        provenance: &provenance,
        exit: tally.exit(&expected, ended),
    };
    // Who interrupts a campaign wants its results now, and can shrink and blame later.
    let shrinking = Shrinking::of(arguments.no_shrink || ended == CampaignEnd::Interrupted, arguments.shrink_all);
    let mut saver = FailureSaver::new(&arguments.bugs, shrinking);
    report(terminal, Some(&mut saver), &tally, &info, reports.as_deref())?;
    Ok(info.exit)
}

/// The scenario's name; for `--services` and `--program`, it says where they are.
fn scenario_of(arguments: &SimArguments) -> anyhow::Result<String> {
    match (&arguments.services, &arguments.workload) {
        (Some(services), workload) => lua::name_of(services, &workload.clone().unwrap_or_default())
            .map_err(|error| Usage::error(error.to_string())),
        (None, Some(workload)) => Ok(arguments.programs.name(workload)),
        _ => Ok(arguments.scenario.clone()),
    }
}

impl Campaign<'_> {
    /// The seeds that are run here, in order.
    fn dealt(&self, engines: Engines) -> impl Iterator<Item = Seed> + use<> {
        let (first, partition) = (self.first, self.arguments.share.partition.unwrap_or(Partition::WHOLE));
        let all = (0..self.seeds.unwrap_or(u64::MAX)).map(move |place| first.plus(place).0);
        partition.deal(all, move |seed| engines.of(seed)).map(|(_, seed)| Seed(seed))
    }

    fn announce(&self, config: &CampaignConfig) {
        let what = match (self.seeds, self.arguments.time) {
            (Some(1), _) => format!("seed {}", self.first),
            (Some(seeds), _) if self.arguments.until_covered.is_some() => {
                format!("up to {seeds} seeds from {}, until everything is covered", self.first)
            }
            (Some(seeds), _) => {
                format!("{} from {}", count(seeds, "seed", "seeds"), self.first)
            }
            (None, Some(time)) => format!("seeds from {} for {} s", self.first, time.as_secs()),
            (None, None) => format!("seeds from {}", self.first),
        };
        let what = match self.arguments.share.partition.zip(partition::report_directory(self.arguments)) {
            Some((partition, report)) => format!("partition {partition} of {what}, reported in {}", report.display()),
            None => what,
        };
        let bug = config.bug.map(|bug| format!(", with the planted bug {} ({})", bug.name(), bug.story()));
        self.terminal.aside(format_args!(
            "{} {}, profile {}, {}: {what}{}{}",
            strong("sim"),
            config.scenario,
            config.profile,
            engines_words(&config.scenario, config.engines),
            if config.verify { ", each run twice" } else { "" },
            bug.unwrap_or_default(),
        ));
    }

    /// Runs seeds until the campaign ends; returns why.
    fn explore(
        &mut self,
        config: &CampaignConfig,
        expected: &[Mark],
        directory: &mut WorkDirectory,
        provenance: &Provenance,
        interrupt: &Interrupt,
        watch: &Stopwatch,
    ) -> anyhow::Result<CampaignEnd> {
        let cores = thread::available_parallelism().map_or(1, usize::from);
        let jobs = self.arguments.jobs.map_or(cores, |jobs| jobs as usize);
        let jobs = jobs.min(self.share.map_or(jobs, |seeds| seeds.max(1) as usize));
        let mut pool = Pool::start(config, jobs)?;
        let mut progress = Progress::new(self.share);
        let mut dealt = self.dealt(config.engines);
        let mut time_is_out = false;
        let interrupted = loop {
            if interrupt.asked() {
                break true;
            }
            time_is_out |= self.arguments.time.is_some_and(|time| watch.elapsed() >= time);
            let stop = time_is_out || self.cut().is_some();
            while let Some(index) = pool.idle()
                && !stop
                && let Some(seed) = dealt.next()
            {
                if let Some(journal) = &mut self.journal {
                    journal.begun(seed.0)?;
                }
                directory.record_start(&Begun {
                    seed,
                    scenario: &config.scenario,
                    profile: &config.profile,
                    bug: config.bug.map(Bug::name),
                    commit: &provenance.commit,
                })?;
                pool.give(index, seed)?;
            }
            let in_flight = pool.in_flight();
            if in_flight.is_empty() || self.none_matters(&in_flight) {
                break false;
            }
            if let Some(result) = pool.next()? {
                let place = self.place(result.seed);
                if let Some(journal) = &mut self.journal {
                    journal.done(place, result.seed.0, result.fingerprint, &result)?;
                }
                self.take(result, expected, &progress);
            }
            progress.show(self.terminal, &self.standing(expected));
        };
        progress.finish();
        let in_flight = pool.in_flight();
        if interrupted && !in_flight.is_empty() {
            let seeds: Vec<String> = in_flight.iter().map(ToString::to_string).collect();
            self.terminal.note(format_args!("interrupted while running seeds {}", seeds.join(", ")));
        }
        Ok(match self.cut() {
            _ if interrupted => CampaignEnd::Interrupted,
            Some(cut) if self.covered == Some(cut) => CampaignEnd::Covered,
            Some(_) => CampaignEnd::FirstFailure,
            None if time_is_out => CampaignEnd::TimeOver,
            None if self.arguments.until_covered.is_some() => CampaignEnd::CapReached,
            None => CampaignEnd::SeedsDone,
        })
    }

    /// The place after which results are ignored: the first failure, or where everything was covered.
    fn cut(&self) -> Option<u64> {
        let failed = self.first_failure.filter(|_| !self.arguments.keep_going);
        failed.into_iter().chain(self.covered).min()
    }

    fn place(&self, seed: Seed) -> u64 {
        seed.0.wrapping_sub(self.first.0)
    }

    /// Whether the results of all running seeds would be ignored.
    fn none_matters(&self, in_flight: &[Seed]) -> bool {
        self.cut().is_some_and(|cut| in_flight.iter().all(|seed| self.place(*seed) > cut))
    }

    fn take(&mut self, result: SeedResult, expected: &[Mark], progress: &Progress) {
        let place = self.place(result.seed);
        if let Some(property) = result.failed() {
            self.first_failure = Some(self.first_failure.map_or(place, |first| first.min(place)));
            progress.aside(|| {
                self.terminal.note(format_args!("{} seed {}: {property}", bad("failed"), result.seed));
            });
        }
        if let Some(quiet) = self.arguments.until_covered {
            self.covered = self.covered.or(self.coverage.take(place, &result, expected, quiet));
        }
        self.running.add(result.clone());
        self.results.insert(place, result);
    }

    fn standing(&self, expected: &[Mark]) -> ProgressState {
        ProgressState {
            done: self.running.seeds,
            of: self.share,
            failed: self.running.failed.len() as u64,
            simulated_s: self.running.simulated_us as f64 / 1e6,
            missing: self.running.missing(expected).into_iter().map(str::to_owned).collect(),
        }
    }
}

fn engines_words(scenario: &str, engines: Engines) -> String {
    match engines {
        Engines::Both => {
            format!("event engine, every {FULL_STACK_EVERY}th seed on stack, every {TURMOIL_EVERY}th on turmoil")
        }
        Engines::Event => scenarios::engine_words(scenario, Engine::Event),
        Engines::Stack => scenarios::engine_words(scenario, Engine::Stack),
        Engines::Turmoil => scenarios::engine_words(scenario, Engine::Turmoil),
    }
}
