//! The threads of a simulated process. The kernel knows one: here a thread is saved registers, a thread pointer and a stack
//! in the library. One runs at a time, and gives its turn away where it would wait, or as a run varies.
//!
//! Who goes on next depends on the run's seed and on what each thread is and has done.

pub(crate) mod births;
pub(crate) mod layout;
pub(crate) mod stack;
pub(crate) mod turns;

use core::{ptr::NonNull, sync::atomic::Ordering::Relaxed};

pub use self::turns::{requeue, wait, wake, yields};
#[expect(deprecated, reason = "released names")]
pub use crate::former::{
    arrives, begin, called, create, desk, end, interrupt, interrupts, is_called, let_keeper_work, process,
    system_number, was_not_created,
};
use crate::{
    abi::PollFd,
    life::{self, life, news, own},
    processor::{Frame, SignalStack},
    shared_page::SharedPage,
    turn_cell::TurnCell,
};

/// Threads that a process can have at once.
const THREADS_MAX: usize = 4_096;

/// So often the clock is read before time passes by itself: somebody waits for it in a loop.
const CLOCK_READS_MAX: u32 = 10_000;

/// The longest pause of a thread that reads the clock again and again.
const CLOCK_PAUSE_NS_MAX: u64 = 100_000;

/// What a thread does, or waits for. The script for gdb knows the variants by their order.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(u8)]
enum State {
    /// There is no such thread.
    Free,
    /// It has the turn.
    Runs,
    /// It can go on.
    Ready,
    /// For a word of memory, with one of these bits.
    Futex { word: usize, bits: u32, is_lock: bool, is_shared: bool },
    /// For this array of file descriptors; without one, for anything that is written or arrives.
    Files(Option<PollArray>),
    /// For nothing but time.
    Sleeps,
    /// For that, whatever signals come.
    Delayed,
    /// For any other thread to have run.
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
    /// Somebody has woken it through its word.
    Word,
}

/// Why a thread goes on.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Woken {
    /// What it waited for may be there.
    There,
    /// Its time is up.
    TimedOut,
    /// It has to handle a signal, after which calls go on by themselves, or do not.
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

pub(crate) struct Thread {
    state: TurnCell<State>,
    /// When it gives up; 0: never.
    due_ns: TurnCell<u64>,
    cause: TurnCell<Cause>,
    pub(crate) number: TurnCell<i32>,
    /// How often it had its turn.
    runs: TurnCell<u64>,
    /// Its priority from when it gets the turn until it waits; the lowest number is first. 0: it has none.
    rank: TurnCell<u64>,
    /// Its last calls since it has waited, as one number.
    pub(crate) place: TurnCell<u64>,
    pub(crate) search: TurnCell<crate::variations::Search>,
    /// The id of a variation, the call after which it came, and a thread that has run because of it.
    pub(crate) overtaken: TurnCell<Option<(u32, usize, u64)>>,
    /// How often it has given its turn away since it last waited.
    yields: TurnCell<u32>,
    /// Its calls since then.
    calls: TurnCell<u32>,
    /// Where `switch` has left it; 0 before its first turn.
    saved: TurnCell<usize>,
    pointer: TurnCell<usize>,
    /// The word that is cleared at its end.
    end_word: TurnCell<usize>,
    /// The top of its stack in the library.
    pub(crate) library_stack: TurnCell<usize>,
    /// What it was doing when a real signal brought it to that stack.
    pub(crate) frame: TurnCell<Option<Frame>>,
    /// The stack pointer with which it goes on after a fault at a bad pointer; 0 outside of a system call.
    pub(crate) fixup: TurnCell<usize>,
    pub(crate) name: TurnCell<[u8; 16]>,

    /// The signals that it blocks.
    pub(crate) mask: TurnCell<u64>,
    /// Those that it blocks again after a wait with another mask, once the handlers have run.
    pub(crate) usual_mask: TurnCell<Option<u64>>,
    /// Those that it has to handle, and which of them were sent to it alone.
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
            pointer: TurnCell::new(0),
            end_word: TurnCell::new(0),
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

    fn ready(&self, cause: Cause) {
        self.cause.set(cause);
        self.due_ns.set(0);
        self.state.set(State::Ready);
        MAY_BE_OUTRANKED.set(true);
    }

    /// It stops to wait, since it has a signal.
    pub(crate) fn interrupt(&self) {
        if !matches!(self.state.get(), State::Free | State::Runs | State::Ready | State::Delayed) {
            self.ready(Cause::Other);
        }
    }
}

static THREADS: [Thread; THREADS_MAX] = [const { Thread::new() }; THREADS_MAX];
/// All threads are at lower places.
static USED: TurnCell<usize> = TurnCell::new(0);
static RUNNING: TurnCell<usize> = TurnCell::new(0);
/// Something was written or closed, or has arrived: files may be ready.
static TOUCHED: TurnCell<bool> = TurnCell::new(false);
/// A thread has become ready, or the running one has lost its priority.
static MAY_BE_OUTRANKED: TurnCell<bool> = TurnCell::new(false);

/// Drawn priorities are below this, and those of demoted threads above.
const DEMOTED: u64 = 1 << 63;

/// The priority of a thread or a process: the one that it has, or the one for its next turn.
pub(crate) fn rank(page: &SharedPage, kept: &TurnCell<u64>, number: i32, turns: u64) -> u64 {
    match kept.get() {
        0 => draw(page.seed.load(Relaxed), number as u64, turns) >> 1 | 1,
        rank => rank,
    }
}

/// The shared page, if this process is simulated.
pub fn shared_page() -> Option<&'static SharedPage> {
    life::current().map(|life| &life.page)
}

/// Which thread this is; none if it is not simulated.
pub fn me() -> Option<usize> {
    life::current().map(|_| RUNNING.get())
}

pub(crate) fn running_place() -> usize {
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

/// The number of this thread among all threads and processes that the life ever had, from 1.
pub fn number(me: usize) -> u64 {
    THREADS[me].number.get() as u64
}

/// The thread that programs know by this number.
pub fn known_as(number: u64) -> Option<usize> {
    THREADS[..USED.get()].iter().position(|thread| thread.number.get() as u64 == number && !thread.is(State::Free))
}

/// The process does something that the supervisor has to look at.
pub fn is_active() {
    if let Some(life) = life::current() {
        life.await_run();
        life.page.active.store(1, Relaxed);
    }
}

/// Something was written or closed: other threads may go on.
pub fn touch() {
    TOUCHED.set(true);
}

/// As [`touch`], for something that other processes may have open, too.
pub(crate) fn touch_all() {
    touch();
    life().neighbours.has_touched.set(true);
    life().spread(news::FILES, Some(own()));
}

/// The run's time.
pub fn now_ns() -> u64 {
    life().page.now_ns.load(Relaxed)
}

/// The run's time, asked by a program: whoever asks in a loop until it is late enough will see it pass, the faster the
/// longer it asks.
pub fn clock_ns(me: usize) -> u64 {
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
        // With a fixed count, time would always pass at the same place of a loop, and never between two others.
        reads.store(CLOCK_READS_MAX - 90 - (mix(now_ns()) % 20) as u32, Relaxed);
    }
    now_ns()
}

/// Gives the turn to the supervisor, although threads may be able to go on.
pub fn let_supervisor_work(me: usize) {
    turns::delay(me, 0);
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
