//! Parses an address, picks the right host, and connects to it.

mod address;
mod cancel;
mod connection;
mod dialects;
mod forms;
mod hosts;
mod parameters;
mod password;
mod roles;
mod tls;

pub use address::Address;
pub(super) use connection::Request;
pub(super) use hosts::{Hosts, Purpose};
