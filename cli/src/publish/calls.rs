//! Warns before the calls in an exported log are published, because couriers would treat them as new calls.

use std::{fs::File, path::Path};

use dacapo_core::{WallTime, bookkeeping::CALL_REQUESTED};
use dacapo_terminal::Terminal;

use super::{
    draft::{Draft, Line},
    lines::Lines,
};
use crate::old_calls::{Calls, RISK};

/// Prints that warning at most once.
#[derive(Default)]
pub(super) struct CallWarning {
    has_warned: bool,
}

impl CallWarning {
    /// Counts all calls in the input if it is a regular file, which can be read twice. Bad lines are reported later.
    pub(super) fn before_file(&mut self, terminal: &Terminal, path: &Path) {
        if path.is_file()
            && let Ok(file) = File::open(path)
        {
            let texts = Lines::of(file).map_while(|(_, text)| text.ok()).filter(|text| text.contains(CALL_REQUESTED));
            let times = texts.filter_map(|text| Draft::of_line(&text).ok()?.called_at());
            self.warn_once(terminal, times, Calls::default());
        }
    }

    /// Counts the calls in the next batch, which is all that is known if the input is a pipe.
    pub(super) fn before_batch(&mut self, terminal: &Terminal, batch: &[Line]) {
        let times = batch.iter().filter_map(|line| line.called_at);
        self.warn_once(terminal, times, Calls { capped: true, ..Calls::default() });
    }

    fn warn_once(&mut self, terminal: &Terminal, times: impl Iterator<Item = WallTime>, mut calls: Calls) {
        for time in times {
            calls.add(1, time);
        }
        if calls.count > 0 && !self.has_warned {
            self.has_warned = true;
            terminal.aside(format_args!(
                "warning: the export has {calls}, and services may send those again that are new to this log; {RISK}. \
                 `dacapo restore --lost` and `dacapo copy` keep answered calls answered"
            ));
        }
    }
}
