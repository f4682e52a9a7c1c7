//! Faults at times that the test chooses, for testing one specific schedule.
//!
//! ```
//! use std::time::Duration;
//! use dacapo_harness::simulation::at;
//!
//! let faults = [
//!     at(Duration::from_secs(5)).lasting(Duration::from_secs(1)).crash("seats-0"),
//!     at(Duration::from_secs(2)).lasting(Duration::from_secs(4)).cut("seats-1", "bus"),
//! ];
//! assert_eq!(faults[0].to_string(), "crash of seats-0 at 5.000s for 1.000s");
//! ```

pub use crate::plan::planned::{Planned, When, add, at, check, is_planned, read};
