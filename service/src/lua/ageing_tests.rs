//! What a script reads, folds and holds as its past, its backlog, its keys and its values grow. These tests count, and do not time.

use std::{
    collections::VecDeque,
    sync::{Arc, Weak},
};

use dacapo_core::{
    CorrelationId, Event, EventId, EventType, InstanceName, Key, NewEvent, Now, Position, Source, Term, Version,
    WallTime,
    personal::{Change, Rule},
    trace::What,
    wire::{
        Completed, Deliver, Events, FromBus, Head, Notice, Read, ReadWhat, Rebuild, Rebuilt, ToBus, Token, Welcome,
    },
};
use dacapo_testkit::Scratch;
use serde_json::{Value, json};

use super::{LuaMachine, LuaService, LuaSettings, LuaState, Script, StateAt, store::ROWS_IN_MEMORY_MAX};
use crate::{Input, Instance, InstanceConfig, Machine as _, Output, Service as _};

const PAGE: usize = 50;

/// A script with this rebuild handler, whose listener sends the value of `seen`.
fn script(fold: &str, seen: &str, compares: bool) -> LuaService {
    let text = format!(
        "bus:register('shop') folds = 0
         local function fold(_, key, _, n) folds = folds + 1 local value = redis:get(key) {fold} end
         bus:add_rebuild_handler('Noted', fold)
         bus:add_rebuild_handler('Unheard', fold)
         bus:add_event_listener('Noted', function(_, key) bus:send('Seen', 'seen', true, nil, {seen}) end)"
    );
    let settings = LuaSettings { compares, ..LuaSettings::default() };
    LuaService::load(&Script::of("shop.lua", &text), &settings).expect("it loads")
}

/// Its data is its position.
fn event(event_type: &str, key: &str, position: u64, version: u64) -> Event {
    NewEvent::new(EventId::of(format!("e-{position}")), EventType::of(event_type), Key::of(key), &position)
        .with_correlation(CorrelationId::of("c"))
        .with_source(Source::of("test"))
        .accepted(Position(position), Version(version), WallTime(0))
}

/// An instance, and a bus whose log is one key.
struct Rig {
    instance: Instance<LuaService>,
    log: Vec<Arc<Event>>,
    inputs: VecDeque<Input>,
    read: usize,
    seen: Value,
    flaws: Vec<String>,
    progress: Vec<u64>,
}

impl Rig {
    fn new(service: LuaService, event_type: &str, events: u64) -> Self {
        Self::with_log(service, (1..=events).map(|n| Arc::new(event(event_type, "k", n, n))).collect())
    }

    fn with_log(service: LuaService, log: Vec<Arc<Event>>) -> Self {
        let config = InstanceConfig { record: true, ..InstanceConfig::new(InstanceName::of("shop-1"), 1) };
        let mut rig = Self {
            instance: Instance::new(service, config),
            log,
            inputs: [Input::Started].into(),
            read: 0,
            seen: Value::Null,
            flaws: Vec::new(),
            progress: Vec::new(),
        };
        rig.run();
        rig
    }

    /// Returns what the listener has seen.
    fn deliver(&mut self, version: u64) -> Value {
        let token = Token { term: Term(1), session: 1, epoch: 1, attempt: 1 };
        self.say(Deliver { token, previous: Version(version - 1), event: Arc::clone(&self.log[version as usize - 1]) });
        self.run();
        self.seen.take()
    }

    fn folds(&self) -> u64 {
        self.instance.service().vm.lua().globals().get("folds").expect("the script counts")
    }

    fn say(&mut self, frame: impl Into<FromBus>) {
        self.inputs.push_back(Input::Frame(frame.into()));
    }

    fn run(&mut self) {
        while let Some(input) = self.inputs.pop_front() {
            self.instance.handle_input(Now::default(), input);
            self.progress.extend(self.instance.catching_up().map(|progress| progress.position.0));
            while let Some(output) = self.instance.poll_output() {
                match output {
                    Output::Connect => self.inputs.push_back(Input::Connected),
                    Output::Send(frame) => self.answer(frame),
                    Output::Record(What::HandlerChecked { flaw, .. }) => self.flaws.extend(flaw),
                    _ => {}
                }
            }
        }
    }

    fn answer(&mut self, frame: ToBus) {
        let position = Position(self.log.len() as u64);
        match frame {
            ToBus::Hello(_) => self.say(Welcome {
                term: Term(1),
                session: 1,
                position,
                heartbeat_deadline_ms: 5_000,
                delivery_deadline_ms: 30_000,
                credit: 64,
                folded: None,
                annexes: true,
                annex_version: Some(dacapo_core::personal::annex::VERSION),
            }),
            ToBus::Read(Read { request, what: ReadWhat::Key { key, after, .. } }) => {
                let rest = &self.log[after.0 as usize..];
                let (events, more) = (rest[..rest.len().min(PAGE)].to_vec(), rest.len() > PAGE);
                self.read += events.len();
                self.say(Events {
                    request,
                    events,
                    heads: vec![Head { key, version: Version(position.0) }],
                    position,
                    more,
                });
            }
            ToBus::Rebuild(Rebuild { request, .. }) => {
                for page in self.log.clone().chunks(PAGE) {
                    let position = page[page.len() - 1].position;
                    self.say(Events { request, events: page.to_vec(), heads: Vec::new(), position, more: true });
                }
                self.say(Rebuilt { request, position });
            }
            ToBus::Complete(complete) => {
                self.seen = complete.events.first().and_then(|sent| sent.data.to().ok()).unwrap_or_default();
                self.say(Completed { position: complete.position, already: false, produced: Vec::new() });
            }
            _ => {}
        }
    }
}

#[test]
fn a_late_listener_sees_all_events_of_its_key_but_its_own() {
    // The order matters, and with 7 values the folds of two listeners often meet.
    for modulus in [7, 1_000_003] {
        let fold = format!("redis:set(key, ((value or 0) * (n % 11 + 1) + n) % {modulus})");
        let mut rig = Rig::new(script(&fold, "redis:get(key)", false), "Noted", 300);
        for version in [200, 201, 201, 3].into_iter().chain(202..=300) {
            if version == 220 {
                rig.log.push(Arc::new(event("Noted", "k", 301, 301)));
            }
            // Only a listener that reads learns of an event which was not delivered.
            let end = if (220..=236).contains(&version) { 301 } else { 300 };
            let expected = (1..=end).filter(|n| *n != version).fold(0, |value, n| (value * (n % 11 + 1) + n) % modulus);
            assert_eq!(rig.deliver(version), json!(expected), "at {version}");
        }
    }
}

#[test]
fn a_backlog_costs_the_same_whatever_the_past_and_grows_with_its_length() {
    for (fold, seen) in
        [("redis:set(key, (value or 0) + n)", "1"), ("redis:set(key, (value or 0) + 1)", "redis:get(key)")]
    {
        for (past, backlog) in [(300, 100), (3_000, 100), (300, 1_000)] {
            let mut rig = Rig::new(script(fold, seen, false), "Noted", past + backlog);
            rig.deliver(past + backlog);
            let (read, folds) = (rig.read, rig.folds());
            for version in past + 1..=past + backlog - super::state::STEPS_MAX as u64 {
                assert!(rig.deliver(version).is_number());
            }
            let (read, folds) = ((rig.read - read) as u64, rig.folds() - folds);
            assert!(read <= 4 * backlog && folds <= 6 * backlog, "{past} + {backlog}: {read} read, {folds} folded");
        }
    }
}

#[test]
fn few_large_events_of_a_backlog_stay_in_memory_and_its_listeners_see_all() {
    let data = dacapo_core::Data::of(&"x".repeat(256 << 10));
    // The folds of two listeners meet at once with the first handler, and seldom with the second.
    for (fold, versions) in [("1", 1..=120), ("folded % 7 + 1", 1..=2)] {
        let fold = format!("local folded = value or 0 redis:set(key, folded + {fold})");
        let heavy = |n| Arc::new(Event { data: data.clone(), ..event("Noted", "k", n, n) });
        let mut rig = Rig::with_log(script(&fold, "redis:get(key)", false), (1..=120).map(heavy).collect());
        rig.deliver(120);
        let expected = rig.deliver(120);
        assert!(expected.is_number());
        for version in versions {
            assert_eq!(rig.deliver(version), expected, "at {version}");
            let held = rig.log.iter().filter(|event| Arc::strong_count(event) > 1).count();
            assert!(held <= 16 + PAGE, "{held} events are held at {version}");
        }
    }
}

#[test]
fn an_idle_key_gives_up_its_events_and_its_listeners_still_see_the_state_without_theirs() {
    let mut rig = Rig::new(script("redis:set(key, (value or 0) + 1)", "redis:get(key)", false), "Noted", 10);
    assert_eq!((rig.deliver(10), rig.deliver(4)), (json!(9), json!(9)));
    let (read, data) = (rig.read, dacapo_core::Data::of(&"x".repeat(1 << 20)));
    for n in 11..=44 {
        let event = Arc::new(Event { data: data.clone(), ..event("Unheard", &format!("k-{n}"), n, 1) });
        let token = Token { term: Term(1), session: 1, epoch: 1, attempt: 1 };
        rig.say(Deliver { token, previous: Version::ZERO, event });
        rig.run();
    }
    assert_eq!(rig.deliver(5), json!(9));
    assert!(rig.read > read, "the listener has read the key's events again");
}

#[test]
fn a_rebuild_handler_is_blamed_only_if_it_fails_in_the_order_of_the_log() {
    let flaws = |fold| {
        let mut rig = Rig::new(script(fold, "1", true), "Unheard", 3);
        rig.deliver(2);
        rig.flaws.len()
    };
    assert_eq!(
        flaws("if n == 1 then redis:set(key, 1) elseif n == 2 then redis:set(key, value + 1) else redis:del(key) end"),
        0
    );
    assert_eq!(flaws("redis:set(key, redis:get('other') + 1)"), 1);
}

#[test]
fn an_instance_tells_its_progress_until_it_has_read_the_log() {
    let rig = Rig::new(script("", "1", false), "Noted", 120);
    assert_eq!((rig.progress, rig.instance.catching_up()), (vec![0, 50, 100, 120], None));
}

#[test]
fn reading_the_log_after_a_forgetting_is_a_repeat() {
    let mut rig = Rig::new(script("", "1", false), "Noted", 3);
    let declared = Change::Declared(Rule::new(EventType::of("Noted"), ["name"]));
    let changes = [(4, declared), (5, Change::Forgotten(vec![Key::of("k")]))];
    let events = changes.map(|(position, change)| {
        let said = change.event(None);
        let mut logged = event(said.event_type.as_str(), said.key.as_str(), position, position - 3);
        logged.data = said.data;
        Arc::new(logged)
    });
    let notice = Events { events: events.to_vec(), ..Notice::Personal.frame(Position(5)) };
    rig.instance.handle_input(Now::default(), Input::Frame(notice.into()));
    assert!(rig.instance.catching_up().is_some_and(|progress| progress.is_repeat));
}

#[test]
fn a_value_that_grows_is_held_a_few_times_and_can_be_taken_back() {
    let fold = "value = value or {} for _ = 1, 4 do value[#value + 1] = n end redis:set(key, value)";
    let (service, mut state) = (script(fold, "1", false), LuaState::default());
    let mut values: Vec<Weak<Value>> = Vec::new();
    let events = (1..=300).map(|n| event(if n % 2 == 0 { "Noted" } else { "Unheard" }, "k", n, n));
    for event in events.clone() {
        service.follow(&event);
        values.extend(service.gathered().value("k").as_ref().map(Arc::downgrade));
    }
    for event in events {
        service.apply(&event.key, &mut state, &event);
        values.extend(state.value.as_ref().map(Arc::downgrade));
    }
    let held = values.iter().filter_map(Weak::upgrade).filter(|value| super::former::is_large(value)).count();
    assert!(held <= 30, "{held}");
    let list =
        |last: u64, but: u64| Some(Arc::new((1..=last).filter(|n| *n != but).flat_map(|n| [n; 4]).collect::<Value>()));
    assert_eq!(service.own_without(&state, Version(280)), list(300, 280));
    assert_eq!(service.gathered().found_by(Position(100))["k"], list(99, 0));
    assert!(!service.warnings.lock().unwrap().is_new("large shop.lua:2"), "it was warned of");
}

#[test]
fn the_view_has_the_value_of_a_state_that_was_folded_without_other_keys() {
    let fold = "if n == 3 then redis:set(key, (value or 0) + (redis:get('rate') or 0))
                elseif n == 5 then redis:set(key, 0) else redis:set(key, (value or 0) + 10) end";
    let folder = Scratch::new("ageing");
    let at = StateAt::Sqlite(folder.join("state.db"));
    let mut state = LuaState::default();
    for (position, key, version) in [(1, "rate", 1), (2, "k", 1), (3, "k", 2), (4, "k", 3), (5, "k", 4)] {
        let service = script(fold, "1", false).kept_at(&at, "shop-1", None).unwrap();
        let event = event("Unheard", key, position, version);
        service.follow(&event);
        if key == "k" {
            service.apply(&event.key, &mut state, &event);
        }
        let gathered = service.gathered();
        assert_eq!(gathered.state_value("k"), state.value, "at {position}");
        assert_eq!(gathered.value("k") != state.value, [3, 4].contains(&position), "at {position}");
    }
}

#[test]
fn a_store_of_an_older_release_is_followed_again_and_keeps_what_listeners_wrote() {
    let folder = Scratch::new("ageing");
    let path = folder.join("state.db");
    let open =
        || script("redis:set(key, 1)", "1", false).kept_at(&StateAt::Sqlite(path.clone()), "shop-1", None).unwrap();
    open().follow(&event("Unheard", "k", 1, 1));
    assert_eq!(open().gathered().position(), Position(1));
    let as_older = "UPDATE state SET key = char(2) || 'marked until' WHERE key = char(2) || 'all marked until';
                    INSERT INTO live (key, value) VALUES ('seen', '7')";
    rusqlite::Connection::open(&path).unwrap().execute_batch(as_older).unwrap();
    for _ in 0..2 {
        let service = open();
        let gathered = service.gathered();
        assert_eq!(gathered.position(), Position::ZERO);
        assert_eq!(gathered.live("seen").and_then(super::store::Live::value), Some(Arc::new(json!(7))));
    }
}

#[test]
fn a_state_in_sqlite_is_the_same_as_in_memory_and_only_a_part_is_held() {
    let fold = "redis:set(key, { n / 7, value and value[1] }) redis:set('by/' .. n, n) redis:del('by/' .. n // 3)";
    let folder = Scratch::new("ageing");
    let path = folder.join("state.db");
    let open = || script(fold, "1", false).kept_at(&StateAt::Sqlite(path.clone()), "shop-1", None).unwrap();
    let (in_memory, in_file) = (script(fold, "1", false), open());
    for n in 1..=6_000 {
        let event = event("Noted", &format!("k{}", n % 5_000), n, 1 + n / 5_001);
        in_memory.follow(&event);
        in_file.follow(&event);
    }
    let content = |service: &LuaService| {
        let gathered = service.gathered();
        let row = |name: String| (gathered.value(&name), gathered.is_foreign(&name), gathered.version(&Key::of(name)));
        (gathered.keys("by/2?0*"), gathered.keys("*").into_iter().map(row).collect::<Vec<_>>())
    };
    let rows = |service: &LuaService| service.gathered().tables.rows_in_memory();
    assert_eq!(content(&in_file), content(&in_memory));
    assert!(rows(&in_file) <= ROWS_IN_MEMORY_MAX && rows(&in_memory) > 2 * ROWS_IN_MEMORY_MAX);
    drop(in_file);
    let restarted = open();
    assert!(content(&restarted) == content(&in_memory) && rows(&restarted) == 0);
    drop(restarted);

    rusqlite::Connection::open(&path).unwrap().execute("UPDATE state SET value = '{' WHERE key = 'k7'", []).unwrap();
    let damaged = open();
    damaged.follow(&event("Noted", "k7", 6_001, 3));
    let mut machine = LuaMachine::new(damaged, InstanceConfig::new(InstanceName::of("shop-1"), 1));
    machine.handle_input(Now::default(), Input::Started);
    assert_eq!([machine.poll_output(), machine.poll_output()], [Some(Output::Exit), None]);
    drop(machine);

    let forgetting = open();
    assert_eq!(forgetting.followed(), Position(6_000), "nothing was saved after the damage");
    forgetting.values_forgotten();
    assert!(forgetting.gathered().keys("*").is_empty());
}
