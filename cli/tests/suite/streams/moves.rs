//! A mailer moves from one version of a stream to the next.

use std::{
    io::{BufRead as _, BufReader},
    net::TcpListener,
};

use dacapo_core::{digest::digest_of, hooks::Entropy as _, system::SystemEntropy};

use super::site::{NEW, OLD, Site, V1, V2};
use crate::support::postgres::until;

/// `DACAPO_MOVES` says how often.
#[test]
fn a_mailer_moves_at_random_moments_under_kills_and_each_order_has_one_mail() {
    for _ in 0..std::env::var("DACAPO_MOVES").map_or(1, |text| text.parse().expect("is a number")) {
        let seed = SystemEntropy::new().next_u64();
        let [moves_at, v2_at, dies_after] = ["move", "v2", "bus"].map(|what| 1 + digest_of(seed, what) % 30);
        println!("the move at checkout {moves_at}, version 2 at {v2_at}, the bus killed {} later", dies_after % 8);
        let site = Site::new("move-under-kills");
        let mut bus = site.bus("bus.db");
        let (mut emitters, mut mailer) = (vec![bus.service("v1", V1, "")], bus.service("old", OLD, ""));
        for n in 0..50 {
            bus.check_out(n % 3, &[2 * n, 2 * n + 1]);
            if n == 0 {
                bus.has(1, "Mailed");
            }
            if n == v2_at {
                emitters.push(bus.service("v2", V2, ""));
            }
            if n == moves_at {
                // The old release works on until the bus ends it.
                emitters.push(std::mem::replace(&mut mailer, bus.service("new", NEW, "")));
                mailer.line();
            }
            if n == moves_at + dies_after % 8 || n == 45 {
                bus.kill_and_restart();
            }
            if digest_of(seed, &n).is_multiple_of(12) {
                mailer.kill();
                mailer = if n < moves_at { bus.service("old", OLD, "") } else { bus.service("new", NEW, "") };
            }
            if n == 44 {
                bus.has(1, "$Moved");
            }
        }
        bus.has(100, "orders.v2.Placed");
        bus.has_mailed(&(0..100).collect::<Vec<_>>());
        let by_old = bus.events("Mailed").iter().filter(|it| it["data"]["version"] == 1).count();
        println!("100 orders, 100 mails, {by_old} of them by the old release");
        assert!((1..100).contains(&by_old) && bus.events("$Moved").len() == 1);
    }
}

#[test]
fn events_are_matched_by_their_order_however_late_they_come_and_over_two_moves() {
    let site = Site::new("move-late");
    let mut bus = site.bus("bus.db --set backoff_max=100 --set failures_max=1000");
    let fails = OLD.replace("  bus:send", "  assert(data.order ~= 2)\n  bus:send");
    let _running = [bus.service("v1", V1, ""), bus.service("old", &fails, "")];
    bus.check_out(1, &[1, 2, 3]);
    bus.has(1, "Mailed");
    let _second = bus.service("new", NEW, "");
    until("the old release is refused", || site.text("old.log").contains("has given up types"));
    // Version 2 never has an event.
    let _third = bus.service("newer", &NEW.replace("v2", "v3").replace("v1", "v2"), "");
    bus.has(2, "$Moved");
    bus.kill_and_restart();
    let _v3 = bus.service("v3", &V2.replace("v2", "v3"), "");
    bus.has_mailed(&[1, 2, 3]);

    assert!(site.viewed("bus.db", "/overview").contains("instead of orders.v1.Placed"));
    let first = &bus.events("orders.v3.Placed")[0]["id"];
    let page = site.viewed("bus.db", &format!("/event/{}", first.as_str().expect("is a text")));
    assert!(page.contains("its former version"), "{page}");
}

#[test]
fn other_numbers_refuse_the_move_and_name_the_cause() {
    for (emitted, expected) in
        [("data.orders[1]", "1 orders.v2.Placed"), ("not data.orders[2] and 1 or nil", "0 orders.v2")]
    {
        let site = Site::new("move-refused");
        let bus = site.bus("bus.db");
        let fewer = V2.replace("ipairs(data.orders)", &format!("ipairs({{ {emitted} }})"));
        let _running = [bus.service("v1", V1, ""), bus.service("v2", &fewer, ""), bus.service("old", OLD, "")];
        bus.check_out(1, &[1, 2]);
        bus.check_out(1, &[3]);
        bus.has_mailed(&[1, 2, 3]);
        bus.has(1, "orders.v2.Placed");
        let _new = bus.service("new", NEW, "");
        until("the refusal", || site.text("new.log").contains(&format!("2 orders.v1.Placed and {expected}")));
        assert!(site.text("new.log").contains("the cause c-1 (CheckedOut"));
        bus.check_out(1, &[4]);
        bus.has_mailed(&[1, 2, 3, 4]);
        assert!(bus.events("$Moved").is_empty());
    }
}

#[test]
fn other_numbers_after_the_move_park_their_key_until_a_person_decides() {
    let site = Site::new("move-parked");
    let bus = site.bus("bus.db");
    let _running = [bus.service("v1", V1, ""), bus.service("old", OLD, "")];
    bus.check_out(1, &[1]);
    bus.has_mailed(&[1]);
    let _new = bus.service("new", NEW, "");
    bus.has(1, "$Moved");
    let _more = bus.service("v2", &V2.replace("ipairs(data.orders)", "ipairs({ 1, 9 })"), "");
    assert!(bus.has(2, "$Parked")[0]["data"]["reason"].to_string().contains("the cause c-1"));
    bus.says("skip mailer orders.v2/1", 0, "");
    bus.says("retry mailer orders.v2/9", 0, "");
    bus.has_mailed(&[1, 9]);
}

#[test]
fn both_versions_call_an_outside_under_the_same_keys() {
    let site = Site::new("move-calls");
    let (bus, mail) = (site.bus("bus.db"), TcpListener::bind("127.0.0.1:0").expect("a port is free"));
    let both = r#"bus:register("mailer") bus:outside("mail", { key_lifetime = 1e10 })
        local function mail(event_type, key, correlation, data)
          local order = data.order or data.number
          bus:call("mail", event_type .. order, { path = "/" .. order, answer = "Answered" })
        end
        bus:add_event_listener("orders.v1.Placed", mail) bus:add_event_listener("orders.v2.Placed", mail)"#;
    // What else a version emits does not count.
    let v2 = V2.replace("  for _", "  bus:send('orders.v2.Begun', 'begun', true, nil, {})\n  for _");
    let outside = format!("--outside mail=http://{}/", mail.local_addr().expect("is bound"));
    let _running = [bus.service("v1", V1, ""), bus.service("v2", &v2, ""), bus.service("both", both, &outside)];
    bus.check_out(1, &[1, 2]);
    bus.has(4, "CallRequested.mailer.mail");
    let open: Vec<_> = mail.incoming().flatten().take(4).collect();
    let line_and_key = |stream| {
        let mut lines = BufReader::new(stream).lines().map_while(Result::ok);
        (lines.next(), lines.find(|line| line.starts_with("idempotency-key")))
    };
    let mut calls: Vec<_> = open.iter().map(line_and_key).collect();
    calls.sort();
    assert!(calls[0] == calls[1] && calls[2] == calls[3] && calls[0].1 != calls[2].1, "{calls:?}");
}

#[test]
fn a_mailer_moves_in_the_simulator_and_a_bus_that_forgets_it_is_found() {
    let site = Site::new("move-simulated");
    site.says("sim moving-consumer --seeds 10 --no-shrink --strict", 0, "");
    if !dacapo_core::planted::BUILT_IN {
        return dacapo_testkit::skip("this build has no planted bugs");
    }
    let line = "sim moving-consumer --seeds 20 --engine event --no-shrink --bug move-forgets-late-events";
    site.says(line, 1, "has 2 mails");
}
