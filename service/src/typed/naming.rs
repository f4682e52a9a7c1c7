//! Finds out which of the names that an enum reads belong to a given variant, and which of them the enum writes.
//!
//! Serde may have renamed a variant, and reveals that only for a value of it. So a variant is identified, in this order:
//!
//! 1. By a sample value of the variant.
//! 2. By the Rust identifier, which serde reveals for a variant with named fields, or with several.
//! 3. As the only variant that is left.
//! 4. By a name that equals its identifier, or ends in it, whatever the case and punctuation.

use dacapo_core::EventType;

use super::{Events, events::try_encode, probe};

/// The type of the variant that has this identifier in Rust, and that `matches` accepts.
pub(super) fn type_of<V: Events>(identifier: &str, matches: fn(V) -> bool) -> Option<&'static str> {
    // The variants without a sample, each as the list of its names. Any one name selects its variant in a probe.
    let mut candidates = Vec::new();
    for names in probe::variants::<V>() {
        match probe::sample::<V>(names[0]).map(matches) {
            Some(true) => return written_name::<V>(&names, identifier),
            Some(false) => {}
            None => candidates.push(names),
        }
    }
    let identifier_of = |names: &[&'static str]| probe::identifier::<V>(names[0]);
    if let Some(names) = candidates.iter().find(|names| identifier_of(names).as_deref() == Some(identifier)) {
        return written_name::<V>(names, identifier);
    }
    // A variant that reveals an identifier has revealed another one, so it is ruled out.
    if candidates.len() > 1 {
        candidates.retain(|names| identifier_of(names).is_none());
    }
    match &candidates[..] {
        [only] => written_name::<V>(only, identifier),
        _ => closest_name(&candidates.concat(), identifier),
    }
}

/// Each variant's type, with all names that it reads.
pub(crate) fn variants<V: Events>() -> Vec<(EventType, Vec<EventType>)> {
    let mut variants = Vec::new();
    for names in probe::variants::<V>() {
        let identifier = probe::identifier::<V>(names[0]).unwrap_or_default();
        let event_type = written_name::<V>(&names, &identifier).unwrap_or(names[0]);
        variants.push((EventType::of(event_type), names.into_iter().map(EventType::of).collect()));
    }
    variants
}

/// The names that an enum reads and does not write.
pub(super) fn aliases<V: Events>() -> Vec<EventType> {
    let mut aliases = Vec::new();
    for (event_type, names) in variants::<V>() {
        aliases.extend(names.into_iter().filter(|name| *name != event_type));
    }
    aliases
}

/// Among the names of one variant, returns the one that serde writes, which is not an alias.
fn written_name<V: Events>(names: &[&'static str], identifier: &str) -> Option<&'static str> {
    if let [only] = names {
        return Some(only);
    }
    match probe::sample::<V>(names[0]).and_then(|sample| try_encode(&sample).ok()) {
        Some((event_type, _)) => names.iter().copied().find(|name| *name == event_type.as_str()),
        None => closest_name(names, identifier),
    }
}

/// The one name that is most like an identifier, as `order_placed` or `orders.v1.OrderPlaced` are like `OrderPlaced`.
fn closest_name(names: &[&'static str], identifier: &str) -> Option<&'static str> {
    let letters = |name: &str| name.replace(|letter: char| !letter.is_alphanumeric(), "").to_lowercase();
    let is_equal = |name: &str| name == identifier;
    let has_same_letters = |name: &str| letters(name) == letters(identifier);
    let ends_in_it = |name: &str| name.rsplit(['.', '/', ':']).next().is_some_and(has_same_letters);
    let matchers: [&dyn Fn(&str) -> bool; 3] = [&is_equal, &has_same_letters, &ends_in_it];
    // The strictest test that exactly one name passes decides.
    matchers.into_iter().find_map(|is_like| {
        let mut alike = names.iter().copied().filter(|name| is_like(name));
        alike.next().filter(|_| alike.next().is_none())
    })
}
