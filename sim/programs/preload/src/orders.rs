//! What the supervisor can have a process do that waits for its turn. Snapshots are made of these orders, so they need neither
//! `ptrace` nor privileges. The program notices nothing: no order is counted, and none takes simulated time.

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

/// In the word on which a process waits: it has an order, and not the turn.
pub(crate) const HAS_ORDER: u32 = 2;

/// A process that has not answered after so many seconds is taken to be dead.
const ANSWER_WITHIN_S: u32 = 30;

/// An order. Zeros are a valid one, as everywhere in a life.
#[derive(Debug, Clone, Copy)]
#[repr(u32)]
#[non_exhaustive]
pub enum Order {
    /// Makes the system call of this number.
    Call(usize, Arguments),
    /// Makes that call with the address of the buffer as the argument at this place.
    CallWithBuffer(usize, Arguments, usize),
    /// Sends this descriptor over the control socket.
    Send(i32),
    /// Receives a descriptor from the control socket, and returns its number.
    Receive,
    /// Never runs again, and only obeys [`Order::Fork`].
    Freeze,
    /// The frozen process forks. The copy takes its place in the life, and is a child of the same parent.
    Fork,
}

/// The part of a life through which orders go, one at a time.
#[repr(C)]
pub(crate) struct Orders {
    order: TurnCell<Order>,
    result: TurnCell<isize>,
    buffer: TurnCell<[u8; BUFFER_BYTES]>,
    is_answered: AtomicU32,
    /// The kernel's number of the process that has made the life's sockets anew; 0 if none has.
    rebuilder: TurnCell<u32>,
    has_seen_rebuilder: TurnCell<bool>,
}

impl Life {
    /// Returns the place and the kernel's number of each process.
    pub fn places(&self) -> impl Iterator<Item = (usize, u32)> {
        let used = self.members[..self.used.get()].iter();
        used.map(|member| member.real.load(Relaxed)).enumerate().filter(|(_, real)| *real != 0)
    }

    /// Has the process at this place carry out an order, between two turns. Returns the result, or an error below zero.
    pub fn order(&self, place: usize, order: Order, buffer: &mut [u8]) -> isize {
        let (orders, member, mut whole) = (&self.orders, &self.members[place], [0; BUFFER_BYTES]);
        whole[..buffer.len()].copy_from_slice(buffer);
        orders.buffer.set(whole);
        orders.order.set(order);
        let word = if matches!(order, Order::Fork) { &member.forks } else { &member.go };
        word.store(HAS_ORDER, SeqCst);
        raw::futex_wake(word);
        for _ in 0..ANSWER_WITHIN_S {
            raw::futex_wait(&orders.is_answered, 0, Some(Timespec { seconds: 1, nanoseconds: 0 }));
            if orders.is_answered.swap(0, SeqCst) != 0 {
                buffer.copy_from_slice(&orders.buffer.get()[..buffer.len()]);
                return orders.result.get();
            }
        }
        failed(errno::ETIMEDOUT)
    }

    /// The process of this number has made the life's sockets anew, so the kernel names it as their peer.
    pub fn is_rebuilt_by(&self, real: u32) {
        self.orders.rebuilder.set(real);
    }

    /// Returns whether a program has asked for such a peer, and so got another answer than without a snapshot.
    pub fn has_seen_rebuilder(&self) -> bool {
        self.orders.has_seen_rebuilder.get()
    }
}

/// The kernel has named this process as the peer of a socket.
pub(crate) fn note_peer(real: u32) {
    if real != 0 && real == life().orders.rebuilder.get() {
        life().orders.has_seen_rebuilder.set(true);
    }
}

/// Carries out the order that this process has got.
#[cold]
#[inline(never)]
pub(crate) fn obey(member: &Member) {
    let orders = &life().orders;
    // SAFETY: the supervisor names only the buffer and whole mappings of this process. What it replaces, a descriptor or a
    // mapping, gets an equal one before the program runs again.
    let call = |number, arguments| unsafe { raw::call(number, arguments) };
    answer(match orders.order.get() {
        Order::Call(nr::DUP3, arguments) => {
            let fd = call(nr::DUP3, arguments);
            // A branch gets new real sockets.
            crate::sockets::listing::note_inode(fd as i32);
            fd
        }
        Order::Call(number, arguments) => call(number, arguments),
        Order::CallWithBuffer(number, mut arguments, place) => {
            arguments[place] = &raw const orders.buffer as usize;
            call(number, arguments)
        }
        Order::Send(fd) => raw::send_with(CONTROL_SOCKET_FD, &[0], Some(fd)),
        Order::Receive => match raw::receive_with(CONTROL_SOCKET_FD, &mut [0], true) {
            Ok((_, Some(fd))) => fd as isize,
            Ok((_, None)) => failed(errno::EMFILE),
            Err(error) => failed(error),
        },
        Order::Freeze => return stay_frozen(member),
        Order::Fork => failed(errno::EINVAL),
    });
}

fn answer(result: isize) {
    let orders = &life().orders;
    orders.result.set(result);
    orders.is_answered.store(1, SeqCst);
    raw::futex_wake(&orders.is_answered);
}

/// Returns only in the copies of this process.
fn stay_frozen(member: &Member) {
    const SET_SIGNAL_FOR_PARENTS_END: usize = 1;
    // SAFETY: the three calls take numbers. Without a stack, `clone` forks a process that has one thread in the kernel.
    let call = |number, first, second| unsafe { raw::call(number, [first, second, 0, 0, 0, 0]) };
    let parent = call(nr::GETPPID, 0, 0);
    answer(0);
    loop {
        while member.forks.swap(0, SeqCst) == 0 {
            raw::futex_wait(&member.forks, 0, None);
        }
        let copy = call(nr::CLONE, abi::CLONE_PARENT | abi::SIGCHLD as usize, 0);
        if copy == 0 {
            break;
        }
        member.real.store(copy.max(0) as u32, Relaxed);
        answer(copy);
    }
    call(nr::PRCTL, SET_SIGNAL_FOR_PARENTS_END, abi::SIGKILL as usize);
    if call(nr::GETPPID, 0, 0) != parent {
        raw::exit(70);
    }
}
