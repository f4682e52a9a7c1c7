//! A CloudEvent as an event to be published, except for what only the log can tell: whether its id is free, and where
//! its cause is.

use std::collections::BTreeMap;

use dacapo_core::{
    attributes::{Attributes, BAGGAGE, TRACEPARENT, TRACESTATE},
    event::{Data, Event, Expectation, NewEvent},
    names::{CorrelationId, EventId, NameError, Source, Version},
};

use super::{
    CloudEventError,
    extras::{Extras, RELEASED_VALUE_BYTES_MAX},
    ids,
    outgoing::{self, own},
    payload::Form,
};
use crate::server::http::wall_time;

/// The attribute that names a cause which is not in this log.
pub(super) const OUTSIDE: &str = "outsidecause";

/// A CloudEvent as it came: its attributes as texts, its data as the log keeps it.
#[derive(Debug)]
pub(super) struct CloudEvent {
    pub(super) texts: BTreeMap<String, String>,
    pub(super) data: Data,
    pub(super) form: Form,
}

/// See the module.
#[derive(Debug, Clone)]
pub(in crate::server::http) struct Draft {
    /// Its `id` and `source`, which name it together.
    pub(super) id: String,
    pub(super) source: String,
    /// Its `causationid`.
    pub(super) cause: Option<String>,
    /// All but id, causation and attributes.
    event: NewEvent,
    extensions: BTreeMap<String, String>,
    extras: Extras,
}

/// What the log says about a draft.
#[derive(Debug, Clone)]
pub(super) struct Place {
    /// What it is called there.
    pub(super) id: EventId,
    /// Its cause, if that is there.
    pub(super) causation: Option<EventId>,
    /// If it is there already, how its source is written.
    pub(super) source: Option<Source>,
}

impl CloudEvent {
    pub(super) fn draft(mut self) -> Result<Draft, CloudEventError> {
        match self.take("specversion").as_deref() {
            Some("1.0") => {}
            Some(other) => {
                return Err(CloudEventError::NoCloudEvent(format!("specversion {other} is not supported; send 1.0")));
            }
            None => return Err(CloudEventError::NoCloudEvent("specversion is missing; send 1.0".to_owned())),
        }
        let (id, source, event_type) = (self.demand("id")?, self.demand("source")?, self.demand("type")?);
        // None of these may be empty, so that an empty one is how some programs write that there is none.
        for name in ["datacontenttype", "dataschema", "time"] {
            if self.texts.get(name).is_some_and(String::is_empty) {
                self.texts.remove(name);
            }
        }
        let mut extras = Extras { form: self.form, ..Extras::default() };
        self.leave_to_the_bus(&mut extras);
        let (partition, subject) = (self.take("partitionkey"), self.take("subject"));
        let key = ids::name_of(partition.as_ref().or(subject.as_ref()).unwrap_or(&source));
        if let Some(partition) = partition.filter(|partition| *partition != key) {
            extras.keep("partitionkey", partition);
        }
        match subject {
            Some(subject) if subject == key => {}
            Some(subject) => drop(self.texts.insert("subject".to_owned(), subject)),
            None => extras.keep_absence("subject"),
        }
        let expectation = match self.take("expectedversion").as_deref() {
            None | Some("any") => Expectation::Any,
            Some(version) => Expectation::Version(Version(version.parse().map_err(|_| {
                CloudEventError::Attribute(format!("expectedversion {version:?} is neither \"any\" nor a version"))
            })?)),
        };
        if let Some(time) = self.texts.get("time")
            && !is_time(time)
        {
            return Err(CloudEventError::NoCloudEvent(format!("time {time:?} is not a time of RFC 3339")));
        }
        let correlation = self.take("correlationid");
        let cause = self.take("causationid");
        let mut abridged = |name: &str, text: &str| {
            let short = ids::name_of(text);
            if short != text {
                extras.keep(name, text);
            }
            short
        };
        let event = NewEvent {
            // Its place in the log decides.
            id: ids::derived(&source, &id).map_err(misnamed)?,
            event_type: name(event_type)?,
            source: Some(name(abridged("source", &source))?),
            correlation: correlation.map(|correlation| name(abridged("correlationid", &correlation))).transpose()?,
            key: name(key)?,
            expectation,
            causation: None,
            data: self.data,
            attributes: Attributes::default(),
        };
        let draft = Draft { id, source, cause, event, extensions: self.texts, extras };
        // Whatever its place is, it can be written down.
        draft.alone()?;
        Ok(draft)
    }

    /// Takes out what buses say of an event. What a bus of ours has set it says with a `keyversion` beside it, and it
    /// names what the event had brought under such a name: that stays, as does what came from elsewhere.
    fn leave_to_the_bus(&mut self, extras: &mut Extras) {
        let is_passed_on = self.take("keyversion").is_some();
        let brought = self.take(own::KEPT).unwrap_or_default();
        for name in own::ALWAYS {
            self.texts.remove(name);
        }
        for name in own::PERHAPS {
            if let Some(text) = self.texts.remove(name)
                && (!is_passed_on || brought.split(' ').any(|kept| kept == name))
            {
                extras.keep(name, text);
            }
        }
        if let Some(text) = self.texts.remove(OUTSIDE)
            && !(is_passed_on && self.texts.get("causationid") == Some(&text))
        {
            extras.keep(OUTSIDE, text);
        }
    }

    /// An attribute that is there and not empty.
    fn take(&mut self, name: &str) -> Option<String> {
        self.texts.remove(name).filter(|text| !text.is_empty())
    }

    fn demand(&mut self, name: &str) -> Result<String, CloudEventError> {
        self.take(name).ok_or_else(|| CloudEventError::NoCloudEvent(format!("{name} is missing or empty")))
    }
}

impl Draft {
    /// Whether the log's event is this one: it is shown under the same id and source.
    pub(super) fn is(&self, event: &Event) -> bool {
        is_named(event, &self.source, &self.id)
    }

    /// Its own id, if that can be one in the log.
    pub(super) fn own_id(&self) -> Option<EventId> {
        EventId::new(self.id.as_str()).ok()
    }

    /// The id that it has if another event has its own.
    pub(super) fn derived_id(&self) -> EventId {
        self.event.id.clone()
    }

    pub(super) fn correlation(&self) -> Option<&CorrelationId> {
        self.event.correlation.as_ref()
    }

    /// Puts it into the trace of its request, if it names none.
    pub(in crate::server::http) fn in_trace(&mut self, trace: &Attributes) {
        if self.extensions.contains_key(TRACEPARENT) {
            return;
        }
        for name in [TRACEPARENT, TRACESTATE, BAGGAGE] {
            if let Some(value) = trace.get(name) {
                self.extensions.entry(name.to_owned()).or_insert_with(|| value.to_owned());
            }
        }
    }

    /// The event for its place in the log.
    pub(super) fn event(&self, place: Place) -> Result<NewEvent, CloudEventError> {
        let Place { id, causation, source } = place;
        let (mut extensions, mut extras) = (self.extensions.clone(), self.extras.clone());
        if id.as_str() != self.id {
            extras.keep("id", &self.id);
        }
        if let Some(cause) =
            self.cause.as_ref().filter(|cause| causation.as_ref().is_none_or(|at| at.as_str() != **cause))
        {
            if causation.is_none() && cause.len() <= RELEASED_VALUE_BYTES_MAX && !cause.chars().any(char::is_control) {
                extensions.insert(OUTSIDE.to_owned(), cause.clone());
            } else {
                extras.keep("causationid", cause);
            }
        }
        let attributes = extras.with(extensions).map_err(|error| CloudEventError::Attribute(error.to_string()))?;
        let source = source.or_else(|| self.event.source.clone());
        Ok(NewEvent { id, causation, source, attributes, ..self.event.clone() })
    }

    /// The event as an empty log would have it, but that its cause is there.
    pub(in crate::server::http) fn alone(&self) -> Result<NewEvent, CloudEventError> {
        let causation = self.cause.as_ref().and_then(|cause| EventId::new(cause.as_str()).ok());
        self.event(Place { id: self.own_id().unwrap_or_else(|| self.derived_id()), causation, source: None })
    }
}

/// Whether the log's event is shown under this source and id. Before sources went out as they came, they were shown
/// percent-encoded, and a client that read one then may send it again.
pub(super) fn is_named(event: &Event, source: &str, id: &str) -> bool {
    let (extras, _) = Extras::of(&event.attributes);
    let own = extras.get("source").unwrap_or(event.source.as_str());
    extras.get("id").unwrap_or(event.id.as_str()) == id && (own == source || outgoing::uri_reference(own) == source)
}

/// Any time of RFC 3339. The log's own begin in 1970; the calendar repeats itself after 400 years.
pub(super) fn is_time(text: &str) -> bool {
    let later = || {
        let (year, rest) = text.split_at_checked(4)?;
        let year: u16 = year.parse().ok()?;
        wall_time::parse(&format!("{}{rest}", 2_000 + year % 400))
    };
    wall_time::parse(text).or_else(later).is_some()
}

fn name<T: TryFrom<String, Error = NameError>>(text: String) -> Result<T, CloudEventError> {
    T::try_from(text).map_err(misnamed)
}

#[expect(clippy::needless_pass_by_value, reason = "it stands in `map_err`")]
fn misnamed(error: NameError) -> CloudEventError {
    CloudEventError::Attribute(error.to_string())
}
