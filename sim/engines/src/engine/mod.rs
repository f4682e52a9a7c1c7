//! The engines, which run plans.
//!
//! Fingerprints of different engines are not comparable. What all engines share is in [`dacapo_harness::runs::engine`].
//!
//! | module | content |
//! |---|---|
//! | [`event`] | the state machines in a discrete-event loop |
//! | [`stack`] | the full stack on a simulated network |
//! | `turmoil` | the full stack on the network, and in the hosts, of the crate `turmoil` |
//! | `lost` | bringing back what a restore has lost |
//! | `store` | the store of a run, which outlives the bus |
//! | `restore` | restoring a backup during a run |
//! | `holding` | deliveries that wait while a deadline passes |
//! | `hostile` | the frames of a hostile client |
//! | `setup` | the configuration of processes |
//! | `side` | the two ends of a connection |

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
