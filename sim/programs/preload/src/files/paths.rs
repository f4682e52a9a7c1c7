//! Resolves a program's path in two layers. The *upper* one is the folder that is the host's own disk. Where that has no
//! file, the *lower* one shows through: the real machine, or the host's image.
//!
//! Symbolic links are followed here, name by name, since each may lead from one layer to the other. A lower file that the
//! host has deleted is hidden by a *whiteout*: a symbolic link to [`DELETED`].

use core::{ffi::CStr, sync::atomic::Ordering::Relaxed};

pub(crate) use super::translation::to_name;
use super::{known, lower, pending, permissions, processes, system, translation::KernelPath, visible::is_visible};
use crate::{
    abi::{self, errno},
    life::{life, own},
    linux,
    message::{Message, Refusal},
    process::decimal,
    threads,
    turn_cell::TurnCell,
};

/// The longest path, with the zero at its end.
pub(crate) const PATH_MAX: usize = 4_096;

/// The target of a whiteout.
pub const DELETED: &CStr = c"\x1edeleted";

/// The most symbolic links that are followed for one path.
const LINKS_MAX: usize = 40;

/// Folders whose real content a host does not see: whatever others have left there is no part of a run.
const OWN_ONLY: [&[u8]; 4] = [b"/tmp", b"/var/tmp", b"/dev/shm", b"/run"];

/// This file is hidden, since it would reveal that the real machine is a container.
const DOCKER_MARKER: &[u8] = b"/.dockerenv";

/// The link to the real machine's time zone, its target as a host sees it, and the file that would contradict that.
const LOCAL_TIME: &[u8] = b"/etc/localtime";
const UTC: &[u8] = b"/usr/share/zoneinfo/Etc/UTC";
const TIME_ZONE_FILE: &[u8] = b"/etc/timezone";

/// The host's first program is being loaded. It and its libraries may be in any folder, even one of `OWN_ONLY`.
static IS_LOADING: TurnCell<bool> = TurnCell::new(false);

pub(crate) fn set_loading(is_loading: bool) {
    IS_LOADING.set(is_loading);
}

/// A path buffer that always ends with a zero.
pub(crate) struct Text {
    bytes: [u8; PATH_MAX],
    length: usize,
}

impl Text {
    const fn new() -> Self {
        Self { bytes: [0; PATH_MAX], length: 0 }
    }

    fn push(&mut self, part: &[u8]) -> Result<(), i32> {
        let end = self.length + part.len();
        // The last byte stays zero.
        let space = self.bytes[..PATH_MAX - 1].get_mut(self.length..end).ok_or(errno::ENAMETOOLONG)?;
        space.copy_from_slice(part);
        self.length = end;
        Ok(())
    }

    fn truncate(&mut self, length: usize) {
        self.bytes[length..self.length].fill(0);
        self.length = length;
    }

    fn from(&self, start: usize) -> &CStr {
        CStr::from_bytes_until_nul(&self.bytes[start..]).unwrap_or_default()
    }
}

/// What exists at a path.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum PathTarget {
    /// A file on the host's own disk.
    Own,
    /// A file of the real machine, or of the image.
    Real,
    /// Nothing.
    Nothing,
}

/// A resolved path.
pub(crate) struct Place {
    /// The host's folder, followed by the path below it.
    path: Text,
    /// The length of the host's folder in `path`.
    root: usize,
    /// What exists at the path.
    pub(crate) found: PathTarget,
}

impl Place {
    /// Returns the absolute path by which the program knows the file, without links. It is for comparisons and records; the
    /// kernel gets [`upper`](Self::upper), [`lower`](Self::lower) or [`merged`](Self::merged).
    pub(crate) fn name(&self) -> &[u8] {
        self.path.from(self.root).to_bytes()
    }

    /// Returns the path of the read-only file that the host sees there unless it has its own.
    #[inline]
    pub(crate) fn lower(&self) -> KernelPath {
        KernelPath::in_layer(self.name(), false)
    }

    /// Opens the lower folder, to list it.
    #[inline(never)]
    pub(super) fn open_lower_folder(&self) -> isize {
        // The kernel would follow a link out of the image.
        let flags = if lower::is_image() && !self.is_system() { abi::O_NOFOLLOW } else { 0 };
        system::open(&self.lower(), flags | abi::O_DIRECTORY | abi::CLOEXEC, 0)
    }

    /// Returns the path that the host's own file has, or would have.
    #[inline]
    pub(crate) fn upper(&self) -> KernelPath {
        KernelPath::in_layer(self.name(), true)
    }

    /// Returns the path of the file that the host sees there: its own, or else the lower one.
    #[inline]
    pub(crate) fn merged(&self) -> KernelPath {
        KernelPath::in_layer(self.name(), self.found == PathTarget::Own)
    }

    /// Returns the real status of that file. A link is not followed.
    #[inline(never)]
    pub(crate) fn status(&self) -> Result<system::Status, i32> {
        system::status(&self.merged(), abi::AT_SYMLINK_NOFOLLOW)
    }

    /// Reads the lower link. Links that name a process, its program or the time zone get their simulated targets.
    pub(super) fn read_lower_link(&self, text: &mut [u8]) -> isize {
        let digits = &mut [0; 20];
        let simulated = match processes::of(self.name()) {
            // SAFETY: the path is copied below, before anything else runs.
            Some((process, b"/exe")) => unsafe { process.program.as_bytes() },
            _ if self.name() == b"/proc/self" => decimal(own().number.get() as u64, digits),
            _ if self.name() == LOCAL_TIME && linux::rules().hides_time_zone => UTC,
            _ => &[],
        };
        if !simulated.is_empty() {
            return text.iter_mut().zip(simulated).map(|(to, from)| *to = *from).count() as isize;
        }
        match system::read_link(&self.lower(), text) {
            length @ 0.. if self.is_system() => to_name(text, length as usize) as isize,
            result => result,
        }
    }

    /// Whether the path is in `/proc`, `/sys` or `/dev`, except for `/dev/shm`.
    pub(crate) fn is_system(&self) -> bool {
        is_system(self.name())
    }

    /// Whether the real machine has something there that the host could see.
    pub(crate) fn has_real(&self) -> bool {
        self.shows_real() && system::read_link(&self.lower(), &mut [0; 1]) != -(errno::ENOENT as isize)
    }

    /// Whether the host sees the real machine's file there, as long as it has none of its own.
    pub(crate) fn shows_real(&self) -> bool {
        !hides_lower(self.name())
    }

    /// Calls `work` with the folder that this is in and each one above it, from the top.
    pub(crate) fn folders(&mut self, mut work: impl FnMut(&Self)) {
        let length = self.path.length;
        for at in self.root + 1..length {
            if self.path.bytes[at] == b'/' {
                self.path.bytes[at] = 0;
                work(self);
                self.path.bytes[at] = b'/';
            }
        }
    }

    /// Calls `work` with the folder that this is in.
    pub(crate) fn folder<T>(&mut self, work: impl FnOnce(&Self) -> T) -> T {
        let path = &self.path.bytes[..self.path.length];
        let at = path.iter().rposition(|byte| *byte == b'/').unwrap_or(0);
        self.path.bytes[at] = 0;
        let result = work(self);
        self.path.bytes[at] = b'/';
        result
    }

    /// Calls `work` with the entry `name` of this folder.
    pub(crate) fn inside<T: Default>(&mut self, name: &[u8], work: impl FnOnce(&Self) -> T) -> T {
        self.descend(name, |inside| work(inside))
    }

    /// As [`inside`](Self::inside), for work that goes further down.
    pub(super) fn descend<T: Default>(&mut self, name: &[u8], work: impl FnOnce(&mut Self) -> T) -> T {
        let length = self.path.length;
        let fits = self.path.push(b"/").and_then(|()| self.path.push(name)).is_ok();
        let result = if fits { work(self) } else { T::default() };
        self.path.truncate(length);
        result
    }

    /// If the folder of `path` is cached, moves there, and returns whether it is the host's own.
    fn enter_cached(&mut self, path: &[u8]) -> Option<bool> {
        let length = self.path.length;
        let (folder, name) = path.split_at(path.iter().rposition(|byte| *byte == b'/').unwrap_or(0));
        if matches!(name, b"/" | b"/." | b"/.." | b"." | b"..") {
            return None;
        }
        let is_below = path[0] != b'/' && !folder.is_empty();
        let entered = if is_below { self.path.push(b"/") } else { Ok(()) }.and_then(|()| self.path.push(folder));
        let is_own = entered.ok().and_then(|()| known::is_own(self.name()));
        if is_own.is_none() {
            self.path.truncate(length);
        }
        is_own
    }

    fn up(&mut self) {
        let path = &self.path.bytes[self.root..self.path.length];
        let end = path.iter().rposition(|byte| *byte == b'/').unwrap_or(0);
        self.path.truncate(self.root + end);
    }

    /// Returns what exists at this path. For a link, also reads its target into `text`, and returns the target's length.
    /// One `readlink` for each layer tells all that: it fails with `EINVAL` for a file that exists and is no link.
    fn inspect(&self, may_be_own: bool, text: &mut [u8]) -> Result<(PathTarget, Option<usize>), i32> {
        let path = self.name();
        if may_be_own && !is_system(path) {
            let upper = self.upper();
            match system::read_link(&upper, text) {
                length @ 0.. if text[..length as usize] == *DELETED.to_bytes() => {
                    return Ok((PathTarget::Nothing, None));
                }
                length @ 0.. => return Ok((PathTarget::Own, Some(length as usize))),
                result => match -result as i32 {
                    errno::EINVAL => {
                        pending::fill_folder(&upper);
                        return Ok((PathTarget::Own, None));
                    }
                    errno::ENOENT => {}
                    error => return Err(error),
                },
            }
        }
        if hides_lower(path) || path == DOCKER_MARKER || (path == TIME_ZONE_FILE && linux::rules().hides_time_zone) {
            return Ok((PathTarget::Nothing, None));
        }
        match self.read_lower_link(text) {
            length @ 0.. => Ok((PathTarget::Real, Some(length as usize))),
            result => match -result as i32 {
                errno::EINVAL => Ok((PathTarget::Real, None)),
                // The host may have a folder where the real machine has a file.
                errno::ENOTDIR if !may_be_own => Err(errno::ENOTDIR),
                errno::ENOENT | errno::ENOTDIR => Ok((PathTarget::Nothing, None)),
                error => Err(error),
            },
        }
    }
}

/// The part of a path that is still to be walked. It is at the end of the buffer, so that a link's target can be prepended.
struct Rest {
    bytes: [u8; PATH_MAX],
    at: usize,
}

impl Rest {
    fn new(path: &[u8]) -> Result<Self, i32> {
        let at = PATH_MAX.checked_sub(path.len()).ok_or(errno::ENAMETOOLONG)?;
        let mut rest = Self { bytes: [0; PATH_MAX], at };
        rest.bytes[at..].copy_from_slice(path);
        Ok(rest)
    }

    /// Returns the next name, and what follows it.
    fn next(&mut self) -> Option<(&[u8], Ahead)> {
        while self.bytes.get(self.at) == Some(&b'/') {
            self.at += 1;
        }
        let (start, rest) = (self.at, &self.bytes[self.at..]);
        if rest.is_empty() {
            return None;
        }
        let length = rest.iter().position(|byte| *byte == b'/').unwrap_or(rest.len());
        let after = &rest[length..];
        let ahead = match after {
            [] => Ahead::Nothing,
            after if after.iter().all(|byte| *byte == b'/') => Ahead::Slash,
            _ => Ahead::Names,
        };
        self.at += length;
        Some((&self.bytes[start..start + length], ahead))
    }

    /// Prepends the link target that was read into the first `length` bytes of the buffer.
    fn follow(&mut self, length: usize) -> Result<(), i32> {
        // What comes after it, if anything does, begins with a slash.
        let at = self.at.checked_sub(length).ok_or(errno::ENAMETOOLONG)?;
        self.bytes.copy_within(..length, at);
        self.at = at;
        Ok(())
    }
}

/// What comes after a name.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Ahead {
    Nothing,
    Slash,
    Names,
}

/// What to do with a symbolic link at the end of a path.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Last {
    /// The link is followed.
    Followed,
    /// The link itself is meant.
    Kept,
}

/// Resolves a path. A relative one starts at the open folder `folder`, or at the current one.
///
/// With `makes`, the caller creates a file, and missing folders are allowed where a container's image would have them.
pub(crate) fn find(folder: i32, path: &[u8], last: Last, makes: bool) -> Result<Place, i32> {
    walk(folder, path, last, makes.then_some(true))
}

/// Resolves the path of a new folder. Missing folders above it are not reported: libraries try the last one first, and create
/// the others if that fails.
pub(super) fn find_for_folder(folder: i32, path: &[u8]) -> Result<Place, i32> {
    walk(folder, path, Last::Kept, Some(false))
}

/// If `makes` is `Some`, missing folders may appear, and its value says whether that is reported.
fn walk(folder: i32, path: &[u8], last: Last, makes: Option<bool>) -> Result<Place, i32> {
    if path.is_empty() {
        return Err(errno::ENOENT);
    }
    let mut place = Place { path: Text::new(), root: root().len(), found: PathTarget::Real };
    place.path.push(root())?;
    let mut rest = Rest::new(path)?;
    if path[0] != b'/' {
        let at = rest.at;
        let here = folder_path(folder, &mut rest.bytes[..at])?;
        // In the path of an open folder, the calling process has the id 0.
        let (process, here) = here.strip_prefix(b"/proc/0").map_or((&b""[..], here), |rest| (b"/proc/self", rest));
        place.path.push(process)?;
        place.path.push(here)?;
    }
    let mut may_be_own = true; // The upper layer has the folder of the next name.
    let mut is_missing = false; // A folder on the way is yet to appear, so nothing below it exists.
    let mut is_inspected = false; // `place.found` describes `place`.
    let mut links = 0;
    // The length of the result if the path has no detours, such as `..` or doubled slashes. Only then is its folder cached.
    let direct_length = place.path.length + path.len() + usize::from(path[0] != b'/');
    if let Some(is_own) = place.enter_cached(path) {
        may_be_own = is_own;
        rest.at = PATH_MAX - path.iter().rev().take_while(|byte| **byte != b'/').count();
    }
    let mut folder_is_own = may_be_own;
    while let Some((name, ahead)) = rest.next() {
        match name {
            b"." => continue,
            b".." => {
                place.up();
                (may_be_own, is_missing, is_inspected) = (true, false, false);
                continue;
            }
            _ => {}
        }
        place.path.push(b"/")?;
        let is_own_process = place.name() == b"/proc/"
            && (matches!(name, b"0" | b"thread-self") || name == decimal(own().number.get() as u64, &mut [0; 20]));
        place.path.push(if is_own_process { b"self" } else { name })?;
        if is_missing {
            continue;
        }
        let at = rest.at;
        folder_is_own = may_be_own;
        let (found, link) = place.inspect(may_be_own, &mut rest.bytes[..at])?;
        (place.found, is_inspected) = (found, true);
        // `/dev` is the system's, and `/dev/shm` in it the host's.
        may_be_own = found == PathTarget::Own || place.name() == b"/dev";
        // The target of a system link, such as a pipe, may have no path.
        let has_path =
            !place.is_system() || matches!(processes::of(place.name()), Some((_, b"/exe" | b"/cwd" | b"/root")));
        let keeps_last_link = ahead == Ahead::Nothing && (last == Last::Kept || !has_path);
        let keeps_link = keeps_last_link || place.name() == b"/proc/self";
        // Any other name is only a folder on the way.
        let is_input = link.is_some() || found == PathTarget::Nothing || ahead != Ahead::Names;
        if life().audit.reports_inputs.get()
            && found != PathTarget::Own
            && !lower::is_image()
            && !place.is_system()
            && is_input
        {
            Message::Input(place.name()).send_quietly();
        }
        if let Some(length) = link.filter(|_| !keeps_link) {
            links += 1;
            if links > LINKS_MAX {
                return Err(errno::ELOOP);
            }
            // The link's target is at the start of the buffer. An absolute one leads on from the root.
            if rest.bytes[0] == b'/' && length > 0 {
                place.path.truncate(place.root);
            } else {
                place.up();
            }
            (may_be_own, is_inspected) = (true, false);
            rest.follow(length)?;
        } else if found == PathTarget::Nothing && ahead == Ahead::Names {
            if !(makes.is_some_and(|reports| may_appear(place.name(), reports))) {
                return Err(errno::ENOENT);
            }
            is_missing = true;
        } else if ahead == Ahead::Names {
            permissions::may_search(&place)?;
        }
    }
    if place.path.length == place.root {
        place.path.push(b"/")?;
        if lower::is_image() {
            place.found = PathTarget::Own;
        }
    } else if !is_inspected {
        place.found = place.inspect(true, &mut [0; 1])?.0;
    } else if path.ends_with(b"/")
        && place.found != PathTarget::Nothing
        && !system::status(&place.merged(), 0)?.is(abi::S_IFDIR)
    {
        return Err(errno::ENOTDIR);
    }
    if last == Last::Kept && place.name() == b"/proc/self" && !path.ends_with(b"self") {
        // The process's folder is meant, and not the link to it.
        place.path.truncate(place.root + "/proc/".len());
        place.path.push(decimal(own().number.get() as u64, &mut [0; 20]))?;
    }
    if links == 0 && is_inspected && !is_missing && place.path.length == direct_length {
        place.folder(|folder| known::remember(folder.name(), folder_is_own));
    }
    Ok(place)
}

/// Resolves a path without a system call, if its folder is cached as the host's own. It assumes that the last name is no link.
pub(crate) fn guess(folder: i32, path: &[u8]) -> Option<Place> {
    let mut place = Place { path: Text::new(), root: root().len(), found: PathTarget::Own };
    place.path.push(root()).ok()?;
    if *path.first()? != b'/' {
        let mut text = [0; PATH_MAX];
        place.path.push(folder_path(folder, &mut text).ok()?).ok()?;
    }
    let is_own = place.enter_cached(path)?;
    place.path.push(b"/").ok()?;
    place.path.push(path.rsplit(|byte| *byte == b'/').next()?).ok()?;
    is_own.then_some(place)
}

/// Returns the path of an open folder, or of the current one, as the program knows it. The root gives an empty path.
fn folder_path(folder: i32, text: &mut [u8]) -> Result<&[u8], i32> {
    let result = if folder == abi::AT_FDCWD { system::current_folder(text) - 1 } else { path_of(folder, text) };
    if result < 0 {
        return Err(if folder == abi::AT_FDCWD { errno::ENOENT } else { errno::EBADF });
    }
    let length = super::translation::to_name_of(folder, text, result as usize);
    Ok(if length == 1 { &[] } else { &text[..length] })
}

/// Writes the real path of an open file to `text`. Returns its length, or a negated `errno`.
pub(crate) fn path_of(fd: i32, text: &mut [u8]) -> isize {
    system::read_link(link_of(fd).as_text(), text)
}

/// The path `/proc/self/fd/N` of an open file.
pub(crate) struct LinkOf([u8; 32]);

impl LinkOf {
    /// Its path.
    pub(crate) fn as_text(&self) -> &CStr {
        CStr::from_bytes_until_nul(&self.0).unwrap_or_default()
    }
}

/// See [`LinkOf`].
pub(crate) fn link_of(fd: i32) -> LinkOf {
    const FOLDER: &[u8] = b"/proc/self/fd/";
    let mut name = [0; 32];
    name[..FOLDER.len()].copy_from_slice(FOLDER);
    name[FOLDER.len()..]
        .iter_mut()
        .zip(decimal(fd.unsigned_abs().into(), &mut [0; 20]))
        .for_each(|(to, from)| *to = *from);
    LinkOf(name)
}

/// The folder that is the host's own disk; empty if it has none.
pub(crate) fn root() -> &'static [u8] {
    let Some(page) = threads::shared_page() else { return &[] };
    let length = page.root_length.load(Relaxed) as usize;
    // SAFETY: the length is cut to that of `root`, whose page is never unmapped, and an `AtomicU8` is laid out as a
    // `u8`. The supervisor writes `root` only before it forks this process, so plain reads race with nothing.
    unsafe { core::slice::from_raw_parts(page.root.as_ptr().cast(), length.min(page.root.len())) }
}

/// Remembers the folder in which the run was started, and leaves it: a service begins at the root.
pub(crate) fn begin() {
    let mut text = [0; PATH_MAX];
    let length = system::current_folder(&mut text) - 1;
    if length > 1 {
        life().start.set(workspace_of(&text[..length as usize]));
    }
    system::change_folder(c"/");
}

/// Cuts a path below a temporary folder to its first component there, since a program is often built beside its sources.
fn workspace_of(path: &[u8]) -> &[u8] {
    let below = OWN_ONLY.iter().find(|folder| is_in(path, folder) && path.len() > folder.len());
    let Some(name) = below.map(|folder| folder.len() + 1) else { return path };
    path[name..].iter().position(|byte| *byte == b'/').map_or(path, |end| &path[..name + end])
}

/// Whether a path is this folder, or below it.
pub(crate) fn is_in(path: &[u8], folder: &[u8]) -> bool {
    path.strip_prefix(folder).is_some_and(|rest| matches!(rest, [] | [b'/', ..]))
}

/// Whether a path is in `/proc`, `/sys` or `/dev`, except for `/dev/shm`.
pub(crate) fn is_system(path: &[u8]) -> bool {
    is_in(path, b"/proc") || is_in(path, b"/sys") || (is_in(path, b"/dev") && !is_in(path, b"/dev/shm"))
}

/// Whether a path is in or above the folder where the run was started.
fn leads_to_start(path: &[u8]) -> bool {
    // SAFETY: the path is only compared, and nothing else runs meanwhile.
    let start = unsafe { life().start.as_bytes() };
    !start.is_empty() && (is_in(path, start) || is_in(start, path))
}

/// Whether the host cannot see the lower file. In `OWN_ONLY` it still sees the run's folder and its own program.
fn hides_lower(path: &[u8]) -> bool {
    let is_below = |folder: &&[u8]| path.strip_prefix(*folder).is_some_and(|rest| matches!(rest, [b'/', _, ..]));
    if is_system(path) {
        return !is_visible(path);
    }
    if lower::is_image() {
        return false;
    }
    // SAFETY: the path is only compared, and nothing else runs meanwhile.
    let program = unsafe { own().program.as_bytes() };
    OWN_ONLY.iter().any(is_below) && !leads_to_start(path) && !is_in(program, path) && !IS_LOADING.get()
}

/// Whether a folder that the real machine lacks may appear, since a container's image might have it.
fn may_appear(path: &[u8], reports: bool) -> bool {
    if lower::is_image() || is_system(path) || OWN_ONLY.iter().any(|folder| is_in(path, folder)) || leads_to_start(path)
    {
        return false;
    }
    let rules = linux::rules();
    match (reports && rules.has_quirks, rules.has_strict_folders) {
        (true, true) => Message::Refused(Refusal::Folder, path).send(),
        (true, false) => Message::Appeared(path).send(),
        (false, _) => {}
    }
    !rules.has_strict_folders
}
