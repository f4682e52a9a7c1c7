//! What the simulator tells of services in programs: mistakes in their folds, and keys that were parked.

#![cfg(target_os = "linux")]

use std::{process::Command, time::Duration};

use dacapo_programs::{Faults, Operation, Simulation, executable, seed};
use serde_json::json;

use crate::support::{
    code,
    counts::{PYTHON, Subject, WORKLOAD},
    languages::built,
    programs::python_with,
    stderr,
    trial::assert_prints,
};

const JAVASCRIPT: &str = r#"
import { Service } from "./src/index.js";
const service = new Service("counts", () => 0);
service.fold("Asked", (count) => count + 1);
service.on("Asked", async (event, step) => { step.emit("Counted", `of-${event.key}`, await step.state("k0")); });
await service.run();"#;

/// The service in Python with a handler that fails for a while, and whose parked keys do not heal.
fn with_outage() -> String {
    const OUTAGE: &str = "assert event.key == 'k0' or time.monotonic() > begun + 20, 'the provider is down'; step.emit";
    PYTHON.replace("step.emit", OUTAGE).replace("lambda: 0", "lambda: 0, retry_parked=False")
}

const MISSED: [&str; 2] = ["VIOLATED no_duplicate_processing", "never went into that state"];
const DOUBLED: [&str; 4] =
    ["VIOLATED rebuild_equals_live", "which folds the event", "\"1\" at counts-", "\"2\" at counts-"];
const IMPURE: [&str; 3] =
    ["which folds the event", "VIOLATED rebuild_equals_live", "the state of k0 at version 1 of counts is \"0."];

#[test]
fn a_missed_event_a_doubled_event_and_an_impure_fold_are_found_in_python() {
    let Some(subject) = Subject::in_python("python") else { return };
    subject.passes_with_all_judged();
    let file = "dacapo/states.py";
    let twice = "fold(fold(entry.state, event) if how == 'hydrated' else entry.state,";
    let mistakes = [
        (file, "event.version <= entry.version", "event.version <= max(entry.version, 1)", &MISSED[..]),
        ("counts.py", "count + 1", "count + random.random()", &IMPURE),
        (file, "fold(entry.state,", twice, &DOUBLED),
    ];
    for (file, right, wrong, words) in dacapo_testkit::repeats(&mistakes[..2], &mistakes) {
        assert_prints(&subject.with(file, right, wrong), 1, words);
    }
}

fn in_typescript(test: &str) -> Option<Subject> {
    let built = built()?;
    let [client, package, modules] =
        ["dist/src", "package.json", "node_modules"].map(|it| format!("{built}/typescript/{it}"));
    let subject = Subject::of(test, &[&client, &package], "node counts.js".to_owned());
    std::os::unix::fs::symlink(modules, subject.trial.scratch.join("node_modules")).expect("can be made");
    subject.trial.write("counts.js", JAVASCRIPT);
    Some(subject)
}

#[test]
fn mistakes_in_folds_are_found_in_typescript() {
    let Some(subject) = in_typescript("typescript") else { return };
    subject.passes_with_all_judged();
    let file = "src/states.js";
    let twice = "fold(how === 'hydrated' ? fold(entry.state, event) : entry.state,";
    let mistakes = [
        (file, "fold(entry.state,", twice, &DOUBLED[..]),
        (file, "event.version <= entry.version", "event.version <= Math.max(entry.version, 1)", &MISSED),
        ("counts.js", "count + 1", "count + Math.random()", &IMPURE),
    ];
    for (file, right, wrong, words) in dacapo_testkit::repeats(&mistakes[..1], &mistakes) {
        assert_prints(&subject.with(file, right, wrong), 1, words);
    }
}

#[test]
fn a_tick_that_always_fails_is_a_violation_in_python_and_one_that_recovers_is_not() {
    let Some(subject) = Subject::in_python("ticks") else { return };
    let with_tick = |body: &str| {
        let timer = format!("ticks = iter(range(999))\nservice.every(1, 'sweep')(lambda *_: {body})\nasyncio.run");
        subject.with("counts.py", "asyncio.run", &timer)
    };
    assert_prints(&with_tick("1 / 0"), 1, &["VIOLATED ticks_succeed", "the timer sweep of counts"]);
    assert_prints(&with_tick("1 / next(ticks)"), 0, &["WARNING", "the timer sweep of counts"]);
}

#[test]
fn an_emit_after_its_step_fails_a_campaign() {
    let Some(subject) = Subject::in_python("late") else { return };
    // A step does not wait for the loser of a time-out.
    let late = "async def late(): await asyncio.sleep(0.1); step.emit('Noted', event.key)
    await asyncio.wait([asyncio.create_task(late())], timeout=0.01); step.emit";
    let failed = subject.with("counts.py", "step.emit", late);
    assert_prints(&failed, 1, &["VIOLATED steps_commit_whole", "has emitted Noted of k"]);
}

const DIFFERS: [&str; 3] = ["VIOLATED handlers_are_transactions", "has emitted Numbered of k", "in a second run"];

#[test]
fn a_step_that_counts_in_a_variable_fails_a_campaign_in_python() {
    let Some(subject) = Subject::in_python("variable") else { return };
    let counts = "globals()['n'] = globals().get('n', 0) + 1; step.emit('Numbered', event.key, n); step.emit";
    let failed = subject.with("counts.py", "step.emit", counts);
    assert_prints(&failed, 1, &[&DIFFERS[..], &["counts.py:"]].concat());
}

#[test]
fn a_step_that_counts_in_a_variable_fails_a_campaign_in_typescript() {
    let Some(subject) = in_typescript("typescript-variable") else { return };
    let counts = "step.emit('Numbered', event.key, (globalThis.n = (globalThis.n ?? 0) + 1)); step.emit";
    let failed = subject.with("counts.js", "step.emit", counts);
    assert_prints(&failed, 1, &[&DIFFERS[..], &["counts.js:"]].concat());
}

#[test]
fn a_script_is_judged_beside_a_program_that_reports_nothing_and_the_summary_names_that_one() {
    let Some(subject) = Subject::in_python("silent") else { return };
    subject.trial.write("counts.py", &format!("import os; del os.environ['DACAPO_FOLDS']{PYTHON}"));
    let script = r#"bus:register("notes") bus:add_event_listener("Asked", function() end)"#;
    subject.trial.write("services/notes.lua", script);
    assert_prints(
        &subject.simulated(&["--services", "services"]),
        0,
        &["rebuild_equals_live for counts, which reported no fold"],
    );
}

#[test]
fn a_cancelled_timer_that_no_handler_takes_is_not_blamed_as_a_missed_event() {
    const SERVICE: &str = r#"
import asyncio, dacapo
service = dacapo.Service("counts", lambda: 0)
@service.on("Asked")
async def sell(event, step):
    step.emit("Sold", event.key)
    step.cancel(event.key, "Due")
@service.on("Sold")
async def expire(event, step):
    step.emit("Expired", event.key)
asyncio.run(service.run())"#;
    let Some(subject) = Subject::in_python("cancelled") else { return };
    subject.trial.write("counts.py", SERVICE);
    let never = r#"bus:invariant("stays_sold", function(event) return event.type ~= "Expired" end)"#;
    subject.trial.write("w.lua", &format!("{WORKLOAD}\n{never}"));
    let failed = subject.simulated(&[]);
    assert_prints(&failed, 1, &["VIOLATED stays_sold", "cancels the timer Due", "in expire, which emits the event"]);
    assert!(!failed.1.contains("without what came after it"), "{}", failed.1);
}

/// Runs a service whose handler of `Asked` emits `Refunded` through the module `kit`, and demands that its line is named.
fn assert_names_line(subject: &Subject, line: &str) {
    let never = r#"bus:invariant("no_refund", { on = { Refunded = function() error("is refunded") end } })"#;
    subject.trial.write("w.lua", &format!("{WORKLOAD}\n{never}"));
    assert_prints(&subject.simulated(&[]), 1, &[&format!("look at {line}, which emits the event")]);
}

#[test]
fn the_line_that_decides_is_named_behind_wrappers_in_python() {
    const KIT: &str = r"
def send(step, kind, key): step.emit(kind, key)
def emit(step, kind, key): send(step, kind, key)
def on(service, kind):
    def add(react):
        @service.on(kind)
        async def handle(event, step): await react(step, event.key)
    return add";
    const SERVICE: &str = r#"import asyncio, dacapo, kit
service = dacapo.Service("counts", lambda: 0)
@kit.on(service, "Asked")
async def answer(step, key):
    refund(step, key)
def refund(step, key): kit.emit(step, "Refunded", key)
asyncio.run(service.run())"#;
    let Some(subject) = Subject::in_python("wrappers-python") else { return };
    subject.trial.write("kit.py", KIT);
    subject.trial.write("counts.py", SERVICE);
    assert_names_line(&subject, "counts.py:5 in answer");
}

#[test]
fn the_line_that_decides_is_named_behind_wrappers_in_typescript() {
    const KIT: &str = r"
function send(step, kind, key) { step.emit(kind, key); }
export function emit(step, kind, key) { send(step, kind, key); }
export function on(service, kind, react) { service.on(kind, async (event, step) => { await react(step, event.key); }); }";
    const SERVICE: &str = r#"import { Service } from "./src/index.js";
import * as kit from "./kit.js";
const service = new Service("counts", () => 0);
service.fold("Asked", (count) => count + 1);
function refund(step, key) { kit.emit(step, "Refunded", key); }
kit.on(service, "Asked", async (step, key) => {
  await step.state(key);
  refund(step, key);
});
await service.run();"#;
    let Some(subject) = in_typescript("wrappers-typescript") else { return };
    subject.trial.write("kit.js", KIT);
    subject.trial.write("counts.js", SERVICE);
    assert_names_line(&subject, "counts.js:8");
}

#[test]
fn a_report_that_cannot_be_read_is_reported_with_its_cause() {
    let subject = Subject::of("unreadable", &[], "/bin/sh report".to_owned());
    for (members, cause) in [("", "missing field `cache`"), (r#","cache":7"#, "`begun` has named the cache 7")] {
        let line = format!(r#"{{"dacapo_fold":{{"kind":"dropped"{members}}}}}"#);
        subject.trial.write("report", &format!("echo '{line}' >>$DACAPO_FOLDS; exec /bin/sleep 999"));
        assert_prints(&subject.simulated(&[]), 2, &["reports cannot be read", cause, &line]);
    }
}

#[test]
fn a_key_that_production_would_have_left_parked_is_named_and_fails_no_strict_campaign() {
    let Some(subject) = Subject::in_python("parked") else { return };
    let named =
        ["left keys parked", "seed 1: the key k1 of counts was parked at Asked (version 1)", "the provider is down"];
    assert_prints(&subject.with("counts.py", PYTHON, &with_outage()), 0, &named);
}

/// The warning goes past what Cargo captures, so the test reads it from a process of its own.
#[test]
fn a_check_in_rust_warns_of_a_parked_key() {
    const IS_CHILD: &str = "CHECKS_PARKED_KEY";
    let Some(python) = python_with(&["h11", "websockets"]) else { return };
    if std::env::var_os(IS_CHILD).is_none() {
        let mut test = Command::new(std::env::current_exe().expect("is known"));
        let output = test.arg("a_check_in_rust_warns_of_a_parked_key").env(IS_CHILD, "1").output().expect("starts");
        return assert_prints(&(code(&output), stderr(&output)), 0, &["seed 7: the key k1 of counts was parked"]);
    }
    let counts = executable("counts", 1, &python).argument("-Bc").argument(with_outage());
    let event = json!({ "events": [{ "id": "e", "type": "Asked", "key": "k1", "source": "test" }] });
    Simulation::of_programs([counts.variable("PYTHONPATH", concat!(env!("CARGO_MANIFEST_DIR"), "/../service/python"))])
        .with_bus()
        .workload(move |_, _| vec![Operation::post("bus", "/v1/events").body(&event)])
        .faults(Faults::calm())
        .lasting(Duration::from_secs(5))
        .strict()
        .check(seed(7));
}
