//! The health checks of an instance. All fail without the bus, but they differ while the instance is catching up.
//!
//! Deployments use `/health_check` both to route traffic and to restart. So it fails while catching up, but only for a short time.

use std::time::Duration;

use serde_json::{Value, json};
use tokio::time::Instant;

use super::refusal::Obstacle;
use crate::{CatchingUp, service::Response};

/// By default, Kubernetes restarts a container after three failed probes, which span 20 s.
const LAG_FAILS_FOR: Duration = Duration::from_secs(15);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Probe {
    /// Fails while a read model is catching up, but not while the view is.
    Healthz,
    /// Fails while either is catching up, for a limited time.
    HealthCheck,
    /// Fails while either is catching up.
    Readyz,
}

impl Probe {
    pub(crate) const ALL: [Self; 3] = [Self::Healthz, Self::HealthCheck, Self::Readyz];

    pub(crate) fn path(self) -> &'static str {
        match self {
            Self::Healthz => "/healthz",
            Self::HealthCheck => "/health_check",
            Self::Readyz => "/readyz",
        }
    }
}

/// The state from which probes are answered.
#[derive(Debug, Default)]
pub(super) struct Health {
    /// The instance was asked to shut down, and takes no more requests.
    pub(super) is_shutting_down: bool,
    /// Whether the bus has welcomed this instance.
    pub(super) welcomed: bool,
    /// Why the bus has not welcomed it, if that is known.
    pub(super) obstacle: Option<Obstacle>,
    /// Why a welcomed instance is still not healthy: personal fields are not declared yet, or a read model fails.
    pub(super) unready: Option<String>,
    /// Timers that fail, with their errors. They do not change the status, since a restart would not fix them.
    pub(super) failing_timers: Vec<(&'static str, String)>,
    lagging_view: Option<CatchingUp>,
    lagging_read_model: Option<String>,
    lags_since: Option<Instant>,
}

impl Health {
    /// Records what is catching up. A lost connection does not reset `lags_since`.
    pub(super) fn record_lag(&mut self, view: Option<CatchingUp>, read_model: Option<String>) {
        // Forgetting a person makes all instances rebuild their views at once. If they failed for that, none would take requests.
        self.lagging_view = view.filter(|progress| !progress.is_repeat);
        self.lagging_read_model = read_model;
        if self.lagging_view.is_some() || self.lagging_read_model.is_some() {
            self.lags_since.get_or_insert_with(Instant::now);
        } else if self.welcomed {
            self.lags_since = None;
        }
    }

    pub(super) fn respond(&self, probe: Probe) -> Response {
        if let Some(why) = self.problem() {
            self.with_timers(503, json!({ "error": why }))
        } else if let Some(body) = self.lag(probe) {
            self.with_timers(503, body)
        } else if self.failing_timers.is_empty() {
            Response::json(200, "connected")
        } else {
            self.with_timers(200, json!({ "status": "connected" }))
        }
    }

    /// Returns the reason, if there is one, for which every probe fails.
    fn problem(&self) -> Option<String> {
        let away = "the instance has no connection to the bus; it goes on trying";
        match (&self.obstacle, &self.unready) {
            _ if self.is_shutting_down => Some("the instance is shutting down".to_owned()),
            (_, None) if self.welcomed => None,
            (Some(Obstacle::Away(why)), _) => Some(format!("{away}: {why}")),
            (Some(refused), _) => Some(refused.to_string()),
            (None, Some(why)) => Some(why.clone()),
            (None, None) => Some(away.to_owned()),
        }
    }

    /// The body of the failure, if this probe waits for something that is catching up.
    fn lag(&self, probe: Probe) -> Option<Value> {
        if probe == Probe::HealthCheck && self.lags_since?.elapsed() >= LAG_FAILS_FOR {
            return None;
        }
        if let Some(why) = &self.lagging_read_model {
            return Some(json!({ "error": why }));
        }
        let progress = self.lagging_view.filter(|_| probe != Probe::Healthz)?;
        Some(json!({ "error": progress.to_string(), "position": progress.position, "end": progress.end }))
    }

    fn with_timers(&self, status: u16, mut body: Value) -> Response {
        for (timer, why) in &self.failing_timers {
            body["failing_timers"][*timer] = why.as_str().into();
        }
        Response::json(status, &body)
    }
}

#[cfg(test)]
mod tests {
    use dacapo_core::Position;
    use tokio::time::advance;

    use super::*;

    const VIEW: CatchingUp = CatchingUp { position: Position(1), end: Position(9), is_repeat: false };

    fn connected() -> Health {
        Health { welcomed: true, ..Health::default() }
    }

    fn failing(health: &Health) -> Vec<&'static str> {
        Probe::ALL.into_iter().filter(|probe| health.respond(*probe).status != 200).map(Probe::path).collect()
    }

    #[tokio::test(start_paused = true)]
    async fn a_view_fails_the_health_check_for_15_seconds_also_across_a_reconnect() {
        let mut health = connected();
        health.record_lag(Some(VIEW), None);
        advance(Duration::from_secs(14)).await;
        assert_eq!(failing(&health), ["/health_check", "/readyz"]);
        health.welcomed = false;
        health.record_lag(None, None);
        advance(Duration::from_secs(1)).await;
        assert_eq!(failing(&health), ["/healthz", "/health_check", "/readyz"]);
        health.welcomed = true;
        health.record_lag(Some(VIEW), None);
        assert_eq!(failing(&health), ["/readyz"]);
        health.record_lag(None, None);
        assert!(failing(&health).is_empty());
    }

    #[tokio::test(start_paused = true)]
    async fn a_read_model_that_catches_up_fails_the_health_check_for_15_seconds() {
        let mut health = connected();
        health.record_lag(None, Some("it is behind".to_owned()));
        assert_eq!(failing(&health), ["/healthz", "/health_check", "/readyz"]);
        advance(Duration::from_secs(15)).await;
        assert_eq!(failing(&health), ["/healthz", "/readyz"]);
    }

    #[test]
    fn reading_the_log_again_fails_no_probe() {
        let mut health = connected();
        health.record_lag(Some(CatchingUp { is_repeat: true, ..VIEW }), None);
        assert!(failing(&health).is_empty());
    }
}
