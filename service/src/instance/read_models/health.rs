//! Tracks the health of a read model. Reports give only positions, since an error's text may hold personal values.

use std::time::Duration;

use dacapo_core::{
    EventType, Key, NewEvent, Position, Timestamp,
    read_model::{Condition, REPORTED},
    wire::{Events, Publish},
};
use serde_json::json;

use super::{Follower, ReadModels};
use crate::instance::{AnyInstance, ids};

/// A read model counts as behind if it has not reached the end of the log for this long.
const BEHIND_MAX: Duration = Duration::from_secs(10);

/// Reports stay in the log, so they are rare. A change is reported `REPORTS_APART` after the last report at the earliest.
const REPORTS_APART: Duration = Duration::from_secs(5);
/// Trouble that lasts is reported again at this interval.
const REPORT_EVERY: Duration = Duration::from_secs(60);

#[derive(Debug, Clone, Default)]
pub(super) struct Health {
    pub(super) fails_at: Option<Position>,
    pub(super) has_caught_up: bool,
    /// The time since which every page has announced that more follow.
    lags_since: Option<Timestamp>,
    is_behind: bool,
    reported: Option<(Condition, Timestamp)>,
}

impl Health {
    /// Records that a page is committed, and returns whether that has ended a failure.
    pub(super) fn record_page(&mut self, page: &Events, now: Timestamp) -> bool {
        self.has_caught_up |= !page.more;
        self.lags_since = page.more.then(|| self.lags_since.unwrap_or(now));
        self.is_behind = self.lags_since.is_some_and(|since| now.since(since) > BEHIND_MAX);
        let is_past_failure = |fails_at: &mut Position| !page.more || *fails_at <= page.position;
        self.fails_at.take_if(is_past_failure).is_some()
    }

    /// Returns the condition if a report of it is due, and counts it as reported.
    fn take_report(&mut self, now: Timestamp) -> Option<Condition> {
        let condition = match self.fails_at {
            Some(_) => Condition::Failing,
            None if self.is_behind => Condition::Behind,
            None => Condition::Current,
        };
        let is_due = match self.reported {
            Some((reported, at)) if reported != condition => now.since(at) >= REPORTS_APART,
            _ if condition == Condition::Current => false,
            Some((_, at)) => now.since(at) >= REPORT_EVERY,
            None => true,
        };
        is_due.then(|| self.reported.insert((condition, now)).0)
    }
}

impl Follower {
    /// Returns the reason why it is pointless to wait for this read model, if there is one.
    pub(super) fn lasting_problem(&self) -> Option<String> {
        let (name, position) = (&self.model.name, self.attempt.position);
        match self.health.fails_at {
            Some(position) => Some(format!("the read model {name} fails at position {position}")),
            None if self.health.is_behind => {
                Some(format!("the read model {name} is more than {BEHIND_MAX:?} behind, at position {position}"))
            }
            None => None,
        }
    }
}

impl ReadModels {
    pub(in crate::instance) fn any_fails(&self) -> bool {
        self.all.iter().any(|follower| follower.health.fails_at.is_some())
    }

    /// Returns the reason why some read model's rows are not current, if there is one.
    pub(in crate::instance) fn problem(&self) -> Option<String> {
        self.all.iter().find_map(Follower::lasting_problem).or_else(|| {
            let Follower { model, attempt, .. } = self.all.iter().find(|follower| !follower.health.has_caught_up)?;
            Some(format!("the read model {} is catching up, at position {}", model.name, attempt.position))
        })
    }
}

impl AnyInstance {
    /// Reports trouble, and its end, for `dacapo why`. The receipt is not awaited, since trouble is reported repeatedly.
    pub(in crate::instance) fn report_read_models(&mut self) {
        if !self.connection.is_up() {
            return;
        }
        for index in 0..self.read_models.all.len() {
            let Follower { model, attempt, health, .. } = &mut self.read_models.all[index];
            let Some(condition) = health.take_report(self.now.monotonic) else { continue };
            let (instance, incarnation) = (&self.config.name, self.config.incarnation);
            let report = json!({
                "name": model.name,
                "instance": instance,
                "incarnation": incarnation,
                "condition": condition,
                "position": health.fails_at.unwrap_or(attempt.position),
            });
            let request = self.questions.untracked_number();
            let id = ids::reported(&self.name, &(instance, incarnation, self.now.wall, request));
            let key = Key::of(format!("$read-models/{}", self.name));
            let events = vec![NewEvent::new(id, EventType::of(REPORTED), key, &report)];
            self.send(Publish::new(request, events));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_lag_is_reported_after_ten_seconds_and_then_each_minute_and_at_its_end() {
        let (mut health, mut reports) = (Health::default(), Vec::new());
        for second in 0..200 {
            let now = Timestamp::ZERO + Duration::from_secs(second);
            let page =
                Events { request: 1, events: vec![], heads: vec![], position: Position(second), more: second < 73 };
            health.record_page(&page, now);
            reports.extend(health.take_report(now).map(|condition| (second, condition)));
        }
        assert_eq!(reports, [(11, Condition::Behind), (71, Condition::Behind), (76, Condition::Current)]);
    }
}
