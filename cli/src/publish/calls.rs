//! Warns of the calls in an export before they are published: couriers take them for new ones.

use std::{fs::File, path::Path};

use dacapo_core::{WallTime, bookkeeping::CALL_REQUESTED};

use super::{
    draft::{Draft, Line},
    lines::Lines,
};
use crate::{
    old_calls::{Calls, RISK},
    terminal::Terminal,
};

/// Warns once.
#[derive(Default)]
pub(super) struct CallWarning {
    is_given: bool,
}

impl CallWarning {
    /// Counts all calls of a file that can be read twice. What is wrong with it is told when it is published.
    pub(super) fn before_file(&mut self, terminal: &Terminal, path: &Path) {
        if path.is_file()
            && let Ok(file) = File::open(path)
        {
            let texts = Lines::of(file).map_while(|(_, text)| text.ok()).filter(|text| text.contains(CALL_REQUESTED));
            let times = texts.filter_map(|text| Draft::of_line(&text).ok()?.called_at());
            self.give(terminal, times, Calls::default());
        }
    }

    /// Of a pipe, only the next batch is known.
    pub(super) fn before_batch(&mut self, terminal: &Terminal, batch: &[Line]) {
        let times = batch.iter().filter_map(|line| line.called_at);
        self.give(terminal, times, Calls { capped: true, ..Calls::default() });
    }

    fn give(&mut self, terminal: &Terminal, times: impl Iterator<Item = WallTime>, mut calls: Calls) {
        for time in times {
            calls.add(1, time);
        }
        if calls.count > 0 && !self.is_given {
            self.is_given = true;
            terminal.aside(format_args!(
                "warning: the export has {calls}, and services may send those again that are new to this log; {RISK}. \
                 `dacapo restore --lost` and `dacapo copy` keep answered calls answered"
            ));
        }
    }
}
