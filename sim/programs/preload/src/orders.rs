//! *Orders* are what the supervisor can make a process do while it waits for its turn. Snapshots are built from them, and so
//! need neither `ptrace` nor privileges. The program notices nothing: orders are not counted, and take no simulated time.

use core::sync::atomic::{
    AtomicU32,
    Ordering::{Relaxed, SeqCst},
};

use crate::{
    abi::{self, Timespec, errno, nr},
    life::{Life, Member, life},
    raw::{self, Arguments, failed},
    shared_page::CONTROL_SOCKET_FD,
    turn_cell::TurnCell,
};

/// The size of the buffer that a call can read and write.
pub const BUFFER_BYTES: usize = 1_024;

/// The value of a process's futex which says that it has an order, and not the turn.
pub(crate) const HAS_ORDER: u32 = 2;

/// A process that has not answered within this many seconds counts as dead.
const ANSWER_TIMEOUT_S: u32 = 30;

/// An order. All zeros are a valid value, as everywhere in a `Life`.
#[derive(Debug, Clone, Copy)]
#[repr(u32)]
#[non_exhaustive]
pub enum Order {
    /// Makes the system call of this number.
    Call(usize, Arguments),
    /// Makes a system call, with the address of the buffer as the argument at the given index.
    CallWithBuffer(usize, Arguments, usize),
    /// Sends this descriptor over the control socket.
    Send(i32),
    /// Receives a descriptor from the control socket, and returns its number.
    Receive,
    /// Never runs again, and only obeys [`Order::Fork`].
    Freeze,
    /// The frozen process forks. The copy takes over its slot in the `Life`, and is a child of the same parent.
    Fork,
}

/// The shared memory through which orders and their results pass, one at a time.
#[repr(C)]
pub(crate) struct Orders {
    order: TurnCell<Order>,
    result: TurnCell<isize>,
    buffer: TurnCell<[u8; BUFFER_BYTES]>,
    is_answered: AtomicU32,
    /// The real id of the process that has recreated the host's sockets from a snapshot; 0 if none has.
    rebuilder: TurnCell<u32>,
    has_seen_rebuilder: TurnCell<bool>,
}

impl Life {
    /// Returns the slot index and the real id of each process.
    pub fn places(&self) -> impl Iterator<Item = (usize, u32)> {
        let used = self.members[..self.used.get()].iter();
        used.map(|member| member.os_pid.load(Relaxed)).enumerate().filter(|(_, real)| *real != 0)
    }

    /// Makes the process in this slot carry out an order, between two turns. Returns the result, or a negated `errno`.
    pub fn order(&self, place: usize, order: Order, buffer: &mut [u8]) -> isize {
        let (orders, member) = (&self.orders, &self.members[place]);
        let mut padded = [0; BUFFER_BYTES];
        padded[..buffer.len()].copy_from_slice(buffer);
        orders.buffer.set(padded);
        orders.order.set(order);
        let futex = if matches!(order, Order::Fork) { &member.fork_futex } else { &member.turn_futex };
        futex.store(HAS_ORDER, SeqCst);
        raw::futex_wake(futex);
        for _ in 0..ANSWER_TIMEOUT_S {
            raw::futex_wait(&orders.is_answered, 0, Some(Timespec { seconds: 1, nanoseconds: 0 }));
            if orders.is_answered.swap(0, SeqCst) != 0 {
                buffer.copy_from_slice(&orders.buffer.get()[..buffer.len()]);
                return orders.result.get();
            }
        }
        failed(errno::ETIMEDOUT)
    }

    /// Records the real id of the process that has recreated the host's sockets. The kernel reports it as their peer.
    pub fn is_rebuilt_by(&self, real: u32) {
        self.orders.rebuilder.set(real);
    }

    /// Returns whether a program has asked for such a peer, and so got a different answer than without a snapshot.
    pub fn has_seen_rebuilder(&self) -> bool {
        self.orders.has_seen_rebuilder.get()
    }
}

/// Called when the kernel has reported this real process as the peer of a socket.
pub(crate) fn record_peer(real: u32) {
    if real != 0 && real == life().orders.rebuilder.get() {
        life().orders.has_seen_rebuilder.set(true);
    }
}

/// Carries out the order that this process has got.
#[cold]
#[inline(never)]
pub(crate) fn execute(member: &Member) {
    let orders = &life().orders;
    // SAFETY: the supervisor names only the buffer and whole mappings of this process. What it replaces, a descriptor or a
    // mapping, gets an equal one before the program runs again.
    let call = |number, arguments| unsafe { raw::call(number, arguments) };
    reply(match orders.order.get() {
        Order::Call(nr::DUP3, arguments) => {
            let fd = call(nr::DUP3, arguments);
            // A branch from a snapshot gets new real sockets.
            crate::sockets::listing::record_inode(fd as i32);
            fd
        }
        Order::Call(number, arguments) => call(number, arguments),
        Order::CallWithBuffer(number, mut arguments, index) => {
            arguments[index] = &raw const orders.buffer as usize;
            call(number, arguments)
        }
        Order::Send(fd) => raw::send_with(CONTROL_SOCKET_FD, &[0], Some(fd)),
        Order::Receive => match raw::receive_with(CONTROL_SOCKET_FD, &mut [0], true) {
            Ok((_, Some(fd))) => fd as isize,
            Ok((_, None)) => failed(errno::EMFILE),
            Err(error) => failed(error),
        },
        Order::Freeze => return stay_frozen(member),
        // Only a frozen process forks, and it does so in `stay_frozen`.
        Order::Fork => failed(errno::EINVAL),
    });
}

fn reply(result: isize) {
    let orders = &life().orders;
    orders.result.set(result);
    orders.is_answered.store(1, SeqCst);
    raw::futex_wake(&orders.is_answered);
}

/// Forks on each order. Returns only in the copies of this process.
fn stay_frozen(member: &Member) {
    const SET_PDEATHSIG: usize = 1;
    // SAFETY: the three calls take numbers. Without a stack, `clone` forks a process that has one thread in the kernel.
    let call = |number, first, second| unsafe { raw::call(number, [first, second, 0, 0, 0, 0]) };
    let parent = call(nr::GETPPID, 0, 0);
    reply(0);
    loop {
        while member.fork_futex.swap(0, SeqCst) == 0 {
            raw::futex_wait(&member.fork_futex, 0, None);
        }
        let copy = call(nr::CLONE, abi::CLONE_PARENT | abi::SIGCHLD as usize, 0);
        if copy == 0 {
            break;
        }
        member.os_pid.store(copy.max(0) as u32, Relaxed);
        reply(copy);
    }
    // The copy must die with its parent, which may have ended before this request.
    call(nr::PRCTL, SET_PDEATHSIG, abi::SIGKILL as usize);
    if call(nr::GETPPID, 0, 0) != parent {
        raw::exit(70);
    }
}
