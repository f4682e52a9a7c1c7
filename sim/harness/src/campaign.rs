//! Campaigns: the loop over seeds, the runs of each, their sums and the verdict. `dacapo sim` and the checks of tests share these.
//!
//! Each run is single-threaded. The results are put together in the order of the seeds, so they do not depend on the workers.

#[doc(hidden)]
pub mod detailed;
#[doc(hidden)]
pub mod end;
#[doc(hidden)]
pub mod examination;
pub mod extent;
pub mod goal;
mod missed_faults;
#[doc(hidden)]
pub mod mix;
#[doc(hidden)]
pub mod pulse;
#[doc(hidden)]
pub mod result;
#[doc(hidden)]
pub mod schedule;
#[doc(hidden)]
pub mod seed;
#[doc(hidden)]
pub mod tally;
mod timing;
#[doc(hidden)]
pub mod verdict;
pub mod workers;

pub use crate::{
    judging::{policy, properties},
    marks::chances::SEEDS_CONCLUSIVE,
};

/// The seeds of a campaign that names none. They are the same in every clone of a project.
pub fn default_seeds(count: usize) -> Vec<u64> {
    (1..=count as u64).collect()
}
