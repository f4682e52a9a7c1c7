//! Decides which runs branch from a snapshot, and checks the branches. A wrong branch is worse than a slow campaign.
//! A *branch* is a run that continues from a snapshot of another run. A *cold* run starts the programs from scratch.
//!
//! * `pool` chooses the snapshot. Interactive runs are cold. Detailed runs (`Audit::Detail`) have snapshots of their own.
//! * A branch's output is used only after it has ended. If it fails, the run starts cold, and the summary says why.
//! * A branch is compared with its cold run, line by line, if it is sampled or is to be verified (then with all system calls),
//!   if it does not end as planned, or if a new finding depends on it.
//! * The first sampled branch is the first that follows a rollback and has no fault, whose restart would be paid for twice.
//! * A finding is confirmed once, while workers with an equal one wait. The cold run also supplies its story and its page.
//! * After one difference, all runs start cold. If an unchecked branch was used until then, the campaign cannot pass.
//! * The runs of workloads have some rules of their own, in `seeds`.
//!
//! A [`Transcript`] is the output of a run. `Audit::Hash` marks a run that is to be verified, which is requested twice.
//! A *mark* is a number that identifies a finding. A request without `allows_exits` is that of a trial.

mod frozen;
mod pool;
mod seeds;
#[cfg(test)]
mod tests;
mod turns;

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use dacapo_core::digest::digest_of;

use self::{
    frozen::{ENDS_EARLY, FrozenRun, Transcript},
    pool::{Offer, Pool},
    turns::KeyLocks,
};
use crate::{
    run_request::{Audit, Freeze, RunRequest, SNAPSHOTS_ARE_FULL},
    script::{Receipt, trunk},
    sources::node,
};

/// The number of the second sampled branch, and the interval between later samples.
const SECOND_SAMPLE: u64 = 20;
const SAMPLE_EVERY: u64 = 200;

/// Each cache of cold runs holds at most this many bytes.
const CACHE_BYTES_MAX: usize = 64 << 20;

const DIFFERS: &str = "a branch differed from its cold run. That is a bug of Dacapo, and not of the programs.";
const DOES_NOT_REPEAT: &str = "two cold runs of one plan differ, so no branch can be checked; --verify shows where";

/// The snapshots of one system, for all engines that run it.
#[derive(Default)]
pub(crate) struct Branches {
    state: Mutex<State>,
    /// Locks on the findings that are being confirmed (by mark), and on the requests that run to confirm them (by digest).
    confirming: KeyLocks,
    /// Locks on the requests that are being run in detail, by digest.
    detailing: KeyLocks,
}

#[derive(Default)]
struct State {
    pool: Pool<FrozenRun>,
    /// Why branches are no longer trusted, if they are not.
    distrust: Option<&'static str>,
    /// The digests of the requests whose branches matched their cold runs.
    matched: BTreeSet<u64>,
    /// The marks of the findings whose branches have been checked.
    confirmed: BTreeSet<u64>,
    branched: u64,
    sampled: u64,
    /// The real time that the first snapshot took to make.
    start_us: Option<u64>,
    /// Whether every branch is sampled.
    verifies_all: bool,
    /// Some branch was used that had not been compared with its cold run.
    has_used_unchecked: bool,
    /// The cold runs of branches that are being verified, stored until they are requested.
    second_runs: BTreeMap<u64, Transcript>,
    /// Detailed cold runs, by request digest. Such a run confirms a finding, and supplies its story and its page.
    detailed_runs: BTreeMap<u64, Transcript>,
    /// How many runs have started cold for each reason.
    cold_starts: BTreeMap<String, u64>,
    /// The seeds of workloads of which a run was sampled.
    sampled_seeds: BTreeSet<u64>,
    #[cfg(test)]
    forgets_contents: bool,
}

/// The content of a [`Receipt`]: what is needed to check a branch later. `digest` is that of its transcript.
struct BranchRecord {
    request: RunRequest,
    digest: u64,
}

impl Branches {
    /// Returns the supervisor's output for this run, with a receipt if it is unchecked. Returns `None` if the run must start cold.
    pub(super) fn run(&self, request: &RunRequest) -> Option<(String, Option<Receipt>)> {
        let start = trunk::start(request).filter(|_| request.attendance.is_none())?;
        let checked = |cold: Transcript| (cold.0, None);
        match request.audit {
            Audit::None => self.cached_run(request).map(checked).or_else(|| self.branch(&start, request)),
            // The first request gets the branch. The second gets the cold run with which that branch was compared.
            Audit::Hash if !self.state().matched.contains(&request_key(request)) => self.branch(&start, request),
            Audit::Hash => self.state().second_runs.remove(&request_key(request)).map(checked),
            // A run that only reports stacks must not cast doubt on branches, or use up the memory for their snapshots.
            Audit::Detail if request.system.hosts.iter().any(node::has_hook) => self.in_detail(request).map(checked),
            Audit::Detail if self.state().branched > 0 => {
                let must_be_cold = self.cached_run(request).is_some() || self.state().verifies_all;
                let branch = if must_be_cold { None } else { self.branch(&start, request) };
                branch.or_else(|| self.in_detail(request).map(checked))
            }
            _ => None,
        }
    }

    /// From this call on, a first start is kept as a snapshot, since more runs will need it.
    pub(crate) fn expect_many_runs(&self) {
        self.state().pool.expects_many = true;
    }

    /// How long the programs take to start, if a snapshot has shown that.
    pub(crate) fn time_of_start(&self) -> Option<Duration> {
        self.state().start_us.map(Duration::from_micros)
    }

    /// Returns the cached cold run of a trial, if one was made to confirm its finding.
    fn cached_run(&self, request: &RunRequest) -> Option<Transcript> {
        if request.allows_exits || self.state().detailed_runs.is_empty() {
            return None;
        }
        let key = request_key(request);
        self.state().detailed_runs.get(&key).cloned()
    }

    /// Runs a request from a snapshot. Returns the unchecked branch with a receipt, or else a checked output, as `run` does.
    fn branch(&self, start: &RunRequest, request: &RunRequest) -> Option<(String, Option<Receipt>)> {
        let (keys, is_verified) = (point_keys(start, request), request.audit == Audit::Hash);
        let frozen = self.take_snapshot(request, &keys, is_verified)?;
        let is_sampled = self.state().count_branch(frozen.has_branched && request.plan.faults.is_empty());
        self.branch_from(frozen, &keys, request, is_sampled)
    }

    fn branch_from(
        &self,
        mut frozen: FrozenRun,
        keys: &[u64],
        request: &RunRequest,
        is_sampled: bool,
    ) -> Option<(String, Option<Receipt>)> {
        let is_verified = request.audit == Audit::Hash;
        let start_us: u64 = frozen.costs.iter().map(|(_, us)| *us).sum();
        let request = RunRequest {
            audit: if is_sampled { with_hashes(request.audit) } else { request.audit },
            ..request.clone()
        };
        let branch = match frozen.branch(&request) {
            Ok(branch) => branch,
            Err(why) => {
                let mut state = self.state();
                state.branched = state.branched.saturating_sub(1);
                state.pool.discard(frozen.key, frozen.bytes, &why);
                return state.start_cold(&why);
            }
        };
        self.state().start_us.get_or_insert(start_us);
        for (point, us) in frozen.costs.drain(..) {
            self.state().pool.record_cost(keys[point], us);
        }
        self.state().pool.put_back(frozen.key, frozen.bytes, frozen);
        let receipt = BranchRecord { request, digest: branch.digest(Audit::None) };
        let needs_check = is_verified || is_sampled || !branch.is_done();
        if !needs_check {
            self.state().has_used_unchecked = true;
            return Some((branch.0, Some(Box::new(receipt))));
        }
        let with_calls = (receipt.request.audit != Audit::None).then(|| branch.digest(Audit::Hash));
        let cold = self.compare(&receipt, with_calls)?;
        // If the two are equal, the cold run is kept as the second run of the verification.
        if is_verified && with_calls == Some(cold.digest(Audit::Hash)) {
            cache_run(&mut self.state().second_runs, request_key(&receipt.request), cold);
            return Some((branch.0, None));
        }
        Some((cold.0, None))
    }

    /// Compares the branches on which a finding rests with their cold runs, unless that was done for an equal finding.
    /// Two are equal if they have any of their `marks` in common.
    pub(crate) fn confirm<'a>(&self, marks: &[u64], receipts: impl IntoIterator<Item = &'a Receipt>) {
        let _finding = self.confirming.lock(marks);
        if marks.iter().any(|mark| self.state().confirmed.contains(mark)) {
            return;
        }
        for receipt in receipts {
            let receipt: &BranchRecord = receipt.downcast_ref().expect("only `run` makes receipts");
            let key = request_key(&receipt.request);
            let _run = self.confirming.lock(&[key]);
            if !self.are_trusted() || self.state().matched.contains(&key) {
                continue;
            }
            // A trial's finding needs a detailed cold run anyway, so that is tried first.
            let is_trial = !receipt.request.allows_exits;
            if is_trial && self.in_detail(&receipt.request).is_some_and(|it| it.digest(Audit::None) == receipt.digest) {
                self.state().matched.insert(key);
            } else {
                self.compare(receipt, None);
            }
        }
        self.state().confirmed.extend(marks);
    }

    /// From this call on, every branch is compared with its cold run, even a baseline's.
    pub(crate) fn verify_all(&self) {
        self.state().verifies_all = true;
    }

    /// Returns false once a branch has differed. Whatever was derived from branches until then must be recomputed.
    pub(crate) fn are_trusted(&self) -> bool {
        self.state().distrust.is_none()
    }

    /// Returns whether a wrong branch may have hidden a finding. Programs whose cold runs differ cast no doubt on branches.
    pub(crate) fn are_in_doubt(&self) -> bool {
        let state = self.state();
        state.has_used_unchecked && state.distrust.is_some_and(|why| why != DOES_NOT_REPEAT)
    }

    /// Ends all snapshots, and waits until their processes and disks are gone.
    pub(crate) fn clear(&self) {
        self.state().pool.clear();
    }

    /// Returns labels and lines that say how snapshots were used.
    pub(crate) fn summary(&self) -> Vec<(&'static str, String)> {
        let state = self.state();
        let mut lines = Vec::new();
        if state.branched > 0 {
            let (branched, equal) = (state.branched, state.matched.len());
            let megabytes = state.pool.peak_bytes.div_ceil(1 << 20);
            let line =
                format!("{branched} runs from snapshots of {megabytes} MiB; {equal} repeated from cold, and equal");
            lines.push(("branches", line));
        }
        for (why, runs) in &state.cold_starts {
            lines.push(("cold", format!("{runs} of the runs could not use a snapshot: {why}")));
        }
        lines
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the detailed cold run of a request, from the cache or by running it.
    fn in_detail(&self, request: &RunRequest) -> Option<Transcript> {
        let key = request_key(request);
        let _run = self.detailing.lock(&[key]);
        if let Some(cached) = self.state().detailed_runs.get(&key) {
            return Some(cached.clone());
        }
        let cold = Transcript::run_cold(&RunRequest { audit: Audit::Detail, ..request.clone() })?;
        cache_run(&mut self.state().detailed_runs, key, cold.clone());
        Some(cold)
    }

    /// Takes a snapshot at one of a run's branch points out of the pool, or makes one.
    fn take_snapshot(&self, request: &RunRequest, keys: &[u64], is_needed: bool) -> Option<FrozenRun> {
        let mut state = self.state();
        if let Some(why) = state.distrust {
            return state.start_cold(why);
        }
        let (point, bytes_max) = match state.pool.offer(keys, is_needed) {
            Offer::Idle(frozen) => return Some(frozen),
            Offer::Room { point, bytes_max } => (point, bytes_max),
            Offer::Nothing => return None,
            Offer::Refusal(why) => return state.start_cold(&why),
        };
        let freeze = Freeze {
            point,
            bytes_max,
            #[cfg(test)]
            forgets_contents: state.forgets_contents,
        };
        drop(state);
        // Any of its branches may be asked for the hash of its calls.
        let frozen = FrozenRun::start(
            keys[point],
            &RunRequest { freeze: Some(freeze), audit: with_hashes(request.audit), ..request.clone() },
        );
        let mut state = self.state();
        match frozen {
            Ok(frozen) if state.pool.admit(frozen.bytes) => Some(frozen),
            Ok(_) => state.start_cold(SNAPSHOTS_ARE_FULL),
            Err(why) => {
                state.pool.refuse(keys[point], &why);
                // Learning also tries settings under which programs may not start.
                if why == ENDS_EARLY { None } else { state.start_cold(&why) }
            }
        }
    }

    /// Performs and returns the cold run of a branch, and compares the two. `with_calls` is the branch's digest with system calls.
    fn compare(&self, receipt: &BranchRecord, with_calls: Option<u64>) -> Option<Transcript> {
        let Some(cold) = Transcript::run_cold(&receipt.request) else {
            self.state().distrust("the cold run that was to check a branch has failed");
            return None;
        };
        // A difference is blamed on the branch only if a second cold run does not contradict the first.
        let repeats =
            |audit| Transcript::run_cold(&receipt.request).is_none_or(|it| it.digest(audit) == cold.digest(audit));
        if cold.digest(Audit::None) != receipt.digest {
            let why = if repeats(Audit::None) { DIFFERS } else { DOES_NOT_REPEAT };
            self.state().distrust(why);
        } else if with_calls.is_some_and(|digest| digest != cold.digest(Audit::Hash)) && repeats(Audit::Hash) {
            self.state().distrust(DIFFERS);
        } else {
            self.state().matched.insert(request_key(&receipt.request));
        }
        Some(cold)
    }
}

impl State {
    /// Counts a branch, and returns whether it is sampled.
    fn count_branch(&mut self, may_be_first: bool) -> bool {
        self.branched += 1;
        let is_sampled = match self.branched {
            ..SECOND_SAMPLE => may_be_first && self.sampled == 0,
            SECOND_SAMPLE => true,
            later => later.is_multiple_of(SAMPLE_EVERY),
        };
        self.sampled += u64::from(is_sampled);
        is_sampled || self.verifies_all
    }

    /// Counts a run that starts cold for this reason. Always returns `None`.
    fn start_cold<T>(&mut self, why: &str) -> Option<T> {
        *self.cold_starts.entry(why.to_owned()).or_default() += 1;
        None
    }

    fn distrust(&mut self, why: &'static str) {
        self.distrust.get_or_insert(why);
        self.start_cold::<()>(why);
        self.pool.clear();
    }
}

/// Caches a cold run if there is room. Otherwise it is run again when it is needed.
fn cache_run(cache: &mut BTreeMap<u64, Transcript>, key: u64, cold: Transcript) {
    if cache.values().chain([&cold]).map(|run| run.0.len()).sum::<usize>() <= CACHE_BYTES_MAX {
        cache.insert(key, cold);
    }
}

/// Returns for each branch point of a run the digest of all that comes before it.
fn point_keys(start: &RunRequest, whole: &RunRequest) -> Vec<u64> {
    let mut keys = vec![digest_of(request_key(start), &(whole.audit == Audit::Detail))];
    for (point, leg) in trunk::legs(whole).iter().enumerate() {
        keys.push(digest_of(keys[point], &serde_json::to_string(leg).unwrap_or_default()));
    }
    keys
}

/// Returns the lowest audit level that includes both `audit` and the hashes of system calls.
fn with_hashes(audit: Audit) -> Audit {
    if audit == Audit::None { Audit::Hash } else { audit }
}

/// Returns the digest of a request, ignoring its audit level.
fn request_key(request: &RunRequest) -> u64 {
    let request = RunRequest { audit: Audit::None, ..request.clone() };
    digest_of(0, &serde_json::to_string(&request).unwrap_or_default())
}
