//! Resolves host names from the table in the shared page, and generates `/etc/hosts` and `/etc/resolv.conf`.

use core::{ffi::c_int, sync::atomic::Ordering::Relaxed};

pub use crate::addrinfo::Found;
pub(crate) use crate::addrinfo::{release, resolve};
use crate::{
    addresses::LOOPBACK,
    addrinfo::{EAI_AGAIN, EAI_NONAME},
    files::container,
    life::life,
    linux,
    message::Message,
    raw, runtime,
    shared_page::{NAME_BYTES_MAX, Name, SharedPage},
    threads::{self, turns},
};

/// The address and port of each host's name server. It is Docker's 127.0.0.11, which files written for Docker name.
pub const SERVER: [u32; 2] = [0x7f00_000b, 53];

/// Returns the addresses of a name. Among the entries that match it, only the most specific count.
pub fn addresses_of(page: &SharedPage, wanted: &[u8]) -> impl Iterator<Item = u32> {
    let best = entries(page).filter_map(|name| match_length(name, wanted)).max();
    let matching = entries(page)
        .filter(move |name| best.is_some() && match_length(name, wanted) == best)
        .map(|name| name.address.load(Relaxed));
    matching.chain(wanted.eq_ignore_ascii_case(b"localhost").then_some(LOOPBACK))
}

fn entries(page: &SharedPage) -> impl Iterator<Item = &Name> {
    page.names.iter().take_while(|name| name.address.load(Relaxed) != 0)
}

/// If an entry matches `wanted`, returns how many bytes match literally. `*.example.com` matches all names with that ending.
fn match_length(name: &Name, wanted: &[u8]) -> Option<usize> {
    if letters(name).next() != Some(b'*') {
        return is_same(name, wanted).then_some(wanted.len());
    }
    // The star stands for at least one byte.
    let starred_bytes = wanted.len().checked_sub(letters(name).count())? + 1;
    let end = wanted.get(starred_bytes..)?;
    letters(name).skip(1).zip(end).all(|(own, other)| own.eq_ignore_ascii_case(other)).then_some(end.len())
}

fn is_same(name: &Name, wanted: &[u8]) -> bool {
    letters(name)
        .map(|letter| letter.to_ascii_lowercase())
        .eq(shortened(wanted).map(|letter| letter.to_ascii_lowercase()))
}

/// Returns a name as the table stores it. A name that is too long is cut, and ends with a hash of the whole (FNV-1a).
pub fn shortened(name: &[u8]) -> impl Iterator<Item = u8> + Clone {
    let (mut digits, mut hash) = (0, 0x811c_9dc5_u32);
    if name.len() > NAME_BYTES_MAX {
        digits = 8;
        for letter in name {
            hash = (hash ^ u32::from(letter.to_ascii_lowercase())).wrapping_mul(0x0100_0193);
        }
    }
    // Each of the letters `a` to `p` stands for four bits of the hash.
    let end = (0..digits).map(move |n: usize| b'a' + ((hash >> (4 * n)) & 15) as u8);
    name.iter().copied().take(NAME_BYTES_MAX - digits).chain(end)
}

/// Returns the names that a host finds without its name server: its own, and the last `extra_hosts` of the table.
fn local(page: &SharedPage) -> impl Iterator<Item = &Name> {
    let own = entries(page).find(|name| name.address.load(Relaxed) == page.address.load(Relaxed));
    own.into_iter().chain(entries(page).skip(entries(page).count().saturating_sub(linux::rules().extra_hosts)))
}

/// Writes `/etc/resolv.conf`.
pub(crate) fn write_resolver(fd: i32) {
    raw::write(fd, b"nameserver 127.0.0.11\noptions ndots:0\n");
}

/// The name of the host at an address.
pub fn of(page: &SharedPage, address: u32) -> Option<impl Iterator<Item = u8>> {
    let name = page.names.iter().find(|name| name.address.load(Relaxed) == address)?;
    Some(letters(name))
}

fn letters(name: &Name) -> impl Iterator<Item = u8> {
    name.bytes[..usize::from(name.length.load(Relaxed))].iter().map(|byte| byte.load(Relaxed))
}

/// Writes `/etc/hosts`.
pub(crate) fn write(fd: i32) {
    raw::write(fd, b"127.0.0.1 localhost\n::1 localhost\n");
    let Some(page) = threads::shared_page() else { return };
    let is_listed = |name: &&Name| local(page).any(|it| core::ptr::eq(it, *name));
    for name in entries(page).filter(is_listed).filter(|name| letters(name).next() != Some(b'*')) {
        let (mut line, mut length) = ([0_u8; 80], 0);
        let mut put = |byte: u8| {
            line[length] = byte;
            length += 1;
        };
        for (n, part) in name.address.load(Relaxed).to_be_bytes().into_iter().enumerate() {
            if n > 0 {
                put(b'.');
            }
            // The decimal digits, without leading zeros.
            for unit in [100, 10, 1].into_iter().filter(|unit| part >= *unit || *unit == 1) {
                put(b'0' + part / unit % 10);
            }
        }
        put(b' ');
        letters(name).for_each(&mut put);
        put(b'\n');
        raw::write(fd, &line[..length]);
    }
}

/// Writes the addresses of a name to `found`. Returns their count, or an error of `getaddrinfo`.
pub(crate) fn look_up(wanted: &[u8], found: &mut [u32]) -> Result<usize, c_int> {
    let page = &life().page;
    let wanted = wanted.strip_suffix(b".").unwrap_or(wanted);
    if wanted.eq_ignore_ascii_case(b"localhost") {
        found[0] = LOOPBACK;
        return Ok(1);
    }
    // For an installed program, its own `/etc/hosts` only adds names, each with one address.
    let (reads_file, limit) = if runtime::is_on() {
        (container::has_custom_hosts(), found.len())
    } else {
        (addresses_of(page, wanted).next().is_none(), 1)
    };
    if reads_file && let count @ 1.. = container::look_up(wanted, &mut found[..limit]) {
        return Ok(count);
    }
    // The supervisor can make the name server slow, or fail.
    let needs_server = || !local(page).any(|name| is_same(name, wanted));
    if let delay_ns @ 1.. = page.lookup_ns.load(Relaxed)
        && needs_server()
    {
        turns::delay(threads::running_index(), delay_ns);
    }
    if page.lookup_fails.load(Relaxed) != 0 && needs_server() {
        return Err(EAI_AGAIN);
    }
    let count = found.iter_mut().zip(addresses_of(page, wanted)).map(|(to, address)| *to = address).count();
    if count == 0 {
        Message::UnknownHost(wanted).send();
        return Err(EAI_NONAME);
    }
    // Most programs use only the first address, so each look-up draws which one comes first. The 2 names this draw.
    let first = threads::draw(page.seed.load(Relaxed), 2, life().counters.lookups.change(|count| count + 1)) as usize;
    found[..count].rotate_left(first % count);
    Ok(count)
}
