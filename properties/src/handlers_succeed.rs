//! No handler keeps failing at an event once the faults have stopped.
//!
//! A program may fail for a while because of what it calls, and is then allowed a few failures. A service in Lua or Rust is
//! judged at the end of its run, by an event that it has failed at and never completed.

use std::{collections::BTreeMap, hash::Hash as _};

use dacapo_core::{
    Event, Position, ServiceName, Timestamp,
    digest::StableHasher,
    trace::{Frame, Record, What},
    wire::ToBus,
};

use crate::{
    kinds::Kinds,
    known::Known,
    observer::Observer,
    property::{Promise, Verdict},
};

/// What is promised.
pub const PROMISE: Promise = Promise {
    name: "handlers_succeed",
    sentence: "once the faults have stopped, no handler fails at the same event again and again",
    source: "docs/reference/properties.md",
};

/// Programs may fail for this long after the faults have ended, since what they call may have to recover.
pub(crate) const RECOVERY_TIME_US: u64 = 20_000_000;
/// After that time, a program may fail at one event at most this often.
const FAILURES_MAX: usize = 2;

#[derive(Debug, Clone, Default)]
pub(crate) struct HandlersSucceed {
    is_in_process: bool,
    healed: Option<Timestamp>,
    /// How often each event has failed after the recovery time, and the last reason.
    failures: BTreeMap<(ServiceName, Position), (usize, String)>,
    checks: u64,
}

impl HandlersSucceed {
    /// For services in Lua and Rust. The default is for programs.
    pub(crate) fn in_process() -> Self {
        Self { is_in_process: true, ..Self::default() }
    }
}

fn cannot_handle(service: &ServiceName, event: &Event, reason: &str) -> String {
    format!("{service} cannot handle {} on {}@{}: {reason}", event.event_type, event.key, event.version)
}

impl Observer for HandlersSucceed {
    fn promise(&self) -> &'static Promise {
        &PROMISE
    }

    fn looks_at(&self) -> Kinds {
        Kinds::HEALED.and(Kinds::LOG_REPLACED).and(Kinds::NACK).and(Kinds::COMPLETE)
    }

    fn observe(&mut self, known: &Known, record: &Record) -> Verdict {
        match record.what {
            What::Healed { .. } => self.healed = Some(record.at),
            // Positions of the lost log get other events.
            What::LogReplaced { .. } => self.failures.clear(),
            _ => {}
        }
        let What::FrameReceived { connection, frame: Frame::ToBus(frame) } = &record.what else { return Ok(()) };
        self.checks += 1;
        let recovery_us = if self.is_in_process { 0 } else { RECOVERY_TIME_US };
        let is_after_recovery = self.healed.is_some_and(|healed| record.at.0 >= healed.0 + recovery_us);
        let ToBus::Nack(nack) = &**frame else { return Ok(()) };
        let Some(who) = known.connections().introduced(&record.node, *connection) else { return Ok(()) };
        // A pause is no failure.
        if !is_after_recovery || nack.pause.is_some() {
            return Ok(());
        }
        let (count, reason) = self.failures.entry((who.service.clone(), nack.position)).or_default();
        *count += 1;
        reason.clone_from(&nack.reason);
        let has_failed_too_often = *count > FAILURES_MAX && !self.is_in_process;
        let Some(entry) = known.log().at(nack.position).filter(|_| has_failed_too_often) else { return Ok(()) };
        PROMISE.broken(record, cannot_handle(&who.service, &entry.event, reason), &[entry.durable])
    }

    /// Checks parked lanes too: the bus probes one at a time, so with many of them none may fail often enough.
    fn finish(&mut self, known: &Known) -> Verdict {
        let log = known.log();
        for ((name, position), (_, reason)) in &self.failures {
            let (Some(service), Some(entry)) = (log.service(name), log.at(*position)) else { continue };
            let is_parked = service.behind(&entry.event.key).is_some_and(|behind| behind.record.parked.is_some());
            let is_retried = self.is_in_process || (is_parked && known.retrying_parked.contains(name));
            if is_retried && service.takes(&entry.event) && service.done(*position).is_none() {
                return PROMISE.broken_at_end(cannot_handle(name, &entry.event, reason), &[entry.durable]);
            }
        }
        Ok(())
    }

    fn memory(&self, _: &Known, _: Timestamp, to: &mut StableHasher) {
        self.healed.is_some().hash(to);
        self.failures.iter().for_each(|(event, (count, _))| (event, count).hash(to));
    }

    fn checks(&self) -> u64 {
        self.checks
    }
}
