//! Runs campaigns, replays and merges, from their options to their exit codes.
//!
//! | module | content |
//! |---|---|
//! | `campaign` | `dacapo sim`, step by step |
//! | `options` | what it is asked to do |
//! | `config` | how its plans are drawn and run |
//! | `supervisor` | shows its progress, and tells its failures as they come |
//! | `worker` | its workers |
//! | `alarm` | saves a violation as soon as it is seen |
//! | `trials` | what is special about a recorded test |
//! | `learned` | prints what was learned of that test |
//! | `route_memory` | lets changed routes come first |
//! | `stories` | explains violations |
//! | `info` | what a report needs besides results |
//! | `conclusion` | saves and reports the result |
//! | `partition` | the journal of a partition |
//! | `merge` | `dacapo bugs merge` |
//! | `replay` | `dacapo replay` |

mod alarm;
pub mod campaign;
pub(crate) mod conclusion;
mod config;
mod info;
pub(crate) mod learned;
pub mod merge;
mod options;
pub(crate) mod partition;
pub mod replay;
mod route_memory;
pub(crate) mod stories;
mod supervisor;
pub(crate) mod trials;
pub mod worker;

pub use config::{CampaignConfig, demand_planted_bugs, planted_bug, run_seed};
pub(crate) use info::CampaignInfo;
pub use options::Options;
