//! Sockets of the crate, as processes use them.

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
use futures_util::{FutureExt as _, future::BoxFuture};
use tokio::{
    io::{AsyncRead, AsyncWrite, ReadBuf},
    time::sleep,
};
use turmoil::net::{TcpListener, TcpStream};

use crate::engine::{
    faults::{FaultTable, LinkState},
    stack::{
        links::{Link, Links},
        network::{HostId, Reachability},
        run_state::{Incarnation, RunState},
        sockets::{Accept, ConnectFuture, Sockets, Stream},
    },
};

/// What the crate does not know of its network.
#[derive(Clone)]
pub(super) struct Net(Arc<Mutex<NetState>>);

struct NetState {
    links: Links,
    /// By host.
    reachable: Vec<Reachability>,
    addresses: Vec<IpAddr>,
    /// All ends of connections: whose, to whom.
    ends: Vec<(HostId, HostId, Weak<Cut>)>,
}

impl Net {
    pub(super) fn new(links: Links) -> Self {
        let reachable = vec![Reachability::Gone; links.hosts()];
        Self(Arc::new(Mutex::new(NetState { links, reachable, addresses: Vec::new(), ends: Vec::new() })))
    }

    fn known(&self) -> MutexGuard<'_, NetState> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn set_addresses(&self, addresses: &[IpAddr]) {
        self.known().addresses = addresses.to_vec();
    }

    pub(super) fn link(&self, faults: &FaultTable, from: HostId, to: HostId) -> Link {
        self.known().links.link(faults, from, to)
    }

    fn host_at(&self, address: IpAddr) -> HostId {
        let host = self.known().addresses.iter().position(|other| *other == address);
        HostId(host.unwrap_or_else(|| panic!("{address} is a host of the run")))
    }

    /// A connection's end that can be broken off.
    fn end(&self, host: HostId, peer: HostId, stream: TcpStream) -> Box<dyn Stream> {
        let cut = Arc::new(Cut::default());
        let ends = &mut self.known().ends;
        ends.retain(|(_, _, end)| end.strong_count() > 0);
        ends.push((host, peer, Arc::downgrade(&cut)));
        Box::new(End { stream, cut })
    }
}

impl Sockets for Net {
    fn listen(
        &self,
        run_state: &Arc<RunState>,
        incarnation: &Arc<Incarnation>,
        port: u16,
    ) -> io::Result<Box<dyn Accept>> {
        // It has to wait for nothing.
        let bound = TcpListener::bind((Ipv4Addr::UNSPECIFIED, port)).now_or_never();
        let listener = bound.unwrap_or_else(|| Err(io::ErrorKind::WouldBlock.into()))?;
        Ok(Box::new(Callers { net: self.clone(), run_state: Arc::clone(run_state), host: incarnation.id, listener }))
    }

    fn connect(
        &self,
        run_state: &Arc<RunState>,
        incarnation: &Arc<Incarnation>,
        to: HostId,
        port: u16,
    ) -> ConnectFuture {
        let (net, from) = (self.clone(), incarnation.id);
        let address = self.known().addresses[to.0];
        let link = self.link(&run_state.faults(), from, to);
        if self.reachable(to) == Reachability::Refuses {
            // For the crate a host without a process is gone. Here the machine is there, and says so.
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
            Ok(net.end(from, to, stream))
        })
    }

    fn break_off(&self, _: &RunState, a: HostId, b: HostId) {
        let ends = self.known().ends.clone();
        let between = ends.into_iter().filter(|(host, peer, _)| (*host, *peer) == (a, b) || (*host, *peer) == (b, a));
        for cut in between.filter_map(|(_, _, cut)| cut.upgrade()) {
            cut.off();
        }
    }

    fn latency_us(&self, run_state: &RunState, from: HostId, to: HostId) -> u64 {
        self.link(&run_state.faults(), from, to).latency_us
    }

    fn reachable(&self, host: HostId) -> Reachability {
        self.known().reachable[host.0]
    }

    fn set_reachable(&self, host: HostId, reachable: Reachability) {
        self.known().reachable[host.0] = reachable;
    }
}

/// Those who want in on a port.
struct Callers {
    net: Net,
    run_state: Arc<RunState>,
    host: HostId,
    listener: TcpListener,
}

impl Accept for Callers {
    fn accept(&mut self) -> BoxFuture<'_, (Box<dyn Stream>, NodeName)> {
        Box::pin(async move {
            let Ok((stream, from)) = self.listener.accept().await else { return pending().await };
            let caller = self.net.host_at(from.ip());
            (self.net.end(self.host, caller, stream), self.run_state.name(caller).clone())
        })
    }
}

/// Whether a connection was broken off, and who is to hear of it: reader and writer.
#[derive(Default)]
struct Cut {
    is_off: AtomicBool,
    waiting: Mutex<[Option<Waker>; 2]>,
}

const READER: usize = 0;
const WRITER: usize = 1;

impl Cut {
    fn waiting(&self) -> MutexGuard<'_, [Option<Waker>; 2]> {
        self.waiting.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn off(&self) {
        self.is_off.store(true, Ordering::Relaxed);
        let waiting = std::mem::take(&mut *self.waiting());
        waiting.into_iter().flatten().for_each(Waker::wake);
    }

    /// An error, if the connection was broken off. Otherwise who asks will be woken when it is.
    fn check(&self, who: usize, context: &Context<'_>) -> io::Result<()> {
        if self.is_off.load(Ordering::Relaxed) {
            return Err(io::ErrorKind::ConnectionReset.into());
        }
        self.waiting()[who] = Some(context.waker().clone());
        Ok(())
    }
}

/// An end of a connection.
struct End {
    stream: TcpStream,
    cut: Arc<Cut>,
}

impl AsyncRead for End {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        self.cut.check(READER, context)?;
        Pin::new(&mut self.stream).poll_read(context, buffer)
    }
}

impl AsyncWrite for End {
    fn poll_write(mut self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        self.cut.check(WRITER, context)?;
        Pin::new(&mut self.stream).poll_write(context, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}
