//! Decodes the text files of users, including the encodings that editors on Windows write.
//!
//! An editor may put a byte-order mark before a text, write UTF-16, and end lines with two characters. [`decode`] gives
//! the same text for all of them, and refuses the rest with the reason and what to do. Every file that a user wrote is
//! read through it. [`unmarked`] is for code that accepts only UTF-8, such as the server.

use encoding_rs::{DecoderResult, Encoding, UTF_8};

/// Why bytes are not valid text.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum NotText {
    /// Most likely a character in some older encoding.
    #[error("line {line} is not {encoding}; save the file as UTF-8")]
    Malformed {
        /// Counted from 1.
        line: usize,
        /// UTF-8, or what the byte-order mark says.
        encoding: &'static str,
    },
    /// A binary file, or UTF-16 without a byte-order mark.
    #[error("line {line} holds a zero byte, as binary files and unmarked UTF-16 do; give a text, saved as UTF-8")]
    Binary {
        /// Counted from 1.
        line: usize,
    },
}

/// For code that reads and decodes a file in one step.
impl From<NotText> for std::io::Error {
    fn from(error: NotText) -> Self {
        Self::new(std::io::ErrorKind::InvalidData, error)
    }
}

/// Decodes a file into text without a byte-order mark, and with `\n` as its line ending.
pub fn decode(bytes: &[u8]) -> Result<String, NotText> {
    let mut decoder = UTF_8.new_decoder();
    let room = decoder.max_utf8_buffer_length_without_replacement(bytes.len()).expect("the bytes fit into memory");
    let mut text = String::with_capacity(room);
    let (result, _) = decoder.decode_to_string_without_replacement(bytes, &mut text, true);
    if let Some((before, _)) = text.split_once('\0') {
        return Err(NotText::Binary { line: last_line(before) });
    }
    if result != DecoderResult::InputEmpty {
        return Err(NotText::Malformed { line: last_line(&text), encoding: decoder.encoding().name() });
    }
    Ok(text.replace("\r\n", "\n"))
}

/// The text is in an encoding that is not accepted.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("is encoded as {0}, where only UTF-8 is read")]
pub struct Foreign(&'static str);

/// Strips the byte-order mark of UTF-8, if there is one. A mark of UTF-16 is refused with that name, since the
/// error would otherwise only say that the first character is wrong.
pub fn unmarked(text: &[u8]) -> Result<&[u8], Foreign> {
    match Encoding::for_bom(text) {
        None => Ok(text),
        Some((encoding, length)) if encoding == UTF_8 => Ok(&text[length..]),
        Some((encoding, _)) => Err(Foreign(encoding.name())),
    }
}

/// The number of the line in which the text ends.
fn last_line(text: &str) -> usize {
    text.split('\n').count()
}

#[cfg(test)]
mod tests {
    use super::*;

    const CLEAN: &str = "name = \"Zoë\"\n\n  two\n";

    fn utf16_of(text: &str, mark: char, bytes: fn(u16) -> [u8; 2]) -> Vec<u8> {
        format!("{mark}{text}").encode_utf16().flat_map(bytes).collect()
    }

    #[test]
    fn a_text_is_the_same_however_an_editor_saved_it() {
        let windows = CLEAN.replace('\n', "\r\n");
        for saved in [
            CLEAN.as_bytes().to_vec(),
            windows.as_bytes().to_vec(),
            format!("\u{feff}{CLEAN}").into_bytes(),
            format!("\u{feff}{windows}").into_bytes(),
            utf16_of(&windows, '\u{feff}', u16::to_le_bytes),
            utf16_of(CLEAN, '\u{feff}', u16::to_be_bytes),
        ] {
            assert_eq!(decode(&saved).as_deref(), Ok(CLEAN));
        }
        assert_eq!(decode(b"").as_deref(), Ok(""));
    }

    #[test]
    fn what_is_no_text_is_refused_with_its_place_and_the_cure() {
        let malformed = |line, encoding| Err(NotText::Malformed { line, encoding });
        assert_eq!(decode(b"\xEF\xBF\xBD\n\n\xC3"), malformed(3, "UTF-8"));
        assert_eq!(decode(b"\xFF\xFE\0\0{\0\0\0"), Err(NotText::Binary { line: 1 }), "is UTF-32");
        assert_eq!(decode(b"a\nZo\xEB\n"), malformed(2, "UTF-8"));
        assert_eq!(decode(b"a\n\nb\0c"), Err(NotText::Binary { line: 3 }));
        assert_eq!(decode(&[0xFF, 0xFE, 0x41]), malformed(1, "UTF-16LE"));
        assert_eq!(decode(&[0xFF, 0xFE, 0x00, 0xD8]), malformed(1, "UTF-16LE"));
        let unmarked: Vec<u8> = CLEAN.replace('ë', "e").encode_utf16().flat_map(u16::to_le_bytes).collect();
        assert_eq!(decode(&unmarked), Err(NotText::Binary { line: 1 }));
        for error in [decode(b"\xEB"), decode(b"\0"), decode(&[0xFF, 0xFE, 0x41])] {
            assert!(error.unwrap_err().to_string().ends_with("UTF-8"));
        }
    }

    #[test]
    fn a_mark_of_utf_8_is_passed_over_and_others_are_named() {
        assert_eq!(unmarked(b"\xEF\xBB\xBF{}"), Ok(&b"{}"[..]));
        assert_eq!(unmarked(b"{}"), Ok(&b"{}"[..]));
        assert_eq!(unmarked(b""), Ok(&b""[..]));
        assert_eq!(unmarked(b"\xFF\xFE{\0"), Err(Foreign("UTF-16LE")));
        assert_eq!(unmarked(b"\xFE\xFF\0{"), Err(Foreign("UTF-16BE")));
    }
}
