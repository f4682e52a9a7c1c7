//! The ancillary data (control messages) of a datagram: its hop limit, its traffic class, and the address at which it arrived.

use super::Socket;
use crate::{
    abi::{self, MsgHdr, errno},
    addresses::{as_long, is_loopback},
    shared_page::{SHORT, Stamp},
};

const IP: i32 = 0;
const IPV6: i32 = abi::IPPROTO_IPV6;

/// The size of `struct cmsghdr`: a length in two words of 32 bits, then the level and the type.
const HEADER: usize = 16;

const MSG_CTRUNC: i32 = 8;

/// The bit offsets of the hop limit and the class in a stamp's `families`. The supervisor passes them on.
const HOPS_AT: u32 = 8;
const CLASS_AT: u32 = 16;
const DEFAULT_HOPS: u32 = 64;

#[derive(Clone, Copy)]
enum Item {
    PacketInfo,
    Hops,
    Class,
}

/// In Linux's order: the level, the socket option that requests the item, and the type of its control message.
const ALL: [(i32, i32, i32, Item); 6] = [
    (IP, 8, 8, Item::PacketInfo),
    (IP, 12, 2, Item::Hops),
    (IP, 13, 1, Item::Class),
    (IPV6, 49, 50, Item::PacketInfo),
    (IPV6, 51, 52, Item::Hops),
    (IPV6, 66, 67, Item::Class),
];

/// Returns the bit in a socket's switches for an option that requests one of these items.
pub(super) fn switch(level: i32, option: i32) -> Option<u32> {
    ALL.iter().position(|(its, asks, ..)| (*its, *asks) == (level, option)).map(|nth| 0x100 << nth)
}

/// Copies the hop limit and the class from the ancillary data of an outgoing message into its stamp.
///
/// # Safety
/// `message.control` is null or has `control_len` readable bytes.
pub(crate) unsafe fn stamp(stamp: &mut Stamp, message: &MsgHdr) -> Result<(), i32> {
    let (mut hops, mut class) = (DEFAULT_HOPS, 0);
    // SAFETY: the caller guarantees the control data.
    for (level, kind, data) in unsafe { each(message) } {
        // The value is an `int`, or at the level `IP` also a single byte. -1 asks for the default.
        let number =
            data.first_chunk().map(|bytes| i32::from_ne_bytes(*bytes)).or(data.first().map(|byte| (*byte).into()));
        let (to, default) = match ALL.iter().find(|(its, _, its_kind, _)| (*its, *its_kind) == (level, kind)) {
            Some((.., Item::Hops)) => (&mut hops, DEFAULT_HOPS),
            Some((.., Item::Class)) => (&mut class, 0),
            _ => continue,
        };
        *to = match number {
            Some(-1) => default,
            Some(number @ 0..=255) if data.len() == 4 || level == IP => number as u32,
            _ => return Err(errno::EINVAL),
        };
    }
    stamp.families |= hops << HOPS_AT | class << CLASS_AT;
    Ok(())
}

/// Returns the level, the type and the data of each control message.
///
/// # Safety
/// `message.control` is null or has `control_len` readable bytes, for as long as the message is borrowed.
pub(crate) unsafe fn each(message: &MsgHdr) -> impl Iterator<Item = (i32, i32, &[u8])> {
    let mut rest = if message.control.is_null() {
        &[]
    } else {
        // SAFETY: the caller guarantees that many bytes.
        unsafe { core::slice::from_raw_parts(message.control, message.control_len) }
    };
    core::iter::from_fn(move || {
        let length = usize::from_ne_bytes(*rest.first_chunk()?);
        let (head, data) = rest.get(..length)?.split_at_checked(HEADER)?;
        rest = rest.get(length.next_multiple_of(8)..).unwrap_or_default();
        let word = |nth: usize| i32::from_ne_bytes(head.as_chunks().0[nth]);
        Some((word(2), word(3), data))
    })
}

/// Writes the ancillary data that the socket has requested to a received message, and removes it from the stamp.
///
/// # Safety
/// `message.control` is null or has `control_len` writable bytes.
pub(crate) unsafe fn write(socket: &Socket, stamp: &mut Stamp, message: &mut MsgHdr) {
    let (hops, class) = (stamp.families >> HOPS_AT & 0xff, stamp.families >> CLASS_AT & 0xff);
    stamp.families &= 0xff;
    let (address, interface) =
        if is_loopback(stamp.address) { (stamp.address, 1_u32) } else { (super::own_address(), 2) };
    let (v4, v6, interface) = (address.to_be_bytes(), as_long(address, stamp.families), interface.to_ne_bytes());
    let buffer = if message.control.is_null() {
        &mut []
    } else {
        // SAFETY: the caller guarantees that many bytes.
        unsafe { core::slice::from_raw_parts_mut(message.control, message.control_len) }
    };
    let mut used = 0;
    for (level, option, kind, fact) in ALL {
        // An item applies to datagrams of its own family, and the packet info of IPv6 to those of IPv4 too.
        let applies = (level == IP) == (stamp.families == SHORT) || matches!((level, fact), (IPV6, Item::PacketInfo));
        let data: &[&[u8]] = match (fact, level) {
            _ if !applies || !switch(level, option).is_some_and(|switch| socket.has(switch)) => continue,
            (Item::PacketInfo, IP) => &[&interface, &v4, &v4],
            (Item::PacketInfo, _) => &[&v6, &interface],
            (Item::Hops, _) => &[&hops.to_ne_bytes()],
            (Item::Class, IP) => &[&[class as u8]],
            (Item::Class, _) => &[&class.to_ne_bytes()],
        };
        let (left, whole) = (&mut buffer[used..], HEADER + data.iter().map(|part| part.len()).sum::<usize>());
        let length = whole.min(left.len());
        message.flags |= if length < whole { MSG_CTRUNC } else { 0 };
        if length >= HEADER {
            let head = length.to_ne_bytes().into_iter().chain(level.to_ne_bytes()).chain(kind.to_ne_bytes());
            left.iter_mut().zip(head.chain(data.iter().copied().flatten().copied())).for_each(|(to, from)| *to = from);
            used += whole.next_multiple_of(8).min(left.len());
        }
    }
    message.control_len = used;
}
