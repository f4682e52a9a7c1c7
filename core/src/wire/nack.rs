//! The frame that gives a delivery back.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::Token;
use crate::names::Position;

/// In memory, this separates the reason from the milliseconds of a pause, since a released struct cannot get a field.
/// It is never sent.
const PAUSE: &str = "\u{1e}pause_ms=";

/// In memory, this follows those milliseconds for `"untried": true`. It is never sent.
const UNTRIED: &str = ",untried";

/// The `request` of the empty `events` frame by which a bus says that it supports [pauses](Nack::pausing). It follows the
/// `welcome` of an instance that has [asked](super::Hello::with_pauses). No earlier bus has delivered an event after
/// its `position`, so for those events [`Token::attempt`] counts all deliveries.
pub const PAUSES_GRANTED: u64 = crate::personal::NOTICE - 1;

/// The `request` of the empty `events` frame by which a bus asks a courier to give back the calls that it is not attempting.
/// It follows all deliveries, when the courier has set its credit to 0, an operator has paused it, or the bus is ending.
pub const GIVE_BACK: u64 = crate::personal::NOTICE - 2;

/// The handling failed; the event comes again after a back-off. Withdraws later open deliveries of the lane.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(from = "WireNack", into = "WireNack")]
pub struct Nack {
    /// The delivered event.
    pub position: Position,
    /// As it was delivered.
    pub token: Token,
    /// A human-readable reason. [`Nack::pausing`] appends to it; [`Nack::text`] returns it without that suffix.
    pub reason: String,
}

impl Nack {
    /// Makes this a pause: it counts as no failure, and the event comes again after this time. Meanwhile its lane takes
    /// no credit. A bus that has not sent [`PAUSES_GRANTED`] would count a failure.
    #[must_use]
    pub fn pausing(self, pause: Duration) -> Self {
        let pause_ms = u64::try_from(pause.as_micros().div_ceil(1_000)).unwrap_or(u64::MAX);
        Self { reason: format!("{}{PAUSE}{pause_ms}", self.text()), ..self }
    }

    /// Marks a pause: no attempt of its call can have taken effect so far. The bus passes that on to the next courier.
    #[must_use]
    pub fn untried(self) -> Self {
        if self.pause().is_none() || self.is_untried() { self } else { Self { reason: self.reason + UNTRIED, ..self } }
    }

    /// Whether it is a pause of an [untried](Self::untried) call.
    pub fn is_untried(&self) -> bool {
        self.split_pause().is_some() && self.reason.ends_with(UNTRIED)
    }

    /// Whether it only gives the delivery back: a pause of 0 ms without a reason.
    pub fn gives_back(&self) -> bool {
        self.split_pause() == Some(("", 0))
    }

    /// How long it pauses; none for a failure.
    pub fn pause(&self) -> Option<Duration> {
        self.split_pause().map(|(_, pause_ms)| Duration::from_millis(pause_ms))
    }

    /// The reason, for people.
    pub fn text(&self) -> &str {
        self.split_pause().map_or(&self.reason, |(text, _)| text)
    }

    fn split_pause(&self) -> Option<(&str, u64)> {
        let (text, pause_ms) = self.reason.rsplit_once(PAUSE)?;
        Some((text, pause_ms.strip_suffix(UNTRIED).unwrap_or(pause_ms).parse().ok()?))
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
        // A reason may quote any text, and must not become a pause by that.
        let nack = Self { position, token, reason: reason.replace(PAUSE, " pause_ms=") };
        match pause_ms {
            Some(pause_ms) if untried => nack.pausing(Duration::from_millis(pause_ms)).untried(),
            Some(pause_ms) => nack.pausing(Duration::from_millis(pause_ms)),
            None => nack,
        }
    }
}

impl From<Nack> for WireNack {
    fn from(nack: Nack) -> Self {
        let (pause_ms, untried) = (nack.split_pause().map(|(_, pause_ms)| pause_ms), nack.is_untried());
        Self { position: nack.position, token: nack.token, reason: nack.text().to_owned(), pause_ms, untried }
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
            assert_eq!((nack.text(), nack.pause()), ("busy", pause));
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

    #[test]
    fn no_reason_makes_a_pause() {
        let nack: Nack = serde_json::from_str(&PLAIN.replace("busy", r"busy\u001epause_ms=9")).expect("is one");
        assert_eq!(nack.pause(), None);
    }
}
