//! TCP. Each socket is one end of a real pair, so that every way to wait for it works. The supervisor has the other
//! end, and carries the bytes.

pub(crate) mod ancillary;
pub(crate) mod listing;
mod options;
mod table;

use core::sync::atomic::{AtomicU32, AtomicUsize, Ordering::Relaxed};

pub(crate) use self::table::{SocketId, Sockets, flush};
use self::{
    options::{ONLY_LONG, Options, REUSES_ADDRESS, SHARES_PORT},
    table::{free_port, install, sockets},
};
pub use self::{
    options::{Tuning, option, set_option},
    table::socket,
};
#[expect(deprecated, reason = "released names")]
pub use crate::former::{closes_socket as closes, duplicated};
use crate::{
    abi::{self, POLLIN, POLLOUT, errno, nr},
    addresses::{LOOPBACK, Named, is_group, is_loopback, named, tell_name},
    datagrams,
    descriptors::kind::netlink,
    linux,
    observed::steps::{self, StepKind},
    raw::{self, Arguments, WOULD_WAIT, failed},
    shared_page::{CONNECTED, CONTROL_SOCKET_FD, Caller, FDS_MAX, LONG, SHORT, TUNED, Tell, Told, WANTS_PORT},
    signals, threads,
    threads::{Wait, Woken},
    time,
    turn_cell::TurnCell,
    waiting,
};

/// Room for what is sent and not yet taken, as on any system.
const SEND_BYTES: i32 = 212_992;

/// `somaxconn`
const BACKLOG_MAX: u32 = 4_096;

/// What a socket does.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(u32)]
pub enum State {
    /// Nothing yet.
    Fresh = 0,
    /// For connections.
    Listens,
    /// Somebody who has not answered yet.
    Calls,
    /// It has a peer.
    Connected,
}

/// A socket of the simulated network.
pub struct Socket {
    /// In this life, from 1; 0: not a socket of ours.
    number: AtomicU32,
    state: AtomicU32,
    domain: AtomicU32,
    /// `SOCK_STREAM` or `SOCK_DGRAM`.
    kind: AtomicU32,
    options: TurnCell<Options>,
    /// Why its call has failed, until the program has heard of it.
    error: TurnCell<i32>,
    /// A call has failed, and the supervisor has closed its end of the pair.
    is_spent: TurnCell<bool>,
    /// The connections that were taken from it.
    accepted: TurnCell<u64>,
    /// The inode of its end of the real pair, by which other processes recognise it.
    real_inode: TurnCell<u64>,
    /// What was sent on it while calls were observed.
    pub(crate) sent_bytes: TurnCell<usize>,
    /// The family of its peer's address.
    speaks: AtomicU32,
    /// Address and port.
    pub own: [AtomicU32; 2],
    /// Address and port of the other side.
    pub peer: [AtomicU32; 2],
}

impl Socket {
    /// `AF_INET` or `AF_INET6`.
    pub fn domain(&self) -> u32 {
        self.domain.load(Relaxed)
    }

    pub(crate) fn number(&self) -> u32 {
        self.number.load(Relaxed)
    }

    /// It is new, and has one file descriptor.
    fn begin(&self, number: u32, domain: u32) {
        let zeros = [&self.state, &self.kind, &self.speaks].into_iter().chain(&self.own).chain(&self.peer);
        zeros.for_each(|zero| zero.store(0, Relaxed));
        self.options.set(Options::new());
        self.error.set(0);
        self.is_spent.set(false);
        self.accepted.set(0);
        self.sent_bytes.set(0);
        self.number.store(number, Relaxed);
        self.domain.store(domain, Relaxed);
    }

    /// Whether it is in this state.
    pub fn is(&self, state: State) -> bool {
        self.state.load(Relaxed) == state as u32
    }

    /// From now on it is in this state.
    pub fn set(&self, state: State) {
        self.state.store(state as u32, Relaxed);
    }

    /// Whether it is for datagrams.
    pub fn has_datagrams(&self) -> bool {
        self.kind.load(Relaxed) == abi::SOCK_DGRAM as u32
    }

    fn has(&self, option: u32) -> bool {
        self.options.get().has(option)
    }

    /// The family of its peer's address.
    pub fn speaks(&self) -> u32 {
        self.speaks.load(Relaxed)
    }

    /// The addresses by which it is reached.
    pub fn families(&self) -> u32 {
        match self.domain.load(Relaxed) as i32 {
            abi::AF_INET => SHORT,
            _ if self.has(ONLY_LONG) => LONG,
            _ => SHORT | LONG,
        }
    }

    /// It has a port of its own from now on, at the latest.
    pub fn has_port(&self) -> bool {
        let is_new = self.own[1].load(Relaxed) == 0;
        if is_new {
            self.own[1].store(free_port(), Relaxed);
        }
        is_new
    }

    /// It talks to this address and port, from one of its own.
    pub fn has_peer(&self, Named { place, families }: Named) -> bool {
        self.speaks.store(families, Relaxed);
        if self.own[0].load(Relaxed) == 0 {
            self.own[0].store(if is_loopback(place[0]) { LOOPBACK } else { own_address() }, Relaxed);
        }
        self.peer.iter().zip(place).for_each(|(to, from)| to.store(from, Relaxed));
        self.has_port()
    }
}

fn fate(socket: &Socket) -> Option<&'static AtomicU32> {
    threads::shared_page()?.fates.get(socket.number.load(Relaxed) as usize % FDS_MAX)
}

/// Tells the supervisor; if its ears are full, it has its turn first.
fn report(me: usize, notice: Told, beside: Option<i32>) {
    threads::is_active();
    while raw::send_with(CONTROL_SOCKET_FD, notice.as_bytes(), beside) == WOULD_WAIT {
        threads::let_supervisor_work(me);
    }
}

/// Tells the supervisor something of a socket.
pub fn tell_of(me: usize, fd: i32, what: Tell, [address, port]: [u32; 2], local: [u32; 2], families: u32) {
    let number = socket(fd).map_or(0, |socket| socket.number.load(Relaxed));
    report(me, Told { what: what as u32, socket: number, fd: fd as u32, address, port, local, families }, None);
}

/// The options that the network obeys have changed.
fn report_tuning(me: usize, fd: i32, socket: &Socket) {
    if socket.is(State::Connected) {
        make_room(fd, socket);
    }
    report(me, Told { what: TUNED, socket: socket.number.load(Relaxed), ..Told::default() }, None);
}

/// Gives the real socket its room for what is sent.
fn make_room(fd: i32, socket: &Socket) {
    let bytes = socket.options.get().send_bytes;
    raw::set_option(fd, abi::SO_SNDBUF, if bytes == 0 { SEND_BYTES } else { bytes });
}

/// `socket`
pub fn open(me: usize, arguments: Arguments) -> isize {
    let (domain, kind) = (arguments[0] as i32, arguments[1] as i32);
    match (domain, kind & 0xff) {
        (abi::AF_UNIX, _) => {
            // SAFETY: `socket` takes a domain, a type and a protocol, and no pointer.
            let fd = unsafe { raw::call(nr::SOCKET, arguments) };
            waiting::forget(fd as i32);
            fd
        }
        (abi::AF_INET | abi::AF_INET6, plain @ (abi::SOCK_STREAM | abi::SOCK_DGRAM)) => {
            let (fd, inner) = match raw::socketpair(kind) {
                Ok(pair) => pair,
                Err(error) => return failed(error),
            };
            let number = table::next_number();
            let Ok(socket) = install(fd, number, domain as u32) else {
                raw::close(inner);
                return failed(errno::EMFILE);
            };
            socket.kind.store(plain as u32, Relaxed);
            if let Some(fate) = fate(socket) {
                fate.store(0, Relaxed);
            }
            let what = if plain == abi::SOCK_STREAM { Tell::Socket } else { Tell::Datagrams };
            let notice = Told { what: what as u32, socket: number, fd: fd as u32, ..Told::default() };
            report(me, notice, Some(inner));
            raw::close(inner);
            fd as isize
        }
        (netlink::AF_NETLINK, _) => netlink::open(kind, arguments[2]),
        _ => failed(errno::EAFNOSUPPORT),
    }
}

fn own_address() -> u32 {
    threads::shared_page().map_or(0, |page| page.address.load(Relaxed))
}

/// `bind`
///
/// # Safety
/// The second argument points to as many readable bytes as the third says.
pub unsafe fn bind(me: usize, arguments: Arguments) -> isize {
    let fd = arguments[0] as i32;
    let Some(socket) = socket(fd) else {
        // SAFETY: the kernel only reads the address, whose length the caller guarantees.
        return unsafe { raw::call(nr::BIND, arguments) };
    };
    // SAFETY: the caller guarantees that the second argument has as many readable bytes as the third says.
    let Named { place: [address, port], .. } = match unsafe { named(arguments[1], arguments[2]) } {
        Ok(name) => name,
        Err(error) => return error,
    };
    if !is_loopback(address) && !is_group(address) && !is_own(address) {
        return failed(errno::EADDRNOTAVAIL);
    }
    if socket.own[1].load(Relaxed) != 0 {
        return failed(errno::EINVAL);
    }
    if port != 0 && (is_lingering(me, socket, port) || sockets().any(|other| takes(other, socket, address, port))) {
        return failed(errno::EADDRINUSE);
    }
    socket.own[0].store(address, Relaxed);
    socket.own[1].store(if port == 0 { free_port() } else { port }, Relaxed);
    if socket.has_datagrams() {
        datagrams::receives(me, fd, socket);
    }
    0
}

/// Whether connections keep a socket from this port: open ones, and those in `TIME_WAIT`, also of former lives.
fn is_lingering(me: usize, socket: &Socket, port: u32) -> bool {
    let may_matter = linux::rules().is_on && !socket.has_datagrams() && !socket.has(REUSES_ADDRESS | SHARES_PORT);
    fate(socket).filter(|_| may_matter).is_some_and(|fate| {
        report(me, Told { what: WANTS_PORT, socket: socket.number.load(Relaxed), port, ..Told::default() }, None);
        threads::let_supervisor_work(me);
        fate.swap(0, Relaxed) == errno::EADDRINUSE as u32
    })
}

/// Whether `other` has the place that `socket` wants.
fn takes(other: &Socket, socket: &Socket, address: u32, port: u32) -> bool {
    let [other_address, other_port] = other.own.each_ref().map(|part| part.load(Relaxed));
    let both_reuse = other.has(REUSES_ADDRESS) && socket.has(REUSES_ADDRESS);
    let is_open = other.has_datagrams() || other.is(State::Listens) || (other.is(State::Fresh) && !both_reuse);
    other_port == port
        && is_open
        && other.has_datagrams() == socket.has_datagrams()
        && other.families() & socket.families() != 0
        && (other_address == 0 || address == 0 || other_address == address)
        && !(other.has(SHARES_PORT) && socket.has(SHARES_PORT))
}

/// Whether an address is this host's: the process of all customers has that of each.
fn is_own(address: u32) -> bool {
    let own = own_address();
    address == own
        || threads::shared_page()
            .is_some_and(|page| crate::names::of(page, own).is_none_or(|name| name.eq(*b"customers")))
}

/// `listen`
///
/// # Safety
/// Any arguments are safe: `listen` takes no pointer.
pub unsafe fn listen(me: usize, arguments: Arguments) -> isize {
    let fd = arguments[0] as i32;
    let Some(socket) = socket(fd) else {
        // SAFETY: `listen` takes a file descriptor and a backlog, and no pointer.
        return unsafe { raw::call(nr::LISTEN, arguments) };
    };
    if socket.has_datagrams() {
        return failed(errno::EOPNOTSUPP);
    }
    settle(fd, socket);
    if socket.is(State::Calls) || socket.is(State::Connected) {
        return failed(errno::EINVAL);
    }
    socket.has_port();
    let own @ [address, port] = socket.own.each_ref().map(|part| part.load(Relaxed));
    if sockets()
        .any(|other| !core::ptr::eq(other, socket) && other.is(State::Listens) && takes(other, socket, address, port))
    {
        return failed(errno::EADDRINUSE);
    }
    if let Err(error) = renew(me, fd, socket) {
        return failed(error);
    }
    socket.set(State::Listens);
    let mut options = socket.options.get();
    options.backlog = (arguments[1] as u32).min(BACKLOG_MAX);
    socket.options.set(options);
    report_tuning(me, fd, socket);
    steps::report_actor(StepKind::Listens, own[1]);
    tell_of(me, fd, Tell::Listen, own, [0; 2], socket.families());
    0
}

/// Takes note of what became of a call that was under way; the socket has room for what is sent from then on.
fn settle(fd: i32, socket: &Socket) {
    match fate(socket).filter(|_| socket.is(State::Calls)).map_or(0, |fate| fate.load(Relaxed)) {
        0 => {}
        // A reset may have come before the program has looked.
        fate if fate == CONNECTED || fate == errno::ECONNRESET as u32 => {
            socket.set(State::Connected);
            make_room(fd, socket);
        }
        error => {
            socket.set(State::Fresh);
            socket.error.set(error as i32);
            socket.is_spent.set(true);
        }
    }
}

/// Why a call has failed, which is said once.
fn take_error(fd: i32, socket: &Socket) -> Option<i32> {
    settle(fd, socket);
    // The real pair has an error of its own, by which `poll` tells of this one.
    Some(socket.error.replace(0)).filter(|error| *error != 0).inspect(|_| _ = options::real(fd, abi::SO_ERROR))
}

/// Gives a socket whose call has failed a new pair, under the same file descriptor.
fn renew(me: usize, fd: i32, socket: &Socket) -> Result<(), i32> {
    if !socket.is_spent.get() {
        return Ok(());
    }
    let (new, inner) = raw::socketpair(abi::SOCK_STREAM | raw::flags(fd) as i32 & abi::NONBLOCK)?;
    let closes_at_exec = raw::closes_at_exec(fd);
    crate::files::system::move_to(new, fd);
    if closes_at_exec {
        raw::close_at_exec(fd);
    }
    socket.is_spent.set(false);
    listing::note_inode(fd);
    let notice =
        Told { what: Tell::Socket as u32, socket: socket.number.load(Relaxed), fd: fd as u32, ..Told::default() };
    report(me, notice, Some(inner));
    raw::close(inner);
    report_tuning(me, fd, socket);
    Ok(())
}

/// `connect`
///
/// # Safety
/// The second argument points to as many readable bytes as the third says.
pub unsafe fn connect(me: usize, arguments: Arguments) -> isize {
    let fd = arguments[0] as i32;
    let Some(socket) = socket(fd) else {
        // SAFETY: the kernel only reads the address, whose length the caller guarantees.
        return unsafe { raw::call(nr::CONNECT, arguments) };
    };
    if socket.has_datagrams() {
        // SAFETY: the address and its length, which the caller guarantees, are passed on unchanged.
        return unsafe { datagrams::connect(me, fd, socket, arguments) };
    }
    if socket.is(State::Calls) || socket.error.get() != 0 {
        return match outcome(fd, socket) {
            None if waiting::blocks(fd) => await_answer(me, fd, socket),
            result => result.unwrap_or(failed(errno::EALREADY)),
        };
    }
    if !socket.is(State::Fresh) {
        return failed(errno::EISCONN);
    }
    // SAFETY: the caller guarantees that the second argument has as many readable bytes as the third says.
    let peer = match unsafe { named(arguments[1], arguments[2]) } {
        Ok(name) => name,
        Err(error) => return error,
    };
    if let Err(error) = renew(me, fd, socket) {
        return failed(error);
    }
    socket.has_peer(peer);
    socket.set(State::Calls);
    if let Some(fate) = fate(socket) {
        fate.store(0, Relaxed);
    }
    // It must not seem ready to be written to before the connection is there: it has little room, and that is full.
    raw::set_option(fd, abi::SO_SNDBUF, 1);
    while raw::send(fd, &[0; 2048]) > 0 {}
    let local = [socket.own[0].load(Relaxed), socket.own[1].load(Relaxed)];
    steps::report_actor(StepKind::Connects, local[1]);
    tell_of(me, fd, Tell::Connect, peer.place, local, peer.families);
    if waiting::blocks(fd) { await_answer(me, fd, socket) } else { failed(errno::EINPROGRESS) }
}

/// The result of a call, unless it is still under way.
fn outcome(fd: i32, socket: &Socket) -> Option<isize> {
    match take_error(fd, socket) {
        Some(error) => Some(failed(error)),
        // Another thread has taken the error.
        None if socket.is(State::Fresh) => Some(failed(errno::ECONNREFUSED)),
        None => socket.is(State::Connected).then_some(0),
    }
}

fn await_answer(me: usize, fd: i32, socket: &Socket) -> isize {
    let due_ns = deadline(fd, POLLOUT);
    loop {
        if let Some(result) = outcome(fd, socket) {
            return result;
        }
        if due_ns.is_some_and(|due| due <= threads::now_ns()) {
            return failed(errno::EINPROGRESS);
        }
        if let Woken::Interrupted { restarts } = threads::wait(me, Wait::Anything, due_ns) {
            return signals::interrupted(restarts && due_ns.is_none());
        }
    }
}

/// `accept` and `accept4`
///
/// # Safety
/// The second argument is null, or the third points to an aligned, writable `u32` and the second to that many writable
/// bytes. Both stay valid while the call waits.
pub unsafe fn accept(me: usize, arguments: Arguments, flags: i32) -> isize {
    let fd = arguments[0] as i32;
    let Some(listener) = socket(fd) else {
        if waiting::blocks(fd)
            && let Woken::Interrupted { restarts } = waiting::until_ready(me, fd, POLLIN, None)
        {
            return signals::interrupted(restarts);
        }
        // SAFETY: the caller guarantees null or room for the peer's address, and the kernel writes to the room that it is given.
        let new = unsafe {
            let accept = |room, used| raw::call(nr::ACCEPT4, [arguments[0], room, used, flags as usize, 0, 0]);
            crate::files::local::with_socket_name(arguments[1], arguments[2], accept)
        };
        waiting::forget(new as i32);
        return new;
    };
    if !listener.is(State::Listens) {
        return failed(if listener.has_datagrams() { errno::EOPNOTSUPP } else { errno::EINVAL });
    }
    loop {
        let mut caller = Caller::default();
        match raw::receive_with(fd, caller.as_bytes_mut(), flags & abi::CLOEXEC != 0) {
            Ok((_, Some(new))) => {
                listener.accepted.change(|accepted| accepted + 1);
                let Ok(socket) = install(new, caller.number, listener.domain()) else {
                    return failed(errno::EMFILE);
                };
                if flags & abi::NONBLOCK != 0 {
                    raw::set_flags(new, abi::NONBLOCK);
                }
                socket.kind.store(abi::SOCK_STREAM as u32, Relaxed);
                socket.options.set(listener.options.get());
                if socket.options.get().send_bytes > 0 {
                    make_room(new, socket);
                }
                socket.speaks.store(caller.families, Relaxed);
                socket.set(State::Connected);
                socket.own[0].store(caller.own, Relaxed);
                socket.own[1].store(listener.own[1].load(Relaxed), Relaxed);
                socket.peer[0].store(caller.address, Relaxed);
                socket.peer[1].store(caller.port, Relaxed);
                // SAFETY: the caller guarantees a null address, or a `u32` with the size of the address's buffer.
                unsafe {
                    tell_name(
                        socket.domain(),
                        [caller.address, caller.port],
                        caller.families,
                        arguments[1],
                        arguments[2],
                    );
                };
                return new as isize;
            }
            Ok((_, None)) => return failed(errno::EINVAL),
            Err(errno::EAGAIN) if waiting::blocks(fd) => {
                match waiting::until_ready(me, fd, POLLIN, deadline(fd, POLLIN)) {
                    Woken::There => {}
                    Woken::TimedOut => return WOULD_WAIT,
                    Woken::Interrupted { restarts } => return signals::interrupted(restarts),
                }
            }
            Err(error) => return failed(error),
        }
    }
}

/// `getsockname` and `getpeername`
///
/// # Safety
/// `number` is one of these two calls. The third argument points to an aligned, writable `u32`, and the second to that
/// many writable bytes.
pub unsafe fn name(number: usize, arguments: Arguments) -> isize {
    let fd = arguments[0] as i32;
    let Some(socket) = socket(fd) else {
        // SAFETY: the caller guarantees the address and its length, which is what this needs.
        return unsafe { crate::files::local::own_or_peer(number, arguments) };
    };
    settle(fd, socket);
    let wants_peer = number == nr::GETPEERNAME;
    if wants_peer && !socket.is(State::Connected) {
        return failed(errno::ENOTCONN);
    }
    let name = if wants_peer { &socket.peer } else { &socket.own }.each_ref().map(|part| part.load(Relaxed));
    // SAFETY: the caller guarantees a `u32` at the third argument, and that many writable bytes at the second.
    unsafe { tell_name(socket.domain(), name, socket.speaks.load(Relaxed), arguments[1], arguments[2]) };
    0
}

/// Until when a call on this socket waits.
pub fn deadline(fd: i32, events: i16) -> Option<u64> {
    let options = socket(fd)?.options.get();
    match if events == POLLIN { options.receive_ns } else { options.send_ns } {
        0 => None,
        ns => Some(time::after(ns as i64)),
    }
}

/// Whether a socket, of the network or a local one, carries a stream.
pub(crate) fn is_stream(fd: i32) -> bool {
    options::real(fd, abi::SO_TYPE) == abi::SOCK_STREAM
}

/// The result of reading or writing, if the socket neither has a connection nor waits for one.
pub(crate) fn unconnected(fd: i32, socket: &Socket, events: i16) -> Option<isize> {
    if socket.is(State::Connected) || socket.has_datagrams() {
        return None;
    }
    let error = take_error(fd, socket).unwrap_or(if events == POLLIN { errno::ENOTCONN } else { errno::EPIPE });
    (socket.is(State::Fresh) || socket.is(State::Listens)).then_some(failed(error))
}

/// The result of reading or writing, on a connection that may be broken.
pub fn ended(fd: i32, result: isize, events: i16) -> isize {
    let Some(socket) = socket(fd) else { return result };
    if let Some(error) = unconnected(fd, socket, events) {
        return error;
    }
    let is_over = if events == POLLIN { result == 0 } else { result == failed(errno::EPIPE) };
    is_over.then(|| broken(socket)).flatten().map_or(result, failed)
}

/// Why a connection has broken, which is said once: it was reset, or has timed out.
fn broken(socket: &Socket) -> Option<i32> {
    let fate = fate(socket).filter(|_| socket.is(State::Connected))?;
    let error =
        Some(fate.load(Relaxed) as i32).filter(|error| matches!(*error, errno::ECONNRESET | errno::ETIMEDOUT))?;
    fate.store(CONNECTED, Relaxed);
    Some(error)
}

/// Whether so little as one send may fill the socket.
pub(crate) fn has_small_buffer(socket: &Socket) -> bool {
    (1..SEND_BYTES).contains(&socket.options.get().send_bytes)
}

/// What was sent since the supervisor last heard of it, with what the system needs for each part.
static SENT: AtomicUsize = AtomicUsize::new(0);

/// Something was sent, with this result. After a lot of it the program may wait until there is room again, and the
/// supervisor has to tell it when that is.
pub fn sent(result: isize) {
    const PART_BYTES: usize = 1_024;
    let new = result.max(0) as usize + PART_BYTES;
    let all = SENT.fetch_add(new, Relaxed) + new;
    if (all > SEND_BYTES as usize / 4 || result == WOULD_WAIT)
        && let Some(page) = threads::shared_page()
    {
        SENT.store(0, Relaxed);
        page.is_full.store(1, Relaxed);
    }
}
