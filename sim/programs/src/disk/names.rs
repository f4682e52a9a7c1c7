//! Converts between file names, which are arbitrary bytes, and the strings that the tree stores. A byte that is not valid UTF-8
//! becomes one of the last 256 private-use characters. The bytes of those characters themselves are escaped in the same way.

use std::{
    ffi::OsString,
    os::unix::ffi::{OsStrExt as _, OsStringExt as _},
    path::{Path, PathBuf},
};

use serde::{Deserialize as _, Deserializer, Serializer};

const FIRST_ESCAPE: u32 = 0x10_ff00;

fn byte_of(character: char) -> Option<u8> {
    u8::try_from(u32::from(character).checked_sub(FIRST_ESCAPE)?).ok()
}

pub(super) fn escape(bytes: &[u8]) -> String {
    let escaped = |byte: &u8| char::from_u32(FIRST_ESCAPE + u32::from(*byte));
    let mut text = String::with_capacity(bytes.len());
    for chunk in bytes.utf8_chunks() {
        for character in chunk.valid().chars() {
            match byte_of(character) {
                Some(_) => text.extend(character.encode_utf8(&mut [0; 4]).as_bytes().iter().filter_map(escaped)),
                None => text.push(character),
            }
        }
        text.extend(chunk.invalid().iter().filter_map(escaped));
    }
    text
}

pub(super) fn unescape(text: &str) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(text.len());
    for character in text.chars() {
        match byte_of(character) {
            Some(byte) => bytes.push(byte),
            None => bytes.extend(character.encode_utf8(&mut [0; 4]).bytes()),
        }
    }
    bytes
}

pub(super) fn serialize<S: Serializer>(path: &Path, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_str(&escape(path.as_os_str().as_bytes()))
}

pub(super) fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<PathBuf, D::Error> {
    Ok(OsString::from_vec(unescape(&String::deserialize(deserializer)?)).into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_name_comes_back() {
        assert_eq!(escape("/zoë".as_bytes()), "/zoë");
        for [one, other] in (0..=u16::MAX).map(u16::to_be_bytes) {
            for name in [vec![one, other], vec![0xf4, 0x8f, one, other, b'/']] {
                assert_eq!(unescape(&escape(&name)), name);
            }
        }
    }
}
