//! Keeps the last lines of a test's output, for an error message.
//!
//! Rust, Node and Java print a failure's message before its stack trace, which is often longer than all that is shown. So only
//! the first lines of a trace are kept, and an ellipsis replaces the others.

use std::{collections::VecDeque, fmt};

/// At most this many lines are shown.
const LINES_MAX: usize = 30;

/// At most this many lines of one stack trace are shown.
const STACK_LINES_MAX: usize = 6;

/// The last lines of an output. They are displayed as a quotation, with a line break before each line.
#[derive(Debug, Default)]
pub(super) struct LastLines {
    lines: VecDeque<String>,
    /// How many lines of a stack have come in a row.
    stack_lines: usize,
}

impl LastLines {
    pub(super) fn push(&mut self, line: &str) {
        self.stack_lines = if is_frame(line) { self.stack_lines + 1 } else { 0 };
        let shown = match self.stack_lines.saturating_sub(STACK_LINES_MAX) {
            0 => line,
            1 => "    …",
            _ => return,
        };
        if self.lines.len() == LINES_MAX {
            self.lines.pop_front();
        }
        self.lines.push_back(shown.to_owned());
    }
}

impl fmt::Display for LastLines {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.lines.iter().try_for_each(|line| write!(f, "\n  | {line}"))
    }
}

/// Whether a line is a stack frame: it is indented, and continues like `12: name` or `at place`.
fn is_frame(line: &str) -> bool {
    let text = line.trim_start();
    let is_numbered = text.split_once(": ").is_some_and(|(number, _)| number.parse::<u16>().is_ok());
    text.len() < line.len() && (is_numbered || text.starts_with("at "))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn shown(output: &str) -> String {
        let mut last = LastLines::default();
        output.lines().for_each(|line| last.push(line));
        last.to_string()
    }

    #[test]
    fn a_long_stack_does_not_hide_its_message() {
        for frame in ["  14: shop::order\n             at ./src/lib.rs:7:5\n", "\tat Shop.order(Shop.java:7)\n"] {
            let text = shown(&format!("no such table\n{}1 failed", frame.repeat(40)));
            assert!(text.starts_with("\n  | no such table\n") && text.ends_with("…\n  | 1 failed"), "{text}");
        }
    }

    #[test]
    fn other_output_keeps_its_last_lines() {
        assert_eq!(shown(&format!("first\n{}", "404: gone\n".repeat(40))), "\n  | 404: gone".repeat(LINES_MAX));
    }
}
