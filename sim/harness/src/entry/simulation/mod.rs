//! Checks of many runs, for tests: properties made from closures, saved plans, seeds, and the report of a failure.
//!
//! A [`Check`] runs plans of a [`Runner`](crate::Runner), and judges them by its [`Demands`].
//!
//! | module | content |
//! |---|---|
//! | `check`, `runs` | running saved plans, then seeds |
//! | `workers` | further processes for a parallel check |
//! | `alarm` | reporting and saving a violation before it is examined |
//! | `builder`, `definition` | what the builders named `Simulation` share |
//! | `demands` | what must hold, and what must happen |
//! | `promise`, `situation` | building those two from closures |
//! | `outside` | mocks of external services |
//! | `seen` | what the closures see |
//! | `shape` | the size of a workload, and two ways to generate one |
//! | `faults` | the kinds of faults |
//! | `which` | which seeds or plan to run, and how the environment overrides that |
//! | `checked`, `error`, `failure` | the results of a check |
//! | `summary` | what a check prints |
//! | `part` | a check on many machines |
//! | `picture` | the run of a failure as a page |
//! | `workflows` | saving the variants of the workflows of a check |
//! | `save` | where the plans and pictures of failures are saved |

mod alarm;
mod builder;
mod check;
mod checked;
mod definition;
mod demands;
mod error;
mod failure;
mod faults;
mod outside;
mod part;
mod picture;
mod promise;
mod runs;
mod save;
mod seen;
mod shape;
mod situation;
mod summary;
mod which;
mod workers;
mod workflows;

#[cfg(feature = "lua")]
pub(crate) use self::seen::Eye;
pub use {
    self::check::Check,
    self::checked::Checked,
    self::definition::Definition,
    self::demands::Demands,
    self::error::{CheckError, SetupError},
    self::failure::Failure,
    self::faults::Faults,
    self::outside::{Outside, outside},
    self::part::MergedCheck,
    self::promise::{Always, Eventually, Promise, promise},
    self::seen::{Answer, Attempt, Observation, Seen},
    self::shape::Shape,
    self::situation::{Situation, Sometimes, mark, situation},
    self::which::{Environment, Which, plan, seed, seeds},
};
