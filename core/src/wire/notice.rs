//! What a bus tells an instance unasked. On the wire, each notice is an `events` frame with a reserved `request`.

use super::Events;
use crate::names::Position;

/// The kind of a notice. Its number is the `request` of its frame: one of the largest that JavaScript reads exactly.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(u64)]
pub enum Notice {
    /// The frame's events are the declarations of [personal fields](crate::personal), and the latest forgetting.
    Personal = 9_007_199_254_740_991,
    /// Follows the `welcome` of an instance that has asked for [pauses](super::Capabilities::pauses). No earlier bus has
    /// delivered an event after the frame's `position`, so for those events [`attempt`](super::Token::attempt) counts all
    /// deliveries.
    PausesGranted = 9_007_199_254_740_990,
    /// Asks a courier to give back the calls that it is not attempting. It follows all deliveries, when the courier has set
    /// its credit to 0, an operator has paused it, or the bus is ending.
    GiveBack = 9_007_199_254_740_989,
}

impl Notice {
    /// The frame of this notice, without events.
    pub fn frame(self, position: Position) -> Events {
        Events { request: self as u64, events: Vec::new(), heads: Vec::new(), position, more: false }
    }
}

impl Events {
    /// The notice that this frame is, or `None` if it answers a read or belongs to a stream.
    pub fn notice(&self) -> Option<Notice> {
        [Notice::Personal, Notice::PausesGranted, Notice::GiveBack]
            .into_iter()
            .find(|notice| *notice as u64 == self.request)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::wire::FromBus;

    #[test]
    fn a_notice_is_a_page_with_a_reserved_number() {
        for (notice, request) in [
            (Notice::Personal, "9007199254740991"),
            (Notice::PausesGranted, "9007199254740990"),
            (Notice::GiveBack, "9007199254740989"),
        ] {
            let page = notice.frame(Position(7));
            assert_eq!(page.notice(), Some(notice));
            let text = format!(r#"{{"kind":"events","request":{request},"events":[],"position":7,"more":false}}"#);
            assert_eq!(FromBus::from(page).encode(), text);
        }
        assert_eq!(Events { request: 1, ..Notice::Personal.frame(Position(7)) }.notice(), None);
    }
}
