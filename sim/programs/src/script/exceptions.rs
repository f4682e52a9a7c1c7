//! Finds the error message that a program prints for each request that it fails with a 5xx status.

use std::collections::BTreeMap;

use dacapo_core::trace::What;
use dacapo_picture::words::clipped;

/// How long after a response an error line still counts. Some servers log an error only after responding.
pub(super) const LATE_US: u64 = 100_000;

/// A longer line is cut.
const LINE_CHARS_MAX: usize = 1_000;

/// Follows the records of a run whose requests come one after the other.
#[derive(Debug, Default)]
pub(crate) struct Exceptions {
    /// The chosen line for each operation that got a 5xx.
    kept: BTreeMap<u64, String>,
    /// The operation that was sent last and the time of its response, if it has failed.
    failed: Option<(u64, u64)>,
    /// The most likely error line since that operation was sent.
    best: Option<(Likelihood, String)>,
    /// The previous line, unless that was a stack frame.
    previous: Option<String>,
}

/// Whether a line mentions an error, and whether it is next to stack frames.
type Likelihood = (bool, bool);

impl Exceptions {
    /// Returns the exception of an operation that got a 5xx, or else the last line that was printed meanwhile.
    pub(crate) fn of(&self, operation: u64) -> Option<&str> {
        self.kept.get(&operation).map(String::as_str)
    }

    /// Processes a record whose secrets are already masked.
    pub(crate) fn feed(&mut self, at_us: u64, what: &What) {
        match what {
            What::OperationSent { .. } => (self.failed, self.best, self.previous) = (None, None, Some(String::new())),
            What::OperationAnswered { operation, status: 500.., .. } => self.failed = Some((*operation, at_us)),
            What::Said { text } if self.failed.is_none_or(|(_, us)| at_us <= us + LATE_US) => self.rate_line(text),
            _ => return,
        }
        if let (Some((operation, _)), Some((_, line))) = (self.failed, &self.best) {
            self.kept.insert(operation, line.clone());
        }
    }

    /// Rates a printed line. An exception is printed above or below its stack frames, which are indented.
    fn rate_line(&mut self, text: &str) {
        // A stack frame rates the line above it. Any other line is rated itself, and is next to frames if it follows one.
        let (line, has_frames) = if text.starts_with([' ', '\t']) {
            (self.previous.take().unwrap_or_default(), true)
        } else {
            let line = clipped(text, LINE_CHARS_MAX);
            (line.clone(), self.previous.replace(line).is_none())
        };
        let lower = line.to_lowercase();
        let ends_traceback = has_frames && self.best.as_ref().is_some_and(|(_, it)| it.starts_with("Traceback"));
        let is_error =
            ends_traceback || ["error", "exception", "panic", "traceback"].iter().any(|it| lower.contains(it));
        let is_likelier = self.best.as_ref().is_none_or(|(best, _)| (is_error, has_frames) >= *best);
        // A line of an access log is no error message.
        if is_likelier && line.contains(char::is_alphabetic) && !line.contains(" HTTP/1.") {
            self.best = Some(((is_error, has_frames), line));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_exception_is_found_above_or_below_its_frames() {
        for (output, exception) in [
            (
                "Server Error: /a\nTraceback (most recent call last):\n  File a\nDoesNotExist: b\ndone",
                "DoesNotExist: b",
            ),
            ("start\nTypeError: no id\n    at app.js:13\n}\nsent an error", "TypeError: no id"),
            ("no rows\n\"POST /a HTTP/1.1\" 500", "no rows"),
        ] {
            let mut exceptions = Exceptions { previous: Some(String::new()), ..Exceptions::default() };
            exceptions.feed(0, &What::OperationAnswered { operation: 7, attempt: 1, status: 500, body: String::new() });
            for line in output.lines() {
                exceptions.feed(1, &What::Said { text: line.to_owned() });
            }
            assert_eq!(exceptions.of(7), Some(exception));
        }
    }
}
