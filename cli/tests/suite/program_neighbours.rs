//! Services that share a volume talk over Unix sockets and named pipes in it.

#![cfg(target_os = "linux")]

use crate::support::{
    programs::python,
    trial::{Trial, printed},
};

/// The trace of two services, whose run is verified.
fn trace(name: &str, [kitchen, guest]: [&str; 2]) -> String {
    let trial = Trial::of(name);
    trial.write("hatch.py", include_str!("programs/hatch.py"));
    let service = |command| format!("{{ command: sh -c '{command}; sleep 999', volumes: ['hatch:/hatch'] }}");
    let services = format!("services: {{ kitchen: {}, guest: {} }}", service(kitchen), service(guest));
    let client = "x-dacapo: { clients: { c: { command: sleep 1 } } }";
    trial.write("compose.yaml", &format!("{services}\nvolumes: {{ hatch: {{}} }}\n{client}"));
    let line =
        ["replay", "1", "--compose", "compose.yaml", "--profile", "calm", "--lasting", "3s", "--trace", "--verify"];
    let (_, text) = printed(&trial, &line);
    assert!(text.contains("both runs are equal"), "{text}");
    text
}

#[test]
fn a_unix_socket_carries_more_than_its_buffer_and_ends_with_its_process() {
    let Some(python) = python() else { return };
    let [kitchen, guest] = ["kitchen", "guest"].map(|role| format!("{python} -S hatch.py {role}"));
    let text = trace("neighbours-socket", [&kitchen, &guest]);
    assert!(text.contains("got 1500000 bytes"), "{text}");
}

#[test]
fn a_named_pipe_wakes_its_reader() {
    let kitchen = "mkfifo /hatch/pipe; (sleep 2; echo tea) > /hatch/pipe";
    let text = trace("neighbours-pipe", [kitchen, "sleep 1; sed s/tea/served/ /hatch/pipe | tr a-z A-Z"]);
    assert!(text.contains("SERVED"), "{text}");
}
