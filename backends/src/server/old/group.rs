//! Presents the old clients of one type to the bus as one instance of a service. It is a state machine without IO.
//!
//! An acknowledgement completes a delivery. A delivery that its client ignores stays open as long as it blocks nothing.
//! Otherwise it is completed, so that later events can come, and [`Members`] keeps the event for the next client.

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    time::Duration,
};

use dacapo_core::{
    EventType, InstanceName, Key, Limits, Position, ServiceName, Timestamp,
    bus::{Admin, AdminAnswer, ServiceStatus, TypesStatus},
    store::EVERY_TYPE,
    wire::{
        Bye, Capabilities, Complete, Credit, Deliver, Error, ErrorCode, Extend, FromBus, Hello, Ping, Ready, Start,
        ToBus, Token,
    },
};

use super::{
    members::{ACK_TIMEOUT, Client, Members},
    messages::Types,
};

/// The name of every group's instance.
const INSTANCE: &str = "old-clients";

/// How often time-outs are checked, and the delay before reconnecting after a failure.
const TICK: Duration = Duration::from_millis(100);

/// How often the bus is asked whether more is pending, while a registration waits for that.
const POLL_EVERY: Duration = Duration::from_millis(10);

/// A registration waits at most this long after the last pending event. The rest may be parked, or with another instance.
const QUIET: Duration = ACK_TIMEOUT.saturating_mul(2);

/// For this long after its delivery window was full, the bus is assumed to have more events waiting.
const PRESSURE_LASTS: Duration = Duration::from_secs(10);

/// What a group wants done on its connection to the bus.
#[derive(Debug)]
pub(super) enum Output {
    Connect,
    Frame(ToBus),
    Admin(Admin),
    /// After this, no input from that connection may be passed to the group.
    Disconnect,
}

/// The state of the group's connection to the bus.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Link {
    Down {
        until: Timestamp,
    },
    /// The service's types are being read and changed.
    Preparing,
    Greeting,
    Up,
    /// The group waits for the answers to its completions, which a `bye` would overtake.
    Leaving,
}

/// A delivery that is not completed yet.
struct Open {
    position: Position,
    token: Token,
    since: Timestamp,
    extended: Timestamp,
}

/// Exists while the events that were pending at the `welcome` are still arriving.
struct Backlog {
    last_came: Timestamp,
    /// When to ask the bus next whether more is pending. `None` while such a request is in flight.
    ask_at: Option<Timestamp>,
}

pub(super) struct Group {
    pub(super) members: Members,
    name: ServiceName,
    limits: Limits,
    link: Link,
    outputs: Vec<Output>,
    /// The types that were declared for the current connection.
    declared: BTreeSet<EventType>,
    /// Those of the service's types that old clients have declared. Only they are ever given up.
    registered: BTreeSet<EventType>,
    /// The end of the log at the `welcome`.
    welcomed_at: Position,
    backlog: Option<Backlog>,
    /// Clients that wait for their registration, with the reason if it was refused.
    registering: BTreeMap<Client, Option<String>>,
    lanes: BTreeMap<Key, VecDeque<Open>>,
    /// The events that were offered to the members, and are not known to be completed. A reconnect does not offer them again.
    offered: BTreeSet<Position>,
    /// The number of completions that the bus has not answered yet.
    completing: usize,
    /// Until then the bus is assumed to have more events waiting, so that an ignored delivery blocks them.
    pressed_until: Timestamp,
    renew_at: Timestamp,
    is_ending: bool,
    has_warned: bool,
}

impl Group {
    pub(super) fn new(name: ServiceName, limits: Limits) -> Self {
        Self {
            members: Members::new(limits.clone()),
            name,
            limits,
            link: Link::Down { until: Timestamp::ZERO },
            outputs: Vec::new(),
            declared: BTreeSet::new(),
            registered: BTreeSet::new(),
            welcomed_at: Position::ZERO,
            backlog: None,
            registering: BTreeMap::new(),
            lanes: BTreeMap::new(),
            offered: BTreeSet::new(),
            completing: 0,
            pressed_until: Timestamp::ZERO,
            renew_at: Timestamp::ZERO,
            is_ending: false,
            has_warned: false,
        }
    }

    /// A client registers, or registers again.
    pub(super) fn join(&mut self, client: Client, types: Types) {
        if !self.members.has_room_for(client) {
            let sentence = format!("{} has reached its limit of clients; raise instances_per_service_max", self.name);
            self.registering.insert(client, Some(sentence));
            return;
        }
        self.registering.insert(client, None);
        self.members.join(client, types);
        if self.members.declared_types() != self.declared {
            self.begin_leaving();
        }
    }

    pub(super) fn leave(&mut self, client: Client) {
        self.registering.remove(&client);
        self.members.leave(client);
        if self.members.is_empty() {
            self.begin_leaving();
        }
    }

    /// The answer to a client's `register`. `None` until the client has received all that was pending.
    pub(super) fn registration(&mut self, client: Client) -> Option<Result<(), String>> {
        let has_all = self.link == Link::Up
            && self.backlog.is_none()
            && self.members.peek(client).is_none_or(|next| next.position > self.welcomed_at);
        let is_refused = self.registering.get(&client)?.is_some();
        if !has_all && !is_refused {
            return None;
        }
        let refusal = self.registering.remove(&client)?;
        Some(refusal.map_or(Ok(()), Err))
    }

    /// Notifies the group that the server is ending, so that it does not wait for acknowledgements that will not come.
    pub(super) fn end(&mut self) {
        self.is_ending = true;
    }

    /// Whether the bus has ever welcomed it.
    pub(super) fn is_registered(&self) -> bool {
        self.welcomed_at > Position::ZERO
    }

    pub(super) fn frame(&mut self, now: Timestamp, frame: FromBus) {
        match frame {
            FromBus::Welcome(welcome) => {
                self.link = Link::Up;
                self.welcomed_at = welcome.position;
                self.backlog = Some(Backlog { last_came: now, ask_at: Some(now) });
                if self.members.is_empty() || self.members.declared_types() != self.declared {
                    self.begin_leaving();
                } else {
                    self.send(Ready {});
                }
            }
            FromBus::Deliver(deliver) if self.link == Link::Up => self.deliver(now, deliver),
            FromBus::Completed(completed) => {
                self.completing = self.completing.saturating_sub(1);
                self.offered.remove(&completed.position);
            }
            FromBus::Error(error) if self.link == Link::Greeting => self.refused(now, &error),
            FromBus::Error(_) | FromBus::Fenced(_) | FromBus::Closing(_) => self.closed(now),
            _ => {}
        }
    }

    pub(super) fn answer(&mut self, now: Timestamp, answer: AdminAnswer) {
        match (self.link, answer) {
            (Link::Preparing, AdminAnswer::Types(status)) => self.prepare(&status),
            (Link::Preparing, AdminAnswer::Done(_)) => self.greet(),
            // The service is new, so the hello registers it with the declared types.
            (Link::Preparing, AdminAnswer::Error(Error { code: ErrorCode::NotFound, .. })) => {
                self.registered = self.declared.clone();
                self.greet();
            }
            (Link::Preparing, AdminAnswer::Error(error)) => self.refused(now, &error),
            (_, AdminAnswer::Services(services)) => {
                if services.iter().any(|service| service.name == self.name && self.has_delivered_backlog(service)) {
                    self.backlog = None;
                } else if let Some(backlog) = &mut self.backlog {
                    backlog.ask_at = Some(now + POLL_EVERY);
                }
            }
            _ => {}
        }
    }

    /// The connection to the bus is lost. The clients do not notice.
    pub(super) fn closed(&mut self, now: Timestamp) {
        self.disconnect(now + TICK);
    }

    /// Returns the outputs that are due. It must be called after every input, and within [`Self::timeout`].
    pub(super) fn poll(&mut self, now: Timestamp) -> Vec<Output> {
        self.members.mark_overdue(now);
        self.complete(now);
        if self.is_ending && self.lanes.values().flatten().all(|open| self.members.is_ignored(now, open.position)) {
            self.begin_leaving();
        }
        if self.link == Link::Leaving && self.completing == 0 {
            self.disconnect(now);
        }
        match self.link {
            Link::Down { until } if until <= now && !self.members.is_empty() && !self.is_ending => {
                self.link = Link::Preparing;
                self.declared = self.members.declared_types();
                self.outputs.extend([Output::Connect, Output::Admin(Admin::Types { service: self.name.clone() })]);
            }
            Link::Down { .. } => {}
            _ => self.renew(now),
        }
        // Stop waiting for a backlog that has gone quiet, unless a question about it is in flight.
        self.backlog.take_if(|backlog| backlog.ask_at.is_some() && now.since(backlog.last_came) >= QUIET);
        let due_question = self.backlog.as_mut().and_then(|backlog| backlog.ask_at.take_if(|at| *at <= now));
        if due_question.is_some() {
            self.outputs.push(Output::Admin(Admin::Services));
        }
        self.evict();
        std::mem::take(&mut self.outputs)
    }

    /// The longest time until the next `poll`. `None` while the group has neither a client nor a connection.
    pub(super) fn timeout(&self) -> Option<Duration> {
        let is_idle = self.members.is_empty() && self.registering.is_empty() && matches!(self.link, Link::Down { .. });
        (!is_idle).then(|| self.renew_every().min(if self.backlog.is_some() { POLL_EVERY } else { TICK }))
    }

    /// The number of entries in all collections that grow with events.
    #[cfg(test)]
    pub(super) fn size(&self) -> usize {
        self.members.size() + self.offered.len() + self.lanes.values().map(|lane| 1 + lane.len()).sum::<usize>()
    }

    /// Updates the service's types: a registration replaces the previous one. Other instances' types stay, even while they are away.
    fn prepare(&mut self, status: &TypesStatus) {
        self.registered.retain(|it| status.types.iter().any(|taken| taken.event_type == *it));
        let mut types = self.declared.clone();
        let mut must_change = status.given_up.iter().any(|it| types.contains(it));
        for taken in &status.types {
            let (client_type, event_type) = (&self.name, &taken.event_type);
            let is_wanted_by_nobody = !covers(&self.declared, event_type) && taken.instances.is_empty();
            if is_wanted_by_nobody {
                // A type that came from old clients is given up. Any other may be that of an instance which is away.
                if event_type.as_str() == EVERY_TYPE || self.registered.contains(event_type) {
                    must_change = true;
                    continue;
                }
                tracing::warn!(
                    "{client_type} takes {event_type}, and its old clients do not; keys wait at such events until an \
                     instance takes them, or until: dacapo types {client_type} --give-up '{event_type}'"
                );
            }
            types.insert(event_type.clone());
        }
        self.registered.extend(self.declared.iter().cloned());
        if !must_change {
            return self.greet();
        }
        let (service, types) = (self.name.clone(), types.into_iter().collect());
        self.outputs.push(Output::Admin(Admin::ChangeTypes { service, types, start: Start::Now }));
    }

    fn greet(&mut self) {
        self.link = Link::Greeting;
        self.send(Hello {
            service: self.name.clone(),
            instance: InstanceName::of(INSTANCE),
            // A group never outlives its bus.
            incarnation: 1,
            types: self.declared.iter().cloned().collect(),
            start: Start::Now,
            credit: self.limits.credit_max,
            bearer: None,
            moves: Vec::new(),
            capabilities: Capabilities::default(),
            folds: dacapo_core::folds::Folds::default(),
            is_start_stated: true,
        });
    }

    fn refused(&mut self, now: Timestamp, error: &Error) {
        if !matches!(error.code, ErrorCode::Unavailable | ErrorCode::Silent) {
            for (client, refusal) in &mut self.registering {
                *refusal = Some(format!("{}; {}", error.message, error.help));
                self.members.leave(*client);
            }
        }
        self.closed(now);
    }

    /// Whether the bus has delivered all that was pending at the `welcome`, apart from parked lanes.
    fn has_delivered_backlog(&self, service: &ServiceStatus) -> bool {
        let all_are_open = service.loaded >= self.welcomed_at && service.pending == service.open;
        service.lanes_behind == service.lanes_parked && (all_are_open || service.frontier >= self.welcomed_at)
    }

    fn deliver(&mut self, now: Timestamp, Deliver { token, event, .. }: Deliver) {
        let (position, key, event_type) = (event.position, event.key.clone(), event.event_type.clone());
        // An event that the members have seen before is not offered again. `offer` returns false if no client wants it.
        if self.offered.contains(&position) || self.members.contains(position) {
            self.members.reopen(position);
        } else if !self.members.offer(event) && !covers(&self.members.declared_types(), &event_type) {
            // The last client of this type has left. Another instance may want the event.
            return self.begin_leaving();
        }
        self.offered.insert(position);
        self.lanes.entry(key).or_default().push_back(Open { position, token, since: now, extended: now });
        if let Some(backlog) = self.backlog.as_mut().filter(|_| position <= self.welcomed_at) {
            backlog.last_came = now;
        }
    }

    /// Whether the open deliveries may keep the bus from delivering more.
    fn is_window_full(&self) -> bool {
        let limits = &self.limits;
        let open_max = (limits.credit_max as usize).min(limits.service_pending_max / 2).max(1);
        let lane_max = limits.lane_open_max.min(limits.lane_pending_max).min(limits.read_page_events);
        // An event that has failed often (a suspect) is delivered alone, so its lane is full.
        let is_full = |lane: &VecDeque<Open>| lane.len() >= lane_max || lane[0].token.attempt > limits.suspect_after();
        self.lanes.values().any(is_full) || self.lanes.values().map(VecDeque::len).sum::<usize>() >= open_max
    }

    /// Completes each lane's deliveries from the front, while they are acknowledged, or are ignored and block later ones.
    fn complete(&mut self, now: Timestamp) {
        if self.is_window_full() {
            self.pressed_until = now + PRESSURE_LASTS;
        }
        // A lane is kept while it has a delivery that stays open.
        self.lanes.retain(|_, lane| {
            while let Some(&Open { position, token, since, .. }) = lane.front() {
                let is_blocking = now < self.pressed_until || now.since(since) >= self.limits.delivery_deadline;
                let is_acknowledged = !self.members.contains(position);
                let may_complete = is_acknowledged || (is_blocking && self.members.is_ignored(now, position));
                if !may_complete {
                    return true;
                }
                lane.pop_front();
                self.members.retain(position);
                self.completing += 1;
                let complete = Complete::new(position, token, Vec::new());
                self.outputs.push(Output::Frame(complete.into()));
            }
            false
        });
    }

    /// Evicts events to stay within the limits. An evicted event that was not completed after all is delivered again.
    fn evict(&mut self) {
        while let Some(position) = self.members.evict_oldest() {
            self.offered.remove(&position);
            if !std::mem::replace(&mut self.has_warned, true) {
                tracing::warn!(
                    client_type = %self.name,
                    "old clients leave more events unacknowledged than are kept (service_pending_max, \
                     send_queue_bytes_max); the oldest count as acknowledged"
                );
            }
        }
        // Events that another instance has completed are never answered, so this set needs a bound.
        while self.offered.len() > self.limits.service_pending_max + 2 * self.limits.credit_max as usize {
            self.offered.pop_first();
        }
    }

    fn renew_every(&self) -> Duration {
        self.limits.heartbeat_deadline.min(self.limits.delivery_deadline) / 4
    }

    /// Sends heartbeats and extends open deliveries. The old protocol has no deadline per event: a hung client is found by its socket.
    fn renew(&mut self, now: Timestamp) {
        if now >= self.renew_at {
            self.renew_at = now + self.renew_every();
            self.send(Ping { nonce: 0 });
            for first in self.lanes.values_mut().filter_map(VecDeque::front_mut) {
                if now.since(first.extended) >= self.limits.delivery_deadline / 3 {
                    first.extended = now;
                    self.outputs.push(Output::Frame(Extend::new(first.position, first.token).into()));
                }
            }
        }
    }

    fn begin_leaving(&mut self) {
        if self.link == Link::Up {
            self.link = Link::Leaving;
            self.send(Credit { request: None, credit: 0 });
        }
    }

    fn disconnect(&mut self, until: Timestamp) {
        if matches!(self.link, Link::Down { .. }) {
            return;
        }
        self.outputs.extend([Output::Frame(Bye {}.into()), Output::Disconnect]);
        self.link = Link::Down { until };
        self.backlog = None;
        self.completing = 0;
        for open in std::mem::take(&mut self.lanes).into_values().flatten() {
            if self.members.withdraw(open.position) {
                self.offered.remove(&open.position);
            }
        }
    }

    fn send(&mut self, frame: impl Into<ToBus>) {
        self.outputs.push(Output::Frame(frame.into()));
    }
}

fn covers(declared: &BTreeSet<EventType>, event_type: &EventType) -> bool {
    declared.contains(event_type) || (declared.contains(EVERY_TYPE) && !event_type.is_reserved())
}
