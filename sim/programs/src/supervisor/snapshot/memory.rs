//! Saves and restores the mappings that a fork does not copy: shared ones, and those that a program excludes with `madvise`.
//!
//! Shared memory that no path or descriptor refers to is moved into a file of the keeper, which can then roll it back.

use std::{
    collections::{BTreeMap, btree_map::Entry},
    fs::{self, File},
    io,
    ops::Range,
    os::unix::fs::MetadataExt as _,
    path::{Path, PathBuf},
};

use dacapo_preload::{abi::nr, orders::BUFFER_BYTES};
use rustix::fs::{FlockOperation, MemfdFlags, OFlags, flock, memfd_create};

use super::{
    ensure, number_after,
    remote::Remote,
    store::{Store, open_own},
    tree::Tree,
    unsupported,
};

/// What `/proc` calls memory that was mapped with `MAP_SHARED | MAP_ANONYMOUS`.
const ANONYMOUS: &str = "/dev/zero (deleted)";

/// Each entry is a flag in `VmFlags`, the advice that sets it, and the advice that clears it.
const ADVICE: [(&str, i32, i32); 2] =
    [("dc", libc::MADV_DONTFORK, libc::MADV_DOFORK), ("wf", libc::MADV_WIPEONFORK, libc::MADV_KEEPONFORK)];

/// What the forked copies of processes need. Each entry begins with the index of its process.
#[derive(Default)]
pub(super) struct Memory {
    /// Shared mappings of files that a rollback may replace.
    disk_mappings: Vec<(usize, Mapping)>,
    /// The arguments of `madvise`.
    advice: Vec<(usize, [usize; 3])>,
}

#[derive(Clone)]
struct Mapping {
    start: usize,
    bytes: usize,
    offset: usize,
    inode: u64,
    path: PathBuf,
    flags: String,
    page_bytes: usize,
    /// The operation that retakes an `flock` which has outlived the descriptor of this mapping. A JVM has such a lock.
    lock: Option<FlockOperation>,
}

/// Shared memory that was moved, by its original path and inode: its new file, and the ranges that were copied.
type MovedMemory = BTreeMap<(PathBuf, u64), (File, Vec<Range<usize>>)>;

impl Memory {
    pub(super) fn capture(processes: &[Remote<'_>], tree: &mut Tree, store: &mut Store) -> io::Result<Self> {
        let (mut memory, mut moved) = (Self::default(), MovedMemory::new());
        store.charge(private_bytes(std::process::id())?)?;
        for (index, process) in processes.iter().enumerate() {
            store.charge(private_bytes(process.pid)?)?;
            for mapping in Mapping::read_all(process.pid)? {
                let can_stay =
                    memory.track((index, process), &mapping, tree, store).map_err(|error| process.blame(&error))?;
                if !can_stay {
                    mapping.move_to_file(process, &mut moved).map_err(|error| process.blame(&error))?;
                }
                for (_, sets, clears) in ADVICE.iter().filter(|(flag, ..)| mapping.has(flag)) {
                    process.call(nr::MADVISE, &[mapping.start, mapping.bytes, *clears as usize])?;
                    memory.advice.push((index, [mapping.start, mapping.bytes, *sets as usize]));
                }
            }
        }
        for (file, _) in moved.values() {
            store.add_unnamed(file)?;
        }
        Ok(memory)
    }

    pub(super) fn restore(&self, processes: &[Remote<'_>]) -> io::Result<()> {
        for (index, mapping) in &self.disk_mappings {
            // The frozen process keeps the original file alive, so no other file can have its inode number.
            if mapping.lock.is_some() || mapping.path.metadata()?.ino() != mapping.inode {
                mapping.remap(&processes[*index])?;
            }
        }
        for (index, arguments) in &self.advice {
            processes[*index].call(nr::MADVISE, arguments)?;
        }
        Ok(())
    }

    /// Registers a mapping. Returns whether it can stay as it is: it is private, it cannot change, or its file is rolled back.
    fn track(
        &mut self,
        (index, process): (usize, &Remote<'_>),
        mapping: &Mapping,
        tree: &mut Tree,
        store: &Store,
    ) -> io::Result<bool> {
        // In `VmFlags`, `ms` means "may share", and `mw` means "may write".
        let (is_shared, is_on_disk) = (mapping.has("ms"), mapping.path.starts_with(&tree.root));
        if is_on_disk {
            // The file may have lost the name by which it was mapped, and have another.
            let path = tree.path_of(mapping.inode).unwrap_or(&mapping.path).to_owned();
            if let Some(inode) = tree.record_mapping(&path, is_shared, mapping.has("mw")) {
                if is_shared {
                    let mut named = Mapping { inode, path, ..mapping.clone() };
                    named.take_lock(process)?;
                    self.disk_mappings.push((index, named));
                }
                return Ok(true);
            }
        }
        if !is_shared {
            return Ok(true);
        }
        let (label, same_name) = (mapping.path.to_string_lossy(), store.unnamed_inodes(&mapping.path));
        if same_name.contains(&mapping.inode) {
            return Ok(true);
        }
        let is_deleted = is_on_disk && label.ends_with(" (deleted)") && same_name.is_empty();
        if is_deleted || label == ANONYMOUS || label.starts_with("/memfd:") {
            return Ok(false);
        }
        ensure(!is_on_disk && !mapping.has("mw"), "shared memory of an unknown kind").map(|()| true)
    }
}

impl Mapping {
    fn read_all(pid: u32) -> io::Result<Vec<Self>> {
        let text = fs::read_to_string(format!("/proc/{pid}/smaps"))?;
        let (mut rest, mut all) = (text.as_str(), Vec::new());
        while !rest.is_empty() {
            all.push(Self::parse(&mut rest).ok_or_else(|| unsupported("a kernel whose `smaps` has another form"))?);
        }
        Ok(all)
    }

    /// Takes the first entry off the text of `smaps`.
    fn parse(text: &mut &str) -> Option<Self> {
        let (head, rest) = text.split_once('\n')?;
        let (figures, rest) = rest.split_once("VmFlags:")?;
        let (flags, rest) = rest.split_once('\n')?;
        *text = rest;
        // The head is `start-end permissions offset device inode path`.
        let mut words = head.splitn(6, ' ');
        let hex = |word| usize::from_str_radix(word, 16).ok();
        let (start, end) = words.next()?.split_once('-')?;
        Some(Self {
            start: hex(start)?,
            bytes: hex(end)? - hex(start)?,
            offset: hex(words.nth(1)?)?,
            inode: words.nth(1)?.parse().ok()?,
            path: words.next().unwrap_or_default().trim_start().into(),
            flags: flags.to_owned(),
            lock: None,
            page_bytes: number_after(figures, "KernelPageSize:", 10).ok()? as usize * 1_024,
        })
    }

    /// Whether the mapping has this flag in `VmFlags`. A substring search is enough, since each flag has two letters.
    fn has(&self, flag: &str) -> bool {
        self.flags.contains(flag)
    }

    /// Takes the mapping's lock away from the process, if it holds one. The locks of descriptors are already released.
    fn take_lock(&mut self, process: &Remote<'_>) -> io::Result<()> {
        // The lock is found by trying which locks a new description can take. Mapping the file anew then releases it.
        let (shared, exclusive) = (FlockOperation::NonBlockingLockShared, FlockOperation::NonBlockingLockExclusive);
        let can_take = |lock| open_own(&self.path, OFlags::RDONLY).map(|file| flock(file, lock).is_ok());
        if can_take(exclusive)? {
            return Ok(());
        }
        let lock = if can_take(shared)? { shared } else { exclusive };
        self.remap(process)?;
        ensure(can_take(exclusive)?, "a lock that several mappings hold")?;
        self.lock = Some(lock);
        Ok(())
    }

    /// Maps the file at its path again, through a description of its own.
    fn remap(&self, process: &Remote<'_>) -> io::Result<()> {
        let file = open_own(&self.path, if self.has("mw") { OFlags::RDWR } else { OFlags::RDONLY })?;
        if let Some(lock) = self.lock {
            flock(&file, lock)?;
        }
        process.lend(file, |fd| self.replace(process, fd))
    }

    fn move_to_file(&self, process: &Remote<'_>, moved: &mut MovedMemory) -> io::Result<()> {
        let (file, copied) = match moved.entry((self.path.clone(), self.inode)) {
            Entry::Occupied(known) => known.into_mut(),
            Entry::Vacant(new) => new.insert((memfd_create("shared", MemfdFlags::CLOEXEC)?.into(), Vec::new())),
        };
        let range = self.offset..self.offset + self.bytes;
        file.set_len(file.metadata()?.len().max(range.end as u64))?;
        let parts = if copied.contains(&range) { Vec::new() } else { self.used_parts(process)? };
        copied.push(range);
        process.lend(&*file, |fd| {
            for part in parts {
                let arguments = [fd, self.start + part.start, part.len(), self.offset + part.start];
                ensure(process.call(nr::PWRITE64, &arguments)? == part.len(), "shared memory that cannot be read")?;
            }
            self.replace(process, fd)
        })
    }

    /// Returns the parts that may hold data. Reading the others would allocate memory for them.
    fn used_parts(&self, process: &Remote<'_>) -> io::Result<Vec<Range<usize>>> {
        let (mut parts, step) = (Vec::new(), BUFFER_BYTES * self.page_bytes);
        for mut at in (0..self.bytes).step_by(step) {
            let bytes = step.min(self.bytes - at);
            // A byte for each page, whose lowest bit says that it is in memory. Only anonymous memory is asked about.
            let mut pages = vec![1; bytes / self.page_bytes];
            if self.path == Path::new(ANONYMOUS) {
                process.call_with(nr::MINCORE, &[self.start + at, bytes], &mut pages)?;
            }
            for alike in pages.chunk_by(|one, next| one == next) {
                let end = at + alike.len() * self.page_bytes;
                parts.extend((alike[0] & 1 == 1).then_some(at..end));
                at = end;
            }
        }
        // To `mincore`, a page in the swap looks like one that was never used.
        let sums = fs::read_to_string(format!("/proc/{}/smaps_rollup", process.pid))?;
        ensure(number_after(&sums, "Swap:", 10)? == 0, "memory that is swapped out").map(|()| parts)
    }

    /// Maps the same range of another file in its place.
    fn replace(&self, process: &Remote<'_>, fd: usize) -> io::Result<usize> {
        let rights = [("rd", libc::PROT_READ), ("wr", libc::PROT_WRITE), ("ex", libc::PROT_EXEC)];
        let rights: i32 = rights.iter().filter(|(flag, _)| self.has(flag)).map(|(_, right)| right).sum();
        let flags = (libc::MAP_SHARED | libc::MAP_FIXED) as usize;
        process.call(nr::MMAP, &[self.start, self.bytes, rights as usize, flags, fd, self.offset])
    }
}

/// Returns a process's share of the memory that belongs to no file.
pub(in crate::supervisor) fn private_bytes(pid: u32) -> io::Result<u64> {
    let sums = fs::read_to_string(format!("/proc/{pid}/smaps_rollup"))?;
    Ok(number_after(&sums, "Pss_Anon:", 10).or_else(|_| number_after(&sums, "Anonymous:", 10))? * 1_024)
}
