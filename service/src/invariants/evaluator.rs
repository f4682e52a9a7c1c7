//! Judges a log by its declarations. It does no IO and reads no clock, so simulations and real logs get the same verdicts.
//!
//! * Events come in the order of the log, as they are stored. A declaration sees only the types that it names.
//! * A violation belongs to one id, whose fold goes on. No declaration affects another.
//! * An imported event counts by its own time.
//! * An id with a forgotten value is not judged from then on.
//! * An id is *unsatisfied* while it fails at rest. The caller says when to look, and decides whether that id is stuck.
//! * All that lasts is in the caller's [`Memory`]. After [`settle`](Evaluator::settle), a new evaluator can go on with that.

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    time::Duration,
};

use dacapo_core::{Event, EventId, EventType, Position, WallTime, calendar, personal::FORGOTTEN};
use serde::{Deserialize, Deserializer, Serialize, de::Error as _};
use serde_json::{Value, value::RawValue};

use super::{Declaration, Declarations, Objection, Observed, OpenCall, declaration::Rule};

/// A state is converted at each event, so a large one makes its fold quadratic. The same limit holds for the open cases of an id.
const STATE_VALUES_MAX: usize = 10_000;
/// A text counts as one further value for so many bytes.
const VALUE_BYTES: usize = 100;
const ID_BYTES_MAX: usize = 1_024;

/// When an event happened: its attribute `time`, which imports and CloudEvents have, or else when the bus accepted it.
/// No event happens later than that, whatever its publisher's clock says.
#[doc(hidden)]
pub fn happened(event: &Event) -> WallTime {
    event.attributes.get("time").and_then(calendar::parse).map_or(event.time, |own| own.time.min(event.time))
}

/// What is known of one id of one declaration.
#[doc(hidden)]
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct Entry {
    /// The state of an invariant. It is null for a workflow.
    #[serde(skip_serializing_if = "Value::is_null", deserialize_with = "stored_state")]
    pub state: Value,
    /// The last step of a workflow.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub step: Option<EventType>,
    /// When each open case of a workflow began, the oldest first.
    #[serde(skip_serializing_if = "VecDeque::is_empty")]
    pub cases: VecDeque<WallTime>,
    /// The position of its last event; zero before the first.
    pub position: Position,
    /// The time of its last event.
    pub time: WallTime,
    /// This is as of the last [`settle`](Evaluator::settle).
    #[serde(skip_serializing_if = "Option::is_none")]
    pub unsatisfied: Option<Unsatisfied>,
    /// It was unsatisfied for longer than `within`, and has recovered.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_late: bool,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_forgotten: bool,
}

/// Why an id may not stay as it is.
#[doc(hidden)]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Unsatisfied {
    /// When it became so, or when its oldest open case began, if that is later.
    pub since: WallTime,
    pub message: String,
    pub line: Option<String>,
}

impl Unsatisfied {
    /// Whether it has lasted too long by now. Without a limit, it never has.
    pub fn is_overdue(&self, within: Option<Duration>, now: WallTime) -> bool {
        within.is_some_and(|within| now.since(self.since) > within)
    }
}

/// Keeps the entries and the open calls. A declaration is known by its place in the list.
#[doc(hidden)]
pub trait Memory {
    /// Returns the entry to be changed. That of a new id is the default.
    fn entry(&mut self, declaration: usize, id: &str) -> &mut Entry;
    fn put_call(&mut self, request: &EventId, call: OpenCall);
    fn take_call(&mut self, request: &EventId) -> Option<OpenCall>;

    /// Is asked before the functions of a declaration run. If it returns false, they do not.
    fn gives_turn(&mut self, _declaration: usize) -> bool {
        true
    }
}

/// The memory for a short log.
#[doc(hidden)]
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct InMemory {
    pub entries: BTreeMap<(usize, String), Entry>,
    calls: BTreeMap<EventId, OpenCall>,
}

impl Memory for InMemory {
    fn entry(&mut self, declaration: usize, id: &str) -> &mut Entry {
        self.entries.entry((declaration, id.to_owned())).or_default()
    }

    fn put_call(&mut self, request: &EventId, call: OpenCall) {
        self.calls.insert(request.clone(), call);
    }

    fn take_call(&mut self, request: &EventId) -> Option<OpenCall> {
        self.calls.remove(request)
    }
}

/// A declaration has looked at an id.
#[doc(hidden)]
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Notice {
    pub declaration: usize,
    /// If `by` has objected, this is the event's key.
    pub id: String,
    pub objection: Option<Objection>,
}

#[doc(hidden)]
#[derive(Debug)]
pub struct Evaluator {
    declarations: Declarations,
    /// The declarations that name each type.
    by_type: BTreeMap<EventType, Vec<usize>>,
    unsettled: BTreeSet<(usize, String)>,
}

impl Evaluator {
    pub fn new(declarations: Declarations) -> Self {
        let mut by_type: BTreeMap<EventType, Vec<usize>> = BTreeMap::new();
        for (place, declaration) in declarations.list.iter().enumerate() {
            for event_type in declaration.types.iter().chain(declaration.aliases()).collect::<BTreeSet<_>>() {
                by_type.entry(event_type.clone()).or_default().push(place);
            }
        }
        Self { declarations, by_type, unsettled: BTreeSet::new() }
    }

    pub fn declarations(&self) -> &Declarations {
        &self.declarations
    }

    /// Folds the next event of the log. Returns a notice for each declaration and id that it belongs to.
    pub fn observe(&mut self, memory: &mut dyn Memory, event: &Event) -> Vec<Notice> {
        if let Some(call) = OpenCall::asked_by(event).filter(|call| self.by_type.contains_key(&call.answer)) {
            memory.put_call(&event.id, call);
        }
        let mut notices = Vec::new();
        let Some(places) = self.by_type.get(&event.event_type) else { return notices };
        let call = call_answered_by(memory, event);
        let is_forgotten = event.attributes.get(FORGOTTEN).is_some() || call.as_ref().is_some_and(|it| it.is_forgotten);
        let mut observed = Observed::new(event);
        observed.call = call.map(|call| call.answered_by(observed.parsed()));

        for &place in places {
            let declaration = &self.declarations.list[place];
            if declaration.type_of(event).is_none() || !memory.gives_turn(place) {
                continue;
            }
            let ids = match ids_of(declaration, &observed) {
                Ok(ids) => ids,
                Err(_) if is_forgotten => [event.key.to_string()].into(),
                Err(objection) => {
                    notices.push(Notice { declaration: place, id: event.key.to_string(), objection: Some(objection) });
                    continue;
                }
            };
            for id in ids {
                let entry = memory.entry(place, &id);
                if is_forgotten {
                    *entry = Entry { is_forgotten, ..Entry::default() };
                }
                let objection = fold(declaration, entry, &observed, &id).err();
                if declaration.demands_rest() {
                    self.unsettled.insert((place, id.clone()));
                }
                notices.push(Notice { declaration: place, id, objection });
            }
        }
        notices
    }

    /// Finds out which of the ids that have changed are unsatisfied. Call it between commits. Returns the mistakes of `at_rest`.
    pub fn settle(&mut self, memory: &mut dyn Memory) -> Vec<Notice> {
        let mut mistakes = Vec::new();
        for (place, id) in std::mem::take(&mut self.unsettled) {
            if !memory.gives_turn(place) {
                continue;
            }
            let (declaration, entry) = (&self.declarations.list[place], memory.entry(place, &id));
            let verdict = match &declaration.rule {
                _ if entry.is_forgotten => continue,
                Rule::Steps(steps) => steps.at_rest(entry),
                Rule::Fold(fold) => fold.at_rest(&entry.state, &id, entry.time),
            };
            match verdict {
                Err(mistake) if mistake.is_mistake => {
                    mistakes.push(Notice { declaration: place, id, objection: Some(mistake) });
                }
                verdict => entry.note_rest(verdict.err(), declaration.within),
            }
        }
        mistakes
    }
}

impl Declaration {
    /// The ids that an event belongs to, as far as the event alone tells.
    pub fn ids_of(&self, event: &Event) -> BTreeSet<String> {
        let ids = self.type_of(event).map(|_| ids_of(self, &Observed::new(event)));
        ids.and_then(Result::ok).unwrap_or_default()
    }
}

impl Entry {
    fn note_rest(&mut self, objection: Option<Objection>, within: Option<Duration>) {
        let former = self.unsatisfied.take();
        let since = former.as_ref().map_or(self.time, |former| former.since);
        let since = since.max(self.cases.front().copied().unwrap_or(since));
        if let Some(former) = former {
            let has_recovered = objection.is_none() || since > former.since;
            self.is_late |= has_recovered && former.is_overdue(within, self.time);
        }
        self.unsatisfied = objection.map(|Objection { message, line, .. }| Unsatisfied { since, message, line });
    }
}

fn call_answered_by(memory: &mut dyn Memory, event: &Event) -> Option<OpenCall> {
    let cause = event.causation.as_ref()?;
    let call = memory.take_call(cause)?;
    if call.answer == event.event_type {
        return Some(call);
    }
    // Another service has handled the request's event.
    memory.put_call(cause, call);
    None
}

fn ids_of(declaration: &Declaration, event: &Observed<'_>) -> Result<BTreeSet<String>, Objection> {
    let Some(by) = &declaration.by else { return Ok([event.key.to_string()].into()) };
    let ids = by(event)?;
    if ids.iter().any(|id| id.len() > ID_BYTES_MAX) {
        return Err(Objection::mistake(format!("`by` returns an id of more than {ID_BYTES_MAX} bytes; shorten it")));
    }
    Ok(ids.into_iter().collect())
}

fn fold(declaration: &Declaration, entry: &mut Entry, event: &Observed<'_>, id: &str) -> Result<(), Objection> {
    let is_first = entry.position == Position::ZERO;
    (entry.position, entry.time) = (event.position, event.happened);
    let verdict = match &declaration.rule {
        _ if entry.is_forgotten => Ok(()),
        Rule::Steps(steps) => steps.take(entry, &steps.step_of(event), event.happened),
        Rule::Fold(fold) => {
            if is_first {
                entry.state = fold.start();
            }
            fold.step(&mut entry.state, event, id)
        }
    };
    if values_in(&entry.state).max(entry.cases.len()) > STATE_VALUES_MAX {
        entry.state = Value::Null;
        return Err(Objection::mistake(format!(
            "one id has more than {STATE_VALUES_MAX} values or open cases; keep less in its state, or let `by` return finer ids"
        )));
    }
    verdict
}

fn stored_state<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Value, D::Error> {
    let json = Box::<RawValue>::deserialize(deserializer)?;
    with_exact_floats(&json).map_err(D::Error::custom)
}

/// The parser of JSON may miss the last bit of a float. A verdict must not depend on whether its state was stored.
fn with_exact_floats(json: &RawValue) -> serde_json::Result<Value> {
    let text = json.get();
    if text.starts_with('{') {
        let fields: BTreeMap<String, &RawValue> = serde_json::from_str(text)?;
        fields.into_iter().map(|(name, field)| with_exact_floats(field).map(|field| (name, field))).collect()
    } else if text.starts_with('[') {
        let items: Vec<&RawValue> = serde_json::from_str(text)?;
        items.into_iter().map(with_exact_floats).collect()
    } else {
        let value: Value = serde_json::from_str(text)?;
        Ok(if value.is_f64() { text.parse::<f64>().map_or(value, Value::from) } else { value })
    }
}

fn values_in(state: &Value) -> usize {
    1 + match state {
        Value::Array(items) => items.iter().map(values_in).sum(),
        Value::Object(fields) => fields.iter().map(|(name, field)| name.len() / VALUE_BYTES + values_in(field)).sum(),
        Value::String(text) => text.len() / VALUE_BYTES,
        _ => 0,
    }
}
