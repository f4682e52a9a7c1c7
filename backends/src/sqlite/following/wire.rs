//! The format of a follower's requests, and of the bus's replies.
//!
//! A request is JSON. A reply is a line of JSON, rows as SQLite stores them, and a checksum over both.

use std::hash::Hasher as _;

use dacapo_core::{Position, digest::StableHasher, store::StoreError};
use rusqlite::types::ValueRef;
use serde::{Deserialize, Serialize};

/// A reply ends soon after this many bytes. That bounds the memory of both sides, and the length of a read transaction.
pub(super) const REPLY_BYTES_MAX: usize = 8 << 20;

/// The end of a log, with enough to distinguish that log from all others.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Head {
    /// Identifies the log by the time of its first event. It is 0 if there is none.
    pub(super) log: i64,
    pub(super) position: i64,
    /// The last event's hash in the chain, and its checksum, since old events have no hash.
    pub(super) hash: String,
}

/// How far a copy has come.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Cursor {
    pub(super) head: Head,
    /// The number of the last note.
    pub(super) note: i64,
    /// The digest of that note.
    pub(super) digest: i64,
    /// The highest ids in the tables `names` and `correlations`.
    pub(super) names: i64,
    pub(super) correlations: i64,
}

/// A follower's request for changes.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Request {
    /// Distinguishes this follower from others.
    pub name: String,
    /// How long ago the backup was last known to hold everything; none if it has not since the follower's start, or
    /// since it found damage.
    pub lag_ms: Option<u64>,
    /// What the backup holds; none until the first copy is complete.
    pub(super) kept: Option<Cursor>,
    /// Where the reply is to begin. While the follower catches up, that is ahead of the backup.
    pub(super) after: Cursor,
    /// The store's cursor at the last reply, if that did not complete the copy: its rows may be newer than `after` shows.
    pub(super) read_at: Cursor,
    /// The head of the file of personal values. After a crash it may be even further ahead than `after`.
    pub(super) values: Head,
    pub(super) bytes_max: usize,
}

impl Request {
    /// Where the log of the backup ends, durably.
    pub fn position(&self) -> Position {
        Position(self.kept.as_ref().map_or(0, |kept| kept.head.position as u64))
    }

    /// Whether the backup is sound, and holds all of a store.
    pub(crate) fn is_current_with(&self, store: &Summary) -> bool {
        self.lag_ms.is_some() && self.kept.as_ref() == Some(&store.store)
    }

    /// Returns the request as it is sent.
    pub fn to_json(&self) -> String {
        serde_json::to_string(self).expect("texts and numbers are always JSON")
    }
}

/// The first line of a reply.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum Outcome {
    /// Rows follow.
    Rows(Summary),
    /// The store has never been followed, and must begin its notes first.
    NoNotes,
    /// The store holds the backup, but not what the follower has received since.
    Rewind,
    /// The store's log has another beginning than the backup's.
    OtherLog,
    /// The store lacks a part of the backup.
    SetBack,
}

/// The state that a copy reaches with the rows of a reply.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Summary {
    pub(super) head: Head,
    /// With these rows, the copy equals the store.
    pub(super) is_whole: bool,
    /// The cursor of the store itself.
    pub(super) store: Cursor,
    pub(super) schema: i32,
    pub(super) has_personal: bool,
    pub(super) has_timers: bool,
}

impl Outcome {
    /// Reads the first line of a reply.
    pub fn of(reply: &[u8]) -> Result<Self, StoreError> {
        let line = reply.split(|byte| *byte == b'\n').next().unwrap_or_default();
        serde_json::from_slice(line).map_err(|_| unreadable())
    }

    /// Encodes a whole reply: this outcome, the rows and the checksum.
    pub(super) fn encode(&self, rows: Rows) -> Vec<u8> {
        let mut line = serde_json::to_vec(self).expect("texts and numbers are always JSON");
        line.push(b'\n');
        let mut reply = rows.0;
        reply.splice(..0, line);
        let checksum = checksum(&reply);
        reply.extend(checksum);
        reply
    }
}

/// What a row of a reply means. The numbers are part of the wire format.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    Name = 0,
    Correlation = 1,
    Key = 2,
    Event = 3,
    Completion = 4,
    Note = 5,
    Service = 6,
    Meta = 7,
    Chain = 8,
    Lane = 9,
    LaneGone = 10,
    AllLanesGone = 11,
    Timer = 12,
    TimerGone = 13,
    Value = 14,
    About = 15,
    Forgotten = 16,
    /// The annexes up to an id have expired.
    Expired = 17,
}

impl Kind {
    /// In the order of their numbers.
    const ALL: [Self; 18] = [
        Self::Name,
        Self::Correlation,
        Self::Key,
        Self::Event,
        Self::Completion,
        Self::Note,
        Self::Service,
        Self::Meta,
        Self::Chain,
        Self::Lane,
        Self::LaneGone,
        Self::AllLanesGone,
        Self::Timer,
        Self::TimerGone,
        Self::Value,
        Self::About,
        Self::Forgotten,
        Self::Expired,
    ];
}

// Each column begins with one of these bytes.
const END_OF_ROW: u8 = 0;
const NULL: u8 = 1;
const INTEGER: u8 = 2;
const TEXT: u8 = 3;
const BLOB: u8 = 4;

/// The rows of a reply, while it is written.
#[derive(Default)]
pub(super) struct Rows(Vec<u8>);

impl Rows {
    pub(super) fn bytes(&self) -> usize {
        self.0.len()
    }

    pub(super) fn push<'a>(&mut self, kind: Kind, columns: impl IntoIterator<Item = ValueRef<'a>>) {
        self.0.push(kind as u8);
        for column in columns {
            match column {
                // No table has a floating-point column.
                ValueRef::Null | ValueRef::Real(_) => self.0.push(NULL),
                ValueRef::Integer(number) => {
                    self.0.push(INTEGER);
                    self.0.extend_from_slice(&number.to_le_bytes());
                }
                ValueRef::Text(bytes) => self.push_bytes(TEXT, bytes),
                ValueRef::Blob(bytes) => self.push_bytes(BLOB, bytes),
            }
        }
        self.0.push(END_OF_ROW);
    }

    fn push_bytes(&mut self, tag: u8, bytes: &[u8]) {
        self.0.push(tag);
        self.0.extend_from_slice(&(bytes.len() as u32).to_le_bytes());
        self.0.extend_from_slice(bytes);
    }
}

/// The rows of a reply that are still to be read.
pub(super) struct RowReader<'a>(&'a [u8]);

impl<'a> RowReader<'a> {
    /// Refuses a reply that does not match its checksum.
    pub(super) fn new(reply: &'a [u8]) -> Result<Self, StoreError> {
        let (content, sent) = reply.split_last_chunk().ok_or_else(unreadable)?;
        if checksum(content) != *sent {
            return Err(unreadable());
        }
        content.splitn(2, |byte| *byte == b'\n').nth(1).map(Self).ok_or_else(unreadable)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Reads the next row into `columns`.
    pub(super) fn read(&mut self, columns: &mut Vec<ValueRef<'a>>) -> Result<Kind, StoreError> {
        columns.clear();
        let [kind] = self.take()?;
        loop {
            columns.push(match self.take()? {
                [END_OF_ROW] => return Kind::ALL.get(usize::from(kind)).copied().ok_or_else(unreadable),
                [NULL] => ValueRef::Null,
                [INTEGER] => ValueRef::Integer(i64::from_le_bytes(self.take()?)),
                [TEXT] => ValueRef::Text(self.take_bytes()?),
                [BLOB] => ValueRef::Blob(self.take_bytes()?),
                _ => return Err(unreadable()),
            });
        }
    }

    fn take<const N: usize>(&mut self) -> Result<[u8; N], StoreError> {
        let (taken, rest) = self.0.split_first_chunk().ok_or_else(unreadable)?;
        self.0 = rest;
        Ok(*taken)
    }

    fn take_bytes(&mut self) -> Result<&'a [u8], StoreError> {
        let length = u32::from_le_bytes(self.take()?) as usize;
        self.0.split_off(..length).ok_or_else(unreadable)
    }
}

fn checksum(content: &[u8]) -> [u8; 8] {
    let mut hasher = StableHasher::new(0);
    hasher.write(content);
    hasher.finish().to_le_bytes()
}

pub(super) fn unreadable() -> StoreError {
    StoreError::Io("the response is damaged, or not from a bus of this release; check the address".to_owned())
}
