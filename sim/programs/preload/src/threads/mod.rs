//! The threads of a simulated process. The kernel sees only one. A simulated thread is saved registers, a thread pointer and
//! a stack in the library. One runs at a time, and gives up its turn where it would block, or where a variation preempts it.
//!
//! Which thread runs next depends on the run's seed, and on each thread's id and history. `me` is always a thread's index.

pub(crate) mod births;
pub(crate) mod layout;
pub(crate) mod stack;
pub(crate) mod turns;

use core::{ptr::NonNull, sync::atomic::Ordering::Relaxed};

pub(crate) use self::turns::{requeue, wait, wake, yields};
use crate::{
    abi::PollFd,
    life::{self, life, news, own},
    processor::{Frame, SignalStack},
    shared_page::SharedPage,
    turn_cell::TurnCell,
};

/// The most threads that a process can have at once.
const THREADS_MAX: usize = 4_096;

/// After this many readings of the clock in a turn, time passes by itself, since a thread is waiting for it in a loop.
const CLOCK_READS_MAX: u32 = 10_000;

/// The longest pause of a thread that reads the clock again and again.
const CLOCK_PAUSE_NS_MAX: u64 = 100_000;

/// What a thread does, or waits for. The script for gdb relies on the order of the variants.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(u8)]
enum State {
    /// There is no such thread.
    Free,
    /// It has the turn.
    Runs,
    /// It can run.
    Ready,
    /// It waits on a futex, for a wake with one of these bits.
    Futex { word: usize, bits: u32, is_lock: bool, is_shared: bool },
    /// It waits for these file descriptors; with `None`, for anything that is written or arrives.
    Files(Option<PollArray>),
    /// It waits only for time to pass.
    Sleeps,
    /// It waits for time to pass, and signals do not interrupt it.
    Delayed,
    /// It waits until any other thread has run.
    Spins,
}

/// The array that a blocked thread has lent to the scheduler.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct PollArray(NonNull<[PollFd]>);

// SAFETY: it stands for a `&mut [PollFd]`, which is `Send`. Only threads of the same process see it, while its owner is blocked.
unsafe impl Send for PollArray {}

/// What has made a thread ready.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Cause {
    Other,
    Time,
    /// Another thread has woken its futex.
    Word,
}

/// Why a thread's wait has ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Woken {
    /// What it waited for may have happened.
    There,
    /// Its time is up.
    TimedOut,
    /// It has to handle a signal.
    Interrupted {
        /// Whether the call is restarted after the handler.
        restarts: bool,
    },
}

/// What to wait for.
#[derive(Debug)]
pub(crate) enum Wait<'a> {
    /// A wake of a futex. The fields are its address, the bits to match, and whether it is a lock.
    Futex(usize, u32, bool),
    /// One of these file descriptors becoming ready.
    Files(&'a mut [PollFd]),
    /// Anything being written or arriving.
    Anything,
    /// Only the deadline.
    Time,
}

pub(crate) struct Thread {
    state: TurnCell<State>,
    /// The deadline of its wait; 0 if there is none.
    due_ns: TurnCell<u64>,
    cause: TurnCell<Cause>,
    pub(crate) number: TurnCell<i32>,
    /// How often it had its turn.
    runs: TurnCell<u64>,
    /// Its priority from when it gets the turn until it waits. The lowest number runs first; 0 means none is drawn.
    rank: TurnCell<u64>,
    /// Its last calls since it has waited, encoded as one number. Variations are drawn from it.
    pub(crate) place: TurnCell<u64>,
    pub(crate) search: TurnCell<crate::variations::Search>,
    /// The id of a variation, the call after which it came, and the id of a thread that has run because of it.
    pub(crate) overtaken: TurnCell<Option<(u32, usize, u64)>>,
    /// How often it has yielded since it last waited.
    yields: TurnCell<u32>,
    /// Its calls since then.
    calls: TurnCell<u32>,
    /// The stack pointer that `switch` has saved; 0 before its first turn.
    saved: TurnCell<usize>,
    tls: TurnCell<usize>,
    /// The address that is cleared and woken when it ends, as by `set_tid_address`.
    clear_tid: TurnCell<usize>,
    /// The top of its stack in the library.
    pub(crate) library_stack: TurnCell<usize>,
    /// Its registers when a real signal brought it to that stack.
    pub(crate) frame: TurnCell<Option<Frame>>,
    /// The stack pointer with which it resumes after a fault at a bad pointer; 0 outside of a system call.
    pub(crate) fixup: TurnCell<usize>,
    pub(crate) name: TurnCell<[u8; 16]>,

    /// The signals that it blocks.
    pub(crate) mask: TurnCell<u64>,
    /// The mask to restore after a wait with a temporary mask, once the handlers have run.
    pub(crate) usual_mask: TurnCell<Option<u64>>,
    /// The signals that it has to handle, and which of them were sent to this thread in particular.
    pub(crate) pending: TurnCell<u64>,
    pub(crate) directed: TurnCell<u64>,
    pub(crate) signal_stack: TurnCell<SignalStack>,
}

impl Thread {
    const fn new() -> Self {
        Self {
            state: TurnCell::new(State::Free),
            due_ns: TurnCell::new(0),
            cause: TurnCell::new(Cause::Other),
            number: TurnCell::new(0),
            runs: TurnCell::new(0),
            rank: TurnCell::new(0),
            place: TurnCell::new(0),
            search: TurnCell::new(crate::variations::Search::None),
            overtaken: TurnCell::new(None),
            yields: TurnCell::new(0),
            calls: TurnCell::new(0),
            saved: TurnCell::new(0),
            tls: TurnCell::new(0),
            clear_tid: TurnCell::new(0),
            library_stack: TurnCell::new(0),
            frame: TurnCell::new(None),
            fixup: TurnCell::new(0),
            name: TurnCell::new([0; 16]),
            mask: TurnCell::new(0),
            usual_mask: TurnCell::new(None),
            pending: TurnCell::new(0),
            directed: TurnCell::new(0),
            signal_stack: TurnCell::new([0; 3]),
        }
    }

    fn is(&self, state: State) -> bool {
        self.state.get() == state
    }

    pub(crate) fn set_name(&self, name: &[u8]) {
        self.name.set(core::array::from_fn(|n| name.get(n).filter(|_| n < 15).copied().unwrap_or(0)));
    }

    pub(crate) fn is_running(&self) -> bool {
        self.is(State::Runs)
    }

    fn make_ready(&self, cause: Cause) {
        self.cause.set(cause);
        self.due_ns.set(0);
        self.state.set(State::Ready);
        MAY_BE_OUTRANKED.set(true);
    }

    /// Ends the thread's wait, because it has a signal.
    pub(crate) fn interrupt(&self) {
        if !matches!(self.state.get(), State::Free | State::Runs | State::Ready | State::Delayed) {
            self.make_ready(Cause::Other);
        }
    }
}

static THREADS: [Thread; THREADS_MAX] = [const { Thread::new() }; THREADS_MAX];
/// All slots from this index on are unused.
static USED: TurnCell<usize> = TurnCell::new(0);
static RUNNING: TurnCell<usize> = TurnCell::new(0);
/// Something was written or closed, or has arrived: files may be ready.
static TOUCHED: TurnCell<bool> = TurnCell::new(false);
/// A thread has become ready, or the running one has lost its priority.
static MAY_BE_OUTRANKED: TurnCell<bool> = TurnCell::new(false);

/// Drawn ranks are below this, and those of demoted threads above.
const DEMOTED: u64 = 1 << 63;

/// Returns the rank of a thread or a process: the stored one, or else one drawn for its next turn, in `1..DEMOTED`.
pub(crate) fn rank(page: &SharedPage, stored: &TurnCell<u64>, number: i32, turns: u64) -> u64 {
    match stored.get() {
        0 => draw(page.seed.load(Relaxed), number as u64, turns) >> 1 | 1,
        rank => rank,
    }
}

/// The shared page, if this process is simulated.
pub(crate) fn shared_page() -> Option<&'static SharedPage> {
    life::current().map(|life| &life.page)
}

/// Returns the index of the running thread, or `None` if this process is not simulated.
pub(crate) fn me() -> Option<usize> {
    life::current().map(|_| RUNNING.get())
}

pub(crate) fn running_index() -> usize {
    RUNNING.get()
}

pub(crate) fn running() -> &'static Thread {
    get(RUNNING.get())
}

pub(crate) fn get(thread: usize) -> &'static Thread {
    &THREADS[thread]
}

pub(crate) fn all() -> impl Iterator<Item = &'static Thread> + Clone {
    THREADS[..USED.get()].iter().filter(|thread| !thread.is(State::Free))
}

/// Returns a thread's simulated id. Threads and processes of a host are numbered together, from 1.
pub(crate) fn number(me: usize) -> u64 {
    THREADS[me].number.get() as u64
}

/// Returns the index of the thread with this simulated id.
pub(crate) fn known_as(number: u64) -> Option<usize> {
    THREADS[..USED.get()].iter().position(|thread| thread.number.get() as u64 == number && !thread.is(State::Free))
}

/// Marks the host as active: it does something that the supervisor must see. If it has run ahead, it first waits for the run.
pub(crate) fn mark_active() {
    if let Some(life) = life::current() {
        life.await_run();
        life.page.active.store(1, Relaxed);
    }
}

/// Records that something was written or closed, so that threads which wait for descriptors poll them again.
pub(crate) fn touch() {
    TOUCHED.set(true);
}

/// As [`touch`], for something that other processes may have open, too.
pub(crate) fn touch_all() {
    touch();
    life().neighbours.has_touched.set(true);
    life().broadcast(news::FILES, Some(own()));
}

/// The run's time.
pub(crate) fn now_ns() -> u64 {
    life().page.now_ns.load(Relaxed)
}

/// Returns the run's time for a program's reading of a clock. If a thread reads it in a loop, time passes, and the faster
/// the longer the loop lasts.
pub(crate) fn clock_ns(me: usize) -> u64 {
    static PAUSE_NS: TurnCell<u64> = TurnCell::new(1_000);
    let reads = &life().page.clock_reads;
    let count = reads.load(Relaxed);
    reads.store(count + 1, Relaxed);
    if count == 0 {
        PAUSE_NS.set(1_000);
    }
    if count > CLOCK_READS_MAX {
        let pause_ns = PAUSE_NS.get();
        turns::delay(me, pause_ns);
        PAUSE_NS.set((pause_ns + pause_ns / 64).min(CLOCK_PAUSE_NS_MAX));
        // Time passes again after about 100 readings. With a fixed count, it would always pass at the same place of a loop.
        reads.store(CLOCK_READS_MAX - 90 - (mix(now_ns()) % 20) as u32, Relaxed);
    }
    now_ns()
}

/// Gives the turn to the supervisor, although threads may be able to run.
pub(crate) fn let_supervisor_work(me: usize) {
    turns::delay(me, 0);
}

/// Mixes the bits of a number.
pub const fn mix(number: u64) -> u64 {
    let mut z = number.wrapping_add(0x9e37_79b9_7f4a_7c15);
    z = (z ^ (z >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    z ^ (z >> 31)
}

/// Returns a pseudo-random number that depends only on the arguments.
pub(crate) const fn draw(seed: u64, one: u64, other: u64) -> u64 {
    mix(mix(mix(seed) ^ one) ^ other)
}
