//! The connection pools for all hosts of an address. Connections are opened on demand.

use std::sync::{Mutex, MutexGuard, PoisonError};

use dacapo_core::store::StoreError;
use tokio::sync::Semaphore;

use super::{
    Address,
    connection::{Connection, Reply, Request},
    roles::Roles,
    tls,
};
use crate::cluster::Sight;

/// What a connection is for. Calls of one purpose never wait for those of another.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::postgres) enum Purpose {
    /// The row, and writes.
    Lead,
    /// Short reads, for which publishers wait.
    LookUp,
    /// Pages for services.
    Page,
    /// Questions from outside.
    Query,
}

/// The pool sizes for each host, indexed by `Purpose`. With these, eight buses stay below PostgreSQL's default limit of 100.
const CONNECTIONS_MAX: [usize; 4] = [2, 2, 2, 4];

pub(in crate::postgres) struct Hosts {
    address: Address,
    /// By host and purpose.
    pools: Vec<[Pool; 4]>,
    /// None if there is only one host.
    roles: Option<Roles>,
}

struct Pool {
    permits: Semaphore,
    idle: Mutex<Vec<Connection>>,
}

/// A connection with a request in flight. If this guard is dropped early, the connection is never reused.
struct BusyConnection<'a> {
    connection: Option<Connection>,
    purpose: Purpose,
    pools: &'a [Pool],
}

impl Hosts {
    pub(in crate::postgres) fn new(address: &Address) -> Result<Self, StoreError> {
        tls::connector(address)?;
        let pools = |_| CONNECTIONS_MAX.map(|size| Pool { permits: Semaphore::new(size), idle: Mutex::default() });
        Ok(Self {
            address: address.clone(),
            pools: address.hosts.iter().map(pools).collect(),
            roles: (address.hosts.len() > 1).then(|| Roles::watch(address)),
        })
    }

    /// Sends a request once, to the host that answers for this sight.
    pub(in crate::postgres) async fn send(
        &self,
        sight: Sight,
        purpose: Purpose,
        request: Request<'_>,
    ) -> Result<Reply, StoreError> {
        let Some(roles) = &self.roles else { return self.send_to(0, purpose, request).await };
        let host = roles.choose(sight).await?;
        tokio::select! {
            biased;
            reply = self.send_to(host, purpose, request) => reply,
            () = roles.replaced(host, sight) => {
                Err(StoreError::Io(format!("another host has taken the place of {}", self.address.hosts[host])))
            }
        }
    }

    async fn send_to(&self, host: usize, purpose: Purpose, request: Request<'_>) -> Result<Reply, StoreError> {
        let pools = &self.pools[host];
        let pool = &pools[purpose as usize];
        let _permit = pool.permits.acquire().await.expect("is never closed");
        let connection = match pool.take() {
            Some(connection) => connection,
            None => Box::pin(Connection::open(&self.address, &self.address.hosts[host])).await?,
        };
        let mut busy = BusyConnection { connection: None, purpose, pools };
        let reply = busy.connection.insert(connection).send(request).await;
        let connection = busy.connection.take();
        if matches!(reply, Ok(_) | Err(StoreError::Violation(_))) {
            pool.idle().extend(connection);
        }
        reply
    }

    /// Closes the idle connections, since their host's name may lead to another server by now.
    pub(in crate::postgres) fn disconnect(&self) {
        self.pools.iter().flatten().for_each(|pool| pool.idle().clear());
    }
}

impl Pool {
    fn idle(&self) -> MutexGuard<'_, Vec<Connection>> {
        self.idle.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn take(&self) -> Option<Connection> {
        let mut idle = self.idle();
        std::iter::from_fn(|| idle.pop()).find_map(|mut connection| connection.is_open().then_some(connection))
    }
}

impl Drop for BusyConnection<'_> {
    fn drop(&mut self) {
        match (self.connection.take(), self.purpose) {
            // The host may have vanished silently. Then each of its other connections would cost a timeout, too.
            (Some(_), Purpose::Lead) => self.pools.iter().for_each(|pool| pool.idle().clear()),
            (Some(connection), Purpose::Page | Purpose::Query) => connection.cancel(),
            _ => {}
        }
    }
}
