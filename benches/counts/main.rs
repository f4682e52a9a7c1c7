//! Counts the work that fixed seeds of the bank and the large shop do for each successful request, and compares it with
//! `counts.json`. Runs are deterministic, so the counts do not depend on the machine. See README.md.

#![expect(clippy::print_stdout, reason = "the table is its result")]

use std::{
    alloc::System,
    collections::BTreeMap,
    fs,
    path::Path,
    sync::{Arc, Mutex},
};

use anyhow::{Result, bail, ensure};
use dacapo_bank::Bank;
use dacapo_core::trace::{Frame, Record, What};
use dacapo_engines::{lua::LuaScenario, run};
use dacapo_harness::{Engine, Plan, Profile, RunOptions};
use dacapo_properties::Scenario;
use dacapo_service::lua::calls_of_this_thread;
use serde::{Deserialize, Serialize};
use stats_alloc::{INSTRUMENTED_SYSTEM, Region, StatsAlloc};

#[global_allocator]
static ALLOCATOR: &StatsAlloc<System> = &INSTRUMENTED_SYSTEM;

const SEEDS: u64 = 10;

/// A count may be this much higher than the recorded one.
const RISE_MAX_PERCENT: f64 = 5.0;

/// The totals of an application's seeds.
#[derive(Debug, Default, Serialize, Deserialize)]
struct Counts {
    successful_requests: u64,
    frames: u64,
    commits: u64,
    folds: u64,
    calls_of_lua: u64,
    allocations: u64,
    bytes_of_json: u64,
}

/// The contents of `counts.json`.
#[derive(Serialize, Deserialize)]
struct RecordedCounts {
    why: String,
    applications: BTreeMap<String, Counts>,
}

impl Counts {
    fn of(scenario: &dyn Scenario) -> Result<Self> {
        let counts = Arc::new(Mutex::new(Self::default()));
        for seed in 1..=SEEDS {
            let plan = Plan::draw(scenario, seed, &Profile::swarm());
            let options = RunOptions { engine: Engine::Event, ..RunOptions::default() };
            let (region, calls_before) = (Region::new(ALLOCATOR), calls_of_this_thread());
            let outcome = run(scenario, &plan, &options)?;
            let (allocated, calls) = (region.change(), calls_of_this_thread() - calls_before);
            ensure!(outcome.passed(), "seed {seed} of {} fails: {:?}", scenario.name(), outcome.violation);

            // Encoding the frames allocates, so the records are counted in a run of their own.
            let tapped = Arc::clone(&counts);
            let tap = move |record: &Record| tapped.lock().expect("no run has panicked").add(&record.what);
            run(scenario, &plan, &RunOptions { tap: Some(Arc::new(tap)), ..options })?;

            let mut counts = counts.lock().expect("no run has panicked");
            counts.successful_requests += outcome.operations_succeeded;
            counts.calls_of_lua += calls;
            counts.allocations += (allocated.allocations + allocated.reallocations) as u64;
        }
        Ok(std::mem::take(&mut counts.lock().expect("no run has panicked")))
    }

    fn add(&mut self, record: &What) {
        match record {
            What::FrameSent { frame, .. } => {
                let text = match frame {
                    Frame::ToBus(frame) => frame.encode(),
                    Frame::FromBus(frame) => frame.encode(),
                };
                self.frames += 1;
                self.bytes_of_json += text.len() as u64;
            }
            What::CommitDurable { .. } => self.commits += 1,
            What::Applied { .. } | What::Viewed { .. } => self.folds += 1,
            _ => {}
        }
    }

    fn per_request(&self) -> [(&'static str, f64); 6] {
        let totals = [
            ("frames", self.frames),
            ("commits", self.commits),
            ("folds", self.folds),
            ("calls of Lua", self.calls_of_lua),
            ("allocations", self.allocations),
            ("bytes of JSON", self.bytes_of_json),
        ];
        totals.map(|(name, total)| (name, total as f64 / self.successful_requests as f64))
    }
}

/// Prints both counts side by side, and returns the names of those that have risen too much.
fn compare(application: &str, counts: &Counts, recorded: &Counts) -> Vec<String> {
    println!("{application}, for each of {} successful requests:", counts.successful_requests);
    let mut risen = Vec::new();
    for ((name, now), (_, before)) in counts.per_request().into_iter().zip(recorded.per_request()) {
        let percent = if now + before > 0.0 { (now / before - 1.0) * 100.0 } else { 0.0 };
        println!("  {name:<14}{now:>12.2}   recorded {before:>12.2}   {percent:+.1} %");
        if percent > RISE_MAX_PERCENT {
            risen.push(format!("{name} of the {application}"));
        }
    }
    risen
}

fn main() -> Result<()> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let why = match &arguments[..] {
        [] => None,
        [flag, why] if flag == "--renew" && !why.trim().is_empty() => Some(why.clone()),
        _ => bail!("give no argument to compare the counts, or --renew with the reason for their change"),
    };
    ensure!(cfg!(debug_assertions), "assertions allocate, and the recorded counts include that; leave out --release");

    let benches = Path::new(env!("CARGO_MANIFEST_DIR"));
    let (file, shop) = (benches.join("counts/counts.json"), benches.join("sagas/large/shop"));
    let shop = LuaScenario::read(&shop.join("services"), &shop.join("workload.lua"))?;
    let applications =
        BTreeMap::from([("bank".to_owned(), Counts::of(&Bank)?), ("shop".to_owned(), Counts::of(&shop)?)]);

    if let Some(why) = why {
        return Ok(fs::write(file, serde_json::to_string_pretty(&RecordedCounts { why, applications })? + "\n")?);
    }
    let recorded: RecordedCounts = serde_json::from_str(&fs::read_to_string(file)?)?;
    let risen: Vec<String> =
        applications.iter().flat_map(|(name, counts)| compare(name, counts, &recorded.applications[name])).collect();
    ensure!(
        risen.is_empty(),
        "these have risen by more than {RISE_MAX_PERCENT} %: {}; save that work, or run this with --renew and the reason",
        risen.join(", ")
    );
    Ok(())
}
