//! The table of a host's sockets, in memory that the supervisor can read. Each belongs to one open file description.

use core::sync::atomic::Ordering::Relaxed;

use super::{Socket, State, Tuning, report_socket};
use crate::{
    abi::errno,
    descriptors::{self, Kind},
    life::{Life, life},
    raw,
    shared_page::{ABORTS, ControlKind, FDS_MAX},
    threads,
    turn_cell::TurnCell,
};

/// The first ephemeral port, for sockets that are not bound to one.
const PORTS_FROM: u32 = 32_768;

/// All sockets of a host.
#[repr(C)]
pub(crate) struct Sockets {
    created_count: TurnCell<u32>,
    port_count: TurnCell<u32>,
    /// All slots from this index on are unused.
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
pub(crate) fn socket(fd: i32) -> Option<&'static Socket> {
    if let Some(Kind::Socket(socket)) = descriptors::kind_of(fd) { Some(socket.get()) } else { None }
}

fn used() -> &'static [Socket] {
    &life().sockets.all[..life().sockets.used.get()]
}

/// Returns the sockets of all processes of the host.
pub(super) fn sockets() -> impl Iterator<Item = &'static Socket> {
    used().iter().filter(|socket| socket.number.load(Relaxed) != 0)
}

impl Life {
    /// Returns the options that the program has set on the socket with this number, unless it is closed.
    pub fn tuning(&self, number: u32) -> Option<Tuning> {
        self.socket(number).map(|socket| socket.options.get().tuning())
    }

    /// Returns how many connections the program has accepted from the listener with this number.
    pub fn accepted(&self, number: u32) -> Option<u64> {
        self.socket(number).map(|socket| socket.accepted.get())
    }

    fn socket(&self, number: u32) -> Option<&Socket> {
        self.sockets.all.iter().take(self.sockets.used.get()).find(|socket| socket.number.load(Relaxed) == number)
    }
}

/// Allocates the number of a socket that a process creates. It is odd, since those of accepted sockets are even.
pub(super) fn next_number() -> u32 {
    life().sockets.created_count.change(|count| count + 1) << 1 | 1
}

pub(super) fn free_port() -> u32 {
    PORTS_FROM + life().sockets.port_count.change(|ports| ports + 1) % (65_535 - PORTS_FROM)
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
    sockets.all[index].init(number, domain);
    super::listing::record_inode(fd);
    Ok(&sockets.all[index])
}

/// Tells the supervisor what it has to know before a descriptor of a socket is closed.
pub(crate) fn flush(fd: i32, socket: &Socket, is_last: bool) {
    let me = threads::running_index();
    super::poll_connect(fd, socket);
    if is_last {
        crate::observed::on_socket_close(socket);
    }
    // The supervisor sees by itself when a connection is closed.
    if is_last && (socket.has_datagrams() || !socket.is(State::Connected)) {
        report_socket(me, fd, ControlKind::Close, [0; 2], [0; 2], 0);
    } else if is_last && socket.options.get().aborts() {
        report_socket(me, fd, ControlKind::Close, [0, ABORTS], [0; 2], 0);
    }
}
