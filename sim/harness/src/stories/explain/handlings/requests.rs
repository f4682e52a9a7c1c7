//! Finds requests whose route made a decision without emitting an event. No event leads to them, so the story names them directly.
//!
//! * The violation may **name the path** of a request, as a check of its response does. Then no handler is suspected.
//! * Otherwise, if no event violates, the suspect is a request that should change something, and **succeeded without effect**:
//!   it read a key of the failing id, and emitted nothing.
//!
//! Only the last such request is shown. Programs do not report which request a decision is for.

use std::collections::BTreeMap;

use dacapo_core::{
    details::is_safe,
    finding::{Line, LineKind, Role},
    invocation::Invocation,
    trace::{Record, What},
};

use super::{
    Handlings,
    suspicion::Rank,
    words::{RESULTS_MAX, deciding},
};
use crate::stories::explain::subject::{Ending, Subject};

/// A request whose route has emitted nothing.
pub(super) struct SilentRequest<'a> {
    pub(super) run: &'a Invocation,
    method: &'a str,
    status: u16,
    /// Whether the violation's message mentions the request's path.
    pub(super) is_named: bool,
}

impl<'a> Handlings<'a> {
    pub(super) fn suspect_request(&self, subject: &Subject<'a>) -> Option<SilentRequest<'a>> {
        let (mut requests, keys) = (self.silent_requests(), subject.keys());
        let is_no_op = |it: &SilentRequest<'_>| {
            let is_granted = (200..300).contains(&it.status) && !is_safe(it.method);
            is_granted && it.run.reads.iter().any(|read| keys.contains(read.key.as_str()))
        };
        let no_op = || requests.iter().rposition(is_no_op).filter(|_| subject.ending != Ending::Violates);
        let index = requests.iter().rposition(|it| it.is_named).or_else(no_op)?;
        Some(requests.swap_remove(index))
    }

    /// The story for a violated rule that has read no id with an event.
    pub(super) fn story_of_named_request(&self) -> Option<Vec<Line>> {
        // There is no such story unless a rule is declared.
        self.past.scenario.declarations().rules().next()?;
        Some(self.request_lines(self.silent_requests().iter().rfind(|it| it.is_named)?))
    }

    pub(super) fn request_lines(&self, SilentRequest { run, status, is_named, .. }: &SilentRequest<'_>) -> Vec<Line> {
        let head = format!("At {} {} answers {} with {status}, and emits nothing.", run.at, run.host, run.request);
        let role = if *is_named { Role::Handler } else { Role::IdleHandler };
        let head = deciding(LineKind::Sentence.line(head), run.stack.first(), Some(role));
        let mut lines = vec![Rank::Request.given_to(head)];
        lines.extend(run.reads.iter().take(RESULTS_MAX).map(|read| self.read_line(run, read, None)));
        lines
    }

    /// The requests that emitted nothing, in the order of their responses. If a route ran several times, its last run counts.
    fn silent_requests(&self) -> Vec<SilentRequest<'a>> {
        let (mut sent, mut requests) = (BTreeMap::new(), Vec::new());
        for Record { step, what, .. } in self.past.records {
            if let What::OperationSent { operation, method, path, .. } = what {
                let path = path.split_once('?').map_or(path.as_str(), |(path, _)| path);
                sent.entry(*operation).or_insert((*step, method.as_str(), path));
            } else if let What::OperationAnswered { operation, status, .. } = what
                && let Some(&(sent_at, method, path)) = sent.get(operation)
            {
                let meanwhile = &self.invocations[self.invocations.partition_point(|run| run.step < sent_at)..];
                let runs = meanwhile.iter().take_while(|run| run.step < *step);
                let last = runs.filter(|run| run.request.split_once(' ') == Some((method, path))).last();
                if let Some(run) = last.filter(|run| run.emits.is_empty()) {
                    // The message must not merely name a longer path that begins with this one.
                    let is_named = self.past.names(path) && !self.past.violation.message.contains(&format!("{path}/"));
                    requests.push(SilentRequest { run, method, status: *status, is_named });
                }
            }
        }
        requests
    }
}
