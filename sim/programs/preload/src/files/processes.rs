//! `/proc/PID`: what the processes of a host see of themselves and of each other.

use super::{
    lower,
    made_up::{DIGITS, write},
    paths::is_in,
};
use crate::{
    life::{self, Member, own},
    process::decimal,
    scheduling, threads,
    turn_cell::TextCopy,
};

/// The entries of another process's folder that come from the kernel, including everything below them.
const KERNEL_ENTRIES: [&[u8]; 6] = [b"/cmdline", b"/cwd", b"/environ", b"/exe", b"/fd", b"/root"];

/// Splits a path such as `/proc/7/fd` into the process id and the rest.
pub(super) fn split(path: &[u8]) -> Option<(i32, &[u8])> {
    let path = path.strip_prefix(b"/proc/").filter(|rest| rest.first().is_some_and(u8::is_ascii_digit))?;
    let (number, rest) = path.split_at(path.iter().position(|byte| *byte == b'/').unwrap_or(path.len()));
    Some((core::str::from_utf8(number).ok()?.parse().ok()?, rest))
}

/// Returns the living process in whose folder a program's path is, and the rest of the path.
pub(super) fn of(path: &[u8]) -> Option<(&'static Member, &[u8])> {
    if is_in(path, b"/proc/self") {
        return Some((own(), &path["/proc/self".len()..]));
    }
    let (number, rest) = split(path)?;
    Some((life::current()?.member(number).filter(|process| process.is_alive())?, rest))
}

/// Returns the descriptor of this process that a path such as `/dev/stdin` or `/proc/self/fd/3` leads to.
pub(super) fn own_descriptor(path: &[u8]) -> Option<i32> {
    match path {
        b"/dev/stdin" => Some(0),
        b"/dev/stdout" => Some(1),
        b"/dev/stderr" => Some(2),
        _ => core::str::from_utf8(path.strip_prefix(b"/proc/self/fd/")?).ok()?.parse().ok(),
    }
}

/// Whether the folder of another process has this entry.
pub(super) fn has(rest: &[u8]) -> bool {
    rest.is_empty() || made_up(rest).is_some() || KERNEL_ENTRIES.iter().any(|real| is_in(rest, real))
}

/// Returns the function that writes a file of a process's folder.
pub(super) fn made_up(rest: &[u8]) -> Option<fn(i32, &Member)> {
    Some(match rest {
        b"/cgroup" if lower::is_image() => |fd, _| write(fd, &[b"0::/\n"]),
        b"/comm" => write_comm,
        b"/stat" => write_stat,
        b"/statm" => write_statm,
        b"/status" => write_status,
        _ => return None,
    })
}

pub(super) fn write_comm(fd: i32, process: &Member) {
    write(fd, &[&name_of(process), b"\n"]);
}

pub(super) fn write_statm(fd: i32, _: &Member) {
    write(fd, &[b"65536 16384 4096 1024 0 12288 0\n"]);
}

pub(super) fn write_stat(fd: i32, process: &Member) {
    write(
        fd,
        &[decimal(process.number.get() as u64, &mut [0; 20]), b" (", &name_of(process), b") ", &state(process)[..1]],
    );
    for number in [&process.parent, &process.group, &process.session] {
        write(fd, &[b" ", decimal(number.get() as u64, &mut [0; 20])]);
    }
    let count = if core::ptr::eq(process, own()) { threads::all().count() } else { 1 };
    write(fd, &[b" 0 -1 0 0 0 0 0 0 0 0 0 20 0 ", decimal(count as u64, &mut [0; 20])]);
    write(fd, &[b" 0 0 268435456 16384 18446744073709551615 0 0 0 0 0 0 0 0 0 0 0 0 17 0 0 0 0 0 0 0 0 0 0 0 0 0 0\n"]);
}

pub(super) fn write_status(fd: i32, process: &Member) {
    let users = process.users.get();
    write(fd, &[b"Name:\t", &name_of(process), b"\nState:\t", state(process)]);
    for (label, number) in
        [(&b"\nTgid:\t"[..], &process.number), (b"\nPid:\t", &process.number), (b"\nPPid:\t", &process.parent)]
    {
        write(fd, &[label, decimal(number.get() as u64, &mut [0; 20])]);
    }
    write(fd, &[b"\nTracerPid:\t0"]);
    for (label, number) in [(b"\nUid:", users.user()), (b"\nGid:", users.group())] {
        let mut digits = [0; 20];
        let id = decimal(number.into(), &mut digits);
        write(fd, &[label, b"\t", id, b"\t", id, b"\t", id, b"\t", id]);
    }
    write(fd, &[b"\nVmPeak:\t262144 kB\nVmSize:\t262144 kB\nVmHWM:\t65536 kB\nVmRSS:\t65536 kB\nThreads:\t1\n"]);
    let (effective, bounding) = (users.capabilities(), scheduling::BOUNDING_SET);
    for (label, set) in [(b"Inh", 0), (b"Prm", effective), (b"Eff", effective), (b"Bnd", bounding), (b"Amb", 0)] {
        let digits: [u8; 16] = core::array::from_fn(|n| DIGITS[(set >> (60 - 4 * n)) as usize % 16]);
        write(fd, &[b"Cap", label, b":\t", &digits, b"\n"]);
    }
    write(fd, &[b"Cpus_allowed_list:\t0-1\nvoluntary_ctxt_switches:\t0\nnonvoluntary_ctxt_switches:\t0\n"]);
}

fn name_of(process: &Member) -> TextCopy<15> {
    if process.name.is_empty() { TextCopy::of(b"program") } else { process.name.get() }
}

fn state(process: &Member) -> &'static [u8] {
    match (core::ptr::eq(process, own()), process.is_stopped.get()) {
        (true, _) => b"R (running)",
        (_, true) => b"T (stopped)",
        _ => b"S (sleeping)",
    }
}
