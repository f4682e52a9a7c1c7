//! The old clients of one client type: which client gets the events of a key, and which events are not acknowledged yet.
//!
//! Each event here is either still *open* at the bus, or *retained*: the bus counts it as done, and only this copy in memory
//! can go to another client. Credit bounds the open events. If too many are retained, the oldest are dropped.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use dacapo_core::{Event, EventType, Key, Limits, Position, Timestamp, Version};

use super::messages::Types;

/// How long to wait for an acknowledgement from a client that has sent none yet, or has acknowledged later events.
pub(super) const ACK_TIMEOUT: Duration = Duration::from_secs(1);

/// How long to wait for a client that has acknowledged all earlier events: it is probably just slow.
const LONG_ACK_TIMEOUT: Duration = Duration::from_secs(5);

/// The memory that an event takes besides its data, including its entries in these maps.
const EVENT_OVERHEAD_BYTES: usize = 512;

/// A connection's number.
pub(super) type Client = u64;

/// A client's latest progress in acknowledging.
#[derive(Clone, Copy)]
struct LastAck {
    time: Timestamp,
    /// The highest `send_seq` that the client has acknowledged.
    highest_seq: u64,
}

struct Member {
    types: Types,
    unsent: BTreeSet<Position>,
    /// When each unacknowledged event was sent, by its `send_seq`.
    sent: BTreeMap<u64, Timestamp>,
    last_ack: Option<LastAck>,
    /// The client has missed the timeout for an acknowledgement, and has not caught up since.
    is_overdue: bool,
    /// The sequence number at which the client last got a new key.
    turn: u64,
}

struct OpenDelivery {
    event: Arc<Event>,
    /// `None` while no client is connected.
    client: Option<Client>,
    /// The sequence number at which the event was sent. `None` if it is not sent yet.
    send_seq: Option<u64>,
}

#[derive(Default)]
pub(super) struct Members {
    limits: Limits,
    clients: BTreeMap<Client, Member>,
    events: BTreeMap<Position, OpenDelivery>,
    positions: BTreeMap<(Key, Version), Position>,
    retained: BTreeSet<Position>,
    retained_bytes: usize,
    /// The client of each key, and the sequence number of the key's last use.
    owners: BTreeMap<Key, (Client, u64)>,
    keys_by_use: BTreeMap<u64, Key>,
    /// A counter that grows whenever an event is assigned or sent.
    sequence: u64,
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

    /// The event types that at least one client has registered for.
    pub(super) fn declared_types(&self) -> BTreeSet<EventType> {
        self.clients.values().flat_map(|member| member.types.declared()).collect()
    }

    /// Adds a client, or replaces its types.
    pub(super) fn join(&mut self, client: Client, types: Types) {
        if let Some(member) = self.clients.get_mut(&client) {
            member.types = types;
            member.unsent.clear();
        } else {
            let (unsent, sent) = Default::default();
            self.clients.insert(client, Member { types, unsent, sent, last_ack: None, is_overdue: false, turn: 0 });
        }
        let is_unsent_to_client = |it: &OpenDelivery| it.client == Some(client) && it.send_seq.is_none();
        self.reassign(|it| it.client.is_none() || is_unsent_to_client(it));
    }

    /// Removes a client. Its unacknowledged events go to the other clients, or wait for the next one to join.
    pub(super) fn leave(&mut self, client: Client) {
        self.clients.remove(&client);
        if self.clients.is_empty() {
            self.owners.clear();
            self.keys_by_use.clear();
        }
        self.reassign(|it| it.client == Some(client));
    }

    /// Adds an event that the bus has delivered. Returns false if no client wants it.
    pub(super) fn offer(&mut self, event: Arc<Event>) -> bool {
        let position = event.position;
        self.positions.insert((event.key.clone(), event.version), position);
        self.events.insert(position, OpenDelivery { event, client: None, send_seq: None });
        self.assign(position);
        self.contains(position)
    }

    pub(super) fn contains(&self, position: Position) -> bool {
        self.events.contains_key(&position)
    }

    /// The next event to send to a client.
    pub(super) fn peek(&self, client: Client) -> Option<&Arc<Event>> {
        Some(&self.events[self.clients.get(&client)?.unsent.first()?].event)
    }

    /// Takes the next event to send to a client, and marks it as sent.
    pub(super) fn take(&mut self, now: Timestamp, client: Client) -> Option<Arc<Event>> {
        let member = self.clients.get_mut(&client)?;
        let next = self.events.get_mut(&member.unsent.pop_first()?)?;
        self.sequence += 1;
        next.send_seq = Some(self.sequence);
        member.sent.insert(self.sequence, now);
        Some(Arc::clone(&next.event))
    }

    /// Any client of the type may acknowledge an event. A repeated or unknown acknowledgement does nothing.
    pub(super) fn acknowledge(&mut self, now: Timestamp, key: Key, version: Version) {
        let Some(&position) = self.positions.get(&(key, version)) else { return };
        if let Some(OpenDelivery { client: Some(client), send_seq: Some(send_seq), .. }) = self.remove(position)
            && let Some(member) = self.clients.get_mut(&client)
        {
            let highest_seq = member.last_ack.map_or(send_seq, |ack| ack.highest_seq.max(send_seq));
            member.last_ack = Some(LastAck { time: now, highest_seq });
            let owes_earlier_ack = member.sent.first_key_value().is_some_and(|(oldest, _)| *oldest < send_seq);
            member.is_overdue &= owes_earlier_ack;
        }
    }

    /// Marks the clients that have missed the timeout for an acknowledgement.
    pub(super) fn mark_overdue(&mut self, now: Timestamp) {
        for member in self.clients.values_mut() {
            let Some((oldest_seq, sent_at)) = member.sent.first_key_value() else { continue };
            member.is_overdue |= match member.last_ack {
                // The client has skipped no event.
                Some(ack) if ack.highest_seq < *oldest_seq => now.since(ack.time.max(*sent_at)) >= LONG_ACK_TIMEOUT,
                _ => now.since(*sent_at) >= ACK_TIMEOUT,
            };
        }
    }

    /// Whether the event was sent, and no acknowledgement is to be expected.
    pub(super) fn is_ignored(&self, now: Timestamp, position: Position) -> bool {
        let Some(OpenDelivery { client: Some(client), send_seq: Some(send_seq), .. }) = self.events.get(&position)
        else {
            return false;
        };
        let member = &self.clients[client];
        let was_skipped = |ack: LastAck| *send_seq < ack.highest_seq;
        let has_fallen_silent = |ack: LastAck| now.since(ack.time) >= ACK_TIMEOUT;
        member.is_overdue && member.last_ack.is_none_or(|ack| was_skipped(ack) || has_fallen_silent(ack))
    }

    /// Marks an event as retained: it is no longer open at the bus.
    pub(super) fn retain(&mut self, position: Position) {
        if let Some(it) = self.events.get(&position)
            && self.retained.insert(position)
        {
            self.retained_bytes += memory_bytes(&it.event);
        }
    }

    /// The event is open at the bus again.
    pub(super) fn reopen(&mut self, position: Position) {
        if self.retained.remove(&position) {
            self.retained_bytes -= memory_bytes(&self.events[&position].event);
        }
    }

    /// Handles that the bus has taken back an open event. Returns true if it is dropped here because it was not sent yet.
    pub(super) fn withdraw(&mut self, position: Position) -> bool {
        self.retain(position);
        let is_unsent = self.events.get(&position).is_some_and(|it| it.send_seq.is_none());
        is_unsent && self.remove(position).is_some()
    }

    /// Drops the oldest retained event if too many are retained, and returns its position.
    pub(super) fn evict_oldest(&mut self) -> Option<Position> {
        let is_over_limit = self.retained.len() > self.limits.service_pending_max
            || self.retained_bytes > self.limits.send_queue_bytes_max;
        let oldest = *self.retained.first().filter(|_| is_over_limit)?;
        self.remove(oldest);
        Some(oldest)
    }

    /// The total number of entries in all collections that grow with events.
    #[cfg(test)]
    pub(super) fn size(&self) -> usize {
        let client_entries: usize = self.clients.values().map(|it| it.sent.len() + it.unsent.len()).sum();
        self.events.len()
            + self.positions.len()
            + self.retained.len()
            + self.owners.len()
            + self.keys_by_use.len()
            + client_entries
    }

    fn remove(&mut self, position: Position) -> Option<OpenDelivery> {
        // This only takes the event out of the retained ones.
        self.reopen(position);
        let removed = self.events.remove(&position)?;
        self.positions.remove(&(removed.event.key.clone(), removed.event.version));
        if let Some(member) = removed.client.and_then(|client| self.clients.get_mut(&client)) {
            member.unsent.remove(&position);
            removed.send_seq.and_then(|sending| member.sent.remove(&sending));
        }
        Some(removed)
    }

    fn reassign(&mut self, filter: impl Fn(&OpenDelivery) -> bool) {
        let positions: Vec<Position> =
            self.events.values().filter(|it| filter(it)).map(|it| it.event.position).collect();
        for position in positions {
            self.assign(position);
        }
    }

    /// Queues an event for a client. It waits if no client is connected, and is dropped if none of them wants it.
    fn assign(&mut self, position: Position) {
        let event = Arc::clone(&self.events[&position].event);
        let client = self.choose_client(&event);
        self.events.insert(position, OpenDelivery { event, client, send_seq: None });
        if let Some(member) = client.and_then(|client| self.clients.get_mut(&client)) {
            member.unsent.insert(position);
        } else if !self.clients.is_empty() {
            self.remove(position);
        }
    }

    /// Returns the client that owns the event's key. New keys go to the clients in turn. If the owner has not registered
    /// for the event's type, the event goes to the oldest client that has.
    fn choose_client(&mut self, event: &Event) -> Option<Client> {
        self.sequence += 1;
        let owner = self.owners.get(&event.key).map(|(owner, _)| *owner).filter(|it| self.clients.contains_key(it));
        let candidates = self.clients.iter_mut().filter(|(_, member)| member.types.contains(&event.event_type));
        let chosen = if let Some(owner) = owner {
            // `false` sorts first, so the owner wins if it is a candidate.
            *candidates.min_by_key(|(client, _)| **client != owner)?.0
        } else {
            let (client, member) = candidates.min_by_key(|(_, member)| member.turn)?;
            member.turn = self.sequence;
            *client
        };
        if let Some((_, used)) = self.owners.insert(event.key.clone(), (owner.unwrap_or(chosen), self.sequence)) {
            self.keys_by_use.remove(&used);
        }
        self.keys_by_use.insert(self.sequence, event.key.clone());
        // Forget the owner of the key that has been unused for longest, if there are too many keys.
        if self.owners.len() > self.limits.idle_lanes_max + self.limits.credit_max as usize
            && let Some((_, oldest)) = self.keys_by_use.pop_first()
        {
            self.owners.remove(&oldest);
        }
        Some(chosen)
    }
}

fn memory_bytes(event: &Event) -> usize {
    EVENT_OVERHEAD_BYTES + event.data.as_str().len() + event.attributes.bytes()
}
