//! Starts the workers of a campaign, and is what they run: the hidden subcommand `dacapo worker`.
//!
//! The trials of a recorded test share their baselines, so its workers are threads. All others are processes.

use std::{
    panic::{AssertUnwindSafe, catch_unwind},
    process::Command,
};

use anyhow::Context as _;
use dacapo_harness::{
    Tester,
    campaigns::{
        result::SeedResult,
        workers::{
            Link, Message, Pool,
            process::{Connection, Launcher},
        },
    },
};
use dacapo_terminal::exit::Exit;

use super::{CampaignConfig, run_seed};
use crate::{
    seed::Seed,
    subject::{accepted, programs::ImageChoice},
};

/// Starts this many workers.
pub fn start(config: &CampaignConfig, jobs: usize) -> anyhow::Result<Pool> {
    if config.subject.has_test() {
        let config = config.clone();
        return Ok(Pool::of_threads(jobs, move |link| work_or_fail(&config, link))?);
    }
    let program =
        std::env::current_exe().context("cannot find the file of this program, from which workers are started")?;
    let command = Box::new(move || {
        let mut command = Command::new(&program);
        command.arg("worker");
        command
    });
    let launcher = Launcher { command, setup: serde_json::to_string(config)?, engines: config.engines, replaces: true };
    Pool::of_processes(jobs, launcher).context("cannot start a worker process; try fewer with --jobs")
}

/// Serves the campaign that has started this process.
pub fn run() -> anyhow::Result<Exit> {
    // A kernel that schedules by session would keep all workers on one core. This fails only for a worker that was started by hand.
    let _ = rustix::process::setsid();
    let (connection, mut config) = Connection::open(|setup| Ok(serde_json::from_str::<CampaignConfig>(setup)?))
        .context("a worker gets its orders from a campaign; use `dacapo sim`")?;
    config.subject = config.subject.with_images(ImageChoice::pinned(config.images.clone()));
    work_or_fail(&config, &connection);
    Ok(Exit::Passed)
}

/// A worker that cannot work answers each seed with that error.
fn work_or_fail(config: &CampaignConfig, link: &dyn Link) {
    let Err(error) = work(config, link) else { return };
    while let Some(seed) = link.next_seed() {
        link.send(Message::Done(SeedResult::harness(seed, config.engines.of(seed), format!("{error:#}"))));
    }
}

/// Runs each seed that arrives, and sends its progress and its result.
fn work(config: &CampaignConfig, link: &dyn Link) -> anyhow::Result<()> {
    let runner = config.subject.runner()?;
    let tester = Tester::of(runner.scenario());
    let accepted = accepted::read_all(&config.subject)?;
    while let Some(seed) = link.next_seed().map(Seed) {
        let run = || run_seed(config, &*runner, &tester, seed, &accepted, &|message| link.send(message));
        link.send(Message::Done(run_safely(config, seed, run)));
    }
    Ok(())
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
