//! Begins the runs of workloads from a snapshot of their shared start. They are long, and have only that one branch point.
//!
//! * The first plain run makes the snapshot. Detailed runs are cold: those of `replay`, and those that tell a violation.
//! * A plain run is judged while it goes on, and may be stopped early, as a cold one.
//! * Its seed decides whether it is compared with its cold run, so that more workers do not check more.

use std::io::{self, BufRead};

use dacapo_harness::runs::snapshot_use::SnapshotUse;

use super::{Branches, point_keys, request_key};
use crate::{
    error::ForkServerError,
    run_request::{Audit, RunRequest},
    script::trunk,
};

/// The first run of the seed `FIRST_SAMPLE`, and of every `SAMPLE_EVERY`th after it, is compared with its cold run.
const FIRST_SAMPLE: u64 = 5;
const SAMPLE_EVERY: u64 = 100;

/// A campaign goes through its seeds in order, and does not come back to an earlier start. Each worker has a pool of its own.
const SNAPSHOTS_KEPT: usize = 2;

type Reading<T> = Result<T, ForkServerError>;

impl Branches {
    /// Lets `read` take the supervisor's output for the run of a workload. Without a result, the run must start cold.
    pub(in crate::engine) fn run_seed<T>(
        &self,
        request: &RunRequest,
        read: impl FnOnce(&mut dyn BufRead) -> Reading<T>,
    ) -> (Option<Reading<T>>, SnapshotUse) {
        let Some(start) = trunk::start(request).filter(|_| request.attendance.is_none()) else {
            return (None, SnapshotUse::default());
        };
        let (keys, seed) = (point_keys(&start, request), request.plan.seed);
        let is_sampled = || seed % SAMPLE_EVERY == FIRST_SAMPLE && self.state().sampled_seeds.insert(seed);
        let (result, is_compared) = match request.audit {
            Audit::None if !is_sampled() => (self.stream(&keys, request, read), false),
            Audit::None | Audit::Hash => (self.compared(&keys, request).map(|lines| read(&mut lines.as_bytes())), true),
            Audit::List | Audit::Detail => return (None, SnapshotUse::default()),
        };
        let is_in_doubt = self.are_in_doubt();
        let mut state = self.state();
        state.pool.keep_latest(SNAPSHOTS_KEPT);
        let runs = u64::from(result.is_some() && state.distrust.is_none());
        let refusal = state.cold_starts.keys().next().filter(|_| runs == 0).cloned();
        (result, SnapshotUse { runs, repeated: runs * u64::from(is_compared), refusal, is_in_doubt })
    }

    fn stream<T>(
        &self,
        keys: &[u64],
        request: &RunRequest,
        read: impl FnOnce(&mut dyn BufRead) -> Reading<T>,
    ) -> Option<Reading<T>> {
        let mut frozen = self.take_snapshot(request, keys, true)?;
        let streamed = frozen.stream(request, read);
        let mut state = self.state();
        match streamed {
            Ok(result) => {
                state.has_used_unchecked = true;
                state.pool.put_back(frozen.key, frozen.bytes, frozen);
                Some(result)
            }
            Err((why, result)) => {
                state.pool.discard(frozen.key, frozen.bytes, &why);
                state.start_cold::<()>(&why);
                // What was judged of it cannot be taken back.
                let error = format!("a run from a snapshot has failed ({why}); try DACAPO_SNAPSHOT_MB=0");
                result.map(|_| Err(io::Error::other(error).into()))
            }
        }
    }

    /// Returns the output of a run whose branch was compared with its cold run. A run that is verified is requested twice.
    fn compared(&self, keys: &[u64], request: &RunRequest) -> Option<String> {
        let (key, is_verified) = (request_key(request), request.audit == Audit::Hash);
        if is_verified && self.state().matched.contains(&key) {
            return self.state().second_runs.remove(&key).map(|cold| cold.0);
        }
        // A single verification, as that of a replay, is not worth a snapshot.
        let frozen = self.take_snapshot(request, keys, !is_verified)?;
        self.branch_from(frozen, keys, request, true).map(|(lines, _)| lines)
    }
}
