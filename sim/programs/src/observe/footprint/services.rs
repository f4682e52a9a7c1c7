//! Follows a connection to one of the application's own services.
//!
//! A statement counts as a read until its reply says that it has changed something. All that one packet asks has one step,
//! since it can only be held as a whole.

use std::collections::VecDeque;

use dacapo_core::{ServiceName, digest::digest_of};
use dacapo_picture::detail::Effect;

use super::{
    journal::{Event, EventId, Journal, Target},
    without_values,
};
use crate::{
    observe::Packet,
    observe::protocols::{
        command::{Action, Command, Outcome},
        conversation::{Conversation, Protocol, Said},
    },
    script::{AccessKind, Resource},
};

#[derive(Default)]
pub(super) struct Session {
    conversation: Conversation,
    /// The commands of each message that has no reply yet.
    unanswered: VecDeque<Vec<Asked>>,
    transaction: Option<Transaction>,
}

/// A command that was sent.
struct Asked {
    action: Action,
    /// The point of its step.
    point: String,
    /// What it is if it changes all that it may.
    event: Event,
    id: Option<EventId>,
}

#[derive(Default)]
struct Transaction {
    first: Option<EventId>,
    writes: Vec<Resource>,
    /// Their names, and how many writes came before each.
    savepoints: Vec<(String, usize)>,
}

impl Session {
    /// Returns the main event that the packet begins.
    pub(super) fn take(&mut self, packet: &Packet, journal: &mut Journal) -> Option<EventId> {
        let Packet { hosts: [caller, listener], way, ref bytes, .. } = *packet;
        let messages = if bytes.is_empty() { self.conversation.end(way) } else { self.conversation.feed(way, bytes) };
        let protocol = self.conversation.protocol;
        journal.programs[listener].is_server |=
            matches!(protocol, Protocol::Sql | Protocol::Redis) && caller != listener;
        let messages = messages.into_iter().filter(|said| !said.is_alone);
        match (protocol, way) {
            (Protocol::Sql | Protocol::Redis | Protocol::Http, 0) => self.ask(packet.hosts, messages, journal),
            (Protocol::Sql | Protocol::Redis | Protocol::Http, _) => {
                messages.fold(None, |renewed, reply| self.answer(&reply, journal).or(renewed))
            }
            (_, 0) if !bytes.is_empty() => add_opaque(packet, journal),
            _ => None,
        }
    }

    fn ask(
        &mut self,
        hosts: [usize; 2],
        messages: impl Iterator<Item = Said>,
        journal: &mut Journal,
    ) -> Option<EventId> {
        let (service, protocol) = (journal.programs[hosts[1]].service.clone(), self.conversation.protocol);
        let mut batches: Vec<Vec<Asked>> = messages.map(|said| Asked::all(said, protocol, hosts, &service)).collect();
        let (place, main) = batches.iter().flatten().enumerate().min_by_key(|(_, asked)| asked.rank())?;
        let step = journal.step(hosts[0], main.point.clone());
        for asked in batches.iter_mut().flatten() {
            asked.id = journal.add(Event { step: step.clone(), ..asked.without_effect() });
        }
        let main = batches.iter().flatten().nth(place)?.id;
        self.unanswered.extend(batches);
        main
    }

    /// Returns the event of a command that has waited since before the last request, as for a job. It happens only now.
    fn answer(&mut self, reply: &Said, journal: &mut Journal) -> Option<EventId> {
        let (batch, mut renewed) = (self.unanswered.pop_front()?, None);
        // Without autocommit, any statement begins a transaction.
        if reply.is_in_transaction == Some(true) && batch.iter().all(|asked| asked.action != Action::Begin) {
            self.transaction.get_or_insert_default();
        }
        let last = batch.last()?.id;
        for (place, mut asked) in batch.into_iter().enumerate() {
            let outcome = reply.outcomes.get(place).copied().unwrap_or(Outcome::Failed);
            let has_waited = asked.id.is_none_or(|id| journal.events[id].stamp.request + 1 < journal.requests.len());
            if has_waited && outcome == Outcome::Done && self.conversation.protocol == Protocol::Redis {
                renewed = journal.add(asked.without_effect());
                asked.id = renewed;
            }
            let mut unkept = asked.without_effect();
            let event = asked.id.map_or(&mut unkept, |id| &mut journal.events[id]);
            self.settle(asked, outcome, event);
        }
        // Some statements of MySQL commit without saying so.
        if let Some(transaction) = self.transaction.take_if(|_| reply.is_in_transaction == Some(false))
            && let Some(last) = last.filter(|_| !reply.is_error)
        {
            transaction.commit(&mut journal.events[last]);
        }
        renewed
    }

    /// Gives the event of a command what its outcome says.
    fn settle(&mut self, asked: Asked, outcome: Outcome, event: &mut Event) {
        event.is_empty = outcome != Outcome::Done;
        let has_changed = outcome == Outcome::Done || (outcome != Outcome::Failed && asked.action != Action::Counted);
        if has_changed && !asked.event.writes.is_empty() {
            event.kind = if self.transaction.is_some() { AccessKind::PendingWrite } else { AccessKind::Write };
            (event.reads, event.writes) = (asked.event.reads, asked.event.writes);
        }
        if asked.action == Action::Begin && outcome != Outcome::Failed {
            self.transaction.get_or_insert_default();
        }
        let Some(mut transaction) = self.transaction.take() else { return };
        event.transaction = transaction.first;
        transaction.first = transaction.first.or(asked.id);
        match asked.action {
            Action::Commit if matches!(outcome, Outcome::Empty | Outcome::Done) => return transaction.commit(event),
            Action::Commit | Action::Rollback => return,
            Action::Savepoint(name) => transaction.savepoints.push((name, transaction.writes.len())),
            Action::RollbackTo(name) => {
                if let Some((_, writes)) = transaction.savepoints.iter().rfind(|(own, _)| *own == name) {
                    transaction.writes.truncate(*writes);
                }
            }
            _ => transaction.writes.extend_from_slice(&event.writes),
        }
        self.transaction = Some(transaction);
    }
}

impl Transaction {
    fn commit(self, event: &mut Event) {
        if !self.writes.is_empty() {
            (event.kind, event.writes) = (AccessKind::Commit, self.writes);
        }
    }
}

impl Asked {
    /// The commands of a message.
    fn all(said: Said, protocol: Protocol, hosts: [usize; 2], service: &ServiceName) -> Vec<Self> {
        if protocol == Protocol::Http {
            let method = said.text.split(' ').next().unwrap_or_default();
            let name = format!("{method} {} to {service}", without_values(&said.object));
            let event = Event::new(hosts[0], Target::Http(hosts[1]), name)
                .using(Resource::Opaque(service.clone()), said.effect == Effect::Read);
            return vec![Self { action: Action::Counted, point: format!("{method} to {service}"), event, id: None }];
        }
        let mut commands = said.commands;
        if commands.is_empty() {
            commands.push(Command { verb: format!("message to {service}"), ..Command::default() });
        }
        commands.into_iter().map(|command| Self::of(command, protocol == Protocol::Redis, hosts, service)).collect()
    }

    fn of(command: Command, is_redis: bool, hosts: [usize; 2], service: &ServiceName) -> Self {
        let Command { verb, action, reads, writes, shape } = command;
        let objects = if writes.is_empty() { &reads } else { &writes };
        // A worker may shuffle the keys of its queues.
        let object =
            if is_redis { objects.iter().min().map(|key| without_values(key)) } else { objects.first().cloned() };
        let name = object.map_or_else(|| verb.clone(), |object| format!("{verb} of {object}"));
        let point = if is_redis { format!("{verb} to {service}") } else { name.clone() };
        let mut event = Event::new(hosts[0], Target::Database(hosts[1]), name);
        event.shape ^= shape;
        let resource = if is_redis { Resource::Key } else { Resource::Table };
        (event.reads, event.writes) =
            (reads.into_iter().map(resource).collect(), writes.into_iter().map(resource).collect());
        if action == Action::Unknown {
            event.writes = vec![Resource::Opaque(service.clone())];
        }
        Self { action, point, event, id: None }
    }

    /// Its event as long as it has changed nothing.
    fn without_effect(&self) -> Event {
        let mut event = self.event.clone();
        event.reads = self.event.reads.iter().cloned().chain(event.writes.drain(..)).collect();
        event.kind = if event.reads.is_empty() { AccessKind::Control } else { AccessKind::Read };
        Event { is_empty: true, ..event }
    }

    /// Of the commands of a packet, the lowest names its step.
    fn rank(&self) -> (bool, bool) {
        (self.event.writes.is_empty(), self.event.reads.is_empty())
    }
}

/// Only its length tells a heartbeat from another message.
fn add_opaque(packet: &Packet, journal: &mut Journal) -> Option<EventId> {
    let [caller, listener] = packet.hosts;
    let service = journal.programs[listener].service.clone();
    let name = format!("message to {service}");
    let mut event = Event::new(caller, Target::Opaque(listener), name.clone()).using(Resource::Opaque(service), false);
    event.reads = event.writes.as_slice().into();
    (event.shape, event.step) = (digest_of(event.shape, &packet.bytes.len()), journal.step(caller, name));
    journal.add(event)
}
