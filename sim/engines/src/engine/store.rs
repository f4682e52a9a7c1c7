//! The store of a run. It outlives the bus, as a disk does.
//!
//! A call takes effect at once; the engine delays its answer. If the bus crashes in between, the answer is lost, but
//! not the effect. Around each call, an engine sets the faults of the disk ([`RunStore::prepare`]) and collects what
//! happened during the call ([`RunStore::take_activity`]).
//!
//! The outcome of a failed commit is unknown until the next recovery. If the commit is in the log, [`StoreActivity::proved`]
//! reports it before the bus starts.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use dacapo_backends::{MemoryStore, SqliteStore, recording, sqlite::Options};
use dacapo_core::{
    Term,
    digest::digest_of,
    planted::{Bug, Planted},
    store::{BackedUp, Commit, Reader, Recovered, Store, StoreError},
    trace::What,
};
use dacapo_disk::Cut;
use dacapo_harness::{
    plans::{
        fault::Harm,
        plan::{BringsBack, Expects, Plan, StoreKind},
    },
    runs::engine::{chance::Chance, disk_faults::DiskFaults},
};
use dacapo_properties::Scenario;

use crate::{
    disk::{
        BACKUP, Disk, DiskCondition, Omissions, UNFINISHED,
        expected::{Difference, ExpectedStore},
        follower::FollowerHost,
        older, restored,
    },
    engine::lost,
};

/// How an incarnation of the bus ends, as its disk sees it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Ending {
    /// The process was killed. What it had written stays with the operating system.
    Process,
    /// The machine lost its power: what was not synced may be gone.
    Power,
    /// The process ended as it should, and closed its files.
    Orderly,
}

/// The result of a commit.
#[derive(Debug)]
pub(crate) struct CommitOutcome {
    /// Whether the commit is in the store, whatever the bus is told.
    pub(crate) durable: bool,
    /// What the bus is told.
    pub(crate) reported: Result<(), StoreError>,
}

/// What has happened on the disk during calls of the store.
#[derive(Debug, Default)]
pub(crate) struct StoreActivity {
    /// How often the bus's host has reached [`DISK_WRITE`](dacapo_harness::plans::fault::points::DISK_WRITE).
    pub(crate) writes: u64,
    /// How often it has reached [`DISK_SYNC`](dacapo_harness::plans::fault::points::DISK_SYNC).
    pub(crate) syncs: u64,
    /// How much longer the call took, in microseconds.
    pub(crate) extra_us: u64,
    /// Commits of unknown outcome that turned out to be in the log.
    pub(crate) proved: Vec<Arc<Commit>>,
    /// The trace record of a store that was read whole.
    pub(crate) stored: Option<What>,
    /// The trace record of a following backup.
    pub(crate) followed: Option<What>,
    /// Marks that were reached.
    pub(crate) marks: Vec<&'static str>,
    /// How often it has reached [`BACKUP_WRITE`](dacapo_harness::plans::fault::points::BACKUP_WRITE).
    pub(crate) backup_writes: u64,
    /// A violation that the store's files show.
    pub(crate) violation: Option<StoreViolation>,
}

/// A property of the store's files that is violated: its name, its description, and how it is violated.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct StoreViolation {
    pub(crate) property: &'static str,
    pub(crate) sentence: &'static str,
    pub(crate) message: String,
}

/// A violation in the files around a backup. The backup's content is judged by a property of the bus.
pub(crate) fn backup_violation(message: String) -> StoreViolation {
    let (property, sentence) = dacapo_harness::runs::judging::properties::BACKUPS_ARE_WHOLE;
    StoreViolation { property, sentence, message }
}

/// A violation in which the migration of an older store has changed its content.
fn migration_violation(message: String) -> StoreViolation {
    let (property, sentence) = dacapo_harness::runs::judging::properties::OLDER_STORES_ARE_KEPT;
    StoreViolation { property, sentence, message }
}

/// A backup of the store, which may be restored later.
pub(crate) struct StoreBackup {
    /// The backup's file, if the store is on a disk.
    pub(crate) copy: Option<Vec<u8>>,
    /// How many commits the backup holds, if the store is in memory.
    commits: usize,
    term: Term,
    expected: Option<ExpectedStore>,
    older: Option<ExpectedStore>,
}

/// The store of a run.
pub(crate) struct RunStore {
    kind: StoreKind,
    brings_back: Option<BringsBack>,
    /// The term of the last bus that has recovered.
    term: Term,
    /// A restore skips a term, as the real one does, if a record of untried calls may depend on that.
    terms_per_restore: u8,
    terms_to_skip: u8,
    /// All commits so far, if the plan restores a store in memory. That has no file to copy, so its commits are replayed.
    commit_log: Option<Vec<Commit>>,
    /// `None` until the first incarnation of the bus opens it, and between the incarnations of a bus on a disk. It is declared before
    /// the disk, so that it is dropped first.
    store: Option<Box<dyn Store>>,
    reader: Option<Box<dyn Reader>>,
    disk: Option<Disk>,
    options: Options,
    /// Whether queries use a connection of their own.
    has_own_reader: bool,
    /// The incarnation of the bus.
    incarnation: u64,
    /// Counts this incarnation's calls that have no identity of their own, so that each gets different random draws.
    calls: u64,
    cut: Cut,
    /// The disk's capacity under each fault that makes it full, by the fault's id.
    capacities: BTreeMap<u32, u64>,
    /// The ids of the faults whose bit rot has been applied.
    rotten: BTreeSet<u32>,
    /// A commit that has failed with an unknown outcome, until the next recovery shows whether it is in the log.
    doubtful: Option<Arc<Commit>>,
    proved: Vec<Arc<Commit>>,
    marks: Vec<&'static str>,
    stored: Option<What>,
    /// The term of the last record in `stored`.
    stored_term: Term,
    /// The disk's current faults. `backup_faults` apply in addition during a backup.
    trouble: DiskCondition,
    now_us: u64,
    backup_faults: Option<DiskCondition>,
    backup_dies_at: Option<u64>,
    backing_up: bool,
    violation: Option<StoreViolation>,
    /// The content of the older store and all commits since, until a bus has recovered it and it has been checked.
    older: Option<ExpectedStore>,
    /// All durable commits, until some are found to be lost. It is set only if the disk may lose something.
    expected: Option<ExpectedStore>,
    follower: Option<FollowerHost>,
    /// How often the follower crashes, in thousandths of its steps. `None` while it does not run.
    pub(crate) follower_crashes: Option<u32>,
    followed: Option<What>,
}

impl RunStore {
    /// Creates the store of a plan. Its random draws come from `chance`, which may branch off from the plan's seed.
    pub(crate) fn new(scenario: &dyn Scenario, plan: &Plan, chance: &Chance) -> Self {
        let planted = plan.bug.map_or(Planted::NONE, Planted::bug);
        let omissions =
            Omissions { log_syncs: planted.is(Bug::WalUnsynced), directory_syncs: planted.is(Bug::DirectoryUnsynced) };
        let disk = (plan.settings.store == StoreKind::Disk).then(|| {
            if let Some(schema) = plan.settings.older {
                Disk::with_older_store(chance, omissions, schema)
            } else if chance.happens("fresh disk", &0, 125) {
                Disk::new(chance, omissions)
            } else {
                Disk::with_store(chance, omissions)
            }
        });
        let older = older::content_of(plan).map(|content| {
            let mut expected = ExpectedStore::default();
            expected.apply(&content);
            expected
        });
        let initial = older.clone();
        let checkpoint_pages = [4_096, 256, 32, 8][chance.between("checkpoint pages", &0, (0, 3)) as usize];
        // `Detection` means that the disk may lose or damage data. An honest disk must be correct without the check at the
        // opening, and that check is slow.
        let check_kib_max = match plan.expects() {
            Expects::Detection => Options::default().check_kib_max,
            Expects::Survival => 0,
        };
        let has_follower = plan.faults.iter().any(|fault| matches!(fault.what, Harm::Follower { .. }));
        Self {
            kind: plan.settings.store,
            brings_back: plan.details.brings_back,
            term: Term::default(),
            terms_per_restore: u8::from(!scenario.calls().is_empty()),
            terms_to_skip: 0,
            commit_log: (disk.is_none() && plan.restores() > 0).then(Vec::new),
            store: None,
            reader: None,
            disk,
            // Rot in an index that is read again is not noticed before the file's next opening, so such plans have no second connection.
            has_own_reader: !plan.rots() && chance.happens("reads apart", &0, 250),
            // The filter of ids is so small that new ids are looked up now and then.
            options: Options { checkpoint_pages, check_kib_max, ids_kib: 1, ..Options::default() },
            incarnation: 1,
            calls: 0,
            cut: Cut::default(),
            capacities: BTreeMap::new(),
            rotten: BTreeSet::new(),
            doubtful: None,
            proved: Vec::new(),
            marks: Vec::new(),
            stored: None,
            stored_term: Term::default(),
            trouble: DiskCondition::default(),
            now_us: 0,
            backup_faults: None,
            backup_dies_at: None,
            backing_up: false,
            violation: None,
            older,
            expected: (plan.expects() == Expects::Detection).then(|| initial.unwrap_or_default()),
            follower: has_follower.then(|| FollowerHost::new(chance, planted)),
            follower_crashes: None,
            followed: None,
        }
    }

    /// Lets the store hold this commit, durably. Call it before the first bus starts.
    pub(crate) fn begin_with(&mut self, past: &Commit) {
        let result = match &self.disk {
            Some(disk) => disk.begin_with(past),
            None => {
                replay_commits(self.kind, std::slice::from_ref(past), past.term).map(|store| self.store = Some(store))
            }
        };
        result.unwrap_or_else(|error| panic!("the scenario's past is refused: {error}"));
        self.term = past.term;
        self.older = None;
        self.commit_log.iter_mut().for_each(|made| made.push(past.clone()));
        self.expected.iter_mut().for_each(|expected| expected.apply(past));
    }

    fn open(&mut self) -> Result<&mut dyn Store, StoreError> {
        let store = match self.store.take() {
            Some(store) => store,
            None => match (self.kind, &self.disk) {
                (StoreKind::Disk, Some(disk)) => Box::new(disk.open(&self.options)?) as Box<dyn Store>,
                (kind, _) => in_memory(kind)?,
            },
        };
        Ok(&mut **self.store.insert(store))
    }

    /// Sets the disk's faults from here on. Call it before each call of the store, and before the end of an incarnation.
    pub(crate) fn prepare(&mut self, faults: &DiskFaults, now_us: u64) {
        let Some(disk) = &self.disk else { return };
        self.cut = faults.cut;
        let mut room = None;
        if !faults.full.is_empty() {
            // When such a fault is first seen, it fixes the capacity at the present size plus `left`. The tightest fault counts.
            let size = disk.size();
            for (fault, left) in &faults.full {
                let capacity = *self.capacities.entry(*fault).or_insert(size + left);
                let left = capacity.saturating_sub(size);
                room = Some(room.map_or(left, |room: u64| room.min(left)));
            }
        }
        self.trouble = DiskCondition { room, ..faults.trouble.clone() };
        self.backup_faults.clone_from(&faults.backup);
        self.backup_dies_at = faults.backup_dies_at;
        self.now_us = now_us;
        disk.set_faults(self.trouble.clone(), now_us);
        for (fault, bits) in &faults.rotten {
            if self.rotten.insert(*fault) {
                for bit in 0..*bits {
                    disk.rot(digest_of(u64::from(*fault), &bit));
                }
            }
        }
    }

    /// Returns what has happened since the last time, and resets it.
    pub(crate) fn take_activity(&mut self) -> StoreActivity {
        let counts = self.disk.as_ref().map_or_default(Disk::take_counts);
        let marks = [
            (counts.lies, dacapo_harness::runs::marks::SYNC_LIED),
            (counts.failed_syncs, dacapo_harness::runs::marks::SYNC_FAILED),
            (counts.failed_reads, dacapo_harness::runs::marks::READ_FAILED),
            (counts.refused_writes, dacapo_harness::runs::marks::DISK_WAS_FULL),
        ];
        self.marks.extend(marks.into_iter().filter(|(count, _)| *count > 0).map(|(_, mark)| mark));
        StoreActivity {
            writes: counts.writes,
            syncs: counts.syncs,
            extra_us: counts.extra_us,
            proved: std::mem::take(&mut self.proved),
            stored: self.stored.take(),
            followed: self.followed.take(),
            marks: std::mem::take(&mut self.marks),
            backup_writes: if std::mem::take(&mut self.backing_up) { counts.writes } else { 0 },
            violation: self.violation.take(),
        }
    }

    /// Makes a backup beside the store, on a connection of its own and with the backup's own faults. Checks that it changes no
    /// file of the store, and leaves no unfinished file behind.
    pub(crate) fn back_up(&mut self) -> Result<BackedUp, StoreError> {
        self.calls += 1;
        self.set_context(digest_of(self.incarnation, &("back up", self.calls)));
        let Some(disk) = &self.disk else {
            return Err(StoreError::NotAStore("a store in memory has no backup".to_owned()));
        };
        let backup_faults = self.backup_faults.clone().unwrap_or_default();
        let dies_at = [self.trouble.dies_at_write, self.backup_dies_at].into_iter().flatten().min();
        disk.set_faults(
            DiskCondition {
                room: [self.trouble.room, backup_faults.room].into_iter().flatten().min(),
                syncs_fail_permille: self.trouble.syncs_fail_permille + backup_faults.syncs_fail_permille,
                reads_fail_permille: self.trouble.reads_fail_permille + backup_faults.reads_fail_permille,
                dies_at_write: dies_at,
                ..self.trouble.clone()
            },
            self.now_us,
        );
        self.backing_up = true;
        let before = disk.store_files();
        let reader = match &self.store {
            Some(store) => store.reader(),
            None => Err(StoreError::Io("no bus has opened the store".to_owned())),
        };
        // If the store cannot even be opened, no backup has begun, so the files of an earlier interrupted one may remain.
        let begun = reader.is_ok();
        let result = reader.and_then(|mut reader| reader.back_up(None, None));
        let problem = if disk.store_files() != before {
            Some("a backup changed the store that it was made of".to_owned())
        } else if disk.is_frozen() {
            self.marks.push(dacapo_harness::runs::marks::BACKUP_CUT);
            None
        } else {
            // A backup that has failed must not leave a file with the final name either.
            let forbidden = UNFINISHED.iter().chain(result.is_err().then_some(&BACKUP));
            let left = forbidden.filter(|_| begun).find(|name| disk.file(name).is_some());
            self.marks.push(if result.is_ok() {
                dacapo_harness::runs::marks::BACKUP_MADE
            } else {
                dacapo_harness::runs::marks::BACKUP_FAILED
            });
            left.map(|name| format!("a backup left {name} behind, and said: {result:?}"))
        };
        self.violation = self.violation.take().or(problem.map(backup_violation));
        result
    }

    /// Returns the bytes of the backup that was made, and deletes its file.
    pub(crate) fn take_backup(&mut self) -> Option<Vec<u8>> {
        let disk = self.disk.as_ref()?;
        let content = disk.file(BACKUP);
        disk.remove(BACKUP);
        content
    }

    /// Makes a backup that may be restored later.
    pub(crate) fn snapshot(&mut self) -> Result<StoreBackup, StoreError> {
        if self.doubtful.is_some() {
            return Err(StoreError::Io("nobody can say yet what became of the last commit".to_owned()));
        }
        let copy = if self.disk.is_some() {
            self.back_up()?;
            self.take_backup()
        } else {
            None
        };
        let commits = self.commit_log.as_ref().map_or(0, Vec::len);
        let (expected, older) = (self.expected.clone(), self.older.clone());
        Ok(StoreBackup { copy, commits, term: self.term, expected, older })
    }

    /// Restores a backup, as an operator does: no process has the store open, and none of its old files
    /// stays. Returns the commits that have brought back what was lost, if the plan asks for that.
    pub(crate) fn restore(&mut self, backup: StoreBackup) -> Result<Vec<Commit>, StoreViolation> {
        let StoreBackup { copy, commits, term, expected, older } = backup;
        self.reader = None;
        let former = self.store.take().zip(self.brings_back);
        if let (Some(disk), Some(copy)) = (&self.disk, copy) {
            disk.replace_store(copy);
        }
        if let Some(made) = &mut self.commit_log {
            made.truncate(commits);
            let again = replay_commits(self.kind, made, term);
            self.store = Some(again.unwrap_or_else(|error| panic!("what was committed once is refused: {error}")));
        }
        self.expected = expected;
        self.older = older;
        self.term = term;
        self.stored_term = Term::default();
        self.terms_to_skip = self.terms_per_restore;
        self.doubtful = None;
        self.proved.clear();
        let (Some((mut former, how)), Some(store)) = (former, &mut self.store) else { return Ok(Vec::new()) };
        let commits = lost::bring_back(&mut **store, &mut *former, how)?;
        self.term = store.current_term().expect("a store in memory can be read");
        self.commit_log.iter_mut().for_each(|made| made.extend_from_slice(&commits));
        Ok(commits)
    }

    /// Checks, after a power cut, that a file with the backup's name can be restored.
    fn check_backup(&mut self) {
        let Some(copy) = self.disk.as_ref().and_then(|disk| disk.file(BACKUP)) else { return };
        self.marks.push(dacapo_harness::runs::marks::BACKUP_SURVIVED);
        if let Err(error) = restored::restore(&copy) {
            self.violation = Some(backup_violation(format!("after a power cut {BACKUP} cannot be restored: {error}")));
        }
    }

    fn set_context(&mut self, context: u64) {
        if let Some(disk) = &self.disk {
            disk.set_context(context);
        }
    }

    /// Recovers the store when a bus starts, and finds out whether a commit of unknown outcome is in it.
    pub(crate) fn recover(&mut self) -> Result<Recovered, StoreError> {
        self.calls += 1;
        self.set_context(digest_of(self.incarnation, &("recover", self.calls)));
        let mut recovered = self.open().and_then(Store::recover);
        // Each further recovery raises the term by one.
        while recovered.is_ok() && self.terms_to_skip > 0 {
            self.terms_to_skip -= 1;
            recovered = self.open().and_then(Store::recover);
        }
        // A *frozen* disk means that the process has died within a call, here while it migrated an older store.
        if self.older.is_some() && self.disk.as_ref().is_some_and(Disk::is_frozen) {
            self.marks.push(dacapo_harness::runs::marks::MIGRATION_CUT);
        }
        let recovered = recovered.inspect_err(|error| self.mark_if_damaged(error))?;
        self.term = recovered.term;
        if let Some(commit) = self.doubtful.take() {
            let store = self.open()?;
            match is_in_store(&commit, &recovered, store) {
                Ok(true) => {
                    self.marks.push(dacapo_harness::runs::marks::DOUBT_PROVED);
                    if let Some(older) = &mut self.older {
                        older.apply(&commit);
                    }
                    self.proved.push(commit);
                }
                Ok(false) => self.marks.push(dacapo_harness::runs::marks::DOUBT_DISPROVED),
                Err(error) => {
                    self.doubtful = Some(commit);
                    return Err(error);
                }
            }
        }
        self.check_migration(&recovered);
        self.check_for_loss(&recovered);
        Ok(recovered)
    }

    /// Checks that the first bus which starts on a file of an older schema finds everything that was in it.
    fn check_migration(&mut self, recovered: &Recovered) {
        if self.disk.as_ref().is_some_and(Disk::is_frozen) {
            return;
        }
        let (Some(older), Some(store)) = (self.older.take(), &mut self.store) else { return };
        match older.check_recovered(recovered).and_then(|()| older.check_all(&mut **store)) {
            Ok(()) => self.marks.push(dacapo_harness::runs::marks::MIGRATED),
            // A disk that cannot be read now can be read later.
            Err(Difference::Refused(_)) => self.older = Some(older),
            Err(Difference::Shorter(how) | Difference::Wrong(how)) => self.violation = Some(migration_violation(how)),
        }
    }

    /// Sets a mark if the store has refused damaged data.
    fn mark_if_damaged(&mut self, error: &StoreError) {
        if matches!(error, StoreError::Damaged(_) | StoreError::NotAStore(_)) {
            self.marks.push(dacapo_harness::runs::marks::DAMAGE_REFUSED);
        }
    }

    /// If the disk may lose something, checks whether it has, and marks that. The store or the properties must then have noticed
    /// the loss too.
    fn check_for_loss(&mut self, recovered: &Recovered) {
        let Some(mut expected) = self.expected.take() else { return };
        for commit in &self.proved {
            expected.apply(commit);
        }
        let Some(store) = &mut self.store else { return };
        let compared = expected.check_recovered(recovered).and_then(|()| expected.check_all(&mut **store));
        let Recovered { term, position, .. } = *recovered;
        if let Ok(completions) = crate::disk::expected::completions(&mut **store, position) {
            self.stored = Some(What::Stored { term, position, completions: completions.len() as u64 });
            let previous_term = std::mem::replace(&mut self.stored_term, term);
            // The content is right, but a term is handed out again, so the disk has lost that term.
            if term <= previous_term && compared.is_ok() {
                return self.marks.push(dacapo_harness::runs::marks::DISK_LOST);
            }
        }
        match compared {
            Ok(()) => self.expected = Some(expected),
            Err(Difference::Refused(error)) => {
                self.mark_if_damaged(&error);
                self.expected = Some(expected);
            }
            Err(Difference::Shorter(_)) => self.marks.push(dacapo_harness::runs::marks::DISK_LOST),
            Err(Difference::Wrong(_)) => {
                self.marks.extend([dacapo_harness::runs::marks::DISK_LOST, dacapo_harness::runs::marks::DAMAGE_SERVED]);
            }
        }
    }

    /// Makes a commit. `fails` is `Some` for a planned failure, and then says whether the commit takes effect all the same.
    pub(crate) fn commit(&mut self, commit: &Commit, fails: Option<bool>) -> CommitOutcome {
        let failure = || Err(StoreError::Io("the medium failed, as planned".to_owned()));
        let fails_without_effect = fails == Some(false);
        if fails_without_effect {
            return CommitOutcome { durable: false, reported: failure() };
        }
        self.set_context(digest_of(commit.term.0, &commit.sequence));
        let result = self.open().and_then(|store| store.commit(commit));
        if matches!(result, Err(StoreError::Io(_) | StoreError::Full(_))) && self.doubtful.is_none() {
            self.doubtful = Some(Arc::new(commit.clone()));
        }
        let durable = result.is_ok();
        match &result {
            Ok(()) => {
                for expected in self.expected.iter_mut().chain(&mut self.older) {
                    expected.apply(commit);
                }
                if let Some(made) = &mut self.commit_log {
                    made.push(commit.clone());
                }
            }
            Err(error) => self.mark_if_damaged(error),
        }
        if durable {
            self.run_follower(digest_of(commit.term.0, &commit.sequence));
        }
        CommitOutcome { durable, reported: if durable && fails.is_some() { failure() } else { result } }
    }

    /// After some commits the follower takes a turn, and its file is restored.
    fn run_follower(&mut self, identity: u64) {
        let (Some(follower), Some(store)) = (&mut self.follower, &mut self.store) else { return };
        let Some(crashes_permille) = self.follower_crashes else { return };
        if !follower.is_due(identity) {
            return;
        }
        match follower.turn(&mut **store, identity, crashes_permille).and_then(|state| follower.record(state)) {
            Ok(record) => self.followed = record,
            Err(message) => {
                let promise = &dacapo_properties::follower_holds_a_commit::PROMISE;
                self.violation = Some(StoreViolation { property: promise.name, sentence: promise.sentence, message });
            }
        }
        if std::mem::take(&mut follower.has_resumed) {
            self.marks.push(dacapo_harness::runs::marks::FOLLOWER_WENT_ON);
        }
    }

    /// Runs a query on the store.
    pub(crate) fn query<T>(
        &mut self,
        question: impl FnOnce(&mut dyn Reader) -> Result<T, StoreError>,
    ) -> Result<T, StoreError> {
        self.calls += 1;
        self.set_context(digest_of(self.incarnation, &("ask", self.calls)));
        let answer = self.reader().and_then(question);
        answer.inspect_err(|error| self.mark_if_damaged(error))
    }

    /// The connection for queries: in some runs a separate one, as in production, and otherwise the one that writes.
    fn reader(&mut self) -> Result<&mut dyn Reader, StoreError> {
        if !self.has_own_reader {
            return Ok(self.open()?);
        }
        let reader = match self.reader.take() {
            Some(reader) => reader,
            None => self.open()?.reader()?,
        };
        Ok(&mut **self.reader.insert(reader))
    }

    /// Ends an incarnation of the bus.
    pub(crate) fn end(&mut self, ending: Ending) {
        // A store in memory has nothing to lose.
        let Some(disk) = &self.disk else { return };
        self.incarnation += 1;
        self.calls = 0;
        disk.set_context(digest_of(self.incarnation, "end"));
        match ending {
            // SQLite writes when it is closed: it must find a dead disk.
            Ending::Process => disk.kill(),
            Ending::Power => {
                disk.cut(self.cut);
                self.check_backup();
            }
            Ending::Orderly if disk.is_frozen() => disk.kill(),
            Ending::Orderly => {
                // A death during this close could not be reported, so it is disarmed. A cut that is triggered by time works as well.
                disk.disarm();
                (self.reader, self.store) = (None, None);
            }
        }
        (self.reader, self.store) = (None, None);
        if ending == Ending::Orderly
            && let Some(disk) = &self.disk
        {
            disk.kill();
        }
    }
}

impl Drop for RunStore {
    /// Kills the disk, which nothing reads any more. That spares SQLite the checkpoint when it is closed.
    fn drop(&mut self) {
        if let Some(disk) = &self.disk {
            disk.kill();
        }
    }
}

/// Builds a store in memory by replaying these commits, and raises its term to `term`.
fn replay_commits(kind: StoreKind, commits: &[Commit], term: Term) -> Result<Box<dyn Store>, StoreError> {
    let mut store = in_memory(kind)?;
    let mut reached = Term::default();
    for commit in commits {
        while reached < commit.term {
            reached = store.recover()?.term;
        }
        store.commit(commit)?;
    }
    while reached < term {
        reached = store.recover()?.term;
    }
    Ok(store)
}

fn in_memory(kind: StoreKind) -> Result<Box<dyn Store>, StoreError> {
    Ok(match kind {
        StoreKind::Memory => Box::new(MemoryStore::new()),
        StoreKind::Sqlite | StoreKind::Disk => Box::new(SqliteStore::open_in_memory()?),
    })
}

/// Whether a commit of unknown outcome is in the store that has just recovered. Where the store would look the same
/// either way, it does not matter.
fn is_in_store(commit: &Commit, recovered: &Recovered, store: &mut dyn Store) -> Result<bool, StoreError> {
    let proof = recording::proof_of(commit).map(|look_up| store.look_up(&look_up)).transpose()?;
    Ok(recording::is_in(commit, recovered, proof))
}
