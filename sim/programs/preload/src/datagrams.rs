//! Simulates UDP. As with TCP, each socket is one end of a real socket pair, and the supervisor has the other end. Each
//! datagram is preceded by a `Stamp`, a header that holds its destination or its source.

use core::sync::atomic::Ordering::Relaxed;

use crate::{
    abi::{self, IoVec, MsgHdr, POLLIN, errno, nr},
    addresses::{self, SocketAddress},
    message::{self, Refusal},
    names,
    raw::{self, Arguments, WOULD_WAIT, failed},
    shared_page::{ControlKind, Stamp},
    sockets::{self, Socket, State, ancillary},
    threads,
    threads::Woken,
    waiting,
};

/// The longest datagram of IPv4.
const BYTES_MAX: usize = 65_507;

/// The most buffers of one message, including that of the stamp.
const PARTS_MAX: usize = 64;

/// Tells the supervisor that the socket's port receives datagrams: only from its peer, if it is connected.
pub(crate) fn receives(me: usize, fd: i32, socket: &Socket) {
    let load = |place: &[core::sync::atomic::AtomicU32; 2]| place.each_ref().map(|part| part.load(Relaxed));
    let peer = if socket.is(State::Connected) { load(&socket.peer) } else { [0; 2] };
    sockets::report_socket(me, fd, ControlKind::Bind, load(&socket.own), peer, socket.families());
}

/// `connect`: sets the socket's peer, or removes it if the address family is `AF_UNSPEC`.
///
/// # Safety
/// `address` is null or points to `length` readable bytes.
pub(crate) unsafe fn connect(me: usize, fd: i32, socket: &Socket, [_, address, length, ..]: Arguments) -> isize {
    // SAFETY: `address` is not null, and the caller guarantees `length` readable bytes there, of which two are read.
    let disconnects = address != 0 && length >= 2 && unsafe { (address as *const u16).read_unaligned() } == 0;
    if disconnects {
        socket.set(State::Fresh);
    } else {
        // SAFETY: the caller guarantees that `address` is null or points to `length` readable bytes.
        let peer = match unsafe { addresses::named(address, length) } {
            Ok(named) => named,
            Err(error) => return error,
        };
        // This sets the peer, and gives the socket an address and a port if it has none.
        socket.has_peer(peer);
        socket.set(State::Connected);
    }
    receives(me, fd, socket);
    0
}

/// Returns the buffers of a message with the stamp in front, and their count. Returns `None` if there are too many.
///
/// # Safety
/// Unless `message.iov_len` is 0, `message.iov` points to that many aligned `IoVec`s.
unsafe fn with_stamp(stamp: &mut Stamp, message: &MsgHdr) -> Option<([IoVec; PARTS_MAX], usize)> {
    let bytes = stamp.as_bytes_mut();
    let mut parts = [IoVec { base: bytes.as_mut_ptr(), len: bytes.len() }; PARTS_MAX];
    let payload = parts.get_mut(1..=message.iov_len)?;
    if message.iov_len > 0 {
        // SAFETY: `iov_len` is not 0, so the caller guarantees that many `IoVec`s at `iov`. They are copied at once.
        payload.copy_from_slice(unsafe { core::slice::from_raw_parts(message.iov, message.iov_len) });
    }
    Some((parts, message.iov_len + 1))
}

const fn header_for(parts: &mut [IoVec], count: usize) -> MsgHdr {
    let none = core::ptr::null_mut();
    MsgHdr { name: none, name_len: 0, iov: parts.as_mut_ptr(), iov_len: count, control: none, control_len: 0, flags: 0 }
}

/// Sends one datagram, without ever waiting for its receiver.
///
/// # Safety
/// `message.name` is null or points to `name_len` readable bytes. `message.iov` points to `iov_len` aligned `IoVec`s,
/// each of which describes readable memory. The control data is null or readable.
pub(crate) unsafe fn send(me: usize, fd: i32, socket: &Socket, message: &MsgHdr) -> isize {
    let mut stamp = Stamp::default();
    if message.name.is_null() {
        if !socket.is(State::Connected) {
            return failed(errno::EDESTADDRREQ);
        }
        [stamp.address, stamp.port] = socket.peer.each_ref().map(|part| part.load(Relaxed));
        // This is the family of the peer's address.
        stamp.families = socket.speaks();
    } else {
        // SAFETY: `name` is not null, so the caller guarantees `name_len` readable bytes there.
        match unsafe { addresses::named(message.name as usize, message.name_len as usize) } {
            Ok(SocketAddress { place, families }) => ([stamp.address, stamp.port], stamp.families) = (place, families),
            Err(error) => return error,
        }
    }
    // SAFETY: the caller guarantees the control data.
    if let Err(error) = unsafe { ancillary::stamp(&mut stamp, message) } {
        return failed(error);
    }
    let is_known = addresses::is_loopback(stamp.address)
        || addresses::is_group(stamp.address)
        || threads::shared_page().is_some_and(|page| names::of(page, stamp.address).is_some());
    // `has_port` gives the socket a port if it has none, and returns whether it did. Replies must reach the new port.
    if socket.has_port() {
        receives(me, fd, socket);
    }
    if !is_known {
        message::refuse(Refusal::Call, &[b"a datagram to an address that no host has"]);
        return failed(errno::ENETUNREACH);
    }
    // SAFETY: the caller guarantees `iov_len` aligned `IoVec`s at `message.iov`.
    let Some((mut parts, count)) = (unsafe { with_stamp(&mut stamp, message) }) else { return failed(errno::EMSGSIZE) };
    let length: usize = parts[1..count].iter().map(|part| part.len).sum();
    if length > BYTES_MAX {
        return failed(errno::EMSGSIZE);
    }
    let message = header_for(&mut parts, count);
    let flags = (abi::MSG_DONTWAIT | abi::MSG_NOSIGNAL) as usize;
    loop {
        // This marks the host as active, so that the supervisor looks at what it has sent.
        threads::mark_active();
        // SAFETY: the kernel only reads. `message`, `parts` and the `stamp` in the first part are locals that outlive
        // the loop; the caller guarantees that the other parts are readable.
        match unsafe { raw::call(nr::SENDMSG, [fd as usize, &raw const message as usize, flags, 0, 0, 0]) } {
            // The socket pair is full, and the supervisor must empty it.
            WOULD_WAIT => threads::let_supervisor_work(me),
            sent if sent < 0 => return sent,
            _ => return length as isize,
        }
    }
}

/// Receives one datagram. Returns the number of bytes received, or with `MSG_TRUNC` its full length.
///
/// # Safety
/// `message.name` is null or points to `name_len` writable bytes. `message.iov` points to `iov_len` aligned `IoVec`s,
/// each of which describes writable memory. The control data is null or writable.
pub(crate) unsafe fn receive(me: usize, fd: i32, socket: &Socket, message: &mut MsgHdr, flags: i32) -> isize {
    let is_blocking = flags & abi::MSG_DONTWAIT == 0 && waiting::blocks(fd);
    let mut deadline_ns = None;
    loop {
        let mut stamp = Stamp::default();
        // SAFETY: the caller guarantees `iov_len` aligned `IoVec`s at `message.iov` until this function returns.
        let stamped = unsafe { with_stamp(&mut stamp, message) };
        let Some((mut parts, count)) = stamped else { return failed(errno::EMSGSIZE) };
        let mut inner = header_for(&mut parts, count);
        let real_flags = (flags & (abi::MSG_PEEK | abi::MSG_TRUNC) | abi::MSG_DONTWAIT) as usize;
        // SAFETY: the kernel writes to `inner` and to the `stamp` in the first part, which are locals of this round,
        // and to the other parts, which the caller guarantees to be writable.
        let received = unsafe { raw::call(nr::RECVMSG, [fd as usize, &raw mut inner as usize, real_flags, 0, 0, 0]) };
        if received == WOULD_WAIT && is_blocking {
            let deadline = *deadline_ns.get_or_insert_with(|| sockets::deadline(fd, POLLIN));
            match waiting::until_ready(me, fd, POLLIN, deadline) {
                Woken::There => continue,
                Woken::TimedOut => return WOULD_WAIT,
                Woken::Interrupted { restarts } => return crate::signals::interrupted(restarts),
            }
        }
        // An error, or 0 because the socket has been shut down.
        if received <= 0 {
            return received;
        }
        // Such a stamp has no payload. It brings the error that an earlier datagram has met.
        if stamp.error != 0 {
            return failed(stamp.error as i32);
        }
        message.flags = inner.flags & abi::MSG_TRUNC;
        // SAFETY: the caller guarantees the control data.
        unsafe { ancillary::write(socket, &mut stamp, message) };
        // SAFETY: `length` points to a field of the borrowed `message`. The caller guarantees that `name` is null or
        // has as many writable bytes as that field says.
        unsafe {
            let length = &raw mut message.name_len as usize;
            let name = message.name as usize;
            addresses::write_address(
                socket.domain(),
                [stamp.address, stamp.port],
                stamp.families,
                name,
                if name == 0 { 0 } else { length },
            );
        }
        return received - size_of::<Stamp>() as isize;
    }
}
