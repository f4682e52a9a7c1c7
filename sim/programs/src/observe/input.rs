//! What the supervisor hands to the observer.

use base64::prelude::{BASE64_STANDARD, Engine as _};
use serde::{Deserialize, Deserializer, Serialize, Serializer, de::Error as _};

use super::stacks::Stack;

/// The raw input for the detail of a run. Hosts are given by index. In each pair, the caller comes first.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Observation {
    /// A [`dacapo_preload::observed::Call`] of a host.
    Call(usize, #[serde(serialize_with = "write_bytes", deserialize_with = "read_bytes")] Vec<u8>),
    /// Such a call while a fixture is loaded. It changes files, but is not the application's work.
    Loading(usize, #[serde(serialize_with = "write_bytes", deserialize_with = "read_bytes")] Vec<u8>),
    /// Defines the number by which later calls of a host refer to this stack.
    Stack(usize, u32, Stack),
    /// A datagram has reached a client.
    Datagram { from: usize, to: usize },
    /// A process of this host has loaded Node.
    RunsNode(usize),
    /// A line from the hook that reports the stacks of Node on a host.
    Announced(usize, String),
    /// Two sockets, each with its host and number, are connected.
    Connected { sockets: [(usize, u32); 2], hosts: [usize; 2], ports: [u32; 2] },
    /// A socket's attempt to connect is refused.
    Refused { socket: (usize, u32), hosts: [usize; 2], port: u32 },
    /// The simulator sends this text to a socket, on behalf of a provider.
    Reply((usize, u32), String),
    /// The data that a socket has sent is no longer held back.
    Released((usize, u32)),
    /// The blocked threads of a host, each with its call, its socket (or 0), and the time in microseconds since which it waits.
    Waits(usize, Vec<(String, u32, u64)>),
}

/// Bytes that one end of a connection has sent.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Packet {
    pub(crate) connection: u64,
    /// The host indices and ports of the caller and the listener.
    pub(crate) hosts: [usize; 2],
    pub(crate) ports: [u32; 2],
    /// The sender: 0 for the caller, 1 for the listener.
    pub(crate) way: usize,
    /// Empty if the sender has closed its end.
    #[serde(serialize_with = "write_bytes", deserialize_with = "read_bytes")]
    pub(crate) bytes: Vec<u8>,
}

fn write_bytes<S: Serializer>(bytes: &[u8], serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_str(&BASE64_STANDARD.encode(bytes))
}

fn read_bytes<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<u8>, D::Error> {
    BASE64_STANDARD.decode(String::deserialize(deserializer)?).map_err(D::Error::custom)
}
