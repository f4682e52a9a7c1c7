//! A restore that brings back what was lost, on real stores and in simulations.

use std::{fs, path::Path};

use serde_json::json;

pub(crate) use crate::support::ends;
use crate::support::{
    Running, Scratch,
    postgres::Server,
    process::{self, Bus},
    run, stdout,
};

pub(super) fn serve(directory: &Path, store: &str) -> Bus {
    process::ready(Running::start(directory, &["serve", "--db", store, "--listen", "127.0.0.1:0"]))
}

fn set(bus: &Bus, key: &str, email: &str) {
    bus.publish("$TimerSet", &[key], &json!({ "name": "x", "type": "Due", "after_ms": 0, "data": { "email": email } }));
}

/// Leaves `monday.db` and its copy `copy.db`, the later `bus.db`, and an export from before its forgetting. The log is a fork
/// that holds its timers, so no test waits for a time.
fn accident(test: &str) -> Scratch {
    let scratch = Scratch::new(test);
    serve(&scratch, "first.db").publish("Opened", &["shop"], &json!({}));
    ends(0, &scratch, "fork first.db bus.db");
    let bus = serve(&scratch, "bus.db");
    ends(0, &scratch, &format!("personal Due email --bus {}", bus.url));
    for (key, email) in [("user-1", "kept"), ("user-2", "replaced"), ("user-3", "cancelled")] {
        set(&bus, key, email);
    }
    ends(0, &scratch, "backup --db bus.db -o monday.db");
    ends(0, &scratch, "copy --from bus.db --to copy.db");
    set(&bus, "user-2", "moved");
    bus.publish("$TimerCancelled", &["user-3"], &json!({ "name": "x" }));
    set(&bus, "user-4", "hopper");
    let exported = stdout(&run(&scratch, &["events", "--db", "bus.db", "--json"]));
    fs::write(scratch.join("export.jsonl"), format!("\u{feff}{}", exported.replace('\n', "\r\n"))).expect("is written");
    ends(0, &scratch, &format!("forget user-4 --bus {}", bus.url));
    ends(0, &scratch, &format!("forget user-4 --lift --bus {}", bus.url));
    scratch
}

/// Runs a command twice, and lets the timers of its store fire.
#[track_caller]
fn brings_the_timers_back(directory: &Path, command: &str, store: &str, fork: &str) {
    assert!(ends(0, directory, command).contains("3 changes of timers"));
    assert!(ends(0, directory, command).contains("brought back 0 events"));
    ends(0, directory, &format!("fork {store} {fork} --timers --keep-tokens"));
    let bus = serve(directory, fork);
    bus.until("user-4", |events| events.len() == 2);
    let (_, page) = bus.ask("GET", "/v1/events?type=Due", "");
    let emails: Vec<_> = page["events"].as_array().expect("is a list").iter().map(|it| &it["data"]["email"]).collect();
    assert_eq!(emails, ["kept", "moved", "(forgotten)"], "{command}");
}

#[test]
fn the_printed_command_brings_timers_back_and_no_forgotten_value() {
    let scratch = accident("restore-lost");
    let command = "restore --lost bus.db.before-restore --db bus.db";
    let said = ends(0, &scratch, "restore monday.db --db bus.db");
    assert!(said.contains(command) && said.contains("cancelled ones return"), "{said}");
    for disk in ["new", "with a store that is younger than the loss"] {
        let said = ends(0, &scratch, "restore monday.db --db new.db --without-forgotten");
        assert!(said.contains("external services since 20"), "{disk}: {said}");
    }
    brings_the_timers_back(&scratch, command, "bus.db", "of-store.db");

    ends(0, &scratch, "restore monday.db --db bus.db");
    brings_the_timers_back(&scratch, "restore --lost export.jsonl --db bus.db --redeliver", "bus.db", "of-export.db");
    let bytes = fs::read(scratch.join("bus.db")).expect("can be read");
    assert!(!String::from_utf8_lossy(&bytes).contains("hopper"));
}

#[test]
fn lost_events_come_back_to_postgres() {
    let Some(server) = Server::start() else { return };
    let scratch = accident("restore-lost-postgres");
    let [former, one, other] = ["former", "one", "other"].map(|log| format!("{}?log={log}", server.url()));
    for (from, to) in [("bus.db", &former), ("copy.db", &one), ("copy.db", &other)] {
        ends(0, &scratch, &format!("copy --from {from} --to {to}"));
    }
    brings_the_timers_back(&scratch, &format!("restore --lost {former} --db {one}"), &one, "one.db");
    let command = format!("restore --lost export.jsonl --db {other} --forgotten bus.db.forgotten");
    brings_the_timers_back(&scratch, &command, &other, "other.db");

    let _bus = serve(&scratch, &former);
    assert!(ends(2, &scratch, &format!("restore --lost {former} --db {one}")).contains("a bus still leads"));
}

#[test]
fn bad_input_brings_nothing_back() {
    let scratch = accident("restore-lost-bad");
    let export = fs::read_to_string(scratch.join("export.jsonl")).expect("can be read");
    for (file, text) in [("cut", &export[..export.len() - 9]), ("twice", &export.repeat(2)), ("empty", "")] {
        fs::write(scratch.join(file), text).expect("is written");
    }
    serve(&scratch, "other.db").publish("Opened", &["elsewhere"], &json!({}));
    let before = ends(0, &scratch, "events --db copy.db");
    for (from, why) in [
        ("cut", "line 9 of cut"),
        ("twice", "position 1 follows 9"),
        ("empty", "is empty"),
        ("none", "cannot read"),
        ("other.db", "another log"),
        ("./copy.db", "the same store"),
    ] {
        let said = ends(2, &scratch, &format!("restore --lost {from} --db copy.db"));
        assert!(said.contains(why), "{said}");
    }
    let _bus = serve(&scratch, "copy.db");
    ends(2, &scratch, "restore --lost bus.db --db copy.db");
    assert_eq!(ends(0, &scratch, "events --db copy.db"), before);
}

#[test]
fn renewals_pass_with_each_way_of_bringing_back() {
    // The seeds take the ways in turn.
    let seeds = dacapo_testkit::repeats(4, 6);
    ends(0, &Scratch::new("restore-simulated"), &format!("sim renewals --seed 6 --seeds {seeds} --no-shrink"));
}

/// With personal fields, only their order tells the responses to its first calls apart. That depends on the time.
const UNSTEADY: &str = r#"
bus:register("billing")
bus:personal("Signed", { "name" })
bus:outside("bank", { key_lifetime = 1e10 })
bus:add_event_listener("Joined", function(_, key) bus:schedule("Due", key, {}, { after = 1 }) end)
bus:add_event_listener("Due", function(_, key, _, _, timestamp)
  if timestamp % 2 == 0 then bus:call("bank", key, { path = "/greetings", answer = "Billed" }) end
  bus:call("bank", key, { path = "/bills", about = "bill", answer = "Billed" })
end)
bus:add_event_listener("Billed", function(_, key, _, outcome)
  if outcome.about then bus:call("bank", key, { path = "/", answer = "Charged" }) end
end)
"#;

const JOINING: &str = r#"
bus:publisher("shop")
bus:outside("bank", function() return HTTP_CREATED, {} end)
bus:workload(function(customers, _, seconds)
  local list = {}
  for n = 1, 30 do
    list[n] = { customer = n % customers, at = seconds * (n // 2) / 15, event = { type = "Joined", key = "user-" .. n, data = {} } }
  end
  return list
end)
"#;

const CHARGING: &str = r#"
bus:register("charging")
bus:outside("bank", { key_lifetime = 1e10 })
for _, billed in ipairs({ "v1.Billed", "v2.Billed" }) do
  bus:add_event_listener(billed, function(_, key) bus:call("bank", key, { path = "/", answer = "Charged" }) end)
end
"#;

/// A service that bills under each of these prefixes of the key. A prefix begins with the version.
fn emitter(name: &str, prefixes: &str) -> String {
    format!(
        "bus:register('{name}')
        bus:add_event_listener('Joined', function(_, key)
          for prefix in ('{prefixes}'):gmatch('%S+') do bus:send(prefix:sub(1, 2) .. '.Billed', prefix .. key, true, nil, {{}}) end
        end)"
    )
}

#[test]
fn calls_whose_keys_depend_on_places_or_on_the_versions_taken_are_a_warning() {
    const WARNINGS: [&str; 3] = ["agree in type and key", "one step emits several", "come from two services"];
    for (emitters, warnings) in [
        (&[("billing", "v1/ v1/")][..], [true, true, false]),
        (&[("billing", "v1/ v1/of-")], [false, true, false]),
        (&[("billing-v2", "v1/ v1/of- v2/for- v2/by-")], [false, true, false]),
        (&[("billing", "v1/ v1/of- v2/for- v2/by-")], [false, false, false]),
        (&[("billing", "v1/of-"), ("billing-v2", "v2/for-")], [false, false, true]),
    ] {
        let scratch = Scratch::new("restore-risks");
        fs::create_dir(scratch.join("services")).expect("is made");
        let workload = JOINING.replace("1, 30", "1, 3") + "bus:untested('v1.Billed') bus:untested('v2.Billed')";
        fs::write(scratch.join("workload.lua"), workload).expect("is written");
        fs::write(scratch.join("services/charging.lua"), CHARGING).expect("is written");
        for (name, prefixes) in emitters {
            fs::write(scratch.join(format!("services/{name}.lua")), emitter(name, prefixes)).expect("is written");
        }
        let said = ends(0, &scratch, "sim --profile restore --strict -j1 --seed 1 --seeds 1 --no-shrink");
        assert_eq!(WARNINGS.map(|it| said.contains(it)), warnings, "{emitters:?}: {said}");
    }
}

#[test]
fn a_default_key_that_a_restore_changes_fails_a_campaign() {
    let scratch = Scratch::new("restore-keys");
    let script = scratch.join("services/billing.lua");
    fs::create_dir(scratch.join("services")).expect("is made");
    fs::write(&script, UNSTEADY).expect("is written");
    fs::write(scratch.join("workload.lua"), JOINING).expect("is written");
    let campaign = "sim --profile restore -j1 --seed 1 --seeds 3 --no-shrink";
    assert!(ends(1, &scratch, campaign).contains("has got the same call under"));
    let with_own_key = UNSTEADY.replace(r#"path = "/","#, r#"path = "/", idempotency_key = key,"#);
    fs::write(&script, with_own_key).expect("is written");
    ends(0, &scratch, campaign);
}
