//! Plans and judges simulated runs. The engines that execute them are not in this crate.
//!
//! This crate is internal to Dacapo. Its items change in any release, but for those that `dacapo-sim` and `dacapo-programs` export.
//!
//! A run executes a plan: the operations of customers and the faults, generated from a seed. Anything that can execute
//! plans implements [`Runner`], and gets campaigns, verification, shrinking and checks for tests.
//!
//! An engine records what happens in a [`Recorder`](runs::recorder::Recorder), which passes the records to the properties. At
//! the end it returns a [`Carried`], from which [`Outcome::judged`] derives the verdict.
//!
//! Each folder is a layer. From the top down, they are [`entry`], [`campaigns`], [`findings`], [`stories`], [`runs`], [`plans`]
//! and [`basics`]. A module names only its own layer and those below; `tools/tidy` checks that.

#![allow(missing_docs, reason = "it is internal, and a comment that repeats a name helps nobody")]

pub mod basics;
pub mod campaigns;
pub mod entry;
pub mod findings;
pub mod plans;
pub mod runs;
pub mod stories;

pub use basics::deadline::Budget;
pub use campaigns::{
    shrink::{ShrinkError, ShrinkOptions, Shrunk},
    tested::{Tested, Tester},
};
pub use findings::{report::minimality::Minimality, verify::Difference};
pub use plans::{
    fault::{Family, Fault, Harm, Trigger},
    plan::{Plan, PlanError, Settings},
    profile::Profile,
};
pub use runs::{
    engine::{Branch, Carried, Engine},
    engines::Engines,
    run::{End, Outcome, RunOptions, Runner},
};
