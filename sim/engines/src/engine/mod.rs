//! The engines, which run plans.
//!
//! Fingerprints of different engines are not comparable.
//!
//! | module | content |
//! |---|---|
//! | [`event`] | the state machines in a discrete-event loop |
//! | [`stack`] | the full stack on a simulated network |
//! | `turmoil` | the full stack on the network, and in the hosts, of the crate `turmoil` |
//! | `chance` | random draws during a run |
//! | `lost` | bringing back what a restore has lost |
//! | `pending_operations` | the operations that customers still have to do |
//! | `store` | the store of a run, which outlives the bus |
//! | `restore` | restoring a backup during a run |
//! | `holding` | deliveries that wait while a deadline passes |
//! | `hostile` | the frames of a hostile client |
//! | `setup` | the configuration of processes |
//! | `side` | the two ends of a connection |
//! | `times` | durations |
//! | `asking` | how customers send requests |
//! | `phases` | faults, recovery, completion, final requests |
//! | `panics` | a panic anywhere fails the run |

pub mod event;
mod holding;
pub(crate) mod hostile;
mod lost;
pub(crate) mod restore;
pub(crate) mod setup;
pub(crate) mod side;
pub mod stack;
pub(crate) mod store;
#[cfg(feature = "turmoil")]
pub mod turmoil;
