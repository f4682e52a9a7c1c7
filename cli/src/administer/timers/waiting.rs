//! Finds the waiting timers of some types by folding the log of a running bus, whose own index has only the earliest ones.

use std::collections::{BTreeMap, BTreeSet};

use dacapo_core::{
    Event, EventType, Position, WallTime,
    access::Glob,
    timer::{self, Change, SetTimer, TimerId},
};
use dacapo_service::{Client, ClientError, Method};
use serde::Deserialize;
use serde_json::json;

/// The types whose timers are wanted.
#[derive(Clone, Copy)]
pub(crate) enum Types<'a> {
    Named(&'a [EventType]),
    Matching(&'a Glob),
}

pub(super) struct Timer {
    pub(super) id: TimerId,
    pub(super) due: WallTime,
    pub(super) set: SetTimer,
    pub(super) request: Event,
}

/// The waiting timers of the wanted types, as of the position `read_through`.
pub(super) struct Waiting<'a> {
    wanted: Types<'a>,
    /// The types of the events that can change one of these timers.
    pub(super) followed: BTreeSet<EventType>,
    read_through: Position,
    timers: BTreeMap<TimerId, Timer>,
    /// While this is `Some`, timers that fire are collected here.
    pub(super) fired: Option<Vec<Timer>>,
}

impl Types<'_> {
    pub(super) fn contains(self, event_type: &EventType) -> bool {
        match self {
            Self::Named(types) => types.contains(event_type),
            Self::Matching(pattern) => pattern.matches(event_type.as_str()),
        }
    }
}

impl<'a> Waiting<'a> {
    pub(super) fn new(wanted: Types<'a>) -> Self {
        let followed = [timer::SET, timer::CANCELLED, timer::FAILED].map(EventType::of).into();
        Self { wanted, followed, read_through: Position::ZERO, timers: BTreeMap::new(), fired: None }
    }

    pub(super) fn all(&self) -> impl Iterator<Item = &Timer> {
        self.timers.values()
    }

    pub(super) fn get(&self, id: &TimerId) -> Option<&Timer> {
        self.timers.get(id)
    }

    /// Reads the log from the last position to its end.
    pub(super) async fn catch_up(&mut self, bus: &Client) -> Result<(), ClientError> {
        #[derive(Deserialize)]
        struct History {
            events: Vec<Event>,
            through: Position,
            more: bool,
        }
        'pages: loop {
            let types_asked = self.followed.len();
            let request = json!({ "cursor": self.read_through, "types": self.followed });
            let page: History = bus.call(Method::Post, &["v1", "timers", "history"], &request).await?;
            for event in page.events {
                self.apply(event);
                // The rest of this page lacks the events of the type that was just added, so ask again from here.
                if self.followed.len() > types_asked {
                    continue 'pages;
                }
            }
            self.read_through = page.through;
            if !page.more {
                return Ok(());
            }
        }
    }

    fn apply(&mut self, event: Event) {
        self.read_through = event.position;
        let Some(Change { timer: id, due, .. }) = Change::of(&event) else { return };
        match (due, SetTimer::read(&event.event_type, &event.data)) {
            (Some(due), Some(set)) if self.wanted.contains(&set.event_type) => {
                self.followed.insert(set.event_type.clone());
                self.timers.insert(id.clone(), Timer { id, due, set, request: event });
            }
            // The timer no longer waits with a wanted type. It has fired, unless a request has cancelled or replaced it.
            _ => {
                let ended = self.timers.remove(&id).filter(|_| !timer::is_request(&event.event_type));
                if let Some(fired) = &mut self.fired {
                    fired.extend(ended);
                }
            }
        }
    }
}
