//! What the supervisor hands to the observer.

use base64::prelude::{BASE64_STANDARD, Engine as _};
use serde::{Deserialize, Deserializer, Serialize, Serializer, de::Error as _};

use super::stacks::Stack;

/// What the detail of a run is made from. Hosts are their places; of each pair, the caller's is first.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Observation {
    /// A [`dacapo_preload::observed::Call`] of a host.
    Call(usize, #[serde(serialize_with = "write_bytes", deserialize_with = "read_bytes")] Vec<u8>),
    /// Such a call while a fixture is loaded. It changes files, but is not the application's work.
    Loading(usize, #[serde(serialize_with = "write_bytes", deserialize_with = "read_bytes")] Vec<u8>),
    /// Later calls of a host name this stack by this number.
    Stack(usize, u32, Stack),
    /// A datagram has reached a client.
    Datagram { from: usize, to: usize },
    /// A process of this host has loaded Node.
    RunsNode(usize),
    /// A line of the hook that tells the stacks of Node on a host.
    Announced(usize, String),
    /// Two sockets, each with its host and number, are connected.
    Connected { sockets: [(usize, u32); 2], hosts: [usize; 2], ports: [u32; 2] },
    /// The call of a socket is refused.
    Refused { socket: (usize, u32), hosts: [usize; 2], port: u32 },
    /// The simulator sends this text to a socket, in the name of a provider.
    Reply((usize, u32), String),
    /// What a socket has sent is held no longer.
    Released((usize, u32)),
    /// The blocked threads of a host: the call, the socket or 0, and since when in microseconds.
    Waits(usize, Vec<(String, u32, u64)>),
}

/// Bytes that one end of a connection has sent.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Packet {
    pub(crate) connection: u64,
    /// The places and ports of the caller and the listener.
    pub(crate) hosts: [usize; 2],
    pub(crate) ports: [u32; 2],
    /// Which of the two has sent it.
    pub(crate) way: usize,
    /// None if it has closed its end.
    #[serde(serialize_with = "write_bytes", deserialize_with = "read_bytes")]
    pub(crate) bytes: Vec<u8>,
}

fn write_bytes<S: Serializer>(bytes: &[u8], serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_str(&BASE64_STANDARD.encode(bytes))
}

fn read_bytes<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<u8>, D::Error> {
    BASE64_STANDARD.decode(String::deserialize(deserializer)?).map_err(D::Error::custom)
}
