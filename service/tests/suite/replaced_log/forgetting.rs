//! A forgetting makes a script fold the whole log again only if it must.

use dacapo_core::{
    personal::{AffectedKeys, Change, KEY, Rule},
    wire::Notice,
};

use super::*;

const OWNERS: &str = r#"
    bus:register("purses")
    bus:add_rebuild_handler("Moved", function(_, key, _, data) redis:set(key, { owner = data.by }) end)
    bus:add_rebuild_handler("Copied", function(_, key, _, data) redis:set(key, redis:get(data.from)) end)
    bus:add_rebuild_handler("Listed", function(_, key) redis:set("list", redis:get(key)) end)
    bus:add_route("/purses/{id}", GET, function(_, _, args) return HTTP_OK, redis:get(args.id) end)
"#;

const STAND_IN: &str = "(forgotten)";

impl Played {
    pub(super) fn notify(&mut self) {
        let mut changes = self.log.iter().filter(|event| event.key.as_str() == KEY).cloned();
        let events: Vec<_> = changes.next().into_iter().chain(changes.next_back()).collect();
        if !events.is_empty() {
            let position = Position(self.log.len() as u64);
            self.say(Events { events, ..Notice::Personal.frame(position) });
        }
    }

    fn owner(&mut self, id: &str) -> Value {
        self.purse(id)["owner"].clone()
    }
}

fn append(log: &mut Vec<Arc<Event>>, key: &str, event_type: &str, data: &Value) {
    let version = log.iter().filter(|event| event.key.as_str() == key).count();
    log.push(event(log.len() as u64 + 1, key, version as u64 + 1, event_type, data));
}

fn change(log: &mut Vec<Arc<Event>>, change: &Change) {
    let said = change.event(None);
    append(log, KEY, said.event_type.as_str(), &said.data.to().expect("is JSON"));
}

/// Three purses with their owners.
fn owners() -> Vec<Arc<Event>> {
    let mut log = Vec::new();
    change(&mut log, &Change::Declared(Rule::new(EventType::of("Moved"), ["by"])));
    for (key, name) in [("ann", "Lovelace"), ("bob", "Hopper"), ("cy", "Noether")] {
        append(&mut log, key, "Moved", &json!({ "by": name }));
    }
    log
}

fn forget(log: &mut Vec<Arc<Event>>, person: &str) {
    let persons = vec![Key::of(person)];
    for event in log.iter_mut().filter(|event| event.key == persons[0] && event.event_type.as_str() == "Moved") {
        Arc::make_mut(event).data = dacapo_core::Data::of(&json!({ "by": STAND_IN }));
    }
    let attributes = AffectedKeys::new([Key::of(person)].into(), Position::ZERO).attributes(&persons);
    change(log, &Change::Forgotten(persons));
    Arc::make_mut(log.last_mut().expect("was appended")).attributes = attributes;
}

fn begin(file: &File, log: Vec<Arc<Event>>) -> Played {
    let service = LuaService::load(&Script::of("purses.lua", OWNERS), &LuaSettings::default()).expect("loads");
    Played::new(service.kept_at(&StateAt::Sqlite(file.path()), "purses-1", None).expect("opens"), log)
}

fn holds(file: &File, name: &str) -> bool {
    String::from_utf8_lossy(&fs::read(file.path()).expect("is there")).contains(name)
}

#[test]
fn only_the_named_key_is_folded_again_and_the_store_goes_on_without_its_value() {
    let file = File::new("forgetting-named");
    let mut played = begin(&file, owners());
    assert_eq!(played.owner("cy"), "Noether");
    // The checkpoint is of this event.
    forget(&mut played.log, "cy");
    played.notify();
    assert_eq!([played.owner("ann"), played.owner("cy")], ["Lovelace", STAND_IN]);
    assert_eq!(played.followed, [0, 4]);
    let log = std::mem::take(&mut played.log);
    drop(played);
    assert_eq!([holds(&file, "Lovelace"), holds(&file, "Noether")], [true, false]);
    assert_eq!(begin(&file, log).followed, [4]);
}

#[test]
fn an_instance_that_was_away_obeys_every_forgetting_that_it_has_missed() {
    let (file, mut log) = (File::new("forgetting-missed"), owners());
    drop(begin(&file, log.clone()));
    forget(&mut log, "ann");
    forget(&mut log, "bob");
    assert_eq!(begin(&file, log).followed, [4]);
    assert_eq!(["Lovelace", "Hopper", "Noether"].map(|name| holds(&file, name)), [false, false, true]);
}

#[test]
fn the_whole_log_is_folded_again_if_the_value_may_have_gone_elsewhere() {
    for (key, event_type) in [("copy", "Copied"), ("ann", "Listed")] {
        let (file, mut log) = (File::new("forgetting-linked"), owners());
        append(&mut log, key, event_type, &json!({ "from": "ann" }));
        drop(begin(&file, log.clone()));
        forget(&mut log, "ann");
        assert_eq!(begin(&file, log).followed, [0], "{event_type}");
        assert!(!holds(&file, "Lovelace"), "{event_type}");
    }
}

#[test]
fn so_it_is_if_a_release_without_marks_has_followed_a_part_of_it() {
    let (file, mut log) = (File::new("forgetting-unmarked"), owners());
    drop(begin(&file, log.clone()));
    let as_older = "UPDATE state SET value = '3' WHERE key LIKE '%marked until'";
    assert_eq!(rusqlite::Connection::open(file.path()).and_then(|it| it.execute(as_older, [])), Ok(1));
    forget(&mut log, "ann");
    // It begins again when it opens such a store, and once more when it hears of the forgetting.
    assert_eq!(begin(&file, log).followed, [0, 0]);
    assert!(!holds(&file, "Lovelace"));
}

#[test]
fn no_page_of_a_large_store_keeps_a_forgotten_value() {
    let (file, mut log) = (File::new("forgetting-large"), owners());
    let purses = || (0..1_500).map(|n| n * 617 % 1_500);
    for n in purses() {
        append(&mut log, &format!("p{n}"), "Moved", &json!({ "by": format!("Owner{n}x") }));
    }
    drop(begin(&file, log.clone()));
    let forgotten = || purses().filter(|n| n % 10 == 0);
    forgotten().for_each(|n| forget(&mut log, &format!("p{n}")));
    let mut played = begin(&file, log);
    assert_eq!((played.owner("p1"), &played.followed), (json!("Owner1x"), &vec![1_504]));
    drop(played);
    assert_eq!((forgotten().find(|n| holds(&file, &format!("Owner{n}x"))), holds(&file, "Owner1499x")), (None, true));
}
