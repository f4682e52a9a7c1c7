//! A service as the bus holds it: its lanes, its instances, and how far it has come.
//!
//! The log is divided by two positions. At or before `frontier` every event that the service takes is done or in a
//! listed lane; at or before `loaded` it is done, in a lane's memory, or in the log of a lane that is `spilled`. Past
//! `loaded` the service knows nothing: those events come by reading, or live when `loaded` is the end of the log.

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    hash::{Hash, Hasher},
    ops::Bound,
    sync::Arc,
};

use super::{
    ConnId,
    call_history::CallHistory,
    existing::Existing,
    feed::Arriving,
    line::{Line, Ticket},
    moves::MoveVerdict,
    numbered::NumberedMap,
    probes::{Probe, Probing},
    takers::WaitingLanes,
    types::LastChange,
    untried_calls::CallsInDoubt,
};
use crate::{
    event::Event,
    limits::{Limits, UNATTENDED_PENDING_MAX},
    names::{EventType, InstanceName, Key, Position, ServiceName, Version},
    sizes::SizesTold,
    store::{KeyHead, LaneRecord, ServiceRecord, Taken},
    system_types::wildcard_for,
    time::Timestamp,
    unordered::Unordered,
    wire::{Head, Token},
};

#[derive(Debug, Clone)]
pub(super) struct Service {
    pub(super) name: ServiceName,
    /// Sorted by type.
    pub(super) types: Vec<Taken>,
    /// None while it is read from the store.
    pub(super) last_change: Option<LastChange>,
    /// Where a `hello` last added types. Up to here, the `previous` of an event in memory may not know of them.
    pub(super) widened_at: Position,
    /// Lanes that wait for an instance that takes their first event; see [`takers`](super::takers).
    pub(super) wanted: BTreeMap<EventType, WaitingLanes>,
    /// The head of the service's own key, on which its system events stand.
    pub(super) head: KeyHead,
    /// F as last written to a commit.
    pub(super) frontier: Position,
    pub(super) loaded: Position,
    /// The read that looks past `loaded`, if one is open.
    pub(super) reading: Option<(u64, Arriving)>,
    /// What is loaded, not done, and in no listed lane: the first of it holds the frontier back.
    pub(super) outstanding: BTreeMap<Position, Key>,
    /// Lanes with something to do.
    pub(super) lanes: NumberedMap<Key, Box<Lane>>,
    /// Lanes without work whose owner is remembered.
    pub(super) idle: Idle,
    /// Events in the lanes' memory.
    pub(super) pending: usize,
    /// The lanes that have read their one event again after a pause.
    pub(super) resumed: BTreeSet<Key>,
    pub(super) instances: BTreeMap<InstanceName, Instance>,
    /// Who got the last new lane.
    pub(super) turn: Option<InstanceName>,
    /// Lanes that want an owner, in the order in which they began to.
    pub(super) unowned: Line,
    /// The last ticket that a lane has drawn; see [`line`](super::line).
    pub(super) tickets: Ticket,
    /// Suspects that want to deliver; see [`suspects`](super::suspects).
    pub(super) suspects: BTreeSet<Key>,
    /// The last epoch given to any lane: they only grow, so a forgotten lane never gets an old one again.
    pub(super) epoch: u64,
    /// By an operator; see [`pauses`](super::pauses).
    pub(super) is_paused: bool,
    pub(super) probing: Probing,
    /// Of a courier.
    pub(super) in_doubt: CallsInDoubt,
    pub(super) system_events_skipped: u64,
    pub(super) size_notes: SizesTold<2>,
}

impl Service {
    pub(super) fn new(record: ServiceRecord, head: KeyHead) -> Self {
        Self {
            name: record.name,
            types: record.types,
            last_change: Some(LastChange::default()),
            widened_at: Position::ZERO,
            wanted: BTreeMap::new(),
            is_paused: crate::pause::of_head(&head).is_some(),
            probing: Probing::default(),
            in_doubt: CallsInDoubt::default(),
            head,
            frontier: record.frontier,
            loaded: record.frontier,
            reading: None,
            outstanding: BTreeMap::new(),
            lanes: NumberedMap::new(),
            idle: Idle::default(),
            pending: 0,
            resumed: BTreeSet::new(),
            instances: BTreeMap::new(),
            turn: None,
            unowned: Line::default(),
            tickets: Ticket::default(),
            suspects: BTreeSet::new(),
            epoch: 0,
            system_events_skipped: 0,
            size_notes: SizesTold::default(),
        }
    }

    /// Whether the service takes this event.
    pub(super) fn takes(&self, event: &Event) -> bool {
        self.since(&event.event_type).is_some_and(|since| event.position > since)
    }

    /// After which position it takes a type; none if it does not.
    pub(super) fn since(&self, event_type: &EventType) -> Option<Position> {
        Taken::find(&self.types, event_type).map(|taken| taken.since)
    }

    pub(super) fn type_names(&self) -> Vec<&EventType> {
        self.types.iter().map(|taken| &taken.event_type).collect()
    }

    pub(super) fn record(&self) -> ServiceRecord {
        ServiceRecord { name: self.name.clone(), types: self.types.clone(), frontier: self.frontier }
    }

    /// How far the frontier could be by what is in memory.
    pub(super) fn frontier_now(&self) -> Position {
        match self.outstanding.first_key_value() {
            Some((first, _)) => Position(first.0 - 1),
            None => self.loaded,
        }
    }

    /// The next ready instance with credit that fits, round robin.
    pub(super) fn next_instance(&self, fits: impl Fn(&Instance) -> bool) -> Option<InstanceName> {
        let free = |(_, instance): &(&InstanceName, &Instance)| {
            instance.takes_work() && instance.open < instance.credit && fits(instance)
        };
        let after = self.turn.as_ref().and_then(|turn| {
            let bounds = (Bound::Excluded(turn), Bound::Unbounded);
            self.instances.range::<InstanceName, _>(bounds).find(free)
        });
        after.or_else(|| self.instances.iter().find(free)).map(|(name, _)| name.clone())
    }

    /// The first instance after this one that has credit, and lanes in its line.
    pub(super) fn next_with_work(&self, after: Option<&InstanceName>) -> Option<InstanceName> {
        let mut later = self
            .instances
            .range::<InstanceName, _>((after.map_or(Bound::Unbounded, Bound::Excluded), Bound::Unbounded));
        later.find(|(_, it)| it.open < it.credit && !it.queue.is_empty()).map(|(name, _)| name.clone())
    }

    /// With so many events in memory it takes no more, and falls behind.
    pub(super) fn window(&self, limits: &Limits) -> usize {
        let window = limits.service_pending_max;
        if self.instances.is_empty() { window.min(UNATTENDED_PENDING_MAX) } else { window }
    }

    /// What is left of its window. Events that come again after a pause take none of it: they may do so for ever.
    pub(super) fn room(&self, limits: &Limits) -> usize {
        (self.window(limits) + self.resumed.len()).saturating_sub(self.pending)
    }

    /// Its last instance has left: lets go of the events beyond its window, which are read again for the next one. What
    /// the log cannot tell stays in memory: how often an event was delivered, and what a lane waits for.
    pub(super) fn fall_behind(&mut self, limits: &Limits) {
        let mut beyond = self.outstanding.keys().skip(self.window(limits) - 1);
        let (Some(last), Some(_)) = (beyond.next(), beyond.next()) else { return };
        let remembered = self.lanes.sorted_where(|_, lane| !lane.listed).into_iter().filter_map(|(_, lane)| {
            let tried = lane.pending.iter().rfind(|pending| pending.attempts > 0);
            tried.or(lane.pending.front().filter(|_| lane.wants.is_some()))
        });
        self.loaded = remembered.map(|pending| pending.event.position).fold(*last, Position::max);
        self.reading = None;
        // What has arrived for them would arrive a second time.
        for reading in self.lanes.sorted_mut().into_iter().filter_map(|(_, lane)| lane.reading.as_mut()) {
            reading.overflown = true;
        }
        for key in self.outstanding.split_off(&self.loaded.next()).values() {
            let Some(lane) = self.lanes.existing_mut(key) else { continue };
            lane.pending.pop_back();
            self.pending -= 1;
        }
        self.lanes.retain(|lane| !lane.is_drained());
        self.unowned.retain(|key| self.lanes.contains_key(key));
    }

    /// How many events its lanes may hold in memory: a spilled lane may load beyond the window, as many events as a
    /// lane may hold.
    pub(super) fn pending_max(&self, limits: &Limits) -> usize {
        let window = limits.service_pending_max;
        // Counting the lanes takes a walk over them.
        if self.pending <= window { window } else { window + self.lanes_behind() * limits.lane_pending_max }
    }

    /// Whether any lane stands in line to be delivered.
    pub(super) fn has_lines(&self) -> bool {
        let is_queued = self.instances.values().any(|instance| !instance.queue.is_empty());
        is_queued || !(self.unowned.is_empty() && self.suspects.is_empty() && self.wanted.is_empty())
    }

    pub(super) fn lanes_behind(&self) -> usize {
        self.count_lanes(|lane| lane.listed)
    }

    pub(super) fn count_lanes(&self, is: impl Fn(&Lane) -> bool) -> usize {
        self.lanes.sum(|lane| is(lane).into())
    }
}

/// One connected process of a service, or one that may come back within its grace.
#[derive(Debug, Clone)]
#[expect(clippy::struct_excessive_bools, reason = "each is a fact of its own")]
pub(super) struct Instance {
    pub(super) incarnation: u64,
    /// What its `hello` declared, sorted.
    pub(super) types: Vec<EventType>,
    /// None while it is away.
    pub(super) conn: Option<ConnId>,
    pub(super) session: u64,
    pub(super) ready: bool,
    pub(super) credit: u32,
    /// Open deliveries.
    pub(super) open: u32,
    /// Lanes that stick to it and want to deliver, in order.
    pub(super) queue: Line,
    /// It may pause deliveries, and so gets one of a lane at a time.
    pub(super) pauses: bool,
    /// It has said that it is a [courier](super::calls).
    pub(super) is_courier: bool,
    /// It has asked for [probes](super::probes).
    pub(super) retries_parked: bool,
    /// When its grace ends, if it is away.
    pub(super) grace: Option<Timestamp>,
    /// When it last became ready.
    pub(super) ready_since: Timestamp,
    /// The suspect that it was given last.
    pub(super) suspect: Option<Key>,
}

impl Instance {
    pub(super) fn takes(&self, event_type: &EventType) -> bool {
        self.types.binary_search(event_type).is_ok()
            || wildcard_for(event_type).is_some_and(|wildcard| self.types.iter().any(|it| it.as_str() == wildcard))
    }

    /// Whether it has as much of this lane open as it wants.
    pub(super) fn has_enough_of(&self, lane: &Lane) -> bool {
        self.pauses && !lane.open.is_empty()
    }

    pub(super) fn takes_work(&self) -> bool {
        self.ready && self.conn.is_some()
    }
}

/// An event of a lane in memory.
#[derive(Debug, Clone, Hash)]
pub(super) struct Pending {
    pub(super) event: Arc<Event>,
    pub(super) previous: Version,
    /// How often it was delivered. What was taken back before it was sent is no delivery.
    pub(super) attempts: u32,
    pub(super) verdict: MoveVerdict,
}

/// How much of a lane may be open.
#[derive(Debug, Clone, Copy)]
pub(super) struct Window {
    open_max: usize,
    suspect_after: u32,
}

impl From<&Limits> for Window {
    fn from(limits: &Limits) -> Self {
        Self { open_max: limits.lane_open_max, suspect_after: limits.suspect_after() }
    }
}

/// A delivery that is not answered.
#[derive(Debug, Clone)]
pub(super) struct Open {
    pub(super) token: Token,
    /// The commit that it was held back behind, if any: before that is durable it is not sent, and no deadline counts.
    pub(super) held_by: Option<u64>,
    /// When it was sent, or held back; for people.
    pub(super) since: Timestamp,
    /// Its completion waits to be judged: no deadline counts.
    pub(super) judging: bool,
    /// The heads that the last conflict told.
    pub(super) conflict: Option<Vec<Head>>,
    /// How many of its completions have met a conflict; for people.
    pub(super) conflicts: u32,
}

/// (service, key): the unit of order, stickiness, redelivery and parking. The first `open.len()` of `pending` are
/// delivered, all to the owner under the same epoch.
#[derive(Debug, Clone, Default)]
pub(super) struct Lane {
    pub(super) owner: Option<InstanceName>,
    pub(super) epoch: u64,
    pub(super) pending: VecDeque<Pending>,
    pub(super) open: VecDeque<Open>,
    /// The deadline of the first open delivery.
    pub(super) deadline: Option<Timestamp>,
    /// Every taken event before this version is done.
    pub(super) next_version: Version,
    /// How often events were delivered that are no longer in memory: no more than may be open at once.
    pub(super) attempts: BTreeMap<Version, u32>,
    /// Of the first event that is not done.
    pub(super) failures: u32,
    /// In a row, with the first event that is not done open.
    pub(super) disconnects: u32,
    pub(super) backoff: Option<Timestamp>,
    /// Why its instance last paused the first event that is not done. While the pause lasts, `backoff` is its end.
    pub(super) paused: Option<String>,
    pub(super) call: CallHistory,
    pub(super) parked: Option<String>,
    pub(super) probe: Probe,
    /// It is on the list of lanes behind.
    pub(super) listed: bool,
    /// Events at or before the service's `loaded` are in the log only.
    pub(super) spilled: bool,
    /// The read that fetches them, if one is open, with what was loaded meanwhile.
    pub(super) reading: Option<LaneReading>,
    /// It stands in its owner's queue, among the unowned, or among the suspects.
    pub(super) queued: bool,
    /// It waits for an instance that takes this type, and stands in no other line.
    pub(super) wants: Option<EventType>,
}

#[derive(Debug, Clone)]
pub(super) struct LaneReading {
    pub(super) id: u64,
    pub(super) arriving: VecDeque<Pending>,
    /// More arrived than may be kept: the lane stays spilled.
    pub(super) overflown: bool,
}

impl Lane {
    pub(super) fn from_record(record: &LaneRecord) -> Self {
        Self {
            next_version: record.next_version,
            failures: record.failures,
            parked: record.parked.clone(),
            listed: true,
            spilled: true,
            ..Self::default()
        }
    }

    pub(super) fn record(&self, service: &ServiceName, key: &Key) -> LaneRecord {
        LaneRecord {
            service: service.clone(),
            key: key.clone(),
            next_version: self.next_version,
            failures: self.failures,
            parked: self.parked.clone(),
        }
    }

    /// Whether nothing of it may be delivered now.
    pub(super) fn is_blocked(&self) -> bool {
        (self.parked.is_some() && !self.probe.is_under_way()) || self.backoff.is_some()
    }

    /// Whether its first event may be what ends its instances.
    pub(super) fn is_suspect(&self, window: Window) -> bool {
        self.disconnects >= window.suspect_after
    }

    /// Whether a delivery could begin, given an owner with credit.
    pub(super) fn wants_delivery(&self, window: Window) -> bool {
        // Behind an event that has failed, or may be what ends its instances, nothing is delivered until it is done.
        let open_max = if self.failures > 0 || self.is_suspect(window) { 1 } else { window.open_max };
        !self.is_blocked() && self.open.len() < open_max.min(self.pending.len()) && !self.awaits_match()
    }

    /// Nothing is left to do or to remember durably.
    pub(super) fn is_drained(&self) -> bool {
        self.pending.is_empty() && !self.spilled && self.parked.is_none()
    }

    /// The version after the last one in memory or done.
    pub(super) fn loaded_version(&self) -> Version {
        match self.pending.back() {
            Some(last) => last.event.version,
            None => Version(self.next_version.0.saturating_sub(1)),
        }
    }
}

/// Lanes without work, with the owner that they stick to: a bounded cache, the longest idle forgotten first.
#[derive(Debug, Clone, Default)]
pub(super) struct Idle {
    lanes: Unordered<Key, (InstanceName, u64, u64)>,
    by_age: BTreeMap<u64, Key>,
    age: u64,
}

impl Idle {
    /// Remembers that `key` sticks to `owner` under `epoch`.
    pub(super) fn insert(&mut self, key: Key, owner: InstanceName, epoch: u64, lanes_max: usize) {
        self.age += 1;
        if let Some((_, _, age)) = self.lanes.insert(key.clone(), (owner, epoch, self.age)) {
            self.by_age.remove(&age);
        }
        self.by_age.insert(self.age, key);
        while self.lanes.len() > lanes_max {
            if let Some((_, key)) = self.by_age.pop_first() {
                self.lanes.remove(&key);
            }
        }
    }

    /// Takes a lane out: it has work again.
    pub(super) fn take(&mut self, key: &Key) -> Option<(InstanceName, u64)> {
        let (owner, epoch, age) = self.lanes.remove(key)?;
        self.by_age.remove(&age);
        Some((owner, epoch))
    }

    /// The lanes of an instance that left have no owner.
    pub(super) fn forget_owner(&mut self, owner: &InstanceName) {
        self.lanes.retain(|_, (of, ..)| of != owner);
        self.by_age.retain(|_, key| self.lanes.contains_key(key));
    }

    pub(super) fn clear(&mut self) {
        self.lanes.clear();
        self.by_age.clear();
    }

    /// Moves idle lanes to `newcomer` until it has its share among `instances`, at most `moved_max`. Nothing of an
    /// idle lane is open, so this costs nobody anything; each gets the epoch that `epoch` gives.
    pub(super) fn share_with(
        &mut self,
        newcomer: &InstanceName,
        instances: usize,
        moved_max: usize,
        mut epoch: impl FnMut() -> u64,
    ) -> usize {
        let share = self.lanes.len() / instances.max(1);
        let mut count: BTreeMap<InstanceName, usize> = BTreeMap::new();
        for owner in self.owners() {
            *count.entry(owner.clone()).or_default() += 1;
        }
        let mut moved = 0;
        for (owner, its_epoch, _) in self.lanes.sorted_mut().into_values() {
            let has = count.get(owner).copied().unwrap_or_default();
            if moved + count.get(newcomer).copied().unwrap_or_default() >= share || moved >= moved_max {
                break;
            }
            if owner != newcomer && has > share {
                count.insert(owner.clone(), has - 1);
                *owner = newcomer.clone();
                *its_epoch = epoch();
                moved += 1;
            }
        }
        moved
    }

    pub(super) fn len(&self) -> usize {
        self.lanes.len()
    }

    /// Hashes who sticks to whom; what would be forgotten first counts once half of the room is taken.
    pub(super) fn digest(&self, lanes_max: usize, to: &mut impl Hasher) {
        let Self { lanes, by_age, age: _ } = self;
        for (key, (owner, epoch, _)) in lanes.sorted() {
            (key, owner, epoch).hash(to);
        }
        if lanes.len() * 2 > lanes_max {
            for key in by_age.values() {
                key.hash(to);
            }
        }
    }

    /// Whom a lane without work sticks to.
    pub(super) fn owner(&self, key: &Key) -> Option<&(InstanceName, u64, u64)> {
        self.lanes.get(key)
    }

    /// The owner of each of them.
    pub(super) fn owners(&self) -> impl Iterator<Item = &InstanceName> {
        self.by_age.values().filter_map(|key| self.lanes.get(key)).map(|(owner, _, _)| owner)
    }
}

/// Types as a service declares them: sorted, each once.
pub(super) fn sorted(mut types: Vec<EventType>) -> Vec<EventType> {
    types.sort();
    types.dedup();
    types
}
