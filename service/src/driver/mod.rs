//! The tokio driver: one loop that carries out the outputs of an instance's state machine, and feeds it its inputs.
//!
//! Production and the simulator run this same code: connector, listener, clock, entropy and hooks are passed in.
//! The loop decides nothing, since that is the machine's job, and it never ends because the bus went away.
//!
//! Everything happens in one task, beside axum's own: nothing here blocks a thread, and on a paused single-threaded
//! runtime two runs of it are the same.

#[cfg(feature = "net")]
mod address;
#[cfg(feature = "net")]
pub(crate) mod buses;
#[cfg(feature = "net")]
mod connect;
#[cfg(feature = "net")]
pub(crate) mod health;
#[cfg(feature = "net")]
mod http;
#[cfg(feature = "net")]
pub mod link;
mod points;
#[cfg(feature = "net")]
mod refusal;
#[cfg(feature = "net")]
mod roles;
pub mod routing;
#[cfg(feature = "net")]
mod run;
#[cfg(feature = "net")]
mod socket;
#[cfg(all(test, feature = "net"))]
mod tests;
#[cfg(feature = "tls")]
mod tls;

use std::time::Duration;

pub use self::points::{identity_of_request, point_of};
#[cfg(feature = "tls")]
pub use self::tls::{BusConnect, BusStream, TlsError, TlsRoots};
#[cfg(feature = "net")]
pub(crate) use self::{
    connect::NO_HTTP,
    http::Requests,
    roles::ANY_ROLE,
    run::{HttpServer, run_woken},
};
#[cfg(feature = "net")]
pub use {
    self::address::{BusAddress, BusAddressError},
    self::connect::{Connect, TcpConnect, find_leader},
    self::http::POSITION_HEADER,
    self::refusal::Refusal,
    self::run::{DriverError, run, run_among},
};

/// How long connecting may take, including the WebSocket handshake. A host that drops packets never refuses a connection.
pub const CONNECT_DEADLINE: Duration = Duration::from_secs(5);
