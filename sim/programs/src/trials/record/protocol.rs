//! Classifies a test's connection that does not carry HTTP/1, and explains why it is not recorded.

use dacapo_harness::runs::judging::ledger::{Reason, Weight};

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
            // A handshake record of TLS, and then the preface of HTTP/2.
            [0x16, 3, ..] => Self::Tls,
            [b'P', b'R', b'I', b' ', ..] => Self::Http2,
            _ => Self::Unknown,
        }
    }

    /// Whether a packet is a request of the client. The frames that only close a WebSocket or keep it open are not.
    pub(super) fn is_request(self, packet: &Packet) -> bool {
        // These are the first bytes of the frames Close, Ping and Pong. Way 0 is from the client.
        let is_control = |first: &u8| self == Self::Upgraded && (0x88..=0x8a).contains(first);
        packet.way == 0 && packet.bytes.first().is_some_and(|first| !is_control(first))
    }

    /// Counts a connection as one omitted request. It is a gap, unless it may go to a store or its protocol is unknown.
    pub(super) fn omit(self, peer: &str, may_be_to_store: bool, omitted: &mut OmittedRequests) {
        let weight = if may_be_to_store || self == Self::Unknown { Weight::Named } else { Weight::Gap };
        omitted.add_named(format!("a connection to {peer}"), Reason::new(weight, self.note(peer)), 1);
    }

    pub(super) fn note(self, peer: &str) -> String {
        match self {
            Self::Tls => {
                format!("the test speaks TLS to {peer}, which cannot be read; let it use http:// and a plain port")
            }
            Self::Http2 => format!("the test speaks HTTP/2 to {peer}, which is not recorded; let it use HTTP/1.1"),
            Self::Upgraded => {
                format!("what the test and {peer} send after an upgrade, as over a WebSocket, is not recorded")
            }
            Self::Unknown => format!(
                "the test also talks to {peer} directly, not by HTTP. Trials repeat only what it stores in \
                 PostgreSQL, MySQL, MariaDB, SQLite or Redis, and no jobs. Put other data into a `prepare` step"
            ),
        }
    }
}
