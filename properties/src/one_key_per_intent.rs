//! Promise 28: an external service sees one idempotency key for each intent, and never one key for two, even across a restore.
//!
//! An *intent* is a call as a person would name it: its external service, key, method and path, and what has led to it. Ids
//! cannot name that, since a step that runs again may give its events other ids. So an event is named by its *lineage*: its
//! source, type and key, and the lineage of its cause, back to a request, a tick or a published event. Events of one step that
//! agree in all of that are numbered in their order.
//!
//! Calls for different versions of a public event may share a default key. `own_keys` has the rules for keys that services set.

mod own_keys;

use std::{
    collections::{BTreeMap, BTreeSet},
    hash::Hash as _,
    sync::Arc,
};

use dacapo_core::{
    Event, EventId, EventType, Key, Timestamp,
    bookkeeping::{CALL_REQUESTED, REQUEST_ANSWERED},
    call::{CallRequest, Called},
    digest::{StableHasher, digest_of},
    store::{Commit, ServiceRecord},
    streams::{has_version, without_version},
    trace::{Record, What},
};
use serde_json::Value;

use self::own_keys::OwnKeys;
use crate::{
    kinds::Kinds,
    known::Known,
    observer::Observer,
    property::{Moment, Promise, Verdict},
};

/// What is promised.
pub const PROMISE: Promise = Promise {
    name: "one_key_per_intent",
    sentence: "an outside sees one idempotency key for each intent, and never one key for two, also across a restore",
    source: "ARCHITECTURE.md, promise 28",
};

/// The attribute with the default key of a call, or with what the versions of a public event share.
const FACT: &str = "dacapofact";

/// The attribute that names a public event by its key. It ends with the number of versions that share it.
const KEYED_FACT: &str = "dacapokeyedfact";

/// The attribute of a call whose key its handler has derived.
const PLACE: &str = "dacapoplace";

/// The digest of a lineage.
type Lineage = u64;

/// Why the default key of a call may not be what its author expects, although the promise holds.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Risk {
    /// It depends on the order of alike events in an earlier step.
    ByOrder,
    /// Its cause is one of several public events of one type and step, which are identified by their order.
    ByPlaceOfVersion,
    /// Its cause has a version from another service, and one of the two is identified by its key.
    Unpaired,
}

impl Risk {
    /// Continues a sentence whose subject is some calls.
    pub fn words(self) -> &'static str {
        match self {
            Self::ByOrder => {
                "follow from events of one step that agree in type and key, so after a restore their idempotency keys may \
                 change; put those events on different keys, or give each call its own"
            }
            Self::ByPlaceOfVersion => {
                "follow from versioned events of which one step emits several, so after a restore one may get the \
                 idempotency key of another; give each call its own"
            }
            Self::Unpaired => {
                "follow from an event whose versions come from two services, one without a version in its name, so they \
                 may be repeated under other idempotency keys; give each call its own"
            }
        }
    }
}

/// What is known of an event.
#[derive(Debug, Clone, Copy)]
struct EventFacts {
    lineage: Lineage,
    /// The digest of its source and type, if it is a version of a public event.
    version: Option<u64>,
    /// What may go wrong with the calls for such a version.
    risk: Option<Risk>,
    /// The digest of its type, if it is identified by its order only for services that also take another version.
    lone_type: Option<u64>,
    /// Whether only the order tells it, or one of its ancestors, from another event of the same step.
    is_by_order: bool,
}

impl EventFacts {
    fn root(lineage: Lineage) -> Self {
        Self { lineage, version: None, risk: None, lone_type: None, is_by_order: false }
    }
}

/// A call as its external service sees it.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
struct OutsideView {
    idempotency_key: String,
    key: Key,
    target: String,
}

/// Judges [`PROMISE`]. It also remembers the events of logs that were replaced.
#[derive(Debug, Clone, Default)]
pub struct OneKeyPerIntent {
    events: BTreeMap<EventId, EventFacts>,
    /// The intent of each call, and the version of its cause.
    intents: BTreeMap<OutsideView, (Lineage, Option<u64>)>,
    /// The first call that an external service has seen of each intent.
    first_calls: BTreeMap<Lineage, (OutsideView, Moment)>,
    /// The first intent that was sent under each idempotency key, for each version of a cause.
    intents_by_key: BTreeMap<(String, Option<u64>), Lineage>,
    /// The first event of each fact.
    facts: BTreeMap<String, Arc<Event>>,
    /// Each service, with the digest of each type of which it also takes another version.
    taken_with_others: BTreeSet<(String, u64)>,
    risks: Vec<(EventType, Risk)>,
    own_keys: OwnKeys,
    checks: u64,
}

impl OneKeyPerIntent {
    fn follow(&mut self, record: &Record) -> Verdict {
        match &record.what {
            What::CommitDurable { commit } => _ = self.risks_in(commit),
            What::Called { called } => {
                self.check_call(record, called)?;
                self.own_keys.judge(record, called)?;
            }
            What::LogReplaced { .. } => self.own_keys.record_restore(),
            _ => {}
        }
        Ok(())
    }

    /// Reads the next commit, and returns the types of its calls that have a risk.
    pub fn risks_in(&mut self, commit: &Commit) -> Vec<(EventType, Risk)> {
        for service in &commit.services {
            self.record_versions(service);
        }
        self.assign_lineages(&commit.events);
        std::mem::take(&mut self.risks)
    }

    /// Records the facts of each event of a commit, and the intent of each call with a default key.
    fn assign_lineages(&mut self, events: &[Arc<Event>]) {
        let mut counts = BTreeMap::<Lineage, u32>::new();
        // Returns its argument, and how often that has occurred before in this commit.
        let mut counted = |kind: Lineage| (kind, *counts.entry(kind).and_modify(|count| *count += 1).or_default());
        for (index, event) in events.iter().enumerate() {
            let cause = self.cause_facts(event, &events[index..]);
            let kind = digest_of(cause.lineage, &(&event.source, &event.event_type, &event.key));
            // `alike` is what the event has in common with like events of its step, and `earlier` counts those before it.
            let (alike, earlier) = counted(digest_of(kind, &(call_name(event), timer_name(event))));
            // Whether it is a version of a public event. On a call, `FACT` is the default key instead.
            let is_version =
                event.attributes.get(FACT).is_some() && !event.event_type.as_str().starts_with(CALL_REQUESTED);
            let type_in_step = digest_of(cause.lineage, &(&event.source, &event.event_type));
            let is_not_first = is_version && counted(type_in_step).1 > 0;
            // It follows another of its type in the step, and no other version shares its keyed name.
            let is_lone = is_not_first && event.attributes.get(KEYED_FACT).is_some_and(|it| it.ends_with("/1"));
            let facts = EventFacts {
                lineage: digest_of(alike, &earlier),
                version: is_version.then(|| digest_of(0, &(&event.source, &event.event_type))),
                risk: if is_version { self.risk_of_version(event, is_not_first) } else { None },
                lone_type: is_lone.then(|| digest_of(0, &event.event_type)),
                is_by_order: cause.is_by_order || earlier > 0,
            };
            self.events.insert(event.id.clone(), facts);
            if let Some(call) = default_call(event) {
                let intent = digest_of(1, &counted(digest_of(kind, &call.target)));
                self.record_risks(event, cause);
                self.intents.insert(call, (intent, cause.version));
            } else {
                self.own_keys.record_event(event, kind);
            }
        }
    }

    /// Records the types of a service of which it also takes another version.
    fn record_versions(&mut self, service: &ServiceRecord) {
        for taken in &service.types {
            let own = taken.event_type.as_str();
            let is_another = |other: &str| other != own && has_version(other);
            let mut others = service.types.iter().map(|it| it.event_type.as_str());
            if has_version(own)
                && others.any(|other| is_another(other) && without_version(other) == without_version(own))
            {
                self.taken_with_others.insert((service.name.to_string(), digest_of(0, &taken.event_type)));
            }
        }
    }

    fn risk_of_version(&mut self, event: &Arc<Event>, is_not_first: bool) -> Option<Risk> {
        let first = self.facts.entry(event.attributes.get(FACT)?.to_owned()).or_insert_with(|| Arc::clone(event));
        let keyed = event.attributes.get(KEYED_FACT);
        if first.source != event.source && first.attributes.get(KEYED_FACT) != keyed {
            return Some(Risk::Unpaired);
        }
        (is_not_first && keyed.is_none()).then_some(Risk::ByPlaceOfVersion)
    }

    fn record_risks(&mut self, call: &Event, cause: EventFacts) {
        let mut add_risk = |risk| self.risks.push((call.event_type.clone(), risk));
        if cause.is_by_order {
            add_risk(Risk::ByOrder);
        }
        if let Some(risk) = cause.risk {
            add_risk(risk);
        } else if cause.lone_type.is_some_and(|it| self.taken_with_others.contains(&(call.source.to_string(), it))) {
            add_risk(Risk::ByPlaceOfVersion);
        }
    }

    /// The facts of what has led to an event. The response to a request or tick is among the `following` events of its commit.
    fn cause_facts(&self, event: &Event, following: &[Arc<Event>]) -> EventFacts {
        if let Some(cause) = &event.causation {
            return self.events.get(cause).copied().unwrap_or_else(|| EventFacts::root(digest_of(0, cause)));
        }
        let mut batch = following.iter().take_while(|it| it.correlation == event.correlation);
        let answer = batch.find(|it| it.event_type.as_str() == REQUEST_ANSWERED);
        EventFacts::root(answer.map_or_else(|| digest_of(0, &event.id), |answer| digest_of(1, &answer.key)))
    }

    /// Checks that the call's idempotency key was used for no other intent, and its intent under no other key.
    fn check_call(&mut self, record: &Record, Called { outside, key, request, .. }: &Called) -> Verdict {
        let view = OutsideView::of(key, request);
        let Some(&(intent, version)) = self.intents.get(&view) else { return Ok(()) };
        self.checks += 1;
        self.first_calls.entry(intent).or_insert_with(|| (view.clone(), record.into()));
        let owner = *self.intents_by_key.entry((view.idempotency_key.clone(), version)).or_insert(intent);
        let (first, when) = &self.first_calls[&owner];
        let flaw = if owner != intent {
            format!("which was that of another call, {} for {}", first.target, first.key)
        } else if *first != view {
            format!("and has got the same call under {}", first.idempotency_key)
        } else {
            return Ok(());
        };
        let OutsideView { idempotency_key, target, .. } = view;
        let message = format!("{outside} gets {target} for {key} under the key {idempotency_key}, {flaw}");
        PROMISE.broken(record, message, &[*when])
    }
}

impl Observer for OneKeyPerIntent {
    fn promise(&self) -> &'static Promise {
        &PROMISE
    }

    fn looks_at(&self) -> Kinds {
        Kinds::COMMIT_DURABLE.and(Kinds::CALLED).and(Kinds::LOG_REPLACED)
    }

    fn observe(&mut self, _known: &Known, record: &Record) -> Verdict {
        self.follow(record)
    }

    fn memory(&self, _known: &Known, _now: Timestamp, to: &mut StableHasher) {
        (&self.intents, &self.intents_by_key).hash(to);
    }

    fn checks(&self) -> u64 {
        self.checks + self.own_keys.checks
    }
}

impl OutsideView {
    fn of(key: &Key, CallRequest { method, path, idempotency_key, .. }: &CallRequest) -> Self {
        Self { idempotency_key: idempotency_key.clone(), key: key.clone(), target: format!("{method} {path}") }
    }
}

/// What tells a call from the others on its key: the type of its response, its method and path, and a key of its own.
fn call_name(event: &Event) -> Option<[String; 4]> {
    event.event_type.as_str().strip_prefix(CALL_REQUESTED)?;
    let data: Value = event.data.to().ok()?;
    let request = &data["call"]["request"];
    let own_key = if event.attributes.get(PLACE).is_some() { &Value::Null } else { &request["idempotency_key"] };
    Some([&data["answer"], &request["method"], &request["path"], own_key].map(Value::to_string))
}

/// What a courier sends for an event, if that is a call without a key of its own.
fn default_call(event: &Event) -> Option<OutsideView> {
    event.event_type.as_str().strip_prefix(CALL_REQUESTED)?;
    let data: Value = event.data.to().ok()?;
    let mut request: CallRequest = serde_json::from_value(data["call"]["request"].clone()).ok()?;
    if request.idempotency_key.is_empty() {
        let key_from_id = || format!("{:016x}{:016x}", digest_of(1, &event.id), digest_of(2, &event.id));
        request.idempotency_key = event.attributes.get(FACT).map_or_else(key_from_id, str::to_owned);
    } else if event.attributes.get(PLACE).is_none() {
        // The service has set this key itself.
        return None;
    }
    Some(OutsideView::of(&event.key, &request))
}

fn timer_name(event: &Event) -> Option<String> {
    if event.event_type.as_str() != "$TimerSet" {
        return None;
    }
    let data: Value = event.data.to().ok()?;
    data["name"].as_str().map(str::to_owned)
}

#[cfg(test)]
mod tests {
    use dacapo_core::{Attributes, Data, EventType, ServiceName, call::Served};
    use serde_json::json;

    use super::*;
    use crate::testing::{Run, caused, event};

    /// Judges calls that are each committed and made: their causes, customers and idempotency keys.
    fn judge(calls: &[(&str, &str, &str)]) -> Result<u64, String> {
        let mut run = Run::new();
        for (&(cause, customer, idempotency_key), position) in calls.iter().zip(1..) {
            let mut request = CallRequest { method: "POST".into(), path: "/charges".into(), ..CallRequest::default() };
            run.commit_events([Event {
                event_type: EventType::of("CallRequested.billing.bank"),
                data: Data::of(&json!({ "call": { "request": request } })),
                attributes: Attributes::default().with(FACT, idempotency_key).unwrap(),
                ..caused(event("call", customer, position, position), cause)
            }]);
            request.idempotency_key = idempotency_key.into();
            let (outside, key) = (ServiceName::of("bank"), Key::of(customer));
            let called = Box::new(Called { outside, key, request, served: Served::Not, mishap: None });
            run.push("billing.bank-0", What::Called { called });
        }
        let mut promise = OneKeyPerIntent::default();
        let verdict = run.records().iter().try_for_each(|record| promise.follow(record));
        verdict.map(|()| promise.checks).map_err(|violation| violation.message)
    }

    #[test]
    fn a_call_that_is_asked_for_again_keeps_its_key_and_shares_it_with_no_other() {
        let first = ("may", "ann", "a");
        assert_eq!(judge(&[first, ("may", "bob", "b"), first, ("june", "ann", "c")]), Ok(4));
        assert!(judge(&[first, ("may", "ann", "b")]).unwrap_err().ends_with("has got the same call under a"));
        for other in [("may", "bob", "a"), ("june", "ann", "a")] {
            assert!(judge(&[first, other]).unwrap_err().ends_with("another call, POST /charges for ann"));
        }
    }
}
