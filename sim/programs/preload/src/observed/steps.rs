//! *Steps* are the calls on files from which a trial learns what a request reads and writes. A trial can *hold* a thread at one.
//!
//! Reporting a call changes nothing that a program can see. A hold names its call by kind, by the extension of its file and by
//! count, so log lines and modules that are loaded late do not shift it.
//!
//! SQLite takes and releases its locks under a mutex of the whole process. A thread that waited there would block its rival.
//! So a thread can also be held at the last point before a transaction: after the previous one, a message, or a wait.

use core::sync::atomic::Ordering::Relaxed;

use super::{
    files::{CWD, PATH_BYTES_MAX, full_path},
    parts, stream_socket, text,
};
use crate::{
    abi::{self, nr},
    files::{open, paths},
    life::{Life, life, own},
    message::{Message, Text},
    raw::Arguments,
    threads::{self, turns},
    turn_cell::TurnCell,
};

/// The interval at which a held thread checks whether it may continue.
const POLL_INTERVAL_NS: u64 = 5_000_000;

/// After a hold, the next `HANDOVERS` threads that wake another one pause for `HANDOVER_NS`. A pause of 5 ms would make
/// Python's threads take the interpreter lock from each other in a loop.
const HANDOVERS: u32 = 400;
const HANDOVER_NS: u64 = 500_000;

/// The byte of a database that SQLite locks first, and the bytes of its `-shm` file that readers lock.
const PENDING_BYTE: i64 = 1 << 30;
const READER_BYTES: core::ops::Range<i64> = 123..128;

/// This many bytes of a write are reported. In SQLite's log, they hold a frame's page number and commit mark.
const HEAD_BYTES: usize = 8;

const EXTENSION_BYTES_MAX: usize = 8;

/// The id of the thread that is to be held once it has left SQLite's mutex; 0 if there is none.
static HOLD_AFTER_MUTEX: TurnCell<i32> = TurnCell::new(0);

/// What a call does.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(u8)]
#[non_exhaustive]
pub enum StepKind {
    /// It opens a file that it may read.
    Open,
    /// It reads from a file of the host.
    Read,
    /// It makes a file or a folder, or empties a file.
    Create,
    /// It writes to a file of the host, or changes its length.
    Write,
    /// It syncs a file of the host.
    Sync,
    /// It gives a file the name in the data.
    Rename,
    /// It removes a file or a folder.
    Delete,
    /// SQLite takes the first lock of a transaction. The data is the real path of the file.
    Lock,
    /// SQLite has released the last lock of a transaction.
    Unlock,
    /// It has sent or received bytes.
    Transfer,
    /// It has slept, or waited for another thread.
    Wake,
    /// This is no call: the thread is held from here on.
    Held,
    /// It has sent the start of a request. The result is the request's mark, and the offset is the descriptor.
    SendsRequest,
    /// It has read the start of a request. The fields are as for `SendsRequest`.
    ReadsRequest,
    /// It has sent the start of a response. The offset is the descriptor.
    Responds,
    /// It opens a connection. The result is its own port. This and the next two are reported only for a recorded test.
    Connects,
    /// It begins to listen. The result is the port.
    Listens,
    /// It is about to write to the file of assertions.
    Reports,
}

/// The content of a [`Message::Step`].
#[derive(Debug, Clone, Copy)]
#[non_exhaustive]
pub struct StepCall<'a> {
    /// What the call does.
    pub kind: StepKind,
    /// The process that has made it.
    pub process: u32,
    /// The thread that has made it.
    pub thread: u32,
    /// The run's time.
    pub at_ns: u64,
    /// A count of bytes, or a negated `errno`.
    pub result: i64,
    /// The offset of a write, if the call has one.
    pub offset: Option<u64>,
    /// The path of the file.
    pub path: &'a [u8],
    /// The first bytes that it writes, or what its kind says.
    pub data: &'a [u8],
}

/// Which calls of a host are reported.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
#[repr(u8)]
#[non_exhaustive]
pub enum ReportedCalls {
    /// No call is reported.
    Nothing,
    /// Calls on files are reported.
    Files,
    /// All calls at which a thread can be held are reported too.
    Steps,
}

/// This module's part of the state that a host's processes share.
#[repr(C)]
pub(super) struct Steps {
    level: TurnCell<ReportedCalls>,
    is_holding: TurnCell<bool>,
    /// The kind and the extension of the call that is to be held, and how many such calls are still to come.
    awaited: TurnCell<(StepKind, u64)>,
    remaining: TurnCell<u64>,
    is_in_race: TurnCell<bool>,
    is_test: TurnCell<bool>,
    /// This many more times, a thread that wakes another lets that one run first.
    handovers: TurnCell<u32>,
}

impl StepKind {
    /// All of them, in the order of their numbers.
    pub(crate) const ALL: &[Self] = &[
        Self::Open,
        Self::Read,
        Self::Create,
        Self::Write,
        Self::Sync,
        Self::Rename,
        Self::Delete,
        Self::Lock,
        Self::Unlock,
        Self::Transfer,
        Self::Wake,
        Self::Held,
        Self::SendsRequest,
        Self::ReadsRequest,
        Self::Responds,
        Self::Connects,
        Self::Listens,
        Self::Reports,
    ];

    /// Whether this kind is reported only in a race.
    pub const fn is_of_request(self) -> bool {
        matches!(self, Self::SendsRequest | Self::ReadsRequest | Self::Responds)
    }

    const fn is_held_afterwards(self) -> bool {
        matches!(self, Self::Unlock | Self::Transfer | Self::Wake)
    }
}

impl<'a> StepCall<'a> {
    /// Decodes the bytes of a message.
    pub fn decode(mut bytes: &'a [u8]) -> Option<Self> {
        let numbers = <[[u8; 8]; 7]>::try_from(bytes.split_off(..56)?.as_chunks().0).ok()?;
        let [kind, process, thread, at_ns, result, offset, length] = numbers.map(i64::from_ne_bytes);
        let (path, data) = bytes.split_at_checked(length as usize)?;
        let (kind, offset) = (*StepKind::ALL.get(kind as usize)?, offset.try_into().ok());
        Some(Self {
            kind,
            process: process as u32,
            thread: thread as u32,
            at_ns: at_ns as u64,
            result,
            offset,
            path,
            data,
        })
    }

    /// Returns the file extension by which the call is counted.
    pub fn extension(&self) -> &'a [u8] {
        extension(self.path)
    }
}

impl Life {
    /// Sets which calls are reported from here on.
    pub fn report_steps(&self, telling: ReportedCalls) {
        self.observed.steps.level.set(telling);
    }

    /// Starts reporting requests and responses too.
    pub fn report_requests(&self) {
        self.observed.steps.is_in_race.set(true);
    }

    /// Starts reporting which thread connects, listens, or writes an assertion.
    pub fn report_actors(&self) {
        self.observed.steps.is_test.set(true);
    }

    /// Sets whether locks are fair for a while. Otherwise a thread that releases one may take it again before its rival wakes.
    pub fn hand_over_locks(&self, is_on: bool) {
        self.observed.steps.handovers.set(if is_on { HANDOVERS } else { 0 });
    }

    /// Holds the thread that makes the `nth` call from now with this kind and file extension.
    pub fn hold_at(&self, kind: StepKind, extension: &[u8], nth: u64) {
        self.observed.steps.awaited.set((kind, pack(extension)));
        self.observed.steps.remaining.set(nth);
    }

    /// Sets whether a hold is in effect, and cancels any `hold_at` that is still waiting.
    pub fn set_holding(&self, is_holding: bool) {
        self.observed.steps.is_holding.set(is_holding);
        self.observed.steps.remaining.set(0);
    }
}

/// Whether a hold is in effect, as far as this host knows.
pub(crate) fn is_holding() -> bool {
    life().observed.steps.is_holding.get()
}

pub(crate) fn is_on() -> bool {
    life().observed.steps.level.get() != ReportedCalls::Nothing
}

pub(crate) fn is_in_race() -> bool {
    life().observed.steps.is_in_race.get()
}

/// Reports which thread makes this call, if the host runs a recorded test.
pub(crate) fn report_actor(kind: StepKind, port: u32) {
    if life().observed.steps.is_test.get() {
        report(kind, port as isize, -1, &[], &[]);
    }
}

/// While locks are handed over, lets the thread that this call has woken run first.
pub(crate) fn hand_over(number: usize, result: isize) {
    let left = &life().observed.steps.handovers;
    if number == nr::FUTEX && result > 0 && left.get() > 0 {
        left.set(left.get() - 1);
        turns::stall(threads::running_index(), HANDOVER_NS);
    }
}

/// Called before a call, and holds the thread there if that is requested. Returns the call's kind if it is reported.
///
/// # Safety
/// The pointers among `arguments` are valid for that call.
#[inline(never)]
pub(crate) unsafe fn before(number: usize, arguments: Arguments) -> Option<StepKind> {
    // A statically linked program releases its mutexes unobserved, so its next call counts as that.
    on_mutex_release();
    // SAFETY: the caller guarantees the pointers.
    unsafe {
        let kind = kind_of(number, arguments)?;
        if !kind.is_held_afterwards() && count_towards_hold(kind, || path_of(kind, number, arguments)) {
            hold();
        }
        Some(kind)
    }
}

/// Called after a call of this kind. Reports it, and holds the thread if that is requested.
///
/// # Safety
/// The pointers among `arguments` are still valid for that call.
#[inline(never)]
pub(crate) unsafe fn after(kind: StepKind, number: usize, arguments: Arguments, result: isize) {
    // A wait may have begun long before steps were counted.
    let is_counted = life().observed.steps.level.get() == ReportedCalls::Steps;
    if (kind == StepKind::Wake && !is_counted) || (kind == StepKind::Transfer && (result <= 0 || !is_counted)) {
        return;
    }
    // SAFETY: the caller guarantees the pointers.
    let (path, data) = unsafe { (path_of(kind, number, arguments), data_of(kind, number, arguments, result)) };
    report(kind, result, if number == nr::PWRITE64 { arguments[3] as i64 } else { -1 }, &path, &data);
    if kind.is_held_afterwards() && count_towards_hold(kind, || path) {
        if kind == StepKind::Unlock { HOLD_AFTER_MUTEX.set(threads::running().number.get()) } else { hold() }
    }
}

/// Called when the running thread has released a mutex. Holds the thread if it was to be held then.
pub(crate) fn on_mutex_release() {
    if HOLD_AFTER_MUTEX.get() != 0 && HOLD_AFTER_MUTEX.get() == threads::running().number.get() {
        HOLD_AFTER_MUTEX.set(0);
        hold();
    }
}

#[cold]
fn hold() {
    threads::mark_active();
    life().observed.steps.is_holding.set(true);
    report(StepKind::Held, 0, -1, &[], &[]);
    while is_holding() {
        turns::stall(threads::running_index(), POLL_INTERVAL_NS);
    }
}

/// Counts a call, and returns whether it is the one to be held.
fn count_towards_hold(kind: StepKind, path: impl FnOnce() -> Text) -> bool {
    let Steps { awaited, remaining, .. } = &life().observed.steps;
    let (awaited_kind, awaited_extension) = awaited.get();
    let counts = remaining.get() > 0 && kind == awaited_kind && pack(extension(&path())) == awaited_extension;
    counts && remaining.change(|remaining| remaining - 1) == 1
}

/// # Safety
/// As for [`before`].
unsafe fn kind_of(number: usize, [fd, second, third, ..]: Arguments) -> Option<StepKind> {
    // `FUTEX_WAIT` and `FUTEX_WAIT_BITSET`. The low seven bits of an operation are its command.
    const FUTEX_WAITS: [usize; 2] = [0, 9];
    static LAST_READ: TurnCell<(u32, u64)> = TurnCell::new((0, 0));
    let file = |fd: usize| open::get(fd as i32).filter(|open| open.is(open::OWN));
    match number {
        nr::READ | nr::READV | nr::RECVFROM | nr::RECVMSG | nr::WRITE | nr::WRITEV | nr::SENDTO | nr::SENDMSG
            if stream_socket(fd as i32).is_some() =>
        {
            Some(StepKind::Transfer)
        }
        nr::READ | nr::READV | nr::PREAD64 | nr::PREADV | nr::PREADV2 => {
            // The reads of one file at one instant are reported once.
            let read = (file(fd)?.file.load(Relaxed), threads::now_ns());
            (LAST_READ.replace(read) != read).then_some(StepKind::Read)
        }
        nr::WRITE | nr::WRITEV | nr::PWRITE64 | nr::PWRITEV | nr::PWRITEV2 | nr::FTRUNCATE | nr::SENDFILE => {
            file(fd).and(Some(StepKind::Write))
        }
        nr::COPY_FILE_RANGE => file(third).and(Some(StepKind::Write)),
        nr::FSYNC | nr::FDATASYNC => file(fd).and(Some(StepKind::Sync)),
        nr::OPENAT => kind_of_open(third as i32),
        nr::OPEN => kind_of_open(second as i32),
        nr::CREAT | nr::TRUNCATE | nr::MKDIR | nr::MKDIRAT => Some(StepKind::Create),
        nr::RENAME | nr::RENAMEAT | nr::RENAMEAT2 | nr::LINK | nr::LINKAT => Some(StepKind::Rename),
        nr::UNLINK | nr::UNLINKAT | nr::RMDIR => Some(StepKind::Delete),
        nr::FCNTL if matches!(second as i32, abi::F_SETLK | abi::F_OFD_SETLK) && third != 0 && file(fd).is_some() => {
            // SAFETY: the caller guarantees a `struct flock`, whose first words have the type, the start and the length.
            kind_of_lock(unsafe { (third as *const [i64; 3]).read_unaligned() })
        }
        nr::NANOSLEEP | nr::CLOCK_NANOSLEEP => Some(StepKind::Wake),
        nr::FUTEX if FUTEX_WAITS.contains(&(second & 0x7f)) => Some(StepKind::Wake),
        _ => None,
    }
}

const fn kind_of_open(flags: i32) -> Option<StepKind> {
    if flags & (abi::O_TRUNC | abi::O_EXCL) != 0 {
        Some(StepKind::Create)
    } else if flags & (abi::O_WRONLY | abi::O_APPEND | abi::O_PATH) == 0 {
        Some(StepKind::Open)
    } else {
        None
    }
}

/// Recognises the locks with which SQLite begins and ends a transaction: on the database, or as a reader of its `-shm` file.
fn kind_of_lock([lock_type, start, length]: [i64; 3]) -> Option<StepKind> {
    const SHARED: i16 = 0;
    const UNLOCKED: i16 = 2;
    /// A bit for each reader byte on which this process has a shared lock. SQLite also locks them exclusively for a moment.
    static SHARED_BYTES: TurnCell<u8> = TurnCell::new(0);
    let bit = if READER_BYTES.contains(&start) && length == 1 { 1 << (start - READER_BYTES.start) } else { 0 };
    match lock_type as i16 {
        SHARED if start == PENDING_BYTE || bit != 0 => {
            SHARED_BYTES.change(|bits| bits | bit);
            Some(StepKind::Lock)
        }
        // Either the whole file is unlocked, or a reader byte that was locked as shared, whose bit this clears.
        UNLOCKED if length == 0 || SHARED_BYTES.change(|bits| bits & !bit) & bit != 0 => Some(StepKind::Unlock),
        _ => None,
    }
}

/// # Safety
/// As for [`before`].
unsafe fn path_of(kind: StepKind, number: usize, [first, second, third, ..]: Arguments) -> Text {
    // SAFETY: each arm takes the arguments as Linux does for `number`, and the caller guarantees their pointers.
    unsafe {
        match number {
            _ if matches!(kind, StepKind::Transfer | StepKind::Wake) => Text::of(&[]),
            nr::OPENAT | nr::MKDIRAT | nr::RENAMEAT | nr::RENAMEAT2 | nr::LINKAT | nr::UNLINKAT => {
                full_path((first, text(second)))
            }
            nr::OPEN | nr::CREAT | nr::TRUNCATE | nr::MKDIR | nr::RENAME | nr::LINK | nr::UNLINK | nr::RMDIR => {
                full_path((CWD, text(first)))
            }
            nr::COPY_FILE_RANGE => full_path((third, &[])),
            _ => full_path((first, &[])),
        }
    }
}

/// # Safety
/// As for [`after`].
unsafe fn data_of(kind: StepKind, number: usize, arguments: Arguments, result: isize) -> Text {
    let [first, second, third, fourth, ..] = arguments;
    // SAFETY: each arm takes the arguments as Linux does for `number`, and the caller guarantees their pointers.
    unsafe {
        match (kind, number) {
            (StepKind::Rename, nr::RENAME | nr::LINK) => full_path((CWD, text(second))),
            (StepKind::Rename, _) => full_path((third, text(fourth))),
            (StepKind::Write, nr::WRITE | nr::PWRITE64) => {
                Text::of(&[parts(number, arguments, result.min(HEAD_BYTES as isize)).next().unwrap_or_default()])
            }
            (StepKind::Lock, _) => {
                let mut path = [0; PATH_BYTES_MAX];
                let length = paths::path_of(first as i32, &mut path).max(0) as usize;
                Text::of(&[&path[..length]])
            }
            _ => Text::of(&[]),
        }
    }
}

/// Returns what follows the last dot of a path, if that is a short word. Anything else may be random in each run.
fn extension(path: &[u8]) -> &[u8] {
    let last = path.rsplit(|byte| *byte == b'.').next().unwrap_or_default();
    if last.len() <= EXTENSION_BYTES_MAX && last.iter().all(u8::is_ascii_lowercase) { last } else { &[] }
}

fn pack(extension: &[u8]) -> u64 {
    extension.iter().fold(0, |number, byte| number << 8 | u64::from(*byte))
}

#[inline(never)]
pub(super) fn report(kind: StepKind, result: isize, offset: i64, path: &[u8], data: &[u8]) {
    let (process, thread) = (own().number.get().into(), threads::running().number.get().into());
    let path = &path[path.len().saturating_sub(PATH_BYTES_MAX)..];
    let numbers = [kind as i64, process, thread, threads::now_ns() as i64, result as i64, offset, path.len() as i64];
    Message::Step(data).send_with_prefix(&Text::of(&[numbers.map(i64::to_ne_bytes).as_flattened(), path]));
}
