//! The sockets of a host, where the supervisor can read them. Each belongs to one open file description.

use core::sync::atomic::Ordering::Relaxed;

use super::{Socket, State, Tuning, tell_of};
use crate::{
    abi::errno,
    descriptors::{self, Kind},
    life::{Life, life},
    raw,
    shared_page::{ABORTS, FDS_MAX, Tell},
    threads,
    turn_cell::TurnCell,
};

/// The first port that a socket gets that names none.
const PORTS_FROM: u32 = 32_768;

/// All sockets of a life.
#[repr(C)]
pub(crate) struct Sockets {
    made: TurnCell<u32>,
    ports: TurnCell<u32>,
    /// All are at lower places.
    used: TurnCell<usize>,
    all: [Socket; FDS_MAX],
}

/// The index of a socket in [`Sockets`].
#[derive(Clone, Copy)]
#[repr(transparent)]
pub(crate) struct SocketId(usize);

impl SocketId {
    pub(crate) fn get(self) -> &'static Socket {
        &life().sockets.all[self.0]
    }

    pub(crate) fn free(self) {
        self.get().number.store(0, Relaxed);
    }
}

/// The socket with this file descriptor, if it is one of the simulated network.
pub fn socket(fd: i32) -> Option<&'static Socket> {
    if let Some(Kind::Socket(socket)) = descriptors::kind_of(fd) { Some(socket.get()) } else { None }
}

fn used() -> &'static [Socket] {
    &life().sockets.all[..life().sockets.used.get()]
}

/// Those of all processes.
pub(super) fn sockets() -> impl Iterator<Item = &'static Socket> {
    used().iter().filter(|socket| socket.number.load(Relaxed) != 0)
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

/// Makes a new descriptor a socket. If there are too many, the descriptor is closed.
pub(super) fn install(fd: i32, number: u32, domain: u32) -> Result<&'static Socket, i32> {
    let sockets = &life().sockets;
    let Some(index) = sockets.all.iter().position(|socket| socket.number.load(Relaxed) == 0) else {
        raw::close(fd);
        return Err(errno::EMFILE);
    };
    descriptors::install(fd, Kind::Socket(SocketId(index)))?;
    sockets.used.change(|used| used.max(index + 1));
    sockets.all[index].begin(number, domain);
    super::listing::note_inode(fd);
    Ok(&sockets.all[index])
}

/// Tells the supervisor what it has to know before a descriptor of a socket is closed.
pub(crate) fn flush(fd: i32, socket: &Socket, is_last: bool) {
    let me = threads::running_place();
    super::settle(fd, socket);
    if is_last {
        crate::observed::closes(socket);
    }
    // The supervisor sees by itself when a connection is closed.
    if is_last && (socket.has_datagrams() || !socket.is(State::Connected)) {
        tell_of(me, fd, Tell::Close, [0; 2], [0; 2], 0);
    } else if is_last && socket.options.get().aborts() {
        tell_of(me, fd, Tell::Close, [0, ABORTS], [0; 2], 0);
    }
}
