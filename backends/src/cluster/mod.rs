//! Several buses on one log in a replicated database: one leads, the others stand by.

mod database;
mod row;

pub use database::{Database, Replica, Replication, Sight, Snapshot, Written};
pub use row::{Acknowledged, Extent, Row, Tenure};
