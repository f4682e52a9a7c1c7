//! Cases for personal values: they are read back with their events until their person is forgotten.

use std::sync::Arc;

use dacapo_core::{
    Data, Event, EventType, Key, Position, ServiceName, Version,
    limits::PAGE_BYTES_MAX,
    personal::{self, Book, Change, Expiry, Rule, Salts, annex},
    store::{Cleaning, LookUp, Page, Query, Read, Taken},
};

use super::{
    Case,
    fixture::{Draft, Fixture},
};

pub(super) const CASES: &[Case] = &[
    ("values_are_read_as_they_were_written", values_are_read_as_they_were_written),
    ("forgetting_leaves_stand_ins_and_the_stored_form", forgetting_leaves_stand_ins_and_the_stored_form),
    ("forgetting_takes_what_is_before_it_in_its_commit", forgetting_takes_what_is_before_it_in_its_commit),
    ("pages_miss_nothing_behind_large_values_that_are_gone", pages_miss_nothing_behind_large_values_that_are_gone),
    ("the_keys_of_a_person_are_all_named_or_none", the_keys_of_a_person_are_all_named_or_none),
    ("an_annex_is_forgotten_by_its_key_and_expires", an_annex_is_forgotten_by_its_key_and_expires),
    ("a_refused_commit_forgets_nobody", a_refused_commit_forgets_nobody),
    ("a_bus_is_told_that_something_is_personal", a_bus_learns_that_something_is_personal),
];

const WRITTEN: &str = r#"{ "name": "Zoë \u0000 O'Neil", "born":1.9e3,"pets":["Rex"],"home":{"at":{"x":1},"own":true},"to":8,"payee":"Bo"}"#;
/// What is left of `WRITTEN` after `user-7` is forgotten.
const LEFT: &str = r#"{ "name": "(forgotten)", "born":0,"pets":[],"home":{"at":{},"own":false},"to":8,"payee":"Bo"}"#;

fn values_are_read_as_they_were_written(fixture: &mut Fixture) {
    let (book, mut draft) = declare_rules(fixture);
    let written = add_paid(&book, &mut draft, "user-7");
    fixture.accept(draft);
    let read = read_back(fixture, &written);
    assert_eq!((read.data.as_str(), read.attributes.is_empty()), (WRITTEN, true));
    assert_eq!(personal::parts(&read), personal::parts(&written), "salts come along, for a copy");
    assert!(!personal::stored(&read).data.as_str().contains("Neil"));
}

fn forgetting_leaves_stand_ins_and_the_stored_form(fixture: &mut Fixture) {
    let (book, mut draft) = declare_rules(fixture);
    let [theirs, other] = ["user-7", "user-70"].map(|key| add_paid(&book, &mut draft, key));
    fixture.accept(draft);
    for (person, fields) in
        [("user-7", "name,born,pets.name,home.at,home.own"), ("to-8", "name,born,pets.name,home.at,home.own,payee")]
    {
        assert_eq!(read_back(fixture, &other).data.as_str(), WRITTEN);
        let mut draft = fixture.draft();
        forget(&mut draft, person);
        fixture.accept(draft);
        let read = read_back(fixture, &theirs);
        assert_eq!(read.attributes.get(personal::FORGOTTEN), Some(fields));
        assert_eq!(personal::stored(&read), personal::stored(&theirs));
        assert!(matches!(fixture.store.clean(), Ok(Cleaning::Done(_))));
    }
}

fn an_annex_is_forgotten_by_its_key_and_expires(fixture: &mut Fixture) {
    let (book, mut draft) = declare_rules(fixture);
    let records =
        [("forgotten", "ok"), ("plain", "ok"), ("login", "token=7"), ("later", "token=8")].map(|(key, body)| {
            draft.event_with(key, "RequestAnswered", |event| {
                let data = Data::of(&serde_json::json!({"status": 200, "body": body, "request": {"key": "k"}}));
                let mut one = [Arc::new(Event { data, ..event.clone() })];
                book.separate_all(&mut one, &mut Salts::default());
                event.clone_from(&one[0]);
            })
        });
    forget(&mut draft, "$copy/forgotten");
    fixture.accept(draft);
    let [.., login, _] = records.each_ref().map(|record| record.position);
    for (expiry, expected) in [
        (Expiry::default(), ["forgotten", "kept", "kept", "kept"]),
        (Expiry { secrets: login, ..Expiry::default() }, ["forgotten", "kept", "expired", "kept"]),
        (Expiry { requests: login, ..Expiry::default() }, ["expired", "expired", "expired", "kept"]),
    ] {
        let (mut draft, event) = (fixture.draft(), expiry.event());
        draft.event_with(event.key.as_str(), event.event_type.as_str(), |it| it.data = event.data.clone());
        fixture.accept(draft);
        for (record, expected) in records.iter().zip(expected) {
            let read = read_back(fixture, record);
            let otherwise = if read == *record { "kept" } else { "forgotten" };
            assert_eq!(read.attributes.get(annex::ABSENCE).unwrap_or(otherwise), expected, "{}", record.key);
            assert_eq!(personal::stored(&read), personal::stored(record));
        }
    }
}

fn the_keys_of_a_person_are_all_named_or_none(fixture: &mut Fixture) {
    let (book, mut draft) = declare_rules(fixture);
    let last = ["user-7", "user-70", "user-7"].map(|key| add_paid(&book, &mut draft, key))[2].position;
    fixture.accept(draft);
    for (person, keys) in [("user-7", &["user-7"][..]), ("to-8", &["user-7", "user-70"]), ("nobody", &[])] {
        let expected = personal::AffectedKeys::new(keys.iter().copied().map(Key::of).collect(), last);
        let found = fixture.store.keys_about(&[Key::of(person)]).expect("is read");
        assert!(found.as_ref().is_none_or(|found| *found == expected), "{person}: {found:?}");
    }
}

fn forgetting_takes_what_is_before_it_in_its_commit(fixture: &mut Fixture) {
    let (book, mut draft) = declare_rules(fixture);
    let before = add_paid(&book, &mut draft, "user-7");
    forget(&mut draft, "user-7");
    add_change(&mut draft, &Change::Lifted(vec![Key::of("user-7")]));
    let after = add_paid(&book, &mut draft, "user-7");
    fixture.accept(draft);
    assert_eq!(read_back(fixture, &before).data.as_str(), LEFT);
    assert_eq!(read_back(fixture, &after).data.as_str(), WRITTEN);
}

fn pages_miss_nothing_behind_large_values_that_are_gone(fixture: &mut Fixture) {
    let (book, mut draft) = declare_rules(fixture);
    let large = WRITTEN.replace("Rex", &"x".repeat(PAGE_BYTES_MAX / 3));
    for _ in 0..3 {
        add_paid_with(&book, &mut draft, "user-7", &large);
    }
    add_paid(&book, &mut draft, "user-8");
    forget(&mut draft, "user-7");
    fixture.accept(draft);
    // Two rules, four payments, and the forgetting.
    assert_eq!(fixture.query(&Query::default()).events.len(), 7);
}

/// Checks that each kind of read finds all events after `lose` has deleted their values without the store's knowledge.
pub(super) fn pages_miss_nothing_behind_lost_values(fixture: &mut Fixture, lose: &mut dyn FnMut()) {
    const PAID: u64 = 9;
    let (book, mut draft) = declare_rules(fixture);
    let large = WRITTEN.replace("Rex", &"x".repeat(PAGE_BYTES_MAX / 3));
    let paid: Vec<Position> = (0..PAID).map(|_| add_paid_with(&book, &mut draft, "user-7", &large).position).collect();
    fixture.accept(draft);
    lose();
    let (key, service, types) = (Key::of("user-7"), ServiceName::of("clerk"), vec![EventType::of("Paid")]);
    for newest_first in [false, true] {
        let (mut query, mut found) = (Query { types: types.clone(), newest_first, ..Query::default() }, Vec::new());
        loop {
            let page = fixture.query(&query);
            assert!(page.events.iter().all(|event| personal::values(event).count() == 0), "the values are not lost");
            found.extend(page.events.iter().map(|event| event.position));
            let Some(next) = page.next else { break };
            query.cursor = Some(next);
        }
        found.sort();
        assert_eq!(found, paid, "a query ended early");
    }
    let taken = vec![Taken { event_type: types[0].clone(), since: Position::ZERO }];
    for way in ["log", "key", "undone", "lane"] {
        let (mut found, mut after) = (Vec::<Arc<Event>>::new(), Position::ZERO);
        loop {
            let (key, service) = (key.clone(), service.clone());
            let version = Version(found.len() as u64);
            let read = match way {
                "log" => Read::Log { after, types: types.clone(), limit: 0 },
                "key" => Read::Key { key, after: version, types: Vec::new(), limit: 0 },
                "undone" => Read::Undone { service, after, types: taken.clone(), limit: 0 },
                _ => Read::Lane {
                    service,
                    key,
                    after: version,
                    through: Position(u64::MAX),
                    types: taken.clone(),
                    limit: 0,
                },
            };
            let (events, through, more) = match fixture.read(&read) {
                Page::Log { events, through, more } => (events, through, more),
                Page::Key { events, more, .. } => (events, after, more),
                Page::Undone { events, through, more } => {
                    (events.into_iter().map(|it| it.event).collect(), through, more)
                }
                page @ (Page::Keys { .. } | Page::NoTimers) => panic!("events were asked for: {page:?}"),
            };
            found.extend(events);
            // A frontier would advance to `through`, so every event up to there must have been found.
            assert_eq!(paid.iter().filter(|at| **at <= through).count().max(found.len()), found.len(), "{way}");
            after = through;
            if !more {
                break;
            }
        }
        assert!(found.iter().map(|event| event.position).eq(paid.iter().copied()), "reading the {way} ended early");
    }
}

fn a_refused_commit_forgets_nobody(fixture: &mut Fixture) {
    let (book, mut draft) = declare_rules(fixture);
    let written = add_paid(&book, &mut draft, "user-7");
    let refused = |mut draft: Draft| {
        forget(&mut draft, "user-7");
        draft.event_with("acc-1", "Opened", |event| event.id = written.id.clone());
        draft
    };
    fixture.refuse(&refused(draft.clone()));
    fixture.accept(draft);
    fixture.refuse(&refused(fixture.draft()));
}

fn a_bus_learns_that_something_is_personal(fixture: &mut Fixture) {
    let (_, draft) = declare_rules(fixture);
    fixture.accept(draft);
    let heads = fixture.store.recover().expect("it recovers").service_heads;
    assert_eq!(
        heads.into_iter().map(|(key, head)| (key, head.version)).collect::<Vec<_>>(),
        [(personal::key(), Version(2))]
    );
}

/// Drafts two rules for `Paid`: `payee` is about the person that the field `to` names, the rest about the event's key.
fn declare_rules(fixture: &Fixture) -> (Book, Draft) {
    let (mut book, mut draft) = (Book::default(), fixture.draft());
    let own = Rule::new(EventType::of("Paid"), ["name", "born", "pets.name", "home.at", "home.own", "absent"]);
    for rule in [own, Rule::new(EventType::of("Paid"), ["payee"]).about("to")] {
        book.apply(&add_change(&mut draft, &Change::Declared(rule)));
    }
    (book, draft)
}

fn add_change(draft: &mut Draft, change: &Change) -> Arc<Event> {
    let template = change.event(None);
    draft.event_with(personal::KEY, template.event_type.as_str(), |event| event.data = template.data.clone())
}

fn forget(draft: &mut Draft, person: &str) {
    add_change(draft, &Change::Forgotten(vec![Key::of(person)]));
}

fn add_paid(book: &Book, draft: &mut Draft, key: &str) -> Arc<Event> {
    add_paid_with(book, draft, key, WRITTEN)
}

fn add_paid_with(book: &Book, draft: &mut Draft, key: &str, data: &str) -> Arc<Event> {
    draft.event_with(key, "Paid", |event| {
        let mut one = [Arc::new(Event { data: Data::from_text(data).expect("is JSON"), ..event.clone() })];
        book.separate_all(&mut one, &mut Salts::default());
        event.clone_from(&one[0]);
    })
}

/// Reads the event back, and checks that a look-up, a query and both kinds of page agree on it.
fn read_back(fixture: &mut Fixture, event: &Event) -> Arc<Event> {
    let found =
        Arc::clone(&fixture.look_up(&LookUp { ids: vec![event.id.clone()], ..LookUp::default() }).ids[&event.id]);
    assert!(fixture.query(&Query::default()).events.contains(&found));
    let key = Read::Key { key: event.key.clone(), after: Version::ZERO, types: Vec::new(), limit: 0 };
    for read in [key, Read::Log { after: Position::ZERO, types: Vec::new(), limit: 0 }] {
        assert!(
            matches!(fixture.read(&read), Page::Key { events, .. } | Page::Log { events, .. } if events.contains(&found))
        );
    }
    found
}
