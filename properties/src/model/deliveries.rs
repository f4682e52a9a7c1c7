//! Tracks which instance has which event under which token, and checks each new delivery against that.
//!
//! From outside, it is not always known whether a delivery is open: its deadline may have passed an instant ago. So the
//! model tracks two sets: what may be open, and what certainly is. Nothing in the second may be taken from its owner.

use dacapo_core::{
    Event, InstanceName, Key, Position, ServiceName, Timestamp, Version,
    bus::ConnId,
    store::Taken,
    wire::{Deliver, Hello, Token},
};

use super::{Broken, Connection, Judged, Mark, Model, audit::describe, must};

/// A delivery as it was sent.
#[derive(Debug, Clone, PartialEq)]
pub struct Delivery {
    /// The connection that it was sent to.
    pub conn: ConnId,
    /// The service that it is for.
    pub service: ServiceName,
    /// The instance that received it.
    pub instance: InstanceName,
    /// The event's key.
    pub key: Key,
    /// The event's version.
    pub version: Version,
    /// The event's position.
    pub position: Position,
    /// The delivery's token.
    pub token: Token,
    /// The types that the service took at that time.
    pub(super) types: Vec<Taken>,
    /// The deadline runs from this time at the earliest.
    pub(super) renewed: Timestamp,
    /// Nothing that the model has seen has ended the delivery.
    pub(super) is_active: bool,
    /// It was nacked, or its conflicts made no progress.
    pub(super) failed: bool,
    /// Its event was certainly open when an instance disconnected, and so may have crashed that instance.
    pub(super) suspect: bool,
    /// The heads of its last conflict.
    pub(super) conflict: Vec<(Key, Version)>,
}

impl Model {
    /// Returns the index of the newest delivery of an event by this incarnation of the bus.
    pub(super) fn newest(&self, service: &ServiceName, position: Position) -> Option<usize> {
        self.deliveries.iter().rposition(|delivery| delivery.position == position && delivery.service == *service)
    }

    fn expired(&self, delivery: &Delivery) -> bool {
        self.now >= delivery.renewed + self.limits.delivery_deadline
    }

    /// Whether a delivery's deadline may have passed.
    pub(super) fn is_expired(&self, index: usize) -> bool {
        self.expired(&self.deliveries[index])
    }

    /// Whether a delivery is open as far as anyone can see.
    pub fn seems_open(&self, index: usize) -> bool {
        let delivery = &self.deliveries[index];
        delivery.is_active
            && self.connections.get(&delivery.conn).is_some_and(|connection| connection.lives() && !connection.leaving)
            && self.log.ended(&delivery.service, delivery.position).is_none()
    }

    /// Whether a delivery is open beyond doubt.
    pub(super) fn surely_open(&self, index: usize) -> bool {
        let is_recent = |connection: &Connection| self.now < connection.last_seen + self.limits.heartbeat_deadline;
        let connection = self.connections.get(&self.deliveries[index].conn);
        self.seems_open(index) && connection.is_some_and(is_recent) && self.surely_kept(index)
    }

    /// Returns whether nothing but the loss of its connection can have ended a delivery: not its deadline, and not a failure
    /// of it or of an earlier delivery in the lane.
    fn surely_kept(&self, index: usize) -> bool {
        let delivery = &self.deliveries[index];
        let failed_before = |earlier: &Delivery| {
            earlier.service == delivery.service
                && earlier.key == delivery.key
                && earlier.version < delivery.version
                && (!earlier.is_active || earlier.failed || self.expired(earlier))
                && !self.is_ending(&earlier.service, earlier.position)
        };
        let newest =
            |(index, earlier): &(usize, &Delivery)| self.newest(&earlier.service, earlier.position) == Some(*index);
        delivery.is_active
            && !self.is_ending(&delivery.service, delivery.position)
            && !self.expired(delivery)
            && !self.deliveries.iter().enumerate().filter(newest).any(|(_, earlier)| failed_before(earlier))
    }

    /// Returns the index of the delivery with this token, if that is the newest one of its event.
    pub(super) fn by_token(&self, conn: ConnId, position: Position, token: Token) -> Option<usize> {
        let index = self
            .deliveries
            .iter()
            .rposition(|delivery| delivery.conn == conn && delivery.position == position && delivery.token == token)?;
        let delivery = &self.deliveries[index];
        (self.newest(&delivery.service, position) == Some(index)).then_some(index)
    }

    /// Returns whether earlier requests of a connection are unanswered, which may change the effect of its next frame.
    fn has_pending(&self, conn: ConnId) -> bool {
        self.publishes.iter().any(|publish| publish.conn == conn && !publish.answered)
            || self.completes.iter().any(|complete| complete.conn == conn && !complete.answered)
    }

    pub(super) fn on_nack(&mut self, conn: ConnId, position: Position, token: Token) {
        self.nacks_and_extends.push((conn, position, token));
        let Some(index) = self.by_token(conn, position, token) else { return };
        let service = self.deliveries[index].service.clone();
        let first = self.log.event(position).is_some_and(|event| self.is_first_undone(&service, event));
        if self.has_pending(conn) || !first {
            // A pending completion may overtake the nack. A delivery that is not the first of its lane cannot be nacked.
            self.deliveries[index].is_active = false;
            return;
        }
        if self.surely_open(index) {
            let nacked = self.nacked.entry((service, position)).or_default();
            *nacked = (nacked.0 + 1, self.now);
        }
        let delivery = &mut self.deliveries[index];
        delivery.is_active = false;
        delivery.failed = true;
    }

    pub(super) fn on_extend(&mut self, conn: ConnId, position: Position, token: Token) {
        self.nacks_and_extends.push((conn, position, token));
        let Some(index) = self.by_token(conn, position, token) else { return };
        let service = &self.deliveries[index].service;
        let first = self.log.event(position).is_some_and(|event| self.is_first_undone(service, event));
        if first && self.surely_open(index) && !self.has_pending(conn) {
            self.deliveries[index].renewed = self.now;
        }
    }

    pub(super) fn check_delivery(&mut self, conn: ConnId, deliver: &Deliver) -> Judged {
        let connection = &self.connections[&conn];
        let (Some(hello), Some(session)) = (connection.hello.clone(), connection.session) else {
            return Err(Broken { rule: "frames in turn", what: format!("{conn:?} was not welcomed: {deliver:?}") });
        };
        let token = deliver.token;
        must!(connection.ready, "frames in turn", "{conn:?} is not ready: {deliver:?}");
        must!(!connection.superseded, "one_owner_per_lane", "{conn:?} was superseded: {deliver:?}");
        must!(
            token.term == self.term && token.session == session,
            "one_owner_per_lane",
            "the token of {deliver:?} is not of session {session} of {}",
            self.term
        );
        must!(hello.types.contains(&deliver.event.event_type), "types", "{hello:?} does not take {deliver:?}");
        self.check_deliverable(&hello, deliver)?;
        self.check_token(&hello.service, &hello.instance, deliver)?;
        self.check_lane(conn, &hello.service, &hello.instance, deliver)?;
        self.check_retry(&hello.service, deliver)?;
        self.check_suspects(conn, &hello.service, deliver)?;
        self.check_credit(conn, deliver)?;
        self.record_delivery(conn, &hello.service, &hello.instance, deliver);
        Ok(())
    }

    fn check_deliverable(&self, hello: &Hello, deliver: &Deliver) -> Judged {
        let (service, event) = (&hello.service, &deliver.event);
        let logged = self.log.event(event.position);
        must!(
            logged == Some(event),
            "shown_is_durable",
            "{} is delivered, the log holds {logged:?}",
            describe(service, event)
        );
        let ended = self.log.ended(service, event.position);
        must!(ended.is_none(), "completes_once", "{} is delivered after {ended:?}", describe(service, event));
        let lane = self.log.lane(service, &event.key);
        let parked = lane.is_some_and(|lane| lane.parked.is_some());
        must!(!parked, "parked lanes are silent", "{} is delivered, {lane:?}", describe(service, event));
        let types = self.log.services().get(service).map_or_default(|record| record.types.clone());
        must!(self.log.takes(service, event), "types", "{} is not taken", describe(service, event));
        let previous = self.log.previous(&types, event);
        must!(
            deliver.previous == previous || self.previous_suffices(hello, &types, deliver),
            "no_duplicate_processing",
            "{} is delivered with previous {}, it is {previous}",
            describe(service, event),
            deliver.previous
        );
        Ok(())
    }

    fn check_token(&self, service: &ServiceName, instance: &InstanceName, deliver: &Deliver) -> Judged {
        let position = deliver.event.position;
        let same = |older: &&Delivery| older.service == *service && older.position == position;
        for older in self.deliveries.iter().filter(same) {
            must!(
                (older.token.epoch, older.token.attempt) < (deliver.token.epoch, deliver.token.attempt),
                "one_owner_per_lane",
                "{:?} follows {:?} for {position} of {service}",
                deliver.token,
                older.token
            );
            must!(
                older.instance == *instance || older.token.epoch < deliver.token.epoch,
                "one_owner_per_lane",
                "{instance} has {:?}, {} had {:?} for {position} of {service}",
                deliver.token,
                older.instance,
                older.token
            );
        }
        Ok(())
    }

    fn check_lane(&self, conn: ConnId, service: &ServiceName, instance: &InstanceName, deliver: &Deliver) -> Judged {
        let event = &deliver.event;
        // The new delivery counts as open.
        let mut open = 1;
        for (index, other) in self.deliveries.iter().enumerate() {
            if other.service != *service || other.key != event.key {
                continue;
            }
            let kept = self.surely_kept(index);
            let away = self
                .connections
                .get(&other.conn)
                .is_some_and(|connection| connection.may_come_back(self.now, self.limits.grace));
            let waits_for_its_owner = kept && away;
            must!(
                !waits_for_its_owner || other.instance == *instance,
                "one_owner_per_lane",
                "{} is delivered to {instance} within the grace of the owner of {other:?}",
                describe(service, event)
            );
            if !self.surely_open(index) {
                continue;
            }
            must!(
                other.position != event.position,
                "no_duplicate_processing",
                "{} is delivered again while {other:?} is open",
                describe(service, event)
            );
            must!(
                other.conn == conn && other.token.epoch == deliver.token.epoch,
                "one_owner_per_lane",
                "{} is delivered under {:?} while {other:?} is open",
                describe(service, event),
                deliver.token
            );
            open += usize::from(self.uses_credit(index));
        }
        must!(
            open <= self.limits.lane_open_max,
            "bounded",
            "{open} deliveries of the lane {} of {service} are open",
            event.key
        );
        // Each earlier event of the lane that is undone must be with the same owner.
        for earlier in self.log.undone(service) {
            if earlier.key != event.key || earlier.version >= event.version {
                continue;
            }
            let held = self.newest(service, earlier.position).map(|index| &self.deliveries[index]);
            must!(
                held.is_some_and(|held| held.conn == conn && held.token.epoch == deliver.token.epoch && !held.failed),
                "lane_order",
                "{} is delivered under {:?} while {} is undone and held by {held:?}",
                describe(service, event),
                deliver.token,
                describe(service, earlier)
            );
        }
        Ok(())
    }

    /// Checks that the nacks of an event were stored, and that the limit on failures and the back-off are obeyed.
    fn check_retry(&self, service: &ServiceName, deliver: &Deliver) -> Judged {
        let event = &deliver.event;
        let Some((count, at)) = self.nacked.get(&(service.clone(), event.position)) else { return Ok(()) };
        if *count == 0 || !self.is_first_undone(service, event) {
            return Ok(());
        }
        let lane = self.log.lane(service, &event.key);
        must!(
            lane.is_some_and(|lane| lane.failures >= *count),
            "failures are durable",
            "{} is delivered after {count} nacks, {lane:?}",
            describe(service, event)
        );
        must!(
            *count < self.limits.failures_max,
            "parking",
            "{} is delivered after {count} nacks",
            describe(service, event)
        );
        // The time of the last nack is zero if the bus has restarted since, which ends the back-off.
        let again = *at + self.limits.backoff_first;
        must!(
            *at == Timestamp::ZERO || self.now >= again,
            "back-off",
            "{} is delivered at {}, not before {again}",
            describe(service, event),
            self.now
        );
        Ok(())
    }

    /// Returns whether an event is a *suspect*: it was certainly open when an instance disconnected, so the bus must deliver
    /// it apart from other suspects. This is known only if one disconnection makes a suspect, and only while no other
    /// connection of the service has ended, since that may have cleared it.
    fn is_suspect(&self, service: &ServiceName, event: &Event) -> bool {
        let Some(older) = self.newest(service, event.position) else { return false };
        let conn = self.deliveries[older].conn;
        let mut of_service = self.connections.iter().filter(|(_, it)| it.is_of_service(service));
        let only_owner_has_ended = of_service.all(|(other, it)| (*other == conn) == it.is_over());
        self.limits.suspect_after() == 1
            && only_owner_has_ended
            && self.surely_kept(older)
            && self.is_first_undone(service, event)
            && !self.changes_types(service)
    }

    /// Checks that an instance has one suspect open at a time, and no later event of that suspect's lane.
    fn check_suspects(&self, conn: ConnId, service: &ServiceName, deliver: &Deliver) -> Judged {
        let event = &deliver.event;
        let suspect = self.is_suspect(service, event);
        for (index, other) in self.deliveries.iter().enumerate() {
            let must_wait = other.suspect && other.conn == conn && (suspect || other.key == event.key);
            must!(
                !(must_wait && self.surely_open(index)),
                "suspects come one at a time",
                "{} is delivered while {other:?} is open",
                describe(service, event)
            );
        }
        Ok(())
    }

    fn check_credit(&self, conn: ConnId, deliver: &Deliver) -> Judged {
        let open = (0..self.deliveries.len())
            .filter(|index| self.deliveries[*index].conn == conn && self.uses_credit(*index))
            .count();
        let credit = self.connections[&conn].credit_high;
        must!(open < credit as usize, "bounded", "{conn:?} has {open} open of {credit} and gets {deliver:?}");
        Ok(())
    }

    /// Checks, when the store has nothing left to answer, that no deliverable event is waiting. If instances are free, each
    /// undone event must have an owner, be parked, be backing off, or wait for a release that takes its lane's first event.
    pub fn nothing_lies_idle(&self) -> Judged {
        for service in self.log.services().keys() {
            let held = |index: usize| {
                let delivery = &self.deliveries[index];
                delivery.service == *service
                    && !delivery.failed
                    && self.newest(service, delivery.position) == Some(index)
                    && self.connections.get(&delivery.conn).is_some_and(Connection::lives)
                    && self.log.ended(service, delivery.position).is_none()
            };
            // While an instance may still hold a delivery of the service, nothing is judged.
            if !self.can_take_deliveries(service) || (0..self.deliveries.len()).any(held) {
                continue;
            }
            for event in self.log.undone(service) {
                let lane = self.log.lane(service, &event.key);
                must!(
                    lane.is_some_and(|lane| lane.parked.is_some() || lane.failures > 0)
                        || self.waits_for_a_release(service, &event.key),
                    "no lane waits for another",
                    "{} lies idle with free hands; {lane:?}",
                    describe(service, event)
                );
            }
        }
        Ok(())
    }

    fn record_delivery(&mut self, conn: ConnId, service: &ServiceName, instance: &InstanceName, deliver: &Deliver) {
        let event: &Event = &deliver.event;
        let suspect = self.is_suspect(service, event);
        if suspect {
            self.marks.reach(Mark::SuspectTried);
        }
        if let Some(older) = self.newest(service, event.position) {
            // The later deliveries of the lane were withdrawn together with the older delivery.
            for other in &mut self.deliveries {
                if other.service == *service && other.key == event.key && other.version > event.version {
                    other.is_active = false;
                }
            }
            let expired = self.expired(&self.deliveries[older]);
            let older = &mut self.deliveries[older];
            older.is_active = false;
            let (moved, same_conn) = (older.instance != *instance, older.conn == conn);
            self.marks.reach(Mark::Redelivered);
            if moved {
                self.marks.reach(Mark::OwnerMoved);
            } else if !same_conn {
                self.marks.reach(Mark::GraceKept);
            }
            if same_conn && older.failed {
                self.marks.reach(Mark::NackRedelivered);
            }
            if expired && !older.failed {
                self.marks.reach(Mark::DeadlineMissed);
            }
        }
        *self.delivered.entry((service.clone(), event.position)).or_default() += 1;
        self.deliveries.push(Delivery {
            conn,
            service: service.clone(),
            instance: instance.clone(),
            key: event.key.clone(),
            version: event.version,
            position: event.position,
            token: deliver.token,
            types: self.log.services().get(service).map_or_default(|record| record.types.clone()),
            renewed: self.quiet_at,
            is_active: true,
            failed: false,
            suspect,
            conflict: vec![],
        });
        let lane = |other: &Delivery| other.service == *service && other.key == event.key;
        let open =
            (0..self.deliveries.len()).filter(|index| lane(&self.deliveries[*index]) && self.surely_open(*index));
        if open.count() > 1 {
            self.marks.reach(Mark::TwoOpenInLane);
        }
    }
}
