//! Decides whether a batch of events enters the log: as a whole, or not at all.
//!
//! A batch must be entirely known (a duplicate) or entirely new. One that can never be accepted is refused. One that
//! expects an old version is answered with the current version. Accepted events go into the next commit.

use std::{collections::BTreeMap, sync::Arc};

use super::{Bus, paired_calls::LookUpResults};
use crate::{
    attributes::Attributes,
    bookkeeping::{GIVEN_UP_ID_PREFIX, derived_id},
    event::{Event, Expectation, Guard, NewEvent, Refusal},
    limits::{BATCH_EVENTS_MAX, BATCH_GUARDS_MAX, DATA_BYTES_MAX, TOO_MANY_GUARDS_ADVICE, TYPES_PER_KEY_MAX},
    names::{CorrelationId, EventId, Key, ServiceName, Source, Version},
    planted::Bug,
    read_model,
    store::KeyHead,
    tick::TickFailed,
    timer,
    wire::{Only, Produced},
};

/// What the cache or the store said about one message's ids, keys and completion. Anything decided since then is in
/// [`super::knowledge::Knowledge`], which takes precedence.
#[derive(Debug, Clone, Default, Hash)]
pub(super) struct Facts {
    pub(super) ids: BTreeMap<EventId, Arc<Event>>,
    pub(super) heads: BTreeMap<Key, KeyHead>,
    pub(super) completed: Option<Arc<[Produced]>>,
    pub(super) looked_up: Option<Box<LookUpResults>>,
    /// A service that is gone, and has done for the handled event what this completion does.
    pub(super) former_service: Option<ServiceName>,
}

/// For the planted bug `completion-apart`: the events of a completion, held back for a later commit.
#[derive(Debug, Clone, Hash)]
pub(super) struct Apart {
    pub(super) service: ServiceName,
    pub(super) cause: Option<(EventId, CorrelationId)>,
    pub(super) events: Vec<NewEvent>,
}

/// Who sends a batch, and because of which event.
pub(super) struct Origin<'a> {
    /// The sending service; `None` for a publisher that is not a service.
    pub(super) service: Option<&'a ServiceName>,
    /// The id and correlation of the event whose handling produced the batch.
    pub(super) cause: Option<(EventId, CorrelationId)>,
    /// The handled event itself. The batch continues its trace, and may contain its personal values.
    pub(super) handled: Option<Arc<Event>>,
    /// Whether the sender is the bus itself, which may use reserved names.
    pub(super) is_bus: bool,
    /// The service whose [replay](super::replays) the batch follows from.
    pub(super) replayer: Option<String>,
}

impl Origin<'_> {
    /// The origin of an event that the bus writes because of `event`.
    pub(super) fn bus_caused_by(event: &Arc<Event>) -> Self {
        let cause = Some((event.id.clone(), event.correlation.clone()));
        let replayer = event.attributes.get(super::replays::REPLAYED_BY).map(str::to_owned);
        Self { service: None, cause, handled: Some(Arc::clone(event)), is_bus: true, replayer }
    }
}

/// What becomes of a batch.
pub(super) enum Outcome {
    Accepted(Vec<Produced>),
    Duplicate(Vec<Produced>),
    Stale { key: Key, head: KeyHead },
    Refused(Refusal, String),
}

impl Bus {
    pub(super) fn head_of(&self, key: &Key, facts: &Facts) -> KeyHead {
        match self.knowledge.head(key).or_else(|| facts.heads.get(key)) {
            Some(head) => head.clone(),
            None => panic!("the head of {key} was looked up"),
        }
    }

    /// Whether a key has moved on from the version that was read, but by no event of the types that count for it.
    fn has_only_other_types(&self, only: Option<&Only>, key: &Key, head: &KeyHead, read: Version) -> bool {
        let Some(only) = only.filter(|only| only.keys().contains(key)) else { return false };
        let counts = |event_type| {
            if self.config.planted.is(Bug::GuardCountsOneType) {
                return only.types().first() == Some(event_type);
            }
            only.types().contains(event_type)
        };
        let has_newer_that_counts = || head.by_type.iter().any(|(event_type, last)| *last > read && counts(event_type));
        read < head.version && !has_newer_that_counts()
    }

    /// Judges a batch and, if it is valid, adds all of its events to the next commit.
    pub(super) fn admit_batch(
        &mut self,
        events: &[NewEvent],
        guards: &[Guard],
        only: Option<&Only>,
        facts: &Facts,
        origin: &Origin<'_>,
    ) -> Outcome {
        // A completion may have guards and no events, but a publish may not.
        if events.is_empty() && origin.cause.is_none() {
            return refused(Refusal::EmptyBatch, "the batch has no event; send at least one");
        }
        if events.len() > BATCH_EVENTS_MAX || guards.len() > BATCH_GUARDS_MAX {
            let advice = if events.len() > BATCH_EVENTS_MAX { "split it" } else { TOO_MANY_GUARDS_ADVICE };
            let message = format!(
                "the batch has {} events and {} guards, the limits are {BATCH_EVENTS_MAX} and {BATCH_GUARDS_MAX}; {advice}",
                events.len(),
                guards.len()
            );
            return Outcome::Refused(Refusal::BatchTooLarge, message);
        }
        let origins = match self.resolve_origins(events, facts, origin) {
            Ok(origins) => origins,
            Err((refusal, message)) => return Outcome::Refused(refusal, message),
        };
        match self.find_duplicate(events, &origins, facts) {
            Ok(None) => {}
            Ok(Some(produced)) => return Outcome::Duplicate(produced),
            Err((refusal, message)) => return Outcome::Refused(refusal, message),
        }
        // These checks follow the one for duplicates: a resent event is a duplicate, whatever rule was added since.
        if let Some((event, flaw)) = events.iter().find_map(|event| Some((event, event.data.flaw()?))) {
            return Outcome::Refused(Refusal::DataTooDeep, format!("the data of {} {flaw}", event.id));
        }
        if let Some((event, flaw)) = events.iter().find_map(|event| Some((event, self.personal.book.flaw_of(event)?))) {
            return Outcome::Refused(Refusal::DataTooDeep, format!("{} cannot be stored: {flaw}", event.id));
        }
        for guard in guards {
            let head = self.head_of(&guard.key, facts);
            if head.version != guard.version && !self.has_only_other_types(only, &guard.key, &head, guard.version) {
                return Outcome::Stale { key: guard.key.clone(), head };
            }
        }
        // The heads of keys, as advanced by the batch's own events.
        let mut heads: BTreeMap<&Key, KeyHead> = BTreeMap::new();
        let mut accepted = Vec::with_capacity(events.len());
        let (mut position, empty) = (self.knowledge.position, Attributes::default());
        for (event, (source, correlation, causation)) in events.iter().zip(origins) {
            let head = heads.remove(&event.key).unwrap_or_else(|| self.head_of(&event.key, facts));
            if let Expectation::Version(expected) = event.expectation
                && expected != head.version
            {
                // An expectation counts the batch's earlier events, as if they followed the version that was read.
                let before = self.head_of(&event.key, facts);
                let added_by_batch = head.version.0 - before.version.0;
                let read = expected.0.checked_sub(added_by_batch).map(Version);
                if !read.is_some_and(|read| self.has_only_other_types(only, &event.key, &before, read)) {
                    return Outcome::Stale { key: event.key.clone(), head: before };
                }
            }
            let known_type = head.by_type.binary_search_by(|(it, _)| it.cmp(&event.event_type)).is_ok();
            let ends_a_timer = matches!(event.event_type.as_str(), timer::FAILED | timer::CANCELLED);
            if !known_type && head.by_type.len() >= TYPES_PER_KEY_MAX && !ends_a_timer {
                let message = format!(
                    "the key {} has {TYPES_PER_KEY_MAX} types of events, which is the limit; use another key",
                    event.key
                );
                return Outcome::Refused(Refusal::TooManyTypes, message);
            }
            let attributes = match self.with_marks(event, origin) {
                Ok(attributes) => attributes,
                Err(message) => return Outcome::Refused(Refusal::DataTooLarge, message),
            };
            position = position.next();
            let event = Arc::new(Event {
                position,
                id: event.id.clone(),
                event_type: event.event_type.clone(),
                key: event.key.clone(),
                version: head.version.next(),
                correlation,
                causation,
                time: self.now.wall,
                source,
                data: event.data.plain(),
                attributes: attributes.caused_by(origin.handled.as_ref().map_or(&empty, |it| &it.attributes)),
            });
            let before = Arc::clone(&head.by_type);
            let head = head.advanced(&event);
            accepted.push((Arc::clone(&event), before, head.clone()));
            let key = &events[accepted.len() - 1].key;
            heads.insert(key, head);
        }
        self.separate_personal(accepted.iter_mut().map(|(event, ..)| event), origin.handled.as_ref(), facts);
        Outcome::Accepted(accepted.into_iter().map(|(event, before, head)| self.append(event, before, head)).collect())
    }

    /// Adds an event to the next commit. From here on it counts, but no output that depends on it leaves before it is durable.
    pub(super) fn append(&mut self, event: Arc<Event>, before: super::group_commit::ByType, head: KeyHead) -> Produced {
        self.knowledge.record_event(&event, head, self.group_commit.commit.sequence);
        self.key_timers.on_decided(&event);
        let produced = Produced {
            id: event.id.clone(),
            key: event.key.clone(),
            version: event.version,
            position: event.position,
            time: event.time,
        };
        self.group_commit.event_bytes += event.bytes();
        self.group_commit.commit.events.push(event);
        self.group_commit.before.push(before);
        self.update_book();
        produced
    }

    /// Validates each event by itself, and resolves its source, correlation and causation.
    #[expect(clippy::type_complexity, reason = "a triple and a pair, both taken apart where they are received")]
    fn resolve_origins(
        &self,
        events: &[NewEvent],
        facts: &Facts,
        origin: &Origin<'_>,
    ) -> Result<Vec<(Source, CorrelationId, Option<EventId>)>, (Refusal, String)> {
        let mut origins: Vec<(Source, CorrelationId, Option<EventId>)> = Vec::with_capacity(events.len());
        let mut index_by_id: BTreeMap<&EventId, usize> = BTreeMap::new();
        for (index, event) in events.iter().enumerate() {
            let has_reserved_name = event.id.is_reserved() || event.key.is_reserved() || event.event_type.is_reserved();
            if has_reserved_name
                && !self.is_imported(event, events, facts)?
                && !self.may_use_reserved_names(event, events, origin)?
            {
                let message = format!(
                    "{} ({} on {}) has a name that begins with `$`, which is reserved for the bus; choose another",
                    event.id, event.event_type, event.key
                );
                return Err((Refusal::Reserved, message));
            }
            let bytes = event.data.as_str().len();
            if bytes > DATA_BYTES_MAX {
                let message = format!(
                    "the data of {} has {bytes} bytes, the limit is {DATA_BYTES_MAX}; store it elsewhere",
                    event.id
                );
                return Err((Refusal::DataTooLarge, message));
            }
            let source = match (origin.service, &event.source) {
                (Some(service), None) => Source::from(service.clone()),
                (Some(service), Some(source)) if source.as_str() == service.as_str() => source.clone(),
                (Some(service), Some(source)) => {
                    let message = format!("{service} may not publish as {source}; leave the source out");
                    return Err((Refusal::Source, message));
                }
                (None, Some(source)) if origin.is_bus || !source.is_reserved() => source.clone(),
                (None, Some(_)) => {
                    return Err((
                        Refusal::Reserved,
                        "a source that begins with `$` is reserved for the bus; choose another".into(),
                    ));
                }
                (None, None) => {
                    return Err((
                        Refusal::Source,
                        format!("{} has no source; name the publisher in `source`", event.id),
                    ));
                }
            };
            let (correlation, causation) = match (&origin.cause, &event.causation) {
                (Some((cause, correlation)), given) => {
                    if given.as_ref().is_some_and(|given| given != cause)
                        || event.correlation.as_ref().is_some_and(|given| given != correlation)
                    {
                        let message = "a completion's events get correlation and causation from the event that was handled; \
                                       leave them out";
                        return Err((Refusal::CausationNotYours, message.into()));
                    }
                    (correlation.clone(), Some(cause.clone()))
                }
                (None, Some(cause)) => {
                    // The cause is an earlier event of this batch, or is in the log.
                    let inherited = match index_by_id.get(cause) {
                        Some(earlier) => Some(origins[*earlier].1.clone()),
                        None => self.known_event(cause, facts).map(|event| event.correlation.clone()),
                    };
                    let Some(correlation) = inherited else {
                        let message =
                            format!("{cause}, the cause of {}, is not in the log; publish it first", event.id);
                        return Err((Refusal::UnknownCause, message));
                    };
                    if event.correlation.as_ref().is_some_and(|given| *given != correlation) {
                        let message = format!(
                            "{cause}, the cause of {}, belongs to the correlation {correlation}; leave the correlation out",
                            event.id
                        );
                        return Err((Refusal::CauseOfOtherCorrelation, message));
                    }
                    (correlation, Some(cause.clone()))
                }
                // An event without a correlation gets that of the batch. An event that is already in the log keeps the one
                // that it has, since it may be sent again in another batch.
                (None, None) => {
                    let known = || self.known_event(&event.id, facts).map(|known| known.correlation.clone());
                    let correlation = event.correlation.clone().or_else(known);
                    (correlation.unwrap_or_else(|| CorrelationId::from(&events[0].id)), None)
                }
            };
            if index_by_id.insert(&event.id, index).is_some() {
                // The message does not suggest another id, because the event may be in the log under this one.
                let message = format!(
                    "the id {} appears twice in the batch; leave out the second if it is the same event, since two events \
                     cannot share an id",
                    event.id
                );
                return Err((Refusal::IdTwiceInBatch, message));
            }
            origins.push((source, correlation, causation));
        }
        Ok(origins)
    }

    /// Whether an event with a reserved name is one of the few that its sender may publish.
    fn may_use_reserved_names(
        &self,
        event: &NewEvent,
        batch: &[NewEvent],
        origin: &Origin<'_>,
    ) -> Result<bool, (Refusal, String)> {
        if timer::is_request(&event.event_type) && !event.id.is_reserved() && !event.key.is_reserved() {
            return self.check_timer_request(event).map(|()| true);
        }
        if let Some(reporter) = TickFailed::reporter(event).or_else(|| read_model::reporter(event)) {
            return Ok(origin.service == Some(&reporter));
        }
        // A service may change the book of personal fields by a publish, but not in a completion, which has a cause.
        let is_service = origin.service.is_some() && origin.cause.is_none();
        Ok(self.changes_book(batch, origin.is_bus, is_service)? || origin.is_bus)
    }

    /// Whether the event is a copy of one that another bus has written for a service. The copy keeps its reserved id, so
    /// that it cannot enter a log twice.
    fn is_imported(&self, event: &NewEvent, batch: &[NewEvent], facts: &Facts) -> Result<bool, (Refusal, String)> {
        let is_marked = |attributes: &Attributes| attributes.get(timer::IMPORTED).is_some();
        let is_copy = is_marked(&event.attributes) && !event.key.is_reserved() && !event.event_type.is_reserved();
        let Some(cause) = event.causation.as_ref().filter(|_| is_copy) else { return Ok(false) };
        // A bus writes two kinds of events for a service: that of a timer, and the response of a call that was given up.
        if event.id != derived_id(timer::ID_PREFIX, cause) {
            return Ok(event.id == derived_id(GIVEN_UP_ID_PREFIX, cause));
        }
        let in_batch = batch.iter().find(|it| it.id == *cause).map(|it| &it.attributes);
        let request = self.known_event(cause, facts).map(|it| &it.attributes).or(in_batch);
        // A timer that was set in this log, and has not fired yet, is for this bus to fire.
        if request.is_none_or(is_marked) || self.known_event(&event.id, facts).is_some() {
            return Ok(true);
        }
        let message = format!(
            "{cause} has set a timer in this log, so only this bus writes {}; wait until it has fired",
            event.id
        );
        Err((Refusal::Reserved, message))
    }

    fn known_event<'a>(&'a self, id: &EventId, facts: &'a Facts) -> Option<&'a Arc<Event>> {
        if self.config.planted.is(Bug::IdWindow) {
            return self.knowledge.event(id);
        }
        self.knowledge.event(id).or_else(|| facts.ids.get(id))
    }

    /// `Some` if the whole batch is in the log already, `None` if none of it is. A partial or differing match is an error.
    fn find_duplicate(
        &self,
        events: &[NewEvent],
        origins: &[(Source, CorrelationId, Option<EventId>)],
        facts: &Facts,
    ) -> Result<Option<Vec<Produced>>, (Refusal, String)> {
        let known: Vec<Option<&Arc<Event>>> = events.iter().map(|event| self.known_event(&event.id, facts)).collect();
        let count = known.iter().flatten().count();
        if count == 0 {
            return Ok(None);
        }
        for ((event, (source, correlation, causation)), known) in events.iter().zip(origins).zip(&known) {
            let Some(known) = known else { continue };
            let differing = [
                ("another type", event.event_type != known.event_type),
                ("another key", event.key != known.key),
                ("another source", *source != known.source),
                ("another causation", *causation != known.causation),
                ("another correlation", *correlation != known.correlation),
                ("other data", !self.has_same_data(event, known)),
            ];
            if let Some((what, _)) = differing.into_iter().find(|(_, differs)| *differs) {
                let message = format!(
                    "{} is in the log at position {} with {what}; read what is there before you send anything else",
                    event.id, known.position
                );
                return Err((Refusal::IdHasOtherContent, message));
            }
        }
        if let Some(missing) = events.iter().zip(&known).find_map(|(event, known)| known.is_none().then_some(event)) {
            let message = format!(
                "{count} of the {} events are in the log already, and {} is not; send those that are not there by themselves, \
                 with the ids that they have",
                events.len(),
                missing.id
            );
            return Err((Refusal::BatchPartlyKnown, message));
        }
        let mut produced = Vec::with_capacity(count);
        for known in known.into_iter().flatten() {
            produced.push(Produced {
                id: known.id.clone(),
                key: known.key.clone(),
                version: known.version,
                position: known.position,
                time: known.time,
            });
        }
        Ok(Some(produced))
    }

    /// For the planted bug `completion-apart`: appends the events of completions in a later commit than the completions.
    pub(super) fn append_apart(&mut self) {
        for Apart { service, cause, events } in std::mem::take(&mut self.apart) {
            let mut facts = Facts::default();
            for event in &events {
                if self.knowledge.head(&event.key).is_none() {
                    return;
                }
                facts.heads.insert(event.key.clone(), self.head_of(&event.key, &Facts::default()));
            }
            let origin = Origin { service: Some(&service), cause, handled: None, is_bus: false, replayer: None };
            self.admit_batch(&events, &[], None, &facts, &origin);
        }
    }
}

fn refused(refusal: Refusal, message: &str) -> Outcome {
    Outcome::Refused(refusal, message.to_owned())
}
