//! The system under a program is that of Linux, and the same for every caller: clocks, times of files, memory, names, limits.

#![cfg(target_os = "linux")]

use std::process::Command;

use crate::support::{
    programs::python,
    skip,
    trial::{Trial, WORKLOAD, said},
};

/// Returns a trial that has this script, and the command that runs it; none if there is no Python.
fn scripted(test: &str, script: &str) -> Option<(Trial, String)> {
    let (trial, python) = (Trial::of(test), python()?);
    trial.write("script.py", script);
    Some((trial, format!("{python} -S -u script.py")))
}

fn plan_fault(trial: &Trial, fault: &str) {
    trial.write("w.lua", &format!("{WORKLOAD} bus:faults({{ {{ at = 1, lasting = 1, {fault} }} }})"));
}

fn add_neighbours(trial: &mut Trial) {
    trial.flags = vec!["--program".into(), "db:2=/bin/sleep 1000".into()];
}

#[test]
fn the_clock_moves_during_work_and_is_past_the_deadline_after_a_wait() {
    let trial = Trial::of("clocks");
    let Some(()) = trial.compile("cc", "clocks", include_str!("programs/clocks.c")) else { return };
    trial.prints_as_on_linux("./clocks");
}

#[test]
fn each_change_of_a_file_moves_its_ctime() {
    let Some((trial, command)) = scripted("ctime", include_str!("programs/ctime.py")) else { return };
    trial.prints_as_on_linux(&command);
}

#[test]
fn ctime_outlives_a_crash() {
    let trial = Trial::of("ctime-crash");
    plan_fault(&trial, r#"crash = "p-0""#);
    let text = trial.simulated(
        "[ -e a ] || { touch -d @5 a; stat -c %z a >b; sync; sleep 9; }; stat -c %z a | cmp - b && echo same",
    );
    assert!(said(&text).contains(&"same"), "{text}");
}

#[test]
fn files_in_memory_are_on_no_disk() {
    let Some((trial, command)) = scripted("in-memory", include_str!("programs/in_memory.py")) else { return };
    // The power cut turns the journal on, which limits the size of files.
    plan_fault(&trial, r#"harm = { kind = "disk_full", room_bytes = 9 } }, { at = 9, lasting = 1, power_cut = "p-0""#);
    let text = trial.simulated(&command);
    let in_memory = ["memfd ok ok", "memfd ok True", "/dev/shm/a ok ok", "/dev/shm/a ok True"];
    assert_eq!(said(&text), [&in_memory[..], &["/a ENOSPC False", "EXDEV EXDEV", "is over"]].concat(), "{text}");
}

#[test]
fn getaddrinfo_obeys_its_hints() {
    let Some((trial, command)) = scripted("addrinfo", include_str!("programs/addrinfo.py")) else { return };
    trial.prints_as_on_linux(&command);
}

#[test]
fn the_name_server_knows_and_misses_the_same_names_as_getaddrinfo() {
    let Some((mut trial, command)) = scripted("resolver", include_str!("programs/resolver.py")) else { return };
    add_neighbours(&mut trial);
    let text = trial.simulated(&command);
    let (unknown, answers): (Vec<_>, Vec<_>) = said(&text).into_iter().partition(|line| line.contains("typo"));
    let expected = [
        "['10.0.1.1', '10.0.1.2'] db-1",
        "('db-0', ('::ffff:10.0.1.1', 1, 0, 0))",
        "['0.0.0.0']",
        "AAAA code 0 answers 0",
        "cut code 1 answers 0",
        "A code 3 answers 0",
        "-2",
        "is over",
    ];
    assert_eq!(answers, expected, "{text}");
    assert!(matches!(unknown[..], [one, warning, other] if one == other && warning.starts_with("looked up")), "{text}");
}

#[test]
fn faults_of_names_reach_a_static_program_in_go() {
    let mut trial = Trial::of("go-lookups");
    trial.write("lookups.go", include_str!("programs/lookups.go"));
    let mut go = Command::new("go");
    go.args(["build", "lookups.go"]).env("CGO_ENABLED", "0").current_dir(trial.scratch.path());
    let Ok(built) = go.output() else { return skip("go is not installed") };
    assert!(built.status.success(), "{built:?}");
    add_neighbours(&mut trial);
    plan_fault(&trial, r#"harm = { kind = "lookup", host = "p-0", extra_us = 0, fails = true }"#);
    let text = trial.simulated("./lookups");
    assert_eq!(said(&text), ["[10.0.1.1] false", "[] true", "[10.0.1.1] false", "is over"], "{text}");
}

#[test]
fn limits_capabilities_and_kernel_are_not_the_callers() {
    let mut trial = Trial::of("callers-shell");
    trial.wrapper = vec!["sh", "-c", r#"ulimit -n 2000; ulimit -Sn 200; ulimit -Ss 4000; ulimit -l 0; exec "$0" "$@""#];
    let text = trial.simulated(
        "echo $(ulimit -n; ulimit -Hn; ulimit -s; ulimit -l; uname -r; cat /proc/sys/kernel/osrelease)
         bash -c 'exec 1500</dev/null && echo opened'
         (ulimit -Sn 77; echo $(grep files /proc/self/limits)); ulimit -n
         echo $(setpriv --dump | grep bounding | grep -o 'net_raw\\|sys_admin'; grep CapBnd /proc/self/status)",
    );
    let expected = [
        "16384 1048576 8192 8192 6.1.0 6.1.0",
        "opened",
        "Max open files 77 1048576 files",
        "16384",
        "net_raw CapBnd: 00000000a80425fb",
        "is over",
    ];
    assert_eq!(said(&text), expected, "{text}");
}

#[test]
fn cookies_of_inotify_do_not_count_the_renames_of_the_real_machine() {
    const SCRIPT: &str = "
import ctypes, os, struct
libc, MOVES = ctypes.CDLL(None), 0xc0
fd = libc.inotify_init()
libc.inotify_add_watch(fd, b'.', MOVES)
os.mkdir('a'); os.rename('a', 'b'); os.rename('b', 'c')
print([cookie for cookie, in struct.iter_unpack('8xI20x', os.read(fd, 32) + os.read(fd, 999))])";
    let Some((trial, command)) = scripted("inotify", SCRIPT) else { return };
    assert_eq!(said(&trial.simulated(&format!("mkdir x; mv x y; {command}"))), ["[1, 1, 2, 2]", "is over"]);
}
