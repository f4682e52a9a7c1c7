//! Programs on the simulated bus.

#![cfg(target_os = "linux")]

use std::{collections::BTreeSet, time::Duration};

use dacapo_programs::{Operation, Simulation, executable, promise, seeds};
use serde_json::json;

use crate::support::{
    dacapo,
    programs::python_with,
    stdout,
    trial::{Trial, assert_prints, printed},
};

const WORKLOAD: &str = r#"
bus:workload(function(_, operations, seconds)
  local list = {}
  for n = 1, operations do
    local event = { id = "e" .. n, type = "Asked", key = "k" .. n % 3, source = "test", data = n }
    list[n] = { at = math.random() * seconds, service = "bus", method = "POST", path = "/v1/events", body = { events = { event } } }
  end
  return list
end)
bus:invariant("nothing_is_echoed", function(event) return event.type ~= "Echoed" end)"#;

const SERVICE: &str = r#"
import asyncio, os, dacapo
service = dacapo.Service("answers", lambda: 0)
@service.on("Asked")
def answer(event, step):
    step.emit("Answered", "of-" + event.key, 1 / int(os.environ.get("DIVISOR", "1")))
asyncio.run(service.run())"#;

fn simulated(trial: &Trial, flags: &[&str]) -> Option<(i32, String)> {
    simulated_with(trial, WORKLOAD, flags)
}

fn simulated_with(trial: &Trial, workload: &str, flags: &[&str]) -> Option<(i32, String)> {
    trial.write("w.lua", workload);
    trial.write("answers.py", SERVICE);
    let words = words(flags)?;
    Some(printed(trial, &words.iter().map(String::as_str).collect::<Vec<_>>()))
}

fn words(flags: &[&str]) -> Option<Vec<String>> {
    let program = format!("answers={} -B -m answers", python_with(&["h11", "websockets"])?);
    let client = concat!("answers:PYTHONPATH=", env!("CARGO_MANIFEST_DIR"), "/../service/python");
    let own = ["sim", "--with-bus", "--program", &program, "--variable", client];
    let plan = ["--workload", "w.lua", "--operations", "6", "--lasting", "3s", "--no-shrink"];
    Some([&own[..], &plan, flags].concat().into_iter().map(str::to_owned).collect())
}

#[test]
fn a_program_on_the_bus_passes_twice_alike_and_the_summary_says_what_is_judged() {
    let Some(passed) = simulated(&Trial::of("bus-passes"), &["--seeds", dacapo_testkit::repeats("2", "3"), "--verify"])
    else {
        return;
    };
    assert_prints(&passed, 0, &["of the bus", "completes_once", "not judged no_duplicate_processing"]);
}

#[test]
fn seeds_begin_from_a_snapshot_and_are_the_same_runs_as_from_cold() {
    let trial = Trial::of("bus-snapshots");
    let Some(warm) = simulated(&trial, &["--seed", "3", "--seeds", "4", "-j1"]) else { return };
    assert_prints(&warm, 0, &["4 of the seeds began with ready programs; 1 repeated from cold, and equal"]);
    let mut command = dacapo(&trial.scratch);
    let cold = command.args(words(&["--seed", "3", "--seeds", "4", "-j2"]).unwrap());
    let cold = stdout(&cold.env("DACAPO_SNAPSHOT_MB", "0").output().unwrap());
    let fingerprint =
        |text: &str| text.split("fingerprint").nth(1).unwrap().split_whitespace().next().map(str::to_owned);
    assert_eq!(fingerprint(&warm.1), fingerprint(&cold));
    assert!(!cold.contains("ready programs"), "{cold}");
}

/// It prints what each incarnation has seen while it was imported.
const IMPORTER: &str = r#"
import json, logging, os, random, time, dacapo, fastapi
from dacapo.fastapi import attach, serve
draw, has_note, now, up = round(random.random(), 6), "note" in os.listdir(), time.time(), time.monotonic()
since_logging = logging.makeLogRecord({}).relativeCreated
boot = open("/proc/sys/kernel/random/boot_id").read(8)
print("seen", json.dumps([draw, has_note, round(now, 3), round(now - up, 2), boot, round(since_logging)]), flush=True)
service, app = dacapo.Service("answers", lambda: 0), fastapi.FastAPI()
attach(app, service)
service.on("Asked")(lambda event, step: None)
@app.get("/")
async def note():
    if "NOTES" in os.environ:
        open("note", "w").close()
serve(app, host="0.0.0.0", log_level="warning")"#;

#[derive(Debug, serde::Deserialize)]
struct Incarnation {
    draw: f64,
    has_note: bool,
    now: f64,
    booted_at: f64,
    boot_id: String,
    since_logging_ms: u64,
}

#[test]
fn a_restart_with_a_head_start_sees_its_own_time_randomness_and_disk() {
    let Some(python) = python_with(&["dacapo", "fastapi", "uvicorn"]) else { return };
    let (trial, program) = (Trial::of("bus-head-starts"), format!("answers={python} -B -m answers"));
    trial.write("answers.py", IMPORTER);
    trial.write("w.lua", r#"bus:actions({ service = "answers", "GET /" })"#);
    let system = ["--with-bus", "--program", &program, "--workload", "w.lua"];
    let plan = ["--operations", "2", "--lasting", "2s", "--faults", "crash-loop"];
    let command = |verb: &[&str], flags: &[&str]| printed(&trial, &[verb, &system, &plan, flags].concat());
    let incarnations = |flags: &[&str]| -> Vec<Incarnation> {
        let (_, trace) = command(&["replay", "5", "--trace"], flags);
        let lists = trace.split(" seen ").skip(1).filter_map(|rest| rest.split_inclusive(']').next());
        lists.map(|list| serde_json::from_str(list).expect("is what the program prints")).collect()
    };

    let seen = incarnations(&[]);
    let is_early = |it: &Incarnation| it.since_logging_ms > 500;
    assert_eq!(seen[..4].iter().map(is_early).collect::<Vec<_>>(), [false, true, true, false], "{seen:?}");
    assert!(seen.is_sorted_by(|earlier, later| earlier.now + 0.1 < later.now), "{seen:?}");
    let is_one_clock =
        |[a, b]: &[Incarnation; 2]| (a.boot_id == b.boot_id) == ((a.booted_at - b.booted_at).abs() < 0.05);
    assert!(seen.array_windows().all(is_one_clock), "{seen:?}");
    assert_eq!(seen.iter().map(|it| it.draw.to_bits()).collect::<BTreeSet<_>>().len(), seen.len(), "{seen:?}");

    let seen = incarnations(&["--variable", "answers:NOTES=1"]);
    assert!(seen[1].has_note && !seen.iter().any(is_early), "{seen:?}");

    assert_prints(&command(&["sim", "--seed", "5", "--seeds", "1"], &[]), 0, &["1 repeated from cold, and equal"]);
}

#[test]
fn programs_that_cannot_start_are_told_soon_with_what_they_wrote_and_what_they_do_not_see() {
    let (trial, elsewhere) = (Trial::of("bus-no-start"), format!("/dev/shm/dacapo-hidden-{}", std::process::id()));
    trial.write("w.lua", r#"bus:actions({ service = "a", "GET /" })"#);
    std::fs::create_dir_all(&elsewhere).unwrap();
    std::fs::write(format!("{elsewhere}/settings"), "present").unwrap();
    let program = |name| format!("{name}:2=/bin/sh -c 'sleep 0.3; cat settings'");
    let directory = format!("b:{elsewhere}");
    let flags = ["--program", &program("a"), "--program", &program("b"), "--directory", &directory];
    let told = printed(&trial, &[&["sim", "--with-bus", "--workload", "w.lua"], &flags[..]].concat());
    std::fs::remove_dir_all(&elsewhere).unwrap();
    assert_prints(&told, 2, &["in 3 tries", "b does not see your /dev/shm/"]);
    assert_eq!(told.1.matches("cat: settings").count(), 2, "{}", told.1);
}

#[test]
fn a_script_runs_beside_a_program_and_the_story_speaks_of_their_events() {
    let trial = Trial::of("bus-script");
    let echo = r#"bus:register("echo")
bus:add_event_listener("Answered", function(_, key, correlation) bus:send("Echoed", "echo", true, correlation, {}) end)"#;
    trial.write("services/echo.lua", echo);
    let Some(found) = simulated(&trial, &["--services", "services", "--profile", "calm", "-j1", "--stats"]) else {
        return;
    };
    assert_prints(&found, 1, &["VIOLATED nothing_is_echoed", "Echoed", "dacapo view"]);
}

#[test]
fn a_handler_that_always_fails_is_a_violation() {
    let flags = ["--variable", "answers:DIVISOR=0", "--profile", "calm", "-j1"];
    let Some(found) = simulated(&Trial::of("bus-fails"), &flags) else { return };
    assert_prints(&found, 1, &["VIOLATED handlers_succeed", "ZeroDivisionError"]);
}

#[test]
fn a_promise_in_rust_sees_the_events_of_the_bus() {
    let event = json!({ "events": [{ "id": "e", "type": "Asked", "key": "k", "source": "test" }] });
    let checked = Simulation::of_programs([executable("idle", 1, "/bin/sleep").argument("999")])
        .with_bus()
        .workload(move |_, _| vec![Operation::post("bus", "/v1/events").body(&event)])
        .always(promise("nobody_asks", "nobody asks").events((), |(), event| {
            if event.event_type.as_str() == "Asked" { Err(format!("{} is asked", event.key)) } else { Ok(()) }
        }))
        .lasting(Duration::from_secs(1))
        .try_check(seeds(1));
    assert!(checked.as_ref().is_err_and(|error| error.to_string().contains("k is asked")), "{checked:?}");
}

#[test]
fn a_month_passes_for_programs_and_a_tick_that_always_fails_is_a_violation() {
    const SCRIPT: &str = r#"bus:register("later")
bus:add_event_listener("Asked", function(_, key) bus:schedule("Due", key, {}, { after = 29 * 86400 }) end)
bus:every(86400, "sweep", function() error("it fails") end)"#;
    const MONTH: &str = r#"
bus:time_passes(5, 30 * 86400)
bus:sometimes("due", function(event) return event.type == "Due" end)"#;
    let trial = Trial::of("bus-month");
    trial.write("services/later.lua", SCRIPT);
    let flags = ["--services", "services", "--profile", "calm", "--seeds", "1"];
    let Some(failed) = simulated_with(&trial, &[WORKLOAD, MONTH].concat(), &flags) else { return };
    assert_prints(
        &failed,
        1,
        &["VIOLATED ticks_succeed", "had let 30 days pass", "a tick of the timer sweep of later failed in its handler"],
    );
    trial.write("services/later.lua", &SCRIPT.replace(r#"error("it fails")"#, ""));
    let Some(passed) = simulated_with(&trial, &[WORKLOAD, MONTH].concat(), &flags) else { return };
    assert_prints(&passed, 0, &["passed"]);
}

#[test]
fn time_jumps_to_a_timer_among_programs() {
    const SCRIPT: &str = r#"bus:register("later")
bus:add_event_listener("Asked", function(_, key) bus:schedule("Echoed", "of-" .. key, {}, { after = 900 }) end)
bus:add_event_listener("Answered", function() end)"#;
    const FAULT: &str = r#"
bus:faults({ { at = 0, lasting = 6,
  harm = { kind = "deadline_passes", waits = "service", share_permille = 1000, lag_us = 300000, deadlines = 1 } } })"#;
    let trial = Trial::of("bus-deadline");
    trial.write("services/later.lua", SCRIPT);
    let flags = ["--services", "services", "--profile", "calm", "--seeds", "1"];
    let Some(found) = simulated_with(&trial, &[WORKLOAD, FAULT].concat(), &flags) else { return };
    assert_prints(&found, 1, &["VIOLATED nothing_is_echoed", "moves all clocks ahead by 14 min"]);
}

#[test]
fn requests_wait_for_events_among_programs_also_across_a_restore() {
    const RESTORE: &str = r#"
bus:faults({ { at = 1, lasting = 2, harm = { kind = "restore", asked_us = 0 } } })
bus:workflow("approved_orders_are_paid", { begins = "Approved", ends = "Paid" })"#;
    let trial = Trial::of("bus-waits");
    trial.write("services/orders.lua", include_str!("../../../sim/tests/suite/lua/approvals.lua"));
    let workload = [include_str!("../../../sim/tests/suite/lua/waiting.lua"), RESTORE].concat();
    let flags = ["--services", "services", "--profile", "calm", "--seeds", "1", "--verify", "--stats"];
    let Some(passed) = simulated_with(&trial, &workload, &flags) else { return };
    assert_prints(&passed, 0, &["Approved: 1 request sent after it, 2 not sent"]);
}
