//! `dacapo serve`: the bus on a SQLite file or on PostgreSQL.

use dacapo_backends::{
    location,
    server::{
        self, ServerConfig, Tokens, Trigger, names,
        spans::{Collector, Spans, export},
    },
    tls::{Certificate, TlsListener},
};
use dacapo_terminal::{
    Terminal,
    exit::{Exit, StoreGone, Usage},
    interrupt::{Interrupt, Signals},
    strong,
};
use serde::Serialize;

use crate::{
    arguments::ServeArguments,
    logging, production, served_stores,
    settings::{self, Settings},
    wrong_store,
};

#[derive(Serialize)]
struct Listening {
    bus: String,
    db: String,
}

/// Serves until Ctrl-C.
pub(crate) fn run(terminal: &Terminal, arguments: &ServeArguments) -> anyhow::Result<Exit> {
    let settings = settings::read(&arguments.settings)?;
    check(&settings)?;
    let db = settings.db.clone().ok_or_else(|| {
        Usage::error(
            "no store is named; use --db FILE, --store postgres://…, DACAPO_DB, or `db` in the configuration file",
        )
    })?;
    let certificate = match &settings.tls {
        Some((chain, key)) => Some(Certificate::read(chain, key).map_err(|error| Usage::error(error.to_string()))?),
        None => None,
    };
    let collector = settings.otlp.as_deref().map(parse_collector).transpose()?;
    // `Kept`: tokens can be managed, but no request needs one.
    let tokens = if settings.auth { Tokens::Demanded } else { Tokens::Kept };
    let (shown, is_file) = (location::shown(&db), !location::is_address(&db));
    logging::start();
    for warning in &settings.overridden_stores {
        tracing::warn!("{warning}");
    }
    let was_missing = is_file && wrong_store::is_missing(&db);
    let runtime = production::runtime()?;
    // A port that is taken must not leave a new store behind. An existing store is opened first, which may take long.
    let may_create = was_missing && settings.creation.refusal(&db).is_none() && !settings.auth;
    let listener = if may_create { Some(runtime.block_on(production::listen(settings.listen))?) } else { None };
    let store = production::open(&db, settings.auth, &settings)?;
    if was_missing {
        wrong_store::announce_new(&shown);
    }
    if is_file {
        served_stores::add(&db);
    }
    let interrupt = Interrupt::listen()?;
    // The message of the server's error contains its causes already; printing the chain would repeat them.
    let failed = |error: anyhow::Error| match db.try_exists() {
        // A database is opened only while serving, so these errors arise there. They keep their type, for the exit code.
        _ if !is_file && (error.is::<Usage>() || error.is::<StoreGone>()) => error,
        // The file has vanished under the bus.
        Ok(false) if is_file => anyhow::Error::new(StoreGone(error.to_string())),
        _ => anyhow::Error::msg(error.to_string()),
    };
    runtime.block_on(async {
        let mut signals = Signals::listen()?;
        let listener = match listener {
            Some(listener) => listener,
            None => production::listen(settings.listen).await?,
        };
        // Port 0 means any: only the listener knows which.
        let address = listener.local_addr()?;
        let (trigger, shutdown) = Trigger::new();
        let exporter = collector.map(Exporter::start);
        let spans = exporter.as_ref().map(|exporter| exporter.spans.clone());
        // The host check protects against DNS rebinding; a rebound page has no token, so with --auth it is not needed.
        let hosts = (!settings.auth).then_some(settings.hosts);
        let (limits, cors_origins) = (settings.limits, settings.cors);
        let retention = Some(settings.retention);
        let config = ServerConfig { limits, retention, tokens, spans, cors_origins, hosts, ..ServerConfig::default() };
        let scheme = if certificate.is_some() { "https" } else { "http" };
        terminal.object("listening", &Listening { bus: format!("{scheme}://{address}"), db: shown.clone() });
        terminal.line(format_args!("{} {scheme}://{address}  store {shown}  (Ctrl-C stops it)", strong("bus")));
        let old_clients = settings.old_clients;
        if old_clients.is_some() {
            tracing::info!("clients of the old protocol may connect to {}://{address}/", scheme.replace("http", "ws"));
        }
        let plain = server::tcp(listener);
        let serving = async move {
            match certificate {
                None => production::serve(plain, store, config, shutdown, old_clients).await,
                Some(certificate) => {
                    // A renewed certificate is picked up while the bus runs.
                    let following = std::sync::Arc::clone(&certificate);
                    let follow = tokio::spawn(async move { following.follow().await });
                    let listener = TlsListener::new(plain, certificate)?;
                    let served = production::serve(listener, store, config, shutdown, old_clients).await;
                    follow.abort();
                    served
                }
            }
        };
        let mut serving = std::pin::pin!(serving);
        let served = tokio::select! {
            biased;
            result = &mut serving => result,
            () = interrupt.wait() => {
                tracing::info!("the bus is shutting down, since it got {}", signals.received().await);
                trigger.pull();
                serving.await
            }
        };
        if let Some(exporter) = exporter {
            exporter.finish().await;
        }
        served.map_err(failed)?;
        Ok(Exit::Passed)
    })
}

/// The task that sends spans to a collector.
struct Exporter {
    spans: Spans,
    task: tokio::task::JoinHandle<()>,
}

impl Exporter {
    /// A collector that does not respond delays the end of the bus by this long.
    const LAST_SPANS_DEADLINE: std::time::Duration = std::time::Duration::from_secs(3);

    fn start(collector: Collector) -> Self {
        let (spans, exported) = Spans::channel();
        Self { spans, task: tokio::spawn(export(exported, collector)) }
    }

    /// Sends the spans that still wait.
    async fn finish(self) {
        self.spans.close();
        if tokio::time::timeout(Self::LAST_SPANS_DEADLINE, self.task).await.is_err() {
            tracing::warn!("the last spans are lost, since the collector does not respond");
        }
    }
}

/// Parses the address of an OpenTelemetry collector.
pub(crate) fn parse_collector(url: &str) -> anyhow::Result<Collector> {
    Collector::of(url).ok_or_else(|| {
        Usage::error(format!(
            "{url:?} is not the address of a collector; use OTLP over plain HTTP, such as http://127.0.0.1:4318"
        ))
    })
}

/// Origins and hosts must have the form that browsers send.
pub(crate) fn check_names(settings: &Settings) -> anyhow::Result<()> {
    for text in &settings.cors {
        names::origin(text).map_err(|error| Usage::error(format!("cors: {error}")))?;
    }
    for text in &settings.hosts {
        names::host(text).map_err(|error| Usage::error(format!("hosts: {error}")))?;
    }
    Ok(())
}

/// Checks the settings. A public address needs tokens, and either TLS or a proxy that terminates TLS.
pub(crate) fn check(settings: &Settings) -> anyhow::Result<()> {
    check_names(settings)?;
    let address = settings.listen;
    if address.ip().is_loopback() {
        return Ok(());
    }
    let is_cluster = settings.db.as_deref().is_some_and(location::is_address);
    if is_cluster && address.ip().is_unspecified() && settings.cluster.advertise.is_none() {
        return Err(Usage::error(format!(
            "standbys cannot send clients to {address}; add --advertise with the URL at which they reach this bus"
        )));
    }
    if !settings.auth {
        return Err(Usage::error(format!(
            "{address} can be reached from other machines, which could read and publish everything; add --auth (`dacapo \
             token new` creates tokens), or listen at 127.0.0.1"
        )));
    }
    if settings.tls.is_none() && !settings.insecure_plain_text {
        return Err(Usage::error(format!(
            "{address} can be reached from other machines, and tokens would be sent in plain text; add --tls-cert and \
             --tls-key, or --insecure-plain-text if a proxy in front of this bus does TLS"
        )));
    }
    Ok(())
}
