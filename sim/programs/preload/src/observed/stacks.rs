//! Stops a thread while the supervisor reads its stack. The library itself follows no pointer for that.
//!
//! The thread keeps the turn, no simulated time passes, and no call is counted. So the run is the same as without it.
//!
//! uvloop sends only after the coroutine that has written is suspended. So the supervisor names the methods of its transports that
//! write, and the library wraps each of them in a function that stops the thread there too.

use core::sync::atomic::{AtomicU32, Ordering::SeqCst};

use crate::{
    abi::nr,
    attended,
    life::{Life, life},
    processor, raw,
    turn_cell::TurnCell,
};

/// The most methods that can get a wrapper in one process. uvloop has twelve.
pub(crate) const METHODS_MAX: usize = 16;

/// After this many stops, which take about ten seconds, a host's stacks are no longer read.
const STOPS_MAX: u32 = 100_000;

/// The `runtime` of the last answer. A child inherits it with the memory that it describes, and `exec` resets it.
static RUNTIME: TurnCell<u32> = TurnCell::new(0);
static WANTS_LOOPS: TurnCell<bool> = TurnCell::new(true);
/// How many calls on files, and how many others, this process has made without a known runtime.
static UNKNOWN_CALLS: [TurnCell<u64>; 2] = [const { TurnCell::new(0) }; 2];

/// A Python method that is written in C. It takes at most five words, of which the first is its object.
type Method = unsafe extern "C" fn(usize, usize, usize, usize, usize) -> usize;

static WRAPPED: [TurnCell<Option<Method>>; METHODS_MAX] = [const { TurnCell::none() }; METHODS_MAX];
const WRAPPERS: [Method; METHODS_MAX] = [
    wrapper::<0>,
    wrapper::<1>,
    wrapper::<2>,
    wrapper::<3>,
    wrapper::<4>,
    wrapper::<5>,
    wrapper::<6>,
    wrapper::<7>,
    wrapper::<8>,
    wrapper::<9>,
    wrapper::<10>,
    wrapper::<11>,
    wrapper::<12>,
    wrapper::<13>,
    wrapper::<14>,
    wrapper::<15>,
];

/// Why a thread has stopped.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(usize)]
#[non_exhaustive]
pub enum Occasion {
    /// It has used a file.
    File,
    /// It connects this descriptor.
    Connect(i32),
    /// It has sent to this descriptor.
    Send(i32),
    /// It has accepted a connection.
    Accept,
    /// It has waited in `epoll`.
    Loop,
    /// It calls a wrapped method of the object at this address.
    Write(usize),
}

/// What a stopped thread tells the supervisor.
#[derive(Debug, Clone, Copy)]
#[repr(C)]
#[non_exhaustive]
pub struct Stop {
    /// Why it has stopped.
    pub occasion: Occasion,
    /// The address of its thread-local storage.
    pub thread_pointer: usize,
    /// The `runtime` of the last [`Answer`] to its process.
    pub runtime: u32,
}

/// What the supervisor tells a stopped thread.
#[derive(Debug, Clone, Copy, Default)]
#[repr(C)]
#[non_exhaustive]
pub struct Answer {
    /// The supervisor's number for the runtime of the process; 0 if it knows none.
    pub runtime: u32,
    /// The supervisor's number for the stack; 0 if it knows none.
    pub stack: u32,
    /// The process is to stop at each [`Occasion::Loop`].
    pub wants_loops: bool,
    /// The addresses of writable pointers to methods that are to get a wrapper, and then zeros.
    pub methods: [usize; METHODS_MAX],
}

/// This module's part of the state that a host's processes share.
#[repr(C)]
pub(super) struct Stacks {
    is_on: TurnCell<bool>,
    stops: TurnCell<u32>,
    is_stopped: AtomicU32,
    stop: TurnCell<Stop>,
    answer: TurnCell<Answer>,
}

impl Life {
    /// Sets whether the host's threads stop to have their stacks read. Its calls are then reported, as after [`Self::observe`].
    pub fn read_stacks(&self, is_on: bool) {
        self.observed.stacks.is_on.set(is_on);
    }

    /// If a thread has stopped for its stack, answers it and lets it continue. Returns whether one has.
    pub fn serve_stack(&self, read: impl FnOnce(Stop) -> Answer) -> bool {
        let stacks = &self.observed.stacks;
        let is_stopped = stacks.is_stopped.load(SeqCst) != 0;
        if is_stopped {
            stacks.answer.set(read(stacks.stop.get()));
            stacks.is_stopped.store(0, SeqCst);
            raw::futex_wake(&stacks.is_stopped);
        }
        is_stopped
    }
}

pub(super) fn is_on() -> bool {
    life().observed.stacks.is_on.get()
}

/// Lets the supervisor read the running thread's stack. Returns the supervisor's number for it, or 0.
#[inline(never)]
pub(super) fn read(occasion: Occasion) -> u32 {
    let (stacks, supervisor_futex) = (&life().observed.stacks, &life().page.rests);
    if !is_on() || stacks.stops.get() >= STOPS_MAX || !is_worth_a_stop(occasion) {
        return 0;
    }
    allow_reading();
    stacks.stops.change(|stops| stops + 1);
    stacks.stop.set(Stop { occasion, thread_pointer: processor::thread_pointer(), runtime: RUNTIME.get() });
    stacks.is_stopped.store(1, SeqCst);
    supervisor_futex.store(1, SeqCst);
    raw::futex_wake(supervisor_futex);
    while stacks.is_stopped.load(SeqCst) != 0 {
        raw::futex_wait(&stacks.is_stopped, 1, None);
    }
    let answer = stacks.answer.get();
    RUNTIME.set(answer.runtime);
    WANTS_LOOPS.set(answer.wants_loops);
    answer.methods.into_iter().filter(|address| *address != 0).for_each(wrap);
    answer.stack
}

/// A process without a known runtime may still load one, so it stops at exponentially growing intervals.
fn is_worth_a_stop(occasion: Occasion) -> bool {
    if RUNTIME.get() != 0 {
        return occasion != Occasion::Loop || WANTS_LOOPS.get();
    }
    let earlier = UNKNOWN_CALLS[usize::from(occasion != Occasion::File)].change(|calls| calls + 1);
    (earlier + 1).is_power_of_two()
}

/// Yama lets only ancestors read memory, and the supervisor of a branch is a sibling. So this names their common parent as the
/// tracer, unless a debugging console is already named.
fn allow_reading() {
    if !attended::is_on() {
        // SAFETY: both calls take numbers. The second fails where there is no Yama.
        unsafe {
            let parent = raw::call(nr::GETPPID, [0; 6]);
            raw::call(nr::PRCTL, [attended::SET_PTRACER, parent as usize, 0, 0, 0, 0]);
        }
    }
}

fn wrap(address: usize) {
    if let Some(free) = WRAPPED.iter().position(|method| method.get().is_none()) {
        // SAFETY: the supervisor has just found a pointer to a method there, aligned and in writable memory.
        WRAPPED[free].set(Some(unsafe { (address as *mut Method).replace(WRAPPERS[free]) }));
    }
}

unsafe extern "C" fn wrapper<const N: usize>(object: usize, a: usize, b: usize, c: usize, d: usize) -> usize {
    read(Occasion::Write(object));
    // SAFETY: the method gets the registers that its caller has meant for it.
    WRAPPED[N].get().map_or(0, |method| unsafe { method(object, a, b, c, d) })
}
