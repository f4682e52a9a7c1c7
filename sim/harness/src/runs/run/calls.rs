//! The audit: checks that the programs in two runs make the same system calls, including those that leave no record.
//!
//! A run yields a chained hash of all calls before each record. The first hash that differs shows after which step the calls
//! diverge. Further runs then list the calls from there on.

use std::collections::VecDeque;

use dacapo_core::{NodeName, Timestamp, digest::digest_of};
use dacapo_picture::detail::Detail;

use crate::{
    plans::plan::{Plan, PlanError},
    runs::run::{RunOptions, Runner},
};

/// How many calls just before the first that differs are shown.
const BEFORE_CALLS: usize = 5;

/// The most calls of a run that are listed, to bound the memory.
const LISTED_MAX: usize = 500_000;

/// How often a pair of runs is repeated to find the differing call.
const TRIES_MAX: u32 = 4;

/// A system call of a program.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Call {
    pub(crate) at: Timestamp,
    pub(crate) host: NodeName,
    pub(crate) text: String,
}

/// The system calls of one run, as its [`Runner`] reports them.
#[derive(Debug, Default)]
pub struct Calls {
    hash: u64,
    /// The hash before each record, and at the end.
    hashes: Vec<u64>,
    /// Calls are listed from a little before this step on.
    list_after: Option<usize>,
    listed: VecDeque<Call>,
    /// Messages and calls on files, if they are wanted.
    pub(crate) detail: Option<Detail>,
}

impl Calls {
    /// For a run whose detail is wanted.
    pub(crate) fn detailed() -> Self {
        Self { detail: Some(Detail::default()), ..Self::default() }
    }

    /// Whether the run is to be observed for its detail.
    pub fn wants_detail(&self) -> bool {
        self.detail.is_some()
    }

    /// Stores the detail of the run.
    pub fn set_detail(&mut self, detail: Detail) {
        self.detail = Some(detail);
    }

    /// The detail, once the run has ended.
    pub const fn detail_mut(&mut self) -> Option<&mut Detail> {
        self.detail.as_mut()
    }

    /// Adds to the detail what differs from the baselines.
    pub fn set_differing(&mut self, differing: Vec<dacapo_picture::detail::meaning::Differing>) {
        if let Some(detail) = &mut self.detail {
            detail.differing = differing;
        }
    }

    /// Whether each call is to be [listed](Self::list).
    pub fn wants_list(&self) -> bool {
        self.list_after.is_some()
    }

    /// Adds the hash of further calls.
    pub fn add(&mut self, hash: u64) {
        self.hash = digest_of(self.hash, &hash);
    }

    /// Adds the description of one call to the list.
    pub fn list(&mut self, at: Timestamp, host: NodeName, text: String) {
        if self.listed.len() < LISTED_MAX {
            self.listed.push_back(Call { at, host, text });
        }
        // Until the step of interest, only the last few calls are kept. There is one hash for each step so far.
        let is_before_step = self.list_after.is_none_or(|after| self.hashes.len() < after);
        if is_before_step && self.listed.len() > BEFORE_CALLS {
            self.listed.pop_front();
        }
    }

    /// Must be called at each record and at the end of the run. Calls after the last checkpoint are not compared, so a run may
    /// be cut short at any record.
    pub fn checkpoint(&mut self) {
        self.hashes.push(self.hash);
    }

    /// After which step the calls of two runs differ, if they do.
    pub(crate) fn differ_after(&self, other: &Self) -> Option<usize> {
        self.hashes.iter().zip(&other.hashes).position(|(one, other)| one != other)
    }
}

/// The first call that differs between two runs.
#[derive(Debug)]
pub(crate) struct FirstCall {
    /// The last calls before it, the same in both runs.
    pub(crate) before: Vec<Call>,
    /// That call in each run; none if a run made no further call.
    pub(crate) variants: [Option<Call>; 2],
}

/// Repeats a plan whose calls differed after step `after`, and finds the first that differs. `None` if they no longer do.
pub(crate) fn first_differing(
    runner: &dyn Runner,
    plan: &Plan,
    options: &RunOptions,
    mut after: usize,
) -> Result<Option<FirstCall>, PlanError> {
    for _ in 0..TRIES_MAX {
        let listed = || {
            let mut calls = Calls { list_after: Some(after), ..Calls::default() };
            runner.run_audited(plan, options, &mut calls).map(|_| calls)
        };
        let (one, other) = (listed()?, listed()?);
        let Some(step) = one.differ_after(&other) else { continue };
        let (one, other) = (one.listed, other.listed);
        // These two runs may differ before their lists begin, or after the lists are full.
        if step >= after && one != other {
            let at = one.iter().zip(&other).take_while(|(one, other)| one == other).count();
            let before = one.range(at.saturating_sub(BEFORE_CALLS)..at).cloned().collect();
            return Ok(Some(FirstCall { before, variants: [one.get(at).cloned(), other.get(at).cloned()] }));
        }
        after = step;
    }
    Ok(None)
}
