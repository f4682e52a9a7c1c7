//! What the services print while a test is recorded. If the test fails, the cause is mostly there and not in its own output.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use dacapo_core::ServiceName;
use dacapo_picture::words::clipped;

use super::Exchange;
use crate::{
    observe::protocols::secrets::masked,
    script::request::{self, secrets_of},
};

/// The most lines that are retained, and the most characters of each.
const KEPT_MAX: usize = 10_000;
const KEPT_CHARS_MAX: usize = 4_000;

/// The most lines that are shown, and the most characters of each. Lines are cut after masking, so no part of a secret remains.
const SHOWN_MAX: usize = 30;
const SHOWN_CHARS_MAX: usize = 300;

/// At most this many distinct lines of each service are shown, if no failed request points at one service.
const LAST_OF_SERVICE_MAX: usize = 8;

/// Some servers log an error only after their response.
const LATE_US: u64 = 100_000;

/// The lines of all services, each with its time.
#[derive(Debug, Default)]
pub(crate) struct Logs(VecDeque<(u64, ServiceName, String)>);

impl Logs {
    pub(crate) fn receive(&mut self, at_us: u64, service: &ServiceName, line: &str) {
        if self.0.len() == KEPT_MAX {
            self.0.pop_front();
        }
        self.0.push_back((at_us, service.clone(), clipped(line, KEPT_CHARS_MAX)));
    }

    /// The last lines of each service, if any has printed something. A service that waits repeats itself, so lines that differ
    /// only in their numbers are shown once.
    pub(super) fn last_lines(&self, exchanges: &[Exchange]) -> Option<String> {
        let secrets = secrets_in(exchanges);
        let mut by_service: BTreeMap<&ServiceName, VecDeque<String>> = BTreeMap::new();
        let mut shapes = BTreeSet::new();
        for (_, service, line) in self.0.iter().rev() {
            let lines = by_service.entry(service).or_default();
            if lines.len() < LAST_OF_SERVICE_MAX && shapes.insert((service, line.replace(char::is_numeric, ""))) {
                lines.push_front(format!("\n  {service} | {}", clipped(&masked(line, &secrets), SHOWN_CHARS_MAX)));
            }
        }
        let lines: String = by_service.into_values().flatten().collect();
        (!lines.is_empty()).then(|| format!("The services printed:{lines}"))
    }

    /// Names the last request that got a 5xx or no response. It is followed by what its service had printed by then, and by what
    /// the others printed meanwhile.
    pub(super) fn explain(&self, exchanges: &[Exchange]) -> Option<String> {
        let failed = exchanges.iter().rfind(|it| matches!(it.answer.status, 0 | 500..))?;
        let next = exchanges.iter().find(|it| it.sent_us > failed.sent_us);
        let (outcome, until_us) = match failed.answer.status {
            0 => ("no response".to_owned(), next.map_or(u64::MAX, |next| next.sent_us + LATE_US)),
            status => (status.to_string(), failed.answered_us + LATE_US),
        };
        let lines = self.0.iter().filter(|(at_us, service, _)| {
            *at_us <= until_us && (*service == failed.service || *at_us >= failed.sent_us)
        });
        let secrets = secrets_in(exchanges);
        let shown = |text: &str| clipped(&masked(text, &secrets), SHOWN_CHARS_MAX);
        let mut lines: Vec<String> =
            lines.rev().take(SHOWN_MAX).map(|(_, service, line)| format!("\n  {service} | {}", shown(line))).collect();
        lines.reverse();
        let (method, path) = (&failed.request.method, shown(request::path(&failed.request)));
        let printed = if lines.is_empty() { ", which printed nothing." } else { ". The services printed:" };
        Some(format!("{method} {path} got {outcome} from {}{printed}{}", failed.service, lines.concat()))
    }
}

fn secrets_in(exchanges: &[Exchange]) -> BTreeSet<String> {
    let requests = exchanges.iter().map(|it| &it.request);
    requests.flat_map(|it| secrets_of(&it.target, &String::from_utf8_lossy(&it.body), &it.headers)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_service_that_retries_hides_neither_its_reason_nor_another_service() {
        let mut logs = Logs::default();
        logs.receive(0, &ServiceName::of("db"), "ready");
        logs.receive(0, &ServiceName::of("app"), "not yet valid");
        for attempt in 1..=50 {
            logs.receive(attempt, &ServiceName::of("app"), &format!("attempt {attempt}"));
        }
        let expected = "The services printed:\n  app | not yet valid\n  app | attempt 50\n  db | ready";
        assert_eq!(logs.last_lines(&[]).unwrap(), expected);
    }
}
