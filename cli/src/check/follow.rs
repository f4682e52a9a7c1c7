//! `dacapo check --follow`: serves the metrics of a monitor, and prints what changes.
//!
//! Its lines end up in logs, which no forgetting reaches. So they have ids, but neither data nor the messages of violations.

use std::{collections::BTreeMap, net::SocketAddr, sync::Arc, time::Duration};

use axum::{Router, extract, http::StatusCode, routing::get};
use dacapo_check::{Error, Monitor, Snapshot, State, Status};
use dacapo_core::{readable::readable, store::StoreError};
use dacapo_reporting::words::grouped;
use serde_json::json;

use super::{is_of_token, told};
use crate::{
    exit::{Exit, Usage},
    interrupt::Interrupt,
    production,
    terminal::{Terminal, strong},
};

const LOOK_EVERY: Duration = Duration::from_secs(1);

/// The newest violated or stuck ids that a line names.
const IDS_MAX: usize = 3;

/// A sentence for each topic. It is printed when it differs from the last one.
type News = BTreeMap<String, String>;

pub(super) fn run(terminal: &Terminal, monitor: Monitor, listen: Option<SocketAddr>) -> anyhow::Result<Exit> {
    let (interrupt, monitor) = (Interrupt::listen()?, Arc::new(monitor));
    production::runtime()?.block_on(async {
        if let Some(listen) = listen {
            let listener = production::listen(listen).await?;
            let url = format!("http://{}/metrics", listener.local_addr()?);
            terminal.object("monitoring", &json!({ "metrics": url }));
            terminal.line(format_args!("{} {url}", strong("metrics")));
            let routes = Router::new().route("/metrics", get(metrics)).with_state(Arc::clone(&monitor));
            tokio::spawn(axum::serve(listener, routes).into_future());
        }
        tokio::select! {
            biased;
            () = interrupt.wait() => Ok(Exit::Passed),
            ended = watch(terminal, &monitor) => ended,
        }
    })
}

async fn metrics(extract::State(monitor): extract::State<Arc<Monitor>>) -> Result<String, (StatusCode, String)> {
    monitor.metrics().map_err(|error| (StatusCode::INTERNAL_SERVER_ERROR, error.to_string()))
}

/// Returns only if a person must help.
async fn watch(terminal: &Terminal, monitor: &Monitor) -> anyhow::Result<Exit> {
    let mut printed = News::new();
    loop {
        tokio::time::sleep(LOOK_EVERY).await;
        anyhow::ensure!(!monitor.has_died(), "the monitor has met a bug of Dacapo; start it again");
        match monitor.status().error.as_deref() {
            Some(error) if is_of_token(error) => {
                terminal.error(&anyhow::anyhow!("{error}"));
                return Ok(Exit::Refused);
            }
            // Later on, a restore may take the file away for a while.
            Some(Error::Store(StoreError::NotAStore(why)))
                if monitor.status().step.as_of.0 == 0 && printed.is_empty() =>
            {
                return Err(Usage::error(why));
            }
            _ => {}
        }
        let news = monitor.look(news).map_err(told)?;
        for (topic, sentence) in &news {
            if printed.get(topic) != Some(sentence) {
                terminal.object("checking", &json!({ "message": sentence }));
                terminal.line(readable(&sentence.replace('\n', " ")));
            }
        }
        printed = news;
    }
}

fn news(snapshot: &Snapshot<'_>, status: &Status) -> Result<News, Error> {
    let mut news = News::new();
    if let (number @ 1.., why) = status.restarts {
        news.insert(format!("again {number}"), format!("reading the whole log again, since {why}"));
    }
    if let Some(why) = &status.bad_edit {
        news.insert("edit".to_owned(), format!("error: {why}; the former invariants stay in force"));
    }
    let progress = match &status.error {
        Some(error) => format!("waiting: {error}"),
        None if status.has_caught_up => "current, and following".to_owned(),
        None => format!("catching up: {} %", snapshot.position().0 * 10 / status.step.end.0.max(1) * 10),
    };
    news.insert("progress".to_owned(), progress);
    let warnings = if status.has_caught_up { snapshot.warnings() } else { snapshot.slow() };
    for (label, sentences) in [("error", snapshot.mistakes()), ("warning", warnings)] {
        news.extend(sentences.iter().map(|it| (format!("{label} {it}"), format!("{label}: {it}"))));
    }
    if !status.has_caught_up {
        return Ok(news);
    }
    for (declaration, row) in snapshot.rows()?.iter().enumerate() {
        let violated = ids(snapshot, declaration, State::Violated, row.violated)?;
        let stuck = ids(snapshot, declaration, State::Stuck, row.stuck)?;
        let figures = format!("{} violated{violated}, {} stuck{stuck}", grouped(row.violated), grouped(row.stuck));
        news.insert(format!("row {}", row.name), format!("{}: {figures}", row.name));
    }
    Ok(news)
}

/// ` (…, order-7, order-8, order-9)`
fn ids(snapshot: &Snapshot<'_>, declaration: usize, state: State, count: u64) -> Result<String, Error> {
    let older = count.saturating_sub(IDS_MAX as u64);
    let newest: Vec<String> =
        snapshot.problems(declaration, state, older, IDS_MAX)?.into_iter().map(|it| it.id).collect();
    let more = if older > 0 { "…, " } else { "" };
    Ok(if newest.is_empty() { String::new() } else { format!(" ({more}{})", newest.join(", ")) })
}
