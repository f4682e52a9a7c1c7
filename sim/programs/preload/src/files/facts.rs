//! The calls that read and change metadata: sizes, times, owners, link targets and free space. Real results are adjusted, so
//! that they are the same in every run.

use core::sync::atomic::Ordering::Relaxed;

use super::{
    cgroup,
    devices::{self, Layer, Subject},
    inodes, lower,
    machine::{disk, wall},
    made_up, marks, mounts, open, owners,
    paths::{self, Last, PATH_MAX, PathTarget, Place},
    pending, permissions, processes, provided, real,
    system::{self, Status, done},
};
use crate::{
    abi::{self, Timespec, errno, nr},
    descriptors::kind::terminal,
    process::decimal,
    raw, runtime,
    sockets::listing,
    threads,
};

/// `newfstatat`, and its older forms.
///
/// # Safety
/// `out` points to a writable `struct stat`, which is as large as a [`Status`].
pub(crate) unsafe fn status(folder: i32, path: &[u8], out: *mut Status, flags: i32) -> Result<isize, i32> {
    if path.is_empty() && flags & abi::AT_EMPTY_PATH != 0 {
        // SAFETY: the caller guarantees a writable `Status` at `out`, which is all that `status_of` requires.
        return unsafe { status_of(folder, out) };
    }
    let (place, mut status) = if let Some(found) = fast_status(folder, path) {
        found
    } else {
        let place = find_existing(folder, path, flags)?;
        let status = system::status(&place.merged(), flags & abi::AT_SYMLINK_NOFOLLOW)?;
        (place, status)
    };
    adjust(&mut status, Subject::Path(&place), |read, changed| {
        system::set_times(&place.merged(), read, Some(changed));
    });
    // SAFETY: the caller guarantees that `out` is writable for a whole `Status`; the write needs no alignment.
    unsafe { out.write_unaligned(status) };
    Ok(0)
}

/// `fstat`
///
/// # Safety
/// `out` points to a writable `struct stat`, which is as large as a [`Status`].
pub(crate) unsafe fn status_of(fd: i32, out: *mut Status) -> Result<isize, i32> {
    let mut status = system::status_of(fd)?;
    crate::output::disguise(fd, &mut status);
    adjust(&mut status, Subject::Open(fd), |read, changed| {
        system::set_times_of(fd, read, Some(changed));
    });
    // SAFETY: the caller guarantees that `out` is writable for a whole `Status`; the write needs no alignment.
    unsafe { out.write_unaligned(status) };
    Ok(0)
}

/// Turns a real status into the one that programs see. Returns whether more than owner and permissions may have changed.
fn adjust(status: &mut Status, subject: Subject<'_>, set_times: impl FnOnce(Option<Timespec>, Timespec)) -> bool {
    let place = if let Subject::Path(place) = subject { Some(place) } else { None };
    let socket_inode = if status.is(abi::S_IFSOCK) { listing::listed_inode(status.number) } else { None };
    let (owner, inode) = (owners::of(status), socket_inode.or_else(|| owners::inode(status)));
    // The process that a path in `/proc/PID` describes. The links in its `fd` folder lead to other files.
    let process = place.and_then(|place| processes::of(place.name())).filter(|(_, rest)| !rest.starts_with(b"/fd/"));
    status.set_mode(owner.mode);
    status.set_owner([owner.user, owner.group]);
    // `marks` stores a simulated inode number and times in each of the host's own files, and `told` reads them.
    let layer = if place.is_some_and(|place| place.found == PathTarget::Own) || marks::number(status).is_some() {
        marks::told(status, set_times);
        Layer::Own
    } else if let Some((_, changed)) = lower::entry(status) {
        status.set_links(lower::links(status));
        marks::adjust_for_image(status, changed);
        Layer::Image
    } else if lower::is_image() || process.is_some() || socket_inode.is_some() {
        [status.read, status.changed, status.touched] = [made_up::CHANGED; 3];
        if status.is(abi::S_IFDIR) {
            status.size = 0;
        }
        if let Some(users) = process.map(|(process, _)| process.users.get()) {
            status.set_owner([users.user(), users.group()]);
        }
        Layer::Kernel
    } else {
        return false;
    };
    status.number = inode.unwrap_or(status.number);
    // As in overlayfs, a link count of 1 says that the subfolders are not counted.
    if lower::is_image() && status.is(abi::S_IFDIR) {
        status.set_links(status.links().min(1));
    }
    devices::adjust(subject, layer, status);
    true
}

/// `struct statx`, with named fields as far as they are adjusted.
#[repr(C)]
pub(crate) struct Statx {
    mask: u32,
    blksize: u32,
    attributes: u64,
    links: u32,
    owner: [u32; 2],
    mode: u32,
    inode: u64,
    size: u64,
    blocks: u64,
    attributes_mask: u64,
    atime: Timespec,
    btime: Timespec,
    ctime: Timespec,
    mtime: Timespec,
    rdev: [u32; 2],
    device: [u32; 2],
    mount: u64,
    rest: [u64; 13],
}

/// `statx`
///
/// # Safety
/// `out` points to an aligned, writable `struct statx` (256 bytes) that nothing else uses during the call.
pub(crate) unsafe fn extended(
    folder: i32,
    path: &[u8],
    flags: i32,
    mask: usize,
    out: *mut Statx,
) -> Result<isize, i32> {
    /// `STATX_BASIC_STATS`: everything that `stat` reports too.
    const BASIC: usize = 0x7ff;
    let statx = |folder: i32, path: &core::ffi::CStr| {
        let arguments = [folder as usize, path.as_ptr() as usize, flags as usize, mask | BASIC, out as usize, 0];
        // SAFETY: `path` is a borrowed C string, and the caller guarantees a writable `struct statx` at `out`.
        done(unsafe { raw::call(nr::STATX, arguments) })
    };
    if path.is_empty() && flags & abi::AT_EMPTY_PATH != 0 {
        statx(folder, c"")?;
        // SAFETY: `statx` has succeeded, so the kernel has filled all 256 bytes of an `Statx`. The caller guarantees
        // that `out` is aligned and not used by anything else.
        let out = unsafe { &mut *out };
        out.adjust(Subject::Open(folder), |read, changed| {
            system::set_times_of(folder, read, Some(changed));
        });
        return Ok(0);
    }
    let place = find_existing(folder, path, flags)?;
    statx(abi::AT_FDCWD, &place.merged())?;
    // SAFETY: `statx` has succeeded for the path, so the kernel has filled all 256 bytes of an `Statx`. The caller
    // guarantees that `out` is aligned and not used by anything else.
    let out = unsafe { &mut *out };
    out.adjust(Subject::Path(&place), |read, changed| {
        system::set_times(&place.merged(), read, Some(changed));
    });
    Ok(0)
}

impl Statx {
    /// Adjusts the result, as for `stat`.
    fn adjust(&mut self, subject: Subject<'_>, set: impl FnOnce(Option<Timespec>, Timespec)) {
        // In `statx`, the nanoseconds have 32 bits, and the other 32 are reserved.
        let time = |time: Timespec| Timespec { nanoseconds: time.nanoseconds & 0xffff_ffff, ..time };
        let mut status = Status::of(self.size, time(self.atime), time(self.mtime));
        status.set_mode(self.mode);
        status.set_owner(self.owner);
        status.set_links(self.links);
        (status.number, status.blocks, status.block) = (self.inode, self.blocks as i64, self.blksize.into());
        let has_changed = adjust(&mut status, subject, set);
        (self.mode, self.owner, self.links) = (status.mode(), status.owner(), status.links());
        if !has_changed {
            return;
        }
        self.size = status.size as u64;
        let changed = status.changed;
        (self.atime, self.btime, self.ctime, self.mtime) = (status.read, changed, status.touched, changed);
        (self.inode, self.blocks, self.blksize) = (status.number, status.blocks as u64, status.block as u32);
        if status.device != 0 {
            self.device = [(status.device >> 8) as u32, (status.device & 0xff) as u32];
        }
        if status.rdev() != 0 {
            self.rdev = [status.rdev() >> 8, status.rdev() & 0xff];
        }
        self.mount = 1;
    }
}

/// The fast path, which does not walk the path. It works for most files, and returns `None` for the others.
fn fast_status(folder: i32, path: &[u8]) -> Option<(Place, Status)> {
    let place = paths::guess(folder, path)?;
    let status = place.status().ok()?;
    // A pending folder does not have its number of links yet.
    let is_pending_folder = status.is(abi::S_IFDIR) && pending::is_pending(&status);
    (!status.is(abi::S_IFLNK) && !is_pending_folder).then_some((place, status))
}

fn find_existing(folder: i32, path: &[u8], flags: i32) -> Result<Place, i32> {
    let last = if flags & abi::AT_SYMLINK_NOFOLLOW != 0 { Last::Kept } else { Last::Followed };
    let place = paths::find(folder, path, last, false)?;
    if place.found == PathTarget::Nothing { Err(errno::ENOENT) } else { Ok(place) }
}

/// `faccessat`. A host may write wherever it could in a container.
pub(crate) fn access(folder: i32, path: &[u8], what: i32) -> Result<isize, i32> {
    let is_known_to_exist = what == 0 && fast_status(folder, path).is_some();
    if is_known_to_exist || path == made_up::PRELOAD.as_bytes() {
        return Ok(0);
    }
    let place = find_existing(folder, path, 0)?;
    if lower::is_image() && !place.is_system() {
        let (what, status) = (what as u32, place.status()?);
        permissions::check(&place, what)?;
        let is_executable = status.is(abi::S_IFDIR) || status.mode() & 0o111 != 0;
        return if is_executable || what & permissions::EXECUTE == 0 { Ok(0) } else { Err(errno::EACCES) };
    }
    if let Some(file) = provided::File::at(place.name()) {
        return file.allows(what);
    }
    let is_real = place.found == PathTarget::Real && !place.is_system();
    let what = if is_real { what & !abi::W_OK } else { what };
    let file = place.merged();
    let arguments = [abi::AT_FDCWD as usize, file.as_ptr() as usize, what as usize, 0, 0, 0];
    // SAFETY: the only pointer of `faccessat` is the path, a C string inside `file`, which outlives the call.
    done(unsafe { raw::call(nr::FACCESSAT, arguments) })
}

/// `readlinkat`
pub(crate) fn read_link(folder: i32, path: &[u8], out: &mut [u8]) -> Result<isize, i32> {
    let place = find_existing(folder, path, abi::AT_SYMLINK_NOFOLLOW)?;
    if place.found == PathTarget::Real && !place.is_system() {
        return done(place.read_lower_link(out));
    }
    if !place.is_system() {
        return done(system::read_link(&place.merged(), out));
    }
    let mut text = [0; PATH_MAX];
    let length = done(place.read_lower_link(&mut text))? as usize;
    if let Some(inode) = listing::inode_in_link(&text[..length]) {
        let digits = &mut [0; 20];
        let link = b"socket:[".iter().chain(decimal(inode, digits)).chain(b"]");
        return Ok(out.iter_mut().zip(link).map(|(to, from)| *to = *from).count() as isize);
    }
    let fd = processes::own_descriptor(place.name()).filter(|_| paths::is_in(place.name(), b"/proc"));
    let target = if fd.is_some_and(terminal::is_open_as) { terminal::PATH.as_bytes() } else { &text[..length] };
    let length = target.len().min(out.len());
    out[..length].copy_from_slice(&target[..length]);
    Ok(length as isize)
}

/// `getcwd`
pub(crate) fn current_folder(out: &mut [u8]) -> Result<isize, i32> {
    let mut text = [0; PATH_MAX];
    let length = done(system::current_folder(&mut text))? as usize;
    let length = paths::to_name(&mut text, length - 1);
    let buffer = out.get_mut(..=length).ok_or(errno::ERANGE)?;
    buffer[..length].copy_from_slice(&text[..length]);
    buffer[length] = 0;
    Ok(length as isize + 1)
}

/// `chdir`
pub(crate) fn change_folder(path: &[u8]) -> Result<isize, i32> {
    let place = find_existing(abi::AT_FDCWD, path, 0)?;
    permissions::may_search(&place)?;
    done(system::change_folder(&place.merged()))
        .inspect(|_| crate::life::own().mount.set(mounts::index_of(place.name())))
}

/// Whether a container's `chroot` is to `/`, so changes nothing, and is allowed. Entrypoints use that tool to change the user.
pub(crate) fn is_noop_chroot(path: &[u8]) -> bool {
    lower::is_image()
        && !permissions::are_checked()
        && find_existing(abi::AT_FDCWD, path, 0).is_ok_and(|it| it.name() == b"/")
}

/// `inotify_add_watch`. A folder is watched on the host's own disk, which is where the host changes it.
pub(crate) fn watch(watcher: usize, path: &[u8], what: usize) -> Result<isize, i32> {
    let mut place = find_existing(abi::AT_FDCWD, path, 0)?;
    if !place.is_system() && system::status(&place.merged(), 0)?.is(abi::S_IFDIR) {
        open::own(&mut place)?;
    }
    if place.found == PathTarget::Own {
        // Filling a file later would look like a change.
        pending::fill(&place.upper());
        pending::fill_inside(&mut place);
    }
    let file = place.merged();
    let arguments = [watcher, file.as_ptr() as usize, what, 0, 0, 0];
    // SAFETY: the only pointer of `inotify_add_watch` is the path, a C string inside `file`, which outlives the call.
    done(unsafe { raw::call(nr::INOTIFY_ADD_WATCH, arguments) })
}

/// `statfs`. Every machine has a disk of the same size.
///
/// # Safety
/// `out` points to a writable `struct statfs` (120 bytes).
pub(crate) unsafe fn room(path: &[u8], out: *mut [u64; 15]) -> Result<isize, i32> {
    let place = find_existing(abi::AT_FDCWD, path, 0)?;
    let mut statfs = if paths::is_in(place.name(), cgroup::FOLDER) {
        cgroup::STATFS
    } else if runtime::is_on() && paths::is_in(place.name(), b"/dev") {
        TMPFS_STATFS
    } else if place.is_system() {
        let file = place.lower();
        // SAFETY: the path is a C string inside `file`, and the caller guarantees a writable `struct statfs` at `out`.
        return done(unsafe { raw::call(nr::STATFS, [file.as_ptr() as usize, out as usize, 0, 0, 0, 0]) });
    } else if inodes::is_in_tmpfs(place.name()) {
        TMPFS_STATFS
    } else {
        room_now()
    };
    if permissions::check_writable(place.name()).is_err() {
        // `ST_VALID` and `ST_RDONLY`
        statfs[10] = 0x21;
    }
    // SAFETY: the caller guarantees 120 writable bytes at `out`, the size of these 15 numbers.
    unsafe { out.write_unaligned(statfs) };
    Ok(0)
}

/// The `statfs` of a tmpfs with half of the machine's memory. [`room_now`] lists the fields.
const TMPFS_STATFS: [u64; 15] =
    [0x0102_1994, 4_096, 1 << 20, 1 << 20, 1 << 20, 1 << 20, 1 << 20, 2, 255, 4_096, 0, 0, 0, 0, 0];

/// `fstatfs`
pub(super) fn statfs_of(fd: i32) -> [u64; 15] {
    if open::is_in_memory(fd) { TMPFS_STATFS } else { room_now() }
}

/// Returns the disk's `struct statfs`: type, block size, blocks, free blocks, available blocks, inodes, free inodes, id,
/// longest name, fragment size, and flags.
pub(crate) fn room_now() -> [u64; 15] {
    const TYPE: u64 = 0xef53;
    const BLOCK: u64 = 4_096;
    const BLOCKS: u64 = (64 << 30) / BLOCK;
    let room = disk().map_or(u64::MAX, |disk| disk.room_bytes.load(Relaxed));
    let free = (room / BLOCK).min(BLOCKS / 2);
    [TYPE, BLOCK, BLOCKS, free, free, 4 << 20, 2 << 20, 1, 255, BLOCK, 0, 0, 0, 0, 0]
}

/// Sets the modification time, for `utimensat` and its older forms. Without a path, `folder` is the open file to change.
pub(crate) fn set_times(folder: i32, path: Option<&[u8]>, changed: Option<Timespec>, flags: i32) -> Result<isize, i32> {
    let Some(time) = resolve_time(changed) else { return Ok(0) };
    let changed = Some(marks::shifted(time));
    let Some(path) = path else {
        // It is not one of the host's own files. If it is the image's, the change goes by its path, and so to a copy.
        if open::get(folder).is_none() {
            return match real::path_of(folder, &mut [0; PATH_MAX]).filter(|_| lower::is_image()) {
                Some(path) => set_times(abi::AT_FDCWD, Some(path), Some(time), 0),
                None if lower::is_image() => system::status_of(folder).map(|_| 0),
                None => Err(errno::EPERM),
            };
        }
        permissions::check_fd_writable(folder)?;
        open::forget_change(folder);
        return done(system::set_times_of(folder, None, changed));
    };
    let mut place = find_existing(folder, path, flags)?;
    if place.is_system() {
        return if lower::is_image() { Ok(0) } else { Err(errno::EPERM) };
    }
    permissions::check_writable(place.name())?;
    permissions::check_owner(&place.status()?).or_else(|_| permissions::check(&place, permissions::WRITE))?;
    open::own(&mut place)?;
    done(system::set_times(&place.upper(), None, changed))
}

/// Sets the access time and the modification time.
pub(super) fn set_both_times(
    folder: i32,
    path: Option<&[u8]>,
    times: Option<[Timespec; 2]>,
    flags: i32,
) -> Result<isize, i32> {
    set_times(folder, path, times.map(|[_, changed]| changed), flags)?;
    let [read, changed] = [0, 1].map(|n| resolve_time(times.map(|both| both[n])));
    if read.or(changed).is_some() {
        let status = match path {
            Some(path) => system::status(&find_existing(folder, path, flags)?.merged(), abi::AT_SYMLINK_NOFOLLOW),
            None => system::status_of(folder),
        }?;
        inodes::touch_file(&status);
        read.inspect(|read| marks::set_read_time(&status, *read));
    }
    Ok(0)
}

/// Resolves a time that a program has passed. No time and `UTIME_NOW` mean now, and `UTIME_OMIT` gives `None`.
fn resolve_time(time: Option<Timespec>) -> Option<Timespec> {
    const NOW: i64 = (1 << 30) - 1;
    const OMITTED: i64 = (1 << 30) - 2;
    match time {
        Some(Timespec { nanoseconds: OMITTED, .. }) => None,
        None | Some(Timespec { nanoseconds: NOW, .. }) => Some(wall(threads::now_ns())),
        time => time,
    }
}

/// `fchown`
pub(crate) fn set_owner(fd: i32, user: usize, group: usize) -> Result<isize, i32> {
    match real::path_of(fd, &mut [0; PATH_MAX]) {
        Some(path) => change(nr::FCHOWNAT, abi::AT_FDCWD, path, [user, group, 0], 0),
        None if owners::are_simulated() => {
            permissions::check_fd_writable(fd)?;
            owners::set_owner(&system::status_of(fd)?, user as u32, group as u32)
        }
        // SAFETY: the only pointer is a C string literal, which means the open file itself.
        None => chown_result(unsafe {
            raw::call(nr::FCHOWNAT, [fd as usize, c"".as_ptr() as usize, user, group, abi::AT_EMPTY_PATH as usize, 0])
        })
        .inspect(|_| open::touch(fd)),
    }
}

/// Ignores a refused `chown`: a host may give its files to anybody, even where the real user may not.
fn chown_result(result: isize) -> Result<isize, i32> {
    done(result).or_else(|error| if matches!(error, errno::EPERM | errno::EINVAL) { Ok(0) } else { Err(error) })
}

/// `fchmodat` and `fchownat`. `rest` holds the arguments after the path.
pub(crate) fn change(number: usize, folder: i32, path: &[u8], rest: [usize; 3], flags: i32) -> Result<isize, i32> {
    let mut place = find_existing(folder, path, flags)?;
    // Where links must not be followed, the C library uses an open file's path in `/proc`, so system paths get here too.
    // Such a path needs more care unless it leads to one of the host's own files, which have a number.
    if !place.is_system() {
        permissions::check_writable(place.name())?;
        open::own(&mut place)?;
    } else if system::status(&place.lower(), 0).ok().as_ref().and_then(marks::number).is_none() {
        if !lower::is_image() {
            return Err(errno::EPERM);
        }
        return match real::behind(&place.lower(), &mut [0; PATH_MAX]).filter(|path| !paths::is_system(path)) {
            Some(path) => change(number, abi::AT_FDCWD, path, rest, 0),
            // Entrypoints give their output to the user that they are about to become.
            None => Ok(0),
        };
    }
    let ([c, d, e], file) = (rest, place.merged());
    let status = system::status(&file, flags & abi::AT_SYMLINK_NOFOLLOW)?;
    if owners::are_simulated() || owners::stored(&status).is_some() {
        let (c, d) = (c as u32, d as u32);
        return if number == nr::FCHMODAT {
            owners::set_mode(&file, &status, c)
        } else {
            owners::set_owner(&status, c, d)
        };
    }
    // SAFETY: the path is a C string inside `file`. The only caller, `path_call`, passes `fchmodat` or `fchownat`,
    // whose other arguments are numbers; the signature does not enforce that.
    let result = unsafe { raw::call(number, [abi::AT_FDCWD as usize, file.as_ptr() as usize, c, d, e, 0]) };
    if number == nr::FCHMODAT && result == 0 {
        open::has_mode(&place, c as u32 & 0o7777);
    }
    let outcome = if number == nr::FCHOWNAT { chown_result(result) } else { done(result) };
    outcome?;
    inodes::touch_file(&status);
    Ok(0)
}
