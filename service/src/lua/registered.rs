//! The functions that a script has registered.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use dacapo_core::{EventType, ServiceName, wire::Start};
use mlua::Function;

use crate::lua::caller::Caller;
use crate::service::Route;

/// A function of the script, and where it was registered.
#[derive(Debug, Clone)]
pub(super) struct Handler {
    pub(super) function: Function,
    /// `accounts.lua:12`
    pub(super) line: String,
    pub(super) caller: Caller,
}

/// An invariant that only names types of events. Later versions may add variants.
#[doc(hidden)]
#[derive(Debug, Clone)]
pub enum TypeRule {
    /// `bus:followed_by`
    FollowedBy(EventType, Vec<EventType>),
    /// `bus:at_most_one`
    AtMostOne(Vec<EventType>),
}

/// The table of `bus:actions`, as plain data.
#[doc(hidden)]
#[derive(Debug)]
pub struct DeclaredActions {
    pub service: Option<String>,
    pub ids: BTreeMap<String, serde_json::Value>,
    /// The options of each action, with its `method` and `path`.
    pub list: Vec<serde_json::Value>,
    /// Draws the body of the action at a place, from 1.
    pub(super) bodies: Handler,
}

impl DeclaredActions {
    /// `workload.lua:12`
    pub fn line(&self) -> &str {
        &self.bodies.line
    }
}

/// What a script registered.
#[derive(Debug, Default)]
pub(super) struct Registrations {
    pub(super) name: Option<ServiceName>,
    pub(super) start: Start,
    /// Where `bus:register` was called.
    pub(super) caller: super::caller::Caller,
    pub(super) retries_parked: bool,
    pub(super) listeners: BTreeMap<EventType, Handler>,
    pub(super) rebuilds: BTreeMap<EventType, Handler>,
    pub(super) receipts: BTreeMap<EventType, Handler>,
    pub(super) forms: BTreeMap<EventType, Handler>,
    /// Fields of requests that are not put on record.
    pub(super) secrets: Vec<String>,
    pub(super) routes: Vec<(Route, Handler)>,
    pub(super) timers: BTreeMap<String, (Duration, Handler)>,
    pub(super) invariants: BTreeMap<String, Handler>,
    pub(super) instead: Vec<crate::Instead>,
    pub(super) retired: Vec<EventType>,
    pub(super) personal: Vec<dacapo_core::personal::Rule>,
    /// What a service calls; in a workload, with the function that stands in for it.
    pub(super) outsides: BTreeMap<ServiceName, Option<Handler>>,
    /// How long those remember an idempotency key.
    pub(super) key_lifetimes: BTreeMap<ServiceName, std::time::Duration>,
    /// The headers that a service names for them.
    pub(super) header_names: BTreeMap<ServiceName, crate::outside::HeaderNames>,
    /// Of a workload: what must happen in some run.
    pub(super) situations: BTreeMap<String, Handler>,
    /// Of a workload: what must hold when a run is over.
    pub(super) endings: BTreeMap<String, Handler>,
    /// Of a workload: its invariants without a function, by name.
    pub(super) type_rules: BTreeMap<String, TypeRule>,
    /// Of a workload: its workflows, and its invariants with a table.
    pub(super) declared: Vec<super::declared::LuaDeclaration>,
    /// Of a workload: what goes wrong at which time.
    pub(super) faults: Vec<serde_json::Value>,
    /// Of a workload: events in the words of the domain.
    pub(super) words: Option<Handler>,
    /// Of a workload: states in the words of the domain.
    pub(super) state_words: Option<Handler>,
    /// Of a workload: which attempts at handling an event fail.
    pub(super) failing: Option<Handler>,
    /// Of a workload: under which names it publishes events.
    pub(super) publishers: Vec<ServiceName>,
    /// Of a workload: types and paths that it leaves out on purpose.
    pub(super) untested: Vec<String>,
    /// Whether `bus:ends_as_in_baseline` was called.
    pub(super) baseline_endings: bool,
    /// Of a workload: what customers do.
    pub(super) workload: Option<Handler>,
    /// Of a workload: what customers can do.
    pub(super) actions: Option<DeclaredActions>,
    /// Of a workload for programs: what customers look at in the end.
    pub(super) inspect: Option<Handler>,
}

impl Registrations {
    /// Whether it can do anything at all.
    pub(super) fn is_idle(&self) -> bool {
        self.listeners.is_empty()
            && self.rebuilds.is_empty()
            && self.receipts.is_empty()
            && self.routes.is_empty()
            && self.timers.is_empty()
    }

    /// Whether all that listens to a type is its rebuild handler, which sends nothing.
    pub(super) fn only_folds(&self, event_type: &EventType) -> bool {
        let both = self.listeners.get(event_type).zip(self.rebuilds.get(event_type));
        both.is_some_and(|(one, other)| one.function == other.function) && !self.receipts.contains_key(event_type)
    }

    /// Whether a listener or a receipt listener is called for events of this type.
    pub(super) fn hears(&self, event_type: &EventType) -> bool {
        self.listeners.contains_key(event_type) || self.receipts.contains_key(event_type)
    }

    /// The first function of a service that it has called, as scripts call it.
    pub(super) fn of_a_service(&self) -> Option<&'static str> {
        let calls = [
            (self.name.is_some(), "bus:register"),
            (!self.listeners.is_empty(), "bus:add_event_listener"),
            (!self.rebuilds.is_empty(), "bus:add_rebuild_handler"),
            (!self.receipts.is_empty(), "bus:add_receipt_listener"),
            (!self.forms.is_empty() && self.declared.is_empty(), "bus:add_form"),
            (!self.routes.is_empty(), "bus:add_route"),
            (!self.timers.is_empty(), "bus:every"),
            (!self.personal.is_empty(), "bus:personal"),
        ];
        calls.into_iter().find(|(called, _)| *called).map(|(_, name)| name)
    }

    /// The types that it takes, sorted.
    pub(super) fn types(&self) -> Vec<EventType> {
        let all: BTreeSet<&EventType> =
            self.listeners.keys().chain(self.rebuilds.keys()).chain(self.receipts.keys()).collect();
        all.into_iter().cloned().collect()
    }
}
