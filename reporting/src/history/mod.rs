//! The history of one id: its events from all correlations, with their causes and effects.
//!
//! * An event is the id's *own* if it is on the id's key, or if a declaration gives it that id.
//! * The causes and the effects of own events belong to the history. An effect that is declared to be another id's does not.
//! * So does the rest of their correlations, unless a correlation is *shared* with other ids, as a batch or an import is.
//! * The cost does not grow with the log. A history says if it is not whole.
//!
//! | module | its job |
//! |---|---|
//! | `reading` | reads the events that may belong to it |
//! | `waits` | what has failed, and what is awaited |
//! | `outline` | the order of its rows, and which of them are folded |

mod outline;
mod reading;
mod waits;

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use dacapo_backends::Standing;
use dacapo_core::{CorrelationId, Event, EventType, Key, Position, bookkeeping::is_bookkeeping, store::StoreError};
use dacapo_service::invariants::Declaration;

use self::reading::Candidates;
pub(crate) use self::{
    outline::{Line, outline},
    waits::{Awaited, Call, Wait},
};
use crate::{graph::Graph, log::Log, progress::called};

/// A correlation with more events that are unrelated to the id is shared.
const UNRELATED_MAX: usize = 30;

/// What is known of an id before its history is read.
#[derive(Default)]
pub(crate) struct Subject<'a> {
    pub(crate) id: &'a str,
    /// All events of this key are its own.
    pub(crate) key: Option<Key>,
    /// So are those of this key, unless one of them is another id's.
    pub(crate) first_key: Option<Key>,
    /// Further own events.
    pub(crate) events: Vec<Arc<Event>>,
    /// The correlations of these own events are read before all others.
    pub(crate) important: BTreeSet<Position>,
    /// The declarations that judge it.
    pub(crate) declarations: Vec<&'a Declaration>,
    /// It may have own events that are not in `events`.
    pub(crate) lacks_events: bool,
}

pub(crate) struct History {
    /// In the order of the log.
    pub(crate) events: Vec<Arc<Event>>,
    /// For each event, the index of its cause, or of the record of the request that wrote it.
    pub(crate) causes: Vec<Option<usize>>,
    pub(crate) own: BTreeSet<Position>,
    /// The correlations whose other events are left out.
    pub(crate) shared: BTreeSet<CorrelationId>,
    /// The worst first.
    pub(crate) waits: Vec<Wait>,
    /// A limit has left events unread.
    pub(crate) is_partial: bool,
}

/// Whose an event is.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Owner {
    Subject,
    Other,
    Unknown,
}

impl History {
    pub(crate) fn read(log: &mut Log, standing: &Standing, subject: &Subject<'_>) -> Result<Self, StoreError> {
        let candidates = Candidates::read(log, standing, subject)?;
        let all: Vec<Arc<Event>> = candidates.events.into_values().collect();
        let owner = |event: &Arc<Event>| {
            if candidates.own.contains(&event.position) { Owner::Subject } else { subject.owner_of(event) }
        };
        let owners: Vec<Owner> = all.iter().map(owner).collect();
        let graph = Graph::of(&all, &BTreeSet::new());
        let is_related = related(&graph, &owners);
        let mut shared = shared_correlations(&all, &owners, &is_related);
        shared.extend(candidates.large);

        let is_kept = |index: &usize| is_related[*index] || !shared.contains(&all[*index].correlation);
        let kept: Vec<usize> = (0..all.len()).filter(is_kept).collect();
        let events: Vec<Arc<Event>> = kept.iter().map(|index| Arc::clone(&all[*index])).collect();
        let causes: Vec<_> = kept.iter().map(|index| kept.binary_search(&graph.cause(*index)?).ok()).collect();
        let own = kept.iter().filter(|index| owners[**index] == Owner::Subject).map(|index| all[*index].position);
        let (own, waits) = (own.collect(), waits::among(log, standing, &events)?);
        Ok(Self { events, causes, own, shared, waits, is_partial: candidates.is_partial })
    }

    pub(crate) fn index_of(&self, position: Position) -> Option<usize> {
        self.events.binary_search_by_key(&position, |event| event.position).ok()
    }

    /// Its own events without bookkeeping, in order.
    pub(crate) fn steps(&self) -> impl DoubleEndedIterator<Item = &Arc<Event>> {
        self.events.iter().filter(|event| self.own.contains(&event.position) && !is_bookkeeping(&event.event_type))
    }
}

impl Subject<'_> {
    fn owner_of(&self, event: &Event) -> Owner {
        let ids: BTreeSet<String> = self.declarations.iter().flat_map(|declared| declared.ids_of(event)).collect();
        if ids.contains(self.id) {
            Owner::Subject
        } else if ids.is_empty() {
            Owner::Unknown
        } else {
            Owner::Other
        }
    }
}

/// For each event, whether it is an own one, or a cause or an effect of one.
fn related(graph: &Graph, owners: &[Owner]) -> Vec<bool> {
    let own: Vec<usize> = (0..owners.len()).filter(|index| owners[*index] == Owner::Subject).collect();
    let mut is_related: Vec<bool> = owners.iter().map(|owner| *owner == Owner::Subject).collect();
    let mut open = own.clone();
    while let Some(index) = open.pop() {
        for effect in graph.effects(index) {
            if !is_related[effect] && owners[effect] != Owner::Other {
                is_related[effect] = true;
                open.push(effect);
            }
        }
    }
    for mut index in own {
        while let Some(cause) = graph.cause(index).filter(|cause| !is_related[*cause]) {
            is_related[cause] = true;
            index = cause;
        }
    }
    is_related
}

/// The correlations with an unrelated event that is another id's or has the type of an own step, or with many unrelated ones.
fn shared_correlations(events: &[Arc<Event>], owners: &[Owner], is_related: &[bool]) -> BTreeSet<CorrelationId> {
    let mut own_types: BTreeSet<&EventType> = BTreeSet::new();
    for (event, owner) in events.iter().zip(owners) {
        // All calls to one external service have one type.
        let is_telling = !is_bookkeeping(&event.event_type) && called(event.event_type.as_str()).is_none();
        if *owner == Owner::Subject && is_telling {
            own_types.insert(&event.event_type);
        }
    }
    let mut unrelated: BTreeMap<&CorrelationId, usize> = BTreeMap::new();
    let mut shared = BTreeSet::new();
    for (index, event) in events.iter().enumerate().filter(|(index, _)| !is_related[*index]) {
        let number = unrelated.entry(&event.correlation).or_default();
        *number += 1;
        if *number > UNRELATED_MAX || owners[index] == Owner::Other || own_types.contains(&event.event_type) {
            shared.insert(event.correlation.clone());
        }
    }
    shared
}
