//! What a server does while another bus leads: it follows the log and its tokens, and answers reads.
//!
//! Reads on a WebSocket are answered by a bus without services, which gets no frame that could lead to a commit.

use std::{future::pending, pin::pin, sync::Arc};

use dacapo_core::{
    bus::Bus,
    store::{Recovered, StoreError},
};
use tokio::{sync::mpsc, time::sleep};

use super::{
    ServeError,
    driver::{Driver, DriverEnd},
    shared::{Arrival, Phase, Shared},
};
use crate::cluster::{Node, Role};

/// Stands by until `until` has its result.
pub(super) async fn stand_by<T>(
    shared: &Arc<Shared>,
    node: &Node,
    inbox: &mut mpsc::Receiver<Arrival>,
    until: impl Future<Output = Result<T, ServeError>>,
) -> Result<T, ServeError> {
    let mut until = pin!(until);
    loop {
        let bus = Bus::new(shared.bus_config(), Recovered::default(), shared.world.clock.now());
        let mut driver = Driver::of_standby(shared, bus);
        let result = tokio::select! {
            biased;
            result = &mut until => Some(result),
            () = shared.lost_since(shared.losses()) => None,
            () = follow(shared, node) => None,
            ended = driver.answer_reads(inbox) => matches!(ended, DriverEnd::Died).then_some(Err(ServeError::Died)),
        };
        shared.phase.set(Phase::Recovering);
        if matches!(result, Some(Err(ServeError::Died)))
            || driver.close_all("this bus stops standing by").await.is_err()
        {
            return Err(ServeError::Died);
        }
        if let Some(result) = result {
            return result;
        }
    }
}

/// Keeps the tokens and the position up to date, for ever. Followers see an event after the revocations before it.
async fn follow(shared: &Shared, node: &Node) {
    node.role.wait_until(|role| *role == Role::Standby).await;
    let mut followed = None;
    loop {
        let shown = node.knowledge.wait_until(|now| Some(now.shown().position) > followed).await.shown().position;
        if shared.access.load(&*shared.port, followed, shown).await.is_ok() {
            shared.position.set(shown);
            if followed.replace(shown).is_none() {
                shared.phase.set(Phase::Standby);
            }
        }
        sleep(node.config.poll).await;
    }
}

impl Shared {
    /// This server's part in a cluster, if it has one.
    pub(super) fn node(&self) -> Option<&Node> {
        self.port.member().map(|member| &*member.node)
    }

    /// How often the database was found to have lost commits.
    pub(super) fn losses(&self) -> u64 {
        self.node().map_or(0, |node| node.losses.get())
    }

    /// Returns when there were more losses: then positions that were read before mean nothing.
    pub(super) async fn lost_since(&self, losses: u64) {
        let Some(node) = self.node() else { return pending().await };
        node.losses.wait_until(|now| *now != losses).await;
    }

    /// Returns when this server's bus has lost the lead of a cluster, with the reason.
    pub(super) async fn deposed(&self) -> StoreError {
        let Some(node) = self.node() else { return pending().await };
        node.deposed().await
    }
}
