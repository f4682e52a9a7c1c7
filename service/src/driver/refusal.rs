//! Why an instance has no session with the bus. The reason is logged and shown by `/health_check`, and it ends the
//! instance when waiting is pointless.

use std::time::Duration;

use dacapo_core::{
    Timestamp,
    wire::{self, ErrorCode},
};
use serde::Deserialize;

/// An instance ends if it is still refused after this long. Until then, `/health_check` reports the refusal.
const GRACE: Duration = Duration::from_secs(2);

/// The grace period for refusals that often end by themselves. A dead process keeps its name for a heartbeat deadline (5 s by default).
const LONG_GRACE: Duration = Duration::from_secs(12);

/// The bus does not let an instance in, and a person has to change something.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("the bus refuses this instance: {message}; {help}")]
#[non_exhaustive]
pub struct Refusal {
    /// The kind of refusal. [`ErrorCode::Malformed`] means that the server speaks another protocol.
    pub code: ErrorCode,
    /// Why, in the bus's own words if it has any.
    pub message: String,
    /// What to do.
    pub help: String,
}

/// Why an instance has no session.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(super) enum Obstacle {
    /// The bus cannot be reached.
    #[error("{0}")]
    Away(String),
    /// The bus refuses the instance.
    #[error("{0}")]
    Refused(Refusal),
    /// The server that responds is not a bus. It may be a proxy whose bus is being restarted.
    #[error("{0}")]
    NoBus(Refusal),
}

impl Obstacle {
    pub(super) fn from_error(error: &wire::Error) -> Self {
        let hint = match error.code {
            ErrorCode::Unauthorized => "; a service takes its token from the variable DACAPO_TOKEN",
            ErrorCode::InstanceAlive => " (--instance NAME; in Rust, `ServiceRunner::instance`)",
            _ => "",
        };
        Self::Refused(Refusal {
            code: error.code,
            message: error.message.clone(),
            help: format!("{}{hint}", error.help),
        })
    }

    /// Classifies an HTTP response that came instead of the WebSocket upgrade.
    pub(super) fn from_response(status: u16, body: &[u8]) -> Self {
        #[derive(Deserialize)]
        struct Problem {
            detail: String,
            help: String,
        }
        let code = match status {
            401 => ErrorCode::Unauthorized,
            403 | 421 => ErrorCode::Forbidden,
            408 | 429 | 500.. => ErrorCode::Unavailable,
            _ => ErrorCode::Malformed,
        };
        match (serde_json::from_slice(body), code) {
            (Ok(Problem { detail, .. }), ErrorCode::Unavailable) => Self::Away(detail),
            (Ok(Problem { detail, help }), _) => Self::Refused(Refusal { code, message: detail, help }),
            (Err(_), ErrorCode::Unavailable) => Self::Away(format!("it answers with the status {status}")),
            (Err(_), _) => {
                let text: String = String::from_utf8_lossy(body).chars().take(200).collect();
                let message = format!("it speaks another protocol: {} is answered with {status} {text:?}", wire::PATH);
                Self::NoBus(Refusal { code, message, help: "check the address of the bus, and any proxy".to_owned() })
            }
        }
    }

    pub(super) fn other_protocol(why: &impl std::fmt::Display) -> Self {
        Self::Refused(Refusal {
            code: ErrorCode::Malformed,
            message: format!("it speaks another protocol than {}: {why}", wire::SUBPROTOCOL),
            help: "check the address of the bus, and that its version fits this service".to_owned(),
        })
    }
}

/// What has kept an instance out since its last `welcome`.
#[derive(Debug, Default)]
pub(super) struct Obstacles {
    /// The code of the current series of refusals, and when the first of them came.
    refused: Option<(ErrorCode, Timestamp)>,
    was_welcomed: bool,
}

impl Obstacles {
    pub(super) fn on_welcome(&mut self) {
        *self = Self { refused: None, was_welcomed: true };
    }

    /// Records and logs an obstacle. Returns the refusal once its grace period is over, since then only a person can help.
    pub(super) fn add(&mut self, obstacle: Obstacle, now: Timestamp) -> Option<Refusal> {
        // A `grace` of `None` means that the instance keeps trying for ever, as it does behind a proxy once it was welcomed.
        let (grace, refusal) = match obstacle {
            Obstacle::Away(reason) => {
                tracing::info!(%reason, "the bus cannot be reached; trying again");
                self.refused = None;
                return None;
            }
            Obstacle::Refused(refusal) => (grace_period(refusal.code), refusal),
            Obstacle::NoBus(refusal) => ((!self.was_welcomed).then_some(LONG_GRACE), refusal),
        };
        // Another code begins a new series. Only the first refusal of a series is logged.
        self.refused.take_if(|(code, _)| *code != refusal.code);
        let (_, since) = self.refused.get_or_insert_with(|| {
            tracing::error!("{refusal}");
            (refusal.code, now)
        });
        (now.since(*since) >= grace?).then_some(refusal)
    }
}

/// Returns how long a refusal with this code is tolerated, or `None` if it ends by itself and so never ends the instance.
fn grace_period(code: ErrorCode) -> Option<Duration> {
    if code == ErrorCode::InstanceAlive {
        Some(LONG_GRACE)
    } else {
        crate::instance::is_permanent(code).then_some(GRACE)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn error(code: ErrorCode) -> Obstacle {
        Obstacle::from_error(&wire::Error::new(code, "no", "wait"))
    }

    /// After how many seconds it is given up, with an attempt each second.
    fn ends_after(obstacles: &mut Obstacles, obstacle: &Obstacle) -> Option<u64> {
        (0..100).find(|second| obstacles.add(obstacle.clone(), Timestamp(second * 1_000_000)).is_some())
    }

    #[test]
    fn only_what_needs_a_person_ends_an_instance() {
        for (obstacle, seconds) in [
            (error(ErrorCode::Forbidden), Some(2)),
            (error(ErrorCode::InstanceAlive), Some(12)),
            (error(ErrorCode::LimitReached), None),
            (Obstacle::from_response(502, b""), None),
            (Obstacle::from_response(404, b""), Some(12)),
        ] {
            assert_eq!(ends_after(&mut Obstacles::default(), &obstacle), seconds, "{obstacle}");
        }
    }

    #[test]
    fn a_proxy_without_its_bus_does_not_end_an_instance_that_was_connected() {
        let mut obstacles = Obstacles::default();
        obstacles.on_welcome();
        assert_eq!(ends_after(&mut obstacles, &Obstacle::from_response(404, b"")), None);
    }
}
