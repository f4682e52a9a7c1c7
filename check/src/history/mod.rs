//! The history of one id: its events from all correlations, with their causes and effects.
//!
//! * An event is the id's *own* if it is on the id's key, or if a declaration gives it that id.
//! * The causes and effects of own events belong to the history, except for an effect that is declared to be another id's.
//! * The other events of their correlations belong to it too, unless a correlation is *shared* with other ids, as in an import.
//! * The cost does not grow with the log. A history that a limit has cut short is marked as partial.
//!
//! | module | its job |
//! |---|---|
//! | `reader`, `reading` | read a store or a bus as a log; collect the events that may belong to a history |
//! | `progress`, `waits`, `parked_reasons` | which events are open; what has failed, and what is awaited |
//! | `reason`, `silence` | describe a cause; explain why an id has stopped although no work is open for it |
//! | `backlogs` | the overview of a store, with bounded reads |
//! | `attention` | the stuck ids and the troubles of services, grouped by cause |

mod attention;
mod backlogs;
pub mod parked_reasons;
pub mod progress;
mod reader;
mod reading;
mod reason;
mod silence;
mod waits;

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use dacapo_backends::{Standing, overview::Overview};
use dacapo_core::{
    CorrelationId, Event, EventType, Key, Position, Version, bookkeeping::is_bookkeeping, store::StoreError,
};
use dacapo_picture::causes::{self, called};
use dacapo_service::invariants::Declaration;

pub(crate) use self::reader::BusReader;
pub use self::{
    attention::{Attention, Cause, Inquiry},
    backlogs::{WaitingKeys, overview_of},
    reader::{LogReader, standing_of},
    reason::Reason,
    waits::{Wait, waits_among},
};
use self::{
    progress::Obstacles,
    reading::{Candidates, Limits},
};
use crate::{Dossier, Problem, Snapshot};

/// A correlation is shared if it has more than this many events that are unrelated to the id.
const UNRELATED_MAX: usize = 30;

/// What is known of an id before its history is read.
pub struct Subject<'a> {
    pub id: &'a str,
    /// All events of this key are the id's own.
    pub key: Option<Key>,
    /// The key at which the id's workflow began. Its events are own ones too, unless one of them is another id's.
    first_key: Option<Key>,
    /// Further own events.
    pub events: Vec<Arc<Event>>,
    /// The correlations of these own events are read before all others.
    priority: BTreeSet<Position>,
    /// The declarations that judge the id.
    declarations: Vec<&'a Declaration>,
    /// Whether the id may have own events that are not in `events`.
    pub lacks_events: bool,
    limits: Limits,
}

#[non_exhaustive]
pub struct History {
    /// In the order of the log.
    pub events: Vec<Arc<Event>>,
    /// For each event, the index of its cause, or of the record of the request that wrote it.
    pub causes: Vec<Option<usize>>,
    pub own: BTreeSet<Position>,
    /// The correlations whose other events are left out.
    pub shared: BTreeSet<CorrelationId>,
    /// What the id is waiting for, the worst first.
    pub waits: Vec<Wait>,
    /// Whether a limit has left events unread.
    pub is_partial: bool,
    events_read: usize,
}

/// Which id an event belongs to.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Owner {
    Subject,
    Other,
    Unknown,
}

impl History {
    pub fn read(log: &mut dyn LogReader, standing: &Standing, subject: &Subject<'_>) -> Result<Self, StoreError> {
        let candidates = Candidates::read(log, standing, subject)?;
        let all: Vec<Arc<Event>> = candidates.events.into_values().collect();
        let owner = |event: &Arc<Event>| {
            if candidates.own.contains(&event.position) { Owner::Subject } else { subject.owner_of(event) }
        };
        let owners: Vec<Owner> = all.iter().map(owner).collect();
        let all_causes = causes::among(&all);
        let is_related = find_related(&all_causes, &owners);
        let mut shared = shared_correlations(&all, &owners, &is_related);
        shared.extend(candidates.large);

        let is_kept = |index: &usize| is_related[*index] || !shared.contains(&all[*index].correlation);
        let kept: Vec<usize> = (0..all.len()).filter(is_kept).collect();
        let events: Vec<Arc<Event>> = kept.iter().map(|index| Arc::clone(&all[*index])).collect();
        // The causes, with their indexes translated from `all` to `events`.
        let causes: Vec<_> = kept.iter().map(|index| kept.binary_search(&all_causes[*index]?).ok()).collect();
        let own = kept.iter().filter(|index| owners[**index] == Owner::Subject).map(|index| all[*index].position);
        let obstacles = Obstacles::among(log, standing, &events)?;
        let (own, waits) = (own.collect(), waits_among(log, standing, &events, &obstacles)?);
        Ok(Self { events, causes, own, shared, waits, is_partial: candidates.is_partial, events_read: all.len() })
    }

    /// Adds what only a running bus knows: who has no instance, and how the attempts of calls have ended.
    pub fn consult(&mut self, overview: &Overview) {
        for wait in &mut self.waits {
            wait.consult(overview);
        }
        self.waits.sort_by_key(|wait| wait.reason.urgency());
    }

    /// Why a stuck id makes no progress. A timer is the cause only if there is no other.
    pub fn cause(&self, log: &mut dyn LogReader) -> Result<Option<Wait>, StoreError> {
        let worst = self.waits.first().cloned();
        if worst.as_ref().is_some_and(|wait| !matches!(wait.reason, Reason::Timer { .. })) {
            return Ok(worst);
        }
        // Nothing or only a timer is awaited. That no service takes the last event is the weakest explanation of all.
        let silence = silence::find(log, self)?;
        let is_only_untaken = matches!(&silence, Some(Wait { reason: Reason::Untaken { .. }, .. }));
        Ok(if is_only_untaken { worst.or(silence) } else { silence.or(worst) })
    }

    pub fn index_of(&self, position: Position) -> Option<usize> {
        self.events.binary_search_by_key(&position, |event| event.position).ok()
    }

    /// The id's own events without bookkeeping, in order.
    pub fn steps(&self) -> impl DoubleEndedIterator<Item = &Arc<Event>> {
        self.events.iter().filter(|event| self.own.contains(&event.position) && !is_bookkeeping(&event.event_type))
    }
}

impl<'a> Subject<'a> {
    pub fn new(id: &'a str, key: Option<Key>) -> Self {
        let (events, priority, declarations) = Default::default();
        Self { id, key, first_key: None, events, priority, declarations, lacks_events: false, limits: Limits::WHOLE }
    }

    /// Adds the id's declarations, and the events that they have judged.
    pub fn describe(
        &mut self,
        log: &mut dyn LogReader,
        snapshot: &'a Snapshot<'_>,
        dossier: &Dossier,
        problems: &[Problem],
    ) -> Result<(), StoreError> {
        let records = || dossier.records.values();
        self.declarations = dossier.records.keys().map(|index| &snapshot.rules.list()[*index]).collect();
        self.priority = problems.iter().filter_map(|problem| problem.positions.last().copied()).collect();
        self.lacks_events = records().any(|record| record.events > record.trail.len() as u64);

        // The events that lead to a problem take priority over the newest ones.
        let trails = problems.iter().map(|problem| &problem.positions).chain(records().map(|record| &record.trail));
        let mut positions: BTreeSet<Position> = records().filter_map(|record| record.trail.first().copied()).collect();
        for position in trails.flat_map(|trail| trail.iter().rev()) {
            if positions.len() >= self.limits.single_events {
                self.lacks_events = true;
                break;
            }
            positions.insert(*position);
        }
        for position in positions {
            self.events.extend(log.at(position)?);
        }
        let has_workflow = self.declarations.iter().any(|declaration| declaration.steps().is_some());
        let beginning = self.events.first().filter(|first| first.version == Version(1) && has_workflow);
        self.first_key = beginning.map(|first| first.key.clone());
        Ok(())
    }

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
fn find_related(causes: &[Option<usize>], owners: &[Owner]) -> Vec<bool> {
    let mut effects = vec![Vec::new(); causes.len()];
    for (index, cause) in causes.iter().enumerate() {
        if let Some(cause) = cause {
            effects[*cause].push(index);
        }
    }
    let own: Vec<usize> = (0..owners.len()).filter(|index| owners[*index] == Owner::Subject).collect();
    let mut is_related: Vec<bool> = owners.iter().map(|owner| *owner == Owner::Subject).collect();
    // First the effects of own events, then their chains of causes.
    let mut stack = own.clone();
    while let Some(index) = stack.pop() {
        for &effect in &effects[index] {
            if !is_related[effect] && owners[effect] != Owner::Other {
                is_related[effect] = true;
                stack.push(effect);
            }
        }
    }
    for mut index in own {
        while let Some(cause) = causes[index].filter(|cause| !is_related[*cause]) {
            is_related[cause] = true;
            index = cause;
        }
    }
    is_related
}

/// Finds the correlations with many unrelated events, or with one that is another id's or has the type of an own step.
fn shared_correlations(events: &[Arc<Event>], owners: &[Owner], is_related: &[bool]) -> BTreeSet<CorrelationId> {
    let mut own_types: BTreeSet<&EventType> = BTreeSet::new();
    for (event, owner) in events.iter().zip(owners) {
        // All calls to one external service have one type.
        let is_distinctive = !is_bookkeeping(&event.event_type) && called(event.event_type.as_str()).is_none();
        if *owner == Owner::Subject && is_distinctive {
            own_types.insert(&event.event_type);
        }
    }
    let mut unrelated: BTreeMap<&CorrelationId, usize> = BTreeMap::new();
    let mut shared = BTreeSet::new();
    for (index, event) in events.iter().enumerate().filter(|(index, _)| !is_related[*index]) {
        let count = unrelated.entry(&event.correlation).or_default();
        *count += 1;
        if *count > UNRELATED_MAX || owners[index] == Owner::Other || own_types.contains(&event.event_type) {
            shared.insert(event.correlation.clone());
        }
    }
    shared
}
