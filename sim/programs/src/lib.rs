//! Runs any service, unmodified, under simulated network, time, disk and faults.
//!
//! ```no_run
//! use dacapo_programs::prelude::*;
//! # mod shop { pub fn main() {} }
//! # mod payments { pub fn main() {} }
//!
//! Simulation::of_programs([program("shop", 2, shop::main), program("payments", 1, payments::main)])
//!     .workload(|draw, shape| {
//!         shape.operations(draw, |draw, _| {
//!             let id = draw.below(40);
//!             Operation::put("shop", format!("/orders/{id}")).body(&(id + 1))
//!         })
//!     })
//!     .inspect(|asked| asked.iter().map(|order| Operation::get("shop", order.path.clone())).collect())
//!     .eventually(promise("confirmed_is_there", "a confirmed order can be read in the end").at_the_end(
//!         Vec::new(),
//!         |confirmed, seen| {
//!             if let Seen::Answer(answer) = seen {
//!                 match (answer.at_the_end, answer.status) {
//!                     (false, 201) => confirmed.push(answer.path.clone()),
//!                     (true, 200) => confirmed.retain(|path| *path != answer.path),
//!                     _ => {}
//!                 }
//!             }
//!         },
//!         |missing| if missing.is_empty() { Ok(()) } else { Err(format!("{missing:?} cannot be read")) },
//!     ))
//!     .check(seeds(100));
//! ```

// The unit tests need Linux, as do the runs whose parts they test.
#![cfg(any(target_os = "linux", not(test)))]
#![warn(clippy::undocumented_unsafe_blocks)]
#![cfg_attr(any(not(target_os = "linux"), elsewhere), allow(dead_code, unused_imports, reason = "nothing is started"))]

mod attendance;
mod authority;
mod bound;
#[cfg(feature = "bus")]
mod bus;
mod cache;
mod checkers;
mod compose;
mod error;
mod host_message;
mod images;
mod left_out;
mod observe;
mod places;
pub mod program;
pub mod promise;
mod root;
mod run_request;
mod runner;
mod runtime;
mod scenario;
mod script;
mod signal;
mod simulation;
#[cfg_attr(any(not(target_os = "linux"), elsewhere), allow(dead_code, reason = "no run has stacks"))]
mod sources;
mod swarm;
mod system;
mod tables;
mod topology;
mod trials;
mod warning;

#[cfg(feature = "lua")]
#[doc(hidden)]
pub mod lua;

// The simulator, and its placeholder on other systems. The cfg `elsewhere` lets a test compile the placeholder on Linux.
#[cfg(all(target_os = "linux", not(elsewhere)))]
mod assertions;
#[cfg(all(target_os = "linux", not(elsewhere)))]
mod customers;
#[cfg(all(target_os = "linux", not(elsewhere)))]
mod disk;
#[cfg(all(target_os = "linux", not(elsewhere)))]
mod engine;
#[cfg(all(target_os = "linux", not(elsewhere)))]
#[allow(unsafe_code, reason = "functions travel to other processes of this program; each block says why it is right")]
mod entry;
#[cfg(all(target_os = "linux", not(elsewhere)))]
mod file;
#[cfg(all(target_os = "linux", not(elsewhere)))]
#[allow(unsafe_code, reason = "it splits processes in two; each block says why it is right")]
mod fork_server;
#[cfg(all(target_os = "linux", not(elsewhere)))]
mod hold;
#[cfg(all(target_os = "linux", not(elsewhere)))]
mod prepared;
#[cfg(all(target_os = "linux", not(elsewhere)))]
mod refusals;
#[cfg(all(target_os = "linux", not(elsewhere)))]
mod supervisor;

#[cfg(any(not(target_os = "linux"), elsewhere))]
#[allow(dead_code, reason = "nothing is started")]
mod elsewhere;
#[cfg(any(not(target_os = "linux"), elsewhere))]
use elsewhere::{assertions, engine, entry, file, hold, prepared, refusals};

pub use dacapo_harness::{
    entry::{
        actions,
        simulation::{
            Always, Answer, Attempt, CheckError, Checked, Eventually, Failure, Faults, SetupError, Shape, Sometimes,
            Which, plan, seed, seeds,
        },
    },
    findings::acceptance::Acceptance,
    plans::{
        fault::Family,
        plan::planned::{Planned, at},
    },
};
pub use dacapo_properties::{Operation, scenario::Draw};

#[cfg(feature = "bus")]
pub use self::bus::serve_mock;
#[cfg(all(target_os = "linux", not(elsewhere)))]
#[doc(hidden)]
pub use self::refusals::is_refused_filter;
/// For the command `dacapo`.
#[doc(hidden)]
pub use self::{
    bound::bound_entries,
    hold::Attended,
    images::{CARRIED_IMAGES, container_tool},
    runner::{BUILT_IN_PROPERTIES, ProgramRunner, can_meet, draw, left_out_of, try_draw},
    scenario::ProgramScenario,
    trials::{ALL_TRIAL_PROPERTIES, Runs as TrialRuns, Suite},
};
pub use self::{
    checkers::Checker,
    compose::{Compose, ComposeError, ComposeOptions},
    error::{FileError, ForkServerError},
    program::{Program, executable, program, try_executable},
    promise::{Promise, Seen, promise},
    simulation::Simulation,
    trials::Test,
    warning::Warning,
};

/// Everything that a test of programs needs.
pub mod prelude {
    pub use crate::{
        Acceptance, Answer, Draw, Family, Faults, Operation, Program, Seen, Shape, Simulation, at, executable, plan,
        program, promise, seed, seeds,
    };
}
