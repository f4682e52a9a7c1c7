//! What each program of a run has written, as plain files beside the picture of a failure.

use std::{collections::BTreeMap, fmt::Write as _};

use dacapo_core::{
    narrate,
    readable::readable,
    trace::{Record, What},
};

use crate::engine::phases::simulator;

/// For each host that has written anything, the ending of its file, such as `db-0.log`, and the text. A line begins with
/// its time and step, at which a replay can hold.
pub fn files(records: &[Record]) -> Vec<(String, String)> {
    let said = records.iter().filter(|record| matches!(record.what, What::Said { .. }));
    let mut logs: BTreeMap<_, _> = said.map(|record| (&record.node, String::new())).collect();
    for record in records {
        let Some(log) = logs.get_mut(&record.node) else { continue };
        let text = match &record.what {
            What::Said { .. } if record.node == simulator() => narrate::line(record).text,
            What::Said { text } => readable(&text.replace('\t', "    ")).to_string(),
            What::Started { .. } | What::Stopped { .. } => format!("-- {}", narrate::line(record).text),
            _ => continue,
        };
        // A text takes whatever is written.
        let _ = writeln!(log, "{:>8} {:>6}  {text}", record.at.to_string(), record.step);
    }
    logs.into_iter().map(|(host, log)| (format!("{host}.log"), log)).collect()
}
