//! Prints the labelled lines that say what was learned from a recorded test.
//!
//! A line is printed at once if the reader can act on it. A line that names something as not tested becomes an entry of the
//! report. Any other is printed only with `--stats`, or if the campaign cannot begin. The page and `--json` have all lines.

use dacapo_terminal::Terminal;

/// The labels of the lines that need `--stats`.
const DETAIL_LABELS: [&str; 21] = [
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

/// Prints a line unless it is held back, and stores it for the report.
pub(super) fn report(terminal: &Terminal, with_details: bool, label: &str, line: &str) {
    if with_details || !is_held_back(label) {
        print(terminal, label, line);
    }
    terminal.record_learned(label, line);
}

/// Prints the lines that were held back for the report. This is for when there will be no report.
pub(super) fn print_held_back(terminal: &Terminal) {
    for (label, line) in terminal.learned_lines() {
        if is_held_back(&label) {
            print(terminal, &label, &line);
        }
    }
}

/// Returns the prefix for a line that names something as not tested, or `None` for any other label.
pub(crate) fn untested_prefix(label: &str) -> Option<&'static str> {
    match label {
        "differs" => Some("a replay differs: "),
        "left out" | "stores" | "unseen" => Some(""),
        _ => None,
    }
}

/// Rewords a label and its line for display. Other programs match the labels in `--json`, so those are not changed there.
pub(crate) fn for_display<'a>(label: &'a str, line: &str) -> (&'a str, String) {
    let (label, prefix) = match label {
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
    (label, format!("{prefix}{line}"))
}

fn is_held_back(label: &str) -> bool {
    DETAIL_LABELS.contains(&label) || untested_prefix(label).is_some()
}

fn print(terminal: &Terminal, label: &str, line: &str) {
    let (label, line) = for_display(label, line);
    terminal.status_lines(label, &line);
}
