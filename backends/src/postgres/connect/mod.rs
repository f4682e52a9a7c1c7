//! From an address to a connection with the right host.

mod address;
mod cancel;
mod connection;
mod forms;
mod hosts;
mod parameters;
mod password;
mod roles;
mod tls;

pub use address::Address;
pub(super) use connection::Request;
pub(super) use hosts::{Hosts, Purpose};
