//! Simulates TCP. Each socket is one end of a real socket pair, so every polling call works on it. The supervisor has the other
//! end, and carries the bytes. It writes the outcome of each connection, the socket's *fate*, to the shared page.

pub(crate) mod ancillary;
pub(crate) mod listing;
mod options;
mod table;

use core::sync::atomic::{AtomicU32, AtomicUsize, Ordering::Relaxed};

pub use self::options::Tuning;
pub(crate) use self::table::{SocketId, Sockets, flush};
use self::{
    options::{Options, REUSES_ADDRESS, SHARES_PORT, V6_ONLY},
    table::{free_port, install, sockets},
};
use crate::{
    abi::{self, POLLIN, POLLOUT, errno, nr},
    addresses::{LOOPBACK, SocketAddress, is_group, is_loopback, named, write_address},
    datagrams,
    descriptors::kind::netlink,
    linux,
    observed::steps::{self, StepKind},
    raw::{self, Arguments, WOULD_WAIT, failed},
    shared_page::{
        CONNECTED, CONTROL_SOCKET_FD, Caller, ControlKind, ControlMessage, FDS_MAX, LONG, SHORT, TUNED, WANTS_PORT,
    },
    signals, threads,
    threads::{Wait, Woken},
    time,
    turn_cell::TurnCell,
    waiting,
};
pub(crate) use {
    self::options::{option, set_option},
    self::table::socket,
};

/// The default size of a send buffer, as in Linux.
const SEND_BYTES: i32 = 212_992;

/// `somaxconn`
const BACKLOG_MAX: u32 = 4_096;

/// The state of a socket.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(u32)]
pub(crate) enum State {
    /// It is neither listening nor connected.
    Fresh = 0,
    /// It listens for connections.
    Listens,
    /// It is connecting, and the peer has not answered yet.
    Calls,
    /// It has a peer.
    Connected,
}

/// A socket of the simulated network.
pub(crate) struct Socket {
    /// Its number in this incarnation of the host, from 1; 0 if it is no simulated socket.
    number: AtomicU32,
    state: AtomicU32,
    domain: AtomicU32,
    /// `SOCK_STREAM` or `SOCK_DGRAM`.
    kind: AtomicU32,
    options: TurnCell<Options>,
    /// The error of a failed `connect`, until the program has received it.
    error: TurnCell<i32>,
    /// A `connect` has failed, and the supervisor has closed its end of the pair.
    needs_new_pair: TurnCell<bool>,
    /// Counts the connections that were accepted from it.
    accepted: TurnCell<u64>,
    /// The inode of its end of the real pair, by which other processes recognise it.
    real_inode: TurnCell<u64>,
    /// Counts the bytes that were sent on it while calls were observed.
    pub(crate) sent_bytes: TurnCell<usize>,
    /// The family of its peer's address.
    peer_family: AtomicU32,
    /// Its own address and port. Each is 0 until it has one.
    pub(crate) own: [AtomicU32; 2],
    /// Address and port of the other side.
    pub(crate) peer: [AtomicU32; 2],
}

impl Socket {
    /// `AF_INET` or `AF_INET6`.
    pub(crate) fn domain(&self) -> u32 {
        self.domain.load(Relaxed)
    }

    pub(crate) fn number(&self) -> u32 {
        self.number.load(Relaxed)
    }

    /// Resets this slot for a new socket.
    fn init(&self, number: u32, domain: u32) {
        let zeros = [&self.state, &self.kind, &self.peer_family].into_iter().chain(&self.own).chain(&self.peer);
        zeros.for_each(|zero| zero.store(0, Relaxed));
        self.options.set(Options::new());
        self.error.set(0);
        self.needs_new_pair.set(false);
        self.accepted.set(0);
        self.sent_bytes.set(0);
        self.number.store(number, Relaxed);
        self.domain.store(domain, Relaxed);
    }

    /// Whether it is in this state.
    pub(crate) fn is(&self, state: State) -> bool {
        self.state.load(Relaxed) == state as u32
    }

    /// Sets its state.
    pub(crate) fn set(&self, state: State) {
        self.state.store(state as u32, Relaxed);
    }

    /// Whether it is for datagrams.
    pub(crate) fn has_datagrams(&self) -> bool {
        self.kind.load(Relaxed) == abi::SOCK_DGRAM as u32
    }

    fn has(&self, option: u32) -> bool {
        self.options.get().has(option)
    }

    /// The family of its peer's address.
    pub(crate) fn speaks(&self) -> u32 {
        self.peer_family.load(Relaxed)
    }

    /// Returns the address families by which it can be reached: `SHORT` (IPv4), `LONG` (IPv6), or both.
    pub(crate) fn families(&self) -> u32 {
        match self.domain.load(Relaxed) as i32 {
            abi::AF_INET => SHORT,
            _ if self.has(V6_ONLY) => LONG,
            _ => SHORT | LONG,
        }
    }

    /// Gives the socket a free port unless it has one. Returns whether the port is new.
    pub(crate) fn has_port(&self) -> bool {
        let is_new = self.own[1].load(Relaxed) == 0;
        if is_new {
            self.own[1].store(free_port(), Relaxed);
        }
        is_new
    }

    /// Sets the peer, and gives the socket an address and a port unless it has them. Returns whether the port is new.
    pub(crate) fn has_peer(&self, SocketAddress { place, families }: SocketAddress) -> bool {
        self.peer_family.store(families, Relaxed);
        if self.own[0].load(Relaxed) == 0 {
            self.own[0].store(if is_loopback(place[0]) { LOOPBACK } else { own_address() }, Relaxed);
        }
        self.peer.iter().zip(place).for_each(|(to, from)| to.store(from, Relaxed));
        self.has_port()
    }
}

/// Returns the socket's fate: 0 while nothing is known, `CONNECTED`, or an `errno`.
fn fate(socket: &Socket) -> Option<&'static AtomicU32> {
    threads::shared_page()?.fates.get(socket.number.load(Relaxed) as usize % FDS_MAX)
}

/// Sends a message over the control socket. While that is full, the supervisor gets the turn.
fn report(me: usize, notice: ControlMessage, passed_fd: Option<i32>) {
    threads::mark_active();
    while raw::send_with(CONTROL_SOCKET_FD, notice.as_bytes(), passed_fd) == WOULD_WAIT {
        threads::let_supervisor_work(me);
    }
}

/// Sends the supervisor a message about a socket.
pub(crate) fn report_socket(
    me: usize,
    fd: i32,
    what: ControlKind,
    [address, port]: [u32; 2],
    local: [u32; 2],
    families: u32,
) {
    let number = socket(fd).map_or(0, |socket| socket.number.load(Relaxed));
    report(
        me,
        ControlMessage { what: what as u32, socket: number, fd: fd as u32, address, port, local, families },
        None,
    );
}

/// Tells the supervisor that the options which the network obeys have changed.
fn report_tuning(me: usize, fd: i32, socket: &Socket) {
    if socket.is(State::Connected) {
        set_send_buffer(fd, socket);
    }
    report(me, ControlMessage { what: TUNED, socket: socket.number.load(Relaxed), ..ControlMessage::default() }, None);
}

/// Sets the size of the real socket's send buffer.
fn set_send_buffer(fd: i32, socket: &Socket) {
    let bytes = socket.options.get().send_bytes;
    raw::set_option(fd, abi::SO_SNDBUF, if bytes == 0 { SEND_BYTES } else { bytes });
}

/// `socket`
pub(crate) fn open(me: usize, arguments: Arguments) -> isize {
    let (domain, kind) = (arguments[0] as i32, arguments[1] as i32);
    match (domain, kind & 0xff) {
        (abi::AF_UNIX, _) => {
            // SAFETY: `socket` takes a domain, a type and a protocol, and no pointer.
            let fd = unsafe { raw::call(nr::SOCKET, arguments) };
            waiting::forget(fd as i32);
            fd
        }
        (abi::AF_INET | abi::AF_INET6, base_kind @ (abi::SOCK_STREAM | abi::SOCK_DGRAM)) => {
            let (fd, other_end) = match raw::socketpair(kind) {
                Ok(pair) => pair,
                Err(error) => return failed(error),
            };
            let number = table::next_number();
            let Ok(socket) = install(fd, number, domain as u32) else {
                raw::close(other_end);
                return failed(errno::EMFILE);
            };
            socket.kind.store(base_kind as u32, Relaxed);
            if let Some(fate) = fate(socket) {
                fate.store(0, Relaxed);
            }
            let what = if base_kind == abi::SOCK_STREAM { ControlKind::Socket } else { ControlKind::Datagrams };
            let notice =
                ControlMessage { what: what as u32, socket: number, fd: fd as u32, ..ControlMessage::default() };
            report(me, notice, Some(other_end));
            raw::close(other_end);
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
pub(crate) unsafe fn bind(me: usize, arguments: Arguments) -> isize {
    let fd = arguments[0] as i32;
    let Some(socket) = socket(fd) else {
        // SAFETY: the kernel only reads the address, whose length the caller guarantees.
        return unsafe { raw::call(nr::BIND, arguments) };
    };
    // SAFETY: the caller guarantees that the second argument has as many readable bytes as the third says.
    let SocketAddress { place: [address, port], .. } = match unsafe { named(arguments[1], arguments[2]) } {
        Ok(name) => name,
        Err(error) => return error,
    };
    if !is_loopback(address) && !is_group(address) && !is_own(address) {
        return failed(errno::EADDRNOTAVAIL);
    }
    if socket.own[1].load(Relaxed) != 0 {
        return failed(errno::EINVAL);
    }
    if port != 0 && (is_lingering(me, socket, port) || sockets().any(|other| clashes(other, socket, address, port))) {
        return failed(errno::EADDRINUSE);
    }
    socket.own[0].store(address, Relaxed);
    socket.own[1].store(if port == 0 { free_port() } else { port }, Relaxed);
    if socket.has_datagrams() {
        datagrams::receives(me, fd, socket);
    }
    0
}

/// Whether connections keep a socket from this port: open ones, and those in `TIME_WAIT`, also of earlier incarnations.
fn is_lingering(me: usize, socket: &Socket, port: u32) -> bool {
    let may_matter = linux::rules().has_quirks && !socket.has_datagrams() && !socket.has(REUSES_ADDRESS | SHARES_PORT);
    fate(socket).filter(|_| may_matter).is_some_and(|fate| {
        report(
            me,
            ControlMessage { what: WANTS_PORT, socket: socket.number.load(Relaxed), port, ..ControlMessage::default() },
            None,
        );
        threads::let_supervisor_work(me);
        fate.swap(0, Relaxed) == errno::EADDRINUSE as u32
    })
}

/// Whether `other` prevents `socket` from binding to this address and port.
fn clashes(other: &Socket, socket: &Socket, address: u32, port: u32) -> bool {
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

/// Whether an address is this host's. The host that simulates all customers has the addresses of all of them.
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
pub(crate) unsafe fn listen(me: usize, arguments: Arguments) -> isize {
    let fd = arguments[0] as i32;
    let Some(socket) = socket(fd) else {
        // SAFETY: `listen` takes a file descriptor and a backlog, and no pointer.
        return unsafe { raw::call(nr::LISTEN, arguments) };
    };
    if socket.has_datagrams() {
        return failed(errno::EOPNOTSUPP);
    }
    poll_connect(fd, socket);
    if socket.is(State::Calls) || socket.is(State::Connected) {
        return failed(errno::EINVAL);
    }
    // This gives it a free port if it has none.
    socket.has_port();
    let own @ [address, port] = socket.own.each_ref().map(|part| part.load(Relaxed));
    if sockets()
        .any(|other| !core::ptr::eq(other, socket) && other.is(State::Listens) && clashes(other, socket, address, port))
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
    report_socket(me, fd, ControlKind::Listen, own, [0; 2], socket.families());
    0
}

/// Applies the outcome of a pending `connect`, if there is one. A connected socket gets its full send buffer.
fn poll_connect(fd: i32, socket: &Socket) {
    match fate(socket).filter(|_| socket.is(State::Calls)).map_or(0, |fate| fate.load(Relaxed)) {
        0 => {}
        // A reset may have arrived before the program has checked.
        fate if fate == CONNECTED || fate == errno::ECONNRESET as u32 => {
            socket.set(State::Connected);
            set_send_buffer(fd, socket);
        }
        error => {
            socket.set(State::Fresh);
            socket.error.set(error as i32);
            socket.needs_new_pair.set(true);
        }
    }
}

/// Returns the error of a failed `connect`, only once.
fn take_error(fd: i32, socket: &Socket) -> Option<i32> {
    poll_connect(fd, socket);
    // The real pair has an error too, which makes `poll` signal this one. Reading it clears it.
    Some(socket.error.replace(0)).filter(|error| *error != 0).inspect(|_| _ = options::real(fd, abi::SO_ERROR))
}

/// Gives a socket whose `connect` has failed a new pair, under the same file descriptor.
fn renew(me: usize, fd: i32, socket: &Socket) -> Result<(), i32> {
    if !socket.needs_new_pair.get() {
        return Ok(());
    }
    let (new, other_end) = raw::socketpair(abi::SOCK_STREAM | raw::flags(fd) as i32 & abi::NONBLOCK)?;
    let closes_at_exec = raw::is_cloexec(fd);
    crate::files::system::move_to(new, fd);
    if closes_at_exec {
        raw::set_cloexec(fd);
    }
    socket.needs_new_pair.set(false);
    listing::record_inode(fd);
    let notice = ControlMessage {
        what: ControlKind::Socket as u32,
        socket: socket.number.load(Relaxed),
        fd: fd as u32,
        ..ControlMessage::default()
    };
    report(me, notice, Some(other_end));
    raw::close(other_end);
    report_tuning(me, fd, socket);
    Ok(())
}

/// `connect`
///
/// # Safety
/// The second argument points to as many readable bytes as the third says.
pub(crate) unsafe fn connect(me: usize, arguments: Arguments) -> isize {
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
        return match connect_result(fd, socket) {
            None if waiting::blocks(fd) => await_connect(me, fd, socket),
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
    // This sets the peer, and gives the socket an address and a port if it has none.
    socket.has_peer(peer);
    socket.set(State::Calls);
    if let Some(fate) = fate(socket) {
        fate.store(0, Relaxed);
    }
    // The socket must not seem writable before it is connected, so its send buffer is shrunk and filled.
    raw::set_option(fd, abi::SO_SNDBUF, 1);
    while raw::send(fd, &[0; 2048]) > 0 {}
    let local = [socket.own[0].load(Relaxed), socket.own[1].load(Relaxed)];
    steps::report_actor(StepKind::Connects, local[1]);
    report_socket(me, fd, ControlKind::Connect, peer.place, local, peer.families);
    if waiting::blocks(fd) { await_connect(me, fd, socket) } else { failed(errno::EINPROGRESS) }
}

/// Returns the result of a `connect`, or `None` while it is in progress.
fn connect_result(fd: i32, socket: &Socket) -> Option<isize> {
    match take_error(fd, socket) {
        Some(error) => Some(failed(error)),
        // Another thread has taken the error.
        None if socket.is(State::Fresh) => Some(failed(errno::ECONNREFUSED)),
        None => socket.is(State::Connected).then_some(0),
    }
}

fn await_connect(me: usize, fd: i32, socket: &Socket) -> isize {
    let due_ns = deadline(fd, POLLOUT);
    loop {
        if let Some(result) = connect_result(fd, socket) {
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
pub(crate) unsafe fn accept(me: usize, arguments: Arguments, flags: i32) -> isize {
    let fd = arguments[0] as i32;
    let Some(listener) = socket(fd) else {
        if waiting::blocks(fd)
            && let Woken::Interrupted { restarts } = waiting::until_ready(me, fd, POLLIN, None)
        {
            return signals::interrupted(restarts);
        }
        // SAFETY: the caller guarantees null or space for the peer's address, and the kernel writes to the buffer it is given.
        let new = unsafe {
            let accept = |buffer, used| raw::call(nr::ACCEPT4, [arguments[0], buffer, used, flags as usize, 0, 0]);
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
                    set_send_buffer(new, socket);
                }
                socket.peer_family.store(caller.families, Relaxed);
                socket.set(State::Connected);
                socket.own[0].store(caller.own, Relaxed);
                socket.own[1].store(listener.own[1].load(Relaxed), Relaxed);
                socket.peer[0].store(caller.address, Relaxed);
                socket.peer[1].store(caller.port, Relaxed);
                // SAFETY: the caller guarantees a null address, or a `u32` with the size of the address's buffer.
                unsafe {
                    write_address(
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
pub(crate) unsafe fn name(number: usize, arguments: Arguments) -> isize {
    let fd = arguments[0] as i32;
    let Some(socket) = socket(fd) else {
        // SAFETY: the caller guarantees the address and its length, which is what this needs.
        return unsafe { crate::files::local::own_or_peer(number, arguments) };
    };
    poll_connect(fd, socket);
    let wants_peer = number == nr::GETPEERNAME;
    if wants_peer && !socket.is(State::Connected) {
        return failed(errno::ENOTCONN);
    }
    let name = if wants_peer { &socket.peer } else { &socket.own }.each_ref().map(|part| part.load(Relaxed));
    // SAFETY: the caller guarantees a `u32` at the third argument, and that many writable bytes at the second.
    unsafe { write_address(socket.domain(), name, socket.peer_family.load(Relaxed), arguments[1], arguments[2]) };
    0
}

/// Returns the deadline of a blocking call on this socket, from `SO_RCVTIMEO` or `SO_SNDTIMEO`.
pub(crate) fn deadline(fd: i32, events: i16) -> Option<u64> {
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

/// Returns the error of a read or write, if the socket is neither connected nor connecting.
pub(crate) fn unconnected(fd: i32, socket: &Socket, events: i16) -> Option<isize> {
    if socket.is(State::Connected) || socket.has_datagrams() {
        return None;
    }
    let error = take_error(fd, socket).unwrap_or(if events == POLLIN { errno::ENOTCONN } else { errno::EPIPE });
    (socket.is(State::Fresh) || socket.is(State::Listens)).then_some(failed(error))
}

/// Adjusts the result of a read or write: the end of a broken connection becomes its error.
pub(crate) fn ended(fd: i32, result: isize, events: i16) -> isize {
    let Some(socket) = socket(fd) else { return result };
    if let Some(error) = unconnected(fd, socket, events) {
        return error;
    }
    let is_over = if events == POLLIN { result == 0 } else { result == failed(errno::EPIPE) };
    is_over.then(|| take_reset_error(socket)).flatten().map_or(result, failed)
}

/// Returns the error of a connection that was reset or has timed out, only once.
fn take_reset_error(socket: &Socket) -> Option<i32> {
    let fate = fate(socket).filter(|_| socket.is(State::Connected))?;
    let error =
        Some(fate.load(Relaxed) as i32).filter(|error| matches!(*error, errno::ECONNRESET | errno::ETIMEDOUT))?;
    fate.store(CONNECTED, Relaxed);
    Some(error)
}

/// Whether a single send may fill the socket's buffer.
pub(crate) fn has_small_buffer(socket: &Socket) -> bool {
    (1..SEND_BYTES).contains(&socket.options.get().send_bytes)
}

/// The bytes that were sent since `is_full` was last set, including the kernel's overhead for each send.
static SENT: AtomicUsize = AtomicUsize::new(0);

/// Counts a send with this result. After many bytes the program may wait for buffer space, so this sets `is_full`, and
/// the supervisor then tells it when there is space again.
pub(crate) fn sent(result: isize) {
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
