//! Simulates hours of waiting in seconds. While the programs are idle, the time of the whole run jumps ahead: it *leaps*.
//!
//! * All clocks move, so leases, logins and idle connections expire. A timer that is due within a leap fires once, at its end.
//! * A leap is half as long as the wait so far, and half an hour at most. So timers of different lengths keep their order.
//! * Some schedulers drop a run that is late. So a leap ends when a sleeping thread is due, or else at a round time of day.
//! * Servers wake before their clients, which would time out. Children wake before their parents, which watch their heartbeats.
//! * Time does not leap while messages flow, a provider is awaited, a step is held, or a new kind of work has just begun.
//!   These delays are bounded, so the cost of a wait does not depend on how often programs poll.
//! * A leap can still break what heartbeats keep alive. A program that fails then is restarted, and is not blamed. Such a
//!   failure marks the wait as *disturbed*, and so does a server that closes a connection which was in use.

use std::{
    collections::{BTreeMap, BTreeSet},
    io,
};

use dacapo_core::trace::What;
use dacapo_harness::basics::cast::simulator::simulator;

use super::{Run, SECOND_NS, US_NS, process::End};
use crate::{
    observe::access_set::EventId,
    run_request::Packet,
    script::{WaitReport, in_words},
};

const MS_NS: u64 = 1_000 * US_NS;
const MINUTE_NS: u64 = 60 * SECOND_NS;

const LEAP_MIN_NS: u64 = 10 * SECOND_NS;
const LEAP_MAX_NS: u64 = 30 * MINUTE_NS;

/// After this many leaps, rare timers may fire late too.
const EXACT_LEAPS_MAX: u32 = 60;
/// One leap in this many may be cut very short for a frequent timer.
const SHORT_LEAP_EVERY: u32 = 3;

/// The times of day at which schedules are usually due, the roundest first.
const ROUND_NS: [u64; 4] = [30 * MINUTE_NS, 5 * MINUTE_NS, MINUTE_NS, 10 * SECOND_NS];

/// Time passes normally for this long at both ends of a wait, and after a new kind of write.
const MARGIN_NS: u64 = 3 * SECOND_NS;

/// How long after a leap the processes of an application wake: those without children, parents, and grandparents.
/// A worker may need a second of its own ticks to give its heartbeat.
const WAKE_DELAYS_NS: [u64; 3] = [20 * MS_NS, 1_150 * MS_NS, 1_200 * MS_NS];

/// The time between two leaps. After one leap in `PARENTS_EVERY`, it is extended so that parents wake too.
const AWAKE_NS: u64 = 150 * MS_NS;
const PARENTS_EVERY: u32 = 4;

/// The programs count as idle after this long without a message.
const QUIET_NS: u64 = 40 * MS_NS;

/// How long leaps are postponed for a provider's response.
const CALL_TIMEOUT_NS: u64 = 15 * SECOND_NS;

/// A write counts as a new kind of write the first this many times that its shape occurs.
const NEW_WRITE_COUNT: u32 = 3;

/// Busy programs can postpone the leaps of one wait by at most this long in total.
const POSTPONE_MAX_NS: u64 = 45 * SECOND_NS;

/// The long waits of a run.
#[derive(Default)]
pub(super) struct Leaps {
    wait: Option<Wait>,
    pub(super) waited: WaitReport,
}

#[derive(Default)]
struct Wait {
    began_ns: u64,
    ends_ns: u64,
    /// When the next leap is considered.
    next_ns: u64,
    leaps: u32,
    /// The timers that were once further away than a whole leap.
    rare_timers: BTreeSet<u64>,
    postponed_ns: u64,
    busy_until_ns: u64,
    /// The first event of the journal that has not been scanned.
    next_event: EventId,
    /// The shapes of the queries that have found something. The first such result may mean that a job has found work.
    found_shapes: BTreeSet<u64>,
    /// The connections that await a provider's response, each with its deadline.
    calls: BTreeMap<u64, u64>,
    /// The open connections to servers that were used since the first leap.
    used_connections: BTreeSet<u64>,
}

impl Leaps {
    /// When the next leap is considered. No host may be ahead of that.
    pub(super) fn next_ns(&self) -> u64 {
        self.wait.as_ref().map_or(u64::MAX, |wait| wait.next_ns)
    }

    /// Ends the current wait, because a request is sent.
    pub(super) fn end(&mut self) {
        self.wait = None;
    }

    fn has_leapt(&self) -> bool {
        self.wait.as_ref().is_some_and(|wait| wait.leaps > 0)
    }
}

impl Run<'_> {
    /// Begins a wait of `us` in which the player sends nothing. That time does not count against the run's time limit.
    pub(super) fn begin_long_wait(&mut self, us: u64) -> io::Result<()> {
        let began_ns = self.now_ns;
        let next_event = self.probe.as_ref().map_or(0, |it| it.journal.next_event());
        let next_ns = began_ns + MARGIN_NS;
        let ends_ns = began_ns + us * US_NS;
        self.leaps.wait = Some(Wait { began_ns, ends_ns, next_ns, next_event, ..Wait::default() });
        self.until_ns += us * US_NS;
        self.record(&simulator(), What::Said { text: format!("lets up to {} pass in leaps", in_words(us)) })
    }

    pub(super) fn track_packet_in_wait(&mut self, packet: &Packet) {
        let (Some(wait), Some(probe)) = (&mut self.leaps.wait, &self.probe) else { return };
        let Some(listener) = probe.journal.programs.get(packet.hosts[1]) else { return };
        wait.busy_until_ns = wait.busy_until_ns.max(self.now_ns + QUIET_NS);
        wait.calls.remove(&packet.connection);
        let is_close = packet.bytes.is_empty();
        let (is_from_client, is_from_server) = (packet.way == 0, packet.way == 1);
        if is_close {
            let was_used = wait.used_connections.remove(&packet.connection);
            self.leaps.waited.is_disturbed |= was_used && is_from_server;
        } else if is_from_client && listener.is_provider {
            wait.calls.insert(packet.connection, self.now_ns + CALL_TIMEOUT_NS);
        } else if is_from_client && wait.leaps > 0 {
            wait.used_connections.insert(packet.connection);
        }
    }

    /// Returns whether a leap may have caused this exit of a program. If so, schedules its restart.
    pub(super) fn excuse_end_by_leap(&mut self, n: usize, end: &End) -> bool {
        let is_excused = self.leaps.has_leapt() && matches!(end, End::Code(1..) | End::Signal(_));
        if is_excused {
            self.leaps.waited.is_disturbed = true;
            self.hosts[n].starts_ns = self.now_ns + SECOND_NS;
            self.starts[n].on_stop();
        }
        is_excused
    }

    /// A watchdog may abort a process whose heartbeat has fallen into a leap.
    pub(super) fn excuse_panics_by_leap(&mut self) {
        if self.leaps.has_leapt() {
            for start in &mut self.starts {
                self.leaps.waited.is_disturbed |= start.panic.take().is_some();
            }
        }
    }

    /// If a leap is due, makes it or postpones it. Forgets the wait once it is over.
    pub(super) fn leap_if_due(&mut self) {
        let now_ns = self.now_ns;
        let Some(mut wait) = self.leaps.wait.take_if(|wait| wait.next_ns <= now_ns) else { return };
        self.scan_for_work(&mut wait);
        if now_ns >= wait.ends_ns {
            return;
        }
        let latest_ns = self.next_planned_ns().min(wait.ends_ns).saturating_sub(MARGIN_NS);
        // A trial holds a step, and will release it soon.
        let is_holding = self.release_ns().is_some_and(|release_ns| release_ns < now_ns + MINUTE_NS);
        if is_holding || latest_ns <= now_ns {
            wait.next_ns = wait.ends_ns.min(now_ns + MARGIN_NS);
        } else if wait.is_busy(now_ns) {
            wait.postponed_ns += QUIET_NS;
            wait.next_ns = now_ns + QUIET_NS;
        } else {
            self.now_ns = wait.leap_target_ns(now_ns, self.wall_ns(), &self.far_timers()).min(latest_ns);
            self.wake_in_order();
            // A request that meets a closed connection may get a 5xx. Whether that is acceptable is left to the judge.
            self.has_had_fault = true;
            wait.leaps += 1;
            let parents_ns = if wait.leaps.is_multiple_of(PARENTS_EVERY) { WAKE_DELAYS_NS[2] } else { 0 };
            wait.next_ns = self.now_ns + parents_ns + AWAKE_NS;
        }
        self.leaps.wait = Some(wait);
    }

    /// Scans new journal events for writes and query results, and extends the time for which the programs count as busy.
    fn scan_for_work(&mut self, wait: &mut Wait) {
        let Some(probe) = &self.probe else { return };
        for (shape, at_ns) in probe.journal.writes_since(wait.next_event) {
            let times = self.leaps.waited.writes.entry(shape).or_default();
            *times += 1;
            let pause_ns = if *times <= NEW_WRITE_COUNT { MARGIN_NS } else { QUIET_NS };
            wait.busy_until_ns = wait.busy_until_ns.max(at_ns + pause_ns);
        }
        for (shape, at_ns) in probe.journal.finds_since(wait.next_event) {
            if wait.found_shapes.insert(shape) {
                wait.busy_until_ns = wait.busy_until_ns.max(at_ns + MARGIN_NS);
            }
        }
        wait.next_event = probe.journal.next_event();
    }

    /// When a fault next begins or ends, a hold ends, or a program starts.
    fn next_planned_ns(&self) -> u64 {
        let change_ns = self.faults.next_change_us(self.plan_us()).map(|us| us.saturating_mul(US_NS));
        let change_ns = change_ns.map(|ns| ns.saturating_add(self.origin_ns.unwrap_or_default()));
        let starts = self.hosts.iter().map(|host| host.starts_ns).filter(|ns| *ns > self.now_ns);
        starts.chain(change_ns).chain(self.release_ns()).min().unwrap_or(u64::MAX)
    }

    /// The time of day of the programs.
    fn wall_ns(&self) -> u64 {
        let ahead_us = self.faults.clocks(&self.names[0], self.plan_us()).wall_us;
        self.epoch_us().saturating_add_signed(ahead_us) * US_NS + self.now_ns
    }

    fn applications(&self) -> impl Iterator<Item = &super::process::Process> {
        let is_application = |n: &usize| self.probe.as_ref().is_none_or(|it| it.journal.is_application(*n));
        (0..self.specs.len()).filter(is_application).filter_map(|n| self.hosts[n].process.as_ref())
    }

    /// When the threads of applications wake that are in a long sleep.
    fn far_timers(&self) -> Vec<u64> {
        self.applications().flat_map(|process| process.page.life().far_timers()).collect()
    }

    fn wake_in_order(&self) {
        for process in self.applications() {
            process.page.life().delay_timers(WAKE_DELAYS_NS.map(|ns| self.now_ns + ns));
        }
    }
}

impl Wait {
    fn is_busy(&self, now_ns: u64) -> bool {
        let mut ends = self.calls.values().chain([&self.busy_until_ns]);
        self.postponed_ns < POSTPONE_MAX_NS && ends.any(|until_ns| *until_ns > now_ns)
    }

    /// Chooses the time at which a leap from now ends. A leap never skips a rare timer.
    fn leap_target_ns(&mut self, now_ns: u64, wall_ns: u64, timers: &[u64]) -> u64 {
        let longest_ns = ((now_ns - self.began_ns) / 2).clamp(LEAP_MIN_NS, LEAP_MAX_NS);
        self.rare_timers.retain(|ns| *ns > now_ns && timers.contains(ns));
        self.rare_timers.extend(timers.iter().filter(|ns| **ns > now_ns + longest_ns));
        let is_exact = self.leaps < EXACT_LEAPS_MAX;
        let next_rare_ns = self.rare_timers.first().copied().filter(|_| is_exact).unwrap_or(u64::MAX);
        let shortest_ns = if self.leaps.is_multiple_of(SHORT_LEAP_EVERY) { MARGIN_NS } else { longest_ns / 2 };
        let last_timer = timers.iter().filter(|ns| (now_ns + shortest_ns..=now_ns + longest_ns).contains(*ns)).max();
        // Without a timer in reach, the leap ends at the last round time of day that it can reach.
        let round_ns = ROUND_NS.into_iter().find(|ns| *ns <= longest_ns).unwrap_or(LEAP_MIN_NS);
        let last_round_ns = now_ns + longest_ns - (wall_ns + longest_ns) % round_ns;
        last_timer.copied().unwrap_or(last_round_ns).min(next_rare_ns)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::script::HOURS_US;

    /// The ends of all leaps of a long wait, beside a thread that wakes with this period.
    fn landings(period_ns: u64) -> Vec<u64> {
        let (mut wait, mut now_ns, mut all) = (Wait::default(), MARGIN_NS, Vec::new());
        while now_ns < HOURS_US * US_NS {
            let landing_ns = wait.leap_target_ns(now_ns, now_ns, &[now_ns.next_multiple_of(period_ns)]);
            all.push(landing_ns);
            (now_ns, wait.leaps) = (landing_ns + AWAKE_NS, wait.leaps + 1);
        }
        all
    }

    #[test]
    fn hours_take_few_leaps_and_a_sleeper_of_any_period_wakes_on_time_again_after_half_an_hour() {
        for seconds in [7, 61, 307, 907, 3_607] {
            let (period_ns, all) = (seconds * SECOND_NS, landings(seconds * SECOND_NS));
            assert!(all.len() <= 64, "{} leaps for {seconds} s", all.len());
            assert!(all.iter().any(|ns| *ns > LEAP_MAX_NS && ns.is_multiple_of(period_ns)), "{seconds} s");
        }
    }

    #[test]
    fn an_hourly_sleeper_is_never_late() {
        let (period_ns, all) = (3_607 * SECOND_NS, landings(3_607 * SECOND_NS));
        assert!((1..9).all(|nth| all.contains(&(nth * period_ns))), "{all:?}");
    }

    #[test]
    fn leaps_end_at_each_full_hour() {
        let all = landings(u64::MAX);
        assert!((2..9).all(|hour| all.contains(&(hour * 60 * MINUTE_NS))), "{all:?}");
    }
}
