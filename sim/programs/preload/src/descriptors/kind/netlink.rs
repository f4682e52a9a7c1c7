//! Sockets of `NETLINK_ROUTE`, as far as `getifaddrs` and its kin need them: the lists of interfaces and addresses.
//!
//! Each is a Unix socket that is connected to itself, so a request is answered by writing to it.

use crate::{
    abi::{self, IoVec, MsgHdr, errno, nr},
    descriptors::{Kind, install},
    files::transfer::parts,
    interfaces::Interface,
    life::own,
    process,
    raw::{self, Arguments, failed},
    waiting,
};

pub(crate) const AF_NETLINK: i32 = 16;

const ERROR: u16 = 2;
const DONE: u16 = 3;
const NEW_LINK: u16 = 16;
const GET_LINKS: u16 = 18;
const NEW_ADDRESS: u16 = 20;
const GET_ADDRESSES: u16 = 22;

/// `struct nlmsghdr`
const HEAD: usize = 16;

/// `socket`
pub(crate) fn open(kind: i32, protocol: usize) -> isize {
    if protocol as i32 != 0 {
        return failed(errno::EAFNOSUPPORT);
    }
    let (mut address, mut length) = ([abi::AF_UNIX as u16; 8], 16_u32);
    let (kind, at) = (abi::SOCK_DGRAM | kind & !0xff, &raw mut address as usize);
    // SAFETY: the pointers are to the locals above, with their lengths. With a family alone, the kernel chooses a name.
    unsafe {
        let fd = raw::call(nr::SOCKET, [abi::AF_UNIX as usize, kind as usize, 0, 0, 0, 0]);
        if fd < 0 {
            return fd;
        }
        raw::call(nr::BIND, [fd as usize, at, 2, 0, 0, 0]);
        raw::call(nr::GETSOCKNAME, [fd as usize, at, &raw mut length as usize, 0, 0, 0]);
        raw::call(nr::CONNECT, [fd as usize, at, length as usize, 0, 0, 0]);
        install(fd as i32, Kind::Netlink).map_or_else(failed, |_| fd)
    }
}

/// Answers a call on such a socket, unless the Unix socket does the right thing.
///
/// # Safety
/// Every pointer among the arguments is valid and aligned for system call `number`.
pub(super) unsafe fn answer(
    me: usize,
    number: usize,
    [fd, second, third, flags, name, length]: Arguments,
) -> Option<isize> {
    // SAFETY: each arm takes the arguments as Linux does for that call, and the caller guarantees their pointers.
    unsafe {
        Some(match number {
            nr::GETSOCKNAME => tell_name(own().number.get() as u32, second, third as *mut u32, 0),
            nr::WRITEV => ask(fd as i32, parts(second, third)),
            nr::SENDTO | nr::WRITE => ask(fd as i32, &[IoVec { base: second as *mut u8, len: third }]),
            nr::SENDMSG => {
                let message = &*(second as *const MsgHdr);
                ask(fd as i32, parts(message.iov as usize, message.iov_len))
            }
            nr::RECVFROM => {
                tell_name(0, name, length as *mut u32, waiting::message(me, number, [fd, second, third, flags, 0, 0]))
            }
            nr::RECVMSG => {
                let message = &mut *(second as *mut MsgHdr);
                let mut nameless = MsgHdr { name: core::ptr::null_mut(), name_len: 0, ..*message };
                let result = waiting::message(me, number, [fd, &raw mut nameless as usize, third, 0, 0, 0]);
                (message.flags, message.control_len) = (nameless.flags, 0);
                tell_name(0, message.name as usize, &raw mut message.name_len, result)
            }
            nr::BIND | nr::SETSOCKOPT => 0,
            _ => return None,
        })
    }
}

/// Writes a `struct sockaddr_nl` with this port, unless `result` is an error; returns that.
///
/// # Safety
/// `out` is null, or has as many writable bytes as `length` says.
unsafe fn tell_name(port: u32, out: usize, length: *mut u32, result: isize) -> isize {
    let name = [AF_NETLINK as u32, port, 0].map(u32::to_le_bytes);
    if out != 0 && result >= 0 {
        // SAFETY: the caller guarantees both, and no more is copied than there is room for.
        unsafe { (out as *mut u8).copy_from(name.as_ptr().cast(), length.replace(12).min(12) as usize) };
    }
    result
}

/// # Safety
/// The parts are readable.
unsafe fn ask(fd: i32, parts: &[IoVec]) -> isize {
    let mut request = [0; HEAD + 1];
    // SAFETY: the caller guarantees the bytes of each part.
    let bytes = parts.iter().flat_map(|part| (0..part.len).map(|at| unsafe { *part.base.add(at) }));
    request.iter_mut().zip(bytes).for_each(|(to, from)| *to = from);
    let mut answer = Answer { bytes: [0; 512], length: 0, begun: 0, request };
    let wants = |family: i32| [0, family as u8].contains(&request[HEAD]);
    match u16::from_ne_bytes([request[4], request[5]]) {
        GET_LINKS => Interface::all().iter().for_each(|interface| answer.link(interface)),
        GET_ADDRESSES => {
            Interface::all().iter().filter(|_| wants(abi::AF_INET)).for_each(|interface| answer.address(interface));
            if wants(abi::AF_INET6) {
                answer.begin(NEW_ADDRESS, &[&[abi::AF_INET6 as u8, 128, 0x80, 254], &1_i32.to_ne_bytes()]);
                answer.attribute(1, &[&1_u128.to_be_bytes()]);
            }
        }
        other => {
            let error = process::refuses_number(b"netlink request", other.into(), errno::EOPNOTSUPP) as i32;
            answer.begin(ERROR, &[&error.to_ne_bytes(), &request[..HEAD]]);
        }
    }
    answer.begin(DONE, &[&[0; 4]]);
    raw::send(fd, &answer.bytes[..answer.length]);
    parts.iter().map(|part| part.len as isize).sum()
}

/// Messages, one behind the other.
struct Answer {
    bytes: [u8; 512],
    length: usize,
    /// Where the last one begins.
    begun: usize,
    request: [u8; HEAD + 1],
}

impl Answer {
    fn link(&mut self, interface: &Interface) {
        let (kind, hardware) = interface.hardware();
        let flags = u32::from(interface.flags()).to_ne_bytes();
        self.begin(NEW_LINK, &[&[0; 2], &kind.to_ne_bytes(), &interface.index.to_ne_bytes(), &flags, &[0; 4]]);
        self.attribute(3, &[interface.name, &[0]]);
        self.attribute(4, &[&interface.mtu().to_ne_bytes()]);
        self.attribute(1, &[&hardware]);
    }

    fn address(&mut self, interface: &Interface) {
        let scope = if interface.is_loopback() { 254 } else { 0 };
        self.begin(NEW_ADDRESS, &[&[abi::AF_INET as u8, 8, 0x80, scope], &interface.index.to_ne_bytes()]);
        self.attribute(1, &[&interface.address.to_be_bytes()]);
        self.attribute(2, &[&interface.address.to_be_bytes()]);
        if !interface.is_loopback() {
            self.attribute(4, &[&interface.broadcast().to_be_bytes()]);
        }
        self.attribute(3, &[interface.name, &[0]]);
    }

    fn begin(&mut self, kind: u16, body: &[&[u8]]) {
        const ONE_OF_MANY: u16 = 2;
        let (request, port) = (self.request, own().number.get().to_ne_bytes());
        self.begun = self.length;
        self.push(&[&[0; 4], &kind.to_ne_bytes(), &ONE_OF_MANY.to_ne_bytes(), &request[8..12], &port]);
        self.push(body);
    }

    fn attribute(&mut self, kind: u16, value: &[&[u8]]) {
        let length = 4 + value.iter().map(|part| part.len() as u16).sum::<u16>();
        self.push(&[&length.to_ne_bytes(), &kind.to_ne_bytes()]);
        self.push(value);
    }

    /// Adds to the last message, and fills it up to whole words.
    fn push(&mut self, parts: &[&[u8]]) {
        for part in parts {
            self.bytes[self.length..][..part.len()].copy_from_slice(part);
            self.length += part.len();
        }
        self.length = self.length.next_multiple_of(4);
        let length = (self.length - self.begun) as u32;
        self.bytes[self.begun..][..4].copy_from_slice(&length.to_ne_bytes());
    }
}
