//! Programs are simulated inside a container with Docker's defaults. A seccomp filter and `unshare` imitate those.

#![cfg(target_os = "linux")]

use std::{process::Command, sync::Barrier, thread};

use dacapo_programs::prelude::*;

use crate::support::{
    stderr, stdout,
    trial::{Trial, said},
};

/// Its filter, a small `/dev/shm` with `noexec`, and a user that has no name and no home.
const DOCKER: &str = "mount -t tmpfs -o size=64m,noexec shm /dev/shm &&
    HOME=/proc exec unshare --map-user=54321 --map-group=54321 ./confined \"$@\"";

const NO_ROOM: &str = "mount -t tmpfs -o size=4m shm /dev/shm && mount --bind /dev/shm /var/tmp &&
    TMPDIR=/var/tmp exec \"$@\"";

const NO_EXECUTION: &str = "mount -t tmpfs -o noexec shm /dev/shm && mount --bind /dev/shm /var/tmp &&
    TMPDIR=/var/tmp exec \"$@\"";

fn inside(test: &str, container: &'static str) -> Trial {
    let mut trial = Trial::of(test);
    trial.compile("cc", "confined", include_str!("programs/confined.c")).expect("needs cc");
    trial.wrapper = vec!["unshare", "-rm", "sh", "-c", container, "sh"];
    trial
}

#[test]
fn addresses_and_files_are_the_same_in_a_container_and_outside() {
    const SOURCE: &str = r#"
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <unistd.h>
int main(int count, char **arguments) {
    int file = open("/large", O_RDWR | O_CREAT, 0600);
    printf("at %p %p %p %p %p", &count, arguments[0], main, printf, malloc(1));
    printf(" %p %p", malloc(1 << 20), mmap(0, 5 << 20, PROT_READ, MAP_PRIVATE, file, 0));
    printf(" %p\n", mmap(0, 5 << 20, PROT_READ, MAP_SHARED, file, 0));
}"#;
    const COMMAND: &str =
        "./dynamic; ./static; cksum /proc/self/maps; mkdir /new; stat -c %s /new; find /new -printf '%s\\n'";
    let mut trial = inside("addresses", DOCKER);
    for (compiler, name) in [("cc", "dynamic"), ("cc -static", "static")] {
        trial.compile(compiler, name, SOURCE).expect("needs cc");
    }
    let contained = trial.simulated(COMMAND);
    assert_eq!(said(&contained).iter().filter(|line| line.starts_with("at 0x")).count(), 2, "{contained}");
    trial.wrapper.clear();
    assert_eq!(said(&contained), said(&trial.simulated(COMMAND)));
}

#[test]
fn a_function_of_a_test_has_the_same_stack_and_heap_without_personality() {
    const NAME: &str = "program_container::a_function_of_a_test_has_the_same_stack_and_heap_without_personality";
    fn panic_with_addresses() {
        let boxed = Box::new(0);
        // With more threads than arenas, some allocate from the heap that the process has inherited.
        let all = Barrier::new(40);
        let allocate = || {
            let blocks = [1, 40, 100, 900, 5_000, 200_000].map(Vec::<u8>::with_capacity);
            all.wait();
            blocks.iter().map(|block| block.as_ptr().addr()).sum::<usize>()
        };
        let sum: usize = thread::scope(|scope| {
            [allocate; 40].map(|it| scope.spawn(it)).into_iter().map(|it| it.join().expect("ends")).sum()
        });
        panic!("<<{:p} {boxed:p} {sum:x}>>", &raw const boxed);
    }
    let simulation = Simulation::of_programs([program("p", 1, panic_with_addresses)])
        .workload(|draw, shape| shape.operations(draw, |_, _| Operation::get("p", "/")));
    let text = simulation.faults(Faults::calm()).try_check(seed(1)).expect_err("it panics").to_string();
    let (addresses, _) = text.split_once("<<").and_then(|(_, rest)| rest.split_once(">>")).expect(&text);
    if let Ok(outside) = std::env::var("ADDRESSES_OUTSIDE") {
        return assert_eq!(addresses, outside);
    }
    let trial = inside("function", DOCKER);
    // The supervisor looks at the folders of other runs, which leaves traces in its heap.
    for others in [":", "mkdir dacapo-disks-30-0 dacapo-disks-27000-0; export TMPDIR=/dev/shm/dacapo-disks-30-0"] {
        let machine = format!("mount -t tmpfs shm /dev/shm; cd /dev/shm; {others}; exec \"$@\"");
        let mut again = Command::new("unshare");
        again.args(["-rm", "sh", "-ec", &machine, "sh"]).arg(trial.scratch.join("confined"));
        again.arg(std::env::current_exe().expect("is known")).args(["--exact", NAME]);
        let output = again.env("ADDRESSES_OUTSIDE", addresses).output().expect("starts");
        assert!(stdout(&output).contains("1 passed"), "{}{}", stdout(&output), stderr(&output));
    }
}

#[test]
fn the_moved_stack_has_its_arguments_and_grows_up_to_its_limit() {
    const SOURCE: &str = r#"
#include <stdio.h>
#include <stdlib.h>
int down(int pages) { volatile char page[4096]; page[0] = 0; return pages ? down(pages - 1) + page[0] : 0; }
int main(int count, char **arguments) {
    char line[99] = "";
    arguments[0][0] = '!';
    fgets(line, sizeof line, fopen("/proc/self/cmdline", "r"));
    printf("%s %d\n", line, down(256 * atoi(arguments[1])));
}"#;
    let trial = inside("stack", DOCKER);
    trial.compile("cc", "deep", SOURCE).expect("needs cc");
    trial.prints_as_on_linux(
        "for limit in 1024 8192 32768 unlimited; do ulimit -Ss $limit; ./deep $(( ${limit#unlimited}0 / 12000 )); done; \
         /bin/echo $(seq 30000) | cksum",
    );
}

#[test]
fn in_a_container_a_program_has_a_name_and_room_and_runs_what_it_has_copied() {
    let text = inside("docker", DOCKER)
        .simulated("cp /usr/bin/id /id; /id -un; dd if=/dev/zero of=/large bs=1M count=70 status=none; wc -c < /large");
    assert_eq!(said(&text), ["nobody", "73400320", "is over"], "{text}");
}

#[test]
fn a_read_of_zeros_is_whole_however_long_it_takes() {
    let text = Trial::of("zeros").simulated("dd if=/dev/zero of=/dev/null bs=256M count=1 status=noxfer 2>&1");
    assert_eq!(said(&text), ["1+0 records in", "1+0 records out", "is over"], "{text}");
}

#[test]
fn an_unfit_real_folder_is_an_error_of_the_simulator_and_no_violation() {
    const SOURCE: &str = r#"
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>
int main(int count, char **arguments) {
    int file = open("/large", O_RDWR | O_CREAT, 0600), bytes = 8 << 20;
    unlink("/large"), ftruncate(file, bytes);
    if (*arguments[1] == 'm') memset(mmap(0, bytes, PROT_WRITE, MAP_SHARED, file, 0), 1, bytes);
    if (write(file, malloc(bytes), bytes) != bytes) abort();
}"#;
    let mut trial = inside("full", NO_ROOM);
    trial.compile("cc", "fill", SOURCE).expect("needs cc");
    let is_reported = |text: String| {
        assert!(text.contains("set TMPDIR") && !text.contains("VIOLATED") && !text.contains("panicked"), "{text}");
    };
    for command in ["./fill mapped", "./fill short", "dd if=/dev/zero of=/large bs=4k count=2k; rm /large"] {
        is_reported(trial.simulated(command));
    }
    assert_eq!(said(&trial.simulated("echo 2> /dev/null > /dev/full || echo full")), ["full", "is over"]);
    trial.write("large", &"x".repeat(5 << 20));
    trial.flags = vec!["--file".to_owned(), "p:/large=large".to_owned()];
    is_reported(trial.simulated("cksum /large"));
    assert_eq!(said(&trial.simulated("true")), ["is over"], "what is not opened takes no room");
    is_reported(inside("noexec", NO_EXECUTION).simulated("cp /usr/bin/id /id; /id"));
}

#[test]
fn trials_branch_from_snapshots_in_a_container() {
    let Some(python) = crate::support::programs::python() else { return };
    let trial = inside("branches", DOCKER);
    trial.write("club.py", include_str!("programs/club.py"));
    trial.write("compose.yaml", &format!("services: {{ app: {{ command: {python} -S club.py }} }}"));
    trial.write(
        "test.sh",
        r#"set -e; ask() { curl -fsSL --compressed -b /jar -c /jar "$@"; }
        ask app/login --data-urlencode "csrf=$(ask app/login | cut -d'"' -f6)" -d password=open-sesame
        ask app/votes -d ''; ask app/club"#,
    );
    let mut command = Command::new(trial.wrapper[0]);
    command.args(&trial.wrapper[1..]).arg(env!("CARGO_BIN_EXE_dacapo")).current_dir(trial.scratch.path());
    command.args(["sim", "--test", "sh test.sh", "--test-read", "POST /login", "--seeds", "1", "--verify", "--stats"]);
    let output = command.output().expect("starts");
    let text = stdout(&output) + &stderr(&output);
    assert!(text.contains("runs from snapshots") && !text.contains("could not use a snapshot"), "{text}");
    assert!(text.contains("votes is 1, expected 2"), "{text}");
}
