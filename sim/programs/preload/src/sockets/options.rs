//! `setsockopt` and `getsockopt`.

use core::sync::atomic::Ordering::Relaxed;

use super::{SEND_BYTES, Socket, State, hears_reset, socket, take_error};
use crate::{
    abi::{self, Timespec, errno, nr},
    raw::{self, Arguments, failed},
};

/// It is for addresses of IPv6 alone.
pub(super) const ONLY_LONG: u32 = 1;
/// Others may have the same port.
pub(super) const SHARES_PORT: u32 = 2;
/// They may, as long as none listens.
pub(super) const REUSES_ADDRESS: u32 = 4;
const BROADCASTS: u32 = 8;
const KEEPS_ALIVE: u32 = 16;
const HAS_URGENT_INLINE: u32 = 32;

const SO_LINGER: i32 = 13;
const TCP_INFO: i32 = 11;

/// The options of TCP that are numbers, with their defaults: `TCP_KEEPIDLE`, `TCP_KEEPINTVL`, `TCP_KEEPCNT` and
/// `TCP_USER_TIMEOUT`.
const NUMBERS: [(i32, i32); 4] = [(4, 7_200), (5, 75), (6, 9), (18, 0)];

/// What a program has set. A connection begins with the options of its listener.
#[derive(Clone, Copy)]
pub(super) struct Options {
    switches: u32,
    /// Those of TCP that are on, a bit for each.
    of_tcp: u64,
    numbers: [i32; NUMBERS.len()],
    /// Whether it lingers, and for how many seconds.
    linger: [i32; 2],
    pub(super) receive_ns: u64,
    pub(super) send_ns: u64,
}

impl Options {
    pub(super) fn new() -> Self {
        let numbers = NUMBERS.map(|(_, default)| default);
        Self { switches: 0, of_tcp: 0, numbers, linger: [0; 2], receive_ns: 0, send_ns: 0 }
    }

    pub(super) const fn has(&self, switch: u32) -> bool {
        self.switches & switch != 0
    }

    /// Whether closing resets the connection.
    pub(super) const fn aborts(&self) -> bool {
        matches!(self.linger, [1, 0])
    }
}

const fn switch(level: i32, option: i32) -> Option<u32> {
    Some(match (level, option) {
        (abi::IPPROTO_IPV6, abi::IPV6_V6ONLY) => ONLY_LONG,
        (abi::SOL_SOCKET, abi::SO_REUSEPORT) => SHARES_PORT,
        (abi::SOL_SOCKET, 2) => REUSES_ADDRESS,
        (abi::SOL_SOCKET, 6) => BROADCASTS,
        (abi::SOL_SOCKET, 9) => KEEPS_ALIVE,
        (abi::SOL_SOCKET, 10) => HAS_URGENT_INLINE,
        _ => return None,
    })
}

fn number(level: i32, option: i32) -> Option<usize> {
    NUMBERS.iter().position(|(known, _)| (level, option) == (abi::IPPROTO_TCP, *known))
}

/// `setsockopt`
///
/// # Safety
/// The fourth argument, the value, points to as many readable bytes as the fifth says.
pub unsafe fn set_option(arguments @ [fd, level, option, value, length, _]: Arguments) -> isize {
    let Some(socket) = socket(fd as i32) else {
        // SAFETY: the kernel gets the call unchanged, with the bytes that the caller guarantees.
        return unsafe { raw::call(nr::SETSOCKOPT, arguments) };
    };
    let length = if value == 0 { 0 } else { length as u32 as usize };
    // SAFETY: the caller guarantees `length` bytes at `value`, which is not null here.
    let value = if length == 0 { &[] } else { unsafe { core::slice::from_raw_parts(value as *const u8, length) } };
    let mut options = socket.options.get();
    let result = set(&mut options, level as i32, option as i32, value);
    socket.options.set(options);
    result.map_or_else(failed, |()| 0)
}

fn set(options: &mut Options, level: i32, option: i32, value: &[u8]) -> Result<(), i32> {
    let short = |nth: usize| value.as_chunks().0.get(nth).map(|bytes| i32::from_ne_bytes(*bytes)).ok_or(errno::EINVAL);
    let long = |nth: usize| value.as_chunks().0.get(nth).map(|bytes| i64::from_ne_bytes(*bytes)).ok_or(errno::EINVAL);
    let ns =
        || Ok::<_, i32>(long(0)?.saturating_mul(1_000_000_000).saturating_add(long(1)?.saturating_mul(1_000)) as u64);
    if let Some(switch) = switch(level, option) {
        options.switches = options.switches & !switch | if short(0)? == 0 { 0 } else { switch };
    } else if let Some(place) = number(level, option) {
        options.numbers[place] = short(0)?;
    }
    match (level, option) {
        // Several datagrams as one, and the like: libraries ask in this way whether there is such a thing.
        (abi::IPPROTO_UDP, _) => return Err(errno::ENOPROTOOPT),
        (abi::IPPROTO_TCP, 0..64) if value.len() >= 4 => {
            options.of_tcp = options.of_tcp & !(1 << option) | u64::from(short(0)? != 0) << option;
        }
        (abi::SOL_SOCKET, SO_LINGER) => options.linger = [i32::from(short(0)? != 0), short(1)?],
        (abi::SOL_SOCKET, abi::SO_RCVTIMEO) => options.receive_ns = ns()?,
        (abi::SOL_SOCKET, abi::SO_SNDTIMEO) => options.send_ns = ns()?,
        _ => {}
    }
    Ok(())
}

/// `getsockopt`
///
/// # Safety
/// The fifth argument points to an aligned, writable `u32`, and the fourth to that many writable bytes.
pub unsafe fn option(arguments @ [fd, level, option, value, length, _]: Arguments) -> isize {
    let Some(socket) = socket(fd as i32) else {
        // SAFETY: the caller guarantees the same.
        return unsafe { crate::files::local::option(arguments) };
    };
    let mut answer = [0_u8; 232];
    let size = get(fd as i32, socket, level as i32, option as i32, &mut answer);
    // SAFETY: the caller guarantees a `u32` at `length` and that many writable bytes at `value`; no more are copied.
    unsafe {
        let room = length as *mut u32;
        *room = (*room).min(size as u32);
        (value as *mut u8).copy_from(answer.as_ptr(), *room as usize);
    }
    0
}

/// Writes the value to `out`, which has zeros; its size.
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
            super::settle(fd, socket);
            let states = [(State::Connected, 1), (State::Calls, 2), (State::Listens, 10)];
            put(&[states.into_iter().find(|(state, _)| socket.is(*state)).map_or(7, |(_, number)| number)]);
            return all;
        }
        (abi::IPPROTO_TCP, 0..64) => {
            number(level, option).map_or((options.of_tcp >> option & 1) as i32, |place| options.numbers[place])
        }
        (abi::SOL_SOCKET, abi::SO_ERROR) => {
            take_error(fd, socket).or_else(|| hears_reset(socket).then_some(errno::ECONNRESET)).unwrap_or(0)
        }
        (abi::SOL_SOCKET, abi::SO_TYPE) => socket.kind.load(Relaxed) as i32,
        (abi::SOL_SOCKET, abi::SO_DOMAIN) => socket.domain() as i32,
        (abi::SOL_SOCKET, abi::SO_PROTOCOL) if socket.has_datagrams() => abi::IPPROTO_UDP,
        (abi::SOL_SOCKET, abi::SO_PROTOCOL) => abi::IPPROTO_TCP,
        (abi::SOL_SOCKET, abi::SO_ACCEPTCONN) => i32::from(socket.is(State::Listens)),
        (abi::SOL_SOCKET, abi::SO_SNDBUF | abi::SO_RCVBUF) => SEND_BYTES,
        _ => i32::from(switch(level, option).is_some_and(|switch| options.has(switch))),
    };
    put(&answer.to_ne_bytes())
}

/// An option of the real socket that is a number.
pub(super) fn real(fd: i32, option: i32) -> i32 {
    let (mut value, mut length) = (0_i32, 4_u32);
    let arguments =
        [fd as usize, abi::SOL_SOCKET as usize, option as usize, &raw mut value as usize, &raw mut length as usize, 0];
    // SAFETY: the kernel writes at most `length` bytes to the local `value`, and their number to the local `length`.
    unsafe { raw::call(nr::GETSOCKOPT, arguments) };
    value
}
