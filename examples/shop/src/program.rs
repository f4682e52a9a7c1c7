//! What both programs do in the same way: read variables, write logs, serve HTTP, and end.

use std::{process::exit, str::FromStr, time::Duration};

use anyhow::{Context, anyhow};
use axum::Router;
use tokio::{
    net::TcpListener,
    signal::unix::{SignalKind, signal},
};

/// How long requests may go on after SIGTERM.
const GRACE: Duration = Duration::from_secs(10);

/// The value of an environment variable.
pub(crate) fn variable<T: FromStr>(name: &str, default: &str) -> anyhow::Result<T> {
    let value = std::env::var(name).unwrap_or_else(|_| default.to_owned());
    value.parse().map_err(|_| anyhow!("{name} cannot be {value:?}; an example is {default:?}"))
}

/// Logs go to stderr.
pub(crate) fn log() {
    tracing_subscriber::fmt().with_writer(std::io::stderr).with_ansi(false).init();
}

/// Ends a program that has failed.
pub(crate) fn end(result: anyhow::Result<()>) {
    if let Err(error) = result {
        tracing::error!("{error:#}");
        exit(1);
    }
}

/// Answers requests until SIGTERM, then finishes those that have begun.
pub(crate) async fn serve(address: &str, routes: Router) -> anyhow::Result<()> {
    let mut ended = signal(SignalKind::terminate())?;
    let mut deadline = signal(SignalKind::terminate())?;
    let listener = TcpListener::bind(address).await.with_context(|| format!("cannot listen on {address}"))?;
    tracing::info!("listening on {}", listener.local_addr()?);
    let served = axum::serve(listener, routes).with_graceful_shutdown(async move {
        ended.recv().await;
        tracing::info!("ending");
    });
    tokio::select! {
        served = served => Ok(served?),
        () = async {
            deadline.recv().await;
            tokio::time::sleep(GRACE).await;
        } => {
            tracing::warn!("some requests did not end within {GRACE:?}");
            Ok(())
        }
    }
}
