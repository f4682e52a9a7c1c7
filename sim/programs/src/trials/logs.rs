//! What the services print while a test is recorded. If the test fails, the cause is mostly there and not in its own output.

use std::collections::VecDeque;

use dacapo_core::ServiceName;

use super::exchange::Exchange;

/// So many of the latest lines are kept, each up to so many characters.
const KEPT_MAX: usize = 10_000;
const LINE_CHARS_MAX: usize = 300;

/// So many lines are shown.
const SHOWN_MAX: usize = 30;

/// Some servers log an error only after their response.
const LATE_US: u64 = 100_000;

/// The lines of all services, each with its time.
#[derive(Debug, Default)]
pub(crate) struct Logs(VecDeque<(u64, ServiceName, String)>);

impl Logs {
    pub(crate) fn hear(&mut self, at_us: u64, service: &ServiceName, line: &str) {
        if self.0.len() == KEPT_MAX {
            self.0.pop_front();
        }
        self.0.push_back((at_us, service.clone(), line.chars().take(LINE_CHARS_MAX).collect()));
    }

    /// Names the last request that got a 5xx or no response. It is followed by what its service had printed by then, and by what
    /// the others printed meanwhile.
    pub(super) fn explain(&self, exchanges: &[Exchange]) -> Option<String> {
        let failed = exchanges.iter().rfind(|it| matches!(it.answer.status, 0 | 500..))?;
        let (outcome, until_us) = match failed.answer.status {
            0 => ("no response".to_owned(), u64::MAX),
            status => (status.to_string(), failed.answered_us + LATE_US),
        };
        let lines: Vec<String> = self
            .0
            .iter()
            .filter(|(at_us, service, _)| {
                *at_us <= until_us && (*service == failed.service || *at_us >= failed.sent_us)
            })
            .map(|(_, service, line)| format!("\n  {service} | {line}"))
            .collect();
        let (method, path) = (&failed.request.method, failed.request.target.split('?').next().unwrap_or_default());
        let printed = if lines.is_empty() { ", which printed nothing." } else { ". The services printed:" };
        let shown = lines[lines.len().saturating_sub(SHOWN_MAX)..].concat();
        Some(format!("{method} {path} got {outcome} from {}{printed}{shown}", failed.service))
    }
}
