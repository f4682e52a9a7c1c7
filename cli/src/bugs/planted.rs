//! `dacapo bugs planted`: a test of the simulator itself. A table says how many seeds it takes to find each planted
//! bug, how small the failing plan becomes, and which property caught it.
//!
//! For each bug there are several campaigns with disjoint seeds; each runs seed after seed until one fails, or the cap
//! is reached. Campaigns run in parallel, the seeds of one campaign do not: so the table does not depend on the number
//! of workers.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use clap::{Args, ValueEnum as _, builder::PossibleValue};
use dacapo_backends::clock::SystemClock;
use dacapo_campaign::{
    output::provenance::Provenance,
    running::{CampaignConfig, demand_planted_bugs, planted_bug, worker},
    subject::Subject,
};
use dacapo_core::planted::{BUILT_IN, Bug};
use dacapo_engines::shrink;
use dacapo_harness::{
    Minimality, Plan, RunOptions, ShrinkOptions,
    campaigns::{
        result::{SeedFailure, SeedResult},
        workers::Message,
    },
    findings::report::Thoroughness,
};
use dacapo_picture::words::count;
use dacapo_terminal::{
    Terminal, arguments::duration, exit::Exit, interrupt::Interrupt, shell::quote, stopwatch::Stopwatch, strong,
};
use serde::Serialize;

use super::table;
use crate::{arguments::EngineName, sim_command::arguments::Jobs};

/// `bugs planted`
#[derive(Debug, Args)]
pub(crate) struct PlantedArguments {
    /// Plant only this bug; repeatable
    #[arg(long, value_name = "NAME")]
    pub(crate) bug: Vec<String>,
    /// Campaigns per bug, with disjoint seeds
    #[arg(long, value_name = "N", default_value_t = 20, value_parser = clap::value_parser!(u64).range(1..=1_000))]
    pub(crate) campaigns: u64,
    /// How many seeds a campaign tries before it gives up
    #[arg(long, value_name = "N", default_value_t = 500, value_parser = clap::value_parser!(u64).range(1..=100_000))]
    pub(crate) cap: u64,
    /// The scenario to simulate
    #[arg(long, default_value = "bank")]
    pub(crate) scenario: String,
    /// Which faults to inject, and how many; see `dacapo list profiles`
    #[arg(long, default_value = "swarm")]
    pub(crate) profile: String,
    /// The simulation engine
    #[arg(long, value_enum, default_value = "both")]
    pub(crate) engine: EngineName,
    /// How long to shrink the first failing plan of each bug; 0s turns it off
    #[arg(long, value_name = "DURATION", value_parser = duration, default_value = "10s")]
    pub(crate) shrink: Duration,
    #[command(flatten)]
    pub(crate) jobs: Jobs,
    /// Write the table as Markdown, as in benches/planted/README.md
    #[arg(long)]
    pub(crate) markdown: bool,
}

/// One bug's row.
#[derive(Debug, Clone, Serialize)]
pub(crate) struct Row {
    /// The bug's name.
    pub(crate) bug: &'static str,
    /// What goes wrong.
    pub(crate) story: &'static str,
    /// The number of campaigns.
    pub(crate) campaigns: u64,
    /// How many campaigns found the bug.
    pub(crate) found: u64,
    /// Seeds that a campaign tried at most.
    pub(crate) cap: u64,
    /// The seeds that half of the campaigns needed to find the bug. `None` if fewer than half found it.
    pub(crate) seeds_median: Option<u64>,
    /// The seeds that 95 % of the campaigns needed.
    pub(crate) seeds_p95: Option<u64>,
    /// The properties that caught it, and how often each did.
    pub(crate) properties: BTreeMap<String, u64>,
    /// The size of the first failing plan after shrinking.
    pub(crate) shrunk: Option<Small>,
    /// The wall-clock seconds that all its campaigns took.
    pub(crate) wall_s: f64,
}

/// A shrunk plan.
#[derive(Debug, Clone, Serialize)]
pub(crate) struct Small {
    /// The seed of the plan.
    pub(crate) seed: u64,
    /// Faults left.
    pub(crate) faults: usize,
    /// Operations left.
    pub(crate) operations: usize,
    /// Whether each remaining fault and operation is certain to be needed.
    pub(crate) minimality: Minimality,
    /// The wall-clock seconds that shrinking took.
    pub(crate) wall_s: f64,
}

/// Runs the campaigns, and prints the table.
pub(crate) fn run(terminal: &Terminal, arguments: &PlantedArguments) -> anyhow::Result<Exit> {
    demand_planted_bugs(BUILT_IN, "bugs planted")?;
    let bugs: Vec<Bug> = if arguments.bug.is_empty() {
        Bug::ALL.to_vec()
    } else {
        arguments.bug.iter().map(|name| planted_bug(name)).collect::<anyhow::Result<_>>()?
    };
    let interrupt = Interrupt::listen()?;
    terminal.note(format_args!(
        "{} {}, {} of up to {} seeds each",
        strong("bugs planted"),
        count(bugs.len() as u64, "bug", "bugs"),
        count(arguments.campaigns, "campaign", "campaigns"),
        arguments.cap,
    ));
    let watch = Stopwatch::start();
    let mut rows = Vec::new();
    for bug in bugs {
        let Some(row) = run_campaigns(arguments, bug, &interrupt)? else { return Ok(Exit::Interrupted) };
        terminal.object("planted", &row);
        terminal.note(table::format_row(&row));
        rows.push(row);
    }
    let provenance = Provenance::here();
    if arguments.markdown {
        terminal.line(table::markdown(&rows, &command(arguments), &provenance));
    } else {
        table::write(terminal, &rows, watch.elapsed().as_secs_f64(), &provenance);
    }
    // A bug that is never found is a gap in the simulator.
    Ok(if rows.iter().all(|row| row.found > 0) { Exit::Passed } else { Exit::Inconclusive })
}

/// The command that reproduces the table.
fn command(arguments: &PlantedArguments) -> String {
    let mut command = format!("dacapo bugs planted --campaigns {} --cap {}", arguments.campaigns, arguments.cap);
    for bug in &arguments.bug {
        command += " --bug ";
        command += bug;
    }
    let engine = arguments.engine.to_possible_value();
    let engine = engine.as_ref().map_or("both", PossibleValue::get_name);
    let defaults = [
        ("scenario", arguments.scenario.as_str(), "bank"),
        ("profile", arguments.profile.as_str(), "swarm"),
        ("engine", engine, "both"),
    ];
    for (flag, value, default) in defaults {
        if value != default {
            command.extend([" --", flag, " ", quote(value).as_str()]);
        }
    }
    command
}

/// One campaign of one bug.
#[derive(Debug, Default)]
struct Campaign {
    tried: u64,
    in_flight: bool,
    found: Option<(String, Plan)>,
}

/// Returns the name of a built-in scenario in which the bug can show.
fn scenario_for(bug: Bug) -> &'static str {
    match bug {
        Bug::OldReleaseGetsNewType => dacapo_campaign::subject::built_in::rolling_update::NAME,
        Bug::CallKeyByPlace
        | Bug::CauseByPlace
        | Bug::ConflictIsFinal
        | Bug::CallOutlivesKey
        | Bug::UntriedRecordOutlivesTerm => dacapo_campaign::subject::built_in::renewals::NAME,
        Bug::MoveForgetsLateEvents => dacapo_campaign::subject::built_in::moving_consumer::NAME,
        Bug::OwnedLanesFirst | Bug::LanesReadAhead | Bug::TimerOutlivesCancel | Bug::TimerFiresEarly => {
            dacapo_campaign::subject::built_in::subscriptions::NAME
        }
        Bug::TornRead => dacapo_campaign::subject::built_in::totals::NAME,
        _ => "bank",
    }
}

/// Runs all campaigns of one bug. Returns `None` if the user interrupted them.
fn run_campaigns(arguments: &PlantedArguments, bug: Bug, interrupt: &Interrupt) -> anyhow::Result<Option<Row>> {
    let watch = Stopwatch::start();
    // Some bugs cannot show in the default scenario or profile, so these are replaced by ones in which they can.
    let scenario = match arguments.scenario.as_str() {
        "bank" => scenario_for(bug),
        named => named,
    };
    let needed = match bug {
        Bug::FollowerSkipsLateCompletions => dacapo_harness::Profile::named("follower"),
        _ => dacapo_harness::plans::cluster::profile_for(bug),
    };
    let needed = needed.filter(|_| arguments.profile == "swarm");
    let profile = needed.as_ref().map_or(&arguments.profile, |needed| &needed.name);
    let config = CampaignConfig {
        engines: arguments.engine.engines(),
        telling: Thoroughness::Brief,
        ..CampaignConfig::new(&Subject::parse(scenario)?, profile, Some(bug.name()), false)?
    }
    .fit_engines()?;
    let jobs = arguments.jobs.count().min(arguments.campaigns as usize);
    let mut pool = worker::start(&config, jobs)?;
    let mut campaigns: Vec<Campaign> = (0..arguments.campaigns).map(|_| Campaign::default()).collect();
    loop {
        if interrupt.is_set() {
            return Ok(None);
        }
        while pool.in_flight().len() < jobs {
            let is_ready = |it: &Campaign| !it.in_flight && it.found.is_none() && it.tried < arguments.cap;
            let Some(index) = campaigns.iter().position(is_ready) else { break };
            let campaign = &mut campaigns[index];
            campaign.in_flight = true;
            // Each campaign has `cap` consecutive seeds, and the first begins at 1. So a result's seed tells its campaign.
            pool.submit(index as u64 * arguments.cap + campaign.tried + 1);
        }
        if pool.in_flight().len() == 0 {
            break;
        }
        if let Some(Message::Done(result)) = pool.receive() {
            let index = (result.seed - 1) / arguments.cap;
            let campaign = &mut campaigns[index as usize];
            campaign.in_flight = false;
            campaign.tried += 1;
            campaign.found = detection(result)?;
        }
    }
    drop(pool);
    let mut row = build_row(bug, arguments, &campaigns);
    row.wall_s = rounded(watch.elapsed().as_secs_f64());
    if let Some(plan) = campaigns.into_iter().find_map(|campaign| campaign.found).map(|(_, plan)| plan) {
        row.shrunk = shrink_plan(arguments, &plan)?;
    }
    Ok(Some(row))
}

/// The property that a run broke, if it did, and its plan.
fn detection(result: SeedResult) -> anyhow::Result<Option<(String, Plan)>> {
    match result.failure {
        None => Ok(None),
        Some(SeedFailure::Violated(violated)) => Ok(Some((violated.property, Plan::from_json(&violated.plan)?))),
        Some(SeedFailure::Differs(words)) => anyhow::bail!("two runs of seed {} differ: {words}", result.seed),
        Some(SeedFailure::Harness(reason) | SeedFailure::Unusable(reason) | SeedFailure::Undecided(reason)) => {
            anyhow::bail!("the simulator failed at seed {}: {reason}", result.seed)
        }
    }
}

fn build_row(bug: Bug, arguments: &PlantedArguments, campaigns: &[Campaign]) -> Row {
    let mut tried: Vec<u64> = campaigns.iter().filter(|it| it.found.is_some()).map(|it| it.tried).collect();
    tried.sort_unstable();
    let mut properties: BTreeMap<String, u64> = BTreeMap::new();
    for (property, _) in campaigns.iter().filter_map(|campaign| campaign.found.as_ref()) {
        *properties.entry(property.clone()).or_default() += 1;
    }
    Row {
        bug: bug.name(),
        story: bug.story(),
        campaigns: arguments.campaigns,
        found: tried.len() as u64,
        cap: arguments.cap,
        seeds_median: quantile(&tried, arguments.campaigns, 50),
        seeds_p95: quantile(&tried, arguments.campaigns, 95),
        properties,
        shrunk: None,
        wall_s: 0.0,
    }
}

/// The number of seeds that was enough for `percent` of all campaigns. `tried` is sorted, and omits those that found nothing.
fn quantile(tried: &[u64], campaigns: u64, percent: u64) -> Option<u64> {
    let rank = (campaigns * percent).div_ceil(100).max(1);
    tried.get(usize::try_from(rank - 1).ok()?).copied()
}

fn shrink_plan(arguments: &PlantedArguments, plan: &Plan) -> anyhow::Result<Option<Small>> {
    if arguments.shrink.is_zero() {
        return Ok(None);
    }
    let watch = Stopwatch::start();
    let scenario = Subject::parse(&plan.scenario)?.scenario()?;
    let options = ShrinkOptions {
        run: RunOptions { engine: arguments.engine.for_seed(plan.seed), ..RunOptions::default() },
        budget: Some((Arc::new(SystemClock::default()), arguments.shrink)),
        jobs: arguments.jobs.count(),
    };
    let shrunk = shrink(&*scenario, plan, &options)?;
    Ok(Some(Small {
        seed: plan.seed,
        faults: shrunk.plan.faults.len(),
        operations: shrunk.plan.operations.len(),
        minimality: shrunk.minimality,
        wall_s: rounded(watch.elapsed().as_secs_f64()),
    }))
}

fn rounded(seconds: f64) -> f64 {
    (seconds * 1e3).round() / 1e3
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_quantile_counts_campaigns_that_found_nothing_as_longer_than_any() {
        let tried: Vec<u64> = (1..=19).collect();
        assert_eq!(quantile(&tried, 20, 50), Some(10));
        assert_eq!(quantile(&tried, 20, 95), Some(19));
        assert_eq!(quantile(&tried[..18], 20, 95), None, "two of twenty found nothing");
        assert_eq!(quantile(&[7], 1, 50), Some(7));
        assert_eq!(quantile(&[], 1, 50), None);
    }
}
