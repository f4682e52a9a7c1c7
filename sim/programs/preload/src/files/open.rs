//! Opens files, and tracks the open ones. A host's *own* files are on its disk. Any other file is copied there before it is changed.

use core::{
    ffi::CStr,
    sync::atomic::{AtomicU32, AtomicU64, Ordering::Relaxed},
};

use super::{
    inodes,
    journal::{self, DURABLE, Record, What},
    known, lower,
    machine::{self, is_journaled, wall},
    made_up, marks, mounts, owners,
    paths::{self, Last, PathTarget, Place},
    pending, permissions, processes, provided, real,
    system::{self, Status, done},
    translation::folder_of,
};
use crate::{
    abi::{self, errno, nr},
    descriptors::{self, Kind, kind::terminal},
    life::life,
    message::{self, Message, Refusal},
    raw,
    shared_page::FDS_MAX,
    signals,
    threads::{self, Wait, Woken},
    waiting,
};

/// Flag: the file is on the host's own disk.
pub(crate) const OWN: u32 = 1;
/// Flag: the file is the random device.
pub(crate) const RANDOM: u32 = 2;
/// Flag: the file was written since its stored `mtime` was last set.
pub(crate) const CHANGED: u32 = 8;
/// Flag: a writable mapping of the file has already been handled for the journal.
pub(crate) const SAID: u32 = 16;
/// Flag: what is written is on the disk when the call returns.
pub(crate) const SYNCS: u32 = 32;
/// Flag: the file is the host's own, and in a tmpfs.
const IN_MEMORY: u32 = 64;
/// From this bit on, the flags hold the index of the mount through which the file was opened.
const MOUNT_SHIFT: u32 = 16;

/// Python takes about half a second to compile this many modules. A host that finds no bytecode for so many reports that.
const UNCOMPILED_MAX: u32 = 100;

/// The simulation's state of an open file that is the host's own, or the random device.
pub(crate) struct Open {
    /// The flags above.
    pub(crate) flags: AtomicU32,
    /// Its simulated inode number, if it is the host's own.
    pub(crate) file: AtomicU32,
    /// When it was last written to.
    pub(crate) changed_ns: AtomicU64,
}

impl Open {
    /// Whether it has one of these flags.
    pub(crate) fn is(&self, flags: u32) -> bool {
        self.flags.load(Relaxed) & flags != 0
    }

    pub(super) fn number(&self) -> u32 {
        self.file.load(Relaxed)
    }

    pub(super) fn mount(&self) -> usize {
        (self.flags.load(Relaxed) >> MOUNT_SHIFT) as usize
    }

    pub(crate) fn is_on_disk(&self) -> bool {
        self.flags.load(Relaxed) & (OWN | IN_MEMORY) == OWN
    }

    /// Records that the content has just changed.
    pub(super) fn was_written(&self) {
        self.changed_ns.store(threads::now_ns(), Relaxed);
        self.flags.fetch_or(CHANGED, Relaxed);
        inodes::touch(self.file.load(Relaxed));
    }
}

/// Returns the simulation's state of an open file, if it has any.
pub(crate) fn get(fd: i32) -> Option<&'static Open> {
    let description = descriptors::description(fd)?;
    matches!(description.kind.get(), Kind::File).then_some(&description.file)
}

/// Whether an open file is in `/dev/shm`, or was made by `memfd_create`.
pub(super) fn is_in_memory(fd: i32) -> bool {
    let is_memfd = || {
        let mut start = [0; 7];
        paths::path_of(fd, &mut start);
        start == *b"/memfd:"
    };
    get(fd).map_or_else(is_memfd, |open| open.is(IN_MEMORY))
}

/// Sets `st_ctime` of an open file to now.
pub(super) fn touch(fd: i32) {
    match get(fd) {
        Some(open) => inodes::touch(open.file.load(Relaxed)),
        None => inodes::touch_file(&system::status_of(fd).unwrap_or_default()),
    }
}

/// Creates the simulation's state for a new descriptor. A descriptor beyond the table is left to the kernel.
fn install(fd: i32, flags: u32, file: u32) -> Result<(), i32> {
    if (fd as usize) < FDS_MAX {
        let open = &descriptors::install(fd, Kind::File)?.file;
        open.file.store(file, Relaxed);
        open.flags.store(if inodes::is_in_memory(file) { flags | IN_MEMORY } else { flags }, Relaxed);
    }
    Ok(())
}

/// Stores the time of the last write through this descriptor as the file's `mtime`.
pub(crate) fn flush_mtime(fd: i32, open: &Open) {
    if open.flags.fetch_and(!CHANGED, Relaxed) & CHANGED != 0 {
        system::set_times_of(fd, None, Some(marks::shifted(wall(open.changed_ns.load(Relaxed)))));
    }
}

/// Returns when this process last wrote to a file, if it has since the last call.
pub(crate) fn changed_ns(file: u32) -> Option<u64> {
    let files = descriptors::all().filter_map(|(fd, _)| get(fd));
    let changed = files.filter(|open| open.is(CHANGED) && open.file.load(Relaxed) == file);
    changed.fold(None, |last, open| {
        open.flags.fetch_and(!CHANGED, Relaxed);
        last.max(Some(open.changed_ns.load(Relaxed)))
    })
}

/// `openat`
pub(crate) fn open(folder: i32, path: &[u8], flags: i32, mode: u32) -> Result<isize, i32> {
    crate::musl::restore_variable();
    crate::head_start::on_open(path);
    // An image need not have the folder of the file of assertions.
    if path == crate::output::ASSERTIONS.as_bytes() && lower::is_image() {
        return done(crate::output::open(flags));
    }
    let opened = made_up::open_thread_name(path).map_or_else(|| open_visible(folder, path, flags, mode), done);
    if opened == Err(errno::ENOENT)
        && let Some(name) = super::visible::withheld(path)
    {
        let rest = if name == path { "" } else { "…" };
        message::refuse(Refusal::RealPath, &[name, rest.as_bytes()]);
    }
    // `change` returns the previous count, so the message is sent only once: when the limit is reached.
    if opened == Err(errno::ENOENT)
        && path.ends_with(b".pyc")
        && life().uncompiled.change(|count| UNCOMPILED_MAX.min(count + 1)) + 1 == UNCOMPILED_MAX
    {
        Message::Uncompiled(path).send_quietly();
    }
    opened
}

fn open_visible(folder: i32, path: &[u8], flags: i32, mode: u32) -> Result<isize, i32> {
    if paths::root().is_empty() && !made_up::is_random(path) {
        // The host has no disk of its own. This error makes the caller pass the call to the kernel.
        return Err(errno::ENOSYS);
    }
    let has = |flag: i32| flags & flag != 0;
    let is_exclusive = has(abi::O_CREAT) && has(abi::O_EXCL);
    if !is_exclusive
        && !has(abi::O_PATH | abi::O_TMPFILE)
        && let Some(fd) = open_fast(folder, path, flags)
    {
        return Ok(fd);
    }
    let last = if has(abi::O_NOFOLLOW) || is_exclusive { Last::Kept } else { Last::Followed };
    let mut place = paths::find(folder, path, last, has(abi::O_CREAT))?;
    if place.found != PathTarget::Own
        && let Some(fd) = made_up::open(place.name(), flags)
    {
        if fd >= 0 && made_up::is_random(place.name()) {
            install(fd as i32, RANDOM, 0)?;
        }
        return done(fd);
    }
    let writes = has(abi::O_WRONLY | abi::O_RDWR | abi::O_TRUNC | abi::O_TMPFILE);
    if place.is_system() {
        return open_system(&place, flags, mode, writes);
    }
    if place.found != PathTarget::Nothing && (!is_exclusive || has(abi::O_TMPFILE)) {
        permissions::may_open(&place, flags)?;
    }
    if has(abi::O_TMPFILE) {
        own(&mut place)?;
        let fd = done(system::open(&place.upper(), flags | abi::O_NOATIME, mode))?;
        let file = marks::mark_open(fd as i32);
        inodes::locate(file, place.name());
        owners::create(file, paths::link_of(fd as i32).as_text(), place.name(), abi::S_IFREG | mode & 0o7777);
        install(fd as i32, flags_of(flags), file)?;
        return Ok(fd);
    }
    // `Real` is a file of the lower layer: the real machine or the image. It is copied before it is written to.
    match place.found {
        PathTarget::Nothing if has(abi::O_CREAT) && path.ends_with(b"/") => return Err(errno::EISDIR),
        PathTarget::Nothing if has(abi::O_CREAT) => return create(&mut place, flags, mode),
        PathTarget::Nothing => return Err(errno::ENOENT),
        PathTarget::Real if is_exclusive => return Err(errno::EEXIST),
        PathTarget::Real if !writes => return done(system::open(&place.lower(), flags & !abi::O_CREAT, 0)),
        PathTarget::Real if has(abi::O_PATH) => return done(system::open(&place.lower(), flags, 0)),
        PathTarget::Real => own(&mut place)?,
        PathTarget::Own => {}
    }
    if has(abi::O_PATH) {
        // It can be opened again through `/proc`.
        pending::fill(&place.upper());
        return done(system::open(&place.upper(), flags, mode));
    }
    loop {
        match open_own(&place, flags, mode) {
            // A named pipe that nobody reads yet.
            Err(errno::ENXIO) if !has(abi::NONBLOCK) && system::status(&place.upper(), 0)?.is(abi::S_IFIFO) => {
                crate::life::life().neighbours.has_named_pipe.set(true);
            }
            result => return result,
        }
        if let Woken::Interrupted { restarts } = threads::wait(threads::running_index(), Wait::Anything, None) {
            return Ok(signals::interrupted(restarts));
        }
    }
}

/// Opens an existing own file. The kernel must not wait for the other end of a named pipe, so the reader waits when it reads.
fn open_own(place: &Place, flags: i32, mode: u32) -> Result<isize, i32> {
    let path = &place.upper();
    pending::fill(path);
    let freed = if flags & abi::O_TRUNC == 0 { 0 } else { machine::space_of(|| system::status(path, 0)) };
    let fd = done(system::open(path, flags | abi::O_NOATIME | abi::NONBLOCK, mode))?;
    machine::free_space(freed);
    raw::set_flags(fd as i32, flags | abi::O_NOATIME);
    register(fd as i32, place.name(), flags)?;
    Ok(fd)
}

/// Sets up the state of a file descriptor that this process has received in a message.
pub(crate) fn adopt(fd: i32) {
    /// `/dev/urandom`
    const RANDOM_DEVICE: u32 = 0x109;
    let Ok(status) = system::status_of(fd) else { return };
    let (flags, file) = match marks::number(&status) {
        Some(file) if status.is(abi::S_IFREG) || status.is(abi::S_IFDIR) => (flags_of(raw::flags(fd) as i32), file),
        _ if status.is(abi::S_IFCHR) && status.rdev() == RANDOM_DEVICE => (RANDOM, 0),
        _ => return,
    };
    // If the table is full, the descriptor is dropped, as by Linux, and the trace names the limit.
    let _ = install(fd, flags, file);
}

/// The fast path, which does not walk the path. It works for most existing files, and returns `None` for the others.
fn open_fast(folder: i32, path: &[u8], flags: i32) -> Option<isize> {
    let place = paths::guess(folder, path)?;
    permissions::may_open(&place, flags).ok()?;
    open_own(&place, flags & !abi::O_CREAT | abi::O_NOFOLLOW, 0).ok()
}

/// Sets up the state of an existing own file that was just opened.
fn register(fd: i32, path: &[u8], flags: i32) -> Result<(), i32> {
    // Pipes and sockets get no state.
    let is_file = |status: &Status| status.is(abi::S_IFREG) || status.is(abi::S_IFDIR);
    let Some(status) = system::status_of(fd).ok().filter(is_file) else {
        crate::life::life().neighbours.has_named_pipe.set(true);
        threads::touch_all();
        return Ok(());
    };
    let file = marks::number(&status).unwrap_or_else(|| marks::mark_open(fd));
    inodes::locate(file, path);
    install(fd, flags_of(flags) | (mounts::index_of(path) as u32) << MOUNT_SHIFT, file)?;
    if status.is(abi::S_IFREG) {
        waiting::is_file(fd);
        if flags & abi::O_TRUNC != 0 {
            changes(fd, Record::of(What::Resize, file, 0), &[]);
        }
    }
    Ok(())
}

const fn flags_of(flags: i32) -> u32 {
    /// It is part of `O_SYNC`, too.
    const O_DSYNC: i32 = 0o10_000;
    OWN | if flags & O_DSYNC != 0 { SYNCS } else { 0 }
}

fn create(place: &mut Place, flags: i32, mode: u32) -> Result<isize, i32> {
    let flags = flags | abi::O_NOATIME;
    permissions::may_change_name(place)?;
    prepare(place);
    let fd = done(system::open(&place.upper(), flags, mode))? as i32;
    let file = marks::mark_open(fd);
    record_creation(place, file, abi::S_IFREG, mode);
    crate::observed::on_create(file);
    install(fd, flags_of(flags), file)?;
    waiting::is_file(fd);
    Ok(fd as isize)
}

/// Records a change of an open file: updates its time, and appends the record to the journal.
pub(crate) fn changes(fd: i32, record: Record, bytes: &[u8]) {
    if let Some(open) = get(fd) {
        open.was_written();
    }
    if is_journaled() && !inodes::is_in_memory(record.file) {
        journal::note(record, bytes);
    }
}

/// Applies the umask to the permissions of a new file, if the journal or the table of owners needs the result.
pub(crate) fn masked(mode: u32) -> u32 {
    if !is_journaled() && !owners::are_simulated() {
        return mode;
    }
    let mask = system::set_mask(0);
    system::set_mask(mask);
    mode & 0o7777 & !mask
}

/// Records that the calling process has created a file of this type, and has asked for these permissions.
pub(super) fn record_creation(place: &Place, file: u32, kind: u32, mode: u32) {
    let real = if owners::are_simulated() { owners::real_mode(kind | masked(mode)) } else { masked(mode) };
    named(place, file, kind | real, 0);
    owners::create(file, &place.upper(), folder_of(place.name()), kind | mode & 0o7777);
}

/// Records that the path of `place` now refers to this file.
pub(crate) fn named(place: &Place, file: u32, mode: u32, flags: u64) {
    inodes::locate(file, place.name());
    inodes::touch(file);
    if is_journaled() {
        let path = place.upper();
        let on_disk = path.to_bytes().get(paths::root().len()..).unwrap_or_default();
        journal::note(Record { mode, ..Record::of(What::Name, file, flags) }, on_disk);
    }
}

/// Opens a path in `/proc`, `/sys` or `/dev`. Only what concerns this process alone can be written to.
fn open_system(place: &Place, flags: i32, mode: u32, writes: bool) -> Result<isize, i32> {
    let path = place.name();
    if let Some(file) = provided::File::at(path) {
        return file.open(path, flags);
    }
    if processes::own_descriptor(path).is_some_and(terminal::is_open_as) {
        return terminal::open(flags);
    }
    if writes
        && let Some(real) =
            real::behind(&place.lower(), &mut [0; paths::PATH_MAX]).filter(|_| paths::is_in(path, b"/proc"))
    {
        return open(abi::AT_FDCWD, real, flags, mode);
    }
    // These are links to an open file, which may be a real one.
    if let Some(fd) = [&b"/dev/stdin"[..], b"/dev/stdout", b"/dev/stderr"].iter().position(|known| *known == path) {
        return open(abi::AT_FDCWD, paths::link_of(fd as i32).as_text().to_bytes(), flags, mode);
    }
    let is_harmless = processes::of(path).is_some() || matches!(path, b"/dev/null" | b"/dev/zero" | b"/dev/full");
    if writes && !is_harmless {
        return Err(if place.found == PathTarget::Nothing { errno::ENOENT } else { errno::EACCES });
    }
    if place.found == PathTarget::Nothing {
        return Err(errno::ENOENT);
    }
    let flags =
        if writes && crate::output::is_at(&place.lower()) { flags & !abi::O_TRUNC | abi::O_APPEND } else { flags };
    let fd = done(system::open(&place.lower(), flags & !(abi::O_CREAT | abi::O_EXCL), mode))?;
    // It may be one of the host's own files, open a second time.
    let status = system::status_of(fd as i32).unwrap_or_default();
    if marks::number(&status).is_some() {
        register(fd as i32, path, flags)?;
    }
    Ok(fd)
}

/// Prepares for a new name: creates its folders on the host's disk, and removes a whiteout, the mark of a deleted file.
pub(crate) fn prepare(place: &mut Place) {
    make_folders(place);
    if place.found == PathTarget::Nothing {
        // Only a whiteout can be there.
        system::remove(&place.upper(), 0);
    }
}

/// Creates the folders above a path on the host's own disk. A container's image would have them.
fn make_folders(place: &mut Place) {
    let exists = |folder: &Place| system::status(&folder.upper(), abi::AT_SYMLINK_NOFOLLOW).is_ok();
    if place.folder(exists) {
        return;
    }
    place.folders(|folder| {
        if exists(folder) {
            return;
        }
        make_folder(folder, system::status(&folder.lower(), 0).ok().as_ref());
    });
}

fn make_folder(folder: &Place, lower: Option<&Status>) {
    let mode = lower.map_or(0o755, |status| status.mode() & 0o7777 | 0o700);
    if system::make_folder(&folder.upper(), mode) == 0 {
        known::forget();
        system::set_mode(&folder.upper(), mode);
        let file = marks::mark(&folder.upper());
        named(folder, file, abi::S_IFDIR | mode, DURABLE);
        lower.inspect(|status| owners::copy(file, status));
    }
}

/// Copies a file, folder or link from the lower layer to the host's own disk, unless it is there already.
pub(crate) fn own(place: &mut Place) -> Result<(), i32> {
    match place.found {
        PathTarget::Own => return Ok(()),
        PathTarget::Nothing => return Err(errno::ENOENT),
        PathTarget::Real => {}
    }
    let status = system::status(&place.lower(), abi::AT_SYMLINK_NOFOLLOW)?;
    make_folders(place);
    match status.mode() & abi::S_IFMT {
        abi::S_IFDIR => make_folder(place, Some(&status)),
        abi::S_IFREG => copy_up(place, &status)?,
        abi::S_IFLNK => {
            let mut text = [0; paths::PATH_MAX];
            system::read_link(&place.lower(), &mut text[..paths::PATH_MAX - 1]);
            owners::copy(new_link(place, CStr::from_bytes_until_nul(&text).unwrap_or_default(), DURABLE)?, &status);
        }
        _ => return Err(errno::EACCES),
    }
    place.found = PathTarget::Own;
    Ok(())
}

/// Creates a symbolic link.
pub(crate) fn link(place: &Place, text: &CStr, flags: u64) -> Result<isize, i32> {
    owners::create(new_link(place, text, flags)?, c"", folder_of(place.name()), abi::S_IFLNK | 0o777);
    Ok(0)
}

fn new_link(place: &Place, text: &CStr, flags: u64) -> Result<u32, i32> {
    done(system::make_link(text, &place.upper()))?;
    let file = marks::mark(&place.upper());
    named(place, file, abi::S_IFLNK | 0o777, flags);
    if is_journaled() {
        journal::note(Record::of(What::Write, file, 0), text.to_bytes());
        journal::note(Record::of(What::Sync, file, 0), &[]);
    }
    Ok(file)
}

fn copy_up(place: &Place, status: &Status) -> Result<(), i32> {
    let from = done(system::open(&place.lower(), abi::CLOEXEC, 0))? as i32;
    let flags = abi::O_WRONLY | abi::O_CREAT | abi::O_TRUNC | abi::CLOEXEC;
    let mode = status.mode() & 0o777 | 0o600;
    let to = done(system::open(&place.upper(), flags, mode)).inspect_err(|_| {
        raw::close(from);
    })? as i32;
    system::set_mode(&place.upper(), mode);
    let file = marks::next();
    owners::copy(file, status);
    named(place, file, abi::S_IFREG | mode, DURABLE);
    let (mut buffer, mut at) = ([0; 8_192], 0);
    let result = loop {
        let read = system::read(from, &mut buffer);
        if read <= 0 {
            break read;
        }
        let bytes = &buffer[..read as usize];
        let written = raw::write(to, bytes);
        if written != read {
            super::room::check();
            break written.min(raw::failed(errno::ENOSPC));
        }
        if is_journaled() {
            journal::note(Record::of(What::Write, file, at), bytes);
        }
        at += read as u64;
    };
    if is_journaled() {
        journal::note(Record::of(What::Sync, file, 0), &[]);
    }
    let changed = lower::entry(status).map_or(status.changed, |(_, changed)| changed);
    system::set_times_of(to, Some(marks::of_number(file)), Some(marks::shifted(changed)));
    raw::close(from);
    raw::close(to);
    done(result).map(drop)
}

/// Records in the journal that an own file's permissions have changed.
pub(crate) fn has_mode(place: &Place, mode: u32) {
    record_mode(&system::status(&place.merged(), 0).unwrap_or_default(), mode);
}

pub(super) fn record_mode(status: &Status, mode: u32) {
    if let Some(file) = marks::number(status).filter(|_| is_journaled()) {
        journal::note(Record { mode, ..Record::of(What::Mode, file, 0) }, &[]);
    }
}

/// `fchmod`
pub(crate) fn set_mode(fd: i32, mode: u32) -> Result<isize, i32> {
    if let Some(path) = real::path_of(fd, &mut [0; paths::PATH_MAX]) {
        return super::facts::change(nr::FCHMODAT, abi::AT_FDCWD, path, [mode as usize, 0, 0], 0);
    }
    let status = system::status_of(fd)?;
    let is_own_and_simulated = owners::are_simulated() && marks::number(&status).is_some();
    if is_own_and_simulated || owners::stored(&status).is_some() {
        permissions::check_fd_writable(fd)?;
        return owners::set_mode(paths::link_of(fd).as_text(), &status, mode);
    }
    // SAFETY: `fchmod` takes a file descriptor and a mode, and no pointer.
    done(unsafe { raw::call(nr::FCHMOD, [fd as usize, mode as usize, 0, 0, 0, 0]) })?;
    touch(fd);
    if let Some(open) = get(fd).filter(|open| open.is(OWN) && is_journaled()) {
        let file = open.file.load(Relaxed);
        journal::note(Record { mode: mode & 0o7777, ..Record::of(What::Mode, file, 0) }, &[]);
    }
    Ok(0)
}

/// Drops the pending `mtime` of an open file, because the program has set a time itself.
pub(crate) fn forget_change(fd: i32) {
    if let Some(open) = get(fd) {
        open.flags.fetch_and(!CHANGED, Relaxed);
    }
}
