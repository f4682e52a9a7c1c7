//! The network interface of simulated processes: streams, listeners, connecting. Which network is below them is the
//! engine's choice ([`Sockets`]). The streams of a dead process stop until they are dropped.

use std::{
    future::{pending, poll_fn},
    io,
    pin::{Pin, pin},
    sync::Arc,
    task::{Context, Poll},
    time::Duration,
};

use dacapo_core::NodeName;
use dacapo_harness::{basics::cast, plans::cluster};
use dacapo_service::driver::{BusAddress, Connect};
use futures_util::future::BoxFuture;
use tokio::{
    io::{AsyncRead, AsyncWrite, ReadBuf},
    time::sleep,
};

use super::{
    network::{HostId, Reachability},
    run_state::{Incarnation, RunState},
};

/// The port on which a bus listens.
pub(crate) const BUS_PORT: u16 = 7_070;
/// The port on which an instance listens.
pub(crate) const SERVICE_PORT: u16 = 80;

/// A network, as hosts and processes use it.
pub(crate) trait Sockets: Send + Sync {
    /// Listens on a port of the incarnation's host.
    fn listen(
        &self,
        run_state: &Arc<RunState>,
        incarnation: &Arc<Incarnation>,
        port: u16,
    ) -> io::Result<Box<dyn Accept>>;

    /// Opens a connection, which may take for ever.
    fn connect(
        &self,
        run_state: &Arc<RunState>,
        incarnation: &Arc<Incarnation>,
        to: HostId,
        port: u16,
    ) -> ConnectFuture;

    /// Resets all connections between two hosts.
    fn break_off(&self, run_state: &RunState, a: HostId, b: HostId);

    /// The current latency in one direction.
    fn latency_us(&self, run_state: &RunState, from: HostId, to: HostId) -> u64;

    /// How a host reacts to a connection.
    fn reachable(&self, host: HostId) -> Reachability;

    /// Sets how a host reacts to a connection from now on.
    fn set_reachable(&self, host: HostId, reachable: Reachability);
}

/// A connection that is being opened.
pub(crate) type ConnectFuture = BoxFuture<'static, io::Result<Box<dyn Stream>>>;

/// Both directions of a connection.
pub(crate) trait Stream: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> Stream for T {}

/// A listening socket.
pub(crate) trait Accept: Send {
    /// Returns the next connection, with the client's host.
    fn accept(&mut self) -> BoxFuture<'_, (Box<dyn Stream>, NodeName)>;
}

/// Polls a future only while the process is alive. For a dead process, it never completes.
async fn while_alive<T>(incarnation: &Incarnation, future: impl Future<Output = T>) -> T {
    let mut future = pin!(future);
    poll_fn(|context| if incarnation.is_dead() { Poll::Pending } else { future.as_mut().poll(context) }).await
}

/// One end of a connection.
pub(crate) struct SimStream {
    incarnation: Arc<Incarnation>,
    stream: Box<dyn Stream>,
}

impl AsyncRead for SimStream {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        if self.incarnation.is_dead() { Poll::Pending } else { Pin::new(&mut self.stream).poll_read(context, buffer) }
    }
}

impl AsyncWrite for SimStream {
    fn poll_write(mut self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        if self.incarnation.is_dead() { Poll::Pending } else { Pin::new(&mut self.stream).poll_write(context, bytes) }
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        if self.incarnation.is_dead() { Poll::Pending } else { Pin::new(&mut self.stream).poll_flush(context) }
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        if self.incarnation.is_dead() { Poll::Pending } else { Pin::new(&mut self.stream).poll_shutdown(context) }
    }
}

/// Accepts connections for axum.
pub(crate) struct SimListener {
    incarnation: Arc<Incarnation>,
    acceptor: Box<dyn Accept>,
}

impl SimListener {
    pub(crate) fn bind(run_state: &Arc<RunState>, incarnation: &Arc<Incarnation>, port: u16) -> io::Result<Self> {
        Ok(Self {
            incarnation: Arc::clone(incarnation),
            acceptor: run_state.sockets.listen(run_state, incarnation, port)?,
        })
    }
}

impl axum::serve::Listener for SimListener {
    type Io = SimStream;
    type Addr = NodeName;

    async fn accept(&mut self) -> (SimStream, NodeName) {
        let (stream, caller) = while_alive(&self.incarnation, self.acceptor.accept()).await;
        (SimStream { incarnation: Arc::clone(&self.incarnation), stream }, caller)
    }

    fn local_addr(&self) -> io::Result<NodeName> {
        Ok(self.incarnation.host.clone())
    }
}

/// Opens a connection to a host. Like a real one, it may take for ever, so callers need a timeout.
pub(crate) async fn connect(
    run_state: Arc<RunState>,
    incarnation: Arc<Incarnation>,
    to: NodeName,
    port: u16,
) -> io::Result<SimStream> {
    if incarnation.is_dead() {
        return pending().await;
    }
    // In a cluster, the bus's name acts as a load balancer that knows the leader.
    let to = run_state.leader().filter(|_| to == cast::bus()).unwrap_or(to);
    let refused = || io::Error::new(io::ErrorKind::ConnectionRefused, format!("{to} refuses connections"));
    let host = run_state.id(&to).ok_or_else(|| io::Error::new(io::ErrorKind::NotFound, format!("no host {to}")))?;
    // `None` unless a fault makes the host accept no connections.
    let refuses_silently = run_state.faults().refuses(&to);
    match refuses_silently {
        Some(true) => return pending().await,
        Some(false) => {
            let one_way_us = run_state.sockets.latency_us(&run_state, incarnation.id, host);
            sleep(Duration::from_micros(one_way_us * 2)).await;
            return Err(refused());
        }
        None => {}
    }
    let connecting = run_state.sockets.connect(&run_state, &incarnation, host, port);
    match while_alive(&incarnation, connecting).await {
        Ok(stream) => Ok(SimStream { incarnation, stream }),
        Err(error) if error.kind() == io::ErrorKind::ConnectionRefused => Err(refused()),
        Err(error) => Err(error),
    }
}

/// Connects an instance's driver to a bus.
pub(crate) struct SimConnector {
    run_state: Arc<RunState>,
    incarnation: Arc<Incarnation>,
    /// `name` or `name:port`.
    authority: String,
}

impl SimConnector {
    /// One connector for each bus, in an order that is drawn for this host.
    pub(crate) fn all(run_state: &Arc<RunState>, incarnation: &Arc<Incarnation>) -> Vec<Self> {
        let to = |authority| Self { run_state: Arc::clone(run_state), incarnation: Arc::clone(incarnation), authority };
        if !run_state.plan.is_of_cluster() {
            return vec![to(cast::bus().to_string())];
        }
        let mut buses = cluster::buses();
        buses.sort_by_key(|bus| run_state.chance.number("order of buses", &(&incarnation.host, bus)));
        buses.map(|bus| to(format!("{bus}:{BUS_PORT}"))).into()
    }
}

impl Connect for SimConnector {
    type Io = SimStream;

    async fn connect(&self) -> io::Result<SimStream> {
        let host = NodeName::of(self.authority.split(':').next().unwrap_or_default());
        connect(Arc::clone(&self.run_state), Arc::clone(&self.incarnation), host, BUS_PORT).await
    }

    fn host(&self) -> &str {
        &self.authority
    }

    fn redirected(&self, to: &BusAddress) -> io::Result<Self> {
        Ok(Self {
            run_state: Arc::clone(&self.run_state),
            incarnation: Arc::clone(&self.incarnation),
            authority: to.authority().to_owned(),
        })
    }
}
