//! The messages to the supervisor from those parts of the simulator that run as hosts: the customers and the bus.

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

/// A message to the supervisor, which adds the step and the time to each record.
#[derive(Debug, Serialize, Deserialize)]
#[allow(clippy::unsafe_derive_deserialize, reason = "sending one assumes nothing about its value")]
pub(crate) enum HostMessage {
    /// A record of a customer.
    Record(#[serde(serialize_with = "write_record", deserialize_with = "read_record")] Record),
    Note(Note),
    Bus(OfBus),
}

/// What the customers report besides their records. The *player* is the customer that sends the requests of a test's script.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum Note {
    /// The probe of the host at this index has succeeded.
    Ready(usize),
    /// The host at this index does not seem to speak HTTP. The text says what it did.
    NotHttp(usize, String),
    /// A request to a host of a rolling update has failed.
    Failed(FailedRequest),
    /// The supervisor must read the tables before the player continues.
    ReadTables(Part),
    /// The supervisor must query the SQL servers before the player continues.
    Ask(Question),
    /// The player waits for the rest of its script.
    BranchPoint,
    /// The supervisor must load the fixture of this request before the player continues.
    Load(u32),
    /// The result of the process that loads an SQLite file.
    Written(Result<(), String>),
    /// The run cannot continue.
    End(Ending),
    /// This is added to the seeds of all programs.
    Reseed(u64),
    /// No request comes for this many microseconds, so the time may jump.
    Pass(u64),
    /// An attempt at the request with this id begins. `Answered` marks its end.
    Sending(Part, u32),
    Answered(Part, u32),
    /// A request of a trial has received its response.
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
    /// The number of consecutive attempts at this host that have failed.
    pub(crate) in_a_row: u32,
}

/// A message of the bus.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum OfBus {
    Record(#[serde(serialize_with = "write_record", deserialize_with = "read_record")] Record),
    /// The commit of this record was handed to the store. It may become durable at any moment from now on.
    Committing(#[serde(serialize_with = "write_record", deserialize_with = "read_record")] Record),
    /// The commit of the last `Committing` is durable.
    Durable,
    /// The connection with this number comes from this address.
    Peer(u64, SocketAddr),
}

#[cfg(all(target_os = "linux", not(elsewhere)))]
impl HostMessage {
    /// Sends the message with one system call, so that neither a kill nor another thread can interrupt it.
    pub(crate) fn send(&self) {
        // The write goes to memory, so its result can be ignored.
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
