//! What the parts of the simulator that run as hosts, the customers and the bus, tell their supervisor.

use std::net::SocketAddr;

use dacapo_core::{
    NodeName,
    trace::{self, Record},
};
use serde::{Deserialize, Deserializer, Serialize, Serializer, de::Error as _};

use crate::{
    run_request::Ending,
    script::{Part, RunResponse, Stage, databases::Question},
};

/// One such message. The supervisor gives each record its step and its time.
#[derive(Debug, Serialize, Deserialize)]
#[allow(clippy::unsafe_derive_deserialize, reason = "sending one assumes nothing about its value")]
pub(crate) enum HostMessage {
    /// A record of a customer.
    Record(#[serde(serialize_with = "write_record", deserialize_with = "read_record")] Record),
    Note(Note),
    Bus(OfBus),
}

/// What the customers have found besides their records.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum Note {
    /// The probe of the host at this place has succeeded.
    Ready(usize),
    /// The host at this place seems to speak something else than HTTP: what it did.
    NotHttp(usize, String),
    /// A host of a rolling update has failed at a request.
    Failed(FailedRequest),
    /// The tables are to be read before the player runs again.
    ReadTables(Part),
    /// The servers of SQL are to be asked before the player runs again.
    Ask(Question),
    /// The player waits for the rest of its script.
    BranchPoint,
    /// The fixture of this request is to be loaded before the player runs again.
    Load(u32),
    /// How the process has fared that loads a file of SQLite.
    Written(Result<(), String>),
    /// The run cannot go on.
    End(Ending),
    /// This is added to the seeds of all programs.
    Reseed(u64),
    /// No request comes for so many microseconds, so the time may leap.
    Pass(u64),
    /// An attempt at the request with this id begins, and ends.
    Sending(Part, u32),
    Answered(Part, u32),
    /// A request of a trial has its answer.
    Response(RunResponse),
    Stage(Stage),
}

/// An attempt that got a 500, or whose connection was closed without a response.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct FailedRequest {
    pub(crate) operation: u64,
    pub(crate) host: NodeName,
    /// Its method and path.
    pub(crate) line: String,
    pub(crate) error: String,
    /// How many attempts at this host have failed without a break.
    pub(crate) in_a_row: u32,
}

/// A message of the bus.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum OfBus {
    Record(#[serde(serialize_with = "write_record", deserialize_with = "read_record")] Record),
    /// The store is given the commit of this record. It may become durable at any moment from now on.
    Committing(#[serde(serialize_with = "write_record", deserialize_with = "read_record")] Record),
    /// That commit is durable.
    Durable,
    /// The connection of this number comes from there.
    Peer(u64, SocketAddr),
}

#[cfg(all(target_os = "linux", not(elsewhere)))]
impl HostMessage {
    /// Sends it with one system call, so that no kill and no other thread comes in its middle.
    pub(crate) fn send(&self) {
        // The other end is memory.
        let _ = rustix::io::write(Self::channel(), &serde_json::to_vec(self).expect("messages are plain data"));
    }

    /// Asks whether the supervisor holds a step of a trial.
    pub(crate) fn is_holding() -> bool {
        rustix::io::read(Self::channel(), &mut [0_u8; 1][..]) == Ok(1)
    }

    #[allow(unsafe_code, reason = "the descriptor is inherited")]
    fn channel() -> std::os::fd::BorrowedFd<'static> {
        // SAFETY: the supervisor opens this descriptor for each host, and the library lets nobody close it.
        unsafe { std::os::fd::BorrowedFd::borrow_raw(dacapo_preload::message::MESSAGES_FD) }
    }
}

/// Records go through the functions of their own crate: their derived code is large, and would be compiled here again.
fn write_record<S: Serializer>(record: &Record, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_str(&trace::encode(record))
}

fn read_record<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Record, D::Error> {
    trace::decode(&String::deserialize(deserializer)?).map_err(D::Error::custom)
}
