//! The clients of one type: which of them gets a key, and what they have not acknowledged.
//!
//! An event that is here is either still open at the bus, or *kept*: the bus counts it as done, and only this memory can
//! give it to another client. Credit bounds the open ones. Of the kept ones, the oldest are forgotten.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use dacapo_core::{Event, EventType, Key, Limits, Position, Timestamp, Version};

use super::messages::Types;

/// How long an acknowledgement is expected of a client that has sent none yet, or has acknowledged later events.
pub(super) const PATIENCE: Duration = Duration::from_secs(1);

/// How long an acknowledgement is expected of a client that has acknowledged everything before: it is probably slow.
const LONG_PATIENCE: Duration = Duration::from_secs(5);

/// What an event takes besides its data, with its entries here.
const EVENT_BYTES: usize = 512;

/// A connection's number.
pub(super) type Client = u64;

struct Member {
    types: Types,
    unsent: BTreeSet<Position>,
    /// When each event was sent that is not acknowledged, by the count of that sending.
    sent: BTreeMap<u64, Timestamp>,
    /// When it acknowledged last, and the latest sending that it has acknowledged.
    acknowledged: Option<(Timestamp, u64)>,
    /// It has let an event wait beyond its patience, and has not caught up since.
    is_overdue: bool,
    /// The count at which it last got a new key.
    turn: u64,
}

struct OpenDelivery {
    event: Arc<Event>,
    /// None while there is no client.
    client: Option<Client>,
    /// The count of its sending.
    sending: Option<u64>,
}

#[derive(Default)]
pub(super) struct Members {
    limits: Limits,
    clients: BTreeMap<Client, Member>,
    events: BTreeMap<Position, OpenDelivery>,
    positions: BTreeMap<(Key, Version), Position>,
    kept: BTreeSet<Position>,
    kept_bytes: usize,
    /// The client of each key, and the count at its last use.
    owners: BTreeMap<Key, (Client, u64)>,
    keys_by_use: BTreeMap<u64, Key>,
    /// Orders what happens here.
    count: u64,
}

impl Members {
    pub(super) fn new(limits: Limits) -> Self {
        Self { limits, ..Self::default() }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.clients.is_empty()
    }

    pub(super) fn has_room_for(&self, client: Client) -> bool {
        self.clients.contains_key(&client) || self.clients.len() < self.limits.instances_per_service_max
    }

    /// What they take together.
    pub(super) fn declared(&self) -> BTreeSet<EventType> {
        self.clients.values().flat_map(|member| member.types.declared()).collect()
    }

    /// Adds a client, or replaces its types.
    pub(super) fn join(&mut self, client: Client, types: Types) {
        if let Some(member) = self.clients.get_mut(&client) {
            member.types = types;
            member.unsent.clear();
        } else {
            let (unsent, sent) = Default::default();
            self.clients.insert(client, Member { types, unsent, sent, acknowledged: None, is_overdue: false, turn: 0 });
        }
        self.assign_again(|it| it.client.is_none() || (it.client == Some(client) && it.sending.is_none()));
    }

    /// What the client has not acknowledged goes to the others, or waits for the next.
    pub(super) fn leave(&mut self, client: Client) {
        self.clients.remove(&client);
        if self.clients.is_empty() {
            self.owners.clear();
            self.keys_by_use.clear();
        }
        self.assign_again(|it| it.client == Some(client));
    }

    /// Takes a delivered event; false if no client wants it.
    pub(super) fn offer(&mut self, event: Arc<Event>) -> bool {
        let position = event.position;
        self.positions.insert((event.key.clone(), event.version), position);
        self.events.insert(position, OpenDelivery { event, client: None, sending: None });
        self.assign(position);
        self.has(position)
    }

    pub(super) fn has(&self, position: Position) -> bool {
        self.events.contains_key(&position)
    }

    /// What is to be sent to a client next.
    pub(super) fn peek(&self, client: Client) -> Option<&Arc<Event>> {
        Some(&self.events[self.clients.get(&client)?.unsent.first()?].event)
    }

    /// Takes what is to be sent to a client next, and counts it as sent.
    pub(super) fn take(&mut self, now: Timestamp, client: Client) -> Option<Arc<Event>> {
        let member = self.clients.get_mut(&client)?;
        let next = self.events.get_mut(&member.unsent.pop_first()?)?;
        self.count += 1;
        next.sending = Some(self.count);
        member.sent.insert(self.count, now);
        Some(Arc::clone(&next.event))
    }

    /// Any client of the type may acknowledge; twice, or something unknown, does nothing.
    pub(super) fn acknowledge(&mut self, now: Timestamp, key: Key, version: Version) {
        let Some(&position) = self.positions.get(&(key, version)) else { return };
        if let Some(OpenDelivery { client: Some(client), sending: Some(sending), .. }) = self.remove(position)
            && let Some(member) = self.clients.get_mut(&client)
        {
            member.acknowledged = Some((now, member.acknowledged.map_or(sending, |(_, latest)| latest.max(sending))));
            member.is_overdue &= member.sent.first_key_value().is_some_and(|(oldest, _)| *oldest < sending);
        }
    }

    /// Notes who has let an event wait.
    pub(super) fn pass_time(&mut self, now: Timestamp) {
        for member in self.clients.values_mut() {
            let Some((oldest, sent)) = member.sent.first_key_value() else { continue };
            member.is_overdue |= match member.acknowledged {
                Some((last, latest)) if latest < *oldest => now.since(last.max(*sent)) >= LONG_PATIENCE,
                _ => now.since(*sent) >= PATIENCE,
            };
        }
    }

    /// Whether the event was sent, and no acknowledgement is to be expected.
    pub(super) fn is_ignored(&self, now: Timestamp, position: Position) -> bool {
        let Some(OpenDelivery { client: Some(client), sending: Some(sending), .. }) = self.events.get(&position) else {
            return false;
        };
        let member = &self.clients[client];
        member.is_overdue
            && member.acknowledged.is_none_or(|(last, latest)| *sending < latest || now.since(last) >= PATIENCE)
    }

    /// The event is no longer open at the bus.
    pub(super) fn keep(&mut self, position: Position) {
        if let Some(it) = self.events.get(&position)
            && self.kept.insert(position)
        {
            self.kept_bytes += weight(&it.event);
        }
    }

    /// The event is open at the bus again.
    pub(super) fn reopen(&mut self, position: Position) {
        if self.kept.remove(&position) {
            self.kept_bytes -= weight(&self.events[&position].event);
        }
    }

    /// The bus has taken an open event back. True if it is dropped here, since no client has it.
    pub(super) fn withdraw(&mut self, position: Position) -> bool {
        self.keep(position);
        self.events.get(&position).is_some_and(|it| it.sending.is_none()) && self.remove(position).is_some()
    }

    /// Forgets the oldest kept event, if there are too many.
    pub(super) fn forget_one(&mut self) -> Option<Position> {
        let is_over =
            self.kept.len() > self.limits.service_pending_max || self.kept_bytes > self.limits.send_queue_bytes_max;
        let oldest = *self.kept.first().filter(|_| is_over)?;
        self.remove(oldest);
        Some(oldest)
    }

    /// Entries of all that grows with events.
    #[cfg(test)]
    pub(super) fn size(&self) -> usize {
        let of_clients: usize = self.clients.values().map(|it| it.sent.len() + it.unsent.len()).sum();
        self.events.len()
            + self.positions.len()
            + self.kept.len()
            + self.owners.len()
            + self.keys_by_use.len()
            + of_clients
    }

    fn remove(&mut self, position: Position) -> Option<OpenDelivery> {
        self.reopen(position);
        let removed = self.events.remove(&position)?;
        self.positions.remove(&(removed.event.key.clone(), removed.event.version));
        if let Some(member) = removed.client.and_then(|client| self.clients.get_mut(&client)) {
            member.unsent.remove(&position);
            removed.sending.and_then(|sending| member.sent.remove(&sending));
        }
        Some(removed)
    }

    fn assign_again(&mut self, which: impl Fn(&OpenDelivery) -> bool) {
        let positions: Vec<Position> =
            self.events.values().filter(|it| which(it)).map(|it| it.event.position).collect();
        for position in positions {
            self.assign(position);
        }
    }

    fn assign(&mut self, position: Position) {
        let event = Arc::clone(&self.events[&position].event);
        let client = self.choose(&event);
        self.events.insert(position, OpenDelivery { event, client, sending: None });
        if let Some(member) = client.and_then(|client| self.clients.get_mut(&client)) {
            member.unsent.insert(position);
        } else if !self.clients.is_empty() {
            self.remove(position);
        }
    }

    /// The key's client; a key without one goes to the next in turn. A type that the key's client does not take goes to
    /// the oldest that does.
    fn choose(&mut self, event: &Event) -> Option<Client> {
        self.count += 1;
        let owner = self.owners.get(&event.key).map(|(owner, _)| *owner).filter(|it| self.clients.contains_key(it));
        let takers = self.clients.iter_mut().filter(|(_, member)| member.types.has(&event.event_type));
        let chosen = if let Some(owner) = owner {
            *takers.min_by_key(|(client, _)| **client != owner)?.0
        } else {
            let (client, member) = takers.min_by_key(|(_, member)| member.turn)?;
            member.turn = self.count;
            *client
        };
        if let Some((_, used)) = self.owners.insert(event.key.clone(), (owner.unwrap_or(chosen), self.count)) {
            self.keys_by_use.remove(&used);
        }
        self.keys_by_use.insert(self.count, event.key.clone());
        if self.owners.len() > self.limits.idle_lanes_max + self.limits.credit_max as usize
            && let Some((_, oldest)) = self.keys_by_use.pop_first()
        {
            self.owners.remove(&oldest);
        }
        Some(chosen)
    }
}

fn weight(event: &Event) -> usize {
    EVENT_BYTES + event.data.as_str().len() + event.attributes.bytes()
}
