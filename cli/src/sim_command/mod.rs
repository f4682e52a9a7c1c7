//! `sim` and `replay`: the simulator at the command line.
//!
//! A campaign is that of [`dacapo_harness::campaign`], with processes as its workers ([`pool`], [`worker`]); a replay
//! runs one plan in this process. [`failure`] and [`summary_text`] print the results for people, [`summary`] for
//! programs.

pub(crate) mod accepted;
mod alarm;
pub(crate) mod arguments;
#[path = "../report/page/mod.rs"]
mod campaign_page;
pub(crate) mod catalogue;
mod earlier;
mod engine;
pub(crate) mod explore;
mod extent;
pub(crate) mod failed_seeds;
#[path = "../report/build/failures.rs"]
mod failure;
#[path = "../report/text.rs"]
mod findings_text;
#[path = "../report/groups.rs"]
mod groups;
mod host_logs;
mod job;
#[path = "../report/junit.rs"]
mod junit;
mod learned;
pub(crate) mod partition;
mod picture;
mod pool;
pub(crate) mod profile;
mod project;
pub(crate) mod repeat;
pub(crate) mod replay;
mod report;
pub(crate) mod report_files;
mod review;
mod route_memory;
mod saved_run;
mod stale_report;
#[path = "../report/json.rs"]
mod summary;
#[path = "../report/terminal.rs"]
mod summary_text;
mod trials;
pub(crate) mod worker;

use dacapo_core::trace::Record;
use dacapo_sim::narrate;

pub(crate) use engine::{CampaignConfig, demand_planted_bugs, planted, run_seed};
pub(crate) use failure::{engine_flag, program, tell, word};
pub(crate) use pool::Pool;
pub(crate) use profile::ShapeArguments;
pub(crate) use summary_text::some_of;
pub(crate) use worker::Answer;

/// A trace record as a line for people.
pub(crate) fn record_line(record: &Record) -> String {
    narrate::line(record).to_string()
}
