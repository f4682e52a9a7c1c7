//! What forgetting needs besides [`dacapo_core::personal`]: salts, the list outside the store, and changes without a bus.

pub mod list;

use std::sync::Arc;

pub(crate) use dacapo_core::personal::ALL_VALUES;
use dacapo_core::{
    EventId, NewEvent, Position, Source, WallTime,
    personal::{self, Change, Findings, Salts},
    store::{Cleaning, Recovered, Store, StoreError, SystemEvent},
};
use serde::{Deserialize, Serialize};

/// The result of declaring personal fields, forgetting a person, or lifting a forgetting.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Outcome {
    /// What the search found, if there was one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub found: Option<Findings>,
    /// The position of the event that records the change. `None` after a dry run.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub position: Option<Position>,
    /// The change's entry for a list.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub entry: Option<list::Entry>,
    /// What may still hold values, in words.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub not_reached: Vec<String>,
}

impl Outcome {
    /// Whether a store that a restore has put aside may still hold the values.
    pub fn leaves_a_store(&self) -> bool {
        self.not_reached.iter().any(|place| place.ends_with(PUT_ASIDE))
    }
}

/// How such a store is described, after its path.
pub(crate) const PUT_ASIDE: &str = ", which was put aside";

/// What no forgetting reaches.
pub const NEVER_REACHED: &str = "earlier backups, forks, exports, logs of programs, mails and other systems; copies that \
                                 a handler has shortened or encoded, and those made before a declaration";

/// Returns unpredictable salts.
pub fn salts() -> Salts {
    let mut random = [0; 32];
    getrandom::fill(&mut random).expect("the system has random numbers");
    Salts::of(random)
}

/// The result of cleaning a database. Its server cleans its own files, so this only lists what may still hold values.
pub(crate) fn left_to_the_database() -> Cleaning {
    Cleaning::Done(vec!["the database's dead rows, write-ahead log, archives and replicas".to_owned()])
}

/// Commits changes, each with its time, to a store that no bus is using. Returns where the log ends.
pub fn write(
    store: &mut dyn Store,
    changes: impl IntoIterator<Item = (WallTime, Change)>,
    by: &str,
) -> Result<Position, StoreError> {
    let recovered = store.recover()?;
    write_after(store, &recovered, changes, by)
}

/// The same, for a store that has just recovered.
pub(crate) fn write_after(
    store: &mut dyn Store,
    recovered: &Recovered,
    changes: impl IntoIterator<Item = (WallTime, Change)>,
    by: &str,
) -> Result<Position, StoreError> {
    let head = recovered.service_heads.iter().find(|(key, _)| key.as_str() == personal::KEY);
    let mut commit = crate::offline::first_commit(store, recovered)?;
    let mut position = commit.events.last().map_or(recovered.position, |event| event.position);
    let mut version = head.map_or_default(|(_, head)| head.version);
    for (time, change) in changes {
        (position, version) = (position.next(), version.next());
        let SystemEvent { key, event_type, data, .. } = change.event(Some(by));
        let id = EventId::of(format!("$bus/{}/{}", commit.term, commit.events.len() + 1));
        let mut event = NewEvent::new(id, event_type, key, data).with_source(Source::of("$bus"));
        if let Change::Forgotten(persons) = &change
            && let Some(affected) = store.keys_about(persons)?
        {
            event.attributes = affected.attributes(persons);
        }
        commit.events.push(Arc::new(event.accepted(position, version, time)));
    }
    store.commit(&commit).map(|()| position)
}
