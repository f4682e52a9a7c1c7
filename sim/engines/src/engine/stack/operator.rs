//! The simulated operator. It requests a backup and restores it, if the plan has one. While the disk is full, it reads the log
//! and publishes a note, whose response `full_disk_is_answered` checks.

use std::{sync::Arc, time::Duration};

use bytes::Bytes;
use dacapo_harness::{basics::cast, runs::marks};
use tokio::time::{sleep, timeout};

use super::{
    http::{self, HttpRequest},
    run_state::{Incarnation, RunState},
    sockets::BUS_PORT,
};
use crate::{
    disk::restored,
    engine::{setup, store::backup_violation},
};

/// The pause between two requests.
const REQUEST_PAUSE: Duration = Duration::from_millis(70);

/// Runs until the operator is not needed any more.
pub(crate) async fn run(run_state: Arc<RunState>, incarnation: Arc<Incarnation>) {
    let operator = Operator { run_state, incarnation };
    let (mut has_backup, mut notes) = (false, 0_u64);
    loop {
        if !has_backup && operator.run_state.faults().wants_backup() {
            has_backup = operator.back_up().await;
        }
        if operator.run_state.faults().fills_disk() {
            notes += 1;
            operator.probe_full_disk(notes).await;
        }
        sleep(REQUEST_PAUSE).await;
    }
}

struct Operator {
    run_state: Arc<RunState>,
    incarnation: Arc<Incarnation>,
}

impl Operator {
    async fn send(&self, method: &str, path: &str, body: &str) -> Option<(u16, Bytes)> {
        let request = HttpRequest {
            to: &cast::bus(),
            port: BUS_PORT,
            method,
            path,
            body,
            idempotency_key: None,
            at_least: None,
            secret: self.run_state.plan.settings.guarded.then(|| setup::secret(setup::OPERATOR)),
        };
        let deadline = Duration::from_micros(self.run_state.plan.settings.attempt_deadline_us);
        timeout(deadline, http::fetch(&self.run_state, &self.incarnation, &request)).await.ok()?.ok()
    }

    /// Fetches and checks a backup, and returns whether one has arrived. A truncated one has the wrong length, so it is no response.
    async fn back_up(&self) -> bool {
        let Some((200, copy)) = self.send("GET", "/v1/backup", "").await else { return false };
        match restored::restore(&copy) {
            Ok(restored) => self.run_state.record(&self.incarnation.host, restored.into_record()),
            Err(error) => self.run_state.accuse(backup_violation(format!("a backup that was sent: {error}"))),
        }
        true
    }

    async fn probe_full_disk(&self, number: u64) {
        let Some((503, why)) = self.send("GET", "/readyz", "").await else { return };
        let is_full = String::from_utf8_lossy(&why).contains("disk is full");
        let read = self.send("GET", "/v1/events?limit=10", "").await;
        if is_full && matches!(read, Some((200, _))) {
            self.run_state.mark(&self.incarnation.host, marks::READ_WHILE_FULL);
        }
        let id = format!("note-{}-{number}", self.incarnation.number);
        let note = format!("[{{\"id\":\"{id}\",\"type\":\"Noted\",\"key\":\"note-1\",\"source\":\"operator\"}}]");
        // The response is a receipt, which the property judges.
        let _ = self.send("POST", "/v1/events", &note).await;
    }
}
