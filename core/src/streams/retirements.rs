//! Types that are retired: the fold of `$Retired` and `$RetirementCancelled`.

use std::{collections::BTreeMap, sync::Arc};

use serde::{Deserialize, Serialize};
use serde_json::json;

use crate::{
    Data, Event, EventType, Expectation, Key, TokenName, WallTime, calendar::rfc3339_millis, glob::Glob,
    store::SystemEvent,
};

const RETIRED: &str = "$Retired";
const CANCELLED: &str = "$RetirementCancelled";

/// The deprecation of some event types, with the date on which they end.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Retirement {
    /// The pattern of the types.
    pub types: Glob,
    /// Since when they are deprecated.
    #[serde(default)]
    pub from: WallTime,
    /// The time from which they can no longer be read.
    pub on: WallTime,
    /// The address of a page that tells consumers what to do.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub migration: Option<String>,
}

/// All retirements, by their patterns.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash)]
pub struct Retirements(BTreeMap<Glob, Retirement>);

impl Retirements {
    /// The types of the events that it is folded from.
    pub fn types() -> Vec<EventType> {
        vec![EventType::of(RETIRED), EventType::of(CANCELLED)]
    }

    /// The event that retires types on a date. Without a date, it cancels their retirement.
    pub fn change(types: &Glob, on: Option<WallTime>, migration: Option<&str>, by: Option<&TokenName>) -> SystemEvent {
        SystemEvent {
            key: Key::of(super::KEY),
            event_type: EventType::of(if on.is_some() { RETIRED } else { CANCELLED }),
            expectation: Expectation::Any,
            data: Data::of(&json!({ "types": types, "on": on, "migration": migration, "by": by })),
        }
    }

    /// Whether [`apply`](Self::apply) has a use for the event.
    pub fn concern(event: &Event) -> bool {
        matches!(event.event_type.as_str(), RETIRED | CANCELLED)
    }

    /// Takes an event of the log, in order.
    pub fn apply(&mut self, event: &Event) {
        #[derive(Deserialize)]
        struct Cancelled {
            types: Glob,
        }
        if event.event_type.as_str() == RETIRED
            && let Ok(mut retirement) = event.data.to::<Retirement>()
        {
            // CloudEvents demands that the start of a deprecation never changes, and is not after its end.
            retirement.from = self.0.get(&retirement.types).map_or(event.time, |it| it.from).min(retirement.on);
            self.0.insert(retirement.types.clone(), retirement);
        } else if event.event_type.as_str() == CANCELLED
            && let Ok(Cancelled { types }) = event.data.to()
        {
            self.0.remove(&types);
        }
    }

    /// By pattern.
    pub fn all(&self) -> impl ExactSizeIterator<Item = &Retirement> {
        self.0.values()
    }

    /// The earliest that covers a type, or a whole pattern. The bus's own types are never retired.
    pub fn of(&self, name: &str) -> Option<&Retirement> {
        self.all().filter(|it| !name.starts_with('$') && it.types.matches(name)).min_by_key(|it| it.on)
    }

    /// The event as readers get it: with the attributes of CloudEvents' deprecation extension, if it is retired.
    pub fn marked(&self, event: &Arc<Event>) -> Arc<Event> {
        let Some(Retirement { from, on, migration, .. }) = self.of(event.event_type.as_str()) else {
            return Arc::clone(event);
        };
        let added = [
            ("deprecated", Some("true".to_owned())),
            ("deprecationfrom", Some(rfc3339_millis(*from))),
            ("deprecationsunset", Some(rfc3339_millis(*on))),
            ("deprecationmigration", migration.clone()),
        ];
        let mut event = Event::clone(event);
        for (name, value) in added {
            // An event whose attributes are at their limit keeps its own.
            if let Some(Ok(more)) = value.map(|value| event.attributes.clone().with(name, &value)) {
                event.attributes = more;
            }
        }
        Arc::new(event)
    }
}
