//! System files whose content the simulation generates, whatever the real machine has: random numbers, and the machine's data.

use core::{
    ffi::CStr,
    fmt::{self, Write as _},
    sync::atomic::Ordering::Relaxed,
};

use super::{lower, mounts, processes, random, system, translation};
use crate::{
    abi::{self, Timespec, nr},
    life::own,
    limits, linux, loader,
    message::Text,
    names, output,
    process::{KERNEL_RELEASE, KERNEL_VERSION, decimal},
    raw, threads, time,
};

/// The modification time of these files: a year before every run.
pub(super) const CHANGED: Timespec = Timespec { seconds: 1_735_689_600, nanoseconds: 0 };

/// The libraries that glibc's loader brings into every program.
pub(crate) const PRELOAD: &str = "/etc/ld.so.preload";

pub(super) const DIGITS: &[u8; 16] = b"0123456789abcdef";

const PROCESSORS: Content = Content::Text("0-1\n");
const MOUNTS: Content = Content::Written(mounts::write);

#[derive(Clone, Copy)]
pub(super) enum Content {
    Text(&'static str),
    /// A function that writes the content to a file descriptor.
    Written(fn(i32)),
}

impl Content {
    pub(super) fn write(self, fd: i32) {
        match self {
            Self::Text(text) => write(fd, &[text.as_bytes()]),
            Self::Written(content) => content(fd),
        }
    }
}

/// Writes a formatted line to a file.
macro_rules! put {
    ($fd:expr, $($format:tt)*) => { $crate::files::made_up::write_formatted($fd, format_args!($($format)*)) };
}
pub(crate) use put;

/// The generated files. They describe a machine with two processors and 8 GiB, on which the process takes 64 MiB.
const FILES: &[(&str, Content)] = &[
    ("/etc/hostname", Content::Written(host_name)),
    // For resolvers that are not the C library's.
    ("/etc/hosts", Content::Written(names::write)),
    (PRELOAD, Content::Text("/proc/self/fd/1003\n")),
    ("/etc/machine-id", Content::Written(|fd| write(fd, &[without_dashes(id(0, &mut [0; 128]))]))),
    ("/etc/resolv.conf", Content::Written(names::write_resolver)),
    ("/proc/cpuinfo", Content::Written(cpuinfo)),
    ("/proc/filesystems", Content::Text("nodev\tsysfs\nnodev\ttmpfs\nnodev\tproc\n\text4\n")),
    ("/proc/loadavg", Content::Text("0.00 0.00 0.00 1/100 1\n")),
    (
        "/proc/meminfo",
        Content::Text(
            "MemTotal:        8388608 kB\nMemFree:         4194304 kB\nMemAvailable:    6291456 kB\n\
             Buffers:               0 kB\nCached:          2097152 kB\nSwapTotal:             0 kB\n\
             SwapFree:              0 kB\n",
        ),
    ),
    ("/proc/self/auxv", Content::Written(|fd| write(fd, &[loader::auxv()]))),
    ("/proc/self/comm", Content::Written(|fd| processes::write_comm(fd, own()))),
    ("/proc/self/limits", Content::Written(limits::write)),
    ("/proc/self/maps", Content::Written(mappings)),
    ("/proc/self/mounts", MOUNTS),
    ("/proc/mounts", MOUNTS),
    ("/proc/self/stat", Content::Written(|fd| processes::write_stat(fd, own()))),
    ("/proc/self/statm", Content::Written(|fd| processes::write_statm(fd, own()))),
    ("/proc/self/status", Content::Written(|fd| processes::write_status(fd, own()))),
    ("/proc/stat", Content::Written(proc_stat)),
    ("/proc/sys/fs/file-max", Content::Text("1048576\n")),
    ("/proc/sys/kernel/cap_last_cap", Content::Text("40\n")),
    ("/proc/sys/kernel/hostname", Content::Written(host_name)),
    ("/proc/sys/kernel/ngroups_max", Content::Text("65536\n")),
    ("/proc/sys/kernel/osrelease", Content::Written(|fd| write(fd, &[KERNEL_RELEASE.as_bytes(), b"\n"]))),
    ("/proc/sys/kernel/ostype", Content::Text("Linux\n")),
    ("/proc/sys/kernel/pid_max", Content::Text("4194304\n")),
    ("/proc/sys/kernel/random/boot_id", Content::Written(|fd| write(fd, &[id(linux::rules().reboots, &mut [0; 128])]))),
    (
        "/proc/sys/kernel/random/uuid",
        Content::Written(|fd| write(fd, &[uuid(random::number(), random::number(), &mut [0; 128])])),
    ),
    ("/proc/sys/net/core/somaxconn", Content::Text("4096\n")),
    ("/proc/sys/vm/max_map_count", Content::Text("262144\n")),
    ("/proc/sys/vm/overcommit_memory", Content::Text("1\n")),
    ("/proc/uptime", Content::Written(uptime)),
    ("/proc/version", Content::Written(version)),
    ("/sys/devices/system/cpu/online", PROCESSORS),
    ("/sys/devices/system/cpu/possible", PROCESSORS),
    ("/sys/devices/system/cpu/present", PROCESSORS),
];

/// Returns the paths of all generated files.
pub(crate) fn paths() -> impl Iterator<Item = &'static [u8]> {
    FILES.iter().map(|(path, _)| path.as_bytes())
}

/// Whether reading from a path gives random numbers.
pub(crate) fn is_random(path: &[u8]) -> bool {
    matches!(path, b"/dev/urandom" | b"/dev/random")
}

/// Opens a generated file. Returns `None` if the path is not one.
pub(crate) fn open(path: &[u8], flags: i32) -> Option<isize> {
    if is_random(path) {
        return Some(system::open(c"/dev/urandom", flags, 0));
    }
    if path == output::ASSERTIONS.as_bytes() {
        return Some(output::open(flags));
    }
    // The real file may leave out the name server.
    if path == b"/etc/nsswitch.conf" {
        return Some(memory_file(|fd| {
            write(fd, &[b"passwd: files\ngroup: files\nshadow: files\nhosts: files dns\nservices: files\n"]);
        }));
    }
    if let Some((process, rest)) = processes::of(path)
        && let Some(content) = processes::made_up(rest)
    {
        return Some(memory_file(|fd| content(fd, process)));
    }
    paths().any(|known| known == path).then(|| memory_file(|fd| fill(path, fd)))
}

/// Writes the content of the generated file at `path` to `fd`.
pub(super) fn fill(path: &[u8], fd: i32) {
    if let Some((_, content)) = FILES.iter().find(|(known, _)| known.as_bytes() == path) {
        content.write(fd);
    }
}

#[inline(never)]
pub(crate) fn write_formatted(fd: i32, line: fmt::Arguments<'_>) {
    let mut text = Text::of(&[]);
    // Writing to a `Text` cannot fail.
    let _ = text.write_fmt(line);
    raw::write(fd, &text);
}

pub(super) fn write(fd: i32, parts: &[&[u8]]) {
    for part in parts {
        raw::write(fd, part);
    }
}

fn version(fd: i32) {
    write(fd, &["Linux version ", KERNEL_RELEASE, " ", KERNEL_VERSION, "\n"].map(str::as_bytes));
}

fn host_name(fd: i32) {
    write(fd, &[host_name_line(&mut [0; 128])]);
}

/// Formats the machine's UUID after this many reboots.
fn id(reboots: u64, text: &mut [u8; 128]) -> &mut [u8] {
    let address = threads::shared_page().map_or(0, |page| u64::from(page.address.load(Relaxed)));
    let boot = reboots << 32 | address;
    uuid(threads::mix(boot), threads::mix(!boot), text)
}

fn cpuinfo(fd: i32) {
    // Entrypoints check for the processor flags that their programs need.
    let more_flags =
        if lower::is_image() && cfg!(target_arch = "x86_64") { " sse sse2 ssse3 sse4_1 sse4_2 popcnt avx" } else { "" };
    for n in [b"0", b"1"] {
        let kind =
            b"\nvendor_id\t: Dacapo\nmodel name\t: simulated\ncpu MHz\t\t: 1000.000\nphysical id\t: 0\ncore id\t\t: ";
        write(fd, &[b"processor\t: ", n, kind, n, b"\ncpu cores\t: 2\nflags\t\t: fpu", more_flags.as_bytes(), b"\n\n"]);
    }
}

/// Writes `/proc/self/maps`, in which the C library finds the first thread's stack. It is the real list, without what differs
/// from run to run: inode numbers, and the host's folder.
fn mappings(fd: i32) {
    let Some(mut text) = system::Mapping::new(64 << 20) else { return };
    let (real, mut length) = (system::open(c"/proc/self/maps", abi::CLOEXEC, 0) as i32, 0);
    while let count @ 1.. = system::read(real, &mut text[length..]) {
        length += count as usize;
    }
    raw::close(real);
    for line in text[..length].split_inclusive(|byte| *byte == b'\n').filter(|line| !crate::layout::hides(line)) {
        // A line has the addresses, the permissions and the offset, which are kept, and then the device, the inode and a path.
        let prefix_length = line.split_inclusive(|byte| *byte == b' ').take(3).map(<[u8]>::len).sum();
        let path = &line[line.iter().position(|byte| matches!(byte, b'/' | b'[' | b'\n')).unwrap_or(0)..];
        let file = if path.starts_with(b"/") { b"08:01 1 " } else { b"00:00 0 " };
        let path = path.trim_ascii_end();
        let (start, rest) = match translation::parts_of(path, 0) {
            Some(parts) => parts,
            None if lower::is_image() && path == lower::index_path() => (&b".index"[..], &[][..]),
            None => (&[][..], path.strip_prefix(super::paths::root()).unwrap_or(path)),
        };
        write(fd, &[&line[..prefix_length], file, start, rest, b"\n"]);
    }
}

/// Opens `/proc/self/task/TID/comm`, where the C library reads and writes a thread's name. What is written is not stored.
pub(super) fn open_thread_name(path: &[u8]) -> Option<isize> {
    let number = path.strip_prefix(b"/proc/self/task/")?.strip_suffix(b"/comm")?;
    let name = threads::get(threads::known_as(core::str::from_utf8(number).ok()?.parse().ok()?)?).name.get();
    Some(memory_file(|fd| write(fd, &[name.split(|byte| *byte == 0).next().unwrap_or_default(), b"\n"])))
}

fn shown_ns(clock: i32) -> u64 {
    time::shows(clock, threads::now_ns()).max(0) as u64
}

fn proc_stat(fd: i32) {
    for processor in [&b"cpu "[..], b"cpu0", b"cpu1"] {
        write(fd, &[processor, b" 0 0 0 0 0 0 0 0 0 0\n"]);
    }
    let started = shown_ns(abi::CLOCK_REALTIME).saturating_sub(shown_ns(abi::CLOCK_MONOTONIC)) / 1_000_000_000;
    write(
        fd,
        &[
            b"intr 0\nctxt 0\nbtime ",
            decimal(started, &mut [0; 20]),
            b"\nprocesses 1\nprocs_running 1\nprocs_blocked 0\n",
        ],
    );
}

fn uptime(fd: i32) {
    let hundredths = shown_ns(abi::CLOCK_MONOTONIC) / 10_000_000;
    let (whole, part) = (&mut [0; 20], &mut [0; 20]);
    // Adding 100, and dropping its digit again, keeps the leading zero.
    write(fd, &[decimal(hundredths / 100, whole), b".", &decimal(100 + hundredths % 100, part)[1..], b" 0.00\n"]);
}

/// Returns a new file in memory, which `write` fills.
fn memory_file(write: impl FnOnce(i32)) -> isize {
    named_file(c"made up", write)
}

/// Creates a file in memory with a name, which the kernel shows in its path, and lets `write` fill it.
pub(super) fn named_file(name: &CStr, write: impl FnOnce(i32)) -> isize {
    // SAFETY: the only pointer of `memfd_create` is the name, a borrowed C string. The flag 1 is `MFD_CLOEXEC`.
    let fd = unsafe { raw::call(nr::MEMFD_CREATE, [name.as_ptr() as usize, 1, 0, 0, 0, 0]) };
    if fd >= 0 {
        write(fd as i32);
        system::seek(fd as i32, 0, 0);
        system::set_times_of(fd as i32, None, Some(CHANGED));
    }
    fd
}

fn uuid(high: u64, low: u64, text: &mut [u8; 128]) -> &mut [u8] {
    let (mut at, mut bits) = (0, u128::from(high) << 64 | u128::from(low));
    // Sets the version and the variant of a random UUID.
    bits = (bits & !(0xf << 76) & !(0x3 << 62)) | (0x4 << 76) | (0x2 << 62);
    for digit in 0..32 {
        if matches!(digit, 8 | 12 | 16 | 20) {
            text[at] = b'-';
            at += 1;
        }
        text[at] = DIGITS[(bits >> 124) as usize];
        bits <<= 4;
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

fn host_name_line(text: &mut [u8; 128]) -> &[u8] {
    let page = threads::shared_page();
    let name = page.and_then(|page| names::of(page, page.address.load(Relaxed)));
    let mut length = 0;
    for byte in name.into_iter().flatten().chain(*b"\n") {
        text[length] = byte;
        length += 1;
    }
    &text[..length]
}
