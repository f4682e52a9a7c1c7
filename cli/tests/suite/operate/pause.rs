//! `dacapo pause` on a running bus.

use std::fs;

use serde_json::json;

use crate::support::{
    Running, Scratch, code, http,
    process::{bus_at, service},
    run, stderr, stdout,
};

const SCRIPT: &str = r#"
bus:register("mails")
bus:add_event_listener("Ordered", function(event_type, key, correlation) bus:send("Mailed", key, true, correlation, {}) end)
"#;

#[test]
fn a_pause_outlasts_a_kill_and_shows_in_why_the_viewer_and_the_metrics() {
    let scratch = Scratch::new("pause");
    fs::write(scratch.join("mails.lua"), SCRIPT).expect("can be written");
    let bus = bus_at(&scratch, "127.0.0.1:0", &[]);
    let (url, _mails) = (bus.url.clone(), service(&scratch, &bus, "mails.lua", &[]));
    let unknown = run(&scratch, &["pause", "mail", "--bus", &url]);
    assert!(code(&unknown) == 2 && stderr(&unknown).contains("no service mail;"), "{unknown:?}");
    let paused = run(&scratch, &["pause", "mails", "--bus", &url]);
    assert!(code(&paused) == 0 && stdout(&paused).contains("routes and timers go on"), "{paused:?}");
    bus.publish("Ordered", &["order-7"], &json!({}));

    drop(bus);
    let host = url.trim_start_matches("http://");
    let bus = bus_at(&scratch, host, &[]);
    for (flag, place) in [("--bus", url.as_str()), ("--db", "bus.db")] {
        let text = stdout(&run(&scratch, &["why", flag, place]));
        assert!(text.contains("1 event waits") && text.contains("dacapo pause --resume mails"), "{text}");
    }
    let metrics = http::request(host, "GET /metrics", &[], "").body;
    assert!(metrics.contains("dacapo_service_paused{service=\"mails\"} 1"), "{metrics}");
    assert!(metrics.contains("\ndacapo_disk_free_bytes "), "{metrics}");
    let mut viewer = Running::start(&scratch, &["view", "bus.db", "--listen", "127.0.0.1:0"]);
    let link = viewer.line();
    let viewer_host = link["viewer"].as_str().and_then(|link| link.split('/').nth(2)).expect("says where");
    assert!(http::request(viewer_host, "GET /waiting", &[], "").body.contains("Paused by an operator"));

    let pending = stdout(&run(&scratch, &["events", "--db", "bus.db", "type:Ordered", "status:pending"]));
    assert!(pending.contains("order-7"), "{pending}");
    assert_eq!(bus.events("order-7").len(), 1);
    assert_eq!(code(&run(&scratch, &["pause", "--resume", "mails", "--bus", &url])), 0);
    bus.until("order-7", |events| events.len() == 2);
}
