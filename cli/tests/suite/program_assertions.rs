//! Programs are judged by their own assertions, written with Antithesis's SDK or as its lines.

#![cfg(target_os = "linux")]

use std::fs;

use crate::support::{
    programs::python_with,
    trial::{Trial, assert_prints, printed},
};

const PROGRAM: &str = r#"
import os, sys, time
from antithesis.assertions import always, sometimes, unreachable
from antithesis.lifecycle import setup_complete
sys.stdout = open(os.devnull, "w")
is_first = not os.path.exists("/lived")
open("/lived", "w").close()
time.sleep(7)
setup_complete({})
always(is_first or "patient" in sys.argv, "It lives only once", {"lives": 2})
sometimes(not is_first, "It starts again", {})
time.sleep(9999)"#;

#[test]
fn a_program_with_the_sdk_fails_by_its_always_and_is_inconclusive_by_its_sometimes() {
    let Some(python) = python_with(&["antithesis"]) else { return };
    let trial = Trial::of("asserts");
    trial.write("asserts.py", PROGRAM);
    let sim = |argument: &str, flags: &[&str]| {
        let program = format!("p={python} asserts.py {argument}");
        let own = [
            "sim",
            "-n",
            "2",
            "--no-shrink",
            "--keep-going",
            "--program",
            &program,
            "--client",
            "c=/bin/true",
            "--settling",
            "12s",
            "--junit",
            "j.xml",
        ];
        (printed(&trial, &[&own, flags].concat()), fs::read_to_string(trial.scratch.join("j.xml")).expect("is written"))
    };
    let (failed, junit) = sim("", &["--faults", "graceful-restart"]);
    assert_prints(
        &failed,
        1,
        &["VIOLATED it_lives_only_once", "the `always` at asserts.py:10 is false, with {\"lives\":2}"],
    );
    assert!(junit.contains("name=\"it_lives_only_once\" time=\"0\">\n      <failure"), "{junit}");
    let (calm, junit) = sim("", &["--profile", "calm"]);
    assert_prints(&calm, 3, &["the assertion `it_starts_again` was never met", "invariants it_lives_only_once"]);
    assert!(junit.contains("name=\"it_lives_only_once\" time=\"0\"/>") && junit.contains("it_starts_again"), "{junit}");
    assert_prints(&sim("patient", &["--faults", "graceful-restart"]).0, 0, &["6 of 6 properties"]);
    let program = format!("p={python} asserts.py");
    let waits = [
        "replay",
        "1",
        "--trace",
        "--profile",
        "calm",
        "--program",
        &program,
        "--client",
        "c=/bin/true",
        "--ready",
        "p:setup",
    ];
    assert_prints(&printed(&trial, &waits), 0, &["its set-up is complete", "the programs are ready after 7."]);
}

#[test]
fn a_script_writes_the_lines_itself_and_may_empty_their_file() {
    let trial = Trial::of("asserts-lines");
    let line = |id: &str, hit: bool| {
        let fields = format!(r#""id":"{id}","assert_type":"reachability","must_hit":false,"hit":{hit}"#);
        format!(r#"echo '{{"antithesis_assert":{{{fields}}}}}' >>"$ANTITHESIS_OUTPUT_DIR/sdk.jsonl""#)
    };
    let script =
        [&line("never", false), "truncate -s 0 $ANTITHESIS_SDK_LOCAL_OUTPUT", &line("the cellar", true), "sleep 99"];
    trial.write("script", &format!("PATH=/usr/bin:/bin; exec >/dev/null\n{}", script.join("\n")));
    let failed =
        printed(&trial, &["sim", "--stats", "--no-shrink", "--program", "p=/bin/sh script", "--client", "c=/bin/true"]);
    assert_prints(&failed, 1, &["VIOLATED the_cellar", "p-0: the `unreachable` was reached", "never 1"]);
}

#[test]
fn a_bug_is_fixed_when_its_unreachable_is_no_longer_reached() {
    let Some(python) = python_with(&["antithesis"]) else { return };
    let trial = Trial::of("asserts-mended");
    let write = |is_reached: &str| {
        let body = format!("if {is_reached}: unreachable('It is lost', {{}})");
        trial.write(
            "lost.py",
            &format!("from antithesis.assertions import unreachable\nimport time\n{body}\ntime.sleep(9999)\n"),
        );
    };
    write("True");
    let program = format!("p={python} lost.py");
    let found = printed(
        &trial,
        &["sim", "-n", "1", "--profile", "calm", "--no-shrink", "--program", &program, "--client", "c=/bin/true"],
    );
    assert_prints(&found, 1, &["VIOLATED it_is_lost"]);
    write("False");
    assert_prints(&printed(&trial, &["bugs", "rerun"]), 0, &["fixed"]);
}
