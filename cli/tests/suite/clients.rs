//! Clients are programs: what they are told, what they print, and how that is judged.

#![cfg(target_os = "linux")]

use std::fs;

use serde_json::Value;

use crate::support::{
    clients::with_store,
    trial::{Trial, assert_prints, printed},
};

#[test]
fn a_lost_write_is_found_and_its_history_is_saved() {
    let trial = Trial::of("client-history");
    let flags = ["--faults", "power-cut", "--variable", "store:CARELESS=1"];
    let Some(found) = with_store(&trial, &["sim", "-j1", "--no-shrink"], "{}", &flags) else { return };
    assert_prints(&found, 1, &["VIOLATED set", "(lost: "]);
    let file = found.1.split(' ').find(|word| word.ends_with(".history.json")).expect("it names the history");
    let history: Vec<Value> =
        serde_json::from_slice(&fs::read(trial.scratch.join(file)).expect("is there")).expect("is JSON");
    assert!(history.iter().any(|entry| entry["type"] == "ok" && entry["f"] == "add"), "{history:?}");
}

#[test]
fn a_correct_store_passes_all_faults_twice_alike_with_no_workload() {
    let Some(passed) =
        with_store(&Trial::of("client-passes"), &["sim", "--seeds", "8", "--verify", "--strict", "--stats"], "{}", &[])
    else {
        return;
    };
    assert_prints(&passed, 0, &["48 operations", "invariants set", "client add"]);
}

#[test]
fn a_workload_beside_clients_may_only_plan_faults() {
    let trial = Trial::of("client-planned");
    trial.write("w.lua", "bus:faults({ { at = 1, lasting = 1, crash = 'store-0' } })");
    let flags = ["--workload", "w.lua", "--ready-within", "9s"];
    let Some(traced) = with_store(&trial, &["replay", "1", "--trace", "--profile", "calm"], "{}", &flags) else {
        return;
    };
    assert_prints(&traced, 0, &["1.000s store-0 stops", "client-0 unknown: add"]);
}

#[test]
fn a_history_that_is_held_back_is_a_usage_error_and_no_violation() {
    let flags = ["--faults", "power-cut", "--variable", "store:CARELESS=1"];
    let Some(piped) = with_store(&Trial::of("client-piped"), &["sim"], "/bin/sh -c '{} | /bin/cat'", &flags) else {
        return;
    };
    assert_prints(&piped, 2, &["was held back", "flush each line"]);
}

#[test]
fn a_client_that_cannot_be_judged_or_cannot_finish_is_named() {
    let trial = Trial::of("client-wrong");
    let calm = |client: &str, flags: &[&str]| {
        with_store(&trial, &["sim", "--profile", "calm", "-n", "2", "--no-shrink"], client, flags)
    };
    let Some(hasty) = calm("{}", &["--variable", "client:HASTY=1"]) else { return };
    assert_prints(&hasty, 3, &["the check `set` cannot judge this run: no read has succeeded after the faults"]);
    trial.write("waits", r#"echo '{"type":"invoke","f":"add","value":1}'; exec /bin/sleep 9999"#);
    for (client, code, words) in [
        ("/bin/true", 3, "no client has printed an operation that it knows (add, read)"),
        ("/bin/false", 2, "client-0 cannot start: it ended with code 1"),
        ("/bin/sleep 9999", 2, "still runs 10 simulated minutes after the faults"),
        ("/bin/sh waits", 1, "client-0 cannot finish, since its add gets no answer"),
        (r#"/bin/echo '{"type":"ok","f":"add"}'"#, 2, "process 0 has begun no operation"),
    ] {
        assert_prints(&calm(client, &[]).expect("there is Python"), code, &[words]);
    }
    assert_prints(
        &printed(&trial, &["sim", "--program", "p=/bin/true"]),
        2,
        &["add --client NAME=COMMAND or --workload"],
    );
    assert_prints(
        &calm("{}", &["--check", "sets"]).expect("there is Python"),
        2,
        &["use one of: set, register, queue,"],
    );
}

#[test]
fn the_output_of_a_client_is_a_terminal_for_each_library_and_that_of_a_server_is_none() {
    const C: &str =
        "#include <stdio.h>\n#include <unistd.h>\nint main() { printf(\"a\\nterminal %d\\n\", isatty(1)); _exit(0); }";
    let trial = Trial::of("client-terminal");
    let Some(((), ())) = trial.compile("cc", "glibc", C).zip(trial.compile("musl-gcc -static", "musl", C)) else {
        return;
    };
    let mut flags = vec![
        "replay",
        "1",
        "--trace",
        "--profile",
        "calm",
        "--program",
        "p=/bin/sh -c '[ -t 1 ] || echo file; exec /bin/sleep 99'",
    ];
    flags.extend(["--client", "glibc=./glibc", "--client", "musl=./musl"]);
    flags.extend(["--client", "node=node -e \"console.log('terminal %d', +process.stdout.isTTY)\""]);
    let traced = printed(&trial, &flags);
    if traced.1.contains("there is no command node") {
        return dacapo_testkit::skip("node is not installed");
    }
    assert_prints(&traced, 0, &["p-0 file", "glibc-0 terminal 1", "musl-0 terminal 1", "node-0 terminal 1"]);
}
