//! Collects what the programs print during each request of a baseline. This is the evidence for a request that does not repeat.

use std::collections::BTreeMap;

use dacapo_core::{NodeName, trace::What};

use super::exceptions::LATE_US;

/// At most this many of a request's last lines are kept.
const LINES_MAX: usize = 14;

/// At most this many indented lines under another line are kept: the first and the last ones. Some languages print the
/// innermost frame of a stack first, and others last.
const FRAMES_MAX: usize = 4;

/// Follows the records of a run whose requests come one after the other.
#[derive(Debug, Default)]
pub(crate) struct Output {
    by_operation: BTreeMap<u64, Vec<OutputLine>>,
    /// The operation that was sent last, and until when printed lines are attributed to it.
    open: Option<(u64, u64)>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct OutputLine {
    pub(crate) host: NodeName,
    pub(crate) text: String,
}

impl Output {
    pub(crate) fn of(&self, operation: u64) -> &[OutputLine] {
        self.by_operation.get(&operation).map_or(&[], Vec::as_slice)
    }

    pub(crate) fn feed(&mut self, at_us: u64, host: &NodeName, what: &What) {
        match (what, self.open) {
            (What::OperationSent { operation, .. }, _) => self.open = Some((*operation, u64::MAX)),
            (What::OperationAnswered { operation, .. } | What::OperationUnknown { operation, .. }, _) => {
                self.open = Some((*operation, at_us + LATE_US));
            }
            (What::Said { text }, Some((operation, until_us))) if at_us <= until_us => self.add(operation, host, text),
            _ => {}
        }
    }

    fn add(&mut self, operation: u64, host: &NodeName, text: &str) {
        if !text.contains(char::is_alphanumeric) {
            return;
        }
        let lines = self.by_operation.entry(operation).or_default();
        lines.push(OutputLine { host: host.clone(), text: text.to_owned() });
        let frames = lines.iter().rev().take_while(|line| line.text.starts_with([' ', '\t'])).count();
        if frames > FRAMES_MAX {
            // The second frame goes, and the one that takes its place becomes an ellipsis.
            let second = lines.len() - frames + 1;
            lines.remove(second);
            "  …".clone_into(&mut lines[second].text);
        } else if lines.len() > LINES_MAX {
            lines.remove(0);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_stack_keeps_its_exception_and_both_ends_and_later_lines_are_of_no_request() {
        let (mut output, host) = (Output::default(), NodeName::of("app"));
        output.feed(0, &host, &What::OperationAnswered { operation: 7, attempt: 1, status: 500, body: String::new() });
        let frames = (1..=40).map(|n| format!("  at {n}"));
        for text in std::iter::once("TypeError".to_owned()).chain(frames) {
            output.feed(1, &host, &What::Said { text });
        }
        output.feed(LATE_US + 1, &host, &What::Said { text: "checkpoint".to_owned() });
        let kept: Vec<&str> = output.of(7).iter().map(|line| line.text.as_str()).collect();
        assert_eq!(kept, ["TypeError", "  at 1", "  …", "  at 39", "  at 40"]);
    }
}
