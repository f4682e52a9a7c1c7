//! What the supervisor needs to let the time of an idle host leap: when its sleepers are due, and in which order they wake.

use crate::{
    life::{Life, Member},
    turn_cell::TurnCell,
};

/// The timers of a process.
#[repr(C)]
pub(crate) struct Sleepers {
    /// When some of its threads that sleep for long are due; 0 for none.
    far_ns: TurnCell<[u64; Self::KEPT]>,
    /// None of its timers fires before this time.
    pub(crate) not_before_ns: TurnCell<u64>,
}

impl Sleepers {
    const KEPT: usize = 6;

    /// A shorter sleep is that of a poller, which does not mind when it wakes.
    const FAR_NS: u64 = 3_000_000_000;

    pub(crate) fn reset(&self) {
        self.far_ns.set([0; Self::KEPT]);
        self.not_before_ns.set(0);
    }

    /// Takes the times at which the threads are due.
    pub(crate) fn note(&self, now_ns: u64, all: impl Iterator<Item = u64>) {
        let mut far_ns = [0; Self::KEPT];
        for (place, due_ns) in far_ns.iter_mut().zip(all.filter(|due_ns| *due_ns > now_ns + Self::FAR_NS)) {
            *place = due_ns;
        }
        self.far_ns.set(far_ns);
    }
}

impl Life {
    /// When threads are due that sleep for long.
    #[doc(hidden)]
    pub fn far_timers(&self) -> impl Iterator<Item = u64> {
        self.living().flat_map(|member| member.sleepers.far_ns.get()).filter(|due_ns| *due_ns != 0)
    }

    /// Lets no timer fire before these times: for processes without children, for parents, and for grandparents.
    #[doc(hidden)]
    pub fn delay_timers(&self, [childless_ns, parent_ns, grandparent_ns]: [u64; 3]) {
        for member in self.living() {
            let for_child = |child| if self.offspring(child).next().is_some() { grandparent_ns } else { parent_ns };
            let not_before_ns = self.offspring(member).map(for_child).max().unwrap_or(childless_ns);
            member.sleepers.not_before_ns.set(not_before_ns);
            member.wake_ns.change(|wake_ns| wake_ns.max(not_before_ns));
        }
    }

    fn offspring(&self, parent: &Member) -> impl Iterator<Item = &Member> {
        let number = parent.number.get();
        self.living().filter(move |member| member.parent.get() == number)
    }
}
