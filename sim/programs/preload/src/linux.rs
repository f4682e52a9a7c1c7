//! What a run says of the system under its programs: whether what Linux always does holds, what varies, and after which
//! calls a fault waits.

use crate::{
    life::{Life, life},
    turn_cell::TurnCell,
};

/// The most variations that a run can name.
const ONLY_MAX: usize = 4_096;

/// The rules of a life. With the default, nothing varies.
#[derive(Debug, Clone, Copy, Default)]
#[non_exhaustive]
#[expect(clippy::struct_excessive_bools, reason = "each is a rule of its own")]
pub struct Rules {
    /// What Linux always does holds: closed ports wait, folders are unsorted, a write to a filling disk is short.
    pub is_on: bool,
    /// Each reading of a clock moves it, and a timed wait ends a little late.
    pub clock_moves: bool,
    /// A name server knows the other hosts, and `/etc/hosts` does not.
    pub has_name_server: bool,
    /// So many names at the end of its table are in `/etc/hosts` all the same.
    pub extra_hosts: usize,
    /// Files in memory have neither the faults nor the delays of the disk.
    pub has_tmpfs: bool,
    /// The names of a large folder are gathered once for a listing, so it may lack those that are made meanwhile.
    pub keeps_listings: bool,
    /// Programs of musl get the exports, so threads are switched at their locks.
    pub preloads_musl: bool,
    /// A thread that only takes locks in a loop gives way.
    pub ends_lock_loops: bool,
    /// Look-ups of paths in a row count as one call.
    pub joins_lookups: bool,
    /// The real machine's time zone seems to be UTC.
    pub hides_time_zone: bool,
    /// `/proc/net` lists its sockets also outside of a container, and `/proc/PID/fd` has the same inodes for them.
    pub shows_sockets: bool,
    /// A shared mapping of a file changes its real `st_ctime`, by which a snapshot knows what to roll back.
    pub stamps_mapped_files: bool,
    /// A folder that is used and was not made does not appear.
    pub has_strict_folders: bool,
    /// Each variation that happens is sent in a message.
    pub says_variations: bool,
    /// One of so many calls is a change point; 0: threads are switched only where they wait.
    pub switch_every: u32,
    /// The longest time for which a thread loses the processor there.
    pub switch_ns: u64,
    /// The longest time of a call on a file.
    pub file_call_ns: u64,
    /// The share of large sends without waiting that are short.
    pub short_permille: u32,
    /// What variations and the order of names in a folder depend on. All lives of a machine have the same, so a variation
    /// stays when a crash is taken out of a plan.
    pub seed: u64,
    /// How often the machine has lost its power.
    pub reboots: u64,
    /// By how much the last reboot has set the monotonic clock back.
    pub uptime_lost_ns: i64,
    /// What it writes seems to go to a terminal, so that libraries hold no line back.
    pub has_terminal: bool,
    /// The user and the group as which it starts; none: as whoever runs the test.
    pub user: Option<[u32; 2]>,
}

/// A kind of call after which a fault can begin.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Point {
    /// Any call but a look at the clock.
    Call,
    /// One that changes the content of a file, or makes one.
    Write,
    /// One that syncs.
    Sync,
    /// One that changes names: `rename`, `link`, `unlink` and the like.
    Rename,
}

impl Point {
    /// All of them.
    pub const ALL: [Self; 4] = [Self::Call, Self::Write, Self::Sync, Self::Rename];
}

/// The part of a life that holds all this.
#[repr(C)]
pub(crate) struct Linux {
    rules: TurnCell<Rules>,
    /// For each [`Point`]: how often it was reached since the supervisor last asked, and at which count it wants the turn.
    points: [(TurnCell<u64>, TurnCell<u64>); Point::ALL.len()],
    only_count: TurnCell<usize>,
    only: [TurnCell<u32>; ONLY_MAX],
}

impl Life {
    /// It lives by these rules. Unless `only` is empty, no other variations happen.
    pub fn follows(&self, rules: Rules, only: &[u32]) {
        self.linux.rules.set(rules);
        self.linux.only_count.set(only.len().min(ONLY_MAX));
        self.linux.only.iter().zip(only).for_each(|(to, from)| to.set(*from));
    }

    /// Returns the rules that it lives by.
    pub fn rules(&self) -> Rules {
        self.linux.rules.get()
    }

    /// A thread gives the turn to the supervisor when it has reached the point so many more times; 0: never.
    pub fn stops_at(&self, point: Point, times: u64) {
        self.linux.points[point as usize].1.set(times);
    }

    /// How often the point was reached since this was last asked, if it was to stop there.
    pub fn take_reached(&self, point: Point) -> u64 {
        self.linux.points[point as usize].0.replace(0)
    }
}

pub(crate) fn rules() -> Rules {
    life().linux.rules.get()
}

/// Whether the variation with this id may happen.
pub(crate) fn allows(id: u32) -> bool {
    let only = &life().linux.only[..life().linux.only_count.get()];
    only.is_empty() || only.iter().any(|allowed| allowed.get() == id)
}

/// A thread has reached a point. Returns whether a fault waits for that.
pub(crate) fn reaches(point: Point) -> bool {
    let (reached, stop) = &life().linux.points[point as usize];
    stop.get() != 0 && reached.change(|times| times + 1) + 1 == stop.get()
}
