//! What installed programs have of containers: other C libraries, `/proc/PID`, root, and mounts. Hosts in images are tested in
//! `dacapo-programs`.

#![cfg(target_os = "linux")]

use std::{fs, process::Command};

use crate::support::{
    stdout,
    trial::{Trial, assert_prints, printed, said},
};

fn write_services(trial: &Trial, services: &str) {
    trial.write(
        "compose.yaml",
        &format!("services:{services}\nx-dacapo: {{ clients: {{ client: sleep 3 }}, lasting: 3s }}"),
    );
}

fn replay(seed: &str) -> [&str; 7] {
    ["replay", seed, "--trace", "--profile", "calm", "--compose", "compose.yaml"]
}

#[test]
fn the_library_needs_no_newer_glibc_than_2_17() {
    let text = Trial::of("roots-glibc").simulated("grep -aoE 'GLIBC_2.[0-9]+' $(cat /etc/ld.so.preload)");
    let newest = said(&text).iter().filter_map(|line| line.strip_prefix("GLIBC_2.")?.parse::<u32>().ok()).max();
    assert!(matches!(newest, Some(..=17)), "{text}");
}

#[test]
fn threads_are_switched_at_the_locks_of_musl_and_the_environment_stays() {
    const C: &str = r#"#include <pthread.h>
#include <stdio.h>
pthread_rwlock_t lock;
void *last;
int changes;
void *work(void *me) {
    for (int n = 0; n < 300; n++) {
        pthread_rwlock_wrlock(&lock);
        changes += last != me, last = me;
        pthread_rwlock_unlock(&lock);
    }
}
int main(int count, char **words, char **variables) {
    pthread_t other;
    pthread_create(&other, 0, work, "other"), work("first"), pthread_join(other, 0);
    while (*variables) printf("<%s>", *variables++);
    puts(changes > 2 ? " interleaved" : "");
}"#;
    let trial = Trial::of("roots-musl");
    let Some(()) = trial.compile("musl-gcc", "locks", C) else { return };
    write_services(&trial, "\n  p: { command: env -i A=1 B=2 ./locks }");
    assert!((1..10).any(|seed| printed(&trial, &replay(&seed.to_string())).1.contains("p-0 <A=1><B=2> interleaved")));
}

#[test]
fn a_thread_with_a_small_stack_works_with_paths() {
    const C: &str = r#"#include <fcntl.h>
#include <pthread.h>
#include <stdio.h>
#include <sys/syscall.h>
#include <unistd.h>
char stack[256 << 10], entries[4096];
void *work(void *none) {
    open("/tmp/a", O_CREAT, 0600), rename("/tmp/a", "/var/b"), fsync(open("/etc", 0)), open("/dev/stdout", O_WRONLY);
    syscall(SYS_getdents64, open("/etc", 0), entries, sizeof entries);
}
int main() {
    pthread_attr_t with;
    pthread_t thread;
    pthread_attr_init(&with), pthread_attr_setstack(&with, stack, sizeof stack);
    pthread_create(&thread, &with, work, 0), pthread_join(thread, 0);
    int unused = 0;
    while (!stack[unused]) unused++;
    printf("%d\n", 256 - unused / 1024);
}"#;
    let trial = Trial::of("roots-stack");
    let Some(()) = trial.compile("cc -Wl,-z,now", "stack", C) else { return };
    let text = trial.simulated("./stack");
    assert!(said(&text)[0].parse::<u32>().is_ok_and(|kib| kib < 24), "{text}");
}

#[test]
fn the_processes_of_a_host_see_each_other_and_no_real_one() {
    const SCRIPT: &str = "ln -s /bin/sleep /tmp/nap; cd /etc; /tmp/nap 9 & sleep 1
echo /proc/[0-9]*; cut -d' ' -f1-4 /proc/$!/stat; tr '\\0' + < /proc/$!/cmdline; realpath /proc/$!/cwd /proc/self/cwd
echo $(ls /proc/$!/fd)
(echo to the first > /proc/1/fd/1) > /dev/null; kill $!; wait; [ -e /proc/$! ] || echo gone";
    let text = Trial::of("roots-proc").simulated(SCRIPT);
    let lines =
        ["/proc/1 /proc/3", "3 (nap) S 1", "/tmp/nap+9+/etc", "/etc", "0 1 2", "to the first", "gone", "is over"];
    assert_eq!(said(&text), lines, "{text}");
}

#[test]
fn a_service_that_starts_as_root_is_root_whoever_runs_the_test() {
    let trial = Trial::of("roots-root");
    trial.write(
        "s.sh",
        "cd /tmp; mkdir -m 0 d; umask 777; echo a > d/f; echo b >> d/f; chown 5:6 d/f
         echo $(cat d/f; stat -c %u:%g/%a d d/f; setpriv --reuid 7 --regid 7 --clear-groups --bounding-set -all id -u)",
    );
    write_services(&trial, "\n  p: { command: sh s.sh, user: '0:0' }");
    let mut other = Command::new("unshare");
    other.args(["--map-user=54321", "--map-group=54321", env!("CARGO_BIN_EXE_dacapo")]).args(replay("1"));
    let output = other.current_dir(trial.scratch.path()).output().expect("starts");
    if output.stderr.starts_with(b"unshare:") {
        return dacapo_testkit::skip("this machine allows no user namespace");
    }
    assert!(stdout(&output).contains("a b 0:0/0 5:6/0 7"), "{output:?}");
}

#[test]
fn installed_programs_share_volumes_through_links_but_neither_tmp_nor_a_tmpfs() {
    const SERVICES: &str = "
  one:
    command: touch /var/run/app/shared /tmp/in/below /tmp/private /cache/private /bound/copied
    volumes: [both:/var/run/app, /tmp/in, './source:/bound:ro']
    tmpfs: /cache:size=1m
  two:
    command: sh -c 'echo finds $$(find /run/app /tmp/in /tmp/private /cache /else -type f; stat -fc %T /cache)'
    volumes: [{ type: tmpfs, target: /cache }, ./source:/else]
    volumes_from: [one]
    depends_on: { one: { condition: service_completed_successfully } }";
    const PREPARED: &str = "
  three:
    command: sh -c 'echo keeps $$(ls /tmp/made)'
    volumes: [other:/data]
    scale: 2
    x-dacapo: { prepare: [touch /tmp/made] }";
    let trial = Trial::of("roots-mounts");
    fs::create_dir(trial.scratch.join("source")).expect("can be made");
    write_services(&trial, SERVICES);
    let expected = [
        "finds /run/app/shared /tmp/in/below tmpfs",
        "writable for an installed program: /bound (one)",
        "has a copy: /bound (one), /else (two)",
    ];
    assert_prints(&printed(&trial, &replay("1")), 0, &expected);
    write_services(&trial, PREPARED);
    assert_prints(&printed(&trial, &replay("1")), 0, &["three-1 keeps /tmp/made"]);
}
