//! `dacapo fork`.

use std::{fs, net::TcpListener, sync::Arc};

use dacapo_backends::SqliteReader;
use dacapo_core::{
    Event,
    store::{Query, Reader as _},
};
use serde_json::json;

use super::site::{NEW, OLD, Site, V1, V2, authority, fetch};
use crate::support::postgres::until;

/// Its first page.
pub(crate) fn log(site: &Site, store: &str) -> Vec<Arc<Event>> {
    SqliteReader::open_read_only(site.file(store))
        .and_then(|mut it| it.query(&Query::default()))
        .expect("is a store")
        .events
}

/// The last head of a chain in this text.
fn head(said: &str) -> &str {
    said.split_whitespace().rfind(|word| word.len() > 65 && word.contains(':')).expect("has one")
}

/// Whether a file that is named after the store holds this.
pub(crate) fn holds(site: &Site, store: &str, text: &str) -> bool {
    let files = fs::read_dir(site.file("")).expect("is there").flatten();
    let mut files = files.filter(|it| it.file_name().to_string_lossy().starts_with(store));
    files.any(|it| String::from_utf8_lossy(&fs::read(it.path()).expect("is a file")).contains(text))
}

#[test]
fn the_bank_and_its_page_run_on_a_fork_and_the_original_is_unchanged() {
    let site = Site::new("fork-bank");
    let transfers =
        |store| log(&site, store).iter().filter(|it| it.event_type.as_str() == "AcceptedTransaction").count();
    let run_until = |store, count| {
        let ports = "--page 127.0.0.1:0 --viewer 127.0.0.1:0 --listen 127.0.0.1:0 --service-port 0";
        let mut demo = site.start("demo", &format!("demo --db {store} {ports}"));
        let links = demo.line();
        assert!(fetch(&authority(&links["page"]), "/", "", "</html>").starts_with("HTTP/1.1 200"));
        until("transfers", || transfers(store) >= count);
        assert_eq!(demo.end(), Some(0), "{}", site.text("demo.log"));
        assert_eq!(demo.line()["sound"], true);
    };
    run_until("prod.db", 2);
    let (bytes, events) = (fs::read(site.file("prod.db")).expect("is there"), log(&site, "prod.db"));
    // In the midst of a batch, with a transfer that is ordered and not decided.
    let at = events.iter().rfind(|it| it.event_type.as_str() == "PendingTransaction").expect("there is one").position;
    let said = site.says(&format!("fork prod.db what-if.db --at {at}"), 0, "passed over");
    let shared = at.0 as usize + 1;
    let stored = |events: &[Arc<Event>]| -> Vec<Event> {
        events[..shared].iter().map(|event| dacapo_core::personal::stored(event).into_owned()).collect()
    };
    assert_eq!(stored(&log(&site, "what-if.db")), stored(&events));
    run_until("what-if.db", transfers("what-if.db") + 1);
    for store in ["prod.db", "what-if.db"] {
        site.says(&format!("verify --db {store} --expect {}", head(&said)), 0, "");
    }
    assert!(site.viewed("what-if.db", "/overview").contains("prod.db</code> at position"));
    site.says("fork prod.db what-if.db", 2, "exists already");
    site.says("fork prod.db other.db --at 99999999", 2, "the log ends at");
    site.says("fork prod.db other.db --at 2001-01-01", 2, "nothing to fork");
    assert!(fs::read(site.file("prod.db")).expect("is there") == bytes && !holds(&site, "other.db", ""));
}

#[test]
fn open_work_calls_timers_and_tokens_count_on_a_fork_only_if_that_is_asked_for() {
    let site = Site::new("fork-quiet");
    site.says("token new production --read --db prod.db -o production", 0, "");
    let script = r#"bus:register("mailer") bus:outside("mail", { key_lifetime = 1e10 })
        bus:every(0.2, "remind", function() bus:send("Reminded", "reminders", true, nil, {}) end)
        bus:add_event_listener("Ordered", function(event_type, key, correlation, n)
          bus:call("mail", key, { path = "/", answer = "Answered", about = n, deadline = 0, timeout = 600 })
        end)"#;
    // The first system never answers, the second hangs up.
    let [silent, rude] = [(); 2].map(|()| TcpListener::bind("127.0.0.1:0").expect("a port is free"));
    let [to_silent, to_rude] =
        [&silent, &rude].map(|it| format!("--outside mail=http://{}/", it.local_addr().expect("is bound")));
    std::thread::spawn(move || rude.incoming().for_each(drop));
    let bus = site.bus("prod.db");
    let mut mailer = bus.service("mailer", script, &to_silent);
    bus.publish("1", "Ordered", "k", &json!(1));
    bus.has(1, "CallRequested.mailer.mail");
    let _open = silent.accept();
    mailer.kill();
    bus.publish("2", "Ordered", "k", &json!(2));
    let reminded = bus.events("Reminded").len();

    site.says("fork prod.db quiet.db", 0, "2 open deliveries are passed over");
    site.says("fork prod.db loud.db --redeliver --keep-tokens", 0, "2 deliveries are open");
    site.says("token list --db quiet.db", 0, "revoked");
    site.says("token list --db loud.db", 0, "no expiry");
    for (store, calls) in [("quiet.db", &[3][..]), ("loud.db", &[1, 2, 3])] {
        let fork = site.bus(store);
        let _mailer = fork.service("mailer", script, &to_rude);
        fork.publish("3", "Ordered", "k", &json!(3));
        let made: Vec<_> = fork.has(calls.len(), "Answered").iter().map(|it| it["data"]["about"].clone()).collect();
        assert_eq!(made, calls);
        if store == "quiet.db" {
            until("a timer is refused", || site.text("mailer.log").contains("timers have no effect"));
            assert_eq!(fork.events("Reminded").len(), reminded);
        } else {
            fork.has(reminded + 1, "Reminded");
        }
    }
}

#[test]
fn services_are_as_they_were_at_the_moment() {
    let site = Site::new("fork-services");
    let bus = site.bus("prod.db");
    let old = [bus.service("v1", V1, ""), bus.service("old", OLD, "")];
    bus.check_out(1, &[1]);
    bus.has_mailed(&[1]);
    bus.check_out(1, &[2]);
    bus.has_mailed(&[1, 2]);
    let new = [bus.service("v2", V2, ""), bus.service("new", NEW, "")];
    bus.has(1, "$Moved");
    bus.has(2, "orders.v2.Placed");
    drop((old, new, bus));
    for (store, flag, mails, emitted) in [("a.db", "--redeliver", &[1, 2, 3][..], 3), ("b.db", "", &[1, 3], 1)] {
        site.says(&format!("fork prod.db {store} --at orders.v1/shop-1@2 {flag}"), 0, "");
        let fork = site.bus(store);
        assert!(!fork.says("types mailer", 0, "orders.v1.Placed  from the beginning").contains("v2"));
        let _running = [fork.service("v1", V1, ""), fork.service("v2", V2, ""), fork.service("old", OLD, "")];
        fork.check_out(1, &[3]);
        fork.has_mailed(mails);
        assert_eq!(fork.has(emitted, "orders.v2.Placed")[emitted - 1]["data"]["number"], 3);
    }
}

#[test]
fn old_values_can_be_forgotten_after_a_personal_fork_and_no_fork_brings_one_back() {
    let site = Site::new("fork-personal");
    let bus = site.bus("old.db");
    for (n, name) in [(1, "Adelheid"), (2, "Bartholomew")] {
        bus.publish(&format!("u{n}"), "UserCreated", &format!("user-{n}"), &json!({ "user": n, "name": name }));
    }
    site.says("fork old.db new.db --personal", 2, "no field");
    bus.says("personal UserCreated name --about user", 0, "");
    site.says("fork old.db new.db --personal", 0, "its own chain");
    let recorded = log(&site, "new.db").pop().and_then(|it| dacapo_core::origin::Origin::of(&it)).expect("is the last");
    site.says(&format!("verify --db old.db --expect {}", recorded.from[0].head), 0, "");
    assert_eq!(log(&site, "new.db")[0].data, log(&site, "old.db")[0].data);

    site.says("fork new.db before.db --keep-tokens", 0, "");
    site.bus("new.db").says("forget user-1", 0, "");
    site.says("fork new.db early.db --at 2 --keep-tokens", 0, "");
    site.bus("early.db").publish("again", "UserCreated", "user-1", &json!({ "user": 1, "name": "Adelheid" }));
    site.bus("before.db").publish("more", "UserCreated", "user-1", &json!({ "user": 1, "name": "Adelheid II" }));
    site.says("join before.db new.db -o joined.db", 0, "");
    assert!(holds(&site, "before.db", "Adelheid"));
    for store in ["new.db", "early.db", "joined.db"] {
        assert!(!holds(&site, store, "Adelheid") && holds(&site, store, "Bartholomew"), "{store}");
        site.says(&format!("verify --db {store}"), 0, "");
    }
}

#[test]
fn a_crash_leaves_a_whole_fork_or_none() {
    for disk in ["honest", "failing"] {
        Site::new("fork-crash").says(&format!("crash --fork --runs 10 --disk {disk}"), 0, "made and compared");
    }
}
