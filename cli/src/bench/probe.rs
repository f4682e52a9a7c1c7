//! The duration of a durable write on this disk, a lower bound for the latency of a receipt.

use std::{fs::File, io::Write as _, path::Path, time::Duration};

use anyhow::Context as _;
use dacapo_terminal::stopwatch::Stopwatch;
use hdrhistogram::Histogram;

use super::figures::histogram;

/// One page, which is the least that a commit of one event writes.
const BYTES: usize = 4_096;

/// Appends and syncs pages for this long; returns the duration of each in microseconds.
pub(super) fn measure_syncs(directory: &Path, time: Duration) -> anyhow::Result<Histogram<u64>> {
    let path = directory.join("dacapo-bench-probe");
    let context = || format!("cannot write to {}; choose another --directory", directory.display());
    let mut file = File::create(&path).with_context(context)?;
    let mut durations = histogram();
    let page = [0; BYTES];
    let whole = Stopwatch::start();
    while whole.elapsed() < time {
        let one = Stopwatch::start();
        file.write_all(&page).and_then(|()| file.sync_data()).with_context(context)?;
        durations.saturating_record(one.elapsed().as_micros() as u64);
    }
    drop(file);
    std::fs::remove_file(&path).with_context(context)?;
    Ok(durations)
}
