//! What was learned of a test, on the terminal.
//!
//! A line is printed at once if its reader can act on it. One that names something as not tested becomes an entry of the report.
//! Any other needs `--stats`, or a campaign that cannot begin. The page and `--json` have all lines.

use crate::terminal::Terminal;

/// The labels of the lines that need `--stats`.
const DETAILS: [&str; 21] = [
    "recorded",
    "test",
    "suite",
    "checked",
    "flows",
    "signed",
    "reads",
    "changes",
    "refused",
    "sessions",
    "jobs",
    "looks",
    "rows",
    "calls",
    "bookkeeping",
    "noise",
    "times",
    "ignored",
    "ids",
    "hints",
    "branches",
];

/// Prints a line if it is wanted, and keeps it for the report.
pub(super) fn report(terminal: &Terminal, with_details: bool, label: &str, line: &str) {
    if with_details || !is_held_back(label) {
        print(terminal, label, line);
    }
    terminal.keep_learned(label, line);
}

/// Prints the lines that were left to the report, since there will be none.
pub(super) fn print_held_back(terminal: &Terminal) {
    for (label, line) in terminal.learned_lines() {
        if is_held_back(&label) {
            print(terminal, &label, &line);
        }
    }
}

/// The words before a line that names something as not tested. None for any other line.
pub(crate) fn lead_of_untested(label: &str) -> Option<&'static str> {
    match label {
        "differs" => Some("a replay differs: "),
        "left out" | "stores" | "unseen" => Some(""),
        _ => None,
    }
}

/// A label and its line as people read them. Programs match the labels in `--json`, so those stay.
pub(crate) fn explained<'a>(label: &'a str, line: &str) -> (&'a str, String) {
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

fn is_held_back(label: &str) -> bool {
    DETAILS.contains(&label) || lead_of_untested(label).is_some()
}

fn print(terminal: &Terminal, label: &str, line: &str) {
    let (label, line) = explained(label, line);
    terminal.status_lines(label, &line);
}
