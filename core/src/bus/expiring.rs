//! Lets the [annexes](crate::personal::annex) of recorded requests expire.
//!
//! * In a *round*, the bus reads on through the records, once for each lifetime, until it meets one that is too young. If it has
//!   passed an annex, it writes an `$Expired`, and the store erases them in that commit.
//! * Rounds are at least an hour apart, since each makes the store clean its files. A backlog takes several without a pause.
//! * The wall clock decides. A record from the future holds nothing back, and expires with the next one that is old enough.

use std::{sync::Arc, time::Duration};

use super::{Bus, key_timers::NO_CONN, reads::Purpose};
use crate::{
    bookkeeping::REQUEST_ANSWERED,
    event::Event,
    names::{EventType, Position, Version},
    personal::{Expiry, Retention, annex::Lifetime},
    planted::Bug,
    store::{Commit, Page, Read},
    time::{Timestamp, WallTime},
};

/// The pause between two rounds. With a short lifetime it is a part of that.
const PAUSE: Duration = Duration::from_hours(1);
const PAUSES_PER_LIFETIME: u32 = 4;

/// A round ends once it has passed this many annexes, since other commits wait while they are erased.
const ANNEXES_PER_ROUND: usize = 2_000;

/// A round that has passed this many positions is recorded even without an annex, so that the next bus need not read them again.
const UNRECORDED_MAX: u64 = 100_000;

#[derive(Debug, Clone, Hash)]
pub(super) struct Expiring {
    retention: Retention,
    /// The latest expiry in the log.
    recorded: Expiry,
    /// How far the records are known to be old enough.
    passed: Expiry,
    /// The annexes that this round has passed.
    annexes: usize,
    /// When the next round is due, as far as this one has found out.
    next_round: WallTime,
    stage: Stage,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
enum Stage {
    /// The latest expiry is not known. It is read at the first round.
    Starting,
    Waiting,
    ReadingLatest,
    Scanning(Lifetime),
    Committing,
}

impl Bus {
    /// Lets recorded requests expire. Without this, as in most simulations, they never do.
    #[must_use]
    pub fn with_retention(mut self, retention: Retention) -> Self {
        let (recorded, passed, stage) = (Expiry::default(), Expiry::default(), Stage::Starting);
        self.expiring = Some(Expiring { retention, recorded, passed, annexes: 0, next_round: WallTime(0), stage });
        self
    }

    /// When the next round begins, if the wall clock keeps its pace.
    pub(super) fn next_expiry_at(&self) -> Option<Timestamp> {
        let expiring = self.expiring.as_ref().filter(|it| matches!(it.stage, Stage::Starting | Stage::Waiting))?;
        let may_begin = !self.draining && self.knowledge.durable > Position::ZERO;
        may_begin.then(|| self.now.monotonic + expiring.next_round.since(self.now.wall))
    }

    pub(super) fn begin_expiry_if_due(&mut self) {
        let is_due = self.next_expiry_at().is_some_and(|at| at <= self.now.monotonic);
        match self.expiring.as_mut().filter(|_| is_due) {
            Some(expiring) if expiring.stage == Stage::Starting => {
                expiring.stage = Stage::ReadingLatest;
                self.read_expiry(Version::ZERO);
            }
            Some(_) => self.begin_expiry_round(),
            None => {}
        }
    }

    /// `page` is `None` if the store is damaged there. The round is then tried again after a pause.
    pub(super) fn on_expiry_read(&mut self, page: Option<Page>) {
        let Some(expiring) = &mut self.expiring else { return };
        match (expiring.stage, page) {
            (Stage::ReadingLatest, Some(Page::Key { events, head, .. })) => match events.last() {
                Some(event) if event.version < head => self.read_expiry(Version(head.0 - 1)),
                latest => {
                    expiring.recorded = latest.and_then(|event| Expiry::of(event)).unwrap_or_default();
                    expiring.passed = expiring.recorded;
                    self.begin_expiry_round();
                }
            },
            (Stage::Scanning(lifetime), Some(Page::Log { events, through, more })) => {
                let is_early = self.config.planted.is(Bug::RequestExpiresEarly);
                let has_reached_young = expiring.pass(lifetime, &events, self.now.wall, is_early);
                if expiring.annexes >= ANNEXES_PER_ROUND {
                    expiring.next_round = self.now.wall;
                    self.end_expiry_round();
                } else if more && !has_reached_young {
                    self.scan_records(lifetime, through);
                } else if lifetime == Lifetime::Secret && expiring.retention.requests.is_some() {
                    let after = expiring.passed.requests;
                    self.scan_records(Lifetime::Request, after);
                } else {
                    self.end_expiry_round();
                }
            }
            (_, None) => (expiring.stage, expiring.next_round) = (Stage::Waiting, later(self.now.wall, PAUSE)),
            (stage, Some(page)) => panic!("a read in the stage {stage:?} was answered with {page:?}"),
        }
    }

    /// Lets the next round begin once the last one is durable.
    pub(super) fn note_expiry(&mut self, commit: &Commit) {
        if let Some(expiring) = self.expiring.as_mut().filter(|it| it.stage == Stage::Committing)
            && let Some(expiry) = commit.events.iter().find_map(|event| Expiry::of(event))
        {
            (expiring.recorded, expiring.stage) = (expiry, Stage::Waiting);
        }
    }

    /// The expiry that events in memory may be older than.
    pub(super) fn latest_expiry(&self) -> Option<Expiry> {
        self.expiring.as_ref().map(|it| it.recorded).filter(|expiry| *expiry != Expiry::default())
    }

    fn read_expiry(&mut self, after: Version) {
        self.begin_read(Read::Key { key: Expiry::key(), after, types: Vec::new(), limit: 1 }, Purpose::Expiry);
    }

    fn begin_expiry_round(&mut self) {
        let Some(expiring) = &mut self.expiring else { return };
        // No record that is written from now on is due before this time.
        expiring.next_round = later(self.now.wall, expiring.retention.of(Lifetime::Secret).unwrap_or(PAUSE));
        expiring.annexes = 0;
        let after = expiring.passed.through(Lifetime::Secret);
        self.scan_records(Lifetime::Secret, after);
    }

    fn scan_records(&mut self, lifetime: Lifetime, after: Position) {
        self.expiring.iter_mut().for_each(|expiring| expiring.stage = Stage::Scanning(lifetime));
        let (types, limit) = (vec![EventType::of(REQUEST_ANSWERED)], self.config.limits.read_page_events);
        self.begin_read(Read::Log { after, types, limit }, Purpose::Expiry);
    }

    fn end_expiry_round(&mut self) {
        let Some(Expiring { recorded, passed, annexes, stage, .. }) = &mut self.expiring else { return };
        let is_far = |lifetime| passed.through(lifetime).0 > recorded.through(lifetime).0 + UNRECORDED_MAX;
        if *annexes == 0 && !Lifetime::ALL.into_iter().any(is_far) {
            *stage = Stage::Waiting;
            return;
        }
        *stage = Stage::Committing;
        let event = passed.event();
        self.queue_audit_event(NO_CONN, event, None);
    }
}

impl Expiring {
    /// Passes the records that are old enough. Returns whether it has stopped at one that is not.
    fn pass(&mut self, lifetime: Lifetime, records: &[Arc<Event>], now: WallTime, is_early: bool) -> bool {
        let Some(kept) = self.retention.of(lifetime) else { return true };
        let pause = PAUSE.min(kept / PAUSES_PER_LIFETIME);
        for record in records.iter().filter(|record| record.time <= later(now, kept)) {
            let due = later(record.time, kept);
            // The planted bug lets all that is in a page expire with its first record.
            if due > now && !(is_early && self.annexes > 0) {
                self.next_round = self.next_round.min(due.max(later(now, pause)));
                return true;
            }
            self.annexes += usize::from(Lifetime::of(record) == Some(lifetime));
            match lifetime {
                Lifetime::Secret => self.passed.secrets = record.position,
                Lifetime::Request => (self.passed.requests, self.passed.time) = (record.position, record.time),
            }
        }
        false
    }
}

fn later(time: WallTime, by: Duration) -> WallTime {
    WallTime(time.0.saturating_add(u64::try_from(by.as_micros()).unwrap_or(u64::MAX)))
}
