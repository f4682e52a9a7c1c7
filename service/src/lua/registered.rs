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
    /// The source location, such as `accounts.lua:12`.
    pub(super) line: String,
    pub(super) caller: Caller,
}

/// The table of `bus:actions`, as plain data.
#[derive(Debug)]
pub struct DeclaredActions {
    pub service: Option<String>,
    pub ids: BTreeMap<String, serde_json::Value>,
    /// The options of each action, with its `method` and `path`.
    pub list: Vec<serde_json::Value>,
    /// The actions of each story, by their names, or their methods and paths.
    pub stories: Vec<Vec<String>>,
    /// Generates the body of the action with a given index, counted from 1.
    pub(super) bodies: Handler,
}

impl DeclaredActions {
    /// The source location, such as `workload.lua:12`.
    pub fn line(&self) -> &str {
        &self.bodies.line
    }
}

/// What a service has said of an external service.
#[derive(Debug)]
pub(super) struct OutsideOptions {
    pub(super) key_lifetime: Option<std::time::Duration>,
    pub(super) holds_unauthorized: bool,
    pub(super) header_names: crate::outside::HeaderNames,
}

/// What a script registered.
#[derive(Debug, Default)]
pub(super) struct Registrations {
    pub(super) name: Option<ServiceName>,
    pub(super) start: Option<Start>,
    /// Where `bus:register` was called.
    pub(super) caller: super::caller::Caller,
    pub(super) leaves_parked: bool,
    pub(super) listeners: BTreeMap<EventType, Handler>,
    pub(super) rebuilds: BTreeMap<EventType, Handler>,
    pub(super) receipts: BTreeMap<EventType, Handler>,
    pub(super) forms: BTreeMap<EventType, Handler>,
    /// The fields of requests that are not recorded in the log.
    pub(super) secrets: Vec<String>,
    pub(super) routes: Vec<(Route, Handler)>,
    pub(super) timers: BTreeMap<String, (Duration, Handler)>,
    pub(super) invariants: BTreeMap<String, Handler>,
    pub(super) instead: Vec<crate::Instead>,
    pub(super) retired: Vec<EventType>,
    pub(super) personal: Vec<dacapo_core::personal::Rule>,
    /// The external services that a service calls. In a workload, each has the function that mocks it.
    pub(super) outsides: BTreeMap<ServiceName, Option<Handler>>,
    pub(super) outside_options: BTreeMap<ServiceName, OutsideOptions>,
    /// Workloads only: what must happen in some run.
    pub(super) situations: BTreeMap<String, Handler>,
    /// Workloads only: what must hold when a run is over.
    pub(super) endings: BTreeMap<String, Handler>,
    /// Workloads only: the workflows, and the invariants that are declared by a table.
    pub(super) declared: Vec<super::declared::LuaDeclaration>,
    /// Workloads only: the faults, with their times.
    pub(super) faults: Vec<serde_json::Value>,
    /// Workloads only: describes events in the words of the domain.
    pub(super) event_words: Option<Handler>,
    /// Workloads only: describes states in the words of the domain.
    pub(super) state_words: Option<Handler>,
    /// Workloads only: decides which attempts at handling an event fail.
    pub(super) failing: Option<Handler>,
    /// Workloads only: the names under which it publishes events.
    pub(super) publishers: Vec<ServiceName>,
    /// Workloads only: the types and paths that it leaves out on purpose.
    pub(super) untested: Vec<String>,
    /// Workloads only: what customers do.
    pub(super) workload: Option<Handler>,
    /// Workloads only: what customers can do.
    pub(super) actions: Option<DeclaredActions>,
    /// Workloads for programs only: what customers read in the end.
    pub(super) inspect: Option<Handler>,
}

impl Registrations {
    /// Whether the script has registered nothing that could ever be called.
    pub(super) fn is_idle(&self) -> bool {
        self.listeners.is_empty()
            && self.rebuilds.is_empty()
            && self.receipts.is_empty()
            && self.routes.is_empty()
            && self.timers.is_empty()
    }

    /// Whether the only listener of a type is its rebuild handler, which sends nothing.
    pub(super) fn only_folds(&self, event_type: &EventType) -> bool {
        let both = self.listeners.get(event_type).zip(self.rebuilds.get(event_type));
        both.is_some_and(|(one, other)| one.function == other.function) && !self.receipts.contains_key(event_type)
    }

    /// Whether a listener or a receipt listener is called for events of this type.
    pub(super) fn listens_to(&self, event_type: &EventType) -> bool {
        self.listeners.contains_key(event_type) || self.receipts.contains_key(event_type)
    }

    /// Returns the Lua name of the first function for services that the script has called, if any.
    pub(super) fn service_call(&self) -> Option<&'static str> {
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

    /// Returns the event types that the script consumes, sorted.
    pub(super) fn types(&self) -> Vec<EventType> {
        let all: BTreeSet<&EventType> =
            self.listeners.keys().chain(self.rebuilds.keys()).chain(self.receipts.keys()).collect();
        all.into_iter().cloned().collect()
    }
}
