//! Crash runs of the store: the real SQLite store commits on a simulated disk. At random points (within a commit, a
//! checkpoint, a recovery, the creation of tables) the process dies or the power fails. After the restart, everything
//! that was acknowledged must be there, no commit may be half done, and the earlier process must be fenced.
//!
//! A run depends on its seed only, and involves no bus; it is small, so that there can be many. On an honest disk
//! nothing may be lost, even if syncs fail and report it. On a disk that lies or damages data, something may be lost,
//! but it must be detected: the store refuses the data, or an acknowledged commit is found missing. Damaged data can
//! always be detected, so a wrong answer without an error is a failure.

use std::sync::Arc;

use dacapo_backends::{SqliteStore, sqlite::Options};
use dacapo_core::{
    CorrelationId, Data, Event, EventId, EventType, InstanceName, Key, Position, ServiceName, Source, Term, Version,
    WallTime,
    digest::digest_of,
    store::{
        Commit, Completion, Ended, LaneChange, LaneRecord, Recovered, ServiceRecord, Store as _, StoreError, Taken,
    },
};
use dacapo_properties::scenario::Draw as _;
use serde::{Deserialize, Serialize};

mod backup;
mod forgetting;
mod fork;
mod older;
#[cfg(test)]
mod planned;

pub use forgetting::{followed_forgetting_run, forgetting_run};
pub use fork::fork_run;

use super::{
    Cut, Disk, Omissions, Trouble,
    expected::{Difference, ExpectedStore},
};
use crate::{draw::Stream, engine::chance::Chance};

/// Power cuts of a run.
const CUTS: u32 = 4;

/// What kind of disk a store is on.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Medium {
    /// What it says that it has synced survives a power cut.
    #[default]
    Honest,
    /// It keeps what it has synced, but syncs fail now and then. What was to be synced is then unknown, also to the system.
    Failing,
    /// It says so and has not, now and then or for whole incarnations.
    Lying,
    /// It keeps what it has synced, and loses bits of it at rest.
    Rotting,
}

impl Medium {
    /// Whether whatever was synced without an error is there for good.
    fn keeps(self) -> bool {
        matches!(self, Self::Honest | Self::Failing)
    }
}

/// What came of a crash run.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Verdict {
    /// Everything that was acknowledged was there.
    Kept,
    /// Something was lost, and it shows: in a sentence, how.
    Noticed(String),
    /// The store broke its promise: in a sentence, how.
    Broken(String),
}

/// A crash run and what came of it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CrashOutcome {
    /// What it was drawn from.
    pub seed: u64,
    /// What came of it.
    pub verdict: Verdict,
    /// Incarnations of the process.
    pub lives: u32,
    /// Power cuts.
    pub cuts: u32,
    /// Incarnations that ended in the midst of a write or a sync.
    pub torn: u32,
    /// Commits that were acknowledged.
    pub commits: u64,
    /// Events in them.
    pub events: u64,
    /// Commits cut off in the middle that were there afterwards.
    pub doubtful_kept: u32,
    /// Commits cut off in the middle that were not.
    pub doubtful_gone: u32,
    /// Backups that were made, and restored.
    pub backups: u32,
    /// Commits that others made in the midst of one.
    pub beside_backups: u32,
    /// Runs that began with a file of a former schema: 1, or 0.
    pub migrations: u32,
    /// Syncs that failed or lied, and bits that rotted.
    pub harm: u64,
    /// A hash of everything that the run did and saw: equal for equal seeds.
    pub fingerprint: u64,
}

/// Carries a crash run out.
pub fn crash_run(seed: u64, medium: Medium) -> CrashOutcome {
    run_with(seed, medium, Omissions::default())
}

/// Carries a crash run out with something left out of the store's syncs, for the harness's own test.
fn run_with(seed: u64, medium: Medium, omissions: Omissions) -> CrashOutcome {
    let mut run = Run::new(seed, medium, omissions);
    let verdict = match run.go() {
        Ok(()) => Verdict::Kept,
        // What a lie takes away cannot be given back; it is the promise that is seen broken, and that is told.
        Err(Difference::Wrong(how)) if medium == Medium::Lying => Verdict::Noticed(how),
        Err(Difference::Wrong(how)) => Verdict::Broken(how),
        Err(Difference::Shorter(how)) if medium.keeps() => Verdict::Broken(how),
        Err(Difference::Refused(error)) if medium.keeps() => {
            Verdict::Broken(format!("on a disk that keeps what it says the store says: {error}"))
        }
        Err(Difference::Shorter(how)) => Verdict::Noticed(how),
        Err(Difference::Refused(error)) => Verdict::Noticed(error.to_string()),
    };
    run.outcome.note(&format!("{verdict:?}"));
    CrashOutcome { verdict, ..run.outcome }
}

impl CrashOutcome {
    fn of(seed: u64) -> Self {
        Self {
            seed,
            verdict: Verdict::Kept,
            lives: 0,
            cuts: 0,
            torn: 0,
            commits: 0,
            events: 0,
            doubtful_kept: 0,
            doubtful_gone: 0,
            backups: 0,
            beside_backups: 0,
            migrations: 0,
            harm: 0,
            fingerprint: seed,
        }
    }

    fn note<T: std::hash::Hash + ?Sized>(&mut self, what: &T) {
        self.fingerprint = digest_of(self.fingerprint, what);
    }
}

/// The lane whose failures count the commits, so that the store tells how many are in it.
fn marker(commits: u32) -> LaneRecord {
    let (service, key) = (ServiceName::of("marker"), Key::of("commits"));
    LaneRecord { service, key, next_version: Version(1), failures: commits, parked: None }
}

/// How many commits a recovered store holds, by its marker.
fn commits_in(recovered: &Recovered) -> u32 {
    let marker = marker(0);
    let is_marker = |lane: &&LaneRecord| lane.service == marker.service && lane.key == marker.key;
    recovered.lanes.iter().find(is_marker).map_or(0, |lane| lane.failures)
}

/// How an incarnation ends.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
enum Ending {
    Power,
    Kill,
    Close,
}

/// Where an incarnation ends by itself, if it comes that far.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Death {
    /// While it opens and recovers.
    Beginning,
    /// In its so-manieth commit.
    Commit(u64),
    /// Between two calls.
    Quiet,
}

struct Run {
    disk: Disk,
    draw: Stream,
    medium: Medium,
    options: Options,
    expected: ExpectedStore,
    /// How many commits there were. The marker says the same.
    commits: u32,
    doubtful: Option<Commit>,
    term: Term,
    /// Events are numbered over all commits, those that failed too: an id is never used twice.
    next_id: u64,
    /// Backups and former schemas have streams of their own, so that they move no other draw.
    aside: Stream,
    /// A backup that lies beside the store, or may.
    backup: Option<backup::BackupAttempt>,
    outcome: CrashOutcome,
}

impl Run {
    fn new(seed: u64, medium: Medium, omissions: Omissions) -> Self {
        let chance = Chance::new(seed, None);
        let mut draw = Stream::new(seed, "crash run");
        // Most begin with tables: making them takes as long as all the rest.
        let disk = if draw.chance(125) { Disk::new(&chance, omissions) } else { Disk::with_store(&chance, omissions) };
        let options = Options {
            checkpoint_pages: *draw.pick(&[8, 24, 64, 4_096]),
            // Rot must be seen at the next opening; an honest disk must hold without looking.
            check_kib_max: if medium == Medium::Rotting { Options::default().check_kib_max } else { 0 },
            // A cache of a few pages makes a commit write before it commits.
            writer_cache_kib: *draw.pick(&[65_536, 65_536, 65_536, 32]),
            // So little that it is mistaken now and then.
            ids_kib: 1,
            ..Options::default()
        };
        let outcome = CrashOutcome::of(seed);
        let mut run = Self {
            disk,
            draw,
            medium,
            options,
            expected: ExpectedStore::default(),
            commits: 0,
            doubtful: None,
            term: Term(0),
            next_id: 1,
            aside: Stream::new(seed, "backups and former schemas"),
            backup: None,
            outcome,
        };
        run.begin_with_older_file(&chance, omissions);
        run
    }

    fn go(&mut self) -> Result<(), Difference> {
        while self.outcome.cuts < CUTS {
            let ending = match self.draw.below(10) {
                0..=6 => Ending::Power,
                7..=8 => Ending::Kill,
                _ => Ending::Close,
            };
            self.run_incarnation(ending)?;
        }
        self.trouble(Trouble::default());
        self.outcome.lives += 1;
        let mut store = self.open()?;
        self.recover(&mut store)?;
        self.expected.check_all(&mut store)?;
        store.check()?;
        self.refuse_a_newer_file(store)?;
        self.disk.kill();
        Ok(())
    }

    fn trouble(&mut self, trouble: Trouble) {
        let met = self.disk.take_counts();
        self.outcome.harm += met.lies + met.failed_syncs;
        self.disk.set_faults(trouble, u64::from(self.outcome.lives) * 1_000_000);
        self.disk.begin(u64::from(self.outcome.lives) << 32 | u64::from(self.commits));
    }

    /// What is wrong with the disk for a whole incarnation.
    fn standing(&mut self) -> Trouble {
        let syncs_lie_permille = match self.medium {
            Medium::Lying => *self.draw.pick(&[0, 100, 500, 1_000, 1_000]),
            Medium::Honest | Medium::Failing | Medium::Rotting => 0,
        };
        let syncs_fail_permille = match self.medium {
            Medium::Failing => *self.draw.pick(&[0, 50, 200, 500]),
            Medium::Honest | Medium::Lying | Medium::Rotting => 0,
        };
        Trouble { syncs_fail_permille, syncs_lie_permille, ..Trouble::default() }
    }

    /// The lasting faults of the disk, and a crash in the midst of a write or a sync.
    fn deadly(&mut self, standing: &Trouble, writes: u64, syncs: u64) -> Trouble {
        let mut trouble = standing.clone();
        if self.draw.chance(700) {
            trouble.dies_at_write = Some(self.draw.between(1, writes));
        } else {
            trouble.dies_at_sync = Some(self.draw.between(1, syncs));
        }
        trouble
    }

    fn run_incarnation(&mut self, ending: Ending) -> Result<(), Difference> {
        self.outcome.lives += 1;
        let commits = self.draw.between(1, 6);
        let death = match self.draw.below(8) {
            0 => Death::Beginning,
            1 => Death::Quiet,
            _ => Death::Commit(self.draw.between(1, commits)),
        };
        let standing = self.standing();
        let mut trouble = if death == Death::Beginning { self.deadly(&standing, 40, 6) } else { standing.clone() };
        self.cut_migration_short(&mut trouble);
        self.trouble(trouble);
        let begun = self.open().and_then(|mut store| Ok((self.recover(&mut store)?, store)));
        let store = match begun {
            // It died on the way, and nothing that it said counts.
            _ if self.disk.is_frozen() => None,
            Ok((recovered, mut store)) => {
                self.work(&mut store, recovered.term, commits, death, &standing)?;
                Some(store)
            }
            // A process that cannot recover ends, and its successor tries.
            Err(Difference::Refused(StoreError::Io(_))) if self.medium == Medium::Failing => None,
            Err(difference) => return Err(difference),
        };
        self.end(store, ending);
        self.look_at_backup()
    }

    fn open(&mut self) -> Result<SqliteStore, Difference> {
        Ok(self.disk.open(&self.options)?)
    }

    fn recover(&mut self, store: &mut SqliteStore) -> Result<Recovered, Difference> {
        let recovered = store.recover()?;
        self.outcome.note(&recovered);
        if self.disk.is_frozen() {
            return Ok(recovered);
        }
        if recovered.term <= self.term {
            let term = recovered.term;
            // A lost term was handed out before: whoever bears it is not fenced.
            return Err(Difference::Shorter(format!("term {term} is handed out after term {}", self.term)));
        }
        let former = std::mem::replace(&mut self.term, recovered.term);
        if let Some(commit) = self.doubtful.take() {
            if commits_in(&recovered) > self.commits {
                self.outcome.doubtful_kept += 1;
                self.acknowledge(&commit);
            } else {
                self.outcome.doubtful_gone += 1;
            }
        }
        let commits = commits_in(&recovered);
        if commits < self.commits {
            let how = format!("{commits} commits are there, {} were acknowledged", self.commits);
            return Err(Difference::Shorter(how));
        }
        self.expected.check_recovered(&recovered)?;
        if former > Term(0) && self.draw.chance(200) {
            self.check_fenced(store, former)?;
        }
        Ok(recovered)
    }

    fn check_fenced(&mut self, store: &mut SqliteStore, former: Term) -> Result<(), Difference> {
        let commit = Commit { term: former, ..self.commit(Term(0)) };
        match store.commit(&commit) {
            Err(StoreError::Fenced { .. }) => Ok(()),
            other => Err(Difference::Wrong(format!("a commit of the former term {former} got {other:?}"))),
        }
    }

    fn work(
        &mut self,
        store: &mut SqliteStore,
        mut term: Term,
        commits: u64,
        death: Death,
        standing: &Trouble,
    ) -> Result<(), Difference> {
        for number in 1..=commits {
            if death == Death::Commit(number) {
                let trouble = self.deadly(standing, 60, 4);
                self.trouble(trouble);
            }
            let commit = self.commit(term);
            let made = store.commit(&commit);
            self.outcome.note(&made.is_ok());
            match made {
                Ok(()) => self.acknowledge(&commit),
                Err(_) if self.disk.is_frozen() => {
                    self.doubtful = Some(commit);
                    return Ok(());
                }
                Err(StoreError::Io(_)) if self.medium == Medium::Failing => {
                    self.doubtful = Some(commit);
                    match self.recover_in_place(store)? {
                        Some(next) => term = next,
                        None => return Ok(()),
                    }
                }
                Err(error) => return Err(error.into()),
            }
            if self.disk.is_frozen() {
                // It died in the checkpoint that followed.
                return Ok(());
            }
            self.back_up(store, term)?;
            if self.disk.is_frozen() {
                return Ok(());
            }
            if self.draw.chance(150) {
                let after = self.expected.events.len().saturating_sub(6);
                self.expected.check_look_ups(store, after)?;
            }
        }
        if self.draw.chance(100) {
            let mut reader = store.reader()?;
            if reader.current_term()? != term {
                return Err(Difference::Wrong("a reader sees another term than the writer".to_owned()));
            }
        }
        Ok(())
    }

    /// A commit has failed: the process recovers from its store, or dies before it has.
    fn recover_in_place(&mut self, store: &mut SqliteStore) -> Result<Option<Term>, Difference> {
        while self.draw.chance(700) {
            match self.recover(store) {
                _ if self.disk.is_frozen() => break,
                Ok(recovered) => return Ok(Some(recovered.term)),
                Err(Difference::Refused(StoreError::Io(_))) => {}
                Err(difference) => return Err(difference),
            }
        }
        Ok(None)
    }

    fn acknowledge(&mut self, commit: &Commit) {
        self.expected.apply(commit);
        self.commits += 1;
        self.outcome.commits += 1;
        self.outcome.events += commit.events.len() as u64;
    }

    /// Ends the incarnation. Whatever SQLite still does when it is closed must find a dead disk, unless it is closed in peace.
    fn end(&mut self, store: Option<SqliteStore>, ending: Ending) {
        let torn = self.disk.is_frozen();
        self.outcome.torn += u32::from(torn);
        match ending {
            Ending::Close if !torn => {
                self.disk.disarm();
                drop(store);
                self.disk.kill();
            }
            Ending::Power => {
                self.outcome.cuts += 1;
                let entries_lost_permille = *self.draw.pick(&[500, 1_000]);
                self.disk.cut(Cut { entries_lost_permille, ..Cut::default() });
                drop(store);
            }
            Ending::Close | Ending::Kill => {
                self.disk.kill();
                drop(store);
            }
        }
        self.outcome.note(&(ending, torn));
        if self.medium == Medium::Rotting && self.draw.chance(600) {
            for bit in 0..self.draw.between(1, 3) {
                let rotten = self.disk.rot(u64::from(self.outcome.lives) << 8 | bit);
                self.outcome.harm += u64::from(rotten.is_some());
            }
        }
    }

    /// Draws a commit on top of what is expected.
    fn commit(&mut self, term: Term) -> Commit {
        let (bank, marker) = (ServiceName::of("bank"), marker(self.commits + 1));
        let mut commit = Commit {
            sequence: u64::from(self.commits) + 1,
            term,
            lanes: vec![LaneChange::Put(marker)],
            ..Commit::default()
        };
        let mut heads = self.expected.heads.clone();
        for n in 1..=self.draw.below(5) {
            let event = self.event(Position(self.expected.end().0 + n), &mut heads);
            commit.events.push(Arc::new(event));
        }
        if !self.expected.services.contains_key(&bank) {
            let types = vec![Taken { event_type: EventType::of("Credited"), since: Position::ZERO }];
            commit.services.push(ServiceRecord { name: bank.clone(), types, frontier: Position::ZERO });
        } else if self.draw.chance(300) {
            commit.frontiers.push((bank.clone(), self.expected.end()));
        }
        self.add_completions(&mut commit, &bank);
        if self.draw.chance(150) {
            let key = Key::of(format!("acc-{}", self.draw.below(6)));
            commit.lanes.push(if self.expected.lanes.contains_key(&(bank.clone(), key.clone())) {
                LaneChange::Remove { service: bank, key }
            } else {
                let parked = self.draw.chance(500).then(|| "it failed too often".to_owned());
                LaneChange::Put(LaneRecord { service: bank, key, next_version: Version(1), failures: 3, parked })
            });
        }
        commit
    }

    fn event(&mut self, position: Position, heads: &mut std::collections::BTreeMap<Key, Version>) -> Event {
        let key = Key::of(format!("acc-{}", self.draw.below(6)));
        let version = heads.entry(key.clone()).or_default();
        *version = version.next();
        let id = self.next_id;
        self.next_id += 1;
        // Some events do not fit on a page.
        let size = if self.draw.chance(60) { self.draw.between(2_000, 9_000) } else { self.draw.between(10, 200) };
        Event {
            position,
            id: EventId::of(format!("event-{id}")),
            event_type: EventType::of(*self.draw.pick(&["Credited", "Debited"])),
            key,
            version: *version,
            // Some begin one that bears their id, some join such a one, or one that never came to be.
            correlation: CorrelationId::of(match id % 4 {
                0 => format!("event-{id}"),
                1 => format!("event-{}", id - 1),
                _ => format!("c-{}", id / 3),
            }),
            causation: None,
            time: WallTime(1_767_225_600_000_000 + id),
            source: Source::of("crash"),
            data: Data::of("x".repeat(size as usize).as_str()),
            attributes: dacapo_core::Attributes::default(),
        }
    }

    fn add_completions(&mut self, commit: &mut Commit, service: &ServiceName) {
        for _ in 0..self.draw.below(3) {
            let Some(last) = self.expected.end().0.checked_sub(1) else { return };
            let event = Arc::clone(&self.expected.events[self.draw.between(0, last) as usize]);
            let ended = (service.clone(), event.position);
            let gathered = commit.completions.iter().any(|other| other.position == event.position);
            if gathered || self.expected.completions.contains_key(&ended) {
                continue;
            }
            commit.completions.push(Completion {
                service: service.clone(),
                position: event.position,
                key: event.key.clone(),
                version: event.version,
                ended: Ended::Completed,
                instance: Some(InstanceName::of("bank-0")),
                epoch: 1,
                attempt: 1,
                time: event.time,
                produced: commit.events.iter().take(1).map(|event| event.position).collect(),
            });
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn verdicts(medium: Medium, omissions: Omissions, runs: u64) -> Vec<Verdict> {
        (1..=runs).map(|seed| run_with(seed, medium, omissions).verdict).collect()
    }

    #[test]
    fn an_honest_disk_loses_nothing_whatever_is_torn() {
        let mut doubtful = (0, 0);
        let (mut backups, mut beside, mut migrations) = (0, 0, 0);
        for seed in 1..=300 {
            let outcome = crash_run(seed, Medium::Honest);
            assert_eq!(outcome.verdict, Verdict::Kept, "seed {seed}");
            assert_eq!(outcome.cuts, CUTS);
            backups += outcome.backups;
            beside += outcome.beside_backups;
            migrations += outcome.migrations;
            doubtful.0 += outcome.doubtful_kept;
            doubtful.1 += outcome.doubtful_gone;
        }
        assert!(doubtful.0 > 0 && doubtful.1 > 0, "commits were cut off in the middle: {doubtful:?}");
        assert!(backups > 50 && beside > 50 && migrations > 20, "{backups} {beside} {migrations}");
    }

    #[test]
    fn syncs_that_fail_take_nothing_that_was_acknowledged() {
        let mut harm = 0;
        for seed in 1..=300 {
            let outcome = crash_run(seed, Medium::Failing);
            assert_eq!(outcome.verdict, Verdict::Kept, "seed {seed}");
            harm += outcome.harm;
        }
        assert!(harm > 300, "{harm} syncs failed");
    }

    #[test]
    fn a_lie_that_loses_something_is_noticed() {
        let verdicts = verdicts(Medium::Lying, Omissions::default(), 300);
        let noticed = verdicts.iter().filter(|verdict| matches!(verdict, Verdict::Noticed(_))).count();
        let kept = verdicts.iter().filter(|verdict| **verdict == Verdict::Kept).count();
        assert!(noticed > 100 && kept > 10, "{noticed} noticed, {kept} lost nothing");
        assert_eq!(noticed + kept, verdicts.len());
    }

    #[test]
    fn rot_is_refused_and_never_served() {
        let verdicts = verdicts(Medium::Rotting, Omissions::default(), 300);
        let noticed = verdicts.iter().filter(|verdict| matches!(verdict, Verdict::Noticed(_))).count();
        assert!(noticed > 50, "{noticed}");
        let broken = verdicts.iter().find(|verdict| matches!(verdict, Verdict::Broken(_)));
        assert_eq!(broken, None);
    }

    #[test]
    fn a_store_that_does_not_sync_is_found_out() {
        for omissions in [
            Omissions { log_syncs: true, directory_syncs: false },
            Omissions { log_syncs: false, directory_syncs: true },
        ] {
            let verdicts = verdicts(Medium::Honest, omissions, 100);
            assert!(verdicts.iter().any(|verdict| matches!(verdict, Verdict::Broken(_))), "{omissions:?}");
        }
    }

    #[test]
    fn a_seed_gives_the_same_run_again_also_beside_others() {
        let alone: Vec<CrashOutcome> = (1..=20).map(|seed| crash_run(seed, Medium::Honest)).collect();
        let beside = || (1..=20).map(|seed| crash_run(seed, Medium::Honest)).collect::<Vec<_>>();
        let (one, other) = std::thread::scope(|scope| {
            let (one, other) = (scope.spawn(beside), scope.spawn(beside));
            (one.join().expect("no panic"), other.join().expect("no panic"))
        });
        assert_eq!(alone, one);
        assert_eq!(alone, other);
    }
}
