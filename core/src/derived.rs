//! The digests from which services derive ids. They are part of the [formats](../../docs/FORMATS.md).
//!
//! Every derived id is `<service>-<32 hex digits>`, at most 97 bytes, so a chain of causes does not make ids grow. The
//! digits are two digests of the same content with different seeds. With 128 bits, an accidental collision of two ids
//! is less likely than a broken disk.

use std::hash::Hash;

use crate::{EventId, EventType, Key, ServiceName, digest::digest_of};

/// A digest of 128 bits, made of two independent ones.
pub type Wide = (u64, u64);

/// The digest of a value.
pub fn wide<T: Hash + ?Sized>(value: &T) -> Wide {
    (digest_of(0x0DAC_A901, value), digest_of(0x0DAC_A902, value))
}

/// Its 32 digits.
pub fn hex((a, b): Wide) -> String {
    let digits = |half: u64| {
        (0..16).rev().map(move |place| char::from(b"0123456789abcdef"[(half >> (4 * place)) as usize & 15]))
    };
    digits(a).chain(digits(b)).collect()
}

/// The id that a service makes of a digest.
pub fn derived(service: &ServiceName, from: Wide) -> String {
    [service.as_str(), "-", &hex(from)].concat()
}

/// The id of an event of a tick. `place` counts the tick's events of that type and key.
pub fn tick_id(service: &ServiceName, correlation: &str, event_type: &EventType, key: &Key, place: usize) -> EventId {
    EventId::of(derived(service, wide(&("tick", correlation, event_type, key, place))))
}

/// The correlation of a tick: that of a request without a caller, whose idempotency key is the number of its interval.
pub(crate) fn tick_correlation(service: &ServiceName, route: &str, interval: &str) -> String {
    /// How a service hashes the method `POST`.
    const POST: isize = 1;
    derived(service, wide(&("request", service, (POST, route), None::<&str>, interval)))
}
