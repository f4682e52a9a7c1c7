//! A parsed JSON value that keeps numbers and strings exactly as they are.

use std::{
    borrow::{Borrow, Cow},
    collections::BTreeMap,
    fmt,
};

use super::{Number, code_unit, measure_escape};

/// Deeper texts are not parsed. No other reader accepts them either.
const DEPTH_MAX: usize = 127;

/// A parsed JSON value. Equality ignores the order of an object's fields, spaces, escape sequences and the way in which a
/// number is written. Of several fields with the same name, the last one counts.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Value<'a> {
    /// `null`
    Null,
    /// `true` or `false`
    Bool(bool),
    /// A number.
    Number(Number<'a>),
    /// A text.
    Text(Text<'a>),
    /// A list.
    List(Vec<Value<'a>>),
    /// An object.
    Object(BTreeMap<Text<'a>, Value<'a>>),
}

/// The characters of a JSON string. Unpaired surrogates are encoded as UTF-8 would if it allowed them, so that two
/// different ones stay different.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Text<'a>(Cow<'a, [u8]>);

impl Text<'_> {
    /// The text, with U+FFFD for what is no character.
    pub fn as_str(&self) -> Cow<'_, str> {
        String::from_utf8_lossy(&self.0)
    }
}

impl Borrow<[u8]> for Text<'_> {
    fn borrow(&self) -> &[u8] {
        &self.0
    }
}

/// Whether two JSON texts have equal values.
pub fn same(one: &str, other: &str) -> bool {
    one == other
        || match (Value::of(one), Value::of(other)) {
            (Some(one), Some(other)) => one == other,
            _ => false,
        }
}

impl<'a> Value<'a> {
    /// Parses a text; `None` if it is not JSON, or too deep.
    pub fn of(text: &'a str) -> Option<Self> {
        let mut reader = Parser { text, at: 0 };
        let value = reader.parse_value(0)?;
        reader.peek().is_none().then_some(value)
    }

    /// The field of an object.
    pub fn get(&self, name: &str) -> Option<&Self> {
        match self {
            Self::Object(fields) => fields.get(name.as_bytes()),
            _ => None,
        }
    }
}

/// Without spaces, an object's fields in the order of their names, numbers as they are written.
impl fmt::Display for Value<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let text = |text: &Text<'_>| serde_json::to_string(&text.as_str()).unwrap_or_default();
        match self {
            Self::Null => f.write_str("null"),
            Self::Bool(truth) => truth.fmt(f),
            Self::Number(number) => f.write_str(number.as_str()),
            Self::Text(this) => f.write_str(&text(this)),
            Self::List(items) => {
                for (index, item) in items.iter().enumerate() {
                    write!(f, "{}{item}", if index == 0 { "[" } else { "," })?;
                }
                f.write_str(if items.is_empty() { "[]" } else { "]" })
            }
            Self::Object(fields) => {
                for (index, (name, field)) in fields.iter().enumerate() {
                    write!(f, "{}{}:{field}", if index == 0 { "{" } else { "," }, text(name))?;
                }
                f.write_str(if fields.is_empty() { "{}" } else { "}" })
            }
        }
    }
}

/// The text with its escape sequences resolved, as people read and search it. The result is no longer JSON.
pub fn unescaped(text: &str) -> Cow<'_, str> {
    if !text.contains('\\') {
        return Cow::Borrowed(text);
    }
    let bytes = text.as_bytes();
    let (mut plain, mut at) = (Vec::with_capacity(bytes.len()), 0);
    while let Some(byte) = bytes.get(at) {
        if *byte == b'\\' {
            let sequence = &bytes[at..];
            let (length, _) = measure_escape(sequence);
            if unescape(sequence, length, &mut plain).is_none() {
                return Cow::Borrowed(text);
            }
            at += length;
        } else {
            plain.push(*byte);
            at += 1;
        }
    }
    Cow::Owned(String::from_utf8_lossy(&plain).into_owned())
}

struct Parser<'a> {
    text: &'a str,
    at: usize,
}

impl<'a> Parser<'a> {
    /// The next byte that is no space.
    fn peek(&mut self) -> Option<u8> {
        let rest = &self.text.as_bytes()[self.at..];
        self.at += rest.iter().take_while(|byte| matches!(byte, b' ' | b'\t' | b'\r' | b'\n')).count();
        self.text.as_bytes().get(self.at).copied()
    }

    fn consume(&mut self, expected: &str) -> Option<()> {
        self.text[self.at..].starts_with(expected).then(|| self.at += expected.len())
    }

    fn parse_value(&mut self, depth: usize) -> Option<Value<'a>> {
        if depth > DEPTH_MAX {
            return None;
        }
        match self.peek()? {
            b'n' => self.consume("null").map(|()| Value::Null),
            b't' => self.consume("true").map(|()| Value::Bool(true)),
            b'f' => self.consume("false").map(|()| Value::Bool(false)),
            b'"' => self.parse_string().map(Value::Text),
            b'[' => {
                let mut items = Vec::new();
                self.parse_items(b']', |reader| {
                    items.push(reader.parse_value(depth + 1)?);
                    Some(())
                })?;
                Some(Value::List(items))
            }
            b'{' => {
                let mut fields = BTreeMap::new();
                self.parse_items(b'}', |reader| {
                    let name = reader.parse_string()?;
                    reader.peek()?;
                    reader.consume(":")?;
                    fields.insert(name, reader.parse_value(depth + 1)?);
                    Some(())
                })?;
                Some(Value::Object(fields))
            }
            _ => {
                let rest = &self.text[self.at..];
                let end = rest.find([',', ']', '}', ' ', '\t', '\r', '\n']).unwrap_or(rest.len());
                self.at += end;
                Number::of(&rest[..end]).map(Value::Number)
            }
        }
    }

    /// Parses a comma-separated list from its opening bracket to `end`, and calls `item` for each element.
    fn parse_items(&mut self, end: u8, mut item: impl FnMut(&mut Self) -> Option<()>) -> Option<()> {
        self.at += 1;
        if self.peek()? != end {
            loop {
                item(self)?;
                match self.peek()? {
                    b',' => {
                        self.at += 1;
                        self.peek()?;
                    }
                    byte if byte == end => break,
                    _ => return None,
                }
            }
        }
        self.at += 1;
        Some(())
    }

    fn parse_string(&mut self) -> Option<Text<'a>> {
        self.consume("\"")?;
        let bytes = self.text.as_bytes();
        let begin = self.at;
        self.at += bytes[begin..].iter().position(|byte| matches!(byte, b'"' | b'\\'))?;
        if bytes[self.at] == b'"' {
            self.at += 1;
            return Some(Text(Cow::Borrowed(&bytes[begin..self.at - 1])));
        }
        let mut text = bytes[begin..self.at].to_vec();
        loop {
            match bytes.get(self.at)? {
                b'"' => {
                    self.at += 1;
                    return Some(Text(Cow::Owned(text)));
                }
                b'\\' => {
                    let sequence = &bytes[self.at..];
                    let (length, _) = measure_escape(sequence);
                    self.at += length;
                    unescape(sequence, length, &mut text)?;
                }
                byte => {
                    text.push(*byte);
                    self.at += 1;
                }
            }
        }
    }
}

/// Appends the character that an escape sequence of this length stands for.
fn unescape(sequence: &[u8], length: usize, text: &mut Vec<u8>) -> Option<()> {
    let Some(first) = code_unit(sequence) else {
        text.push(match sequence.get(1)? {
            b'b' => b'\x08',
            b'f' => b'\x0C',
            b'n' => b'\n',
            b'r' => b'\r',
            b't' => b'\t',
            mark @ (b'"' | b'\\' | b'/') => *mark,
            _ => return None,
        });
        return Some(());
    };
    // An escape of 12 bytes is a surrogate pair: two `\u` escapes of 6 bytes, each with 10 bits of a character above U+FFFF.
    let code = match sequence.get(6..).and_then(code_unit).filter(|_| length == 12) {
        Some(second) => 0x1_0000 + ((u32::from(first) & 0x3FF) << 10 | u32::from(second) & 0x3FF),
        None => u32::from(first),
    };
    match char::from_u32(code) {
        Some(character) => text.extend(character.encode_utf8(&mut [0; 4]).as_bytes()),
        // Half of a character, in the three bytes that it would have.
        None => text.extend([0xE0 | (code >> 12) as u8, 0x80 | (code >> 6 & 0x3F) as u8, 0x80 | (code & 0x3F) as u8]),
    }
    Some(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn texts_say_the_same_however_they_are_written() {
        for (one, other) in [
            (r#"{"a":1,"b":[true,null]}"#, "{ \"b\" : [ true , null ] , \"a\" : 1.0 }"),
            (r#""\u00e9\ud83d\ude00\/""#, "\"é😀/\""),
            ("1.0E10", "10000000000"),
            (r#"{"a":1,"a":2}"#, r#"{"a":2}"#),
            ("[ ]", "[]"),
            (r#""\ud83d""#, r#""\uD83D""#),
        ] {
            assert!(same(one, other), "{one} and {other}");
        }
    }

    #[test]
    fn a_text_is_searched_as_people_read_it() {
        assert_eq!(unescaped(r#"{"a":"Caf\u00e9 \ud83d\ude00 \"1\/2\" C:\\x"}"#), r#"{"a":"Café 😀 "1/2" C:\x"}"#);
        assert_eq!(unescaped(r#""\ud83d!""#), "\"\u{fffd}\u{fffd}\u{fffd}!\"");
        assert!(matches!(unescaped("[1]"), Cow::Borrowed("[1]")));
        assert_eq!(unescaped(r"\x"), r"\x", "no JSON");
    }

    #[test]
    fn what_differs_in_anything_is_told_apart() {
        for (one, other) in [
            ("12345678901234567890123", "12345678901234567890124"),
            ("9007199254740993", "9007199254740992"),
            (r#""\ud83d""#, r#""\ud83e""#),
            (r#""\ud83d""#, r#""\ufffd""#),
            ("1", "\"1\""),
            ("[]", "{}"),
            ("[1,2]", "[2,1]"),
            ("null", "false"),
            (r#"{"a":null}"#, "{}"),
        ] {
            assert!(!same(one, other), "{one} and {other}");
        }
        let deep = |end: &str| format!("{}{end}{}", "[".repeat(200_000), "]".repeat(200_000));
        assert!(!same(&deep("1"), &deep("2")), "and the stack holds");
    }

    #[test]
    fn a_value_is_shown_as_it_was_written() {
        let text = r#"{"b":[1.0E10,12345678901234567890123,"é\n"],"a":{},"c":[]}"#;
        let value = Value::of(text).expect("is JSON");
        assert_eq!(value.to_string(), r#"{"a":{},"b":[1.0E10,12345678901234567890123,"é\n"],"c":[]}"#);
        assert_eq!(value.get("a"), Some(&Value::Object(BTreeMap::new())));
        assert_eq!(value.get("d"), None);
        for wrong in ["", "nul", "[1,]", "{\"a\"}", "\"open", "[1 2]", "1 2", "\"\\x\"", "{a:1}"] {
            assert_eq!(Value::of(wrong), None, "{wrong}");
        }
    }
}
