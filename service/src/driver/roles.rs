//! Polls a bus for whether it leads. It uses one connection, needs no token, and spawns no task.

use std::{sync::Arc, time::Duration};

use bytes::Bytes;
use dacapo_core::Term;
use futures_util::{
    StreamExt as _,
    stream::{self, BoxStream},
};
use http_body_util::{BodyExt as _, Empty, Limited};
use hyper::{
    Request,
    client::conn::http1::{self, Connection, SendRequest},
    header::HOST,
};
use hyper_util::rt::TokioIo;
use serde::Deserialize;
use tokio::time::{sleep, timeout};

use super::{BusAddress, Connect};

/// This path responds with 200 on a leader and on a standby.
pub(crate) const ANY_ROLE: &str = "/readyz?role=any";

const POLL_INTERVAL: Duration = Duration::from_millis(150);

/// Without a response in this time, the connection is replaced.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(1);

/// The limit on a response, which is far more than a role needs.
const RESPONSE_BYTES_MAX: usize = 16 << 10;

/// The role that a bus reports.
pub(super) enum Role {
    Leader(Term),
    /// A standby, with the address of its leader.
    Standby(BusAddress),
    /// It does not answer, or knows no leader.
    Unknown,
}

type Open<Io> = (SendRequest<Empty<Bytes>>, Connection<TokioIo<Io>, Empty<Bytes>>);

/// Returns an endless stream of the roles that `bus` reports.
pub(super) fn poll_roles<'a, C: Connect + 'a>(bus: Arc<C>) -> BoxStream<'a, (Arc<C>, Role)> {
    stream::unfold((bus, None, true), |(bus, mut open, is_first)| async move {
        if !is_first {
            sleep(POLL_INTERVAL).await;
        }
        let role = timeout(RESPONSE_TIMEOUT, fetch_role(&*bus, &mut open)).await.ok().flatten();
        Some(((Arc::clone(&bus), role.unwrap_or(Role::Unknown)), (bus, open, false)))
    })
    .boxed()
}

/// Asks once, on the connection in `open` or on a new one, which is left in `open` if it can be used again.
async fn fetch_role<C: Connect>(bus: &C, open: &mut Option<Open<C::Io>>) -> Option<Role> {
    #[derive(Deserialize)]
    struct Ready {
        role: Option<String>,
        leader: Option<String>,
        term: Term,
    }
    let (mut sender, mut connection) = match open.take() {
        Some(open) => open,
        None => http1::handshake(TokioIo::new(bus.connect().await.ok()?)).await.ok()?,
    };
    let request = Request::get(ANY_ROLE).header(HOST, bus.host().as_bytes()).body(Empty::new()).ok()?;
    let mut answer = Box::pin(async move {
        sender.ready().await.ok()?;
        let (head, body) = sender.send_request(request).await.ok()?.into_parts();
        let body = Limited::new(body, RESPONSE_BYTES_MAX).collect().await.ok()?.to_bytes();
        Some((sender, head.status.is_success().then_some(body)))
    });
    // No task drives the connection, so it is polled here beside the answer.
    let body = tokio::select! {
        biased;
        answered = &mut answer => {
            let (sender, body) = answered?;
            *open = Some((sender, connection));
            body
        }
        // A proxy may close the connection together with its answer.
        _ = &mut connection => {
            drop(connection);
            answer.await?.1
        }
    };
    let ready: Ready = serde_json::from_slice(&body?).ok()?;
    match ready.role.as_deref() {
        // A bus whose store is a file may report no role.
        None | Some("leader") => Some(Role::Leader(ready.term)),
        Some(_) => ready.leader?.parse().ok().map(Role::Standby),
    }
}
