//! The first frame of an instance.

use serde::{Deserialize, Serialize};

use super::Start;
use crate::{
    access::Secret,
    names::{EventType, InstanceName, ServiceName},
};

/// The entry in `types` that stands for `"early": true`, since a released struct cannot get a field. It is never sent.
const EARLY: &str = "$early";

/// The entry for `"pauses": true`.
const PAUSES: &str = "$pauses";
/// The entry for `"courier": true`.
const COURIER: &str = "$courier";
/// The entry for `"retry_parked": true`.
const RETRY_PARKED: &str = "$retry_parked";
/// The entry for `"list_types": true`.
const LIST_TYPES: &str = "$list_types";

/// Introduces an instance. The first frame of its connection; a connection that only publishes sends none.
#[derive(Debug, Clone, PartialEq, Hash, Serialize, Deserialize)]
#[serde(from = "WireHello", into = "WireHello")]
pub struct Hello {
    /// The service that it is an instance of.
    pub service: ServiceName,
    /// Its name, unique within the service.
    pub instance: InstanceName,
    /// Identifies this run of the instance: it is drawn at each start, and kept across reconnects.
    pub incarnation: u64,
    /// The types that this instance takes. Those that are new to its service are added, from now on.
    /// [`Hello::with_early_deliveries`] and [`Hello::with_pauses`] add entries that are no types.
    pub types: Vec<EventType>,
    /// Counts only when the service is registered by this hello.
    pub start: Start,
    /// How many deliveries may be open at once.
    pub credit: u32,
    /// A bearer token, where the bus demands one.
    pub bearer: Option<Secret>,
}

impl Hello {
    /// Asks for deliveries that do not wait for commits which do not concern them. A `deliver` may then
    /// arrive before the `completed` that gave its credit back.
    #[must_use]
    pub fn with_early_deliveries(self, early: bool) -> Self {
        self.with_entry(EARLY, early)
    }

    /// Whether it asks for [early deliveries](Self::with_early_deliveries).
    pub fn has_early_deliveries(&self) -> bool {
        self.types.iter().any(|entry| entry.as_str() == EARLY)
    }

    /// Asks whether the instance may [pause](super::Nack::pausing) deliveries. It then gets one delivery of a lane at a
    /// time, since the others would only wait behind it.
    #[must_use]
    pub fn with_pauses(self, pauses: bool) -> Self {
        self.with_entry(PAUSES, pauses)
    }

    /// Whether it asks for [pauses](Self::with_pauses).
    pub fn has_pauses(&self) -> bool {
        self.types.iter().any(|entry| entry.as_str() == PAUSES)
    }

    /// Asks the bus to deliver calls with its time, and to record those whose effect is unknown.
    #[doc(hidden)]
    #[must_use]
    pub fn of_courier(self, is_courier: bool) -> Self {
        self.with_entry(COURIER, is_courier)
    }

    pub(crate) fn is_courier(&self) -> bool {
        self.types.iter().any(|entry| entry.as_str() == COURIER)
    }

    /// Asks the bus to retry the service's parked keys by itself.
    #[must_use]
    pub fn with_retry_parked(self, retry_parked: bool) -> Self {
        self.with_entry(RETRY_PARKED, retry_parked)
    }

    /// Whether it asks for [that](Self::with_retry_parked).
    pub fn has_retry_parked(&self) -> bool {
        self.types.iter().any(|entry| entry.as_str() == RETRY_PARKED)
    }

    /// Asks the bus for a `$TypesChanged` if the service has types that this `hello` lacks, and the log does not list them yet.
    #[doc(hidden)]
    #[must_use]
    pub fn with_list_types(self, list_types: bool) -> Self {
        self.with_entry(LIST_TYPES, list_types)
    }

    pub(crate) fn has_list_types(&self) -> bool {
        self.types.iter().any(|entry| entry.as_str() == LIST_TYPES)
    }

    /// This `hello` without any option, such as early deliveries or pauses.
    #[must_use]
    pub fn without_options(self) -> Self {
        self.with_early_deliveries(false)
            .with_pauses(false)
            .of_courier(false)
            .with_retry_parked(false)
            .with_list_types(false)
    }

    /// Those entries of `types` that are types.
    pub fn event_types(&self) -> impl Iterator<Item = &EventType> {
        let is_option =
            |entry: &EventType| matches!(entry.as_str(), EARLY | PAUSES | COURIER | RETRY_PARKED | LIST_TYPES);
        self.types.iter().filter(move |entry| !is_option(entry) && crate::streams::Instead::from_entry(entry).is_none())
    }

    fn with_entry(mut self, entry: &'static str, is_there: bool) -> Self {
        self.types.retain(|other| other.as_str() != entry);
        self.types.extend(is_there.then(|| EventType::of(entry)));
        self
    }
}

/// A `hello` as it is on the wire.
#[derive(Serialize, Deserialize)]
#[serde(rename = "Hello")]
#[expect(clippy::struct_excessive_bools, reason = "each is a field of the frame")]
struct WireHello {
    service: ServiceName,
    instance: InstanceName,
    incarnation: u64,
    types: Vec<EventType>,
    #[serde(default)]
    start: Start,
    credit: u32,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    bearer: Option<Secret>,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    early: bool,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pauses: bool,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    courier: bool,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    retry_parked: bool,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    list_types: bool,
}

impl From<WireHello> for Hello {
    fn from(wire: WireHello) -> Self {
        let WireHello { service, instance, incarnation, types, start, credit, bearer, .. } = wire;
        Self { service, instance, incarnation, types, start, credit, bearer }
            .with_early_deliveries(wire.early)
            .with_pauses(wire.pauses)
            .of_courier(wire.courier)
            .with_retry_parked(wire.retry_parked)
            .with_list_types(wire.list_types)
    }
}

impl From<Hello> for WireHello {
    fn from(hello: Hello) -> Self {
        let (early, pauses, courier) = (hello.has_early_deliveries(), hello.has_pauses(), hello.is_courier());
        let (retry_parked, list_types) = (hello.has_retry_parked(), hello.has_list_types());
        let Hello { service, instance, incarnation, types, start, credit, bearer } = hello.without_options();
        Self {
            service,
            instance,
            incarnation,
            types,
            start,
            credit,
            bearer,
            early,
            pauses,
            courier,
            retry_parked,
            list_types,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn early_deliveries_are_a_field_that_an_older_bus_ignores() {
        let plain = r#"{"service":"s","instance":"i","incarnation":1,"types":["A"],"start":"now","credit":2}"#;
        for (text, is_early) in [(plain.to_owned(), false), (plain.replace('}', r#","early":true}"#), true)] {
            let hello: Hello = serde_json::from_str(&text).expect("is one");
            assert_eq!((hello.has_early_deliveries(), hello.event_types().count()), (is_early, 1));
            assert_eq!(serde_json::to_string(&hello).expect("is plain data"), text);
        }
    }
}
