//! What the simulator tells of read models, and of handlers that run again.

#![cfg(target_os = "linux")]

use std::fs;

use crate::support::{
    counts::{Subject, WORKLOAD},
    trial::assert_prints,
};

#[test]
fn a_read_model_that_keeps_failing_or_hangs_is_a_violation_and_one_that_recovers_is_not() {
    let Some(subject) = Subject::in_python("read-models") else { return };
    let cases = [
        ("1 / 0", 1, &["VIOLATED read_models_keep_up", "ZeroDivisionError"][..]),
        ("asyncio.Event().wait()", 1, &["VIOLATED read_models_keep_up", "still busy with Asked"]),
        ("1 / (time.monotonic() > begun + 12)", 0, &["read_models_keep_up"]),
    ];
    for (take, code, words) in cases {
        let model = format!("service.read_model('list', types='Asked', checkpoint=str, take=lambda _: {take})");
        assert_prints(&subject.with("counts.py", "asyncio.run", &format!("{model}\nasyncio.run")), code, words);
    }
}

#[test]
fn a_second_delivery_is_reported_with_its_lines_its_output_and_the_reported_states() {
    const SERVICE: &str = r#"import asyncio, pathlib, dacapo
service, tally = dacapo.Service("counts", lambda: 40), pathlib.Path("tally")
service.fold("Asked")(lambda count, event: count + 1)
@service.on("Asked")
async def count(event, step):
    is_repeat = tally.exists()
    tally.write_text("x")
    print("has counted", await step.state(event.key))
    assert is_repeat, "the first attempt fails"
    step.emit("Doubled", event.key)
asyncio.run(service.run())"#;
    let Some(subject) = Subject::in_python("twice") else { return };
    subject.trial.write("counts.py", SERVICE);
    let rule = r#"bus:invariant("once", function(seen) return seen.type ~= "Doubled" end)
        bus:invariant("prints", function(seen) printed = printed or seen.type == "said" and seen.text == "has counted 41"
          return printed or seen.type ~= "Doubled" end)"#;
    subject.trial.write("w.lua", &format!("{}\n{rule}", WORKLOAD.replace("0, 5", "0, 0")));
    let failed = subject.simulated(&[]);
    let words = [
        "handles Asked on k0 again (attempt 2)",
        "VIOLATED once",
        "It reads k0@1: 41.",
        "counts.py:7 in count, which has its effect in every attempt",
        "counts.py:10 in count, which emits the event",
    ];
    assert_prints(&failed, 1, &words);
    let page =
        failed.1.split_whitespace().find(|word| word.contains("runs/") && word.contains(".html")).expect("is drawn");
    let page = fs::read_to_string(subject.trial.scratch.join(page)).expect("is there");
    assert!(page.contains("States that instances have reported") && page.contains(">41</td>"));
}
