//! Hosts of several processes, and programs of every linkage. Where it can be, Linux itself is the judge: a program has to
//! print under simulation what it prints without.

#![cfg(target_os = "linux")]

use crate::support::{
    programs::python,
    stdout,
    trial::{Trial, WORKLOAD, said},
};

/// Executes its arguments under a filter with which no other filter can be installed.
const REFUSES_FILTERS: &str = r"
#include <errno.h>
#include <linux/filter.h>
#include <linux/seccomp.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <unistd.h>
int main(int count, char **arguments) {
    struct sock_filter steps[] = {
        BPF_STMT(BPF_LD | BPF_ABS, 0), BPF_JUMP(BPF_JMP | BPF_JEQ, SYS_prctl, 0, 3),
        BPF_STMT(BPF_LD | BPF_ABS, 16), BPF_JUMP(BPF_JMP | BPF_JEQ, PR_SET_SECCOMP, 0, 1),
        BPF_STMT(BPF_RET, SECCOMP_RET_ERRNO | EINVAL), BPF_STMT(BPF_RET, SECCOMP_RET_ALLOW)};
    prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0), prctl(PR_SET_SECCOMP, 2, &(struct sock_fprog){6, steps});
    return execv(arguments[1], arguments + 1);
}";

#[test]
fn processes_do_what_they_do_on_linux_however_they_are_linked() {
    let trial = Trial::of("linkage");
    let compilers = ["cc", "cc -static", "musl-gcc", "cc -no-pie", "cc -static-pie", "musl-gcc -static"];
    for &compiler in dacapo_testkit::repeats(&compilers[..3], &compilers) {
        let Some(()) = trial.compile(compiler, "tree", include_str!("programs/tree.c")) else { return };
        trial.prints_as_on_linux("./tree");
    }
}

#[test]
fn each_kind_of_descriptor_is_duplicated_inherited_sent_and_closed_as_on_linux() {
    let trial = Trial::of("descriptors");
    let Some(()) = trial.compile("cc", "descriptors", include_str!("programs/descriptors.c")) else { return };
    let text = trial.prints_as_on_linux("./descriptors");
    assert!(!text.contains("BROKEN") && !text.contains("refused "), "{text}");
}

#[test]
fn a_bad_pointer_gives_efault_through_exports_as_through_the_trap() {
    let trial = Trial::of("pointers");
    for compiler in ["cc", "cc -static"] {
        let Some(()) = trial.compile(compiler, "pointers", include_str!("programs/pointers.c")) else { return };
        trial.prints_as_on_linux("./pointers");
    }
}

#[test]
fn shells_do_what_they_do_on_linux() {
    let trial = Trial::of("shell");
    trial.write("tree.sh", include_str!("programs/tree.sh"));
    trial.prints_as_on_linux("sh tree.sh; bash tree.sh; bash -c 'cat <(echo substituted)'");
}

#[test]
fn python_starts_processes_as_it_does_on_linux() {
    let (trial, Some(python)) = (Trial::of("python"), python()) else { return };
    trial.write("tree.py", include_str!("programs/tree.py"));
    trial.prints_as_on_linux(&format!("{python} -S tree.py"));
}

#[test]
fn without_a_filter_glibc_is_simulated_with_a_warning_and_static_programs_are_refused() {
    let mut trial = Trial::of("unfiltered");
    trial.wrapper.push("./unfiltered");
    let source = include_str!("programs/tree.c");
    for (compiler, name, source) in
        [("cc", "unfiltered", REFUSES_FILTERS), ("cc", "tree", source), ("cc -static", "alone", source)]
    {
        let Some(()) = trial.compile(compiler, name, source) else { return };
    }
    assert!(trial.prints_as_on_linux("./tree").contains("refused the filter of system calls"));
    let text = trial.simulated("./alone");
    assert!(text.contains("refused a program without glibc's loader") && !text.contains("exit 700"), "{text}");

    let mut doctor = std::process::Command::new(trial.scratch.join("unfiltered"));
    doctor.args([env!("CARGO_BIN_EXE_dacapo"), "doctor"]).env("DACAPO_CONTAINER_TOOL", "none");
    let text = stdout(&doctor.current_dir(trial.scratch.path()).output().expect("starts"));
    assert!(text.starts_with("partly ready: ") && text.contains("seccomp is refused"), "{text}");
    assert!(!text.contains("limits."), "no bus is set up: {text}");
}

#[test]
fn a_child_that_crashes_fails_the_run_and_one_that_is_killed_does_not() {
    let trial = Trial::of("crash");
    for (signal, number) in [("SEGV", 11), ("BUS", 7), ("ILL", 4), ("FPE", 8), ("ABRT", 6)] {
        let text = trial.simulated(&format!("sleep 9 & sleep 1; kill -{signal} $!; sleep 1"));
        assert!(
            text.contains("VIOLATED no_panic") && text.contains(&format!("(sleep): it died of signal {number}")),
            "{text}"
        );
    }
    assert!(trial.simulated("sleep 9 & sleep 1; kill -KILL $!; sleep 1").contains("VIOLATED goes_on"));
}

#[test]
fn a_server_that_goes_to_the_background_is_a_usage_error() {
    let (trial, Some(python)) = (Trial::of("daemon"), python()) else { return };
    trial.write("w.lua", &format!("{WORKLOAD} bus:faults({{ {{ at = 0, lasting = 0.001, pause = 'p-0' }} }})"));
    let listens = "import os, socket, time; s = socket.create_server(('', 80)); time.sleep(0.01)";
    let text = trial.simulated(&format!("exec {python} -S -c \"{listens}; os.fork() or time.sleep(99)\""));
    assert!(text.contains("p-0 goes to the background") && !text.contains("VIOLATED"), "{text}");
}

#[test]
fn a_file_that_is_written_after_an_exec_is_known_to_power_cuts() {
    let trial = Trial::of("cut");
    trial.write("w.lua", &format!("{WORKLOAD} bus:faults({{ {{ at = 1, lasting = 0.1, power_cut = 'p-0' }} }})"));
    let first = "ulimit -n 64; seq 3 > /kept; sync; echo synced; sleep 9";
    let text = trial.simulated(&format!("[ -e /kept ] || {{ {first}; }}; paste -s -d , /kept"));
    assert!(said(&text).ends_with(&["1,2,3", "is over"]), "{text}");
}

#[test]
fn a_user_is_a_number_that_can_be_given_up() {
    let trial = Trial::of("users");
    let inner =
        "id -u; id -G; touch /file; stat -c %u /file; setpriv --reuid 0 true 2> /dev/null || echo never root again";
    let text = trial.simulated(&format!("setpriv --reuid 4242 --regid 4242 --groups 7,8 sh -c '{inner}'"));
    assert_eq!(said(&text), ["4242", "4242 7 8", "4242", "never root again", "is over"], "{text}");
}

#[test]
fn the_counter_of_the_processor_always_moves_and_hosts_that_start_together_have_other_clocks() {
    const SOURCE: &str = r#"
    #include <stdio.h>
    #include <time.h>
    #include <unistd.h>
    int main(void) {
        struct timespec now;
        clock_gettime(CLOCK_REALTIME, &now);
    #ifdef __x86_64__
        if (__builtin_ia32_rdtsc() == __builtin_ia32_rdtsc()) return 1;
    #endif
        printf("at %ld\n", now.tv_nsec / 1000), fflush(stdout), sleep(1), puts("is over"), fflush(stdout), pause();
    }"#;
    let trial = Trial::of("clocks");
    let Some(()) = trial.compile("cc -static", "clock", SOURCE) else { return };
    let flags = ["replay", "1", "--trace", "--profile", "calm", "--program", "p:3=./clock", "--workload", "w.lua"];
    let text = stdout(&crate::support::run(trial.scratch.path(), &flags));
    let times: std::collections::BTreeSet<_> =
        text.lines().filter_map(|line| Some(line.split_once("  at ")?.1)).collect();
    assert_eq!(times.len(), 3, "{text}");
}

#[cfg(target_arch = "x86_64")]
#[test]
fn a_loop_without_calls_gives_way_unless_it_counts() {
    const SOURCE: &str = r#"
    #include <pthread.h>
    #include <stdio.h>
    #include <sys/mman.h>
    #include <unistd.h>
    static volatile int *flag;
    static void *raise_flag(void *_) { for (int n = 0; n < 50; n++) usleep(10000); ++*flag; return 0; }
    int main(int arguments) {
        while (arguments == 3) {}
        pthread_t thread;
        flag = mmap(0, 8, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
        pthread_create(&thread, 0, raise_flag, 0);
        if (arguments == 2) {
            while (*flag == 0 && __sync_fetch_and_add(flag + 1, 1) < 20000000) {}
            return printf("the flag is %d\n", *flag);
        }
        while (*flag == 0) {}
        if (fork() == 0) raise_flag(0), _exit(0);
        while (*flag == 1) {}
        puts("both have run");
    }"#;
    let trial = Trial::of("spin");
    let Some(()) = trial.compile("cc", "spin", SOURCE) else { return };
    let text = trial.simulated("./spin");
    assert_eq!(
        said(&text),
        ["a thread waits in a loop without any call, and gives way", "both have run", "is over"],
        "{text}"
    );
    assert_eq!(said(&trial.simulated("./spin counts")), ["the flag is 0", "is over"]);
    let text = trial.simulated("exec ./spin all alone").split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(text.contains("p-0: it did not stop to compute") && text.contains("/spin+0x"), "{text}");
}
