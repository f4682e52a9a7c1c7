//! Who may see the viewer, and how long its connections last.

use std::{fs, net::TcpStream, path::Path};

use serde_json::json;

use crate::support::{
    Running, Scratch, code, dacapo,
    http::{self, Answer},
    process::{bus, service},
    run, stderr, stdout,
};

const SECRET: &str = "ann@example.org";

/// Makes a token in the store, while no bus runs on it.
fn token(here: &Path, arguments: &str) -> String {
    let arguments: Vec<&str> = "token new --db bus.db".split(' ').chain(arguments.split(' ')).collect();
    let made = run(here, &arguments);
    assert_eq!(code(&made), 0, "{made:?}");
    stdout(&made).trim().to_owned()
}

/// A viewer of `bus.db`, and its host on the loopback. What it says is in the file `stderr`.
fn viewer(here: &Path, flags: &[&str]) -> (Running, String) {
    let log = fs::File::create(here.join("stderr")).expect("can be made");
    // The bus's variable decides nothing here.
    let mut viewer =
        Running::of(dacapo(here).args(["view", "bus.db"]).args(flags).env("DACAPO_AUTH", "true").stderr(log));
    let host = viewer.line()["viewer"].as_str().and_then(|link| link.split('/').nth(2)).expect("says where").to_owned();
    (viewer, host.replace("0.0.0.0", "127.0.0.1"))
}

fn sign_in(host: &str, token: &str, target: &str) -> Answer {
    http::request(host, "POST /sign-in", &[], &format!("token={token}&target={target}"))
}

fn header<'a>(answer: &'a Answer, name: &str) -> &'a str {
    answer.head.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(": ")).unwrap_or_default()
}

#[test]
fn only_a_token_that_may_read_everything_signs_in_and_only_until_it_is_revoked() {
    let here = Scratch::new("viewer-auth");
    bus(&here).publish("Joined", &["user-7"], &json!({ "email": SECRET }));
    let [reader, partner, writer] =
        ["reader --read", "partner --read-types Joined", "writer --publish *@*"].map(|rights| token(&here, rights));
    let (_viewer, host) = viewer(&here, &["--auth", "--listen", "127.0.0.1:0"]);
    let get = |path: &str, header: &str| http::request(&host, &format!("GET {path}"), &[header], "");

    for path in ["/", "/key/user-7", "/events?as=jsonl", "/workflows?as=json", "/viewer.css/../key/user-7", "/runs"] {
        let refused = get(path, "cookie: none=1");
        assert!(refused.status == 401 && refused.body.contains("Sign in") && !refused.body.contains(SECRET), "{path}");
    }
    for (token, status) in [(partner, 403), (writer, 403), (format!("dacapo_{}", "0".repeat(64)), 401)] {
        let refused = sign_in(&host, &token, "/");
        assert_eq!((refused.status, header(&refused, "set-cookie")), (status, ""));
        assert_eq!(get("/key/user-7", &format!("authorization: Bearer {token}")).status, status);
    }
    assert_eq!(header(&sign_in(&host, &reader, "https://other.example"), "location"), "./");

    let admitted = sign_in(&host, &reader, "/key/user-7");
    let (cookie, attributes) = header(&admitted, "set-cookie").split_once(';').expect("is set");
    assert!(attributes.contains("HttpOnly") && !cookie.contains(&reader));
    assert_eq!((admitted.status, header(&admitted, "location")), (303, "./key/user-7"));
    let credentials = [format!("cookie: other=1; {cookie}"), format!("authorization: Bearer {reader}")];
    for shown in &credentials {
        assert!(get("/key/user-7", shown).body.contains(SECRET));
    }

    assert_eq!(code(&run(&here, &["token", "revoke", "reader", "--db", "bus.db"])), 0);
    for shown in &credentials {
        assert_eq!(get("/key/user-7", shown).status, 401);
    }
}

#[test]
fn a_viewer_admits_everybody_only_behind_a_proxy_and_warns_if_it_admits_nobody() {
    let here = Scratch::new("viewer-open");
    drop(bus(&here));
    for (flags, warning, status) in [
        (&["--listen", "0.0.0.0:0", "--behind-proxy"][..], None, 200),
        (&["--listen", "127.0.0.1:0"], None, 200),
        (&["--listen", "127.0.0.1:0", "--auth"], Some("nobody can sign in"), 401),
    ] {
        let (_viewer, host) = viewer(&here, flags);
        let said = fs::read_to_string(here.join("stderr")).expect("is there").replace('\n', " ");
        assert!(warning.map_or(!said.contains("warning"), |warning| said.contains(warning)), "{said}");
        assert_eq!(http::request(&host, "GET /", &[], "").status, status);
    }
    let refused = run(&here, &["view", "bus.db", "--listen", "0.0.0.0:0"]);
    assert!(code(&refused) == 2 && stderr(&refused).contains("--behind-proxy"), "{refused:?}");
    fs::create_dir_all(here.join("other/.dacapo/runs")).expect("can be made");
    let refused = run(&here.join("other"), &["view", "--auth"]);
    assert!(code(&refused) == 2 && stderr(&refused).contains("needs the tokens of a store"), "{refused:?}");
}

#[test]
fn a_demo_warns_if_others_can_reach_its_viewer() {
    for (address, warns) in [("0.0.0.0:0", true), ("127.0.0.1:0", false)] {
        let here = Scratch::new("viewer-of-demo");
        let log = fs::File::create(here.join("stderr")).expect("can be made");
        let flags = "demo --customers 0 --listen 127.0.0.1:0 --page 127.0.0.1:0 --service-port 0 --viewer".split(' ');
        let mut demo = Running::of(dacapo(&here).args(flags).arg(address).stderr(log));
        assert!(demo.line()["viewer"].is_string());
        let said = fs::read_to_string(here.join("stderr")).expect("is there");
        assert_eq!(said.contains("can read all events"), warns, "{said}");
    }
}

#[test]
fn the_bus_of_another_store_is_refused_and_its_own_names_what_waits_for_a_paused_service() {
    let (here, there) = (Scratch::new("viewer-own-bus"), Scratch::new("viewer-other-bus"));
    let [own, other] = [&here, &there].map(|directory| bus(directory));
    fs::write(here.join("stock.lua"), r#"bus:register("stock") bus:add_event_listener("Placed", function() end)"#)
        .expect("is written");
    let _stock = service(&here, &own, "stock.lua", &[]);
    assert_eq!(code(&run(&here, &["pause", "stock", "--bus", &own.url])), 0);
    for bus in [&own, &other] {
        bus.publish("Placed", &["order-1", "order-2"], &json!({}));
    }
    let refused = run(&here, &["view", "bus.db", "--listen", "127.0.0.1:0", "--bus", &other.url]);
    assert!(code(&refused) == 2 && stderr(&refused).contains("another log"), "{refused:?}");
    let (_viewer, host) = viewer(&here, &["--listen", "127.0.0.1:0", "--bus", &own.url]);
    let overview = http::request(&host, "GET /", &[], "").body;
    assert!(overview.contains("2 keys</span> stock is paused"), "{overview}");
}

#[test]
fn the_viewer_and_the_monitor_refuse_endless_headers() {
    let here = Scratch::new("viewer-headers");
    drop(bus(&here));
    fs::write(here.join("rules.lua"), r#"bus:workflow("order", { begins = "Placed", ends = "Paid" })"#)
        .expect("is written");
    let mut monitor =
        Running::start(&here, &["check", "rules.lua", "--db", "bus.db", "--follow", "--listen", "127.0.0.1:0"]);
    let metrics = monitor.line()["metrics"].as_str().and_then(|link| link.split('/').nth(2)).expect("says").to_owned();
    let (_viewer, pages) = viewer(&here, &["--listen", "127.0.0.1:0"]);
    for (host, line) in [(metrics, "GET /metrics"), (pages, "GET /")] {
        // A connection that sends nothing holds nobody up.
        let _idle = TcpStream::connect(&host).expect("connects");
        assert_eq!(http::request(&host, line, &[], "").status, 200);
        let refused = http::try_request(&host, line, &[&format!("padding: {}", "x".repeat(40_000))], "");
        assert!(refused.is_none_or(|answer| answer.status == 431), "{line}");
    }
}
