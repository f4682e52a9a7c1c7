//! The simulated administrator. It pauses services and forgets persons when a fault says so. After the faults have ended, it
//! retries the lanes that were parked, or skips their first event. Otherwise requests that wait for them would never end.

use std::{sync::Arc, time::Duration};

use dacapo_core::{bus::Admin, uri::encoded};
use dacapo_harness::{
    basics::cast,
    runs::engine::{asking, forgettings},
};
use tokio::time::{sleep, timeout};

use super::{
    http::{self, HttpRequest},
    run_state::{Incarnation, RunState},
    sockets::BUS_PORT,
};
use crate::engine::setup;

/// How long the administrator leaves a lane alone before retrying it once more.
const CHECK_EVERY: Duration = Duration::from_millis(200);

/// Sends the administrator's requests, until the run is over.
pub(crate) async fn run(run_state: Arc<RunState>, incarnation: Arc<Incarnation>) {
    let deadline = Duration::from_micros(run_state.plan.settings.attempt_deadline_us);
    loop {
        let requests = asking::administering(&run_state.chance, &run_state.faults(), &run_state.progress());
        let is_healed = run_state.faults().is_healed();
        if requests.is_empty() && is_healed {
            run_state.work_changed().await;
            continue;
        }
        for admin in &requests {
            let (path, body) = match (admin, path(admin), forgettings::posted(admin)) {
                // A request about personal data brings its own path and body.
                (_, _, Some((path, body))) => (path.to_owned(), body),
                (Admin::EditTypes { edit, .. }, Some(path), _) => (path, serde_json::json!(edit).to_string()),
                (_, Some(path), _) => (path, String::new()),
                // This engine sends no other kind of request.
                (_, None, None) => continue,
            };
            let request = HttpRequest {
                to: &cast::bus(),
                port: BUS_PORT,
                method: "POST",
                path: &path,
                body: &body,
                idempotency_key: None,
                at_least: None,
                secret: run_state.plan.settings.guarded.then(|| setup::secret(setup::ADMINISTRATOR)),
            };
            // Whatever the response is, the log will show whether the lane is still parked.
            let _ = timeout(deadline, http::send(&run_state, &incarnation, &request)).await;
        }
        sleep(CHECK_EVERY).await;
    }
}

fn path(admin: &Admin) -> Option<String> {
    let (service, key, action) = match admin {
        Admin::Retry { service, key } => (service, key, "retry"),
        Admin::Skip { service, key } => (service, key, "skip"),
        Admin::EditTypes { service, .. } => return Some(format!("/v1/services/{}/types", encoded(service.as_str()))),
        Admin::Pause { service } => return Some(format!("/v1/services/{}/pause", encoded(service.as_str()))),
        Admin::Resume { service } => return Some(format!("/v1/services/{}/resume", encoded(service.as_str()))),
        _ => return None,
    };
    Some(format!("/v1/services/{}/lanes/{}/{action}", encoded(service.as_str()), encoded(key.as_str())))
}

#[cfg(test)]
mod tests {
    use dacapo_core::{Key, ServiceName};

    use super::*;

    #[test]
    fn a_key_with_a_slash_is_one_segment() {
        let (service, key) = (ServiceName::of("accounts"), Key::of("a/b c"));
        let retry = path(&Admin::Retry { service: service.clone(), key: key.clone() });
        assert_eq!(retry.as_deref(), Some("/v1/services/accounts/lanes/a%2Fb%20c/retry"));
        let skip = path(&Admin::Skip { service, key });
        assert_eq!(skip.as_deref(), Some("/v1/services/accounts/lanes/a%2Fb%20c/skip"));
    }
}
