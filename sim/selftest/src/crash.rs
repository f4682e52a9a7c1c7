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

use dacapo_disk::Cut;
use dacapo_engines::disk::{
    Disk, DiskCondition, Omissions,
    expected::{Difference, ExpectedStore},
};
use dacapo_harness::{basics::draw::Stream, runs::engine::chance::Chance};

/// The number of power cuts in a run.
const CUTS: u32 = 4;

/// What kind of disk a store is on.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Medium {
    /// Whatever it reports as synced survives a power cut.
    #[default]
    Honest,
    /// It keeps what it has synced, but some syncs fail. The fate of that data is then unknown, also to the operating system.
    Failing,
    /// It reports syncs that it has not done, now and then or for whole incarnations.
    Lying,
    /// It keeps what it has synced, but stored bits flip.
    Rotting,
}

impl Medium {
    /// Whether whatever was synced without an error is durable.
    fn is_durable(self) -> bool {
        matches!(self, Self::Honest | Self::Failing)
    }
}

/// The result of a crash run.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Verdict {
    /// Everything that was acknowledged was there.
    Kept,
    /// Something was lost, and that was detected. The sentence says how.
    Noticed(String),
    /// The store broke its promise. The sentence says how.
    Broken(String),
}

/// A crash run's verdict and statistics.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CrashOutcome {
    /// The run's seed.
    pub seed: u64,
    /// The run's verdict.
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
    /// Commits that were interrupted, and were in the store afterwards.
    pub doubtful_kept: u32,
    /// Commits that were interrupted, and were not in the store afterwards.
    pub doubtful_gone: u32,
    /// Backups that were made, and restored.
    pub backups: u32,
    /// Commits that were made during a backup.
    pub beside_backups: u32,
    /// 1 if the run began with a file of an older schema, and otherwise 0.
    pub migrations: u32,
    /// Syncs that failed or lied, and bits that rotted.
    pub harm: u64,
    /// A hash of everything that the run did and saw: equal for equal seeds.
    pub fingerprint: u64,
}

/// Executes a crash run.
pub fn crash_run(seed: u64, medium: Medium) -> CrashOutcome {
    run_with(seed, medium, Omissions::default())
}

/// Executes a crash run in which some of the store's syncs are left out, to test that the harness notices.
fn run_with(seed: u64, medium: Medium, omissions: Omissions) -> CrashOutcome {
    let mut run = Run::new(seed, medium, omissions);
    let verdict = match run.run() {
        Ok(()) => Verdict::Kept,
        // What a lying disk has lost cannot be restored. So a wrong answer counts as a detected loss, not as a bug of the store.
        Err(Difference::Wrong(how)) if medium == Medium::Lying => Verdict::Noticed(how),
        Err(Difference::Wrong(how)) => Verdict::Broken(how),
        Err(Difference::Shorter(how)) if medium.is_durable() => Verdict::Broken(how),
        Err(Difference::Refused(error)) if medium.is_durable() => {
            Verdict::Broken(format!("on a disk that keeps what it says the store says: {error}"))
        }
        Err(Difference::Shorter(how)) => Verdict::Noticed(how),
        Err(Difference::Refused(error)) => Verdict::Noticed(error.to_string()),
    };
    run.outcome.add_to_fingerprint(&format!("{verdict:?}"));
    CrashOutcome { verdict, ..run.outcome }
}

impl CrashOutcome {
    fn new(seed: u64) -> Self {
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

    fn add_to_fingerprint<T: std::hash::Hash + ?Sized>(&mut self, what: &T) {
        self.fingerprint = digest_of(self.fingerprint, what);
    }
}

/// A lane record whose `failures` counts the commits, so that the store itself shows how many it holds.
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

/// Where the process dies in the middle of its work, if it gets that far.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Death {
    /// While it opens and recovers.
    Beginning,
    /// In the commit with this number, from 1.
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
    /// How many commits the store must hold. The marker has the same number.
    commits: u32,
    /// A commit that was interrupted or has failed, so that it may or may not be in the store.
    doubtful: Option<Commit>,
    term: Term,
    /// Events are numbered over all commits, those that failed too: an id is never used twice.
    next_id: u64,
    /// Backups and older schemas use this separate random stream, so that they do not shift any other draw.
    side_draw: Stream,
    /// A backup that is beside the store, or may be.
    backup: Option<backup::BackupAttempt>,
    outcome: CrashOutcome,
}

impl Run {
    fn new(seed: u64, medium: Medium, omissions: Omissions) -> Self {
        let chance = Chance::new(seed, None);
        let mut draw = Stream::new(seed, "crash run");
        // Most runs begin with the tables in place, since creating them takes as long as all the rest. Chances are in permille.
        let disk = if draw.chance(125) { Disk::new(&chance, omissions) } else { Disk::with_store(&chance, omissions) };
        let options = Options {
            checkpoint_pages: *draw.pick(&[8, 24, 64, 4_096]),
            // Rot must be detected at the next opening. On other disks, the store must be correct without that check.
            check_kib_max: if medium == Medium::Rotting { Options::default().check_kib_max } else { 0 },
            // A cache of a few pages makes a commit write before it commits.
            writer_cache_kib: *draw.pick(&[65_536, 65_536, 65_536, 32]),
            // The filter of ids is so small that it gives false positives now and then.
            ids_kib: 1,
            ..Options::default()
        };
        let outcome = CrashOutcome::new(seed);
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
            side_draw: Stream::new(seed, "backups and former schemas"),
            backup: None,
            outcome,
        };
        run.begin_with_older_file(&chance, omissions);
        run
    }

    fn run(&mut self) -> Result<(), Difference> {
        while self.outcome.cuts < CUTS {
            let ending = match self.draw.below(10) {
                0..=6 => Ending::Power,
                7..=8 => Ending::Kill,
                _ => Ending::Close,
            };
            self.run_incarnation(ending)?;
        }
        self.set_faults(DiskCondition::default());
        self.outcome.lives += 1;
        let mut store = self.open()?;
        self.recover(&mut store)?;
        self.expected.check_all(&mut store)?;
        store.check()?;
        self.check_newer_file_is_refused(store)?;
        self.disk.kill();
        Ok(())
    }

    fn set_faults(&mut self, trouble: DiskCondition) {
        let counts = self.disk.take_counts();
        self.outcome.harm += counts.lies + counts.failed_syncs;
        // Each incarnation is one second later, and each of its commits has random draws of its own.
        let incarnation = u64::from(self.outcome.lives);
        self.disk.set_faults(trouble, incarnation * 1_000_000);
        self.disk.set_context(incarnation << 32 | u64::from(self.commits));
    }

    /// Draws the disk's faults that last for a whole incarnation.
    fn draw_lasting_faults(&mut self) -> DiskCondition {
        let syncs_lie_permille = match self.medium {
            Medium::Lying => *self.draw.pick(&[0, 100, 500, 1_000, 1_000]),
            Medium::Honest | Medium::Failing | Medium::Rotting => 0,
        };
        let syncs_fail_permille = match self.medium {
            Medium::Failing => *self.draw.pick(&[0, 50, 200, 500]),
            Medium::Honest | Medium::Lying | Medium::Rotting => 0,
        };
        DiskCondition { syncs_fail_permille, syncs_lie_permille, ..DiskCondition::default() }
    }

    /// Adds to the lasting faults a crash in the middle of one of the next `writes` writes, or of the next `syncs` syncs.
    fn with_crash(&mut self, lasting: &DiskCondition, writes: u64, syncs: u64) -> DiskCondition {
        let mut trouble = lasting.clone();
        if self.draw.chance(700) {
            trouble.dies_at_write = Some(self.draw.between(1, writes));
        } else {
            trouble.dies_at_sync = Some(self.draw.between(1, syncs));
        }
        trouble
    }

    /// Runs one process: it opens the store, recovers and commits, until it dies or ends. A *frozen* disk means that it has died.
    fn run_incarnation(&mut self, ending: Ending) -> Result<(), Difference> {
        self.outcome.lives += 1;
        let commits = self.draw.between(1, 6);
        let death = match self.draw.below(8) {
            0 => Death::Beginning,
            1 => Death::Quiet,
            _ => Death::Commit(self.draw.between(1, commits)),
        };
        let lasting = self.draw_lasting_faults();
        let mut trouble = if death == Death::Beginning { self.with_crash(&lasting, 40, 6) } else { lasting.clone() };
        self.cut_migration_short(&mut trouble);
        self.set_faults(trouble);
        let started = self.open().and_then(|mut store| Ok((self.recover(&mut store)?, store)));
        let store = match started {
            // The process died while it started, so its result does not count.
            _ if self.disk.is_frozen() => None,
            Ok((recovered, mut store)) => {
                self.run_commits(&mut store, recovered.term, commits, death, &lasting)?;
                Some(store)
            }
            // A process that cannot recover ends, and its successor tries.
            Err(Difference::Refused(StoreError::Io(_))) if self.medium == Medium::Failing => None,
            Err(difference) => return Err(difference),
        };
        self.end_incarnation(store, ending);
        self.check_backup()
    }

    fn open(&mut self) -> Result<SqliteStore, Difference> {
        Ok(self.disk.open(&self.options)?)
    }

    fn recover(&mut self, store: &mut SqliteStore) -> Result<Recovered, Difference> {
        let recovered = store.recover()?;
        self.outcome.add_to_fingerprint(&recovered);
        if self.disk.is_frozen() {
            return Ok(recovered);
        }
        if recovered.term <= self.term {
            let term = recovered.term;
            // The store has lost a term, and hands it out again. So the earlier holder of that term is not fenced.
            return Err(Difference::Shorter(format!("term {term} is handed out after term {}", self.term)));
        }
        let previous_term = std::mem::replace(&mut self.term, recovered.term);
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
        if previous_term > Term(0) && self.draw.chance(200) {
            self.check_fenced(store, previous_term)?;
        }
        Ok(recovered)
    }

    fn check_fenced(&mut self, store: &mut SqliteStore, old_term: Term) -> Result<(), Difference> {
        let commit = Commit { term: old_term, ..self.draw_commit(Term(0)) };
        match store.commit(&commit) {
            Err(StoreError::Fenced { .. }) => Ok(()),
            other => Err(Difference::Wrong(format!("a commit of the former term {old_term} got {other:?}"))),
        }
    }

    fn run_commits(
        &mut self,
        store: &mut SqliteStore,
        mut term: Term,
        commits: u64,
        death: Death,
        lasting: &DiskCondition,
    ) -> Result<(), Difference> {
        for number in 1..=commits {
            if death == Death::Commit(number) {
                let trouble = self.with_crash(lasting, 60, 4);
                self.set_faults(trouble);
            }
            let commit = self.draw_commit(term);
            let result = store.commit(&commit);
            self.outcome.add_to_fingerprint(&result.is_ok());
            match result {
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

    /// After a failed commit, recovers without a restart and returns the new term. `None` if the process dies first.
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

    /// Ends the incarnation. Unless the store is closed cleanly, whatever SQLite still does when dropped must find a dead disk.
    fn end_incarnation(&mut self, store: Option<SqliteStore>, ending: Ending) {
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
        self.outcome.add_to_fingerprint(&(ending, torn));
        if self.medium == Medium::Rotting && self.draw.chance(600) {
            for bit in 0..self.draw.between(1, 3) {
                // The argument only seeds the draw. It differs for each incarnation and each bit.
                let rotten = self.disk.rot(u64::from(self.outcome.lives) << 8 | bit);
                self.outcome.harm += u64::from(rotten.is_some());
            }
        }
    }

    /// Draws a commit on top of what is expected.
    fn draw_commit(&mut self, term: Term) -> Commit {
        let (bank, marker) = (ServiceName::of("bank"), marker(self.commits + 1));
        let mut commit = Commit {
            sequence: u64::from(self.commits) + 1,
            term,
            lanes: vec![LaneChange::Put(marker)],
            ..Commit::default()
        };
        let mut heads = self.expected.heads.clone();
        for n in 1..=self.draw.below(5) {
            let event = self.draw_event(Position(self.expected.end().0 + n), &mut heads);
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

    fn draw_event(&mut self, position: Position, heads: &mut std::collections::BTreeMap<Key, Version>) -> Event {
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
            // Some events start a correlation with their own id, some join such a one, and others join one whose start is missing.
            correlation: CorrelationId::of(match id % 4 {
                0 => format!("event-{id}"),
                1 => format!("event-{}", id - 1),
                _ => format!("c-{}", id / 3),
            }),
            causation: None,
            // Microseconds from the beginning of 2026.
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
            let id = (service.clone(), event.position);
            let is_in_commit = commit.completions.iter().any(|other| other.position == event.position);
            if is_in_commit || self.expected.completions.contains_key(&id) {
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
