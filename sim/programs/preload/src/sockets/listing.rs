//! Generates `/proc/net/tcp` and the similar tables, which list the open sockets of a host's processes.

use core::{
    fmt,
    sync::atomic::{AtomicU32, Ordering::Relaxed},
};

use super::{Socket, State, fate, socket, table::sockets};
use crate::{
    abi,
    addresses::as_long,
    files::{made_up::put, system},
    life::life,
    shared_page::CONNECTED,
};

// These are the kernel's numbers for the states of TCP, which it uses for UDP too.
const ESTABLISHED: u8 = 1;
const SYN_SENT: u8 = 2;
const CLOSE: u8 = 7;
const LISTEN: u8 = 10;

/// Listed inodes are large because tools look for them in `/proc/PID/fd`, where the real ones of Unix sockets must not match.
const FIRST_INODE: u64 = 4_000_000_000;

/// Records the inode of the real socket behind a descriptor, if that is a simulated socket.
pub(crate) fn record_inode(fd: i32) {
    if let Some(socket) = socket(fd) {
        socket.real_inode.set(system::status_of(fd).map_or(0, |status| status.number));
    }
}

/// Returns the inode that the tables list for the socket with this real inode.
pub(crate) fn listed_inode(real: u64) -> Option<u64> {
    sockets().find(|socket| socket.real_inode.get() == real).map(inode_of)
}

/// Returns the listed inode of the socket that a real link such as `socket:[4711]` names.
pub(crate) fn inode_in_link(link: &[u8]) -> Option<u64> {
    let digits = link.strip_prefix(b"socket:[")?.strip_suffix(b"]")?;
    listed_inode(core::str::from_utf8(digits).ok()?.parse().ok()?)
}

fn inode_of(socket: &Socket) -> u64 {
    FIRST_INODE + u64::from(socket.number())
}

/// Writes the table of the sockets with this domain and type. Listeners come first, as in Linux.
pub(crate) fn write(fd: i32, domain: i32, kind: i32) {
    let (width, remote) = if domain == abi::AF_INET { (13, "rem_address") } else { (37, "remote_address") };
    put!(fd, "  sl  {:width$} {remote:width$} ", "local_address");
    put!(fd, "st tx_queue rx_queue tr tm->when retrnsmt   uid  timeout inode\n");
    let matching = || sockets().filter(move |it| it.domain() == domain as u32 && it.kind.load(Relaxed) == kind as u32);
    let listeners = matching().filter(|socket| socket.is(State::Listens));
    let others = matching().filter(|socket| !socket.is(State::Listens));
    let listed = listeners.chain(others).filter_map(|socket| Some((socket, state(socket)?)));
    let user = life().members[0].users.get().user();
    let rest = if kind == abi::SOCK_STREAM { "1 0000000000000000 100 0 0 10 0" } else { "2 0000000000000000 0" };
    let no_peer = [const { AtomicU32::new(0) }; 2];
    for (line, (socket, state)) in listed.enumerate() {
        let own = Endpoint(socket, &socket.own);
        let peer = Endpoint(socket, if matches!(state, LISTEN | CLOSE) { &no_peer } else { &socket.peer });
        let inode = inode_of(socket);
        put!(fd, "{line:4}: {own} {peer} {state:02X} 00000000:00000000 00:00000000 00000000 ");
        put!(fd, "{user:5}        0 {inode} {rest}\n");
    }
}

/// Returns the state of a socket, if Linux would list it.
fn state(socket: &Socket) -> Option<u8> {
    if socket.has_datagrams() {
        let is_bound = socket.own[1].load(Relaxed) != 0;
        return is_bound.then_some(if socket.is(State::Connected) { ESTABLISHED } else { CLOSE });
    }
    match fate(socket)?.load(Relaxed) {
        _ if socket.is(State::Listens) => Some(LISTEN),
        _ if socket.is(State::Fresh) => None,
        0 if socket.is(State::Calls) => Some(SYN_SENT),
        0 | CONNECTED => Some(ESTABLISHED),
        _ => None,
    }
}

/// An address and a port of a socket. The kernel prints the words of an address as they lie in memory.
struct Endpoint<'a>(&'a Socket, &'a [AtomicU32; 2]);

impl fmt::Display for Endpoint<'_> {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self(socket, [address, port]) = self;
        if socket.domain() == abi::AF_INET as u32 {
            write!(out, "{:08X}", address.load(Relaxed).to_be())?;
        } else {
            for word in as_long(address.load(Relaxed), socket.speaks()).as_chunks().0 {
                write!(out, "{:08X}", u32::from_ne_bytes(*word))?;
            }
        }
        write!(out, ":{:04X}", port.load(Relaxed))
    }
}
