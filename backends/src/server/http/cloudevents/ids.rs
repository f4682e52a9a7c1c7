//! Maps the ids of CloudEvents to ids in the log, which are shorter and must be unique without their source.
//!
//! A CloudEvent is identified by `source` and `id` together. In the log it has its `id`, unless an event of another
//! source has it already: then it gets one that is derived from both. These functions must never change: with another
//! result, an event that is sent again would enter the log a second time.

use std::fmt::Write as _;

use dacapo_core::{
    limits::NAME_BYTES_MAX,
    names::{EventId, NameError},
};
use sha2::{Digest as _, Sha256};

/// Bytes of the digest that go into a name: enough that no two are ever the same by chance.
const DIGEST_BYTES: usize = 16;

/// The id in the log for an event whose own is taken, or too long.
pub(super) fn derived(source: &str, id: &str) -> Result<EventId, NameError> {
    EventId::new(abridged(id, &[source, id]))
}

/// A text as a name: itself, or if it is too long, its beginning and a digest of all of it.
pub fn name_of(text: &str) -> String {
    if text.len() <= NAME_BYTES_MAX { text.to_owned() } else { abridged(text, &[text]) }
}

fn abridged(text: &str, parts: &[&str]) -> String {
    let mut digest = Sha256::new();
    for (index, part) in parts.iter().enumerate() {
        if index > 0 {
            // No name contains it.
            digest.update([0]);
        }
        digest.update(part);
    }
    let room = NAME_BYTES_MAX - 1 - 2 * DIGEST_BYTES;
    let mut name = super::truncate(text, room).to_owned();
    name.push('~');
    for byte in &digest.finalize()[..DIGEST_BYTES] {
        // Writing to a `String` cannot fail.
        let _ = write!(name, "{byte:02x}");
    }
    name
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Stores hold these ids: whatever changes them lets events enter twice.
    #[test]
    fn derived_names_are_the_same_for_ever() {
        let derived = |source: &str, id: &str| derived(source, id).expect("is a name").to_string();
        assert_eq!(derived("/sensors/b", "1"), "1~1fa5f5b0ec5293a85c07f21ff2a946ba");
        assert_eq!(derived("my teller", "é"), "é~a20f5340c6f7f8d747a2e25db0cb2c07");
        let long = "é".repeat(200);
        assert_eq!(name_of(&long), format!("{}~df20b2aa6262e99e133aa7f3614be707", "é".repeat(111)));
        assert_eq!(derived("/s", &long).len(), 222 + 33);
        assert_eq!(name_of(&"x".repeat(256)), "x".repeat(256));
    }

    #[test]
    fn source_and_id_do_not_run_into_each_other() {
        assert_ne!(derived("a", "b~c"), derived("a~b", "c"));
        assert_ne!(abridged("x", &["ab", "c"]), abridged("x", &["a", "bc"]));
    }
}
