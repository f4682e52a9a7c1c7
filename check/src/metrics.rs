//! The metrics of a monitor, in the text format of Prometheus. The only label is the name of a declaration.
//!
//! Ids are counted only over the whole log. A part would end true alerts, and raise others for ids that have long recovered.

use std::{fmt::Write as _, sync::PoisonError};

use crate::{Error, Monitor, Row};

type Gauge = (&'static str, &'static str, fn(&Row) -> u64);

const OF_EACH: [Gauge; 7] = [
    ("ids", "Ids that were judged.", |row| row.ids),
    ("open", "Ids that are unsatisfied, and still in time.", |row| row.open),
    ("stuck", "Ids that have been unsatisfied for too long.", |row| row.stuck),
    ("violated", "Ids with a violation that is not accepted.", |row| row.violated),
    ("late", "Ids that were stuck, and have recovered.", |row| row.late),
    ("accepted", "Violated or stuck ids that are accepted.", |row| row.accepted),
    ("forgotten", "Ids that are not judged, since a value is forgotten.", |row| row.forgotten),
];

impl Monitor {
    #[doc(hidden)]
    pub fn metrics(&self) -> Result<String, Error> {
        self.look(|snapshot, status| {
            let (rows, mut page) = (snapshot.rows()?, String::new());
            let mut whole_rows = self.whole_rows.lock().unwrap_or_else(PoisonError::into_inner);
            if status.has_caught_up {
                whole_rows.clone_from(&rows);
            }
            for (name, help, value) in OF_EACH {
                family(&mut page, name, help, whole_rows.iter().map(|row| (label(row), value(row) as f64)));
            }
            let stopped = rows.iter().map(|row| (label(row), f64::from(row.mistake.is_some())));
            family(&mut page, "stopped", "1 if a mistake has stopped the invariant.", stopped);
            let spent = rows.iter().zip(&snapshot.head.tallies).map(|(row, it)| (label(row), it.spent_us as f64 / 1e6));
            family(&mut page, "spent_seconds_total", "Time that the invariant has taken.", spent);
            let position = snapshot.position().0;
            for (name, help, value) in [
                ("position", "The last event that was judged.", position as f64),
                (
                    "lag_events",
                    "Events that are known and not judged.",
                    status.step.end.0.saturating_sub(position) as f64,
                ),
                ("lag_seconds", "Time since the whole log was judged.", self.lag().as_secs_f64()),
                ("events_total", "Events that this process has judged.", status.folded as f64),
                ("file_broken", "1 if the edited file cannot be used.", status.bad_edit.is_some().into()),
                ("lost_variables", "Variables that invariants change.", snapshot.lost_variables().len() as f64),
            ] {
                family(&mut page, name, help, [(String::new(), value)]);
            }
            Ok(page)
        })
    }
}

fn family(page: &mut String, name: &str, help: &str, samples: impl IntoIterator<Item = (String, f64)>) {
    let kind = if name.ends_with("_total") { "counter" } else { "gauge" };
    let _ = writeln!(page, "# HELP dacapo_check_{name} {help}\n# TYPE dacapo_check_{name} {kind}");
    for (labels, value) in samples {
        let _ = writeln!(page, "dacapo_check_{name}{labels} {value}");
    }
}

fn label(row: &Row) -> String {
    format!("{{invariant=\"{}\"}}", row.name.replace('\\', r"\\").replace('"', "\\\"").replace('\n', r"\n"))
}
