//! Why the bus does not let an instance in: for the log, for `/health_check`, and to end when waiting is pointless.

use std::time::Duration;

use dacapo_core::{
    Timestamp,
    wire::{self, ErrorCode},
};
use serde::Deserialize;

/// A refusal ends an instance when it is repeated after so long. Meanwhile `/health_check` tells it.
const PATIENCE: Duration = Duration::from_secs(2);

/// For what often passes by itself. A dead process keeps its name for a heartbeat deadline, 5 s by default.
const LONG_PATIENCE: Duration = Duration::from_secs(12);

/// The bus does not let an instance in, and a person has to change something.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("the bus refuses this instance: {message}; {help}")]
#[non_exhaustive]
pub struct Refusal {
    /// Which kind it is. [`ErrorCode::Malformed`] stands for another protocol.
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
    /// The bus says no.
    #[error("{0}")]
    Refused(Refusal),
    /// Something answers that is no bus. It may be a proxy whose bus is being restarted.
    #[error("{0}")]
    NoBus(Refusal),
}

impl Obstacle {
    pub(super) fn of_error(error: &wire::Error) -> Self {
        let own = match error.code {
            ErrorCode::Unauthorized => "; a service takes its token from the variable DACAPO_TOKEN",
            ErrorCode::InstanceAlive => " (--instance NAME; in Rust, `ServiceRunner::instance`)",
            _ => "",
        };
        Self::Refused(Refusal {
            code: error.code,
            message: error.message.clone(),
            help: format!("{}{own}", error.help),
        })
    }

    /// Of an HTTP answer in the place of a WebSocket.
    pub(super) fn of_answer(status: u16, body: &[u8]) -> Self {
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
                let said: String = String::from_utf8_lossy(body).chars().take(200).collect();
                let message = format!("it speaks another protocol: {} is answered with {status} {said:?}", wire::PATH);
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
    /// The kind of the refusals in a row, and when the first came.
    refused: Option<(ErrorCode, Timestamp)>,
    was_welcomed: bool,
}

impl Obstacles {
    pub(super) fn welcomed(&mut self) {
        *self = Self { refused: None, was_welcomed: true };
    }

    /// Logs it. Returns the refusal if only a person can help.
    pub(super) fn meet(&mut self, obstacle: Obstacle, now: Timestamp) -> Option<Refusal> {
        let (patience, refusal) = match obstacle {
            Obstacle::Away(reason) => {
                tracing::info!(%reason, "the bus cannot be reached; trying again");
                self.refused = None;
                return None;
            }
            Obstacle::Refused(refusal) => (patience(refusal.code), refusal),
            Obstacle::NoBus(refusal) => ((!self.was_welcomed).then_some(LONG_PATIENCE), refusal),
        };
        self.refused.take_if(|(code, _)| *code != refusal.code);
        let (_, since) = self.refused.get_or_insert_with(|| {
            tracing::error!("{refusal}");
            (refusal.code, now)
        });
        (now.since(*since) >= patience?).then_some(refusal)
    }
}

/// None for what passes by itself.
fn patience(code: ErrorCode) -> Option<Duration> {
    if code == ErrorCode::InstanceAlive {
        Some(LONG_PATIENCE)
    } else {
        crate::instance::is_lasting(code).then_some(PATIENCE)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn error(code: ErrorCode) -> Obstacle {
        Obstacle::of_error(&wire::Error { code, message: "no".to_owned(), help: "wait".to_owned(), request: None })
    }

    /// After how many seconds it is given up, with an attempt each second.
    fn ends_after(obstacles: &mut Obstacles, obstacle: &Obstacle) -> Option<u64> {
        (0..100).find(|second| obstacles.meet(obstacle.clone(), Timestamp(second * 1_000_000)).is_some())
    }

    #[test]
    fn only_what_needs_a_person_ends_an_instance() {
        for (obstacle, seconds) in [
            (error(ErrorCode::Forbidden), Some(2)),
            (error(ErrorCode::InstanceAlive), Some(12)),
            (error(ErrorCode::LimitReached), None),
            (Obstacle::of_answer(502, b""), None),
            (Obstacle::of_answer(404, b""), Some(12)),
        ] {
            assert_eq!(ends_after(&mut Obstacles::default(), &obstacle), seconds, "{obstacle}");
        }
    }

    #[test]
    fn a_proxy_without_its_bus_does_not_end_an_instance_that_was_connected() {
        let mut obstacles = Obstacles::default();
        obstacles.welcomed();
        assert_eq!(ends_after(&mut obstacles, &Obstacle::of_answer(404, b"")), None);
    }
}
