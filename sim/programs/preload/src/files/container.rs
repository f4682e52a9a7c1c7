//! The files in `/etc` that a container gets afresh at each start. They are mounted from memory, so it can add to them.

use core::net::Ipv4Addr;

use super::{
    inodes, lower, made_up, marks,
    paths::{self, Last, PathTarget, Place},
    pending,
    system::{self, Mapping},
};
use crate::{abi, life::life, raw, threads::stack::on_library_stack};

/// Their paths. The supervisor mounts an empty file at each.
pub const FILES: [&str; 3] = [HOSTS, "/etc/hostname", "/etc/resolv.conf"];

const HOSTS: &str = "/etc/hosts";
const HOSTS_BYTES_MAX: usize = 1 << 20;

fn find(path: &str) -> Option<Place> {
    let place = lower::is_image().then(|| paths::find(abi::AT_FDCWD, path.as_bytes(), Last::Followed, false));
    place?.ok().filter(|place| place.found == PathTarget::Own)
}

/// Fills the files when the host starts, except for those over which the user has mounted something.
pub(crate) fn begin() {
    for path in FILES {
        if let Some(place) = find(path).filter(|place| inodes::is_in_tmpfs(place.name())) {
            let fd = system::open(&place.upper(), abi::O_WRONLY | abi::CLOEXEC, 0) as i32;
            made_up::fill(path.as_bytes(), fd);
            if path == HOSTS {
                life().runtime.hosts_file.set(marks::number(&system::status_of(fd).unwrap_or_default()).unwrap_or(0));
            }
            raw::close(fd);
        }
    }
}

/// Returns whether `/etc/hosts` may have changed since the host started. Otherwise a look-up need not read it.
pub(crate) fn has_custom_hosts() -> bool {
    let file = life().runtime.hosts_file.get();
    file == 0 || inodes::ctime(file).is_some()
}

/// Fills in the addresses that the container's `/etc/hosts` has for a name. Returns their count.
pub(crate) fn look_up(wanted: &[u8], found: &mut [u32]) -> usize {
    // SAFETY: the closure follows no pointer but those that it borrows.
    unsafe { on_library_stack(|| search_hosts(wanted, found)) }.ok().flatten().unwrap_or(0)
}

fn search_hosts(wanted: &[u8], found: &mut [u32]) -> Option<usize> {
    let (place, mut text) = (find(HOSTS)?, Mapping::new(HOSTS_BYTES_MAX)?);
    pending::fill(&place.upper());
    let fd = system::open(&place.upper(), abi::O_NOATIME | abi::CLOEXEC, 0) as i32;
    let length = system::read(fd, &mut text).max(0) as usize;
    raw::close(fd);
    let addresses = text[..length].split(|byte| *byte == b'\n').filter_map(|line| {
        let mut words = core::str::from_utf8(line).ok()?.split('#').next()?.split_ascii_whitespace();
        let address: Ipv4Addr = words.next()?.parse().ok()?;
        words.any(|name| name.as_bytes().eq_ignore_ascii_case(wanted)).then_some(address.to_bits())
    });
    Some(found.iter_mut().zip(addresses).map(|(to, address)| *to = address).count())
}
