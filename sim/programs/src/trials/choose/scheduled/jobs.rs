//! Finds scheduled jobs among all that hosts do in the hours after a request.
//!
//! A job begins with an *effect* (a write or a call) that its host has not had before in those hours, or with the reads that lead up
//! to it. The job ends with the last new effect that follows within seconds, and that effect's commit.

use std::collections::{BTreeMap, BTreeSet};

use dacapo_core::NodeName;

use crate::script::{Access, AccessKind, AccessSet, Part, ScriptRun};

/// The longest gap between the reads that lead up to an effect, and the longest between the effects of one job.
const READS_GAP_US: u64 = 500_000;
const EFFECTS_GAP_US: u64 = 5_000_000;

/// A poller sleeps for longer than this.
const PAUSE_US: u64 = 20_000;

/// An effect is periodic if it occurs in at least this many different minutes.
const PERIODIC_MINUTES: usize = 4;

/// One run of a job that had something to do.
#[derive(Debug)]
pub(super) struct Job {
    pub(super) host: NodeName,
    pub(super) access_set: AccessSet,
    /// All its effects recur, whether or not there is work.
    pub(super) is_periodic: bool,
    /// Its host has a periodic effect, which may take or renew a lease.
    pub(super) may_have_lease: bool,
    /// How long after the job's start its own host next polls for such work. `peer_us` is that delay for any other host.
    pub(super) next_poll_us: Option<u64>,
    pub(super) peer_us: Option<u64>,
}

/// The jobs of a run of [`Script::for_timers`](crate::script::Script::of_timers), the earliest first.
pub(super) fn of(run: &ScriptRun) -> Vec<Job> {
    let mut hosts: BTreeMap<&NodeName, Vec<&Access>> = BTreeMap::new();
    for access in late(run) {
        if let Some(step) = &access.step {
            hosts.entry(&step.host).or_default().push(access);
        }
    }
    let mut jobs = Vec::new();
    for (host, all) in &hosts {
        let periodic = periodic_effects(all);
        for (start, end) in job_ranges(all, &periodic) {
            let own = &all[start..=end];
            // The job's *poll* is the access by which it looks for work. `delay_us` says how much later another access repeats it.
            let poll = own.iter().find(|it| it.kind == AccessKind::Read).unwrap_or(&own[0]);
            let delay_us = |other: &&Access| at_us(other).checked_sub(at_us(poll)).filter(|_| other.name == poll.name);
            let peers = hosts.iter().filter(|(other, _)| *other != host);
            jobs.push(Job {
                host: (*host).clone(),
                access_set: AccessSet { accesses: own.iter().copied().cloned().collect() },
                is_periodic: own.iter().filter(|it| is_effect(it)).all(|it| periodic.contains(&*it.name)),
                may_have_lease: all[..start].iter().any(|it| is_effect(it) && periodic.contains(&*it.name)),
                next_poll_us: all[end + 1..].iter().find_map(delay_us),
                peer_us: peers.filter_map(|(_, others)| others.iter().find_map(delay_us)).min(),
            });
        }
    }
    jobs.sort_by_key(Job::ends_us);
    jobs
}

/// The reads and writes that come after the response to the tried request.
pub(super) fn late(run: &ScriptRun) -> impl Iterator<Item = &Access> {
    let is_late = |it: &&Access| it.request.0 == Part::Tried(0) && it.late_us.is_some();
    run.accesses.iter().filter(is_late).filter(|it| it.kind != AccessKind::Control)
}

impl Job {
    pub(super) fn ends_us(&self) -> u64 {
        self.access_set.work_us()
    }

    /// The distinct names of its effects, which identify the job.
    pub(super) fn effects(&self) -> Vec<String> {
        let mut seen = BTreeSet::new();
        let effects = self.access_set.accesses.iter().filter(|it| is_effect(it) && seen.insert(&it.name));
        effects.map(|access| access.name.clone()).collect()
    }
}

/// The first and the last position of each job among the accesses of one host.
fn job_ranges(all: &[&Access], periodic: &BTreeSet<&str>) -> Vec<(usize, usize)> {
    let (mut seen, mut found) = (BTreeSet::new(), Vec::<(usize, usize)>::new());
    let mut last_new_us = 0;
    for (position, access) in all.iter().enumerate().filter(|(_, access)| !access.writes.is_empty()) {
        let is_new = is_effect(access) && seen.insert(&access.name);
        let is_soon = at_us(access) <= last_new_us + EFFECTS_GAP_US;
        let is_rare = |it: &Access| is_effect(it) && !periodic.contains(&*it.name);
        let extends_job = |&mut (start, end): &mut (usize, usize)| {
            let is_at_once = at_us(access) <= at_us(all[end]) + READS_GAP_US;
            let is_same_work = is_rare(access) && all[start..=end].iter().any(|it| is_rare(it));
            let follows_directly = is_at_once && (is_new || position == end + 1);
            is_soon && (is_same_work || follows_directly)
        };
        if let Some((start, _)) = found.pop_if(extends_job) {
            found.push((start, position));
        } else if is_new {
            found.push((start_of(all, position), position));
        }
        if is_new {
            last_new_us = at_us(access);
        }
    }
    found
}

/// The position of the first access that leads up to an effect. A name that repeats after a pause belongs to an earlier poll.
fn start_of(all: &[&Access], effect: usize) -> usize {
    let mut start = effect;
    while let Some(earlier) = start.checked_sub(1).map(|at| all[at]) {
        // A write to SQLite includes a read of its own, with the same step.
        let has_lead_up = all[start..effect].iter().any(|it| it.step != all[effect].step);
        let is_other_read = earlier.writes.is_empty() && earlier.name != all[effect].name;
        let longest_gap_us = if !has_lead_up && is_other_read {
            // A job may compute for a while after it has found its work.
            u64::MAX
        } else if all[start..=effect].iter().any(|it| it.name == earlier.name) {
            PAUSE_US
        } else {
            READS_GAP_US
        };
        if at_us(all[start]).saturating_sub(at_us(earlier)) > longest_gap_us {
            break;
        }
        start -= 1;
    }
    start
}

fn periodic_effects<'a>(all: &[&'a Access]) -> BTreeSet<&'a str> {
    let mut minutes: BTreeMap<&str, BTreeSet<u64>> = BTreeMap::new();
    for access in all.iter().filter(|access| is_effect(access)) {
        minutes.entry(&access.name).or_default().insert(at_us(access) / 60_000_000);
    }
    minutes.into_iter().filter(|(_, minutes)| minutes.len() >= PERIODIC_MINUTES).map(|(name, _)| name).collect()
}

fn is_effect(access: &Access) -> bool {
    !access.writes.is_empty() && access.kind != AccessKind::Commit
}

fn at_us(access: &Access) -> u64 {
    access.late_us.unwrap_or_default()
}
