//! Handles runs with a [trunk]. At each branch point, the player gets the next part of its script. A run that is frozen at one
//! reads requests from its socket, and carries out the rest of each in a branch. The frozen process is the snapshot's *keeper*.

use std::{
    io::{self, Write as _},
    os::fd::AsRawFd as _,
    sync::{Arc, atomic::Ordering::Relaxed},
};

use dacapo_core::store::Commit;
use dacapo_harness::{
    basics::cast,
    runs::{
        engine::{chance::Chance, faults::FaultTable},
        outside::KeyMemory,
    },
};
use rustix::event::{PollFd, PollFlags, Timespec, poll};

use super::{
    Run, US_NS, aims, head_starts,
    host::{self, Host, Role},
    phases::Phase,
    recovery,
    snapshot::{self, Side, Snapshot},
    waits::Waiting,
};
use crate::{
    customers::Memory,
    run_request::{Audit, Freeze, Line, RunRequest, Task},
    script::trunk::{self, Handover, Leg},
};

/// A run's progress through its trunk.
#[derive(Default)]
pub(super) struct Branching<'a> {
    /// The complete request, with whose trunk the run has begun.
    pub(super) whole: Option<&'a RunRequest>,
    legs: Vec<Leg>,
    /// The number of the next branch point.
    point: usize,
    /// Whether the run has reached that point in this step.
    pub(super) is_due: bool,
    /// The commits of a shared start, which the faults and the waiting requests of the plan must know.
    pub(super) commits: Vec<Arc<Commit>>,
    /// Whether this process is the supervisor of a branch.
    is_branch: bool,
}

impl<'a> Branching<'a> {
    /// Makes the run continue according to this request.
    pub(super) fn follow(&mut self, whole: &'a RunRequest) {
        (self.whole, self.legs) = (Some(whole), trunk::legs(whole));
    }
}

impl<'a> Run<'a> {
    /// Passes a branch point, if the run is at one. The keeper of a snapshot returns from this only with an error.
    pub(super) fn pass_branch_point(&mut self) -> io::Result<()> {
        if !std::mem::take(&mut self.branching.is_due) {
            return Ok(());
        }
        let point = self.branching.point;
        self.branching.point += 1;
        self.report_point(point)?;
        if self.is_in_shared_start() {
            self.plan_head_starts()?;
        }
        if let Some(freeze) = self.request.freeze.filter(|freeze| freeze.point == point) {
            self.make_head_starts(freeze.bytes_max)?;
            let whole = self.freeze_run(freeze)?;
            self.branching.is_branch = true;
            self.branching.follow(Box::leak(Box::new(whole.with_allowed_exits())));
            self.report_point(point)?;
        }
        let whole = self.branching.whole.expect("a run with a branch point has a trunk");
        if self.is_in_shared_start() {
            return self.leave_shared_start(whole);
        }
        let handover = if let Some(leg) = self.branching.legs.get(point) {
            Handover::Leg(leg.clone().into())
        } else {
            self.adopt(whole);
            Handover::Whole(whole.clone().into())
        };
        self.machines.disk("customers")?.put(&Handover::file(point), &serde_json::to_vec(&handover)?)
    }

    /// Whether the programs of a workload start as for other seeds, and the run knows nothing of its own plan yet.
    pub(super) fn is_in_shared_start(&self) -> bool {
        self.phase == Phase::Starting && self.branching.whole.is_some() && matches!(self.request.task, Task::Workload)
    }

    /// Gives the ready programs all that the workload's seed decides, and begins its plan.
    fn leave_shared_start(&mut self, whole: &'a RunRequest) -> io::Result<()> {
        let plan = &whole.plan;
        self.end_probes();
        self.add_customers(plan.settings.customers);
        self.chance = Chance::new(plan.seed, whole.branch());
        self.chance.set_step(self.step);
        self.mocks.keys = KeyMemory::of(plan);
        (self.memory, self.waiting) = (Memory::of(whole), Waiting::of(whole));
        self.machines.continue_with(plan.seed, whole.can_lose_power)?;
        self.adopt(whole);
        // This applies the clocks and the disks of the new faults and settings.
        self.changes = u64::MAX;
        for (n, host) in self.hosts.iter().enumerate() {
            let Some(process) = &host.process else { continue };
            process.page.seed.store(self.chance.number("life", &(host.name.as_str(), host.incarnation)), Relaxed);
            host::write_names(&process.page, &host::known_names(self.specs, &self.names, n));
            if whole.audit == Audit::None {
                process.page.life().end_audit();
            }
        }
        for commit in std::mem::take(&mut self.branching.commits) {
            self.faults.observe(&commit);
            self.notify_waiting_customers(&commit)?;
        }
        self.begin_plan()
    }

    /// Adds the hosts of customers, before that of their process.
    fn add_customers(&mut self, count: u32) {
        let first = self.customers();
        self.hosts.splice(first..first, (0..count).map(|n| Host::new(cast::customer(n), Role::Customer)));
        self.names = self.hosts.iter().map(|host| host.name.clone()).collect();
        self.silent.resize(self.hosts.len(), false);
        self.network.addresses = host::addresses(self.specs, self.hosts.len()).collect();
    }

    /// Whether this is a branch whose engine has seen enough.
    pub(super) fn has_stop_request(&self) -> bool {
        let mut socket = [PollFd::new(self.out.get_ref(), PollFlags::IN)];
        self.branching.is_branch && poll(&mut socket, Some(&Timespec::default())).is_ok_and(|ready| ready > 0)
    }

    /// Ends this process if it is a branch, and leaves the disks to the keeper.
    pub(super) fn end_branch(&self, is_reported: bool) {
        if self.branching.is_branch {
            snapshot::exit(i32::from(!is_reported));
        }
    }

    /// The engine measures the real time between these lines, to decide where a snapshot pays.
    fn report_point(&mut self, point: usize) -> io::Result<()> {
        if self.request.freeze.is_none() {
            return Ok(());
        }
        self.report(&Line::BranchPoint(point))?;
        self.out.flush()
    }

    /// Freezes the run. Returns once in each branch, with the request for that branch.
    fn freeze_run(&self, freeze: Freeze) -> io::Result<RunRequest> {
        let mut socket = self.out.get_ref();
        let mut alive = Vec::new();
        for host in &self.hosts {
            let processes = host.process.iter().chain(head_starts::processes(&host.head_starts));
            alive.extend(processes.map(|process| (host.name.as_str(), process)));
        }
        let mut snapshot = Snapshot::take(&alive, self.machines.folder(), socket.as_raw_fd(), freeze.bytes_max)?;
        #[cfg(test)]
        if freeze.forgets_contents {
            snapshot.forget_contents();
        }
        loop {
            writeln!(socket, "{}", Line::Frozen(snapshot.bytes()).encode()?)?;
            let whole = RunRequest::receive(&mut socket)?;
            if let Side::Branch = snapshot.branch()? {
                return Ok(whole);
            }
        }
    }

    /// Switches to the complete request: replaces everything that [`Run::new`] derived from parts that a trunk leaves out.
    fn adopt(&mut self, whole: &'a RunRequest) {
        let plan = &whole.plan;
        // A trunk has all faults of its plan, or none.
        if self.request.plan.faults.is_empty() {
            self.faults = FaultTable::of_plan(self.chance.clone(), plan, self.details.epoch_us());
            self.faults.begin_after(self.origin_ns.unwrap_or_default() / US_NS);
            (self.aims, self.grace_ns) = (aims::Aim::all(plan, &self.names), recovery::grace_ns(plan));
        }
        (self.request, self.specs, self.details) = (whole, &whole.system.hosts, &plan.details);
        let only = self.details.linux.as_ref().map_or(&[][..], |linux| &linux.only);
        for (n, host) in self.hosts.iter().enumerate() {
            if let Some(process) = &host.process {
                process.page.life().follows(self.rules(n), only);
            }
        }
        self.configure_probe();
    }
}
