//! `fork`, `vfork` and `clone`.
//!
//! A child of `vfork` would share all memory with its parent, the library's too. Here it is forked as any other, and what it
//! changes on its parent's stack is copied back: that is how `posix_spawn` and shells hear why an `exec` has failed.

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

/// For the parent. So the child has set itself up before the parent goes on, as it mostly has with several processors.
const TAKES_NS: u64 = 50_000;

const LENT_BYTES: usize = 4_096;

/// What a child of `vfork` has of its parent's stack.
#[repr(C)]
pub(crate) struct LentStack {
    /// Its parent has not taken it back yet, so its place in the life is not free.
    pub(crate) is_awaited: TurnCell<bool>,
    /// Where it begins; 0 once it is given back.
    pub(crate) place: TurnCell<usize>,
    bytes: TurnCell<[u8; LENT_BYTES]>,
}

impl LentStack {
    /// Fills `bytes` as far as there is memory: the kernel copies, and stops where we would fault.
    fn read(&self) {
        let offset = &raw const self.bytes as usize - core::ptr::from_ref(life()) as usize;
        let (place, first) = (self.place.get(), LENT_BYTES - self.place.get() % LENT_BYTES);
        // Page by page, since it refuses all of a range that ends beyond the last address.
        for (at, length) in [(0, first), (first, LENT_BYTES - first)] {
            // SAFETY: the file is that of the life, and the range within `bytes`, to which there is no reference.
            unsafe { raw::call(nr::PWRITE64, [SHARED_PAGE_FD as usize, place + at, length, offset + at, 0, 0]) };
        }
    }
}

/// The process ends or becomes another program: a parent that has called `vfork` goes on.
pub(crate) fn release_parent() {
    if own().lent.place.get() != 0 {
        own().lent.read();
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
        // SAFETY: the caller guarantees the same.
        return unsafe { births::create(arguments) };
    }
    let lends = flags & abi::CLONE_VFORK != 0;
    if flags & !(SIGNAL | WORDS | if lends { abi::CLONE_VFORK | abi::CLONE_VM } else { 0 }) != 0 {
        message::refuse(Refusal::CloneFlags, &[process::decimal(flags as u64, &mut [0; 20])]);
        return failed(errno::EINVAL);
    }
    let Some(frame) = threads::running().frame.get() else { return failed(errno::EINVAL) };
    let Some(child) = new_member() else {
        message::refuse(Refusal::Process, &[]);
        return failed(errno::EAGAIN);
    };
    let number = life().next_number();
    // SAFETY: without a stack this is a `fork`, of a process that has one thread in the kernel.
    let real = unsafe { raw::call(nr::CLONE, [abi::CLONE_PARENT | abi::SIGCHLD as usize, 0, 0, 0, 0, 0]) };
    let (flag, word) = match real {
        ..0 => return real,
        0 => (abi::CLONE_CHILD_SETTID, arguments[CLONE_WORD_AND_POINTER[0]]),
        _ => (abi::CLONE_PARENT_SETTID, parents_word),
    };
    if flags & flag != 0 {
        // SAFETY: the caller guarantees the word.
        unsafe { (word as *mut i32).write(number) };
    }
    if real == 0 {
        begin(child);
        frame.set_stack(if stack == 0 { frame.stack() } else { stack });
        return 0;
    }
    child.real.store(real as u32, Relaxed);
    child.number.set(number);
    descriptors::after_fork_in_parent();
    ipc::memory::are_shared();
    if lends {
        lend(me, child, frame.stack());
    } else {
        turns::delay(me, TAKES_NS);
    }
    number as isize
}

/// A free place, with what a child has of this process.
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

/// In the child, which touches nothing before its first turn.
fn begin(child: &Member) {
    const SET_SIGNAL_FOR_PARENTS_END: usize = 1;
    // SAFETY: this `prctl` takes numbers.
    unsafe { raw::call(nr::PRCTL, [SET_SIGNAL_FOR_PARENTS_END, abi::SIGKILL as usize, 0, 0, 0, 0]) };
    let news = child.await_turn();
    births::are_forked();
    timers::are_forked();
    descriptors::after_fork_in_child();
    ipc::semaphores::are_forked();
    turns::take_news(news);
}

/// Waits until the child has ended or become another program, and takes over what it has changed above `stack`.
fn lend(me: usize, child: &Member, stack: usize) {
    let lent = &child.lent;
    lent.is_awaited.set(true);
    lent.place.set(stack);
    lent.read();
    let (before, mask) = (lent.bytes.get(), threads::running().mask.replace(!signals::bit(abi::SIGKILL)));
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
