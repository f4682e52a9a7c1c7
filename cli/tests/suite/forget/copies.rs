//! The copies that Dacapo makes of values: in calls, errors, kept requests and files.

use std::{fs, os::unix::fs::PermissionsExt as _, path::Path};

use serde_json::json;

use super::{holders, publish};
use crate::support::{Scratch, ends, free_port, process};

/// With the service of `letters.lua`, whose outside does not answer.
fn letters(here: &Path) -> (process::Bus, process::Service) {
    let (bus, mail) = (process::bus(here), format!("mail=http://127.0.0.1:{}", free_port()));
    let script = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/suite/forget/letters.lua");
    let service = process::service(here, &bus, script, &["--outside", &mail, "--state", "memory"]);
    (bus, service)
}

#[test]
fn calls_errors_and_refused_requests_are_forgotten_with_their_person() {
    let scratch = Scratch::new("forget-copies");
    let here = scratch.path();
    let (bus, service) = letters(here);
    publish(&bus, ["a", "Named", "user-1"], r#"{"user":1,"name":"Zoë \"Z\" Lovelace"}"#);
    publish(&bus, ["g", "Named", "user-2"], r#"{"user":2,"name":"Grace Hopper"}"#);
    for (key, whom, fails) in [("letter-1", "user-1", false), ("letter-2", "user-2", false), ("odd", "user-1", true)] {
        publish(&bus, [key, "Due", key], &json!({ "whom": whom, "fails": fails }).to_string());
    }
    for key in ["letter-1", "letter-2"] {
        bus.until(key, |events| events.len() == 2);
    }
    assert!(bus.parked("letters").contains("Lovelace"));
    assert_eq!(service.ask_once("once", "POST", "/users", r#"{"user":1,"name":"Ada Byron"}"#).0, 409);
    assert!(!holders(here, "Byron").is_empty(), "the request is kept");

    let said = ends(0, here, &format!("forget user-1 --bus {}", bus.url));
    assert!(said.contains("further copies to delete, and 0 places in clear"), "{said}");
    let outcome = &bus.until("letter-1", |events| events.len() == 3)[2]["data"];
    assert!(outcome["status"].is_null() && outcome["error"].to_string().contains("it is not sent"), "{outcome}");
    assert!(json!(bus.events("letter-2")).to_string().contains("Hopper"), "the calls of others stay");
    drop(service);
    ends(0, here, "verify --db bus.db");
    let in_store = |text| holders(here, text).into_iter().filter(|file| file.starts_with("bus.db")).count();
    assert_eq!([in_store("Lovelace"), in_store("Byron")], [0, 0]);
}

#[test]
fn an_error_from_before_the_declaration_is_forgotten_in_a_fork() {
    let (scratch, script) = (
        Scratch::new("forget-fork"),
        "bus:register('post') bus:add_event_listener('Placed', function(_, _, _, data) error(data.name) end)",
    );
    let here = scratch.path();
    fs::write(here.join("post.lua"), script).expect("can be written");
    let bus = process::impatient_bus(here);
    let service = process::service(here, &bus, "post.lua", &["--state", "memory"]);
    publish(&bus, ["a", "Placed", "user-1"], r#"{"name":"Lovelace"}"#);
    assert!(bus.parked("post").contains("Lovelace"));
    ends(0, here, &format!("personal Placed name --bus {}", bus.url));
    drop((service, bus));

    ends(3, here, "forget user-2 --db bus.db");
    ends(0, here, "fork bus.db new.db --personal --redeliver");
    let forgettings = ends(0, here, "events --db new.db --json type:$Forgotten");
    assert!(forgettings.contains("$copy/new-log"), "no list of keys hides what the fork has moved: {forgettings}");
    ends(0, here, "forget user-1 --db new.db");
    assert!(ends(0, here, "why --db new.db").contains("user-1"), "its key stays parked");
    assert!(!holders(here, "Lovelace").iter().any(|file| file.starts_with("new.db")));
}

#[test]
fn a_person_in_a_list_or_an_object_is_reached_or_the_event_is_refused() {
    let scratch = Scratch::new("forget-lists");
    let here = scratch.path();
    let (bus, _service) = letters(here);
    for (id, users) in [("list", "[2,1]"), ("objects", r#"[{"id":"user-1"}]"#), ("object", r#"{"id":1}"#)] {
        assert_eq!(
            publish(&bus, [id, "Met", "room"], &format!(r#"{{"users":{users},"note":"Lovelace"}}"#)),
            "accepted"
        );
    }
    let nameless =
        json!({ "id": "x", "type": "Met", "key": "room", "source": "s", "data": { "users": [{}], "note": "n" } });
    let (status, refusal) = bus.ask("POST", "/v1/events", &nameless.to_string());
    assert!(status == 422 && refusal.to_string().contains("its field users has to name"), "{status} {refusal}");
    assert!(ends(0, here, &format!("forget user-1 --bus {}", bus.url)).contains("3 values to delete"));
    assert_eq!(holders(here, "Lovelace"), [""; 0]);
}

#[test]
fn the_digest_of_a_request_says_nothing_about_its_secrets() {
    let scratch = Scratch::new("forget-digest");
    let (bus, service) = letters(scratch.path());
    for (key, body) in
        [("a", r#"{"n":1,"pin":"4711"}"#), ("b", r#"{"n":1,"pin":"1234"}"#), ("c", r#"{"n":2,"pin":"4711"}"#)]
    {
        assert_eq!(service.ask_once(key, "POST", "/users", body).0, 409);
    }
    let answers = bus.ask("GET", "/v1/events?type=RequestAnswered&requests=true", "").1;
    let [a, b, c] = [0, 1, 2].map(|n| answers["events"][n]["data"]["hash"].as_str().expect("is kept"));
    assert!(a == b && a != c, "{answers}");
    assert_eq!(service.ask_once("a", "POST", "/users", r#"{"n":1,"pin":"4711"}"#).0, 409);
    assert_eq!(service.ask_once("a", "POST", "/users", r#"{"n":2,"pin":"4711"}"#).0, 422);
}

#[test]
fn files_made_from_a_store_have_its_mode_and_a_backup_is_no_store() {
    let scratch = Scratch::new("forget-modes");
    let here = scratch.path();
    ends(0, here, "personal Named name --db bus.db");
    publish(&process::bus(here), ["a", "Named", "user-1"], r#"{"name":"Lovelace"}"#);
    fs::set_permissions(here.join("bus.db"), fs::Permissions::from_mode(0o600)).expect("is ours");
    fs::create_dir(here.join("made")).expect("can be made");
    for line in [
        "backup --db bus.db -o made/monday.db",
        "copy --from bus.db --to made/copy.db",
        "fork bus.db made/fork.db",
        "export bus.db -o made/log.jsonl",
        "restore made/monday.db --db made/back.db --forgotten bus.db.forgotten",
        "forget user-1 --db bus.db --list made/list",
    ] {
        ends(0, here, line);
    }
    for file in fs::read_dir(here.join("made")).expect("is there").flatten() {
        assert_eq!(file.metadata().expect("is there").permissions().mode() & 0o777, 0o600, "{file:?}");
    }
    for line in [
        "copy --from made/monday.db --to no.db",
        "fork made/monday.db no.db",
        "serve --db made/monday.db --listen 127.0.0.1:0",
    ] {
        assert!(ends(2, here, line).contains("is a backup, whose personal values are in"), "{line}");
    }
    assert!(ends(0, here, "events --db made/monday.db").contains("are shown as forgotten"));
}

#[test]
fn a_list_that_cannot_be_written_is_named() {
    let scratch = Scratch::new("forget-list");
    let here = scratch.path();
    ends(0, here, "personal Named name --db bus.db");
    let bus = process::bus(here);
    fs::remove_file(here.join("bus.db.forgotten")).expect("is there");
    std::os::unix::fs::symlink("unmounted/list", here.join("bus.db.forgotten")).expect("can be made");
    let output = crate::support::run(here, &["forget", "user-1", "--bus", &bus.url]);
    assert!(!output.status.success() && crate::support::stderr(&output).contains("bus.db.forgotten"), "{output:?}");
    drop(bus);
    assert!(ends(2, here, "forget user-1 --db bus.db").contains("bus.db.forgotten, cannot be written"));
    assert!(ends(70, here, "doctor --db bus.db --listen 127.0.0.1:0").contains("bus.db.forgotten, cannot be written"));
}
