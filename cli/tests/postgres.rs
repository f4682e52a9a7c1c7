//! The store on PostgreSQL, against servers that these tests start. Without the package they are skipped.

#[path = "postgres/at_work.rs"]
mod at_work;
#[path = "postgres/buses.rs"]
mod buses;
#[path = "postgres/connecting.rs"]
mod connecting;
#[path = "postgres/failover.rs"]
mod failover;
#[path = "postgres/replicas.rs"]
mod replicas;
#[path = "postgres/servers.rs"]
mod servers;
#[path = "postgres/standby.rs"]
mod standby;
#[path = "postgres/store.rs"]
mod store;
mod support;
#[path = "support/traffic.rs"]
mod traffic;
#[path = "postgres/verbs.rs"]
mod verbs;
