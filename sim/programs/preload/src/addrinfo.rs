//! `getaddrinfo`, with glibc's flags and errors. It runs in the copy of this library that exports C functions, and asks
//! the other copy, the *core* (see `gate`), to look up [`names`](crate::names).

use core::{
    ffi::{CStr, c_char, c_int},
    net::{IpAddr, Ipv4Addr, Ipv6Addr},
    ptr::null_mut,
};

use crate::{
    abi::{AF_INET, AF_INET6, SOCK_DGRAM, SOCK_STREAM, SockAddrIn, SockAddrIn6},
    gate, libc,
};

const EAI_BADFLAGS: c_int = -1;
pub(crate) const EAI_NONAME: c_int = -2;
pub(crate) const EAI_AGAIN: c_int = -3;
const EAI_NODATA: c_int = -5;
const EAI_FAMILY: c_int = -6;
const EAI_SOCKTYPE: c_int = -7;
const EAI_SERVICE: c_int = -8;
const EAI_ADDRFAMILY: c_int = -9;
const EAI_MEMORY: c_int = -10;

const AI_PASSIVE: c_int = 1;
const AI_CANONNAME: c_int = 2;
const AI_NUMERICHOST: c_int = 4;
const AI_V4MAPPED: c_int = 8;
const AI_ALL: c_int = 0x10;
const AI_ADDRCONFIG: c_int = 0x20;
const AI_NUMERICSERV: c_int = 0x400;
/// The flags above, and four for internationalised names, which no simulated host has.
const KNOWN_FLAGS: c_int = 0x7ff;

const SOCK_RAW: c_int = 3;

/// The most addresses that are returned for a name.
const ADDRESSES_MAX: usize = 32;

/// One result of `getaddrinfo`: an `addrinfo`, followed by the storage for its address.
#[repr(C)]
pub struct Found {
    hints: Hints,
    length: u32,
    address: *mut u8,
    name: *mut c_char,
    next: *mut Self,
    storage: SockAddrIn6,
}

/// The first fields of an `addrinfo`. A `family`, `kind` or `protocol` of 0 means any.
#[derive(Clone, Copy)]
#[repr(C)]
struct Hints {
    flags: c_int,
    family: c_int,
    kind: c_int,
    protocol: c_int,
}

impl Hints {
    const DEFAULT: Self = Self { flags: AI_V4MAPPED | AI_ADDRCONFIG, family: 0, kind: 0, protocol: 0 };

    const fn has(self, flags: c_int) -> bool {
        self.flags & flags == flags
    }

    /// Converts an address to the requested family. Returns `None` if it has no form in that family.
    fn convert(self, address: IpAddr) -> Option<IpAddr> {
        match (address, self.family) {
            (IpAddr::V4(address), AF_INET6) => self.has(AI_V4MAPPED).then(|| address.to_ipv6_mapped().into()),
            (IpAddr::V6(address), AF_INET) => address.to_ipv4_mapped().map(IpAddr::V4),
            _ => Some(address),
        }
    }
}

/// `getaddrinfo`
///
/// # Safety
/// `name` and `service` are null or C strings, and `out` points to a writable pointer. `hints` is null or points to an
/// `addrinfo`; all stay unchanged until this returns.
pub(crate) unsafe fn resolve(
    _: usize,
    name: *const c_char,
    service: *const c_char,
    hints: *const Found,
    out: *mut *mut Found,
) -> c_int {
    // SAFETY: the caller guarantees the C strings, the `addrinfo`, which begins with `Hints`, and `out`.
    unsafe {
        // As in glibc, `*` means the same as no text.
        let text = |text: *const c_char| (!text.is_null()).then(|| CStr::from_ptr(text)).filter(|text| *text != c"*");
        let hints = hints.cast::<Hints>().as_ref().map_or(Hints::DEFAULT, |hints| *hints);
        match build_results(text(name), text(service), hints) {
            Ok(first) => {
                *out = first;
                0
            }
            Err(error) => error,
        }
    }
}

/// `freeaddrinfo`
///
/// # Safety
/// `found` is null or begins a list like those of [`resolve`]: each entry is a block from `malloc` that begins with an
/// `addrinfo`, and its name is null or another such block. The list is not used afterwards.
pub(crate) unsafe fn release(mut found: *mut Found) {
    while !found.is_null() {
        // SAFETY: `found` is not null, so it is an entry of the list that the caller gives up. Its fields are read
        // before it is freed.
        unsafe {
            let next = (*found).next;
            libc::give_back((*found).name.cast());
            libc::give_back(found.cast());
            found = next;
        }
    }
}

/// Makes a linked list with one entry for each address and socket type. The error is an `EAI_` code.
fn build_results(name: Option<&CStr>, service: Option<&CStr>, hints: Hints) -> Result<*mut Found, c_int> {
    if name.is_none() && service.is_none() {
        return Err(EAI_NONAME);
    }
    let has_unknown_flags = hints.flags & !KNOWN_FLAGS != 0;
    if has_unknown_flags || (hints.has(AI_CANONNAME) && name.is_none()) {
        return Err(EAI_BADFLAGS);
    }
    if !matches!(hints.family, 0 | AF_INET | AF_INET6) {
        return Err(EAI_FAMILY);
    }
    let sockets = socket_types(service.filter(|service| !service.is_empty()), hints)?;
    // The list is built from its end.
    let mut first: *mut Found = null_mut();
    for address in resolve_addresses(name, hints)?.into_iter().flatten().rev() {
        for (hints, port) in sockets.into_iter().flatten().rev() {
            // SAFETY: the block is null or new and zeroed, which is a valid `Found`.
            let Some(found) = (unsafe { libc::allocate::<Found>().as_mut() }) else {
                // SAFETY: nobody else has seen the list.
                unsafe { release(first) };
                return Err(EAI_MEMORY);
            };
            (found.hints, found.next) = (hints, first);
            set_address(found, address, port);
            first = found;
        }
    }
    // SAFETY: `first` is null or the entry that was made last.
    let found = unsafe { first.as_mut() }.ok_or(EAI_NODATA)?;
    if let Some(name) = name.map(CStr::to_bytes).filter(|_| hints.has(AI_CANONNAME)) {
        found.name = libc::duplicate(name.strip_suffix(b".").unwrap_or(name));
    }
    Ok(first)
}

/// Returns the requested socket types (TCP, UDP or raw) for which the service exists, each with its port.
fn socket_types(service: Option<&CStr>, hints: Hints) -> Result<[Option<(Hints, u16)>; 2], c_int> {
    let number = service.map_or(Some(0), |service| service.to_str().ok()?.parse::<u32>().ok());
    if number.is_none() && hints.has(AI_NUMERICSERV) {
        return Err(EAI_NONAME);
    }
    if hints.kind == SOCK_RAW {
        return if service.is_none() { Ok([Some((hints, 0)), None]) } else { Err(EAI_SERVICE) };
    }
    // If nothing is found, the error says whether any socket type has matched the hints.
    let mut error = EAI_SOCKTYPE;
    let candidates = [(SOCK_STREAM, crate::abi::IPPROTO_TCP, c"tcp"), (SOCK_DGRAM, crate::abi::IPPROTO_UDP, c"udp")];
    let sockets = candidates.map(|(kind, protocol, name)| {
        let is_requested = [0, kind].contains(&hints.kind) && [0, protocol].contains(&hints.protocol);
        if !is_requested {
            return None;
        }
        error = EAI_SERVICE;
        let port = match (number, service.map(CStr::to_bytes)) {
            (Some(number), _) => number as u16,
            // These two are known on a machine without `/etc/services`, too.
            (_, Some(b"http")) => 80,
            (_, Some(b"https")) => 443,
            _ => libc::port_of(service?, name)?,
        };
        Some((Hints { kind, protocol, ..hints }, port))
    });
    if sockets.iter().any(Option::is_some) { Ok(sockets) } else { Err(error) }
}

fn resolve_addresses(name: Option<&CStr>, mut hints: Hints) -> Result<[Option<IpAddr>; ADDRESSES_MAX], c_int> {
    let mut all = [None; ADDRESSES_MAX];
    if let Some(address) = name.and_then(parse_numeric) {
        all[0] = Some(hints.convert(address).ok_or(EAI_ADDRFAMILY)?);
        return Ok(all);
    }
    // A host's only IPv6 address is `::1`, which does not count as configured.
    if hints.has(AI_ADDRCONFIG) {
        if hints.family == AF_INET6 {
            return Err(EAI_NONAME);
        }
        hints.family = AF_INET;
    }
    match name.map(CStr::to_bytes) {
        None => {
            let (v4, v6) = if hints.has(AI_PASSIVE) {
                (Ipv4Addr::UNSPECIFIED, Ipv6Addr::UNSPECIFIED)
            } else {
                (Ipv4Addr::LOCALHOST, Ipv6Addr::LOCALHOST)
            };
            all[0] = (hints.family != AF_INET6).then_some(v4.into());
            all[1] = (hints.family != AF_INET).then_some(v6.into());
        }
        Some(name) if name.is_empty() || hints.has(AI_NUMERICHOST) => return Err(EAI_NONAME),
        Some(name) if hints.family == AF_INET6 && name.eq_ignore_ascii_case(b"localhost") => {
            all[0] = Some(Ipv6Addr::LOCALHOST.into());
            all[1] = hints.convert(Ipv4Addr::LOCALHOST.into()).filter(|_| hints.has(AI_ALL));
        }
        Some(name) => {
            let mut found = [0; ADDRESSES_MAX];
            let count = (gate::core().ok_or(EAI_AGAIN)?.look_up)(name, &mut found)?;
            for (to, address) in all.iter_mut().zip(&found[..count]) {
                *to = hints.convert(Ipv4Addr::from_bits(*address).into());
            }
        }
    }
    Ok(all)
}

/// Parses a numeric address. The zone of an IPv6 address is dropped.
fn parse_numeric(name: &CStr) -> Option<IpAddr> {
    match name.to_str().ok()? {
        "[::1]" => Some(Ipv6Addr::LOCALHOST.into()),
        text if text.contains(':') => text.split('%').next()?.parse().ok().map(IpAddr::V6),
        text if text.bytes().any(|byte| byte.is_ascii_whitespace()) => None,
        _ => libc::parse_ipv4(name).map(IpAddr::from),
    }
}

fn set_address(found: &mut Found, address: IpAddr, port: u16) {
    let port = port.to_be();
    match address {
        IpAddr::V6(address) => {
            found.storage = SockAddrIn6 { family: AF_INET6 as u16, port, flow: 0, address: address.octets(), scope: 0 };
            (found.hints.family, found.length) = (AF_INET6, size_of::<SockAddrIn6>() as u32);
        }
        IpAddr::V4(address) => {
            let v4 = SockAddrIn { family: AF_INET as u16, port, address: address.to_bits().to_be(), rest: [0; 8] };
            // SAFETY: `found.storage` is exclusively borrowed and has 28 bytes, of which a `SockAddrIn` takes 16.
            unsafe { (&raw mut found.storage).cast::<SockAddrIn>().write_unaligned(v4) };
            (found.hints.family, found.length) = (AF_INET, size_of::<SockAddrIn>() as u32);
        }
    }
    found.address = (&raw mut found.storage).cast();
}
