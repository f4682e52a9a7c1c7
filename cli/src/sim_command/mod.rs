//! `sim` and `replay`: the simulator at the command line.
//!
//! A campaign runs [`dacapo_harness::campaign`] with worker processes ([`worker`]). A replay runs one plan in
//! this process. [`conclusion`] saves what was found, and passes the [report](crate::report) to each output.

pub(crate) mod accepted;
mod alarm;
pub(crate) mod arguments;
pub(crate) mod catalogue;
mod commands;
mod conclusion;
mod earlier;
mod engine;
pub(crate) mod explore;
pub(crate) mod failed_seeds;
pub(crate) mod host_logs;
mod info;
pub(crate) mod learned;
pub(crate) mod partition;
mod picture;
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
mod variants;
pub(crate) mod worker;

use dacapo_core::trace::Record;
use dacapo_harness::{Plan, campaign::result::SeedResult, report::FailureReport};
use dacapo_sim::narrate;

use crate::terminal::Terminal;

pub(crate) use crate::report::list_some;
pub(crate) use commands::{engine_flag, program, quote, replay_of_seed};
pub(crate) use conclusion::{FailedRun, SavedFailure};
pub(crate) use engine::{CampaignConfig, demand_planted_bugs, planted_bug, run_seed};
pub(crate) use info::CampaignInfo;
pub(crate) use profile::ShapeArguments;

/// Formats a trace record as a human-readable line.
pub(crate) fn record_line(record: &Record) -> String {
    narrate::line(record).to_string()
}

/// Prints what a plan violates and what led to it, for commands that print the rest themselves.
pub(crate) fn print_violation(terminal: &Terminal, result: &SeedResult, plan: &Plan) {
    if let Some(violated) = result.violated() {
        FailureReport::of(violated, plan).print_beginning(terminal, result.finding().as_ref(), &result.diagnosis());
    }
}
