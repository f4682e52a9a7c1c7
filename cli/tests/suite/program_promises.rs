//! What Linux promises of disks, sockets and clocks holds for simulated programs.

#![cfg(target_os = "linux")]

use crate::support::{
    programs::python,
    trial::{Trial, WORKLOAD, said},
};

/// All that is printed of a run of this script under these faults; none if there is no Python.
fn under_faults(test: &str, script: &str, faults: &str) -> Option<String> {
    let (trial, python) = (Trial::of(test), python()?);
    trial.write("script.py", script);
    trial.write("w.lua", &format!("{WORKLOAD} bus:faults({{ {faults} }})"));
    Some(trial.simulated(&format!("{python} -S -u script.py")))
}

#[test]
fn calls_answer_as_on_linux() {
    let (trial, Some(python)) = (Trial::of("answers"), python()) else { return };
    trial.write("answers.py", include_str!("programs/answers.py"));
    trial.prints_as_on_linux(&format!("{python} -S -u answers.py"));
}

#[test]
fn a_thread_is_cancelled_where_it_waits_and_interfaces_are_listed() {
    let trial = Trial::of("cancel");
    let Some(()) = trial.compile("cc", "cancel", include_str!("programs/cancel.c")) else { return };
    trial.prints_as_on_linux("./cancel");
}

#[cfg(target_arch = "x86_64")]
#[test]
fn calls_that_come_without_a_trap_keep_their_registers_and_get_their_signals() {
    let trial = Trial::of("hot-calls");
    let Some(()) = trial.compile("cc -no-pie", "hot", include_str!("programs/hot_calls.c")) else { return };
    trial.prints_as_on_linux("./hot");
    assert!(trial.simulated("./hot code").contains("the call begins with e9"), "it has become a jump");
}

#[test]
fn a_host_that_only_sleeps_misses_no_fault_and_says_nothing_early() {
    const SCRIPT: &str = "
import time
begun, last = 1000, time.monotonic() # what the clock shows when a run begins
while (now := time.monotonic()) < begun + 3.001: # the clock of a host is up to 1 ms ahead
    if now > last + 0.01: print(f'paused from {last - begun:.1f} to {now - begun:.1f}')
    last = now; time.sleep(0.001)";
    let pause = "{ at = 1, lasting = 0.5, harm = { kind = 'pause', host = 'p-0' } }";
    let Some(text) = under_faults("sleeper", SCRIPT, pause) else { return };
    assert_eq!(said(&text), ["paused from 1.0 to 1.5", "is over"], "{text}");
    assert!(text.lines().any(|line| line.ends_with("is over") && line.contains(" 3.0")), "{text}");
}

#[test]
fn a_power_cut_leaves_what_was_synced_as_it_was_and_takes_the_rest() {
    let cut = "{ at = 2, lasting = 0.1, harm = { kind = 'power_cut', host = 'p-0', written_permille = 0, torn_permille = 0, \
               entries_lost_permille = 1000 } }";
    let Some(text) = under_faults("synced", include_str!("programs/synced.py"), cut) else { return };
    let expected = [
        "O_DSYNC b'new'",
        "O_SYNC b'new'",
        "RWF_DSYNC b'new'",
        "unsynced b'old'",
        "appended b'oldnew'",
        "msync b'new'",
        "mapped and fsync b'new'",
        "mapped and renamed b'new'",
        "mapped and sync b'new'",
        "mapped after msync b'new'",
        "mapped and unsynced b'old'",
        "names, kinds, links and times are the same: True",
        "is over",
    ];
    assert!(said(&text).ends_with(&expected), "{text}");
    assert!(text.contains("/data/mapped and unsynced has 3 bytes that are not what was written"), "{text}");
}

#[test]
fn a_filling_disk_takes_what_fits_and_whatever_makes_a_file_smaller_frees_room() {
    const SCRIPT: &str = "
import os, time
def fill():
    try:
        with open('/big', 'ab', buffering=0) as file: return file.write(bytes(60_000))
    except OSError as error: return error.strerror
def link(): os.link('/big', '/also'); os.remove('/also')
def replace(): open('/empty', 'w').close(); os.rename('/empty', '/big')
time.sleep(2)
for step in (list, list, link, lambda: os.remove('/big'), lambda: os.truncate('/big', 9), lambda: open('/big', 'w'), replace):
    step(); print(fill())";
    let full = "{ at = 1, lasting = 3, harm = { kind = 'disk_full', room_bytes = 100000 } }";
    let Some(text) = under_faults("room", SCRIPT, full) else { return };
    let (fits, refused) = ("60000", "No space left on device");
    assert_eq!(said(&text), [fits, "40000", refused, fits, fits, fits, fits, "is over"], "{text}");
}

#[test]
fn no_wait_is_short_by_a_clock_that_is_or_becomes_slow() {
    const SCRIPT: &str = "
import select, time
for wait in (time.sleep, time.sleep, lambda s: select.select([], [], [], s), lambda s: select.epoll().poll(s)):
    begun = time.monotonic_ns(); wait(1); print(0 <= time.monotonic_ns() - begun - 10**9 < 10**6)";
    let slow = "{ at = 0.5, lasting = 4.4, harm = { kind = 'clock_drift', host = 'p-0', ppm = -50000 } }";
    let Some(text) = under_faults("slow", SCRIPT, slow) else { return };
    assert_eq!(said(&text), ["True", "True", "True", "True", "is over"], "{text}");
}

#[test]
fn a_wait_by_a_slow_clock_ends_while_another_thread_works() {
    // Each sleeper wakes about 10 µs too early. For some, the first thread's work has already moved the clock by more.
    const SCRIPT: &str = "
import threading, time
lasted = []
def sleep(seconds):
    begun = time.monotonic(); time.sleep(seconds); lasted.append(time.monotonic() - begun >= seconds)
for n in range(20): threading.Thread(target=sleep, args=[1 + n / 200]).start()
time.sleep(0.9)
while len(lasted) < 20: time.monotonic()
print(all(lasted))";
    let slow = "{ at = 0.5, lasting = 4, harm = { kind = 'clock_drift', host = 'p-0', ppm = -20 } }";
    let Some(text) = under_faults("slow-and-busy", SCRIPT, slow) else { return };
    assert_eq!(said(&text), ["True", "is over"], "{text}");
}
