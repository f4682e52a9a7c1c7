//! `dacapo sim`: runs a campaign of many seeds on worker processes, and then judges and reports it.

use std::{cell::LazyCell, collections::BTreeSet, sync::Arc, time::Duration};

use dacapo_core::{planted::Bug, readable::readable};
use dacapo_harness::{
    bugbase::saver::{FailureSaver, Shrinking},
    campaign::{
        detailed::DetailedRuns,
        end::CampaignEnd,
        extent::Extent,
        goal::Goal,
        result::{SeedFailure, SeedResult},
        schedule::{Schedule, Workers},
        tally::Tally,
        verdict::Verdict,
        workers::{Message, Pool},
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
    CampaignConfig, CampaignInfo, accepted,
    alarm::Alarm,
    arguments::SimArguments,
    conclusion::{Outputs, report},
    earlier::{self, Earlier},
    list_some, partition,
    report_files::StartInfo,
    review::Review,
    route_memory, stories, trials, worker,
};
use crate::{
    exit::Exit,
    interrupt::{Interrupt, SearchClock},
    programs::Suite,
    provenance::Provenance,
    report::junit::Junit,
    seed::Seed,
    stopwatch::Stopwatch,
    subject::Subject,
    terminal::{Progress, ProgressState, Terminal, bad, strong},
    work_directory::{self, WorkDirectory},
};

/// This many seeds reach all but the rare coverage marks of the profile `swarm`, in less than a minute.
const DEFAULT_SEEDS: u64 = 100;
/// The maximum number of seeds with `--until-covered`.
const SEEDS_UNTIL_COVERED: u64 = 10_000;
/// The first seed unless `--seed` names one.
const FIRST_SEED: Seed = Seed(1);

/// The line that is added to `.dacapo/seeds.jsonl` before a run starts.
#[derive(Serialize)]
pub(super) struct RunStart<'a> {
    pub(super) seed: Seed,
    pub(super) scenario: &'a Subject,
    pub(super) profile: &'a str,
    /// The planted bug, if any.
    pub(super) bug: Option<&'a str>,
    /// The commit of the code that is run.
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

/// The worker processes of a running campaign, and the progress that is shown of them.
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
    status: ProgressState,
    alarm: Alarm<'a>,
    saver: &'a mut FailureSaver,
    /// The saved bugs that still fail, and whose stories are printed if the campaign does not end soon.
    pending_stories: Vec<&'a Earlier>,
    /// A violation that `Schedule` has not taken yet.
    new_violation: Option<SeedResult>,
    /// The seeds whose violations were reported.
    reported_seeds: Vec<u64>,
    /// The findings of trials that were printed. Many trials of one route have the same finding.
    printed_findings: BTreeSet<String>,
    /// Returns how many trials are to be run, once that is known.
    trial_count: &'a dyn Fn() -> Option<u64>,
    /// The results so far, if the seeds do not run in ascending order.
    unsorted: Option<Vec<SeedResult>>,
    has_added_seeds: bool,
}

/// A campaign whose seeds have run.
struct FinishedCampaign<'a> {
    config: &'a CampaignConfig,
    suite: Option<&'a Suite>,
    tally: Tally,
    ended: CampaignEnd,
    earlier: Vec<Earlier>,
    share: Option<Share>,
    goal: Goal,
    beginning: &'a StartInfo,
    watch: Stopwatch,
}

/// Runs a campaign.
pub(crate) fn run(terminal: &Terminal, arguments: &SimArguments) -> anyhow::Result<Exit> {
    let beginning = StartInfo::now(partition::report_directory(arguments));
    let junit = arguments.junit.as_deref().map(Junit::begin).transpose()?;
    run_campaign(terminal, arguments, &beginning, junit.as_ref()).inspect_err(|error| {
        beginning.write_error(error);
        crate::report::github::publish_error(terminal, error);
        // If this fails too, the first error is still the one to report.
        let _ = junit.as_ref().map(|junit| junit.write_error(&crate::secrets::masked_error(error)));
    })
}

/// Builds the campaign's configuration, and replaces the report of an earlier campaign.
fn begin(terminal: &Terminal, arguments: &SimArguments, beginning: &StartInfo) -> anyhow::Result<CampaignConfig> {
    if arguments.share.partition.is_some() {
        beginning.remove_earlier_journal()?;
    }
    beginning.remove_earlier_report()?;
    // Images are built next. A partition writes nothing yet, since its directory would make its images differ from the others'.
    if beginning.directory.is_some() && arguments.share.partition.is_none() {
        beginning.write_undated()?;
    }
    let config = build_config(terminal, arguments)?;
    // Errors in the acceptances are reported here, because workers read them too, but cannot explain what is wrong.
    accepted::read_all(&config.subject)?;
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
    let limit = seed_count(arguments, suite.is_some()).map_or(usize::MAX, |seeds| seeds as usize);
    match suite {
        Some(suite) if route_memory::is_used(arguments) => Box::new(suite.ordered_seeds().take(limit)),
        Some(suite) => Box::new(suite.seeds_from(first.0).take(limit)),
        None => Box::new((0..u64::MAX).map(move |offset| first.plus(offset).0).take(limit)),
    }
}

fn build_config(terminal: &Terminal, arguments: &SimArguments) -> anyhow::Result<CampaignConfig> {
    let subject = arguments.run.subject(terminal, arguments.scenario.as_deref(), arguments.bug.is_some())?;
    let subject = if arguments.share.partition.is_some() { subject.portable() } else { subject };
    let is_of_programs = subject.is_programs();
    // Programs show their key lifetimes only with their calls.
    if !is_of_programs && let Some(sentence) = dacapo_sim::key_lifetime_missing(&subject.scenario()?.services()) {
        return Err(crate::exit::Usage::error(sentence));
    }
    CampaignConfig {
        telling: stories::for_workers(arguments, &subject),
        engines: if is_of_programs { Engines::Event } else { arguments.engine.engines() },
        ..CampaignConfig::new(
            &subject,
            &arguments.run.profile_of(&subject)?,
            arguments.bug.as_deref(),
            arguments.verify,
        )?
    }
    .strict_if(arguments.strict)
    .fit_engines()
}

/// Returns how many seeds to run, or `None` if time or the number of trials is the limit.
fn seed_count(arguments: &SimArguments, has_test: bool) -> Option<u64> {
    match (arguments.seeds, arguments.time) {
        (Some(seeds), _) => Some(seeds),
        (None, Some(_)) => None,
        (None, None) if has_test && arguments.first_seed(true).is_none() => None,
        (None, None) if arguments.until_covered.is_some() => Some(SEEDS_UNTIL_COVERED),
        // `--seed 42` alone means that seed only.
        (None, None) => Some(if arguments.seed.is_some() { 1 } else { DEFAULT_SEEDS }),
    }
}

fn run_campaign(
    terminal: &Terminal,
    arguments: &SimArguments,
    beginning: &StartInfo,
    junit: Option<&Junit>,
) -> anyhow::Result<Exit> {
    let config = begin(terminal, arguments, beginning)?;
    let provenance = &beginning.provenance;
    let directory = WorkDirectory::open(&arguments.bugs)?;
    let watch = Stopwatch::start();
    // `suite` has the trials, if there is a test.
    let suite = trials::learn(terminal, arguments, &config)?;
    let interrupt = Interrupt::listen()?;
    let seeds = seed_count(arguments, suite.is_some());
    let mut goal = config.goal()?;
    if arguments.until_covered.is_some() {
        // The campaign does not wait for marks that are too rare to be expected within its seeds.
        goal.marks.retain(|mark| one_in(mark.name, &config.profile).is_none_or(|runs| runs < SEEDS_UNTIL_COVERED));
    }
    let first = arguments.first_seed(suite.is_some()).unwrap_or(FIRST_SEED);
    let all_seeds = || seeds_in_order(arguments, suite, first);
    let engine_of = |seed| config.engines.of(seed);
    let mut share = partition::begin(arguments, &config, first, seeds, provenance)?;
    // "Here" means in this partition. The count is lazy, because the number of trials may be known only later.
    let count_here = LazyCell::new(|| {
        arguments.share.partition.unwrap_or(Partition::WHOLE).deal(all_seeds(), engine_of).count() as u64
    });
    let seeds_here = if arguments.share.partition.is_some() { seeds.map(|_| *count_here) } else { seeds };
    if suite.is_none() {
        announce(terminal, arguments, &config, first, seeds);
    }
    let has_used =
        |share| interrupt.is_set() || arguments.time.is_some_and(|time| watch.elapsed() >= time.mul_f64(share));
    let earlier = replay_earlier_bugs(terminal, arguments, &config, suite, &has_used)?;
    let jobs = arguments.jobs.count();
    let jobs = jobs.min(seeds_here.map_or(jobs, |seeds| seeds.max(1) as usize));
    let shrinking = Shrinking::of(arguments.no_shrink, arguments.shrink_all);
    let mut saver =
        FailureSaver::new(&arguments.bugs, shrinking, Arc::new(SearchClock::begin()?), arguments.jobs.count());
    let scenario = config.subject.scenario()?;
    let mut processes = Processes {
        terminal,
        config: &config,
        provenance,
        expected: &goal.marks,
        pool: worker::start(&config, jobs)?,
        jobs,
        directory,
        interrupt,
        watch: &watch,
        time: arguments.time,
        progress: Progress::new(seeds_here),
        status: ProgressState { total: seeds_here, has_test: suite.is_some(), ..ProgressState::default() },
        alarm: Alarm { terminal, subject: &config.subject, scenario: &*scenario, provenance, junit },
        saver: &mut saver,
        pending_stories: earlier.iter().filter(|it| it.story_delay().is_some_and(|time| !time.is_zero())).collect(),
        new_violation: None,
        reported_seeds: Vec::new(),
        printed_findings: BTreeSet::new(),
        trial_count: &|| suite?.count().is_some().then(|| *count_here),
        unsorted: (suite.is_some() && route_memory::is_used(arguments)).then(Vec::new),
        has_added_seeds: false,
    };
    let schedule = Schedule {
        goal: &goal,
        seeds: &mut all_seeds(),
        engine_of: &engine_of,
        keep_going: arguments.keep_going || suite.is_some(),
        until_covered: arguments.until_covered,
        share: share.as_mut(),
    };
    let mut tally = Tally::of(&config.profile);
    let ended = schedule.run(&mut processes, &mut tally)?;
    let tally = processes.sorted_tally().unwrap_or(tally);
    processes.finish(ended, &tally);
    let finished = FinishedCampaign { config: &config, suite, tally, ended, earlier, share, goal, beginning, watch };
    conclude(terminal, arguments, finished, &mut saver, Outputs { directory: beginning.directory.as_deref(), junit })
}

/// Runs the saved and promoted bugs. Only the first partition does so, and no campaign of a single seed or a planted bug.
fn replay_earlier_bugs(
    terminal: &Terminal,
    arguments: &SimArguments,
    config: &CampaignConfig,
    suite: Option<&Suite>,
    has_used: &dyn Fn(f64) -> bool,
) -> anyhow::Result<Vec<Earlier>> {
    let is_one_seed = arguments.seeds.is_none() && seed_count(arguments, suite.is_some()) == Some(1);
    if is_one_seed || config.bug.is_some() {
        return Ok(Vec::new());
    }
    let mut all = earlier::read(&arguments.bugs, &config.subject)?;
    if arguments.share.partition.is_none_or(Partition::is_first) {
        earlier::replay(terminal, &mut all, config, suite, has_used)?;
    }
    Ok(all)
}

/// Judges a campaign, and reports it.
fn conclude(
    terminal: &Terminal,
    arguments: &SimArguments,
    finished: FinishedCampaign<'_>,
    saver: &mut FailureSaver,
    files: Outputs<'_>,
) -> anyhow::Result<Exit> {
    let FinishedCampaign { config, suite, mut tally, ended, mut earlier, share, goal, beginning, watch } = finished;
    if let Some(suite) = suite {
        route_memory::save(terminal, suite, &tally);
    }
    let is_limited = (arguments.seeds.is_some() || arguments.time.is_some()) && ended != CampaignEnd::Interrupted;
    let of_test = suite.map(|suite| suite.extent(&goal, &tally, is_limited)).unwrap_or_default();
    let extent = Extent { substitutes: config.subject.substitutes().iter().cloned().collect(), ..of_test };
    extent.record_in(&mut tally);
    // A suite has a count once all its trials are known.
    if let Some(suite) = suite.filter(|suite| suite.count().is_some() && ended != CampaignEnd::Interrupted) {
        earlier::add_retrials(&mut earlier, config, suite)?;
    }
    let detailed = DetailedRuns::default();
    // A story takes another run, for which an interrupted campaign of programs has no time.
    if !(ended == CampaignEnd::Interrupted && config.subject.is_programs()) {
        stories::explain_all(&mut tally, config, &detailed);
    }
    let mut review = Review::of(&earlier, &config.subject, &mut tally, &arguments.bugs, &detailed)?;
    if extent.is_complete(&tally, ended) {
        review.warn_of_unused(&earlier, &config.subject, &tally)?;
    }
    if let Some(share) = share.filter(|_| ended != CampaignEnd::Interrupted) {
        share.end(&partition::End {
            inputs: (!tally.failed.is_empty()).then(|| crate::inputs::digests(&config.subject)),
            wall_s: watch.elapsed().as_secs_f64(),
            clean: beginning.provenance.clean,
            strict: config.is_strict,
            routes: extent.routes.clone(),
            began: Some(beginning.date.clone()),
            extent: extent.clone(),
            earlier,
        })?;
    }
    trials::report_the_rest(terminal, suite, arguments.verbose);
    let info = CampaignInfo {
        subject: &config.subject,
        profile: &config.profile,
        engines: config.engines,
        ended,
        bug: arguments.bug.as_deref(),
        expected: &goal.marks,
        review: &review,
        cut: extent.describe_early_end(&tally, ended),
        incomplete: trials::incomplete(suite, &tally, ended),
        as_drawn: true,
        verbose: arguments.verbose,
        is_replay: false,
        wall_s: watch.elapsed().as_secs_f64(),
        provenance: &beginning.provenance,
        began: Some(&beginning.date),
        runs_directory: work_directory::runs_dir(files.directory),
        detailed: &detailed,
        verdict: Verdict::of(&goal, &extent, &tally, ended),
    };
    // A failure to export the images is returned only after the report has been written.
    let needs_images = arguments.report_images && tally.failed.iter().any(|it| it.violated().is_some());
    let images_report = files.directory.filter(|_| needs_images);
    let exported =
        images_report.map(|report| super::repeat::export_images(terminal, &report.join("repeat"), &config.subject));
    report(terminal, Some(saver), &tally, &info, files)?;
    if let Some(suite) = suite {
        suite.end_snapshots();
    }
    exported.transpose()?;
    Ok(info.verdict.conclusion().into())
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
        self.pool.submit(seed);
        Ok(())
    }

    fn wait(&mut self, so_far: &Tally) -> anyhow::Result<Option<SeedResult>> {
        self.status.missing_marks = so_far.missing(self.expected).into_iter().map(str::to_owned).collect();
        // The progress of a trial is not shown, because it stands still while the trial's baselines run.
        self.status.pulse = self.pool.pulse().filter(|_| !self.status.has_test);
        self.status.total = (self.trial_count)().or(self.status.total);
        self.progress.show(self.terminal, &self.status);
        for earlier in self.pending_stories.extract_if(.., |it| it.story_delay() < Some(self.watch.elapsed())) {
            self.progress.suspend(|| earlier.print_failure(self.terminal));
        }
        // A worker sends `Seen` as soon as a run has a violation, and `Done` when it has also examined the run.
        let result = match self.pool.receive() {
            None | Some(Message::Running(_)) => return Ok(None),
            Some(Message::Seen(result)) => {
                self.status.failed += 1;
                if trials::finding_label(&result).is_none_or(|finding| self.printed_findings.insert(finding)) {
                    self.progress.suspend(|| self.alarm.raise(Some(self.saver), &result));
                }
                self.reported_seeds.push(result.seed);
                self.new_violation = Some(result);
                return Ok(None);
            }
            Some(Message::Done(result)) => result,
        };
        self.status.done += 1;
        self.status.simulated_s += result.simulated_us as f64 / 1e6;
        let (word, why) = match &result.failure {
            Some(SeedFailure::Undecided(why)) => ("undecided", why.lines().next().unwrap_or_default()),
            Some(SeedFailure::Differs(_) | SeedFailure::Harness(_)) => {
                self.status.failed += u64::from(!self.reported_seeds.contains(&result.seed));
                ("failed", result.failed().unwrap_or_default())
            }
            None | Some(SeedFailure::Violated(_) | SeedFailure::Unusable(_)) => return Ok(Some(result)),
        };
        let run = self.config.subject.run_noun();
        self.progress
            .suspend(|| self.terminal.aside(format_args!("{} {run} {}: {}", bad(word), result.seed, readable(why))));
        Ok(Some(result))
    }

    fn seen(&mut self) -> Option<SeedResult> {
        self.new_violation.take()
    }

    fn counted(&mut self, result: &SeedResult) {
        if let Some(results) = &mut self.unsorted {
            results.push(result.clone());
        }
        if self.terminal.is_json() {
            self.progress.suspend(|| SeedLine::write(self.terminal, result));
        }
    }

    fn announce_round(&mut self, seeds: &[u64], so_far: &Tally) {
        if !std::mem::replace(&mut self.has_added_seeds, true) {
            let note = "too little is tested so far, so further seeds follow, with all faults";
            self.progress.suspend(|| self.terminal.aside(note));
        }
        self.status.total = Some(so_far.seeds + seeds.len() as u64);
    }

    fn is_time_over(&self) -> bool {
        self.time.is_some_and(|time| self.watch.elapsed() >= time)
    }

    fn is_interrupted(&self) -> bool {
        // An interruption waits until the first violation has been read, because that decides the verdict.
        let awaits_first_violation = || self.reported_seeds.is_empty() && self.pool.has_unread_violation();
        self.interrupt.is_set() && !awaits_first_violation()
    }
}

impl Processes<'_> {
    /// Counts the results again, sorted by seed, so that no fingerprint or finding's seed depends on which routes ran first.
    fn sorted_tally(&mut self) -> Option<Tally> {
        let mut results = self.unsorted.take()?;
        let mut tally = Tally::of(&self.config.profile);
        results.sort_by_key(|result| result.seed);
        for result in results {
            tally.add(result);
        }
        Some(tally)
    }

    /// Ends the workers, and removes the progress bar.
    fn finish(mut self, ended: CampaignEnd, tally: &Tally) {
        self.progress.finish();
        // A user who interrupts a campaign wants its results now, and can run `shrink` and `blame` later.
        if ended == CampaignEnd::Interrupted {
            self.saver.stop_shrinking();
        }
        let run = self.config.subject.run_noun();
        self.reported_seeds.retain(|seed| tally.failed.iter().all(|result| result.seed != *seed));
        if !self.reported_seeds.is_empty() {
            let seeds = list_some(self.reported_seeds.iter().map(u64::to_string));
            self.terminal
                .aside(format_args!("not kept, since the results end earlier: {run} {seeds}; --keep-going keeps all"));
        }
        let seeds: Vec<String> = self.pool.in_flight().map(|seed| seed.to_string()).collect();
        if ended == CampaignEnd::Interrupted && !seeds.is_empty() {
            let noun = crate::report::pluralise(seeds.len(), run);
            self.terminal.note(format_args!("interrupted while running {noun} {}", seeds.join(", ")));
        }
    }
}

/// Prints what is about to run. `seeds` is `None` if time is the limit.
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
        if arguments.verbose { format!(", {}", engines_text(&config.subject, config.engines)) } else { String::new() };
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

fn engines_text(subject: &Subject, engines: Engines) -> String {
    match engines {
        Engines::Both => {
            format!("simulation engines: event, stack (1 seed in {FULL_STACK_EVERY}), turmoil (1 in {TURMOIL_EVERY})")
        }
        Engines::Event => subject.engine_words(Engine::Event),
        Engines::Stack => subject.engine_words(Engine::Stack),
        Engines::Turmoil => subject.engine_words(Engine::Turmoil),
    }
}
