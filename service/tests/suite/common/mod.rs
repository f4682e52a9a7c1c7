//! A real bus in the test's own process, which can be stopped and started again on the same port.

use std::{net::SocketAddr, sync::Arc, time::Duration};

use dacapo_backends::{
    MemoryStore,
    server::{Parts, ServeError, ServerConfig, Trigger, serve, tcp},
    threaded::ThreadedStore,
};
use dacapo_core::{
    EventId, EventType, Key, NewEvent, NodeName, Source,
    hooks::{Hooks, NoHooks},
    store::Store,
    system,
};
use dacapo_service::Client;
use tokio::{
    net::{TcpListener, TcpSocket},
    task::JoinHandle,
    time::timeout,
};

/// Far longer than anything takes.
pub(crate) const PATIENCE: Duration = Duration::from_secs(20);

pub(crate) struct Bus {
    pub(crate) address: SocketAddr,
    trigger: Trigger,
    ended: JoinHandle<Result<(), ServeError>>,
}

impl Bus {
    pub(crate) fn start() -> Self {
        Self::on(MemoryStore::new(), None)
    }

    /// On this store, at this address if there is one.
    pub(crate) fn on(store: impl Store + 'static, address: Option<SocketAddr>) -> Self {
        Self::with(store, address, ServerConfig::default(), Arc::new(NoHooks))
    }

    pub(crate) fn with(
        store: impl Store + 'static,
        address: Option<SocketAddr>,
        config: ServerConfig,
        hooks: Arc<dyn Hooks>,
    ) -> Self {
        let listener = listen(address);
        let address = listener.local_addr().expect("is bound");
        let port = Arc::new(ThreadedStore::start(store, 1).expect("starts"));
        let world = dacapo_core::hooks::World { hooks, ..system::world(NodeName::of("bus")) };
        let (trigger, shutdown) = Trigger::new();
        let ended = tokio::spawn(serve(Parts { listener: tcp(listener), port, world, config, shutdown }));
        Self { address, trigger, ended }
    }

    pub(crate) fn url(&self) -> String {
        format!("http://{}", self.address)
    }

    pub(crate) async fn client(&self) -> Client {
        Client::connect(&self.url()).await.expect("the bus is there")
    }

    pub(crate) async fn stop(self) {
        self.trigger.pull();
        timeout(PATIENCE, self.ended).await.expect("ends in time").expect("does not panic").expect("ends well");
    }
}

/// A port that was just given up can be taken again.
fn listen(address: Option<SocketAddr>) -> TcpListener {
    let socket = TcpSocket::new_v4().expect("can be made");
    socket.set_reuseaddr(true).expect("is allowed");
    socket.bind(address.unwrap_or_else(|| SocketAddr::from(([127, 0, 0, 1], 0)))).expect("is free");
    socket.listen(64).expect("listens")
}

/// An event of the till on one key.
pub(crate) fn paid(id: &str, key: &str) -> NewEvent {
    NewEvent::new(EventId::of(id), EventType::of("Paid"), Key::of(key), id).with_source(Source::of("till"))
}
