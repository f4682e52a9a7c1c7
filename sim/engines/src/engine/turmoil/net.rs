//! Implements `Sockets` on the network of the crate `turmoil`.

use std::{
    future::pending,
    io,
    net::{IpAddr, Ipv4Addr, SocketAddr},
    pin::Pin,
    sync::{
        Arc, Mutex, MutexGuard, PoisonError, Weak,
        atomic::{AtomicBool, Ordering},
    },
    task::{Context, Poll, Waker},
    time::Duration,
};

use dacapo_core::NodeName;
use dacapo_harness::runs::engine::faults::{FaultTable, LinkState};
use futures_util::{FutureExt as _, future::BoxFuture};
use tokio::{
    io::{AsyncRead, AsyncWrite, ReadBuf},
    time::sleep,
};
use turmoil::net::{TcpListener, TcpStream};

use crate::engine::stack::{
    links::{Link, Links},
    network::{HostId, Reachability},
    run_state::{Incarnation, RunState},
    sockets::{Accept, ConnectFuture, Sockets, Stream},
};

/// The state of the network that `turmoil` itself does not keep.
#[derive(Clone)]
pub(super) struct Net(Arc<Mutex<NetState>>);

struct NetState {
    links: Links,
    /// How each host reacts to a connection, by its number.
    reachable: Vec<Reachability>,
    addresses: Vec<IpAddr>,
    /// All ends of connections: the end's host, its peer, and the flag that resets it.
    ends: Vec<(HostId, HostId, Weak<ResetFlag>)>,
}

impl Net {
    pub(super) fn new(links: Links) -> Self {
        let reachable = vec![Reachability::Gone; links.hosts()];
        Self(Arc::new(Mutex::new(NetState { links, reachable, addresses: Vec::new(), ends: Vec::new() })))
    }

    fn state(&self) -> MutexGuard<'_, NetState> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn set_addresses(&self, addresses: &[IpAddr]) {
        self.state().addresses = addresses.to_vec();
    }

    pub(super) fn link(&self, faults: &FaultTable, from: HostId, to: HostId) -> Link {
        self.state().links.link(faults, from, to)
    }

    fn host_at(&self, address: IpAddr) -> HostId {
        let host = self.state().addresses.iter().position(|other| *other == address);
        HostId(host.unwrap_or_else(|| panic!("{address} is a host of the run")))
    }

    /// Wraps a stream as an end of a connection that a fault can reset.
    fn register_end(&self, host: HostId, peer: HostId, stream: TcpStream) -> Box<dyn Stream> {
        let reset = Arc::new(ResetFlag::default());
        let ends = &mut self.state().ends;
        ends.retain(|(_, _, end)| end.strong_count() > 0);
        ends.push((host, peer, Arc::downgrade(&reset)));
        Box::new(End { stream, reset })
    }
}

impl Sockets for Net {
    fn listen(
        &self,
        run_state: &Arc<RunState>,
        incarnation: &Arc<Incarnation>,
        port: u16,
    ) -> io::Result<Box<dyn Accept>> {
        // Binding completes at once.
        let bound = TcpListener::bind((Ipv4Addr::UNSPECIFIED, port)).now_or_never();
        let listener = bound.unwrap_or_else(|| Err(io::ErrorKind::WouldBlock.into()))?;
        Ok(Box::new(Acceptor { net: self.clone(), run_state: Arc::clone(run_state), host: incarnation.id, listener }))
    }

    fn connect(
        &self,
        run_state: &Arc<RunState>,
        incarnation: &Arc<Incarnation>,
        to: HostId,
        port: u16,
    ) -> ConnectFuture {
        let (net, from) = (self.clone(), incarnation.id);
        let address = self.state().addresses[to.0];
        let link = self.link(&run_state.faults(), from, to);
        if self.reachable(to) == Reachability::Refuses {
            // For `turmoil`, a host without a process is gone. Here the machine is up, so it refuses after a round trip.
            return Box::pin(async move {
                if link.state != LinkState::Open {
                    return pending().await;
                }
                sleep(Duration::from_micros(link.latency_us * 2)).await;
                Err(io::ErrorKind::ConnectionRefused.into())
            });
        }
        Box::pin(async move {
            let stream = TcpStream::connect(SocketAddr::new(address, port)).await?;
            Ok(net.register_end(from, to, stream))
        })
    }

    fn break_off(&self, _: &RunState, a: HostId, b: HostId) {
        let ends = self.state().ends.clone();
        let between = ends.into_iter().filter(|(host, peer, _)| (*host, *peer) == (a, b) || (*host, *peer) == (b, a));
        for reset in between.filter_map(|(_, _, reset)| reset.upgrade()) {
            reset.set();
        }
    }

    fn latency_us(&self, run_state: &RunState, from: HostId, to: HostId) -> u64 {
        self.link(&run_state.faults(), from, to).latency_us
    }

    fn reachable(&self, host: HostId) -> Reachability {
        self.state().reachable[host.0]
    }

    fn set_reachable(&self, host: HostId, reachable: Reachability) {
        self.state().reachable[host.0] = reachable;
    }
}

/// A listening socket.
struct Acceptor {
    net: Net,
    run_state: Arc<RunState>,
    host: HostId,
    listener: TcpListener,
}

impl Accept for Acceptor {
    fn accept(&mut self) -> BoxFuture<'_, (Box<dyn Stream>, NodeName)> {
        Box::pin(async move {
            let Ok((stream, from)) = self.listener.accept().await else { return pending().await };
            let caller = self.net.host_at(from.ip());
            (self.net.register_end(self.host, caller, stream), self.run_state.name(caller).clone())
        })
    }
}

/// Whether a connection was reset, and the wakers of its reader and writer, which must learn of that.
#[derive(Default)]
struct ResetFlag {
    is_set: AtomicBool,
    waiting: Mutex<[Option<Waker>; 2]>,
}

const READER: usize = 0;
const WRITER: usize = 1;

impl ResetFlag {
    fn waiting(&self) -> MutexGuard<'_, [Option<Waker>; 2]> {
        self.waiting.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn set(&self) {
        self.is_set.store(true, Ordering::Relaxed);
        let waiting = std::mem::take(&mut *self.waiting());
        waiting.into_iter().flatten().for_each(Waker::wake);
    }

    /// Returns an error if the connection was reset. Otherwise registers the waker of `who`, which is `READER` or `WRITER`.
    fn check(&self, who: usize, context: &Context<'_>) -> io::Result<()> {
        if self.is_set.load(Ordering::Relaxed) {
            return Err(io::ErrorKind::ConnectionReset.into());
        }
        self.waiting()[who] = Some(context.waker().clone());
        Ok(())
    }
}

/// An end of a connection.
struct End {
    stream: TcpStream,
    reset: Arc<ResetFlag>,
}

impl AsyncRead for End {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        self.reset.check(READER, context)?;
        Pin::new(&mut self.stream).poll_read(context, buffer)
    }
}

impl AsyncWrite for End {
    fn poll_write(mut self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        self.reset.check(WRITER, context)?;
        Pin::new(&mut self.stream).poll_write(context, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}
