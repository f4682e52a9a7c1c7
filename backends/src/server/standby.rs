//! What a server does while another bus leads: it follows the log and its tokens, and answers reads.
//!
//! Reads on a WebSocket are answered by a bus without services, which gets no frame that could lead to a commit.
//!
//! The leader does not know its standbys. So a standby trusts its tokens only for a moment after it has compared them with
//! the primary, and the leader answers a revocation only when that moment is over.

use std::{future::pending, pin::pin, sync::Arc, time::Duration};

use dacapo_core::{
    bus::Bus,
    store::{Recovered, StoreError},
};
use tokio::{
    sync::mpsc,
    time::{sleep, timeout},
};

use super::{
    ServeError, Tokens,
    driver::{Driver, DriverEnd},
    shared::{Arrival, Phase, Shared},
};
use crate::cluster::{ClockSkew, Node, Role};

/// How often a standby compares its tokens with the primary, and for how long it trusts them then.
const TOKENS_COMPARED_EVERY: Duration = Duration::from_millis(200);
const TOKENS_TRUSTED_FOR: Duration = Duration::from_millis(1_200);

/// How long the leader waits for that trust to expire. The margin is for clocks that differ in speed.
const REVOCATION_WAIT: Duration = Duration::from_millis(1_400);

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
        let mut driver = Driver::for_standby(shared, bus);
        // `None` starts over with a new bus and without connections, as after a loss of commits or of trust in the tokens.
        let result = tokio::select! {
            biased;
            result = &mut until => Some(result),
            () = shared.lost_since(shared.losses()) => None,
            () = compare_tokens(shared, node) => None,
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
        let knowledge = node.knowledge.wait_until(|latest| Some(latest.shown().position) > followed).await;
        let shown = knowledge.shown().position;
        if shared.access.load(&*shared.port, followed, shown).await.is_ok() {
            shared.position.set(shown);
            // It serves once it has read the tokens for the first time.
            if followed.replace(shown).is_none() {
                shared.phase.set(Phase::Standby);
            }
        }
        sleep(node.config.poll).await;
    }
}

/// Returns when a standby's tokens cannot be trusted any more: then its connections have to end.
async fn compare_tokens(shared: &Shared, node: &Node) {
    if shared.config.tokens != Tokens::Demanded {
        return pending().await;
    }
    shared.tokens_as_of.set(None);
    shared.phase.wait_until(|phase| *phase == Phase::Standby).await;
    let comparing = async {
        loop {
            let asked = shared.world.clock.now().monotonic;
            if let Some(shown) = node.shown_on_primary().await {
                shared.position.wait_until(|followed| *followed >= shown).await;
                shared.tokens_as_of.set(Some(asked));
            }
            sleep(TOKENS_COMPARED_EVERY).await;
        }
    };
    let distrusting = async {
        shared.tokens_as_of.wait_until(|as_of| !shared.tokens_trusted_for(*as_of).is_zero()).await;
        loop {
            let left = shared.tokens_trusted_for(shared.tokens_as_of.get());
            if left.is_zero() {
                break;
            }
            sleep(left).await;
        }
    };
    tokio::select! {
        biased;
        () = distrusting => tracing::warn!("this standby cannot ask the primary about tokens, and serves nobody until it can"),
        () = comparing => {}
    }
}

impl Shared {
    fn tokens_trusted_for(&self, as_of: Option<dacapo_core::Timestamp>) -> Duration {
        as_of.map_or(Duration::ZERO, |as_of| (as_of + TOKENS_TRUSTED_FOR).since(self.world.clock.now().monotonic))
    }

    /// Whether this server knows every revocation that the leader has acknowledged. A standby may have to wait for that.
    pub(super) async fn may_trust_tokens(&self) -> bool {
        let Some(node) = self.node().filter(|_| self.config.tokens == Tokens::Demanded) else { return true };
        if self.phase() != Phase::Standby {
            return true;
        }
        let trusted = self.tokens_as_of.wait_until(|as_of| !self.tokens_trusted_for(*as_of).is_zero());
        timeout(node.config.call_deadline, trusted).await.is_ok()
    }

    /// Waits until no standby accepts a token that has been revoked. Returns `false` if that cannot be ensured.
    pub(super) async fn outwait_standbys(&self) -> bool {
        let Some(node) = self.node().filter(|_| self.config.tokens == Tokens::Demanded) else { return true };
        let end = node.knowledge.get().row.end;
        let is_shown =
            timeout(node.config.read_deadline, node.knowledge.wait_until(|now| now.row.shown >= end)).await.is_ok();
        sleep(REVOCATION_WAIT).await;
        is_shown
    }

    /// This server's part in a cluster, if it has one.
    pub(super) fn node(&self) -> Option<&Node> {
        self.port.member().map(|member| &*member.node)
    }

    /// `None` unless this server's clock is far from that of its database.
    pub(super) fn clock_skew(&self) -> Option<ClockSkew> {
        self.node()?.clock_skew(self.world.clock.now())
    }

    /// How often the database was found to have lost commits.
    pub(super) fn losses(&self) -> u64 {
        self.node().map_or(0, |node| node.losses.get())
    }

    /// Returns when the count of losses differs from `losses`. Positions that were read before are then meaningless.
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
