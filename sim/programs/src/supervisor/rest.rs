//! Decides when the programs have come to rest, so that a test can begin. An open port does not show that: a database refuses
//! queries while it recovers, and an application may load its data while it listens.
//!
//! * A *sign* of work is a line of output, a message between programs, or a sync. Programs rest when they give none for a while.
//! * Polls and heartbeats never end. So signs that look like earlier ones hold the test back only for a little longer.
//! * A service that another depends on, and that neither listens nor has a health check, may still be starting in silence.
//! * All waiting ends some time after the last *milestone*: a host has started, is up, is healthy, or is done.

use std::collections::BTreeSet;

use super::{Run, SECOND_NS, phases::Phase};
use crate::run_request::Task;

/// Rest begins this long after the last sign, the last new sign, or the last milestone, whichever comes first.
const QUIET_NS: u64 = 3 * SECOND_NS;
const REPEATING_NS: u64 = 8 * SECOND_NS;
const MILESTONE_WAIT_NS: u64 = 30 * SECOND_NS;

/// What a host has done, without what differs from one poll to the next.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Sign {
    Line { words: usize },
    Message { to: usize, bytes: usize },
    Sync,
}

/// What the programs have done while they start.
#[derive(Debug, Default)]
pub(super) struct Rest {
    seen: BTreeSet<(usize, Sign)>,
    milestones: usize,
    last_sign_ns: u64,
    last_new_sign_ns: u64,
    last_milestone_ns: u64,
}

impl Run<'_> {
    pub(super) fn record_sign(&mut self, n: usize, sign: Sign) {
        if self.awaits_rest() && n < self.specs.len() {
            self.rest.record_sign(n, sign, self.now_ns);
        }
    }

    pub(super) fn record_milestones(&mut self) {
        if self.awaits_rest() {
            let started = self.hosts.iter().filter(|host| host.incarnation > 0).count();
            let further: usize = self.starts.iter().map(super::Start::milestones).sum();
            self.rest.record_milestones(started + further, self.now_ns);
        }
    }

    /// When the programs will be at rest if they do nothing more. `None` if the run does not wait for rest.
    pub(super) fn rest_time_ns(&self) -> Option<u64> {
        if !self.awaits_rest() {
            return None;
        }
        let is_one_missing = (0..self.specs.len()).any(|n| self.may_be_starting_silently(n));
        Some(if is_one_missing { self.rest.latest_ns() } else { self.rest.earliest_ns() })
    }

    fn awaits_rest(&self) -> bool {
        self.phase == Phase::Starting && matches!(self.request.task, Task::Record | Task::Play(_))
    }

    fn may_be_starting_silently(&self, n: usize) -> bool {
        let spec = &self.specs[n];
        let mut needs = self.specs.iter().filter(|other| !other.is_test).flat_map(|other| &other.needs);
        !self.starts[n].is_settled() && spec.health.is_none() && needs.any(|(service, _)| *service == spec.service)
    }
}

impl Rest {
    fn record_sign(&mut self, host: usize, sign: Sign, now_ns: u64) {
        self.last_sign_ns = now_ns;
        if self.seen.insert((host, sign)) {
            self.last_new_sign_ns = now_ns;
        }
    }

    fn record_milestones(&mut self, count: usize, now_ns: u64) {
        if count > self.milestones {
            self.milestones = count;
            (self.last_sign_ns, self.last_new_sign_ns, self.last_milestone_ns) = (now_ns, now_ns, now_ns);
        }
    }

    fn earliest_ns(&self) -> u64 {
        (self.last_sign_ns + QUIET_NS).min(self.last_new_sign_ns + REPEATING_NS).min(self.latest_ns())
    }

    const fn latest_ns(&self) -> u64 {
        self.last_milestone_ns + MILESTONE_WAIT_NS
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The second at which a host rests that may give a sign in each.
    fn rests_at(sign_at: fn(usize) -> Option<Sign>) -> usize {
        let (mut rest, mut second) = (Rest::default(), 0);
        while (second as u64 * SECOND_NS) < rest.earliest_ns() {
            if let Some(sign) = sign_at(second) {
                rest.record_sign(0, sign, second as u64 * SECOND_NS);
            }
            second += 1;
        }
        second
    }

    #[test]
    fn new_work_is_awaited_longer_than_a_poll_and_nothing_for_ever() {
        assert_eq!(rests_at(|_| None), 3);
        assert_eq!(rests_at(|_| Some(Sign::Sync)), 8);
        assert_eq!(rests_at(|second| (second <= 15).then_some(Sign::Line { words: second })), 18);
        assert_eq!(rests_at(|second| Some(Sign::Line { words: second })), 30);
    }
}
