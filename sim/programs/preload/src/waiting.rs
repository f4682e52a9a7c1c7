//! Reading, writing and polling. A call that would block is made non-blocking, and its thread waits in the simulation instead.

use core::sync::atomic::{AtomicU32, Ordering::Relaxed};

use crate::{
    abi::{self, IoVec, MMsgHdr, MsgHdr, POLLIN, POLLOUT, PollFd, Timespec, nr},
    attended, datagrams,
    descriptors::{descriptor, rights},
    files::{self, transfer::parts},
    life::life,
    linux,
    raw::{self, Arguments, WOULD_WAIT},
    signals, sockets, threads,
    threads::{Wait, Woken},
    time,
    turn_cell::TurnCell,
    variations::{self, GroupedNumber},
};

/// The type of a file descriptor, as far as blocking is concerned.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(u8)]
pub(crate) enum FileType {
    Unknown = 0,
    /// A file, which never blocks.
    File,
    Socket,
    /// An `eventfd` or a device.
    Other,
    Pipe,
}

/// After this many consecutive polls without a result or a wait, the thread yields to others.
const IDLE_POLLS_MAX: u32 = 100;
static IDLE_POLLS: AtomicU32 = AtomicU32::new(0);

/// A signal came while a call waited.
const INTERRUPTED: isize = raw::failed(abi::errno::EINTR);

/// Clears what is cached about a file descriptor, which now refers to something else.
pub(crate) fn forget(fd: i32) {
    descriptor(fd).inspect(|known| known.invalidate());
}

/// Records that a file descriptor is a file, which never blocks.
pub(crate) fn is_file(fd: i32) {
    descriptor(fd).inspect(|known| known.file_type.set(FileType::File));
}

fn file_type(fd: i32) -> FileType {
    let cached = descriptor(fd).map(|cached| &cached.file_type);
    if let Some(kind) = cached.map(TurnCell::get).filter(|kind| *kind != FileType::Unknown) {
        return kind;
    }
    let Ok(status) = files::system::status_of(fd) else { return FileType::File };
    let kind = match status.mode() & abi::S_IFMT {
        abi::S_IFSOCK => FileType::Socket,
        abi::S_IFIFO => FileType::Pipe,
        // An `eventfd` has no file type.
        abi::S_IFCHR | 0 => FileType::Other,
        _ => FileType::File,
    };
    if let Some(cached) = cached {
        cached.set(kind);
    }
    kind
}

/// Invalidates the cached flags of all descriptors in all processes, because the flags of some open file have changed.
pub(crate) fn forget_flags() {
    life().counters.flag_changes.change(|changes| (changes + 1) % (u32::MAX >> 1));
}

/// Whether a file descriptor is in blocking mode.
pub(crate) fn blocks(fd: i32) -> bool {
    // The lowest bit of the cache is the answer. Above it is the count of flag changes at which it was valid, plus one.
    let cached = descriptor(fd).map(|cached| &cached.blocks);
    let changes = life().counters.flag_changes.get() + 1;
    if let Some(cached) = cached.map(TurnCell::get).filter(|cached| cached >> 1 == changes) {
        return cached & 1 == 1;
    }
    let flags = raw::flags(fd);
    let blocks = flags >= 0 && flags as i32 & abi::NONBLOCK == 0;
    if let Some(cached) = cached.filter(|_| flags >= 0) {
        cached.set(changes << 1 | u32::from(blocks));
    }
    blocks
}

/// Waits until a file descriptor is ready, the deadline has passed, or a signal arrives.
pub(crate) fn until_ready(me: usize, fd: i32, events: i16, due_ns: Option<u64>) -> Woken {
    let mut fds = [PollFd { fd, events, revents: 0 }];
    while raw::poll(&mut fds) == 0 {
        if due_ns.is_some_and(|due| due <= threads::now_ns()) {
            return Woken::TimedOut;
        }
        if let Woken::Interrupted { restarts } = threads::wait(me, Wait::Files(&mut fds), due_ns) {
            // As in Linux, a call with a time-out is never repeated.
            return Woken::Interrupted { restarts: restarts && due_ns.is_none() };
        }
    }
    Woken::There
}

/// Makes a non-blocking read or write. If both the call and `fd` are blocking, waits and retries until it succeeds.
fn retry_io(me: usize, fd: i32, events: i16, may_wait: bool, mut call: impl FnMut() -> isize) -> isize {
    let mut due_ns = None;
    loop {
        let result = call();
        if result != WOULD_WAIT {
            // `ended` turns the end of a broken connection into its error.
            let result = sockets::ended(fd, result, events);
            // At the other end of a local socket there is now something to read, or room to write.
            if result >= 0 && sockets::socket(fd).is_none() {
                threads::touch_all();
            }
            return result;
        }
        if !may_wait || !blocks(fd) {
            return sockets::ended(fd, result, events);
        }
        let deadline = *due_ns.get_or_insert_with(|| sockets::deadline(fd, events));
        match until_ready(me, fd, events, deadline) {
            Woken::There => {}
            Woken::TimedOut => return WOULD_WAIT,
            Woken::Interrupted { restarts } => return signals::interrupted(restarts),
        }
    }
}

/// `read`, `write`, `readv` and `writev`
///
/// # Safety
/// `number` is one of these calls. Its buffer, or its aligned array of `IoVec`s and each buffer in that, has the stated
/// length, is writable if the call reads, and stays valid while the call waits.
pub(crate) unsafe fn transfer(me: usize, number: usize, arguments: Arguments) -> isize {
    let fd = arguments[0] as i32;
    let events = if matches!(number, nr::READ | nr::READV) { POLLIN } else { POLLOUT };
    // SAFETY: the caller guarantees the buffer.
    if let Some(result) = attended::is_on().then(|| unsafe { attended::serve_pdb(number, arguments) }).flatten() {
        return result;
    }
    match file_type(fd) {
        // SAFETY: the kernel gets the call unchanged, with the buffers that the caller guarantees for it.
        FileType::File | FileType::Unknown => unsafe { raw::call(number, arguments) },
        FileType::Socket => {
            let [_, base, len, ..] = arguments;
            let mut part = IoVec { base: base as *mut u8, len };
            let is_single = matches!(number, nr::READ | nr::WRITE);
            let (iov, iov_len) = if is_single { (&raw mut part, 1) } else { (base as *mut IoVec, len) };
            let none = core::ptr::null_mut();
            let mut message = MsgHdr { name: none, name_len: 0, iov, iov_len, control: none, control_len: 0, flags: 0 };
            // SAFETY: the message has no name and no control data. Its parts are the caller's array, or the local
            // `part` with the caller's buffer, and `events` has the direction of the call.
            unsafe { send_or_receive(me, fd, events, &mut message, 0) }
        }
        // SAFETY: the call writes, so the caller guarantees that its buffers are readable.
        FileType::Pipe if events == POLLOUT && blocks(fd) => unsafe { write_pipe(me, number, arguments) },
        // SAFETY: the caller guarantees the buffers.
        FileType::Pipe | FileType::Other => unsafe { when_ready(me, events, number, arguments) },
    }
}

/// # Safety
/// As for [`transfer`].
unsafe fn when_ready(me: usize, events: i16, number: usize, arguments: Arguments) -> isize {
    const O_ACCMODE: i32 = 3;
    const O_RDONLY: i32 = 0;
    let fd = arguments[0] as i32;
    // The wrong end of a pipe would never be ready.
    let wrong_mode = if events == POLLIN { abi::O_WRONLY } else { O_RDONLY };
    let is_right_end = || raw::flags(fd) as i32 & O_ACCMODE != wrong_mode;
    if arguments[2] > 0
        && blocks(fd)
        && is_right_end()
        && let Woken::Interrupted { restarts } = until_ready(me, fd, events, None)
    {
        return signals::interrupted(restarts);
    }
    // SAFETY: the kernel gets the call unchanged, and the caller keeps its buffers valid during the wait above.
    let result = unsafe { files::zero::transfer_whole(number, arguments) };
    if result > 0 {
        threads::touch_all();
    }
    signals::after_write(result)
}

/// Writes to a blocking pipe page by page. A pipe that is ready has room for one page, and with more the kernel might block.
///
/// # Safety
/// As for [`transfer`], and the call writes.
unsafe fn write_pipe(me: usize, number: usize, arguments @ [fd, base, length, ..]: Arguments) -> isize {
    const PAGE: usize = 4_096;
    let one = [IoVec { base: base as *mut u8, len: length }];
    // SAFETY: the caller guarantees the parts, and each piece lies within one of them.
    unsafe {
        let parts = if number == nr::WRITE { &one } else { parts(base, length) };
        if parts.iter().map(|part| part.len).sum::<usize>() <= PAGE {
            return when_ready(me, POLLOUT, number, arguments);
        }
        let mut done = 0;
        for (part, at) in parts.iter().flat_map(|part| (0..part.len).step_by(PAGE).map(move |at| (part, at))) {
            match when_ready(me, POLLOUT, nr::WRITE, [fd, part.base as usize + at, PAGE.min(part.len - at), 0, 0, 0]) {
                error @ ..0 => return if done == 0 { error } else { done },
                written => done += written,
            }
        }
        done
    }
}

/// `sendto`, `recvfrom`, `sendmsg` and `recvmsg`
///
/// # Safety
/// `number` is one of these calls. Its buffer, address and address length, or its aligned `msghdr` and all that it
/// points to, are valid until this returns, and writable if the call receives. The `msghdr` is written to even for
/// `sendmsg`.
pub(crate) unsafe fn message(me: usize, number: usize, arguments: Arguments) -> isize {
    let [fd, base, len, flags, name, name_len] = arguments;
    let events = if matches!(number, nr::RECVFROM | nr::RECVMSG) { POLLIN } else { POLLOUT };
    // SAFETY: the caller guarantees the `msghdr` at `base`, or else the buffer, the address and, for `recvfrom`, the
    // `u32` at `name_len` that make up the local message. That of `sendmsg` may be read-only, so it is copied.
    unsafe {
        if matches!(number, nr::SENDMSG | nr::RECVMSG) {
            // These two calls have their flags in the place of `len`.
            return match base as *mut MsgHdr {
                message if message.is_null() => raw::failed(abi::errno::EFAULT),
                message if number == nr::SENDMSG => {
                    send_or_receive(me, fd as i32, events, &mut message.read(), len as i32)
                }
                message => send_or_receive(me, fd as i32, events, &mut *message, len as i32),
            };
        }
        let mut part = IoVec { base: base as *mut u8, len };
        let length = if number == nr::SENDTO {
            name_len as u32
        } else {
            (name_len as *const u32).as_ref().map_or(0, |length| *length)
        };
        let mut message = MsgHdr {
            name: name as *mut u8,
            name_len: length,
            iov: &raw mut part,
            iov_len: 1,
            control: core::ptr::null_mut(),
            control_len: 0,
            flags: 0,
        };
        let result = send_or_receive(me, fd as i32, events, &mut message, flags as i32);
        if number == nr::RECVFROM
            && result >= 0
            && let Some(length) = (name_len as *mut u32).as_mut()
        {
            *length = message.name_len;
        }
        result
    }
}

/// Every send and receive on a socket ends up here. `events` is `POLLIN` to receive, and `POLLOUT` to send.
///
/// # Safety
/// `message.iov` points to `iov_len` aligned `IoVec`s. Their buffers, and `name` and `control` unless null, have the
/// stated lengths until this returns, and are writable if `events` is `POLLIN`.
unsafe fn send_or_receive(me: usize, fd: i32, events: i16, message: &mut MsgHdr, flags: i32) -> isize {
    // This is `None` for a local socket, which is not one of the simulated network.
    let socket = sockets::socket(fd);
    if let Some(socket) = socket.filter(|socket| socket.has_datagrams()) {
        // SAFETY: the caller guarantees the name and the parts of `message`: writable for `POLLIN`, where they are
        // received into, and readable otherwise.
        return unsafe {
            if events == POLLIN {
                datagrams::receive(me, fd, socket, message, flags)
            } else {
                datagrams::send(me, fd, socket, message)
            }
        };
    }
    if let Some(error) = socket.and_then(|socket| sockets::unconnected(fd, socket, events)) {
        return if flags & abi::MSG_NOSIGNAL == 0 { signals::after_write(error) } else { error };
    }
    let sends_to_network = socket.is_some() && events == POLLOUT;
    if sends_to_network {
        // A connected socket ignores the destination address.
        (message.name, message.name_len) = (core::ptr::null_mut(), 0);
    }
    let may_wait = flags & abi::MSG_DONTWAIT == 0;
    let mut cut = IoVec { base: core::ptr::null_mut(), len: 0 };
    let mut short = None;
    // A non-blocking send may be cut short. The socket's buffer then counts as full.
    if sends_to_network && linux::rules().short_permille > 0 && !(may_wait && blocks(fd)) {
        // SAFETY: the caller guarantees the parts.
        let parts = shortened(unsafe { parts(message.iov as usize, message.iov_len) }, &mut cut);
        short = parts.map(|parts| MsgHdr { iov: parts.as_ptr().cast_mut(), iov_len: parts.len(), ..*message });
    }
    let fills_buffer = short.is_some() || socket.is_some_and(sockets::has_small_buffer);
    let message = short.as_mut().unwrap_or(message);
    let transfer_once = |message: &mut MsgHdr| {
        let number = if events == POLLIN { nr::RECVMSG } else { nr::SENDMSG };
        let flags = (flags | abi::MSG_DONTWAIT) as usize;
        let arguments = [fd as usize, core::ptr::from_mut(message) as usize, flags, 0, 0, 0];
        let result = retry_io(me, fd, events, may_wait, || {
            // The thread may have waited since the program made its call, so the host is marked as active again.
            threads::mark_active();
            // SAFETY: `arguments` points to the borrowed `message`. It describes the memory that the caller guarantees,
            // or the rest of one of its parts.
            let result = unsafe { raw::call(number, arguments) };
            if sends_to_network {
                sockets::sent(if fills_buffer { WOULD_WAIT } else { result });
            }
            result
        });
        if result >= 0 && socket.is_none() {
            // SAFETY: the kernel has just taken or filled the message.
            unsafe {
                if events == POLLIN {
                    rights::on_received(message, flags as i32);
                } else {
                    rights::on_sent(message);
                }
            }
        }
        if flags as i32 & abi::MSG_NOSIGNAL == 0 { signals::after_write(result) } else { result }
    };
    // The address of a Unix socket is a path, which `files::local` translates: here a destination, and below a sender.
    let send_to = |address: &[u8]| {
        transfer_once(&mut MsgHdr { name: address.as_ptr().cast_mut(), name_len: address.len() as u32, ..*message })
    };
    let name = if events == POLLOUT { message.name as usize } else { 0 };
    // SAFETY: the caller guarantees that the name is null or has its length.
    let sent = unsafe { files::local::with_address(nr::SENDMSG, name, message.name_len as usize, send_to) };
    if let Some(sent) = sent {
        return sent;
    }
    let first = if socket.is_none() && events == POLLIN && !message.name.is_null() {
        // SAFETY: the caller guarantees that the name has its length. The buffer for the kernel has the length at `used`.
        unsafe {
            let (name, length) = (message.name, message.name_len);
            let mut name_bytes = length;
            let result = files::local::with_socket_name(name as usize, &raw mut name_bytes as usize, |buffer, used| {
                (message.name, message.name_len) = (buffer as *mut u8, *(used as *const u32));
                let result = transfer_once(message);
                *(used as *mut u32) = message.name_len;
                result
            });
            (message.name, message.name_len) = (name, name_bytes);
            result
        }
    } else {
        transfer_once(message)
    };
    // A blocking call continues until everything is sent, or with `MSG_WAITALL` received.
    let wants_all = events == POLLOUT || flags & abi::MSG_WAITALL != 0;
    if first <= 0 || !may_wait || !wants_all || !blocks(fd) {
        return first;
    }
    // SAFETY: the caller guarantees the parts.
    let parts = unsafe { parts(message.iov as usize, message.iov_len) };
    if events == POLLIN && flags & abi::MSG_PEEK != 0 {
        let wanted = parts.iter().map(|part| part.len).sum::<usize>() as isize;
        return peek_all(me, fd, first, wanted, || transfer_once(message));
    }
    let (mut done, mut part_start) = (first as usize, 0);
    for part in parts {
        while done < part_start + part.len {
            let at = done - part_start;
            // SAFETY: `part_start <= done < part_start + part.len`, so `at` is inside the buffer that the caller guarantees for
            // this part.
            let mut rest = IoVec { base: unsafe { part.base.add(at) }, len: part.len - at };
            let more = transfer_once(&mut MsgHdr {
                iov: &raw mut rest,
                iov_len: 1,
                control: core::ptr::null_mut(),
                control_len: 0,
                ..*message
            });
            if more <= 0 {
                return done as isize;
            }
            done += more as usize;
        }
        part_start += part.len;
    }
    done as isize
}

/// Draws whether a non-blocking send is short, and if so returns the parts that it takes. Linux takes at least some packets.
fn shortened<'a>(parts: &'a [IoVec], cut: &'a mut IoVec) -> Option<&'a [IoVec]> {
    const SEGMENT: usize = 1_448;
    const SEGMENTS_MIN: usize = 10;
    let bytes = |parts: &[IoVec]| parts.iter().fold(0_usize, |sum, part| sum.saturating_add(part.len));
    let (total, drawn) = (bytes(parts), variations::drawn(variations::Kind::ShortSend));
    let extra_segments = (total.saturating_sub(1) / SEGMENT).checked_sub(SEGMENTS_MIN)?;
    let id = variations::id(drawn);
    if drawn as u32 % 1_000 >= linux::rules().short_permille || !linux::allows(id) {
        return None;
    }
    let limit = (SEGMENTS_MIN + id as usize % (extra_segments + 1)) * SEGMENT;
    let short = files::transfer::prefix_of(parts, limit, cut);
    variations::say(
        id,
        format_args!("the send took {} of {} bytes", GroupedNumber(bytes(short) as u64), GroupedNumber(total as u64)),
    );
    Some(short)
}

/// Peeks at a stream, from its beginning each time, until `wanted` bytes are available or no more will come.
fn peek_all(me: usize, fd: i32, mut available: isize, wanted: isize, mut peek: impl FnMut() -> isize) -> isize {
    const POLLRDHUP: i16 = 0x2000;
    let due_ns = sockets::deadline(fd, POLLIN);
    while (1..wanted).contains(&available)
        && sockets::is_stream(fd)
        && raw::poll(&mut [PollFd { fd, events: POLLRDHUP, revents: 0 }]) == 0
        && threads::wait(me, Wait::Anything, due_ns) == Woken::There
    {
        available = peek();
    }
    available
}

/// `sendmmsg` and `recvmmsg`
///
/// # Safety
/// `first` points to `count` aligned, writable `mmsghdr`s. What each points to is valid until this returns, and
/// writable for `recvmmsg`.
pub(crate) unsafe fn messages(me: usize, number: usize, [fd, first, count, flags, ..]: Arguments) -> isize {
    let events = if number == nr::RECVMMSG { POLLIN } else { POLLOUT };
    let mut flags = flags as i32;
    for done in 0..count {
        // SAFETY: `done` is below `count`, and the caller guarantees that many writable `MMsgHdr`s at `first`.
        let one = unsafe { &mut *(first as *mut MMsgHdr).add(done) };
        // SAFETY: the caller guarantees the name, parts and control data of each message, in the direction that
        // `events` has.
        let result = unsafe { send_or_receive(me, fd as i32, events, &mut one.message, flags) };
        if result < 0 {
            return if done == 0 { result } else { done as isize };
        }
        one.count = result as u32;
        if flags & abi::MSG_WAITFORONE != 0 {
            flags |= abi::MSG_DONTWAIT;
        }
    }
    count as isize
}

/// Returns the deadline of a timeout in milliseconds. A negative timeout has none.
fn due_in(ms: i32) -> Option<u64> {
    (ms >= 0).then(|| time::after(i64::from(ms) * 1_000_000))
}

/// Counts a non-blocking poll that has found nothing. Now and then the thread yields to others.
pub(crate) fn count_idle_poll(me: usize) {
    if IDLE_POLLS.fetch_add(1, Relaxed) >= IDLE_POLLS_MAX {
        IDLE_POLLS.store(0, Relaxed);
        threads::yields(me);
    }
}

/// `epoll_wait` and `epoll_pwait`
///
/// # Safety
/// `events` points to `max` writable `epoll_event`s, until this returns.
pub(crate) unsafe fn epoll(me: usize, [fd, events, max, ms, ..]: Arguments) -> isize {
    let due_ns = due_in(ms as i32);
    loop {
        // SAFETY: the kernel writes at most `max` events to `events`, for which the caller guarantees room. The signal
        // mask is null.
        let result = unsafe { raw::call(nr::EPOLL_PWAIT, [fd, events, max, 0, 0, 8]) };
        if result != 0 {
            IDLE_POLLS.store(0, Relaxed);
            return result;
        }
        if ms as i32 == 0 {
            count_idle_poll(me);
            return 0;
        }
        if due_ns.is_some_and(|due| due <= threads::now_ns()) {
            return 0;
        }
        let mut fds = [PollFd { fd: fd as i32, events: POLLIN, revents: 0 }];
        if let Woken::Interrupted { .. } = threads::wait(me, Wait::Files(&mut fds), due_ns) {
            return INTERRUPTED;
        }
    }
}

/// `poll`
///
/// # Safety
/// `first` is null or points to `count` aligned, writable `PollFd`s that nothing else uses until this returns.
pub(crate) unsafe fn poll(me: usize, first: usize, count: usize, due_ns: Option<u64>) -> isize {
    let fds: &mut [PollFd] = match first as *mut PollFd {
        first if first.is_null() || count == 0 => &mut [],
        // SAFETY: `first` is not null, so the caller guarantees `count` writable `PollFd`s for this call alone.
        first => unsafe { core::slice::from_raw_parts_mut(first, count) },
    };
    loop {
        let result = raw::poll(fds);
        if result != 0 {
            return result;
        }
        if due_ns.is_some_and(|due| due <= threads::now_ns()) {
            count_idle_poll(me);
            return 0;
        }
        let what = if fds.is_empty() { Wait::Time } else { Wait::Files(fds) };
        if let Woken::Interrupted { .. } = threads::wait(me, what, due_ns) {
            return INTERRUPTED;
        }
    }
}

/// `poll`, with milliseconds.
///
/// # Safety
/// `first` is null or points to `count` aligned, writable `PollFd`s that nothing else uses until this returns.
pub(crate) unsafe fn poll_ms(me: usize, [first, count, ms, ..]: Arguments) -> isize {
    // SAFETY: the caller guarantees null or `count` writable `PollFd`s at `first`, which is all that `poll` requires.
    unsafe { poll(me, first, count, due_in(ms as i32)) }
}

/// `ppoll`
///
/// # Safety
/// `first` is null or points to `count` aligned, writable `PollFd`s that nothing else uses until this returns. `time`
/// is null or points to an aligned `Timespec`.
pub(crate) unsafe fn ppoll(me: usize, [first, count, time, ..]: Arguments) -> isize {
    // SAFETY: the caller guarantees a `Timespec` or null at `time`, and null or `count` writable `PollFd`s at `first`.
    unsafe {
        let due_ns = (time as *const Timespec).as_ref().map(|time| time::after(time.ns()));
        poll(me, first, count, due_ns)
    }
}

/// `select` and `pselect6`. The fractional part of the timeout counts units of `unit_ns`.
///
/// # Safety
/// Each set is null or points to `count` writable bits, rounded up to whole 64-bit words, until this returns. `time` is
/// null or points to two aligned, writable `i64`s, which get the time that is left.
pub(crate) unsafe fn select(me: usize, arguments @ [.., time, _]: Arguments, unit_ns: i64) -> isize {
    let time = time as *mut [i64; 2];
    // SAFETY: the caller guarantees the sets and the time, which is written only if it has changed.
    unsafe {
        let timeout_ns =
            time.as_ref().map(|[s, rest]| s.saturating_mul(1_000_000_000).saturating_add(rest.saturating_mul(unit_ns)));
        let began_ns = threads::now_ns();
        let result = select_until(me, arguments, timeout_ns.map(time::after));
        if let Some(timeout_ns) = timeout_ns.filter(|timeout_ns| *timeout_ns > 0 && threads::now_ns() > began_ns) {
            let left = Timespec::of_ns((timeout_ns - (threads::now_ns() - began_ns) as i64).max(0));
            *time = [left.seconds, left.nanoseconds / unit_ns];
        }
        result
    }
}

/// # Safety
/// As for [`select`].
unsafe fn select_until(me: usize, [count, read, write, except, ..]: Arguments, due_ns: Option<u64>) -> isize {
    const BYTES: usize = 128;
    let sets = [read, write, except];
    let bytes = count.div_ceil(64) * 8;
    if bytes > BYTES {
        return raw::failed(abi::errno::EINVAL);
    }
    // SAFETY: the caller guarantees `bytes` writable bytes for each set that is not null. `bytes` is at most `BYTES`, the
    // size of each local copy, and the kernel's time-out is the local `now`.
    unsafe {
        let mut saved = [[0_u8; BYTES]; 3];
        for (copy, set) in saved.iter_mut().zip(sets).filter(|(_, set)| *set != 0) {
            core::ptr::copy_nonoverlapping(set as *const u8, copy.as_mut_ptr(), bytes);
        }
        loop {
            let now = Timespec::default();
            let result = raw::call(nr::PSELECT6, [count, read, write, except, &raw const now as usize, 0]);
            if result != 0 {
                return result;
            }
            if due_ns.is_some_and(|due| due <= threads::now_ns()) {
                count_idle_poll(me);
                return 0;
            }
            let what = if count == 0 { Wait::Time } else { Wait::Anything };
            // The kernel has cleared the sets, so they are put back for the next attempt.
            for (copy, set) in saved.iter().zip(sets).filter(|(_, set)| *set != 0) {
                core::ptr::copy_nonoverlapping(copy.as_ptr(), set as *mut u8, bytes);
            }
            // Only descriptor 0, the standard input, can be in the sets.
            let is_for_input = count == 1 && due_ns.is_none();
            if let Woken::Interrupted { .. } = attended::mark_reader(is_for_input, || threads::wait(me, what, due_ns)) {
                return INTERRUPTED;
            }
        }
    }
}
