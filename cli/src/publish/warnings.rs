//! The warnings of `publish` about lines that do not enter the log as they are written.

use std::collections::BTreeMap;

use dacapo_picture::words::count;
use dacapo_terminal::{Terminal, bad};

/// At most this many warnings of one kind are printed. Further ones are only counted.
const SHOWN_MAX: u64 = 3;

#[derive(Debug)]
pub(super) struct Warning {
    /// The kind of warning, worded to follow "warnings about".
    pub(super) about: &'static str,
    pub(super) sentence: String,
}

pub(super) struct Warnings<'a> {
    terminal: &'a Terminal,
    counts: BTreeMap<&'static str, u64>,
}

impl<'a> Warnings<'a> {
    pub(super) fn new(terminal: &'a Terminal) -> Self {
        Self { terminal, counts: BTreeMap::new() }
    }

    /// Prints the warning at once, so that the user can interrupt a long import.
    pub(super) fn warn(&mut self, line: Option<u64>, about: &'static str, sentence: &str) {
        let times = self.counts.entry(about).or_default();
        *times += 1;
        if *times <= SHOWN_MAX {
            self.terminal.note(format_args!("{} {}{sentence}", bad("warning:"), line_prefix(line)));
        }
    }

    /// Prints how many warnings were not shown, and returns the total number.
    pub(super) fn finish(&self) -> u64 {
        for (about, times) in self.counts.iter().filter(|(_, times)| **times > SHOWN_MAX) {
            let more = count(times - SHOWN_MAX, "more warning", "more warnings");
            self.terminal.note(format_args!("{} {more} about {about}", bad("warning:")));
        }
        self.counts.values().sum()
    }
}

/// Returns the prefix of a message about a line, which is empty for an event from flags.
pub(super) fn line_prefix(line: Option<u64>) -> String {
    line.map_or_default(|line| format!("line {line}: "))
}
