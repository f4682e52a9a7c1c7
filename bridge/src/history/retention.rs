//! Whether a topic keeps all records, as a permanent copy must. One that does not gets a warning and is still used, since
//! `--all --personal` may also feed readers that need no history.

use std::{collections::BTreeMap, ops::Range};

use crate::kafka::Topic;

const PERMANENT: &str = "retention.ms=-1, retention.bytes=-1 and cleanup.policy=delete";

/// Returns a warning, unless the topic's settings let it keep all records.
pub(crate) fn warning(topic: &Topic) -> Option<String> {
    let name = &topic.name;
    let unknown = |why: &str| {
        format!("cannot tell whether the topic {name} keeps all records: {why}; check that it has {PERMANENT}")
    };
    let settings = match topic.settings() {
        Ok(settings) => settings,
        Err(error) => return Some(unknown(&error.to_string())),
    };
    let deleting = deleting_settings(&settings).join(" and ");
    if !deleting.is_empty() {
        Some(format!("the topic {name} is no permanent copy: Kafka deletes records by {deleting}; set {PERMANENT}"))
    } else if settings.contains_key("retention.ms") {
        None
    } else {
        Some(unknown("the broker tells no retention.ms"))
    }
}

/// Logs that a copy has lost these offsets, if there are any, and returns their count.
pub(crate) fn report_deleted(topic: &Topic, partition: i32, offsets: Range<i64>) -> u64 {
    if offsets.is_empty() {
        return 0;
    }
    let (first, last) = (offsets.start, offsets.end - 1);
    tracing::error!(
        "Kafka has deleted the offsets {first} to {last} of partition {partition} of {}, so the copy lacks their events; \
         begin a new one in a topic with {PERMANENT}",
        topic.name
    );
    (offsets.end - first) as u64
}

/// The settings by which Kafka deletes records, each as `name=value`.
fn deleting_settings(settings: &BTreeMap<String, String>) -> Vec<String> {
    let policy = settings.get("cleanup.policy").map_or("delete", String::as_str);
    let mut found = Vec::new();
    for (name, value) in settings {
        let deletes = match name.as_str() {
            "cleanup.policy" => value.contains("compact"),
            // The largest number is another way to write "no limit".
            "retention.ms" | "retention.bytes" => {
                policy.contains("delete") && value.parse().is_ok_and(|limit: i64| (0..i64::MAX).contains(&limit))
            }
            _ => false,
        };
        if deletes {
            found.push(format!("{name}={value}"));
        }
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_setting_that_deletes_records_is_named() {
        for (policy, millis, bytes, named) in [
            ("delete", "-1", "-1", ""),
            ("delete", "9223372036854775807", "-1", ""),
            ("delete", "604800000", "-1", "retention.ms=604800000"),
            ("compact", "604800000", "-1", "cleanup.policy=compact"),
            ("compact,delete", "-1", "0", "cleanup.policy=compact,delete retention.bytes=0"),
        ] {
            let settings = [("cleanup.policy", policy), ("retention.ms", millis), ("retention.bytes", bytes)];
            let settings = BTreeMap::from(settings.map(|(name, value)| (name.to_owned(), value.to_owned())));
            assert_eq!(deleting_settings(&settings).join(" "), named);
        }
    }
}
