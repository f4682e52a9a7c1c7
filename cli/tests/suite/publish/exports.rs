//! What `dacapo events --json` prints of one log, published to another.

use std::fs;

use serde_json::{Value, json};

use super::{assert_is_quiet, assert_says, publish, publish_lines};
use crate::support::{
    Scratch, code,
    process::{Bus, bus, bus_at, service},
    run, stdout,
};

struct Log {
    bus: Bus,
    scratch: Scratch,
}

impl Log {
    fn new(name: &str) -> Self {
        let scratch = Scratch::new(&format!("export-{name}"));
        Self { bus: bus(scratch.path()), scratch }
    }

    /// One in which `user-1` has this name.
    fn of_person(test: &str, name: &str) -> Self {
        let log = Self::new(&format!("{test}-{name}"));
        log.run("personal Signed name");
        log.sign("user-1", name);
        log
    }

    #[track_caller]
    fn run(&self, line: &str) -> String {
        let output = run(self.scratch.path(), &line.split(' ').chain(["--bus", &self.bus.url]).collect::<Vec<_>>());
        assert_eq!(code(&output), 0, "{output:?}");
        stdout(&output)
    }

    fn sign(&self, key: &str, name: &str) {
        self.run(&format!("publish --type Signed --key {key} --data {}", json!({ "name": name })));
    }

    fn export(&self) -> String {
        self.run("events --json --requests")
    }

    fn import(&self, lines: &str) -> (i32, String) {
        publish_lines(&self.scratch, &self.bus, lines)
    }

    fn names(&self, key: &str) -> Vec<Value> {
        self.bus.events(key).iter().map(|event| event["data"]["name"].clone()).collect()
    }
}

#[test]
fn declarations_forgettings_and_liftings_are_carried_over_once() {
    let (from, to) = (Log::of_person("once", "Erika"), Log::new("once"));
    from.run("forget user-1 user-2 --no-search");
    from.run("forget user-1 --lift");
    from.sign("user-1", "Zelda");
    for _ in 0..2 {
        assert_is_quiet(&to.import(&from.export()));
        assert_eq!(to.names("user-1"), ["(forgotten)", "Zelda"]);
        assert_eq!(to.export().lines().count(), from.export().lines().count());
    }
    assert_eq!(to.bus.events("user-1")[0]["attributes"]["forgotten"], "name");
    to.sign("user-2", "Yorick");
    to.run("forget user-1");
    assert_eq!([to.names("user-1"), to.names("user-2")].concat(), ["(forgotten)"; 3]);
    to.run("forget user-2 --lift");
    assert_says(&to.import(&from.export()), 0, &["user-2 is not carried over: this log has lifted it"]);
}

#[test]
fn each_lifting_of_a_person_with_two_names_is_carried_over() {
    let [from, to] = ["two-names-from", "two-names-to"].map(Log::new);
    from.run("personal Signed name --about user");
    let sign =
        |name| from.run(&format!("publish --type Signed --key book --data {}", json!({"user": 7, "name": name})));
    for name in ["Erika", "Yorick"] {
        sign(name);
        from.run("forget 7");
        from.run("forget 7 --lift");
    }
    sign("Zelda");
    assert_is_quiet(&to.import(&from.export()));
    assert_eq!(to.names("book"), ["(forgotten)", "(forgotten)", "Zelda"]);
}

#[test]
fn a_forgetting_of_another_log_deletes_no_values_of_a_namesake() {
    let [from, to] = ["Erika", "Zelda"].map(|name| Log::of_person("namesake", name));
    from.run("forget user-1");
    assert_says(&to.import(&from.export()), 0, &["the forgetting of user-1 is not carried over"]);
    assert_eq!(to.names("user-1"), ["Zelda", "(forgotten)"]);
}

#[test]
fn an_imported_answer_is_forgotten_with_its_own_person_alone() {
    let [from, to] = ["answers-from", "answers-to"].map(Log::new);
    from.run("personal UserCreated name --about user");
    let users = service(from.scratch.path(), &from.bus, "bank:users", &[]);
    for (id, name) in [("1", "Zelda"), ("2", "Yorick")] {
        assert_eq!(users.ask_once(id, "POST", "/users", &json!({"id": id, "name": name}).to_string()).0, 201);
    }
    assert_is_quiet(&to.import(&from.export()));
    to.run("forget user-1");
    let answers = to.run("events --json --requests type:RequestAnswered");
    assert_eq!(["Zelda", "Yorick"].map(|name| answers.contains(name)), [false, true]);
}

#[test]
fn values_that_stay_in_clear_get_a_warning() {
    let from = Log::of_person("clear", "Erika");
    let to = Log::new("clear");
    assert_says(&to.import(&from.run("events --json type:Signed")), 0, &["part of a log", "Signed"]);
    assert_says(
        &to.import(&from.export().lines().rev().collect::<Vec<_>>().join("\n")),
        0,
        &["before this declaration"],
    );

    let scratch = Scratch::new("export-guarded");
    run(scratch.path(), &["token", "new", "ops", "--administer", "--db", "bus.db"]);
    run(scratch.path(), &["token", "new", "importer", "--publish", "*@*", "--db", "bus.db", "--output", "token"]);
    let guarded = bus_at(scratch.path(), "127.0.0.1:0", &["--auth"]);
    fs::write(scratch.join("export"), from.export()).expect("can be written");
    let said = publish(&scratch, &guarded, &["export", "--token-file", "token"]);
    assert_says(&said, 0, &["1 new event", "the personal fields of Signed (name) are not declared"]);
}

#[test]
fn an_event_of_the_other_bus_is_counted_and_its_effect_is_published() {
    let to = Log::new("effect");
    let lines = r#"{"v":1,"kind":"event","position":1,"version":1,"id":"$p","type":"$Parked","key":"$service/s"}
{"v":1,"kind":"event","position":2,"version":1,"id":"a","type":"Alarmed","key":"k","causation":"$p","correlation":"c"}"#;
    assert_says(&to.import(lines), 0, &["1 new event", "left out 1 line", "line 2: its cause $"]);
    assert_says(&to.import(lines), 0, &["1 in the log already"]);
}
