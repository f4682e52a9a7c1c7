//! The store on PostgreSQL, against servers that these tests start. Without the package they are skipped.

mod at_work;
mod buses;
mod connecting;
mod failover;
mod replicas;
mod standby;
mod store;
mod verbs;
