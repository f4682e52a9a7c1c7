//! A worker process of a campaign: the hidden subcommand `dacapo worker`.
//!
//! A worker is a process of its own, since SQLite's random generator and the panic hook are global to a process; and a
//! session of its own, since a kernel that schedules by session would keep all workers on one core. It reads a
//! [`CampaignConfig`] and then seeds from stdin, a JSON line each, and writes each [`Answer`] as a line to stdout. It ends
//! when its stdin is closed, and on Linux also in the middle of a run when its campaign is killed.

use std::{
    io::{BufRead as _, Write as _},
    panic::{AssertUnwindSafe, catch_unwind},
};

use anyhow::Context as _;
use dacapo_harness::{
    Tester,
    campaign::{pulse::Pulse, result::SeedResult},
};
use serde::{Deserialize, Serialize};

use super::{CampaignConfig, accepted, run_seed};
use crate::{exit::Exit, programs::ImageChoice, seed::Seed};

/// A message from a worker about its current seed.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Answer {
    /// The seed is still running.
    Running(Pulse),
    /// The seed has violated a property. Further runs are finding out more.
    Seen(SeedResult),
    /// The final result. The worker is free for the next seed.
    Done(SeedResult),
}

/// Runs seeds until stdin ends.
pub(crate) fn run() -> anyhow::Result<Exit> {
    // Fails only for a process that leads its group already, such as a worker that was started by hand.
    let _ = rustix::process::setsid();
    #[cfg(target_os = "linux")]
    rustix::process::set_parent_process_death_signal(Some(rustix::process::Signal::KILL))?;
    let mut lines = std::io::stdin().lock().lines();
    let config = lines.next().context("a worker reads its orders from stdin; use `dacapo sim`")??;
    let mut config: CampaignConfig =
        serde_json::from_str(&config).context("cannot decode the order; use `dacapo sim`")?;
    config.subject = config.subject.with_images(ImageChoice::pinned(config.images.clone()));
    let decode = |line: std::io::Result<String>| {
        serde_json::from_str(&line?).context("cannot decode the seed; use `dacapo sim`")
    };
    work(&config, &mut lines.map(decode), &|answer| send(&answer))?;
    Ok(Exit::Passed)
}

/// Runs each seed that arrives, and sends its progress and its result.
pub(super) fn work(
    config: &CampaignConfig,
    seeds: &mut dyn Iterator<Item = anyhow::Result<Seed>>,
    send: &(dyn Fn(Answer) -> anyhow::Result<()> + Sync),
) -> anyhow::Result<()> {
    let runner = config.subject.runner()?;
    let tester = Tester::of(runner.scenario());
    let accepted = accepted::read_all(&config.subject)?;
    for seed in seeds {
        let seed = seed?;
        // Errors of early messages are ignored: if the campaign is gone, sending the result fails too.
        let run = || run_seed(config, &*runner, &tester, seed, &accepted, &|answer| drop(send(answer)));
        send(Answer::Done(run_safely(config, seed, run)))?;
    }
    Ok(())
}

fn send(answer: &Answer) -> anyhow::Result<()> {
    let mut line = serde_json::to_vec(answer)?;
    line.push(b'\n');
    let mut out = std::io::stdout().lock();
    out.write_all(&line)?;
    Ok(out.flush()?)
}

/// Turns a panic outside the simulated run into a failure of the simulator at this seed, so that the campaign continues.
fn run_safely(config: &CampaignConfig, seed: Seed, run: impl FnOnce() -> SeedResult) -> SeedResult {
    catch_unwind(AssertUnwindSafe(run)).unwrap_or_else(|panic| {
        let message = panic
            .downcast_ref::<&str>()
            .map(ToString::to_string)
            .or_else(|| panic.downcast_ref::<String>().cloned())
            .unwrap_or_else(|| "a panic without a message".to_owned());
        SeedResult::harness(seed.0, config.engines.of(seed.0), message)
    })
}
