//! Decides at which *branch points* (points between a script's requests) snapshots are made and kept, within a memory limit.
//!
//! * A run branches from the last idle snapshot on its path, and sends the remaining requests.
//! * Making a snapshot costs a cold start. It is made once it would have saved earlier runs that much, so a single run is cold.
//!   Costs are measured in real time, which changes no result: a log-in may cost as much as twenty other requests.
//! * In a campaign, a run that has to start the programs anyway leaves a snapshot of that start, if there is room to spare.
//! * A campaign cycles through its routes, so the least recently used snapshot is the next one needed. It is therefore evicted
//!   only for a point that runs have passed twice since that snapshot was last used.
//!
//! A point's *key* is the digest of all that a run does before it. A run's *base* is the last of its points with an idle snapshot.

use std::{collections::BTreeMap, fs, path::Path};

use crate::run_request::SNAPSHOTS_ARE_FULL;

/// The environment variable that sets the memory limit, in MiB. With 0, all runs start cold.
const LIMIT_VARIABLE: &str = "DACAPO_SNAPSHOT_MB";

/// By default, snapshots get a quarter of the memory of the machine or container, but at most this much.
const BYTES_MAX: u64 = 4 << 30;

/// Each snapshot holds processes and file descriptors, which a container limits.
const SNAPSHOTS_MAX: usize = 48;

/// No further run is frozen once the failed attempts exceed the successful ones by this number.
const FAILURES_MAX: i64 = 3;

/// `demands` is cleared when it has more entries than this.
const DEMANDS_MAX: usize = 100_000;

/// The branch point at which the programs have started, and no request of the test has been sent.
const AFTER_START: usize = 1;

pub(super) struct Pool<T> {
    /// Whether many runs will follow, as in a campaign.
    pub(super) expects_many: bool,
    bytes_max: u64,
    /// Whether the environment variable is not a number. There are then no snapshots.
    is_misconfigured: bool,
    /// The snapshots that are not in use, least recently used first.
    idle: Vec<Idle<T>>,
    /// The number and the memory of all snapshots, also of those in use.
    count: usize,
    bytes: u64,
    pub(super) peak_bytes: u64,
    /// The size of the largest snapshot so far. The next one is expected to be no larger.
    largest_bytes: u64,
    /// A logical clock, which advances with each request for a snapshot.
    now: u64,
    demands: BTreeMap<u64, Demand>,
    /// The points at which runs cannot be frozen, by key, each with the reason.
    refused: BTreeMap<u64, String>,
    /// The failed attempts to freeze a run, minus the successful ones.
    failures: i64,
}

/// How often and when runs have passed a point that lay beyond their snapshot.
#[derive(Clone, Copy, Default)]
struct Demand {
    runs: u64,
    last_at: u64,
    /// The shortest real time in which a run has got to this point from the previous one.
    cost_us: Option<u64>,
}

struct Idle<T> {
    snapshot: T,
    key: u64,
    bytes: u64,
    used_at: u64,
}

#[derive(Debug, PartialEq, Eq)]
pub(super) enum Offer<T> {
    Idle(T),
    /// A new snapshot should be made at the branch point with this index.
    Room {
        point: usize,
        bytes_max: u64,
    },
    Refusal(String),
    /// A snapshot is not wanted, or not worth it yet.
    Nothing,
}

impl<T> Pool<T> {
    pub(super) fn with_limit(bytes_max: u64) -> Self {
        let (idle, demands, refused) = Default::default();
        Self {
            bytes_max,
            expects_many: false,
            is_misconfigured: false,
            idle,
            count: 0,
            bytes: 0,
            peak_bytes: 0,
            largest_bytes: 0,
            now: 0,
            demands,
            refused,
            failures: 0,
        }
    }

    fn from_setting(value: &str) -> Self {
        match value.trim().parse::<u64>() {
            Ok(megabytes) => Self::with_limit(megabytes.saturating_mul(1 << 20)),
            Err(_) => Self { is_misconfigured: true, ..Self::with_limit(0) },
        }
    }

    /// Chooses a snapshot for a run whose branch points have these `keys`. With `is_needed`, even the first run gets one.
    pub(super) fn offer(&mut self, keys: &[u64], is_needed: bool) -> Offer<T> {
        if self.is_misconfigured {
            return Offer::Refusal(format!("{LIMIT_VARIABLE} is not a whole number of MiB, such as 2048"));
        }
        if self.bytes_max == 0 {
            return Offer::Nothing;
        }
        self.now += 1;
        let base = keys.iter().rposition(|key| self.idle.iter().any(|idle| idle.key == *key));
        // A needed snapshot is made at the last point, and may evict any idle one.
        let needed = (is_needed && base.is_none()).then_some((keys.len() - 1, self.now));
        let mut offer = Offer::Nothing;
        if let Some((point, last_at)) = self.count_demand(keys, base).or(needed) {
            match self.make_room(keys[point], last_at) {
                Ok(()) => {
                    // The demand for the points up to here is met, and is counted anew from this run.
                    for key in &keys[..=point] {
                        self.demands.entry(*key).or_default().runs = 1;
                    }
                    return Offer::Room { point, bytes_max: self.bytes_max };
                }
                Err(why) => offer = Offer::Refusal(why),
            }
        }
        if base.is_none()
            && matches!(offer, Offer::Nothing)
            && let Some(point) = self.free_point(keys)
        {
            return Offer::Room { point, bytes_max: self.bytes_max };
        }
        let index = base.and_then(|base| self.idle.iter().rposition(|idle| idle.key == keys[base]));
        index.map_or(offer, |index| Offer::Idle(self.idle.remove(index).snapshot))
    }

    /// Returns where to freeze a run that would start cold anyway. A failed attempt costs a start, so none follows a failure.
    fn free_point(&self, keys: &[u64]) -> Option<usize> {
        let is_free = self.expects_many && self.refused.is_empty() && self.has_room(2 * self.largest_bytes);
        is_free.then(|| AFTER_START.min(keys.len() - 1))
    }

    /// Counts a pass of the points after `base`. Returns the one where a snapshot pays best, if any, and when it was last passed.
    fn count_demand(&mut self, keys: &[u64], base: Option<usize>) -> Option<(usize, u64)> {
        if self.demands.len() > DEMANDS_MAX {
            self.demands.clear();
        }
        let (mut best, mut from_start_us, mut from_base_us) = (None, 0, 0);
        for (point, key) in keys.iter().enumerate() {
            let demand = self.demands.entry(*key).or_default();
            from_start_us += demand.cost_us.unwrap_or(1);
            if base.is_some_and(|base| point <= base) {
                continue;
            }
            from_base_us += demand.cost_us.unwrap_or(1);
            let saving = demand.runs * from_base_us;
            if saving >= from_start_us {
                // A point that was not refused wins, then the greater saving, then the later point.
                let can_freeze = !self.refused.contains_key(key);
                best = best.max(Some((can_freeze, saving, point, demand.last_at)));
            }
            (demand.runs, demand.last_at) = (demand.runs + 1, self.now);
        }
        best.map(|(_, _, point, last_at)| (point, last_at))
    }

    /// Evicts snapshots unused since `last_at` until a new one fits. The error says why there will be none at this point.
    fn make_room(&mut self, key: u64, last_at: u64) -> Result<(), String> {
        let other_reason = self.refused.values().next().filter(|_| self.failures >= FAILURES_MAX);
        if let Some(why) = self.refused.get(&key).or(other_reason) {
            return Err(why.clone());
        }
        while !self.has_room(self.largest_bytes) {
            if self.idle.first().is_none_or(|oldest| oldest.used_at >= last_at) {
                return Err(SNAPSHOTS_ARE_FULL.to_owned());
            }
            self.drop_oldest();
        }
        Ok(())
    }

    /// Records how long a run took to get to this point from the previous one.
    pub(super) fn record_cost(&mut self, key: u64, us: u64) {
        let least_us = self.demands.entry(key).or_default().cost_us.get_or_insert(us);
        *least_us = us.min(*least_us);
    }

    /// Counts a new snapshot. Returns false if there is no room for it.
    pub(super) fn admit(&mut self, bytes: u64) -> bool {
        self.largest_bytes = self.largest_bytes.max(bytes);
        while !self.has_room(bytes) {
            if self.idle.is_empty() {
                return false;
            }
            self.drop_oldest();
        }
        self.count += 1;
        self.bytes += bytes;
        self.failures -= 1;
        self.peak_bytes = self.peak_bytes.max(self.bytes);
        true
    }

    pub(super) fn put_back(&mut self, key: u64, bytes: u64, snapshot: T) {
        self.idle.push(Idle { snapshot, key, bytes, used_at: self.now });
    }

    /// Writes off a snapshot that failed while in use.
    pub(super) fn discard(&mut self, key: u64, bytes: u64, why: &str) {
        self.count -= 1;
        self.bytes -= bytes;
        // This takes back the success that `admit` has counted.
        self.failures += 1;
        self.refuse(key, why);
    }

    /// Records that no run is to be frozen at this point again.
    pub(super) fn refuse(&mut self, key: u64, why: &str) {
        self.failures += 1;
        self.refused.insert(key, why.to_owned());
    }

    pub(super) fn clear(&mut self) {
        self.keep_latest(0);
    }

    /// Ends all idle snapshots but those that were used last.
    pub(super) fn keep_latest(&mut self, count: usize) {
        while self.idle.len() > count {
            self.drop_oldest();
        }
    }

    fn has_room(&self, bytes: u64) -> bool {
        self.count < SNAPSHOTS_MAX && self.bytes + bytes <= self.bytes_max
    }

    fn drop_oldest(&mut self) {
        self.bytes -= self.idle.remove(0).bytes;
        self.count -= 1;
    }
}

impl<T> Default for Pool<T> {
    fn default() -> Self {
        match std::env::var(LIMIT_VARIABLE).ok().filter(|value| !value.is_empty()) {
            Some(value) => Self::from_setting(&value),
            None => Self::with_limit((memory_bytes() / 4).min(BYTES_MAX)),
        }
    }
}

/// The memory of this machine, or the lowest limit of this process's control groups.
fn memory_bytes() -> u64 {
    let first_number =
        |path: &Path| fs::read_to_string(path).ok()?.split_whitespace().find_map(|it| it.parse::<u64>().ok());
    let groups = fs::read_to_string("/proc/self/cgroup").unwrap_or_default();
    let own = Path::new(groups.lines().find_map(|line| line.strip_prefix("0::/")).unwrap_or_default());
    let files = own.ancestors().map(|group| group.join("memory.max")).chain(["memory/memory.limit_in_bytes".into()]);
    let limits = files.filter_map(|file| first_number(&Path::new("/sys/fs/cgroup").join(file)));
    // The first number of that file is `MemTotal`, in KiB.
    let machine_bytes = first_number("/proc/meminfo".as_ref()).unwrap_or(0) * 1_024;
    limits.fold(machine_bytes, u64::min)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns a letter for each request: it has `b`ranched, has `f`rozen its trunk, or was `c`old.
    fn served(pool: &mut Pool<()>, trunks: &[u64]) -> String {
        let serve = |trunk: &u64| {
            let letter = match pool.offer(&[*trunk], false) {
                Offer::Idle(()) => 'b',
                Offer::Room { .. } if pool.admit(10) => 'f',
                _ => return 'c',
            };
            pool.put_back(*trunk, 10, ());
            letter
        };
        trunks.iter().map(serve).collect()
    }

    #[test]
    fn a_campaign_keeps_each_first_start_while_it_has_room_to_spare() {
        let pool = &mut Pool { expects_many: true, ..Pool::with_limit(35) };
        assert_eq!(served(pool, &[1, 2, 3, 1, 2, 3]), "ffcbbf");
    }

    #[test]
    fn a_full_pool_keeps_the_trunks_that_take_turns_and_drops_one_that_is_done() {
        let pool = &mut Pool::with_limit(25);
        assert_eq!(served(pool, &[1, 2, 3, 1, 2, 3, 1, 2, 3]), "cccffcbbc");
        assert_eq!(served(pool, &[2, 3, 2, 3]), "bfbb");
        assert_eq!(pool.peak_bytes, 20);
    }

    #[test]
    fn runs_branch_from_the_last_snapshot_on_their_way_until_a_later_one_pays() {
        let (mut pool, keys) = (Pool::with_limit(25), (0..=30).collect::<Vec<_>>());
        assert_eq!(pool.offer(&keys[..=10], false), Offer::Nothing);
        assert_eq!(pool.offer(&[0, 1, 2, 99], false), Offer::Room { point: 2, bytes_max: 25 });
        pool.record_cost(0, 50);
        for _ in 0..3 {
            pool.put_back(2, 0, "early");
            assert_eq!(pool.offer(&keys, false), Offer::Idle("early"));
        }
        pool.put_back(2, 0, "early");
        assert_eq!(pool.offer(&keys, false), Offer::Room { point: 30, bytes_max: 25 });
        pool.put_back(30, 0, "late");
        assert_eq!(pool.offer(&keys, false), Offer::Idle("late"));
    }

    #[test]
    fn a_bound_that_is_no_number_is_named_as_the_reason() {
        let offer = |value: &str| Pool::<()>::from_setting(value).offer(&[1], true);
        assert_eq!([offer("0"), offer("2\r")], [Offer::Nothing, Offer::Room { point: 0, bytes_max: 2 << 20 }]);
        assert!(matches!(offer("2G"), Offer::Refusal(why) if why.starts_with(LIMIT_VARIABLE)));
    }

    #[test]
    fn nothing_is_frozen_without_memory_or_after_several_failures() {
        assert_eq!(served(&mut Pool::with_limit(0), &[1, 1]), "cc");
        let mut pool = Pool::<()>::with_limit(25);
        for trunk in 1..=3 {
            assert_eq!(pool.offer(&[trunk], true), Offer::Room { point: 0, bytes_max: 25 });
            pool.refuse(trunk, "inotify");
        }
        assert_eq!(pool.offer(&[4], true), Offer::Refusal("inotify".to_owned()));
    }
}
