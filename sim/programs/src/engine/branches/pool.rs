//! Which snapshots are kept, within a bound on their memory.
//!
//! Routes take turns in a campaign, so the snapshot that was used longest ago is needed next. One is therefore dropped only for
//! a trunk that was asked for twice since it was last used.

use std::{collections::BTreeMap, fs, path::Path};

use crate::run_request::SNAPSHOTS_ARE_FULL;

/// The variable that sets the bound, in MiB. With 0, all runs start cold.
const VARIABLE: &str = "DACAPO_SNAPSHOT_MB";

/// Without it, snapshots get a quarter of the memory of the machine or container, and at most so much.
const BYTES_MAX: u64 = 4 << 30;

/// Each has processes and descriptors, of which a container allows only so many.
const SNAPSHOTS_MAX: usize = 48;

/// When so many more attempts have failed than succeeded, no further trunk is frozen.
const FAILURES_MAX: i64 = 3;

pub(super) struct Pool<T> {
    bytes_max: u64,
    /// The longest unused is first.
    idle: Vec<Idle<T>>,
    /// The number and the memory of all snapshots, also of those in use.
    count: usize,
    bytes: u64,
    pub(super) peak_bytes: u64,
    /// The next one is expected to be no larger.
    largest_bytes: u64,
    /// Counts requests, and is the time of this module.
    now: u64,
    asked_at: BTreeMap<u64, u64>,
    /// Why these trunks are not frozen.
    refused: BTreeMap<u64, String>,
    failures: i64,
}

struct Idle<T> {
    snapshot: T,
    trunk: u64,
    bytes: u64,
    used_at: u64,
}

#[derive(Debug, PartialEq, Eq)]
pub(super) enum Offer<T> {
    Idle(T),
    /// A new snapshot may take so many bytes.
    Room(u64),
    Refusal(String),
    /// A snapshot is not wanted, or not worth it yet.
    Nothing,
}

impl<T> Pool<T> {
    pub(super) fn within(bytes_max: u64) -> Self {
        let (idle, asked_at, refused) = Default::default();
        Self {
            bytes_max,
            idle,
            count: 0,
            bytes: 0,
            peak_bytes: 0,
            largest_bytes: 0,
            now: 0,
            asked_at,
            refused,
            failures: 0,
        }
    }

    /// With `is_needed`, there is room even for a trunk that is asked for the first time.
    pub(super) fn ask(&mut self, trunk: u64, is_needed: bool) -> Offer<T> {
        self.now += 1;
        let asked_at = self.asked_at.insert(trunk, self.now).or(is_needed.then_some(self.now));
        if let Some(place) = self.idle.iter().rposition(|idle| idle.trunk == trunk) {
            return Offer::Idle(self.idle.remove(place).snapshot);
        }
        let Some(asked_at) = asked_at.filter(|_| self.bytes_max > 0) else { return Offer::Nothing };
        let of_others = self.refused.values().next().filter(|_| self.failures >= FAILURES_MAX);
        if let Some(why) = self.refused.get(&trunk).or(of_others) {
            return Offer::Refusal(why.clone());
        }
        while !self.has_room(self.largest_bytes) {
            if self.idle.first().is_none_or(|oldest| oldest.used_at >= asked_at) {
                return Offer::Refusal(SNAPSHOTS_ARE_FULL.to_owned());
            }
            self.drop_oldest();
        }
        Offer::Room(self.bytes_max)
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
        (self.count, self.bytes, self.failures) = (self.count + 1, self.bytes + bytes, self.failures - 1);
        self.peak_bytes = self.peak_bytes.max(self.bytes);
        true
    }

    pub(super) fn put_back(&mut self, trunk: u64, bytes: u64, snapshot: T) {
        self.idle.push(Idle { snapshot, trunk, bytes, used_at: self.now });
    }

    /// A snapshot that was in use has failed, and is not put back.
    pub(super) fn give_up(&mut self, trunk: u64, bytes: u64, why: &str) {
        (self.count, self.bytes, self.failures) = (self.count - 1, self.bytes - bytes, self.failures + 1);
        self.refuse(trunk, why);
    }

    /// This trunk is not frozen again.
    pub(super) fn refuse(&mut self, trunk: u64, why: &str) {
        self.failures += 1;
        self.refused.insert(trunk, why.to_owned());
    }

    pub(super) fn clear(&mut self) {
        while !self.idle.is_empty() {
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
    /// A variable that is no number counts as 0, so that `off` works too.
    fn default() -> Self {
        Self::within(match std::env::var(VARIABLE).ok().filter(|value| !value.is_empty()) {
            Some(megabytes) => megabytes.trim().parse::<u64>().unwrap_or(0).saturating_mul(1 << 20),
            None => (memory_bytes() / 4).min(BYTES_MAX),
        })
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
    limits.fold(first_number("/proc/meminfo".as_ref()).unwrap_or(0) * 1_024, u64::min)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns a letter for each request: it has `b`ranched, has `f`rozen its trunk, or was `c`old.
    fn served(pool: &mut Pool<()>, trunks: &[u64]) -> String {
        let serve = |trunk: &u64| {
            let letter = match pool.ask(*trunk, false) {
                Offer::Idle(()) => 'b',
                Offer::Room(_) if pool.admit(10) => 'f',
                _ => return 'c',
            };
            pool.put_back(*trunk, 10, ());
            letter
        };
        trunks.iter().map(serve).collect()
    }

    #[test]
    fn a_full_pool_keeps_the_trunks_that_take_turns_and_drops_one_that_is_done() {
        let pool = &mut Pool::within(25);
        assert_eq!(served(pool, &[1, 2, 3, 1, 2, 3, 1, 2, 3]), "cccffcbbc");
        assert_eq!(served(pool, &[2, 3, 2, 3]), "bfbb");
        assert_eq!(pool.peak_bytes, 20);
    }

    #[test]
    fn nothing_is_frozen_without_memory_or_after_several_failures() {
        assert_eq!(served(&mut Pool::within(0), &[1, 1]), "cc");
        let mut pool = Pool::<()>::within(25);
        for trunk in 1..=3 {
            assert_eq!(pool.ask(trunk, true), Offer::Room(25));
            pool.refuse(trunk, "inotify");
        }
        assert_eq!(pool.ask(4, true), Offer::Refusal("inotify".to_owned()));
    }
}
