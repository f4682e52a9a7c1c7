//! What is on record of a request, and what never is.

use std::fs;

use serde_json::json;

use super::{has, objects};
use crate::support::{
    Scratch, prints,
    process::{bus, service},
    write,
};

const DOOR: &str = r#"
bus:register("door")
bus:secret("iban")
local function enter(_, _, args) return redis:get(args.id) and HTTP_OK or HTTP_FORBIDDEN end
bus:add_route("/enter/{id}", POST, enter)
bus:add_route("/enter/{id}", GET, enter)
"#;

#[test]
fn a_refusal_is_on_record_with_what_it_read_and_without_secrets() {
    let scratch = Scratch::new("past-secrets");
    let (directory, bus) = (scratch.path(), bus(scratch.path()));
    fs::write(directory.join("door.lua"), DOOR).expect("can be written");
    bus.publish("Knocked", &["ann", "ann"], &json!({}));
    let door = service(directory, &bus, "door.lua", &[]);
    let body =
        json!({"shipping": 2, "newPassword": "hush", "cards": [{"cardPIN": "hush", "cardNumber": "hush"}]}).to_string();
    let with_headers = "k\r\ncaller: bob\r\ncookie: id=hush\r\nauthorization: Bearer hush";
    assert_eq!(door.ask_once(with_headers, "POST", "/enter/ann?access_token=hush", &body).0, 403);
    assert_eq!(door.ask("GET", "/enter/ann", "").0, 403);
    assert_eq!(door.ask("POST", "/enter/ann", &json!({"long": "hush".repeat(5_000)}).to_string()).0, 403);
    let kept = objects(directory, "events --requests --db bus.db type:RequestAnswered", 0);
    assert_eq!(kept.len(), 2, "a plain read is not kept");
    assert!(!json!(kept).to_string().contains("hush"), "{kept:?}");
    let asked = &kept[0]["data"]["request"];
    assert_eq!(json!([asked["caller"], asked["body"]["shipping"], asked["read"]]), json!(["bob", 2, {"ann": 2}]));
    let rehearsed = prints(3, directory, "rehearse door.lua --db bus.db");
    has(&rehearsed, "access_token is not on record");
    has(&rehearsed, "the body is not on record");
}

#[test]
fn the_kept_decision_of_a_client_is_neither_sent_nor_rehearsed_as_a_request() {
    let scratch = Scratch::new("past-decision");
    let (directory, bus) = (scratch.path(), bus(scratch.path()));
    let asked = json!({"method": "POST", "route": "decision", "key": "d", "emitted": 0});
    let data = json!({"hash": "", "status": 409, "body": "no", "request": asked});
    prints(
        0,
        directory,
        &format!("publish --bus {} --source users --type RequestAnswered --key d --data {data}", bus.url),
    );
    has(&prints(2, directory, "sim bank --from bus.db --seed 1"), "no request on record");
    has(&prints(3, directory, "rehearse bank:users --db bus.db"), "decision: a client has decided it");
}

#[test]
fn personal_values_stay_out_of_simulations_and_forgotten_ones_cannot_be_rehearsed() {
    let scratch = Scratch::new("past-personal");
    let (directory, bus) = (scratch.path(), bus(scratch.path()));
    prints(0, directory, &format!("personal UserCreated name --about user --bus {}", bus.url));
    let users = service(directory, &bus, "bank:users", &[]);
    for (key, id, name, status) in [("a", "1", "Zelda", 201), ("b", "1", "Zelda", 409), ("c", "2", "Yorick", 201)] {
        assert_eq!(users.ask_once(key, "POST", "/users", &json!({"id": id, "name": name}).to_string()).0, status);
    }
    let names = |more: &str| {
        let line = format!("sim bank --from bus.db --at user-1@1 --seed 1 --profile calm{more}");
        let file = objects(directory, &line, 0).remove(0)["file"].take();
        let excerpt = fs::read_to_string(directory.join(file.as_str().expect("is named"))).expect("can be read");
        ["Zelda", "Yorick"].map(|name| excerpt.contains(name))
    };
    assert_eq!([names(""), names(" --with-personal")], [[false, false], [true, true]]);
    prints(0, directory, "rehearse bank:users --db bus.db");
    prints(0, directory, &format!("forget user-1 --bus {}", bus.url));
    assert!(!prints(0, directory, "events --db bus.db --json").contains("Zelda"));
    assert_eq!(names(" --with-personal"), [false, true]);
    has(&prints(3, directory, "rehearse bank:users --db bus.db"), "2 POST /users: personal values were forgotten");
}

#[test]
fn a_service_that_declares_personal_fields_works_on_its_recorded_log() {
    const SCRIPT: &str = r#"
bus:register("club")
bus:personal("Joined", { "name" })
bus:add_route("/members/{id}", PUT, function(_, _, path, member)
  bus:send("Joined", path.id, true, nil, member)
  return 201, {}
end)
"#;
    let scratch = Scratch::new("past-declared");
    let (directory, bus) = (scratch.path(), bus(scratch.path()));
    write(directory, "services/club.lua", SCRIPT);
    let club = service(directory, &bus, "services/club.lua", &["--state", "memory"]);
    for id in ["a", "b"] {
        assert_eq!(club.ask_once(id, "PUT", &format!("/members/{id}"), r#"{"name":"Zelda"}"#).0, 201);
    }
    prints(0, directory, "sim --services services --from bus.db --requests 1 --seed 1 --profile calm --no-shrink");
}
