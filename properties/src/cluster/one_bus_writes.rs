//! Promise 22: the database never accepts commits from two buses at a time.
//!
//! Several buses may believe that they lead. What counts is the order of the writes on the primary. A failover can undo
//! the primary's last writes, including takeovers.

use dacapo_core::{
    NodeName, Term, Timestamp,
    digest::StableHasher,
    trace::{InCluster, Record, What, WriteKind},
};

use crate::{
    kinds::Kinds,
    known::Known,
    observer::Observer,
    property::{Moment, Promise, Verdict},
};

/// What is promised.
pub(crate) const PROMISE: Promise = Promise {
    name: "one_bus_writes",
    sentence: "only writes of the bus that took over last enter the database, and each takeover raises the term",
    source: "ARCHITECTURE.md, promise 22",
};

/// A write that gives the lead to a bus, or to none.
#[derive(Debug, Clone)]
struct LeadChange {
    number: u64,
    kind: WriteKind,
    term: Term,
    by: NodeName,
    when: Moment,
}

/// Judges [`PROMISE`].
#[derive(Debug, Clone, Default)]
pub(crate) struct OneBusWrites {
    changes: Vec<LeadChange>,
    checks: u64,
}

impl Observer for OneBusWrites {
    fn promise(&self) -> &'static Promise {
        &PROMISE
    }

    fn looks_at(&self) -> Kinds {
        Kinds::CLUSTER
    }

    fn observe(&mut self, _known: &Known, record: &Record) -> Verdict {
        match record.what {
            What::Cluster(InCluster::Wrote { number, kind, term }) => {
                self.checks += 1;
                self.check_write(record, kind, term)?;
                if !matches!(kind, WriteKind::Commit | WriteKind::Beat) {
                    self.changes.push(LeadChange { number, kind, term, by: record.node.clone(), when: record.into() });
                }
            }
            What::Cluster(InCluster::FailedOver { kept, .. }) => self.changes.retain(|change| change.number <= kept),
            _ => {}
        }
        Ok(())
    }

    fn memory(&self, _known: &Known, _now: Timestamp, _to: &mut StableHasher) {}

    fn checks(&self) -> u64 {
        self.checks
    }
}

impl OneBusWrites {
    fn check_write(&self, record: &Record, kind: WriteKind, term: Term) -> Verdict {
        let last = self.changes.last();
        let is_allowed = match kind {
            // Any bus may halt all buses after a loss, and an operator may accept the loss at any time.
            WriteKind::Halt | WriteKind::Acceptance => true,
            WriteKind::Takeover => last.is_none_or(|last| last.kind != WriteKind::Halt && last.term < term),
            // A commit, a heartbeat or a handover must come from the bus and term of the last takeover.
            _ => last.is_some_and(|last| (last.kind, last.term, &last.by) == (WriteKind::Takeover, term, &record.node)),
        };
        if is_allowed {
            return Ok(());
        }
        let after = last.map_or_else(
            || "before any takeover".to_owned(),
            |last| format!("after {} of {} in term {} ({})", last.kind, last.by, last.term, last.when),
        );
        let message = format!("{kind} of {} in term {term} entered the database {after}", record.node);
        PROMISE.broken(record, message, last.map(|last| last.when).as_slice())
    }
}
