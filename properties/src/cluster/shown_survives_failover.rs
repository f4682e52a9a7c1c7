//! Promise 23: a failover of an honest database loses nothing that a bus has shown.
//!
//! In a cluster a commit is durable once the synchronous replica has it. So an answer is wrong as soon as a failover
//! *could* take it back. This promise judges queries and live followers; `shown_is_durable` judges frames.

use dacapo_core::{
    Position, Timestamp,
    digest::StableHasher,
    trace::{InCluster, Record, What},
};

use crate::{
    kinds::Kinds,
    known::Known,
    observer::Observer,
    property::{Moment, Promise, Verdict},
};

/// What is promised.
pub(crate) const PROMISE: Promise = Promise {
    name: "shown_survives_failover",
    sentence: "every bus shows readers the replicated log, without a gap and as far as they demand, and an honest \
               failover keeps it",
    source: "ARCHITECTURE.md, promise 23",
};

/// Judges [`PROMISE`].
#[derive(Debug, Clone, Default)]
pub(crate) struct ShownSurvivesFailover {
    /// The last position that a reader was shown, and when.
    shown: (Position, Moment),
    checks: u64,
}

impl Observer for ShownSurvivesFailover {
    fn promise(&self) -> &'static Promise {
        &PROMISE
    }

    fn looks_at(&self) -> Kinds {
        Kinds::CLUSTER
    }

    fn observe(&mut self, known: &Known, record: &Record) -> Verdict {
        let log = known.log();
        let message = match &record.what {
            // The reader asked for the events after `after`, from a log that reaches `at_least`. It was told that the log ends at `end`.
            What::Cluster(InCluster::Read { bus, after, at_least, events, end, .. }) => {
                self.checks += 1;
                self.shown = self.shown.max((*end, record.into()));
                let mut expected = events.iter().zip((after.0 + 1..).map(Position));
                let wrong = expected.find(|(event, at)| log.at(*at).is_none_or(|entry| entry.event != **event));
                if *end > log.end() {
                    format!("{bus} showed the log up to position {end}, but it is replicated only up to {}", log.end())
                } else if let Some((event, at)) = wrong {
                    format!("{bus} showed event {} for position {at}, where the replicated log lacks it", event.id)
                } else if end < at_least {
                    format!("{bus} said that the log ends at position {end} to a reader that had seen {at_least}")
                } else {
                    return Ok(());
                }
            }
            // An honest failover is one that has lost no durable write.
            What::Cluster(InCluster::FailedOver { position, lost: 0, .. }) if *position < self.shown.0 => {
                let (shown, when) = self.shown;
                format!("after a failover the log ends at position {position}, but {shown} had been shown ({when})")
            }
            _ => return Ok(()),
        };
        PROMISE.broken(record, message, log.last_commit().as_slice())
    }

    fn memory(&self, _known: &Known, _now: Timestamp, _to: &mut StableHasher) {}

    fn checks(&self) -> u64 {
        self.checks
    }
}
