//! Accepts connections, and limits their number and their idle time.
//!
//! Axum's own accept loop has neither a limit nor a deadline for headers. Here a connection beyond the limit is
//! answered with 503, and one that sends nothing, or reads nothing, is closed.

use std::{collections::VecDeque, convert::Infallible, io, net::SocketAddr, sync::Arc};

use axum::{
    Router,
    body::Body,
    extract::Request,
    response::{IntoResponse, Response},
    serve::Listener,
};
use dacapo_http::{Deadlines, serve_connection};
use hyper::{body::Incoming, service::Service};
use hyper_util::service::TowerToHyperService;
use tokio::{
    io::{AsyncRead, AsyncWrite},
    net::{TcpListener, TcpStream},
    sync::Semaphore,
    task::{AbortHandle, JoinSet},
};

use super::{
    descriptors::{self, Room},
    http::{error::HttpError, event_source},
    permit::Permit,
    shared::Shared,
};

/// At most this many connections beyond the limit are answered with 503 at once, since refusals must not use up what
/// the limit saves. When one more arrives, the oldest is dropped.
pub(super) const REFUSALS_MAX: usize = 64;

/// A TCP listener that sets `TCP_NODELAY`, and leaves the store the file descriptors that it needs.
pub fn tcp(listener: TcpListener) -> impl Listener<Io = TcpStream, Addr = SocketAddr> {
    Tcp(listener)
}

struct Tcp(TcpListener);

impl Listener for Tcp {
    type Io = TcpStream;
    type Addr = SocketAddr;

    async fn accept(&mut self) -> (TcpStream, SocketAddr) {
        loop {
            let (stream, address) = Listener::accept(&mut self.0).await;
            if descriptors::is_reserved(&stream) {
                tracing::debug!(%address, "a connection was dropped: this process has almost reached its limit of open files");
                continue;
            }
            // A connection without `TCP_NODELAY` still works, only slower.
            let _ = stream.set_nodelay(true);
            return (stream, address);
        }
    }

    fn local_addr(&self) -> io::Result<SocketAddr> {
        self.0.local_addr()
    }
}

/// Accepts until the server closes, then lets every request finish.
pub(super) async fn run<L: Listener>(
    listener: L,
    router: Router,
    shared: Arc<Shared>,
    peer_of: fn(L::Addr) -> Option<SocketAddr>,
) {
    let Room { connections: connections_max, refusals: refusals_max, .. } = room(&shared);
    let permits = Arc::new(Semaphore::new(connections_max.min(Semaphore::MAX_PERMITS)));
    let mut refused: VecDeque<AbortHandle> = VecDeque::new();
    let spawn = |io, peer, connections: &mut JoinSet<()>| {
        if let Ok(permit) = Arc::clone(&permits).try_acquire_owned() {
            let permit = Permit::new(permit, peer_of(peer));
            let service = AdmittedRouter { router: TowerToHyperService::new(router.clone()), permit };
            connections.spawn(serve_admitted(io, service, Arc::clone(&shared)));
        } else {
            shared.metrics.connections_refused.add(1);
            if refused.len() >= refusals_max
                && let Some(oldest) = refused.pop_front()
            {
                oldest.abort();
            }
            refused.push_back(connections.spawn(serve(io, RefusalService { connections_max }, Arc::clone(&shared))));
        }
    };
    dacapo_http::accept_from(listener, shared.closing_to_followers(), spawn).await;
}

async fn serve_admitted<I>(io: I, service: AdmittedRouter, shared: Arc<Shared>)
where
    I: AsyncRead + AsyncWrite + Unpin + Send + 'static,
{
    let used_by_follower = Arc::clone(&service.permit.of_follower);
    // A follower's request is not waited for at a shutdown once its time to catch up is over.
    let cut_off = async {
        used_by_follower.notified().await;
        shared.closing_to_followers().await;
    };
    tokio::select! {
        biased;
        () = serve(io, service, Arc::clone(&shared)) => {}
        () = cut_off => {}
    }
}

async fn serve<I, S>(io: I, service: S, shared: Arc<Shared>)
where
    I: AsyncRead + AsyncWrite + Unpin + Send + 'static,
    S: Service<Request<Incoming>, Response = Response, Error = Infallible> + Send + 'static,
    S::Future: Send,
{
    let config = &shared.config;
    let deadlines = Deadlines { headers: config.header_deadline, reading: Some(config.write_deadline) };
    let dated = !shared.world.hooks.recording();
    serve_connection(io, service, deadlines, dated, shared.closing_to_followers()).await;
}

/// How many connections there may be. A simulation ignores this machine's limits.
fn room(shared: &Shared) -> Room {
    let wanted = shared.config.limits.connections_max;
    if shared.world.hooks.recording() {
        return Room { files: None, connections: wanted, refusals: REFUSALS_MAX };
    }
    let room = Room::make(wanted);
    if let Some(files) = room.files.filter(|_| room.connections < wanted) {
        tracing::warn!(
            "of {wanted} connections (connections_max), {} fit into the {files} files that this process may have open; raise \
             that limit (`ulimit -n`, or LimitNOFILE of a unit) if there will be more",
            room.connections
        );
    }
    room
}

/// The router, with the connection's permit in each request.
struct AdmittedRouter {
    router: TowerToHyperService<Router>,
    permit: Permit,
}

impl Service<Request<Incoming>> for AdmittedRouter {
    type Response = Response;
    type Error = Infallible;
    type Future = <TowerToHyperService<Router> as Service<Request<Incoming>>>::Future;

    fn call(&self, mut request: Request<Incoming>) -> Self::Future {
        request.extensions_mut().insert(self.permit.clone());
        self.router.call(request)
    }
}

/// Answers a connection beyond the limit with 503.
struct RefusalService {
    connections_max: usize,
}

impl Service<Request<Incoming>> for RefusalService {
    type Response = Response;
    type Error = Infallible;
    type Future = std::future::Ready<Result<Response, Infallible>>;

    fn call(&self, request: Request<Incoming>) -> Self::Future {
        let mut response = HttpError::too_many_connections(self.connections_max).into_response();
        if event_source::is_requested(&request) {
            response = event_source::as_retry(response);
        }
        response.headers_mut().insert("connection", axum::http::HeaderValue::from_static("close"));
        std::future::ready(Ok(response.map(Body::new)))
    }
}
