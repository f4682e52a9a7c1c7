//! `dacapo crash`: runs of the store on a simulated disk whose power fails.
//!
//! A run takes about a millisecond, so threads take runs in blocks and only totals are printed. Failures are printed with
//! their seed and the command that repeats them. The same seeds give the same sums and the same fingerprint, whatever
//! the number of threads.

use std::{
    collections::BTreeMap,
    sync::{
        atomic::{AtomicBool, AtomicU64, Ordering},
        mpsc::{self, RecvTimeoutError},
    },
    thread,
    time::Duration,
};

use dacapo_campaign::seed::Seed;
use dacapo_core::digest::digest_of;
use dacapo_picture::words::{count, grouped};
use dacapo_selftest::crash::{
    CrashOutcome, Medium, Verdict, crash_run, followed_forgetting_run, forgetting_run, fork_run,
};
use dacapo_terminal::{
    Progress, ProgressState, Terminal, bad,
    exit::{Exit, Usage},
    good,
    interrupt::Interrupt,
    span,
    stopwatch::Stopwatch,
    strong,
};
use serde::Serialize;

use crate::arguments::DiskName;

/// The first seed unless `--seed` names one.
const FIRST_SEED: Seed = Seed(1);

/// How many runs a thread does before it reports and checks for Ctrl-C.
const BLOCK_RUNS: u64 = 64;

/// At most this many failures are printed individually.
const FAILURES_SHOWN: usize = 10;

/// `crash`
#[derive(Debug, clap::Args)]
pub(crate) struct CrashArguments {
    /// How many runs [default: 10000; 1 with --seed]
    #[arg(short = 'n', long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..))]
    runs: Option<u64>,
    /// The first seed: decimal, hexadecimal with 0x, or a commit hash
    #[arg(long)]
    seed: Option<Seed>,
    /// How the disk behaves
    #[arg(long, value_enum, default_value = "honest")]
    disk: DiskName,
    /// Run a bus that forgets persons, and search the disk for their values
    #[arg(long)]
    forget: bool,
    /// With --forget: also crash and search a following backup
    #[arg(long, requires = "forget", conflicts_with = "fork")]
    follow: bool,
    /// Fork a store, and check what each crash leaves of the fork
    #[arg(long, conflicts_with = "forget")]
    fork: bool,
    /// Threads [default: the number of cores]
    #[arg(short, long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..=1024))]
    jobs: Option<u64>,
}

/// Totals over many runs. `kept`, `noticed` and `broken` count verdicts; the other counters sum fields of `CrashOutcome`.
#[derive(Debug, Default, Serialize)]
struct Sums {
    runs: u64,
    kept: u64,
    noticed: u64,
    broken: u64,
    lives: u64,
    power_cuts: u64,
    torn: u64,
    commits: u64,
    events: u64,
    doubtful_kept: u64,
    doubtful_gone: u64,
    backups: u64,
    beside_backups: u64,
    migrations: u64,
    harm: u64,
    /// What each failing seed has broken.
    #[serde(skip)]
    failures: BTreeMap<u64, String>,
    /// The seed and verdict of the latest run, for the report on a single one.
    #[serde(skip)]
    last: Option<(u64, Verdict)>,
    #[serde(skip)]
    fingerprint: u64,
}

impl Sums {
    /// Adds the outcome of the run with this index.
    fn add_run(&mut self, index: u64, outcome: CrashOutcome) {
        self.runs += 1;
        self.lives += u64::from(outcome.lives);
        self.power_cuts += u64::from(outcome.cuts);
        self.torn += u64::from(outcome.torn);
        self.commits += outcome.commits;
        self.events += outcome.events;
        self.doubtful_kept += u64::from(outcome.doubtful_kept);
        self.doubtful_gone += u64::from(outcome.doubtful_gone);
        self.backups += u64::from(outcome.backups);
        self.beside_backups += u64::from(outcome.beside_backups);
        self.migrations += u64::from(outcome.migrations);
        self.harm += outcome.harm;
        // Addition is commutative, so the result does not depend on which thread finishes first.
        self.fingerprint = self.fingerprint.wrapping_add(digest_of(index, &outcome.fingerprint));
        match &outcome.verdict {
            Verdict::Kept => self.kept += 1,
            Verdict::Noticed(_) => self.noticed += 1,
            Verdict::Broken(how) => {
                self.broken += 1;
                self.failures.insert(outcome.seed, how.clone());
            }
        }
        self.last = Some((outcome.seed, outcome.verdict));
    }

    fn merge(&mut self, other: Self) {
        self.runs += other.runs;
        self.kept += other.kept;
        self.noticed += other.noticed;
        self.broken += other.broken;
        self.lives += other.lives;
        self.power_cuts += other.power_cuts;
        self.torn += other.torn;
        self.commits += other.commits;
        self.events += other.events;
        self.doubtful_kept += other.doubtful_kept;
        self.doubtful_gone += other.doubtful_gone;
        self.backups += other.backups;
        self.beside_backups += other.beside_backups;
        self.migrations += other.migrations;
        self.harm += other.harm;
        self.fingerprint = self.fingerprint.wrapping_add(other.fingerprint);
        self.failures.extend(other.failures);
        self.last = other.last;
    }
}

/// A failing run, for `--json`.
#[derive(Serialize)]
struct FailureLine<'a> {
    seed: Seed,
    how: &'a str,
}

/// The summary, for `--json`.
#[derive(Serialize)]
struct SummaryLine<'a> {
    disk: Medium,
    first_seed: Seed,
    #[serde(flatten)]
    sums: &'a Sums,
    fingerprint: String,
    wall_s: f64,
    runs_per_s: f64,
}

/// Runs `dacapo crash`.
pub(crate) fn run(terminal: &Terminal, arguments: &CrashArguments) -> anyhow::Result<Exit> {
    let medium = medium(arguments.disk);
    if arguments.forget && matches!(medium, Medium::Lying | Medium::Rotting) {
        return Err(Usage::error(
            "such a disk may lose a forgetting; use --forget with --disk honest or --disk failing",
        ));
    }
    if arguments.fork && matches!(medium, Medium::Lying | Medium::Rotting) {
        return Err(Usage::error("such a disk may lose any file; use --fork with --disk honest or --disk failing"));
    }
    let run_one = if arguments.fork {
        fork_run
    } else if arguments.follow {
        followed_forgetting_run
    } else if arguments.forget {
        forgetting_run
    } else {
        crash_run
    };
    let first = arguments.seed.unwrap_or(FIRST_SEED);
    // One seed is one run, unless more are asked for.
    let runs = arguments.runs.unwrap_or(if arguments.seed.is_some() { 1 } else { 10_000 });
    let cores = thread::available_parallelism().map_or(1, usize::from) as u64;
    let jobs = arguments.jobs.unwrap_or(cores).min(runs.div_ceil(BLOCK_RUNS));
    let interrupt = Interrupt::listen()?;
    let watch = Stopwatch::start();
    terminal.note(format_args!(
        "{} {} disk: {} from seed {first}, about four power cuts each",
        strong("crash"),
        arguments.disk.name(),
        count(runs, "run", "runs"),
    ));
    let (sums, interrupted) = explore(terminal, &interrupt, (first, runs, jobs), |seed| run_one(seed, medium));
    let (exit, verdict) = if sums.broken > 0 {
        (Exit::Violated, bad("failed"))
    } else if interrupted {
        (Exit::Interrupted, strong("interrupted"))
    } else {
        (Exit::Passed, good("passed"))
    };
    report(terminal, arguments, first, &sums, watch.elapsed().as_secs_f64());
    terminal.line(format_args!("{verdict} on the {} disk", arguments.disk.name()));
    Ok(exit)
}

fn medium(disk: DiskName) -> Medium {
    match disk {
        DiskName::Honest => Medium::Honest,
        DiskName::Failing => Medium::Failing,
        DiskName::Lying => Medium::Lying,
        DiskName::Rot => Medium::Rotting,
    }
}

/// Does all runs on `jobs` threads. Returns their totals, and whether the user interrupted them.
fn explore(
    terminal: &Terminal,
    interrupt: &Interrupt,
    (first, runs, jobs): (Seed, u64, u64),
    run_one: impl Fn(u64) -> CrashOutcome + Sync,
) -> (Sums, bool) {
    let (next, stop) = (AtomicU64::new(0), AtomicBool::new(false));
    let (sender, receiver) = mpsc::channel::<Sums>();
    let work = |sender: mpsc::Sender<Sums>| {
        while !stop.load(Ordering::Relaxed) {
            let begin = next.fetch_add(BLOCK_RUNS, Ordering::Relaxed);
            if begin >= runs {
                return;
            }
            let mut sums = Sums::default();
            for index in begin..(begin + BLOCK_RUNS).min(runs) {
                sums.add_run(index, run_one(first.plus(index).0));
            }
            if sender.send(sums).is_err() {
                return;
            }
        }
    };
    let mut total = Sums::default();
    let mut progress = Progress::new(Some(runs));
    thread::scope(|scope| {
        for _ in 0..jobs {
            let sender = sender.clone();
            scope.spawn(|| work(sender));
        }
        drop(sender);
        loop {
            match receiver.recv_timeout(Duration::from_millis(100)) {
                Ok(sums) => total.merge(sums),
                Err(RecvTimeoutError::Timeout) => {}
                Err(RecvTimeoutError::Disconnected) => break,
            }
            if interrupt.is_set() {
                stop.store(true, Ordering::Relaxed);
            }
            let state =
                ProgressState { done: total.runs, total: Some(runs), failed: total.broken, ..ProgressState::default() };
            progress.show(terminal, &state);
        }
    });
    progress.finish();
    let interrupted = total.runs < runs;
    (total, interrupted)
}

fn report(terminal: &Terminal, arguments: &CrashArguments, first: Seed, sums: &Sums, wall_s: f64) {
    let disk = arguments.disk.name();
    if sums.runs == 1
        && let Some((seed, Verdict::Noticed(how))) = &sums.last
    {
        terminal.line(format_args!("{} seed {seed}: {how}", strong("detected")));
    }
    let line = |name: &str, text: String| terminal.status(name, text);
    line(
        "runs",
        format!(
            "{}: {} lost nothing, {} lost data and detected it, {} failed",
            grouped(sums.runs),
            grouped(sums.kept),
            grouped(sums.noticed),
            grouped(sums.broken)
        ),
    );
    line(
        "power cuts",
        format!(
            "{}; power cuts and kills during a write or a sync: {}; the store was opened {} times",
            grouped(sums.power_cuts),
            grouped(sums.torn),
            grouped(sums.lives)
        ),
    );
    line("commits", format!("{} acknowledged, with {} events", grouped(sums.commits), grouped(sums.events)));
    line(
        "interrupted",
        format!(
            "{} commits: {} were complete afterwards, {} were absent",
            grouped(sums.doubtful_kept + sums.doubtful_gone),
            grouped(sums.doubtful_kept),
            grouped(sums.doubtful_gone)
        ),
    );
    if arguments.fork {
        line("forks", format!("{} made and compared with their originals", grouped(sums.backups)));
    } else if arguments.forget {
        line("backups", format!("{} made and searched", grouped(sums.backups)));
    } else {
        let beside = grouped(sums.beside_backups);
        line("backups", format!("{} made and restored, with {beside} commits during the copy", grouped(sums.backups)));
        line("migrations", format!("{} runs began with a file of an older schema", grouped(sums.migrations)));
    }
    if sums.harm > 0 {
        line("disk faults", format!("{} syncs that failed or lied, or bits that flipped", grouped(sums.harm)));
    }
    let rate = sums.runs as f64 / wall_s.max(0.001);
    line("time", format!("{}, {} runs/s", span(wall_s), grouped(rate as u64)));
    line("fingerprint", format!("{:016x}", sums.fingerprint));
    for (seed, how) in sums.failures.iter().take(FAILURES_SHOWN) {
        terminal.object("failure", &FailureLine { seed: Seed(*seed), how });
        terminal.line(format_args!("{} seed {seed}: {how}", bad("FAILED")));
        let kind = if arguments.fork {
            " --fork"
        } else if arguments.follow {
            " --forget --follow"
        } else if arguments.forget {
            " --forget"
        } else {
            ""
        };
        terminal.line(format_args!("       repeat with: dacapo crash{kind} --disk {disk} --seed {seed}"));
    }
    let fingerprint = format!("{:016x}", sums.fingerprint);
    let summary =
        SummaryLine { disk: medium(arguments.disk), first_seed: first, sums, fingerprint, wall_s, runs_per_s: rate };
    terminal.object("crash", &summary);
}
