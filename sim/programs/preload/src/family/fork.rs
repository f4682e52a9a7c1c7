//! `fork`, `vfork` and `clone`.
//!
//! A child of `vfork` would share all memory with its parent, including the library's. Here it is forked like any other, and
//! what it changes on its parent's stack is copied back. That is how `posix_spawn` and shells learn why an `exec` has failed.

use core::sync::atomic::Ordering::Relaxed;

use crate::{
    abi::{self, errno, nr},
    descriptors,
    files::system,
    ipc,
    life::{Member, life, news, own},
    message::{self, Refusal},
    process,
    processor::CLONE_WORD_AND_POINTER,
    raw::{self, Arguments, failed},
    shared_page::SHARED_PAGE_FD,
    signals,
    threads::{self, Wait, births, turns},
    timers,
    turn_cell::{TextCopy, TurnCell},
};

/// The parent's delay. The child thus sets itself up before the parent continues, as it mostly does with several processors.
const FORK_NS: u64 = 50_000;

const LENT_BYTES: usize = 4_096;

/// A copy of the top of the parent's stack, through which a child of `vfork` hands back its changes.
#[repr(C)]
pub(crate) struct LentStack {
    /// The parent has not read the copy yet, so the child's slot in the `Life` is not free.
    pub(crate) is_awaited: TurnCell<bool>,
    /// The address at which the copy begins; 0 once the child has handed it back.
    pub(crate) place: TurnCell<usize>,
    bytes: TurnCell<[u8; LENT_BYTES]>,
}

impl LentStack {
    /// Copies the stack to `bytes`, as far as it is mapped. The kernel does the copying, so it stops where a read would fault.
    fn capture(&self) {
        let offset = &raw const self.bytes as usize - core::ptr::from_ref(life()) as usize;
        let (address, first) = (self.place.get(), LENT_BYTES - self.place.get() % LENT_BYTES);
        // Page by page, since the kernel refuses a whole range if it ends beyond the last address.
        for (at, length) in [(0, first), (first, LENT_BYTES - first)] {
            // SAFETY: the file is the one that backs the `Life`, and the range is within `bytes`, to which there is no reference.
            unsafe { raw::call(nr::PWRITE64, [SHARED_PAGE_FD as usize, address + at, length, offset + at, 0, 0]) };
        }
    }
}

/// Called when the process ends or executes another program. If its parent waits in `vfork`, it can then continue.
pub(crate) fn release_parent() {
    if own().lent.place.get() != 0 {
        own().lent.capture();
        own().lent.place.set(0);
        life().member(own().parent.get()).inspect(|parent| parent.notify(news::OTHER));
    }
}

/// `clone`
///
/// # Safety
/// The running thread has made this call through the trap, and the words that the flags name are writable.
pub(crate) unsafe fn clone(me: usize, arguments: Arguments) -> isize {
    const SIGNAL: usize = 0xff;
    const WORDS: usize = abi::CLONE_PARENT_SETTID | abi::CLONE_CHILD_SETTID | abi::CLONE_CHILD_CLEARTID;
    let [flags, stack, parents_word, ..] = arguments;
    if flags & abi::CLONE_THREAD != 0 {
        // SAFETY: the caller guarantees the trap and the words.
        return unsafe { births::create(arguments) };
    }
    let is_vfork = flags & abi::CLONE_VFORK != 0;
    let supported_flags = SIGNAL | WORDS | if is_vfork { abi::CLONE_VFORK | abi::CLONE_VM } else { 0 };
    if flags & !supported_flags != 0 {
        message::refuse(Refusal::CloneFlags, &[process::decimal(flags as u64, &mut [0; 20])]);
        return failed(errno::EINVAL);
    }
    let Some(frame) = threads::running().frame.get() else { return failed(errno::EINVAL) };
    let Some(child) = new_member() else {
        message::refuse(Refusal::Process, &[]);
        return failed(errno::EAGAIN);
    };
    let pid = life().next_id();
    // SAFETY: without a stack this is a `fork`, of a process that has one thread in the kernel.
    let real = unsafe { raw::call(nr::CLONE, [abi::CLONE_PARENT | abi::SIGCHLD as usize, 0, 0, 0, 0, 0]) };
    // Child and parent each write the new id to their own word, if their flag asks for that.
    let (flag, word) = match real {
        ..0 => return real,
        0 => (abi::CLONE_CHILD_SETTID, arguments[CLONE_WORD_AND_POINTER[0]]),
        _ => (abi::CLONE_PARENT_SETTID, parents_word),
    };
    if flags & flag != 0 {
        // SAFETY: the caller guarantees the word.
        unsafe { (word as *mut i32).write(pid) };
    }
    if real == 0 {
        begin_child(child);
        frame.set_stack(if stack == 0 { frame.stack() } else { stack });
        return 0;
    }
    child.os_pid.store(real as u32, Relaxed);
    child.number.set(pid);
    descriptors::after_fork_in_parent();
    ipc::memory::after_fork_in_parent();
    if is_vfork {
        wait_for_vfork(me, child, frame.stack());
    } else {
        turns::delay(me, FORK_NS);
    }
    pid as isize
}

/// Returns a free slot, filled with what a child inherits from this process.
fn new_member() -> Option<&'static Member> {
    let (parent, (_, child)) = (own(), life().free_member()?);
    child.is_added.set(parent.is_added.get());
    child.parent.set(parent.number.get());
    child.group.set(parent.group.get());
    child.session.set(parent.session.get());
    child.users.set(parent.users.get());
    child.mount.set(parent.mount.get());
    child.limits.set(parent.limits.get());
    child.ignored.set(parent.ignored.get());
    child.name.set(&parent.name.get());
    child.program.set(&parent.program.get());
    Some(child)
}

/// Sets up the child, which touches no shared state before its first turn.
fn begin_child(child: &Member) {
    const SET_SIGNAL_FOR_PARENTS_END: usize = 1;
    // SAFETY: this `prctl` takes numbers.
    unsafe { raw::call(nr::PRCTL, [SET_SIGNAL_FOR_PARENTS_END, abi::SIGKILL as usize, 0, 0, 0, 0]) };
    let news = child.await_turn();
    births::after_fork();
    timers::after_fork();
    descriptors::after_fork_in_child();
    ipc::semaphores::after_fork();
    turns::take_news(news);
}

/// Waits until the child has ended or executed another program, and takes over what it has changed above `stack`.
fn wait_for_vfork(me: usize, child: &Member, stack: usize) {
    let lent = &child.lent;
    lent.is_awaited.set(true);
    lent.place.set(stack);
    lent.capture();
    let before = lent.bytes.get();
    let mask = threads::running().mask.replace(!signals::bit(abi::SIGKILL));
    while lent.place.get() != 0 {
        threads::wait(me, Wait::Anything, None);
    }
    threads::running().mask.set(mask);
    for (at, (old, new)) in before.into_iter().zip(lent.bytes.get()).enumerate() {
        if old != new {
            // SAFETY: the child has written this byte, and Linux would have let it write the parent's.
            unsafe { ((stack + at) as *mut u8).write_volatile(new) };
        }
    }
    lent.is_awaited.set(false);
}

/// The name of this process's program, without its folder.
pub(crate) fn name() -> TextCopy<255> {
    TextCopy::of(system::last_name(&own().program.get()))
}
