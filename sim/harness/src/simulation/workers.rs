//! Worker processes that run the seeds of a parallel check in advance.
//!
//! * A **worker** is the test's own executable, started again for this test alone. It runs the test up to the first check on the
//!   test's thread, serves that check, and exits. So only the first check of a test has workers, and nothing after it runs twice.
//! * The check still takes its seeds in order. It uses a worker's result only if that seed has passed, and runs any other seed
//!   itself. So verdict, report and fingerprint are those of a single process, whatever happens to the workers.
//! * A worker's standard input is a socket to the check. The worker exits when that closes, even in the middle of a seed.

use std::{
    cell::Cell,
    collections::{BTreeMap, VecDeque},
    env,
    io::{self, BufRead as _, BufReader, Write as _},
    num::NonZero,
    os::{
        fd::{AsFd as _, OwnedFd},
        unix::net::UnixStream,
    },
    process::{self, Child, Command, Stdio},
    sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError, mpsc},
    thread,
};

use dacapo_properties::Judged;
use serde::{Deserialize, Serialize};

use crate::{campaign::result::SeedResult, fault::Family, intern};

/// The environment variable that makes a process a worker. Its value is a [sample](Sample), and the name of the test's thread.
const VARIABLE: &str = "DACAPO_WORKER_OF_CHECK";

/// With fewer seeds, it is not worth starting processes.
const SEEDS_MIN: usize = 4;

/// A seed of the check and the digest of its plan, by which a worker verifies that it has reached the same check.
pub(super) type Sample = (u64, u64);

thread_local! {
    static HAS_CHECKED: Cell<bool> = const { Cell::new(false) };
}

/// Whether this is the first check of its test. Each check calls it once.
pub(super) fn is_first_check() -> bool {
    !HAS_CHECKED.replace(true)
}

/// The workers of one check. Dropping it ends them.
pub(super) struct Pool {
    queue: Arc<SeedQueue>,
    processes: Vec<Child>,
}

/// The queue of seeds that the check shares with the threads that feed the workers.
#[derive(Default)]
struct SeedQueue {
    seeds: Mutex<Seeds>,
    changed: Condvar,
}

#[derive(Default)]
struct Seeds {
    waiting: VecDeque<u64>,
    /// The seeds that workers have taken.
    taken: BTreeMap<u64, Progress>,
    is_closed: bool,
}

enum Progress {
    Running,
    Passed(Box<SeedResult>),
    /// The seed has failed, or its worker has exited.
    Other,
}

impl Pool {
    /// Starts one worker for each core. Returns `None` if workers cannot help, or if the test's name is unknown.
    pub(super) fn start(seeds: usize, (seed, digest): Sample) -> Option<Self> {
        let cores = thread::available_parallelism().map_or(1, NonZero::get);
        // A worker starts no workers.
        if cores == 1 || env::var_os(VARIABLE).is_some() || seeds < SEEDS_MIN {
            return None;
        }
        let mut pool = Self { queue: Arc::default(), processes: Vec::new() };
        for _ in 0..cores.min(seeds) {
            let (mut command, (own_end, other_end)) = (this_test()?, UnixStream::pair().ok()?);
            command.env(VARIABLE, format!("{seed} {digest} {}", thread::current().name()?));
            command.stdin(OwnedFd::from(other_end)).stdout(Stdio::null());
            pool.processes.push(command.spawn().ok()?);
            let queue = Arc::clone(&pool.queue);
            thread::Builder::new().spawn(move || queue.feed(&own_end)).ok()?;
        }
        Some(pool)
    }

    /// Lets the workers run these seeds, in this order.
    pub(super) fn offer(&self, seeds: impl IntoIterator<Item = u64>) {
        self.queue.seeds().waiting.extend(seeds);
        self.queue.changed.notify_all();
    }

    /// The result of a seed that has passed in a worker; waits if it is still running. On `None`, the caller must run the seed.
    pub(super) fn passed(&self, seed: u64) -> Option<SeedResult> {
        let mut seeds = self.queue.seeds();
        seeds.waiting.retain(|waiting| *waiting != seed);
        let is_running = |seeds: &mut Seeds| matches!(seeds.taken.get(&seed), Some(Progress::Running));
        seeds = self.queue.changed.wait_while(seeds, is_running).unwrap_or_else(PoisonError::into_inner);
        if let Progress::Passed(result) = seeds.taken.remove(&seed)? { Some(*result) } else { None }
    }
}

impl Drop for Pool {
    fn drop(&mut self) {
        self.queue.seeds().is_closed = true;
        self.queue.changed.notify_all();
        for process in &mut self.processes {
            // It may have ended already.
            let _ = process.kill().and_then(|()| process.wait());
        }
    }
}

impl SeedQueue {
    fn seeds(&self) -> MutexGuard<'_, Seeds> {
        self.seeds.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Sends seeds to one worker, from its greeting until either side ends.
    fn feed(&self, mut socket: &UnixStream) {
        let mut lines = BufReader::new(socket).lines();
        let mut is_alive = matches!(lines.next(), Some(Ok(_)));
        while is_alive && let Some(seed) = self.take() {
            let reply = writeln!(socket, "{seed}").ok().and_then(|()| lines.next()?.ok());
            is_alive = reply.is_some();
            // A worker replies with `null` for a seed that has not passed.
            let passed = reply.and_then(|line| serde_json::from_str::<Option<WorkerResult>>(&line).ok()?);
            let progress = passed.map_or(Progress::Other, |passed| Progress::Passed(Box::new(passed.into())));
            self.seeds().taken.insert(seed, progress);
            self.changed.notify_all();
        }
    }

    fn take(&self) -> Option<u64> {
        let is_idle = |seeds: &mut Seeds| seeds.waiting.is_empty() && !seeds.is_closed;
        let mut seeds = self.changed.wait_while(self.seeds(), is_idle).unwrap_or_else(PoisonError::into_inner);
        let seed = seeds.waiting.pop_front().filter(|_| !seeds.is_closed)?;
        seeds.taken.insert(seed, Progress::Running);
        Some(seed)
    }
}

/// The command that runs only the current test. A test runs on a thread of its name, unless it has its own `main`.
fn this_test() -> Option<Command> {
    let mut command = Command::new(env::current_exe().ok()?);
    match thread::current().name()? {
        "main" => command.args(env::args_os().skip(1)),
        test => command.args([test, "--exact", "--include-ignored"]),
    };
    Some(command)
}

/// Returns at once, unless this process is a worker. Then it runs the seeds that it is sent, and ends the process.
/// `digest` is that of a seed's plan, and `run` returns the result of a seed that passes.
pub(super) fn serve_if_worker(digest: &dyn Fn(u64) -> Option<u64>, run: &mut dyn FnMut(u64) -> Option<SeedResult>) {
    let Some((seed, expected)) = sample_for_this_thread() else { return };
    if digest(seed) != Some(expected) {
        process::exit(1)
    }
    // An error means that the check has ended.
    let _ = serve(run);
    process::exit(0)
}

fn sample_for_this_thread() -> Option<Sample> {
    let value = env::var(VARIABLE).ok()?;
    let mut words = value.splitn(3, ' ');
    let sample = (words.next()?.parse().ok()?, words.next()?.parse().ok()?);
    (words.next()? == thread::current().name()?).then_some(sample)
}

fn serve(run: &mut dyn FnMut(u64) -> Option<SeedResult>) -> io::Result<()> {
    let mut socket = UnixStream::from(io::stdin().as_fd().try_clone_to_owned()?);
    let (incoming, (sender, seeds)) = (BufReader::new(socket.try_clone()?), mpsc::channel());
    // A thread of its own reads the socket, so that its end stops the process even in the middle of a seed.
    thread::Builder::new().spawn(move || {
        let sent = incoming.lines().map_while(|line| line.ok()?.parse::<u64>().ok());
        sent.for_each(|seed| _ = sender.send(seed));
        process::exit(0)
    })?;
    writeln!(socket, "ready")?;
    for seed in seeds {
        socket.write_all((serde_json::to_string(&run(seed).map(WorkerResult::from))? + "\n").as_bytes())?;
    }
    Ok(())
}

/// A result with the counts that usually stay in the process of its run.
#[derive(Serialize, Deserialize)]
struct WorkerResult {
    result: SeedResult,
    answers: (u64, u64, u64),
    families: Vec<(Family, (u64, u64))>,
    /// The name of each property, and how often it was checked.
    checks: Vec<(String, u64)>,
}

impl From<SeedResult> for WorkerResult {
    fn from(mut result: SeedResult) -> Self {
        let local = std::mem::take(&mut result.local);
        let checks = local.judged.iter().map(|judged| (judged.name.to_owned(), judged.checks)).collect();
        Self { result, answers: local.answers, families: local.families.into_iter().collect(), checks }
    }
}

impl From<WorkerResult> for SeedResult {
    fn from(WorkerResult { mut result, answers, families, checks }: WorkerResult) -> Self {
        let judged = |(name, checks): (String, u64)| Judged {
            name: intern(&name),
            sentence: "",
            source: "",
            checks,
            sometimes: Vec::new(),
        };
        (result.local.answers, result.local.families) = (answers, families.into_iter().collect());
        result.local.judged = checks.into_iter().map(judged).collect();
        result
    }
}
