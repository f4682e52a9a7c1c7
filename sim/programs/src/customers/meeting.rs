//! Sends a rival while the supervisor *holds* a step of the first request, that is, pauses it so that the two overlap.

use std::{cell::Cell, time::Duration};

use dacapo_harness::plans::plan::Hold;
use tokio::time::{Instant, sleep};

use crate::{
    host_message::HostMessage,
    script::{LONG_REST_US, REST_US},
};

/// How often the player checks whether a hold has begun or ended.
const POLL_EVERY: Duration = Duration::from_millis(10);

/// Sends both requests, and returns when the hold is over. If the step never comes, they are sent in turn, with a rest between.
pub(super) async fn race<T>(hold: &Hold, first: impl Future<Output = T>, rival: impl Future<Output = T>) -> [T; 2] {
    let answered_at: Cell<Option<Instant>> = Cell::new(None);
    let first = async {
        let response = first.await;
        answered_at.set(Some(Instant::now()));
        response
    };
    let rival = async {
        let patience = Duration::from_micros(if hold.is_in_background { LONG_REST_US + REST_US } else { REST_US });
        wait_until(|| HostMessage::is_holding() || answered_at.get().is_some_and(|at| at.elapsed() >= patience)).await;
        if HostMessage::is_holding() {
            sleep(Duration::from_micros(hold.lead_us)).await;
        }
        if hold.is_in_background {
            wait_until(|| answered_at.get().is_some()).await;
        }
        rival.await
    };
    let both = tokio::join!(first, rival);
    wait_for_release().await;
    both.into()
}

/// Waits until a step is held, but no longer than `patience`.
pub(super) async fn wait_for_hold(patience: Duration) {
    let began = Instant::now();
    wait_until(|| HostMessage::is_holding() || began.elapsed() >= patience).await;
}

/// Waits until nothing is held.
pub(super) async fn wait_for_release() {
    wait_until(|| !HostMessage::is_holding()).await;
}

async fn wait_until(condition: impl Fn() -> bool) {
    while !condition() {
        sleep(POLL_EVERY).await;
    }
}
