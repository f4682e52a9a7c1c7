//! What travels beside a datagram: its hop limit, its class, and the address at which it has arrived.

use super::Socket;
use crate::{
    abi::{self, MsgHdr, errno},
    addresses::{as_long, is_loopback},
    shared_page::{SHORT, Stamp},
};

const IP: i32 = 0;
const IPV6: i32 = abi::IPPROTO_IPV6;

/// `struct cmsghdr`
const HEAD: usize = 16;

const MSG_CTRUNC: i32 = 8;

/// A stamp's `families` has the hop limit and the class in these bytes. The supervisor passes them on.
const HOPS_AT: u32 = 8;
const CLASS_AT: u32 = 16;
const HOPS: u32 = 64;

#[derive(Clone, Copy)]
enum Fact {
    Place,
    Hops,
    Class,
}

/// In the order of Linux: the level, the option that asks for it, and its type as a message.
const ALL: [(i32, i32, i32, Fact); 6] = [
    (IP, 8, 8, Fact::Place),
    (IP, 12, 2, Fact::Hops),
    (IP, 13, 1, Fact::Class),
    (IPV6, 49, 50, Fact::Place),
    (IPV6, 51, 52, Fact::Hops),
    (IPV6, 66, 67, Fact::Class),
];

/// The switch of an option that asks for one of them.
pub(super) fn switch(level: i32, option: i32) -> Option<u32> {
    ALL.iter().position(|(its, asks, ..)| (*its, *asks) == (level, option)).map(|nth| 0x100 << nth)
}

/// Puts into a stamp what a message that is sent has beside it.
///
/// # Safety
/// `message.control` is null or has `control_len` readable bytes.
pub(crate) unsafe fn stamp(stamp: &mut Stamp, message: &MsgHdr) -> Result<(), i32> {
    let (mut hops, mut class) = (HOPS, 0);
    // SAFETY: the caller guarantees the control data.
    for (level, kind, data) in unsafe { each(message) } {
        let number =
            data.first_chunk().map(|bytes| i32::from_ne_bytes(*bytes)).or(data.first().map(|byte| (*byte).into()));
        let (to, default) = match ALL.iter().find(|(its, _, its_kind, _)| (*its, *its_kind) == (level, kind)) {
            Some((.., Fact::Hops)) => (&mut hops, HOPS),
            Some((.., Fact::Class)) => (&mut class, 0),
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

/// The level, the type and the data of all that a message has beside it.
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
        let (head, data) = rest.get(..length)?.split_at_checked(HEAD)?;
        rest = rest.get(length.next_multiple_of(8)..).unwrap_or_default();
        let word = |nth: usize| i32::from_ne_bytes(head.as_chunks().0[nth]);
        Some((word(2), word(3), data))
    })
}

/// Writes beside a message that was received what its socket has asked for, and takes that out of the stamp.
///
/// # Safety
/// `message.control` is null or has `control_len` writable bytes.
pub(crate) unsafe fn write(socket: &Socket, stamp: &mut Stamp, message: &mut MsgHdr) {
    let (hops, class) = (stamp.families >> HOPS_AT & 0xff, stamp.families >> CLASS_AT & 0xff);
    stamp.families &= 0xff;
    let (address, interface) =
        if is_loopback(stamp.address) { (stamp.address, 1_u32) } else { (super::own_address(), 2) };
    let (short, long, interface) = (address.to_be_bytes(), as_long(address, stamp.families), interface.to_ne_bytes());
    let room = if message.control.is_null() {
        &mut []
    } else {
        // SAFETY: the caller guarantees that many bytes.
        unsafe { core::slice::from_raw_parts_mut(message.control, message.control_len) }
    };
    let mut used = 0;
    for (level, option, kind, fact) in ALL {
        let is_of_family = (level == IP) == (stamp.families == SHORT) || matches!((level, fact), (IPV6, Fact::Place));
        let data: &[&[u8]] = match (fact, level) {
            _ if !is_of_family || !switch(level, option).is_some_and(|switch| socket.has(switch)) => continue,
            (Fact::Place, IP) => &[&interface, &short, &short],
            (Fact::Place, _) => &[&long, &interface],
            (Fact::Hops, _) => &[&hops.to_ne_bytes()],
            (Fact::Class, IP) => &[&[class as u8]],
            (Fact::Class, _) => &[&class.to_ne_bytes()],
        };
        let (left, whole) = (&mut room[used..], HEAD + data.iter().map(|part| part.len()).sum::<usize>());
        let length = whole.min(left.len());
        message.flags |= if length < whole { MSG_CTRUNC } else { 0 };
        if length >= HEAD {
            let head = length.to_ne_bytes().into_iter().chain(level.to_ne_bytes()).chain(kind.to_ne_bytes());
            left.iter_mut().zip(head.chain(data.iter().copied().flatten().copied())).for_each(|(to, from)| *to = from);
            used += whole.next_multiple_of(8).min(left.len());
        }
    }
    message.control_len = used;
}
