//! Simulated signals. The program's actions, masks and pending signals are stored here, and the kernel knows none of them.
//! So nothing that a program does can block or replace the library's trap handler.
//!
//! A signal for a process is pending in its `Member` until `route` gives it to a thread. The thread stops waiting, and
//! enters the handler as its call returns.

pub(crate) mod actions;
pub(crate) mod delivery;
mod waits;

use self::actions::{Action, Effect, effect};
pub(crate) use self::waits::with_mask;
pub(crate) use self::waits::{pause, suspend, wait_for};
use crate::{
    abi::{self, errno},
    descriptors::kind::signalfd,
    family::ends,
    life::{Member, life, news, own},
    processor::Info,
    raw::failed,
    threads::{self, Thread},
};

/// The result of a call that is to be repeated once a handler has run. No program sees it.
pub(crate) const RESTART: isize = -512;

/// The signals that no thread can block.
pub(crate) const UNBLOCKABLE: u64 = bit(abi::SIGKILL) | bit(abi::SIGSTOP);

/// The signals that stop a process: `SIGSTOP` and the next three, `SIGTSTP`, `SIGTTIN` and `SIGTTOU`.
const STOPS: u64 = 0b1111 << (abi::SIGSTOP - 1);

/// Where a signal comes from. As in a container, those from outside have no sender.
#[repr(C)]
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Origin {
    /// `si_code`
    pub(crate) code: i32,
    pub(crate) process: i32,
    pub(crate) user: u32,
    /// The status of a child, or the value of a timer.
    pub(crate) value: usize,
}

impl Origin {
    /// Returns the origin of a signal that this process sends.
    pub(crate) fn own(code: i32) -> Self {
        Self { code, process: own().number.get(), user: own().users.get().user(), value: 0 }
    }

    pub(crate) fn info(self, signal: i32) -> Info {
        let mut info = [0; 32];
        let [low, high] = [self.value, self.value >> 32].map(|half| half as i32);
        info[..8].copy_from_slice(&[signal, 0, self.code, 0, self.process, self.user as i32, low, high]);
        info
    }
}

pub(crate) const fn bit(signal: i32) -> u64 {
    1 << (signal - 1)
}

fn signals_in(set: u64) -> impl Iterator<Item = i32> {
    let remaining = core::iter::successors(Some(set), |rest| Some(rest & rest.wrapping_sub(1)));
    remaining.take_while(|rest| *rest != 0).map(|rest| rest.trailing_zeros() as i32 + 1)
}

/// The result of a call that a signal has interrupted.
pub(crate) const fn interrupted(restarts: bool) -> isize {
    if restarts { RESTART } else { failed(errno::EINTR) }
}

/// Makes a signal pending for a process, which handles it in its next turn.
pub(crate) fn post(member: &Member, signal: i32, origin: Origin) {
    if matches!(signal, abi::SIGCONT | abi::SIGKILL) {
        member.is_stopped.set(false);
        member.pending.change(|pending| pending & !STOPS);
    }
    member.origins[signal as usize - 1].set(origin);
    member.pending.change(|pending| pending | bit(signal));
    member.notify(news::OTHER);
}

/// Sends a signal to a process. If that is this process, routes it to a thread at once.
pub(crate) fn send(member: &Member, signal: i32, origin: Origin) {
    post(member, signal, origin);
    if core::ptr::eq(member, own()) {
        route();
    }
}

/// Sends a signal to a thread of this process.
pub(crate) fn direct(thread: &Thread, signal: i32) {
    if thread.mask.get() & bit(signal) != 0 || apply_effect(thread, signal) {
        thread.pending.change(|pending| pending | bit(signal));
        thread.directed.change(|directed| directed | bit(signal));
        threads::touch();
        signalfd::refresh_all();
    }
}

/// Sends a signal to a thread, with another origin than `tgkill`.
pub(crate) fn direct_from(thread: &Thread, signal: i32, origin: Origin) {
    direct(thread, signal);
    thread.directed.change(|directed| directed & !bit(signal));
    own().origins[signal as usize - 1].set(origin);
}

/// Gives each signal of the process to a thread that does not block it: to the running one, or else to the oldest.
pub(crate) fn route() {
    let member = own();
    for signal in signals_in(member.pending.get()) {
        let unblocked = threads::all().filter(|thread| thread.mask.get() & bit(signal) == 0);
        let Some(thread) = unblocked.min_by_key(|thread| (!thread.is_running(), thread.number.get())) else { continue };
        member.pending.change(|pending| pending & !bit(signal));
        if apply_effect(thread, signal) {
            thread.pending.change(|pending| pending | bit(signal));
        }
    }
    if member.pending.get() != 0 {
        threads::touch();
        signalfd::refresh_all();
    }
}

/// Applies a signal's immediate effect to a thread that does not block it. Returns whether the thread has to take it.
fn apply_effect(thread: &Thread, signal: i32) -> bool {
    match effect(signal) {
        Effect::Nothing => return false,
        Effect::End => die(signal),
        Effect::Stop | Effect::Handler(_) => thread.interrupt(),
    }
    true
}

/// Ends the process with a signal.
pub(crate) fn die(signal: i32) -> ! {
    ends::end(signal)
}

/// Returns the signals that are pending for a thread, blocked or not.
pub(crate) fn pending(thread: &Thread) -> u64 {
    thread.pending.get() | own().pending.get()
}

/// Returns the pending signals that a thread does not block.
pub(crate) fn deliverable(thread: &Thread) -> u64 {
    pending(thread) & !thread.mask.get()
}

/// Returns `Some` if a signal interrupts the thread's call. The value says whether the call is restarted afterwards.
pub(crate) fn interruption(thread: &Thread) -> Option<bool> {
    signals_in(deliverable(thread)).find_map(|signal| match effect(signal) {
        Effect::Nothing => None,
        Effect::Handler(action) => Some(action.flags & Action::RESTARTS != 0),
        Effect::End | Effect::Stop => Some(true),
    })
}

/// Takes the lowest of these signals that is pending for the running thread.
pub(crate) fn take_one(among: u64) -> Option<(i32, Origin)> {
    const SI_TKILL: i32 = -6;
    let thread = threads::running();
    let signal = signals_in(pending(thread) & among).next()?;
    let without = |set| set & !bit(signal);
    // `change` returns the previous set. If the thread did not have the signal, it is taken from the process.
    if thread.pending.change(without) & bit(signal) == 0 {
        own().pending.change(without);
    }
    signalfd::refresh_all();
    let is_directed = thread.directed.change(without) & bit(signal) != 0;
    Some((signal, if is_directed { Origin::own(SI_TKILL) } else { own().origins[signal as usize - 1].get() }))
}

/// `kill`. The target is a process, a negated group, 0 for the own group, or -1 for all others but the first process.
pub(crate) fn kill(target: i32, signal: i32) -> isize {
    if !(0..=64).contains(&signal) {
        return failed(errno::EINVAL);
    }
    let is_target = |member: &&Member| match target {
        0 => member.group.get() == own().group.get(),
        -1 => member.number.get() != 1 && member.number.get() != own().number.get(),
        ..-1 => member.group.get() == target.wrapping_neg(),
        1.. => member.number.get() == target,
    };
    let targets = life().all().filter(is_target);
    for member in targets.clone().filter(|member| member.is_alive() && signal != 0) {
        post(member, signal, Origin::own(0));
    }
    route();
    if targets.count() == 0 { failed(errno::ESRCH) } else { 0 }
}

/// `tgkill`, or `tkill` if `process` is `None`. Of another process, only the main thread can be addressed.
pub(crate) fn kill_thread(process: Option<i32>, thread: i32, signal: i32) -> isize {
    let own_thread = threads::known_as(thread as u64).filter(|_| process.is_none_or(|it| it == own().number.get()));
    match (own_thread, signal) {
        (Some(_), 0) => {}
        (Some(thread), 1..=64) => direct(threads::get(thread), signal),
        (Some(_), _) => return failed(errno::EINVAL),
        (None, _) if thread > 0 && process.is_none_or(|process| process == thread) => return kill(thread, signal),
        (None, _) => return failed(errno::ESRCH),
    }
    0
}

/// Sends `SIGPIPE` to the running thread if a write has failed with `EPIPE`. Returns `result`.
pub(crate) fn after_write(result: isize) -> isize {
    if result == failed(errno::EPIPE) {
        direct(threads::running(), abi::SIGPIPE);
    }
    result
}
