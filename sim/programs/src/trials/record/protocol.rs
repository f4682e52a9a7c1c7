//! What a connection of a test carries, if that is not HTTP/1.

use dacapo_harness::tested::ledger::{Reason, Weight};

use super::OmittedRequests;
use crate::run_request::Packet;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Protocol {
    Tls,
    Http2,
    Upgraded,
    Unknown,
}

impl Protocol {
    pub(super) const fn of(first_bytes: &[u8]) -> Self {
        match first_bytes {
            [0x16, 3, ..] => Self::Tls,
            [b'P', b'R', b'I', b' ', ..] => Self::Http2,
            _ => Self::Unknown,
        }
    }

    /// Whether the caller asks for something. The frames that only close a WebSocket or keep it open do not.
    pub(super) fn asks(self, packet: &Packet) -> bool {
        let is_control = |first: &u8| self == Self::Upgraded && (0x88..=0x8a).contains(first);
        packet.way == 0 && packet.bytes.first().is_some_and(|first| !is_control(first))
    }

    /// Counts a connection as one request. It is a gap unless it may be one to a store.
    pub(super) fn omit(self, whom: &str, may_be_to_store: bool, omitted: &mut OmittedRequests) {
        let weight = if may_be_to_store || self == Self::Unknown { Weight::Named } else { Weight::Gap };
        omitted.add_named(format!("a connection to {whom}"), Reason::new(weight, self.note(whom)), 1);
    }

    pub(super) fn note(self, whom: &str) -> String {
        match self {
            Self::Tls => {
                format!("the test speaks TLS to {whom}, which cannot be read; let it use http:// and a plain port")
            }
            Self::Http2 => format!("the test speaks HTTP/2 to {whom}, which is not recorded; let it use HTTP/1.1"),
            Self::Upgraded => {
                format!("what the test and {whom} send after an upgrade, as over a WebSocket, is not recorded")
            }
            Self::Unknown => format!(
                "the test also talks to {whom} directly, not by HTTP. Trials repeat only what it stores in \
                 PostgreSQL, MySQL, MariaDB, SQLite or Redis, and no jobs. Put other data into a `prepare` step"
            ),
        }
    }
}
