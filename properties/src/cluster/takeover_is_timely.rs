//! Promise 25: a leader that has stopped working is replaced in time.
//!
//! The time runs from the leader's last write until another bus has recovered, while no fault hinders some bus. Beats
//! that overtake a commit are no sign of work. Nor are the writes of a takeover that nothing hinders: it must end.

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
pub const PROMISE: Promise = Promise {
    name: "takeover_is_timely",
    sentence: "if some bus and the database are well, a bus leads within 1.5 s of the last write of the former leader, \
               and within 0.3 s of a handover",
    source: "ARCHITECTURE.md, promise 25",
};

/// The lease of one second, two polls, and the calls of a recovery.
const TAKEOVER: Duration = Duration::from_millis(1_500);
/// One poll, and the calls of a recovery.
const HANDOVER: Duration = Duration::from_millis(300);

/// Judges [`PROMISE`].
#[derive(Debug, Clone, Default)]
pub struct TakeoverIsTimely {
    /// The last sign of a leader at work.
    sign: Moment,
    /// Who has freed the lead with it.
    freed_by: Option<NodeName>,
    /// The bus that has taken over and not recovered yet, with its last write.
    recovering: Option<(NodeName, Moment)>,
    /// The buses whose commit has not entered, and how many beats have since.
    committing: BTreeMap<NodeName, u32>,
    checks: u64,
}

impl Observer for TakeoverIsTimely {
    fn promise(&self) -> &'static Promise {
        &PROMISE
    }

    fn observe(&mut self, known: &Known, record: &Record) -> Verdict {
        self.look_for_overdue(known, record)?;
        let own = self.recovering.as_ref().filter(|(bus, _)| *bus == record.node).map(|(_, wrote)| *wrote);
        match (&record.what, own) {
            (What::CommitSubmitted { .. }, _) => drop(self.committing.insert(record.node.clone(), 0)),
            (What::Cluster(InCluster::Wrote { kind, .. }), _) => self.wrote(known, record, *kind),
            (What::Cluster(InCluster::Hindered { .. }), Some(wrote)) => self.note_sign(wrote),
            (What::Recovered { .. }, Some(_)) => {
                self.checks += 1;
                self.note_sign(record.into());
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
    fn note_sign(&mut self, sign: Moment) {
        (self.sign, self.freed_by, self.recovering) = (sign, None, None);
    }

    fn wrote(&mut self, known: &Known, record: &Record, kind: WriteKind) {
        let bus = &record.node;
        if kind != WriteKind::Beat {
            self.committing.remove(bus);
        } else if let Some(beats) = self.committing.get_mut(bus) {
            *beats += 1;
            // The first may have been on its way.
            if *beats > 1 {
                return;
            }
        }
        let recovers = kind == WriteKind::Takeover || (kind == WriteKind::Beat && self.recovering.is_some());
        if recovers && known.leaders.unhindered().any(|(other, _)| other == bus) {
            self.recovering = Some((bus.clone(), record.into()));
        } else {
            self.note_sign(record.into());
            self.freed_by = (kind == WriteKind::Handover).then(|| bus.clone());
        }
    }

    fn look_for_overdue(&self, known: &Known, record: &Record) -> Verdict {
        let waited = record.at.since(self.sign.at);
        if waited <= HANDOVER {
            return Ok(());
        }
        for (bus, since) in known.leaders.unhindered() {
            let bound = if self.freed_by.as_ref().is_some_and(|former| former != bus) { HANDOVER } else { TAKEOVER };
            if waited > bound && record.at.since(since.at) > TAKEOVER {
                let message = format!(
                    "no bus has taken over within {bound:?} of the leader's last work ({}), although nothing hinders \
                     {bus} ({since})",
                    self.sign
                );
                return PROMISE.broken(record, message, &[self.sign, since]);
            }
        }
        Ok(())
    }
}
