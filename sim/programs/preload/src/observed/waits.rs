//! Tracks the call in which each thread of a host is blocked.

use crate::{
    abi::nr,
    life::{Life, life, own},
    threads,
    turn_cell::TurnCell,
};

/// Blocked threads beyond this number are not reported.
const WAITS_MAX: usize = 256;

#[repr(C)]
pub(super) struct Waits {
    /// All slots from this index on are unused.
    used: TurnCell<usize>,
    all: [TurnCell<Wait>; WAITS_MAX],
}

#[derive(Clone, Copy, Default)]
#[repr(C)]
struct Wait {
    /// 0 if the slot is free.
    thread: i32,
    process: i32,
    call: u32,
    socket: u32,
    since_ns: u64,
}

impl Waits {
    pub(super) fn enter(&self, call: usize, socket: u32) {
        if matches!(call, nr::EXIT | nr::EXIT_GROUP | nr::EXECVE | nr::EXECVEAT) {
            return;
        }
        let free = self.all.iter().position(|it| it.get().thread == 0);
        let Some(slot) = free.or_else(|| self.all.iter().position(|it| !it.get().is_alive(life()))) else { return };
        let (thread, process, since_ns) = (threads::running().number.get(), own().number.get(), threads::now_ns());
        let is_on_socket = matches!(call, nr::READ | nr::READV | nr::RECVFROM | nr::RECVMSG)
            || matches!(call, nr::WRITE | nr::WRITEV | nr::SENDTO | nr::SENDMSG);
        let socket = if is_on_socket { socket } else { 0 };
        self.all[slot].set(Wait { thread, process, call: call as u32, socket, since_ns });
        self.used.change(|used| used.max(slot + 1));
    }

    pub(super) fn leave(&self) {
        let thread = threads::running().number.get();
        let own = self.all.iter().take(self.used.get()).filter(|it| it.get().thread == thread);
        own.for_each(|it| it.set(Wait::default()));
    }
}

impl Wait {
    fn is_alive(self, life: &Life) -> bool {
        life.living().any(|member| member.number.get() == self.process)
    }
}

impl Life {
    /// Returns for each blocked thread the name of its call, the number of its socket or 0, and when the call began.
    pub fn waits(&self) -> impl Iterator<Item = (&'static str, u32, u64)> {
        let all = self.observed.waits.all.iter().map(TurnCell::get).filter(|it| it.thread != 0 && it.is_alive(self));
        all.filter_map(|it| Some((nr::call(it.call as usize)?.0, it.socket, it.since_ns)))
    }
}
