//! Which runs branch from a snapshot, and how branches are checked. A wrong branch is worse than a slow campaign.
//!
//! * `pool` chooses the snapshot. Runs that a person attends are cold. Runs in detail have snapshots of their own.
//! * Nothing of a branch is used before it has ended. If it fails, the run starts cold, and the summary says why.
//! * A branch is compared with its cold run, line by line: if it is in the sample or is to be verified, with all system calls;
//!   if it does not end as planned; and if a new finding rests on it.
//! * The sample begins with the first branch that follows a rollback, and has no fault: a restart would be paid twice.
//! * A finding is confirmed once. Workers with an equal one wait for that, and the cold run also gives its story and its page.
//! * After one difference, all runs start cold. If an unchecked branch was used until then, the campaign cannot pass.

mod frozen;
mod pool;
#[cfg(test)]
mod tests;
mod turns;

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use dacapo_core::digest::digest_of;
use dacapo_harness::Plan;

use self::{
    frozen::{ENDS_EARLY, FrozenRun, Transcript},
    pool::{Offer, Pool},
    turns::Turns,
};
use crate::{
    run_request::{Audit, Freeze, RunRequest, SNAPSHOTS_ARE_FULL},
    script::{ParsedPlan, Receipt, trunk},
    sources::node,
};

/// The number of the second branch in the sample, and the distance between later ones.
const SECOND_SAMPLE: u64 = 20;
const SAMPLE_EVERY: u64 = 200;

/// Cold runs of each kind are remembered until they take so many bytes.
const KEPT_BYTES_MAX: usize = 64 << 20;

const DIFFERS: &str = "a branch differed from its cold run. That is a bug of Dacapo, and not of the programs.";
const DOES_NOT_REPEAT: &str = "two cold runs of one plan differ, so no branch can be checked; --verify shows where";

/// The snapshots of one system, for all engines that run it.
#[derive(Default)]
pub(crate) struct Branches {
    state: Mutex<State>,
    /// The marks of the findings that are being confirmed, and the digests of the requests that are being run for that.
    confirming: Turns,
    /// The digests of the requests that are being run in detail.
    detailing: Turns,
}

#[derive(Default)]
struct State {
    pool: Pool<FrozenRun>,
    /// Why no branch is trusted any more.
    distrust: Option<&'static str>,
    /// The digests of the requests whose branches have equalled their cold runs, and the marks of findings that rest on such.
    equal: BTreeSet<u64>,
    confirmed: BTreeSet<u64>,
    branched: u64,
    sampled: u64,
    /// The real time in which the first snapshot was made.
    start_us: Option<u64>,
    /// Every branch is in the sample.
    verifies_all: bool,
    /// Some branch was used that had not been compared with its cold run.
    has_used_unchecked: bool,
    /// The cold runs of branches that are being verified, until they are asked for.
    second_runs: BTreeMap<u64, Transcript>,
    /// Cold runs in detail, by the digests of their requests. One confirms a finding, and gives its story and its page.
    in_detail: BTreeMap<u64, Transcript>,
    /// How many runs have started cold for each reason.
    cold: BTreeMap<String, u64>,
    #[cfg(test)]
    forgets_contents: bool,
}

/// The content of a [`Receipt`].
struct BranchRecord {
    request: RunRequest,
    digest: u64,
}

impl Branches {
    /// Returns all that the supervisor of this run tells, with a receipt if that is unchecked. None if the run is to start cold.
    pub(super) fn run(&self, request: &RunRequest) -> Option<(String, Option<Receipt>)> {
        let start = trunk::start(request).filter(|_| request.attendance.is_none())?;
        let checked = |cold: Transcript| (cold.0, None);
        match request.audit {
            Audit::None => self.known(request).map(checked).or_else(|| self.branch(&start, request)),
            Audit::Hash if !self.state().equal.contains(&key_of(request)) => self.branch(&start, request),
            Audit::Hash => self.state().second_runs.remove(&key_of(request)).map(checked),
            // A run that only tells stacks must not cast doubt on branches, or take the room of their snapshots.
            Audit::Detail if request.system.hosts.iter().any(node::has_hook) => self.in_detail(request).map(checked),
            Audit::Detail if self.state().branched > 0 => {
                let is_cold = self.known(request).is_some() || self.state().verifies_all;
                let branch = if is_cold { None } else { self.branch(&start, request) };
                branch.or_else(|| self.in_detail(request).map(checked))
            }
            _ => None,
        }
    }

    /// From now on a first start is kept as a snapshot, since more runs will need it.
    pub(crate) fn expect_many_runs(&self) {
        self.state().pool.expects_many = true;
    }

    /// How long the programs take to start, if a snapshot has shown that.
    pub(crate) fn time_of_start(&self) -> Option<Duration> {
        self.state().start_us.map(Duration::from_micros)
    }

    /// The cold run of a trial that was made for its finding.
    fn known(&self, request: &RunRequest) -> Option<Transcript> {
        if request.allows_exits || self.state().in_detail.is_empty() {
            return None;
        }
        let key = key_of(request);
        self.state().in_detail.get(&key).cloned()
    }

    fn branch(&self, start: &RunRequest, request: &RunRequest) -> Option<(String, Option<Receipt>)> {
        let (keys, is_verified) = (keys_of_points(start, request), request.audit == Audit::Hash);
        let mut frozen = self.snapshot(request, &keys, is_verified)?;
        let start_us: u64 = frozen.costs.iter().map(|(_, us)| *us).sum();
        let is_sampled = self.state().count_branch(frozen.has_branched && request.plan.faults.is_empty());
        let request = RunRequest {
            audit: if is_sampled { with_hashes(request.audit) } else { request.audit },
            ..request.clone()
        };
        let branch = match frozen.branch(&request) {
            Ok(branch) => branch,
            Err(why) => {
                let mut state = self.state();
                state.branched -= 1;
                state.pool.give_up(frozen.key, frozen.bytes, &why);
                return state.start_cold(&why);
            }
        };
        self.state().start_us.get_or_insert(start_us);
        for (point, us) in frozen.costs.drain(..) {
            self.state().pool.note_cost(keys[point], us);
        }
        self.state().pool.put_back(frozen.key, frozen.bytes, frozen);
        // Receipts are kept for long, and parsed fixtures are large.
        let request = RunRequest { plan: ParsedPlan::new(Plan::clone(&request.plan)), ..request };
        let receipt = BranchRecord { request, digest: branch.digest(Audit::None) };
        if !is_verified && !is_sampled && branch.is_done() {
            self.state().has_used_unchecked = true;
            return Some((branch.0, Some(Box::new(receipt))));
        }
        let with_calls = (receipt.request.audit != Audit::None).then(|| branch.digest(Audit::Hash));
        let cold = self.compare(&receipt, with_calls)?;
        if is_verified && with_calls == Some(cold.digest(Audit::Hash)) {
            remember(&mut self.state().second_runs, key_of(&receipt.request), cold);
            return Some((branch.0, None));
        }
        Some((cold.0, None))
    }

    /// Compares the branches on which a finding rests with their cold runs, unless that was done for an equal finding.
    /// Two are equal if they have any of their `marks` in common.
    pub(crate) fn confirm<'a>(&self, marks: &[u64], receipts: impl IntoIterator<Item = &'a Receipt>) {
        let _finding = self.confirming.take(marks);
        if marks.iter().any(|mark| self.state().confirmed.contains(mark)) {
            return;
        }
        for receipt in receipts {
            let receipt: &BranchRecord = receipt.downcast_ref().expect("only `run` makes receipts");
            let key = key_of(&receipt.request);
            let _run = self.confirming.take(&[key]);
            if !self.are_trusted() || self.state().equal.contains(&key) {
                continue;
            }
            let is_trial = !receipt.request.allows_exits;
            if is_trial && self.in_detail(&receipt.request).is_some_and(|it| it.digest(Audit::None) == receipt.digest) {
                self.state().equal.insert(key);
            } else {
                self.compare(receipt, None);
            }
        }
        self.state().confirmed.extend(marks);
    }

    /// From now on each branch is compared with its cold run, also that of a baseline.
    pub(crate) fn verify_all(&self) {
        self.state().verifies_all = true;
    }

    /// Returns false once a branch has differed. What was derived from branches until then must be made again.
    pub(crate) fn are_trusted(&self) -> bool {
        self.state().distrust.is_none()
    }

    /// Returns whether a wrong branch may have hidden a finding. Programs that never run alike say nothing against branches.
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
        let (state, mut lines) = (self.state(), Vec::new());
        if state.branched > 0 {
            let (branched, equal, megabytes) =
                (state.branched, state.equal.len(), state.pool.peak_bytes.div_ceil(1 << 20));
            let line =
                format!("{branched} runs from snapshots of {megabytes} MiB; {equal} repeated from cold, and equal");
            lines.push(("branches", line));
        }
        for (why, runs) in &state.cold {
            lines.push(("cold", format!("{runs} of the runs could not use a snapshot: {why}")));
        }
        lines
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn in_detail(&self, request: &RunRequest) -> Option<Transcript> {
        let key = key_of(request);
        let _run = self.detailing.take(&[key]);
        if let Some(known) = self.state().in_detail.get(&key) {
            return Some(known.clone());
        }
        let cold = Transcript::of_cold_run(&RunRequest { audit: Audit::Detail, ..request.clone() })?;
        remember(&mut self.state().in_detail, key, cold.clone());
        Some(cold)
    }

    /// Takes a snapshot at one of a run's branch points out of the pool, or makes one.
    fn snapshot(&self, request: &RunRequest, keys: &[u64], is_needed: bool) -> Option<FrozenRun> {
        let mut state = self.state();
        if let Some(why) = state.distrust {
            return state.start_cold(why);
        }
        let (point, bytes_max) = match state.pool.ask(keys, is_needed) {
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

    /// Makes the cold run of a branch, and returns it. `with_calls` is the branch's digest with its system calls.
    fn compare(&self, receipt: &BranchRecord, with_calls: Option<u64>) -> Option<Transcript> {
        let Some(cold) = Transcript::of_cold_run(&receipt.request) else {
            self.state().distrust("the cold run that was to check a branch has failed");
            return None;
        };
        let repeats =
            |audit| Transcript::of_cold_run(&receipt.request).is_none_or(|it| it.digest(audit) == cold.digest(audit));
        if cold.digest(Audit::None) != receipt.digest {
            let why = if repeats(Audit::None) { DIFFERS } else { DOES_NOT_REPEAT };
            self.state().distrust(why);
        } else if with_calls.is_some_and(|digest| digest != cold.digest(Audit::Hash)) && repeats(Audit::Hash) {
            self.state().distrust(DIFFERS);
        } else {
            self.state().equal.insert(key_of(&receipt.request));
        }
        Some(cold)
    }
}

impl State {
    /// Returns whether this one is in the sample.
    fn count_branch(&mut self, may_be_first: bool) -> bool {
        self.branched += 1;
        let is_due = match self.branched {
            ..SECOND_SAMPLE => may_be_first && self.sampled == 0,
            SECOND_SAMPLE => true,
            later => later.is_multiple_of(SAMPLE_EVERY),
        };
        self.sampled += u64::from(is_due);
        is_due || self.verifies_all
    }

    fn start_cold<T>(&mut self, why: &str) -> Option<T> {
        *self.cold.entry(why.to_owned()).or_default() += 1;
        None
    }

    fn distrust(&mut self, why: &'static str) {
        self.distrust.get_or_insert(why);
        self.start_cold::<()>(why);
        self.pool.clear();
    }
}

/// Keeps a cold run if there is room. Otherwise it is made again when it is asked for.
fn remember(kept: &mut BTreeMap<u64, Transcript>, key: u64, cold: Transcript) {
    if kept.values().chain([&cold]).map(|run| run.0.len()).sum::<usize>() <= KEPT_BYTES_MAX {
        kept.insert(key, cold);
    }
}

/// Returns for each branch point of a run the digest of all that comes before it.
fn keys_of_points(start: &RunRequest, whole: &RunRequest) -> Vec<u64> {
    let mut keys = vec![digest_of(key_of(start), &(whole.audit == Audit::Detail))];
    for (point, leg) in trunk::legs(whole).iter().enumerate() {
        keys.push(digest_of(keys[point], &serde_json::to_string(leg).unwrap_or_default()));
    }
    keys
}

/// The least audit that tells as much as this one, and the hashes of calls.
fn with_hashes(audit: Audit) -> Audit {
    if audit == Audit::None { Audit::Hash } else { audit }
}

/// The digest of a request, whatever it asks to be told of calls, and however strictly it is judged.
fn key_of(request: &RunRequest) -> u64 {
    let mut request = RunRequest { audit: Audit::None, ..request.clone() };
    if request.plan.trial().is_some_and(|trial| trial.is_strict) {
        let (mut plan, mut details) = (Plan::clone(&request.plan), request.plan.details().clone());
        details.trial.iter_mut().for_each(|trial| trial.is_strict = false);
        plan.set_details(&details);
        request.plan = ParsedPlan::new(plan);
    }
    digest_of(0, &serde_json::to_string(&request).unwrap_or_default())
}
