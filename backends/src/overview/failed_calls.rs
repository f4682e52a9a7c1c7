//! Calls that have ended without a 2xx. Their responses have types that the services chose, so the log has no index of them.

use dacapo_core::{Event, Key, Position, WallTime};
use serde::{Deserialize, Serialize, de::IgnoredAny};

/// At most this many keys are listed for one kind of failure.
const KEYS_MAX: usize = 10;

/// The calls of one courier that have ended in the same way since the bus started.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct FailedCalls {
    /// Their final status, if they have one.
    pub status: Option<u16>,
    /// They may have taken effect.
    pub in_doubt: bool,
    /// How many there are.
    pub count: u64,
    /// The keys of the latest ones, the latest first.
    pub keys: Vec<Key>,
    /// When the latest response entered the log.
    pub time: WallTime,
    /// The position of that response.
    pub position: Position,
}

impl FailedCalls {
    /// The effect that their handlers saw: `refused` or `unknown`.
    pub fn effect(&self) -> &'static str {
        if self.in_doubt { "unknown" } else { "refused" }
    }

    /// One call, if the event looks like a courier's response without a 2xx.
    pub(super) fn from_event(event: &Event) -> Option<Self> {
        #[derive(Deserialize)]
        struct Response {
            status: Option<u16>,
            error: Option<IgnoredAny>,
            #[serde(default)]
            in_doubt: bool,
        }
        let is_from_courier = event.source.as_str().contains('.');
        if event.causation.is_none() || !is_from_courier || event.event_type.is_reserved() {
            return None;
        }
        let Response { status, error, in_doubt } = event.data.to().ok()?;
        // With neither a status nor an error, it is no response at all.
        if matches!((status, error), (Some(200..300), _) | (None, None)) {
            return None;
        }
        let (in_doubt, keys) = (in_doubt || status.is_none(), vec![event.key.clone()]);
        Some(Self { status, in_doubt, count: 1, keys, time: event.time, position: event.position })
    }

    pub(super) fn add_earlier(&mut self, earlier: Self) {
        self.count += earlier.count;
        for key in earlier.keys {
            if self.keys.len() < KEYS_MAX && !self.keys.contains(&key) {
                self.keys.push(key);
            }
        }
    }
}
