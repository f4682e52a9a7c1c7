//! Reports the handlers and routes that were never called. A type that several services wait for is reported once.

use std::{collections::BTreeMap, fmt};

use serde::{Deserialize, Serialize};

/// A place at which a service's code is called. A journal stores it as the text that [`Display`](fmt::Display) gives.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
pub(super) enum EntryPoint {
    Handler { service: String, event_type: String },
    Route { method: String, template: String, service: String },
}

impl fmt::Display for EntryPoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Handler { service, event_type } => write!(f, "the handler of {service} for {event_type}"),
            Self::Route { method, template, service } => write!(f, "the route {method} {template} of {service}"),
        }
    }
}

impl From<EntryPoint> for String {
    fn from(entry_point: EntryPoint) -> Self {
        entry_point.to_string()
    }
}

impl TryFrom<String> for EntryPoint {
    type Error = String;

    fn try_from(stored: String) -> Result<Self, String> {
        Self::parse(&stored).ok_or_else(|| format!("{stored:?} names neither a handler nor a route"))
    }
}

impl EntryPoint {
    fn parse(stored: &str) -> Option<Self> {
        if let Some(handler) = stored.strip_prefix("the handler of ") {
            let (service, event_type) = handler.split_once(" for ")?;
            return Some(Self::Handler { service: service.into(), event_type: event_type.into() });
        }
        let (route, service) = stored.strip_prefix("the route ")?.rsplit_once(" of ")?;
        let (method, template) = route.split_once(' ')?;
        Some(Self::Route { method: method.into(), template: template.into(), service: service.into() })
    }
}

/// One sentence for each type, and one for each route.
pub(super) fn sentences<'a>(uncalled: impl Iterator<Item = &'a EntryPoint>) -> Vec<String> {
    let mut services_by_type: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    let mut of_routes = Vec::new();
    for entry_point in uncalled {
        match entry_point {
            EntryPoint::Handler { service, event_type } => {
                services_by_type.entry(event_type).or_default().push(service);
            }
            EntryPoint::Route { .. } => of_routes.push(format!("{entry_point} was never called")),
        }
    }
    let of_type = |(event_type, services): (&str, Vec<&str>)| match services[..] {
        [service] => format!("the handler of {service} for {event_type} was never called"),
        _ => format!("the handlers of {} for {event_type} were never called", services.join(", ")),
    };
    services_by_type.into_iter().map(of_type).chain(of_routes).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn handler(service: &str, event_type: &str) -> EntryPoint {
        EntryPoint::Handler { service: service.into(), event_type: event_type.into() }
    }

    fn route() -> EntryPoint {
        EntryPoint::Route { method: "POST".into(), template: "/a/{id}".into(), service: "bills".into() }
    }

    #[test]
    fn a_type_is_said_once() {
        let uncalled = [handler("bills", "Paid"), handler("mail", "Paid"), handler("mail", "Sent"), route()];
        let expected = [
            "the handlers of bills, mail for Paid were never called",
            "the handler of mail for Sent was never called",
            "the route POST /a/{id} of bills was never called",
        ];
        assert_eq!(sentences(uncalled.iter()), expected);
    }

    #[test]
    fn a_journal_stores_entry_points_as_texts() {
        let stored = r#"{"the handler of mail for Paid":true,"the route POST /a/{id} of bills":false}"#;
        let called = BTreeMap::from([(handler("mail", "Paid"), true), (route(), false)]);
        assert_eq!(serde_json::to_string(&called).unwrap(), stored);
        assert_eq!(serde_json::from_str::<BTreeMap<EntryPoint, bool>>(stored).unwrap(), called);
    }
}
