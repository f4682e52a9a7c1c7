//! Reports what is waiting, since when and why, for `dacapo why`, the viewer and the metrics.
//!
//! A running bus supplies what it has in memory ([`ServiceFacts`]), and the rest is read from the store. An *offline*
//! overview comes from a store alone. Reads are limited, so a figure may be a lower bound, which a `capped` flag then
//! indicates. No decision depends on these figures.

mod backlog;
mod clock_jumps;
mod failed_calls;
mod log;
mod pauses;
mod read_models;
mod sightings;
mod timers;
mod unknown_calls;
mod untaken;

use std::{collections::BTreeSet, fmt, time::Duration};

use dacapo_core::{
    EventType, InstanceName, Key, Position, ServiceName, WallTime,
    bus::InstanceStatus,
    call::Hold,
    limits::PAGE_EVENTS_MAX,
    notice::hold_advice,
    store::{LaneRecord, LookUp, Reader, ServiceRecord, StoreError, service_key},
    why::{self, LaneFacts, OpenCall, ServiceFacts, WaitingEvent, Why},
};
use serde::{Deserialize, Serialize};

use self::{backlog::Backlog, log::run_now};
pub use self::{
    clock_jumps::ClockJump,
    failed_calls::FailedCalls,
    pauses::Pause,
    read_models::StaleReadModel,
    timers::{FailedTick, FailedTimer, WaitingTimer},
    unknown_calls::UnknownCall,
    untaken::UntakenTimer,
};
pub(crate) use self::{clock_jumps::ClockWatch, log::Log, sightings::Sightings, timers::timers_of_key};
use crate::{Standing, cluster::ClockSkew};

/// What waits in a whole log.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
#[expect(clippy::struct_excessive_bools, reason = "each is a fact of its own")]
pub struct Overview {
    /// When it was made.
    pub time: WallTime,
    /// All services, sorted by name.
    pub services: Vec<ServiceOverview>,
    /// Timers for keys that should have fired seconds ago: at most a page, the earliest first.
    pub overdue_timers: Vec<WaitingTimer>,
    /// The timers for keys that follow those, the earliest first. Both together are at most a page.
    #[serde(default)]
    pub next_timers: Vec<WaitingTimer>,
    /// That page was full, so any service may have later timers.
    #[serde(default)]
    pub next_timers_capped: bool,
    /// The log is a fork on which timers do not fire, so none is overdue.
    pub timers_held: bool,
    /// Timers for keys whose event the log has refused in the last two days: at most a page, the latest first.
    pub failed_timers: Vec<FailedTimer>,
    /// Timers at intervals with a failed tick in the last two days, the latest first. Three pages are read for a service.
    pub failed_ticks: Vec<FailedTick>,
    /// A service has more reports than that, so a failure from before the bus's start may be missing.
    #[serde(default)]
    pub failed_ticks_capped: bool,
    /// Read models that fail or are behind, the latest report first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub stale_read_models: Vec<StaleReadModel>,
    /// Timers that fired in the last two days, and whose events no service takes: at most a page of a type, the latest first.
    #[serde(default)]
    pub untaken_timers: Vec<UntakenTimer>,
    /// Older events were left unread, so there may be more failed or untaken timers.
    #[serde(default)]
    pub past_timers_capped: bool,
    /// The types of overdue and next timers that no service takes.
    #[serde(default)]
    pub untaken_types: BTreeSet<EventType>,
    /// Set if the bus's clock is far from that of its database. Always `None` offline.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub clock_skew: Option<ClockSkew>,
    /// The latest large jumps of the bus's clock in the last two days, the earliest first. Empty offline.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub clock_jumps: Vec<ClockJump>,
}

/// What waits for one service.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
#[expect(clippy::struct_excessive_bools, reason = "each is a fact of its own")]
pub struct ServiceOverview {
    /// Its name.
    pub name: ServiceName,
    /// The connected instances. `None` offline.
    pub instances: Option<Vec<ConnectedInstance>>,
    /// An operator has paused it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub paused: Option<Pause>,
    /// The number of events that it takes and has not completed.
    pub backlog: usize,
    /// Counting has stopped at its limit, so there may be more events, and older ones.
    pub capped: bool,
    /// The oldest event of the backlog.
    pub oldest: Option<WaitingEvent>,
    /// Why the oldest event waits. `None` offline.
    pub why: Option<Why>,
    /// It makes the calls of another service.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_courier: bool,
    /// The most conflicts that one open delivery has had. 0 offline.
    #[serde(default)]
    pub conflicts_in_a_row: u32,
    /// How many keys are parked.
    pub keys_parked: usize,
    /// At most a page of them.
    pub parked: Vec<ParkedKey>,
    /// Whether the bus automatically retries keys that were parked by failures. `false` offline.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub retries_parked: bool,
    /// How many calls have paused and have no response. For a service that is no courier: how many keys its instances refuse.
    /// 0 offline.
    pub calls_paused: usize,
    /// At most a page of calls, one per key. A bus lists those that were tried, an offline overview those that wait.
    pub calls: Vec<OpenCall>,
    /// Its oldest call is nearly a day old or older, and its external service has no key lifetime.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub call_may_outlive_key: bool,
    /// Calls that have ended as unknown in the last 14 days, and that no repeat has settled: at most a page, the latest first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub unknown_calls: Vec<UnknownCall>,
    /// That page was full, so there may be more.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub unknown_calls_capped: bool,
    /// Calls that have ended without a 2xx since the bus started. Empty offline.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub failed_calls: Vec<FailedCalls>,
}

/// An instance of a service.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct ConnectedInstance {
    /// Its name.
    pub name: InstanceName,
    /// It takes deliveries.
    pub ready: bool,
    /// Deliveries that it has not answered.
    pub open: usize,
    /// How many it takes at once.
    pub credit: u32,
}

/// A key that waits for `retry` or `skip`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct ParkedKey {
    /// The key.
    pub key: Key,
    /// When the event that it is parked at entered the log, if that was read.
    pub since: Option<WallTime>,
    /// Why it is parked.
    pub reason: String,
}

/// What waits on one key of a service.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct KeyOverview {
    /// The state of its lane, and the reason for it.
    #[serde(flatten)]
    pub lane: Why,
    /// How the last attempt of its first call ended.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_status: Option<String>,
    /// Its timers, whoever has set them, the earliest first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub timers: Vec<WaitingTimer>,
    /// Only its latest requests for timers were read, so older timers may wait too.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub timers_capped: bool,
    /// Set if the bus's clock is far from that of its database. Always `None` offline.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub clock_skew: Option<ClockSkew>,
    /// The latest large jumps of the bus's clock in the last two days, the earliest first. Empty offline.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub clock_jumps: Vec<ClockJump>,
}

impl Overview {
    /// Builds an offline overview from a store, as of the time `now`.
    pub fn of_store(store: &mut dyn Reader, standing: &Standing, now: WallTime) -> Result<Self, StoreError> {
        let facts = standing.services.iter().map(|service| ServiceFacts::of_records(service.clone(), &standing.lanes));
        let log = &mut Log::Store(store);
        let mut facts: Vec<_> = facts.collect();
        run_now(pauses::find(log, &mut facts))?;
        let overview = run_now(Self::read(log, &facts, &Sightings::default(), standing.end, now))?;
        run_now(overview.with_next_timers(log, &facts))
    }

    /// How long before the overview `time` was.
    pub fn age(&self, time: WallTime) -> Duration {
        Duration::from_micros(self.time.0.saturating_sub(time.0))
    }

    /// How long after the overview `time` is.
    pub fn time_until(&self, time: WallTime) -> Duration {
        Duration::from_micros(time.0.saturating_sub(self.time.0))
    }

    /// The overdue timers, and then the next ones.
    pub fn waiting_timers(&self) -> impl Iterator<Item = &WaitingTimer> {
        self.overdue_timers.iter().chain(&self.next_timers)
    }

    /// Leaves out what concerns other services than this one and its couriers.
    pub fn keep_only(&mut self, service: &ServiceName) {
        let couriers = format!("{service}.");
        self.services.retain(|it| it.name == *service || it.name.as_str().starts_with(&couriers));
        self.overdue_timers.retain(|timer| timer.source.as_str() == service.as_str());
        self.next_timers.retain(|timer| timer.source.as_str() == service.as_str());
        self.failed_timers.retain(|timer| timer.source.as_str() == service.as_str());
        self.untaken_timers.retain(|timer| timer.source.as_str() == service.as_str());
        self.failed_ticks.retain(|tick| tick.service == *service);
        self.stale_read_models.retain(|model| model.service == *service);
    }

    /// Adds the parts that the metrics do not need: the next timers, unknown calls and untaken types.
    pub(crate) async fn with_next_timers(
        mut self,
        log: &mut Log<'_>,
        facts: &[ServiceFacts],
    ) -> Result<Self, StoreError> {
        if !self.timers_held {
            (self.next_timers, self.next_timers_capped) = timers::next(log, self.time).await?;
        }
        for (courier, facts) in self.services.iter_mut().zip(facts).filter(|(_, facts)| facts.is_courier()) {
            let calls: Vec<_> = facts.types.iter().map(|taken| taken.event_type.clone()).collect();
            courier.read_unknown_calls(log, &calls, self.time).await?;
        }
        let types = self.waiting_timers().map(|timer| &timer.event_type);
        self.untaken_types = types.filter(|it| untaken::taken_after(facts, it).is_none()).cloned().collect();
        Ok(self)
    }

    /// Builds an overview from the facts and from a log that ends at `end`.
    pub(crate) async fn read(
        log: &mut Log<'_>,
        facts: &[ServiceFacts],
        sightings: &Sightings,
        end: Position,
        now: WallTime,
    ) -> Result<Self, StoreError> {
        let backlogs = backlog::count(log, facts, end, backlog::BUDGET).await?;
        let timers_held = timers::are_held(log).await?;
        let overdue_timers = if timers_held { Vec::new() } else { timers::overdue(log, now).await? };
        let (failed_timers, more_failed) = timers::failed(log, now).await?;
        let (failed_ticks, failed_ticks_capped) = timers::failed_ticks(log, facts, sightings, now).await?;
        let (untaken_timers, more_untaken) = untaken::fired(log, facts, sightings, now).await?;
        let stale_read_models = read_models::stale(log, facts, now).await?;
        let services =
            facts.iter().cloned().zip(backlogs).map(|(facts, backlog)| ServiceOverview::new(facts, backlog, sightings));
        let mut services: Vec<ServiceOverview> = services.collect();
        for (service, facts) in services.iter_mut().zip(facts) {
            service.paused = pauses::read(log, facts).await?;
            if facts.is_courier() {
                service.check_oldest_call(log, now).await?;
            }
        }
        Ok(Self {
            time: now,
            services,
            overdue_timers,
            next_timers: Vec::new(),
            next_timers_capped: false,
            timers_held,
            failed_timers,
            failed_ticks,
            failed_ticks_capped,
            stale_read_models,
            untaken_timers,
            past_timers_capped: more_failed || more_untaken,
            untaken_types: BTreeSet::new(),
            clock_skew: None,
            clock_jumps: Vec::new(),
        })
    }
}

impl ServiceOverview {
    /// What becomes of its parked keys, or what to decide about them.
    pub fn advice_on_parked(&self) -> Option<String> {
        if let Some(hold) = self.parked.iter().filter_map(|parked| Hold::of(&parked.reason)).min() {
            let keys = if hold == Hold::Repeat { "would repeat work" } else { "call for old events" };
            return Some(format!("Of the keys that {keys}: {}.", hold_advice(hold, self.name.as_str())));
        }
        let is_probed = self.keys_parked > 0 && self.retries_parked;
        let why = format!("dacapo why --service {} --key KEY", self.name);
        is_probed
            .then(|| format!("The bus retries most parked keys by itself; `{why}` says whether it retries that one."))
    }

    fn new(mut facts: ServiceFacts, backlog: Backlog, sightings: &Sightings) -> Self {
        let is_courier = facts.is_courier();
        let failed_calls = if is_courier { sightings.failed_calls_of(&facts.name) } else { Vec::new() };
        let is_offline = facts.instances.is_none();
        if is_offline && is_courier {
            let first = backlog.since.iter().take(PAGE_EVENTS_MAX);
            facts.calls = first.map(|(key, since)| OpenCall::requested(key.clone(), *since)).collect();
        }
        for call in &mut facts.calls {
            call.since = call.since.or(backlog.since.get(&call.key).copied());
        }
        let mut parked = Vec::new();
        for (key, reason) in facts.parked {
            parked.push(ParkedKey { since: backlog.since.get(&key).copied(), key, reason });
        }
        Self {
            name: facts.name,
            instances: facts.instances.map(ConnectedInstance::from_statuses),
            paused: None,
            backlog: backlog.events,
            capped: backlog.capped,
            oldest: backlog.oldest,
            why: None,
            is_courier,
            keys_parked: facts.parked_count,
            parked,
            retries_parked: facts.retries_parked,
            conflicts_in_a_row: facts.conflicts_in_a_row,
            calls_paused: facts.paused_count,
            calls: facts.calls,
            call_may_outlive_key: false,
            unknown_calls: Vec::new(),
            unknown_calls_capped: false,
            failed_calls,
        }
    }
}

impl ConnectedInstance {
    fn from_statuses(all: Vec<InstanceStatus>) -> Vec<Self> {
        let connected = all.into_iter().filter(|it| it.connected);
        connected.map(|it| Self { name: it.name, ready: it.ready, open: it.open, credit: it.credit }).collect()
    }
}

impl fmt::Display for ConnectedInstance {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { name, ready, open, credit } = self;
        if *ready { write!(f, "{name} ({open} of {credit} open)") } else { write!(f, "{name} (not ready)") }
    }
}

impl KeyOverview {
    /// Builds an offline overview of one key from a store.
    pub fn of_store(store: &mut dyn Reader, facts: &LaneFacts) -> Result<Self, StoreError> {
        let ground = facts.ground(store)?;
        let (timers, timers_capped) = run_now(timers_of_key(&mut Log::Store(store), &facts.key, &ground.head))?;
        let key = service_key(&facts.service);
        let found = store.look_up(&LookUp { heads: vec![key.clone()], ..LookUp::default() })?;
        let mut outlook = why::Outlook::default();
        outlook.is_paused = found.heads.get(&key).and_then(dacapo_core::pause::of_head).is_some();
        Ok(Self {
            lane: why::explain_outlook(why::explain(facts, &ground), facts, &ground, outlook),
            last_status: None,
            timers,
            timers_capped,
            clock_skew: None,
            clock_jumps: Vec::new(),
        })
    }
}

/// The backlogs of the couriers among these services, in a log that ends at `end`.
pub fn couriers_of_store(
    store: &mut dyn Reader,
    services: &[ServiceRecord],
    lanes: &[LaneRecord],
    end: Position,
) -> Result<Vec<ServiceOverview>, StoreError> {
    let facts = services.iter().map(|service| ServiceFacts::of_records(service.clone(), lanes));
    let couriers: Vec<_> = facts.filter(ServiceFacts::is_courier).collect();
    let backlogs = run_now(backlog::count(&mut Log::Store(store), &couriers, end, backlog::BUDGET))?;
    let overview_of = |(facts, backlog)| ServiceOverview::new(facts, backlog, &Sightings::default());
    Ok(couriers.into_iter().zip(backlogs).map(overview_of).collect())
}
