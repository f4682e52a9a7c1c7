//! `NETLINK_ROUTE` sockets, as far as functions like `getifaddrs` need them: the lists of interfaces and addresses. A container
//! can also ask for its routes, and for one interface or route, as `ip` does.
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
    routes::{self, Route},
    runtime, waiting,
};

pub(crate) const AF_NETLINK: i32 = 16;

const ERROR: u16 = 2;
const DONE: u16 = 3;
const NEW_LINK: u16 = 16;
const GET_LINKS: u16 = 18;
const NEW_ADDRESS: u16 = 20;
const GET_ADDRESSES: u16 = 22;
const NEW_ROUTE: u16 = 24;
const GET_ROUTES: u16 = 26;

/// The size of `struct nlmsghdr`, which has a length at offset 0, the kind at 4, flags at 6, a sequence number at 8, and a port.
const HEADER: usize = 16;

/// Only this much of a request is read, since the program's stack may be small.
const REQUEST_BYTES: usize = 96;

// These are attributes of links and routes.
const LINK_NAME: u16 = 3;
const DESTINATION: u16 = 1;
const OUTPUT_INTERFACE: u16 = 4;
const GATEWAY: u16 = 5;
const SOURCE: u16 = 7;
const USER: u16 = 25;

/// `socket`
pub(crate) fn open(kind: i32, protocol: usize) -> isize {
    if protocol as i32 != 0 {
        return failed(errno::EAFNOSUPPORT);
    }
    let (mut address, mut length) = ([abi::AF_UNIX as u16; 8], 16_u32);
    // The low byte of `kind` is the socket's type, which is replaced. The flags above it are kept.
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

/// Handles a call on a netlink socket. Returns `None` if the underlying Unix socket already does the right thing.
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
            nr::GETSOCKNAME => write_name(own().number.get() as u32, second, third as *mut u32, 0),
            nr::WRITEV => handle_request(fd as i32, parts(second, third)),
            nr::SENDTO | nr::WRITE => handle_request(fd as i32, &[IoVec { base: second as *mut u8, len: third }]),
            nr::SENDMSG => {
                let message = &*(second as *const MsgHdr);
                handle_request(fd as i32, parts(message.iov as usize, message.iov_len))
            }
            nr::RECVFROM => {
                write_name(0, name, length as *mut u32, waiting::message(me, number, [fd, second, third, flags, 0, 0]))
            }
            nr::RECVMSG => {
                let message = &mut *(second as *mut MsgHdr);
                let mut nameless = MsgHdr { name: core::ptr::null_mut(), name_len: 0, ..*message };
                let result = waiting::message(me, number, [fd, &raw mut nameless as usize, third, 0, 0, 0]);
                (message.flags, message.control_len) = (nameless.flags, 0);
                write_name(0, message.name as usize, &raw mut message.name_len, result)
            }
            nr::BIND | nr::SETSOCKOPT => 0,
            _ => return None,
        })
    }
}

/// Writes the 12 bytes of a `struct sockaddr_nl` with this port, unless `result` is an error. Returns `result`.
///
/// # Safety
/// `out` is null, or has as many writable bytes as `length` says.
unsafe fn write_name(port: u32, out: usize, length: *mut u32, result: isize) -> isize {
    let name = [AF_NETLINK as u32, port, 0].map(u32::to_le_bytes);
    if out != 0 && result >= 0 {
        // SAFETY: the caller guarantees both, and no more is copied than there is room for.
        unsafe { (out as *mut u8).copy_from(name.as_ptr().cast(), length.replace(12).min(12) as usize) };
    }
    result
}

/// # Safety
/// The parts are readable.
unsafe fn handle_request(fd: i32, parts: &[IoVec]) -> isize {
    let mut request = [0; REQUEST_BYTES];
    // SAFETY: the caller guarantees the bytes of each part.
    let bytes = parts.iter().flat_map(|part| (0..part.len).map(|at| unsafe { *part.base.add(at) }));
    request.iter_mut().zip(bytes).for_each(|(to, from)| *to = from);
    let mut reply = Reply { bytes: [0; 512], length: 0, last_start: 0, request };
    // The body of every request begins with an address family, where 0 means any.
    let wants = |family: i32| [0, family as u8].contains(&request[HEADER]);
    match u16::from_ne_bytes([request[4], request[5]]) {
        GET_LINKS if !reply.is_dump() => reply.one_link(),
        GET_ROUTES if !reply.is_dump() => reply.one_route(),
        GET_ROUTES if runtime::is_on() => routes::all().filter(|_| wants(abi::AF_INET)).for_each(|it| reply.route(it)),
        GET_LINKS => Interface::all().iter().for_each(|interface| reply.link(interface)),
        GET_ADDRESSES => {
            Interface::all().iter().filter(|_| wants(abi::AF_INET)).for_each(|interface| reply.address(interface));
            if wants(abi::AF_INET6) {
                // `::1/128` on `lo`, laid out as in `Reply::address`.
                reply.begin_message(NEW_ADDRESS, &[&[abi::AF_INET6 as u8, 128, 0x80, 254], &1_i32.to_ne_bytes()]);
                reply.attribute(1, &[&1_u128.to_be_bytes()]);
            }
        }
        other => {
            process::refuses_number(b"netlink request", other.into(), errno::EOPNOTSUPP);
            reply.error(errno::EOPNOTSUPP);
        }
    }
    if reply.is_dump() {
        reply.begin_message(DONE, &[&[0; 4]]);
    }
    raw::send(fd, &reply.bytes[..reply.length]);
    parts.iter().map(|part| part.len as isize).sum()
}

/// The reply to a request: a sequence of netlink messages.
struct Reply {
    bytes: [u8; 512],
    length: usize,
    /// The offset of the last message.
    last_start: usize,
    request: [u8; REQUEST_BYTES],
}

impl Reply {
    /// Whether the request asks for all entries of a kind. Outside of containers, every request is treated so.
    fn is_dump(&self) -> bool {
        const DUMP: u16 = 0x300;
        !runtime::is_on() || u16::from_ne_bytes([self.request[6], self.request[7]]) & DUMP != 0
    }

    /// Returns an attribute of the request. The attributes follow a fixed part of `fixed_bytes`.
    fn request_attribute(&self, fixed_bytes: usize, kind: u16) -> Option<&[u8]> {
        let mut rest = &self.request[HEADER + fixed_bytes..];
        loop {
            let length = usize::from(u16::from_ne_bytes(*rest.first_chunk()?));
            let value = rest.get(4..length)?;
            if rest[2..4] == kind.to_ne_bytes() {
                return Some(value);
            }
            rest = rest.get(length.next_multiple_of(4)..)?;
        }
    }

    fn one_link(&mut self) {
        /// `struct ifinfomsg`
        const FIXED_BYTES: usize = 16;
        let index = &self.request[HEADER + 4..HEADER + 8];
        let name = self.request_attribute(FIXED_BYTES, LINK_NAME).and_then(|name| name.split(|byte| *byte == 0).next());
        match Interface::all().iter().find(|it| index == it.index.to_ne_bytes() || name == Some(it.name)) {
            Some(interface) => self.link(interface),
            None => self.error(errno::ENODEV),
        }
    }

    fn one_route(&mut self) {
        /// `struct rtmsg`
        const FIXED_BYTES: usize = 12;
        let address = self.request_attribute(FIXED_BYTES, DESTINATION).and_then(|address| address.try_into().ok());
        let Some(route) = address.map(u32::from_be_bytes).and_then(routes::to) else {
            return self.error(errno::ENETUNREACH);
        };
        self.route(route);
        self.attribute(USER, &[&own().users.get().user().to_ne_bytes()]);
    }

    fn route(&mut self, route: Route) {
        const MAIN_TABLE: u8 = 254;
        const UNICAST: u8 = 1;
        // Each pair is a route's protocol (who has added it) and scope (how far it leads).
        const BY_KERNEL_ON_LINK: (u8, u8) = (2, 253);
        const AT_BOOT_ANYWHERE: (u8, u8) = (3, 0);
        let (protocol, scope) = if self.is_dump() && route.gateway == 0 { BY_KERNEL_ON_LINK } else { AT_BOOT_ANYWHERE };
        self.begin_message(
            NEW_ROUTE,
            &[&[abi::AF_INET as u8, route.prefix, 0, 0, MAIN_TABLE, protocol, scope, UNICAST], &[0; 4]],
        );
        for (kind, address) in [(DESTINATION, route.destination), (GATEWAY, route.gateway), (SOURCE, route.source)] {
            if address != 0 {
                self.attribute(kind, &[&address.to_be_bytes()]);
            }
        }
        self.attribute(OUTPUT_INTERFACE, &[&route.interface.to_ne_bytes()]);
    }

    fn error(&mut self, error: i32) {
        let request = self.request;
        self.begin_message(ERROR, &[&(-error).to_ne_bytes(), &request[..HEADER]]);
    }

    fn link(&mut self, interface: &Interface) {
        let (kind, hardware) = interface.hardware();
        let flags = u32::from(interface.flags()).to_ne_bytes();
        self.begin_message(NEW_LINK, &[&[0; 2], &kind.to_ne_bytes(), &interface.index.to_ne_bytes(), &flags, &[0; 4]]);
        self.attribute(LINK_NAME, &[interface.name, &[0]]);
        self.attribute(4, &[&interface.mtu().to_ne_bytes()]); // `IFLA_MTU`
        self.attribute(1, &[&hardware]); // `IFLA_ADDRESS`
    }

    fn address(&mut self, interface: &Interface) {
        // `struct ifaddrmsg`: family, prefix length, flags (0x80: permanent), scope (254: this host, 0: anywhere), interface.
        let scope = if interface.is_loopback() { 254 } else { 0 };
        self.begin_message(NEW_ADDRESS, &[&[abi::AF_INET as u8, 8, 0x80, scope], &interface.index.to_ne_bytes()]);
        self.attribute(1, &[&interface.address.to_be_bytes()]); // `IFA_ADDRESS`
        self.attribute(2, &[&interface.address.to_be_bytes()]); // `IFA_LOCAL`
        if !interface.is_loopback() {
            self.attribute(4, &[&interface.broadcast().to_be_bytes()]); // `IFA_BROADCAST`
        }
        self.attribute(3, &[interface.name, &[0]]); // `IFA_LABEL`
    }

    fn begin_message(&mut self, kind: u16, body: &[&[u8]]) {
        const NLM_F_MULTI: u16 = 2;
        let (request, port) = (self.request, own().number.get().to_ne_bytes());
        let flags = if self.is_dump() { NLM_F_MULTI } else { 0 };
        self.last_start = self.length;
        self.push(&[&[0; 4], &kind.to_ne_bytes(), &flags.to_ne_bytes(), &request[8..12], &port]);
        self.push(body);
    }

    /// Appends an attribute: its length and its kind in two bytes each, then its value.
    fn attribute(&mut self, kind: u16, value: &[&[u8]]) {
        let length = 4 + value.iter().map(|part| part.len() as u16).sum::<u16>();
        self.push(&[&length.to_ne_bytes(), &kind.to_ne_bytes()]);
        self.push(value);
    }

    /// Appends to the last message, pads it to whole words, and updates its length.
    fn push(&mut self, parts: &[&[u8]]) {
        for part in parts {
            self.bytes[self.length..][..part.len()].copy_from_slice(part);
            self.length += part.len();
        }
        self.length = self.length.next_multiple_of(4);
        let length = (self.length - self.last_start) as u32;
        self.bytes[self.last_start..][..4].copy_from_slice(&length.to_ne_bytes());
    }
}
