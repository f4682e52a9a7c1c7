//! Logs that come back from a dump, have another name, or were written by a release.

use std::path::Path;

use dacapo_properties::conformance;
use serde_json::json;

use super::{buses::Bus, store::open, verbs::doctor};
use crate::support::{
    code,
    postgres::{Server, until},
    run, stderr, stdout,
};

fn leader(store: &str) -> Bus {
    let bus = Bus::start(store, &[]);
    until("it leads", || bus.leads());
    bus
}

fn note(bus: &Bus, id: &str) {
    let event = json!({ "id": id, "type": "Joined", "key": id, "source": "desk", "data": { "name": "Noether" } });
    until("it is accepted", || bus.ask("POST /v1/events", &[], &event.to_string()).status == 200);
}

#[test]
fn no_reader_misses_an_event_when_a_dump_has_left_the_values_out() {
    let Some(server) = Server::start() else { return };
    let store = Box::new(open(&server.url()).expect("opens"));
    conformance::check_without_values(store, &mut || drop(server.sql("TRUNCATE dacapo_main.personal_values")));
}

#[test]
fn a_renamed_schema_is_a_log_of_its_own() {
    let Some(server) = Server::start() else { return };
    note(&leader(&server.url()), "old");
    server.sql("ALTER SCHEMA dacapo_main RENAME TO dacapo_aside");
    let (live, aside) = (leader(&server.url()), format!("{}?log=aside", server.url()));
    note(&live, "live");
    let refused = run(Path::new("."), &["events", "--store", &aside]);
    assert!(code(&refused) == 2 && stderr(&refused).contains("was renamed"), "{refused:?}");
    note(&leader(&aside), "later");
    let ids = |log| server.sql(&format!("SELECT string_agg(id, ' ' ORDER BY position) FROM dacapo_{log}.events"));
    assert_eq!([ids("main"), ids("aside")], ["live", "old later"]);
}

#[test]
fn a_released_log_opens_whole_and_keeps_every_call_of_that_release() {
    opens_whole_and_keeps_its_calls(include_str!("../released/0e327dde/postgres.sql"));
    opens_whole_and_keeps_its_calls(include_str!("../released/9983553f/postgres.sql"));
    opens_whole_and_keeps_its_calls(include_str!("../released/62377ee3/postgres.sql"));
    opens_whole_and_keeps_its_calls(include_str!("../released/2414febd/postgres.sql"));
    opens_whole_and_keeps_its_calls(include_str!("../released/c302c72f/postgres.sql"));
}

fn opens_whole_and_keeps_its_calls(dump: &str) {
    let Some(server) = Server::start() else { return };
    server.sql(dump);
    let says = |verb: &str| {
        let output = run(Path::new("."), &[verb, "--json", "--store", &server.url()]);
        assert_eq!(code(&output), 0, "{output:?}");
        stdout(&output)
    };
    let calls = || {
        server.sql(
            "SELECT oid::regprocedure || pg_get_function_result(oid) FROM pg_proc
             WHERE pronamespace = 'dacapo_main'::regnamespace AND proname <> 'values_at' ORDER BY 1",
        )
    };
    let (events, verified, released_calls) = (says("events"), says("verify"), calls());
    assert!(events.contains("Hopper") && events.contains("(forgotten)") && !events.contains("Lovelace"), "{events}");
    assert!(doctor(&server.url()).contains("functions are of an older Dacapo"), "readers change nothing");

    let bus = leader(&server.url());
    assert!(!doctor(&server.url()).contains("older"));
    assert_eq!((says("events"), says("verify"), calls()), (events, verified, released_calls));
    assert_eq!(server.sql("SELECT max(version) FROM dacapo_main.versions"), "1", "older buses go on");
    note(&bus, "user-3");
    until("it is shown", || says("events").contains("Noether"));
}
