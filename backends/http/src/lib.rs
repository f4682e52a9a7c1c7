//! What the HTTP servers of Dacapo share: those of the bus and of services, the viewer and the bank's page.
//!
//! This crate is internal to Dacapo. Its items change in any release.
//!
//! | module | what lives there |
//! |---|---|
//! | [`accept`](accept()) | the accept loop, with deadlines for clients |
//! | [`names`] | hosts and origins: as people write them, and as browsers send them |
//! | `trust` | which certificates a client trusts; behind the feature `tls` |
//! | [`MetricsPage`] | the text format of Prometheus |
//! | [`FairWatch`] | a value that tasks wait on, and that wakes them in order |
//!
//! Everything here is deterministic on a paused single-threaded runtime, so that the simulator runs it, too.

#![doc(hidden)]

mod accept;
mod fair_watch;
mod metrics;
pub mod names;
#[cfg(feature = "tls")]
pub mod trust;
mod write_timeout;

pub use accept::{Deadlines, accept, accept_from, serve_connection};
pub use fair_watch::FairWatch;
pub use metrics::MetricsPage;
