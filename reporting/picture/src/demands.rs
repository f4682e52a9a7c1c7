//! Describes records in words, including the key versions that each write demands by its expectations and guards.

use std::collections::BTreeMap;

use dacapo_core::{
    Expectation, Guard, Key, NewEvent, Version, narrate,
    readable::readable,
    trace::{Frame, Record, What},
    wire::ToBus,
};

/// Describes a record. A write's demands come before its details, since long rows are cut off at the end.
pub fn words(record: &Record) -> String {
    let text = narrate::line(record).text;
    let What::FrameSent { frame: Frame::ToBus(frame), .. } = &record.what else { return text };
    let demanded = match &**frame {
        ToBus::Publish(publish) => format_demands(&publish.events, &publish.guards),
        ToBus::Complete(complete) => format_demands(&complete.events, &complete.guards),
        _ => None,
    };
    let Some(demanded) = demanded else { return text };
    let (what, details) = text.split_once([',', ':']).unwrap_or((&text, ""));
    format!("{what}, demands {} ·{details}", readable(&demanded))
}

/// Lists the versions that a write demands: `nothing of acc-1; only trans-7@1, acc-2@3`. `None` if it writes no event.
pub(crate) fn format_demands(events: &[NewEvent], guards: &[Guard]) -> Option<String> {
    // The version that is demanded of each key. `None` is for a key that is written without an expectation or a guard.
    let mut keys: BTreeMap<&Key, Option<Version>> =
        guards.iter().map(|guard| (&guard.key, Some(guard.version))).collect();
    for event in events {
        let demand = keys.entry(&event.key).or_default();
        if let Expectation::Version(version) = event.expectation {
            demand.get_or_insert(version);
        }
    }
    let free: Vec<&str> = keys.iter().filter(|(_, version)| version.is_none()).map(|(key, _)| key.as_str()).collect();
    let held: Vec<String> = keys.iter().filter_map(|(key, version)| Some(format!("{key}@{}", (*version)?))).collect();
    (!events.is_empty()).then(|| match (free.join(", "), held.join(", ")) {
        (free, held) if free.is_empty() => held,
        (free, held) if held.is_empty() => format!("nothing of {free}"),
        (free, held) => format!("nothing of {free}; only {held}"),
    })
}

#[cfg(test)]
mod tests {
    use dacapo_core::{EventId, EventType};
    use serde_json::json;

    use super::*;

    #[test]
    fn keys_of_which_nothing_is_demanded_come_first() {
        let write = |key: &str, expectation| NewEvent {
            expectation,
            ..NewEvent::new(EventId::of(key), EventType::of("Paid"), Key::of(key), &json!({}))
        };
        let events =
            [write("a", Expectation::Version(Version(3))), write("a", Expectation::Any), write("b", Expectation::Any)];
        let guards = [Guard { key: Key::of("c"), version: Version(1) }];
        assert_eq!(format_demands(&events, &guards).as_deref(), Some("nothing of b; only a@3, c@1"));
        assert_eq!(format_demands(&events[..1], &[]).as_deref(), Some("a@3"));
        assert_eq!(format_demands(&[], &guards), None);
    }
}
