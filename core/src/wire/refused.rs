//! Errors that name the request that they answer, so that no client waits for ever.
//!
//! A message that cannot be decoded may still contain request numbers. They are searched for in its text, which may not
//! even be JSON: a `NaN` in the data of a publish hides neither its `request` nor those of the other frames.

use serde_json::value::RawValue;

use super::{DecodeError, Error, ErrorCode, ToBus};
use crate::names::Position;

impl ToBus {
    /// The request number or position by which a response refers to this frame.
    pub fn asked(&self) -> Asked {
        let request = |request| Asked { request: Some(request), position: None };
        let position = |position| Asked { request: None, position: Some(position) };
        match self {
            Self::Publish(publish) => request(publish.request),
            Self::Read(read) => request(read.request),
            Self::Rebuild(rebuild) => request(rebuild.request),
            Self::Credit(credit) => Asked { request: credit.request, position: None },
            Self::Complete(complete) => position(complete.position),
            Self::Nack(nack) => position(nack.position),
            Self::Extend(extend) => position(extend.position),
            Self::Hello(_) | Self::Ready(_) | Self::Ping(_) | Self::Bye(_) => Asked::default(),
        }
    }

    /// The errors for a message that [`decode`](Self::decode) refused: at least one, and one for each request number or position
    /// in it. A message is accepted as a whole or not at all, so its valid frames get an error too.
    pub fn refuse(text: &str, why: &DecodeError) -> Vec<Error> {
        let is_array = text.trim_start().starts_with('[') && !matches!(why, DecodeError::TooLarge { .. });
        let parts = if is_array { serde_json::from_str::<Vec<&RawValue>>(text).ok() } else { None };
        let mut refused = Vec::new();
        let mut has_unnumbered = false;
        // Errors without a number cannot be told apart, so only the first of them is kept.
        let mut refuse = |error: Error, asked: Asked| {
            let is_unnumbered = asked == Asked::default();
            if !(is_unnumbered && has_unnumbered) {
                refused.push(asked.answer(error));
            }
            has_unnumbered |= is_unnumbered;
        };
        if let Some(parts) = parts {
            for part in parts {
                let asked = scan_numbers(part.get()).first().copied().unwrap_or_default();
                match Self::decode_one(part.get()) {
                    Err(error) => refuse(error.to_frame(), asked),
                    // Nobody waits for a response to this valid frame.
                    Ok(_) if asked == Asked::default() => {}
                    Ok(_) => refuse(sibling_error(why), asked),
                }
            }
        } else {
            for asked in scan_numbers(text).into_iter().filter(|asked| *asked != Asked::default()) {
                refuse(why.to_frame(), asked);
            }
            if refused.is_empty() {
                refused.push(why.to_frame());
            }
        }
        refused
    }
}

/// The error for a valid frame in a message that has an invalid one.
fn sibling_error(why: &DecodeError) -> Error {
    let message = format!("another frame of this message cannot be decoded, so the whole message was ignored: {why}");
    Error::new(ErrorCode::Malformed, message, "send it again without that one")
}

/// The numbers by which a response refers to a frame. Both are `None` if no client waits for a response.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Asked {
    /// The `request` of a publish, a read or a stream.
    pub request: Option<u64>,
    /// The position of a delivery.
    pub position: Option<Position>,
}

impl Asked {
    /// An error that names them, unless it names something already.
    pub fn answer(self, error: Error) -> Error {
        Error { request: error.request.or(self.request), position: error.position.or(self.position), ..error }
    }
}

/// Scans a possibly invalid message for the `request` and `position` of each frame, going only by brackets and strings.
fn scan_numbers(text: &str) -> Vec<Asked> {
    let bytes = text.as_bytes();
    let frame_depth = if text.trim_start().starts_with('[') { 2 } else { 1 };
    let (mut at, mut depth, mut found) = (0, 0_usize, Vec::new());
    while let Some(byte) = bytes.get(at) {
        match byte {
            b'{' | b'[' => {
                depth += 1;
                if depth == frame_depth && *byte == b'{' {
                    found.push(Asked::default());
                }
            }
            b'}' | b']' => depth = depth.saturating_sub(1),
            b'"' => {
                let end = end_of_string(bytes, at + 1);
                if depth == frame_depth
                    && let Some(asked) = found.last_mut()
                    && let Some(number) = text.get(end + 1..).and_then(number_of_field)
                {
                    match &bytes[at + 1..end] {
                        b"request" => asked.request = Some(number),
                        b"position" => asked.position = Some(Position(number)),
                        _ => {}
                    }
                }
                at = end;
            }
            _ => {}
        }
        at += 1;
    }
    found
}

/// Where the string that begins here is closed.
fn end_of_string(bytes: &[u8], mut at: usize) -> usize {
    while let Some(byte) = bytes.get(at) {
        match byte {
            b'"' => return at,
            b'\\' => at += 2,
            _ => at += 1,
        }
    }
    bytes.len()
}

/// The integer value of a field, given the text after its name.
fn number_of_field(after_name: &str) -> Option<u64> {
    let value = after_name.trim_start().strip_prefix(':')?.trim_start();
    let end = value.find(|it: char| !it.is_ascii_digit()).unwrap_or(value.len());
    let (digits, rest) = value.split_at(end);
    let ends = rest.trim_start().starts_with([',', '}']) || rest.trim_start().is_empty();
    if ends { digits.parse().ok() } else { None }
}

#[cfg(test)]
mod tests {
    use super::{super::FromBus, *};
    use crate::limits;

    /// What is answered to a message that is refused: code, request, position.
    fn refused(text: &str) -> Vec<(ErrorCode, Option<u64>, Option<u64>)> {
        let why = ToBus::decode(text).expect_err("is refused");
        let refused = ToBus::refuse(text, &why);
        refused.iter().map(|it| (it.code, it.request, it.position.map(|position| position.0))).collect()
    }

    #[test]
    fn what_cannot_be_decoded_is_answered_by_its_number() {
        use ErrorCode::{Malformed, UnknownKind};
        let long = "k".repeat(limits::NAME_BYTES_MAX + 1);
        for (text, request, position) in [
            (
                format!(r#"{{"kind":"publish","request":7,"events":[{{"id":"x","type":"T","key":"{long}"}}]}}"#),
                Some(7),
                None,
            ),
            (r#"{"kind":"publish","events":[{"id":"x","data":NaN}],"request" : 8 }"#.to_owned(), Some(8), None),
            (
                r#"{"kind":"publish","events":[{"request":1,"data":"\"request\":2"}],"request":3"#.to_owned(),
                Some(3),
                None,
            ),
            (r#"{"kind":"complete","position":4,"token":{"position":5}}"#.to_owned(), None, Some(4)),
            (r#"{"kind":"read","request":7.5,"what":{}}"#.to_owned(), None, None),
            (r#"{"kind":"read","request":-7,"what":{}}"#.to_owned(), None, None),
            ("\"request\":7".to_owned(), None, None),
            (r#"{"kind":"read","request":7,"what":"\"#.to_owned(), Some(7), None),
        ] {
            assert_eq!(refused(&text), [(Malformed, request, position)], "{text}");
        }
        assert_eq!(refused(r#"{"kind":"dance","request":7}"#), [(UnknownKind, Some(7), None)]);
    }

    #[test]
    fn each_number_of_an_array_is_answered_since_none_of_it_counts() {
        use ErrorCode::{Malformed, UnknownKind};
        let text = r#"[{"kind":"ping","nonce":1},{"kind":"read","request":1,"what":{"keys":{}}},{"kind":"read","request":2},
            {"kind":"dance"},7,{"kind":"nack","position":3,"token":{"term":1,"session":1,"epoch":1,"attempt":1},"reason":""}]"#;
        let (one, two) = ((Malformed, Some(1), None), (Malformed, Some(2), None));
        assert_eq!(refused(text), [one, two, (UnknownKind, None, None), (Malformed, None, Some(3))]);
        assert_eq!(refused(r#"[{"kind":"read","request":1},{"kind":"read","request":2,"what":NaN}]"#), [one, two]);
        assert_eq!(refused("[1,2,3]"), [(Malformed, None, None)]);
        assert_eq!(refused(&"[".repeat(1_000)), [(Malformed, None, None)]);
    }

    #[test]
    fn an_error_names_its_delivery_by_a_position() {
        let frame = FromBus::from(Error { position: Some(Position(4)), ..Error::new(ErrorCode::OutOfTurn, "m", "h") });
        let text = r#"{"kind":"error","code":"out_of_turn","message":"m","help":"h","position":4}"#;
        assert_eq!(frame.encode(), text);
        assert_eq!(FromBus::decode(text).expect("is a frame"), [frame]);
    }
}
