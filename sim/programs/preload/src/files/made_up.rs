//! Files whose content is the run's, whatever the real machine has: random numbers, and what says how large it is.

use core::sync::atomic::Ordering::Relaxed;

use super::{random, system};
use crate::{
    abi::{Timespec, nr},
    names, raw, threads,
};

/// When these files were last changed: a year before every run.
const CHANGED: Timespec = Timespec { seconds: 1_735_689_600, nanoseconds: 0 };

const PROCESSORS: &[u8] = b"0-1\n";

/// Whether reading from a path gives random numbers.
pub fn is_random(path: &[u8]) -> bool {
    matches!(path, b"/dev/urandom" | b"/dev/random")
}

/// Opens such a file; none if the path is that of another one.
pub fn open(path: &[u8], flags: i32) -> Option<isize> {
    let mut text = [0; 128];
    let content = match path {
        path if is_random(path) => return Some(system::open(c"/dev/zero", flags, 0)),
        b"/sys/devices/system/cpu/online"
        | b"/sys/devices/system/cpu/possible"
        | b"/sys/devices/system/cpu/present" => PROCESSORS,
        b"/proc/sys/kernel/random/uuid" => uuid(random::number(), random::number(), &mut text),
        b"/proc/sys/kernel/random/boot_id" | b"/etc/machine-id" => {
            let address = threads::shared_page().map_or(0, |page| u64::from(page.address.load(Relaxed)));
            let text = uuid(threads::mix(address), threads::mix(!address), &mut text);
            if path.starts_with(b"/etc") { without_dashes(text) } else { text }
        }
        b"/etc/hostname" => name(&mut text),
        // For resolvers that are not the C library's.
        b"/etc/hosts" => return Some(with(names::write)),
        b"/etc/resolv.conf" => b"nameserver 127.0.0.1\noptions timeout:1 attempts:1\n",
        b"/proc/loadavg" => b"0.00 0.00 0.00 1/100 1\n",
        b"/proc/meminfo" => {
            b"MemTotal:        8388608 kB\nMemFree:         4194304 kB\nMemAvailable:    6291456 kB\n\
              Buffers:               0 kB\nCached:          2097152 kB\nSwapTotal:             0 kB\n\
              SwapFree:              0 kB\n"
        }
        _ => return None,
    };
    Some(with(|fd| {
        raw::write(fd, content);
    }))
}

/// A new file with what `write` writes to it.
fn with(write: impl FnOnce(i32)) -> isize {
    // SAFETY: the only pointer of `memfd_create` is the name, a C string literal. The flag 1 is `MFD_CLOEXEC`.
    let fd = unsafe { raw::call(nr::MEMFD_CREATE, [c"made up".as_ptr() as usize, 1, 0, 0, 0, 0]) };
    if fd >= 0 {
        write(fd as i32);
        system::seek(fd as i32, 0, 0);
        system::set_times_of(fd as i32, None, Some(CHANGED));
    }
    fd
}

fn uuid(high: u64, low: u64, text: &mut [u8; 128]) -> &mut [u8] {
    const DIGITS: &[u8; 16] = b"0123456789abcdef";
    let (mut at, mut left) = (0, u128::from(high) << 64 | u128::from(low));
    // The version and the variant of a random one.
    left = left & !(0xf << 76) & !(0x3 << 62) | 0x4 << 76 | 0x2 << 62;
    for digit in 0..32 {
        if matches!(digit, 8 | 12 | 16 | 20) {
            text[at] = b'-';
            at += 1;
        }
        text[at] = DIGITS[(left >> 124) as usize];
        left <<= 4;
        at += 1;
    }
    text[at] = b'\n';
    &mut text[..=at]
}

fn without_dashes(text: &mut [u8]) -> &mut [u8] {
    let mut length = 0;
    for at in 0..text.len() {
        if text[at] != b'-' {
            text[length] = text[at];
            length += 1;
        }
    }
    &mut text[..length]
}

fn name(text: &mut [u8; 128]) -> &[u8] {
    let page = threads::shared_page();
    let name = page.and_then(|page| names::of(page, page.address.load(Relaxed)));
    let mut length = 0;
    for byte in name.into_iter().flatten().chain([b'\n']) {
        text[length] = byte;
        length += 1;
    }
    &text[..length]
}
