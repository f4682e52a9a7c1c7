//! What a script's state comes to when the log is replaced or a person forgotten, while the service runs and between two lives, and what
//! becomes of state files of earlier versions.
#![cfg(feature = "lua")]

use std::{collections::BTreeMap, fs, path::PathBuf, sync::Arc};

use dacapo_core::{
    CorrelationId, Event, EventId, EventType, InstanceName, Key, NewEvent, Now, Position, Source, Term, Timestamp,
    Version, WallTime,
    wire::{Events, FromBus, Head, Read, ReadWhat, Rebuild, Rebuilt, ToBus, Welcome},
};
use dacapo_service::{
    Input, InstanceConfig, Machine, Method, Output, Request, Service as _,
    lua::{LuaMachine, LuaService, LuaSettings, Script, StateAt},
};
use serde_json::{Value, json};

mod forgetting;

/// The script whose state an earlier version has kept.
const PURSES: &str = include_str!("released/purses.lua");

/// What that version left: 3 movements and 2 looks, followed up to position 6.
const STATE: &[u8] = include_bytes!("released/purses-1.state");

fn event(position: u64, key: &str, version: u64, event_type: &str, data: &Value) -> Arc<Event> {
    Arc::new(
        NewEvent::new(EventId::of(format!("e-{position}")), EventType::of(event_type), Key::of(key), data)
            .with_correlation(CorrelationId::of("c"))
            .with_source(Source::of("teller"))
            .accepted(Position(position), Version(version), WallTime(position)),
    )
}

/// Movements of one purse.
fn moves(amounts: &[i64]) -> Vec<Arc<Event>> {
    let moved = |(place, pence): (usize, &i64)| {
        event(place as u64 + 1, "ann", place as u64 + 1, "Moved", &json!({ "pence": pence, "by": "Zoë" }))
    };
    amounts.iter().enumerate().map(moved).collect()
}

/// An instance of the script, and the bus as it sees one.
struct Played {
    machine: LuaMachine,
    log: Vec<Arc<Event>>,
    at: u64,
    asked: u64,
    /// After which positions the log was followed.
    followed: Vec<u64>,
    answers: BTreeMap<u64, Value>,
    /// It is told before the first answer of a session.
    owes_notice: bool,
}

impl Played {
    fn new(service: LuaService, log: Vec<Arc<Event>>) -> Self {
        let machine = LuaMachine::new(service, InstanceConfig::new(InstanceName::of("purses-1"), 7));
        let mut played =
            Self { machine, log, at: 0, asked: 0, followed: Vec::new(), answers: BTreeMap::new(), owes_notice: false };
        played.tell(Input::Started);
        played
    }

    fn tell(&mut self, input: Input) {
        self.at += 1;
        let now = Now { monotonic: Timestamp(self.at), wall: WallTime(self.at) };
        self.machine.handle_input(now, input);
        while let Some(output) = self.machine.poll_output() {
            match output {
                Output::Connect => self.tell(Input::Connected),
                Output::Send(frame) => self.answer(frame),
                Output::Respond { id, response, .. } => {
                    self.answers.insert(id, serde_json::from_str(&response.body).expect("is JSON"));
                }
                Output::Close | Output::Record(_) | Output::Exit => {}
            }
        }
    }

    fn say(&mut self, frame: impl Into<FromBus>) {
        self.tell(Input::Frame(frame.into()));
    }

    fn answer(&mut self, frame: ToBus) {
        let position = Position(self.log.len() as u64);
        if std::mem::replace(&mut self.owes_notice, matches!(frame, ToBus::Hello(_))) {
            self.notify();
        }
        match frame {
            ToBus::Hello(_) => self.say(Welcome {
                term: Term(1),
                session: self.at,
                position,
                heartbeat_deadline_ms: 5_000,
                delivery_deadline_ms: 30_000,
                credit: 64,
                folded: None,
                annexes: true,
                annex_version: Some(dacapo_core::personal::annex::VERSION),
            }),
            ToBus::Read(Read { request, what: ReadWhat::Key { key, after, types } }) => {
                let of_key = self.log.iter().filter(|event| event.key == key);
                let head = Head { version: Version(of_key.clone().count() as u64), key: key.clone() };
                let wanted = |event: &&Arc<Event>| {
                    event.version > after && (types.is_empty() || types.contains(&event.event_type))
                };
                let events = of_key.filter(wanted).cloned().collect();
                self.say(Events { request, events, heads: vec![head], position, more: false });
            }
            ToBus::Rebuild(Rebuild { request, after, types, follow, .. }) => {
                self.followed.extend(follow.then_some(after.0));
                let wanted = |event: &&Arc<Event>| event.position > after && types.contains(&event.event_type);
                let events = self.log.iter().filter(wanted).cloned().collect();
                self.say(Events { request, events, heads: Vec::new(), position, more: false });
                self.say(Rebuilt { request, position });
            }
            _ => {}
        }
    }

    /// What the script says of a purse.
    fn purse(&mut self, id: &str) -> Value {
        self.asked += 1;
        let request = Request {
            method: Method::Get,
            route: "/purses/{id}",
            parameters: [("id".to_owned(), id.to_owned())].into(),
            idempotency_key: None,
            caller: None,
            at_least: None,
            body: String::new(),
        };
        self.tell(Input::Request { id: self.asked, request });
        self.answers.remove(&self.asked).expect("it is answered")
    }

    /// Another log is there when the connection comes back.
    fn replace(&mut self, log: Vec<Arc<Event>>) {
        self.log = log;
        self.tell(Input::Disconnected);
        self.at += 60_000_000;
        self.tell(Input::Timeout);
    }
}

/// A state file of its own.
struct File(dacapo_testkit::Scratch);

impl File {
    fn new(name: &str) -> Self {
        let folder = dacapo_testkit::Scratch::new(name);
        Self(folder)
    }

    fn path(&self) -> PathBuf {
        self.0.join("purses-1.state.db")
    }

    /// The next life of the service.
    fn begin(&self, log: Vec<Arc<Event>>) -> Played {
        let service = purses();
        let opened = StateAt::Sqlite(self.path()).open("purses", "purses-1", service.code());
        let opened = opened.expect("can be opened").expect("keeps something");
        Played::new(service.kept_in(opened.snapshot, opened.store), log)
    }
}

fn purses() -> LuaService {
    // Its folder's scripts belong to it, and so does it itself.
    let script = Script::of("purses.lua", PURSES).with_module("purses", PURSES);
    LuaService::load(&script, &LuaSettings::default()).expect("loads")
}

fn purse(pence: i64, moves: u64) -> Value {
    json!({ "purse": { "pence": pence, "owner": "Zoë" }, "moves": moves })
}

#[test]
fn a_running_script_makes_its_state_again_on_another_log() {
    let mut played = Played::new(purses(), moves(&[1, 2, 4, 8]));
    assert_eq!(played.purse("ann"), purse(15, 4));
    played.replace(moves(&[1, 2]));
    assert_eq!(played.purse("ann"), purse(3, 2));
    played.replace(moves(&[1, 2, 100, 100, 100]));
    assert_eq!(played.purse("ann"), purse(303, 5), "the first two are the same events, and so is all that was known");
    assert_eq!(played.followed, [0, 0, 2]);
}

#[test]
fn the_next_life_goes_on_where_the_log_is_the_same() {
    let file = File::new("state-same-log");
    let log = moves(&[1, 2, 4, 8]);
    assert_eq!(file.begin(log[..3].to_vec()).purse("ann"), purse(7, 3));
    let mut next = file.begin(log);
    assert_eq!(next.purse("ann"), purse(15, 4));
    assert_eq!(next.followed, [3]);
}

#[test]
fn the_next_life_begins_anew_where_the_log_is_another() {
    for amounts in [&[1, 2][..], &[1, 2, 100, 100], &[1, 2, 100, 200, 300]] {
        let file = File::new("state-other-log");
        assert_eq!(file.begin(moves(&[1, 2, 4, 8])).purse("ann"), purse(15, 4));
        let expected = purse(amounts.iter().sum(), amounts.len() as u64);
        for after in [0, amounts.len() as u64] {
            let mut next = file.begin(moves(amounts));
            assert_eq!((next.purse("ann"), next.followed), (expected.clone(), vec![after]), "{amounts:?}");
        }
    }
}

#[test]
fn an_orderly_end_leaves_one_file_with_everything_in_it() {
    let file = File::new("state-one-file");
    assert_eq!(file.begin(moves(&[1, 2, 4])).purse("ann"), purse(7, 3));
    let left: Vec<_> = fs::read_dir(&file.0).expect("can be read").map(|entry| entry.expect("is one").path()).collect();
    assert_eq!(left, [file.path()]);
    let elsewhere = File::new("state-one-file-moved");
    fs::copy(file.path(), elsewhere.path()).expect("can be copied");
    let mut next = elsewhere.begin(moves(&[1, 2, 4]));
    assert_eq!((next.purse("ann"), next.followed), (purse(7, 3), vec![3]));
}

/// The log that the released state is of, as far as the script takes it.
fn released_log() -> Vec<Arc<Event>> {
    let moved = |position, key, version, pence, by: &str| {
        event(position, key, version, "Moved", &json!({ "pence": pence, "by": by }))
    };
    vec![
        event(1, "$service/purses", 1, "$ServiceRegistered", &Value::Null),
        moved(2, "ann", 1, 500, "Zoë"),
        moved(3, "bob", 1, 1_250, "Bob"),
        event(4, "ann", 2, "LookedInto", &Value::Null),
        moved(5, "ann", 3, -120, "Zoë"),
        event(6, "bob", 2, "LookedInto", &Value::Null),
    ]
}

#[test]
fn a_state_that_an_earlier_version_kept_opens_whole_and_is_made_again_once() {
    let file = File::new("state-released");
    fs::write(file.path(), STATE).expect("can be written");
    let opened = StateAt::Sqlite(file.path()).open("purses", "purses-1", purses().code());
    let snapshot = opened.expect("can be opened").expect("keeps something").snapshot;
    assert_eq!(snapshot.position, Position(6));
    let values: Vec<(&str, Value)> =
        snapshot.values.iter().map(|(key, value)| (key.as_str(), (**value).clone())).collect();
    let ann = json!({ "owner": "Zoë", "pence": 380 });
    assert_eq!(values, [("ann", ann.clone()), ("bob", json!({ "owner": "Bob", "pence": 1250 })), ("moves", json!(3))]);

    for after in [0, 6] {
        let mut next = file.begin(released_log());
        assert_eq!(
            next.purse("ann"),
            json!({ "purse": ann, "moves": 3, "looks": 2 }),
            "no rebuild makes the looks again"
        );
        assert_eq!(next.followed, [after]);
    }
}

#[test]
fn a_state_that_an_earlier_version_went_on_with_is_made_again() {
    let file = File::new("state-went-on");
    assert_eq!(file.begin(moves(&[1, 2, 4])).purse("ann"), purse(7, 3));
    // As that version does, which knows of no checkpoint.
    let connection = rusqlite::Connection::open(file.path()).expect("can be opened");
    connection
        .execute_batch(
            "UPDATE about SET position = 4; UPDATE versions SET version = 4;
             UPDATE state SET value = '{\"pence\":1007,\"owner\":\"Zoë\"}' WHERE key = 'ann'",
        )
        .expect("can be written");
    drop(connection);
    let mut next = file.begin(moves(&[1, 2, 4, 8]));
    assert_eq!((next.purse("ann"), next.followed), (purse(15, 4), vec![0]));
}

#[test]
fn what_only_listeners_write_outlives_the_log_that_it_came_from() {
    let file = File::new("state-listeners");
    fs::write(file.path(), STATE).expect("can be written");
    assert_eq!(file.begin(released_log()).purse("ann")["looks"], json!(2));
    let mut next = file.begin(moves(&[7]));
    assert_eq!(next.purse("ann"), json!({ "purse": { "pence": 7, "owner": "Zoë" }, "moves": 1, "looks": 2 }));
    assert_eq!(next.purse("bob"), json!({ "moves": 1, "looks": 2 }), "what a rebuild handler writes goes with its log");
}
