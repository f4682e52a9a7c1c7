//! Waiting, waking, and who is next: another thread, else another process, else the supervisor.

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

/// The longest pause of a thread that gives its turn away again and again.
const YIELD_NS_MAX: u64 = 1_000_000;

/// So often it does that before it pauses although others can run: they may all wait for one that sleeps.
const YIELDS_MAX: u32 = 64;

/// Gives the turn away until what is waited for may be there, or it is `due_ns`, or a signal has to be handled.
pub fn wait(me: usize, what: Wait<'_>, due_ns: Option<u64>) -> Woken {
    let is_for_input = due_ns.is_none() && matches!(&what, Wait::Files([only]) if only.fd == 0);
    let state = match what {
        Wait::Futex(word, bits, is_lock) => State::Futex { word, bits, is_lock, is_shared: false },
        Wait::Files(fds) => State::Files(Some(PollArray(fds.into()))),
        Wait::Anything | Wait::End(_) => State::Files(None),
        Wait::Time => State::Sleeps,
    };
    attended::reading(is_for_input, || wait_in(me, state, due_ns))
}

/// Waits for a word that other processes may wake.
pub(crate) fn wait_shared(me: usize, word: usize, bits: u32, due_ns: Option<u64>) -> Woken {
    wait_in(me, State::Futex { word, bits, is_lock: false, is_shared: true }, due_ns)
}

fn wait_in(me: usize, state: State, due_ns: Option<u64>) -> Woken {
    let mut due_ns = due_ns.map(time::with_slack);
    let shows = |ns: u64| time::shows(CLOCK_MONOTONIC, ns.min(i64::MAX as u64 / 4));
    // The host's clock may become slower during the wait. One that is fast makes no wait shorter, or longer.
    let shown_due_ns = due_ns.map_or(0, |due| {
        shows(due).min(shows(now_ns()) + due.saturating_sub(now_ns()).min(i64::MAX as u64 / 4) as i64)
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

/// So much time passes for a thread, whatever signals come.
pub(crate) fn delay(me: usize, ns: u64) {
    suspend(me, State::Delayed, Some(now_ns() + ns));
}

/// Delays a thread that does not wait: a loop that reads the clock goes on as it would have.
pub(crate) fn stall(me: usize, ns: u64) {
    let reads = life().page.clock_reads.load(Relaxed);
    delay(me, ns);
    life().page.clock_reads.store(reads, Relaxed);
}

/// The running thread and its process get the lowest priority, until they wait.
pub(crate) fn demote(me: usize) {
    let rank = DEMOTED + life().counters.demotions.change(|count| count + 1);
    THREADS[me].rank.set(rank);
    own().rank.set(rank);
    MAY_BE_OUTRANKED.set(true);
}

/// Whether a thread or a process with a higher priority than the running one can go on.
pub(crate) fn is_outranked(me: usize) -> bool {
    look_at_files();
    let is_higher = |(rank, _): (u64, usize)| rank < rank_of(&THREADS[me]);
    MAY_BE_OUTRANKED.replace(false) && first_ready().is_some_and(is_higher) || is_process_outranked()
}

fn is_process_outranked() -> bool {
    let is_higher = |(rank, _, other): (u64, usize, &Member)| rank < own().rank.get() && !core::ptr::eq(other, own());
    life().used.get() > 1 && life().next_member().is_some_and(is_higher)
}

/// Lets those run first. The running thread keeps its priority.
pub(crate) fn give_way(me: usize) {
    has_run();
    if is_process_outranked() {
        own().notify(news::OTHER);
        leave_turn();
    }
    THREADS[me].state.set(State::Ready);
    take_turns(me);
}

/// A thread has made a call. If it has made very many without a wait, it may be asking in a loop for what another is to do:
/// it pauses, the longer the longer it goes on. Threads that ask in turns, under one lock, wait for each other all the time.
/// So one of them also pauses when their process has made very many calls at one instant.
pub(crate) fn has_called(me: usize) {
    const CALLS: u32 = 10_000;
    const PAUSE_NS_MAX: u64 = 20_000_000;
    static AT_INSTANT: TurnCell<(u64, u32)> = TurnCell::new((0, 0));
    let calls = THREADS[me].calls.change(|calls| calls.wrapping_add(1)).wrapping_add(1);
    if calls.is_multiple_of(CALLS) && has_company() {
        delay(me, (10_000 << (calls / CALLS).min(16)).min(PAUSE_NS_MAX));
    }
    let (instant_ns, before) = AT_INSTANT.get();
    let together = if instant_ns == now_ns() { before.wrapping_add(1) } else { 1 };
    AT_INSTANT.set((now_ns(), together));
    if together.is_multiple_of(10 * CALLS) && linux::rules().is_on && has_company() {
        delay(me, PAUSE_NS_MAX);
    }
}

/// Whether anybody could end a loop of the running thread. Functions of a test do not count: each has a second thread, and
/// their endless loops would pass for waits.
pub(crate) fn has_company() -> bool {
    !own().program.is_empty() && (all().count() > 1 || life().living().count() > 1)
}

/// A thread can get no further before another has run. Unless `is_new`, it has changed nothing since it last said so.
pub(crate) fn spin(me: usize, is_new: bool) {
    if is_new {
        has_run();
    }
    THREADS[me].rank.set(0);
    THREADS[me].state.set(State::Spins);
    take_turns(me);
}

fn suspend(me: usize, state: State, due_ns: Option<u64>) {
    has_run();
    THREADS[me].due_ns.set(due_ns.map_or(0, |due| due.max(1)));
    THREADS[me].rank.set(0);
    THREADS[me].state.set(state);
    take_turns(me);
}

/// The running thread may have changed what others spin on.
pub(super) fn has_run() {
    if life().has_spun() {
        ready_all(|state| state == State::Spins);
        life().spread(news::MEMORY, Some(own()));
    }
}

fn ready_all(is_meant: impl Fn(State) -> bool) {
    all().filter(|thread| is_meant(thread.state.get())).for_each(|thread| thread.ready(Cause::Other));
}

/// Lets others run first. If nobody can, a little time passes.
pub fn yields(me: usize) {
    let thread = &THREADS[me];
    look_at_files();
    let count = thread.yields.change(|count| count.saturating_add(1));
    if count < YIELDS_MAX && all().any(|other| other.is(State::Ready)) {
        return suspend(me, State::Ready, None);
    }
    let pauses = count.saturating_sub(YIELDS_MAX);
    thread.yields.set(YIELDS_MAX + (pauses + 1).min(16));
    delay(me, (1_000 << pauses).min(YIELD_NS_MAX));
}

/// Wakes up to `count` threads that wait for this word with one of these bits; how many that were.
pub fn wake(word: usize, bits: u32, count: usize) -> usize {
    let waits = |thread: &&Thread| matches!(thread.state.get(), State::Futex { word: its, bits: wanted, .. } if its == word && wanted & bits != 0);
    let woken = all().filter(waits).take(count).map(|thread| thread.ready(Cause::Word));
    woken.fold(0, |count, ()| count + 1)
}

/// Other processes have the word at addresses of their own, but at the same place within a page.
const fn kind_of(word: usize) -> u64 {
    1 << (word % 4_096 / 4 % 61)
}

/// Wakes the threads of other processes that may wait for this word; in how many processes. Programs expect to be woken
/// for nothing now and then.
pub(crate) fn wake_elsewhere(word: usize) -> usize {
    let waiting = life().living().filter(|member| member.awaited_words.get() & kind_of(word) != 0);
    let woken = waiting.inspect(|member| {
        member.woken_words.change(|words| words | kind_of(word));
        member.notify(news::OTHER);
    });
    woken.count()
}

/// Lets up to `count` threads that wait for one word wait for another.
pub fn requeue(from: usize, to: usize, count: usize) -> usize {
    let moved = |thread: &Thread| match thread.state.get() {
        State::Futex { word, bits, is_lock, is_shared } if word == from => {
            thread.state.set(State::Futex { word: to, bits, is_lock, is_shared });
            Some(())
        }
        _ => None,
    };
    all().filter_map(moved).take(count).count()
}

/// Lets whoever is next run, until that is this thread.
pub(super) fn take_turns(me: usize) {
    let (rank, next) = next();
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
    old.pointer.set(processor::thread_pointer());
    let (stack, first) = match new.saved.get() {
        0 => (new.frame.get().map_or(0, processor::Frame::below), Some(births::first_turn as extern "C" fn() -> !)),
        saved => (saved, None),
    };
    // SAFETY: the new thread's code runs next, on the stack on which it was switched away, or on its own in the library.
    // `TurnCell` is laid out as its value, and nothing else uses `saved` of a thread that runs.
    unsafe {
        processor::set_thread_pointer(new.pointer.get());
        processor::switch(core::ptr::from_ref(&old.saved).cast_mut().cast(), stack, first);
    }
}

fn next() -> (u64, usize) {
    loop {
        look_at_files();
        match first_ready() {
            Some(next) => return next,
            None => rest(),
        }
    }
}

/// The ready thread with the highest priority: that, and its place.
fn first_ready() -> Option<(u64, usize)> {
    let ready = THREADS[..USED.get()].iter().enumerate().filter(|(_, thread)| thread.is(State::Ready));
    ready.map(|(place, thread)| (rank_of(thread), place)).min()
}

fn rank_of(thread: &Thread) -> u64 {
    super::rank(&life().page, &thread.rank, thread.number.get(), thread.runs.get())
}

fn look_at_files() {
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

/// No thread of this process runs until it has news.
pub(crate) fn rest() {
    own().rank.set(0);
    leave_turn();
}

fn leave_turn() {
    let member = own();
    let (mut wanted, mut locked, mut words, mut wake_ns) = (0, 0, 0, timers::due_ns().unwrap_or(u64::MAX));
    for thread in all() {
        let due_ns = thread.due_ns.get();
        wake_ns = if due_ns == 0 { wake_ns } else { wake_ns.min(due_ns) };
        match thread.state.get() {
            State::Files(..) if descriptors::has_sockets() => wanted |= news::FILES | news::NETWORK,
            State::Files(..) => wanted |= news::FILES,
            State::Futex { word, is_shared: true, .. } => words |= kind_of(word),
            State::Futex { is_lock: true, .. } if due_ns == 0 => locked += 1,
            State::Spins => wanted |= news::MEMORY,
            _ => {}
        }
    }
    member.wanted_news.set(wanted);
    member.locked.set(locked);
    member.awaited_words.set(words);
    member.wake_ns.set(wake_ns.max(member.sleepers.not_before_ns.get()));
    member.sleepers.note(now_ns(), all().map(|thread| thread.due_ns.get()));
    match life().choose_runner().or_else(|| life().runs_ahead().then(|| life().choose_runner())?) {
        Some(next) if core::ptr::eq(next, member) => return take_news(member.news.replace(0)),
        Some(next) => next.wake(),
        None => life().wake_supervisor(),
    }
    take_news(member.await_turn());
}

/// The process has got the turn.
pub(crate) fn take_news(news: u32) {
    own().awaited_words.set(0);
    if news & (news::FILES | news::NETWORK | news::OTHER) != 0 {
        touch();
    }
    if news & news::MEMORY != 0 {
        ready_all(|state| state == State::Spins);
    }
    if let woken @ 1.. = own().woken_words.replace(0) {
        ready_all(|state| matches!(state, State::Futex { word, is_shared: true, .. } if kind_of(word) & woken != 0));
    }
    descriptors::refresh();
    if news & news::TIME != 0 {
        let now = now_ns();
        all()
            .filter(|thread| (1..=now.max(1)).contains(&thread.due_ns.get()))
            .for_each(|thread| thread.ready(Cause::Time));
        timers::expire(now);
    }
    signals::route();
}
