//! A program's signal settings: actions, masks, and alternate stacks for handlers.

use super::{STOPS, UNBLOCKABLE, bit, signals_in};
use crate::{
    abi::{self, errno},
    life::own,
    processor::SignalStack,
    raw::{Arguments, failed},
    runtime,
    threads::{self, Thread},
    turn_cell::TurnCell,
};

/// A `sigaction`, as the kernel has it. The handler 0 is `SIG_DFL`, and 1 is `SIG_IGN`.
#[repr(C)]
#[derive(Clone, Copy)]
pub(crate) struct Action {
    pub(crate) handler: usize,
    pub(crate) flags: usize,
    pub(crate) restorer: usize,
    pub(crate) mask: u64,
}

impl Action {
    pub(crate) const DEFAULT: Self = Self { handler: 0, flags: 0, restorer: 0, mask: 0 };
    pub(crate) const IGNORE: Self = Self { handler: 1, ..Self::DEFAULT };

    pub(crate) const INFO: usize = 4;
    pub(crate) const RESTORER: usize = 0x0400_0000;
    pub(crate) const ON_STACK: usize = 0x0800_0000;
    pub(crate) const RESTARTS: usize = 0x1000_0000;
    pub(crate) const NO_DEFER: usize = 0x4000_0000;
    pub(crate) const ONCE: usize = 0x8000_0000;
}

/// What a signal does.
#[derive(Clone, Copy)]
pub(super) enum Effect {
    Nothing,
    End,
    Stop,
    Handler(Action),
}

static ACTIONS: [TurnCell<Action>; 64] = [const { TurnCell::new(Action::DEFAULT) }; 64];

pub(super) fn effect(signal: i32) -> Effect {
    match usual_effect(signal) {
        Effect::End | Effect::Stop if runtime::is_immune_to(signal) => Effect::Nothing,
        effect => effect,
    }
}

/// Returns what a signal does to any process but the first of a container.
fn usual_effect(signal: i32) -> Effect {
    let action = ACTIONS[signal as usize - 1].get();
    match (action.handler, signal) {
        (1, _) | (0, abi::SIGCHLD | abi::SIGCONT | abi::SIGURG | abi::SIGWINCH) => Effect::Nothing,
        (0, _) if STOPS & bit(signal) != 0 => Effect::Stop,
        (0, _) => Effect::End,
        _ => Effect::Handler(action),
    }
}

pub(super) fn set(signal: i32, action: Action) {
    let without = |set| set & !bit(signal);
    ACTIONS[signal as usize - 1].set(action);
    own().ignored.change(|ignored| without(ignored) | if action.handler == 1 { bit(signal) } else { 0 });
    if matches!(usual_effect(signal), Effect::Nothing) {
        own().pending.change(without);
        threads::all().for_each(|thread| _ = thread.pending.change(without));
        crate::descriptors::kind::signalfd::refresh_all();
    }
}

/// Restores the ignored signals after an `exec`: the new program ignores what the previous one did.
pub(crate) fn inherit() {
    signals_in(own().ignored.get()).for_each(|signal| ACTIONS[signal as usize - 1].set(Action::IGNORE));
}

/// `rt_sigaction`
///
/// # Safety
/// The second argument is null or points to an aligned `sigaction` in the kernel's layout, whose handler can be called
/// for the signal. The third is null or points to a writable one.
pub(crate) unsafe fn action([signal, new, old, ..]: Arguments) -> isize {
    let signal = signal as i32;
    if !(1..=64).contains(&signal) || (new != 0 && bit(signal) & UNBLOCKABLE != 0) {
        return failed(errno::EINVAL);
    }
    let previous = ACTIONS[signal as usize - 1].get();
    // SAFETY: the caller guarantees an `Action` or null at both, and the borrow of `new` ends before that of `old`.
    unsafe {
        if let Some(new) = (new as *const Action).as_ref() {
            set(signal, *new);
        }
        if let Some(old) = (old as *mut Action).as_mut() {
            *old = previous;
        }
    }
    0
}

pub(super) fn set_mask(thread: &Thread, mask: u64) {
    thread.mask.set(mask & !UNBLOCKABLE);
}

/// `rt_sigprocmask`
///
/// # Safety
/// `new` is null or points to a signal set, and `old` is null or points to a writable one.
pub(crate) unsafe fn mask([how, new, old, ..]: Arguments) -> isize {
    let thread = threads::running();
    let previous = thread.mask.get();
    // SAFETY: the caller guarantees eight bytes at each that is not null.
    unsafe {
        if new != 0 {
            let new = (new as *const u64).read_unaligned();
            // `how` is the index: `SIG_BLOCK`, `SIG_UNBLOCK` or `SIG_SETMASK`.
            let Some(mask) = [previous | new, previous & !new, new].get(how as u32 as usize).copied() else {
                return failed(errno::EINVAL);
            };
            set_mask(thread, mask);
        }
        if old != 0 {
            (old as *mut u64).write_unaligned(previous);
        }
    }
    0
}

const SS_ONSTACK: usize = 1;
const SS_DISABLE: usize = 2;

/// Returns a thread's alternate stack as `sigaltstack` reports it, with the flag `SS_ONSTACK` if `stack` points into it.
pub(super) fn signal_stack(thread: &Thread, stack: usize) -> SignalStack {
    let [base, _, size] = thread.signal_stack.get();
    [base, if size == 0 { SS_DISABLE } else { usize::from(stack.wrapping_sub(base) < size) }, size]
}

/// `sigaltstack`
///
/// # Safety
/// `new` is null or points to an aligned `stack_t`, and `old` is null or points to a writable one.
pub(crate) unsafe fn stack([new, old, ..]: Arguments) -> isize {
    let thread = threads::running();
    let previous =
        signal_stack(thread, thread.frame.get().map_or(&raw const new as usize, crate::processor::Frame::stack));
    // SAFETY: the caller guarantees a `stack_t` or null at both, and the borrow of `new` ends before that of `old`.
    unsafe {
        match (new as *const SignalStack).as_ref() {
            Some(_) if previous[1] == SS_ONSTACK => return failed(errno::EPERM),
            Some([_, flags, _]) if flags & SS_DISABLE != 0 => thread.signal_stack.set([0; 3]),
            Some(new) => thread.signal_stack.set(*new),
            None => {}
        }
        if let Some(old) = (old as *mut SignalStack).as_mut() {
            *old = previous;
        }
    }
    0
}
