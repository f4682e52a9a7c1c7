//! `dacapo sim`: a campaign of many seeds, with processes as its workers.

use std::{cell::LazyCell, collections::BTreeSet, sync::Arc, time::Duration};

use dacapo_core::{planted::Bug, readable::readable};
use dacapo_harness::{
    bugbase::saver::{FailureSaver, Shrinking},
    campaign::{
        detailed::DetailedRuns,
        end::{CampaignEnd, Coverage},
        mix,
        result::{SeedFailure, SeedResult},
        schedule::{Schedule, Workers},
        tally::Tally,
        verdict::Verdict,
    },
    marks::{Mark, one_in},
    partition::{Partition, share::Share},
    simulation::Acceptance,
};
use dacapo_sim::{
    Engine, Engines,
    engines::{FULL_STACK_EVERY, TURMOIL_EVERY},
};
use serde::Serialize;

use super::{
    Answer, CampaignConfig, CampaignInfo, accepted,
    alarm::Alarm,
    arguments::SimArguments,
    conclusion::{Files, report},
    earlier::{self, Earlier},
    extent::Extent,
    missed_faults, partition,
    pool::Pool,
    profile,
    report_files::Beginning,
    review::Review,
    route_memory, some_of, stories, trials,
};
use crate::{
    exit::Exit,
    interrupt::{Interrupt, SearchTime},
    programs::Suite,
    provenance::Provenance,
    report::junit::Junit,
    seed::Seed,
    stopwatch::Stopwatch,
    subject::Subject,
    terminal::{Progress, ProgressState, Terminal, bad, strong},
    work_directory::{self, WorkDirectory},
};

/// Enough to reach all but the rare coverage marks of the profile `swarm`, in less than a minute.
const SEEDS: u64 = 100;
/// The most seeds with `--until-covered`.
const SEEDS_UNTIL_COVERED: u64 = 10_000;
/// The first seed unless `--seed` names one.
const FIRST_SEED: Seed = Seed(1);

/// What `.dacapo/seeds.jsonl` says of a run before it starts.
#[derive(Serialize)]
pub(super) struct RunStart<'a> {
    /// The seed.
    pub(super) seed: Seed,
    /// Of which scenario.
    pub(super) scenario: &'a Subject,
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
    seed: u64,
    engine: Engine,
    passed: bool,
    property: Option<&'a str>,
    step: Option<u64>,
    fingerprint: String,
    simulated_s: f64,
    events: u64,
    records: u64,
    #[serde(skip_serializing_if = "Option::is_none")]
    accepted: Option<&'a Acceptance>,
}

impl<'a> SeedLine<'a> {
    pub(super) fn write(terminal: &Terminal, result: &'a SeedResult) {
        let line = Self {
            seed: result.seed,
            engine: result.engine,
            passed: result.failure.is_none() && result.accepted.is_none(),
            property: result.failed(),
            step: result.violated().map(|violated| violated.step),
            fingerprint: format!("{:016x}", result.fingerprint),
            simulated_s: result.simulated_us as f64 / 1e6,
            events: result.events,
            records: result.records,
            accepted: result.accepted.as_ref(),
        };
        terminal.object("seed", &line);
    }
}

/// The worker processes of a running campaign, and what the user sees of them.
struct Processes<'a> {
    terminal: &'a Terminal,
    config: &'a CampaignConfig,
    provenance: &'a Provenance,
    expected: &'a [Mark],
    pool: Pool,
    jobs: usize,
    directory: WorkDirectory,
    interrupt: Interrupt,
    watch: &'a Stopwatch,
    time: Option<Duration>,
    progress: Progress,
    standing: ProgressState,
    alarm: Alarm<'a>,
    saver: &'a mut FailureSaver,
    /// The saved bugs whose stories are told if the campaign does not end soon.
    untold: Vec<&'a Earlier>,
    /// A violation that the schedule has not taken yet.
    seen: Option<SeedResult>,
    /// The seeds whose violations were reported.
    reported: Vec<u64>,
    /// The findings of trials that were told. Many trials of a route find the same.
    findings: BTreeSet<String>,
    /// How many trials are to be run, once that is known.
    trials: &'a dyn Fn() -> Option<u64>,
    /// The results so far, if the seeds are not in ascending order.
    unsorted: Option<Vec<SeedResult>>,
}

/// A campaign whose seeds have run.
struct FinishedCampaign<'a> {
    config: &'a CampaignConfig,
    suite: Option<&'a Suite>,
    tally: Tally,
    ended: CampaignEnd,
    earlier: Vec<Earlier>,
    share: Option<Share>,
    expected: Vec<Mark>,
    beginning: &'a Beginning,
    watch: Stopwatch,
}

/// Runs a campaign.
pub(crate) fn run(terminal: &Terminal, arguments: &SimArguments) -> anyhow::Result<Exit> {
    let beginning = Beginning::now(partition::report_directory(arguments));
    let junit = arguments.junit.as_deref().map(Junit::begin).transpose()?;
    campaign(terminal, arguments, &beginning, junit.as_ref()).inspect_err(|error| {
        beginning.write_error(error);
        crate::report::github::publish_error(terminal, error);
        // If this fails too, the first error is the one to tell.
        let _ = junit.as_ref().map(|junit| junit.write_error(&crate::secrets::masked_error(error)));
    })
}

/// Reads what is to be run, and replaces the report of an earlier campaign.
fn begin(terminal: &Terminal, arguments: &SimArguments, beginning: &Beginning) -> anyhow::Result<CampaignConfig> {
    if arguments.share.partition.is_some() {
        beginning.remove_earlier_journal()?;
    }
    beginning.remove_earlier_report()?;
    // Images are built next. The directory of a partition would make its images differ from those of the others.
    if beginning.directory.is_some() && arguments.share.partition.is_none() {
        beginning.write_undated()?;
    }
    let config = config_of(terminal, arguments)?;
    // Workers read them too, and could not say what is wrong.
    accepted::of(&config.subject)?;
    if beginning.directory.is_some() || config.subject.has_test() {
        beginning.write_unfinished()?;
    }
    Ok(config)
}

/// The seeds of all partitions together, in the order in which they run.
fn seeds_in_order<'a>(
    arguments: &SimArguments,
    suite: Option<&'a Suite>,
    first: Seed,
) -> Box<dyn Iterator<Item = u64> + 'a> {
    let most = seed_count(arguments, suite.is_some()).map_or(usize::MAX, |seeds| seeds as usize);
    match suite {
        Some(suite) if route_memory::is_used(arguments) => Box::new(suite.ordered_seeds().take(most)),
        Some(suite) => Box::new(suite.seeds_from(first.0).take(most)),
        None => Box::new((0..u64::MAX).map(move |place| first.plus(place).0).take(most)),
    }
}

fn config_of(terminal: &Terminal, arguments: &SimArguments) -> anyhow::Result<CampaignConfig> {
    let subject = arguments.run.subject(terminal, arguments.scenario.as_deref())?;
    let subject = if arguments.share.partition.is_some() { subject.portable() } else { subject };
    let is_of_programs = subject.is_programs();
    CampaignConfig {
        telling: stories::of_workers(arguments, &subject),
        engines: if is_of_programs { Engines::Event } else { arguments.engine.engines() },
        ..CampaignConfig::new(
            &subject,
            &arguments.run.profile_of(&subject)?,
            arguments.bug.as_deref(),
            arguments.verify,
        )?
    }
    .strict_if(arguments.strict)
    .fitted()
}

/// How many seeds to run; none when time or the number of trials is the limit.
fn seed_count(arguments: &SimArguments, has_test: bool) -> Option<u64> {
    match (arguments.seeds, arguments.time) {
        (Some(seeds), _) => Some(seeds),
        (None, Some(_)) => None,
        (None, None) if has_test && arguments.first_seed(true).is_none() => None,
        (None, None) if arguments.until_covered.is_some() => Some(SEEDS_UNTIL_COVERED),
        // `--seed 42` alone means that seed only.
        (None, None) => Some(if arguments.seed.is_some() { 1 } else { SEEDS }),
    }
}

fn campaign(
    terminal: &Terminal,
    arguments: &SimArguments,
    beginning: &Beginning,
    junit: Option<&Junit>,
) -> anyhow::Result<Exit> {
    let (config, provenance) = (begin(terminal, arguments, beginning)?, &beginning.provenance);
    let (directory, watch) = (WorkDirectory::open(&arguments.bugs)?, Stopwatch::start());
    let suite = trials::learn(terminal, arguments, &config)?;
    let interrupt = Interrupt::listen()?;
    let seeds = seed_count(arguments, suite.is_some());
    let mut expected = config.expected_marks()?;
    if arguments.until_covered.is_some() {
        // It does not wait for what takes more seeds than it has.
        expected.retain(|mark| one_in(mark.name, &config.profile).is_none_or(|runs| runs < SEEDS_UNTIL_COVERED));
    }
    let first = arguments.first_seed(suite.is_some()).unwrap_or(FIRST_SEED);
    let all_seeds = || seeds_in_order(arguments, suite, first);
    let engine_of = |seed| config.engines.of(seed);
    let mut share = partition::begin(arguments, &config, first, seeds, provenance)?;
    let count_here = LazyCell::new(|| {
        arguments.share.partition.unwrap_or(Partition::WHOLE).deal(all_seeds(), engine_of).count() as u64
    });
    let seeds_here = if arguments.share.partition.is_some() { seeds.map(|_| *count_here) } else { seeds };
    if suite.is_none() {
        announce(terminal, arguments, &config, first, seeds);
    }
    let is_over = || interrupt.asked() || arguments.time.is_some_and(|time| watch.elapsed() >= time);
    let earlier = try_earlier(terminal, arguments, &config, suite, &is_over)?;
    let jobs = arguments.jobs.count();
    let jobs = jobs.min(seeds_here.map_or(jobs, |seeds| seeds.max(1) as usize));
    let shrinking = Shrinking::of(arguments.no_shrink, arguments.shrink_all);
    let mut saver =
        FailureSaver::new(&arguments.bugs, shrinking, Arc::new(SearchTime::begin()?), arguments.jobs.count());
    let scenario = config.subject.scenario()?;
    let mut processes = Processes {
        terminal,
        config: &config,
        provenance,
        expected: &expected,
        pool: Pool::start(&config, jobs)?,
        jobs,
        directory,
        interrupt,
        watch: &watch,
        time: arguments.time,
        progress: Progress::new(seeds_here),
        standing: ProgressState { of: seeds_here, has_test: suite.is_some(), ..ProgressState::default() },
        alarm: Alarm { terminal, subject: &config.subject, scenario: &*scenario, provenance, junit },
        saver: &mut saver,
        untold: earlier.iter().filter(|it| it.patience().is_some_and(|time| !time.is_zero())).collect(),
        seen: None,
        reported: Vec::new(),
        findings: BTreeSet::new(),
        trials: &|| suite?.count().map(|_| *count_here),
        unsorted: (suite.is_some() && route_memory::is_used(arguments)).then(Vec::new),
    };
    let schedule = Schedule {
        seeds: &mut all_seeds(),
        engine_of: &engine_of,
        keep_going: arguments.keep_going || suite.is_some(),
        until_covered: arguments.until_covered.map(|quiet| Coverage::of(&expected, quiet)),
        share: share.as_mut(),
    };
    let mut tally = Tally::of(&config.profile);
    let mut ended = schedule.run(&mut processes, &mut tally)?;
    if ended == CampaignEnd::SeedsDone && share.is_none() && config.mix().applies_to(&*scenario) {
        ended =
            processes.make_up_for_light_seeds(&all_seeds().collect::<Vec<_>>(), arguments.keep_going, &mut tally)?;
    }
    let tally = processes.in_order_of_seeds().unwrap_or(tally);
    processes.finish(ended, &tally);
    let finished =
        FinishedCampaign { config: &config, suite, tally, ended, earlier, share, expected, beginning, watch };
    conclude(terminal, arguments, finished, &mut saver, Files { directory: beginning.directory.as_deref(), junit })
}

/// Runs the project's saved and promoted bugs. Of partitions the first does; one named seed and a planted bug run alone.
fn try_earlier(
    terminal: &Terminal,
    arguments: &SimArguments,
    config: &CampaignConfig,
    suite: Option<&Suite>,
    is_over: &dyn Fn() -> bool,
) -> anyhow::Result<Vec<Earlier>> {
    let is_one_seed = arguments.seeds.is_none() && seed_count(arguments, suite.is_some()) == Some(1);
    if is_one_seed || config.bug.is_some() {
        return Ok(Vec::new());
    }
    let mut all = earlier::read(&arguments.bugs, &config.subject)?;
    if arguments.share.partition.is_none_or(Partition::is_first) {
        earlier::replay(terminal, &mut all, config, suite, is_over)?;
    }
    Ok(all)
}

/// Judges a campaign, and reports it.
fn conclude(
    terminal: &Terminal,
    arguments: &SimArguments,
    finished: FinishedCampaign<'_>,
    saver: &mut FailureSaver,
    files: Files<'_>,
) -> anyhow::Result<Exit> {
    let FinishedCampaign { config, suite, mut tally, ended, mut earlier, share, expected, beginning, watch } = finished;
    suite.inspect(|suite| route_memory::save(terminal, suite, &tally));
    trials::complete(&mut tally, &trials::routes(suite));
    let extent = Extent::of(arguments, config, suite, (&tally, ended))?;
    extent.add_doubt(&mut tally);
    extent.settle(&mut tally);
    if let Some(suite) = suite.filter(|suite| suite.count().is_some() && ended != CampaignEnd::Interrupted) {
        earlier::add_retrials(&mut earlier, config, suite)?;
    }
    let detailed = DetailedRuns::default();
    // A story takes another run, for which an interrupted campaign of programs has no time.
    if !(ended == CampaignEnd::Interrupted && config.subject.is_programs()) {
        stories::add_all(&mut tally, config, saver.shrinks(), &detailed);
    }
    let mut review = Review::of(&earlier, &config.subject, &mut tally, &arguments.bugs, &detailed)?;
    if extent.is_complete(&tally, ended) {
        review.name_unused(&earlier, &config.subject, &tally)?;
    }
    if let Some(share) = share.filter(|_| ended != CampaignEnd::Interrupted) {
        share.end(&partition::End {
            inputs: (!tally.failed.is_empty()).then(|| crate::inputs::of(&config.subject)),
            wall_s: watch.elapsed().as_secs_f64(),
            clean: beginning.provenance.clean,
            strict: config.is_strict,
            routes: trials::routes(suite),
            began: Some(beginning.date.clone()),
            extent: extent.clone(),
            earlier,
        })?;
    }
    trials::report_the_rest(terminal, suite, arguments.verbose);
    tally.gaps.extend(suite.filter(|suite| suite.is_empty()).map(|_| Suite::EMPTY.to_owned()));
    let never = profile::never_began(&config.profile, config.engines, &tally);
    let mut info = CampaignInfo {
        subject: &config.subject,
        profile: &config.profile,
        engines: config.engines,
        ended,
        bug: arguments.bug.as_deref(),
        expected: &expected,
        review: &review,
        cut: extent.cut(&tally, ended),
        incomplete: trials::incomplete(suite, &tally, ended),
        missed_faults: Vec::new(),
        as_drawn: true,
        verbose: arguments.verbose,
        is_replay: false,
        wall_s: watch.elapsed().as_secs_f64(),
        provenance: &beginning.provenance,
        began: Some(&beginning.date),
        runs: work_directory::runs(files.directory),
        detailed: &detailed,
        verdict: extent.judge(Verdict::of_campaign(&tally, ended, &expected, never, config.is_strict), &tally, ended),
    };
    missed_faults::judge(&mut info, &tally)?;
    let carrier =
        files.directory.filter(|_| arguments.report_images && tally.failed.iter().any(|it| it.violated().is_some()));
    let carried = carrier.map(|report| super::repeat::carry_images(terminal, &report.join("repeat"), &config.subject));
    report(terminal, Some(saver), &tally, &info, files)?;
    suite.inspect(|suite| suite.end_snapshots());
    carried.transpose()?;
    Ok(info.verdict.conclusion.into())
}

impl Workers<anyhow::Error> for Processes<'_> {
    fn jobs(&self) -> usize {
        self.jobs
    }

    fn start(&mut self, seed: u64) -> anyhow::Result<()> {
        self.directory.record_start(&RunStart {
            seed: Seed(seed),
            scenario: &self.config.subject,
            profile: &self.config.profile,
            bug: self.config.bug.map(Bug::name),
            commit: &self.provenance.commit,
        })?;
        let idle = self.pool.idle().expect("no more seeds run than there are workers");
        self.pool.give(idle, Seed(seed))
    }

    fn wait(&mut self, so_far: &Tally) -> anyhow::Result<Option<SeedResult>> {
        self.standing.missing = so_far.missing(self.expected).into_iter().map(str::to_owned).collect();
        self.standing.pulse = self.pool.pulse();
        self.standing.of = (self.trials)().or(self.standing.of);
        self.progress.show(self.terminal, &self.standing);
        for earlier in self.untold.extract_if(.., |it| it.patience() < Some(self.watch.elapsed())) {
            self.progress.aside(|| earlier.print_failure(self.terminal));
        }
        let result = match self.pool.next()? {
            None | Some(Answer::Running(_)) => return Ok(None),
            Some(Answer::Seen(result)) => {
                self.standing.failed += 1;
                if trials::finding(&result).is_none_or(|finding| self.findings.insert(finding)) {
                    self.progress.aside(|| self.alarm.raise(Some(self.saver), &result));
                }
                self.reported.push(result.seed);
                self.seen = Some(result);
                return Ok(None);
            }
            Some(Answer::Done(result)) => result,
        };
        self.standing.done += 1;
        self.standing.simulated_s += result.simulated_us as f64 / 1e6;
        let (word, why) = match &result.failure {
            Some(SeedFailure::Undecided(why)) => ("undecided", why.lines().next().unwrap_or_default()),
            Some(SeedFailure::Differs(_) | SeedFailure::Harness(_)) => {
                self.standing.failed += u64::from(!self.reported.contains(&result.seed));
                ("failed", result.failed().unwrap_or_default())
            }
            None | Some(SeedFailure::Violated(_) | SeedFailure::Unusable(_)) => return Ok(Some(result)),
        };
        let run = self.config.subject.run_noun();
        self.progress
            .aside(|| self.terminal.aside(format_args!("{} {run} {}: {}", bad(word), result.seed, readable(why))));
        Ok(Some(result))
    }

    fn seen(&mut self) -> Option<SeedResult> {
        self.seen.take()
    }

    fn counted(&mut self, result: &SeedResult) {
        if let Some(results) = &mut self.unsorted {
            results.push(result.clone());
        }
        if self.terminal.is_json() {
            self.progress.aside(|| SeedLine::write(self.terminal, result));
        }
    }

    fn is_time_over(&self) -> bool {
        self.time.is_some_and(|time| self.watch.elapsed() >= time)
    }

    fn is_interrupted(&self) -> bool {
        // The first violation decides the verdict, so it is still read.
        self.interrupt.asked() && !(self.reported.is_empty() && self.pool.has_unread_violation())
    }
}

impl Processes<'_> {
    /// Runs further seeds with all faults while too little is tested.
    fn make_up_for_light_seeds(
        &mut self,
        seeds: &[u64],
        keep_going: bool,
        tally: &mut Tally,
    ) -> anyhow::Result<CampaignEnd> {
        let (config, mut ended) = (self.config, CampaignEnd::SeedsDone);
        for (place, round) in mix::making_up_for(self.alarm.scenario, seeds).into_iter().enumerate() {
            let verdict = Verdict::of_campaign(tally, ended, self.expected, Vec::new(), config.is_strict);
            let lacks_faults =
                config.is_strict && missed_faults::lacks_faults(&profile::named(&config.profile)?, tally);
            let is_tested = verdict.untested.is_empty() && !lacks_faults;
            if is_tested || !tally.failed.is_empty() || ended != CampaignEnd::SeedsDone {
                break;
            }
            if place == 0 {
                let note = "too little is tested so far, so further seeds follow, with all faults";
                self.progress.aside(|| self.terminal.aside(note));
            }
            self.standing.of = Some(tally.seeds + round.len() as u64);
            let (seeds, engine_of) = (&mut round.into_iter(), &|seed| config.engines.of(seed));
            ended = Schedule { seeds, engine_of, keep_going, until_covered: None, share: None }.run(self, tally)?;
        }
        Ok(ended)
    }

    /// Counts the results anew, so that neither the fingerprint nor the seed of a finding depends on which routes came first.
    fn in_order_of_seeds(&mut self) -> Option<Tally> {
        let (mut results, mut tally) = (self.unsorted.take()?, Tally::of(&self.config.profile));
        results.sort_by_key(|result| result.seed);
        for result in results {
            tally.add(result);
        }
        Some(tally)
    }

    /// Ends the workers, and removes the progress bar.
    fn finish(mut self, ended: CampaignEnd, tally: &Tally) {
        self.progress.finish();
        // Who interrupts a campaign wants its results now, and can shrink and blame later.
        if ended == CampaignEnd::Interrupted {
            self.saver.stop_shrinking();
        }
        let run = self.config.subject.run_noun();
        self.reported.retain(|seed| tally.failed.iter().all(|result| result.seed != *seed));
        if !self.reported.is_empty() {
            let seeds = some_of(self.reported.iter().map(u64::to_string));
            self.terminal
                .aside(format_args!("not kept, since the results end earlier: {run} {seeds}; --keep-going keeps all"));
        }
        let seeds: Vec<String> = self.pool.in_flight().iter().map(ToString::to_string).collect();
        if ended == CampaignEnd::Interrupted && !seeds.is_empty() {
            let noun = crate::report::noun_for(seeds.len(), run);
            self.terminal.note(format_args!("interrupted while running {noun} {}", seeds.join(", ")));
        }
    }
}

/// Says what is about to run; `seeds` is none when time is the limit.
fn announce(terminal: &Terminal, arguments: &SimArguments, config: &CampaignConfig, first: Seed, seeds: Option<u64>) {
    let run = config.subject.run_noun();
    let what = match (seeds, arguments.time) {
        (Some(1), _) => format!("{run} {first}"),
        (Some(seeds), _) if arguments.until_covered.is_some() => {
            format!("up to {seeds} {run}s from {first}, until everything is covered")
        }
        (Some(seeds), _) => {
            format!("{} from {first}", config.subject.runs(seeds))
        }
        (None, Some(time)) => format!("{run}s from {first} for {} s", time.as_secs()),
        (None, None) => format!("{run}s from {first}"),
    };
    let what = match arguments.share.partition.zip(partition::report_directory(arguments)) {
        Some((partition, report)) => format!("partition {partition} of {what}, reported in {}", report.display()),
        None => what,
    };
    let bug = config.bug.map(|bug| {
        let story = if arguments.verbose { format!(" ({})", bug.story()) } else { String::new() };
        format!(", with the planted bug {}{story}", bug.name())
    });
    let engines =
        if arguments.verbose { format!(", {}", engines_words(&config.subject, config.engines)) } else { String::new() };
    terminal.aside(format_args!(
        "{} {}, profile {}{engines}: {what}{}{}",
        strong("sim"),
        dacapo_harness::secrets::masked_flags(&config.subject.to_string()),
        config.profile,
        if config.verify { ", each run twice" } else { "" },
        bug.unwrap_or_default(),
    ));
    if let crate::subject::Subject::Programs(programs) = &config.subject
        && arguments.verbose
    {
        terminal.aside(programs.date_line());
    }
}

fn engines_words(subject: &Subject, engines: Engines) -> String {
    match engines {
        Engines::Both => {
            format!("simulation engines: event, stack (1 seed in {FULL_STACK_EVERY}), turmoil (1 in {TURMOIL_EVERY})")
        }
        Engines::Event => subject.engine_words(Engine::Event),
        Engines::Stack => subject.engine_words(Engine::Stack),
        Engines::Turmoil => subject.engine_words(Engine::Turmoil),
    }
}
