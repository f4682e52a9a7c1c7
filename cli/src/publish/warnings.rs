//! What `publish` says about lines that do not enter the log as they are written.

use std::collections::BTreeMap;

use crate::terminal::{Terminal, bad, count};

/// Warnings of one kind that are printed. Further ones are counted.
const SHOWN_MAX: u64 = 3;

#[derive(Debug)]
pub(super) struct Warning {
    /// Its kind, as the words after "warnings about".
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

    /// Prints it at once, so that a long import can be interrupted.
    pub(super) fn warn(&mut self, line: Option<u64>, about: &'static str, sentence: &str) {
        let times = self.counts.entry(about).or_default();
        *times += 1;
        if *times <= SHOWN_MAX {
            self.terminal.note(format_args!("{} {}{sentence}", bad("warning:"), place(line)));
        }
    }

    /// Prints how many were not shown, and returns how many there were.
    pub(super) fn finish(&self) -> u64 {
        for (about, times) in self.counts.iter().filter(|(_, times)| **times > SHOWN_MAX) {
            let more = count(times - SHOWN_MAX, "more warning", "more warnings");
            self.terminal.note(format_args!("{} {more} about {about}", bad("warning:")));
        }
        self.counts.values().sum()
    }
}

/// How a message about a line begins. An event from flags has none.
pub(super) fn place(line: Option<u64>) -> String {
    line.map(|line| format!("line {line}: ")).unwrap_or_default()
}
