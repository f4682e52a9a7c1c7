//! The string type behind all names. Names are copied into every frame and record, and are the keys of many maps.
//!
//! Most names are short, and are stored inline: copying them touches no reference count, and comparing them follows no pointer.
//! A long name is shared, and its first bytes are also stored inline, which decides nearly every comparison.

use std::{
    cmp::Ordering,
    hash::{Hash, Hasher},
    ops::Deref,
};

use arcstr::ArcStr;

/// How many bytes are stored inline.
const INLINE_BYTES_MAX: usize = 23;

/// A string with an inline prefix. Its order, equality and hash are those of the `str`.
#[derive(Clone, PartialEq, Eq)]
pub(crate) struct Text {
    /// The first bytes, padded with zeros, and then the length. For a long text, the length is one more than fits.
    head: [u8; INLINE_BYTES_MAX + 1],
    long: Option<ArcStr>,
}

impl Text {
    /// Returns one of the three words of `head`. It is big-endian, so words are ordered as their bytes are.
    #[inline]
    fn word(&self, index: usize) -> u64 {
        u64::from_be_bytes(self.head.as_chunks().0[index])
    }
}

impl From<&str> for Text {
    fn from(text: &str) -> Self {
        let mut head = [0; INLINE_BYTES_MAX + 1];
        let inline = text.len().min(INLINE_BYTES_MAX);
        head[..inline].copy_from_slice(&text.as_bytes()[..inline]);
        head[INLINE_BYTES_MAX] = text.len().min(INLINE_BYTES_MAX + 1) as u8;
        Self { head, long: (inline < text.len()).then(|| text.into()) }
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
            None => unsafe { str::from_utf8_unchecked(&self.head[..usize::from(self.head[INLINE_BYTES_MAX])]) },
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
        let cmp_word = |index| self.word(index).cmp(&other.word(index));
        let by_head = cmp_word(0).then_with(|| cmp_word(1)).then_with(|| cmp_word(2));
        // Equal heads include equal lengths, so either both texts are short and the same, or both are long.
        by_head.then_with(|| match (&self.long, &other.long) {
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
            (0..=INLINE_BYTES_MAX + 2).flat_map(|length| endings.map(|ending| "a".repeat(length) + ending)).collect();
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
