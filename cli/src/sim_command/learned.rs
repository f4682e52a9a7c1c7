//! What was learned of a test, on the terminal.
//!
//! A line is printed if its reader can act on it, or if it names something that is not tested or not compared. A line that only
//! tells how Dacapo works needs `--stats`. The page and `--json` have all lines.

use crate::terminal::Terminal;

/// The labels of the lines that need `--stats`.
const DETAILS: [&str; 9] = ["flows", "signed", "changes", "looks", "rows", "calls", "ids", "hints", "branches"];

/// Prints a line if it is wanted, and keeps it for the page.
pub(super) fn tell(terminal: &Terminal, with_details: bool, label: &str, line: &str) {
    if with_details || !DETAILS.contains(&label) {
        let (label, line) = explained(label, line);
        terminal.status_lines(label, &line);
    }
    terminal.keep_learned(label, line);
}

/// A label and its line as people read them. Programs match the labels in `--json`, so those stay.
pub(super) fn explained<'a>(label: &'a str, line: &str) -> (&'a str, String) {
    let (label, lead) = match label {
        "flows" => ("reused", "taken from responses for later requests: "),
        "reads" => ("reads", "treated as reads in spite of their method: "),
        "changes" => ("writes", "treated as writes in spite of their method: "),
        "looks" => ("reads", ""),
        "noise" => ("noise", "not compared, since baseline runs differ in: "),
        "times" => ("times", "compared only as null or not: "),
        "ids" => ("ids", "recognised "),
        "hints" => ("ids", ""),
        "branches" | "cold" => ("snapshots", ""),
        _ => (label, ""),
    };
    (label, format!("{lead}{line}"))
}
