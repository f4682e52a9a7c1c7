//! Planted bugs in a leader's commit: simpler but wrong designs, which the simulator must detect.

use std::sync::Arc;

use dacapo_core::{
    planted::Bug,
    store::{Commit, StoreError},
};
use tokio::time::timeout;

use super::{Database, Row, Written, member::Node};

impl Node {
    /// Writes a commit as the planted bug would. Returns `None` if no such bug is planted.
    pub(super) async fn commit_with_planted_bug(
        &self,
        seen: &Row,
        next: &Row,
        commit: Option<&Arc<Commit>>,
    ) -> Option<Result<Written, StoreError>> {
        let (planted, commit) = (self.config.planted, commit?);
        let write = |database: &dyn Database| database.write(seen.clone(), next.clone(), Some(Arc::clone(commit)));
        if planted.is(Bug::WarningIgnored) {
            // A commit counts although the database warns that it is not replicated.
            let written = self.call(write).await;
            Some(if matches!(written, Ok(Written::Warned(_))) { Ok(Written::Acknowledged) } else { written })
        } else if planted.is(Bug::ReadBackAcknowledged) {
            // A commit without a response counts because the primary shows it.
            let written = self.call(write).await;
            let is_there = written.is_err() && self.call(Database::row).await.as_ref() == Ok(next);
            Some(if is_there { Ok(Written::Acknowledged) } else { written })
        } else if planted.is(Bug::BeatApart) {
            // Heartbeats go on beside a commit that hangs, so that nobody takes over.
            let mut writing = write(&*self.database);
            let mut row = seen.clone();
            loop {
                if let Ok(written) = timeout(self.config.beat, &mut writing).await {
                    return Some(written);
                }
                match self.call(|database| database.write(row.clone(), row.beaten(), None)).await {
                    Ok(Written::Acknowledged) => row = row.beaten(),
                    ended => return Some(ended),
                }
            }
        } else {
            None
        }
    }
}
