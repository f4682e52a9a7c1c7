//! Stores as older versions of Dacapo have left them, with some content.
//!
//! No service takes these events, so they do not affect the rest of a run, but they must still be there at its end.

use std::{
    path::Path,
    sync::{Arc, OnceLock},
};

use dacapo_backends::{
    SqliteStore,
    sqlite::{Options, former},
};
use dacapo_core::{
    Attributes, CorrelationId, Data, Event, EventId, EventType, InstanceName, Key, Position, ServiceName, Source, Term,
    Version, WallTime,
    store::{Commit, Completion, Ended, ServiceRecord, Store as _, StoreError, Taken},
};
use dacapo_harness::{
    plans::plan::{FORMER_SCHEMAS, Plan, StoreKind},
    runs::engine::chance::Chance,
};

use super::{Disk, FILE, Omissions};

/// The newest schema that is upgraded when a store is opened. The last three wait for a personal field, a timer and a recorded request.
pub const NEWEST: i32 = former::SCHEMA - 4;
const _: () = assert!(NEWEST == FORMER_SCHEMAS, "the store's schema has changed: change `FORMER_SCHEMAS`");

/// The number of events in such a store.
const EVENTS: u64 = 12;

/// The temporary store of the current schema, from which the older file is derived.
const SOURCE: &str = "later.db";

/// The content of the older store that a run of this plan begins with, if it has one.
pub(crate) fn content_of(plan: &Plan) -> Option<Arc<Commit>> {
    let begins_older = plan.settings.store == StoreKind::Disk && plan.settings.older.is_some();
    begins_older.then(|| Arc::new(content(Term(1))))
}

/// The content of an older store, as one commit.
pub fn content(term: Term) -> Commit {
    let heirs = ServiceName::of("heirs");
    let event_type = EventType::of("Inherited");
    let event = |position: u64| Event {
        position: Position(position),
        id: EventId::of(format!("heirloom-{position}")),
        event_type: event_type.clone(),
        key: Key::of(format!("heirloom-{}", position % 3)),
        version: Version(position.div_ceil(3)),
        correlation: CorrelationId::of(format!("estate-{}", position / 4)),
        causation: None,
        time: WallTime(1_700_000_000_000_000 + position),
        source: Source::of("attic"),
        data: Data::of(&position),
        attributes: Attributes::default(),
    };
    let events: Vec<Event> = (1..=EVENTS).map(event).collect();
    let done = |event: &Event| Completion {
        service: heirs.clone(),
        position: event.position,
        key: event.key.clone(),
        version: event.version,
        ended: Ended::Completed,
        instance: Some(InstanceName::of("heirs-0")),
        epoch: 1,
        attempt: 1,
        time: event.time,
        produced: Vec::new(),
    };
    Commit {
        sequence: 1,
        term,
        completions: events.iter().map(done).collect(),
        services: vec![ServiceRecord {
            name: heirs.clone(),
            types: vec![Taken { event_type: event_type.clone(), since: Position::ZERO }],
            frontier: Position(EVENTS),
        }],
        events: events.into_iter().map(Into::into).collect(),
        ..Commit::default()
    }
}

/// Files, with their names.
type Template = Vec<(String, Vec<u8>)>;

/// The files of a store of an older schema. All runs share them, since creating them costs as much as a few hundred events.
pub(super) fn files(schema: i32) -> &'static [(String, Vec<u8>)] {
    static TEMPLATES: [OnceLock<Template>; NEWEST as usize] = [const { OnceLock::new() }; NEWEST as usize];
    let template = usize::try_from(schema - 1).ok().and_then(|index| TEMPLATES.get(index));
    let template = template.unwrap_or_else(|| panic!("schema {schema} is no former one"));
    template.get_or_init(|| build(schema).unwrap_or_else(|error| panic!("a healthy disk takes a store: {error}")))
}

fn build(schema: i32) -> Result<Template, StoreError> {
    let disk = Disk::new(&Chance::new(0, None), Omissions::default());
    let options = disk.options(&Options::default());
    let mut store = SqliteStore::open_with(SOURCE, options.clone())?;
    let term = store.recover()?.term;
    store.commit(&content(term))?;
    former::write_as_of(schema, Path::new(SOURCE), Path::new(FILE), &options)?;
    drop(store);
    let mut files = disk.model().files();
    files.retain(|(name, _)| name.starts_with(FILE));
    Ok(files)
}
