//! The store of a run. It outlives the bus, as a disk does.
//!
//! A call takes effect at once; the engine delays its answer. If the bus crashes in between, the answer is lost, but
//! not the effect. Around each call, an engine sets the faults of the disk ([`RunStore::prepare`]) and reads which
//! errors the call has met ([`RunStore::passed`]).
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

use crate::{
    disk::{
        BACKUP, Cut, Disk, Omissions, Trouble, UNFINISHED,
        expected::{Difference, ExpectedStore},
        follower::FollowerHost,
        older, restored,
    },
    engine::{chance::Chance, disk_faults::DiskFaults, lost},
    fault::Harm,
    plan::{BringsBack, Expects, Plan, StoreKind},
};

/// How an incarnation of the bus ends, as its disk sees it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Ending {
    /// The process was killed: what it had written is still in the system's hands.
    Process,
    /// The machine lost its power: what was not synced may be gone.
    Power,
    /// The process ended as it should, and closed its files.
    Orderly,
}

/// What came of a commit.
#[derive(Debug)]
pub(crate) struct CommitOutcome {
    /// It is in the store, whatever the bus is told.
    pub(crate) durable: bool,
    /// What the bus is told.
    pub(crate) reported: Result<(), StoreError>,
}

/// What calls of the store have met on the disk.
#[derive(Debug, Default)]
pub(crate) struct StoreActivity {
    /// How often the bus's host has reached [`DISK_WRITE`](crate::fault::points::DISK_WRITE).
    pub(crate) writes: u64,
    /// How often it has reached [`DISK_SYNC`](crate::fault::points::DISK_SYNC).
    pub(crate) syncs: u64,
    /// How much longer the call took, in microseconds.
    pub(crate) extra_us: u64,
    /// Commits of unknown outcome that turned out to be in the log.
    pub(crate) proved: Vec<Arc<Commit>>,
    /// The record of a store that was read whole.
    pub(crate) stored: Option<What>,
    /// The record of a following backup.
    pub(crate) followed: Option<What>,
    /// Marks that were reached.
    pub(crate) marks: Vec<&'static str>,
    /// How often it has reached [`BACKUP_WRITE`](crate::fault::points::BACKUP_WRITE).
    pub(crate) backup_writes: u64,
    /// What the files show that may not be.
    pub(crate) broken: Option<StoreViolation>,
}

/// What must hold of the store's files, in a sentence, and how it does not.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct StoreViolation {
    pub(crate) property: &'static str,
    pub(crate) sentence: &'static str,
    pub(crate) message: String,
}

/// What must hold of the files around a backup; what is in it is judged by a promise of the bus.
pub(crate) fn no_backup(message: String) -> StoreViolation {
    let (property, sentence) = dacapo_harness::campaign::properties::BACKUPS_ARE_WHOLE;
    StoreViolation { property, sentence, message }
}

/// A store of a former schema is not what it was any more.
fn not_brought_forward(message: String) -> StoreViolation {
    let (property, sentence) = dacapo_harness::campaign::properties::OLDER_STORES_ARE_KEPT;
    StoreViolation { property, sentence, message }
}

/// What an operator keeps of a store, to put it in its place later.
pub(crate) struct StoreBackup {
    /// The file, where there is a disk.
    pub(crate) copy: Option<Vec<u8>>,
    /// How many commits are in it, where there is none.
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
    /// A restore passes over a term, as the real one does, if a record of untried calls may depend on that.
    terms_per_restore: u8,
    terms_to_pass: u8,
    /// What was committed, where that may have to be done again: a store in memory has no file to copy.
    made: Option<Vec<Commit>>,
    /// None until the first incarnation of the bus opens it, and between the incarnations of a bus on a disk. Before the disk, so
    /// that it is dropped first.
    store: Option<Box<dyn Store>>,
    reader: Option<Box<dyn Reader>>,
    disk: Option<Disk>,
    options: Options,
    /// Questions are answered on a connection of their own.
    reads_apart: bool,
    /// Of the bus.
    incarnation: u64,
    /// Calls within this incarnation that nothing else tells apart.
    calls: u64,
    cut: Cut,
    /// How large the disk is while a fault says that it is full.
    capacities: BTreeMap<u32, u64>,
    rotten: BTreeSet<u32>,
    doubtful: Option<Arc<Commit>>,
    proved: Vec<Arc<Commit>>,
    marks: Vec<&'static str>,
    stored: Option<What>,
    /// The term of the last such record.
    stored_term: Term,
    /// What is wrong with the disk, as the faults have it now, and with a backup besides.
    trouble: Trouble,
    now_us: u64,
    backup_faults: Option<Trouble>,
    backup_dies_at: Option<u64>,
    backing_up: bool,
    broken: Option<StoreViolation>,
    /// What is in the file of a former schema and what was committed since, until a bus has found it so.
    older: Option<ExpectedStore>,
    /// What was made durable, as long as nothing of it was seen to be gone; only where the disk may lose something.
    expected: Option<ExpectedStore>,
    follower: Option<FollowerHost>,
    /// How often the follower crashes, in thousandths of its steps; none while it is away.
    pub(crate) follower_crashes: Option<u32>,
    followed: Option<What>,
}

impl RunStore {
    pub(crate) fn new(plan: &Plan) -> Self {
        Self::drawing_from(plan, &Chance::new(plan.seed, None))
    }

    /// The store of a plan, with a chance that may branch off.
    pub(crate) fn drawing_from(plan: &Plan, chance: &Chance) -> Self {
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
        let began = older.clone();
        let checkpoint_pages = [4_096, 256, 32, 8][chance.between("checkpoint pages", &0, (0, 3)) as usize];
        // An honest disk must hold without looking, and looking takes long.
        let check_kib_max = match plan.expects() {
            Expects::Detection => Options::default().check_kib_max,
            Expects::Survival => 0,
        };
        let has_follower = plan.faults.iter().any(|fault| matches!(fault.what, Harm::Follower { .. }));
        Self {
            kind: plan.settings.store,
            brings_back: plan.details().brings_back,
            term: Term::default(),
            terms_per_restore: u8::from(plan.behaviour().bus_routines && plan.details().couriers_doubt),
            terms_to_pass: 0,
            made: (disk.is_none() && plan.restores() > 0).then(Vec::new),
            store: None,
            reader: None,
            disk,
            // Rot under an open file, in an index that is read again, is not noticed before the next opening.
            reads_apart: !plan.rots() && chance.happens("reads apart", &0, 250),
            // So little that what is certainly new is looked up now and then.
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
            trouble: Trouble::default(),
            now_us: 0,
            backup_faults: None,
            backup_dies_at: None,
            backing_up: false,
            broken: None,
            older,
            expected: (plan.expects() == Expects::Detection).then(|| began.unwrap_or_default()),
            follower: has_follower.then(|| FollowerHost::new(chance, planted)),
            follower_crashes: None,
            followed: None,
        }
    }

    /// Before the first bus: the store holds this, durably.
    pub(crate) fn begin_with(&mut self, past: &Commit) {
        let made = match &self.disk {
            Some(disk) => disk.begin_with(past),
            None => {
                commit_again(self.kind, std::slice::from_ref(past), past.term).map(|store| self.store = Some(store))
            }
        };
        made.unwrap_or_else(|error| panic!("the scenario's past is refused: {error}"));
        (self.term, self.older) = (past.term, None);
        self.made.iter_mut().for_each(|made| made.push(past.clone()));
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

    /// What is wrong with the disk from here on. Before each call, and before the end of an incarnation.
    pub(crate) fn prepare(&mut self, faults: &DiskFaults, now_us: u64) {
        let Some(disk) = &self.disk else { return };
        self.cut = faults.cut;
        let mut room = None;
        if !faults.full.is_empty() {
            let size = disk.size();
            for (fault, left) in &faults.full {
                let capacity = *self.capacities.entry(*fault).or_insert(size + left);
                let left = capacity.saturating_sub(size);
                room = Some(room.map_or(left, |room: u64| room.min(left)));
            }
        }
        self.trouble = Trouble { room, ..faults.trouble.clone() };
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

    /// What the calls since the last time have met.
    pub(crate) fn passed(&mut self) -> StoreActivity {
        let met = self.disk.as_ref().map(Disk::take_counts).unwrap_or_default();
        let marks = [
            (met.lies, crate::marks::SYNC_LIED),
            (met.failed_syncs, crate::marks::SYNC_FAILED),
            (met.failed_reads, crate::marks::READ_FAILED),
            (met.refused_writes, crate::marks::DISK_WAS_FULL),
        ];
        self.marks.extend(marks.into_iter().filter(|(count, _)| *count > 0).map(|(_, mark)| mark));
        StoreActivity {
            writes: met.writes,
            syncs: met.syncs,
            extra_us: met.extra_us,
            proved: std::mem::take(&mut self.proved),
            stored: self.stored.take(),
            followed: self.followed.take(),
            marks: std::mem::take(&mut self.marks),
            backup_writes: if std::mem::take(&mut self.backing_up) { met.writes } else { 0 },
            broken: self.broken.take(),
        }
    }

    /// Makes a backup beside the store, on a connection of its own and in troubles of its own. What it does to the
    /// files is looked at.
    pub(crate) fn back_up(&mut self) -> Result<BackedUp, StoreError> {
        self.calls += 1;
        self.begin(digest_of(self.incarnation, &("back up", self.calls)));
        let Some(disk) = &self.disk else {
            return Err(StoreError::NotAStore("a store in memory has no backup".to_owned()));
        };
        let own = self.backup_faults.clone().unwrap_or_default();
        let dies_at = [self.trouble.dies_at_write, self.backup_dies_at].into_iter().flatten().min();
        disk.set_faults(
            Trouble {
                room: [self.trouble.room, own.room].into_iter().flatten().min(),
                syncs_fail_permille: self.trouble.syncs_fail_permille + own.syncs_fail_permille,
                reads_fail_permille: self.trouble.reads_fail_permille + own.reads_fail_permille,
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
        // Where the store cannot even be opened, none has begun, and what an earlier one left when it was cut short
        // stays.
        let begun = reader.is_ok();
        let made = reader.and_then(|mut reader| reader.back_up(None, None));
        let broken = if disk.store_files() != before {
            Some("a backup changed the store that it was made of".to_owned())
        } else if disk.is_frozen() {
            self.marks.push(crate::marks::BACKUP_CUT);
            None
        } else {
            let left = UNFINISHED.iter().chain(made.is_err().then_some(&BACKUP));
            let left = left.filter(|_| begun).find(|name| disk.file(name).is_some());
            self.marks.push(if made.is_ok() { crate::marks::BACKUP_MADE } else { crate::marks::BACKUP_FAILED });
            left.map(|name| format!("a backup left {name} behind, and said: {made:?}"))
        };
        self.broken = self.broken.take().or(broken.map(no_backup));
        made
    }

    /// The bytes of a backup that was made, which has no name any more.
    pub(crate) fn take_backup(&mut self) -> Option<Vec<u8>> {
        let disk = self.disk.as_ref()?;
        let content = disk.file(BACKUP);
        disk.remove(BACKUP);
        content
    }

    /// Keeps a backup that may take the store's place later.
    pub(crate) fn keep(&mut self) -> Result<StoreBackup, StoreError> {
        if self.doubtful.is_some() {
            return Err(StoreError::Io("nobody can say yet what became of the last commit".to_owned()));
        }
        let copy = if self.disk.is_some() {
            self.back_up()?;
            self.take_backup()
        } else {
            None
        };
        let commits = self.made.as_ref().map_or(0, Vec::len);
        let (expected, older) = (self.expected.clone(), self.older.clone());
        Ok(StoreBackup { copy, commits, term: self.term, expected, older })
    }

    /// Puts a backup in the store's place, as an operator does: no process has the store open, and none of its files
    /// stays. Returns the commits that have brought back what was lost, if the plan asks for that.
    pub(crate) fn put_in_place(&mut self, backup: StoreBackup) -> Result<Vec<Commit>, StoreViolation> {
        let StoreBackup { copy, commits, term, expected, older } = backup;
        self.reader = None;
        let former = self.store.take().zip(self.brings_back);
        if let (Some(disk), Some(copy)) = (&self.disk, copy) {
            disk.replace_store(copy);
        }
        if let Some(made) = &mut self.made {
            made.truncate(commits);
            let again = commit_again(self.kind, made, term);
            self.store = Some(again.unwrap_or_else(|error| panic!("what was committed once is refused: {error}")));
        }
        (self.expected, self.older, self.term) = (expected, older, term);
        self.stored_term = Term::default();
        self.terms_to_pass = self.terms_per_restore;
        self.doubtful = None;
        self.proved.clear();
        let (Some((mut former, how)), Some(store)) = (former, &mut self.store) else { return Ok(Vec::new()) };
        let commits = lost::bring_back(&mut **store, &mut *former, how)?;
        self.term = store.current_term().expect("a store in memory can be read");
        self.made.iter_mut().for_each(|made| made.extend_from_slice(&commits));
        Ok(commits)
    }

    /// After a power cut: what bears a backup's name is one.
    fn look_at_backup(&mut self) {
        let Some(copy) = self.disk.as_ref().and_then(|disk| disk.file(BACKUP)) else { return };
        self.marks.push(crate::marks::BACKUP_SURVIVED);
        if let Err(error) = restored::restore(&copy) {
            self.broken = Some(no_backup(format!("after a power cut {BACKUP} cannot be restored: {error}")));
        }
    }

    fn begin(&mut self, context: u64) {
        if let Some(disk) = &self.disk {
            disk.begin(context);
        }
    }

    /// A bus begins.
    pub(crate) fn recover(&mut self) -> Result<Recovered, StoreError> {
        self.calls += 1;
        self.begin(digest_of(self.incarnation, &("recover", self.calls)));
        let mut recovered = self.open().and_then(Store::recover);
        while recovered.is_ok() && self.terms_to_pass > 0 {
            self.terms_to_pass -= 1;
            recovered = self.open().and_then(Store::recover);
        }
        if self.older.is_some() && self.disk.as_ref().is_some_and(Disk::is_frozen) {
            self.marks.push(crate::marks::MIGRATION_CUT);
        }
        let recovered = recovered.inspect_err(|error| self.note_error(error))?;
        self.term = recovered.term;
        if let Some(commit) = self.doubtful.take() {
            let store = self.open()?;
            match is_in(&commit, &recovered, store) {
                Ok(true) => {
                    self.marks.push(crate::marks::DOUBT_PROVED);
                    if let Some(older) = &mut self.older {
                        older.apply(&commit);
                    }
                    self.proved.push(commit);
                }
                Ok(false) => self.marks.push(crate::marks::DOUBT_DISPROVED),
                Err(error) => {
                    self.doubtful = Some(commit);
                    return Err(error);
                }
            }
        }
        self.look_at_older(&recovered);
        self.compare(&recovered);
        Ok(recovered)
    }

    /// The first bus that begins with a file of a former schema finds everything that was in it.
    fn look_at_older(&mut self, recovered: &Recovered) {
        if self.disk.as_ref().is_some_and(Disk::is_frozen) {
            return;
        }
        let (Some(older), Some(store)) = (self.older.take(), &mut self.store) else { return };
        match older.check_recovered(recovered).and_then(|()| older.check_all(&mut **store)) {
            Ok(()) => self.marks.push(crate::marks::MIGRATED),
            // A disk that cannot be read now can be read later.
            Err(Difference::Refused(_)) => self.older = Some(older),
            Err(Difference::Shorter(how) | Difference::Wrong(how)) => self.broken = Some(not_brought_forward(how)),
        }
    }

    /// The store refuses what is damaged.
    fn note_error(&mut self, error: &StoreError) {
        if matches!(error, StoreError::Damaged(_) | StoreError::NotAStore(_)) {
            self.marks.push(crate::marks::DAMAGE_REFUSED);
        }
    }

    /// Where a disk may lose something: whether it has. The harness says so for itself, and then it is for the store or
    /// the properties to have noticed.
    fn compare(&mut self, recovered: &Recovered) {
        let Some(mut expected) = self.expected.take() else { return };
        for commit in &self.proved {
            expected.apply(commit);
        }
        let Some(store) = &mut self.store else { return };
        let compared = expected.check_recovered(recovered).and_then(|()| expected.check_all(&mut **store));
        let Recovered { term, position, .. } = *recovered;
        if let Ok(completions) = crate::disk::expected::completions(&mut **store, position) {
            self.stored = Some(What::Stored { term, position, completions: completions.len() as u64 });
            if term <= std::mem::replace(&mut self.stored_term, term) && compared.is_ok() {
                return self.marks.push(crate::marks::DISK_LOST);
            }
        }
        match compared {
            Ok(()) => self.expected = Some(expected),
            Err(Difference::Refused(error)) => {
                self.note_error(&error);
                self.expected = Some(expected);
            }
            Err(Difference::Shorter(_)) => self.marks.push(crate::marks::DISK_LOST),
            Err(Difference::Wrong(_)) => {
                self.marks.extend([crate::marks::DISK_LOST, crate::marks::DAMAGE_SERVED]);
            }
        }
    }

    /// Makes a commit. `fails` is a planned failure: whether it is made all the same.
    pub(crate) fn commit(&mut self, commit: &Commit, fails: Option<bool>) -> CommitOutcome {
        let failure = || Err(StoreError::Io("the medium failed, as planned".to_owned()));
        if fails == Some(false) {
            return CommitOutcome { durable: false, reported: failure() };
        }
        self.begin(digest_of(commit.term.0, &commit.sequence));
        let made = self.open().and_then(|store| store.commit(commit));
        if matches!(made, Err(StoreError::Io(_) | StoreError::Full(_))) && self.doubtful.is_none() {
            self.doubtful = Some(Arc::new(commit.clone()));
        }
        let durable = made.is_ok();
        match &made {
            Ok(()) => {
                for expected in self.expected.iter_mut().chain(&mut self.older) {
                    expected.apply(commit);
                }
                if let Some(made) = &mut self.made {
                    made.push(commit.clone());
                }
            }
            Err(error) => self.note_error(error),
        }
        if durable {
            self.let_follow(digest_of(commit.term.0, &commit.sequence));
        }
        CommitOutcome { durable, reported: if durable && fails.is_some() { failure() } else { made } }
    }

    /// After some commits the follower takes a turn, and its file is restored.
    fn let_follow(&mut self, identity: u64) {
        let (Some(follower), Some(store)) = (&mut self.follower, &mut self.store) else { return };
        let Some(crashes_permille) = self.follower_crashes else { return };
        if !follower.is_due(identity) {
            return;
        }
        match follower.turn(&mut **store, identity, crashes_permille).and_then(|state| follower.record(state)) {
            Ok(record) => self.followed = record,
            Err(message) => {
                let promise = &dacapo_properties::follower_holds_a_commit::PROMISE;
                self.broken = Some(StoreViolation { property: promise.name, sentence: promise.sentence, message });
            }
        }
        if std::mem::take(&mut follower.went_on) {
            self.marks.push(crate::marks::FOLLOWER_WENT_ON);
        }
    }

    /// Asks the store.
    pub(crate) fn ask<T>(
        &mut self,
        question: impl FnOnce(&mut dyn Reader) -> Result<T, StoreError>,
    ) -> Result<T, StoreError> {
        self.calls += 1;
        self.begin(digest_of(self.incarnation, &("ask", self.calls)));
        let answer = self.reader().and_then(question);
        answer.inspect_err(|error| self.note_error(error))
    }

    /// Who answers questions: a connection of its own in some runs, as in production, else the one that writes.
    fn reader(&mut self) -> Result<&mut dyn Reader, StoreError> {
        if !self.reads_apart {
            return Ok(self.open()?);
        }
        let reader = match self.reader.take() {
            Some(reader) => reader,
            None => self.open()?.reader()?,
        };
        Ok(&mut **self.reader.insert(reader))
    }

    /// An incarnation of the bus is over.
    pub(crate) fn end(&mut self, ending: Ending) {
        // A store in memory has nothing to lose.
        let Some(disk) = &self.disk else { return };
        self.incarnation += 1;
        self.calls = 0;
        disk.begin(digest_of(self.incarnation, "end"));
        match ending {
            // SQLite writes when it is closed: it must find a dead disk.
            Ending::Process => disk.kill(),
            Ending::Power => {
                disk.cut(self.cut);
                self.look_at_backup();
            }
            Ending::Orderly if disk.is_frozen() => disk.kill(),
            Ending::Orderly => {
                // Nobody would hear that the machine died of this; a cut at a time strikes as well.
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
    /// Nobody looks at the disk any more: SQLite need not bring its log into the file when it is closed.
    fn drop(&mut self) {
        if let Some(disk) = &self.disk {
            disk.kill();
        }
    }
}

/// A store in memory in which this was committed, by buses up to this term.
fn commit_again(kind: StoreKind, commits: &[Commit], term: Term) -> Result<Box<dyn Store>, StoreError> {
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
fn is_in(commit: &Commit, recovered: &Recovered, store: &mut dyn Store) -> Result<bool, StoreError> {
    let proof = recording::proof_of(commit).map(|look_up| store.look_up(&look_up)).transpose()?;
    Ok(recording::is_in(commit, recovered, proof))
}
