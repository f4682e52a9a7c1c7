//! The first frame of an instance.

use serde::{Deserialize, Serialize};

use super::Start;
use crate::{
    access::Secret,
    folds::Folds,
    names::{EventType, InstanceName, ServiceName},
    streams::Instead,
};

/// Introduces an instance. The first frame of its connection; a connection that only publishes sends none.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(from = "WireHello", into = "WireHello")]
pub struct Hello {
    /// The service that it is an instance of.
    pub service: ServiceName,
    /// Its name, unique within the service.
    pub instance: InstanceName,
    /// Identifies this run of the instance: it is drawn at each start, and kept across reconnects.
    pub incarnation: u64,
    /// The types that this instance takes. Those that are new to its service are added, from now on.
    pub types: Vec<EventType>,
    /// Which of them it takes instead of other types.
    pub moves: Vec<Instead>,
    /// Which types it folds into its states.
    pub folds: Folds,
    /// Counts only when the service is registered by this hello.
    pub start: Start,
    /// Whether the service has chosen that start. Otherwise it is the beginning, and calls for old events are held.
    pub is_start_stated: bool,
    /// How many deliveries may be open at once.
    pub credit: u32,
    /// A bearer token, where the bus demands one.
    pub bearer: Option<Secret>,
    /// The optional features that it asks for.
    pub capabilities: Capabilities,
}

impl Hello {
    /// A `hello` that starts at the beginning of the log, and has no token, move or capability.
    pub fn new(
        service: ServiceName,
        instance: InstanceName,
        incarnation: u64,
        types: Vec<EventType>,
        credit: u32,
    ) -> Self {
        Self {
            service,
            instance,
            incarnation,
            types,
            moves: Vec::new(),
            folds: Folds::default(),
            start: Start::Beginning,
            is_start_stated: true,
            credit,
            bearer: None,
            capabilities: Capabilities::default(),
        }
    }
}

/// The optional features that an instance asks for. Each is off by default.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash)]
#[expect(clippy::struct_excessive_bools, reason = "each is a field of the frame")]
pub struct Capabilities {
    /// Deliveries do not wait for commits that do not concern them. A `deliver` may then arrive before the `completed`
    /// that gave its credit back.
    pub early: bool,
    /// The instance may [pause](super::Nack::pausing) deliveries. It then gets one delivery of a lane at a time, since
    /// the others would only wait behind it.
    pub pauses: bool,
    /// The bus delivers calls with its time and their history, and records those whose effect is unknown.
    pub courier: bool,
    /// The bus retries the service's parked keys by itself.
    pub retry_parked: bool,
    /// The courier [says](super::Extend::attempts) when it attempts a call, so a delivery alone leaves the call untried.
    pub notes_attempts: bool,
    /// Recorded requests of other services come with their contents, if the token may read those.
    pub requests: bool,
}

/// A `hello` as it is on the wire, where each move is an entry of `types`. The capabilities are not flattened, since
/// serde would then buffer every unknown field, and refuse one that is nested deeply.
#[derive(Serialize, Deserialize)]
#[serde(rename = "Hello")]
#[expect(clippy::struct_excessive_bools, reason = "each is a field of the frame")]
struct WireHello {
    service: ServiceName,
    instance: InstanceName,
    incarnation: u64,
    types: Vec<EventType>,
    #[serde(default, skip_serializing_if = "Folds::is_empty")]
    folds: Folds,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    start: Option<Start>,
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
    notes_attempts: bool,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    requests: bool,
}

impl From<WireHello> for Hello {
    fn from(wire: WireHello) -> Self {
        let WireHello { service, instance, incarnation, mut types, folds, start, credit, bearer, .. } = wire;
        let (start, is_start_stated) = (start.unwrap_or_default(), start.is_some());
        let WireHello { early, pauses, courier, retry_parked, notes_attempts, requests, .. } = wire;
        let capabilities = Capabilities { early, pauses, courier, retry_parked, notes_attempts, requests };
        let moves = types.iter().filter_map(Instead::from_entry).collect();
        types.retain(|entry| Instead::from_entry(entry).is_none());
        Self {
            service,
            instance,
            incarnation,
            types,
            moves,
            folds,
            start,
            is_start_stated,
            credit,
            bearer,
            capabilities,
        }
    }
}

impl From<Hello> for WireHello {
    fn from(hello: Hello) -> Self {
        let Hello { service, instance, incarnation, mut types, moves, folds, credit, bearer, capabilities, .. } = hello;
        let Capabilities { early, pauses, courier, retry_parked, notes_attempts, requests } = capabilities;
        types.extend(moves.iter().map(Instead::entry));
        Self {
            service,
            instance,
            incarnation,
            types,
            folds,
            start: hello.is_start_stated.then_some(hello.start),
            credit,
            bearer,
            early,
            pauses,
            courier,
            retry_parked,
            notes_attempts,
            requests,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PLAIN: &str =
        r#"{"service":"s","instance":"i","incarnation":1,"types":["A"],"start":"beginning","credit":2}"#;

    fn plain() -> Hello {
        Hello::new(ServiceName::of("s"), InstanceName::of("i"), 1, vec![EventType::of("A")], 2)
    }

    #[track_caller]
    fn assert_wire_form(hello: &Hello, text: &str) {
        assert_eq!(serde_json::to_string(hello).expect("is plain data"), text);
        assert_eq!(serde_json::from_str::<Hello>(text).expect("is one"), *hello);
    }

    #[test]
    fn each_capability_is_an_optional_field() {
        let none = Capabilities::default();
        assert_wire_form(&plain(), PLAIN);
        for (field, capabilities) in [
            ("early", Capabilities { early: true, ..none }),
            ("pauses", Capabilities { pauses: true, ..none }),
            ("courier", Capabilities { courier: true, ..none }),
            ("retry_parked", Capabilities { retry_parked: true, ..none }),
            ("notes_attempts", Capabilities { notes_attempts: true, ..none }),
            ("requests", Capabilities { requests: true, ..none }),
        ] {
            assert_wire_form(&Hello { capabilities, ..plain() }, &PLAIN.replace('}', &format!(r#","{field}":true}}"#)));
        }
    }

    #[test]
    fn a_move_is_an_entry_of_the_types() {
        let hello = Hello { moves: vec![Instead::of("A", "B")], ..plain() };
        assert_wire_form(&hello, &PLAIN.replace(r#"["A"]"#, r#"["A","$A instead of B"]"#));
    }
}
