//! Decodes the text files of users, including the encodings that editors on Windows write.
//!
//! An editor may put a byte-order mark before a text, write UTF-16, and end lines with two characters. [`decode`] gives
//! the same text for all of them, and refuses the rest with the reason and what to do. Every file that a user wrote is
//! read through it. [`unmarked`] is for code that accepts only UTF-8, such as the server.

use std::str;

/// Why bytes are not valid text.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum NotText {
    /// A byte that is not UTF-8, most likely a character in some older encoding.
    #[error("line {line} holds the byte 0x{byte:02X}, which is not UTF-8; save the file as UTF-8")]
    Encoding {
        /// Counted from 1.
        line: usize,
        /// The first invalid byte.
        byte: u8,
    },
    /// The file has the byte-order mark of UTF-16, but is not valid UTF-16.
    #[error("it begins as UTF-16 and does not go on so; save the file as UTF-8")]
    Utf16,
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
    let text = match bytes {
        [0xFF, 0xFE, rest @ ..] => decode_utf16(rest, u16::from_le_bytes)?,
        [0xFE, 0xFF, rest @ ..] => decode_utf16(rest, u16::from_be_bytes)?,
        [0xEF, 0xBB, 0xBF, rest @ ..] => decode_utf8(rest)?.to_owned(),
        _ => decode_utf8(bytes)?.to_owned(),
    };
    if let Some(at) = text.find('\0') {
        return Err(NotText::Binary { line: line_at(text.as_bytes(), at) });
    }
    Ok(if text.contains('\r') { text.replace("\r\n", "\n") } else { text })
}

/// The text is in an encoding that is not accepted.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("is encoded as {0}, where only UTF-8 is read")]
pub struct Foreign(&'static str);

/// Strips the byte-order mark of UTF-8, if there is one. Other marks are refused with the name of their encoding, since the
/// error would otherwise only say that the first character is wrong.
pub fn unmarked(text: &[u8]) -> Result<&[u8], Foreign> {
    match text {
        // UTF-32 is checked first, because its little-endian mark begins with that of UTF-16.
        [0xFF, 0xFE, 0, 0, ..] | [0, 0, 0xFE, 0xFF, ..] => Err(Foreign("UTF-32")),
        [0xFF, 0xFE, ..] | [0xFE, 0xFF, ..] => Err(Foreign("UTF-16")),
        [0xEF, 0xBB, 0xBF, text @ ..] | text => Ok(text),
    }
}

fn decode_utf8(bytes: &[u8]) -> Result<&str, NotText> {
    str::from_utf8(bytes).map_err(|error| {
        let at = error.valid_up_to();
        NotText::Encoding { line: line_at(bytes, at), byte: bytes[at] }
    })
}

fn decode_utf16(bytes: &[u8], to_unit: fn([u8; 2]) -> u16) -> Result<String, NotText> {
    let (pairs, rest) = bytes.as_chunks::<2>();
    if !rest.is_empty() {
        return Err(NotText::Utf16);
    }
    char::decode_utf16(pairs.iter().map(|pair| to_unit(*pair))).collect::<Result<_, _>>().map_err(|_| NotText::Utf16)
}

fn line_at(bytes: &[u8], at: usize) -> usize {
    bytes[..at].split(|byte| *byte == b'\n').count()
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
        assert_eq!(decode(b"a\nZo\xEB\n"), Err(NotText::Encoding { line: 2, byte: 0xEB }));
        assert_eq!(decode(b"a\n\nb\0c"), Err(NotText::Binary { line: 3 }));
        assert_eq!(decode(&[0xFF, 0xFE, 0x41]), Err(NotText::Utf16));
        assert_eq!(decode(&[0xFF, 0xFE, 0x00, 0xD8]), Err(NotText::Utf16));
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
        for (text, name) in
            [(&b"\xFF\xFE{\0"[..], "UTF-16"), (b"\xFE\xFF\0{", "UTF-16"), (b"\xFF\xFE\0\0{\0\0\0", "UTF-32")]
        {
            assert_eq!(unmarked(text), Err(Foreign(name)));
        }
    }
}
