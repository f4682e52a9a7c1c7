//! Handles runs with a [trunk]. At each branch point, the player gets the next part of its script. A run that is frozen at one
//! reads requests from its socket, and carries out the rest of each in a branch. The frozen process is the snapshot's *keeper*.

use std::{
    io::{self, Write as _},
    os::fd::AsRawFd as _,
};

use dacapo_harness::runs::engine::faults::FaultTable;

use super::{
    Run, US_NS, aims, read_request, recovery,
    snapshot::{self, Side, Snapshot},
};
use crate::{
    run_request::{Freeze, Line, RunRequest},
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
    /// Whether the player has reached that point in this step.
    pub(super) is_due: bool,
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
        if let Some(freeze) = self.request.freeze.filter(|freeze| freeze.point == point) {
            let whole = self.freeze_run(freeze)?;
            self.branching.is_branch = true;
            self.branching.follow(Box::leak(Box::new(whole.with_allowed_exits())));
            self.report_point(point)?;
        }
        let handover = if let Some(leg) = self.branching.legs.get(point) {
            Handover::Leg(leg.clone().into())
        } else {
            let whole = self.branching.whole.expect("a script with a branch point has a trunk");
            self.adopt(whole);
            Handover::Whole(whole.clone().into())
        };
        self.machines.disk("customers")?.put(&Handover::file(point), &serde_json::to_vec(&handover)?)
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
        let alive: Vec<_> = self.hosts.iter().filter_map(|it| Some((it.name.as_str(), it.process.as_ref()?))).collect();
        let mut snapshot = Snapshot::take(&alive, self.machines.folder(), socket.as_raw_fd(), freeze.bytes_max)?;
        #[cfg(test)]
        if freeze.forgets_contents {
            snapshot.forget_contents();
        }
        loop {
            writeln!(socket, "{}", Line::Frozen(snapshot.bytes()).encode()?)?;
            let whole = read_request(socket)?;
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
