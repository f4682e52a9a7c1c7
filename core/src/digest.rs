//! 64-bit hashes that are the same in every process, on every run and in every version.
//!
//! There are two, and files contain the results of both, so neither may ever change:
//!
//! | hash | what uses it |
//! |---|---|
//! | [`StableHasher`], which is fast | the seals of a store's rows, its spare and its mark; digests of machines and states |
//! | [`digest_of`] and [`checksum`] | the checksums of a store's events; derived ids; random draws, and so what a seed means |
//!
//! docs/FORMATS.md specifies both. The result of hashing through [`Hash`] depends on how the standard library feeds a
//! hasher; what goes into a store's file is therefore fed field by field.
//!
//! Neither resists an attacker; they tell two runs apart, and damaged data from what was written.

use std::hash::{Hash, Hasher};

use crate::event::Event;

const MULTIPLIER: u64 = 0x9E37_79B9_7F4A_7C15;
const START: u64 = 0x243F_6A88_85A3_08D3;
const MULTIPLIER_2: u64 = 0xA409_3822_299F_31D1;

/// A deterministic [`Hasher`], unlike the standard one, which is seeded per process. It consumes 16 bytes per
/// multiplication, so integers are mixed in pairs. Its output is part of the store's format.
#[derive(Debug, Clone)]
pub struct StableHasher {
    state: u64,
    /// An integer that waits for a second one, with which it is mixed.
    pending: Option<u64>,
}

/// Multiplies to 128 bits, and XORs the two halves of the product.
#[inline]
fn folded_multiply(a: u64, b: u64) -> u64 {
    let product = u128::from(a) * u128::from(b);
    (product as u64) ^ ((product >> 64) as u64)
}

fn word(bytes: [u8; 8]) -> u64 {
    u64::from_le_bytes(bytes)
}

/// Returns the first and the last 8 bytes of a slice, which may overlap. Of a shorter slice it returns the first and the
/// last 4 bytes, and of one with fewer than 4, all bytes and 0.
fn end_words(bytes: &[u8]) -> (u64, u64) {
    if let (Some(first), Some(last)) = (bytes.first_chunk(), bytes.last_chunk()) {
        return (word(*first), word(*last));
    }
    if let (Some(first), Some(last)) = (bytes.first_chunk(), bytes.last_chunk()) {
        return (u64::from(u32::from_le_bytes(*first)), u64::from(u32::from_le_bytes(*last)));
    }
    let all = bytes.iter().fold(0, |all, byte| all << 8 | u64::from(*byte));
    (all, 0)
}

impl StableHasher {
    /// A hasher that begins with `seed`.
    #[inline]
    pub fn new(seed: u64) -> Self {
        Self { state: seed ^ START, pending: None }
    }

    /// Hashes one value, chained onto `seed`.
    pub fn digest<T: Hash + ?Sized>(seed: u64, value: &T) -> u64 {
        let mut hasher = Self::new(seed);
        value.hash(&mut hasher);
        hasher.finish()
    }

    #[inline]
    fn mix(&mut self, a: u64, b: u64) {
        // The old state goes in twice, so that no input can make it vanish.
        self.state = folded_multiply(a ^ MULTIPLIER, b ^ self.state).wrapping_add(self.state.rotate_left(29));
    }
}

impl Hasher for StableHasher {
    fn write(&mut self, bytes: &[u8]) {
        if let Some(lone) = self.pending.take() {
            self.state ^= lone.wrapping_mul(MULTIPLIER_2) ^ MULTIPLIER_2;
        }
        // The last one to sixteen bytes are taken from the end, together with the length.
        for pair in bytes[..bytes.len().saturating_sub(1)].as_chunks::<16>().0 {
            let (a, b) = end_words(pair);
            self.mix(a, b);
        }
        let (a, b) = end_words(bytes.last_chunk::<16>().map_or(bytes, |last| last));
        self.mix(a, b ^ (bytes.len() as u64).wrapping_mul(MULTIPLIER_2));
    }
    #[inline]
    fn write_u8(&mut self, n: u8) {
        self.write_u64(u64::from(n));
    }
    #[inline]
    fn write_u16(&mut self, n: u16) {
        self.write_u64(u64::from(n));
    }
    #[inline]
    fn write_u32(&mut self, n: u32) {
        self.write_u64(u64::from(n));
    }
    #[inline]
    fn write_u64(&mut self, n: u64) {
        match self.pending.take() {
            Some(lone) => self.mix(lone, n),
            None => self.pending = Some(n),
        }
    }
    #[inline]
    fn write_usize(&mut self, n: usize) {
        self.write_u64(n as u64);
    }
    #[inline]
    fn finish(&self) -> u64 {
        let lone = self.pending.map_or(0, |lone| lone.wrapping_mul(MULTIPLIER_2) ^ MULTIPLIER_2);
        folded_multiply(self.state ^ lone ^ MULTIPLIER_2, MULTIPLIER) ^ self.state
    }
}

/// The hasher behind [`digest_of`] and [`checksum`]. Its output is stored in ids, plans and files, so it must never change.
#[derive(Debug)]
struct LastingHasher(u64);

impl LastingHasher {
    #[inline]
    fn new(seed: u64) -> Self {
        Self(seed ^ START)
    }

    #[inline]
    fn mix(&mut self, word: u64) {
        let product = u128::from(self.0 ^ word) * u128::from(MULTIPLIER);
        self.0 = (product as u64) ^ ((product >> 64) as u64).rotate_left(23) ^ word.wrapping_mul(MULTIPLIER);
    }
}

impl Hasher for LastingHasher {
    // In test builds this is not inlined, so that an unoptimised crate still digests large files with optimised code.
    #[cfg_attr(debug_assertions, inline(never))]
    #[cfg_attr(not(debug_assertions), inline)]
    fn write(&mut self, bytes: &[u8]) {
        let (whole, rest) = bytes.as_chunks();
        for chunk in whole {
            self.mix(word(*chunk));
        }
        // The last word holds the up to 7 remaining bytes in little-endian order, and the length in its top byte.
        let last = rest.iter().rev().fold(0, |last, byte| last << 8 | u64::from(*byte));
        self.mix(last ^ (bytes.len() as u64) << 56);
    }
    #[inline]
    fn write_u8(&mut self, n: u8) {
        self.mix(u64::from(n));
    }
    #[inline]
    fn write_u16(&mut self, n: u16) {
        self.mix(u64::from(n));
    }
    #[inline]
    fn write_u32(&mut self, n: u32) {
        self.mix(u64::from(n));
    }
    #[inline]
    fn write_u64(&mut self, n: u64) {
        self.mix(n);
    }
    #[inline]
    fn write_usize(&mut self, n: usize) {
        self.mix(n as u64);
    }
    #[inline]
    fn finish(&self) -> u64 {
        let mut x = self.0;
        x ^= x >> 32;
        x = x.wrapping_mul(0xD6E8_FEB8_6659_FD93);
        x ^ (x >> 32)
    }
}

/// Hashes one value, chained onto `seed`. This is for results that are stored or repeated: derived ids, and random draws.
#[inline]
pub fn digest_of<T: Hash + ?Sized>(seed: u64, value: &T) -> u64 {
    let mut hasher = LastingHasher::new(seed);
    value.hash(&mut hasher);
    hasher.finish()
}

/// The checksum that a store keeps beside an event: over every field, and the position, so that neither a changed nor
/// a misplaced event passes. It is part of the store's format, which is why it spells out its fields and their lengths
/// instead of relying on `Hash`, whose calls may change with the compiler.
pub fn checksum(event: &Event) -> u64 {
    let Event { position, id, event_type, key, version, correlation, causation, time, source, data, attributes } =
        event;
    let mut hasher = LastingHasher::new(0);
    for number in [position.0, version.0, time.0, u64::from(causation.is_some())] {
        hasher.write_u64(number);
    }
    let causation = causation.as_ref().map_or("", |id| id.as_str());
    let texts = [id.as_str(), event_type.as_str(), key.as_str(), correlation.as_str(), causation, source.as_str()];
    for text in texts.into_iter().chain([data.as_str()]) {
        hasher.write_u64(text.len() as u64);
        hasher.write(text.as_bytes());
    }
    // An event without attributes adds nothing here, so that checksums from versions without attributes stay valid.
    for text in attributes.iter().flat_map(|(name, value)| [name, value]) {
        hasher.write_u64(text.len() as u64);
        hasher.write(text.as_bytes());
    }
    hasher.finish()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{CorrelationId, Data, EventId, EventType, Key, NewEvent, Position, Source, Version, WallTime};

    fn event() -> Event {
        NewEvent::new(EventId::of("e-7"), EventType::of("Opened"), Key::of("acc-3"), &["a", "b"])
            .with_correlation(CorrelationId::of("c-1"))
            .with_source(Source::of("accounts"))
            .with_causation(EventId::of("e-6"))
            .accepted(Position(7), Version(2), WallTime(1_700_000_000_000_000))
    }

    #[test]
    fn the_checksum_of_an_event_never_changes_since_it_stands_in_files() {
        assert_eq!(checksum(&event()), 4_170_045_465_395_383_937);
    }

    #[test]
    fn the_checksum_depends_on_every_field() {
        let changes: [fn(&mut Event); 12] = [
            |event| event.position = Position(8),
            |event| event.id = EventId::of("e-8"),
            |event| event.event_type = EventType::of("Closed"),
            |event| event.key = Key::of("acc-4"),
            |event| event.version = Version(3),
            |event| event.correlation = CorrelationId::of("c-2"),
            |event| event.causation = Some(EventId::of("e-5")),
            |event| event.causation = None,
            |event| event.time = WallTime(1),
            |event| event.source = Source::of("users"),
            |event| event.data = Data::of(&["a", "c"]),
            |event| event.attributes = crate::Attributes::default().with("traceparent", "t").expect("is one"),
        ];
        let mut sums = vec![checksum(&event())];
        for change in changes {
            let mut changed = event();
            change(&mut changed);
            sums.push(checksum(&changed));
        }
        sums.sort_unstable();
        sums.dedup();
        assert_eq!(sums.len(), changes.len() + 1);
    }

    #[test]
    fn what_lasts_never_changes_since_ids_and_plans_are_made_of_it() {
        assert_eq!(digest_of(1, &("request", 17_u64, Key::of("acc-3"))), 5_908_793_301_261_008_451);
    }

    #[test]
    fn quick_digests_never_change_since_a_store_seals_its_rows_with_them() {
        let text: Vec<u8> = (1..=70).collect();
        let of_bytes = |length: usize| {
            let mut hasher = StableHasher::new(5);
            hasher.write(&text[..length]);
            hasher.finish()
        };
        // One length for each way that bytes are taken.
        for (length, digest) in [
            (0, 17_640_715_428_984_612_769),
            (1, 9_252_181_438_891_376_990),
            (3, 1_924_939_596_777_562_534),
            (7, 1_512_545_878_490_824_025),
            (8, 5_139_484_980_890_512_388),
            (15, 16_916_708_556_737_858_616),
            (16, 4_483_847_330_351_285_148),
            (17, 10_857_962_442_930_453_599),
            (33, 17_395_676_639_892_648_974),
        ] {
            assert_eq!(of_bytes(length), digest, "{length} bytes");
        }
        let of_numbers = |numbers: &[u64], bytes: &[u8]| {
            let mut hasher = StableHasher::new(2);
            for number in numbers {
                hasher.write_u64(*number);
            }
            if !bytes.is_empty() {
                hasher.write(bytes);
            }
            hasher.finish()
        };
        assert_eq!(of_numbers(&[1, 2, 3], b""), 16_971_649_887_865_286_694);
        assert_eq!(of_numbers(&[1], b"ab"), 438_896_498_711_128_789);
    }

    #[test]
    fn lasting_digests_never_change_whatever_is_hashed() {
        assert_eq!(digest_of(0, "e-1"), 14_182_310_648_284_357_446);
        assert_eq!(digest_of(0, &Some("x")), 13_961_113_652_928_948_769);
        assert_eq!(digest_of(0, &EventId::of("e-1")), digest_of(0, "e-1"), "a name is hashed like its text");
        let bytes: Vec<u8> = (1..=20).collect();
        for (length, digest) in [
            (0, 8_354_999_699_889_512_011),
            (7, 1_149_120_866_083_081_455),
            (8, 12_368_269_765_930_041_597),
            (9, 4_545_320_127_916_715_954),
            (20, 7_863_319_617_569_033_552),
        ] {
            let mut hasher = LastingHasher::new(5);
            hasher.write(&bytes[..length]);
            assert_eq!(hasher.finish(), digest, "{length} bytes");
        }
    }

    #[test]
    fn quick_digests_depend_on_every_byte_its_place_and_the_seed() {
        let text: Vec<u8> = (1..=70).collect();
        let mut seen = std::collections::BTreeSet::new();
        let mut is_new = |digest: u64| assert!(seen.insert(digest), "{digest:x} was met before");
        for length in 0..=text.len() {
            is_new(StableHasher::digest(1, &text[..length]));
            is_new(StableHasher::digest(2, &text[..length]));
            for index in 0..length {
                let mut changed = text[..length].to_vec();
                changed[index] ^= 0x80;
                is_new(StableHasher::digest(1, &changed));
            }
        }
        for numbers in [&[1_u64, 2][..], &[2, 1], &[1], &[1, 0], &[0, 1], &[1, 2, 0], &[0, 1, 2]] {
            let mut hasher = StableHasher::new(1);
            for number in numbers {
                hasher.write_u64(*number);
            }
            is_new(hasher.finish());
        }
        is_new(StableHasher::digest(1, &("a", "bc")));
        is_new(StableHasher::digest(1, &("ab", "c")));
        is_new(StableHasher::digest(1, &(7_u64, "ab")));
        is_new(StableHasher::digest(1, &("ab", 7_u64)));
    }

    #[test]
    fn digests_depend_on_every_byte_and_on_the_seed() {
        let base = digest_of(1, "account");
        assert_eq!(base, digest_of(1, "account"));
        assert_ne!(base, digest_of(2, "account"));
        assert_ne!(base, digest_of(1, "accounu"));
        assert_ne!(digest_of(0, &("a", "bc")), digest_of(0, &("ab", "c")));
    }
}
