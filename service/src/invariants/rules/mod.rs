//! The rules of a fold. A step changes the state of its own id, and reads no other. A rule reads any id, and changes nothing.
//!
//! * A rule of an event gets the states just before that event.
//! * A rule of a route gets those just before the request's first event. Without events, each id may have its own position
//!   between the sending and the response. The rule holds if it holds for any choice of positions.
//! * If a verdict would depend on something unknown, the rule is *skipped*, and counted with the reason.
//! * A violation belongs to the event's id, or else to the first id that the rule has read.
//!
//! | module | content |
//! |---|---|
//! | `route` | which requests a rule is for |
//! | `answered` | a request with its response and its events, and how the log records one |
//! | `request` | what a rule can demand of it |
//! | `demand` | which of its events each demand receives |
//! | `difference` | where a value lacks the fields that a rule demands |
//! | `search` | the states that a rule reads |
//! | `outcome` | runs a rule, and reports its verdict |
//! | `closures` | rules in Rust |

mod answered;
mod closures;
mod demand;
mod difference;
mod outcome;
mod request;
mod route;
mod search;
#[cfg(test)]
mod tests;

use std::sync::Arc;

use dacapo_core::{Event, EventType};

pub use self::{
    answered::{AnsweredRequest, RecordedRequest},
    closures::{RuleArguments, RuleId, RuleStates, RuleType},
    outcome::{Lookup, RuleOutcome, RuleTally, RuleVerdict, Skip},
    request::{Need, RuleRequest},
    route::RoutePattern,
    search::Window,
};
pub(crate) use self::{demand::Demand, request::Unmet, search::States};
pub(super) use self::{outcome::RuleRunner, search::History};
use super::{
    Objection, Observed,
    names::{NamedType, Names},
};

/// The result of a rule, or of a helper function of a rule.
pub type RuleResult<T = ()> = Result<T, Objection>;

pub(crate) type EventRule = Arc<dyn Fn(&dyn States, &Observed<'_>) -> RuleResult + Send + Sync>;
pub(crate) type RouteRule = Arc<dyn Fn(&dyn States, &RuleRequest<'_>) -> RuleResult + Send + Sync>;

/// One rule, whichever language it was written in.
#[doc(hidden)]
#[derive(Clone)]
pub struct Rule {
    /// The name of its route, its event type or its enum.
    pub name: String,
    /// Where it was declared, as in `invariants.lua:12`.
    pub line: String,
    subject: Subject,
}

#[derive(Clone)]
enum Subject {
    Events(Vec<NamedType>, EventRule),
    Route(RoutePattern, RouteRule),
}

impl Rule {
    pub(super) fn for_events(name: String, line: String, named: Vec<NamedType>, function: EventRule) -> Self {
        Self { name, line, subject: Subject::Events(named, function) }
    }

    #[cfg(feature = "lua")]
    pub(crate) fn for_type(event_type: &EventType, line: String, function: EventRule) -> Self {
        Self::for_events(event_type.to_string(), line, vec![NamedType::new(event_type.as_str())], function)
    }

    pub(crate) fn for_route(route: RoutePattern, line: String, function: RouteRule) -> Self {
        Self { name: route.to_string(), line, subject: Subject::Route(route, function) }
    }

    pub fn route(&self) -> Option<&RoutePattern> {
        if let Subject::Route(route, _) = &self.subject { Some(route) } else { None }
    }

    /// The types of its events, with their former names.
    pub fn types(&self) -> impl Iterator<Item = &EventType> {
        self.named().iter().flat_map(NamedType::stored_types)
    }

    pub(super) fn named(&self) -> &[NamedType] {
        if let Subject::Events(named, _) = &self.subject { named } else { &[] }
    }

    /// Whether the rule applies to an event. `names` are those of its fold, and determine which enum a key belongs to.
    pub(super) fn applies_to(&self, names: &Names, event: &Event) -> bool {
        self.named().iter().any(|named| names.covers(named, event))
    }
}
