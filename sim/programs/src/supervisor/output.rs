//! Handles the lines that programs write: records them in the trace, parses assertions, and keeps the last ones for errors.

use std::{collections::VecDeque, io};

use dacapo_core::trace::{InProgram, What};

use super::Run;
use crate::{assertions, run_request::Ending, warning::Warning};

/// How many of an incarnation's last lines are kept.
const LINES_MAX: usize = 40;

/// How many of those lines an error message shows.
const SHOWN_MAX: usize = 12;

/// A line that is quoted in a message is cut to this length.
const LINE_CHARS_MAX: usize = 160;

/// The last lines that an incarnation wrote, each with its time.
#[derive(Debug, Clone, Default)]
pub(super) struct LastOutput(VecDeque<(u64, String)>);

impl LastOutput {
    fn push(&mut self, now_ns: u64, line: &str) {
        if self.0.len() == LINES_MAX {
            self.0.pop_front();
        }
        self.0.push_back((now_ns, line.to_owned()));
    }

    /// The line that most likely says why the program ended. The error comes last in a Python traceback, and before the
    /// frames in those of Node and Java.
    pub(super) fn likely_cause(&self) -> String {
        let moment = self.0.back().map(|(at_ns, _)| *at_ns);
        // Only the lines that were written at the last moment are searched, the latest first.
        let last = self.0.iter().rev().take_while(|(at_ns, _)| Some(*at_ns) == moment).map(|(_, line)| line.trim());
        let last = last.filter(|line| !line.starts_with("at ") && !line.starts_with("note: run with `RUST_BACKTRACE"));
        let find_marked =
            |marks: &[&str]| last.clone().find(|line| marks.iter().any(|mark| line.to_lowercase().contains(mark)));
        // The last search has an empty mark, which matches any line.
        let line = find_marked(&["error:", "error [", "exception:", "panic: "])
            .or_else(|| find_marked(&["error", "fatal"]))
            .or_else(|| find_marked(&[""]));
        line.unwrap_or_default().chars().take(LINE_CHARS_MAX).collect()
    }

    /// The last line that names an error, of a program that still runs. Empty if there is none.
    pub(super) fn last_error(&self) -> String {
        let mut lines = self.0.iter().rev().map(|(_, line)| line.trim());
        let marks = ["error:", "error(", "error [", "exception:", "panic: "];
        let line = lines.find(|line| marks.iter().any(|mark| line.to_lowercase().contains(mark)));
        line.unwrap_or_default().chars().take(LINE_CHARS_MAX).collect()
    }

    /// The last lines below a heading, for an error.
    pub(super) fn excerpt(&self) -> String {
        if self.0.is_empty() {
            return "  It wrote nothing.".to_owned();
        }
        let lines = self.0.iter().skip(self.0.len().saturating_sub(SHOWN_MAX));
        lines.fold("  Its last output:".to_owned(), |text, (_, line)| text + "\n    " + line)
    }
}

impl Run<'_> {
    /// Handles a line that a host has written.
    pub(super) fn handle_line(&mut self, n: usize, line: &str) -> io::Result<()> {
        let line = without_colours(line);
        if line.trim().is_empty() || self.handle_assertion(n, &line)? || self.take_history(n, &line)? {
            return Ok(());
        }
        self.record_sign(n, super::rest::Sign::Line { words: line.split_whitespace().count() });
        let failure = self.hosts[n].failures.scan_line(self.now_ns, &line);
        self.log_line(n, line)?;
        match failure {
            Some((kind, line)) if n < self.specs.len() => self.judge_failure(n, kind, line),
            _ => Ok(()),
        }
    }

    /// Handles a line in the file of assertions. It may hold any JSON, such as the events of an SDK.
    pub(super) fn handle_report(&mut self, n: usize, line: &str) -> io::Result<()> {
        let mut values = serde_json::Deserializer::from_str(line).into_iter::<serde::de::IgnoredAny>();
        if values.any(|value| value.is_err()) && assertions::parse(line).is_empty() {
            self.warn_of_unreadable(n, line)?;
        }
        self.handle_line(n, line)
    }

    fn warn_of_unreadable(&mut self, n: usize, line: &str) -> io::Result<()> {
        let shown: String = line.chars().take(LINE_CHARS_MAX).collect();
        self.warn(n, Warning::UnreadableAssertion, format!("wrote an assertion that is no JSON in one line: {shown}"))
    }

    /// Adds a text to the trace, and to the last output of host `n`.
    pub(super) fn log_line(&mut self, n: usize, text: String) -> io::Result<()> {
        self.hosts[n].output.push(self.now_ns, &text);
        self.record(&self.names[n].clone(), What::Said { text })
    }

    /// Whether programs are told where to write assertions. Those of the preparation would belong to no plan.
    pub(super) fn judges_assertions(&self) -> bool {
        !self.request.prepares()
    }

    /// Records the SDK assertions in a line. Returns whether the line needs no further handling. If the user has set where the
    /// program writes assertions, the line is also kept as output, because invariants may be meant to see it.
    fn handle_assertion(&mut self, n: usize, line: &str) -> io::Result<bool> {
        let Some(spec) = self.specs.get(n).filter(|_| self.judges_assertions()) else { return Ok(false) };
        let all = assertions::parse(line);
        let shown = || line.chars().take(LINE_CHARS_MAX).collect::<String>();
        let is_whole = !all.is_empty() && !all.contains(&assertions::Line::Damaged);
        for one in all {
            match one {
                assertions::Line::Assertion(it) => self.record(&spec.name, What::Program(InProgram::Assertion(it)))?,
                assertions::Line::SetUp => {
                    self.starts[n].awaits_setup = false;
                    self.record(&spec.name, What::Said { text: "its set-up is complete".to_owned() })?;
                }
                assertions::Line::Other => {}
                assertions::Line::Damaged => self.warn_of_unreadable(n, line)?,
                assertions::Line::Unreadable(why) => self.end(Ending::Unusable(format!(
                    "an assertion of {} cannot be read: {why}\n  Its line: {}",
                    spec.name,
                    shown()
                ))),
            }
        }
        let (output_variable, _) = assertions::VARIABLES[0];
        let has_own_output = spec.variables.iter().any(|(name, _)| name == output_variable);
        Ok(is_whole && !has_own_output)
    }
}

/// The text of a line without ANSI escape sequences.
fn without_colours(line: &str) -> String {
    let mut text = String::with_capacity(line.len());
    let mut rest = line;
    while let Some((before, code)) = rest.split_once("\u{1b}[") {
        text.push_str(before);
        // A sequence ends with its first character from `@` to `~`.
        rest = code.trim_start_matches(|c: char| !('@'..='~').contains(&c));
        rest = rest.get(1..).unwrap_or_default();
    }
    text + rest
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn colours_of_a_terminal_are_no_text() {
        assert_eq!(without_colours("\u{1b}[2m00:01\u{1b}[0m \u{1b}[1;32m INFO\u{1b}[0m ready"), "00:01  INFO ready");
        assert_eq!(without_colours("plain"), "plain");
        assert_eq!(without_colours("cut \u{1b}[3"), "cut ");
    }

    #[test]
    fn the_error_is_found_wherever_a_language_puts_it() {
        let likely_cause = |text: &str| {
            let mut output = LastOutput::default();
            output.push(1, "error: this one was handled long ago");
            text.lines().for_each(|line| output.push(2, line));
            output.likely_cause()
        };
        assert_eq!(likely_cause("Traceback:\n  File \"a.py\"\n    raise KeyError(7)\nKeyError: 7"), "KeyError: 7");
        assert_eq!(
            likely_cause("a.js:3\n throw x\nTypeError: no\n    at onError: (a.js:3)\nNode.js v20"),
            "TypeError: no"
        );
        assert_eq!(likely_cause("starting\nno settings"), "no settings");
    }
}
