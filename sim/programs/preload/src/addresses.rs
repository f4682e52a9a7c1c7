//! Converts between the `sockaddr` structures of programs and the simulation's addresses, which are all IPv4.

use crate::{
    abi::{self, SockAddrIn, SockAddrIn6, errno},
    raw::failed,
    shared_page::{LONG, SHORT},
};

/// A socket address that a program has passed.
#[derive(Debug, Clone, Copy)]
pub(crate) struct SocketAddress {
    /// The IPv4 address and the port.
    pub(crate) place: [u32; 2],
    /// The family in which the address is reached: [`SHORT`] for IPv4, IPv4-mapped addresses included, or [`LONG`] for IPv6.
    pub(crate) families: u32,
}

/// Parses a program's `sockaddr`. An IPv6 address must be `::`, `::1` or IPv4-mapped. The error is a negated `errno`.
///
/// # Safety
/// `address` is null or points to `length` readable bytes.
pub(crate) unsafe fn named(address: usize, length: usize) -> Result<SocketAddress, isize> {
    const IPV4_BYTES: usize = size_of::<SockAddrIn>();
    if address == 0 || length < IPV4_BYTES {
        return Err(failed(errno::EINVAL));
    }
    // SAFETY: `address` is not null and the caller guarantees `length` readable bytes, which cover a `SockAddrIn`. Of a
    // `SockAddrIn6` only the fields before `scope` are read, which the arm's guard has found to be within `length`.
    unsafe {
        let v4 = (address as *const SockAddrIn).read_unaligned();
        match i32::from(v4.family) {
            abi::AF_INET => {
                let place = [u32::from_be(v4.address), u32::from(u16::from_be(v4.port))];
                Ok(SocketAddress { place, families: SHORT })
            }
            // As in Linux, the last field may be missing: the 4 bytes of `scope`.
            abi::AF_INET6 if length >= size_of::<SockAddrIn6>() - 4 => {
                let v6_octets = ((address + core::mem::offset_of!(SockAddrIn6, address)) as *const [u8; 16]).read();
                // Both families have the port in the same place.
                let port = u32::from(u16::from_be(v4.port));
                let (address, families) = match v6_octets {
                    // `::` is any address, like `0.0.0.0`, and `::1` is the loopback address.
                    [0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, last @ (0 | 1)] => {
                        (if last == 0 { 0 } else { LOOPBACK }, LONG)
                    }
                    // `::ffff:a.b.c.d` is an IPv4-mapped address.
                    [0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0xff, 0xff, a, b, c, d] => (u32::from_be_bytes([a, b, c, d]), SHORT),
                    _ => return Err(failed(errno::ENETUNREACH)),
                };
                Ok(SocketAddress { place: [address, port], families })
            }
            _ => Err(failed(errno::EAFNOSUPPORT)),
        }
    }
}

/// `127.0.0.1`
pub(crate) const LOOPBACK: u32 = 0x7f00_0001;

/// Whether an address means the local host: `0.0.0.0`, or any in `127.0.0.0/8`.
pub(crate) const fn is_loopback(address: u32) -> bool {
    address == 0 || address >> 24 == 127
}

/// Converts an address to IPv6: `::`, `::1` (a loopback address, unless `families` is IPv4 only), or an IPv4-mapped one.
pub(crate) const fn as_long(address: u32, families: u32) -> [u8; 16] {
    let [a, b, c, d] = address.to_be_bytes();
    match (address, a) {
        (0, _) => [0; 16],
        (_, 127) if families != SHORT => [0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 1],
        _ => [0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0xff, 0xff, a, b, c, d],
    }
}

/// Writes a `sockaddr` of the family `domain` to `to`, truncated if need be, and its full size to `length`.
///
/// # Safety
/// Unless one of them is null, `length` points to an aligned, writable `u32`, and `to` to as many writable bytes as
/// that number says.
pub(crate) unsafe fn write_address(domain: u32, [address, port]: [u32; 2], families: u32, to: usize, length: usize) {
    if to == 0 || length == 0 {
        return;
    }
    let port = (port as u16).to_be();
    let v4 = SockAddrIn { family: abi::AF_INET as u16, port, address: address.to_be(), rest: [0; 8] };
    let v6 = SockAddrIn6 { family: abi::AF_INET6 as u16, port, flow: 0, address: as_long(address, families), scope: 0 };
    let is_v6 = domain == abi::AF_INET6 as u32;
    let (bytes, size) = if is_v6 {
        ((&raw const v6).cast::<u8>(), size_of::<SockAddrIn6>())
    } else {
        ((&raw const v4).cast::<u8>(), size_of::<SockAddrIn>())
    };
    // SAFETY: neither pointer is null, so the caller guarantees a `u32` at `length` and that many writable bytes at
    // `to`. The copy takes no more than that, and no more than the local address has.
    unsafe {
        let capacity = length as *mut u32;
        core::ptr::copy_nonoverlapping(bytes, to as *mut u8, size.min(*capacity as usize));
        *capacity = size as u32;
    }
}

/// Whether an address is a multicast or broadcast address: `224.0.0.0` or above.
pub(crate) const fn is_group(address: u32) -> bool {
    // The first four bits of 224 are 14.
    address >> 28 >= 14
}
