//! Promise 25: a leader that has stopped working is replaced in time.
//!
//! The time runs from the leader's last write until another bus has recovered, while some bus is unhindered. Heartbeats that
//! overtake a commit do not count as work. Nor do the writes of a takeover that no fault hinders, since that must finish.

use std::{collections::BTreeMap, time::Duration};

use dacapo_core::{
    NodeName, Timestamp,
    digest::StableHasher,
    trace::{InCluster, Record, What, WriteKind},
};

use crate::{
    known::Known,
    observer::Observer,
    property::{Moment, Promise, Verdict},
};

/// What is promised.
pub(crate) const PROMISE: Promise = Promise {
    name: "takeover_is_timely",
    sentence: "if some bus and the database are well, a bus leads within 1.5 s of the last write of the former leader, \
               and within 0.3 s of a handover",
    source: "ARCHITECTURE.md, promise 25",
};

/// The time allowed for a takeover: the lease of one second, two polls, and the calls of a recovery.
const TAKEOVER: Duration = Duration::from_millis(1_500);
/// The time allowed after a handover: one poll, and the calls of a recovery.
const HANDOVER: Duration = Duration::from_millis(300);

/// Judges [`PROMISE`].
#[derive(Debug, Clone, Default)]
pub(crate) struct TakeoverIsTimely {
    /// The last sign that a leader is working.
    last_work: Moment,
    /// The bus that handed over the lead with that write, if it did.
    freed_by: Option<NodeName>,
    /// The bus that has taken over and not recovered yet, with its last write.
    recovering: Option<(NodeName, Moment)>,
    /// The buses with a commit in flight, and how many heartbeats each has written since it submitted the commit.
    committing: BTreeMap<NodeName, u32>,
    checks: u64,
}

impl Observer for TakeoverIsTimely {
    fn promise(&self) -> &'static Promise {
        &PROMISE
    }

    fn observe(&mut self, known: &Known, record: &Record) -> Verdict {
        self.check_overdue(known, record)?;
        // This is `Some` if the record is of the bus that is recovering: the moment of its last write.
        let own_write = self.recovering.as_ref().filter(|(bus, _)| *bus == record.node).map(|(_, wrote)| *wrote);
        match (&record.what, own_write) {
            (What::CommitSubmitted { .. }, _) => drop(self.committing.insert(record.node.clone(), 0)),
            (What::Cluster(InCluster::Wrote { kind, .. }), _) => self.on_write(known, record, *kind),
            // A fault now hinders the takeover, so its last write counts as work after all.
            (What::Cluster(InCluster::Hindered { .. }), Some(wrote)) => self.record_work(wrote),
            (What::Recovered { .. }, Some(_)) => {
                self.checks += 1;
                self.record_work(record.into());
            }
            _ => {}
        }
        Ok(())
    }

    fn memory(&self, _known: &Known, _now: Timestamp, _to: &mut StableHasher) {}

    fn checks(&self) -> u64 {
        self.checks
    }
}

impl TakeoverIsTimely {
    fn record_work(&mut self, sign: Moment) {
        self.last_work = sign;
        self.freed_by = None;
        self.recovering = None;
    }

    fn on_write(&mut self, known: &Known, record: &Record, kind: WriteKind) {
        let bus = &record.node;
        if kind != WriteKind::Beat {
            self.committing.remove(bus);
        } else if let Some(beats) = self.committing.get_mut(bus) {
            *beats += 1;
            // The first heartbeat may have been in flight already.
            if *beats > 1 {
                return;
            }
        }
        let recovers = kind == WriteKind::Takeover || (kind == WriteKind::Beat && self.recovering.is_some());
        if recovers && known.leaders.unhindered().any(|(other, _)| other == bus) {
            self.recovering = Some((bus.clone(), record.into()));
        } else {
            self.record_work(record.into());
            self.freed_by = (kind == WriteKind::Handover).then(|| bus.clone());
        }
    }

    fn check_overdue(&self, known: &Known, record: &Record) -> Verdict {
        let waited = record.at.since(self.last_work.at);
        // `HANDOVER` is the shorter of the two bounds.
        if waited <= HANDOVER {
            return Ok(());
        }
        for (bus, since) in known.leaders.unhindered() {
            let is_handed_over_by_another = self.freed_by.as_ref().is_some_and(|former| former != bus);
            let bound = if is_handed_over_by_another { HANDOVER } else { TAKEOVER };
            // The bus must also have been unhindered for long enough to take over.
            if waited > bound && record.at.since(since.at) > TAKEOVER {
                let message = format!(
                    "no bus has taken over within {bound:?} of the leader's last work ({}), although nothing hinders \
                     {bus} ({since})",
                    self.last_work
                );
                return PROMISE.broken(record, message, &[self.last_work, since]);
            }
        }
        Ok(())
    }
}
