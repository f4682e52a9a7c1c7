//! Inspects JSON texts without changing them.
//!
//! Every reader must be able to read what is in the log, and valid syntax is not enough for that: `"\ud83d"` is half of
//! a character, `1e400` does not fit into the numbers of most languages, and readers limit the depth. [`flaw`] finds
//! the first such place. Logs from before this rule may contain such texts: [`readable`] reads them.
//!
//! Numbers are compared as decimals ([`Number`]), never as binary fractions, so that no digit is lost.

mod number;
mod pretty;
mod value;

use std::{borrow::Cow, fmt, ops::ControlFlow, ops::Range};

pub use number::Number;
pub use pretty::pretty;
pub use value::{Value, same, unescaped};

use crate::limits::DATA_DEPTH_MAX;

/// The escape that replaces half of a surrogate pair where a text must be read anyway.
const REPLACEMENT: &str = "\\ufffd";

/// The number that replaces one that is too large for readers.
const LARGEST_NUMBER: &str = "1.7976931348623157e308";

/// No number with fewer digits than this and without an exponent is too large.
const DIGITS_SAFE: usize = 300;

/// What in a text cannot be read by everyone.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Flaw {
    /// One half of a surrogate pair without the other.
    HalfCharacter,
    /// A number beyond what 64 bits of floating point hold.
    HugeNumber,
    /// Too many levels of lists and objects.
    TooDeep,
}

/// The first place of a text that cannot be read by everyone.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Unreadable {
    /// What is wrong there.
    pub flaw: Flaw,
    /// The line, from 1.
    pub line: usize,
    /// The character of the line, from 1.
    pub column: usize,
    /// The text at that place, shortened.
    pub found: String,
}

impl fmt::Display for Unreadable {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { flaw, line, column, found } = self;
        let place = format_args!("at line {line} column {column}");
        match flaw {
            Flaw::HalfCharacter => write!(
                f,
                "has half of a character, {found}, {place}: a text was cut in the middle of one; cut it between characters"
            ),
            Flaw::HugeNumber => {
                write!(
                    f,
                    "has the number {found} {place}, which is larger than readers take (1.8e308); send it as a text"
                )
            }
            Flaw::TooDeep => write!(
                f,
                "is nested deeper than {DATA_DEPTH_MAX} levels {place}; flatten it, or send the inner part as a text"
            ),
        }
    }
}

/// At most this many bytes of the unreadable text are shown.
const SHOWN_MAX: usize = 24;

/// The first place of a JSON text that some reader cannot take; none if everyone can read it.
pub fn flaw(text: &str) -> Option<Unreadable> {
    let mut first = None;
    scan_flaws(text, |at, flaw| {
        first = Some((at, flaw));
        ControlFlow::Break(())
    });
    let (at, flaw) = first?;
    let before = &text[..at.start];
    let line_start = before.rfind('\n').map_or(0, |end| end + 1);
    let found = &text[at];
    let found = if found.len() > SHOWN_MAX { format!("{}…", &found[..SHOWN_MAX]) } else { found.to_owned() };
    Some(Unreadable {
        flaw,
        line: before.matches('\n').count() + 1,
        column: before[line_start..].chars().count() + 1,
        found,
    })
}

/// The text in a form that everyone can read: U+FFFD replaces half of a character, and the largest number replaces a
/// larger one. A text without such flaws, as nearly all are, is borrowed unchanged. Excess depth is not repaired.
pub fn readable(text: &str) -> Cow<'_, str> {
    let (mut fixed, mut copied) = (String::new(), 0);
    scan_flaws(text, |at, flaw| {
        let replacement = match flaw {
            Flaw::HalfCharacter => REPLACEMENT.to_owned(),
            Flaw::HugeNumber if text[at.clone()].starts_with('-') => format!("-{LARGEST_NUMBER}"),
            Flaw::HugeNumber => LARGEST_NUMBER.to_owned(),
            Flaw::TooDeep => return ControlFlow::Continue(()),
        };
        fixed.push_str(&text[copied..at.start]);
        fixed.push_str(&replacement);
        copied = at.end;
        ControlFlow::Continue(())
    });
    if copied == 0 {
        return Cow::Borrowed(text);
    }
    fixed.push_str(&text[copied..]);
    Cow::Owned(fixed)
}

/// The text on one line, for formats with one value per line. This is needed because a payload keeps its original
/// text, including line breaks between tokens. JSON strings contain none, so they are not affected.
pub fn one_line(text: String) -> String {
    if text.contains('\n') || text.contains('\r') { text.replace(['\r', '\n'], " ") } else { text }
}

/// Calls `report` for every flaw of a syntactically valid text. Each reported range is ASCII.
fn scan_flaws(text: &str, mut report: impl FnMut(Range<usize>, Flaw) -> ControlFlow<()>) {
    let bytes = text.as_bytes();
    let (mut at, mut depth) = (0, 0_usize);
    while let Some(byte) = bytes.get(at) {
        let begin = at;
        let flaw = match byte {
            b'"' => {
                at += 1;
                while let Some(byte) = bytes.get(at) {
                    match byte {
                        b'"' => break,
                        b'\\' => {
                            let (length, half) = measure_escape(&bytes[at..]);
                            if half && report(at..at + length, Flaw::HalfCharacter).is_break() {
                                return;
                            }
                            at += length;
                        }
                        _ => at += 1,
                    }
                }
                at += 1;
                None
            }
            b'[' | b'{' => {
                at += 1;
                depth += 1;
                // This is reported once for each place where the limit is exceeded.
                (depth == DATA_DEPTH_MAX + 1).then_some(Flaw::TooDeep)
            }
            b']' | b'}' => {
                at += 1;
                depth = depth.saturating_sub(1);
                None
            }
            b'-' | b'0'..=b'9' => {
                let is_number = |byte: &u8| matches!(byte, b'0'..=b'9' | b'+' | b'-' | b'.' | b'e' | b'E');
                at += bytes[at..].iter().take_while(|byte| is_number(byte)).count();
                is_huge(&text[begin..at]).then_some(Flaw::HugeNumber)
            }
            _ => {
                at += 1;
                None
            }
        };
        if flaw.is_some_and(|flaw| report(begin..at, flaw).is_break()) {
            return;
        }
    }
}

/// The length of the escape sequence at the start of `bytes`, and whether it is an unpaired surrogate.
///
/// An escape such as `\n` has 2 bytes, and `\u00e9` has 6. A high surrogate (`D800` to `DBFF`) and a low one after it
/// (`DC00` to `DFFF`) form one character, and count as one escape of 12 bytes.
fn measure_escape(bytes: &[u8]) -> (usize, bool) {
    match code_unit(bytes) {
        None => (2, false),
        Some(0xD800..=0xDBFF) => match bytes.get(6..).and_then(code_unit) {
            Some(0xDC00..=0xDFFF) => (12, false),
            _ => (6, true),
        },
        Some(0xDC00..=0xDFFF) => (6, true),
        Some(_) => (6, false),
    }
}

/// The UTF-16 code unit of an escape such as `\u00e9` at the start of `bytes`, if there is one.
fn code_unit(bytes: &[u8]) -> Option<u16> {
    let digits = bytes.strip_prefix(b"\\u")?.first_chunk::<4>()?;
    digits.iter().try_fold(0, |number, digit| Some(number << 4 | char::from(*digit).to_digit(16)? as u16))
}

fn is_huge(number: &str) -> bool {
    let may_overflow = number.len() > DIGITS_SAFE || number.bytes().any(|byte| matches!(byte, b'e' | b'E'));
    may_overflow && serde_json::from_str::<f64>(number).is_err()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn reported(text: &str) -> Option<String> {
        flaw(text).map(|unreadable| unreadable.to_string())
    }

    #[test]
    fn half_a_character_is_found_with_its_place() {
        let cut = "{\n \"näme\": \"Ann \\ud83d\"}";
        let found = flaw(cut).expect("has half of one");
        assert_eq!((found.flaw, found.line, found.column, &*found.found), (Flaw::HalfCharacter, 2, 15, "\\ud83d"));
        for half in [r#""\ude00""#, r#""\ud83d\ud83d\ude00""#, r#"{"\uD83D":1}"#, r#""\ud83d\n""#, r#""\\\ud83d""#] {
            assert_eq!(flaw(half).expect(half).flaw, Flaw::HalfCharacter, "{half}");
            assert!(serde_json::from_str::<serde_json::Value>(half).is_err(), "{half}");
        }
        for whole in [r#""\ud83d\ude00""#, r#""\\ud83d""#, r#""😀 \u00e9 \"\\""#, r#"["\\", "\\\\ud83d"]"#] {
            assert_eq!(reported(whole), None, "{whole}");
        }
    }

    #[test]
    fn a_number_that_no_reader_takes_is_found() {
        let digits = "9".repeat(400);
        for huge in ["1e400", "-1E+309", "[1,1e999]", &digits, "1.8e308"] {
            assert_eq!(flaw(huge).expect(huge).flaw, Flaw::HugeNumber, "{huge}");
        }
        let fraction = format!("0.{digits}");
        for right in ["1e308", LARGEST_NUMBER, "1e-400", "0e999", &digits[..300], &fraction, r#""1e400""#] {
            assert_eq!(reported(right), None, "{right}");
        }
        assert!(reported("[1,1e999]").expect("is huge").contains("the number 1e999 at line 1 column 4"));
    }

    #[test]
    fn depth_is_that_of_brackets_outside_of_texts() {
        let nested = |depth: usize| format!("{}1{}", "[".repeat(depth), "]".repeat(depth));
        assert_eq!(reported(&nested(100)), None);
        assert!(reported(&nested(101)).expect("is deeper").contains("column 101"));
        assert_eq!(reported(&format!("[\"\\\"{}\"]", "[".repeat(500))), None);
    }

    #[test]
    fn what_an_old_log_holds_is_read_with_a_mark_in_its_place() {
        assert_eq!(readable(r#"["Ann \ud83d",-1e400,2]"#), r#"["Ann \ufffd",-1.7976931348623157e308,2]"#);
        assert!(matches!(readable(r#"{"a":[1,"\ud83d\ude00"]}"#), Cow::Borrowed(_)));
    }

    #[test]
    fn a_text_with_line_breaks_says_the_same_on_one_line() {
        let text = "{\r\n  \"a\": [1,\n 2],\r\"b\": \"c\\n\"}";
        let line = one_line(text.to_owned());
        assert!(line.lines().count() == 1 && !line.contains('\r') && same(&line, text), "{line}");
    }
}
