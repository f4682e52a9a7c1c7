//! Every limit, in one place, with its reason.
//!
//! Exceeding a limit causes a clear error or back-pressure, never a silent drop. The constants bound a single message.
//! [`Limits`] bounds what the bus keeps and how long it waits, and can be configured.

use std::time::Duration;

use serde::{Deserialize, Serialize};

/// Names (keys, ids, types) are indexed several times over; 256 bytes hold a UUID with a generous prefix, and keep
/// an index page useful.
pub const NAME_BYTES_MAX: usize = 256;

/// Service and instance names become part of reserved keys and of derived ids, which are names themselves.
pub const SERVICE_NAME_BYTES_MAX: usize = 64;

/// A frame larger than this is refused before it is decoded: it bounds what one connection can make the bus hold.
pub const FRAME_BYTES_MAX: usize = 4 << 20;

/// One event's payload. Larger things belong in a blob store, with their address in the event.
pub const DATA_BYTES_MAX: usize = 1 << 20;

/// The total size of the names and values of one event's attributes, apart from its time, content type and trace. HTTP
/// headers, in which CloudEvents carry them, have about the same limit. Anything larger belongs in the data.
pub const ATTRIBUTE_BYTES_MAX: usize = 64 << 10;

/// How deeply one event's payload may be nested. JSON parsers give up at 128 levels, of which a frame takes some itself.
/// A deeper payload would enter the log, and no reader could then read it.
pub const DATA_DEPTH_MAX: usize = 100;

/// Events in one publish or completion: a batch is one atomic commit and must not starve the others.
pub const BATCH_EVENTS_MAX: usize = 1_024;

/// Guards in one publish or completion, for the same reason.
pub const BATCH_GUARDS_MAX: usize = 1_024;

/// What to do about more guards than that.
pub const TOO_MANY_GUARDS_ADVICE: &str = "read fewer states, or read them by `get_unguarded` in Lua, `stateUnguarded` in TypeScript, or else `state_unguarded`";

/// Different types on one key. A key's head remembers the last version of each, so that a delivery can name the
/// previous version of the types that its service takes.
pub const TYPES_PER_KEY_MAX: usize = 64;

/// Types that one service takes.
pub const TYPES_PER_SERVICE_MAX: usize = 256;
/// Events kept in memory for a service without an instance: enough to show what is waiting. The rest stays in the log.
pub const UNATTENDED_PENDING_MAX: usize = 16;

/// The most events in one page of a read or query: a page is one frame, and a frame has a limit.
pub const PAGE_EVENTS_MAX: usize = 1_000;

/// A page ends with the event that brings its names and payloads to this many bytes, however few events it has: with
/// one more event of the largest size, and the JSON around them, it still fits into a frame.
pub const PAGE_BYTES_MAX: usize = 2 << 20;

/// A limit that counts events in memory also bounds their bytes, at this many for each. Usual events are far smaller, so
/// they reach the count first.
const BYTES_PER_EVENT: usize = 2 << 10;

/// The budget in bytes that goes with a limit of so many events.
pub const fn bytes_for(events: usize) -> usize {
    events.saturating_mul(BYTES_PER_EVENT)
}

/// With this many bytes in the lanes of all services, memory is tight. It is four full windows by default.
const ALL_PENDING_BYTES_MIN: usize = 128 << 20;

/// The bytes of a service's window while memory is tight: more than one lane holds, so that it cannot stop the others.
pub const TIGHT_WINDOW_BYTES_MAX: usize = 4 << 20;

/// Pages that the bus reads from its store at once. They keep its readers busy, and take less than 100 MiB.
pub const READS_AT_ONCE_MAX: usize = 32;

/// Of those, the pages for the spilled lanes of one service. Its budget can be exceeded by that many.
pub(crate) const LANE_READS_AT_ONCE_MAX: usize = 16;

/// A commit ends with the publish or completion that brings its events to this many bytes. The store copies them, and all
/// responses wait for it.
pub const COMMIT_BYTES_MAX: usize = 16 << 20;

/// Distinct token names over the life of a log. All are kept in memory, even revoked ones. A revoked name may be used again.
pub const TOKENS_MAX: usize = 10_000;

/// Declarations of personal fields in a log: all go to each instance in one frame.
pub(crate) const PERSONAL_RULES_MAX: usize = 256;

/// Bytes of one such declaration, for the same reason.
pub(crate) const PERSONAL_RULE_BYTES_MAX: usize = 8 << 10;

/// Fields of one declaration.
pub(crate) const PERSONAL_FIELDS_MAX: usize = 32;

/// Bytes of a personal field's name, which is stored with each of its events.
pub(crate) const PERSONAL_FIELD_BYTES_MAX: usize = 100;

/// Persons whom one event names: all are stored with each of its personal fields.
pub(crate) const PERSONS_OF_EVENT_MAX: usize = 1_000;

/// Persons that are forgotten in one commit: one event names them all.
pub(crate) const PERSONS_AT_ONCE_MAX: usize = 1_000;

/// Keys that a forgetting names. With more, instances fold all keys again.
#[doc(hidden)]
pub const FORGETTING_KEYS_MAX: usize = 1_000;

/// Persons that were ever forgotten: a bus has their keys in memory, and reads them when it starts.
pub(crate) const FORGOTTEN_PERSONS_MAX: usize = 1_000_000;

/// Values that one search for personal values compares with every event.
pub(crate) const VALUES_SEARCHED_MAX: usize = 10_000;

/// Locations that such a search lists; further ones are only counted.
pub(crate) const PLACES_NAMED_MAX: usize = 1_000;

/// Pairs of a reader and a type whose last read is remembered: with the longest names they fit into one event.
pub(crate) const READINGS_MAX: usize = 1_000;

/// Patterns of types that are retired: each event that is read is compared with all of them.
pub const RETIREMENTS_MAX: usize = 256;

/// The latest time of a timer: the end of the year 9999. A later time must have been given in the wrong unit.
pub const TIMER_TIME_MAX: crate::WallTime = crate::WallTime(253_402_300_800_000_000);

/// Timers that fire together. Publishes and completions never wait behind more than this many.
pub(crate) const TIMERS_AT_ONCE_MAX: usize = 256;

/// An extra sixteenth of `publishes_waiting_max`, and of its bytes, is reserved for connections that have nothing waiting.
pub(crate) const PUBLISHES_RESERVE_DIVISOR: usize = 16;

/// The longest pause of a delivery. After it the event comes again, and its instance may pause it anew.
pub const PAUSE_MAX: Duration = Duration::from_hours(24);

/// Characters of a pause's reason that the bus keeps, for each paused lane.
pub(crate) const PAUSE_REASON_CHARS_MAX: usize = 200;

/// An event becomes a suspect after [`disconnects_max`](Limits::disconnects_max) divided by this many disconnects in a row.
/// That is early enough to protect the events beside it, and late enough that a rolling restart slows nothing down.
const SUSPECT_DIVISOR: u32 = 8;

/// The longest configurable wait, in milliseconds: a hundred years. With longer ones, sums of times would be wrong.
const MILLIS_MAX: u64 = 36_500 * 24 * 60 * 60 * 1_000;

/// The largest configurable count. It is as good as no limit, and sums and products of limits stay far from overflowing.
const COUNT_MAX: u64 = 1 << 48;

/// What a limit counts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Unit {
    /// Things, or bytes.
    Count,
    /// Milliseconds.
    Millis,
    /// Things or bytes in a second; 0 is no limit.
    PerSecond,
}

/// The allowed values of a limit. Below them, a bus runs but accepts or delivers nothing. Above them, its counters overflow.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Range {
    /// The field of [`Limits`].
    pub name: &'static str,
    /// What it counts.
    pub unit: Unit,
    /// The smallest that works.
    pub least: u64,
    /// The largest that works.
    pub most: u64,
}

impl Range {
    const fn count(name: &'static str, least: u64) -> Self {
        Self { name, unit: Unit::Count, least, most: COUNT_MAX }
    }

    /// The range of a limit that is counted in 32 bits.
    const fn small_count(name: &'static str, least: u64) -> Self {
        Self { most: u32::MAX as u64, ..Self::count(name, least) }
    }

    const fn millis(name: &'static str, least: u64) -> Self {
        Self { name, unit: Unit::Millis, least, most: MILLIS_MAX }
    }

    const fn per_second(name: &'static str, least: u64) -> Self {
        Self { name, unit: Unit::PerSecond, least, most: COUNT_MAX }
    }

    /// Whether a bus works with this value.
    pub fn holds(&self, value: u64) -> bool {
        (self.unit == Unit::PerSecond && value == 0) || (self.least..=self.most).contains(&value)
    }
}

/// What the bus keeps in memory and how long it waits.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Limits {
    /// Connections at once. Each costs two tasks and their buffers.
    pub connections_max: usize,
    /// Services ever registered.
    pub services_max: usize,
    /// Instances of one service at once, connected or within their grace.
    pub instances_per_service_max: usize,
    /// A connection that is silent for longer counts as dead. This also decides how soon an idle one is pinged.
    #[serde(with = "millis")]
    pub heartbeat_deadline: Duration,
    /// How long a disconnected instance keeps its lanes: long enough for a reconnect, short against a redelivery.
    #[serde(with = "millis")]
    pub grace: Duration,
    /// How long a delivery may stay open without `extend`.
    #[serde(with = "millis")]
    pub delivery_deadline: Duration,
    /// Open deliveries that an instance may ask for.
    pub credit_max: u32,
    /// Open deliveries of one lane at once, all to the same owner. With 1, a busy lane completes one event per commit.
    /// With 16, it keeps up with a publisher of its key, and one failure undoes little.
    pub lane_open_max: usize,
    /// The first back-off after a failure; it doubles with each further one.
    #[serde(with = "millis")]
    pub backoff_first: Duration,
    /// The longest back-off.
    #[serde(with = "millis")]
    pub backoff_max: Duration,
    /// Failures (nacks and deadlines) of one event after which its lane is parked.
    pub failures_max: u32,
    /// Disconnects with one event open after which its lane is parked. Higher than `failures_max`, so that rolling
    /// restarts park nothing, while an event that kills its instance still ends.
    pub disconnects_max: u32,
    /// Events of one service in memory that are not completed; more wait in the log. See also [`bytes_for`].
    pub service_pending_max: usize,
    /// Events of one lane in memory; more wait in the log. See also [`bytes_for`].
    pub lane_pending_max: usize,
    /// How far a lane may hold the frontier back before it is put on the list of lanes behind.
    pub frontier_lag_max: u64,
    /// Lanes without work whose owner is remembered, per service.
    pub idle_lanes_max: usize,
    /// Idle lanes moved to an instance that joins.
    pub idle_lanes_moved_max: usize,
    /// Key heads that are cached; the others are looked up in the store.
    pub heads_max: usize,
    /// Recent events that are cached by id; older ones are looked up in the store. See also [`bytes_for`].
    pub recent_events_max: usize,
    /// Events in one commit: bounds the time that a commit takes, and so the latency of those behind it.
    pub commit_events_max: usize,
    /// Publishes that wait for a look-up or for room in a commit; beyond it they are throttled.
    pub publishes_waiting_max: usize,
    /// Bytes of payload in publishes that wait; beyond it they are throttled.
    pub publishes_waiting_bytes_max: usize,
    /// Reads that one connection may have open; an instance hydrates a handful of keys at a time.
    pub reads_per_connection_max: usize,
    /// Events per page when the bus reads the log for a lane, a service or a rebuild.
    pub read_page_events: usize,
    /// Rebuilds and followed reads per connection.
    pub streams_per_connection_max: usize,
    /// Bytes queued for a connection that does not read; beyond it the connection is closed, and its deliveries go on
    /// elsewhere.
    pub send_queue_bytes_max: usize,
    /// Connections and requests that the holders of one token may have open, so that a client that leaks them does not lock
    /// the others out.
    pub connections_per_token_max: usize,
    /// Frames that one connection may send in a second; beyond it the bus reads slower, and nothing is lost. 0: no limit.
    pub frames_per_second_max: u64,
    /// Bytes that one connection may send in a second; beyond it the bus reads slower. 0: no limit.
    pub bytes_per_second_max: u64,
    /// Frames and requests in a second from all holders of one token together; beyond it the bus reads slower. 0: no limit.
    pub token_frames_per_second_max: u64,
    /// Bytes in a second from all holders of one token together; beyond it the bus reads slower. 0: no limit.
    pub token_bytes_per_second_max: u64,
}

impl Limits {
    /// After this many disconnects in a row with one event open, the event is suspected of crashing its instances. From then on
    /// it is delivered apart from other suspects, so that the next disconnect shows which one is the cause.
    pub fn suspect_after(&self) -> u32 {
        (self.disconnects_max / SUSPECT_DIVISOR).max(1)
    }

    /// The shortest and the longest time between two probes of a service's parked lanes: 10 s and 5 minutes by default.
    /// A lower `delivery_deadline` shortens both.
    pub fn probe_gaps(&self) -> (Duration, Duration) {
        let shortest = (self.delivery_deadline / 3).clamp(Duration::from_millis(1), Duration::from_secs(10));
        (shortest, shortest * 30)
    }

    /// The bytes in the lanes of all services from which memory is tight. It grows with a larger window.
    pub(crate) fn all_pending_bytes_max(&self) -> usize {
        bytes_for(self.service_pending_max).saturating_mul(4).max(ALL_PENDING_BYTES_MIN)
    }

    /// The allowed range of each limit. The settings of users are checked against it.
    pub const RANGES: &'static [Range] = &[
        Range::count("connections_max", 1),
        Range::count("services_max", 1),
        Range::count("instances_per_service_max", 1),
        // Clients ping at a third of it, and deliveries go through a commit.
        Range::millis("heartbeat_deadline", 10),
        Range::millis("grace", 0),
        Range::millis("delivery_deadline", 10),
        Range::small_count("credit_max", 1),
        Range::count("lane_open_max", 1),
        Range::millis("backoff_first", 0),
        Range::millis("backoff_max", 0),
        Range::small_count("failures_max", 0),
        Range::small_count("disconnects_max", 0),
        Range::count("service_pending_max", 1),
        Range::count("lane_pending_max", 1),
        Range::count("frontier_lag_max", 0),
        Range::count("idle_lanes_max", 0),
        Range::count("idle_lanes_moved_max", 0),
        Range::count("heads_max", 0),
        Range::count("recent_events_max", 0),
        Range::count("commit_events_max", 1),
        Range::count("publishes_waiting_max", 1),
        Range::count("publishes_waiting_bytes_max", 1),
        Range::count("reads_per_connection_max", 1),
        // This many heads still fit into a frame.
        Range { most: 10_000, ..Range::count("read_page_events", 1) },
        Range::count("streams_per_connection_max", 1),
        Range::count("send_queue_bytes_max", 1),
        Range::count("connections_per_token_max", 1),
        Range::per_second("frames_per_second_max", 1),
        // With less, a hello would take longer than a connection may be silent.
        Range::per_second("bytes_per_second_max", 1 << 10),
        Range::per_second("token_frames_per_second_max", 1),
        Range::per_second("token_bytes_per_second_max", 1 << 10),
    ];
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            connections_max: 16_384,
            services_max: 1_024,
            instances_per_service_max: 256,
            heartbeat_deadline: Duration::from_secs(5),
            grace: Duration::from_secs(2),
            delivery_deadline: Duration::from_secs(30),
            credit_max: 1_024,
            lane_open_max: 16,
            backoff_first: Duration::from_millis(100),
            backoff_max: Duration::from_secs(30),
            failures_max: 8,
            disconnects_max: 32,
            service_pending_max: 16_384,
            lane_pending_max: 1_024,
            frontier_lag_max: 65_536,
            idle_lanes_max: 65_536,
            idle_lanes_moved_max: 1_024,
            heads_max: 131_072,
            recent_events_max: 16_384,
            commit_events_max: 1_024,
            publishes_waiting_max: 8_192,
            publishes_waiting_bytes_max: 64 << 20,
            reads_per_connection_max: 256,
            read_page_events: 512,
            streams_per_connection_max: 16,
            send_queue_bytes_max: 16 << 20,
            connections_per_token_max: 1_024,
            frames_per_second_max: 0,
            bytes_per_second_max: 0,
            token_frames_per_second_max: 0,
            token_bytes_per_second_max: 0,
        }
    }
}

mod millis {
    use std::time::Duration;

    use serde::{Deserialize, Deserializer, Serialize, Serializer};

    pub(super) fn serialize<S: Serializer>(duration: &Duration, serializer: S) -> Result<S::Ok, S::Error> {
        u64::try_from(duration.as_millis()).unwrap_or(u64::MAX).serialize(serializer)
    }

    pub(super) fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Duration, D::Error> {
        u64::deserialize(deserializer).map(Duration::from_millis)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_limit_has_a_range_that_holds_its_default() {
        let value = serde_json::to_value(Limits::default()).expect("limits are numbers");
        let defaults = value.as_object().expect("are named");
        assert_eq!(defaults.len(), Limits::RANGES.len());
        for range in Limits::RANGES {
            let default = defaults[range.name].as_u64().expect("is a number");
            assert!(range.holds(default), "{range:?} does not hold {default}");
        }
    }
}
