//! *Variations* are what may happen to a thread between two calls, although it does not block: another thread runs, time
//! passes, or a fault begins.
//!
//! Threads have priorities, and the highest that is ready runs (the PCT algorithm). At a *change point* the running thread gets
//! the lowest, and is delayed: computing takes no simulated time, so no other thread would become ready otherwise.
//! Whether a call is a change point depends on the seed and on the thread's *place*, a number that encodes its last calls.
//!
//! How many paths a program looks up depends on where its project lies, on what else is there, and on the user's `PATH`. So
//! consecutive look-ups are one *search*, which counts as one call. It has one place after its first look-up, and one
//! before the thread's next call.

use core::fmt::{self, Write as _};

use crate::{
    abi::{self, nr},
    files::open::{self, Open},
    life::life,
    linux::{self, Point, Rules},
    message::{Message, Text},
    raw::Arguments,
    threads::{self, turns},
    turn_cell::TurnCell,
};

/// Pseudo call numbers, above all real ones: a thread has taken a lock, or has released one.
pub(crate) const LOCK: usize = 510;
pub(crate) const UNLOCK: usize = 511;

/// Delays may add up to this much, and beyond that to half of the elapsed time. So a program is late, but never seems to hang.
const DELAYS_MAX_NS: u64 = 100_000_000;

/// Each delay counts as at least this long, since it costs a turn of the supervisor.
const DELAY_COST_NS: u64 = 200_000;

/// A place's low bits count *small steps* (clock reads and locks) since the last call. Above them, each call has nine bits.
const STEP_BITS: u32 = 10;

/// This module's part of the state that a host's processes share.
#[repr(C)]
pub(crate) struct Variations {
    /// The time at which all delays so far are paid off.
    owed_until_ns: TurnCell<u64>,
    /// The id of the thread that has last begun a call. It is tracked only while variations are reported.
    last_caller: TurnCell<u64>,
}

/// The kinds of variation. Each has its own stream of random numbers.
#[derive(Clone, Copy)]
pub(crate) enum Kind {
    Switch = 10,
    FileCall,
    ShortSend,
}

/// Whether a thread's last calls were a search.
#[derive(Clone, Copy, PartialEq, Eq)]
#[repr(u8)]
pub(crate) enum Search {
    None,
    /// They were, and the place at the search's end is still to come.
    Open,
    /// They were, and the place at its end has been used before an `open`, which may yet find nothing and continue the search.
    Drawn,
}

/// Returns the random number for the running thread's place. Its upper half is the variation's id.
pub(crate) fn drawn(kind: Kind) -> u64 {
    threads::draw(linux::rules().seed, kind as u64, threads::running().place.get())
}

pub(crate) const fn id(drawn: u64) -> u32 {
    (drawn >> 32) as u32
}

/// Reports a variation to the trace, if the rules ask for that.
pub(crate) fn say(id: u32, text: fmt::Arguments<'_>) {
    if linux::rules().says_variations {
        let mut line = Text::of(&[]);
        // A line that is too long is cut.
        let _ = line.write_fmt(text);
        Message::Varied(id, &*line).send();
    }
}

/// Called before each call of a thread. Ends its search, and reports if another thread has run since its last call.
pub(crate) fn before(me: usize, number: usize) {
    let search = &threads::get(me).search;
    if search.get() == Search::Open && !continues_search(number) {
        search.set(Search::Drawn);
        threads::get(me).place.change(after_small_step);
        if linux::rules().switch_every > 0 {
            may_switch(me, nr::NEWFSTATAT, linux::rules());
        }
    }
    if !linux::rules().says_variations || is_clock(number) {
        return;
    }
    let tid = threads::number(me);
    life().variations.last_caller.set(tid);
    if let Some((id, last, other)) = threads::get(me).overtaken.replace(None) {
        let (last, next) = (Name(last), Name(number));
        say(id, format_args!("thread {other} ran between this {last} and this {next} of thread {tid}"));
    }
}

/// Called after each call of a thread. Updates its place, and may let a fault begin, delay the thread, or switch to another.
pub(crate) fn after(me: usize, number: usize, arguments: Arguments, result: isize) {
    let rules = linux::rules();
    if !rules.has_quirks {
        return;
    }
    let (search, mut number) = (&threads::get(me).search, number);
    let is_miss = matches!(result.wrapping_neg() as i32, abi::errno::ENOENT | abi::errno::ENOTDIR | abi::errno::EACCES);
    let is_open_miss = is_miss && matches!(number, nr::OPEN | nr::OPENAT);
    let is_in_search = search.get() != Search::None && (is_open_miss || continues_search(number));
    // Ignores the misses of `execvp`, whose number depends on the `PATH`, and `fchown`, which SQLite calls only as root.
    let is_ignored = (is_miss && number == nr::EXECVE) || number == nr::FCHOWN;
    if is_in_search || is_ignored {
        return;
    }
    // A search begins, and counts as one `stat`.
    if is_open_miss || is_lookup(number) {
        search.set(Search::Open);
        number = nr::NEWFSTATAT;
    } else {
        search.set(Search::None);
    }
    let is_small = is_clock(number) || number >= LOCK;
    let shifted = |place: u64| (place >> STEP_BITS << 9 | number as u64) << STEP_BITS;
    threads::get(me).place.change(|place| if is_small { after_small_step(place) } else { shifted(place) });
    if !is_small {
        let point = disk_point(number, arguments, result);
        // Every call reaches `Point::Call`, and one that changes the disk reaches its own point too. Both must be counted.
        let is_fault_due = point.filter(|point| *point != Point::Call).is_some_and(linux::reach_point);
        if linux::reach_point(Point::Call) || is_fault_due {
            threads::let_supervisor_work(me);
        }
        if rules.file_call_ns > 0 && point.is_some_and(|point| point != Point::Sync) {
            delay_file_call(me, number, rules);
        }
    }
    if rules.switch_every > 0 {
        may_switch(me, number, rules);
    }
}

const fn after_small_step(place: u64) -> u64 {
    (place >> STEP_BITS << STEP_BITS) | (place.wrapping_add(1) % (1 << STEP_BITS))
}

const fn is_lookup(number: usize) -> bool {
    matches!(number, nr::STAT | nr::LSTAT | nr::NEWFSTATAT | nr::STATX | nr::READLINK | nr::READLINKAT)
        || matches!(number, nr::ACCESS | nr::FACCESSAT | nr::FACCESSAT2 | nr::GETCWD | nr::GETDENTS64)
}

/// Locks continue a search: interpreters take one around each call and each name of a listing, even with only one thread.
fn continues_search(number: usize) -> bool {
    is_lookup(number) || is_clock(number) || number == nr::FCHOWN || (number >= LOCK && threads::all().nth(1).is_none())
}

const fn is_clock(number: usize) -> bool {
    matches!(number, nr::CLOCK_GETTIME | nr::GETTIMEOFDAY | nr::TIME)
}

/// Returns what a call has done to the host's own disk: [`Point::Call`] if it has only read, `None` if it has not used it.
fn disk_point(number: usize, [fd, second, third, ..]: Arguments, result: isize) -> Option<Point> {
    const MS_SYNC: usize = 4;
    let is_own = |fd: i32| open::get(fd).is_some_and(Open::is_on_disk);
    let opened =
        |flags: usize| if flags as i32 & (abi::O_CREAT | abi::O_TRUNC) == 0 { Point::Call } else { Point::Write };
    let (point, is_own) = match number {
        nr::READ | nr::READV | nr::PREAD64 | nr::PREADV | nr::PREADV2 => (Point::Call, is_own(fd as i32)),
        nr::WRITE | nr::WRITEV | nr::PWRITE64 | nr::PWRITEV | nr::PWRITEV2 | nr::FTRUNCATE | nr::FALLOCATE => {
            (Point::Write, is_own(fd as i32))
        }
        nr::SENDFILE => (Point::Write, is_own(fd as i32)),
        nr::COPY_FILE_RANGE => (Point::Write, is_own(third as i32)),
        nr::OPENAT => (opened(third), is_own(result as i32)),
        nr::OPEN => (opened(second), is_own(result as i32)),
        nr::CREAT | nr::TRUNCATE => (Point::Write, true),
        nr::FSYNC | nr::FDATASYNC | nr::SYNC | nr::SYNCFS => (Point::Sync, true),
        nr::MSYNC => (Point::Sync, third & MS_SYNC != 0),
        nr::RENAME | nr::RENAMEAT | nr::RENAMEAT2 | nr::LINK | nr::LINKAT | nr::UNLINK | nr::UNLINKAT => {
            (Point::Rename, true)
        }
        _ => return None,
    };
    (is_own && result >= 0).then_some(point)
}

fn delay_file_call(me: usize, number: usize, rules: Rules) {
    let drawn = drawn(Kind::FileCall);
    let ns = draw_delay(rules.file_call_ns, drawn);
    if linux::allows(id(drawn)) && charge_delay(ns) {
        let (name, tid) = (Name(number), threads::number(me));
        say(id(drawn), format_args!("this {name} of thread {tid} took {} µs", GroupedNumber(ns / 1_000)));
        preempt(me, id(drawn), number, || turns::stall(me, ns));
    }
}

fn may_switch(me: usize, number: usize, rules: Rules) {
    let drawn = drawn(Kind::Switch);
    let (id, is_change_point) = (id(drawn), (drawn as u32).is_multiple_of(rules.switch_every));
    if !linux::allows(id) {
        return;
    }
    let (name, tid) = (Name(number), threads::number(me));
    if is_change_point {
        let ns = draw_delay(rules.switch_ns, drawn);
        if charge_delay(ns) {
            say(
                id,
                format_args!("thread {tid} lost the processor for {} µs after this {name}", GroupedNumber(ns / 1_000)),
            );
            return preempt(me, id, number, || turns::stall(me, ns));
        }
        say(id, format_args!("thread {tid} got the lowest priority after this {name}"));
        turns::demote(me);
    }
    if turns::is_outranked(me) {
        say(id, format_args!("thread {tid} gave way to another after this {name}"));
        preempt(me, id, number, || turns::give_way(me));
    }
}

/// Returns a random delay from a microsecond up to `most_ns`.
const fn draw_delay(most_ns: u64, drawn: u64) -> u64 {
    (threads::mix(drawn) % (most_ns / 1_000 + 1) + 1) * 1_000
}

/// Adds a delay to the host's debt, and returns `true`, unless the debt is already too large.
fn charge_delay(ns: u64) -> bool {
    let (owed, now_ns) = (&life().variations.owed_until_ns, threads::now_ns());
    let is_allowed = owed.get() <= now_ns + DELAYS_MAX_NS;
    if is_allowed {
        owed.change(|until_ns| until_ns.max(now_ns) + 2 * ns.max(DELAY_COST_NS));
    }
    is_allowed
}

/// Runs `wait`, which lets other threads run, and records which of them ran last.
fn preempt(me: usize, id: u32, number: usize, wait: impl FnOnce()) {
    let last_caller = &life().variations.last_caller;
    last_caller.set(0);
    wait();
    if let other @ 1.. = last_caller.get() {
        threads::get(me).overtaken.set(Some((id, number, other)));
    }
}

/// Displays a call number by the name that programmers know.
struct Name(usize);

impl fmt::Display for Name {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let name = match self.0 {
            LOCK => "lock",
            UNLOCK => "unlock",
            nr::OPENAT => "open",
            nr::SENDTO => "send",
            nr::RECVFROM => "recv",
            nr::PREAD64 => "pread",
            nr::PWRITE64 => "pwrite",
            nr::NEWFSTATAT => "stat",
            nr::RENAMEAT2 => "rename",
            nr::UNLINKAT => "unlink",
            nr::ACCEPT4 => "accept",
            number => nr::call(number).map_or("call", |(name, _)| name),
        };
        name.chars().try_for_each(|letter| f.write_char(letter.to_ascii_lowercase()))
    }
}

/// A number such as `20,000`.
pub(crate) struct GroupedNumber(pub(crate) u64);

impl fmt::Display for GroupedNumber {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.0 {
            small @ ..1_000 => write!(f, "{small}"),
            large => write!(f, "{},{:03}", Self(large / 1_000), large % 1_000),
        }
    }
}
