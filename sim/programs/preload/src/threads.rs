//! The threads of a simulated process: one runs at a time, and gives its turn away only where it would wait.
//!
//! Who goes on next depends on the run's seed and on what each thread is and has done, not on the system's scheduler.
//! When all wait, the supervisor has its turn, and time passes.
//!
//! All of this is written by whoever has the turn. The atomics order nothing; they make that sound.

use core::{
    ptr::null_mut,
    sync::atomic::{
        AtomicBool, AtomicI32, AtomicPtr, AtomicU32, AtomicU64, AtomicUsize,
        Ordering::{Relaxed, SeqCst},
    },
};

use crate::{
    abi::{PollFd, errno, nr},
    libc, raw,
    shared_page::SharedPage,
    signals, timers, trap,
};

/// Threads that a process can have at once.
const THREADS_MAX: usize = 2_048;

/// So often the clock is read before time passes by itself: somebody waits for it in a loop.
const CLOCK_READS_MAX: u32 = 10_000;

/// The longest pause of a thread that reads the clock again and again.
const CLOCK_PAUSE_NS_MAX: u64 = 100_000;

/// The longest pause of a thread that gives its turn away again and again while nobody else can run.
const YIELD_NS_MAX: u64 = 1_000_000;

/// What a thread waits for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(u32)]
enum State {
    /// There is no such thread.
    Free = 0,
    /// It has the turn.
    Runs,
    /// It can go on.
    Ready,
    /// For a word of memory.
    Futex,
    /// For file descriptors.
    Files,
    /// For the end of a thread.
    Join,
    /// For nothing but time.
    Sleeps,
}

/// Why a thread goes on.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Woken {
    /// What it waited for is there.
    There,
    /// Its time is up.
    TimedOut,
    /// It has handled a signal, after which calls go on by themselves, or do not.
    Interrupted {
        /// Which of it.
        restarts: bool,
    },
}

/// What to wait for.
#[derive(Debug)]
pub enum Wait<'a> {
    /// That somebody wakes those who wait for this word, with one of these bits; and whether it is a lock.
    Futex(usize, u32, bool),
    /// That one of these file descriptors is ready.
    Files(&'a mut [PollFd]),
    /// That anything is written or arrives.
    Anything,
    /// That this thread ends.
    End(usize),
    /// That time passes.
    Time,
}

struct Thread {
    state: AtomicU32,
    /// The turn: 1 if it is this thread's.
    turn: AtomicU32,
    /// A word's address, an array of file descriptors, or a thread.
    what: AtomicUsize,
    /// Bits, or how many.
    more: AtomicUsize,
    /// When it gives up; 0: never.
    due_ns: AtomicU64,
    timed_out: AtomicBool,
    /// It waits for a lock, for as long as it takes.
    is_locked: AtomicBool,
    /// Its number among all that the process ever had.
    number: AtomicU64,
    /// How often it had its turn.
    runs: AtomicU64,
    /// How it is called by the threads library.
    handle: AtomicUsize,
    /// Its number in the system.
    system: AtomicI32,
    start: AtomicUsize,
    argument: AtomicUsize,
    /// How long its next pause is, if it gives its turn away for nothing.
    yield_ns: AtomicU64,
    /// Rounds of destructors that it has gone through.
    rounds: AtomicU32,
    /// Signals that it has to handle, a bit for each.
    signals: AtomicU64,
}

impl Thread {
    const fn new() -> Self {
        Self {
            state: AtomicU32::new(State::Free as u32),
            turn: AtomicU32::new(0),
            what: AtomicUsize::new(0),
            more: AtomicUsize::new(0),
            due_ns: AtomicU64::new(0),
            timed_out: AtomicBool::new(false),
            is_locked: AtomicBool::new(false),
            number: AtomicU64::new(0),
            runs: AtomicU64::new(0),
            handle: AtomicUsize::new(0),
            system: AtomicI32::new(0),
            start: AtomicUsize::new(0),
            argument: AtomicUsize::new(0),
            yield_ns: AtomicU64::new(0),
            rounds: AtomicU32::new(0),
            signals: AtomicU64::new(0),
        }
    }

    fn is(&self, state: State) -> bool {
        self.state.load(Relaxed) == state as u32
    }

    fn set(&self, state: State) {
        self.state.store(state as u32, Relaxed);
    }

    fn ready(&self, timed_out: bool) {
        self.timed_out.store(timed_out, Relaxed);
        self.set(State::Ready);
    }
}

static THREADS: [Thread; THREADS_MAX] = [const { Thread::new() }; THREADS_MAX];
/// All threads have lower numbers.
static USED: AtomicUsize = AtomicUsize::new(0);
static BORN: AtomicU64 = AtomicU64::new(0);
static SHARED_PAGE: AtomicPtr<SharedPage> = AtomicPtr::new(null_mut());
/// Under this key each thread keeps its place in [`THREADS`], plus one.
static KEY: AtomicU32 = AtomicU32::new(0);
/// Something was written or closed, or has arrived: files may be ready.
static TOUCHED: AtomicBool = AtomicBool::new(false);
static PROCESS: AtomicI32 = AtomicI32::new(0);
/// The thread that is about to leave the system, whose end the next one awaits.
static LEAVES: AtomicI32 = AtomicI32::new(0);

/// The shared page, if this process is simulated.
pub fn shared_page() -> Option<&'static SharedPage> {
    // SAFETY: the pointer is null, or `begin` has stored it from a `&'static SharedPage`.
    unsafe { SHARED_PAGE.load(Relaxed).as_ref() }
}

/// The former name of [`shared_page()`].
#[deprecated(note = "renamed to `shared_page`")]
pub fn desk() -> Option<&'static SharedPage> {
    shared_page()
}

fn here() -> &'static SharedPage {
    match shared_page() {
        Some(page) => page,
        None => raw::exit(70),
    }
}

/// Which thread this is; none if it is not simulated.
pub fn me() -> Option<usize> {
    if SHARED_PAGE.load(Relaxed).is_null() {
        return None;
    }
    libc::specific(KEY.load(Relaxed)).checked_sub(1)
}

/// The number of this thread among all that the process ever had, from 1.
pub fn number(me: usize) -> u64 {
    THREADS[me].number.load(Relaxed)
}

/// The thread that programs know by this number: it is ours, or the system's.
pub fn known_as(number: u64) -> Option<usize> {
    THREADS[..USED.load(Relaxed)].iter().position(|thread| {
        let is_known = thread.number.load(Relaxed) == number || thread.system.load(Relaxed) as u64 == number;
        is_known && !thread.is(State::Free)
    })
}

/// The system's number of a thread.
pub fn system_number(thread: usize) -> i32 {
    THREADS[thread].system.load(Relaxed)
}

/// A thread is to handle a signal, and stops to wait for that.
pub fn interrupts(thread: usize, signal: i32) {
    let thread = &THREADS[thread];
    thread.signals.fetch_or(1 << (signal - 1), Relaxed);
    // Nobody but the threads library ever waits for the end of a thread, and it does not expect this.
    if !thread.is(State::Free) && !thread.is(State::Runs) && !thread.is(State::Join) {
        thread.ready(false);
    }
}

/// The process gets a signal. As in the system, the first thread that can handle it does; it is this one, if there is
/// one, that has no other.
pub fn interrupt(me: Option<usize>, signal: i32) {
    let waits = |thread: &Thread| thread.is(State::Files) || thread.is(State::Sleeps);
    let used = || THREADS[..USED.load(Relaxed)].iter().enumerate();
    let first = used()
        .filter(|(n, thread)| Some(*n) == me || waits(thread))
        .min_by_key(|(_, thread)| thread.number.load(Relaxed));
    let locked = || {
        used()
            .filter(|(_, thread)| thread.is(State::Ready) || thread.is(State::Futex))
            .min_by_key(|(_, thread)| thread.number.load(Relaxed))
    };
    match first.or_else(locked) {
        Some((thread, _)) if Some(thread) == me => drop(signals::take(signal, system_number(thread))),
        Some((thread, _)) => interrupts(thread, signal),
        None => {}
    }
}

fn own_system_number() -> i32 {
    // SAFETY: `gettid` takes no argument and changes nothing.
    unsafe { raw::call(nr::GETTID, [0; 6]) as i32 }
}

/// The process's number in the system.
pub fn process() -> i32 {
    PROCESS.load(Relaxed)
}

/// This thread is the process's first. From here on it is simulated.
pub fn begin(page: &'static SharedPage) {
    KEY.store(libc::new_key(leaves), Relaxed);
    // SAFETY: `getpid` takes no argument and changes nothing.
    let process = unsafe { raw::call(nr::GETPID, [0; 6]) };
    PROCESS.store(process as i32, Relaxed);
    let me = born(0, 0);
    THREADS[me].set(State::Runs);
    THREADS[me].system.store(own_system_number(), Relaxed);
    libc::set_specific(KEY.load(Relaxed), me + 1);
    SHARED_PAGE.store(core::ptr::from_ref(page).cast_mut(), Relaxed);
    // Everything before this was not the program's.
    page.rests.store(1, SeqCst);
    raw::futex_wake(&page.rests);
    while page.go.swap(0, SeqCst) == 0 {
        raw::futex_wait(&page.go, 0, None);
    }
}

fn born(start: usize, argument: usize) -> usize {
    let free = THREADS.iter().position(|thread| thread.is(State::Free));
    let Some(me) = free else { raw::exit(71) };
    USED.fetch_max(me + 1, Relaxed);
    let thread = &THREADS[me];
    thread.number.store(BORN.fetch_add(1, Relaxed) + 1, Relaxed);
    for zero in [&thread.runs, &thread.yield_ns, &thread.signals] {
        zero.store(0, Relaxed);
    }
    thread.turn.store(0, Relaxed);
    thread.rounds.store(0, Relaxed);
    thread.start.store(start, Relaxed);
    thread.argument.store(argument, Relaxed);
    thread.due_ns.store(0, Relaxed);
    thread.ready(false);
    me
}

/// A thread that will call `start` with `argument`: its place.
pub fn create(start: usize, argument: usize) -> usize {
    born(start, argument)
}

/// The system has no room for it.
pub fn was_not_created(thread: usize) {
    THREADS[thread].set(State::Free);
}

/// The threads library calls it so.
pub fn is_called(thread: usize, handle: usize) {
    THREADS[thread].handle.store(handle, Relaxed);
}

/// The thread that the threads library calls so.
pub fn called(handle: usize) -> Option<usize> {
    let used = &THREADS[..USED.load(Relaxed)];
    used.iter().position(|thread| !thread.is(State::Free) && thread.handle.load(Relaxed) == handle)
}

/// Where a new thread begins: waits for its first turn, and says what it is to call.
pub fn arrives(me: usize) -> (usize, usize) {
    await_turn(me);
    THREADS[me].system.store(own_system_number(), Relaxed);
    libc::set_specific(KEY.load(Relaxed), me + 1);
    (THREADS[me].start.load(Relaxed), THREADS[me].argument.load(Relaxed))
}

/// The destructor of the thread's place. Other destructors still run while it has its turn: it puts itself off to the
/// last round.
extern "C" fn leaves(place: usize) {
    let me = place - 1;
    let thread = &THREADS[me];
    if thread.rounds.fetch_add(1, Relaxed) < libc::DESTRUCTOR_ROUNDS - 1 {
        libc::set_specific(KEY.load(Relaxed), place);
        return;
    }
    trap::leave_thread();
    thread.set(State::Free);
    for other in &THREADS[..USED.load(Relaxed)] {
        if other.is(State::Join) && other.what.load(Relaxed) == me {
            other.ready(false);
        }
    }
    let next = next();
    LEAVES.store(thread.system.load(Relaxed), Relaxed);
    pass_to(next);
}

/// Gives the turn away until what is waited for is there, or it is `due_ns`.
pub fn wait(me: usize, what: Wait<'_>, due_ns: Option<u64>) -> Woken {
    let thread = &THREADS[me];
    let is_lock = matches!(what, Wait::Futex(_, _, true));
    let (state, first, more) = match what {
        Wait::Futex(word, bits, _) => (State::Futex, word, bits as usize),
        Wait::Files(fds) => (State::Files, fds.as_mut_ptr() as usize, fds.len()),
        Wait::Anything => (State::Files, 0, 0),
        Wait::End(other) => (State::Join, other, 0),
        Wait::Time => (State::Sleeps, 0, 0),
    };
    thread.is_locked.store(is_lock && due_ns.is_none(), Relaxed);
    thread.what.store(first, Relaxed);
    thread.more.store(more, Relaxed);
    thread.due_ns.store(due_ns.map_or(0, |due| due.max(1)), Relaxed);
    thread.set(state);
    thread.yield_ns.store(0, Relaxed);
    take_turns(me);
    let woken = if thread.timed_out.load(Relaxed) { Woken::TimedOut } else { Woken::There };
    let mut signals = thread.signals.swap(0, Relaxed);
    let mut interrupted = Woken::There;
    while signals != 0 {
        let signal = signals.trailing_zeros() as i32 + 1;
        signals &= signals - 1;
        let taken = signals::take(signal, thread.system.load(Relaxed));
        if matches!(taken, Woken::Interrupted { .. }) {
            interrupted = taken;
        }
    }
    if woken == Woken::There { interrupted } else { woken }
}

/// Lets others run first. If nobody can, a little time passes.
pub fn yields(me: usize) {
    let thread = &THREADS[me];
    look_at_files();
    if THREADS[..USED.load(Relaxed)].iter().any(|other| other.is(State::Ready)) {
        thread.ready(false);
        take_turns(me);
        return;
    }
    let pause_ns = thread.yield_ns.load(Relaxed).max(1_000);
    wait(me, Wait::Time, Some(now_ns() + pause_ns));
    thread.yield_ns.store((pause_ns * 2).min(YIELD_NS_MAX), Relaxed);
}

/// Wakes up to `count` threads that wait for this word with one of these bits; how many that were.
pub fn wake(word: usize, bits: u32, count: usize) -> usize {
    let mut woken = 0;
    for thread in &THREADS[..USED.load(Relaxed)] {
        if woken == count {
            break;
        }
        let waits = thread.is(State::Futex) && thread.what.load(Relaxed) == word;
        if waits && thread.more.load(Relaxed) as u32 & bits != 0 {
            thread.ready(false);
            woken += 1;
        }
    }
    woken
}

/// Lets up to `count` threads that wait for one word wait for another.
pub fn requeue(from: usize, to: usize, count: usize) -> usize {
    let used = THREADS[..USED.load(Relaxed)].iter();
    let waiting = used.filter(|thread| thread.is(State::Futex) && thread.what.load(Relaxed) == from);
    waiting.take(count).map(|thread| thread.what.store(to, Relaxed)).count()
}

/// The process does something that the supervisor has to look at.
pub fn is_active() {
    if let Some(page) = shared_page() {
        page.active.store(1, Relaxed);
    }
}

/// Something was written or closed: others may go on.
pub fn touch() {
    TOUCHED.store(true, Relaxed);
}

/// The run's time.
pub fn now_ns() -> u64 {
    here().now_ns.load(Relaxed)
}

/// The run's time, asked by a program: whoever asks in a loop until it is late enough will see it pass, the faster the
/// longer it asks.
pub fn clock_ns(me: usize) -> u64 {
    static PAUSE_NS: AtomicU64 = AtomicU64::new(0);
    let page = here();
    let reads = page.clock_reads.fetch_add(1, Relaxed);
    if reads == 0 {
        PAUSE_NS.store(1_000, Relaxed);
    }
    if reads > CLOCK_READS_MAX {
        let pause_ns = PAUSE_NS.load(Relaxed);
        wait(me, Wait::Time, Some(now_ns() + pause_ns));
        PAUSE_NS.store((pause_ns + pause_ns / 64).min(CLOCK_PAUSE_NS_MAX), Relaxed);
        page.clock_reads.store(CLOCK_READS_MAX - 100, Relaxed);
    }
    now_ns()
}

/// Gives the turn to the supervisor, although threads may be able to go on.
pub fn let_supervisor_work(me: usize) {
    let now = now_ns();
    wait(me, Wait::Time, Some(now));
}

/// The former name of [`let_supervisor_work`].
#[deprecated(note = "renamed to `let_supervisor_work`")]
pub fn let_keeper_work(me: usize) {
    let_supervisor_work(me);
}

/// The process ends: nobody runs any more.
pub fn end(how: u32) {
    let page = here();
    page.ended.store(how, SeqCst);
    page.wake_ns.store(u64::MAX, Relaxed);
    page.rests.store(1, SeqCst);
    raw::futex_wake(&page.rests);
}

fn take_turns(me: usize) {
    let next = next();
    if next == me {
        THREADS[me].set(State::Runs);
        THREADS[me].runs.fetch_add(1, Relaxed);
        return;
    }
    pass_to(next);
    await_turn(me);
}

fn pass_to(next: usize) {
    let thread = &THREADS[next];
    thread.set(State::Runs);
    thread.runs.fetch_add(1, Relaxed);
    thread.turn.store(1, SeqCst);
    raw::futex_wake(&thread.turn);
}

fn await_turn(me: usize) {
    let turn = &THREADS[me].turn;
    while turn.swap(0, SeqCst) == 0 {
        raw::futex_wait(turn, 0, None);
    }
    // A thread that has ended gives its memory back by itself: it must be gone before this one does the same.
    let leaves = LEAVES.swap(0, Relaxed);
    if leaves != 0 {
        let asked = [process() as usize, leaves as usize, 0, 0, 0, 0];
        // SAFETY: `tgkill` takes no pointer, and signal 0 is not delivered: it only asks whether the thread exists.
        while unsafe { raw::call(nr::TGKILL, asked) } != raw::failed(errno::ESRCH) {
            // SAFETY: `sched_yield` takes no argument and touches no memory.
            unsafe { raw::call(nr::SCHED_YIELD, [0; 6]) };
        }
    }
}

/// Who goes on. As long as all wait, the supervisor works.
fn next() -> usize {
    loop {
        look_at_files();
        let seed = here().seed.load(Relaxed);
        let used = THREADS[..USED.load(Relaxed)].iter().enumerate();
        let ready = used.filter(|(_, thread)| thread.is(State::Ready));
        let first = ready.min_by_key(|(_, thread)| draw(seed, thread.number.load(Relaxed), thread.runs.load(Relaxed)));
        match first {
            Some((next, _)) => return next,
            None => rest(),
        }
    }
}

fn look_at_files() {
    if !TOUCHED.swap(false, Relaxed) {
        return;
    }
    let waiting = THREADS[..USED.load(Relaxed)].iter().filter(|thread| thread.is(State::Files));
    for thread in waiting {
        let (first, count) = (thread.what.load(Relaxed) as *mut PollFd, thread.more.load(Relaxed));
        // SAFETY: a thread is in the state `Files` only inside `wait`, which holds the exclusive borrow from which it
        // stored this pointer and count. That thread does not use the array, or return, before it gets the turn again.
        let is_ready = first.is_null() || raw::poll(unsafe { core::slice::from_raw_parts_mut(first, count) }) != 0;
        if is_ready {
            thread.ready(false);
        }
    }
}

/// All wait: the supervisor works until something arrives for this process, or a thread's time has come.
fn rest() {
    let page = here();
    let used = || THREADS[..USED.load(Relaxed)].iter().filter(|thread| !thread.is(State::Free));
    let due = |thread: &Thread| Some(thread.due_ns.load(Relaxed)).filter(|due| *due > 0);
    let wakes = used().filter_map(due).chain(timers::due_ns()).min().unwrap_or(u64::MAX);
    page.wake_ns.store(wakes, Relaxed);
    let locked = used().filter(|thread| thread.is(State::Futex) && thread.is_locked.load(Relaxed));
    page.locked.store(locked.count() as u32, Relaxed);
    page.rests.store(1, SeqCst);
    raw::futex_wake(&page.rests);
    while page.go.swap(0, SeqCst) == 0 {
        raw::futex_wait(&page.go, 0, None);
    }
    page.clock_reads.store(0, Relaxed);
    if page.delivered.swap(0, Relaxed) != 0 {
        touch();
    }
    let now = now_ns();
    for thread in used().filter(|thread| due(thread).is_some_and(|due| due <= now)) {
        thread.due_ns.store(0, Relaxed);
        if !thread.is(State::Ready) {
            thread.ready(true);
        }
    }
    timers::expire(now);
    let signal = page.signal.swap(0, Relaxed);
    if signal != 0 {
        interrupt(None, signal as i32);
    }
}

/// Mixes the bits of a number.
pub const fn mix(number: u64) -> u64 {
    let mut z = number.wrapping_add(0x9e37_79b9_7f4a_7c15);
    z = (z ^ (z >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    z ^ (z >> 31)
}

/// A number that depends on these alone.
pub const fn draw(seed: u64, one: u64, other: u64) -> u64 {
    mix(mix(mix(seed) ^ one) ^ other)
}
