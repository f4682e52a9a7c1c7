//! Campaigns: the loop over seeds, the runs of each, their sums and the verdict. `dacapo sim` and tests share all of these.
//!
//! Each run is single-threaded. The results are put together in the order of the seeds, so they do not depend on the workers.
//!
//! | module | content |
//! |---|---|
//! | `schedule` | the driver: which seeds run, and when a campaign ends |
//! | `end` | why it has ended |
//! | `workers` | threads and processes that run seeds |
//! | `pulse` | the progress of a long run |
//! | `partition` | a campaign on many machines |
//! | `mix` | which seeds are light |
//! | `seed` | all runs of one seed |
//! | `examination` | the runs that verify and explain one plan |
//! | `timing` | violations that the simulator's handling of time has caused |
//! | `detailed` | the one run that story, shrinker and page share |
//! | `result` | the result of a seed |
//! | `tally` | the sums of those results |
//! | `tested` | what the runs have tested |
//! | `workflows` | the variants of workflows that they have reached |
//! | `goal` | what the campaign is meant to test |
//! | `extent` | how much a recorded test had to try |
//! | `missed_faults` | faults that have tested nothing |
//! | `verdict` | passed, inconclusive or failed |
//! | `shrink` | the smallest plan that still fails the same way |
//! | `early` | what is told of a failure while it is shrunk |

pub mod detailed;
pub mod early;
pub mod end;
pub mod examination;
pub mod extent;
pub mod goal;
mod missed_faults;
pub mod mix;
pub mod partition;
pub mod pulse;
pub mod result;
pub mod schedule;
pub mod seed;
pub mod shrink;
pub mod tally;
pub mod tested;
mod timing;
pub mod verdict;
pub mod workers;
pub mod workflows;

/// The seeds of a campaign that names none. They are the same in every clone of a project.
pub(crate) fn default_seeds(count: usize) -> Vec<u64> {
    (1..=count as u64).collect()
}
