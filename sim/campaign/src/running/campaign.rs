//! `dacapo sim`: runs a campaign of many seeds on worker processes, and then judges and reports it.

use std::{cell::LazyCell, collections::BTreeSet, sync::Arc};

use dacapo_harness::{
    Engine, Engines,
    campaigns::{
        detailed::DetailedRuns,
        end::CampaignEnd,
        extent::Extent,
        goal::Goal,
        partition::{Partition, share::Share},
        schedule::Schedule,
        tally::Tally,
        verdict::Verdict,
    },
    runs::{
        engines::{FULL_STACK_EVERY, TURMOIL_EVERY},
        marks::one_in,
    },
};
use dacapo_terminal::{
    Progress, ProgressState, Terminal,
    exit::Exit,
    interrupt::{Interrupt, SearchClock},
    stopwatch::Stopwatch,
    strong,
};

use super::{Options, supervisor::Supervisor};
use crate::{
    bugs::{
        base::saver::FailureSaver,
        earlier::{self, Earlier},
        review::Review,
    },
    output::{
        report_files::StartInfo,
        work_directory::{self, WorkDirectory},
    },
    report::junit::Junit,
    running::{
        CampaignConfig, CampaignInfo,
        alarm::Alarm,
        conclusion::{Outputs, report},
        partition, route_memory, stories, trials, worker,
    },
    seed::Seed,
    subject::{Subject, accepted, programs::Suite},
};

/// This many seeds reach all but the rare coverage marks of the profile `swarm`, in less than a minute.
const DEFAULT_SEEDS: u64 = 100;
/// The maximum number of seeds with `--until-covered`.
const SEEDS_UNTIL_COVERED: u64 = 10_000;
/// The first seed unless `--seed` names one.
const FIRST_SEED: Seed = Seed(1);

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

/// Returns what is simulated, and the name of its profile. That may build images, so it is called once the report has begun.
pub type FindSubject<'a> = &'a dyn Fn() -> anyhow::Result<(Subject, String)>;

/// Runs a campaign.
pub fn run(terminal: &Terminal, options: &Options, find: FindSubject<'_>) -> anyhow::Result<Exit> {
    let beginning = StartInfo::now(partition::report_directory(options));
    let junit = options.junit.as_deref().map(Junit::begin).transpose()?;
    let ran = begin(options, find, &beginning)
        .and_then(|config| run_campaign(terminal, options, &config, &beginning, junit.as_ref()));
    ran.inspect_err(|error| {
        beginning.write_error(error);
        crate::report::github::publish_error(terminal, error);
        // If this fails too, the first error is still the one to report.
        let _ = junit.as_ref().map(|junit| junit.write_error(&dacapo_terminal::secrets::masked_error(error)));
    })
}

/// Builds the campaign's configuration, and replaces the report of an earlier campaign.
fn begin(options: &Options, find: FindSubject<'_>, beginning: &StartInfo) -> anyhow::Result<CampaignConfig> {
    if options.partition.is_some() {
        beginning.remove_earlier_journal()?;
    }
    beginning.remove_earlier_report()?;
    // Images are built next. A partition writes nothing yet, since its directory would make its images differ from the others'.
    if beginning.directory.is_some() && options.partition.is_none() {
        beginning.write_undated()?;
    }
    let config = build_config(options, find)?;
    // Errors in the acceptances are reported here, because workers read them too, but cannot explain what is wrong.
    accepted::read_all(&config.subject)?;
    if beginning.directory.is_some() || config.subject.has_test() {
        beginning.write_unfinished()?;
    }
    Ok(config)
}

/// The seeds of all partitions together, in the order in which they run.
fn seeds_in_order<'a>(options: &Options, suite: Option<&'a Suite>, first: Seed) -> Box<dyn Iterator<Item = u64> + 'a> {
    let limit = seed_count(options, suite.is_some()).map_or(usize::MAX, |seeds| seeds as usize);
    match suite {
        Some(suite) if route_memory::is_used(options) => Box::new(suite.ordered_seeds().take(limit)),
        Some(suite) => Box::new(suite.seeds_from(first.0).take(limit)),
        None => Box::new((0..u64::MAX).map(move |offset| first.plus(offset).0).take(limit)),
    }
}

fn build_config(options: &Options, find: FindSubject<'_>) -> anyhow::Result<CampaignConfig> {
    let (subject, profile) = find()?;
    let subject = if options.partition.is_some() { subject.portable() } else { subject };
    let is_of_programs = subject.is_programs();
    // Programs show their key lifetimes only with their calls.
    if !is_of_programs && let Some(sentence) = dacapo_engines::key_lifetime_missing(&subject.scenario()?.services()) {
        return Err(dacapo_terminal::exit::Usage::error(sentence));
    }
    CampaignConfig {
        telling: stories::for_workers(options, &subject),
        engines: if is_of_programs { Engines::Event } else { options.engines },
        ..CampaignConfig::new(&subject, &profile, options.bug.as_deref(), options.verify)?
    }
    .strict_if(options.strict)
    .fit_engines()
}

/// Returns how many seeds to run, or `None` if time or the number of trials is the limit.
fn seed_count(options: &Options, has_test: bool) -> Option<u64> {
    match (options.seeds, options.time) {
        (Some(seeds), _) => Some(seeds),
        (None, Some(_)) => None,
        (None, None) if has_test && options.first_seed(true).is_none() => None,
        (None, None) if options.until_covered.is_some() => Some(SEEDS_UNTIL_COVERED),
        // `--seed 42` alone means that seed only.
        (None, None) => Some(if options.seed.is_some() { 1 } else { DEFAULT_SEEDS }),
    }
}

fn run_campaign(
    terminal: &Terminal,
    options: &Options,
    config: &CampaignConfig,
    beginning: &StartInfo,
    junit: Option<&Junit>,
) -> anyhow::Result<Exit> {
    let provenance = &beginning.provenance;
    let directory = WorkDirectory::open(&options.bugs)?;
    let watch = Stopwatch::start();
    // `suite` has the trials, if there is a test.
    let suite = trials::learn(terminal, options, config)?;
    let interrupt = Interrupt::listen()?;
    let seeds = seed_count(options, suite.is_some());
    let mut goal = config.goal()?;
    if options.until_covered.is_some() {
        // The campaign does not wait for marks that are too rare to be expected within its seeds.
        goal.marks.retain(|mark| one_in(mark.name, &config.profile).is_none_or(|runs| runs < SEEDS_UNTIL_COVERED));
    }
    let first = options.first_seed(suite.is_some()).unwrap_or(FIRST_SEED);
    let all_seeds = || seeds_in_order(options, suite, first);
    let engine_of = |seed| config.engines.of(seed);
    let mut share = partition::begin(options, config, first, seeds, provenance)?;
    // "Here" means in this partition. The count is lazy, because the number of trials may be known only later.
    let count_here =
        LazyCell::new(|| options.partition.unwrap_or(Partition::WHOLE).deal(all_seeds(), engine_of).count() as u64);
    let seeds_here = if options.partition.is_some() { seeds.map(|_| *count_here) } else { seeds };
    if suite.is_none() {
        announce(terminal, options, config, first, seeds);
    }
    let has_used =
        |share| interrupt.is_set() || options.time.is_some_and(|time| watch.elapsed() >= time.mul_f64(share));
    let earlier = replay_earlier_bugs(terminal, options, config, suite, &has_used)?;
    let jobs = options.jobs;
    let jobs = jobs.min(seeds_here.map_or(jobs, |seeds| seeds.max(1) as usize));
    let mut saver = FailureSaver::new(&options.bugs, options.shrinking, Arc::new(SearchClock::begin()?), options.jobs);
    let scenario = config.subject.scenario()?;
    let mut supervisor = Supervisor {
        terminal,
        config,
        provenance,
        expected: &goal.marks,
        pool: worker::start(config, jobs)?,
        jobs,
        directory,
        interrupt,
        watch: &watch,
        time: options.time,
        progress: Progress::new(seeds_here),
        status: ProgressState { total: seeds_here, has_test: suite.is_some(), ..ProgressState::default() },
        alarm: Alarm { terminal, subject: &config.subject, scenario: &*scenario, provenance, junit },
        saver: &mut saver,
        pending_stories: earlier.iter().filter(|it| it.story_delay().is_some_and(|time| !time.is_zero())).collect(),
        new_violation: None,
        reported_seeds: Vec::new(),
        printed_findings: BTreeSet::new(),
        trial_count: &|| suite?.count().is_some().then(|| *count_here),
        unsorted: (suite.is_some() && route_memory::is_used(options)).then(Vec::new),
        has_added_seeds: false,
    };
    let schedule = Schedule {
        goal: &goal,
        seeds: &mut all_seeds(),
        engine_of: &engine_of,
        keep_going: options.keep_going || suite.is_some(),
        until_covered: options.until_covered,
        share: share.as_mut(),
    };
    let mut tally = Tally::of(&config.profile);
    let ended = schedule.run(&mut supervisor, &mut tally)?;
    let tally = supervisor.sorted_tally().unwrap_or(tally);
    supervisor.finish(ended, &tally);
    let finished = FinishedCampaign { config, suite, tally, ended, earlier, share, goal, beginning, watch };
    conclude(terminal, options, finished, &mut saver, Outputs { directory: beginning.directory.as_deref(), junit })
}

/// Runs the saved and promoted bugs. Only the first partition does so, and no campaign of a single seed or a planted bug.
fn replay_earlier_bugs(
    terminal: &Terminal,
    options: &Options,
    config: &CampaignConfig,
    suite: Option<&Suite>,
    has_used: &dyn Fn(f64) -> bool,
) -> anyhow::Result<Vec<Earlier>> {
    let is_one_seed = options.seeds.is_none() && seed_count(options, suite.is_some()) == Some(1);
    if is_one_seed || config.bug.is_some() {
        return Ok(Vec::new());
    }
    let mut all = earlier::read(&options.bugs, &config.subject)?;
    if options.partition.is_none_or(Partition::is_first) {
        earlier::replay(terminal, &mut all, config, suite, has_used)?;
    }
    Ok(all)
}

/// Judges a campaign, and reports it.
fn conclude(
    terminal: &Terminal,
    options: &Options,
    finished: FinishedCampaign<'_>,
    saver: &mut FailureSaver,
    files: Outputs<'_>,
) -> anyhow::Result<Exit> {
    let FinishedCampaign { config, suite, mut tally, ended, mut earlier, share, goal, beginning, watch } = finished;
    if let Some(suite) = suite {
        route_memory::save(terminal, suite, &tally);
    }
    let is_limited = (options.seeds.is_some() || options.time.is_some()) && ended != CampaignEnd::Interrupted;
    let of_test = suite.map_or_default(|suite| suite.extent(&goal, &tally, is_limited));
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
    let mut review = Review::of(&earlier, &config.subject, &mut tally, &options.bugs, &detailed)?;
    if extent.is_complete(&tally, ended) {
        review.warn_of_unused(&earlier, &config.subject, &tally)?;
    }
    if let Some(share) = share.filter(|_| ended != CampaignEnd::Interrupted) {
        share.end(&partition::End {
            inputs: (!tally.failed.is_empty()).then(|| crate::subject::inputs::digests(&config.subject)),
            wall_s: watch.elapsed().as_secs_f64(),
            clean: beginning.provenance.clean,
            strict: config.is_strict,
            routes: extent.routes.clone(),
            began: Some(beginning.date.clone()),
            extent: extent.clone(),
            earlier,
        })?;
    }
    trials::report_the_rest(terminal, suite, options.verbose);
    let info = CampaignInfo {
        subject: &config.subject,
        profile: &config.profile,
        engines: config.engines,
        ended,
        bug: options.bug.as_deref(),
        expected: &goal.marks,
        review: &review,
        cut: extent.describe_early_end(&tally, ended),
        incomplete: trials::incomplete(suite, &tally, ended),
        as_drawn: true,
        verbose: options.verbose,
        is_replay: false,
        version: options.version,
        wall_s: watch.elapsed().as_secs_f64(),
        provenance: &beginning.provenance,
        began: Some(&beginning.date),
        runs_directory: work_directory::runs_dir(files.directory),
        detailed: &detailed,
        verdict: Verdict::of(&goal, &extent, &tally, ended),
    };
    // A failure to export the images is returned only after the report has been written.
    let needs_images = options.report_images && tally.failed.iter().any(|it| it.violated().is_some());
    let images_report = files.directory.filter(|_| needs_images);
    let exported = images_report
        .map(|report| crate::output::repeat::export_images(terminal, &report.join("repeat"), &config.subject));
    report(terminal, Some(saver), &tally, &info, files)?;
    if let Some(suite) = suite {
        suite.end_snapshots();
    }
    exported.transpose()?;
    Ok(info.verdict.conclusion().into())
}

/// Prints what is about to run. `seeds` is `None` if time is the limit.
fn announce(terminal: &Terminal, options: &Options, config: &CampaignConfig, first: Seed, seeds: Option<u64>) {
    let run = config.subject.run_noun();
    let what = match (seeds, options.time) {
        (Some(1), _) => format!("{run} {first}"),
        (Some(seeds), _) if options.until_covered.is_some() => {
            format!("up to {seeds} {run}s from {first}, until everything is covered")
        }
        (Some(seeds), _) => {
            format!("{} from {first}", config.subject.runs(seeds))
        }
        (None, Some(time)) => format!("{run}s from {first} for {} s", time.as_secs()),
        (None, None) => format!("{run}s from {first}"),
    };
    let what = match options.partition.zip(partition::report_directory(options)) {
        Some((partition, report)) => format!("partition {partition} of {what}, reported in {}", report.display()),
        None => what,
    };
    let bug = config.bug.map(|bug| {
        let story = if options.verbose { format!(" ({})", bug.story()) } else { String::new() };
        format!(", with the planted bug {}{story}", bug.name())
    });
    let engines =
        if options.verbose { format!(", {}", engines_text(&config.subject, config.engines)) } else { String::new() };
    terminal.aside(format_args!(
        "{} {}, profile {}{engines}: {what}{}{}",
        strong("sim"),
        dacapo_harness::plans::secrets::masked_flags(&config.subject.to_string()),
        config.profile,
        if config.verify { ", each run twice" } else { "" },
        bug.unwrap_or_default(),
    ));
    if let crate::subject::Subject::Programs(programs) = &config.subject
        && options.verbose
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
