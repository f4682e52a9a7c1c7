//! The JSON of each kind of frame. Peers of other releases read these bytes, and recorded runs hold them.

use super::{FromBus, ToBus};

const TOKEN: &str = r#"{"term":3,"session":12,"epoch":5,"attempt":1}"#;
const NEW_EVENT: &str = r#"{"id":"e","type":"T","key":"k","expectation":4,"data":{"n":1}}"#;
const EVENT: &str = r#"{"position":17,"id":"e","type":"T","key":"k","version":4,"correlation":"c","time":9,"source":"s","data":{"n":1}}"#;

const TO_BUS: &[(&str, &str)] = &[
    ("hello", r#""service":"s","instance":"i","incarnation":1,"types":["A"],"start":"beginning","credit":2"#),
    (
        "hello",
        r#""service":"s","instance":"i","incarnation":1,"types":["A","$A instead of B"],"start":"now","credit":2,"early":true,"pauses":true,"courier":true,"retry_parked":true,"notes_attempts":true"#,
    ),
    ("hello", r#""service":"s","instance":"i","incarnation":1,"types":["A"],"folds":{"":["A"]},"credit":2"#),
    ("ready", ""),
    ("publish", r#""request":7,"events":[<new>]"#),
    (
        "publish",
        r#""request":7,"events":[<new>],"guards":[{"key":"g","version":2}],"only":{"keys":["g"],"types":["T"]}"#,
    ),
    ("complete", r#""position":17,"token":<token>"#),
    (
        "complete",
        r#""position":17,"token":<token>,"events":[<new>],"guards":[{"key":"g","version":2}],"only":{"keys":["g"],"types":["T"]}"#,
    ),
    ("nack", r#""position":17,"token":<token>,"reason":"r""#),
    ("nack", r#""position":17,"token":<token>,"reason":"r","pause_ms":400,"untried":true"#),
    ("extend", r#""position":17,"token":<token>"#),
    ("extend", r#""position":17,"token":<token>,"attempts":true"#),
    ("read", r#""request":3,"what":{"key":{"key":"k","after":2,"types":["T"]}}"#),
    ("read", r#""request":3,"what":{"keys":{"after":"k"}}"#),
    ("rebuild", r#""request":5,"after":0,"types":["T"],"follow":true,"credit":4"#),
    ("credit", r#""request":5,"credit":2"#),
    ("ping", r#""nonce":99"#),
    ("bye", ""),
];

const FROM_BUS: &[(&str, &str)] = &[
    ("welcome", r#""term":3,"session":12,"position":4,"heartbeat_deadline_ms":5,"delivery_deadline_ms":6,"credit":7"#),
    ("receipts", r#""request":7,"receipts":[{"status":"accepted","position":4,"version":5,"time":9}]"#),
    ("deliver", r#""token":<token>,"previous":3,"event":<event>"#),
    (
        "completed",
        r#""position":17,"already":false,"produced":[{"id":"e","key":"k","version":5,"position":18,"time":9}]"#,
    ),
    ("conflict", r#""position":17,"token":<token>,"heads":[{"key":"k","version":5}]"#),
    ("fenced", r#""position":17,"token":<token>,"reason":"r""#),
    ("rejected", r#""position":17,"token":<token>,"reason":"causation_not_yours","message":"m""#),
    ("events", r#""request":3,"events":[<event>],"heads":[{"key":"k","version":5}],"position":18,"more":false"#),
    ("rebuilt", r#""request":5,"position":18"#),
    ("resume", ""),
    ("pong", r#""nonce":99"#),
    ("error", r#""code":"not_found","message":"m","help":"h","request":5"#),
    ("error", r#""code":"out_of_turn","message":"m","help":"h","position":17"#),
    ("closing", r#""reason":"bye""#),
];

/// The text of a frame on the wire, and in a trace.
fn texts(kind: &str, fields: &str) -> (String, String) {
    let fields = fields.replace("<token>", TOKEN).replace("<new>", NEW_EVENT).replace("<event>", EVENT);
    let comma = if fields.is_empty() { "" } else { "," };
    (format!(r#"{{"kind":"{kind}"{comma}{fields}}}"#), format!(r#"{{"{kind}":{{{fields}}}}}"#))
}

/// Defines the test of one direction.
macro_rules! keeps_its_json {
    ($test:ident, $direction:ident, $frames:ident) => {
        #[test]
        fn $test() {
            for (kind, fields) in $frames {
                let (sent, traced) = texts(kind, fields);
                let frame = $direction::decode(&sent).expect(&sent).remove(0);
                assert_eq!(frame.encode(), sent);
                assert_eq!(serde_json::to_string(&frame).expect("is plain data"), traced);
                assert_eq!(serde_json::from_str::<$direction>(&traced).expect(&traced), frame);
            }
            let mut kinds: Vec<&str> = $frames.iter().map(|(kind, _)| *kind).collect();
            kinds.dedup();
            assert_eq!(kinds, $direction::KINDS);
        }
    };
}

keeps_its_json!(each_frame_to_the_bus_keeps_its_json, ToBus, TO_BUS);
keeps_its_json!(each_frame_from_the_bus_keeps_its_json, FromBus, FROM_BUS);
