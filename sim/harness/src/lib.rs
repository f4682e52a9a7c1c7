//! Plans and judges simulated runs. The engines that execute them are not in this crate.
//!
//! A run executes a plan: the operations of customers and the faults, generated from a seed. Anything that can execute
//! plans implements [`Runner`], and gets campaigns, verification, shrinking, blame, saved failures and checks for tests.
//! The crate `dacapo-sim` does so with services on the bus, and exports all of this under its own name.
//!
//! An engine records what happens in a [`Recorder`](recorder::Recorder), which passes the records to the properties. At
//! the end it returns a [`Carried`], from which [`Outcome::judged`] derives the verdict.
//!
//! The modules form layers, listed from the top down. A module names only its own layer and those below; `tools/tidy`
//! checks that. Some items are defined below the module that exports them. `report::early` belongs to the campaigns.
//!
//! | layer | module | content |
//! |---|---|---|
//! | entry points | [`simulation`] | checks for tests |
//! | | `lua` | workloads in Lua, with the feature `lua` |
//! | | [`actions`] | workloads as lists of actions |
//! | | [`bugbase`] | saved failures |
//! | campaigns | [`campaign`] | many seeds |
//! | | [`partition`] | a campaign on many machines |
//! | | [`tested`] | whether a campaign has tested anything |
//! | | `workflows` | the variants of workflows in a campaign |
//! | | [`shrink`](mod@shrink) | the smallest plan that still fails the same way |
//! | findings | `finding` | what makes two violations one finding |
//! | | `acceptance` | findings that do not fail a campaign |
//! | | `report` | a failure in words, for tests and the command line |
//! | | [`verify`](mod@verify) | running a plan twice and comparing |
//! | | [`neighbours`](mod@neighbours) | the same plan with other timings |
//! | | [`blame`](mod@blame) | the step at which a failure became inevitable |
//! | stories | [`explain`](mod@explain) | what led to a violation, in sentences |
//! | | [`recording`] | describing a recorded run: its plan, faults and violation |
//! | runs | [`run`](mod@run) | the trait for executing plans; one run and its outcome |
//! | | [`engine`] | which engines there are, and what they have in common |
//! | | [`engines`] | which engine a campaign uses for a seed |
//! | | `outside` | simulated external services |
//! | | [`liveness`] | when a run without further faults must be complete |
//! | | [`recorder`] | numbering records, fingerprint, properties |
//! | | `judging` | the built-in properties, and which of them fail a campaign |
//! | | `invariants` | how declared workflows and invariants are judged |
//! | | [`marks`] | coverage marks |
//! | | [`shapes`] | whether a campaign still sees something new |
//! | | [`logs`] | what handlers log in a run |
//! | plans | [`plan`] | a plan and its settings, as data |
//! | | [`fault`] | the faults |
//! | | [`profile`] | the ranges from which plans are generated |
//! | | [`swarm`] | generating faults |
//! | | [`cluster`] | plans for several buses on one database |
//! | | `secrets` | masking secrets |
//! | basics | [`cast`] | the names of hosts |
//! | | [`draw`] | random numbers |
//! | | [`seed`] | parsing seeds |
//! | | [`hangs`] | detecting and reporting a run that makes no progress |

mod acceptance;
pub mod actions;
pub mod blame;
pub mod bugbase;
pub mod campaign;
pub mod cast;
pub mod cluster;
mod deadline;
pub mod draw;
#[doc(hidden)]
pub mod engine;
pub mod engines;
pub mod explain;
pub mod fault;
#[doc(hidden)]
pub mod finding;
pub mod hangs;
#[doc(hidden)]
pub mod host_logs;
mod intern;
#[doc(hidden)]
pub mod invariants;
mod judging;
pub mod liveness;
pub mod logs;
#[cfg(feature = "lua")]
pub mod lua;
pub mod marks;
mod mistake;
pub mod neighbours;
#[doc(hidden)]
pub mod outside;
pub mod partition;
pub mod plan;
pub mod profile;
pub mod recorder;
pub mod recording;
#[doc(hidden)]
pub mod report;
pub mod run;
#[doc(hidden)]
pub mod secrets;
pub mod seed;
pub mod shapes;
pub mod shrink;
pub mod simulation;
pub mod swarm;
pub mod tested;
mod text;
pub mod verify;
#[doc(hidden)]
pub mod workflows;

pub use blame::{Blame, BlameError, BlameOptions, Share, blame};
pub use bugbase::BugBase;
pub use dacapo_core::narrate;
pub use deadline::Budget;
pub use engine::{Branch, Carried, Engine};
pub use engines::Engines;
pub use explain::explain;
pub use fault::{Family, Fault, Harm, Trigger};
#[doc(hidden)]
pub use intern::intern;
pub use neighbours::neighbours;
pub use plan::{Plan, PlanError, Settings};
pub use profile::Profile;
pub use run::{End, Outcome, RunOptions, Runner};
pub use shrink::{Minimality, ShrinkError, ShrinkOptions, Shrunk, shrink};
pub use tested::{Tested, Tester};
pub use verify::{Difference, verify};
