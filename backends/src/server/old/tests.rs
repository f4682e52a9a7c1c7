//! Groups against a real bus in seeded interleavings, and messages against changes at random.

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    sync::Arc,
    time::Duration,
};

use dacapo_core::{
    Data, Event, EventId, EventType, Key, Limits, NewEvent, Now, Position, ServiceName, Source, Version, WallTime,
    bus::{self, Bus, ConnId, Input},
    digest::digest_of,
    planted::Planted,
    store::Store,
    wire::Publish,
};

use super::{
    group::{Group, Output},
    members::Client,
    messages::{self, FromClient, Request, Serial, Types},
};
use crate::{MemoryStore, SqliteStore};

struct Dice(u64);

impl Dice {
    fn below(&mut self, bound: usize) -> usize {
        self.0 = digest_of(1, &self.0);
        (self.0 >> 32) as usize % bound
    }
}

/// A group and its bus, with what is on its way between them. It judges every event that a client gets.
struct Bench {
    now: Now,
    config: bus::Config,
    store: Box<dyn Store>,
    bus: Bus,
    group: Group,
    conns: u64,
    link: Option<ConnId>,
    /// Connections that this bus knows.
    known: BTreeSet<ConnId>,
    to_bus: VecDeque<Input>,
    from_store: VecDeque<Input>,
    to_group: VecDeque<bus::Output>,
    /// The events of the type that all clients take.
    committed: BTreeSet<(Key, Version)>,
    acknowledged: BTreeSet<(Key, Version)>,
    /// What each connected client got and has not acknowledged.
    held: BTreeMap<Client, BTreeSet<(Key, Version)>>,
    owners: BTreeMap<Key, Client>,
}

impl Bench {
    fn new(mut store: Box<dyn Store>, limits: Limits) -> Self {
        let config = bus::Config { limits: limits.clone(), planted: Planted::NONE, record: false };
        let mut bench = Self {
            now: Now::default(),
            bus: Bus::new(config.clone(), store.recover().unwrap(), Now::default()),
            config,
            store,
            group: Group::new(ServiceName::of("tills"), limits),
            conns: 0,
            link: None,
            known: BTreeSet::new(),
            to_bus: VecDeque::new(),
            from_store: VecDeque::new(),
            to_group: VecDeque::new(),
            committed: BTreeSet::new(),
            acknowledged: BTreeSet::new(),
            held: BTreeMap::new(),
            owners: BTreeMap::new(),
        };
        bench.join(0, &["Paid"]);
        bench.settle(100);
        assert_eq!(bench.group.registration(0), Some(Ok(())));
        bench
    }

    fn join(&mut self, client: Client, types: &[&str]) {
        self.held.entry(client).or_default();
        self.group.join(client, Types(types.iter().map(|it| EventType::of(*it)).collect()));
    }

    fn leave(&mut self, client: Client) {
        self.held.remove(&client);
        self.owners.retain(|_, owner| *owner != client);
        self.group.leave(client);
    }

    fn publish(&mut self, event_type: &str, key: usize) {
        self.conns += 1;
        let (conn, id) = (ConnId(self.conns), EventId::of(self.conns.to_string()));
        let event = NewEvent::new(id, EventType::of(event_type), Key::of(key.to_string()), Data::null());
        let frame = Publish::new(1, vec![event.with_source(Source::of("shop"))]).into();
        self.to_bus.extend([Input::Connected { conn }, Input::Frame { conn, frame }, Input::Disconnected { conn }]);
    }

    fn recover(&mut self) {
        self.bus = Bus::new(self.config.clone(), self.store.recover().unwrap(), self.now);
        self.from_store.clear();
        self.to_group.extend(std::mem::take(&mut self.known).into_iter().map(|conn| bus::Output::Close { conn }));
        self.hand_in(Input::Timeout);
    }

    fn hand_in(&mut self, input: Input) {
        match &input {
            Input::Connected { conn } => drop(self.known.insert(*conn)),
            Input::Disconnected { conn } if !self.known.remove(conn) => return,
            Input::Frame { conn, .. } | Input::Admin { conn, .. } if !self.known.contains(conn) => return,
            _ => {}
        }
        self.bus.handle_input(self.now, input);
        while let Some(output) = self.bus.poll_output() {
            let answer = match output {
                bus::Output::Commit(commit) => {
                    self.store.commit(&commit).unwrap();
                    self.committed.extend(commit.events.iter().filter_map(judged));
                    Input::Committed { sequence: commit.sequence }
                }
                bus::Output::LookUp { id, look_up } => Input::LookedUp { id, found: self.store.look_up(&look_up) },
                bus::Output::Read { id, read } => Input::ReadDone { id, page: self.store.read(&read) },
                bus::Output::CheckTerm => Input::TermIs { term: self.store.current_term() },
                bus::Output::Stop { reason } => panic!("{reason}"),
                other => {
                    self.to_group.push_back(other);
                    continue;
                }
            };
            self.from_store.push_back(answer);
        }
        self.bus.check_invariants();
    }

    /// Moves one message on one of the three ways.
    fn carry(&mut self, way: usize) {
        if way < 2 {
            let input = if way == 0 { self.to_bus.pop_front() } else { self.from_store.pop_front() };
            return input.map_or((), |input| self.hand_in(input));
        }
        let now = self.now.monotonic;
        match self.to_group.pop_front() {
            Some(bus::Output::Send { conn, frame }) if self.link == Some(conn) => self.group.frame(now, frame),
            Some(bus::Output::Answer { conn, answer }) if self.link == Some(conn) => self.group.answer(now, answer),
            Some(bus::Output::Close { conn }) if self.link == Some(conn) => self.group.closed(now),
            _ => {}
        }
        for output in self.group.poll(now) {
            self.conns += 1;
            let conn = *self.link.get_or_insert(ConnId(self.conns));
            self.to_bus.push_back(match output {
                Output::Connect => Input::Connected { conn },
                Output::Frame(frame) => Input::Frame { conn, frame },
                Output::Admin(admin) => Input::Admin { conn, admin, by: None },
                Output::Disconnect => Input::Disconnected { conn: self.link.take().unwrap() },
            });
        }
    }

    /// Lets time pass, and everything arrive.
    fn settle(&mut self, millis: u64) {
        self.now.monotonic = self.now.monotonic + Duration::from_millis(millis);
        self.hand_in(Input::Timeout);
        self.carry(2);
        while self.to_bus.len() + self.from_store.len() + self.to_group.len() > 0 {
            (0..3).for_each(|way| self.carry(way));
        }
    }

    fn take(&mut self, client: Client) -> bool {
        let Some(event) = self.group.members.take(self.now.monotonic, client) else { return false };
        let Some(got) = judged(&event) else { return true };
        assert!(!self.acknowledged.contains(&got), "{got:?} came after its acknowledgement");
        assert_eq!(*self.owners.entry(event.key.clone()).or_insert(client), client, "{got:?} went to another client");
        let held = self.held.get_mut(&client).unwrap();
        let mut earlier = self.committed.range((event.key.clone(), Version::ZERO)..got.clone());
        assert!(earlier.all(|it| held.contains(it) || self.acknowledged.contains(it)), "{got:?} came too early");
        assert!(held.insert(got.clone()), "{got:?} came twice");
        true
    }

    fn acknowledge(&mut self, client: Client, index: usize) {
        let held = self.held.get_mut(&client).unwrap();
        let Some(it) = held.iter().nth(index).cloned() else { return };
        held.remove(&it);
        self.acknowledged.insert(it.clone());
        self.group.members.acknowledge(self.now.monotonic, it.0, it.1);
    }

    /// Clients read and acknowledge nothing, until they have every event.
    fn read_to_the_end(&mut self, steps_max: usize) {
        for _ in 0..steps_max {
            self.settle(100);
            for client in self.held.keys().copied().collect::<Vec<_>>() {
                while self.take(client) {}
            }
            if self.acknowledged.len() + self.held.values().map(BTreeSet::len).sum::<usize>() == self.committed.len() {
                return;
            }
        }
        panic!(
            "of {} events, {} were acknowledged, and {:?} came",
            self.committed.len(),
            self.acknowledged.len(),
            self.held
        );
    }
}

fn judged(event: &Arc<Event>) -> Option<(Key, Version)> {
    (event.event_type.as_str() == "Paid").then(|| (event.key.clone(), event.version))
}

#[test]
fn every_event_comes_in_order_to_one_client_until_it_is_acknowledged() {
    let seeds = std::env::var("DACAPO_OLD_CASES").map_or(60, |cases| cases.parse().unwrap());
    for seed in 0..seeds {
        println!("seed {seed}");
        let mut dice = Dice(seed);
        let limits = Limits {
            credit_max: 1 + dice.below(12) as u32,
            lane_open_max: 1 + dice.below(6),
            lane_pending_max: 1 + dice.below(12),
            read_page_events: 1 + dice.below(12),
            ..Limits::default()
        };
        let store: Box<dyn Store> =
            if seed % 4 == 0 { Box::new(SqliteStore::open_in_memory().unwrap()) } else { Box::new(MemoryStore::new()) };
        let mut bench = Bench::new(store, limits);
        let (keys, eagerness) = (1 + dice.below(8), dice.below(4));
        for _ in 0..600 {
            let client = dice.below(3) as Client;
            match dice.below(100) {
                0..3 => bench.join(client, [&["Paid"][..], &["Paid", "Noted"], &["*"]][dice.below(3)]),
                3..5 => bench.leave(client),
                5 if dice.below(3) == 0 => bench.recover(),
                6..12 => bench.settle(dice.below(900) as u64),
                12..22 => {
                    bench.publish(["Paid", "Paid", "Paid", "Noted", "ScriptCounted"][dice.below(5)], dice.below(keys));
                }
                22..45 => drop(bench.take(client)),
                45..60 if bench.held.contains_key(&client) && (client as usize) < eagerness => {
                    bench.acknowledge(client, dice.below(2));
                }
                _ => (0..dice.below(12)).for_each(|_| bench.carry(dice.below(3))),
            }
        }
        bench.join(3, &["Paid"]);
        bench.read_to_the_end(1_200);
    }
}

#[test]
fn a_client_that_never_acknowledges_takes_no_more_memory_with_more_events() {
    let limits = Limits { service_pending_max: 64, credit_max: 8, idle_lanes_max: 8, ..Limits::default() };
    let mut bench = Bench::new(Box::new(MemoryStore::new()), limits);
    for round in 0..20 {
        (0..100).for_each(|n| bench.publish("Paid", n % 2 * (round * 100 + n)));
        bench.read_to_the_end(40);
        // Four entries for each kept event, six for each open one, two for each key.
        assert!(bench.group.size() <= 4 * 64 + 6 * 8 + 2 * 16, "{}", bench.group.size());
    }
}

#[test]
fn nothing_is_completed_for_a_client_that_is_only_slow() {
    let mut bench = Bench::new(Box::new(MemoryStore::new()), Limits::default());
    (0..40).for_each(|_| bench.publish("Paid", 0));
    bench.settle(0);
    let all: Vec<Position> = (1..50).map(Position).collect();
    for done in 1..=40 {
        while bench.take(0) {}
        bench.acknowledge(0, 0);
        (0..3).for_each(|_| bench.settle(1_000));
        assert_eq!(bench.store.completions(&all).unwrap().len(), done);
    }
}

#[test]
fn a_message_that_resembles_a_right_one_is_read_or_refused() {
    let right = [
        r#"{"message_type":"new","events":[{"event_type":"T","correlation_id":7,"consistency":{"key":"k","value":"3"},"data":{"b":[1.0,"\" é"],"a":1}}]}"#,
        r#"{"message_type":"query","event_types":["T"],"since":"2018-03-01T10:00:00.5+01:00"}"#,
        r#"{"message_type":"register","client_type":"c","event_types":["*"]}"#,
        r#"{"message_type":"ack","consistency":{"key":"k","value":18446744073709551615}}"#,
    ];
    let pieces = ["", "\"", "\\", "\\ud800", "é", "-", "99999999999", "e999", "$", "[", "}", " ", "null", "0"];
    let (mut dice, mut ids, mut events) = (Dice(0), Serial { session: 1, number: 0 }, 0);
    for _ in 0..20_000 {
        let mut message = right[dice.below(right.len())].as_bytes().to_vec();
        for _ in 0..=dice.below(2) {
            let at = dice.below(message.len());
            message.splice(at..at + dice.below(2), pieces[dice.below(pieces.len())].bytes());
        }
        let Ok(FromClient::Request(Request::New(new))) = messages::decode(&message, &mut ids) else { continue };
        for event in new {
            let spaced = Data::from_text(dacapo_core::json::pretty(event.data.as_str())).unwrap();
            assert_eq!(messages::checksum(&spaced), messages::checksum(&event.data));
            // What is sent can be sent back.
            let ack = messages::event("ack", &event.clone().accepted(Position(1), Version(4), WallTime(0)));
            let read = messages::decode(ack.as_bytes(), &mut ids);
            assert!(matches!(read, Ok(FromClient::Ack(key, Version(4))) if key == event.key), "{ack}");
            events += 1;
        }
    }
    assert!(events > 200, "{events}");
}

#[test]
fn times_are_written_as_in_mail() {
    assert_eq!(messages::rfc2822(WallTime(951_812_130_999_999)), "Tue, 29 Feb 2000 08:15:30 +0000");
}
