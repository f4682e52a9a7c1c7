//! What the accept loop hands out with each connection.

use std::{net::SocketAddr, sync::Arc};

use dacapo_core::access::Speaker;
use tokio::sync::{Notify, OwnedSemaphorePermit};

use super::rate::TokenShare;

/// A connection's share of the limit, given back when the last that works for it is done, and who speaks.
#[derive(Debug, Clone)]
pub(super) struct Permit {
    _share: Arc<OwnedSemaphorePermit>,
    pub(super) speaker: Speaker,
    /// Its share of what the token may have open.
    pub(super) of_token: Option<Arc<TokenShare>>,
    /// Where it comes from, if rights may depend on that, or the hooks want to know.
    pub(super) peer: Option<SocketAddr>,
    /// Notified once a follower uses the connection. A shutdown cuts it off once its time to catch up is over.
    pub(super) of_follower: Arc<Notify>,
}

impl Permit {
    /// Of one that has not shown a token yet.
    pub(super) fn new(share: OwnedSemaphorePermit, peer: Option<SocketAddr>) -> Self {
        Self { _share: Arc::new(share), speaker: Speaker::Nobody, of_token: None, peer, of_follower: Arc::default() }
    }
}
