//! Streams and listeners of the network. If a whole machine died, the peers of its connections are not told.

use std::{
    future::poll_fn,
    io,
    pin::Pin,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    task::{Context, Poll},
};

use dacapo_core::NodeName;
use futures_util::future::BoxFuture;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use super::{EndId, HostId, Moment, Network, Reachability};
use crate::engine::{
    side::Side,
    stack::{
        run_state::{Incarnation, RunState},
        sockets::{Accept, ConnectFuture, Sockets, Stream},
    },
};

/// The network, shared by everything that has a socket.
#[derive(Clone)]
pub(crate) struct SharedNetwork(Arc<Mutex<Network>>);

impl SharedNetwork {
    pub(crate) fn new(network: Network) -> Self {
        Self(Arc::new(Mutex::new(network)))
    }

    fn lock(&self) -> MutexGuard<'_, Network> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// When the next packet arrives.
    pub(crate) fn due_us(&self) -> u64 {
        self.lock().due_us().unwrap_or(u64::MAX)
    }

    /// Runs a function on the network, and makes sure that the engine wakes up in time for the next packet.
    pub(crate) fn act<R>(&self, run_state: &RunState, act: impl FnOnce(&mut Network, Moment<'_>) -> R) -> R {
        let now_us = run_state.now().0;
        let faults = run_state.faults();
        let mut network = self.lock();
        let result = act(&mut network, Moment { now_us, faults: &faults });
        if let Some(due_us) = network.due_us() {
            run_state.wake_engine_by(due_us);
        }
        result
    }
}

impl Sockets for SharedNetwork {
    fn listen(
        &self,
        run_state: &Arc<RunState>,
        incarnation: &Arc<Incarnation>,
        port: u16,
    ) -> io::Result<Box<dyn Accept>> {
        self.act(run_state, |network, _| network.listen(incarnation, port))?;
        Ok(Box::new(Acceptor {
            net: self.clone(),
            run_state: Arc::clone(run_state),
            incarnation: Arc::clone(incarnation),
            port,
        }))
    }

    fn connect(
        &self,
        run_state: &Arc<RunState>,
        incarnation: &Arc<Incarnation>,
        to: HostId,
        port: u16,
    ) -> ConnectFuture {
        let connection = self.act(run_state, |network, moment| network.open(moment, incarnation.id, to, port));
        let id = (connection, Side::Caller);
        let stream =
            End { net: self.clone(), run_state: Arc::clone(run_state), incarnation: Arc::clone(incarnation), id };
        Box::pin(async move {
            poll_fn(|context| stream.act(|network, _| network.poll_opened(connection, context))).await?;
            Ok(Box::new(stream) as Box<dyn Stream>)
        })
    }

    fn break_off(&self, run_state: &RunState, a: HostId, b: HostId) {
        self.act(run_state, |network, _| network.reset_between(a, b));
    }

    fn latency_us(&self, run_state: &RunState, from: HostId, to: HostId) -> u64 {
        self.act(run_state, |network, moment| network.latency_us(moment.faults, from, to))
    }

    fn reachable(&self, host: HostId) -> Reachability {
        self.lock().reachable(host)
    }

    fn set_reachable(&self, host: HostId, reachable: Reachability) {
        self.lock().set_reachable(host, reachable);
    }
}

/// One end of a connection.
struct End {
    net: SharedNetwork,
    run_state: Arc<RunState>,
    incarnation: Arc<Incarnation>,
    id: EndId,
}

impl End {
    fn act<R>(&self, act: impl FnOnce(&mut Network, Moment<'_>) -> R) -> R {
        self.net.act(&self.run_state, act)
    }
}

impl AsyncRead for End {
    fn poll_read(self: Pin<&mut Self>, context: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        self.act(|network, _| network.poll_read(self.id, context, buffer))
    }
}

impl AsyncWrite for End {
    fn poll_write(self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        self.act(|network, moment| network.poll_write(moment, self.id, context, bytes))
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.act(|network, moment| network.shutdown(moment, self.id));
        Poll::Ready(Ok(()))
    }
}

impl Drop for End {
    fn drop(&mut self) {
        self.act(|network, moment| network.close(moment, self.id, self.incarnation.is_silent()));
    }
}

/// A listening socket.
struct Acceptor {
    net: SharedNetwork,
    run_state: Arc<RunState>,
    incarnation: Arc<Incarnation>,
    port: u16,
}

impl Drop for Acceptor {
    fn drop(&mut self) {
        self.net.act(&self.run_state, |network, moment| network.stop_listening(moment, &self.incarnation, self.port));
    }
}

impl Accept for Acceptor {
    fn accept(&mut self) -> BoxFuture<'_, (Box<dyn Stream>, NodeName)> {
        Box::pin(async move {
            let accepted = poll_fn(|context| {
                self.net.act(&self.run_state, |network, _| network.poll_accept(&self.incarnation, self.port, context))
            });
            let (connection, caller) = accepted.await;
            let id = (connection, Side::Listener);
            let (run_state, incarnation) = (Arc::clone(&self.run_state), Arc::clone(&self.incarnation));
            let stream: Box<dyn Stream> = Box::new(End { net: self.net.clone(), run_state, incarnation, id });
            (stream, self.run_state.name(caller).clone())
        })
    }
}
