//! Records as plain data.

use std::hash::Hasher as _;

use dacapo_core::digest::StableHasher;
use rdkafka::{Message as _, message::BorrowedMessage};

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Record {
    pub(crate) key: Option<Vec<u8>>,
    /// `None` for a tombstone.
    pub(crate) value: Option<Vec<u8>>,
    pub(crate) headers: Vec<Header>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Header {
    pub(crate) name: String,
    pub(crate) value: Option<Vec<u8>>,
}

/// A record with its partition and offset.
#[derive(Debug, Clone, Default)]
pub(crate) struct FetchedRecord {
    pub(crate) partition: i32,
    pub(crate) offset: i64,
    /// In milliseconds since 1970.
    pub(crate) timestamp: Option<i64>,
    pub(crate) record: Record,
}

impl Record {
    /// The value of the last header with this name, if it is UTF-8.
    pub(crate) fn header(&self, name: &str) -> Option<&str> {
        self.headers.iter().rfind(|header| header.name == name)?.text()
    }

    pub(crate) fn add_header(&mut self, name: impl Into<String>, text: impl Into<String>) {
        self.headers.push(Header { name: name.into(), value: Some(text.into().into_bytes()) });
    }

    pub(crate) fn byte_len(&self) -> usize {
        let values = self.headers.iter().map(|header| &header.value).chain([&self.key, &self.value]);
        let names: usize = self.headers.iter().map(|header| header.name.len()).sum();
        names + values.flatten().map(Vec::len).sum::<usize>()
    }
}

impl Header {
    pub(crate) fn text(&self) -> Option<&str> {
        str::from_utf8(self.value.as_ref()?).ok()
    }
}

impl FetchedRecord {
    pub(super) fn from_message(message: &BorrowedMessage<'_>) -> Self {
        Self {
            partition: message.partition(),
            offset: message.offset(),
            timestamp: message.timestamp().to_millis(),
            record: Record {
                key: message.key().map(<[u8]>::to_vec),
                value: message.payload().map(<[u8]>::to_vec),
                headers: super::native::headers(message),
            },
        }
    }
}

/// A digest of parts of a record. Digests are stored in Kafka, so the algorithm must never change.
pub(crate) fn digest<'a>(parts: impl IntoIterator<Item = &'a [u8]>) -> String {
    let mut hasher = StableHasher::new(0);
    for part in parts {
        hasher.write_u64(part.len() as u64);
        hasher.write(part);
    }
    format!("{:016x}", hasher.finish())
}
