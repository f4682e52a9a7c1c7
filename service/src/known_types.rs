//! Which event types a release of a service knows on its keys, and therefore which types it has dropped.
//!
//! * A key belongs to the longest prefix that it has. A service without enums has only the empty prefix.
//! * A service refuses a key with a type that another of its releases folds there and this one does not, unless it is retired.
//! * A type is *dropped* on a key if the service folds such keys but does not know the type there, and it is not retired. Other
//!   services may share the key on purpose, so only a strict service refuses that too, for the types that it takes or took.

use std::collections::{BTreeMap, BTreeSet};

use dacapo_core::{
    EventType, ServiceName,
    bookkeeping::{CALL_REQUESTED, is_bookkeeping},
    folds::Folds,
    store::EVERY_TYPE,
};

use crate::Service;

/// What to do about a dropped type.
pub(crate) const DROPPED_ADVICE: &str =
    "fold that type too, in Rust perhaps as a `#[serde(alias)]`, or declare it as `retired`";

/// The types that one release of a service knows.
#[doc(hidden)]
#[derive(Debug, Clone, Default)]
pub struct KnownTypes {
    prefixes: BTreeMap<&'static str, PrefixTypes>,
    /// The types that the service gets from the bus. It may know more, such as the other variants of an enum.
    pub(crate) taken: BTreeSet<EventType>,
    pub(crate) retired: BTreeSet<EventType>,
    pub(crate) is_strict: bool,
    /// Each function lists the aliases of one enum. Finding them takes time, and only simulations need them.
    pub(crate) aliases: Vec<fn() -> Vec<EventType>>,
}

#[derive(Debug, Clone, Default)]
struct PrefixTypes {
    known: BTreeSet<EventType>,
    /// The types that are folded into the state of a key.
    folded: BTreeSet<EventType>,
}

impl KnownTypes {
    /// Collects the types of a service without enums.
    pub(crate) fn of(service: &impl Service, folded: Vec<EventType>) -> Self {
        let replaced = service.instead().into_iter().map(|instead| instead.old);
        let mut known = Self { retired: service.retired().into_iter().chain(replaced).collect(), ..Self::default() };
        known.taken.extend(service.types());
        known.add("", service.types());
        known.add_folded("", folded);
        known
    }

    /// Returns a message for each type that the release `former` folds and this one lacks.
    pub fn dropped_since(&self, former: &Self, service: &ServiceName) -> Vec<String> {
        let missing = self.missing(&former.folds());
        let dropped: BTreeSet<&EventType> = missing.iter().map(|(_, event_type)| event_type).collect();
        dropped.into_iter().map(|event_type| dropped_message(service, event_type)).collect()
    }

    /// What this release folds.
    pub(crate) fn folds(&self) -> Folds {
        self.prefixes.iter().flat_map(|(prefix, it)| it.folded.iter().map(|event_type| (*prefix, event_type))).collect()
    }

    /// Those of the folds of other releases that this one lacks on some of their keys.
    pub(crate) fn missing(&self, of_others: &Folds) -> Folds {
        let own = self.folds();
        let is_missing = |(prefix, event_type): &(&str, &EventType)| {
            // A prefix stands for the keys that have it.
            let longer = self.prefixes.keys().copied().filter(|longer| longer.starts_with(prefix));
            longer.chain([*prefix]).any(|key| self.leaves_out(event_type, key))
        };
        of_others.without(&own).filter(is_missing).collect()
    }

    /// Whether an event of this type keeps its key from having a state, given what is [missing](Self::missing).
    pub(crate) fn refuses(&self, missing: &Folds, event_type: &EventType, key: &str) -> bool {
        (missing.has(event_type, key) && self.leaves_out(event_type, key))
            || (self.is_strict && self.has_dropped(event_type, key))
    }

    /// Whether the key has a state, and that is computed without this type, though not on purpose.
    fn leaves_out(&self, event_type: &EventType, key: &str) -> bool {
        let owners = self.prefixes.iter().filter(|(prefix, it)| !it.folded.is_empty() && self.owns(prefix, key));
        let mut folded = owners.map(|(_, owner)| &owner.folded).peekable();
        folded.peek().is_some() && !folded.any(|types| types.contains(event_type)) && !self.is_exempt(event_type)
    }

    /// The types that the service gets from the bus.
    pub fn taken(&self) -> &BTreeSet<EventType> {
        &self.taken
    }

    /// The former names of variants, which this release never writes.
    pub fn aliases(&self) -> Vec<EventType> {
        self.aliases.iter().flat_map(|of_enum| of_enum()).collect()
    }

    pub(crate) fn add(&mut self, prefix: &'static str, types: Vec<EventType>) {
        self.prefixes.entry(prefix).or_default().known.extend(types);
    }

    pub(crate) fn add_folded(&mut self, prefix: &'static str, types: Vec<EventType>) {
        self.prefixes.entry(prefix).or_default().folded.extend(types);
    }

    /// Returns the prefix that `key` belongs to, if that is longer than `prefix`. An enum with no prefix and no entity has all keys.
    pub(crate) fn longer_prefix(&self, prefix: &str, key: &str) -> Option<&'static str> {
        if prefix.is_empty() && self.prefixes.get("").is_none_or(|of_all| of_all.folded.is_empty()) {
            return None;
        }
        self.longest_prefix(key).map(|(owner, _)| owner).filter(|owner| owner.len() > prefix.len())
    }

    /// Whether the events of an enum with `prefix` belong on `key`. Only a strict service excludes keys of longer prefixes.
    pub(crate) fn owns(&self, prefix: &str, key: &str) -> bool {
        key.starts_with(prefix) && !(self.is_strict && self.longer_prefix(prefix, key).is_some())
    }

    /// Whether a type is dropped on `key`. It is not if an enum of a shorter prefix knows it, and may use the key too.
    pub(crate) fn has_dropped(&self, event_type: &EventType, key: &str) -> bool {
        let Some((_, owner)) = self.longest_prefix(key) else { return false };
        if owner.folded.is_empty() || owner.known.contains(event_type) || self.is_exempt(event_type) {
            return false;
        }
        !self.prefixes.iter().any(|(prefix, other)| other.known.contains(event_type) && self.owns(prefix, key))
    }

    /// Whether a type is dropped on some keys, and the service does not get its events.
    pub(crate) fn lacks(&self, event_type: &EventType) -> bool {
        !self.taken.contains(event_type) && self.prefixes.keys().any(|prefix| self.has_dropped(event_type, prefix))
    }

    fn knows(&self, event_type: &EventType) -> bool {
        self.prefixes.values().any(|of_prefix| of_prefix.known.contains(event_type))
    }

    /// Whether a type never counts as dropped: it is one of Dacapo's own or is retired, or the service takes every type.
    fn is_exempt(&self, event_type: &EventType) -> bool {
        let name = event_type.as_str();
        let is_of_dacapo = is_bookkeeping(event_type) || name.starts_with(CALL_REQUESTED) || name == EVERY_TYPE;
        is_of_dacapo || self.retired.contains(event_type) || self.knows(&EventType::of(EVERY_TYPE))
    }

    /// Finds the longest prefix of `key`. It is the last match, since a prefix sorts after those that it begins with.
    fn longest_prefix(&self, key: &str) -> Option<(&'static str, &PrefixTypes)> {
        self.prefixes.iter().rfind(|(prefix, _)| key.starts_with(**prefix)).map(|(prefix, owner)| (*prefix, owner))
    }
}

pub(crate) fn dropped_message(service: &ServiceName, event_type: &EventType) -> String {
    format!(
        "{service} does not fold {event_type}, which another of its releases folds, so it refuses the keys with such events; \
         {DROPPED_ADVICE}"
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    fn release(entities: &[(&'static str, &[&str])]) -> KnownTypes {
        let mut known = KnownTypes::default();
        for (prefix, names) in entities {
            let types: Vec<EventType> = names.iter().map(|name| EventType::of(*name)).collect();
            known.add(prefix, types.clone());
            known.add_folded(prefix, types);
        }
        known
    }

    #[test]
    fn a_namesake_that_is_not_taken_hides_no_dropped_type() {
        let (mut today, withdrawn) = (release(&[("account-", &["PaidOut"])]), EventType::of("Withdrawn"));
        today.add("application-", vec![withdrawn.clone()]);
        assert!(today.lacks(&withdrawn));
    }

    #[test]
    fn a_script_that_only_listens_to_a_type_has_dropped_its_fold() {
        let script = |folded: &[&str]| release(&[("", folded)]);
        let (former, mut today) = (script(&["In", "Out"]), script(&["In"]));
        today.add("", vec![EventType::of("Out")]);
        assert_eq!(today.dropped_since(&former, &ServiceName::of("till")).len(), 1);
    }

    #[test]
    fn a_type_is_dropped_by_its_own_entity_unless_it_is_retired() {
        let former =
            release(&[("order-", &["Placed", "Cancelled"]), ("payment-", &["Cancelled"]), ("cart-", &["Left"])]);
        let mut today = release(&[("order-", &["Placed", "Canceled"]), ("payment-", &["Cancelled"])]);
        let (shop, cancelled) = (ServiceName::of("shop"), EventType::of("Cancelled"));
        assert_eq!(today.dropped_since(&former, &shop), [dropped_message(&shop, &cancelled)]);
        today.retired.insert(cancelled);
        assert_eq!(today.dropped_since(&former, &shop), [""; 0]);
    }
}
