//! Asks a bus again and again whether it leads, over one connection, without a token and without a task.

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

/// Answers 200 on a leader and on a standby.
pub(crate) const ANY_ROLE: &str = "/readyz?role=any";

const ASK_EVERY: Duration = Duration::from_millis(150);

/// After it the connection is replaced.
const ANSWER_DEADLINE: Duration = Duration::from_secs(1);

/// Far more than a role takes.
const ANSWER_BYTES_MAX: usize = 16 << 10;

/// What a bus says of itself.
pub(super) enum Role {
    Leader(Term),
    /// With the address of its leader.
    Standby(BusAddress),
    /// It does not answer, or knows no leader.
    Unknown,
}

type Open<Io> = (SendRequest<Empty<Bytes>>, Connection<TokioIo<Io>, Empty<Bytes>>);

/// The answers of this bus, without end.
pub(super) fn roles<'a, C: Connect + 'a>(bus: Arc<C>) -> BoxStream<'a, (Arc<C>, Role)> {
    stream::unfold((bus, None, true), |(bus, mut open, is_first)| async move {
        if !is_first {
            sleep(ASK_EVERY).await;
        }
        let role = timeout(ANSWER_DEADLINE, ask(&*bus, &mut open)).await.ok().flatten();
        Some(((Arc::clone(&bus), role.unwrap_or(Role::Unknown)), (bus, open, false)))
    })
    .boxed()
}

async fn ask<C: Connect>(bus: &C, open: &mut Option<Open<C::Io>>) -> Option<Role> {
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
    let request = Request::get(ANY_ROLE).header(HOST, bus.host()).body(Empty::new()).ok()?;
    let mut answer = Box::pin(async move {
        sender.ready().await.ok()?;
        let (head, body) = sender.send_request(request).await.ok()?.into_parts();
        let body = Limited::new(body, ANSWER_BYTES_MAX).collect().await.ok()?.to_bytes();
        Some((sender, head.status.is_success().then_some(body)))
    });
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
        // A bus on a file may name no role.
        None | Some("leader") => Some(Role::Leader(ready.term)),
        Some(_) => ready.leader?.parse().ok().map(Role::Standby),
    }
}
