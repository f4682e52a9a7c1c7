//! Telling a run that hangs. An endless loop in a handler says nothing, and whoever ends the process takes the seed with
//! it; so a thread looks at all runs, and writes to stderr what does not go on.

use std::{
    io::Write as _,
    sync::{Arc, Once, Weak},
    thread,
    time::Duration,
};

use dacapo_core::underway::{self, Underway};

/// How often it looks.
const EVERY: Duration = Duration::from_secs(1);

/// A call of a service is told after so many seconds: before a test runner loses its patience.
const CALL_SECONDS: u32 = 3;

/// A run that stands still elsewhere is told after so many: judging a long one at its end takes a while.
const RUN_SECONDS: u32 = 20;

static WATCHING: Once = Once::new();

/// Begins to watch this process, if nobody does.
pub fn watch() {
    WATCHING.call_once(|| {
        // Without it a run that hangs is silent, and everything else the same.
        let _ = thread::Builder::new().name("dacapo-hangs".to_owned()).spawn(look);
    });
}

fn look() {
    // Each run, its step, and for how many seconds it has been there.
    let mut seen: Vec<(Weak<Underway>, u64, u32)> = Vec::new();
    loop {
        let before = std::mem::take(&mut seen);
        #[expect(clippy::disallowed_methods, reason = "it is the real time that is watched")]
        thread::sleep(EVERY);
        for run in underway::all() {
            let (step, at) = run.step();
            let same = before.iter().find(|(other, then, _)| other.as_ptr() == Arc::as_ptr(&run) && *then == step);
            let seconds = same.map_or(0, |(.., seconds)| seconds + 1);
            let what = match run.doing() {
                Some(doing) => (seconds == CALL_SECONDS).then(|| format!("{doing}, and has not returned")),
                None => (seconds == RUN_SECONDS).then(|| "a property or the simulator has not returned".to_owned()),
            };
            if let Some(what) = what {
                // Past the capture of tests, which a killed process never prints.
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
