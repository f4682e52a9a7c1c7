//! Percent-encoding and decoding of the parts of a URI.

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};

/// All but what RFC 3986 leaves unreserved.
const RESERVED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.').remove(b'~');

/// Encodes a text as one segment of a path, or as one value of a query.
pub fn encoded(text: &str) -> String {
    utf8_percent_encode(text, RESERVED).to_string()
}

/// Decodes a segment of a path. `None` if an escape is cut short, or if the text is not UTF-8.
pub fn decoded(text: &str) -> Option<String> {
    let is_digit = |byte: Option<&u8>| byte.is_some_and(u8::is_ascii_hexdigit);
    let mut escapes = text.split('%').skip(1).map(str::as_bytes);
    if escapes.any(|escape| !is_digit(escape.first()) || !is_digit(escape.get(1))) {
        return None;
    }
    percent_decode_str(text).decode_utf8().ok().map(Into::into)
}

/// Decodes a name or a value of a query, where forms write a space as `+`.
pub fn decoded_field(text: &str) -> Option<String> {
    decoded(&text.replace('+', " "))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn texts_go_there_and_back() {
        for text in ["acc-7", "acc 7/ä", "$service/x?&=#%", "a+b", "~._-"] {
            assert_eq!(decoded(&encoded(text)).as_deref(), Some(text));
            assert_eq!(decoded_field(&encoded(text)).as_deref(), Some(text));
        }
        assert_eq!(encoded("a/b ~ä"), "a%2Fb%20~%C3%A4");
    }

    #[test]
    fn a_plus_is_a_space_in_a_query_alone() {
        assert_eq!(decoded_field("a+b%2B").as_deref(), Some("a b+"));
        assert_eq!(decoded("a+b").as_deref(), Some("a+b"));
    }

    #[test]
    fn what_no_browser_writes_is_refused() {
        for broken in ["%", "%4", "%zz", "%+1", "a%4%20", "%ff"] {
            assert_eq!(decoded(broken), None, "{broken}");
            assert_eq!(decoded_field(broken), None, "{broken}");
        }
    }
}
