//! The overview of what waits, on the command line and in the viewer, and the bus that commands ask by default.

use std::fs;

use serde_json::{Value, json};

use crate::support::{
    Running, Scratch, code, dacapo, http,
    process::{bus_at, impatient_bus, service},
    run, stderr, stdout,
};

const SCRIPT: &str = r#"
bus:register("mails")
bus:add_event_listener("Ordered", function() error("no template") end)
"#;

#[test]
fn bus_store_and_viewer_show_the_backlog_behind_a_parked_key() {
    let scratch = Scratch::new("overview");
    let (here, bus) = (scratch.path(), impatient_bus(scratch.path()));
    fs::write(here.join("mails.lua"), SCRIPT).expect("can be written");
    let _mails = service(here, &bus, "mails.lua", &[]);
    bus.publish("Ordered", &["order-7"; 3], &json!({}));
    bus.parked("mails");

    for (flag, place) in [("--bus", bus.url.as_str()), ("--db", "bus.db")] {
        let text = stdout(&run(here, &["why", flag, place]));
        assert!(text.contains("mails: 3 events wait") && text.contains("Ordered of order-7"), "{text}");
        assert_eq!(text.contains("mails-1"), flag == "--bus", "{text}");
        let overview: Value =
            serde_json::from_slice(&run(here, &["why", flag, place, "--json"]).stdout).expect("is JSON");
        assert_eq!(overview["services"][0]["parked"][0]["key"], "order-7");
        assert_eq!(code(&run(here, &["why", flag, place, "--service", "mail"])), 2);
    }

    let mut viewer = Running::start(here, &["view", "bus.db", "--bus", &bus.url, "--listen", "127.0.0.1:0"]);
    let link = viewer.line();
    let host = link["viewer"].as_str().and_then(|link| link.split('/').nth(2)).expect("says where");
    let page = http::request(host, "GET /waiting", &[], "").body;
    assert!(["mails-1", "parked in mails", "1 parked", "no template"].iter().all(|part| page.contains(part)), "{page}");
}

#[test]
fn after_a_restart_the_viewer_shows_an_error_that_quotes_a_person_until_they_are_forgotten() {
    let scratch = Scratch::new("personal-error");
    let script = r#"
bus:register("mails")
bus:add_rebuild_handler("Joined", function(_, key, _, data) redis:set(key, data.email) end)
bus:add_event_listener("Ordered", function() error("no template for " .. tostring(redis:get("user-1"))) end)
"#;
    fs::write(scratch.join("mails.lua"), script).expect("can be written");
    let bus = impatient_bus(&scratch);
    assert_eq!(code(&run(&scratch, &["personal", "Joined", "email", "--bus", &bus.url])), 0);
    let mails = service(&scratch, &bus, "mails.lua", &[]);
    bus.publish("Joined", &["user-1"], &json!({ "email": "ann@example.org" }));
    // The service does not take the event before the one that fails.
    bus.publish("Noted", &["user-1"], &json!({}));
    bus.publish("Ordered", &["user-1"], &json!({}));
    bus.parked("mails");
    drop((mails, bus));

    let bus = bus_at(&scratch, "127.0.0.1:0", &[]);
    let mut viewer = Running::start(&scratch, &["view", "bus.db", "--bus", &bus.url, "--listen", "127.0.0.1:0"]);
    let link = viewer.line();
    let host = link["viewer"].as_str().and_then(|link| link.split('/').nth(2)).expect("says where");
    let pages = || {
        ["GET /waiting", "GET /service/mails", "GET /workflow?key=user-1"]
            .map(|line| http::request(host, line, &[], "").body)
    };
    for page in pages() {
        assert!(page.contains("no template for ann@example.org"), "{page}");
    }
    assert_eq!(code(&run(&scratch, &["forget", "user-1", "--bus", &bus.url])), 0);
    for page in pages() {
        assert!(page.contains("(forgotten)") && !page.contains("ann@example.org"), "{page}");
    }
}

#[test]
fn a_store_and_its_viewer_show_a_timer_that_fired_to_no_service() {
    let scratch = Scratch::new("untaken");
    let bus = impatient_bus(&scratch);
    bus.publish("$TimerSet", &["sub-7"], &json!({ "name": "<renewal>", "type": "Due", "after_ms": 0 }));
    bus.until("sub-7", |events| events.len() == 2);
    let text = stdout(&run(&scratch, &["why", "--db", "bus.db"]));
    assert!(text.contains("has fired Due to no service") && text.contains("sub-7"), "{text}");

    let mut viewer = Running::start(&scratch, &["view", "bus.db", "--listen", "127.0.0.1:0"]);
    let link = viewer.line();
    let host = link["viewer"].as_str().and_then(|link| link.split('/').nth(2)).expect("says where");
    let page = http::request(host, "GET /waiting", &[], "").body;
    assert!(["fired to no service", "&lt;renewal&gt;", "sub-7"].iter().all(|part| page.contains(part)), "{page}");
}

#[test]
fn every_command_with_a_default_bus_obeys_the_variable() {
    let scratch = Scratch::new("default-bus");
    for verb in ["why", "service", "types", "retry", "skip", "pause", "readers", "retire", "personal", "forget"] {
        // The help shows the default, so a command that ignores the variable reaches no bus of this machine.
        let mut command = dacapo(scratch.path());
        command.env("DACAPO_BUS", "http://elsewhere:1").args([verb, "--help"]);
        let help = command.output().expect("starts");
        assert!(stdout(&help).contains("http://elsewhere:1"), "{verb}: {}{}", stdout(&help), stderr(&help));
    }
}
