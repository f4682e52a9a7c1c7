//! Runs a service: [`serve`] with defaults, [`ServiceRunner`] with settings.
//!
//! ```no_run
//! # use dacapo_service::prelude::*;
//! # #[derive(Clone)]
//! # struct Thanks;
//! # impl Service for Thanks {
//! #     type State = u32;
//! #     fn name(&self) -> ServiceName { ServiceName::of("thanks") }
//! #     fn types(&self) -> Vec<EventType> { vec![EventType::of("Given")] }
//! #     fn apply(&self, _: &Key, thanked: &mut u32, _: &Event) { *thanked += 1; }
//! # }
//! #[tokio::main(flavor = "current_thread")]
//! async fn main() -> Result<(), dacapo_service::RunError> {
//!     // Install a subscriber of `tracing` here, such as that of `tracing-subscriber`. Otherwise no error is shown.
//!     dacapo_service::ServiceRunner::new(Thanks, "ws://127.0.0.1:7171").listen("127.0.0.1:8080").run().await
//! }
//! ```

mod couriers;
mod logged;
mod mount;
#[doc(hidden)]
pub mod names;
mod notices;
mod passed_over;

use std::{collections::BTreeMap, future::Future, io, pin::Pin, sync::Arc};

use axum::serve::ListenerExt as _;
use dacapo_core::{InstanceName, NameError, NodeName, ServiceName, system};
use futures_util::future::try_join_all;
use tokio::{net::TcpListener, sync::watch};

use self::{logged::LoggingMachine, names::Claimed};
use crate::{
    driver::{self, DriverError},
    instance::{Instance, InstanceConfig, Machine},
    outside::{Address, OutsideError},
    reach::{ConnectOptions, ReachError},
    read_model::DataDirectory,
    service::{Route, Service},
};

/// Why a service did not start, or stopped. An unreachable bus is not an error: the service reconnects.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum RunError {
    /// The address of the bus, the token or the certificates are not valid.
    #[error(transparent)]
    Reach(#[from] ReachError),
    /// The name of the instance is not valid.
    #[error("invalid name of the instance: {0}")]
    Instance(#[from] NameError),
    /// An outside of the service cannot be called.
    #[error(transparent)]
    Outside(#[from] OutsideError),
    /// The port for the HTTP routes cannot be opened.
    #[error("cannot listen at {address}: {error}; stop what uses the port, or choose another address")]
    Listen {
        /// The address.
        address: String,
        /// The cause.
        #[source]
        error: io::Error,
    },
    /// The signals cannot be received.
    #[error("cannot listen for Ctrl-C and SIGTERM: {0}; use `ServiceRunner::shutdown` instead")]
    Signals(#[source] io::Error),
    /// The bus refuses the instance, and an operator must fix the cause.
    #[error(transparent)]
    Refused(driver::Refusal),
    /// The driver stopped.
    #[error(transparent)]
    Driver(#[from] DriverError),
}

impl RunError {
    /// Why the bus refuses the instance, if that has ended it. Starting it again unchanged does not help.
    pub fn refusal(&self) -> Option<&driver::Refusal> {
        match self {
            Self::Refused(refusal) => Some(refusal),
            _ => None,
        }
    }
}

/// Runs a service on the bus at this address, until Ctrl-C or SIGTERM.
///
/// It reconnects after it has lost the bus, and logs through `tracing`. It shuts down gracefully: it finishes its open
/// requests, and the bus gives its work to other instances at once. If the bus requires a token, that is taken from the
/// environment variable `DACAPO_TOKEN`. To serve HTTP routes, and for other settings, use [`ServiceRunner`].
///
/// ```no_run
/// # use dacapo_service::prelude::*;
/// # #[derive(Clone)]
/// # struct Thanks;
/// # impl Service for Thanks {
/// #     type State = u32;
/// #     fn name(&self) -> ServiceName { ServiceName::of("thanks") }
/// #     fn types(&self) -> Vec<EventType> { vec![EventType::of("Given")] }
/// #     fn apply(&self, _: &Key, thanked: &mut u32, _: &Event) { *thanked += 1; }
/// # }
/// # async fn run() -> Result<(), dacapo_service::RunError> {
/// dacapo_service::serve(Thanks, "ws://127.0.0.1:7171").await
/// # }
/// ```
pub async fn serve<S: Service>(service: S, url: &str) -> Result<(), RunError> {
    ServiceRunner::new(service, url).run().await
}

/// Runs one instance of a service on a bus.
///
/// | setting | default |
/// |---|---|
/// | [`listen`](Self::listen), or [`router`](Self::router) for your own server | no HTTP |
/// | [`data_directory`](Self::data_directory) | `read-models` in the working directory |
/// | [`instance`](Self::instance) | the host name and the lowest number that is free on this host, such as `alpha-1` |
/// | [`token`](Self::token) | the environment variable `DACAPO_TOKEN`, if it is set |
/// | `tls_ca` (feature `tls`) | the certificates that the system trusts |
/// | [`states_max`](Self::states_max), [`configure`](Self::configure) | as in [`InstanceConfig::new`] |
/// | [`shutdown`](Self::shutdown) | Ctrl-C and SIGTERM |
pub struct ServiceRunner {
    service: ServiceName,
    make_machine: Box<dyn FnOnce(InstanceConfig) -> Box<dyn Machine> + Send>,
    reach: ConnectOptions,
    listen: Option<Listen>,
    outsides: BTreeMap<String, Address>,
    instance: Option<String>,
    configure: Vec<Box<dyn FnOnce(InstanceConfig) -> InstanceConfig + Send>>,
    shutdown: Option<ShutdownSignal>,
    counts_passed_over: bool,
    /// `None` if only the machine knows the routes, as with a script.
    routes: Option<Vec<Route>>,
    requests: driver::Requests,
    data_directory: std::path::PathBuf,
}

/// Completes when the service is to be shut down.
type ShutdownSignal = Pin<Box<dyn Future<Output = ()> + Send>>;

enum Listen {
    At(String),
    On(std::net::TcpListener),
}

impl ServiceRunner {
    /// For the bus at this address: `ws://host:port`, or `wss://host:port` for TLS. `http://` and `https://` mean the
    /// same. Several buses of one log are given with commas between them; the instance finds the one that leads.
    pub fn new<S: Service>(service: S, url: &str) -> Self {
        let routes = Some(service.routes());
        Self { routes, ..Self::of(service.name(), move |config| Instance::boxed(service, config), url) }
    }

    /// For a [`Machine`] that is not a plain [`Instance`], such as that of a Lua script.
    pub fn of(
        service: ServiceName,
        make: impl FnOnce(InstanceConfig) -> Box<dyn Machine> + Send + 'static,
        url: &str,
    ) -> Self {
        Self {
            service,
            make_machine: Box::new(make),
            reach: ConnectOptions::new(url),
            listen: None,
            outsides: BTreeMap::new(),
            instance: None,
            configure: Vec::new(),
            shutdown: None,
            counts_passed_over: true,
            routes: None,
            requests: driver::Requests::default(),
            data_directory: "read-models".into(),
        }
    }

    /// Serves the HTTP routes at this `host:port`. With port 0, the system chooses a free port, which is logged.
    #[must_use]
    pub fn listen(mut self, address: impl Into<String>) -> Self {
        self.listen = Some(Listen::At(address.into()));
        self
    }

    /// Serves the HTTP routes on an open port.
    #[must_use]
    pub fn listen_on(mut self, listener: std::net::TcpListener) -> Self {
        self.listen = Some(Listen::On(listener));
        self
    }

    /// The name of the instance. It must be unique among the instances of the service, on all hosts.
    ///
    /// Keep it across restarts. After a crash, the bus then knows that the old process is gone, and redelivers its
    /// events at once. Otherwise it waits for the old process to reconnect, for 2 seconds by default.
    #[must_use]
    pub fn instance(mut self, name: impl Into<String>) -> Self {
        self.instance = Some(name.into());
        self
    }

    /// Sets the address of one of the service's [`outsides`](Service::outsides). The service starts only if each has one.
    #[must_use]
    pub fn outside(mut self, name: &str, address: Address) -> Self {
        self.outsides.insert(name.to_owned(), address);
        self
    }

    /// Where [read models](crate::read_model) keep their files. Each gets `SERVICE/INSTANCE/NAME` below it, so an instance
    /// with a new [name](Self::instance) fills them anew.
    #[must_use]
    pub fn data_directory(mut self, path: impl Into<std::path::PathBuf>) -> Self {
        self.data_directory = path.into();
        self
    }

    /// The token for the bus.
    #[must_use]
    pub fn token(mut self, secret: impl Into<String>) -> Self {
        self.reach.token = Some(secret.into());
        self
    }

    /// Trusts only certificates in this PEM file, and those that they have signed.
    #[cfg(feature = "tls")]
    #[must_use]
    pub fn tls_ca(mut self, path: impl Into<std::path::PathBuf>) -> Self {
        self.reach.roots = driver::TlsRoots::File(path.into());
        self
    }

    /// How many states are kept in memory. The least recently used are dropped, and rebuilt when they are needed.
    #[must_use]
    pub fn states_max(self, states_max: usize) -> Self {
        self.configure(move |config| InstanceConfig { states_max, ..config })
    }

    /// Changes any other setting: `|config| InstanceConfig { credit: 8, ..config }`.
    #[must_use]
    pub fn configure(mut self, change: impl FnOnce(InstanceConfig) -> InstanceConfig + Send + 'static) -> Self {
        self.configure.push(Box::new(change));
        self
    }

    /// Shuts the service down when this future completes, instead of at a signal.
    #[must_use]
    pub fn shutdown(mut self, asked: impl Future<Output = ()> + Send + 'static) -> Self {
        self.shutdown = Some(Box::pin(asked));
        self
    }

    /// Omits the read that counts the events which a start "now" has skipped. A simulation shows no such count.
    #[doc(hidden)]
    #[must_use]
    pub fn without_count_of_passed_over(mut self) -> Self {
        self.counts_passed_over = false;
        self
    }

    /// Runs the service until it is shut down, or until the bus [refuses](RunError::refusal) it for good.
    pub async fn run(self) -> Result<(), RunError> {
        let buses = &self.reach.buses()?;
        let bearer = self.reach.secret()?;
        let signal: ShutdownSignal = match self.shutdown {
            Some(signal) => signal,
            None => Box::pin(signals().map_err(RunError::Signals)?),
        };
        // A default name stays reserved for as long as `_claimed` lives.
        let (name, _claimed) = if let Some(name) = self.instance {
            (InstanceName::new(name)?, None)
        } else {
            let claimed = Claimed::of(&self.service);
            (claimed.name.clone(), Some(claimed))
        };
        let listener = if let Some(listen) = self.listen { Some(open_listener(listen).await?) } else { None };
        let address = listener.as_ref().and_then(|listener| listener.local_addr().ok());
        let http = address.map(|address| tracing::field::display(format!("http://{address}")));
        tracing::info!(service = %self.service, instance = %name, bus = buses.names(), http, "the service is running");

        let world = system::world(NodeName::of(name.as_str()));
        let config = InstanceConfig { bearer, ..InstanceConfig::new(name, world.entropy.next_u64()) };
        let config = self.configure.into_iter().fold(config, |config, change| change(config));
        let mut machine = (self.make_machine)(config.clone());
        machine.keep_data_in(&DataDirectory::at(self.data_directory));
        let couriers = couriers::build(&self.service, &*machine, self.outsides, &config)?;
        // Responses are small, so they are sent without delay. If a socket refuses that, it is only slower.
        let listener = listener.map(|listener| listener.tap_io(|stream| drop(stream.set_nodelay(true))));
        let (shutdown, ending) = watch::channel(false);
        // The port stays open until the couriers have ended too, so that no caller finds it closed while the process lives.
        let server = listener.map(|listener| driver::HttpServer::start(listener, &self.requests, &*machine, &world));
        // Only the first driver, which runs the instance, gets the HTTP requests.
        let mut requests = self.requests;
        // A script, which has no `routes` here, logs its own failures.
        let logs_failures = self.routes.is_some();
        let drivers = [(machine, Arc::default())].into_iter().chain(couriers).map(|(machine, wake)| {
            let machine = Box::new(LoggingMachine::new(machine, logs_failures, self.counts_passed_over));
            let http = std::mem::take(&mut requests);
            let (world, ending) = (world.clone(), ending.clone());
            async move {
                let refused = driver::run_woken(machine, buses, http, world, ending, &wake, true).await?;
                refused.map_or(Ok(()), |refusal| Err(RunError::Refused(refusal)))
            }
        });
        let mut running = try_join_all(drivers);
        tokio::select! {
            biased;
            ended = &mut running => {
                if let Some(server) = server {
                    server.finish().await;
                }
                return ended.map(drop);
            }
            () = signal => {}
        }
        tracing::info!(service = %self.service, "the service is shutting down");
        shutdown.send_replace(true);
        running.await?;
        if let Some(server) = server {
            server.finish().await;
        }
        Ok(())
    }
}

async fn open_listener(listen: Listen) -> Result<TcpListener, RunError> {
    let to_error = |address: String| move |error| RunError::Listen { address, error };
    match listen {
        Listen::At(address) => TcpListener::bind(&address).await.map_err(to_error(address)),
        Listen::On(listener) => {
            let address = listener.local_addr().map_or_else(|_| "the open port".to_owned(), |at| at.to_string());
            let opened = listener.set_nonblocking(true).and_then(|()| TcpListener::from_std(listener));
            opened.map_err(to_error(address))
        }
    }
}

/// Starts to listen for signals. The future completes when the process is asked to end.
#[cfg(unix)]
fn signals() -> io::Result<impl Future<Output = ()> + Send> {
    use tokio::signal::unix::{SignalKind, signal};
    let (mut interrupted, mut terminated) = (signal(SignalKind::interrupt())?, signal(SignalKind::terminate())?);
    Ok(async move {
        tokio::select! {
            biased;
            _ = interrupted.recv() => {}
            _ = terminated.recv() => {}
        }
    })
}

/// Starts to listen for Ctrl-C. The future completes when the process is asked to end.
#[cfg(windows)]
fn signals() -> io::Result<impl Future<Output = ()> + Send> {
    let mut interrupted = tokio::signal::windows::ctrl_c()?;
    Ok(async move {
        interrupted.recv().await;
    })
}
