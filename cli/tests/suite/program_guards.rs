//! A simulated program reaches nothing of the real machine. Each test runs in namespaces of its own, as their root, against
//! files and listeners that it has made.

#![cfg(target_os = "linux")]

use std::{fs, process::Command};

use crate::support::{
    Scratch,
    programs::{python, scratch},
    skip, stderr, stdout,
};

const WORKLOAD: &str = r#"
bus:workload(function(_, _, seconds) return { { at = seconds - 0.1, service = "p", path = "/" } } end)
bus:invariant("goes_on", function(seen) return seen.text ~= "has tried" end)"#;

/// Process 1 of the namespaces: it listens, holds a lock, runs the seed twice, and says what has changed.
const OUTSIDE: &str = r#"
import fcntl, os, select, socket, subprocess, sys
here, (dacapo, program) = os.getcwd(), sys.argv[1:]
precious = open("precious", "w+"); precious.write("precious"); precious.flush(); fcntl.flock(precious, fcntl.LOCK_EX)
datagram, abstract = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM), socket.socket(socket.AF_UNIX)
datagram.bind(here + "/datagram"); abstract.bind("\0" + here); abstract.listen()
def state():
    file = os.stat("precious")
    return (file.st_mode, file.st_mtime_ns, file.st_ctime_ns, open("precious").read(), select.select([datagram, abstract], [], [], 0)[0],
            os.nice(0), os.sched_getaffinity(0), open("/proc/1/limits").read(), socket.gethostname(), open("/proc/sysvipc/shm").read())
before = state()
run = [dacapo, "replay", "1", "--profile", "calm", "--workload", "w.lua", "--trace", "--program", f"p={program} {here}"]
first, second = (subprocess.run(run, capture_output=True, text=True) for _ in range(2))
traces = [[line for line in it.stdout.splitlines() if " p-0 " in line] for it in (first, second)]
print(first.stdout, first.stderr, "untouched" if state() == before else state(), "equal" if traces[0] == traces[1] else second.stdout)
"#;

/// The trace of a program, and what became of the machine around it; none where there are no namespaces.
fn tried(scratch: &Scratch, python: &str, program: &str) -> Option<String> {
    let apart = |command: &[&str]| {
        let mut unshare = Command::new("unshare");
        unshare.args(["-Urpfniu", "--kill-child", "--mount-proc"]).args(command).current_dir(scratch.path()).output()
    };
    if !apart(&["true"]).is_ok_and(|output| output.status.success()) {
        skip("no namespaces can be made here");
        return None;
    }
    fs::write(scratch.join("w.lua"), WORKLOAD).expect("can be written");
    let output = apart(&[python, "-c", OUTSIDE, env!("CARGO_BIN_EXE_dacapo"), program]).expect("starts");
    let text = stdout(&output) + &stderr(&output);
    assert!(text.contains("has tried") && text.trim_end().ends_with("untouched equal"), "{text}");
    Some(text)
}

#[test]
fn calls_that_would_reach_the_machine_are_simulated_or_refused_by_name() {
    let Some(python) = python() else { return };
    let scratch = scratch("closed");
    fs::write(scratch.join("closed.py"), include_str!("programs/closed.py")).expect("can be written");
    let Some(text) = tried(&scratch, &python, &format!("{python} -S closed.py")) else { return };
    for line in [
        "lock = None",
        "link = EXDEV",
        "descriptor = ('changed', '0o100777', 7.0)",
        "device = EPERM",
        "datagram = ENOENT",
        "abstract = ECONNREFUSED",
        r"own abstract = (b'\x00own', b'heard')",
        "own path = b'heard'",
        "priority = 17",
        "limit = (1234, 1234)",
        "group = (1, 1, '1')",
        "host name = EPERM",
        "shared memory = 1",
        "queue = ENOSYS",
        "unknown = ENOSYS",
        "ioctl = ENOTTY",
        "fcntl = EINVAL",
        "prctl = EINVAL",
        "interfaces = ('127.0.0.1', '10.0.1.0')",
        "proc = ['1', 'cpuinfo', 'filesystems', 'loadavg', 'meminfo', 'mounts', 'net', 'self', 'stat', 'sys', 'uptime', 'version']",
        "withheld = ENOENT",
        "the real machine's /proc/net/dev",
        "hidden = [False, False, False, False]",
        "figures = (52, ",
        "sethostname",
        "msgget",
        "system call 499",
        "ioctl 35092",
        "fcntl 1024",
        "prctl 26",
    ] {
        assert!(text.contains(line), "{line} is not in\n{text}");
    }
}

#[test]
fn the_constructors_of_a_program_and_of_its_libraries_are_simulated() {
    const EARLY: &str = r#"
    #include <stdio.h>
    #include <time.h>
    __attribute__((constructor)) static void early(void) {
        FILE *file = fopen(PRECIOUS, "a");
        fputs("!", file), fclose(file);
        printf("early at %ld\n", time(0) / 86400), fflush(stdout);
    }"#;
    const MAIN: &str = r#"
    #include <unistd.h>
    int main(void) { puts("has tried"), fflush(stdout); for (;;) sleep(1000); }"#;
    let Some(python) = python() else { return };
    let scratch = scratch("closed-early");
    let here = scratch.path().display();
    let early = EARLY.replace("PRECIOUS", &format!("\"{here}/precious\""));
    fs::write(scratch.join("early.c"), &early)
        .and_then(|()| fs::write(scratch.join("main.c"), early + MAIN))
        .expect("is ours");
    let build =
        format!("cc -shared -fPIC -o libearly.so early.c && cc -o main main.c -Wl,--no-as-needed {here}/libearly.so");
    let built = Command::new("sh").args(["-c", &build]).current_dir(scratch.path()).output().expect("starts");
    assert!(built.status.success(), "{built:?}");
    let Some(text) = tried(&scratch, &python, "./main") else { return };
    assert!(text.matches("early at 20454").count() >= 2, "both see the first day of 2026:\n{text}");
}
