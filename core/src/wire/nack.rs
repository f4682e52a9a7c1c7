//! The frame that gives a delivery back.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::Token;
use crate::names::Position;

/// The handling failed; the event comes again after a back-off. Withdraws later open deliveries of the lane.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(from = "WireNack", into = "WireNack")]
pub struct Nack {
    /// The delivered event.
    pub position: Position,
    /// As it was delivered.
    pub token: Token,
    /// A human-readable reason.
    pub reason: String,
    /// With a pause, this counts as no failure.
    pub pause: Option<Pause>,
}

/// A wait before an event comes again. Meanwhile its lane takes no credit.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct Pause {
    /// How long it lasts, in milliseconds.
    pub ms: u64,
    /// No attempt of its call can have taken effect so far. The bus passes that on to the next courier.
    pub is_untried: bool,
}

impl Pause {
    /// How long it lasts.
    pub fn duration(self) -> Duration {
        Duration::from_millis(self.ms)
    }
}

impl Nack {
    /// Reports a failure.
    pub fn new(position: Position, token: Token, reason: impl Into<String>) -> Self {
        Self { position, token, reason: reason.into(), pause: None }
    }

    /// Makes this a pause of at least this time.
    #[must_use]
    pub fn pausing(self, pause: Duration) -> Self {
        let ms = u64::try_from(pause.as_micros().div_ceil(1_000)).unwrap_or(u64::MAX);
        Self { pause: Some(Pause { ms, is_untried: false }), ..self }
    }

    /// Marks its pause, if it has one, as that of an [untried](Pause::is_untried) call.
    #[must_use]
    pub fn untried(self) -> Self {
        Self { pause: self.pause.map(|pause| Pause { is_untried: true, ..pause }), ..self }
    }

    /// Whether it is a pause of an [untried](Pause::is_untried) call.
    pub fn is_untried(&self) -> bool {
        self.pause.is_some_and(|pause| pause.is_untried)
    }

    /// Whether it only gives the delivery back: a pause of 0 ms without a reason.
    pub fn gives_back(&self) -> bool {
        self.reason.is_empty() && self.pause.is_some_and(|pause| pause.ms == 0)
    }
}

/// A `nack` as it is on the wire.
#[derive(Serialize, Deserialize)]
#[serde(rename = "Nack", expecting = "struct Nack")]
struct WireNack {
    position: Position,
    token: Token,
    reason: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pause_ms: Option<u64>,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    untried: bool,
}

impl From<WireNack> for Nack {
    fn from(WireNack { position, token, reason, pause_ms, untried }: WireNack) -> Self {
        Self { position, token, reason, pause: pause_ms.map(|ms| Pause { ms, is_untried: untried }) }
    }
}

impl From<Nack> for WireNack {
    fn from(nack: Nack) -> Self {
        let (pause_ms, untried) = (nack.pause.map(|pause| pause.ms), nack.is_untried());
        Self { position: nack.position, token: nack.token, reason: nack.reason, pause_ms, untried }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PLAIN: &str = r#"{"position":1,"token":{"term":1,"session":1,"epoch":1,"attempt":1},"reason":"busy"}"#;

    #[test]
    fn a_pause_is_a_field_on_the_wire() {
        let pausing = PLAIN.replace(r#""busy""#, r#""busy","pause_ms":250"#);
        for (text, pause) in [(PLAIN, None), (&pausing, Some(Duration::from_millis(250)))] {
            let nack: Nack = serde_json::from_str(text).expect("is one");
            assert_eq!((nack.reason.as_str(), nack.pause.map(Pause::duration)), ("busy", pause));
            assert_eq!(serde_json::to_string(&nack).expect("is plain data"), text);
        }
    }

    #[test]
    fn only_a_pause_can_be_untried() {
        let read = |text: &str| serde_json::from_str::<Nack>(text).expect("is one");
        let untried = PLAIN.replace(r#""busy""#, r#""","pause_ms":0,"untried":true"#);
        assert!(read(&untried).is_untried() && read(&untried).gives_back());
        assert_eq!(serde_json::to_string(&read(&untried)).expect("is plain data"), untried);
        for other in [r#""busy","untried":true"#, r#""busy,untried""#, r#"",untried","pause_ms":0"#] {
            let nack = read(&PLAIN.replace(r#""busy""#, other));
            assert!(!nack.is_untried() && !nack.gives_back(), "{other}");
        }
    }
}
