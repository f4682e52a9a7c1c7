//! Learns, from the traffic and file calls of a run, what each request accesses (its *access set*) and sends to providers.
//! This module only observes. The supervisor feeds it, and injects a trial's fault at the step that this module reports.
//!
//! | module | content |
//! |---|---|
//! | `journal` | all that programs have done, in order, with steps and moments |
//! | `services` | statements, commands and other messages to the application's own services |
//! | `calls` | HTTP requests to providers, and mails |
//! | `files`, `sqlite` | file calls; those of SQLite are grouped into transactions |
//! | `overlap` | whether the requests of a race have overlapped |
//! | `timers` | what applications write while they handle no request |
//! | `roles` | which hosts are applications, and which are their stores |
//! | `sieve` | which of the events belong to an access set |
//!
//! A packet's `hosts` are the caller and the listener, and its `way` is the index of its sender among them. An empty packet
//! closes the sender's end. A host without a program is a customer.

mod calls;
mod files;
mod journal;
mod overlap;
mod roles;
mod services;
mod sieve;
mod sqlite;
#[cfg(test)]
mod tests;
mod timers;

use std::collections::BTreeMap;

use dacapo_preload::observed::steps::StepCall;

pub(crate) use self::{
    calls::CallReader,
    files::{call_of, is_ignored_path},
    journal::{Journal, Program},
    overlap::{HoldTarget, Race},
    sieve::{HeldStep, QUIET_NS, Sieve},
};
use self::{calls::Calls, files::Files};
pub(crate) use super::event::EventId;
use super::{Packet, protocols::conversation::Pipelines, session::Session};

/// Observes one run.
pub(crate) struct Probe {
    pub(crate) journal: Journal,
    pub(crate) calls: Calls,
    /// Whether all connections are parsed. If not, only calls to providers are.
    pub(crate) reads_all: bool,
    pub(crate) pipelines: Pipelines,
    /// `None` unless the run has a race.
    pub(crate) race: Option<Race>,
    connections: BTreeMap<u64, Connection>,
    files: Files,
}

struct Connection {
    reader: Reader,
    /// How many bytes the caller has sent.
    sent_bytes: usize,
    /// Whether the caller and the listener have closed their ends.
    is_closed: [bool; 2],
    last_event: Option<EventId>,
}

enum Reader {
    Unread,
    Service(Box<Session<()>>),
    Provider(Box<CallReader>),
}

impl Probe {
    pub(crate) fn new(programs: Vec<Program>, reads_all: bool) -> Self {
        let (calls, connections, files) = Default::default();
        Self {
            journal: Journal::new(programs),
            calls,
            reads_all,
            pipelines: Pipelines::default(),
            race: None,
            connections,
            files,
        }
    }

    /// Processes a packet that was just sent. Returns the event that it begins or belongs to.
    pub(crate) fn on_packet(&mut self, packet: &Packet) -> Option<EventId> {
        self.journal.follow(packet);
        if let Some(race) = &mut self.race {
            let is_called_by_customer = packet.hosts[0] >= self.journal.programs.len();
            race.on_packet(packet, is_called_by_customer);
        }
        if packet.hosts.iter().any(|host| *host >= self.journal.programs.len()) {
            return None;
        }
        let mut connection = self.connections.remove(&packet.connection).unwrap_or_else(|| self.connect(packet));
        if packet.way == 0 {
            connection.sent_bytes += packet.bytes.len();
        }
        let event = match &mut connection.reader {
            Reader::Unread => None,
            Reader::Service(session) => services::on_packet(session, packet, &mut self.journal),
            Reader::Provider(reader) => reader.feed(packet, connection.sent_bytes, &mut self.calls, &mut self.journal),
        };
        let event = event.or(connection.last_event);
        connection.last_event = event;
        if let Some(last) = event.filter(|_| packet.bytes.is_empty()) {
            self.journal.close_after(last, packet.hosts);
        }
        connection.is_closed[packet.way] |= packet.bytes.is_empty();
        if connection.is_closed != [true; 2] {
            self.connections.insert(packet.connection, connection);
        }
        event
    }

    pub(crate) fn on_file_call(&mut self, host: usize, call: &StepCall<'_>) {
        self.files.on_call(host, call, &mut self.journal);
    }

    /// How many bytes the caller of a connection has sent.
    pub(crate) fn sent_bytes(&self, connection: u64) -> usize {
        self.connections.get(&connection).map_or(0, |connection| connection.sent_bytes)
    }

    /// The reader of a connection to a provider, until the caller closes it.
    pub(crate) fn call_reader(&self, connection: u64) -> Option<&CallReader> {
        match self.connections.get(&connection)? {
            Connection { reader: Reader::Provider(reader), is_closed: [false, _], .. } => Some(reader),
            _ => None,
        }
    }

    /// Chooses the reader of a connection by its first packet.
    fn connect(&mut self, packet: &Packet) -> Connection {
        self.calls.on_connect(packet.hosts);
        let reader = if self.journal.programs[packet.hosts[0]].is_provider || packet.bytes.is_empty() {
            Reader::Unread
        } else if let Some(reader) = CallReader::detect(packet, &mut self.journal) {
            Reader::Provider(Box::new(reader))
        } else if self.reads_all {
            let mut session = Box::<Session<()>>::default();
            session.conversation.pipelines = self.pipelines;
            Reader::Service(session)
        } else {
            Reader::Unread
        };
        Connection { reader, sent_bytes: 0, is_closed: [false; 2], last_event: None }
    }
}

/// Returns a key or a path in which each word that may be an id or a secret is replaced by `*`.
fn without_values(text: &str) -> String {
    const WORD_BYTES_MAX: usize = 15;
    let is_separator = |letter: char| !letter.is_alphanumeric() && !matches!(letter, '-' | '_' | '@' | '%');
    let mut shown = String::new();
    for piece in text.split_inclusive(is_separator) {
        let word = piece.trim_end_matches(is_separator);
        let is_plain = |part: &str| part.len() <= WORD_BYTES_MAX && part.chars().all(char::is_lowercase);
        let is_version = matches!(word.as_bytes(), [b'v', _]);
        shown.push_str(if is_version || word.split(['-', '_']).all(is_plain) { word } else { "*" });
        shown.push_str(&piece[word.len()..]);
    }
    shown
}
