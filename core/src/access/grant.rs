//! A *grant*: the rights of a token, plus an optional limit on the event types that it may read.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::{Glob, Rights};
use crate::{Event, EventType, bookkeeping::CALL_REQUESTED};

/// All that a token allows. In JSON it is the rights with `read_types` among them: a build that does not know the limit
/// cannot read these rights, and so allows nothing.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, expecting = "an object with rights")]
#[non_exhaustive]
pub struct Grant {
    /// What it may do.
    #[serde(flatten)]
    pub rights: Rights,
    /// The only types that it may read and subscribe to. Empty means all.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub read_types: Vec<Glob>,
}

impl Grant {
    /// Naming types gives the right to read them. The error says why the limit would have no effect.
    pub fn new(mut rights: Rights, read_types: Vec<Glob>) -> Result<Self, &'static str> {
        if !read_types.is_empty() {
            if rights.administer {
                return Err("an administrator can read everything, so its types cannot be limited; make two tokens");
            }
            if rights.services.contains(&Glob::all()) {
                return Err("a token for every service could read what each of them wrote; name its services");
            }
            rights.read = true;
        }
        Ok(Self { rights, read_types })
    }

    /// Whether it may ask for all events of a type. The calls of its own services need no pattern.
    pub fn names(&self, event_type: &EventType) -> bool {
        // A leading `*` does not match the bus's own types, because their events describe tokens.
        let covers = |glob: &Glob| {
            glob.matches(event_type.as_str()) && (!event_type.is_reserved() || glob.to_string().starts_with('$'))
        };
        let is_own_call =
            || event_type.as_str().strip_prefix(CALL_REQUESTED).is_some_and(|courier| self.covers_service(courier));
        self.read_types.is_empty() || self.read_types.iter().any(covers) || is_own_call()
    }

    /// Whether it may see an event. Its services also need their own events, and the bus's events about them.
    pub fn shows(&self, event: &Event) -> bool {
        let is_by_own_service = || {
            self.covers_service(event.source.as_str())
                && !event.key.is_reserved()
                && self.rights.may_publish(&event.event_type, &event.key)
        };
        let is_about_own_service =
            || event.key.as_str().strip_prefix("$service/").is_some_and(|service| self.covers_service(service));
        self.names(&event.event_type) || is_by_own_service() || is_about_own_service()
    }

    fn covers_service(&self, service: &str) -> bool {
        self.rights.services.iter().any(|glob| glob.matches(service))
    }
}

impl From<Rights> for Grant {
    fn from(rights: Rights) -> Self {
        Self { rights, read_types: Vec::new() }
    }
}

/// As the options of `dacapo token new` that give it.
impl fmt::Display for Grant {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.read_types.is_empty() {
            return self.rights.fmt(f);
        }
        let others = Rights { read: false, ..self.rights.clone() };
        let limits = self.read_types.iter().map(|types| format!("read-types {types}"));
        let words: Vec<String> = (!others.is_empty()).then(|| others.to_string()).into_iter().chain(limits).collect();
        f.write_str(&words.join(", "))
    }
}
