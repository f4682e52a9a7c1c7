//! The model of the simulated disk: its files, open handles, and faults.
//!
//! It guarantees no more than POSIX: a write is visible to all at once, and durable after a sync of the file; a new
//! file also needs a sync of its directory. It is plain data without pointers; SQLite uses it through
//! [`ffi`](super::ffi).

use std::collections::BTreeMap;

use dacapo_disk::{Content, Cut, Directory, Drawn, Inode, content::SECTOR};
use dacapo_harness::runs::engine::chance::Chance;

use super::{
    faults::{DiskCondition, DiskCounts, Draws},
    locks::{HeldLocks, Level, Slot},
};

/// Why a call to the disk has failed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum DiskError {
    /// The process that opened the file is dead, or the machine has no power.
    Dead,
    /// The medium cannot be read here.
    ReadFailed,
    /// A sync has failed, so it is unknown whether the data was written.
    SyncFailed,
    /// There is no room.
    Full,
    /// There is no such file.
    Missing,
    /// A file has the name already.
    Taken,
    /// Another handle holds a conflicting lock.
    Busy,
}

/// An open file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Handle {
    slot: usize,
    /// The incarnation of the machine's process that opened it.
    incarnation: u64,
}

#[derive(Debug, Clone)]
struct OpenFile {
    inode: Inode,
    held: HeldLocks,
    /// The first sync also syncs the directory.
    syncs_directory: bool,
    is_log: bool,
}

/// Syncs that are left out on purpose, as planted bugs that test the harness itself.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Omissions {
    /// The write-ahead log is never synced.
    pub log_syncs: bool,
    /// The directory is never synced.
    pub directory_syncs: bool,
}

/// By how much a file may grow at once. Only a length that bit rot has corrupted asks for more.
const GROWTH_MAX: u64 = 1 << 28;

/// How a file is opened.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct OpenMode {
    pub(super) create: bool,
    /// A rollback journal or a write-ahead log: its first sync also syncs the directory.
    pub(super) is_journal: bool,
    pub(super) is_log: bool,
}

/// The state of the disk, and of the operating system's files on it.
#[derive(Debug)]
pub struct Model {
    directory: Directory,
    files: BTreeMap<Inode, Content>,
    next_inode: u32,
    open: Vec<Option<OpenFile>>,
    /// Counts the incarnations of the process. Handles of earlier ones are dead.
    incarnation: u64,
    /// The process has died in the middle of a call. Calls fail until a kill or a power cut ends its incarnation.
    is_frozen: bool,
    cuts: u64,
    draws: Draws,
    trouble: DiskCondition,
    counts: DiskCounts,
    omissions: Omissions,
    /// The run's time, in microseconds.
    pub(super) now_us: u64,
}

impl Model {
    pub(super) fn new(chance: Chance, omissions: Omissions) -> Self {
        Self {
            directory: Directory::default(),
            files: BTreeMap::new(),
            next_inode: 1,
            open: Vec::new(),
            incarnation: 1,
            is_frozen: false,
            cuts: 0,
            draws: Draws { chance, context: 0, count: 0 },
            trouble: DiskCondition::default(),
            counts: DiskCounts::default(),
            omissions,
            now_us: 0,
        }
    }

    /// Adds these files as durable ones.
    pub(super) fn load(&mut self, files: &[(String, Vec<u8>)]) {
        for (name, bytes) in files {
            let inode = self.next_inode();
            self.directory.create(name, inode);
            self.files.insert(inode, Content::durable(bytes.clone()));
        }
        self.directory.sync();
    }

    /// The files as processes see them.
    pub fn files(&self) -> Vec<(String, Vec<u8>)> {
        self.directory.names().map(|(name, inode)| (name.to_owned(), self.files[&inode].view().to_vec())).collect()
    }

    pub(super) fn set_faults(&mut self, trouble: DiskCondition, now_us: u64) {
        self.trouble = trouble;
        self.now_us = now_us;
    }

    /// Cancels any planned death in the middle of a write or sync.
    pub(super) fn disarm(&mut self) {
        self.trouble.dies_at_write = None;
        self.trouble.dies_at_sync = None;
    }

    /// Names the operation that the next calls belong to.
    pub(super) fn set_context(&mut self, context: u64) {
        self.draws.context = context;
        self.draws.count = 0;
    }

    pub(super) fn take_counts(&mut self) -> DiskCounts {
        std::mem::take(&mut self.counts)
    }

    pub(super) fn is_frozen(&self) -> bool {
        self.is_frozen
    }

    pub(super) fn size(&self) -> u64 {
        self.directory.names().map(|(_, inode)| self.files[&inode].size() as u64).sum()
    }

    pub(super) fn incarnation(&self) -> u64 {
        self.incarnation
    }

    /// Invalidates all handles, so that nothing reaches the files while the dead process is dropped.
    pub(super) fn end_incarnation(&mut self) {
        self.incarnation += 1;
        self.is_frozen = false;
        self.open.clear();
        self.drop_unlinked_files();
    }

    /// Cuts the power, which also ends the process.
    pub(super) fn cut(&mut self, cut: Cut) {
        self.cuts += 1;
        let (chance, number) = (self.draws.chance.clone(), self.cuts);
        let entry_survives =
            |index: usize, name: &str| !chance.happens("entry lost", &(number, name, index), cut.entries_lost_permille);
        self.directory.cut(entry_survives);
        for (inode, content) in &mut self.files {
            content.cut(&mut Drawn { draws: &chance, identity: (number, inode.0), cut, is_powersafe: false });
        }
        self.directory.sync();
        self.end_incarnation();
    }

    /// Flips one bit, which is drawn by `identity`. Returns the file's name and the byte's offset.
    pub(super) fn rot(&mut self, identity: u64) -> Option<(String, usize)> {
        let chance = self.draws.chance.clone();
        let total = self.size();
        let mut at = chance.between("rot", &identity, (0, total.checked_sub(1)?));
        let mask = 1 << chance.between("rotten bit", &identity, (0, 7));
        for (name, inode) in self.directory.names() {
            let content = self.files.get_mut(&inode)?;
            let size = content.size() as u64;
            if at < size {
                content.rot(at as usize, mask);
                return Some((name.to_owned(), at as usize));
            }
            at -= size;
        }
        None
    }

    fn next_inode(&mut self) -> Inode {
        self.next_inode += 1;
        Inode(self.next_inode - 1)
    }

    fn drop_unlinked_files(&mut self) {
        let (directory, open) = (&self.directory, &self.open);
        let is_open = |inode| open.iter().flatten().any(|open: &OpenFile| open.inode == inode);
        self.files.retain(|inode, _| directory.may_name(*inode) || is_open(*inode));
    }

    pub(super) fn open(&mut self, name: &str, mode: OpenMode) -> Result<Handle, DiskError> {
        if self.is_frozen {
            return Err(DiskError::Dead);
        }
        let inode = match self.directory.find(name) {
            Some(inode) => inode,
            None if mode.create => {
                let inode = self.next_inode();
                self.directory.create(name, inode);
                self.files.insert(inode, Content::default());
                inode
            }
            None => return Err(DiskError::Missing),
        };
        let syncs_directory = mode.create && mode.is_journal;
        let open = OpenFile { inode, held: HeldLocks::default(), syncs_directory, is_log: mode.is_log };
        let slot = if let Some(slot) = self.open.iter().position(Option::is_none) {
            slot
        } else {
            self.open.push(None);
            self.open.len() - 1
        };
        self.open[slot] = Some(open);
        Ok(Handle { slot, incarnation: self.incarnation })
    }

    pub(super) fn close(&mut self, handle: Handle) {
        if handle.incarnation == self.incarnation
            && let Some(open) = self.open.get_mut(handle.slot).and_then(Option::take)
            && !self.directory.may_name(open.inode)
        {
            self.drop_unlinked_files();
        }
    }

    /// Returns the open file, or `Dead` if the process that has opened it is dead.
    fn live_file(&mut self, handle: Handle) -> Result<&mut OpenFile, DiskError> {
        if handle.incarnation != self.incarnation || self.is_frozen {
            return Err(DiskError::Dead);
        }
        self.open.get_mut(handle.slot).and_then(Option::as_mut).ok_or(DiskError::Dead)
    }

    fn content(&mut self, handle: Handle) -> Result<&mut Content, DiskError> {
        let inode = self.live_file(handle)?.inode;
        self.files.get_mut(&inode).ok_or(DiskError::Dead)
    }

    /// Returns how many bytes were read.
    pub(super) fn read(&mut self, handle: Handle, buffer: &mut [u8], offset: usize) -> Result<usize, DiskError> {
        if self.trouble.reads_fail_permille > 0 {
            self.draws.count += 1;
            if self.draws.happens("read fails", self.trouble.reads_fail_permille) {
                self.counts.failed_reads += 1;
                // The bytes before the bad sector are read all the same.
                let half = buffer.len() / 2;
                self.content(handle)?.read(&mut buffer[..half], offset);
                return Err(DiskError::ReadFailed);
            }
        }
        Ok(self.content(handle)?.read(buffer, offset))
    }

    pub(super) fn write(&mut self, handle: Handle, data: &[u8], offset: usize) -> Result<(), DiskError> {
        let room = self.trouble.room;
        let content = self.content(handle)?;
        let growth = (offset + data.len()).saturating_sub(content.size()) as u64;
        if let Some(room) = room {
            if growth > room {
                self.counts.refused_writes += 1;
                return Err(DiskError::Full);
            }
            self.trouble.room = Some(room - growth);
        }
        if growth > GROWTH_MAX {
            return Err(DiskError::Full);
        }
        self.content(handle)?.write(offset, data);
        self.counts.writes += 1;
        self.counts.extra_us += self.trouble.write_us;
        if self.trouble.dies_at_write == Some(self.counts.writes) {
            self.is_frozen = true;
            return Err(DiskError::Dead);
        }
        Ok(())
    }

    pub(super) fn truncate(&mut self, handle: Handle, size: usize) -> Result<(), DiskError> {
        if size.saturating_sub(self.content(handle)?.size()) as u64 > GROWTH_MAX {
            return Err(DiskError::Full);
        }
        self.content(handle)?.resize(size);
        Ok(())
    }

    pub(super) fn sync(&mut self, handle: Handle) -> Result<(), DiskError> {
        let is_log = self.live_file(handle)?.is_log;
        self.counts.syncs += 1;
        self.draws.count += 1;
        self.counts.extra_us += self.trouble.sync_us;
        if self.trouble.stalls_permille > 0 && self.draws.happens("sync stalls", self.trouble.stalls_permille) {
            self.counts.extra_us += self.trouble.stall_us;
        }
        if self.trouble.dies_at_sync == Some(self.counts.syncs) {
            self.is_frozen = true;
            return Err(DiskError::Dead);
        }
        if self.draws.happens("sync fails", self.trouble.syncs_fail_permille) {
            self.counts.failed_syncs += 1;
            let draws = self.draws.clone();
            let identity = (draws.context, draws.count);
            let reached = |index| draws.chance.happens("reached before the sync failed", &(identity, index), 500);
            self.content(handle)?.sync_failed(reached);
            return Err(DiskError::SyncFailed);
        }
        if self.draws.happens("sync lies", self.trouble.syncs_lie_permille) {
            self.counts.lies += 1;
            return Ok(());
        }
        if !(is_log && self.omissions.log_syncs) {
            self.content(handle)?.sync();
        }
        let omits = self.omissions.directory_syncs;
        if std::mem::take(&mut self.live_file(handle)?.syncs_directory) && !omits {
            self.directory.sync();
        }
        Ok(())
    }

    pub(super) fn file_size(&mut self, handle: Handle) -> Result<usize, DiskError> {
        Ok(self.content(handle)?.size())
    }

    pub(super) fn delete(&mut self, name: &str, syncs_directory: bool) -> Result<(), DiskError> {
        if self.is_frozen {
            return Err(DiskError::Dead);
        }
        if !self.directory.delete(name) {
            return Err(DiskError::Missing);
        }
        if syncs_directory { self.sync_directory() } else { Ok(()) }
    }

    /// Creates a hard link.
    pub(super) fn link(&mut self, name: &str, other: &str) -> Result<(), DiskError> {
        if self.is_frozen {
            return Err(DiskError::Dead);
        }
        let inode = self.directory.find(name).ok_or(DiskError::Missing)?;
        if self.directory.find(other).is_some() {
            return Err(DiskError::Taken);
        }
        self.directory.create(other, inode);
        Ok(())
    }

    /// Moves a file to another name, and syncs the directory. The process may die between the two.
    pub(super) fn rename(&mut self, name: &str, other: &str) -> Result<(), DiskError> {
        if self.is_frozen {
            return Err(DiskError::Dead);
        }
        let inode = self.directory.find(name).ok_or(DiskError::Missing)?;
        self.directory.create(other, inode);
        self.directory.delete(name);
        // A power cut then keeps or loses these two changes together.
        self.directory.join();
        self.counts.syncs += 1;
        self.is_frozen = self.trouble.dies_at_sync == Some(self.counts.syncs);
        self.sync_directory()
    }

    /// Whether a file has this name, even an empty one.
    pub(super) fn has(&self, name: &str) -> bool {
        self.directory.find(name).is_some()
    }

    /// A file as processes see it.
    pub(super) fn file(&self, name: &str) -> Option<&[u8]> {
        self.directory.find(name).map(|inode| self.files[&inode].view())
    }

    pub(super) fn sync_directory(&mut self) -> Result<(), DiskError> {
        if self.is_frozen {
            return Err(DiskError::Dead);
        }
        if !self.omissions.directory_syncs {
            self.directory.sync();
            self.drop_unlinked_files();
        }
        Ok(())
    }

    /// Whether the file exists and is not empty. SQLite's VFS for POSIX also treats an empty file as missing.
    pub(super) fn exists(&self, name: &str) -> bool {
        self.directory.find(name).is_some_and(|inode| self.files[&inode].size() > 0)
    }

    fn other_locks(&self, handle: Handle, inode: Inode) -> Vec<HeldLocks> {
        let others = self.open.iter().enumerate().filter(|(slot, _)| *slot != handle.slot);
        others.filter_map(|(_, open)| open.as_ref()).filter(|open| open.inode == inode).map(|open| open.held).collect()
    }

    pub(super) fn lock(&mut self, handle: Handle, level: Level) -> Result<(), DiskError> {
        let inode = self.live_file(handle)?.inode;
        let others = self.other_locks(handle, inode);
        if self.live_file(handle)?.held.lock(level, &others) { Ok(()) } else { Err(DiskError::Busy) }
    }

    pub(super) fn unlock(&mut self, handle: Handle, level: Level) -> Result<(), DiskError> {
        let held = &mut self.live_file(handle)?.held;
        held.level = held.level.min(level);
        Ok(())
    }

    pub(super) fn is_reserved(&mut self, handle: Handle) -> Result<bool, DiskError> {
        let (inode, mine) = {
            let open = self.live_file(handle)?;
            (open.inode, open.held.level)
        };
        let highest = self.other_locks(handle, inode).iter().map(|other| other.level).max().unwrap_or_default();
        Ok(mine.max(highest) >= Level::Reserved)
    }

    pub(super) fn lock_slots(&mut self, handle: Handle, mask: u16, slot: Slot) -> Result<(), DiskError> {
        let inode = self.live_file(handle)?.inode;
        let others = self.other_locks(handle, inode);
        if self.live_file(handle)?.held.lock_slots(mask, slot, &others) { Ok(()) } else { Err(DiskError::Busy) }
    }

    /// Adds the time of a sleep to the delay of the current calls.
    pub(super) fn sleep(&mut self, us: u64) {
        self.counts.extra_us += us;
    }

    /// A random number for SQLite, drawn from the run's seed.
    pub(super) fn noise(&mut self) -> u64 {
        self.draws.count += 1;
        self.draws.chance.number("noise", &(self.draws.context, self.draws.count))
    }
}

/// The sector size that is reported to SQLite.
pub(super) const fn sector_size() -> i32 {
    SECTOR as i32
}
