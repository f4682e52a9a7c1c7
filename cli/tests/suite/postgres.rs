//! The store on PostgreSQL, against servers that these tests start. Without the package they are skipped.

mod addresses;
mod at_work;
mod buses;
mod clocks;
mod connecting;
mod failover;
mod noticed;
mod outages;
mod replicas;
mod restored;
mod standby;
mod store;
mod verbs;
mod viewer;
