//! A container's control group, in version 2. Its limits are those of the compose file. The usage figures are made up.

use super::made_up::{
    Content::{self, Text, Written},
    put,
};
use crate::{life::life, runtime::container};

pub(super) const FOLDER: &[u8] = b"/sys/fs/cgroup";

/// The result of `statfs` for it. Programs tell the versions apart by the first number, the type of the file system.
pub(super) const STATFS: [u64; 15] = [0x6367_7270, 4_096, 0, 0, 0, 0, 0, 3, 255, 4_096, 0x21, 0, 0, 0, 0];

/// `/proc/cgroups`, without which Java does not look for limits.
pub(super) const CONTROLLERS: &str = "#subsys_name\thierarchy\tnum_cgroups\tenabled\n\
    cpuset\t0\t1\t1\ncpu\t0\t1\t1\ncpuacct\t0\t1\t1\nblkio\t0\t1\t1\nmemory\t0\t1\t1\npids\t0\t1\t1\n";

pub(super) const FILES: &[(&str, Content)] = &[
    ("cgroup.controllers", Text("cpuset cpu io memory pids\n")),
    ("cgroup.procs", Written(write_processes)),
    ("cgroup.subtree_control", Text("")),
    ("cgroup.type", Text("domain\n")),
    ("cpu.max", Written(write_quota)),
    ("cpu.stat", Text("usage_usec 0\nuser_usec 0\nsystem_usec 0\nnr_periods 0\nnr_throttled 0\nthrottled_usec 0\n")),
    ("cpu.weight", Text("100\n")),
    ("cpuset.cpus", Text("\n")),
    ("cpuset.cpus.effective", Text("0-1\n")),
    ("cpuset.mems", Text("\n")),
    ("cpuset.mems.effective", Text("0\n")),
    ("io.stat", Text("")),
    ("memory.current", Written(|fd| put!(fd, "{}\n", used_bytes()))),
    ("memory.events", Text("low 0\nhigh 0\nmax 0\noom 0\noom_kill 0\n")),
    ("memory.high", Text("max\n")),
    ("memory.low", Text("0\n")),
    ("memory.max", Written(|fd| write_limit(fd, container().memory_bytes))),
    ("memory.min", Text("0\n")),
    ("memory.peak", Written(|fd| put!(fd, "{}\n", used_bytes()))),
    ("memory.stat", Written(write_memory_stat)),
    ("memory.swap.current", Text("0\n")),
    // By default, Docker allows as much swap as memory.
    ("memory.swap.max", Written(|fd| write_limit(fd, container().memory_bytes))),
    ("pids.current", Written(|fd| put!(fd, "{}\n", life().living().count()))),
    ("pids.max", Written(|fd| write_limit(fd, container().pids))),
];

fn write_limit(fd: i32, limit: u64) {
    match limit {
        0 => put!(fd, "max\n"),
        _ => put!(fd, "{limit}\n"),
    }
}

fn write_quota(fd: i32) {
    const PERIOD_US: u64 = 100_000;
    match container().millicpus {
        0 => put!(fd, "max {PERIOD_US}\n"),
        millicpus => put!(fd, "{} {PERIOD_US}\n", millicpus.saturating_mul(PERIOD_US / 1_000)),
    }
}

fn write_processes(fd: i32) {
    for process in life().living() {
        put!(fd, "{}\n", process.number.get());
    }
}

fn write_memory_stat(fd: i32) {
    put!(fd, "anon {0}\nfile 0\nkernel 0\nsock 0\nshmem 0\ninactive_anon 0\nactive_anon {0}\n", used_bytes());
    put!(fd, "inactive_file 0\nactive_file 0\nunevictable 0\nslab_reclaimable 0\n");
}

/// Returns the memory that `/proc` reports for a process, but never so much that a program would think it is running out.
fn used_bytes() -> u64 {
    const USUAL: u64 = 64 << 20;
    match container().memory_bytes {
        0 => USUAL,
        limit => USUAL.min(limit / 4),
    }
}
