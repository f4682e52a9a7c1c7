//! The accept loop of all HTTP servers.
//!
//! Axum's own loop is not used, for three reasons. It chooses at random between a ready connection and a shutdown, which no
//! seed could repeat. It waits for ever for a client that sends nothing. And it has no place for a limit.

use std::{convert::Infallible, future::Future, time::Duration};

use axum::{extract::Request, response::Response, serve::Listener};
use hyper::{body::Incoming, server::conn::http1, service::Service};
use hyper_util::rt::{TokioIo, TokioTimer};
use tokio::{
    io::{AsyncRead, AsyncWrite},
    pin,
    task::{JoinSet, yield_now},
};

use crate::write_timeout::WriteTimeout;

/// Bounds the headers of a request. It is the smallest size that hyper allows.
const BUFFER_BYTES: usize = 16 << 10;

/// How long a server waits for a client.
#[derive(Debug, Clone, Copy)]
pub struct Deadlines {
    /// The time to send the headers of a request, including the idle time before them.
    pub headers: Duration,
    /// How long a client may read nothing of a response. `None` means no limit.
    pub reading: Option<Duration>,
}

/// Accepts connections until `stopped` returns, and gives each to `spawn`, which serves it on a task of the set. Then
/// lets all tasks finish. Dropping the future drops the connections.
pub async fn accept<L: Listener>(
    listener: L,
    stopped: impl Future<Output = ()>,
    mut spawn: impl FnMut(L::Io, &mut JoinSet<()>),
) {
    accept_from(listener, stopped, move |io, _, connections| spawn(io, connections)).await;
}

/// Accepts connections like [`accept()`], and passes on the address that each comes from.
pub async fn accept_from<L: Listener>(
    mut listener: L,
    stopped: impl Future<Output = ()>,
    mut spawn: impl FnMut(L::Io, L::Addr, &mut JoinSet<()>),
) {
    let mut connections = JoinSet::new();
    pin!(stopped);
    loop {
        let (io, peer) = tokio::select! {
            biased;
            () = &mut stopped => break,
            Some(_) = connections.join_next() => continue,
            accepted = listener.accept() => accepted,
        };
        spawn(io, peer, &mut connections);
        // A connection that was aborted to make room is closed before another one is accepted.
        yield_now().await;
    }
    drop(listener);
    while connections.join_next().await.is_some() {}
}

/// Serves one connection until it ends. Once `stopped` returns, it only finishes the request in flight. If `dated` is
/// set, responses have a `Date` header. That shows the system's time, which a simulation must not see.
pub async fn serve_connection<I, S>(
    io: I,
    service: S,
    deadlines: Deadlines,
    dated: bool,
    stopped: impl Future<Output = ()>,
) where
    I: AsyncRead + AsyncWrite + Unpin + Send + 'static,
    S: Service<Request<Incoming>, Response = Response, Error = Infallible> + Send + 'static,
    S::Future: Send,
{
    let mut builder = http1::Builder::new();
    builder
        .timer(TokioTimer::new())
        .header_read_timeout(deadlines.headers)
        .max_buf_size(BUFFER_BYTES)
        .auto_date_header(dated);
    let io = WriteTimeout::new(io, deadlines.reading);
    let connection = builder.serve_connection(TokioIo::new(io), service).with_upgrades();
    pin!(connection);
    let result = tokio::select! {
        biased;
        () = stopped => {
            connection.as_mut().graceful_shutdown();
            connection.await
        }
        result = connection.as_mut() => result,
    };
    if let Err(error) = result {
        tracing::debug!(%error, "a connection ended early");
    }
}
