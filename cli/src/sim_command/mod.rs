//! `sim` and `replay`: the simulator at the command line.
//!
//! A campaign is that of [`dacapo_harness::campaign`], with processes as its workers ([`pool`], [`worker`]); a replay
//! runs one plan in this process. [`conclusion`] saves what was found, and gives the [report](crate::report) to
//! each output.

pub(crate) mod accepted;
mod alarm;
pub(crate) mod arguments;
pub(crate) mod catalogue;
mod commands;
mod conclusion;
mod earlier;
mod engine;
pub(crate) mod explore;
mod extent;
pub(crate) mod failed_seeds;
pub(crate) mod host_logs;
mod info;
pub(crate) mod learned;
mod missed_faults;
pub(crate) mod partition;
mod picture;
mod pool;
pub(crate) mod profile;
mod project;
pub(crate) mod repeat;
pub(crate) mod replay;
pub(crate) mod report_files;
mod review;
mod route_memory;
mod saved_run;
mod stale_report;
mod stories;
pub(crate) mod trials;
pub(crate) mod worker;
mod workflows;

use dacapo_core::trace::Record;
use dacapo_harness::{Plan, campaign::result::SeedResult, report::FailureReport};
use dacapo_sim::narrate;

use crate::terminal::Terminal;

pub(crate) use crate::report::some_of;
pub(crate) use commands::{engine_flag, program, replay_of_seed, word};
pub(crate) use conclusion::{FailedRun, SavedFailure};
pub(crate) use engine::{CampaignConfig, demand_planted_bugs, planted, run_seed};
pub(crate) use info::CampaignInfo;
pub(crate) use pool::Pool;
pub(crate) use profile::ShapeArguments;
pub(crate) use worker::Answer;

/// A trace record as a line for people.
pub(crate) fn record_line(record: &Record) -> String {
    narrate::line(record).to_string()
}

/// Prints what a plan violates and what led to it, for verbs that go on in their own way.
pub(crate) fn print_violation(terminal: &Terminal, result: &SeedResult, plan: &Plan) {
    if let Some(violated) = result.violated() {
        FailureReport::of(violated, plan).print_beginning(terminal, result.finding().as_ref(), &result.diagnosis());
    }
}
