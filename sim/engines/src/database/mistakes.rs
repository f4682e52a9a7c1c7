//! The planted bugs that, in real SQL, would be mistakes in the condition of a statement.

use dacapo_backends::cluster::Row;
use dacapo_core::{planted::Bug, trace::WriteKind};

use super::primary::{Change, Primary, Write};

/// The length of a leader's lease under `Bug::LeaseByDatabaseClock`.
const LEASE_US: i64 = 1_000_000;

impl Primary {
    /// Returns the row after a write, or `None` if the write is rejected. `correct` is the result without a planted bug.
    pub(super) fn apply_planted_bugs(&self, write: &Write, has_waited: bool, correct: Option<Row>) -> Option<Row> {
        let (Change::Replace(next, _), Some(last)) = (&write.change, self.server.visible().last()) else {
            return correct;
        };
        let row = &last.row;
        let has_bug = |bug| self.planted.is(bug);
        // The writer would take the lead from another bus.
        let deposes = row.leader.is_some() && last.by != write.by;
        match write.kind() {
            // The takeover raises the term of the newer row, but knows only the log of its older snapshot.
            WriteKind::Takeover if has_bug(Bug::RecoveryInOneStatement) && has_waited => {
                (row.tenure == write.seen.tenure).then(|| next.clone())
            }
            // The lead is a lock of the leader's connection, so nobody can take over while that lasts.
            WriteKind::Takeover if has_bug(Bug::AdvisoryLock) && deposes && self.session.is_some() => None,
            // A takeover is accepted only once the lease has run out by the database's clock, which a failover changes.
            WriteKind::Takeover if has_bug(Bug::LeaseByDatabaseClock) && deposes => {
                correct.filter(|_| self.clock_us - last.at_us >= LEASE_US)
            }
            // A leader's write checks only the term, which a failover with loss can hand out twice.
            WriteKind::Commit | WriteKind::Beat if has_bug(Bug::TermAlone) => {
                (row.tenure.term == write.seen.tenure.term && row.lost.is_none()).then(|| next.clone())
            }
            // The commit enters even if its condition has matched no row. The row then stays as it is.
            WriteKind::Commit if has_bug(Bug::FencePipelined) => correct.or_else(|| Some(row.clone())),
            _ => correct,
        }
    }
}
