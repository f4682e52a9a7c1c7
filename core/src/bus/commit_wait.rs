//! The commit wait: the next commit waits briefly for the publishers that got their receipts from the last one.
//!
//! Without it, publishers that each wait for their receipt fall into two groups that take turns: the next commit begins
//! before those just answered have published again, so a receipt takes two commits. With the wait they share one.
//!
//! The bus counts publishes, not connections: one connection may carry many callers, and an HTTP request has its own.
//! Whether a wait would have paid off can be measured without waiting, so publishers that do not return cause no waits.

use std::{
    hash::{Hash as _, Hasher},
    time::Duration,
};

use super::Bus;
use crate::{marks::bus as marks, store::Commit, time::Timestamp};

/// The resolution of drivers' timers. If a sync is shorter, there is no wait: it could outlast the commit that it saves.
const WAIT_MIN: Duration = Duration::from_millis(1);
/// The longest wait, however slow the store is.
const WAIT_MAX: Duration = Duration::from_millis(10);
/// A wait saves a sync, but no work on rows. In a larger commit, only the time for this many rows counts as its sync.
const ROWS_PER_SYNC: usize = 64;
/// This many bytes of data are about as much work as a row.
const BYTES_PER_ROW: usize = 4 << 10;
/// Commits wait while the score is at least this. Publishers that arrive at random seldom reach it.
const SCORE_TO_WAIT: u8 = 3;
/// With this score, one round that fails does not end the waiting, and two in a row do.
const SCORE_MAX: u8 = 6;

/// What the bus has measured of its commits and its publishers.
#[derive(Debug, Clone, Default)]
pub(super) struct CommitWait {
    /// The estimated time of a sync. It falls at once and rises slowly, so that one stall makes no long waits.
    sync_time: Option<Duration>,
    /// Rises by one with each round in which a wait paid off or would have, and falls by two with each other round.
    score: u8,
    /// The number of publishes in the next commit.
    next_publishes: usize,
    /// When the commit in flight was submitted, and its number of publishes.
    in_flight: Option<(Timestamp, usize)>,
    /// The round that began with the end of the last commit, unless there is nothing to gain in it.
    round: Option<Round>,
}

/// The time in which the publishers of one commit are expected to publish again.
#[derive(Debug, Clone)]
struct Round {
    until: Timestamp,
    /// The number of publishes that the commit answered.
    answered: usize,
    /// The number of publishes that have arrived during the round.
    returned: usize,
    /// The next commit has had to wait.
    has_waited: bool,
}

impl CommitWait {
    /// Counts a publish that was judged, and whose receipt depends on the next commit.
    pub(super) fn on_publish(&mut self, now: Timestamp) {
        self.next_publishes += 1;
        if let Some(round) = self.round.as_mut().filter(|round| now < round.until) {
            round.returned += 1;
        }
    }

    pub(super) fn on_submit(&mut self, now: Timestamp) {
        self.in_flight = Some((now, std::mem::take(&mut self.next_publishes)));
    }

    /// Ends a round and begins the next.
    pub(super) fn on_commit(&mut self, now: Timestamp, commit: &Commit) {
        if let Some(Round { answered, returned, .. }) = self.round.take() {
            // Three quarters of the publishers suffice: a few stragglers go into the following commit.
            let has_paid_off = returned * 4 >= answered * 3;
            self.score = if has_paid_off { SCORE_MAX.min(self.score + 1) } else { self.score.saturating_sub(2) };
        }
        let Some((submitted, answered)) = self.in_flight.take() else { return };
        let elapsed = now.since(submitted);
        let measured = sync_share(commit, elapsed);
        let has_many_rows = measured < elapsed;
        // A moving average in which the new time weighs an eighth, and which is never above that time.
        let sync = self.sync_time.map_or(measured, |sync| measured.min((sync * 7 + measured) / 8));
        self.sync_time = Some(sync);
        let is_alone = answered + self.next_publishes < 2;
        if answered > 0
            && !is_alone
            && let Some(wait) = Self::wait_duration(sync, has_many_rows)
        {
            self.round = Some(Round { until: now + wait, answered, returned: 0, has_waited: false });
        }
    }

    /// How long a commit may wait, given the time of a sync. After many rows, a short sync may really be work on those rows.
    fn wait_duration(sync: Duration, has_many_rows: bool) -> Option<Duration> {
        let sync_min = if has_many_rows { 2 * WAIT_MIN } else { WAIT_MIN };
        (sync >= sync_min).then(|| (sync / 2).clamp(WAIT_MIN, WAIT_MAX))
    }

    /// Hashes its state with times relative to now.
    pub(super) fn digest(&self, now: Timestamp, to: &mut impl Hasher) {
        let Self { sync_time, score, next_publishes, in_flight, round } = self;
        (sync_time, score, next_publishes, in_flight.map(|(submitted, publishes)| (now.since(submitted), publishes)))
            .hash(to);
        round.as_ref().map(|round| (round.until.since(now), round.answered, round.returned)).hash(to);
    }
}

/// The part of a commit's time that counts as its sync.
fn sync_share(commit: &Commit, took: Duration) -> Duration {
    let bytes: usize = commit.events.iter().map(|event| event.data.as_str().len()).sum();
    let rows = commit.events.len() + commit.completions.len() + bytes / BYTES_PER_ROW;
    took * ROWS_PER_SYNC as u32 / u32::try_from(rows.max(ROWS_PER_SYNC)).unwrap_or(u32::MAX)
}

impl Bus {
    /// Lets commits wait for publishers. Without this, a commit is output as soon as none is in flight, which a driver
    /// without timers needs.
    #[doc(hidden)]
    #[must_use]
    pub fn with_commit_wait(mut self) -> Self {
        self.commit_wait = Some(CommitWait::default());
        self
    }

    /// The latest time until which the next commit waits, if it waits.
    #[doc(hidden)]
    pub fn commit_waits_until(&self) -> Option<Timestamp> {
        let wait = self.commit_wait.as_ref().filter(|wait| wait.score >= SCORE_TO_WAIT && !self.draining)?;
        let round = wait.round.as_ref()?;
        if round.returned >= round.answered || self.now.monotonic >= round.until {
            return None;
        }
        let commit = &self.group_commit.commit;
        let has_room = commit.events.len() + commit.completions.len() < self.config.limits.commit_events_max;
        (has_room && !commit.is_empty() && !self.group_commit.is_in_flight()).then_some(round.until)
    }

    /// Whether the next commit should wait. The first wait in each round is marked in the trace.
    pub(super) fn should_commit_wait(&mut self) -> bool {
        let waits = self.commit_waits_until().is_some();
        if waits
            && let Some(round) = self.commit_wait.as_mut().and_then(|wait| wait.round.as_mut())
            && !round.has_waited
        {
            round.has_waited = true;
            self.mark(marks::COMMIT_WAITED);
        }
        waits
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn from_syncs_of_a_millisecond_on_a_wait_may_take_at_least_one() {
        let syncs = [999, 1_000, 1_400, 2_000, 5_000, 50_000].map(Duration::from_micros);
        let waits_us = syncs.map(|sync| CommitWait::wait_duration(sync, false).unwrap_or_default().as_micros());
        assert_eq!(waits_us, [0, 1_000, 1_000, 1_000, 2_500, 10_000]);
    }
}
