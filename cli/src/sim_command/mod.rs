//! `sim` and `replay`: the simulator at the command line.
//!
//! A campaign gives seeds to worker processes ([`pool`], [`worker`]) and adds up their results ([`tally`]); a replay
//! runs one plan in this process. `engine` converts the simulator's results into `SeedResult`. [`failure`] and
//! [`summary_text`] print them for people, [`summary`] for programs.

mod campaign_end;
pub(crate) mod catalogue;
mod engine;
pub(crate) mod explore;
mod failure;
pub(crate) mod partition;
mod picture;
mod pool;
mod profile;
pub(crate) mod replay;
mod report;
mod report_files;
mod result;
mod summary;
mod summary_text;
mod tally;
pub(crate) mod worker;

use dacapo_core::trace::Record;
use dacapo_sim::narrate;

pub(crate) use engine::{CampaignConfig, Telling, planted, run_seed, violated_in};
pub(crate) use failure::{engine_flag, program, tell, word};
pub(crate) use pool::Pool;
pub(crate) use profile::ShapeArguments;
pub(crate) use result::{Failure, SeedResult, Violated};

/// A trace record as a line for people.
pub(crate) fn record_line(record: &Record) -> String {
    failure::story_line(&narrate::line(record))
}
