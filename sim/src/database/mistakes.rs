//! The planted bugs that would stand in the condition of a statement.

use dacapo_backends::cluster::Row;
use dacapo_core::{planted::Bug, trace::WriteKind};

use super::primary::{Change, Primary, Write};

/// The lease of a bus.
const LEASE_US: i64 = 1_000_000;

impl Primary {
    /// The row after a write, if it enters; `right` without a planted bug.
    pub(super) fn mistaken(&self, write: &Write, has_waited: bool, right: Option<Row>) -> Option<Row> {
        let (Change::Replace(next, _), Some(last)) = (&write.change, self.server.visible().last()) else {
            return right;
        };
        let (row, is) = (&last.row, |bug| self.planted.is(bug));
        let deposes = row.leader.is_some() && last.by != write.by;
        match write.kind() {
            // It raises the term of the newer row, and knows the log of its older snapshot.
            WriteKind::Takeover if is(Bug::RecoveryInOneStatement) && has_waited => {
                (row.tenure == write.seen.tenure).then(|| next.clone())
            }
            WriteKind::Takeover if is(Bug::AdvisoryLock) && deposes && self.session.is_some() => None,
            WriteKind::Takeover if is(Bug::LeaseByDatabaseClock) && deposes => {
                right.filter(|_| self.clock_us - last.at_us >= LEASE_US)
            }
            WriteKind::Commit | WriteKind::Beat if is(Bug::TermAlone) => {
                (row.tenure.term == write.seen.tenure.term && row.lost.is_none()).then(|| next.clone())
            }
            WriteKind::Commit if is(Bug::FencePipelined) => right.or_else(|| Some(row.clone())),
            _ => right,
        }
    }
}
