//! Finds a value in a text, whatever its letter case, its accents, its punctuation and its escapes.

use caseless::Caseless as _;
use unicode_normalization::{UnicodeNormalization as _, char::is_combining_mark};

/// Scripts from here on (Thai, Chinese, …) may put no space between words.
const UNSPACED_FROM: char = '\u{e00}';

/// A value of this many bytes is also found with digits right beside it. A shorter one would be found in ids by chance.
const DISTINCT_BYTES: usize = 8;

/// How deeply escapes may be nested, as with a form in a message, in JSON, in JSON.
const LAYERS_MAX: usize = 5;

/// A text without capitals, accents and punctuation, so that `Ada Lovelace` is found in `user-ada-lovelace`.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Words {
    pub(super) joined: String,
    /// Where words begin and end in it.
    bounds: Vec<usize>,
}

impl Words {
    pub(super) fn of(text: &str) -> Self {
        let text = if text.is_ascii() {
            text.to_ascii_lowercase()
        } else {
            text.nfkd().default_case_fold().nfkd().filter(|letter| !is_combining_mark(*letter)).collect()
        };
        let (mut joined, mut bounds) = (String::new(), vec![0]);
        for word in text.split(|letter: char| !letter.is_alphanumeric()).filter(|word| !word.is_empty()) {
            joined.push_str(word);
            bounds.push(joined.len());
        }
        Self { joined, bounds }
    }

    /// Whether a value occurs with a word boundary at both of its ends.
    fn contain(&self, Self { joined: value, .. }: &Self) -> bool {
        let is_bound = |at: usize| {
            let (before, after) = self.joined.split_at(at);
            let is_unspaced = |letter: char| letter >= UNSPACED_FROM;
            let is_beside_digits = before.ends_with(char::is_numeric) != after.starts_with(char::is_numeric);
            self.bounds.binary_search(&at).is_ok()
                || before.ends_with(is_unspaced)
                || after.starts_with(is_unspaced)
                || (value.len() >= DISTINCT_BYTES && is_beside_digits)
        };
        !value.is_empty()
            && self.joined.contains(value)
            && self.joined.match_indices(value).any(|(at, _)| is_bound(at) && is_bound(at + value.len()))
    }
}

/// A text as it is written, and again after each layer of escapes is removed.
pub(super) struct Decodings(Vec<Words>);

impl Decodings {
    pub(super) fn of(text: &str) -> Self {
        let next =
            |text: &String| text.contains(['\\', '%', '&']).then(|| unescaped(text)).filter(|plain| plain != text);
        Self(std::iter::successors(Some(text.to_owned()), next).take(LAYERS_MAX + 1).map(|it| Words::of(&it)).collect())
    }

    pub(super) fn contain(&self, value: &Words) -> bool {
        self.0.iter().any(|words| words.contain(value))
    }
}

/// What an escape stands for.
enum EscapeValue {
    Byte(u8),
    Letter(char),
}

/// Without the escapes of JSON, URLs, HTML, and the debug output of Rust, Lua and Python.
fn unescaped(mut text: &str) -> String {
    let mut bytes = Vec::with_capacity(text.len());
    while let Some(first) = text.chars().next() {
        let (value, rest) = parse_escape(text).unwrap_or((EscapeValue::Letter(first), &text[first.len_utf8()..]));
        match value {
            EscapeValue::Byte(byte) => bytes.push(byte),
            EscapeValue::Letter(letter) => bytes.extend(letter.encode_utf8(&mut [0; 4]).bytes()),
        }
        text = rest;
    }
    // Bytes that are no UTF-8 are most likely Latin-1.
    let chunks = bytes.utf8_chunks();
    chunks.flat_map(|chunk| chunk.valid().chars().chain(chunk.invalid().iter().copied().map(char::from))).collect()
}

/// Parses the escape at the start of a text. Returns its value and the rest of the text.
///
/// The forms, in the order below: `%41` and `\x41`; `\u{e9}`; `\u00e9`, or a surrogate pair of these; Lua's decimal `\65`,
/// white space such as `\n`, and `\"`; `&#233;` and `&#xe9;`; and named entities such as `&lt;`. Those are all read as `&`,
/// since any punctuation only separates words.
fn parse_escape(text: &str) -> Option<(EscapeValue, &str)> {
    let byte = |(number, rest)| Some((EscapeValue::Byte(u8::try_from(number).ok()?), rest));
    let letter = |number, rest| Some((EscapeValue::Letter(char::from_u32(number)?), rest));
    let enclosed = |text, radix, end| {
        let (number, rest) = digits(text, radix, 1..=7)?;
        letter(number, rest.strip_prefix(end)?)
    };
    let after = |start| text.strip_prefix(start);
    if let Some(rest) = after("%").or(after("\\x")) {
        byte(digits(rest, 16, 2..=2)?)
    } else if let Some(rest) = after("\\u{") {
        enclosed(rest, 16, '}')
    } else if let Some(rest) = after("\\u") {
        let (high, rest) = digits(rest, 16, 4..=4)?;
        letter(high, rest).or_else(|| {
            let (low, rest) = digits(rest.strip_prefix("\\u")?, 16, 4..=4)?;
            Some((EscapeValue::Letter(char::decode_utf16([high as u16, low as u16]).next()?.ok()?), rest))
        })
    } else if let Some(rest) = after("\\") {
        match rest.chars().next()? {
            '0'..='9' => byte(digits(rest, 10, 1..=3)?),
            'n' | 'r' | 't' => Some((EscapeValue::Letter(' '), &rest[1..])),
            plain @ ('\\' | '"' | '/') => Some((EscapeValue::Letter(plain), &rest[1..])),
            _ => None,
        }
    } else if let Some(rest) = after("&#") {
        rest.strip_prefix(['x', 'X']).map_or_else(|| enclosed(rest, 10, ';'), |rest| enclosed(rest, 16, ';'))
    } else {
        let named = ["amp;", "lt;", "gt;", "quot;", "apos;", "nbsp;"];
        Some((EscapeValue::Letter('&'), named.iter().find_map(|name| after("&")?.strip_prefix(name))?))
    }
}

/// Parses the number at the start of a text, if its digit count is within `count`. Returns it and the rest of the text.
fn digits(text: &str, radix: u32, count: std::ops::RangeInclusive<usize>) -> Option<(u32, &str)> {
    let length = text.chars().take(*count.end()).take_while(|digit| digit.is_digit(radix)).count();
    let number = u32::from_str_radix(&text[..length], radix).ok().filter(|_| count.contains(&length))?;
    Some((number, &text[length..]))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_value_is_found_however_it_is_escaped() {
        let value = Words::of("Zoë O'Neil\n𠮷田");
        for text in [
            r#"{"to":"Zo\u00eb O'Neil\n\ud842\udfb7\u7530"}"#,
            r#""{\"to\":\"Zo\\u00eb O'Neil\\n𠮷田\"}""#,
            r"cannot greet Zo\u{eb} O\'Neil\n𠮷田",
            r"b'Zo\xc3\xab O\x27Neil 𠮷田' 'Zo\xeb'",
            r"Zo\195\171 O'Neil\10𠮷田",
            "ZOE O'NEIL 𠮷田",
            "to=Zo%C3%AB+O%2527Neil%0A𠮷田",
            "<b>Zo&#235; O&amp;#x27;Neil&nbsp;𠮷田</b>",
        ] {
            assert!(Decodings::of(text).contain(&value), "{text}");
        }
        assert!(!Decodings::of(r"Zoa O'Neil 𠮷田 \u12 % &#; \ \999 &").contain(&value));
        assert!(Decodings::of(r#""C:\\new 100%25""#).contain(&Words::of(r"C:\new 100%25")));
    }
}
