//! Health and metrics, and the server that shows them.

use std::{
    collections::BTreeMap,
    future::pending,
    net::SocketAddr,
    ops::Range,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    thread,
    time::Duration,
};

use axum::{Json, Router, http::StatusCode, routing::get};
use dacapo_core::{Now, Timestamp, hooks::Clock as _, system::SystemClock};
use dacapo_http::{Deadlines, MetricsPage};
use hyper_util::service::TowerToHyperService;
use serde_json::{Value, json};

use crate::{Error, watch::Ends};

const DEADLINES: Deadlines = Deadlines { headers: Duration::from_secs(10), reading: Some(Duration::from_secs(30)) };

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Direction {
    Out,
    /// From the bus to a topic that is the permanent copy of its log.
    Copy,
    In,
}

/// A part of the bridge that can have a problem.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Part {
    Bus,
    Topic,
    Leaders,
    Producer,
    Consumer,
    Partition(i32),
}

/// The values behind [`Status::metrics`], whose help texts describe them.
#[derive(Debug, Default)]
pub(crate) struct Figures {
    pub(crate) records: u64,
    pub(crate) skipped: u64,
    pub(crate) refused: u64,
    pub(crate) duplicates: u64,
    pub(crate) missed: u64,
    pub(crate) truncated: u64,
    pub(crate) reused_versions: u64,
    pub(crate) oldest_delivery: Duration,
    pub(crate) ends: Ends,
    lags: BTreeMap<i32, Lag>,
}

/// How far the bridge is behind in one partition: the next offset to read, and the partition's end.
#[derive(Debug, Default)]
struct Lag {
    next: i64,
    end: i64,
    /// When it was first seen to be behind.
    since: Option<Timestamp>,
}

#[derive(Debug, Default)]
pub(crate) struct Status {
    clock: SystemClock,
    problems: Mutex<BTreeMap<Part, String>>,
    figures: Mutex<Figures>,
}

impl Status {
    pub(crate) fn now(&self) -> Now {
        self.clock.now()
    }

    pub(crate) fn figures(&self) -> MutexGuard<'_, Figures> {
        lock(&self.figures)
    }

    /// Records a problem. It is logged only when it begins.
    pub(crate) fn fail(&self, part: Part, why: &str) {
        if lock(&self.problems).insert(part, why.to_owned()).is_none() {
            tracing::warn!("{why}");
        }
    }

    pub(crate) fn recover(&self, part: Part) {
        let mut problems = lock(&self.problems);
        let was_last_problem = problems.remove(&part).is_some() && problems.is_empty();
        // The problem of a stopped partition ends only because this instance gives the partition up.
        if was_last_problem && !matches!(part, Part::Partition(_)) {
            tracing::info!("the bridge works again");
        }
    }

    /// Records that a partition is done up to this offset.
    pub(crate) fn advance(&self, partition: i32, next: i64) {
        let mut figures = self.figures();
        let lag = figures.lags.entry(partition).or_default();
        lag.next = next;
        if next >= lag.end {
            lag.since = None;
        }
    }

    /// Forgets the partitions that this instance no longer reads.
    pub(crate) fn retain_partitions(&self, is_kept: impl Fn(i32) -> bool) {
        self.figures().lags.retain(|partition, _| is_kept(*partition));
    }

    /// The partitions that this instance reads, each with its next offset.
    pub(crate) fn next_offsets(&self) -> BTreeMap<i32, i64> {
        self.figures().lags.iter().map(|(partition, lag)| (*partition, lag.next)).collect()
    }

    /// Counts and logs the offsets that a partition has lost from its end.
    pub(crate) fn report_truncated(&self, topic: &str, partition: i32, lost: Range<i64>, consequence: &str) {
        if !lost.is_empty() {
            let (first, last) = (lost.start, lost.end - 1);
            tracing::error!(
                "partition {partition} of {topic} was truncated, and has lost at least the offsets {first} to {last}; \
                 {consequence}"
            );
            self.figures().truncated += (lost.end - first) as u64;
        }
    }

    pub(crate) fn update_ends(&self, ends: &BTreeMap<i32, i64>) {
        for (partition, lag) in &mut self.figures().lags {
            lag.end = ends.get(partition).copied().unwrap_or(lag.end);
            lag.since = (lag.next < lag.end).then_some(lag.since.unwrap_or(self.now().monotonic));
        }
    }

    fn health(&self) -> (StatusCode, Json<Value>) {
        let problems: Vec<String> = lock(&self.problems).values().cloned().collect();
        if problems.is_empty() {
            (StatusCode::OK, Json(json!({ "status": "ok" })))
        } else {
            (StatusCode::SERVICE_UNAVAILABLE, Json(json!({ "status": "failing", "problems": problems })))
        }
    }

    fn metrics(&self, direction: Direction, topic: &str) -> String {
        let problems: Vec<Part> = lock(&self.problems).keys().copied().collect();
        let figures = self.figures();
        let behind_since = figures.lags.values().filter_map(|lag| lag.since).min();
        let lag = behind_since.map_or(figures.oldest_delivery, |since| self.now().monotonic.since(since));

        let mut page = MetricsPage::new();
        let direction_label = if direction == Direction::In { "in" } else { "out" };
        let mut add = |name: &str, help: &str, value: u64| {
            let name = format!("dacapo_bridge_{name}");
            page.header_by_name(&name, help);
            page.with_labels(&name, &[("direction", direction_label), ("topic", topic)], value);
        };
        add("healthy", "1 if the health check passes.", problems.is_empty().into());
        add("lag_seconds", "For how long the bridge has been behind.", lag.as_secs());
        add("records_total", "Records that the other side has taken.", figures.records);
        add("skipped_total", "Records that would loop, or are internal to a bus.", figures.skipped);
        add("refused_total", "Refusals of records by the other side.", figures.refused);
        add("missed_total", "Offsets that Kafka deleted while the log or a copy needed them.", figures.missed);
        add("truncated_total", "Offsets that partitions have lost from their ends.", figures.truncated);
        if direction == Direction::In {
            let behind = figures.lags.values().map(|lag| (lag.end - lag.next).max(0) as u64).sum();
            let stopped = problems.iter().filter(|part| matches!(part, Part::Partition(_))).count();
            add("lag_records", "Offsets up to the ends of this instance's partitions.", behind);
            add("partitions", "Partitions that this instance reads.", figures.lags.len() as u64);
            add("partitions_stopped", "Partitions that stand at a refused record.", stopped as u64);
            add("duplicates_total", "Records that the log had already.", figures.duplicates);
        } else {
            add("reused_versions_total", "Versions in the topic that a restore took back.", figures.reused_versions);
        }
        page.into_text()
    }
}

/// Serves `/health_check` and `/metrics` on a thread.
pub(crate) fn serve(status: &Arc<Status>, address: SocketAddr, direction: Direction, topic: &str) -> Result<(), Error> {
    let runtime = crate::bridge::runtime()?;
    let listener = runtime
        .block_on(tokio::net::TcpListener::bind(address))
        .map_err(|error| Error::Failed(format!("cannot listen at {address}: {error}; choose another --listen")))?;
    tracing::info!("/health_check and /metrics are at http://{}", listener.local_addr().unwrap_or(address));
    let (for_health, for_metrics, topic) = (Arc::clone(status), Arc::clone(status), topic.to_owned());
    let router = Router::new()
        .route("/health_check", get(move || async move { for_health.health() }))
        .route("/metrics", get(move || async move { for_metrics.metrics(direction, &topic) }));
    thread::spawn(move || {
        runtime.block_on(dacapo_http::accept(listener, pending(), |io, connections| {
            let service = TowerToHyperService::new(router.clone());
            connections.spawn(dacapo_http::serve_connection(io, service, DEADLINES, true, pending()));
        }));
    });
    Ok(())
}

pub(crate) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
