//! State stores: what is kept is what comes back, by whom and when it is thrown away. The Redis one is tried where a
//! `redis-server` is installed.
#![cfg(feature = "lua")]

use std::{
    net::TcpStream,
    process::{Child, Command, Stdio},
    sync::Arc,
};

use dacapo_core::{CorrelationId, Data, Event, EventId, EventType, Key, NewEvent, Position, Source, Version, WallTime};
use dacapo_service::{
    Checkpoint,
    lua::{Change, Live, Opened, Snapshot, StateAt},
};
use serde_json::{Value, json};

fn value(value: Value) -> Arc<Value> {
    Arc::new(value)
}

fn change(position: u64, key: &str, version: u64, values: &[(&str, Option<Arc<Value>>)]) -> Change {
    Change {
        position: Position(position),
        version: Some((Key::of(key), Version(version))),
        values: values.iter().map(|(key, value)| ((*key).to_owned(), value.clone())).collect(),
        ..Change::default()
    }
}

/// What a service might leave behind.
fn changes() -> Vec<Change> {
    let mut all = vec![
        change(3, "acc-a", 1, &[("acc-a", Some(value(json!({"pence": 5})))), ("moves", Some(value(json!(1))))]),
        change(4, "acc-b", 1, &[("acc-b", Some(value(json!({"pence": 1.5}))))]),
        change(9, "acc-b", 2, &[("acc-b", None), ("moves", Some(value(json!(2))))]),
    ];
    all[0].foreign = vec!["moves".to_owned()];
    all[1].live = vec![("seen".to_owned(), Some(Live::Set(value(json!(7))))), ("gone".to_owned(), Some(Live::Deleted))];
    all[2].live = vec![("gone".to_owned(), None), ("none".to_owned(), Some(Live::Deleted))];
    all.extend((10..2_000).map(|n| change(n, "acc-c", n - 9, &[("acc-c", Some(value(json!({"pence": n}))))])));
    all
}

/// Opens, keeps, and opens again.
fn keeps_what_it_is_given(place: &StateAt) {
    let open = |code| place.open("purses", "purses-1", code).expect("can be opened").expect("keeps something");
    let mut expected = Snapshot::default();
    let first = open(1);
    assert_eq!(first.snapshot, expected, "nothing is there yet");
    for change in changes() {
        expected.take(change.clone());
        first.store.save(change);
    }
    // Whoever ends waits until it is written.
    drop(first);
    let second = open(1);
    assert_eq!(second.snapshot, expected);
    drop(second);
    let third = open(2);
    assert_eq!(third.snapshot, Snapshot::default(), "what another code has made is thrown away");
    drop(third);
    assert_eq!(open(1).snapshot, Snapshot::default());
}

/// The event that a change was made by.
fn event_of(change: &Change) -> Event {
    let (key, version) = change.version.clone().expect("it is of an event");
    NewEvent::new(EventId::of(format!("e-{}", change.position)), EventType::of("Moved"), key, Data::null())
        .with_correlation(CorrelationId::of("c"))
        .with_source(Source::of("teller"))
        .accepted(change.position, version, WallTime(u64::MAX >> 1))
}

/// Opens, follows, and opens again; then everything is made again.
fn keeps_the_event_that_was_followed_last(place: &StateAt) {
    let open = || place.open("purses", "purses-9", 1).expect("can be opened").expect("keeps something");
    let first = open();
    assert_eq!(first.store.checkpoint(), None, "nothing was followed yet");
    let all = changes();
    let last = event_of(&all[all.len() - 1]);
    for change in all {
        let event = event_of(&change);
        first.store.follow(change, &event);
    }
    drop(first);
    let Opened { snapshot: Snapshot { live, .. }, store } = open();
    assert_eq!(store.checkpoint(), Some(Checkpoint::of(&last)));
    assert!(!live.is_empty());
    store.clear();
    store.save(change(1, "acc-a", 1, &[]));
    drop(store);
    let third = open();
    assert_eq!(third.store.checkpoint(), None);
    let versions = [(Key::of("acc-a"), Version(1))].into();
    assert_eq!(third.snapshot, Snapshot { position: Position(1), live, versions, ..Snapshot::default() });
}

#[test]
fn a_file_keeps_a_state_for_its_instance_and_its_code() {
    let folder = dacapo_testkit::Scratch::new("state-file");
    keeps_what_it_is_given(&StateAt::Sqlite(folder.join("state.db")));
    keeps_the_event_that_was_followed_last(&StateAt::Sqlite(folder.join("other.db")));
}

#[test]
fn two_processes_cannot_have_one_file() {
    let folder = dacapo_testkit::Scratch::new("state-twice");
    let place = StateAt::Sqlite(folder.join("state.db"));
    let first = place.open("purses", "purses-1", 1).expect("can be opened").expect("keeps something");
    first.store.save(changes().remove(0));
    let error = place.open("purses", "purses-2", 1).err().expect("it is taken").to_string();
    assert!(error.contains("stop the process that has it open, or give this instance another name"), "{error}");
}

#[test]
fn other_users_cannot_read_a_file_or_its_log() {
    use std::{fs, os::unix::fs::PermissionsExt as _};

    let folder = dacapo_testkit::Scratch::new("state-mode");
    let files = |name: &str| ["db", "db-wal"].map(|ending| folder.join(format!("{name}.{ending}")));
    let open = |name| StateAt::Sqlite(files(name)[0].clone()).open("purses", "purses-1", 1).expect("can be opened");
    let modes = |name| files(name).map(|file| fs::metadata(file).expect("is there").permissions().mode() & 0o777);
    let _running = open("new");
    assert_eq!(modes("new"), [0o600; 2]);
    for (name, before, after) in [("open", 0o644, 0o600), ("shared", 0o640, 0o640)] {
        for (from, to) in files("new").iter().zip(files(name)) {
            fs::copy(from, &to).expect("can be copied");
            fs::set_permissions(to, fs::Permissions::from_mode(before)).expect("is ours");
        }
        let _running = open(name);
        assert_eq!(modes(name), [after; 2]);
    }
}

struct Server(Child);

impl Drop for Server {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

#[test]
fn a_redis_server_keeps_a_state_for_its_instance_and_its_code() {
    let port = dacapo_testkit::free_port();
    let mut command = Command::new("redis-server");
    command.args(["--port", &port.to_string(), "--save", "", "--appendonly", "no"]);
    let Ok(server) = command.stdout(Stdio::null()).stderr(Stdio::null()).spawn() else {
        dacapo_testkit::skip("there is no redis-server here; install Debian's package redis-server");
        return;
    };
    let server = Server(server);
    while TcpStream::connect(("127.0.0.1", port)).is_err() {}
    let place = StateAt::Redis(format!("redis://127.0.0.1:{port}"));
    keeps_what_it_is_given(&place);
    keeps_the_event_that_was_followed_last(&place);
    drop(server);
}

#[test]
fn a_place_is_written_as_on_the_command_line() {
    for place in ["memory", "sqlite:state.db", "redis://127.0.0.1:6379/0"] {
        assert_eq!(place.parse::<StateAt>().expect("is one").to_string(), place);
    }
    for wrong in ["", "sqlite:", "state.db", "postgres://x"] {
        assert!(wrong.parse::<StateAt>().is_err(), "{wrong}");
    }
}
