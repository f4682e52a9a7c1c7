//! Finds a periodic job whose ticks always fail.
//!
//! A program may fail for a while because of what it calls. So a timer breaks the promise only if it has reported an error or
//! a refusal that no fault excuses, and none of its ticks has taken effect. An instance records the first tick that succeeds
//! after a failure, even if that tick does nothing.

use std::collections::BTreeMap;

use dacapo_core::{
    Event, Source, Timestamp,
    recorded::Answered,
    tick::{self, Cause, TickFailed},
    trace::{Record, What},
};

use crate::{
    handlers_succeed::RECOVERY_TIME_US,
    kinds::Kinds,
    property::{Moment, Promise, Property, Verdict},
};

const PROMISE: Promise = Promise {
    name: "ticks_succeed",
    sentence: "no timer at intervals fails at every tick",
    source: "docs/guides/python-and-typescript.md",
};

/// The property `ticks_succeed`.
pub fn property() -> Box<dyn Property> {
    Box::<TicksSucceed>::default()
}

#[derive(Debug, Default)]
struct TicksSucceed {
    /// Failures before this time may come from a fault.
    excused_until: Option<Timestamp>,
    /// The timers that appear in the log, by service and name.
    statuses: BTreeMap<(Source, String), TickStatus>,
    checks: u64,
}

#[derive(Debug, Clone, Copy)]
enum TickStatus {
    Excused,
    FailingSince(Moment, Cause),
    HasSucceeded,
}

impl TicksSucceed {
    /// Updates a timer's status. A tick that takes effect is in the log as an answered request with the route `timer NAME`.
    fn record_event(&mut self, record: &Record, event: &Event) {
        if event.event_type.as_str() == tick::FAILED
            && let Ok(TickFailed { timer, cause: cause @ (Cause::Error | Cause::Refused), .. }) = event.data.to()
        {
            self.checks += 1;
            let failed = self.statuses.entry((event.source.clone(), timer)).or_insert(TickStatus::Excused);
            if matches!(failed, TickStatus::Excused) && self.excused_until.is_none_or(|until| record.at >= until) {
                *failed = TickStatus::FailingSince(record.into(), cause);
            }
        } else if let Some(request) = Answered::of(event).and_then(|answered| answered.request)
            && let Some(timer) = request.route.strip_prefix("timer ")
        {
            self.checks += 1;
            self.statuses.insert((event.source.clone(), timer.to_owned()), TickStatus::HasSucceeded);
        }
    }
}

impl Property for TicksSucceed {
    fn name(&self) -> &'static str {
        PROMISE.name
    }

    fn sentence(&self) -> &'static str {
        PROMISE.sentence
    }

    fn source(&self) -> &'static str {
        PROMISE.source
    }

    fn looks_at(&self) -> Kinds {
        Kinds::FAULT.and(Kinds::HEALED).and(Kinds::COMMIT_DURABLE)
    }

    fn observe(&mut self, record: &Record) -> Verdict {
        match &record.what {
            What::FaultBegun { .. } => self.excused_until = Some(Timestamp(u64::MAX)),
            What::Healed { .. } => {
                self.excused_until = self.excused_until.map(|_| Timestamp(record.at.0 + RECOVERY_TIME_US));
            }
            What::CommitDurable { commit } => commit.events.iter().for_each(|event| self.record_event(record, event)),
            _ => {}
        }
        Ok(())
    }

    fn finish(&mut self) -> Verdict {
        for ((service, timer), failed) in &self.statuses {
            if let TickStatus::FailingSince(report, cause) = failed {
                let message =
                    format!("a tick of the timer {timer} of {service} {}, and none has succeeded since", cause.words());
                return PROMISE.broken_at_end(message, &[*report]);
            }
        }
        Ok(())
    }

    fn checks(&self) -> u64 {
        self.checks
    }
}
