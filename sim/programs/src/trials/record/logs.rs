//! What the services print while a test is recorded. If the test fails, the cause is mostly there and not in its own output.

use std::collections::VecDeque;

use dacapo_core::ServiceName;
use dacapo_picture::words::clipped;

use super::Exchange;
use crate::{
    observe::protocols::secrets::masked,
    script::request::{self, secrets_of},
};

/// So many of the latest lines are kept, each up to so many characters.
const KEPT_MAX: usize = 10_000;
const KEPT_CHARS_MAX: usize = 4_000;

/// So much is shown. Lines are cut to it after they were masked, so that no half of a secret stays.
const SHOWN_MAX: usize = 30;
const SHOWN_CHARS_MAX: usize = 300;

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
        self.0.push_back((at_us, service.clone(), clipped(line, KEPT_CHARS_MAX)));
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
        let requests = exchanges.iter().map(|it| &it.request);
        let secrets =
            requests.flat_map(|it| secrets_of(&it.target, &String::from_utf8_lossy(&it.body), &it.headers)).collect();
        let shown = |text: &str| clipped(&masked(text, &secrets), SHOWN_CHARS_MAX);
        let mut lines: Vec<String> =
            lines.rev().take(SHOWN_MAX).map(|(_, service, line)| format!("\n  {service} | {}", shown(line))).collect();
        lines.reverse();
        let (method, path) = (&failed.request.method, shown(request::path(&failed.request)));
        let printed = if lines.is_empty() { ", which printed nothing." } else { ". The services printed:" };
        Some(format!("{method} {path} got {outcome} from {}{printed}{}", failed.service, lines.concat()))
    }
}
