//! Promise 32: a bus marks a call as untried only if it is, and the mark survives a pause or an orderly restart.
//!
//! * A call is untried if it was never delivered, or its last delivery was given back as untried.
//! * A delivery to a courier that notes its attempts counts only once the bus has confirmed a note, by responding to the next read.
//! * If a bus has recorded that it stopped delivering, a call that is requested after that is untried for the next bus.

use std::collections::BTreeMap;

use dacapo_core::{
    NodeName, Position, ServiceName, Term, Timestamp,
    bookkeeping::CALL_REQUESTED,
    call::UNTRIED,
    digest::StableHasher,
    store::service_key,
    trace::{Frame, Record, What},
    untried::CALLS_UNTRIED,
    wire::{Deliver, FromBus, ToBus, Token},
};

use crate::{
    connections::Introduced,
    kinds::Kinds,
    known::Known,
    log::Log,
    observer::Observer,
    property::{Moment, Promise, Verdict},
};

/// What is promised.
pub const PROMISE: Promise = Promise {
    name: "untried_calls_are_known",
    sentence: "a call that no courier has had stays untried through a pause or an orderly restart of the bus; no other call \
               counts as untried",
    source: "ARCHITECTURE.md, promise 32",
};

/// Judges [`PROMISE`].
#[derive(Debug, Clone, Default)]
pub(crate) struct UntriedCallsAreKnown {
    /// The token and the moment of each call's last delivery. `None` if that delivery was given back as untried.
    last_deliveries: BTreeMap<Position, Option<(Token, Moment)>>,
    /// The notes of attempts that are not yet confirmed.
    notes: Vec<Note>,
    /// Where the log ended when the last bus started.
    log_end_at_start: Position,
    checks: u64,
}

#[derive(Debug, Clone)]
struct Note {
    call: Position,
    token: Token,
    connection: (NodeName, u64),
    /// The read that followed it.
    read: Option<u64>,
}

impl Observer for UntriedCallsAreKnown {
    fn promise(&self) -> &'static Promise {
        &PROMISE
    }

    fn looks_at(&self) -> Kinds {
        let of_notes = Kinds::EXTEND.and(Kinds::HEARD_OTHER).and(Kinds::EVENTS).and(Kinds::FENCED);
        Kinds::DELIVER.and(Kinds::NACK).and(Kinds::RECOVERED).and(Kinds::LOG_REPLACED).and(of_notes)
    }

    fn observe(&mut self, known: &Known, record: &Record) -> Verdict {
        self.follow_notes(record);
        match &record.what {
            What::Recovered { recovered } => self.log_end_at_start = recovered.position,
            What::LogReplaced { position, .. } => drop(self.last_deliveries.split_off(&position.next())),
            What::FrameReceived { frame: Frame::ToBus(frame), .. } => {
                // If the last delivery is given back as untried, it no longer counts.
                if let ToBus::Nack(nack) = &**frame
                    && nack.is_untried()
                    && let Some(last) = self.last_deliveries.get_mut(&nack.position)
                {
                    last.take_if(|(token, _)| *token == nack.token);
                }
            }
            What::FrameSent { connection, frame: Frame::FromBus(frame) } if !known.has_lost_writes() => {
                let receiver = known.connections().introduced(&record.node, *connection);
                if let (FromBus::Deliver(deliver), Some(receiver)) = (&**frame, receiver)
                    && deliver.event.event_type.as_str().starts_with(CALL_REQUESTED)
                {
                    return self.check_delivery(known.log(), record, receiver, deliver);
                }
            }
            _ => {}
        }
        Ok(())
    }

    fn memory(&self, _known: &Known, _now: Timestamp, _to: &mut StableHasher) {} // No search has calls.

    fn checks(&self) -> u64 {
        self.checks
    }
}

impl UntriedCallsAreKnown {
    fn follow_notes(&mut self, record: &Record) {
        let is_on =
            |note: &Note, connection: &u64| note.connection.1 == *connection && note.connection.0 == record.node;
        match &record.what {
            What::Recovered { .. } => self.notes.retain(|note| note.connection.0 != record.node),
            What::FrameReceived { connection, frame: Frame::ToBus(frame) } => match &**frame {
                ToBus::Extend(extend) if extend.attempts => {
                    let connection = (record.node.clone(), *connection);
                    self.notes.push(Note { call: extend.position, token: extend.token, connection, read: None });
                }
                ToBus::Read(read) => {
                    for note in self.notes.iter_mut().filter(|note| is_on(note, connection)) {
                        note.read.get_or_insert(read.request);
                    }
                }
                ToBus::Nack(nack) => self.notes.retain(|note| (note.call, note.token) != (nack.position, nack.token)),
                _ => {}
            },
            What::FrameSent { connection, frame: Frame::FromBus(frame) } => match &**frame {
                FromBus::Fenced(it) => self.notes.retain(|note| (note.call, note.token) != (it.position, it.token)),
                FromBus::Events(page) => {
                    for note in self.notes.extract_if(.., |it| is_on(it, connection) && it.read == Some(page.request)) {
                        self.last_deliveries.insert(note.call, Some((note.token, record.into())));
                    }
                }
                _ => {}
            },
            _ => {}
        }
    }

    fn check_delivery(&mut self, log: &Log, record: &Record, receiver: &Introduced, deliver: &Deliver) -> Verdict {
        let (call, token, courier) = (deliver.event.position, deliver.token, &receiver.service);
        let is_marked_untried = deliver.event.attributes.get(UNTRIED).is_some();
        self.checks += 1;
        let counts = !(receiver.notes_attempts && is_marked_untried);
        match self.last_deliveries.insert(call, counts.then(|| (token, record.into()))) {
            // The call was delivered before, and was not given back as untried.
            Some(Some((_, before))) if is_marked_untried => {
                let message = format!(
                    "{} says that the call at position {call} is untried, but it was delivered ({before})",
                    record.node
                );
                PROMISE.broken(record, message, &[before])
            }
            // This is the first delivery of a call that was requested before this bus started.
            None if !is_marked_untried && call <= self.log_end_at_start => {
                match find_delivery_stop(log, courier, token.term) {
                    Some((position, durable)) if position < call => {
                        let message = format!(
                            "{} leaves the call at position {call} in doubt, although nothing was delivered to {courier} since before it \
                         ({durable})",
                            record.node
                        );
                        PROMISE.broken(record, message, &[durable])
                    }
                    _ => Ok(()),
                }
            }
            _ => Ok(()),
        }
    }
}

/// Finds the event by which the bus of the previous term recorded that it had stopped delivering to `courier`.
/// If there are several, it is the first since the last `$Resumed`.
fn find_delivery_stop(log: &Log, courier: &ServiceName, term: Term) -> Option<(Position, Moment)> {
    // The ids of a bus's own events begin with its term.
    let previous_term_prefix = format!("$bus/{}/", term.0.saturating_sub(1));
    let entries = log.positions_of(&service_key(courier)).iter().filter_map(|position| log.at(*position));
    let mut first = None;
    for entry in entries.filter(|entry| entry.event.id.as_str().starts_with(&previous_term_prefix)) {
        match entry.event.event_type.as_str() {
            CALLS_UNTRIED => first = first.or(Some((entry.event.position, entry.durable))),
            "$Resumed" => first = None,
            _ => {}
        }
    }
    first
}
