//! The text of a name. Names are copied into every frame and record, and maps are keyed by them everywhere.
//!
//! Most are short, and stand in place: copying them touches no counter, and comparing them follows no pointer. A long one
//! is shared, and its beginning stands in place, which decides nearly every comparison.

use std::{
    cmp::Ordering,
    hash::{Hash, Hasher},
    ops::Deref,
};

use arcstr::ArcStr;

/// How many bytes stand in place.
const SHORT_BYTES_MAX: usize = 23;

/// Its order, equality and hash are those of the `str`.
#[derive(Clone, PartialEq, Eq)]
pub(crate) struct Text {
    /// The first bytes, filled up with zeros, and then the length; all long texts count as one byte more than fits.
    head: [u8; SHORT_BYTES_MAX + 1],
    long: Option<ArcStr>,
}

impl Text {
    #[inline]
    fn word(&self, index: usize) -> u64 {
        u64::from_be_bytes(self.head.as_chunks().0[index])
    }
}

impl From<&str> for Text {
    fn from(text: &str) -> Self {
        let mut head = [0; SHORT_BYTES_MAX + 1];
        let kept = text.len().min(SHORT_BYTES_MAX);
        head[..kept].copy_from_slice(&text.as_bytes()[..kept]);
        head[SHORT_BYTES_MAX] = text.len().min(SHORT_BYTES_MAX + 1) as u8;
        Self { head, long: (kept < text.len()).then(|| text.into()) }
    }
}

impl Deref for Text {
    type Target = str;

    #[inline]
    #[expect(unsafe_code, reason = "checking the bytes at every use would cost more than is saved")]
    fn deref(&self) -> &str {
        match &self.long {
            Some(long) => long,
            // SAFETY: without a long text, `from` has copied a whole `str` of this length, and nothing changes it.
            None => unsafe { str::from_utf8_unchecked(&self.head[..usize::from(self.head[SHORT_BYTES_MAX])]) },
        }
    }
}

impl PartialOrd for Text {
    #[inline]
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl Ord for Text {
    #[inline]
    fn cmp(&self, other: &Self) -> Ordering {
        let words = |index| self.word(index).cmp(&other.word(index));
        words(0).then_with(|| words(1)).then_with(|| words(2)).then_with(|| match (&self.long, &other.long) {
            (Some(one), Some(other)) if !ArcStr::ptr_eq(one, other) => one.cmp(other),
            _ => Ordering::Equal,
        })
    }
}

impl Hash for Text {
    #[inline]
    fn hash<H: Hasher>(&self, state: &mut H) {
        (**self).hash(state);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::digest::digest_of;

    #[test]
    fn order_equality_and_hash_are_those_of_the_text() {
        let endings = ["", "\0", "a", "b", "ab", "é", "\u{10ffff}"];
        let texts: Vec<String> =
            (0..=SHORT_BYTES_MAX + 2).flat_map(|length| endings.map(|ending| "a".repeat(length) + ending)).collect();
        for a in texts.iter().map(String::as_str) {
            let one = Text::from(a);
            for b in texts.iter().map(String::as_str) {
                let other = Text::from(b);
                assert_eq!((one.cmp(&other), one == other), (a.cmp(b), a == b), "{a:?} and {b:?}");
            }
            assert_eq!((&*one, digest_of(0, &one)), (a, digest_of(0, a)));
            assert_eq!(one.cmp(&one.clone()), Ordering::Equal);
        }
    }
}
