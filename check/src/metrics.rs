//! The metrics of a monitor. The only labels are the name of a declaration, and a type that one of them names.
//!
//! Ids are counted only over the whole log. Counts over a part would clear true alerts, and raise some for recovered ids.

use std::{
    collections::BTreeMap,
    fmt::Display,
    future::pending,
    sync::{Arc, PoisonError},
    time::Duration,
};

use axum::{Router, http::StatusCode, routing::get};
use dacapo_backends::clock::SystemClock;
use dacapo_core::{EventType, Position, WallTime, hooks::Clock as _};
use dacapo_http::{Deadlines, MetricsPage};
use hyper_util::service::TowerToHyperService;
use tokio::net::TcpListener;

use crate::{Error, Monitor, Row, Snapshot};

/// Further connections are closed at once. A scraper needs one.
const CONNECTIONS_MAX: usize = 256;
const DEADLINES: Deadlines = Deadlines { headers: Duration::from_secs(10), reading: Some(Duration::from_secs(30)) };

/// A gauge's name, its help text, and how to get its value from a declaration's row.
type Gauge = (&'static str, &'static str, fn(&Row) -> u64);

const DECLARATION_GAUGES: [Gauge; 8] = [
    ("ids", "Ids that were judged.", |row| row.ids),
    ("open", "Ids that are unsatisfied, and still in time.", |row| row.open),
    ("stuck", "Ids that have been unsatisfied for too long.", |row| row.stuck),
    ("violated", "Ids with a violation that is not accepted.", |row| row.violated),
    ("late", "Ids that were stuck, and have recovered.", |row| row.late),
    ("accepted", "Violated or stuck ids that are accepted.", |row| row.accepted),
    ("not_judged", "Ids for which a function has failed, or has read a forgotten value.", |row| row.not_judged),
    ("forgotten", "Ids that are not judged, since a value is forgotten.", |row| row.forgotten),
];

/// The figures from the last time that the monitor had judged the whole log.
pub(crate) struct WholeLog {
    rows: Vec<Row>,
    warnings: usize,
    /// When the bus accepted its newest event.
    newest: Option<WallTime>,
    last_events: BTreeMap<EventType, WallTime>,
}

impl Monitor {
    /// Serves `/metrics` until the future is dropped.
    pub async fn serve_metrics(self: Arc<Self>, listener: TcpListener) -> std::io::Result<()> {
        let to_response = |error: Error| (StatusCode::INTERNAL_SERVER_ERROR, error.to_string());
        let page = move || std::future::ready(self.metrics().map_err(to_response));
        let routes = Router::new().route("/metrics", get(page));
        let serving = dacapo_http::accept(listener, pending(), |io, connections| {
            if connections.len() < CONNECTIONS_MAX {
                let service = TowerToHyperService::new(routes.clone());
                connections.spawn(dacapo_http::serve_connection(io, service, DEADLINES, true, pending()));
            }
        });
        serving.await;
        Ok(())
    }

    #[doc(hidden)]
    pub fn metrics(&self) -> Result<String, Error> {
        self.look(|snapshot, status| {
            let mut page = MetricsPage::new();
            let mut whole = self.whole_log.lock().unwrap_or_else(PoisonError::into_inner);
            if status.has_caught_up {
                *whole = Some(WholeLog::from_snapshot(snapshot)?);
            }
            write_whole_log(&mut page, whole.as_ref());

            let tallies = || snapshot.declarations().map(|(it, tally)| (it.name.as_str(), tally));
            let stopped = tallies().map(|(name, it)| (name, u8::from(it.mistake.is_some())));
            write_family(
                &mut page,
                "stopped",
                "1 if a mistake keeps the invariant from judging some id.",
                "invariant",
                stopped,
            );
            let spent = tallies().map(|(name, it)| (name, it.spent_us as f64 / 1e6));
            write_family(&mut page, "spent_seconds_total", "Time that the invariant has taken.", "invariant", spent);
            let position = snapshot.position().0;
            let unjudged = status.step.end.0.saturating_sub(position);
            for (name, help, value) in [
                ("position", "The last event that was judged.", position as f64),
                ("lag_events", "Events that are known and not judged.", unjudged as f64),
                ("lag_seconds", "Time since the whole log was judged.", self.lag().as_secs_f64()),
                ("events_total", "Events that this process has judged.", status.folded as f64),
                ("file_broken", "1 if the edited file cannot be used.", status.bad_edit.is_some().into()),
                ("lost_variables", "Variables that invariants change.", snapshot.lost_variables().len() as f64),
            ] {
                write_single(&mut page, name, help, Some(value));
            }
            Ok(page.into_text())
        })
    }
}

impl WholeLog {
    fn from_snapshot(snapshot: &Snapshot<'_>) -> Result<Self, Error> {
        let newest = (snapshot.position() > Position::ZERO).then_some(snapshot.head.accepted_at);
        let (rows, warnings) = (snapshot.rows()?, snapshot.warnings().len());
        Ok(Self { rows, warnings, newest, last_events: snapshot.last_events() })
    }
}

/// Until a monitor has caught up, these families are empty.
fn write_whole_log(page: &mut MetricsPage, whole: Option<&WholeLog>) {
    for (name, help, value) in DECLARATION_GAUGES {
        let rows = whole.into_iter().flat_map(|it| &it.rows);
        write_family(page, name, help, "invariant", rows.map(|row| (row.name.as_str(), value(row))));
    }
    write_single(page, "warnings", "Warnings that rules judge less than they seem to.", whole.map(|it| it.warnings));
    let now = SystemClock::new().now().wall;
    let age = |time: WallTime| now.0.saturating_sub(time.0) / 1_000_000;
    let newest = whole.and_then(|it| it.newest).map(age);
    write_single(page, "newest_event_age_seconds", "Time since the bus accepted the newest event.", newest);
    let ages = whole.into_iter().flat_map(|it| &it.last_events).map(|(name, time)| (name.as_str(), age(*time)));
    write_family(page, "type_age_seconds", "Time since the newest event of the type happened.", "type", ages);
}

fn write_single(page: &mut MetricsPage, name: &str, help: &str, value: Option<impl Display>) {
    let name = format!("dacapo_check_{name}");
    page.header_by_name(&name, help);
    if let Some(value) = value {
        page.line(&name, value);
    }
}

fn write_family<'a>(
    page: &mut MetricsPage,
    name: &str,
    help: &str,
    label: &str,
    samples: impl Iterator<Item = (&'a str, impl Display)>,
) {
    let name = format!("dacapo_check_{name}");
    page.header_by_name(&name, help);
    for (label_value, value) in samples {
        page.labelled(&name, label, label_value, value);
    }
}
