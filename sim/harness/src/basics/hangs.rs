//! Reports runs that hang. An endless loop in a handler prints nothing, and the seed is lost when the process is killed.
//! So a watchdog thread checks all runs, and writes to stderr which of them makes no progress.

use std::{
    io::Write as _,
    sync::{Arc, Once, Weak},
    thread,
    time::Duration,
};

use dacapo_core::underway::{self, Underway};

/// How often the watchdog checks the runs.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// A call into a service is reported after this many seconds, which is before a test runner times out.
const CALL_SECONDS: u32 = 3;

/// A run that is stuck elsewhere is reported after this many seconds. Judging a long run at its end takes a while.
const RUN_SECONDS: u32 = 20;

static WATCHING: Once = Once::new();

/// Starts the watchdog thread, unless it is running already.
pub fn watch() {
    WATCHING.call_once(|| {
        // An error is ignored: without the thread, a run that hangs is only not reported.
        let _ = thread::Builder::new().name("dacapo-hangs".to_owned()).spawn(run_watchdog);
    });
}

fn run_watchdog() {
    // Each run, its step, and for how many seconds it has been there.
    let mut seen: Vec<(Weak<Underway>, u64, u32)> = Vec::new();
    loop {
        let before = std::mem::take(&mut seen);
        #[expect(clippy::disallowed_methods, reason = "it is the real time that is watched")]
        thread::sleep(POLL_INTERVAL);
        for run in underway::all() {
            let (step, at) = run.step();
            let same = before.iter().find(|(other, then, _)| other.as_ptr() == Arc::as_ptr(&run) && *then == step);
            let seconds = same.map_or(0, |(.., seconds)| seconds + 1);
            let what = match run.doing() {
                Some(doing) => (seconds == CALL_SECONDS).then(|| format!("{doing}, and has not returned")),
                None => (seconds == RUN_SECONDS).then(|| "a property or the simulator has not returned".to_owned()),
            };
            if let Some(what) = what {
                // Writes to stderr directly, because a killed test process never prints its captured output.
                let _ = writeln!(
                    std::io::stderr(),
                    "seed {} hangs after step {step} ({at}): {what} for {seconds} s",
                    run.seed
                );
            }
            seen.push((Arc::downgrade(&run), step, seconds));
        }
    }
}
