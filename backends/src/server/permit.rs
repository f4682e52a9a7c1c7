//! What the accept loop hands out with each connection.

use std::{net::SocketAddr, sync::Arc};

use dacapo_core::access::Speaker;
use tokio::sync::{Notify, OwnedSemaphorePermit};

use super::rate::TokenShare;

/// A connection's slot in the limit of connections, and its speaker. The slot is released with the last clone.
#[derive(Debug, Clone)]
pub(super) struct Permit {
    _share: Arc<OwnedSemaphorePermit>,
    pub(super) speaker: Speaker,
    /// The connection's slot in its token's limit.
    pub(super) token_share: Option<Arc<TokenShare>>,
    /// The peer's address, if rights may depend on it or the hooks need it.
    pub(super) peer: Option<SocketAddr>,
    /// Notified once a follower uses the connection. A shutdown cuts it off once its time to catch up is over.
    pub(super) of_follower: Arc<Notify>,
}

impl Permit {
    /// A permit for a connection that has not presented a token yet.
    pub(super) fn new(share: OwnedSemaphorePermit, peer: Option<SocketAddr>) -> Self {
        Self { _share: Arc::new(share), speaker: Speaker::Nobody, token_share: None, peer, of_follower: Arc::default() }
    }
}
