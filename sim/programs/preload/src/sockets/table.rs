//! Which file descriptor is which socket. The sockets themselves are the life's, since processes inherit them and send them to
//! each other; each is there for as long as somebody holds it.

use core::sync::atomic::Ordering::Relaxed;

use super::{Socket, State, Tuning, tell_of};
use crate::{
    files::system,
    held::Held,
    life::{Life, life},
    shared_page::{ABORTS, FDS_MAX, Tell},
    waiting,
};

/// The first port that a socket gets that names none.
const PORTS_FROM: u32 = 32_768;

/// All sockets of a life.
#[repr(C)]
pub(crate) struct Sockets {
    made: Held<u32>,
    ports: Held<u32>,
    /// All are at lower places.
    used: Held<usize>,
    all: [Socket; FDS_MAX],
}

/// By file descriptor: its socket's place, plus one; 0: it has none.
static PLACES: [Held<u16>; FDS_MAX] = [const { Held::new(0) }; FDS_MAX];
/// How many of them have one.
static COUNT: Held<usize> = Held::new(0);

/// The socket with this file descriptor, if it is one of the simulated network.
pub fn socket(fd: i32) -> Option<&'static Socket> {
    let place = usize::from(PLACES.get(fd as usize)?.get()).checked_sub(1)?;
    life().sockets.all.get(place)
}

/// Whether this process has any.
pub(crate) fn has_any() -> bool {
    COUNT.get() > 0
}

fn used() -> &'static [Socket] {
    &life().sockets.all[..life().sockets.used.get()]
}

/// Those of all processes.
pub(super) fn sockets() -> impl Iterator<Item = &'static Socket> {
    used().iter().filter(|socket| socket.holders.get() > 0)
}

impl Life {
    /// What the program has set of the socket with this number, unless that is closed.
    pub fn tuning(&self, number: u32) -> Option<Tuning> {
        self.socket(number).map(|socket| socket.options.get().tuning())
    }

    /// How many connections the program has taken from the listener with this number.
    pub fn accepted(&self, number: u32) -> Option<u64> {
        self.socket(number).map(|socket| socket.accepted.get())
    }

    fn socket(&self, number: u32) -> Option<&Socket> {
        self.sockets.all.iter().take(self.sockets.used.get()).find(|socket| socket.number.load(Relaxed) == number)
    }
}

/// The number of a socket that a process makes: odd, since those of accepted ones are even.
pub(super) fn next_number() -> u32 {
    life().sockets.made.change(|made| made + 1) << 1 | 1
}

pub(super) fn free_port() -> u32 {
    PORTS_FROM + life().sockets.ports.change(|ports| ports + 1) % (65_535 - PORTS_FROM)
}

/// A new socket; none if there are too many.
pub(super) fn place(fd: i32, number: u32, domain: u32) -> Option<&'static Socket> {
    let sockets = &life().sockets;
    let place = sockets.all.iter().position(|socket| socket.holders.get() == 0).filter(|_| (fd as usize) < FDS_MAX)?;
    sockets.used.change(|used| used.max(place + 1));
    sockets.all[place].begin(number, domain);
    set(fd, place);
    Some(&sockets.all[place])
}

fn set(fd: i32, place: usize) {
    waiting::forget(fd);
    if PLACES.get(fd as usize).is_some_and(|its| its.replace(place as u16 + 1) == 0) {
        COUNT.change(|count| count + 1);
    }
}

fn hold(socket: &Socket) {
    socket.holders.change(|holders| holders + 1);
}

/// Another file descriptor for the same.
pub fn duplicated(from: i32, to: isize) {
    waiting::forget(to as i32);
    if let Some(socket) = socket(from).filter(|_| (0..FDS_MAX as isize).contains(&to)) {
        hold(socket);
        set(to as i32, usize::from(PLACES[from as usize].get()) - 1);
    }
}

/// A new child has all that this process has.
pub(crate) fn are_shared() {
    (0..FDS_MAX as i32).filter_map(socket).take(COUNT.get()).for_each(hold);
}

/// Whoever gets this file descriptor is to know its socket by the kernel's number for it.
pub(crate) fn mark(fd: i32) {
    socket(fd).inspect(|socket| socket.inode.set(system::status_of(fd).map_or(0, |status| status.number)));
}

/// A file descriptor was sent to somebody, who holds its socket from now on.
pub(crate) fn travels(fd: i32) {
    mark(fd);
    socket(fd).map(hold);
}

/// This process has got a file descriptor that was marked, with its hold.
pub(crate) fn adopt(fd: i32, inode: u64) {
    if let Some(place) = used().iter().position(|socket| socket.holders.get() > 0 && socket.inode.get() == inode) {
        set(fd, place);
    }
}

/// A file descriptor is about to be closed.
pub fn closes(me: usize, fd: i32) {
    waiting::forget(fd);
    let Some(socket) = socket(fd) else { return };
    super::settle(fd, socket);
    // The supervisor sees by itself when a connection is closed.
    if socket.holders.get() == 1 && (socket.has_datagrams() || !socket.is(State::Connected)) {
        tell_of(me, fd, Tell::Close, [0; 2], [0; 2], 0);
    } else if socket.holders.get() == 1 && socket.options.get().aborts() {
        tell_of(me, fd, Tell::Close, [0, ABORTS], [0; 2], 0);
    }
    if socket.holders.change(|holders| holders.saturating_sub(1)) == 1 {
        socket.number.store(0, Relaxed);
    }
    PLACES[fd as usize].set(0);
    COUNT.change(|count| count.saturating_sub(1));
}
