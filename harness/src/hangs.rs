//! Telling a run that hangs. An endless loop in a handler says nothing, and whoever ends the process takes the seed with
//! it; so a thread looks at all runs, and writes to stderr what does not go on.

use std::{
    io::Write as _,
    sync::{Once, mpsc},
    thread,
    time::Duration,
};

use dacapo_core::underway;

/// How often it looks.
const EVERY: Duration = Duration::from_secs(1);

/// After so many looks at the same call, it is told: no handler takes so long.
const LOOKS: u32 = 10;

static WATCHING: Once = Once::new();

/// Begins to watch this process, if nobody does.
pub fn watch() {
    WATCHING.call_once(|| {
        // Without it a run that hangs is silent, and everything else the same.
        let _ = thread::Builder::new().name("dacapo-hangs".to_owned()).spawn(look);
    });
}

fn look() {
    let (_sender, never) = mpsc::channel::<()>();
    let mut seen: Vec<(u64, u64, u32)> = Vec::new();
    loop {
        // Nobody sends, so this ends with the time.
        let _ = never.recv_timeout(EVERY);
        let mut now = Vec::new();
        for run in underway::all() {
            let ((step, at), Some(doing)) = (run.step(), run.doing()) else { continue };
            let former = seen.iter().find(|(seed, before, _)| (*seed, *before) == (run.seed, step));
            let looks = former.map_or(1, |(_, _, looks)| looks + 1);
            if looks == LOOKS {
                let seconds = EVERY.as_secs() * u64::from(LOOKS);
                // Not captured, as the output of tests is: a process that hangs never prints that.
                let _ = writeln!(
                    std::io::stderr(),
                    "seed {} hangs: after step {step} ({at}), {doing}, and has not returned for {seconds} s",
                    run.seed
                );
            }
            now.push((run.seed, step, looks));
        }
        seen = now;
    }
}
