//! Cancels a statement as libpq does: the cancel request's socket stays open until the server closes it.
//!
//! `tokio-postgres` shuts the socket down as soon as it has written the request. PgBouncer 1.18 may exit if that happens
//! while it passes the request on.

use std::{
    io,
    pin::Pin,
    task::{Context, Poll, ready},
    time::Duration,
};

use futures_util::{TryFutureExt as _, future::MapOk};
use tokio::{
    io::{AsyncRead, AsyncWrite, ReadBuf},
    net::{TcpStream, UnixStream},
    sync::Semaphore,
    time::timeout,
};
use tokio_postgres::{
    CancelToken,
    tls::{ChannelBinding, MakeTlsConnect, TlsConnect, TlsStream},
};
use tokio_postgres_rustls::MakeRustlsConnect;

use super::address::Host;

/// How long a host has to accept the connection.
const CONNECT_DEADLINE: Duration = Duration::from_secs(1);

/// How long a host has to close the connection. A pooler may hold the request for the time of a failover.
const CLOSE_DEADLINE: Duration = Duration::from_secs(60);

/// The limit on open cancel requests in a process. Each holds two sockets, and with a silent host every read causes one.
const OPEN_MAX: usize = 16;

static OPEN: Semaphore = Semaphore::const_new(OPEN_MAX);

/// Runs a request, or drops it if too many are open.
pub(super) async fn run_limited(request: impl Future<Output = ()>) {
    if let Ok(_permit) = OPEN.try_acquire() {
        request.await;
    }
}

/// Asks the host to cancel. If that fails, the statement merely runs to its end.
pub(super) async fn cancel(host: &Host, token: CancelToken, tls: MakeRustlsConnect) {
    let Host { name, port } = host;
    if host.is_socket() {
        send(UnixStream::connect(format!("{name}/.s.PGSQL.{port}")), name, token, tls).await;
    } else {
        send(TcpStream::connect((name.clone(), *port)), name, token, tls).await;
    }
}

async fn send<S: AsyncRead + AsyncWrite + Unpin + Send + 'static>(
    connecting: impl Future<Output = io::Result<S>>,
    host_name: &str,
    token: CancelToken,
    mut tls: MakeRustlsConnect,
) {
    let Ok(Ok(socket)) = timeout(CONNECT_DEADLINE, connecting).await else { return };
    let Ok(tls) = MakeTlsConnect::<KeptOpen<S>>::make_tls_connect(&mut tls, host_name);
    let _ = timeout(CLOSE_DEADLINE, Box::pin(token.cancel_query_raw(KeptOpen(socket), KeptOpenTls(tls)))).await;
}

/// A stream whose shutdown sends nothing, and waits for the other side's.
struct KeptOpen<S>(S);

/// Puts `KeptOpen` on top of TLS, since a TLS stream would otherwise announce its shutdown by itself.
struct KeptOpenTls<T>(T);

impl<S: AsyncRead + Unpin> AsyncRead for KeptOpen<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_read(context, buffer)
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin> AsyncWrite for KeptOpen<S> {
    fn poll_write(mut self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.0).poll_write(context, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        let mut ignored = [0; 64];
        loop {
            let mut buffer = ReadBuf::new(&mut ignored);
            ready!(Pin::new(&mut self.0).poll_read(context, &mut buffer))?;
            if buffer.filled().is_empty() {
                return Poll::Ready(Ok(()));
            }
        }
    }
}

impl<S: TlsStream + Unpin> TlsStream for KeptOpen<S> {
    fn channel_binding(&self) -> ChannelBinding {
        self.0.channel_binding()
    }
}

impl<S, T: TlsConnect<S>> TlsConnect<S> for KeptOpenTls<T> {
    type Stream = KeptOpen<T::Stream>;
    type Error = T::Error;
    type Future = MapOk<T::Future, fn(T::Stream) -> KeptOpen<T::Stream>>;

    fn connect(self, stream: S) -> Self::Future {
        self.0.connect(stream).map_ok(KeptOpen)
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, duplex};

    use super::*;

    #[test]
    fn a_request_beyond_the_limit_is_dropped() {
        let unanswered = || Box::pin(run_limited(std::future::pending()));
        let mut open: Vec<_> = (0..OPEN_MAX).map(|_| unanswered()).collect();
        assert!(open.iter_mut().all(|request| request.now_or_never().is_none()));
        assert!(unanswered().now_or_never().is_some());
        open.pop();
        assert!(unanswered().now_or_never().is_none(), "a place is free again");
    }

    #[test]
    fn the_server_closes_first() {
        let (client, mut server) = duplex(16);
        let mut client = KeptOpen(client);
        assert!(client.shutdown().now_or_never().is_none(), "the client waits");
        assert!(server.read_u8().now_or_never().is_none(), "the server sees no end");
        drop(server);
        assert!(matches!(client.shutdown().now_or_never(), Some(Ok(()))));
    }
}
