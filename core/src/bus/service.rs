//! The bus's state for one service: its lanes, its instances, and its progress through the log.
//!
//! Two positions divide the log. Up to `frontier`, every event that the service takes is done or in a *listed* lane, which
//! the store records as behind. Up to `loaded`, it is done, in a lane's memory, or belongs to a lane that is `spilled`. Past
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
    feed::LiveBuffer,
    line::{Line, Ticket},
    memory::{LaneReads, PendingSize},
    moves::MoveVerdict,
    numbered::NumberedMap,
    probes::{Probe, ProbeSchedule},
    replays::{Registration, ReplayDecisions},
    takers::WaitingLanes,
    types::LastChange,
    untried_calls::CallsInDoubt,
};
use crate::{
    event::Event,
    folds::FoldRecord,
    limits::{Limits, UNATTENDED_PENDING_MAX},
    names::{EventType, InstanceName, Key, Position, ServiceName, Version},
    sizes::RecordedSizes,
    store::{KeyHead, LaneRecord, ServiceRecord, Taken, UnhandledEvent},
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
    /// What its releases have folded; see [`folds`](super::folds). None until it is read from the store.
    pub(super) folded: Option<FoldRecord>,
    pub(super) registration: Registration,
    /// Where a `hello` last added types. Up to here, the `previous` of an event in memory may not know of them.
    pub(super) widened_at: Position,
    /// Lanes that wait for an instance that takes their first event, by its type; see [`takers`](super::takers).
    pub(super) awaiting_type: BTreeMap<EventType, WaitingLanes>,
    /// The head of the service's reserved key, which holds its system events.
    pub(super) head: KeyHead,
    /// The frontier as last written to a commit.
    pub(super) frontier: Position,
    pub(super) loaded: Position,
    /// The open read past `loaded`, if any: its id, and the events that were committed meanwhile.
    pub(super) reading: Option<(u64, LiveBuffer)>,
    /// The events that are loaded, not done, and in no listed lane. The first of them holds the frontier back.
    pub(super) outstanding: BTreeMap<Position, Key>,
    /// Lanes with something to do.
    pub(super) lanes: NumberedMap<Key, Box<Lane>>,
    /// Lanes without work whose owner is remembered.
    pub(super) idle: IdleLanes,
    /// The size of the events in the lanes' memory.
    pub(super) pending: PendingSize,
    pub(super) lane_reads: LaneReads,
    /// The lanes that have read their one event again after a pause.
    pub(super) resumed: BTreeSet<Key>,
    pub(super) instances: BTreeMap<InstanceName, Instance>,
    /// The instance that got the last new lane, for round robin.
    pub(super) last_owner: Option<InstanceName>,
    /// Lanes that wait for an owner, the longest waiting first.
    pub(super) unowned: Line,
    /// The last ticket that a lane has drawn; see [`line`](super::line).
    pub(super) tickets: Ticket,
    /// Suspects that want to deliver; see [`suspects`](super::suspects).
    pub(super) suspects: BTreeSet<Key>,
    /// The last epoch given to any lane. Epochs only grow, so a forgotten lane never gets an old one again.
    pub(super) epoch: u64,
    /// Whether an operator has paused it; see [`pauses`](super::pauses).
    pub(super) is_paused: bool,
    pub(super) probing: ProbeSchedule,
    /// For a courier, the calls that an attempt may have carried out.
    pub(super) in_doubt: CallsInDoubt,
    pub(super) system_events_skipped: u64,
    pub(super) reported_sizes: RecordedSizes<2>,
}

impl Service {
    pub(super) fn new(record: ServiceRecord, head: KeyHead) -> Self {
        Self {
            name: record.name,
            types: record.types,
            last_change: Some(LastChange::default()),
            folded: None,
            registration: Registration::Unread,
            widened_at: Position::ZERO,
            awaiting_type: BTreeMap::new(),
            is_paused: crate::pause::of_head(&head).is_some(),
            probing: ProbeSchedule::default(),
            in_doubt: CallsInDoubt::default(),
            head,
            frontier: record.frontier,
            loaded: record.frontier,
            reading: None,
            outstanding: BTreeMap::new(),
            lanes: NumberedMap::new(),
            idle: IdleLanes::default(),
            pending: PendingSize::default(),
            lane_reads: LaneReads::default(),
            resumed: BTreeSet::new(),
            instances: BTreeMap::new(),
            last_owner: None,
            unowned: Line::default(),
            tickets: Ticket::default(),
            suspects: BTreeSet::new(),
            epoch: 0,
            system_events_skipped: 0,
            reported_sizes: RecordedSizes::default(),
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

    pub(super) fn to_record(&self) -> ServiceRecord {
        ServiceRecord { name: self.name.clone(), types: self.types.clone(), frontier: self.frontier }
    }

    /// The frontier as it follows from what is in memory. It may be ahead of the stored one.
    pub(super) fn current_frontier(&self) -> Position {
        match self.outstanding.first_key_value() {
            Some((first, _)) => Position(first.0 - 1),
            None => self.loaded,
        }
    }

    /// The next ready instance with credit that fits, round robin.
    pub(super) fn next_instance(&self, fits: impl Fn(&Instance) -> bool) -> Option<InstanceName> {
        let is_free = |(_, instance): &(&InstanceName, &Instance)| {
            instance.is_available() && instance.open < instance.credit && fits(instance)
        };
        let after = self.last_owner.as_ref().and_then(|turn| {
            let bounds = (Bound::Excluded(turn), Bound::Unbounded);
            self.instances.range::<InstanceName, _>(bounds).find(is_free)
        });
        after.or_else(|| self.instances.iter().find(is_free)).map(|(name, _)| name.clone())
    }

    /// The first instance after this one that has credit, and lanes in its line.
    pub(super) fn next_with_work(&self, after: Option<&InstanceName>) -> Option<InstanceName> {
        let mut later = self
            .instances
            .range::<InstanceName, _>((after.map_or(Bound::Unbounded, Bound::Excluded), Bound::Unbounded));
        later.find(|(_, it)| it.open < it.credit && !it.queue.is_empty()).map(|(name, _)| name.clone())
    }

    /// With this many events in memory, the service loads no more and falls behind.
    pub(super) fn window(&self, limits: &Limits) -> usize {
        let window = limits.service_pending_max;
        if self.instances.is_empty() { window.min(UNATTENDED_PENDING_MAX) } else { window }
    }

    /// What is left of its window. Events that come again after a pause take none of it: they may do so for ever.
    pub(super) fn room(&self, limits: &Limits, is_memory_tight: bool) -> usize {
        if self.is_window_heavy(limits, is_memory_tight) {
            return 0;
        }
        (self.window(limits) + self.resumed.len()).saturating_sub(self.pending.events)
    }

    /// Drops the events beyond the window after the last instance has left. They are read again for the next instance.
    /// What the log does not record stays in memory: how often an event was delivered, and what a lane waits for.
    pub(super) fn fall_behind(&mut self, limits: &Limits) {
        let mut from_last = self.outstanding.keys().skip(self.window(limits) - 1);
        let (Some(last_in_window), Some(_)) = (from_last.next(), from_last.next()) else { return };
        // The last event that each lane must keep: one that was delivered, or the one whose type the lane waits for.
        let remembered = self.lanes.sorted_where(|_, lane| !lane.listed).into_iter().filter_map(|(_, lane)| {
            let tried = lane.pending.iter().rfind(|pending| pending.attempts > 0);
            tried.or(lane.pending.front().filter(|_| lane.awaited_type.is_some()))
        });
        self.loaded = remembered.map(|pending| pending.event.position).fold(*last_in_window, Position::max);
        self.reading = None;
        // The events buffered for open lane reads would arrive a second time.
        for reading in self.lanes.sorted_mut().into_iter().filter_map(|(_, lane)| lane.reading.as_mut()) {
            reading.overflowed = true;
        }
        // Each entry after `loaded` stands for one event at the end of its lane.
        for key in self.outstanding.split_off(&self.loaded.next()).values() {
            let Some(lane) = self.lanes.existing_mut(key) else { continue };
            lane.pop_last(&mut self.pending);
        }
        self.lanes.retain(|lane| !lane.is_drained());
        self.unowned.retain(|key| self.lanes.contains_key(key));
    }

    /// How many events its lanes may hold in memory: a spilled lane may load beyond the window, as many events as a
    /// lane may hold.
    pub(super) fn pending_max(&self, limits: &Limits) -> usize {
        let window = limits.service_pending_max;
        // Counting the lanes takes a walk over them.
        if self.pending.events <= window { window } else { window + self.lanes_behind() * limits.lane_pending_max }
    }

    /// Whether any lane waits in a line to be delivered.
    pub(super) fn has_queued_lanes(&self) -> bool {
        let is_queued = self.instances.values().any(|instance| !instance.queue.is_empty());
        is_queued || !(self.unowned.is_empty() && self.suspects.is_empty() && self.awaiting_type.is_empty())
    }

    pub(super) fn lanes_behind(&self) -> usize {
        self.count_lanes(|lane| lane.listed)
    }

    pub(super) fn count_lanes(&self, matches: impl Fn(&Lane) -> bool) -> usize {
        self.lanes.sum(|lane| matches(lane).into())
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
    /// The lanes that it owns and that are ready to deliver, in order.
    pub(super) queue: Line,
    /// It may pause deliveries, and so gets one of a lane at a time.
    pub(super) pauses: bool,
    /// It has said that it is a [courier](super::calls).
    pub(super) is_courier: bool,
    /// It has asked for [probes](super::probes).
    pub(super) retries_parked: bool,
    /// It [notes](super::attempts) the attempts of its calls.
    pub(super) notes_attempts: bool,
    /// It has named types that it [folds](super::folds).
    pub(super) has_states: bool,
    /// Other releases fold further types, so it may refuse keys.
    pub(super) lacks_folds: bool,
    /// It has stated that it starts at the beginning, so its calls for [old events](super::replays) are meant.
    pub(super) asks_for_old_calls: bool,
    /// Where the log ended at its `hello`, unless the bus is simulated.
    pub(super) joined_at: Position,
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

    /// Whether it already has as many deliveries of this lane open as it accepts.
    pub(super) fn is_at_lane_limit(&self, lane: &Lane) -> bool {
        self.pauses && !lane.open.is_empty()
    }

    pub(super) fn is_available(&self) -> bool {
        self.ready && self.conn.is_some()
    }
}

/// An event of a lane in memory.
#[derive(Debug, Clone, Hash)]
pub(super) struct Pending {
    pub(super) event: Arc<Event>,
    /// The last version of its key before this one that is of the service's types.
    pub(super) previous: Version,
    /// How often it was delivered. A delivery that was withdrawn before it was sent does not count.
    pub(super) attempts: u32,
    /// What a [move](super::moves) between types has decided about it. Without a move, it is delivered.
    pub(super) verdict: MoveVerdict,
    /// What it counts for in the [budgets](super::memory). This stays as it is when a forgetting changes the event.
    pub(super) bytes: usize,
    /// Its lane has read it from the log, outside of the service's window.
    pub(super) is_read_back: bool,
}

impl From<UnhandledEvent> for Pending {
    fn from(UnhandledEvent { event, previous }: UnhandledEvent) -> Self {
        Self { bytes: event.bytes(), event, previous, attempts: 0, verdict: MoveVerdict::Deliver, is_read_back: false }
    }
}

/// The limits on a lane's open deliveries. This is not the service's window, which limits its events in memory.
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

/// A delivery that has not been answered.
#[derive(Debug, Clone)]
pub(super) struct OpenDelivery {
    pub(super) token: Token,
    /// The commit that it was held behind, if any. Until that is durable it is not sent, and no deadline applies.
    pub(super) held_by: Option<u64>,
    /// When it was sent or held back.
    pub(super) since: Timestamp,
    /// Its completion waits to be judged, so no deadline applies.
    pub(super) judging: bool,
    /// The heads that the last conflict reported.
    pub(super) conflict: Option<Vec<Head>>,
    /// How many of its completions have met a conflict.
    pub(super) conflicts: u32,
}

/// One service's events of one key: the unit of order, ownership, redelivery and parking. The first `open.len()` of
/// `pending` are delivered, all to the owner under the same epoch.
#[derive(Debug, Clone, Default)]
pub(super) struct Lane {
    pub(super) owner: Option<InstanceName>,
    pub(super) epoch: u64,
    pub(super) pending: VecDeque<Pending>,
    /// The bytes of `pending`.
    pub(super) bytes: usize,
    pub(super) open: VecDeque<OpenDelivery>,
    /// The deadline of the first open delivery.
    pub(super) deadline: Option<Timestamp>,
    /// Every taken event before this version is done.
    pub(super) next_version: Version,
    /// Delivery counts of events that are no longer in memory. It has no more entries than may be open at once.
    pub(super) attempts: BTreeMap<Version, u32>,
    /// The failures of the first event that is not done. A [noted attempt](super::attempts) of a call is one.
    pub(super) failures: u32,
    /// How often in a row the owner disconnected while the first event that is not done was open.
    pub(super) disconnects: u32,
    pub(super) backoff: Option<Timestamp>,
    /// Why its instance last paused the first event that is not done. While the pause lasts, `backoff` is its end.
    pub(super) paused: Option<String>,
    pub(super) call: CallHistory,
    pub(super) parked: Option<String>,
    pub(super) probe: Probe,
    pub(super) replay_decisions: ReplayDecisions,
    /// It is on the store's list of lanes that are behind.
    pub(super) listed: bool,
    /// Some of its events at or before the service's `loaded` are only in the log, not in memory.
    pub(super) spilled: bool,
    /// The read that fetches them, if one is open, with what was loaded meanwhile.
    pub(super) reading: Option<LaneReading>,
    /// It waits in its owner's queue, among the unowned, or among the suspects.
    pub(super) queued: bool,
    /// It waits for an instance that takes this type, and is in no other line.
    pub(super) awaited_type: Option<EventType>,
}

#[derive(Debug, Clone)]
pub(super) struct LaneReading {
    pub(super) id: u64,
    pub(super) arriving: VecDeque<Pending>,
    pub(super) arriving_bytes: usize,
    /// More events arrived than may be buffered, so the lane stays spilled.
    pub(super) overflowed: bool,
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

    pub(super) fn to_record(&self, service: &ServiceName, key: &Key) -> LaneRecord {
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
        (self.parked.is_some() && !self.probe.is_in_flight()) || self.backoff.is_some()
    }

    /// Whether its first event may be what crashes its instances.
    pub(super) fn is_suspect(&self, window: Window) -> bool {
        self.disconnects >= window.suspect_after
    }

    /// Whether a delivery could begin, given an owner with credit.
    pub(super) fn wants_delivery(&self, window: Window) -> bool {
        // Behind an event that has failed, or may be crashing its instances, nothing is delivered until it is done.
        let open_max = if self.failures > 0 || self.is_suspect(window) { 1 } else { window.open_max };
        !self.is_blocked() && self.open.len() < open_max.min(self.pending.len()) && !self.awaits_match()
    }

    /// Nothing is left to do or to remember durably.
    pub(super) fn is_drained(&self) -> bool {
        self.pending.is_empty() && !self.spilled && self.parked.is_none()
    }

    /// The version of the last event that is in memory or done. Reading continues after it.
    pub(super) fn loaded_version(&self) -> Version {
        match self.pending.back() {
            Some(last) => last.event.version,
            None => Version(self.next_version.0.saturating_sub(1)),
        }
    }
}

/// Remembers the owner, epoch and age of lanes without work. It is a bounded cache that evicts the longest idle first.
#[derive(Debug, Clone, Default)]
pub(super) struct IdleLanes {
    lanes: Unordered<Key, (InstanceName, u64, u64)>,
    by_age: BTreeMap<u64, Key>,
    age: u64,
}

impl IdleLanes {
    /// Remembers that `owner` owns the lane `key` under `epoch`.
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

    /// Forgets the idle lanes of an instance that has left.
    pub(super) fn forget_owner(&mut self, owner: &InstanceName) {
        self.lanes.retain(|_, (it, ..)| it != owner);
        self.by_age.retain(|_, key| self.lanes.contains_key(key));
    }

    pub(super) fn clear(&mut self) {
        self.lanes.clear();
        self.by_age.clear();
    }

    /// Moves at most `moved_max` idle lanes to `newcomer`, until it has its share among `instances`, and returns how many.
    /// An idle lane has nothing open, so moving it is free. Each moved lane gets a new epoch from `next_epoch`.
    pub(super) fn share_with(
        &mut self,
        newcomer: &InstanceName,
        instances: usize,
        moved_max: usize,
        mut next_epoch: impl FnMut() -> u64,
    ) -> usize {
        let share = self.lanes.len() / instances.max(1);
        let mut lane_counts: BTreeMap<InstanceName, usize> = BTreeMap::new();
        for owner in self.owners() {
            *lane_counts.entry(owner.clone()).or_default() += 1;
        }
        let mut moved = 0;
        for (owner, its_epoch, _) in self.lanes.sorted_mut().into_values() {
            let owned = lane_counts.get(owner).copied().unwrap_or_default();
            let owned_by_newcomer = moved + lane_counts.get(newcomer).copied().unwrap_or_default();
            if owned_by_newcomer >= share || moved >= moved_max {
                break;
            }
            if owner != newcomer && owned > share {
                lane_counts.insert(owner.clone(), owned - 1);
                *owner = newcomer.clone();
                *its_epoch = next_epoch();
                moved += 1;
            }
        }
        moved
    }

    pub(super) fn len(&self) -> usize {
        self.lanes.len()
    }

    /// Hashes the owners of the lanes. The eviction order counts only once the cache is half full.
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

    /// The owner, epoch and age of an idle lane.
    pub(super) fn owner(&self, key: &Key) -> Option<&(InstanceName, u64, u64)> {
        self.lanes.get(key)
    }

    /// The owner of each of them.
    pub(super) fn owners(&self) -> impl Iterator<Item = &InstanceName> {
        self.by_age.values().filter_map(|key| self.lanes.get(key)).map(|(owner, _, _)| owner)
    }
}

/// Types as a service declares them: sorted, each once.
pub(super) fn sort_and_dedup(mut types: Vec<EventType>) -> Vec<EventType> {
    types.sort();
    types.dedup();
    types
}
