//! Each use of the product once, through the binary. These tests are in the quick tier: they run unoptimised, and need
//! nothing but a C compiler.

#[path = "suite/support/mod.rs"]
#[expect(dead_code, reason = "the suite uses the rest")]
mod support;

use std::path::Path;

use serde_json::{Value, json};
use support::{
    Running, Scratch, code, http, process, run, stdout,
    traffic::{Server, Traffic, judge},
};

/// Runs a command line that must end with this exit code. Returns the last line of this kind.
#[track_caller]
fn said(directory: &Path, command: &str, exit_code: i32, kind: &str) -> Value {
    let words = shlex::split(command).expect("is a command line");
    let output = run(directory, &words.iter().map(String::as_str).chain(["--json"]).collect::<Vec<_>>());
    assert_eq!(code(&output), exit_code, "{command}: {output:?}");
    let text = stdout(&output);
    let mut lines = text.lines().map(|line| serde_json::from_str::<Value>(line).expect("is JSON"));
    lines.rfind(|line| line["kind"] == kind).unwrap_or_else(|| panic!("{command} printed no {kind}: {text}"))
}

#[test]
fn the_bank_passes_a_campaign_on_each_engine() {
    let scratch = Scratch::new("smoke-bank");
    for (engine, seeds) in [("event", 6), ("stack", 1), ("turmoil", 1)] {
        let summary = said(&scratch, &format!("sim bank --engine {engine} --seeds {seeds} --no-shrink"), 0, "summary");
        assert_eq!((&summary["passed"], &summary["engines"]), (&json!(true), &json!({ engine: seeds })));
    }
}

#[test]
fn a_planted_bug_is_found_and_its_seed_repeats_it() {
    if !dacapo_core::planted::BUILT_IN {
        return support::skip("this build has no planted bugs");
    }
    let scratch = Scratch::new("smoke-planted");
    let found = said(&scratch, "sim -j1 --bug overdraft-unguarded --no-shrink", 1, "violation");
    assert_eq!(found["violation"]["property"], "no_overdraft");
    let replay = format!("replay {}", found["seed"]);
    let again = said(&scratch, &format!("{replay} --bug overdraft-unguarded"), 1, "violation");
    for member in ["property", "message", "step", "at_us"] {
        assert_eq!(again["violation"][member], found["violation"][member]);
    }
    assert_eq!(said(&scratch, &format!("{replay} --scenario bank"), 0, "summary")["passed"], true);
}

#[test]
#[cfg(target_os = "linux")]
fn a_program_in_c_survives_power_cuts_only_if_it_syncs() {
    let scratch = support::scratch_for_programs("smoke-program");
    let sources = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/suite/programs");
    std::fs::copy(sources.join("notes.lua"), scratch.join("notes.lua")).expect("can be copied");
    let mut compiler = std::process::Command::new("cc");
    compiler.arg(sources.join("notes.c")).arg("-o").arg(scratch.join("notes"));
    assert!(compiler.status().expect("there is a C compiler").success());

    let campaign = "sim --workload notes.lua --faults power-cut --seeds 4 --no-shrink";
    let synced = said(&scratch, &format!("{campaign} --program 'notes=./notes 8080 /notes' --verify"), 0, "summary");
    assert_eq!(synced["passed"], true);
    let lost = said(&scratch, &format!("{campaign} --program 'notes=./notes 8080 /notes unsynced'"), 1, "violation");
    assert_eq!(lost["violation"]["property"], "written_is_there");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_real_bus_loses_nothing_over_a_kill() {
    let scratch = Scratch::new("smoke-kill");
    let mut traffic = Traffic::start();
    let killed = Server::start(&scratch);
    traffic.meet(&killed);
    traffic.flows().await;
    drop(killed);
    traffic.lose();

    let next = Server::start(&scratch);
    traffic.meet(&next);
    let (accepted, _) = traffic.finish().await;
    drop(next);
    judge(&scratch.join("kill.db"), &accepted);
}

#[test]
fn the_viewer_draws_a_correlation_and_no_other() {
    let scratch = Scratch::new("smoke-viewer");
    let bus = process::bus(&scratch);
    for (id, event_type, cause) in [("a", "OrderPlaced", None), ("b", "OrderPaid", Some("a")), ("c", "Unrelated", None)]
    {
        let event =
            json!({ "id": id, "type": event_type, "key": id, "source": "desk", "causation": cause, "data": {} });
        assert_eq!(bus.ask("POST", "/v1/events", &event.to_string()).0, 200);
    }

    let mut viewer = Running::start(&scratch, &["view", "bus.db", "--listen", "127.0.0.1:0"]);
    let link = viewer.line()["viewer"].as_str().expect("says where").to_owned();
    let page = http::request(link.split('/').nth(2).expect("is a link"), "GET /correlation/a", &[], "");
    assert_eq!(page.status, 200, "{page:?}");
    let (_, content) = page.body.split_once("<main").expect("it has content");
    let shown = ["<svg", "OrderPlaced", "OrderPaid", "Unrelated"].map(|text| content.contains(text));
    assert_eq!(shown, [true, true, true, false], "{content}");
}
