//! Extracts each program's output from a trace, as plain log files to be saved beside the picture of a failure.

use std::{collections::BTreeMap, fmt::Write as _};

use dacapo_core::{
    narrate,
    readable::readable,
    trace::{Record, What},
};

use crate::basics::cast::simulator::simulator;

/// Returns (suffix of the file name, text) for each host that has written anything. A suffix is `db-0.log`, for example.
/// Each line starts with its time and its step, at which a replay can stop.
pub fn files(records: &[Record]) -> Vec<(String, String)> {
    let output = records.iter().filter(|record| matches!(record.what, What::Said { .. }));
    let mut logs: BTreeMap<_, _> = output.map(|record| (&record.node, String::new())).collect();
    for record in records {
        let Some(log) = logs.get_mut(&record.node) else { continue };
        let text = match &record.what {
            What::Said { .. } if record.node == simulator() => narrate::line(record).text,
            What::Said { text } => readable(&text.replace('\t', "    ")).to_string(),
            What::Started { .. } | What::Stopped { .. } => format!("-- {}", narrate::line(record).text),
            _ => continue,
        };
        // Writing to a `String` cannot fail.
        let _ = writeln!(log, "{:>8} {:>6}  {text}", record.at.to_string(), record.step);
    }
    logs.into_iter().map(|(host, log)| (format!("{host}.log"), log)).collect()
}
