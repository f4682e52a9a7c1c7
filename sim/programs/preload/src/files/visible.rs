//! What a host sees of `/proc`, `/sys` and `/dev`: a list of real files that concern only its own processes, and the files that
//! [`made_up`] and `provided` generate. Nothing else exists there.

use super::{
    made_up,
    paths::{is_in, is_system},
    processes, provided,
};

/// The visible real paths, including everything below them.
const REAL: &[&[u8]] = &[
    b"/dev/fd",
    b"/dev/full",
    b"/dev/null",
    b"/dev/random",
    b"/dev/shm",
    b"/dev/stderr",
    b"/dev/stdin",
    b"/dev/stdout",
    b"/dev/urandom",
    b"/dev/zero",
    b"/proc/self/cmdline",
    b"/proc/self/coredump_filter",
    b"/proc/self/cwd",
    b"/proc/self/environ",
    b"/proc/self/exe",
    b"/proc/self/fd",
    b"/proc/self/oom_score_adj",
    b"/proc/self/root",
    b"/sys/kernel/mm/transparent_hugepage",
];

/// Whether a host sees this path of the system.
pub(crate) fn is_visible(path: &[u8]) -> bool {
    if provided::File::at(path).is_some() || provided::is_folder(path) {
        return true;
    }
    if let Some((_, rest)) = processes::split(path) {
        return processes::has(rest) && processes::of(path).is_some();
    }
    path.strip_prefix(b"/proc/self").is_some_and(processes::has)
        || REAL.iter().any(|real| is_in(path, real) || is_in(real, path))
        || made_up::paths().any(|it| is_in(it, path))
}

/// If an `open` has failed only because the path is hidden, returns the part of the path that the trace should name.
pub(crate) fn withheld(path: &[u8]) -> Option<&[u8]> {
    /// These are not reported. Most runtimes look for a container's limits, and shells for a terminal, and do without.
    const EXPECTED: [&[u8]; 5] =
        [b"/dev/tty", b"/proc/cgroups", b"/proc/self/cgroup", b"/proc/self/mountinfo", b"/sys/fs/cgroup"];
    // The process has ended, or `ps` tries files that it can do without.
    if processes::split(path).is_some_and(|(_, rest)| processes::has(rest) || matches!(rest, b"/cgroup" | b"/ctty")) {
        return None;
    }
    // `ss -p` and `netstat -p` ask for each process's label of `SELinux`.
    if path.ends_with(b"/attr/current") {
        return None;
    }
    let is_withheld = is_system(path) && !is_visible(path) && !EXPECTED.iter().any(|known| is_in(path, known));
    // The path is cut at its first digit, since a number may be the kernel's, and differ from run to run.
    path.split(u8::is_ascii_digit).next().filter(|_| is_withheld)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_withheld_file_is_named_without_its_numbers() {
        assert_eq!(withheld(b"/proc/self/task/4711/stat"), Some(&b"/proc/self/task/"[..]));
        assert_eq!([&b"/proc/self/fd/9"[..], b"/sys/fs/cgroup/cpu.max", b"/etc/none"].map(withheld), [None; 3]);
    }

    #[test]
    fn only_the_listed_files_and_the_folders_above_them_are_there() {
        for path in ["/proc", "/proc/self/fd/3", "/proc/self/maps", "/proc/uptime", "/sys/devices", "/dev/null"] {
            assert!(is_visible(path.as_bytes()), "{path}");
        }
        for path in ["/proc/2", "/proc/self/fdinfo", "/proc/self/task/7/stat", "/sys/class", "/dev/sda", "/dev/tty"] {
            assert!(!is_visible(path.as_bytes()), "{path}");
        }
    }
}
