//! What judges simulated runs, without the engines that carry them out.
//!
//! A run executes a plan: the operations of customers and the faults, generated from a seed. Whoever can carry plans
//! out implements [`Runner`], and gets campaigns, verification, shrinking, blame, saved failures and checks for tests.
//! The crate `dacapo-sim` does so with services on the bus, and exports all of this under its own name.
//!
//! An engine records what happens in a [`Recorder`](recorder::Recorder), which passes the records to the properties. At
//! the end it hands back what it [carried](engine::Carried), and [`Outcome::judged`] makes a verdict of it.
//!
//! | module | content |
//! |---|---|
//! | [`run`](mod@run) | who carries plans out; one run and its outcome |
//! | [`engine`] | which engines there are, and what they have in common |
//! | [`engines`] | which engine a campaign uses for a seed |
//! | [`cast`] | the names of hosts |
//! | [`draw`] | random numbers |
//! | [`actions`] | workloads as lists of actions |
//! | [`fault`] | the faults |
//! | [`plan`] | a plan and its settings, as data |
//! | [`neighbours`](mod@neighbours) | the same plan with other timings |
//! | [`profile`] | the ranges from which plans are generated |
//! | [`swarm`] | generating faults |
//! | [`recorder`] | numbering records, fingerprint, properties |
//! | [`recording`] | what a recorded run says of itself |
//! | [`explain`](mod@explain) | what led to a violation, in sentences |
//! | [`marks`] | coverage marks |
//! | [`logs`] | what handlers log in a run |
//! | [`hangs`] | telling a run that does not go on |
//! | [`shapes`] | whether a campaign still sees something new |
//! | `invariants` | how declared workflows and invariants are judged |
//! | [`tested`] | whether a campaign has tested anything |
//! | [`liveness`] | when a run without further faults must be complete |
//! | [`campaign`] | many seeds |
//! | `finding` | what makes two violations one finding |
//! | `acceptance` | findings that do not fail a campaign |
//! | `report` | a failure in words, for tests and the command line |
//! | [`verify`](mod@verify) | running a plan twice and comparing |
//! | [`seed`] | parsing seeds |
//! | [`shrink`](mod@shrink) | the smallest plan that still fails the same way |
//! | [`blame`](mod@blame) | the step at which a failure became inevitable |
//! | [`bugbase`] | saved failures |
//! | [`simulation`] | checks for tests |
//!
//! With the feature `lua`, the module `lua` makes operations of what workloads in Lua ask for.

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
pub mod verify;
#[doc(hidden)]
pub mod workflows;

pub use blame::{Blame, BlameError, BlameOptions, Share, blame};
pub use bugbase::BugBase;
pub use campaign::{Campaign, Progress, Report, explore};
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
pub use shrink::{Minimality, ShrinkError, ShrinkOptions, Shrunk, shrink, shrink_both};
pub use tested::{Tested, Tester};
pub use verify::{Difference, verify};

/// The former name of [`explain`](mod@explain).
#[deprecated(note = "renamed to `explain`")]
pub mod told {
    pub use crate::explain::{Decision, Race, explain as told, race, steps};
}

/// The former name of [`explain()`].
#[deprecated(note = "renamed to `explain`")]
pub fn told(
    scenario: &dyn dacapo_properties::Scenario,
    plan: &Plan,
    records: &[dacapo_core::trace::Record],
    violation: &dacapo_properties::Violation,
) -> Vec<String> {
    explain(scenario, plan, records, violation)
}
