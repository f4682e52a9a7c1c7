//! The network interfaces of a host, `lo` and `eth0`, as `ioctl` reports them.

use core::sync::atomic::Ordering::Relaxed;

use crate::{
    abi::{self, errno},
    raw::failed,
    runtime, threads,
};

/// The `ioctl` commands `SIOCGIF*`.
const NAME: u32 = 0x8910;
const LIST: u32 = 0x8912;
const FLAGS: u32 = 0x8913;
const ADDRESS: u32 = 0x8915;
const PEER: u32 = 0x8917;
const BROADCAST: u32 = 0x8919;
const MASK: u32 = 0x891b;
const METRIC: u32 = 0x891d;
const MTU: u32 = 0x8921;
const HARDWARE: u32 = 0x8927;
const INDEX: u32 = 0x8933;
const QUEUE_LENGTH: u32 = 0x8942;
const DEVICE_MAP: u32 = 0x8970;

/// `struct ifreq`
#[repr(C)]
#[derive(Clone, Copy)]
struct Request {
    name: [u8; 16],
    value: [u8; 24],
}

/// `struct ifconf`
#[repr(C)]
struct List {
    bytes: i32,
    requests: *mut Request,
}

pub(crate) struct Interface {
    pub(crate) name: &'static [u8],
    pub(crate) index: i32,
    pub(crate) address: u32,
}

impl Interface {
    pub(crate) fn all() -> [Self; 2] {
        let address = threads::shared_page().map_or(0, |page| page.address.load(Relaxed));
        [Self { name: b"lo", index: 1, address: 0x7f00_0001 }, Self { name: b"eth0", index: 2, address }]
    }

    pub(crate) const fn is_loopback(&self) -> bool {
        self.index == 1
    }

    /// Both are up and running; `eth0` also broadcasts and multicasts.
    pub(crate) const fn flags(&self) -> u16 {
        if self.is_loopback() { 0x49 } else { 0x1043 }
    }

    pub(crate) const fn mtu(&self) -> i32 {
        if self.is_loopback() { 65_536 } else { 1_500 }
    }

    /// Returns the hardware type (`ARPHRD_*`) and the MAC address.
    pub(crate) const fn hardware(&self) -> (u16, [u8; 6]) {
        const ARPHRD_ETHER: u16 = 1;
        const ARPHRD_LOOPBACK: u16 = 772;
        let [a, b, c, d] = self.address.to_be_bytes();
        if self.is_loopback() { (ARPHRD_LOOPBACK, [0; 6]) } else { (ARPHRD_ETHER, [2, 0, a, b, c, d]) }
    }

    /// Both networks have the mask `255.0.0.0`.
    pub(crate) const fn broadcast(&self) -> u32 {
        self.address | 0x00ff_ffff
    }

    fn answer(&self, command: u32) -> Request {
        let mut request = Request { name: [0; 16], value: [0; 24] };
        request.name[..self.name.len()].copy_from_slice(self.name);
        let mut put = |at: usize, bytes: &[u8]| request.value[at..][..bytes.len()].copy_from_slice(bytes);
        match command {
            FLAGS => put(0, &self.flags().to_ne_bytes()),
            MTU => put(0, &self.mtu().to_ne_bytes()),
            NAME | INDEX => put(0, &self.index.to_ne_bytes()),
            // Their values are 0.
            METRIC | QUEUE_LENGTH | DEVICE_MAP => {}
            HARDWARE => {
                let (kind, address) = self.hardware();
                put(0, &kind.to_ne_bytes());
                put(2, &address);
            }
            _ => {
                let address = match command {
                    MASK => 0xff00_0000,
                    BROADCAST => self.broadcast(),
                    _ => self.address,
                };
                // A `sockaddr_in` has the family at offset 0, and the address at offset 4.
                put(0, &(abi::AF_INET as u16).to_ne_bytes());
                put(4, &address.to_be_bytes());
            }
        }
        request
    }
}

/// Handles an `ioctl` that queries network interfaces. Returns `None` for any other command.
///
/// # Safety
/// `argument` points to the aligned, writable structure of that command. An `ifconf`'s buffer has the size that it states.
pub(crate) unsafe fn ask(command: u32, argument: usize) -> Option<isize> {
    let all = Interface::all();
    match command {
        LIST => {
            // SAFETY: the caller guarantees a `struct ifconf`.
            let list = unsafe { &mut *(argument as *mut List) };
            let capacity = (list.bytes.max(0) as usize / size_of::<Request>()).min(all.len());
            // Without a buffer, the program only asks how large one must be.
            let has_buffer = !list.requests.is_null();
            if has_buffer {
                for (n, interface) in all.iter().enumerate().take(capacity) {
                    // SAFETY: the caller guarantees room for `list.bytes`, which holds more than `n` requests.
                    unsafe { list.requests.add(n).write(interface.answer(ADDRESS)) };
                }
            }
            let count = if has_buffer { capacity } else { all.len() };
            list.bytes = (count * size_of::<Request>()) as i32;
            Some(0)
        }
        // These are answered only if the host has what a container runtime provides.
        PEER | METRIC | QUEUE_LENGTH | DEVICE_MAP if !runtime::is_on() => None,
        NAME | FLAGS | ADDRESS | PEER | BROADCAST | MASK | METRIC | MTU | HARDWARE | INDEX | QUEUE_LENGTH
        | DEVICE_MAP => {
            // SAFETY: the caller guarantees a `struct ifreq`.
            let request = unsafe { &mut *(argument as *mut Request) };
            let is_requested = |interface: &&Interface| match command {
                NAME => request.value[..4] == interface.index.to_ne_bytes(),
                _ => request.name.split(|byte| *byte == 0).next() == Some(interface.name),
            };
            let Some(interface) = all.iter().find(is_requested) else { return Some(failed(errno::ENODEV)) };
            *request = interface.answer(command);
            Some(0)
        }
        _ => None,
    }
}
