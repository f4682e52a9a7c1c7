//! Each test runs as it would outside Dacapo, and then again in a process that records.

#[cfg(feature = "actix")]
mod actix;
mod tower;

use std::{
    env, fs,
    future::Future,
    path::Path,
    pin::pin,
    process::{self, Command},
    thread,
};

use base64::prelude::{BASE64_STANDARD, Engine as _};
use futures_util::FutureExt as _;
use serde_json::Value;

const VARIABLE: &str = "DACAPO_TEST_EVENTS";

/// Asserts the events that follow the event `case`.
fn assert_records(case: impl FnOnce(), expected: &[&str]) {
    case();
    if env::var_os(VARIABLE).is_some() {
        return;
    }
    let name = thread::current().name().expect("the harness names it").to_owned();
    let file = Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("{name}.{}", process::id()));
    fs::write(&file, "").expect("can be written");
    let mut again = Command::new(env::current_exe().expect("is known"));
    let output = again.args(["--exact", &name, "--test-threads=1"]).env(VARIABLE, &file).output().expect("starts");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stdout));
    let lines = fs::read_to_string(&file).expect("is text");
    fs::remove_file(file).expect("is there");

    assert!(lines.lines().all(|line| line.starts_with(r#"{"dacapo_test":"#)), "{lines}");
    let events: Vec<Value> = lines.lines().map(|line| line.parse().expect("is JSON")).collect();
    assert_eq!(events[0]["name"], name);
    assert!(events.iter().all(|event| event["worker"] == events[0]["worker"]), "{lines}");
    assert_eq!(events[1..].iter().map(in_short).collect::<Vec<_>>(), expected);
}

fn in_short(event: &Value) -> String {
    let text = |field: &str| event[field].as_str().unwrap_or("-");
    let body = |field| String::from_utf8(BASE64_STANDARD.decode(text(field)).expect("is Base64")).expect("is text");
    match text("dacapo_test") {
        "request" => format!("{} {} {}", text("method"), text("target"), event["headers"]),
        "response" => format!("{} ({}) {} ({})", text("route"), body("request_body"), event["status"], body("body")),
        "outcome" => if event["passed"] == true { "passed" } else { "failed" }.to_owned(),
        _ => text("text").to_owned(),
    }
}

/// Runs a future that waits for nothing outside itself. One that hangs fails the test.
fn finish<T>(future: impl Future<Output = T>) -> T {
    let mut future = pin!(future);
    (0..100).find_map(|_| future.as_mut().now_or_never()).expect("it does not hang")
}
