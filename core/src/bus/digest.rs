//! A digest of all state that affects a bus's behaviour, for searches that branch and must recognise equal states. Two
//! buses with the same digest give the same outputs for the same inputs.
//!
//! Absolute numbers are left out, so that more states are equal: times are relative to now, commits to the last durable
//! one, and reads and look-ups count by rank. A cache's eviction order counts only once the cache is half full.
//!
//! Every struct is destructured with all of its fields, so that a new one cannot be forgotten here.

use std::hash::{Hash, Hasher};

use super::{
    Bus, Output,
    group_commit::{GroupCommit, Outbox},
    judge::{Inbox, QueuedMessage},
    knowledge::Knowledge,
    probes::ProbeSchedule,
    reads::OpenRead,
    replays::Registration,
    reservations::CONFLICTS_MIN,
    service::{Instance, Lane, LaneReading, Service},
    sessions::Conn,
};
use crate::{digest::StableHasher, limits::Limits, store::Commit, time::Timestamp};

/// The reference points that turn absolute times and numbers into relative ones.
struct Base<'a> {
    now: Timestamp,
    /// The last durable commit.
    sequence: u64,
    /// The ids of the open reads, in order.
    reads: Vec<u64>,
    limits: &'a Limits,
}

impl Base<'_> {
    /// The time until `at`; 0 if it has passed.
    fn until(&self, at: Timestamp) -> u64 {
        at.0.saturating_sub(self.now.0)
    }

    /// How many commits after the durable one.
    fn ahead(&self, sequence: u64) -> u64 {
        sequence.saturating_sub(self.sequence)
    }

    /// The index of a read among the open ones; `None` if it was dropped.
    fn rank(&self, read: u64) -> Option<usize> {
        self.reads.binary_search(&read).ok()
    }
}

impl Bus {
    /// A digest of the state, without absolute times. Equal digests mean equal outputs for equal inputs. The numbers of
    /// sessions and terms are part of the digest as they are.
    pub fn digest(&self) -> u64 {
        let Self {
            config,
            term,
            position_at_start: _, // Only couriers are told of it, and the bus decides nothing by it.
            now,
            stopped,
            draining,
            is_restore_suspected: _, // No search has it.
            pending_untried_records,
            outbox,
            group_commit,
            commit_wait,
            knowledge,
            inbox,
            reservations,
            personal,
            expiring: _, // No search has it.
            key_timers,
            conns,
            throttled,
            streams,
            services,
            moves,
            open_keys: _, // Follows from the lanes.
            reads: open_reads,
            read_queue,
            is_memory_tight: _, // No search has large events.
            last_read_id: _,
            last_session,
            system_event_count,
            timers,
            dirty_services,
            apart,
            reported_sizes: _, // For people.
        } = self;
        let base = Base {
            now: now.monotonic,
            sequence: knowledge.durable_sequence,
            reads: open_reads.keys().copied().collect(),
            limits: &config.limits,
        };
        let mut hasher = StableHasher::new(0);
        let to = &mut hasher;
        (
            term,
            stopped,
            draining,
            last_session,
            system_event_count,
            throttled,
            dirty_services,
            apart,
            pending_untried_records,
        )
            .hash(to);
        (personal.book.version(), &personal.deferred_reads).hash(to);
        moves.hash(to);
        for (holder, reservation) in &reservations.by_holder {
            (holder, &reservation.keys, base.until(reservation.until)).hash(to);
        }
        for (record, conflicts) in &reservations.request_conflicts {
            (record, conflicts).hash(to);
        }
        if let Some(until) = reservations.barred_until.filter(|until| base.now < *until) {
            base.until(until).hash(to);
        }
        key_timers.digest(base.sequence, to);
        outbox_digest(outbox, &base, to);
        gather_digest(group_commit, &base, to);
        if let Some(wait) = commit_wait {
            wait.digest(base.now, to);
        }
        let is_cache_tight = knowledge_digest(knowledge, &base, to);
        inbox_digest(inbox, is_cache_tight, &base, to);
        for (id, conn) in conns {
            let Conn { instance, last_seen, open_reads, capabilities, barrier } = conn;
            if capabilities.early {
                barrier.unwrap_or(0).saturating_sub(knowledge.durable_sequence).hash(to);
            }
            (id, instance, open_reads, capabilities, base.now.since(*last_seen)).hash(to);
        }
        for ((conn, request), stream) in streams {
            (conn, request).hash(to);
            stream.hash_with(|read| base.rank(read), to);
        }
        for service in services.values() {
            service_digest(service, &base, to);
        }
        for OpenRead { purpose, sequence: durable_at_start } in open_reads.values() {
            purpose.hash(to);
            if is_cache_tight {
                (base.sequence - durable_at_start).hash(to);
            }
        }
        let of_lanes = services.values().flat_map(|service| &service.lane_reads.waiting);
        for waiting in read_queue.waiting.iter().chain(of_lanes) {
            (&waiting.read, &waiting.purpose).hash(to);
        }
        for (at, timer) in timers.iter() {
            (base.until(*at), timer).hash(to);
        }
        hasher.finish()
    }
}

fn outbox_digest(outbox: &Outbox, base: &Base<'_>, to: &mut StableHasher) {
    let Outbox { ready, held } = outbox;
    ready.len().hash(to);
    for output in ready {
        output_digest(output, base, to);
    }
    for (barrier, output) in held {
        base.ahead(*barrier).hash(to);
        output_digest(output, base, to);
    }
}

fn output_digest(output: &Output, base: &Base<'_>, to: &mut StableHasher) {
    // The numbers only keep the variants apart in the hash.
    match output {
        Output::Commit(commit) => commit_digest(commit, base, to),
        Output::LookUp { id: _, look_up } => (1, look_up).hash(to),
        Output::Read { id, read } => (2, base.rank(*id), read).hash(to),
        other => (3, other).hash(to),
    }
}

fn commit_digest(commit: &Commit, base: &Base<'_>, to: &mut StableHasher) {
    let Commit { sequence, term, events, completions, services, frontiers, lanes } = commit;
    (base.ahead(*sequence), term, events, completions, services, frontiers, lanes).hash(to);
}

fn gather_digest(gather: &GroupCommit, base: &Base<'_>, to: &mut StableHasher) {
    let GroupCommit { commit, before, in_flight, impacts: _, event_bytes: _, ended_bytes: _ } = gather;
    commit_digest(commit, base, to);
    before.hash(to);
    in_flight.is_some().hash(to);
    if let Some((commit, before)) = in_flight {
        commit_digest(commit, base, to);
        before.hash(to);
    }
}

/// Returns whether a cache is more than half full, so that it may soon have to evict.
fn knowledge_digest(knowledge: &Knowledge, base: &Base<'_>, to: &mut StableHasher) -> bool {
    let Knowledge {
        position,
        durable,
        durable_sequence: _,
        heads,
        heads_by_age,
        ids_by_age,
        event_bytes: _,
        ids,
        done,
        done_by_age,
    } = knowledge;
    (position, durable, heads.len(), ids.len(), done).hash(to);
    for (key, (head, _)) in heads.sorted() {
        (key, head).hash(to);
    }
    // An event's position is enough to identify it, since the log has or will have it.
    for (id, event) in ids.sorted() {
        (id, event.position).hash(to);
    }
    let is_half_full = |len: usize, max: usize| len * 2 > max;
    let is_tight = is_half_full(heads.len(), base.limits.heads_max)
        || is_half_full(ids.len(), base.limits.recent_events_max)
        || is_half_full(done.len(), base.limits.recent_events_max);
    if is_tight {
        for (age, key) in heads_by_age {
            (base.ahead(*age), key).hash(to);
        }
        for (age, id, _) in ids_by_age {
            (base.ahead(*age), id).hash(to);
        }
        for (age, completion) in done_by_age {
            (base.ahead(*age), completion).hash(to);
        }
    }
    is_tight
}

fn inbox_digest(inbox: &Inbox, is_cache_tight: bool, base: &Base<'_>, to: &mut StableHasher) {
    let Inbox { waiting, bytes, next_look_up, next_look_up_id, in_flight } = inbox;
    (waiting.len(), bytes, next_look_up, in_flight.is_some()).hash(to);
    for QueuedMessage { conn, message, look_up, durable_at_arrival, facts, bytes } in waiting {
        // Of the look-up that it waits for, only this counts: whether it is the next one, or the one in flight.
        let awaits = look_up.map(|look_up| look_up == *next_look_up_id);
        (conn, message, awaits, facts, bytes).hash(to);
        if is_cache_tight {
            (base.sequence - durable_at_arrival).hash(to);
        }
    }
}

fn service_digest(service: &Service, base: &Base<'_>, to: &mut StableHasher) {
    let Service {
        name,
        types,
        last_change,
        folded,
        registration,
        widened_at,
        awaiting_type,
        head,
        frontier,
        loaded,
        reading,
        outstanding,
        lanes,
        idle,
        pending,
        lane_reads: _, // They are hashed with the other reads.
        resumed: _,    // Follows from the lanes.
        instances,
        last_owner: last_assigned,
        unowned,
        tickets: _, // Only the order counts.
        suspects,
        epoch,
        is_paused,
        probing,
        in_doubt,
        system_events_skipped: _,
        reported_sizes: _, // For people.
    } = service;
    (
        name,
        types,
        head,
        frontier,
        loaded,
        outstanding,
        pending.events,
        last_assigned,
        unowned.ranked_in(unowned),
        suspects,
        epoch,
    )
        .hash(to);
    (last_change, widened_at, awaiting_type, is_paused, in_doubt).hash(to);
    folded.as_ref().filter(|record| !record.folds.is_empty()).hash(to);
    // An unread registration holds nothing for the instances that have come so far.
    Some(registration).filter(|it| !matches!(it, Registration::Unread | Registration::HoldsNothing)).hash(to);
    let ProbeSchedule { next_at, changed_at, parking_count: _, has_success, sweep_from } = probing;
    next_at.map(|at| (base.until(at), base.now.since(*changed_at), has_success, base.until(*sweep_from))).hash(to);
    reading.as_ref().map(|(read, arriving)| (base.rank(*read), arriving)).hash(to);
    for (key, lane) in lanes.sorted() {
        key.hash(to);
        lane_digest(lane, base, to);
    }
    idle.digest(base.limits.idle_lanes_max, to);
    for (name, instance) in instances {
        let Instance {
            incarnation,
            types,
            conn,
            session,
            ready,
            credit,
            open,
            queue,
            pauses: may_pause,
            is_courier,
            retries_parked,
            notes_attempts,
            has_states,
            lacks_folds,
            asks_for_old_calls,
            joined_at: _, // A simulated bus has none.
            grace: grace_ends_at,
            ready_since,
            suspect,
        } = instance;
        (
            name,
            incarnation,
            conn,
            session,
            ready,
            credit,
            open,
            may_pause,
            is_courier,
            grace_ends_at.map(|at| base.until(at)),
        )
            .hash(to);
        (retries_parked, notes_attempts, has_states, lacks_folds, asks_for_old_calls).hash(to);
        (base.until(*ready_since + base.limits.backoff_first), suspect, types, queue.ranked_in(unowned)).hash(to);
    }
}

fn lane_digest(lane: &Lane, base: &Base<'_>, to: &mut StableHasher) {
    let Lane {
        owner,
        epoch,
        pending,
        bytes: _, // Follows from its events.
        open,
        deadline,
        next_version,
        attempts,
        failures,
        disconnects,
        backoff,
        paused,
        call,
        parked,
        probe,
        replay_decisions,
        listed,
        spilled,
        reading,
        queued,
        awaited_type,
    } = lane;
    (owner, epoch, next_version, attempts, failures, disconnects, awaited_type, paused, replay_decisions).hash(to);
    (parked, listed, spilled, queued, deadline.map(|at| base.until(at)), backoff.map(|at| base.until(at))).hash(to);
    // The bus decides nothing by how long a call has waited.
    (pending, open.len(), call.untried_through, parked.as_ref().map(|_| probe)).hash(to);
    for open in open {
        (open.token, open.held_by.map(|sequence| base.ahead(sequence)), open.judging, &open.conflict).hash(to);
        // Fewer conflicts lead to no reservation yet.
        (open.conflicts + 2).saturating_sub(CONFLICTS_MIN).hash(to);
    }
    reading.is_some().hash(to);
    if let Some(LaneReading { id, arriving, arriving_bytes: _, overflowed }) = reading {
        (base.rank(*id), arriving, overflowed).hash(to);
    }
}
