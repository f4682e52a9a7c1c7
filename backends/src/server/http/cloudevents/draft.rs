//! Converts a CloudEvent to a *draft*: an event that is ready to be published, except for what depends on the log,
//! namely whether its id is free, and where its cause is.

use std::collections::BTreeMap;

use dacapo_core::{
    attributes::{Attributes, BAGGAGE, OUTSIDE_CAUSE, TRACEPARENT, TRACESTATE},
    event::{Data, Event, Expectation, NewEvent},
    names::{CorrelationId, EventId, NameError, Source, Version},
    own_time,
};

use super::{
    CloudEventError,
    extras::Extras,
    ids,
    outgoing::{self, own},
    payload::Form,
};

/// A received CloudEvent: its attributes as text, and its data as the log stores it.
#[derive(Debug)]
pub(super) struct CloudEvent {
    pub(super) texts: BTreeMap<String, String>,
    pub(super) data: Data,
    pub(super) form: Form,
}

/// A CloudEvent that is ready to be published once its id and cause are resolved.
#[derive(Debug, Clone)]
pub(in crate::server::http) struct Draft {
    /// Its `id` and `source`, which identify it together.
    pub(super) id: String,
    pub(super) source: String,
    /// Its `causationid`.
    pub(super) cause: Option<String>,
    /// All fields of the event but id, causation and attributes.
    event: NewEvent,
    extensions: BTreeMap<String, String>,
    extras: Extras,
}

/// A draft's id and cause, as resolved against the log.
#[derive(Debug, Clone)]
pub(super) struct Resolution {
    /// Its id in the log.
    pub(super) id: EventId,
    /// Its cause, if that is in the log.
    pub(super) causation: Option<EventId>,
    /// If the event is in the log already, the spelling of its source there.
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
        self.restore_originals();
        let (id, source, event_type) = (self.require("id")?, self.require("source")?, self.require("type")?);
        // These may not be empty, but some programs write an empty value for "absent".
        for name in ["datacontenttype", "dataschema", "time"] {
            if self.texts.get(name).is_some_and(String::is_empty) {
                self.texts.remove(name);
            }
        }
        // The extras record whatever the event's fields alone would not give back, so that it is returned as it came.
        let mut extras = Extras { form: self.form, ..Extras::default() };
        self.strip_bus_attributes(&mut extras);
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
        if let Some(time) = self.texts.get_mut(own_time::ATTRIBUTE) {
            *time = own_time::parse(time).map_err(CloudEventError::NoCloudEvent)?.text;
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
            // Provisional. `Draft::event` sets the final id.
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
        // Fail early if the event cannot be built. That does not depend on how it is resolved.
        draft.alone()?;
        Ok(draft)
    }

    /// Takes back the values that another Dacapo bus has replaced, since they were no URIs.
    fn restore_originals(&mut self) {
        if let Some(original) = self.take(own::SOURCE)
            && self.texts.get("source") == Some(&outgoing::uri_reference(&original))
        {
            self.texts.insert("source".to_owned(), original);
        }
        if let Some(original) = self.take(own::SCHEMA) {
            self.texts.entry("dataschema".to_owned()).or_insert(original);
        }
    }

    /// Removes the attributes that a Dacapo bus adds. An event that has passed through one has a `keyversion`, and a list
    /// of the attributes that the event itself had under those names. Those are kept, as are those of other senders.
    fn strip_bus_attributes(&mut self, extras: &mut Extras) {
        let is_passed_on = self.take("keyversion").is_some();
        let brought = self.take(own::KEPT).unwrap_or_default();
        for name in own::ALWAYS {
            self.texts.remove(name);
        }
        for name in own::PERHAPS {
            let is_its_own = !is_passed_on || brought.split(' ').any(|kept| kept == name);
            if let Some(text) = self.texts.remove(name)
                && is_its_own
            {
                extras.keep(name, text);
            }
        }
        // A bus repeats in this attribute a `causationid` that is not in its log. Only that copy is dropped.
        if let Some(text) = self.texts.remove(OUTSIDE_CAUSE)
            && !(is_passed_on && self.texts.get("causationid") == Some(&text))
        {
            extras.keep(OUTSIDE_CAUSE, text);
        }
    }

    /// Removes an attribute, and returns it unless it is empty.
    fn take(&mut self, name: &str) -> Option<String> {
        self.texts.remove(name).filter(|text| !text.is_empty())
    }

    fn require(&mut self, name: &str) -> Result<String, CloudEventError> {
        self.take(name).ok_or_else(|| CloudEventError::NoCloudEvent(format!("{name} is missing or empty")))
    }
}

impl Draft {
    /// Whether the log's event is this one: it has the same id and source as a CloudEvent.
    pub(super) fn is(&self, event: &Event) -> bool {
        is_named(event, &self.source, &self.id)
    }

    /// Its own id, if that is a valid event id.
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

    /// Adds the request's trace attributes, unless the event names a trace of its own.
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

    /// Builds the event with its resolved id and cause.
    pub(super) fn event(&self, resolved: Resolution) -> Result<NewEvent, CloudEventError> {
        let Resolution { id, causation, source } = resolved;
        let (mut extensions, mut extras) = (self.extensions.clone(), self.extras.clone());
        if id.as_str() != self.id {
            extras.keep("id", &self.id);
        }
        // A cause needs an attribute unless the event's causation spells it the same.
        let is_causation = |cause: &str| causation.as_ref().is_some_and(|id| id.as_str() == cause);
        if let Some(cause) = self.cause.as_ref().filter(|cause| !is_causation(cause)) {
            let fits_an_attribute = !cause.chars().any(char::is_control);
            if causation.is_none() && fits_an_attribute {
                extensions.insert(OUTSIDE_CAUSE.to_owned(), cause.clone());
            } else {
                extras.keep("causationid", cause);
            }
        }
        let attributes = extras.with(extensions).map_err(|error| CloudEventError::Attribute(error.to_string()))?;
        let source = source.or_else(|| self.event.source.clone());
        Ok(NewEvent { id, causation, source, attributes, ..self.event.clone() })
    }

    /// Builds the event without consulting a log, assuming that its id is free and its cause exists.
    pub(in crate::server::http) fn alone(&self) -> Result<NewEvent, CloudEventError> {
        let causation = self.cause.as_ref().and_then(|cause| EventId::new(cause.as_str()).ok());
        self.event(Resolution { id: self.own_id().unwrap_or_else(|| self.derived_id()), causation, source: None })
    }
}

/// Whether the log's event has this source and id as a CloudEvent. A source that is no URI is shown percent-encoded,
/// and a client may send it again in that form.
pub(super) fn is_named(event: &Event, source: &str, id: &str) -> bool {
    let (extras, _) = Extras::of(&event.attributes);
    let own = extras.get("source").unwrap_or(event.source.as_str());
    extras.get("id").unwrap_or(event.id.as_str()) == id && (own == source || outgoing::uri_reference(own) == source)
}

fn name<T: TryFrom<String, Error = NameError>>(text: String) -> Result<T, CloudEventError> {
    T::try_from(text).map_err(misnamed)
}

#[expect(clippy::needless_pass_by_value, reason = "it stands in `map_err`")]
fn misnamed(error: NameError) -> CloudEventError {
    CloudEventError::Attribute(error.to_string())
}
