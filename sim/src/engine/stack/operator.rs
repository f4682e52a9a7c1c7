//! The operator: requests a backup and restores it, if the plan has one; while the disk is full, reads the log and
//! publishes a note, whose answer `full_disk_is_answered` checks.

use std::{sync::Arc, time::Duration};

use bytes::Bytes;
use tokio::time::{sleep, timeout};

use super::{
    http::{self, HttpRequest},
    run_state::{Incarnation, RunState},
    sockets::BUS_PORT,
};
use crate::{
    cast,
    disk::restored,
    engine::{setup, store::no_backup},
    marks,
};

/// The pause between two requests.
const ASK_AGAIN: Duration = Duration::from_millis(70);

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
            operator.look_at_full_disk(notes).await;
        }
        sleep(ASK_AGAIN).await;
    }
}

struct Operator {
    run_state: Arc<RunState>,
    incarnation: Arc<Incarnation>,
}

impl Operator {
    async fn ask(&self, method: &str, path: &str, body: &str) -> Option<(u16, Bytes)> {
        let asking = HttpRequest {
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
        timeout(deadline, http::fetch(&self.run_state, &self.incarnation, &asking)).await.ok()?.ok()
    }

    /// Whether there is one now. What was cut off on its way has another length than was told, which is no answer.
    async fn back_up(&self) -> bool {
        let Some((200, copy)) = self.ask("GET", "/v1/backup", "").await else { return false };
        match restored::restore(&copy) {
            Ok(restored) => self.run_state.record(&self.incarnation.host, restored.into_record()),
            Err(error) => self.run_state.accuse(no_backup(format!("a backup that was sent: {error}"))),
        }
        true
    }

    async fn look_at_full_disk(&self, number: u64) {
        let Some((503, why)) = self.ask("GET", "/readyz", "").await else { return };
        let is_full = String::from_utf8_lossy(&why).contains("disk is full");
        if let (true, Some((200, _))) = (is_full, self.ask("GET", "/v1/events?limit=10", "").await) {
            self.run_state.mark(&self.incarnation.host, marks::READ_WHILE_FULL);
        }
        let id = format!("note-{}-{number}", self.incarnation.number);
        let note = format!("[{{\"id\":\"{id}\",\"type\":\"Noted\",\"key\":\"note-1\",\"source\":\"operator\"}}]");
        // The answer is a receipt, which the promise judges.
        let _ = self.ask("POST", "/v1/events", &note).await;
    }
}
