//! The commit wait: the next commit waits briefly for the publishers that the last one has answered.
//!
//! Publishers that each wait for their receipt otherwise fall into two groups that take turns: the next commit begins
//! before those just answered are back, so a receipt takes two commits. With the wait they share one.
//!
//! The bus counts publishes, not connections: one connection may carry many callers, and an HTTP request has its own.
//! Whether a wait would have paid shows without waiting, so publishers that do not come back are not waited for.

use std::{
    hash::{Hash as _, Hasher},
    time::Duration,
};

use super::Bus;
use crate::{marks::bus as marks, store::Commit, time::Timestamp};

/// The timers of drivers are no finer. Where a sync is shorter, no wait is begun: it could last longer than the commit that it saves.
const WAIT_MIN: Duration = Duration::from_millis(1);
/// The longest wait, however slow the store is.
const WAIT_MAX: Duration = Duration::from_millis(10);
/// A wait saves a sync, but no work on rows. So of a commit with more rows, only the share of so many counts as its sync.
const ROWS_PER_SYNC: usize = 64;
/// So many bytes of data are about as much work as a row.
const BYTES_PER_ROW: usize = 4 << 10;
/// Commits wait from this score on. Publishers that come at random seldom reach it.
const SCORE_TO_WAIT: u8 = 3;
/// With this score, one round that fails does not end the waiting, and two in a row do.
const SCORE_MAX: u8 = 6;

/// What the bus has measured of its commits and its publishers.
#[derive(Debug, Clone, Default)]
pub(super) struct CommitWait {
    /// The estimated time of a sync. It falls at once and rises slowly, so that one stall makes no long waits.
    sync: Option<Duration>,
    /// Rises by one with each round in which a wait paid or would have, and falls by two with each other round.
    score: u8,
    /// The publishes in the commit that gathers.
    gathered: usize,
    /// When the commit under way was submitted, and its publishes.
    under_way: Option<(Timestamp, usize)>,
    /// The round that began with the end of the last commit, unless there is nothing to gain in it.
    round: Option<Round>,
    /// No wait is longer than half a sync, so there is none below twice [`WAIT_MIN`].
    is_half_at_most: bool,
}

/// The time in which the publishers of one commit are expected back.
#[derive(Debug, Clone)]
struct Round {
    until: Timestamp,
    answered: usize,
    back: usize,
    /// The next commit has had to wait.
    has_waited: bool,
}

impl CommitWait {
    /// A publish was judged, and its receipt rests on the commit that gathers.
    pub(super) fn published(&mut self, now: Timestamp) {
        self.gathered += 1;
        if let Some(round) = self.round.as_mut().filter(|round| now < round.until) {
            round.back += 1;
        }
    }

    pub(super) fn submitted(&mut self, now: Timestamp) {
        self.under_way = Some((now, std::mem::take(&mut self.gathered)));
    }

    /// Ends a round and begins the next.
    pub(super) fn committed(&mut self, now: Timestamp, commit: &Commit) {
        if let Some(Round { answered, back, .. }) = self.round.take() {
            // A few stragglers do not spoil it: they are in the commit after it.
            let has_paid = back * 4 >= answered * 3;
            self.score = if has_paid { SCORE_MAX.min(self.score + 1) } else { self.score.saturating_sub(2) };
        }
        let Some((submitted, answered)) = self.under_way.take() else { return };
        let took = now.since(submitted);
        let measured = sync_of(commit, took);
        let has_many_rows = measured < took;
        let sync = self.sync.map_or(measured, |sync| measured.min((sync * 7 + measured) / 8));
        self.sync = Some(sync);
        let is_alone = answered + self.gathered < 2;
        if answered > 0
            && !is_alone
            && let Some(wait) = self.wait_for(sync, has_many_rows)
        {
            self.round = Some(Round { until: now + wait, answered, back: 0, has_waited: false });
        }
    }

    /// How long a commit may wait where a sync takes so long. After many rows, a short sync may really be work on those.
    fn wait_for(&self, sync: Duration, has_many_rows: bool) -> Option<Duration> {
        let sync_min = if self.is_half_at_most || has_many_rows { 2 * WAIT_MIN } else { WAIT_MIN };
        (sync >= sync_min).then(|| (sync / 2).clamp(WAIT_MIN, WAIT_MAX))
    }

    /// Hashes its state with times relative to now.
    pub(super) fn digest(&self, now: Timestamp, to: &mut impl Hasher) {
        let Self { sync, score, gathered, under_way, round, is_half_at_most: _ } = self;
        (sync, score, gathered, under_way.map(|(submitted, publishes)| (now.since(submitted), publishes))).hash(to);
        round.as_ref().map(|round| (round.until.since(now), round.answered, round.back)).hash(to);
    }
}

/// The part of a commit's time that counts as its sync.
fn sync_of(commit: &Commit, took: Duration) -> Duration {
    let bytes: usize = commit.events.iter().map(|event| event.data.as_str().len()).sum();
    let rows = commit.events.len() + commit.completions.len() + bytes / BYTES_PER_ROW;
    took * ROWS_PER_SYNC as u32 / u32::try_from(rows.max(ROWS_PER_SYNC)).unwrap_or(u32::MAX)
}

impl Bus {
    /// Lets commits wait for publishers. Without this, a commit is output as soon as none is under way.
    #[doc(hidden)]
    #[must_use]
    pub fn with_commit_wait(mut self) -> Self {
        self.commit_wait = Some(CommitWait::default());
        self
    }

    /// Lets no commit wait where a sync takes less than 2 ms: for the runs of older plans.
    #[doc(hidden)]
    #[must_use]
    pub fn without_least_commit_wait(mut self) -> Self {
        if let Some(wait) = &mut self.commit_wait {
            wait.is_half_at_most = true;
        }
        self
    }

    /// Until when the commit that has gathered waits at most, if it waits.
    #[doc(hidden)]
    pub fn commit_waits_until(&self) -> Option<Timestamp> {
        let wait = self.commit_wait.as_ref().filter(|wait| wait.score >= SCORE_TO_WAIT && !self.draining)?;
        let round = wait.round.as_ref().filter(|it| it.back < it.answered && self.now.monotonic < it.until)?;
        let commit = &self.gather.commit;
        let has_room = commit.events.len() + commit.completions.len() < self.config.limits.commit_events_max;
        (has_room && !commit.is_empty() && !self.gather.is_under_way()).then_some(round.until)
    }

    /// Whether the commit that has gathered waits. The first time in a round, that is recorded.
    pub(super) fn lets_commit_wait(&mut self) -> bool {
        let waits = self.commit_waits_until().is_some();
        if let Some(round) = self.commit_wait.as_mut().and_then(|wait| wait.round.as_mut())
            && waits
            && !std::mem::replace(&mut round.has_waited, true)
        {
            self.mark(marks::COMMIT_WAITED);
        }
        waits
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn waits_us(wait: &CommitWait) -> [u128; 6] {
        let syncs = [999, 1_000, 1_400, 2_000, 5_000, 50_000].map(Duration::from_micros);
        syncs.map(|sync| wait.wait_for(sync, false).unwrap_or_default().as_micros())
    }

    #[test]
    fn from_syncs_of_a_millisecond_on_a_wait_may_take_at_least_one() {
        assert_eq!(waits_us(&CommitWait::default()), [0, 1_000, 1_000, 1_000, 2_500, 10_000]);
    }

    #[test]
    fn in_older_plans_waits_begin_at_syncs_of_two_milliseconds() {
        let older = CommitWait { is_half_at_most: true, ..CommitWait::default() };
        assert_eq!(waits_us(&older), [0, 0, 0, 1_000, 2_500, 10_000]);
    }
}
