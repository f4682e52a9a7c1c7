//! Records what handlers, routes and folds do, for the story of a simulated run. In production nothing is recorded.

use std::panic::Location;

use dacapo_core::{
    Event, EventType, Key,
    invocation::{self, Failure, Kind, Stack},
    wire::Start,
};

use super::{AnyInstance, context::HandlerRun};
use crate::{backtrace::stack_of, service::Request};

impl AnyInstance {
    pub(super) fn begin_invocation(&self, kind: Kind, event: Option<&Event>) {
        invocation::begin(|begun| {
            begun.host = self.config.name.to_string();
            begun.service = self.name.to_string();
            begun.kind = kind;
            begun.release = self.service.code();
            begun.rust_type = self.service.type_name();
            if let Some(event) = event {
                (begun.position, begun.key, begun.version) = (event.position, event.key.to_string(), event.version);
            }
        });
    }

    pub(super) fn begin_route_invocation(&self, request: &Request) {
        self.begin_invocation(Kind::Decision, None);
        invocation::note(|open| {
            open.request = request.matched_route().to_string();
            for (name, value) in &request.parameters {
                open.request = open.request.replace(&format!("{{{name}}}"), value);
            }
        });
    }

    /// Returns where the service begins in the log. A later start is recorded, so that a story can name the line that sets it.
    pub(super) fn traced_start(&self) -> Start {
        self.begin_invocation(Kind::Registration, None);
        let start = self.service.start();
        // Only an invocation that is ended is recorded.
        if start != Start::Beginning {
            invocation::end();
        }
        start
    }

    /// Ends the invocation of a handler or route. The states that it has read have not changed since.
    pub(super) fn end_invocation(&self, ran: &HandlerRun, error: Option<&str>) {
        invocation::note(|open| {
            for (key, version) in &ran.reads {
                let Some(read) = open.reads.iter_mut().find(|read| read.key == key.as_str()) else { continue };
                read.version = Some(*version);
                if read.state.is_none()
                    && let Some(Ok(state)) = self.visible_entry(key).map(|entry| entry.state.to_json())
                {
                    read.set_state(&state);
                }
            }
            if let Some(error) = error {
                open.failure.get_or_insert_with(|| Failure::new(error, Stack::new()));
            }
        });
        invocation::end();
    }
}

#[track_caller]
pub(super) fn record_read(key: &Key) {
    let caller = Location::caller();
    invocation::note(|open| {
        let is_first = open.reads.iter().all(|read| read.key != key.as_str());
        if is_first && let Some(stack) = stack_of(caller) {
            open.add_read(key.as_str(), None, None, stack);
        }
    });
}

#[track_caller]
pub(super) fn record_emit(event_type: &EventType, key: &Key) {
    let caller = Location::caller();
    invocation::note(|open| {
        if let Some(stack) = stack_of(caller) {
            open.add_emit(event_type.as_str(), key.as_str(), stack);
        }
    });
}
