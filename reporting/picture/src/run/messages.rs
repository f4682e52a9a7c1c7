//! Matches sent and received frames.
//!
//! The trace records who sent or received a frame, and the number of the connection at that node; both ends count
//! separately. Frames are matched by the `hello` that opened the connection, then one by one, in order. A sent frame
//! without a match was lost, or is still in transit when the run ends.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use dacapo_core::{
    NodeName,
    digest::digest_of,
    trace::{Frame, Record, What},
};

/// What became of a frame that was sent.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Fate {
    /// The frame arrived.
    Received {
        /// At this step.
        step: u64,
    },
    /// The frame never arrived, though later frames on its connection may have.
    Lost,
    /// The run ended before the frame could arrive.
    OnItsWay,
}

/// A frame or a program's message, from its sender to its receiver.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Message {
    /// The step at which it was sent.
    pub sent: u64,
    /// Who sent it.
    pub from: NodeName,
    /// The node that received it, or should have.
    pub to: Option<NodeName>,
    /// What became of it.
    pub fate: Fate,
}

/// Returns the receiver of the message sent at the step `sent`. `messages` must be sorted by that step.
pub(super) fn receiver(messages: &[Message], sent: u64) -> Option<&NodeName> {
    let index = messages.binary_search_by_key(&sent, |message| message.sent).ok()?;
    messages[index].to.as_ref()
}

/// One end of a connection: a node, and its own number for the connection.
type End = (NodeName, u64);

/// A frame that was sent and has not arrived.
struct SentFrame {
    step: u64,
    digest: u64,
}

#[derive(Default)]
struct Matching {
    /// The frames that have not arrived yet, by the end that sent them.
    in_flight: BTreeMap<End, VecDeque<SentFrame>>,
    /// For each end, the other end of its connection.
    peers: BTreeMap<End, End>,
    /// For each step that sent a frame, the step that received it.
    received: BTreeMap<u64, u64>,
}

/// Returns all sent frames, and the messages of programs, in order. Of the latter, only the sending is recorded.
pub fn messages(records: &[Record]) -> Vec<Message> {
    let mut messages = match_frames(records);
    let before = messages.len();
    messages.extend(records.iter().filter_map(|record| match &record.what {
        What::Message { to, .. } => Some(Message {
            sent: record.step,
            from: record.node.clone(),
            to: Some(to.clone()),
            fate: Fate::Received { step: record.step },
        }),
        _ => None,
    }));
    // Each of the two kinds is in order already, so only a mix needs sorting.
    if before > 0 && before < messages.len() {
        messages.sort_by_key(|message| message.sent);
    }
    messages
}

fn match_frames(records: &[Record]) -> Vec<Message> {
    let mut matching = Matching::default();
    let mut sent: Vec<(u64, End)> = Vec::new();
    // The node that each end has last exchanged a frame with. A frame that never arrived is taken to be meant for it.
    let mut last_link: BTreeMap<End, NodeName> = BTreeMap::new();
    for record in records {
        match &record.what {
            What::Started { .. } | What::Stopped { .. } => matching.forget(&record.node),
            What::FrameSent { connection, frame } => {
                let end = (record.node.clone(), *connection);
                let digest = digest_of(0, frame);
                matching.in_flight.entry(end.clone()).or_default().push_back(SentFrame { step: record.step, digest });
                sent.push((record.step, end));
            }
            What::FrameReceived { connection, frame } => {
                let end = (record.node.clone(), *connection);
                if let Some((other, step)) = matching.match_arrival(&end, digest_of(0, frame), is_hello(frame)) {
                    matching.received.insert(step, record.step);
                    last_link.insert(other.clone(), end.0.clone());
                    last_link.insert(end, other.0);
                }
            }
            What::Disconnected { connection } => {
                matching.in_flight.remove(&(record.node.clone(), *connection));
            }
            _ => {}
        }
    }
    // A frame that is still in flight when the records end may yet arrive. One that a later frame has overtaken is lost.
    let open: BTreeSet<u64> = matching.in_flight.values().flatten().map(|sent| sent.step).collect();
    sent.into_iter()
        .map(|(step, end)| {
            let fate = match matching.received.get(&step) {
                Some(received) => Fate::Received { step: *received },
                None if open.contains(&step) => Fate::OnItsWay,
                None => Fate::Lost,
            };
            let to = match fate {
                Fate::Received { step } => usize::try_from(step - 1)
                    .ok()
                    .and_then(|index| records.get(index))
                    .map(|record| record.node.clone()),
                _ => last_link.get(&end).cloned(),
            };
            Message { sent: step, from: end.0, to, fate }
        })
        .collect()
}

fn is_hello(frame: &Frame) -> bool {
    matches!(frame, Frame::ToBus(frame) if frame.kind() == "hello")
}

impl Matching {
    /// Drops the connections of `node`, since a process that starts or stops has none.
    fn forget(&mut self, node: &NodeName) {
        self.peers.retain(|end, other| end.0 != *node && other.0 != *node);
        // Frames to or from the node are not dropped here: one that is still travelling may arrive, so they are kept
        // until their connection ends.
    }

    /// Matches a frame that arrives at `end` with a sent one. Returns the sender's end and the step of the sending.
    fn match_arrival(&mut self, end: &End, digest: u64, hello: bool) -> Option<(End, u64)> {
        let known = self.peers.get(end).cloned().filter(|other| !hello && self.find(other, digest).is_some());
        let other = known.or_else(|| {
            // For a new connection, or one whose `hello` was not seen, take the oldest equal frame that another node has sent.
            let fits =
                |(other, _): &(&End, &VecDeque<SentFrame>)| other.0 != end.0 && self.find(other, digest).is_some();
            let step = |(other, open): &(&End, &VecDeque<SentFrame>)| {
                self.find(other, digest).and_then(|index| open.get(index)).map(|sent| sent.step)
            };
            self.in_flight.iter().filter(fits).min_by_key(step).map(|(other, _)| other.clone())
        })?;
        let index = self.find(&other, digest)?;
        let open = self.in_flight.get_mut(&other)?;
        let step = open.get(index)?.step;
        // The frames that were sent before it in the same direction are lost.
        open.drain(..=index);
        self.peers.insert(end.clone(), other.clone());
        self.peers.insert(other.clone(), end.clone());
        Some((other, step))
    }

    /// Returns the index of the oldest frame with this digest that is in flight from `end`.
    fn find(&self, end: &End, digest: u64) -> Option<usize> {
        self.in_flight.get(end)?.iter().position(|sent| sent.digest == digest)
    }
}

#[cfg(test)]
mod tests {
    use dacapo_core::{
        Timestamp,
        wire::{FromBus, Ping, Pong, ToBus},
    };

    use super::*;

    fn record(step: u64, node: &str, what: What) -> Record {
        Record { step, at: Timestamp(step), node: NodeName::of(node), what }
    }

    fn ping(nonce: u64) -> Frame {
        Frame::from(ToBus::from(Ping { nonce }))
    }

    fn pong(nonce: u64) -> Frame {
        Frame::from(FromBus::from(Pong { nonce }))
    }

    #[test]
    fn frames_are_matched_in_order_and_what_is_missing_was_lost() {
        let sent = |connection, frame| What::FrameSent { connection, frame };
        let received = |connection, frame| What::FrameReceived { connection, frame };
        let records = [
            record(1, "a", sent(1, ping(1))),
            record(2, "b", sent(1, ping(1))),
            record(3, "bus", received(7, ping(1))),
            record(4, "bus", received(8, ping(1))),
            record(5, "a", sent(1, ping(2))),
            record(6, "a", sent(1, ping(3))),
            record(7, "bus", received(7, ping(3))),
            record(8, "bus", sent(8, pong(1))),
            record(9, "b", received(1, pong(1))),
            record(10, "bus", sent(7, pong(3))),
        ];
        let fates: Vec<(u64, Option<String>, Fate)> = messages(&records)
            .into_iter()
            .map(|message| (message.sent, message.to.map(|node| node.to_string()), message.fate))
            .collect();
        let to = |name: &str| Some(name.to_owned());
        assert_eq!(
            fates,
            [
                (1, to("bus"), Fate::Received { step: 3 }),
                (2, to("bus"), Fate::Received { step: 4 }),
                (5, to("bus"), Fate::Lost),
                (6, to("bus"), Fate::Received { step: 7 }),
                (8, to("b"), Fate::Received { step: 9 }),
                (10, to("a"), Fate::OnItsWay),
            ]
        );
    }
}
