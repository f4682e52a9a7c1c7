//! A timer at intervals whose ticks always fail. Only strict campaigns demand this; others warn of each failure.
//!
//! A program may fail for a while because of what it calls. So a timer breaks the promise only if it has reported an error or a
//! refusal that no fault excuses, and none of its ticks has taken effect. An instance keeps the first
//! tick that succeeds after a failure, even if that does nothing.

use std::collections::BTreeMap;

use dacapo_core::{
    Event, Source, Timestamp,
    recorded::Answered,
    tick::{self, Cause, TickFailed},
    trace::{Record, What},
};

use super::RECOVERS_US;
use crate::{
    kinds::Kinds,
    property::{Moment, Promise, Property, Verdict},
};

const PROMISE: Promise = Promise {
    name: "ticks_succeed",
    sentence: "no timer at intervals fails at every tick",
    source: "docs/guides/python-and-typescript.md",
};

/// The properties of a scenario, and this one if the campaign is strict.
pub fn added_to(mut properties: Vec<Box<dyn Property>>, is_strict: bool) -> Vec<Box<dyn Property>> {
    if is_strict {
        properties.push(Box::<TicksSucceed>::default());
    }
    properties
}

#[derive(Debug, Default)]
struct TicksSucceed {
    /// Failures before this time may come from a fault.
    excused_until: Option<Timestamp>,
    /// The timers of which the log tells, by service and name.
    failed: BTreeMap<(Source, String), TickStatus>,
    checks: u64,
}

#[derive(Debug, Clone, Copy)]
enum TickStatus {
    Excused,
    Since(Moment, Cause),
    /// A tick has succeeded, before or after.
    NotAlways,
}

impl TicksSucceed {
    fn note(&mut self, record: &Record, event: &Event) {
        if event.event_type.as_str() == tick::FAILED
            && let Ok(TickFailed { timer, cause: cause @ (Cause::Error | Cause::Refused), .. }) = event.data.to()
        {
            self.checks += 1;
            let failed = self.failed.entry((event.source.clone(), timer)).or_insert(TickStatus::Excused);
            if matches!(failed, TickStatus::Excused) && self.excused_until.is_none_or(|until| record.at >= until) {
                *failed = TickStatus::Since(record.into(), cause);
            }
        } else if let Some(request) = Answered::of(event).and_then(|answered| answered.request)
            && let Some(timer) = request.route.strip_prefix("timer ")
        {
            self.checks += 1;
            self.failed.insert((event.source.clone(), timer.to_owned()), TickStatus::NotAlways);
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
                self.excused_until = self.excused_until.map(|_| Timestamp(record.at.0 + RECOVERS_US));
            }
            What::CommitDurable { commit } => commit.events.iter().for_each(|event| self.note(record, event)),
            _ => {}
        }
        Ok(())
    }

    fn finish(&mut self) -> Verdict {
        for ((service, timer), failed) in &self.failed {
            if let TickStatus::Since(report, cause) = failed {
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
