//! A bus whose clock is far ahead of its database's.

use serde_json::json;

use super::buses::Bus;
use crate::support::{
    Scratch,
    postgres::{Server, until},
    run, stdout,
};

/// So long that a busy machine does not move the lead.
const STEADY: &[&str] = &["--lease-ms", "4000"];

/// Sets the clock that sessions see, by a function that comes before PostgreSQL's own.
fn set_back(server: &Server, days: u32) {
    server.sql(&format!(
        "ALTER ROLE ALL SET search_path = public, pg_catalog;
         CREATE OR REPLACE FUNCTION public.clock_timestamp() RETURNS timestamptz LANGUAGE sql
         AS $$ SELECT pg_catalog.clock_timestamp() - interval '{days} days' $$"
    ));
}

/// Starts a bus with two timers. One is due by both clocks, the other only by that of the bus.
fn with_two_timers(server: &Server, flags: &[&str]) -> Bus {
    let bus = Bus::start(&server.url(), &[STEADY, flags].concat());
    let set = |key: &str, time: &str| {
        let data = json!({ "name": "renewal", "type": "Due", time: 1 });
        json!({ "id": key, "type": "$TimerSet", "key": key, "source": "billing", "data": data })
    };
    let events = json!([set("both", "at"), set("bus", "after_ms")]).to_string();
    until("they are set", || bus.ask("POST /v1/events", &[], &events).status == 200);
    bus
}

fn fired(bus: &Bus) -> usize {
    bus.get("/v1/events?type=Due").json()["events"].as_array().map_or(0, Vec::len)
}

#[test]
fn a_timer_waits_for_both_clocks_and_operators_are_warned() {
    let Some(server) = Server::start() else { return };
    let scratch = Scratch::new("clocks");
    set_back(&server, 40);
    let bus = with_two_timers(&server, &[]);
    until("a timer fires", || fired(&bus) > 0);
    for line in [["doctor", "--store", &server.url()], ["why", "--bus", &bus.url()]] {
        let said = stdout(&run(&scratch, &line));
        assert!(said.contains("ahead of the database's"), "{said}");
    }
    let metrics = bus.get("/metrics").body;
    assert!(metrics.contains("dacapo_clock_skew_seconds 345"), "{metrics}");
    assert!(metrics.contains("dacapo_timers_delay_seconds 345"), "{metrics}");
    assert_eq!(fired(&bus), 1);

    set_back(&server, 0);
    until("the other fires", || fired(&bus) == 2);
}

#[test]
fn a_setting_lets_timers_follow_the_clock_of_the_bus() {
    let Some(server) = Server::start() else { return };
    set_back(&server, 40);
    let bus = with_two_timers(&server, &["--ignore-database-clock"]);
    until("both fire", || fired(&bus) == 2);
    until("the skew is still told", || bus.get("/v1/why").json()["clock_skew"]["delays_timers"] == false);
}
