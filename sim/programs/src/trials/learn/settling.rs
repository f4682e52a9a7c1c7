//! Measures how long the background work of each request lasts, so that the next request can wait for it.
//!
//! * A late access may come long after other requests. It belongs to the change with which it shifts when all changes are delayed.
//! * If it shifts with none, a worker polls for it. It then belongs to the changes that have written what it uses.
//! * Work is not waited for if the test would then see something else, as when a reservation or a token expires.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use dacapo_harness::plans::plan::{Piece, Trial};

use super::{
    TestModel,
    replay::{Replay, watched},
};
use crate::script::{Access, AccessKind, LONG_REST_US, ScriptRun, wait_us};

/// An access within this time after a response belongs to that request.
pub(super) const PROMPT_US: u64 = 50_000;

/// By how much each change is delayed, and how exactly its work has to shift with it.
const DELAY_US: u64 = 83_000;
const TOLERANCE_US: u64 = 8_000;

/// The most runs that check the waits.
const CHECKS_MAX: usize = 3;

/// The most that all waits may add to a run, which ends after two hours.
const WAITS_MAX_US: u64 = 1_200_000_000;

impl TestModel {
    /// Sets `work_us` of all changes. That takes extra runs only if some work is late.
    pub(super) fn learn_waits(&mut self, replay: &mut Replay<'_>) -> Result<(), String> {
        let mut work = if self.late_accesses(&replay.run).any(|(_, access)| access.late_us > Some(PROMPT_US)) {
            let mut delayed = self.whole.clone();
            for request in delayed.requests.iter_mut().filter(|request| !request.is_read) {
                request.pause_us += DELAY_US;
            }
            self.work_of_changes(&replay.run, &replay.play(&delayed, watched(&delayed))?)
        } else {
            let changes = self.whole.requests.iter().filter(|request| !request.is_read);
            changes.map(|it| (it.id, self.step(it.id).access_set.work_us().min(PROMPT_US))).collect()
        };
        // Each round replays the test with the waits. If a request then ends differently, the waits to blame are given up.
        for check in 0..=CHECKS_MAX {
            let settled = self.with_work(&work);
            let longer = self.longer_waits(&settled);
            if longer.is_empty() {
                break;
            }
            if check == CHECKS_MAX || longer.iter().map(|id| work[id]).sum::<u64>() > WAITS_MAX_US {
                self.do_not_wait(&longer, &mut work);
                break;
            }
            let run = replay.play(&settled, watched(&settled))?;
            let Some(&(victim, _)) = replay.deviations(&run).first() else {
                replay.run = run;
                break;
            };
            let expiring = self.expiring_before(victim, &longer);
            for id in &expiring {
                self.step_mut(*id).must_not_wait = true;
            }
            self.do_not_wait(if expiring.is_empty() { &longer } else { &expiring }, &mut work);
        }
        self.whole = self.with_work(&work);
        self.take_settled_access_sets(&replay.run);
        Ok(())
    }

    /// Takes the access sets from a replay. Accesses after the end of a request's own work belong to another request, and are dropped.
    pub(super) fn take_settled_access_sets(&mut self, replay: &ScriptRun) {
        self.take_access_sets(replay);
        for (step, request) in self.steps.iter_mut().zip(&self.whole.requests) {
            step.access_set.accesses.retain(|access| access.late_us <= Some(request.work_us + PROMPT_US));
        }
    }

    /// Computes how long the work of each change lasts, from a replay and from one with delayed changes.
    pub(super) fn work_of_changes(&self, run: &ScriptRun, delayed: &ScriptRun) -> BTreeMap<u32, u64> {
        let mut delayed_times: BTreeMap<&str, VecDeque<u64>> = BTreeMap::new();
        for (at_us, access) in self.late_accesses(delayed) {
            delayed_times.entry(&access.name).or_default().push_back(at_us);
        }
        let (mut work, mut previous) = (BTreeMap::new(), BTreeMap::new());
        // `queued` are the changes whose work a worker polls for, and `queued_us` is the longest time that one has waited for it.
        let (mut queued, mut queued_us) = (BTreeSet::new(), 0);
        for (at_us, access) in self.late_accesses(run) {
            let delayed_us = delayed_times.get_mut(access.name.as_str()).and_then(VecDeque::pop_front);
            let since_previous_us = at_us.saturating_sub(previous.insert(&access.name, at_us).unwrap_or(0));
            let changes = self.changes_before(run, at_us);
            let moves_with = |(id, age_us): &&(u32, u64)| match (answered_us(delayed, *id), delayed_us) {
                (Some(answered_us), Some(delayed_us)) => delayed_us.abs_diff(answered_us + age_us) <= TOLERANCE_US,
                _ => false,
            };
            if let Some((id, age_us)) = changes.iter().rfind(moves_with) {
                work.insert(*id, *age_us);
                continue;
            }
            // An SQLite transaction counts as a read of all tables, so it does not identify a queue.
            let is_specific = !access.writes.is_empty() || access.reads.len() == 1;
            // The change came after the previous poll, so this one is the first that can find its work.
            for (id, age_us) in changes {
                if is_specific && age_us < since_previous_us && self.feeds(id, access) {
                    queued.insert(id);
                    queued_us = queued_us.max(age_us);
                }
            }
        }
        // Double the wait, since in another run the worker may have just gone to sleep.
        for id in queued {
            let work_us = work.entry(id).or_default();
            *work_us = (2 * queued_us).clamp(*work_us, LONG_REST_US);
        }
        work
    }

    /// The accesses after responses, each with its time.
    fn late_accesses<'a>(&'a self, run: &'a ScriptRun) -> impl Iterator<Item = (u64, &'a Access)> {
        let is_work = |access: &&Access| {
            let may_call_function = access.kind == AccessKind::Control && !access.unseen.names.is_empty();
            may_call_function
                || access.reads.union(&access.writes).any(|resource| !self.housekeeping.contains(resource))
        };
        run.accesses.iter().filter(is_work).filter_map(|it| Some((answered_us(run, it.request.1)? + it.late_us?, it)))
    }

    /// The changes whose responses came within the long rest before `at_us`, each with its age at that time.
    fn changes_before(&self, run: &ScriptRun, at_us: u64) -> Vec<(u32, u64)> {
        let changes = self.whole.requests.iter().filter(|request| !request.is_read);
        let ages = changes.filter_map(|it| Some((it.id, at_us.checked_sub(answered_us(run, it.id)?)?)));
        ages.filter(|(_, age_us)| *age_us <= LONG_REST_US).collect()
    }

    /// Whether a request has, before its response, written something that this access uses.
    fn feeds(&self, id: u32, access: &Access) -> bool {
        let own = self.step(id).access_set.accesses.iter().filter(|own| own.late_us.is_none());
        let mut written = own.flat_map(|own| own.writes.difference(&self.housekeeping));
        written.any(|resource| access.reads.contains(resource) || access.writes.contains(resource))
    }

    fn with_work(&self, work: &BTreeMap<u32, u64>) -> Trial {
        let mut whole = self.whole.clone();
        for request in &mut whole.requests {
            request.work_us = request.work_us.max(work.get(&request.id).copied().unwrap_or_default());
        }
        whole
    }

    /// The requests after which this trial waits longer than the replay has.
    fn longer_waits(&self, settled: &Trial) -> Vec<u32> {
        let pairs = settled.requests.iter().zip(&settled.requests[1..]);
        let longer = pairs.filter(|(own, next)| wait_us(own) > next.pause_us.max(wait_us(self.request(own.id))));
        longer.map(|(own, _)| own.id).collect()
    }

    /// Finds the last of `waited_for` whose effect `victim` uses, and returns all of them that have its route.
    fn expiring_before(&self, victim: u32, waited_for: &[u32]) -> Vec<u32> {
        let is_used = |id: u32| {
            self.request(victim).pieces().filter_map(Piece::source).any(|source| source == id)
                || self.step(victim).access_set.accesses.iter().any(|access| self.feeds(id, access))
        };
        let Some(last) = waited_for.iter().rfind(|id| **id < victim && is_used(**id)) else { return Vec::new() };
        waited_for.iter().copied().filter(|id| self.step(*id).route == self.step(*last).route).collect()
    }

    fn do_not_wait(&mut self, ids: &[u32], work: &mut BTreeMap<u32, u64>) {
        for id in ids {
            work.remove(id);
            self.remark("jobs", format!("the test cannot wait for the background work of {}", self.step(*id).route));
        }
    }
}

fn answered_us(run: &ScriptRun, id: u32) -> Option<u64> {
    run.answered_us.get(&id.into()).copied()
}
