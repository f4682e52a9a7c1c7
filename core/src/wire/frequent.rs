//! Fast encoders for the two frames that the bus sends for every event of a backlog. They write the same bytes as serde, but
//! do not scan the names of fields for characters to escape.

use serde::Serialize;

use super::{Completed, Deliver, Token};
use crate::event::Event;

pub(super) fn deliver(Deliver { token, previous, event }: &Deliver, out: &mut Vec<u8>) {
    let Token { term, session, epoch, attempt } = token;
    let Event { position, id, event_type, key, version, correlation, causation, time, source, data, attributes } =
        &**event;
    write_value(out, r#"{"kind":"deliver","token":{"term":"#, term);
    write_value(out, r#","session":"#, session);
    write_value(out, r#","epoch":"#, epoch);
    write_value(out, r#","attempt":"#, attempt);
    write_value(out, r#"},"previous":"#, previous);
    write_value(out, r#","event":{"position":"#, position);
    write_text(out, r#","id":"#, id.as_str());
    write_text(out, r#","type":"#, event_type.as_str());
    write_text(out, r#","key":"#, key.as_str());
    write_value(out, r#","version":"#, version);
    write_text(out, r#","correlation":"#, correlation.as_str());
    if let Some(causation) = causation {
        write_text(out, r#","causation":"#, causation.as_str());
    }
    write_value(out, r#","time":"#, time);
    write_text(out, r#","source":"#, source.as_str());
    write_value(out, r#","data":"#, data);
    if !attributes.is_empty() {
        write_value(out, r#","attributes":"#, attributes);
    }
    out.extend_from_slice(b"}}");
}

pub(super) fn completed(Completed { position, already, produced }: &Completed, out: &mut Vec<u8>) {
    write_value(out, r#"{"kind":"completed","position":"#, position);
    write_value(out, r#","already":"#, already);
    if !produced.is_empty() {
        write_value(out, r#","produced":"#, produced);
    }
    out.push(b'}');
}

#[inline]
fn write_value(out: &mut Vec<u8>, prefix: &str, value: &impl Serialize) {
    out.extend_from_slice(prefix.as_bytes());
    let result = serde_json::to_writer(out, value);
    debug_assert!(result.is_ok(), "frames are plain data: {result:?}");
}

#[inline]
fn write_text(out: &mut Vec<u8>, prefix: &str, text: &str) {
    // Without an early exit, the compiler can vectorise this check.
    let needs_escapes = text.bytes().fold(false, |any, byte| any | matches!(byte, ..b' ' | b'"' | b'\\'));
    if needs_escapes {
        return write_value(out, prefix, &text);
    }
    out.extend_from_slice(prefix.as_bytes());
    out.push(b'"');
    out.extend_from_slice(text.as_bytes());
    out.push(b'"');
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::wire::FromBus;

    fn is_written_as_by_serde<T: Serialize + serde::de::DeserializeOwned + Into<FromBus>>(body: &Value) {
        let body: T = serde_json::from_str(&body.to_string()).unwrap();
        let (fields, frame) = (serde_json::to_string(&body).unwrap(), body.into());
        assert_eq!(frame.encode(), format!(r#"{{"kind":"{}",{}"#, frame.kind(), &fields[1..]));
    }

    #[test]
    fn a_delivery_is_written_as_by_serde_whatever_its_names_hold() {
        for character in (' '..='~').chain(['ë', '\u{2028}', '🎻']) {
            let name = |field: &str| format!("{field}{}{character}", "-".repeat(character as usize % 40));
            let mut body = json!({
                "token": {"term": 1, "session": 2, "epoch": u64::MAX, "attempt": 4},
                "previous": 5,
                "event": {
                    "position": 7, "id": name("i"), "type": name("t"), "key": name("k"), "version": 6,
                    "correlation": name("c"), "time": crate::WallTime(8), "source": name("s"), "data": [name("d")],
                },
            });
            is_written_as_by_serde::<Deliver>(&body);
            body["event"]["causation"] = name("a").into();
            body["event"]["attributes"] = json!({"tenant": name("n")});
            is_written_as_by_serde::<Deliver>(&body);
        }
    }

    #[test]
    fn a_completion_is_written_as_by_serde() {
        let produced = json!([{"id": "e", "key": "k", "version": 1, "position": 3, "time": crate::WallTime(8)}]);
        is_written_as_by_serde::<Completed>(&json!({"position": 2, "already": false}));
        is_written_as_by_serde::<Completed>(&json!({"position": 2, "already": true, "produced": produced}));
    }
}
