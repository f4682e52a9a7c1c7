//! `setsockopt` and `getsockopt`.

use core::{ops::RangeInclusive, sync::atomic::Ordering::Relaxed};

use super::{SEND_BYTES, Socket, State, socket, take_error, take_reset_error};
use crate::{
    abi::{self, Timespec, errno, nr},
    message::{self, Refusal},
    process,
    raw::{self, Arguments, failed},
    threads,
};

/// `IPV6_V6ONLY`. This and the following constants are bits of `Options::switches`.
pub(super) const V6_ONLY: u32 = 1;
/// `SO_REUSEPORT`: other sockets may have the same port.
pub(super) const SHARES_PORT: u32 = 2;
/// `SO_REUSEADDR`: other sockets may have the same port, as long as none listens.
pub(super) const REUSES_ADDRESS: u32 = 4;
const BROADCASTS: u32 = 8;
const KEEPS_ALIVE: u32 = 16;
const HAS_URGENT_INLINE: u32 = 32;

const SO_LINGER: i32 = 13;
const TCP_INFO: i32 = 11;

/// The options of TCP that are numbers, with their defaults and their ranges: `TCP_KEEPIDLE`, `TCP_KEEPINTVL`, `TCP_KEEPCNT`
/// and `TCP_USER_TIMEOUT`.
const NUMBERS: [(i32, i32, RangeInclusive<i32>); 4] =
    [(4, 7_200, 1..=32_767), (5, 75, 1..=32_767), (6, 9, 1..=127), (18, 0, 0..=i32::MAX)];

/// By level, the options that change nothing that a simulated program could rely on: how fast, in which packets and by which
/// route data travels.
const HARMLESS: [(i32, &[i32]); 4] = [
    // Debugging, routes, priorities, marks, devices, polling.
    (abi::SOL_SOCKET, &[1, 5, 11, 12, 25, 36, 46, 47, 49]),
    // `TCP_NODELAY`, `MAXSEG`, `CORK`, `LINGER2`, `DEFER_ACCEPT`, `QUICKACK`, `CONGESTION`, `FASTOPEN`, `NOTSENT_LOWAT`.
    (abi::IPPROTO_TCP, &[1, 2, 3, 8, 9, 12, 13, 23, 25, 30]),
    // Level 0 is IP. Classes, hops, sizes of packets, errors of routers, and multicast, which reaches all hosts.
    (0, &[1, 2, 10, 11, 24, 32, 33, 34, 35, 36, 49]),
    (abi::IPPROTO_IPV6, &[16, 17, 18, 19, 20, 21, 23, 24, 25, 67]),
];

/// The options of a socket that the network obeys.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Tuning {
    /// With keepalive: the seconds before the first probe, the seconds between two, and the most unanswered probes.
    pub keepalive: Option<[u32; 3]>,
    /// How many milliseconds data may stay unacknowledged; 0 means the system's default.
    pub timeout_ms: u32,
    /// The size of the send buffer that the program has set; 0 if the system chooses.
    pub send_bytes: u32,
    /// The size of the receive buffer that the program has set; 0 if the system chooses.
    pub receive_bytes: u32,
    /// One more connection than this can wait to be accepted.
    pub backlog: u32,
}

/// The options that a program has set. An accepted connection starts with the options of its listener.
#[derive(Clone, Copy)]
pub(super) struct Options {
    switches: u32,
    /// The TCP options that are on, a bit for each.
    tcp_flags: u64,
    numbers: [i32; NUMBERS.len()],
    /// Whether it lingers, and for how many seconds.
    linger: [i32; 2],
    pub(super) receive_ns: u64,
    pub(super) send_ns: u64,
    pub(super) send_bytes: i32,
    receive_bytes: i32,
    pub(super) backlog: u32,
}

impl Options {
    pub(super) fn new() -> Self {
        let numbers = NUMBERS.map(|(_, default, _)| default);
        let (receive_ns, send_ns, send_bytes, receive_bytes, backlog) = Default::default();
        Self {
            switches: 0,
            tcp_flags: 0,
            numbers,
            linger: [0; 2],
            receive_ns,
            send_ns,
            send_bytes,
            receive_bytes,
            backlog,
        }
    }

    pub(super) fn tuning(&self) -> Tuning {
        let [idle, interval, probes, timeout_ms] = self.numbers.map(i32::cast_unsigned);
        Tuning {
            keepalive: self.has(KEEPS_ALIVE).then_some([idle, interval, probes]),
            timeout_ms,
            send_bytes: self.send_bytes as u32,
            receive_bytes: self.receive_bytes as u32,
            backlog: self.backlog,
        }
    }

    pub(super) const fn has(&self, switch: u32) -> bool {
        self.switches & switch != 0
    }

    /// Whether closing resets the connection.
    pub(super) const fn aborts(&self) -> bool {
        matches!(self.linger, [1, 0])
    }
}

fn switch_bit(level: i32, option: i32) -> Option<u32> {
    Some(match (level, option) {
        (abi::IPPROTO_IPV6, abi::IPV6_V6ONLY) => V6_ONLY,
        (abi::SOL_SOCKET, abi::SO_REUSEPORT) => SHARES_PORT,
        (abi::SOL_SOCKET, 2) => REUSES_ADDRESS,     // `SO_REUSEADDR`
        (abi::SOL_SOCKET, 6) => BROADCASTS,         // `SO_BROADCAST`
        (abi::SOL_SOCKET, 9) => KEEPS_ALIVE,        // `SO_KEEPALIVE`
        (abi::SOL_SOCKET, 10) => HAS_URGENT_INLINE, // `SO_OOBINLINE`
        _ => return super::ancillary::switch(level, option),
    })
}

fn number_index(level: i32, option: i32) -> Option<usize> {
    NUMBERS.iter().position(|(known, ..)| (level, option) == (abi::IPPROTO_TCP, *known))
}

/// `setsockopt`
///
/// # Safety
/// The fourth argument, the value, points to as many readable bytes as the fifth says.
pub(crate) unsafe fn set_option(arguments @ [fd, level, option, value, length, _]: Arguments) -> isize {
    let Some(socket) = socket(fd as i32) else {
        // SAFETY: the kernel gets the call unchanged, with the bytes that the caller guarantees.
        return unsafe { raw::call(nr::SETSOCKOPT, arguments) };
    };
    let length = if value == 0 { 0 } else { length as u32 as usize };
    // SAFETY: the caller guarantees `length` bytes at `value`, which is not null here.
    let value = if length == 0 { &[] } else { unsafe { core::slice::from_raw_parts(value as *const u8, length) } };
    let mut options = socket.options.get();
    if let Err(error) = set(&mut options, level as i32, option as i32, value) {
        return failed(error);
    }
    let previous = socket.options.replace(options);
    if previous.tuning() != options.tuning() && !socket.has_datagrams() {
        super::report_tuning(threads::running_index(), fd as i32, socket);
    }
    0
}

fn set(options: &mut Options, level: i32, option: i32, value: &[u8]) -> Result<(), i32> {
    let int32 = |nth: usize| value.as_chunks().0.get(nth).map(|bytes| i32::from_ne_bytes(*bytes)).ok_or(errno::EINVAL);
    let int64 = |nth: usize| value.as_chunks().0.get(nth).map(|bytes| i64::from_ne_bytes(*bytes)).ok_or(errno::EINVAL);
    let ns =
        || Ok::<_, i32>(int64(0)?.saturating_mul(1_000_000_000).saturating_add(int64(1)?.saturating_mul(1_000)) as u64);
    if let Some(switch) = switch_bit(level, option) {
        options.switches = options.switches & !switch | if int32(0)? == 0 { 0 } else { switch };
    } else if let Some(index) = number_index(level, option) {
        options.numbers[index] = Some(int32(0)?).filter(|it| NUMBERS[index].2.contains(it)).ok_or(errno::EINVAL)?;
    }
    let bytes = |least: i32| int32(0).map(|bytes| (bytes as u32).clamp(least as u32, SEND_BYTES as u32) as i32);
    match (level, option) {
        // UDP options such as segmentation offload fail, since libraries set them to probe for support.
        // So they do for `TCP_ULP` (31) and `SO_ZEROCOPY` (60).
        (abi::IPPROTO_UDP, _) | (abi::IPPROTO_TCP, 31) | (abi::SOL_SOCKET, 60) => return Err(errno::ENOPROTOOPT),
        // 32 and 33 are `SO_SNDBUFFORCE` and `SO_RCVBUFFORCE`. The least sizes are half of Linux's, which doubles them.
        (abi::SOL_SOCKET, abi::SO_SNDBUF | 32) => options.send_bytes = bytes(2_304)?,
        (abi::SOL_SOCKET, abi::SO_RCVBUF | 33) => options.receive_bytes = bytes(1_152)?,
        (abi::SOL_SOCKET, SO_LINGER) => options.linger = [i32::from(int32(0)? != 0), int32(1)?],
        (abi::SOL_SOCKET, abi::SO_RCVTIMEO) => options.receive_ns = ns()?,
        (abi::SOL_SOCKET, abi::SO_SNDTIMEO) => options.send_ns = ns()?,
        // These were stored above.
        _ if switch_bit(level, option).is_some() || number_index(level, option).is_some() => {}
        _ if HARMLESS.iter().any(|(its, harmless)| *its == level && harmless.contains(&option)) => {}
        _ => report_unsupported(level, option),
    }
    if level == abi::IPPROTO_TCP && (0..64).contains(&option) && value.len() >= 4 {
        options.tcp_flags = options.tcp_flags & !(1 << option) | u64::from(int32(0)? != 0) << option;
    }
    Ok(())
}

/// Reports an option that is not simulated. The call succeeds, since few programs would continue otherwise.
fn report_unsupported(level: i32, option: i32) {
    let name: &[u8] = match (level, option) {
        (abi::SOL_SOCKET, 18) => b"SO_RCVLOWAT",
        (abi::SOL_SOCKET, 29) => b"SO_TIMESTAMP",
        (abi::IPPROTO_TCP, 7) => b"TCP_SYNCNT",
        (0, 15) => b"IP_FREEBIND",
        _ => {
            let [level_buf, text] = &mut [[0; 20]; 2];
            let (option, level) = (process::decimal(option as u64, text), process::decimal(level as u64, level_buf));
            return message::refuse(Refusal::SocketOption, &[option, b" of level ", level]);
        }
    };
    message::refuse(Refusal::SocketOption, &[name]);
}

/// `getsockopt`
///
/// # Safety
/// The fifth argument points to an aligned, writable `u32`, and the fourth to that many writable bytes.
pub(crate) unsafe fn option(arguments @ [fd, level, option, value, length, _]: Arguments) -> isize {
    let Some(socket) = socket(fd as i32) else {
        // SAFETY: the caller guarantees the buffer and its length.
        return unsafe { crate::files::local::option(arguments) };
    };
    let mut answer = [0_u8; 232];
    let size = get(fd as i32, socket, level as i32, option as i32, &mut answer);
    // SAFETY: the caller guarantees a `u32` at `length` and that many writable bytes at `value`; no more are copied.
    unsafe {
        let capacity = length as *mut u32;
        *capacity = (*capacity).min(size as u32);
        (value as *mut u8).copy_from(answer.as_ptr(), *capacity as usize);
    }
    0
}

/// Writes an option's value to `out`, which is zeroed. Returns its size.
fn get(fd: i32, socket: &Socket, level: i32, option: i32, out: &mut [u8]) -> usize {
    let (options, all) = (socket.options.get(), out.len());
    let mut put = |bytes: &[u8]| {
        out[..bytes.len()].copy_from_slice(bytes);
        bytes.len()
    };
    let time = |ns: u64| {
        let time = Timespec::of_ns(ns as i64);
        [time.seconds, time.nanoseconds / 1_000].map(i64::to_ne_bytes)
    };
    let answer = match (level, option) {
        (abi::SOL_SOCKET, SO_LINGER) => return put(options.linger.map(i32::to_ne_bytes).as_flattened()),
        (abi::SOL_SOCKET, abi::SO_RCVTIMEO) => return put(time(options.receive_ns).as_flattened()),
        (abi::SOL_SOCKET, abi::SO_SNDTIMEO) => return put(time(options.send_ns).as_flattened()),
        (abi::IPPROTO_TCP, TCP_INFO) => {
            super::poll_connect(fd, socket);
            // Only the first byte is filled, with the kernel's number for the state. 7 is `TCP_CLOSE`.
            let states = [(State::Connected, 1), (State::Calls, 2), (State::Listens, 10)];
            put(&[states.into_iter().find(|(state, _)| socket.is(*state)).map_or(7, |(_, number)| number)]);
            return all;
        }
        (abi::IPPROTO_TCP, 0..64) => {
            number_index(level, option).map_or((options.tcp_flags >> option & 1) as i32, |index| options.numbers[index])
        }
        (abi::SOL_SOCKET, abi::SO_ERROR) => take_error(fd, socket).or_else(|| take_reset_error(socket)).unwrap_or(0),
        (abi::SOL_SOCKET, abi::SO_TYPE) => socket.kind.load(Relaxed) as i32,
        (abi::SOL_SOCKET, abi::SO_DOMAIN) => socket.domain() as i32,
        (abi::SOL_SOCKET, abi::SO_PROTOCOL) if socket.has_datagrams() => abi::IPPROTO_UDP,
        (abi::SOL_SOCKET, abi::SO_PROTOCOL) => abi::IPPROTO_TCP,
        (abi::SOL_SOCKET, abi::SO_ACCEPTCONN) => i32::from(socket.is(State::Listens)),
        // Linux doubles what it is given.
        (abi::SOL_SOCKET, abi::SO_SNDBUF) if options.send_bytes > 0 => 2 * options.send_bytes,
        (abi::SOL_SOCKET, abi::SO_RCVBUF) if options.receive_bytes > 0 => 2 * options.receive_bytes,
        (abi::SOL_SOCKET, abi::SO_SNDBUF | abi::SO_RCVBUF) => SEND_BYTES,
        _ => i32::from(switch_bit(level, option).is_some_and(|switch| options.has(switch))),
    };
    put(&answer.to_ne_bytes())
}

/// Reads an integer option of the real socket.
pub(super) fn real(fd: i32, option: i32) -> i32 {
    let (mut value, mut length) = (0_i32, 4_u32);
    let arguments =
        [fd as usize, abi::SOL_SOCKET as usize, option as usize, &raw mut value as usize, &raw mut length as usize, 0];
    // SAFETY: the kernel writes at most `length` bytes to the local `value`, and their number to the local `length`.
    unsafe { raw::call(nr::GETSOCKOPT, arguments) };
    value
}
