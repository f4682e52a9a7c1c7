//! The commands of `docs/guides/publish.md`. `rows.jsonl` is what psql has printed, `topic.jsonl` what kcat has, and `pages.json` is
//! written from the documentation of `KurrentDB`, with the links and system events that `$all` and a category have.

use std::{fs, process::Command};

use serde_json::{Value, json};

use super::{assert_is_quiet, publish_lines};
use crate::{
    readme::pages::Page,
    support::{
        Scratch, code,
        process::{bus, service},
        run, stderr, stdout,
    },
};

fn block(name: &str) -> Vec<String> {
    Page::of("docs/guides/publish.md").block(name)
}

#[test]
fn exports_of_other_systems_keep_their_order_their_data_and_their_times() {
    if Command::new("jq").arg("--version").output().is_err() {
        return crate::support::skip("jq is not installed");
    }
    for (system, time) in
        [("kurrentdb", "2021-03-01T12:00:00.25"), ("kcat", "2026-12-28T00:02:16"), ("psql", "2021-03-01T12:00:00.25")]
    {
        let samples = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/suite/publish");
        let lines = Command::new("sh").args(["-c", &block(system)[0]]).current_dir(samples).output().expect("starts");
        assert!(code(&lines) == 0 && lines.stderr.is_empty(), "{lines:?}");
        assert!(system != "kurrentdb" || stdout(&lines).lines().count() == 3, "{lines:?}");
        let scratch = Scratch::new(&format!("publish-{system}"));
        let bus = bus(scratch.path());
        assert_is_quiet(&publish_lines(&scratch, &bus, &stdout(&lines)));
        let events = bus.events("order-1");
        let data: Value = events.iter().map(|event| event["data"].clone()).collect();
        assert_eq!(data, json!([{ "note": "Zoë's \"big\" one", "price": 12.5 }, { "paid": true }, null]), "{system}");
        assert!(events[0]["attributes"]["time"].as_str().is_some_and(|it| it.starts_with(time)), "{events:?}");
    }
}

#[test]
fn a_binary_payload_is_kept_or_stops_the_import() {
    if Command::new("jq").arg("--version").output().is_err() {
        return crate::support::skip("jq is not installed");
    }
    let kept = ["\0\0\0\0\u{1}\u{4}hi", "12\0tail", "{}\0", "\n\t123456789", "007", "nan"];
    let scratch = Scratch::new("publish-binary");
    for (system, file, before, after) in [
        ("kcat", "topic.jsonl", r#"{"payload":"#, "}\n"),
        ("kurrentdb", "pages.json", r#"{"entries":[{"eventType":"T","streamId":"s","eventId":"ID","data":"#, "}]}\n"),
    ] {
        let entry =
            |(number, payload)| format!("{}{}{after}", before.replace("ID", &format!("e{number}")), json!(payload));
        let mut export = kept.iter().enumerate().map(entry).collect::<String>().into_bytes();
        for payload in [b"\"a\x96b\"", b"\"end\""] {
            export.extend([before.as_bytes(), payload, after.as_bytes()].concat());
        }
        fs::write(scratch.join(file), export).expect("can be written");
        let lines =
            Command::new("sh").args(["-c", &block(system)[0]]).current_dir(scratch.path()).output().expect("starts");
        let data_of = |line| serde_json::from_str::<Value>(line).expect("is JSON")["data"].clone();
        let printed = stdout(&lines);
        assert_eq!(printed.lines().map(data_of).collect::<Value>(), json!(kept), "{system}");
        assert!(code(&lines) != 0 && stderr(&lines).contains("not UTF-8"), "{lines:?}");
    }
}

#[test]
fn a_history_goes_into_the_states_of_a_service_and_is_not_handled() {
    const MAILS: &str = r#"
bus:register("mails")
local function count(_, key) redis:set(key, { orders = (redis:get(key) or { orders = 0 }).orders + 1 }) end
bus:add_rebuild_handler("Ordered", count)
bus:add_event_listener("Ordered", function(_, key, correlation)
  count(_, key)
  bus:send("Mailed", "mails", true, correlation, redis:get(key))
end)"#;
    let scratch = Scratch::new("publish-history");
    let (directory, bus) = (scratch.path(), bus(scratch.path()));
    fs::write(scratch.join("mails.lua"), MAILS).expect("can be written");
    fs::write(scratch.join("history.jsonl"), "{\"type\":\"Ordered\",\"key\":\"ann\"}\n".repeat(3))
        .expect("can be written");
    service(directory, &bus, "mails.lua", &[]).running.end();
    for line in block("history") {
        let output = run(directory, &line.split(' ').skip(2).chain(["--bus", &bus.url]).collect::<Vec<_>>());
        assert_eq!(code(&output), 0, "{output:?}");
    }
    let _mails = service(directory, &bus, "mails.lua", &[]);
    bus.publish("Ordered", &["ann"], &json!({}));
    let first = bus.until("mails", |mails| !mails.is_empty()).remove(0);
    assert_eq!((&first["causation"], &first["data"]["orders"]), (&bus.events("ann")[3]["id"], &json!(4)));
}
