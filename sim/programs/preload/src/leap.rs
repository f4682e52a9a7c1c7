//! Lets the supervisor skip the idle time of a host: reports when its long sleeps end, and sets the order in which its
//! processes wake afterwards.

use crate::{
    life::{Life, Member},
    turn_cell::TurnCell,
};

/// The timers of a process.
#[repr(C)]
pub(crate) struct Sleepers {
    /// The wake-up times of some of its threads that are in a long sleep. Unused slots are 0.
    far_ns: TurnCell<[u64; Self::KEPT]>,
    /// None of its timers fires before this time.
    pub(crate) not_before_ns: TurnCell<u64>,
}

impl Sleepers {
    const KEPT: usize = 6;

    /// A thread with a shorter sleep is taken to be polling, so it does not matter when it wakes.
    const FAR_NS: u64 = 3_000_000_000;

    pub(crate) fn reset(&self) {
        self.far_ns.set([0; Self::KEPT]);
        self.not_before_ns.set(0);
    }

    /// Stores the first wake-up times of the process's threads that are far enough in the future.
    pub(crate) fn record(&self, now_ns: u64, wake_times_ns: impl Iterator<Item = u64>) {
        let mut far_ns = [0; Self::KEPT];
        for (slot, due_ns) in far_ns.iter_mut().zip(wake_times_ns.filter(|due_ns| *due_ns > now_ns + Self::FAR_NS)) {
            *slot = due_ns;
        }
        self.far_ns.set(far_ns);
    }
}

impl Life {
    /// Returns the wake-up times of threads that are in a long sleep.
    pub fn far_timers(&self) -> impl Iterator<Item = u64> {
        self.living().flat_map(|member| member.sleepers.far_ns.get()).filter(|due_ns| *due_ns != 0)
    }

    /// Lets no timer fire before these times: for processes without children, for parents, and for grandparents.
    pub fn delay_timers(&self, [childless_ns, parent_ns, grandparent_ns]: [u64; 3]) {
        for member in self.living() {
            let for_child = |child| if self.children(child).next().is_some() { grandparent_ns } else { parent_ns };
            let not_before_ns = self.children(member).map(for_child).max().unwrap_or(childless_ns);
            member.sleepers.not_before_ns.set(not_before_ns);
            member.wake_ns.change(|wake_ns| wake_ns.max(not_before_ns));
        }
    }

    fn children(&self, parent: &Member) -> impl Iterator<Item = &Member> {
        let number = parent.number.get();
        self.living().filter(move |member| member.parent.get() == number)
    }
}
