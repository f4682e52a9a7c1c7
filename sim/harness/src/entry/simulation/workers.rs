//! Starts the worker processes of a parallel check, which run its seeds in advance.
//!
//! * A **worker** is the test's own executable, started again for this test alone. It runs the test up to the first check on the
//!   test's thread, serves that check, and exits. So only the first check of a test has workers, and nothing after it runs twice.
//! * The check still takes its seeds in order. It uses a worker's result only if that seed has passed, and runs any other seed
//!   itself. So verdict, report and fingerprint are those of a single process, whatever happens to the workers.
//! * The setup is a seed and the digest of its plan, by which a worker verifies that it has reached the same check.

use std::{
    cell::Cell,
    collections::BTreeMap,
    env, io,
    num::NonZero,
    process::{self, Command},
    thread,
};

use crate::{
    campaigns::{
        result::SeedResult,
        workers::{
            Link as _, Message, Pool,
            process::{Connection, Launcher},
        },
    },
    runs::engines::Engines,
};

/// The environment variable that makes a process a worker. Its value is the name of the test's thread.
const VARIABLE: &str = "DACAPO_WORKER_OF_CHECK";

/// With fewer seeds, it is not worth starting processes.
const SEEDS_MIN: usize = 4;

thread_local! {
    static HAS_CHECKED: Cell<bool> = const { Cell::new(false) };
}

/// Whether this is the first check of its test. Each check calls it once.
pub(super) fn is_first_check() -> bool {
    !HAS_CHECKED.replace(true)
}

/// The workers of one check, and the results that they have delivered.
pub(super) struct TestWorkers {
    pub(super) pool: Pool,
    results: BTreeMap<u64, SeedResult>,
}

impl TestWorkers {
    /// Starts one worker for each core. Returns `None` if workers cannot help, or if the test's name is unknown.
    pub(super) fn start(seeds: &[u64], digest: &dyn Fn(u64) -> Option<u64>) -> Option<Self> {
        let cores = thread::available_parallelism().map_or(1, NonZero::get);
        // A worker starts no workers.
        if cores == 1 || env::var_os(VARIABLE).is_some() || seeds.len() < SEEDS_MIN {
            return None;
        }
        let (program, test) = (env::current_exe().ok()?, thread::current().name()?.to_owned());
        let command = Box::new(move || {
            let mut command = Command::new(&program);
            // A test runs on a thread of its name, unless it has its own `main`.
            match test.as_str() {
                "main" => command.args(env::args_os().skip(1)),
                test => command.args([test, "--exact", "--include-ignored"]),
            };
            command.env(VARIABLE, &test);
            command
        });
        let setup = format!("{} {}", seeds[0], digest(seeds[0])?);
        let launcher = Launcher { command, setup, engines: Engines::default(), replaces: false };
        Some(Self { pool: Pool::of_processes(cores.min(seeds.len()), launcher).ok()?, results: BTreeMap::new() })
    }

    /// The result of a seed that has passed in a worker; waits if it is still running. On `None`, the caller must run the seed.
    pub(super) fn passed(&mut self, seed: u64) -> Option<SeedResult> {
        self.pool.withdraw(seed);
        while self.pool.in_flight().any(|running| running == seed) {
            if let Some(Message::Done(result)) = self.pool.receive() {
                self.results.insert(result.seed, result);
            }
        }
        self.results.remove(&seed).filter(|result| result.failure.is_none())
    }
}

/// Returns at once, unless this process is a worker. Then it runs the seeds that it is sent, and ends the process.
pub(super) fn serve_if_worker(digest: &dyn Fn(u64) -> Option<u64>, run: &mut dyn FnMut(u64) -> SeedResult) {
    if env::var(VARIABLE).ok().is_none_or(|test| thread::current().name() != Some(&test)) {
        return;
    }
    let accept = |setup: &str| {
        let own = setup.split(' ').next().and_then(|seed| Some(format!("{seed} {}", digest(seed.parse().ok()?)?)));
        if own.as_deref() == Some(setup) { Ok(()) } else { Err(io::Error::other("this is another check")) }
    };
    let Ok((connection, ())) = Connection::open(accept) else { process::exit(1) };
    while let Some(seed) = connection.next_seed() {
        connection.send(Message::Done(run(seed)));
    }
    process::exit(0)
}
