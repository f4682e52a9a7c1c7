//! The run's settings for the simulated Linux: which of its quirks are modelled, which *variations* (such as a thread switch
//! between two calls) may happen, and after which calls the supervisor gets the turn to inject a fault.

use crate::{
    life::{Life, life},
    turn_cell::TurnCell,
};

/// The most variations that a run can name.
const ONLY_MAX: usize = 4_096;

/// The settings of one incarnation of a host. With the default, nothing varies.
#[derive(Debug, Clone, Copy, Default)]
#[non_exhaustive]
#[expect(clippy::struct_excessive_bools, reason = "each is a rule of its own")]
pub struct Rules {
    /// Linux's quirks are modelled: closed ports stay in use for a while, folders are unsorted, a filling disk gives short writes.
    /// Only then can variations happen. The customers and the preparation have none.
    pub has_quirks: bool,
    /// Each reading of a clock moves it, and a timed wait ends a little late. The customers keep the plan's times exactly.
    pub clock_moves: bool,
    /// This many names at the end of the table of names are in `/etc/hosts`. Only the name server knows the other hosts.
    pub extra_hosts: usize,
    /// The real machine's time zone seems to be UTC.
    pub hides_time_zone: bool,
    /// A shared mapping of a file changes its real `st_ctime`, by which a snapshot knows what to roll back.
    pub stamps_mapped_files: bool,
    /// A folder that is used without having been created does not appear by itself.
    pub has_strict_folders: bool,
    /// Each variation that happens is sent in a message.
    pub says_variations: bool,
    /// One call in this many is a *change point*, where the thread is preempted. With 0, threads switch only when they wait.
    pub switch_every: u32,
    /// The longest time for which a thread loses the processor at a change point.
    pub switch_ns: u64,
    /// The longest time of a call on a file.
    pub file_call_ns: u64,
    /// The share of large non-blocking sends that are short.
    pub short_permille: u32,
    /// Determines the variations and the order of names in a folder. All incarnations of a machine have the same seed, so a
    /// variation stays when a crash is taken out of a plan.
    pub seed: u64,
    /// How often the machine has been booted again.
    pub reboots: u64,
    /// By how much the last reboot has set the monotonic clock back.
    pub uptime_lost_ns: i64,
    /// The host's output seems to go to a terminal, so that libraries do not buffer lines.
    pub has_terminal: bool,
    /// The user and group as which the host starts. `None` means those of whoever runs the test.
    pub user: Option<[u32; 2]>,
}

/// A kind of call after which a fault can begin.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Point {
    /// Any call except reading the clock.
    Call,
    /// A call that creates a file or changes its content.
    Write,
    /// A call that syncs.
    Sync,
    /// A call that changes names: `rename`, `link`, `unlink` and the like.
    Rename,
}

impl Point {
    /// All of them.
    pub const ALL: [Self; 4] = [Self::Call, Self::Write, Self::Sync, Self::Rename];
}

/// This module's part of the state that a host's processes share.
#[repr(C)]
pub(crate) struct Linux {
    rules: TurnCell<Rules>,
    /// For each [`Point`]: how often it was reached since the supervisor last asked, and at which count it wants the turn.
    points: [(TurnCell<u64>, TurnCell<u64>); Point::ALL.len()],
    allowed_count: TurnCell<usize>,
    /// The ids of the variations that may happen. If there are none, all may.
    allowed: [TurnCell<u32>; ONLY_MAX],
}

impl Life {
    /// Sets the host's rules. Unless `only` is empty, only the variations with these ids happen.
    pub fn follows(&self, rules: Rules, only: &[u32]) {
        self.linux.rules.set(rules);
        self.linux.allowed_count.set(only.len().min(ONLY_MAX));
        self.linux.allowed.iter().zip(only).for_each(|(to, from)| to.set(*from));
    }

    /// Makes the host give the turn to the supervisor once it has reached the point this many more times; 0 means never.
    pub fn stops_at(&self, point: Point, times: u64) {
        self.linux.points[point as usize].1.set(times);
    }

    /// Returns how often the point was reached since the last call. It is counted only while `stops_at` is set for it.
    pub fn take_reached(&self, point: Point) -> u64 {
        self.linux.points[point as usize].0.replace(0)
    }
}

pub(crate) fn rules() -> Rules {
    life().linux.rules.get()
}

/// Whether the variation with this id may happen.
pub(crate) fn allows(id: u32) -> bool {
    let only = &life().linux.allowed[..life().linux.allowed_count.get()];
    only.is_empty() || only.iter().any(|allowed| allowed.get() == id)
}

/// Counts that a thread has reached a point. Returns whether the supervisor wants the turn here, to inject a fault.
pub(crate) fn reach_point(point: Point) -> bool {
    let (reached, stop) = &life().linux.points[point as usize];
    // `change` returns the count from before the change.
    stop.get() != 0 && reached.change(|times| times + 1) + 1 == stop.get()
}
