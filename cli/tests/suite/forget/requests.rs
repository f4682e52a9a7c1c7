//! The contents of recorded requests: who sees them, where they are kept, and what is left when they have expired.

use std::{fs, path::Path};

use serde_json::{Value, json};

use super::holders;
use crate::support::{
    Running, Scratch, ends,
    postgres::{Server, until},
    process,
};

const WALLET: &str = r#"
bus:register("wallet")
bus:add_rebuild_handler("CardAdded", function(_, key) redis:set(key, true) end)
bus:add_route("/{id}/card", POST, function(_, _, args, data)
  if redis:get(args.id) then return HTTP_FORBIDDEN end
  bus:send("CardAdded", args.id, false, nil, { ending = data.number:sub(-4) })
  return HTTP_CREATED
end)
bus:add_route("/{id}/note", POST, function(_, _, args)
  bus:send("Noted", args.id, true, nil, {})
  return HTTP_OK
end)
bus:add_route("/{id}/login", POST, function(_, _, args)
  bus:send("LoggedIn", args.id, true, nil, {})
  return HTTP_OK, { access_token = "Wisteria" }
end)"#;

const NO_LOGIN: &str = r#"
bus:invariant("closed", { start = {}, on = { LoggedIn = function() end }, rules = {
  ["POST /{id}/login"] = function(_, request) request:needs(false, "it is closed", 403) end,
} })"#;

const CARD: &str = r#"{"number":"4111111111111111"}"#;
const NOTE: &str = r#"{"text":"Foxglove"}"#;
const LOGIN: &str = r#"{"password":"plum"}"#;

fn wallet(here: &Path, bus: &process::Bus) -> process::Service {
    fs::write(here.join("wallet.lua"), WALLET).expect("can be written");
    let service = process::service(here, bus, "wallet.lua", &["--state", "memory"]);
    service.until("GET", "/readyz", |status, _| status == 200);
    service
}

/// Sends four requests, and returns their statuses and bodies.
fn visit(service: &process::Service) -> [(u16, Value); 4] {
    [("a", "card", CARD), ("b", "card", CARD), ("c", "note", NOTE), ("d", "login", LOGIN)]
        .map(|(key, route, body)| service.ask_once(key, "POST", &format!("/ann/{route}"), body))
}

fn has_expired_all(bus: &process::Bus) -> bool {
    let records = bus.ask("GET", "/v1/events?type=RequestAnswered&requests=true", "").1;
    records["events"].as_array().expect("a list").iter().all(|it| it["attributes"]["dacapoannex"] == "expired")
}

#[track_caller]
fn assert_repeats_get_409(here: &Path, bus: &process::Bus) {
    let told =
        visit(&wallet(here, bus)).map(|(status, body)| json!([status, body["first_status"], body["took_effect"]]));
    assert_eq!(json!(told), json!([[409, 201, true], [409, 403, false], [409, 200, true], [409, 200, true]]));
    assert_eq!(bus.events("ann").len(), 3);
}

#[test]
fn contents_are_shown_on_request_and_expire_in_the_store_its_follower_and_new_backups() {
    let scratch = Scratch::new("requests-expire");
    let [here, safe, restored] = ["here", "safe", "restored"].map(|name| scratch.path().join(name));
    for directory in [&here, &safe, &restored] {
        fs::create_dir(directory).expect("can be made");
    }
    let follow = |bus: &process::Bus| {
        let mut follower = Running::start(&safe, &["backup", "--follow", "--bus", &bus.url, "-o", "copy.db"]);
        while follower.line()["state"] != "current" {}
        assert_eq!(follower.end(), Some(0));
    };
    let bus = process::bus(&here);
    let service = wallet(&here, &bus);
    let first = visit(&service);
    assert_eq!((first.each_ref().map(|it| it.0), visit(&service)), ([201, 403, 200, 200], first));
    assert_eq!(service.ask_once("d", "POST", "/ann/login", r#"{"password":"pear"}"#).0, 422);
    assert!(holders(&here, "4111111111111111").is_empty() && holders(&here, "plum").is_empty());
    for source in [format!("--bus {}", bus.url), "--db bus.db".to_owned()] {
        let shows = |more: &str| ends(0, &here, &format!("events --json {source}{more}")).contains("Foxglove");
        assert_eq!([shows(""), shows(" --requests")], [false, true]);
    }
    for file in ["log.jsonl", "log.html"] {
        ends(0, &here, &format!("export bus.db -o {file}"));
        assert!(!holders(&here, "Foxglove").contains(&file.to_owned()));
    }
    ends(0, &here, &format!("backup --bus {} -o ../restored/monday.db", bus.url));
    assert_eq!(holders(&restored, "Foxglove"), ["monday.db.personal"]);
    assert!(ends(0, &restored, "events --json --requests --db monday.db").contains("Foxglove"));
    follow(&bus);
    assert!(holders(&safe, "Wisteria").contains(&"copy.db.personal".to_owned()));
    drop((service, bus));
    let head = ends(0, &here, "verify --db bus.db");

    let bus = process::bus_at(&here, "127.0.0.1:0", &["--keep-requests", "1s"]);
    until("all expire", || has_expired_all(&bus) && holders(&here, "Foxglove").is_empty());
    assert_repeats_get_409(&here, &bus);
    follow(&bus);
    ends(0, &here, &format!("backup --bus {} -o tuesday.db", bus.url));
    until("no file has them", || holders(&here, "Wisteria") == ["wallet.lua"]);
    assert!(
        [&here, &safe].iter().all(|it| holders(it, "Foxglove").is_empty()) && holders(&safe, "Wisteria").is_empty()
    );
    ends(0, &here, &format!("verify --db bus.db --expect {}", head.rsplit(' ').next().expect("a head")));
    // No request is left to compare, so the rehearsal is inconclusive.
    assert!(
        ends(3, &here, "rehearse wallet.lua --db bus.db").contains("recorded requests have expired up to position")
    );

    ends(0, &restored, "restore monday.db --db bus.db");
    assert_eq!(visit(&wallet(&restored, &process::bus(&restored)))[3].1["access_token"], "Wisteria");
    fs::remove_file(restored.join("monday.db.personal")).expect("is there");
    assert!(ends(2, &restored, "fork monday.db next.db --keep-tokens").contains("which is missing"));
    assert!(ends(2, &restored, "restore monday.db --db bus.db").contains("which is missing"));
    ends(0, &restored, "restore monday.db --db bus.db --without-personal");
    assert_repeats_get_409(&restored, &process::bus(&restored));
}

#[test]
fn a_token_sees_the_requests_of_its_own_service_or_those_without_secrets() {
    let scratch = Scratch::new("requests-tokens");
    let here = scratch.path();
    {
        let bus = process::bus(here);
        let service = wallet(here, &bus);
        visit(&service);
        assert_eq!(service.ask_once("e", "POST", "/ann/login", "{}").0, 200);
    }
    let rights =
        [("own", "--service wallet"), ("other", "--service mail"), ("reader", "--read"), ("ops", "--administer")];
    for (name, rights) in rights {
        ends(0, here, &format!("token new {name} {rights} --db bus.db --output {name}.token"));
    }
    let bus = process::bus_at(here, "127.0.0.1:0", &["--auth"]);
    let seen = rights.map(|(name, _)| {
        let said = ends(0, here, &format!("events --json --requests --bus {} --token-file {name}.token", bus.url));
        ["Foxglove", "Wisteria"].map(|value| said.contains(value))
    });
    assert_eq!(seen, [[true, true], [false, false], [true, false], [true, true]]);

    fs::write(here.join("rules.lua"), NO_LOGIN).expect("can be written");
    let check = |code, name| ends(code, here, &format!("check rules.lua --bus {} --token-file {name}.token", bus.url));
    assert!(check(2, "reader").contains("may not see the request"));
    let said = check(1, "ops");
    assert!(said.contains("(secret)") && !said.contains("Wisteria"), "{said}");
}

#[test]
fn a_forgotten_request_with_a_secret_never_succeeds_again() {
    let scratch = Scratch::new("requests-forgotten");
    let here = scratch.path();
    ends(0, here, "personal CardAdded ending --db bus.db");
    let bus = process::bus(here);
    visit(&wallet(here, &bus));
    ends(0, here, &format!("forget ann --bus {}", bus.url));
    assert_eq!(wallet(here, &bus).ask_once("d", "POST", "/ann/login", r#"{"password":"pear"}"#).0, 409);
}

#[test]
fn a_fork_for_others_has_no_contents() {
    let scratch = Scratch::new("requests-fork");
    let here = scratch.path();
    visit(&wallet(here, &process::bus(here)));
    ends(0, here, "fork bus.db staging.db");
    ends(0, here, "fork bus.db next.db --keep-tokens");
    let holders = holders(here, "Foxglove");
    assert!(holders.contains(&"next.db".to_owned()) && !holders.contains(&"staging.db".to_owned()), "{holders:?}");
}

#[test]
fn contents_are_copied_into_a_database_and_expire_there() {
    let Some(server) = Server::start() else { return };
    let scratch = Scratch::new("requests-postgres");
    let (here, store) = (scratch.path(), server.url());
    let first = visit(&wallet(here, &process::bus(here)));
    ends(0, here, &format!("copy --from bus.db --to {store}"));
    let serve = |kept: &str| {
        process::ready(Running::start(
            here,
            &["serve", "--store", &store, "--listen", "127.0.0.1:0", "--keep-requests", kept],
        ))
    };
    assert_eq!(visit(&wallet(here, &serve("forever"))), first);
    let bus = serve("1s");
    until("all expire", || has_expired_all(&bus));
    assert_repeats_get_409(here, &bus);
    let left = "SELECT (SELECT max(version) FROM dacapo_main.versions), count(*) FROM dacapo_main.personal_values";
    assert_eq!(server.sql(left).trim(), "3|0");
}
