//! Adds the messages to one of the application's own services to the journal.
//!
//! All calls in one packet share one step, since a packet can only be held back as a whole.

use super::{
    journal::{Entry, Journal, Target},
    without_values,
};
use crate::{
    observe::{
        Packet, Point,
        event::{Event, EventId, Outcome},
        protocols::{
            conversation::Protocol,
            message::{Body, Message},
        },
        session::{Peer, Session},
    },
    script::Resource,
};

/// Processes a packet, and returns the main event that it begins.
pub(super) fn on_packet(session: &mut Session<()>, packet: &Packet, journal: &mut Journal) -> Option<EventId> {
    let &Packet { hosts, way, ref bytes, .. } = packet;
    let ([caller, listener], is_from_caller) = (hosts, way == 0);
    let conversation = &mut session.conversation;
    let was_sql = conversation.protocol == Protocol::Sql;
    let messages = if bytes.is_empty() { conversation.end(way) } else { conversation.feed(way, bytes) };
    let protocol = conversation.protocol;
    let program = &mut journal.programs[listener];
    program.is_server |= matches!(protocol, Protocol::Sql | Protocol::Redis) && caller != listener;
    let link = Link { hosts, protocol, peer: Peer { service: program.service.clone(), is_provider: false } };
    if protocol == Protocol::Sql && caller != listener {
        journal.sql_servers.insert(listener);
    }
    // Setting up or closing TLS with a database accesses no data.
    let is_about_tls = is_tls_overhead(bytes) || (was_sql && asks_for_tls(bytes));
    let is_upkeep = journal.sql_servers.contains(&listener) && is_about_tls;
    // A message that is *alone* is no part of a call-and-reply pair.
    let messages = messages.into_iter().filter(|message| !message.is_alone);
    let is_understood = matches!(protocol, Protocol::Sql | Protocol::Redis | Protocol::Http);
    match (is_understood, is_from_caller) {
        (true, true) => link.add_calls(session, messages, journal),
        (true, false) => messages.fold(None, |renewed, reply| link.add_reply(session, &reply, journal).or(renewed)),
        (false, true) if !bytes.is_empty() => link.add_unknown(bytes.len() as u64, is_upkeep, journal),
        (false, _) => None,
    }
}

/// Whether the first TLS record is part of the handshake, or all are too short for a statement. Record headers are not encrypted.
const fn is_tls_overhead(bytes: &[u8]) -> bool {
    /// The size of a log-out and of the alert that closes the connection, together.
    const CLOSING_BYTES: usize = 51;
    // A record begins with its type, two bytes of version, and two of length. The types 20 to 22 are a change of cipher, an
    // alert and a handshake; 23 is data.
    let is_handshake = matches!(bytes, [20..=22, 3, 0..=3, ..]);
    let is_short_data = matches!(bytes, [23, 3, 3, 0, ..=22, ..]) && bytes.len() <= CLOSING_BYTES;
    is_handshake || is_short_data
}

/// Whether a client of `MySQL` answers the greeting with the short packet that begins TLS.
const fn asks_for_tls(bytes: &[u8]) -> bool {
    // The header: a length of 32 in three bytes, and the sequence number 1.
    matches!(bytes, [32, 0, 0, 1, ..])
}

/// The two hosts of a connection, and its protocol.
struct Link {
    hosts: [usize; 2],
    protocol: Protocol,
    peer: Peer,
}

impl Link {
    fn add_calls(
        &self,
        session: &mut Session<()>,
        calls: impl Iterator<Item = Message>,
        journal: &mut Journal,
    ) -> Option<EventId> {
        let calls: Vec<_> = calls.map(|mut call| (self.peer.events(&mut call, false), call.body)).collect();
        // The first write names the step, or else the first read.
        let all = calls.iter().flat_map(|(events, _)| events).enumerate();
        let (index, main) = all.min_by_key(|(_, event)| (event.writes.is_empty(), event.reads.is_empty()))?;
        let (step, mut ids) = (journal.step(self.hosts[0], &self.point(main)), Vec::new());
        for (mut events, body) in calls {
            for event in &mut events {
                event.id = journal.add(Entry { step: step.clone(), ..self.entry(event, &body) });
                ids.push(event.id);
            }
            session.calls.push_back(((), events));
        }
        ids[index]
    }

    /// Records a reply. A Redis command that has blocked since before the last request, as for a job, gets a new event: returns that.
    fn add_reply(&self, session: &mut Session<()>, reply: &Message, journal: &mut Journal) -> Option<EventId> {
        let ((), oldest_call) = session.calls.front_mut()?;
        let command = oldest_call.first_mut()?;
        let mut renewed = None;
        let has_waited = command.id.is_none_or(|id| journal.events[id].stamp.request + 1 < journal.requests.len());
        if has_waited && reply.outcomes == [Outcome::Done] && self.protocol == Protocol::Redis {
            renewed = journal.add(self.entry(command, &reply.body));
            command.id = renewed;
        }
        for event in session.match_reply(reply)?.1 {
            if let Some(id) = event.id {
                journal.events[id].update(&event);
            }
        }
        renewed
    }

    /// Adds a message in an unknown protocol. Only its length distinguishes a heartbeat from other messages.
    fn add_unknown(&self, bytes: u64, is_upkeep: bool, journal: &mut Journal) -> Option<EventId> {
        let mut message = Message { body: Body::Unknown(bytes), ..Message::default() };
        let event = if is_upkeep { Event::default() } else { self.peer.events(&mut message, false).pop()? };
        let event = Event { shape: bytes, ..event };
        let step = journal.step(self.hosts[0], &self.point(&event));
        journal.add(Entry { step, ..self.entry(&event, &message.body) })
    }

    fn point(&self, event: &Event) -> Point {
        let (verb, service) = (event.verb.clone(), self.peer.service.to_string());
        match (self.protocol, event.objects().first()) {
            _ if verb.is_empty() => Point::Message(service),
            (Protocol::Sql, Some(Resource::Table(table))) => Point::Statement { verb, table: Some(table.clone()) },
            (Protocol::Sql, _) => Point::Statement { verb, table: None },
            _ => Point::Request { verb, service },
        }
    }

    fn entry(&self, event: &Event, body: &Body) -> Entry {
        let ([caller, listener], verb) = (self.hosts, &event.verb);
        // A worker may shuffle the keys of its queues.
        let (target, name) = match (body, event.objects().iter().min()) {
            (Body::Http(request), _) => {
                let path = without_values(request.target.split('?').next().unwrap_or_default());
                (Target::Http(listener), format!("{verb} {path} to {}", self.peer.service))
            }
            (Body::Unknown(_), _) => (Target::Opaque(listener), self.point(event).to_string()),
            (_, Some(Resource::Key(key))) => (Target::Database(listener), format!("{verb} of {}", without_values(key))),
            _ if self.protocol == Protocol::Redis => (Target::Database(listener), verb.clone()),
            _ => (Target::Database(listener), self.point(event).to_string()),
        };
        let names = (self.protocol == Protocol::Sql).then(|| event.names.clone());
        Entry { names, ..Entry::new(caller, target, name, event) }
    }
}
