//! Follows one connection: turns its calls into events, pairs them with their replies, and tracks transactions.
//!
//! A reply answers the oldest open call. A transaction begins and ends with a statement, or when the server reports that one is
//! open or closed. The committing event gets all writes that were not rolled back to a savepoint.

use std::collections::VecDeque;

use dacapo_core::{ServiceName, digest::digest_of};
use dacapo_picture::detail::{Effect, meaning::Transaction as State};

use super::{
    event::{Event, EventId, Operation, Outcome},
    keys,
    protocols::{
        conversation::Conversation,
        message::{Body, Message},
        web,
    },
    sql,
};
use crate::script::{Resource, databases::Clarity};

/// The service at the listening end of a connection.
#[derive(Clone)]
pub(crate) struct Peer {
    pub(crate) service: ServiceName,
    /// Whether the service stands in for a public host.
    pub(crate) is_provider: bool,
}

/// The state of one connection. `T` is data that the owner stores with each open call.
#[derive(Default)]
pub(super) struct Session<T> {
    pub(super) conversation: Conversation,
    /// The calls without a reply, each with its events.
    pub(super) calls: VecDeque<(T, Vec<Event>)>,
    transaction: Option<Transaction>,
}

#[derive(Default)]
struct Transaction {
    first: Option<EventId>,
    writes: Vec<Resource>,
    /// For each savepoint, the digest of its name and the number of writes before it.
    savepoints: Vec<(u64, usize)>,
}

impl Peer {
    /// Returns the events for a message to this service. There is at least one.
    pub(super) fn events(&self, call: &mut Message, with_values: bool) -> Vec<Event> {
        let (anything, provider) = (Resource::Opaque(self.service.clone()), Resource::Provider(self.service.clone()));
        let mut events = Vec::new();
        match &mut call.body {
            Body::Execute(queries) => {
                for query in queries {
                    events.extend(sql::read(query, &anything, with_values.then_some(&mut call.secrets)));
                }
                call.effect = events.iter().map(sql::effect).max().unwrap_or(Effect::Session);
            }
            // Preparing a statement is no event. It is read only to collect the secrets in it.
            Body::Prepare(query) if with_values => drop(sql::read(query, &anything, Some(&mut call.secrets))),
            Body::Command(words, _) => events.extend(keys::read(words, call.effect, anything, with_values)),
            Body::Http(request) => {
                let mut operation = if call.effect == Effect::Read { Operation::Read } else { Operation::Change };
                if with_values && web::lacks_key(request) {
                    let content = (&request.method, &request.target, web::body_text(request));
                    operation = Operation::CallWithoutKey(digest_of(0, &content));
                }
                let event = Event::on(if self.is_provider { provider } else { anything }, operation, Outcome::Unknown);
                events.push(Event { verb: request.method.clone(), ..event });
            }
            // SMTP names the recipient of a mail.
            Body::Text(line) if line.to_ascii_uppercase().starts_with("RCPT TO:") => {
                events.push(Event::on(provider, Operation::Change, Outcome::Unknown));
            }
            Body::Unknown(_) => {
                let event = Event::on(anything.clone(), Operation::Unknown, Outcome::Done);
                events.push(Event { reads: vec![anything], clarity: Clarity::Unreadable, ..event });
            }
            Body::UnknownCommand(_) => {
                events.push(Event { operation: Operation::Upkeep, clarity: Clarity::Unknown, ..Event::default() });
            }
            _ => {}
        }
        if events.is_empty() {
            let is_upkeep = matches!(call.effect, Effect::Session | Effect::Control);
            let operation = if is_upkeep { Operation::Upkeep } else { Operation::Unknown };
            events.push(Event { operation, ..Event::default() });
        }
        events
    }
}

impl<T> Session<T> {
    /// Returns the call that a reply answers, its events with their outcomes, and the state of its transaction afterwards.
    pub(super) fn match_reply(&mut self, reply: &Message) -> Option<(T, Vec<Event>, State)> {
        // Such a message answers no call.
        if reply.is_alone {
            return None;
        }
        let (call, mut events) = self.calls.pop_front()?;
        // Without autocommit, any statement begins a transaction.
        if reply.is_in_transaction == Some(true) && events.iter().all(|event| event.operation != Operation::Begin) {
            self.transaction.get_or_insert_default();
        }
        for (index, event) in events.iter_mut().enumerate() {
            event.outcome = reply.outcomes.get(index).copied().unwrap_or(Outcome::Failed);
            self.follow_transaction(event);
        }
        let last = events.last_mut()?;
        // Some MySQL statements commit implicitly.
        if let Some(transaction) = self.transaction.take_if(|_| reply.is_in_transaction == Some(false))
            && !reply.is_error
        {
            last.committed = transaction.writes;
        }
        let state = match (last.operation, last.outcome) {
            _ if reply.is_in_transaction == Some(true) => State::Open,
            _ if reply.is_error || reply.outcomes.contains(&Outcome::Failed) => State::RolledBack,
            _ if self.transaction.is_some() => State::Open,
            // The `EXEC` of Redis replies with nil if it has failed.
            (Operation::Rollback, _) | (Operation::Commit, Outcome::Nil) => State::RolledBack,
            _ => State::Committed,
        };
        Some((call, events, state))
    }

    fn follow_transaction(&mut self, event: &mut Event) {
        if event.operation == Operation::Begin && event.outcome != Outcome::Failed {
            self.transaction.get_or_insert_default();
        }
        let Some(transaction) = &mut self.transaction else { return };
        event.is_pending = true;
        event.transaction = transaction.first;
        transaction.first = transaction.first.or(event.id);
        match event.operation {
            Operation::Commit if matches!(event.outcome, Outcome::Empty | Outcome::Done) => {
                event.committed = self.transaction.take().unwrap_or_default().writes;
            }
            Operation::Commit | Operation::Rollback => self.transaction = None,
            Operation::Savepoint(name) => transaction.savepoints.push((name, transaction.writes.len())),
            Operation::RollbackTo(name) => {
                if let Some((_, writes)) = transaction.savepoints.iter().rfind(|(own, _)| *own == name) {
                    transaction.writes.truncate(*writes);
                }
            }
            _ if event.has_written() => transaction.writes.extend_from_slice(&event.writes),
            _ => {}
        }
    }
}
