//! Reads, writes and syncs a host's own open files, with the faults and delays of its disk.

use core::sync::atomic::Ordering::Relaxed;

use super::{
    inodes,
    journal::{self, Record, What},
    machine::{self, Concern, Disk, disk, happens, is_journaled, takes},
    marks,
    open::{self, OWN, Open, RANDOM, SYNCS, changes},
    paths::{self, PATH_MAX},
    random,
    system::{self, done},
};
use crate::{
    abi::{self, IoVec, errno, nr},
    life::life,
    linux,
    message::{self, Refusal},
    process,
    raw::{self, Arguments, failed},
    signals,
    threads::{self, Wait, Woken},
    waiting,
};

/// The largest file on a disk whose power can be cut, since the journal stores all its bytes a second time.
const SIZE_MAX: u64 = 1 << 30;

const READS: [usize; 5] = [nr::READ, nr::PREAD64, nr::READV, nr::PREADV, nr::PREADV2];

/// Reads or writes one of the host's own files, or the random device. Returns `None` for any other descriptor.
///
/// # Safety
/// `number` is `read`, `write` or one of their forms with an offset or a vector. Its buffer, or its aligned array of
/// `IoVec`s and each buffer in that, has the stated length, and is writable if the call reads the file.
pub(crate) unsafe fn transfer(me: usize, number: usize, arguments: Arguments) -> Option<isize> {
    let open = open::get(arguments[0] as i32)?;
    let reads = READS.contains(&number);
    if open.is(RANDOM) && reads {
        // SAFETY: `number` is one of `READS`, so the caller guarantees that its buffers are writable.
        return Some(unsafe { read_random(number, arguments) });
    }
    if open.is(RANDOM) && number == nr::WRITE {
        return Some(arguments[2] as isize);
    }
    let disk = disk().filter(|_| open.is(OWN))?;
    if !open.is_on_disk() {
        // SAFETY: the kernel gets the call unchanged, with the buffers that the caller guarantees.
        let result = unsafe { raw::call(number, arguments) };
        if result > 0 && !reads {
            open.was_written();
        }
        return Some(result);
    }
    if reads {
        let permille = &disk.reads_fail_permille;
        if permille.load(Relaxed) > 0 && happens(Concern::ReadFails, machine::next_read(), permille) {
            return Some(failed(errno::EIO));
        }
        // SAFETY: the kernel gets the read unchanged, and fills the buffers that the caller guarantees to be writable.
        return Some(unsafe { raw::call(number, arguments) });
    }
    // SAFETY: `number` is none of `READS`, so it is a write, and the caller guarantees that its buffers are readable.
    Some(unsafe { write(me, disk, open, number, arguments) })
}

/// # Safety
/// For `read` and `pread64`, `base` points to `length` writable bytes. Otherwise it points to `length` aligned
/// `IoVec`s, each of which describes writable memory.
unsafe fn read_random(number: usize, [_, base, length, ..]: Arguments) -> isize {
    let one = [IoVec { base: base as *mut u8, len: length }];
    // SAFETY: the caller guarantees one buffer or an array of `IoVec`s at `base`, as `number` says, and that each
    // buffer is writable. Empty ones, which may be null, are skipped, and only one is borrowed at a time.
    unsafe {
        let parts = if matches!(number, nr::READ | nr::PREAD64) { &one } else { parts(base, length) };
        for part in parts.iter().filter(|part| part.len > 0) {
            random::fill(core::slice::from_raw_parts_mut(part.base, part.len));
        }
        parts.iter().map(|part| part.len).sum::<usize>() as isize
    }
}

/// # Safety
/// Unless `count` is 0, `base` points to `count` aligned `IoVec`s that stay unchanged for `'a`.
pub(crate) unsafe fn parts<'a>(base: usize, count: usize) -> &'a [IoVec] {
    // SAFETY: `count` is not 0 here, so the caller guarantees that many `IoVec`s at `base` for `'a`.
    if count == 0 { &[] } else { unsafe { core::slice::from_raw_parts(base as *const IoVec, count) } }
}

/// Returns a non-empty prefix of `parts` with at most `most` bytes. `parts` must have more. `cut` stores a truncated part.
pub(crate) fn prefix_of<'a>(parts: &'a [IoVec], most: usize, cut: &'a mut IoVec) -> &'a [IoVec] {
    let parts = &parts[parts.iter().take_while(|part| part.len == 0).count()..];
    let mut left = most;
    // This counts the parts that fit whole. Only if there is none is the first one cut.
    match parts.iter().take_while(|part| left.checked_sub(part.len).inspect(|rest| left = *rest).is_some()).count() {
        0 => {
            *cut = IoVec { len: most, ..parts[0] };
            core::slice::from_ref(cut)
        }
        whole => &parts[..whole],
    }
}

/// # Safety
/// For `write` and `pwrite64`, the second argument points to as many readable bytes as the third says. Otherwise it
/// points to that many aligned `IoVec`s, each of which describes readable memory.
unsafe fn write(me: usize, disk: &Disk, open: &Open, number: usize, arguments: Arguments) -> isize {
    /// Flags of `pwritev2`: `RWF_DSYNC` and `RWF_SYNC`, then `RWF_APPEND`.
    const RWF_SYNCS: usize = 2 | 4;
    const RWF_APPEND: usize = 0x10;
    let [fd, base, length, offset, _, flags] = arguments;
    let flags = if number == nr::PWRITEV2 { flags } else { 0 };
    let (fd, one) = (fd as i32, [IoVec { base: base as *mut u8, len: length }]);
    // SAFETY: the call takes a vector, so the caller guarantees `length` aligned `IoVec`s at `base`.
    let parts = if matches!(number, nr::WRITE | nr::PWRITE64) { &one } else { unsafe { parts(base, length) } };
    let (is_limited, is_journaled) = (disk.room_bytes.load(Relaxed) != u64::MAX, is_journaled());
    // To `pwritev2`, the offset -1 means the file's own position.
    let has_offset = !(matches!(number, nr::WRITE | nr::WRITEV) || (number == nr::PWRITEV2 && offset == usize::MAX));
    // The offset of the write. It is only needed to count space or for the journal.
    let at = match () {
        () if !is_limited && !is_journaled => 0,
        () if flags & RWF_APPEND != 0 || raw::flags(fd) as i32 & abi::O_APPEND != 0 => size(fd),
        () if has_offset => offset as u64,
        () => system::seek(fd, 0, 1).max(0) as u64,
    };
    let mut end = parts.iter().fold(at, |end, part| end.saturating_add(part.len as u64));
    // A disk that fills up takes only as much as fits, which is a short write.
    let (mut arguments, mut first) = (arguments, one[0]);
    let limit = if is_limited { size(fd).saturating_add(disk.room_bytes.load(Relaxed)) } else { u64::MAX };
    let fits_partly = (at + 1..end).contains(&limit);
    if fits_partly && linux::rules().has_quirks {
        let short = prefix_of(parts, (limit - at) as usize, &mut first);
        end = at + short.iter().map(|part| part.len as u64).sum::<u64>();
        let is_single = matches!(number, nr::WRITE | nr::PWRITE64);
        [arguments[1], arguments[2]] =
            if is_single { [base, short[0].len] } else { [short.as_ptr() as usize, short.len()] };
    }
    if let Err(error) = check_size(end).and_then(|()| reserve_space(disk, fd, end)) {
        return failed(error);
    }
    // SAFETY: the kernel gets the write or its beginning, and only reads the buffers that the caller guarantees.
    let written = unsafe { raw::call(number, arguments) };
    if written > 0 {
        if at + (written as u64) < end {
            super::room::check();
        }
        open.was_written();
        if is_journaled {
            // SAFETY: `parts` describes the buffers that the caller guarantees, from which the kernel has just read
            // `written` bytes. No other thread has had a turn since.
            unsafe { journal_write(open.file.load(Relaxed), at, parts, written as usize) };
        }
        // Another thread may close the file meanwhile.
        let synced = (open.is(SYNCS) || flags & RWF_SYNCS != 0).then(|| open.file.load(Relaxed));
        if synced.is_some() {
            open::flush_mtime(fd, open);
        }
        takes(me, disk.write_ns.load(Relaxed));
        if let Some(Err(error)) = synced.map(|file| sync_file(me, file)) {
            return failed(error);
        }
    }
    written
}

/// # Safety
/// The first `left` bytes that `parts` describes are readable.
unsafe fn journal_write(file: u32, mut at: u64, parts: &[IoVec], mut left: usize) {
    for part in parts {
        let length = part.len.min(left);
        if length > 0 {
            // SAFETY: `length` is within this part and within the first `left` bytes, which the caller guarantees to be
            // readable.
            unsafe { journal::note_at(Record::of(What::Write, file, at), part.base as usize, length) };
        }
        at += length as u64;
        left -= length;
    }
}

/// Checks that a file may grow to this size.
fn check_size(size: u64) -> Result<(), i32> {
    if size <= SIZE_MAX || !is_journaled() {
        return Ok(());
    }
    message::refuse(Refusal::LargeFile, &[]);
    Err(errno::EFBIG)
}

fn size(fd: i32) -> u64 {
    system::status_of(fd).map_or(0, |status| status.size as u64)
}

/// Takes from the free space what a file needs to grow to `end`, or fails with `ENOSPC`.
fn reserve_space(disk: &Disk, fd: i32, end: u64) -> Result<(), i32> {
    let free_bytes = disk.room_bytes.load(Relaxed);
    if free_bytes == u64::MAX {
        return Ok(());
    }
    let growth = end.saturating_sub(size(fd));
    disk.room_bytes.store(free_bytes.checked_sub(growth).ok_or(errno::ENOSPC)?, Relaxed);
    Ok(())
}

/// `fsync` and `fdatasync`. The kernel need not write anything: the supervisor decides what survives a power cut.
pub(crate) fn sync(me: usize, fd: i32) -> Result<isize, i32> {
    if open::is_in_memory(fd) {
        return Ok(0);
    }
    let Some(open) = open::get(fd).filter(|open| open.is(OWN)) else {
        // SAFETY: the closure follows no pointer of the program.
        return sync_file(me, unsafe { crate::threads::stack::on_library_stack(|| number_by_path(fd)) }??);
    };
    open::flush_mtime(fd, open);
    sync_file(me, open.file.load(Relaxed))
}

/// Syncs the file with this number. 0 means a real file, for which the sync only takes time.
pub(super) fn sync_file(me: usize, file: u32) -> Result<isize, i32> {
    let Some(disk) = disk() else { return Err(errno::ENOSYS) };
    if inodes::is_in_memory(file) {
        return Ok(0);
    }
    super::mapped::before_sync(Some(file));
    life().has_synced.set(true);
    let call = machine::next_sync();
    if is_journaled() && file != 0 {
        journal::note(Record::of(What::SyncBegins, file, call), &[]);
    }
    let stall = if happens(Concern::SyncStalls, call, &disk.syncs_stall_permille) { &disk.stall_ns } else { &NO_STALL };
    takes(me, disk.sync_ns.load(Relaxed) + stall.load(Relaxed));
    let fails = happens(Concern::SyncFails, call, &disk.syncs_fail_permille);
    let lies = happens(Concern::SyncLies, call, &disk.syncs_lie_permille);
    // A sync that lies leaves no record, unless it also fails.
    if is_journaled() && (fails || !lies) && file != 0 {
        let what = if fails { What::SyncFailed } else { What::Sync };
        journal::note(Record::of(what, file, call), &[]);
    }
    if fails { Err(errno::EIO) } else { Ok(0) }
}

static NO_STALL: core::sync::atomic::AtomicU64 = core::sync::atomic::AtomicU64::new(0);

/// Returns the number of a file that was not opened as the host's own, or 0. A lower file may have been copied up since.
fn number_by_path(fd: i32) -> Result<u32, i32> {
    let status = system::status_of(fd)?;
    if !status.is(abi::S_IFDIR) && super::lower::entry(&status).is_none() {
        return if status.is(abi::S_IFREG) { Ok(0) } else { Err(errno::EINVAL) };
    }
    let mut path = [0; PATH_MAX];
    let length = paths::path_of(fd, &mut path).max(0) as usize;
    let length = paths::to_name(&mut path, length);
    let place = paths::find(abi::AT_FDCWD, &path[..length], paths::Last::Followed, false)?;
    let own = system::status(&place.upper(), abi::AT_SYMLINK_NOFOLLOW);
    Ok(own.ok().as_ref().and_then(marks::number).unwrap_or(0))
}

/// `ftruncate`
pub(crate) fn resize(fd: i32, size: usize) -> Result<isize, i32> {
    // The supervisor reads the host's output, so it is never truncated.
    if open::get(fd).is_none() && crate::output::is_open_as(fd) {
        return Ok(0);
    }
    if open::get(fd).is_some_and(Open::is_on_disk) {
        check_size(size as u64)?;
    }
    let before = machine::space_of(|| system::status_of(fd));
    done(system::resize(fd, size))?;
    machine::free_space(before.saturating_sub(size as u64));
    if let Some(open) = open::get(fd) {
        changes(fd, Record::of(What::Resize, open.file.load(Relaxed), size as u64), &[]);
    }
    Ok(0)
}

/// `truncate`
pub(crate) fn resize_path(path: &[u8], size: usize) -> Result<isize, i32> {
    let fd = open::open(abi::AT_FDCWD, path, abi::O_WRONLY | abi::CLOEXEC, 0)? as i32;
    let result = resize(fd, size);
    crate::descriptors::remove(fd);
    raw::close(fd);
    result
}

/// `fallocate`
pub(crate) fn allocate(fd: i32, arguments: Arguments) -> Result<isize, i32> {
    const KEEPS_SIZE: usize = 1;
    let [_, mode, offset, length, ..] = arguments;
    let own = open::get(fd).filter(|open| open.is(OWN)).zip(disk());
    let on_disk = own.filter(|(open, _)| open.is_on_disk());
    // Other modes cannot be journaled. Programs fall back to writing zeros.
    if mode & !KEEPS_SIZE != 0 && on_disk.is_some() && is_journaled() {
        return Err(errno::EOPNOTSUPP);
    }
    let before = size(fd);
    if let Some((_, disk)) = on_disk {
        check_size((offset + length) as u64)?;
        reserve_space(disk, fd, (offset + length) as u64)?;
    }
    // The simulation counts the space, and the real file stays sparse.
    if own.is_none() || mode & !KEEPS_SIZE != 0 || length as isize <= 0 {
        // SAFETY: `fallocate` takes a file descriptor, a mode, an offset and a length, and no pointer.
        done(unsafe { raw::call(nr::FALLOCATE, arguments) })?;
    } else if mode == 0 && (offset + length) as u64 > before {
        done(system::resize(fd, offset + length))?;
    }
    let after = size(fd);
    if let Some((open, _)) = own.filter(|_| before != after) {
        changes(fd, Record::of(What::Resize, open.file.load(Relaxed), after), &[]);
    }
    Ok(0)
}

/// `sendfile` and `copy_file_range`, by reading and writing. A null offset means the file's own position.
///
/// # Safety
/// `from_at` and `to_at` are each null or point to an aligned, writable `i64`, and not both to the same one.
pub(crate) unsafe fn copy(me: usize, from: i32, from_at: usize, to: i32, to_at: usize, count: usize) -> isize {
    let (mut buffer, mut copied, mut result) = ([0_u8; 16_384], 0, 0);
    // SAFETY: the caller guarantees that each pointer is null or points to an aligned `i64` of its own.
    let (from_at, to_at) = unsafe { ((from_at as *mut i64).as_mut(), (to_at as *mut i64).as_mut()) };
    let mut read_at = from_at.as_deref().copied().unwrap_or_else(|| system::seek(from, 0, 1) as i64);
    let mut write_at = to_at.as_deref().copied();
    while copied < count {
        let wanted = buffer.len().min(count - copied);
        let read = [from as usize, buffer.as_mut_ptr() as usize, wanted, read_at as usize, 0, 0];
        // SAFETY: `pread64` writes at most `wanted` bytes to the local `buffer`, which is at least that long.
        result = unsafe { transfer(me, nr::PREAD64, read).unwrap_or_else(|| raw::call(nr::PREAD64, read)) };
        if result <= 0 {
            break;
        }
        let number = if write_at.is_some() { nr::PWRITE64 } else { nr::WRITE };
        let bytes = [to as usize, buffer.as_ptr() as usize, result as usize, write_at.unwrap_or(0) as usize, 0, 0];
        // SAFETY: the write reads `result` bytes of the local `buffer`, which is what the read above has put there.
        result = unsafe { transfer(me, number, bytes).unwrap_or_else(|| waiting::transfer(me, number, bytes)) };
        if result <= 0 {
            break;
        }
        copied += result as usize;
        read_at += result as i64;
        write_at = write_at.map(|at| at + result as i64);
    }
    match from_at {
        Some(offset) => *offset = read_at,
        None => drop(system::seek(from, read_at, 0)),
    }
    if let Some((offset, at)) = to_at.zip(write_at) {
        *offset = at;
    }
    if copied > 0 { copied as isize } else { result }
}

/// `splice` between a file and a pipe, a page at a time. Other uses are refused, and programs then read and write instead.
///
/// # Safety
/// As for [`copy`].
pub(crate) unsafe fn splice(me: usize, [from, from_at, to, to_at, count, flags]: Arguments) -> isize {
    const NONBLOCKING: usize = 2;
    let mut page = [0_u8; 4_096];
    let (count, bytes) = (count.min(page.len()), page.as_mut_ptr() as usize);
    let kind = |fd: usize| system::status_of(fd as i32).map_or(0, |status| status.mode() & abi::S_IFMT);
    // SAFETY: the caller guarantees the offsets. `bytes` is the local `page`, of which no more is written than was read.
    unsafe {
        match (kind(from), kind(to), flags & NONBLOCKING) {
            (abi::S_IFREG, abi::S_IFIFO, 0) => copy(me, from as i32, from_at, to as i32, 0, count),
            (abi::S_IFIFO, abi::S_IFREG, 0) => {
                let read = waiting::transfer(me, nr::READ, [from, bytes, count, 0, 0, 0]);
                let at = (to_at as *mut i64).as_mut();
                let number = if at.is_some() { nr::PWRITE64 } else { nr::WRITE };
                let write = [to, bytes, read as usize, at.as_deref().map_or(0, |at| *at as usize), 0, 0];
                let written = if read <= 0 {
                    read
                } else {
                    transfer(me, number, write).unwrap_or_else(|| raw::call(number, write))
                };
                if let Some(at) = at {
                    *at += written.max(0) as i64;
                }
                written
            }
            _ => process::refuses(b"splice", errno::EINVAL),
        }
    }
}

/// `flock`. A blocking call is retried, so that others get their turn meanwhile.
pub(crate) fn lock(me: usize, fd: usize, operation: usize) -> isize {
    loop {
        let result = super::lower_locks::try_lock(fd as i32, operation);
        if result != failed(errno::EAGAIN) || operation as i32 & abi::LOCK_NB != 0 {
            return result;
        }
        if let Some(interrupted) = await_lock(me) {
            return interrupted;
        }
    }
}

/// Waits a millisecond before a lock is tried again. If a signal arrives, returns the call's result.
pub(crate) fn await_lock(me: usize) -> Option<isize> {
    match threads::wait(me, Wait::Time, Some(threads::now_ns() + 1_000_000)) {
        Woken::Interrupted { restarts } => Some(signals::interrupted(restarts)),
        _ => None,
    }
}

/// `sync` and `syncfs`
pub(crate) fn sync_all(me: usize) -> isize {
    super::mapped::before_sync(None);
    life().has_synced.set(true);
    if is_journaled() {
        journal::note(Record::of(What::Sync, journal::EVERYTHING, 0), &[]);
    }
    takes(me, disk().map_or(0, |disk| disk.sync_ns.load(Relaxed)));
    0
}
