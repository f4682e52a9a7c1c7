//! The store on PostgreSQL, against servers that these tests start. Without the package they are skipped.

#[path = "postgres/servers.rs"]
mod servers;
#[path = "postgres/store.rs"]
mod store;
mod support;
