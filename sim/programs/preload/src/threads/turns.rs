//! The scheduler: waiting, waking, and choosing who gets the turn next. That is another thread of the process, or else
//! another process of the host, or else the supervisor.
//!
//! Of the threads that are ready, that with the lowest *rank* runs. A rank is drawn from the seed; 0 means that it is not drawn yet.

use core::sync::atomic::Ordering::Relaxed;

use super::{
    Cause, DEMOTED, MAY_BE_OUTRANKED, PollArray, RUNNING, State, THREADS, TOUCHED, Thread, USED, Wait, Woken, all,
    births, now_ns, touch,
};
use crate::{
    abi::CLOCK_MONOTONIC,
    attended, descriptors,
    life::{Member, life, news, own},
    linux, processor, raw, signals, time, timers,
    turn_cell::TurnCell,
};

/// The longest pause of a thread that yields again and again.
const YIELD_NS_MAX: u64 = 1_000_000;

/// After this many yields a thread pauses although others can run, since they may all be waiting for one that sleeps.
const YIELDS_MAX: u32 = 64;

/// Blocks the thread until `what` may have happened, the deadline has passed, or a signal has to be handled.
pub(crate) fn wait(me: usize, what: Wait<'_>, due_ns: Option<u64>) -> Woken {
    let is_for_input = due_ns.is_none() && matches!(&what, Wait::Files([only]) if only.fd == 0);
    let state = match what {
        Wait::Futex(word, bits, is_lock) => State::Futex { word, bits, is_lock, is_shared: false },
        Wait::Files(fds) => State::Files(Some(PollArray(fds.into()))),
        Wait::Anything => State::Files(None),
        Wait::Time => State::Sleeps,
    };
    attended::mark_reader(is_for_input, || wait_in(me, state, due_ns))
}

/// Waits on a futex that other processes may wake.
pub(crate) fn wait_shared(me: usize, word: usize, bits: u32, due_ns: Option<u64>) -> Woken {
    wait_in(me, State::Futex { word, bits, is_lock: false, is_shared: true }, due_ns)
}

fn wait_in(me: usize, state: State, due_ns: Option<u64>) -> Woken {
    let mut due_ns = due_ns.map(time::with_slack);
    // Times are cut to a quarter of the range, so that adding to them cannot overflow.
    let monotonic_at = |ns: u64| time::shows(CLOCK_MONOTONIC, ns.min(i64::MAX as u64 / 4));
    // The deadline by the host's clock, which may become slower during the wait. A fast clock makes no wait shorter or longer.
    let shown_due_ns = due_ns.map_or(0, |due| {
        monotonic_at(due).min(monotonic_at(now_ns()) + due.saturating_sub(now_ns()).min(i64::MAX as u64 / 4) as i64)
    });
    let thread = &THREADS[me];
    thread.yields.set(0);
    thread.calls.set(0);
    thread.place.set(0);
    loop {
        if let Some(restarts) = signals::interruption(thread) {
            return Woken::Interrupted { restarts };
        }
        suspend(me, state, due_ns);
        match thread.cause.get() {
            // Work may have moved the host's clock past the end of the wait, while the run's time is still before it.
            Cause::Time => match time::time_of(CLOCK_MONOTONIC, shown_due_ns) {
                later_ns if later_ns > now_ns() => due_ns = Some(later_ns),
                _ => return Woken::TimedOut,
            },
            // A wake-up must not be lost. A signal is then handled as the call returns.
            Cause::Word => return Woken::There,
            Cause::Other if state != State::Sleeps && signals::interruption(thread).is_none() => return Woken::There,
            Cause::Other => {}
        }
    }
}

/// Suspends a thread for `ns`. Signals do not interrupt that.
pub(crate) fn delay(me: usize, ns: u64) {
    suspend(me, State::Delayed, Some(now_ns() + ns));
}

/// Like `delay`, but keeps the count of clock readings, so a loop that reads the clock continues as it would have.
pub(crate) fn stall(me: usize, ns: u64) {
    let reads = life().page.clock_reads.load(Relaxed);
    delay(me, ns);
    life().page.clock_reads.store(reads, Relaxed);
}

/// Gives the running thread and its process the lowest priority, until they wait.
pub(crate) fn demote(me: usize) {
    let rank = DEMOTED + life().counters.demotions.change(|count| count + 1);
    THREADS[me].rank.set(rank);
    own().rank.set(rank);
    MAY_BE_OUTRANKED.set(true);
}

/// Whether a thread or a process with a higher priority than the running one is ready.
pub(crate) fn is_outranked(me: usize) -> bool {
    poll_waiters();
    let is_higher = |(rank, _): (u64, usize)| rank < rank_of(&THREADS[me]);
    (MAY_BE_OUTRANKED.replace(false) && first_ready().is_some_and(is_higher)) || is_process_outranked()
}

fn is_process_outranked() -> bool {
    let is_higher = |(rank, _, other): (u64, usize, &Member)| rank < own().rank.get() && !core::ptr::eq(other, own());
    life().used.get() > 1 && life().next_member().is_some_and(is_higher)
}

/// Lets threads and processes with a higher priority run first. The running thread keeps its priority.
pub(crate) fn give_way(me: usize) {
    wake_spinners();
    if is_process_outranked() {
        own().notify(news::OTHER);
        leave_turn();
    }
    THREADS[me].state.set(State::Ready);
    take_turns(me);
}

/// Counts a call. After very many without a wait, the thread may be polling for another's work, so it pauses, for longer
/// each time. Threads that poll in turns under one lock do wait, for each other. So a thread also pauses when its process
/// has made very many calls at one instant.
pub(crate) fn count_call(me: usize) {
    const CALLS_MAX: u32 = 10_000;
    const PAUSE_NS_MAX: u64 = 20_000_000;
    static AT_INSTANT: TurnCell<(u64, u32)> = TurnCell::new((0, 0));
    let calls = THREADS[me].calls.change(|calls| calls.wrapping_add(1)).wrapping_add(1);
    if calls.is_multiple_of(CALLS_MAX) && has_peers() {
        delay(me, (10_000 << (calls / CALLS_MAX).min(16)).min(PAUSE_NS_MAX));
    }
    let (instant_ns, before) = AT_INSTANT.get();
    let instant_calls = if instant_ns == now_ns() { before.wrapping_add(1) } else { 1 };
    AT_INSTANT.set((now_ns(), instant_calls));
    if instant_calls.is_multiple_of(10 * CALLS_MAX) && linux::rules().has_quirks && has_peers() {
        delay(me, PAUSE_NS_MAX);
    }
}

/// Whether another thread or process could end a loop of the running thread. In a function of a test it is always false:
/// each has a second thread, and their endless loops would be mistaken for waits.
pub(crate) fn has_peers() -> bool {
    !own().program.is_empty() && (all().count() > 1 || life().living().count() > 1)
}

/// Blocks a spinning thread until another has run. Unless `is_new`, it has changed nothing since it last called this.
pub(crate) fn spin(me: usize, is_new: bool) {
    if is_new {
        wake_spinners();
    }
    THREADS[me].rank.set(0);
    THREADS[me].state.set(State::Spins);
    take_turns(me);
}

fn suspend(me: usize, state: State, due_ns: Option<u64>) {
    wake_spinners();
    THREADS[me].due_ns.set(due_ns.map_or(0, |due| due.max(1)));
    THREADS[me].rank.set(0);
    THREADS[me].state.set(state);
    take_turns(me);
}

/// Wakes the spinning threads of the host, since the running thread may have changed what they wait for.
pub(super) fn wake_spinners() {
    if life().has_spun() {
        ready_all(|state| state == State::Spins);
        life().broadcast(news::MEMORY, Some(own()));
    }
}

fn ready_all(applies: impl Fn(State) -> bool) {
    all().filter(|thread| applies(thread.state.get())).for_each(|thread| thread.make_ready(Cause::Other));
}

/// Lets other threads run first. If none can, a little time passes.
pub(crate) fn yields(me: usize) {
    let thread = &THREADS[me];
    poll_waiters();
    let count = thread.yields.change(|count| count.saturating_add(1));
    if count < YIELDS_MAX && all().any(|other| other.is(State::Ready)) {
        return suspend(me, State::Ready, None);
    }
    // Beyond `YIELDS_MAX`, the count says how often the thread has paused. Each pause is twice as long as the last.
    let pauses = count.saturating_sub(YIELDS_MAX);
    thread.yields.set(YIELDS_MAX + (pauses + 1).min(16));
    delay(me, (1_000 << pauses).min(YIELD_NS_MAX));
}

/// Wakes up to `count` threads that wait on this futex with one of these bits. Returns their number.
pub(crate) fn wake(word: usize, bits: u32, count: usize) -> usize {
    let waits = |thread: &&Thread| matches!(thread.state.get(), State::Futex { word: its, bits: wanted, .. } if its == word && wanted & bits != 0);
    let woken = all().filter(waits).take(count).map(|thread| thread.make_ready(Cause::Word));
    woken.fold(0, |count, ()| count + 1)
}

/// Returns a futex's class, as one bit. It depends only on the offset within a page, which is the same in every process.
const fn futex_bit(word: usize) -> u64 {
    1 << (word % 4_096 / 4 % 61)
}

/// Wakes the threads of other processes that may wait on this futex, and returns the number of those processes. Programs
/// tolerate spurious wake-ups.
pub(crate) fn wake_elsewhere(word: usize) -> usize {
    let waiting = life().living().filter(|member| member.awaited_words.get() & futex_bit(word) != 0);
    let woken = waiting.inspect(|member| {
        member.woken_words.change(|words| words | futex_bit(word));
        member.notify(news::OTHER);
    });
    woken.count()
}

/// Moves up to `count` waiters from one futex to another. Returns their number.
pub(crate) fn requeue(from: usize, to: usize, count: usize) -> usize {
    let moved = |thread: &Thread| match thread.state.get() {
        State::Futex { word, bits, is_lock, is_shared } if word == from => {
            thread.state.set(State::Futex { word: to, bits, is_lock, is_shared });
            Some(())
        }
        _ => None,
    };
    all().filter_map(moved).take(count).count()
}

/// Switches to the next thread, and returns when this thread has the turn again.
pub(super) fn take_turns(me: usize) {
    let (rank, next) = pick_next();
    let (old, new) = (&THREADS[me], &THREADS[next]);
    new.state.set(State::Runs);
    if new.rank.replace(rank) == 0 {
        new.runs.change(|runs| runs + 1);
    }
    if next == me {
        return;
    }
    RUNNING.set(next);
    #[cfg(target_arch = "x86_64")]
    processor::shortcut::use_stack(new.library_stack.get());
    old.tls.set(processor::thread_pointer());
    // A thread that has never run starts in `first_turn`, below its frame.
    let (stack, first) = match new.saved.get() {
        0 => (new.frame.get().map_or(0, processor::Frame::below), Some(births::first_turn as extern "C" fn() -> !)),
        saved => (saved, None),
    };
    // SAFETY: the new thread's code runs next, on the stack on which it was switched away, or on its own in the library.
    // `TurnCell` is laid out as its value, and nothing else uses `saved` of a thread that runs.
    unsafe {
        processor::set_thread_pointer(new.tls.get());
        processor::switch(core::ptr::from_ref(&old.saved).cast_mut().cast(), stack, first);
    }
}

fn pick_next() -> (u64, usize) {
    loop {
        poll_waiters();
        match first_ready() {
            Some(next) => return next,
            None => await_news(),
        }
    }
}

/// Returns the rank and the index of the ready thread with the highest priority.
fn first_ready() -> Option<(u64, usize)> {
    let ready = THREADS[..USED.get()].iter().enumerate().filter(|(_, thread)| thread.is(State::Ready));
    ready.map(|(index, thread)| (rank_of(thread), index)).min()
}

fn rank_of(thread: &Thread) -> u64 {
    super::rank(&life().page, &thread.rank, thread.number.get(), thread.runs.get())
}

fn poll_waiters() {
    if !TOUCHED.replace(false) {
        return;
    }
    ready_all(|state| {
        let State::Files(array) = state else { return false };
        // SAFETY: a thread is in this state only inside `wait`, which holds the exclusive borrow of the array. That thread
        // does not use it, or return, before it gets the turn again.
        array.is_none_or(|mut array| raw::poll(unsafe { array.0.as_mut() }) != 0)
    });
}

/// Suspends this process until it has news, which is a reason to run.
pub(crate) fn await_news() {
    own().rank.set(0);
    leave_turn();
}

/// Publishes what this process's threads wait for, passes the turn on, and waits until the turn comes back.
fn leave_turn() {
    let member = own();
    let (mut wanted, mut locked, mut words, mut wake_ns) = (0, 0, 0, timers::due_ns().unwrap_or(u64::MAX));
    for thread in all() {
        let due_ns = thread.due_ns.get();
        wake_ns = if due_ns == 0 { wake_ns } else { wake_ns.min(due_ns) };
        match thread.state.get() {
            State::Files(..) if descriptors::has_sockets() => wanted |= news::FILES | news::NETWORK,
            State::Files(..) => wanted |= news::FILES,
            State::Futex { word, is_shared: true, .. } => words |= futex_bit(word),
            State::Futex { is_lock: true, .. } if due_ns == 0 => locked += 1,
            State::Spins => wanted |= news::MEMORY,
            _ => {}
        }
    }
    member.wanted_news.set(wanted);
    member.locked.set(locked);
    member.awaited_words.set(words);
    member.wake_ns.set(wake_ns.max(member.sleepers.not_before_ns.get()));
    member.sleepers.record(now_ns(), all().map(|thread| thread.due_ns.get()));
    // If no process has news, the host may advance its own clock, after which one may have.
    match life().choose_runner().or_else(|| life().try_run_ahead().then(|| life().choose_runner())?) {
        Some(next) if core::ptr::eq(next, member) => return take_news(member.news.replace(0)),
        Some(next) => next.wake(),
        None => life().wake_supervisor(),
    }
    take_news(member.await_turn());
}

/// Called when the process has got the turn. Wakes the threads that its news concern.
pub(crate) fn take_news(news: u32) {
    own().awaited_words.set(0);
    if news & (news::FILES | news::NETWORK | news::OTHER) != 0 {
        touch();
    }
    if news & news::MEMORY != 0 {
        ready_all(|state| state == State::Spins);
    }
    if let woken @ 1.. = own().woken_words.replace(0) {
        ready_all(|state| matches!(state, State::Futex { word, is_shared: true, .. } if futex_bit(word) & woken != 0));
    }
    descriptors::refresh();
    if news & news::TIME != 0 {
        let now = now_ns();
        // A deadline of 0 means that there is none.
        all()
            .filter(|thread| (1..=now.max(1)).contains(&thread.due_ns.get()))
            .for_each(|thread| thread.make_ready(Cause::Time));
        timers::expire(now);
    }
    signals::route();
}
