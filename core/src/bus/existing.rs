//! Look-ups that must find something.
//!
//! The bus often looks up lanes, services and instances that it knows to exist. If one is missing, the bus has a bug:
//! debug builds and simulations panic at the look-up and say what is missing. In production the step is skipped, since
//! one stuck lane is better than a bus that stops.
//!
//! Look-ups that may fail use `get`, with the reason beside them.

use std::{collections::BTreeMap, fmt::Debug, hash::Hash};

use super::numbered::NumberedMap;

/// Map look-ups for which a missing key is a bug.
pub(super) trait Existing<K, V> {
    fn existing(&self, key: &K) -> Option<&V>;
    fn existing_mut(&mut self, key: &K) -> Option<&mut V>;
    fn remove_existing(&mut self, key: &K) -> Option<V>;
}

macro_rules! existing_in {
    ($map:ident) => {
        impl<K: Ord + Hash + Clone + Debug, V> Existing<K, V> for $map<K, V> {
            #[track_caller]
            fn existing(&self, key: &K) -> Option<&V> {
                let found = self.get(key);
                debug_assert!(found.is_some(), "{}", missing_message::<V>(key));
                found
            }

            #[track_caller]
            fn existing_mut(&mut self, key: &K) -> Option<&mut V> {
                let found = self.get_mut(key);
                debug_assert!(found.is_some(), "{}", missing_message::<V>(key));
                found
            }

            #[track_caller]
            fn remove_existing(&mut self, key: &K) -> Option<V> {
                let found = self.remove(key);
                debug_assert!(found.is_some(), "{}", missing_message::<V>(key));
                found
            }
        }
    };
}

existing_in!(BTreeMap);
existing_in!(NumberedMap);

/// Makes the same check for an `Option` that does not come from a map.
#[track_caller]
pub(super) fn existing<T>(value: Option<T>, what: &str) -> Option<T> {
    debug_assert!(value.is_some(), "{what} is missing");
    value
}

fn missing_message<V>(key: &impl Debug) -> String {
    let path = std::any::type_name::<V>();
    let kind = path.rsplit("::").next().unwrap_or(path).trim_end_matches('>');
    format!("the {kind} {key:?} is missing")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::names::Key;

    struct Lane(u8);

    #[test]
    fn finds_what_is_there() {
        let mut lanes = BTreeMap::from([(Key::of("acc-3"), Lane(1))]);
        assert_eq!(lanes.existing(&Key::of("acc-3")).map(|lane| lane.0), Some(1));
        assert!(lanes.existing_mut(&Key::of("acc-3")).is_some());
        assert!(lanes.remove_existing(&Key::of("acc-3")).is_some());
    }

    #[test]
    #[cfg(debug_assertions)]
    #[should_panic(expected = "the Lane acc-3 is missing")]
    fn says_what_is_missing() {
        BTreeMap::<Key, Lane>::new().existing(&Key::of("acc-3"));
    }
}
