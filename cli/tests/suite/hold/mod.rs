//! A replay holds, and a person looks inside: with commands, a copy of a disk, gdb and pdb.

#![cfg(target_os = "linux")]

use std::{fs, os::unix::fs::MetadataExt as _, process::Command};

use dacapo_programs::{Operation, Simulation, executable, seeds};

use crate::support::{
    code, dacapo,
    programs::python,
    run, skip, stderr, stdout,
    trial::{Trial, assert_prints},
};

/// A folder with programs.
struct System(Trial);

impl System {
    fn of(test: &str, programs: &[&str]) -> Self {
        let mut trial = Trial::of(&format!("hold-{test}"));
        let flags = ["--profile", "calm", "--workload", "w.lua", "--directory", "p:."];
        trial.flags = programs.iter().flat_map(|it| ["--program", it]).chain(flags).map(str::to_owned).collect();
        Self(trial)
    }

    fn counter(test: &str) -> Option<Self> {
        let system = Self::of(test, &["p=./counter"]);
        system.0.compile(r#"unoptimized() { cc "$@" -g -O0; }; unoptimized"#, "counter", include_str!("counter.c"))?;
        Some(system)
    }

    /// The exit code and all output of a replay with these further arguments and this input.
    fn replay(&self, arguments: &str, input: &str) -> (i32, String) {
        self.0.write("input", input);
        let input = fs::File::open(self.0.scratch.join("input")).expect("is there");
        self.finish(dacapo(self.0.scratch.path()).stdin(input), arguments)
    }

    /// Runs the command in a terminal, with pairs of what is awaited and what is then typed.
    fn typed(&self, arguments: &str, dialogue: &[(&str, &str)]) -> Option<(i32, String)> {
        let (mut typist, dialogue) = (Command::new(python()?), serde_json::json!(dialogue).to_string());
        typist.args(["-c", include_str!("typist.py"), &dialogue, env!("CARGO_BIN_EXE_dacapo")]);
        Some(self.finish(typist.current_dir(self.0.scratch.path()).env("TERM", "dumb"), arguments))
    }

    fn finish(&self, command: &mut Command, arguments: &str) -> (i32, String) {
        command.args(["replay", "1"]).args(&self.0.flags).args(shlex::split(arguments).expect("are words"));
        let output = command.output().expect("starts");
        (code(&output), stdout(&output) + &stderr(&output))
    }
}

fn word_after<'a>(text: &'a str, label: &str) -> &'a str {
    text.split_whitespace().skip_while(|word| *word != label).nth(1).unwrap_or_else(|| panic!("no {label} in {text}"))
}

#[test]
fn a_run_holds_at_the_times_and_steps_of_its_logs_and_goes_on_unchanged() {
    let Some(system) = System::counter("moments") else { return };
    let read = |file: &str| fs::read_to_string(system.0.scratch.join(file)).expect("is there");
    let (_, report) = system.replay("", "");
    assert!(report.contains(&format!("replay {} --hold", word_after(&report, "saved"))), "{report}");
    let log = read(&word_after(&report, "logs").replace('*', "p-0"));
    let step = log.lines().find(|line| line.ends_with("stored 12")).and_then(|line| line.split_whitespace().nth(1));
    let input =
        format!("copy p one\ncopy p one\ncopy x y\nc 1\nc {}\ncopy p-0 two\ncontinue\n", step.expect("is logged"));
    let refusals = ["is not empty", "no host x; it has: p-0", "past that already"];
    let held = system.replay("--hold 0.55s", &input);
    assert_prints(&held, 1, &refusals);
    assert_eq!(word_after(&held.1, "fingerprint"), word_after(&report, "fingerprint"));
    assert_eq!([read("one/run/count"), read("two/run/count")], ["count=5\n", "count=12\n"]);
    let copy = system.0.scratch.join("one");
    assert!(copy.join("run/count").metadata().expect("is there").mtime() < 1 << 32);
    let directory = copy.join(system.0.scratch.path().strip_prefix("/").expect("is absolute"));
    assert_eq!(fs::read_dir(directory).expect("is there").count(), 0, "a deleted file leaves nothing");
    assert_prints(&system.replay("--hold 1h", ""), 2, &["before it could hold"]);
    assert_prints(&system.replay("--hold soon", ""), 2, &["cannot hold at `soon`"]);
}

#[test]
fn a_command_has_its_input_output_and_exit_code_also_in_a_host_that_has_crashed() {
    let Some(system) = System::counter("exec") else { return };
    assert_prints(
        &system.replay("--hold 0.55s -- exec p sh", "cat /run/count; uname -n; exit 7"),
        7,
        &["count=5\np-0\n"],
    );
    let input = "exec p cat /run/count\ncontinue\nexec p nothing\n";
    assert_prints(&system.replay("--hold", input), 127, &["count=20", "cannot go on", "cannot run nothing"]);
}

#[test]
fn a_command_reaches_servers_while_their_callers_stand_still() {
    const SERVER: &str = "
import socket
listener, count = socket.create_server(('', 80)), 0
while True:
    with listener.accept()[0] as one: count += 1; one.send(b'%d' % count)";
    const CALLER: &str = "
import socket, time
def ask(): time.sleep(0.01); return int(socket.create_connection(('q', 80)).recv(9))
while __name__ == '__main__': ask()";
    let Some(python) = python() else { return };
    let programs = [("q", "server.py"), ("r", "caller.py")].map(|(name, file)| format!("{name}={python} -S {file}"));
    let system = System::of("frozen", &["p=/bin/sleep 99", &programs[0], &programs[1]]);
    system.0.write("server.py", SERVER);
    system.0.write("caller.py", CALLER);
    let script = "from caller import *; first = ask(); time.sleep(0.2); print(first > 5, ask() - first)";
    assert_prints(&system.replay(&format!("--hold 1s -- exec p {python} -S -c '{script}'"), ""), 0, &["True 1\n"]);
}

#[test]
fn a_shell_has_the_terminal_and_ctrl_c_ends_only_its_job() {
    let dialogue = [
        ("(hold) ", "exec p\n"),
        ("p-0:/", "test -t 0 && sh -c 'echo $((6 * 7))nd; exec cat'\n"),
        ("42nd", "\x03"),
        ("p-0:/", "exit $?\n"),
        ("(hold) ", "quit\n"),
    ];
    let Some(ended) = System::of("shell", &["p=/bin/sleep 99"]).typed("--hold 1s", &dialogue) else { return };
    assert_prints(&ended, 130, &[]);
}

#[test]
fn gdb_has_symbols_and_threads_and_steps_through_the_same_run() {
    if Command::new("gdb").arg("--version").output().is_err() {
        return skip("gdb is not installed");
    }
    let Some(system) = System::counter("gdb") else { return };
    let gdb = |when: &str, commands: &str| {
        system.0.write("commands", &commands.replace("; ", "\n"));
        system.replay(&format!("--hold {when} -- gdb p -nx -batch -x commands"), "")
    };
    let crash = gdb("violation", "thread apply all bt; thread 3; print secret");
    assert_prints(&crash, 0, &["store (count=20) at source.c:15", "main () at source.c:41", "$1 = 4711"]);
    // Between these times the host only sleeps and wakes, and would run ahead.
    let [early, late] = ["0.53s", "0.58s"].map(|when| gdb(when, r#"printf "ticks %d\n", quiet"#).1);
    assert_ne!(word_after(&early, "ticks"), word_after(&late, "ticks"));
    let steps = gdb("0.555s", "info threads; tbreak store; continue; next; next; next; next; continue; bt");
    let parts = ["waits for a futex in waiter", "store (count=6)", "\n13\t", "\n14\t", "store (count=20)"];
    assert_prints(&steps, 1, &parts);
    assert_eq!(word_after(&steps.1, "fingerprint"), word_after(&system.replay("", "").1, "fingerprint"));
}

#[test]
fn pythons_breakpoint_gets_the_terminal_and_other_reads_do_not() {
    const SCRIPT: &str = "
import os, time
assert os.read(0, 1) == b''
word = 'wrong'
breakpoint()
print('is', word, flush=True)
time.sleep(99)";
    let Some(python) = python() else { return };
    let system = System::of("pdb", &[&format!("p={python} -S script.py")]);
    system.0.write("script.py", SCRIPT);
    let dialogue = [("(Pdb) ", "p word.upper()\n"), ("'WRONG'\r\n(Pdb) ", "word = 'over'\n"), ("(Pdb) ", "c\n")];
    let Some(ended) = system.typed("", &dialogue) else { return };
    assert_prints(&ended, 1, &["p-0 is at a breakpoint", "goes_on"]);
    assert!(!ended.1.contains("saved"), "{}", ended.1);
}

#[test]
fn a_program_that_cannot_start_leaves_its_disk_to_look_at() {
    let system = System::of("start", &["p=/bin/sh entry"]);
    system.0.write("entry", "echo no settings >/run/why; exit 1");
    assert_prints(&system.replay("--hold -- exec p cat /run/why", ""), 0, &["the run ends", "no settings"]);
}

#[test]
fn a_trial_holds_once_at_the_read_that_differs() {
    const SERVER: &str = r#"
import _thread, socket, time
def serve(one):
    global count
    if one.recv(999).startswith(b'POST'): before = count; time.sleep(0.2); count = before + 1; body = b'{}'
    else: body = b'{"count":%d}' % count
    one.send(b'HTTP/1.1 200 OK\r\nconnection: close\r\ncontent-length: %d\r\n\r\n%s' % (len(body), body)); one.close()
listener, count = socket.create_server(('', 80)), 0
while True: _thread.start_new_thread(serve, listener.accept()[:1])"#;
    const TEST: &str = r"
import socket, sys
for method in sys.argv[1:]:
    with socket.create_connection(('p', 80)) as one:
        one.send(f'{method} /count HTTP/1.1\r\nhost: p\r\ncontent-length: 0\r\n\r\n'.encode()); print(one.recv(999))";
    let (trial, Some(python)) = (Trial::of("hold-trial"), python()) else { return };
    trial.write("server.py", SERVER);
    trial.write("ask.py", TEST);
    let dacapo = |line: String| {
        let words = shlex::split(&line).expect("are words");
        let output = run(trial.scratch.path(), &words.iter().map(String::as_str).collect::<Vec<_>>());
        (code(&output), stdout(&output) + &stderr(&output))
    };
    let found = dacapo(format!(
        "replay 1 --program 'p={python} -S server.py' --directory p:. --test '{python} -S ask.py POST GET'"
    ));
    let held = dacapo(format!("replay {} --hold -- exec p {python} -S ask.py GET", word_after(&found.1, "saved")));
    assert_prints(&held, 0, &[r#"{"count":1}'"#]);
    let holds: Vec<&str> = held.1.lines().filter(|line| line.starts_with("held at")).collect();
    assert!(matches!(holds[..], [only] if only.contains("customer") && only.contains("200")), "{holds:?}");
}

#[test]
fn a_test_in_rust_holds_too() {
    if std::env::var_os("DACAPO_HOLD").is_some() {
        let programs = [executable("p", 1, "/bin/sleep").argument("999")];
        return drop(
            Simulation::of_programs(programs).workload(|_, _| vec![Operation::get("p", "/")]).try_check(seeds(1)),
        );
    }
    let script = r#"echo exec p expr 4700 + 11 | DACAPO_SEED=1 DACAPO_HOLD=1s "$0" a_test_in_rust_holds_too 2>&1"#;
    let output = Command::new("sh").args(["-c", script]).arg(std::env::current_exe().expect("is known")).output();
    assert_prints(&output.map(|output| (code(&output), stdout(&output))).expect("starts"), 0, &["1.000s", "\n4711\n"]);
}
