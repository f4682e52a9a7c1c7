//! The types of the events that a bus writes for itself, and the wildcard that takes them all.
//!
//! The bus resolves the wildcard, so a service also gets the types of a release that is newer than its own.

use crate::{
    names::EventType,
    store::{EVERY_TYPE, Taken},
};

/// Among the types of a service or an instance, this stands for each of `ALL` that is not listed.
pub const EVERY: &str = "$$*";

/// The system types of this release, sorted.
pub(crate) const ALL: &[&str] = &[
    "$AttemptsNoted",
    "$CallUnknown",
    "$CallsUntried",
    "$Expired",
    "$Fenced",
    "$FoldsAdded",
    "$ForgettingLifted",
    "$Forgotten",
    "$Forked",
    "$Joined",
    "$Moved",
    "$OwnerLeft",
    "$Parked",
    "$Paused",
    "$PersonalDeclared",
    "$ProbesBegun",
    "$ReadModelReported",
    "$ReadingsNoted",
    "$Resumed",
    "$Retired",
    "$RetirementCancelled",
    "$Retried",
    "$ServiceRegistered",
    "$Skipped",
    "$TickFailed",
    "$TimerCancelled",
    "$TimerFailed",
    "$TimerSet",
    "$TokenMade",
    "$TokenRevoked",
    "$TypeNotTaken",
    "$TypesChanged",
    "$UnreadableSkipped",
];

/// Returns the types of a service, with an entry for each type that [`EVERY`] stands for. They are not sorted.
pub fn spelt_out(types: &[Taken]) -> Vec<Taken> {
    let entry = |name: &str| types.iter().find(|taken| taken.event_type.as_str() == name);
    let mut all = types.to_vec();
    if let Some(every) = entry(EVERY) {
        let unlisted = ALL.iter().filter(|name| entry(name).is_none());
        all.extend(unlisted.map(|name| Taken { event_type: EventType::of(*name), since: every.since }));
    }
    all
}

/// Returns the wildcard that stands for a type.
pub(crate) fn wildcard_for(event_type: &EventType) -> Option<&'static str> {
    if !event_type.is_reserved() {
        return Some(EVERY_TYPE);
    }
    ALL.contains(&event_type.as_str()).then_some(EVERY)
}

#[cfg(test)]
mod tests {
    use std::{collections::BTreeSet, fs, path::Path};

    use super::*;

    /// The texts below a folder that look like a reserved type, apart from those of tests.
    fn reserved_names(path: &Path) -> BTreeSet<String> {
        if let Ok(entries) = fs::read_dir(path) {
            let paths = entries.map(|entry| entry.unwrap().path());
            return paths
                .filter(|it| !it.ends_with("tests.rs") && !it.ends_with("cases.rs"))
                .flat_map(|it| reserved_names(&it))
                .collect();
        }
        let is_type = |name: &str| {
            name.starts_with(char::is_uppercase)
                && name.ends_with(char::is_lowercase)
                && name.chars().all(char::is_alphabetic)
        };
        let source = fs::read_to_string(path).unwrap();
        let texts = source.split("mod tests {").next().unwrap().split('"');
        texts.filter(|text| text.strip_prefix('$').is_some_and(is_type)).map(str::to_owned).collect()
    }

    #[test]
    fn the_list_has_every_type_that_the_bus_writes() {
        let written = &reserved_names(Path::new("../core/src")) | &reserved_names(Path::new("../backends/src"));
        assert_eq!(Vec::from_iter(written), ALL);
    }
}
