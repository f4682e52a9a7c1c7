//! What released versions wrote opens whole, and goes on being used.
//!
//! The files below `released/` were made by the released binaries (`released/make`), and are never made again.
//! docs/FORMATS.md tells when something is to be added.

mod annexes;
mod declared;
mod keys;
mod patched;
mod paused;
mod programs;
mod revisions;
mod timers;
mod trials;
mod workflows;

use std::{
    fs,
    path::{Path, PathBuf},
    sync::Arc,
};

use dacapo_backends::{SqliteReader, SqliteStore};
use dacapo_core::{
    CorrelationId, Event, EventId, EventType, InstanceName, Key, NewEvent, Position, ServiceName, Source, Term,
    Version, WallTime,
    store::{Commit, Completion, Ended, Query, Reader as _, Store as _},
};
use dacapo_picture::run::Run;
use dacapo_reporting::log::Log;

use crate::{
    operate::restore::ends,
    support::{Running, Scratch, code, run, stderr, stdout},
};

/// The commits that were released up to 0.4.0, oldest first. Each has files of all its formats.
const RELEASED: [&str; 6] = ["dd4c435", "0e327dde", "9983553f", "62377ee3", "2414febd", "c302c72f"];

/// Of later ones, only what is new in their files is kept. [`declared`] has that of 0.6.0, [`paused`] that of 0.7.0,
/// and [`patched`] that of 0.8.0.
const SINCE_0_5: &[&str] = &["38c33229"];

/// The commit of 0.9.0, whose files [`annexes`] opens.
const WITH_ANNEXES: &str = "1297f3f9";

/// The releases for a test that runs programs: the oldest of these, and with `DACAPO_THOROUGH` all.
#[cfg(target_os = "linux")]
fn sample<'a>(releases: &'a [&'a str]) -> &'a [&'a str] {
    dacapo_testkit::repeats(&releases[..1], releases)
}

fn folder(release: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/suite/released").join(release)
}

fn text(release: &str, name: &str) -> String {
    fs::read_to_string(folder(release).join(name)).unwrap_or_else(|error| panic!("{release}/{name}: {error}"))
}

/// A file as plain JSON, which no type of this version has interpreted.
fn json(release: &str, name: &str) -> serde_json::Value {
    serde_json::from_str(&text(release, name)).expect("is JSON")
}

/// Puts the bug of a campaign into `bugs/`, under the name that it had. Returns its id.
fn put_bug(campaign: &str, property: &str, directory: &Path) -> String {
    let manifest = json(campaign, "run/run.json");
    let id = manifest["name"].as_str().expect("is named after its bug").replace(", original plan", "");
    fs::create_dir_all(directory.join("bugs")).expect("can be made");
    put(campaign, "bug.json", &directory.join(format!("bugs/{property}-{id}.json")));
    let listed = run(directory, &["bugs", "list", "--bugs", "bugs"]);
    assert!(stdout(&listed).contains(&id), "{campaign}: {listed:?}");
    id
}

/// Puts the recorded run of a campaign into `run/`, where it opens with every record and can be exported.
fn open_run(campaign: &str, property: &str, directory: &Path) -> Run {
    let path = directory.join("run");
    fs::create_dir(&path).expect("can be made");
    put(campaign, "run/run.json", &path.join("run.json"));
    put(campaign, "run/trace.jsonl", &path.join("trace.jsonl"));
    put(campaign, "run/log.store", &path.join("log.db"));
    let (recorded, written) = (Run::open(&path).expect("is a recorded run"), json(campaign, "run/run.json"));
    assert_eq!(recorded.records.len(), text(campaign, "run/trace.jsonl").lines().count(), "{campaign}");
    assert_eq!(recorded.manifest.seed, written["seed"], "{campaign}");
    let violation = recorded.manifest.violation.as_ref().expect("something broke");
    assert_eq!(violation.property, property, "{campaign}");
    assert_eq!(violation.step, written["violation"]["step"], "{campaign}");
    let exported = run(directory, &["export", "run", "-o", "run.html"]);
    assert_eq!(code(&exported), 0, "{campaign}: {exported:?}");
    recorded
}

/// Puts a release's files where they are used, under the names that they had.
fn put(release: &str, name: &str, to: &Path) {
    for ending in ["", "-wal", "-mark"] {
        let kept = folder(release).join(format!("{name}{ending}"));
        if kept.exists() {
            fs::copy(kept, format!("{}{ending}", to.display())).expect("can be copied");
        }
    }
}

fn put_text(name: &str, to: &Path) {
    fs::copy(folder(name), to).expect("can be copied");
}

fn event_line(event: &Event) -> String {
    let Event { position, id, event_type, key, version, correlation, causation, source, data, .. } = event;
    let causation = causation.as_ref().map_or("nothing", EventId::as_str);
    format!(
        "{position} {id} {event_type} {key}@{version} of {correlation} after {causation} by {source}: {data}\n",
        data = data.as_str()
    )
}

/// All that a store of these releases holds: two services, one of which failed at two events; a token that counts and
/// one that was revoked; correlations of every kind; and what the last bus wrote before it was killed, which is in the
/// log beside the file.
fn holds_everything(release: &str, reader: &mut SqliteReader) {
    let noted = json(release, "noted.json");
    let log = reader.query(&Query::default()).expect("can be read").events;
    let log_text: String = log.iter().map(|event| event_line(event)).collect();
    assert_eq!(log_text, text(release, "log.txt"));
    let note = log[11].attributes.get("note");
    assert_eq!(note, Some("für später"));
    assert_eq!(log[23].time.0, noted["time_of_m5"]);
    // It covers every field of every event.
    let chain = reader.verify_chain(None).expect("can be read");
    assert_eq!(chain.altered, None);
    assert_eq!(chain.head.to_string(), noted["head"]);
    reader.check().expect("every row fits its checksum");

    let standing = reader.standing().expect("can be read");
    let services: Vec<_> = standing
        .services
        .iter()
        .map(|service| {
            let types: Vec<_> = service.types.iter().map(|taken| taken.event_type.as_str()).collect();
            (service.name.as_str(), types.join(" "), service.frontier.0)
        })
        .collect();
    let service = |name, types: &str| (name, types.to_owned(), noted["frontiers"][name].as_u64().expect("is noted"));
    assert_eq!(services, [service("ledger", "Entered Moved"), service("purses", "Moved")]);
    let [lane] = &standing.lanes[..] else { panic!("{:?}", standing.lanes) };
    assert_eq!(
        (lane.service.as_str(), lane.key.as_str(), lane.next_version, lane.failures),
        ("ledger", "parked", Version(1), 2)
    );
    assert_eq!(lane.parked.as_deref(), Some("ledger.lua:4: there is no such entry"));
    assert_eq!((standing.term, standing.end, standing.correlations), (Term(5), Position(25), 15));

    let positions: Vec<Position> = (1..=25).map(Position).collect();
    let completions = reader.completions(&positions).expect("can be read");
    let ended: Vec<_> = completions
        .iter()
        .map(|done| {
            let produced: Vec<u64> = done.produced.iter().map(|position| position.0).collect();
            (done.position.0, done.service.as_str(), done.ended == Ended::Skipped, produced)
        })
        .collect();
    for (position, produced) in [(6, 9), (7, 11), (8, 10), (12, 15)] {
        assert!(ended.contains(&(position, "ledger", false, vec![produced])), "{ended:?}");
        assert!(ended.contains(&(position, "purses", false, vec![])), "{ended:?}");
    }
    assert!(ended.contains(&(16, "ledger", true, vec![])), "what was skipped: {ended:?}");
    assert_eq!(ended.len(), 16);
}

/// The flags for the replay of a fixed bug. With `--json`, it does not also try the plans nearby.
#[cfg(target_os = "linux")]
fn flags_when_fixed() -> &'static [&'static str] {
    dacapo_testkit::repeats(&["--json"], &[])
}

#[test]
fn a_store_of_every_release_opens_whole_and_goes_on() {
    for release in RELEASED {
        let scratch = Scratch::new("released-store");
        let db = scratch.path().join("bus.db");
        put(release, "bus.store", &db);
        holds_everything(release, &mut SqliteReader::open_read_only(&db).expect("can be read as it lies there"));

        let mut store = SqliteStore::open(&db).expect("can be written to");
        let term = store.recover().expect("recovers").term;
        assert_eq!(term, Term(6));
        let last = json(release, "noted.json")["time_of_m5"].as_u64().expect("is a time");
        let event = NewEvent::new(
            EventId::of("m-7"),
            EventType::of("Moved"),
            Key::of("Börse Zoë"),
            &serde_json::json!({ "pence": 7 }),
        )
        .with_correlation(CorrelationId::of("Auftrag №7"))
        .with_source(Source::of("Schalter 1"))
        .with_causation(EventId::of("m-5"))
        .accepted(Position(26), Version(4), WallTime(last + 30_000_000));
        let completion = Completion {
            service: ServiceName::of("purses"),
            position: Position(24),
            key: event.key.clone(),
            version: Version(3),
            ended: Ended::Completed,
            instance: Some(InstanceName::of("purses-1")),
            epoch: 1,
            attempt: 1,
            time: event.time,
            produced: vec![Position(26)],
        };
        let commit = Commit {
            sequence: 1,
            term,
            events: vec![Arc::new(event.clone())],
            completions: vec![completion.clone()],
            ..Commit::default()
        };
        store.commit(&commit).expect("follows all rules");
        store.check().expect("is whole");
        let of_order = Query { correlation: Some(event.correlation.clone()), ..Query::default() };
        let positions: Vec<_> =
            store.query(&of_order).expect("reads").events.iter().map(|event| event.position.0).collect();
        assert_eq!(positions, [7, 11, 26], "what is new joins what was there");
        assert_eq!(store.completions(&[Position(24)]), Ok(vec![completion]));
        drop(store);
        assert!(!scratch.path().join("bus.db-wal").exists(), "it is one file");
    }
}

#[test]
fn personal_values_that_a_release_kept_are_read_and_can_be_forgotten() {
    // The first release had none.
    for release in &RELEASED[1..] {
        let scratch = Scratch::new("released-personal");
        put(release, "personal.store", &scratch.path().join("bus.db"));
        let says = |arguments: &[&str]| {
            let output = run(scratch.path(), &[arguments, &["--json", "--db", "bus.db"]].concat());
            assert_eq!(code(&output), 0, "{release}: {output:?}");
            stdout(&output)
        };
        let events = says(&["events"]);
        assert!(events.contains("Grace Hopper") && events.contains("(forgotten)"), "{release}: {events}");
        says(&["forget", "user-2"]);
        assert!(!says(&["events"]).contains("Hopper"), "{release}");
        says(&["verify"]);
    }
}

/// One request, on a connection of its own: head and body.
fn ask(link: &str, method: &str, path: &str, cookie: &str, form: &[(&str, &str)]) -> (String, String) {
    let authority = link.strip_prefix("http://").expect("is a link").trim_end_matches('/');
    let encoded = |text: &str| text.bytes().map(|byte| format!("%{byte:02X}")).collect::<Vec<_>>().concat();
    let body: Vec<String> = form.iter().map(|(name, value)| format!("{name}={}", encoded(value))).collect();
    let body = body.join("&");
    let (origin, cookie) = (format!("origin: http://{authority}"), format!("cookie: {cookie}"));
    let headers = [&*origin, &*cookie, "content-type: application/x-www-form-urlencoded"];
    let answer = crate::support::http::request(authority, &format!("{method} {path}"), &headers, &body);
    (answer.head, answer.body)
}

/// Asks again until the answer holds this.
#[expect(clippy::disallowed_methods, reason = "a real process is waited for, and nothing is simulated")]
fn until(link: &str, path: &str, cookie: &str, wanted: &str) -> String {
    let mut answer = String::new();
    for _ in 0..500 {
        answer = ask(link, "GET", path, cookie, &[]).1;
        if answer.contains(wanted) {
            return answer;
        }
        std::thread::sleep(std::time::Duration::from_millis(20));
    }
    panic!("{path} never says {wanted}: {answer}");
}

#[test]
fn a_script_goes_on_with_the_state_that_a_release_kept() {
    for release in RELEASED {
        let scratch = Scratch::new("released-state");
        put(release, "bus.store", &scratch.path().join("bus.db"));
        put(release, "purses.state", &scratch.path().join("purses-1.state.db"));
        put_text("purses.lua", &scratch.path().join("purses.lua"));
        let mut bus = Running::start(scratch.path(), &["serve", "--db", "bus.db", "--listen", "127.0.0.1:0"]);
        let at = bus.line()["bus"].as_str().expect("says where").replace("http", "ws");
        let arguments = ["service", "purses.lua", "--bus", &at, "--listen", "127.0.0.1:0"];
        let mut service = Running::start(scratch.path(), &arguments);
        let http = service.line()["http"].as_str().expect("says where").to_owned();
        // 500 − 120 when the state was kept, and 80 less since.
        let purse = until(&http, "/purses/B%C3%B6rse%20Zo%C3%AB", "", "300");
        let purse: serde_json::Value = serde_json::from_str(&purse).expect("is JSON");
        assert_eq!(purse, serde_json::json!({ "pence": 300, "moves": 3, "by": "Zoë Müller" }));
        assert_eq!(service.end(), Some(0));
        assert_eq!(bus.end(), Some(0));
    }
}

#[test]
fn whoever_signed_up_at_a_release_signs_in_and_finds_their_money() {
    for release in RELEASED {
        let scratch = Scratch::new("released-page");
        put(release, "demo.store", &scratch.path().join("demo.db"));
        put(release, "demo.web.store", &scratch.path().join("demo.web.db"));
        let any = "127.0.0.1:0";
        let arguments =
            ["demo", "--listen", any, "--page", any, "--viewer", any, "--service-port", "0", "--customers", "0"];
        let mut demo = Running::start(scratch.path(), &arguments);
        let page = demo.line()["page"].as_str().expect("says where").to_owned();
        let cookie = |head: &str| {
            let cookie = head.lines().find_map(|line| line.strip_prefix("set-cookie: ")).expect("a cookie is set");
            cookie.split(';').next().unwrap_or_default().to_owned()
        };
        let (head, body) = ask(&page, "GET", "/", "", &[]);
        let (_, rest) = body.split_once("name=\"token\" value=\"").expect("there is a form");
        let token = rest.split('"').next().unwrap_or_default();
        let form = [("token", token), ("name", "ada"), ("password", "a few good words")];
        let (entered, why) = ask(&page, "POST", "/log-in", &cookie(&head), &form);
        assert!(entered.starts_with("HTTP/1.1 303"), "{entered}\n{why}");
        until(&page, "/", &cookie(&entered), "£12.50");
        assert_eq!(demo.end(), Some(0));
        let mut left: Vec<_> = fs::read_dir(scratch.path())
            .expect("is there")
            .filter_map(|file| file.ok()?.file_name().into_string().ok())
            .filter(|name| name.starts_with("demo.db"))
            .collect();
        left.sort();
        assert_eq!(left, ["demo.db"], "the log is one file");
    }
}

#[test]
fn plans_and_bugs_of_every_release_are_replayed() {
    for release in RELEASED {
        let scratch = Scratch::new("released-plan");
        fs::create_dir(scratch.path().join("services")).expect("can be made");
        put_text("shop.lua", &scratch.path().join("services/shop.lua"));
        put_text("workload.lua", &scratch.path().join("workload.lua"));
        put(release, "plan.json", &scratch.path().join("plan.json"));
        let bug = put_bug(release, "no_shelf_holds_more_than_12", scratch.path());
        for what in ["plan.json", &bug] {
            let replayed = run(scratch.path(), &["replay", what, "--bugs", "bugs"]);
            assert_eq!(code(&replayed), 1, "{what} of {release} still breaks what it broke: {}", stderr(&replayed));
            assert!(stdout(&replayed).contains("no_shelf_holds_more_than_12"), "{}", stdout(&replayed));
        }
    }
}

#[test]
fn journals_with_failures_merge_as_their_release_merged_them() {
    for release in RELEASED[5..].iter().chain(SINCE_0_5) {
        let scratch = Scratch::new("released-journals");
        fs::create_dir(scratch.join("services")).expect("can be made");
        put_text("shop.lua", &scratch.join("services/shop.lua"));
        put_text("workload.lua", &scratch.join("workload.lua"));
        for number in [1, 2] {
            let partition = scratch.join(format!("parts/partition-{number}-of-2"));
            fs::create_dir_all(&partition).expect("can be made");
            put(release, &format!("partition-{number}.jsonl"), &partition.join("sim.journal.jsonl"));
        }
        let merged = run(&scratch, &["bugs", "merge", "parts", "--json"]);
        assert_eq!(code(&merged), 1, "{release}: {merged:?}");
        let summary: serde_json::Value =
            serde_json::from_str(stdout(&merged).lines().last().expect("is there")).expect("is JSON");
        for name in ["seeds", "fingerprint"] {
            assert_eq!(summary[name], json(release, "merged.json")[name], "{release}");
        }
    }
}

#[test]
fn what_a_release_called_turmoil_runs_on_the_engine_that_it_was() {
    let scratch = Scratch::new("released-engine");
    fs::create_dir_all(scratch.path().join("services")).expect("can be made");
    put_text("shop.lua", &scratch.path().join("services/shop.lua"));
    put_text("workload.lua", &scratch.path().join("workload.lua"));
    let kept = |name: &str| text("dd4c435", name);
    let put = |name: &str, text: String| fs::write(scratch.path().join(name), text).expect("can be written");
    let on_turmoil = |text: String| text.replace("\"engine\": \"event\"", "\"engine\": \"turmoil\"");
    let engines = |arguments: &[&str]| {
        let output = run(scratch.path(), &[arguments, &["--json"]].concat());
        let last = stdout(&output).lines().last().map(str::to_owned);
        let last = last.unwrap_or_else(|| panic!("{arguments:?} says nothing: {}", stderr(&output)));
        serde_json::from_str::<serde_json::Value>(&last).expect("is an object")["engines"].clone()
    };

    put("bug.json", on_turmoil(kept("bug.json")));
    assert_eq!(engines(&["replay", "bug.json"]), serde_json::json!({ "stack": 1 }));
    assert_eq!(engines(&["replay", "bug.json", "--engine", "turmoil"]), serde_json::json!({ "turmoil": 1 }));

    // A plan names no engine: its seed says it, as in a new plan.
    for (seed, engine) in [(10, "stack"), (25, "turmoil")] {
        put("plan.json", kept("plan.json").replacen("\"seed\": 1,", &format!("\"seed\": {seed},"), 1));
        assert_eq!(engines(&["replay", "plan.json"]), serde_json::json!({ engine: 1 }), "seed {seed}");
    }

    let regression = "../bank/regressions/a-refusal-and-a-late-copy.json";
    let regression = fs::read_to_string(Path::new(env!("CARGO_MANIFEST_DIR")).join(regression)).expect("can be read");
    put("regression.json", regression);
    assert_eq!(engines(&["replay", "regression.json"]), serde_json::json!({ "stack": 1 }));

    let recorded = on_turmoil(kept("run/run.json")).replace("dacapo replay", "dacapo replay --engine turmoil");
    put("run.json", recorded);
    let manifest = dacapo_picture::run::manifest(scratch.path()).expect("can be read");
    assert_eq!(manifest.engine, "stack");
    assert!(manifest.replay.contains(" --engine stack"), "{}", manifest.replay);
}

#[test]
fn a_run_that_a_release_recorded_can_be_looked_at() {
    for release in RELEASED {
        let scratch = Scratch::new("released-run");
        let recorded = open_run(release, "no_shelf_holds_more_than_12", scratch.path());
        let replayed = run(scratch.path(), &["replay", "run"]);
        assert_eq!(code(&replayed), 2, "{replayed:?}");
        let how = format!("run is a recorded run, not a plan; to repeat it: {}", recorded.manifest.replay);
        assert!(stderr(&replayed).contains(&how), "{replayed:?}");
        let exported = run(scratch.path(), &["export", "run", "id:nothing", "-o", "none.svg"]);
        assert!(code(&exported) == 0 && stderr(&exported).contains("no event matches"), "{exported:?}");
        let mut log = Log::of_run(&recorded).expect("its log is a store");
        let newest = log.newest(1).expect("can be read");
        let noted = &json(release, "noted.json")["last_of_run"];
        assert_eq!(newest[0].data.to::<serde_json::Value>().expect("is JSON"), noted["data"]);
        assert_eq!(log.standing().expect("can be read").end.0, noted["position"]);
    }
}
