//! Sends a rival while the supervisor holds a step of the first request.

use std::{cell::Cell, time::Duration};

use dacapo_harness::plan::Hold;
use tokio::time::{Instant, sleep};

use crate::{
    host_message::HostMessage,
    script::{LONG_REST_US, REST_US},
};

/// So often the player looks whether a hold has begun or ended.
const LOOK_EVERY: Duration = Duration::from_millis(10);

/// Sends both, and returns when the hold is over. If the step never comes, they are sent in turn, with a rest between them.
pub(super) async fn meet<T>(hold: &Hold, first: impl Future<Output = T>, rival: impl Future<Output = T>) -> [T; 2] {
    let answered: Cell<Option<Instant>> = Cell::new(None);
    let first = async {
        let response = first.await;
        answered.set(Some(Instant::now()));
        response
    };
    let rival = async {
        let patience = Duration::from_micros(if hold.is_in_background { LONG_REST_US + REST_US } else { REST_US });
        until(|| HostMessage::is_holding() || answered.get().is_some_and(|at| at.elapsed() >= patience)).await;
        if HostMessage::is_holding() {
            sleep(Duration::from_micros(hold.lead_us)).await;
        }
        if hold.is_in_background {
            until(|| answered.get().is_some()).await;
        }
        rival.await
    };
    let both = tokio::join!(first, rival);
    released().await;
    both.into()
}

/// Returns when a step is held, and after so long at the latest.
pub(super) async fn held_within(patience: Duration) {
    let began = Instant::now();
    until(|| HostMessage::is_holding() || began.elapsed() >= patience).await;
}

/// Returns when nothing is held.
pub(super) async fn released() {
    until(|| !HostMessage::is_holding()).await;
}

async fn until(holds: impl Fn() -> bool) {
    while !holds() {
        sleep(LOOK_EVERY).await;
    }
}
