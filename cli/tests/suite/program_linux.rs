//! What Linux always does, holds for simulated programs. What it may do is found in `examples/mistakes`.

#![cfg(target_os = "linux")]

use crate::support::{
    code,
    programs::python,
    run, stdout,
    trial::{Trial, WORKLOAD, said},
};

/// It accepts connections, and reads whatever comes.
const PEER: &str = "
import socket, threading
def read(one):
    while one.recv(1 << 20): pass
listener = socket.create_server(('', 81))
while True: threading.Thread(target=read, args=[listener.accept()[0]]).start()";

const CALLER: &str = "
import errno, select, socket, time
from socket import *
began = time.monotonic()
def until(seconds): time.sleep(began + seconds - time.monotonic())
def connected(*options):
    one = create_connection(('q', 81))
    for option in options: one.setsockopt(*option)
    return one
def end(one, seconds):
    if not select.select([one], [], [], seconds)[0]: return 'silent'
    return errno.errorcode[one.getsockopt(SOL_SOCKET, SO_ERROR)], int(time.monotonic() - began)
KEEPS_ALIVE = [(SOL_SOCKET, SO_KEEPALIVE, 1), (6, TCP_KEEPIDLE, 2), (6, TCP_KEEPINTVL, 1), (6, TCP_KEEPCNT, 3)]
until(0.4)
";

/// What a script says that talks to `q` under these faults.
fn with_peer(test: &str, script: &str, faults: &str) -> Option<Vec<String>> {
    let (mut trial, python) = (Trial::of(test), python()?);
    trial.write("peer.py", PEER);
    trial.write("script.py", &format!("{CALLER}{script}"));
    trial.write("w.lua", &format!("{WORKLOAD} bus:faults({{ {faults} }})"));
    trial.flags = vec!["--program".to_owned(), format!("q={python} -S peer.py")];
    Some(said(&trial.simulated(&format!("{python} -S -u script.py"))).into_iter().map(str::to_owned).collect())
}

#[test]
fn a_peer_that_has_lost_its_power_says_nothing_until_it_is_spoken_to() {
    const SCRIPT: &str = "
plain, probing = connected(), connected(*KEEPS_ALIVE)
print(end(probing, 9), end(plain, 2)); plain.send(b'?'); print(end(plain, 2))";
    let Some(said) = with_peer("silent", SCRIPT, "{ at = 1, lasting = 0.5, power_cut = 'q-0' }") else { return };
    assert_eq!(said, ["('ECONNRESET', 2) silent", "('ECONNRESET', 4)", "is over"]);
}

#[test]
fn a_partition_fills_the_senders_buffer_and_ends_connections_that_have_a_time_out() {
    const SCRIPT: &str = "
plain, probing, impatient = connected(), connected(*KEEPS_ALIVE), connected((6, TCP_USER_TIMEOUT, 2000))
until(1.2); impatient.send(b'?'); plain.settimeout(0.3); sent = 0
try:
    while sent < 16 << 20: sent += plain.send(bytes(1 << 20))
except TimeoutError: print(sent >> 20, 'MiB')
print(end(impatient, 9), end(probing, 9))
plain.settimeout(None); plain.sendall(bytes(8 << 20)); print(time.monotonic() - began > 7)";
    let Some(said) = with_peer("full", SCRIPT, "{ at = 1, lasting = 6, cut = { 'p-0', 'q-0' } }") else { return };
    assert_eq!(said, ["3 MiB", "('ETIMEDOUT', 3) ('ETIMEDOUT', 5)", "True", "is over"]);
}

#[test]
fn only_a_reboot_begins_the_monotonic_clock_and_the_boot_id_anew() {
    let trial = Trial::of("reboot");
    let faults = "{ at = 1, lasting = 0.1, crash = 'p-0' }, { at = 2, lasting = 0.1, power_cut = 'p-0' }";
    trial.write("w.lua", &format!("{WORKLOAD} bus:faults({{ {faults} }})"));
    let text = trial.simulated("echo life $(cut -d. -f1 /proc/uptime) $(cat /proc/sys/kernel/random/boot_id); sleep 2");
    let boots: Vec<_> =
        said(&text).into_iter().filter_map(|line| line.strip_prefix("life ")?.split_once(' ')).collect();
    let [("1000", first), ("1001", killed), ("5", rebooted)] = boots[..] else { panic!("{text}") };
    assert!(first == killed && first != rebooted, "{text}");
}

#[test]
fn a_fault_can_wait_for_a_write_a_sync_or_a_rename() {
    const SCRIPT: &str = "
import os
if os.path.exists('/a'): raise SystemExit(print(sorted(os.listdir('/a')), os.path.getsize('/a/' + min(os.listdir('/a')))))
os.mkdir('/a'); file = os.open('/a/0', os.O_CREAT | os.O_WRONLY)
for n in range(9): os.write(file, b'x'); os.fsync(file); os.rename(f'/a/{n}', f'/a/{n + 1}')";
    let (trial, Some(python)) = (Trial::of("aimed"), python()) else { return };
    trial.write("script.py", SCRIPT);
    trial.write("w.lua", &format!("{WORKLOAD} bus:faults({{ {{ at = 9, lasting = 0.1, crash = 'p-0' }} }})"));
    let text = trial.simulated(&format!("{python} -S -B -u script.py"));
    let saved = text
        .lines()
        .find_map(|line| line.strip_prefix("saved")?.rsplit(' ').next())
        .unwrap_or_else(|| panic!("{text}"));
    let bug: serde_json::Value =
        serde_json::from_str(&std::fs::read_to_string(trial.scratch.join(saved)).unwrap()).unwrap();
    // Making the file is the first write.
    for (point, left) in [("write", "['2'] 3"), ("sync", "['3'] 4"), ("rename", "['4'] 4")] {
        let mut plan = bug["plan"].clone();
        plan["faults"][0]["trigger"] = serde_json::json!({ "on": { "host": "p-0", "point": point, "nth": 4 } });
        trial.write("plan.json", &plan.to_string());
        let text = stdout(&run(trial.scratch.path(), &["replay", "plan.json", "--trace"]));
        assert!(said(&text).ends_with(&[left, "is over"]), "{point}: {text}");
    }
}

#[test]
fn a_folder_that_nobody_has_made_appears_and_is_a_gap() {
    const SCRIPT: &str = "
import os, socket
os.makedirs('/made/by/it'); open('/nobodys/file', 'w')
listener = socket.create_server(('', 80))
while True:
    with listener.accept()[0] as one: one.recv(999); one.send(b'HTTP/1.1 204 -\\r\\n\\r\\n')";
    let (trial, Some(python)) = (Trial::of("folder"), python()) else { return };
    trial.write("script.py", SCRIPT);
    let program = format!("p={python} -S script.py");
    let flags = ["sim", "--seeds", "1", "--profile", "calm", "--program", &program, "--workload", "w.lua"];
    let words = |output| stdout(output).split_whitespace().collect::<Vec<_>>().join(" ");
    let (warned, strict) =
        (run(trial.scratch.path(), &flags), run(trial.scratch.path(), &[&flags[..], &["--strict"]].concat()));
    assert!(
        code(&warned) == 0 && words(&warned).contains("p-0 uses the directory /nobodys without making it"),
        "{warned:?}"
    );
    assert!(!words(&warned).contains("/made"), "{warned:?}");
    assert!(code(&strict) == 3 && words(&strict).contains("p-0 uses the directory /nobodys"), "{strict:?}");
}

#[test]
fn an_option_without_effect_is_named_and_a_harmless_one_is_not() {
    let (trial, Some(python)) = (Trial::of("options"), python()) else { return };
    let script = "from socket import *; a = socket(); a.setsockopt(6, TCP_NODELAY, 1); a.setsockopt(1, SO_RCVLOWAT, 9)";
    let text = trial.simulated(&format!("{python} -S -c '{script}'"));
    let named: Vec<_> = text.lines().filter(|line| line.contains("step") && line.contains("socket option")).collect();
    assert!(matches!(named[..], [one] if one.ends_with("refused the effect of socket option SO_RCVLOWAT")), "{text}");
}

#[test]
fn sectors_are_noise_only_if_that_is_asked_for() {
    const SOURCE: &str = r#"
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>
int main(void) {
    char sector[512];
    int file = open("/file", O_RDWR | O_CREAT, 0600);
    for (int n = 0; n < 64; n++) {
        if (pread(file, sector, 512, n * 512) == 512 && memcmp(sector, sector + 1, 511)) dprintf(1, "is over\n");
        pwrite(file, memset(sector, 1, 512), 512, n * 512);
    }
    sync();
    for (int n = 0; n < 64; n++) pwrite(file, memset(sector, 2, 512), 512, n * 512);
    pause();
}"#;
    let trial = Trial::of("noise");
    let Some(()) = trial.compile("cc", "sectors", SOURCE) else { return };
    let has_noise = |faults| {
        let flags = ["--program", "p=./sectors", "--workload", "w.lua", "--ready-within", "0s", "--faults", faults];
        let output = run(trial.scratch.path(), &[&["replay", "1", "--trace"][..], &flags].concat());
        assert!(stdout(&output).contains("after the power cut, /file"), "{output:?}");
        stdout(&output).contains("VIOLATED goes_on")
    };
    assert_eq!(["power-cut", "sector-noise"].map(has_noise), [false, true]);
}

#[test]
fn time_passes_while_two_threads_take_turns_to_ask_for_what_a_third_is_to_do() {
    const SOURCE: &str = r#"
#include <pthread.h>
#include <semaphore.h>
#include <stdio.h>
#include <unistd.h>
sem_t turns[2];
volatile int is_done;
void *ask(void *own) {
    while (!is_done) { sem_post(&turns[!own]); sem_wait(&turns[!!own]); }
    sem_post(&turns[!own]);
    return 0;
}
int main() {
    pthread_t one, other;
    pthread_create(&one, 0, ask, 0); pthread_create(&other, 0, ask, &one);
    usleep(5000); is_done = 1;
    pthread_join(one, 0); pthread_join(other, 0); puts("both have ended");
}"#;
    let trial = Trial::of("ping-pong");
    let Some(()) = trial.compile("cc", "turns", SOURCE) else { return };
    let text = trial.simulated("./turns");
    assert_eq!(said(&text), ["both have ended", "is over"], "{text}");
}
