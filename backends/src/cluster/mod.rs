//! Several buses on one log in a replicated database: one leads, the others stand by.
//!
//! A [`Member`] is a store port over a [`Database`]. A server with such a port is the leader or a standby. A *tenure* is
//! one member's period as the leader. The rules:
//!
//! 1. One [`Row`] decides who may write. Every write replaces it by compare-and-swap.
//! 2. The lease only says when to try a takeover, so a wrong one costs time, never events. It compares no clocks.
//! 3. Data that was read is safe only once a later write is acknowledged. So a standby shows the log up to
//!    [`Row::shown`], and the leader holds an answer back until the row that was read with it is acknowledged.
//! 4. An error, a warning or a missing answer means that the outcome is unknown. The tenure ends; nothing is retried.
//! 5. Each process remembers what was acknowledged. If the database has lost that, nobody leads until [`accept_loss`].
//!
//! All of it is deterministic on a paused single-threaded runtime.

mod blocking;
#[cfg(feature = "testing")]
pub mod cases;
mod clocks;
mod database;
mod leader;
mod loss;
mod maintenance;
mod member;
mod planted;
mod reads;
mod row;
mod standby;

pub use blocking::Blocking;
pub use clocks::{ClockReading, ClockSkew};
pub(crate) use database::LOCKED;
pub use database::{Database, Replica, Replication, Sight, Snapshot, Written};
pub use loss::{Loss, accept_loss};
pub use member::{Config, HEARTBEAT_DEADLINE, Member};
pub(crate) use member::{Node, Role};
pub use row::{Acknowledged, Extent, Row, Tenure};
