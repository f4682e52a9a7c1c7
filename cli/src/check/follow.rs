//! `dacapo check --follow`: serves the metrics of a monitor, and prints what changes.

use std::{net::SocketAddr, sync::Arc, time::Duration};

use dacapo_check::{Error, Monitor, News};
use dacapo_core::store::StoreError;
use dacapo_terminal::{
    Terminal,
    exit::{Exit, Usage},
    interrupt::Interrupt,
    strong,
};
use serde_json::json;

use super::cli_error;
use crate::production;

const POLL_INTERVAL: Duration = Duration::from_secs(1);

pub(super) fn run(terminal: &Terminal, monitor: Monitor, listen: Option<SocketAddr>) -> anyhow::Result<Exit> {
    let (interrupt, monitor) = (Interrupt::listen()?, Arc::new(monitor));
    production::runtime()?.block_on(async {
        if let Some(listen) = listen {
            let listener = production::listen(listen).await?;
            let url = format!("http://{}/metrics", listener.local_addr()?);
            terminal.object("monitoring", &json!({ "metrics": url }));
            terminal.line(format_args!("{} {url}", strong("metrics")));
            tokio::spawn(Arc::clone(&monitor).serve_metrics(listener));
        }
        tokio::select! {
            biased;
            () = interrupt.wait() => Ok(Exit::Passed),
            ended = watch(terminal, &monitor) => ended,
        }
    })
}

/// Prints what changes. Returns only on a problem that needs an operator.
async fn watch(terminal: &Terminal, monitor: &Monitor) -> anyhow::Result<Exit> {
    let mut news = News::default();
    loop {
        tokio::time::sleep(POLL_INTERVAL).await;
        anyhow::ensure!(!monitor.has_died(), "the monitor has met a bug of Dacapo; start it again");
        match monitor.status().error.as_deref() {
            Some(error) if error.is_of_token() => {
                terminal.error(&anyhow::anyhow!("{error}"));
                return Ok(Exit::Refused);
            }
            // A missing store is an error only at the start: while no step has set `as_of`, and nothing is printed.
            // Later, a restore may take the file away for a while.
            Some(Error::Store(StoreError::NotAStore(why))) if monitor.status().step.as_of.0 == 0 && news.is_empty() => {
                return Err(Usage::error(why));
            }
            _ => {}
        }
        for sentence in news.update(monitor).map_err(cli_error)? {
            terminal.object("checking", &json!({ "message": sentence }));
            terminal.line(sentence);
        }
    }
}
