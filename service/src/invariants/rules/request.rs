//! What a rule can demand of a request.
//!
//! * An unmet need ends the rule, and demands a refusal. `emits` and `shows` demand a success. All else is left open.
//! * A request may fail several needs, and few APIs say which status it gets then. So the status of any unmet need is accepted.

use std::{
    cell::{Cell, RefCell},
    collections::{BTreeMap, BTreeSet},
};

use dacapo_core::{EventType, WallTime, bookkeeping::CALL_REQUESTED};
use serde::de::DeserializeOwned;
use serde_json::Value;

use super::{AnsweredRequest, Demand, RuleId, RuleResult, RuleType, Skip, demand::Matching, difference::Difference};
use crate::{
    driver::routing::parse_query,
    invariants::{Objection, Observed},
    typed::{Events, Id, Seal},
};

/// A message names at most this many of a request's events.
const EVENTS_SHOWN_MAX: usize = 3;

/// A request with its response, as a rule of [`Invariant::route`](crate::invariants::Invariant::route) gets it.
#[derive(Debug)]
#[non_exhaustive]
pub struct RuleRequest<'a> {
    /// The service that was asked.
    pub service: &'a str,
    /// `GET`, `POST`, …
    pub method: &'a str,
    /// The path, without its query.
    pub path: &'a str,
    /// The fields of the query.
    pub query: BTreeMap<String, String>,
    /// Its JSON, or else its text. It is null if there is none.
    pub body: &'a Value,
    /// The header `Caller`.
    pub caller: Option<&'a str>,
    /// The status of the response.
    pub status: u16,
    /// The body of the response.
    pub response: &'a Value,
    /// The events that it has written, including its calls but not its timers.
    pub events: &'a [Observed<'a>],
    /// The values of the placeholders in the rule's route.
    pub(crate) ids: Vec<String>,
    pub(crate) answered: &'a AnsweredRequest,
    /// The events that `emits` has matched.
    matched: RefCell<Matching>,
    /// Whether the rule continues past an unmet need with another status, to look for one with the status of the response.
    seeks_status: Cell<bool>,
    pub(super) has_missed_time: Cell<bool>,
    /// The types that `emits` has named.
    pub(super) named_types: RefCell<BTreeSet<EventType>>,
}

/// A need that a request does not meet.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Unmet {
    /// The status that the request must get. Without one, any 4xx is accepted.
    status: Option<u16>,
}

/// What a request can need: that a `bool` is true, an `Option` is some, or a lookup has found its id. It is sealed.
pub trait Need {
    /// The value that the rule continues with.
    type Value;

    #[doc(hidden)]
    fn met(self, _: Seal) -> RuleResult<Option<Self::Value>>;

    /// A placeholder value with which the rule can continue although the need is unmet.
    #[doc(hidden)]
    fn stand_in(_: Seal) -> Option<Self::Value> {
        None
    }
}

impl Need for bool {
    type Value = ();

    fn met(self, _: Seal) -> RuleResult<Option<()>> {
        Ok(self.then_some(()))
    }

    fn stand_in(_: Seal) -> Option<()> {
        Some(())
    }
}

impl<T> Need for Option<T> {
    type Value = T;

    fn met(self, _: Seal) -> RuleResult<Self> {
        Ok(self)
    }
}

impl<T> Need for RuleResult<T> {
    type Value = T;

    fn met(self, _: Seal) -> RuleResult<Option<T>> {
        match self {
            Err(objection) if objection.unmet.is_some() => Ok(None),
            result => result.map(Some),
        }
    }
}

impl<'a> RuleRequest<'a> {
    pub(super) fn new(answered: &'a AnsweredRequest, events: &'a [Observed<'a>], ids: Vec<String>) -> Self {
        let query = answered.target.split_once('?').and_then(|(_, query)| parse_query(query));
        Self {
            service: &answered.service,
            method: &answered.method,
            path: answered.path(),
            // Of a name that is repeated, the first value counts.
            query: query.into_iter().flatten().rev().collect(),
            body: &answered.body,
            caller: answered.caller.as_deref(),
            status: answered.status,
            response: &answered.response,
            events,
            ids,
            answered,
            matched: RefCell::default(),
            seeks_status: Cell::new(false),
            has_missed_time: Cell::new(false),
            named_types: RefCell::default(),
        }
    }

    /// Unless this holds, the request must get a 4xx, and `?` ends the rule.
    #[track_caller]
    pub fn needs<N: Need>(&self, need: N, why: &str) -> RuleResult<N::Value> {
        need.met(Seal)?.ok_or_else(|| Objection::unmet(None, why)).map_err(at_caller())
    }

    /// Unless this holds, the request must get this status, or that of another need which it does not meet.
    #[track_caller]
    pub fn needs_or<N: Need>(&self, status: u16, need: N, why: &str) -> RuleResult<N::Value> {
        let value = need.met(Seal)?.or_else(|| N::stand_in(Seal).filter(|_| self.skips_need(Some(status))));
        value.ok_or_else(|| Objection::unmet(Some(status), why)).map_err(at_caller())
    }

    /// Reads a field of the body. If it is missing or no `T`, the request must get a 4xx.
    #[track_caller]
    pub fn field<T: DeserializeOwned>(&self, name: &str) -> RuleResult<T> {
        self.needs(T::deserialize(&self.body[name]).ok(), &format!("its `{name}` cannot be read"))
    }

    /// The request must succeed, and emit exactly this event on this key. Each call needs an event of its own.
    #[track_caller]
    #[expect(clippy::needless_pass_by_value, reason = "a rule writes it in place, as a handler does")]
    pub fn emits<V: Events>(&self, id: &Id<V>, event: V) -> RuleResult {
        self.expect_event(&Demand::of_event(id, &event)?).map(drop).map_err(at_caller())
    }

    /// The request must succeed, and emit an event of this type on this key, whose data has at least these fields.
    #[track_caller]
    #[expect(clippy::needless_pass_by_value, reason = "a rule writes them in place")]
    pub fn emits_on(&self, key: impl RuleId, event_type: impl RuleType, fields: Value) -> RuleResult {
        self.expect_event(&Demand::of_type(&event_type, Some(key.key(Seal)), fields)?).map(drop).map_err(at_caller())
    }

    /// Like [`emits_on`](Self::emits_on), for an event whose key the service chooses. Returns that event.
    #[track_caller]
    #[expect(clippy::needless_pass_by_value, reason = "a rule writes it in place, with `json!`")]
    pub fn emits_type(&self, event_type: impl RuleType, fields: Value) -> RuleResult<&'a Observed<'a>> {
        self.expect_event(&Demand::of_type(&event_type, None, fields)?).map_err(at_caller())
    }

    /// The request must succeed, and emit only what the rule has named so far. Timers and calls do not count.
    #[track_caller]
    pub fn emits_nothing_else(&self) -> RuleResult {
        self.expect_no_other_event().map_err(at_caller())
    }

    /// The request must succeed, with a response that has at least these fields. `json!({})` demands only the success.
    #[track_caller]
    #[expect(clippy::needless_pass_by_value, reason = "a rule writes it in place, with `json!`")]
    pub fn shows(&self, fields: Value) -> RuleResult {
        self.expect_response(&fields).map_err(at_caller())
    }

    /// Returns the time that its route saw on the clock. If that is not known, the rule has no verdict on this request.
    pub fn time(&self) -> RuleResult<WallTime> {
        self.has_missed_time.set(self.answered.time.is_none());
        self.answered.time.ok_or_else(|| Skip::UnknownTime.into())
    }

    /// Whether the rule continues past an unmet need with this status.
    pub(crate) fn skips_need(&self, status: Option<u16>) -> bool {
        self.seeks_status.get() && !Unmet { status }.explains(self.status)
    }

    pub(crate) fn expect_event(&self, demand: &Demand<'_>) -> RuleResult<&'a Observed<'a>> {
        let Demand { event_type, key, .. } = demand;
        self.named_types.borrow_mut().insert(event_type.clone());
        self.demand_success()?;
        let (mut fitting, mut difference) = (Vec::new(), None);
        for (index, event) in self.events.iter().enumerate() {
            let Some(data) = demand.data_of(event) else { continue };
            match demand.difference_of(&data) {
                None => fitting.push(index),
                Some(found) => difference = difference.or(Some(found.to_string())),
            }
        }
        // If events fit, and yet none can be assigned, earlier demands have taken them all.
        let none_fits = fitting.is_empty();
        if let Some(index) = self.matched.borrow_mut().add(fitting) {
            return Ok(&self.events[index]);
        }
        if let Some(difference) = difference {
            return Err(format!("its {event_type} has {difference}").into());
        }
        let another = if none_fits { "" } else { "another " };
        let emitted = format_events(self.events.iter());
        let on_key = key.map_or_default(|key| format!(" on {key}"));
        Err(format!("it must emit {another}{event_type}{on_key}, and emits {emitted}").into())
    }

    pub(crate) fn expect_no_other_event(&self) -> RuleResult {
        self.demand_success()?;
        let found = self.matched.borrow();
        let unnamed = self.events.iter().enumerate().filter(|(index, _)| !found.is_assigned(*index));
        let others: Vec<_> = unnamed.map(|(_, event)| event).filter(|event| !is_call(event)).collect();
        if others.is_empty() || self.answered.has_foreign_events {
            return Ok(());
        }
        Err(format!("it must emit nothing else, and emits {}", format_events(others.into_iter())).into())
    }

    pub(crate) fn expect_response(&self, fields: &Value) -> RuleResult {
        self.demand_success()?;
        Difference::between(self.response, fields).map_or(Ok(()), |it| Err(format!("it shows {it}").into()))
    }

    fn demand_success(&self) -> RuleResult {
        if self.status < 400 { Ok(()) } else { Err("there is no reason to refuse it".into()) }
    }

    /// Runs a rule. An unmet need is no violation if the request was refused for it.
    pub(super) fn judge(&self, rule: impl Fn() -> RuleResult) -> RuleResult {
        let run = |seeks_status: bool| {
            self.seeks_status.set(seeks_status);
            self.matched.take();
            rule()
        };
        let Err(mut objection) = run(false) else { return Ok(()) };
        let Some(unmet) = objection.unmet.take() else { return Err(objection) };
        let is_explained = |other: Objection| other.unmet.is_some_and(|other| other.explains(self.status));
        // If the request was refused with another status, a second run looks for a later unmet need that has that status.
        if unmet.explains(self.status) || (self.status >= 400 && run(true).is_err_and(is_explained)) {
            return Ok(());
        }
        let demand = unmet.status.map_or("be refused".to_owned(), |status| format!("get {status}"));
        objection.message = format!("it must {demand}: {}", objection.message);
        Err(objection)
    }
}

impl Unmet {
    fn explains(self, status: u16) -> bool {
        self.status.map_or((400..500).contains(&status), |own| own == status)
    }
}

impl Objection {
    /// Creates the objection for an unmet need. In a rule of an event, it is a plain violation.
    pub(crate) fn unmet(status: Option<u16>, why: &str) -> Self {
        Self { unmet: Some(Unmet { status }), ..why.into() }
    }
}

/// Returns a function that gives an objection the line of the user's call. The line is looked up before a closure hides it.
#[track_caller]
pub(super) fn at_caller() -> impl FnOnce(Objection) -> Objection {
    let caller = std::panic::Location::caller();
    move |objection| Objection { line: Some(format!("{}:{}", caller.file(), caller.line())), ..objection }
}

fn is_call(event: &Observed<'_>) -> bool {
    event.event_type.as_str().starts_with(CALL_REQUESTED)
}

fn format_events<'e>(events: impl Iterator<Item = &'e Observed<'e>>) -> String {
    let mut names: Vec<String> = events.map(|event| format!("{} on {}", event.event_type, event.key)).collect();
    if names.len() > EVENTS_SHOWN_MAX {
        names.splice(EVENTS_SHOWN_MAX.., ["…".to_owned()]);
    }
    if names.is_empty() { "nothing".to_owned() } else { names.join(", ") }
}
