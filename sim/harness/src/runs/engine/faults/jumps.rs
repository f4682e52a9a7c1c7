//! The jumps of the wall clocks that a run decides on: for faults that let deadlines pass, and until its workflows rest.

use dacapo_core::{NodeName, WallTime, trace::What};

use super::FaultTable;
use crate::{
    plans::plan::time_jump,
    runs::engine::{
        deadlines::{Hold, Step, StepContext},
        waiting_timers::WaitingTimers,
    },
};

impl FaultTable {
    /// What faults hold back while deadlines pass; `None` if the plan has no such fault.
    pub fn hold(&self) -> Option<&Hold> {
        self.deadlines.hold.as_ref()
    }

    /// Passes a customer's record to the faults of deadlines.
    pub fn observe_request(&mut self, host: &NodeName, what: &What) {
        self.deadlines.observe_request(host, what);
    }

    /// Whether [`pass_deadlines`](Self::pass_deadlines) may have something to do.
    pub fn watches_deadlines(&self) -> bool {
        self.deadlines.needs_check()
    }

    /// Lets the faults of deadlines begin, go on and end. Engines call it after commits and requests, and at each
    /// [change](Self::next_change_us). Returns the simulator's records.
    pub fn pass_deadlines(&mut self, timers: &WaitingTimers, now_us: u64) -> Vec<What> {
        let mut records = Vec::new();
        while self.watches_deadlines() {
            let bus_time = self.bus_time(now_us);
            let context = StepContext { timers, now_us, bus_time, limit: self.wall_clocks.limit(bus_time) };
            match self.deadlines.step(&self.chance, context) {
                None => break,
                Some(Step::Begin(fault)) => {
                    self.state_of(fault).begun_us = Some(now_us);
                    records.push(What::FaultBegun { fault });
                }
                Some(Step::Jump { to, purpose }) => records.extend(self.jump(to, &purpose, now_us)),
                Some(Step::ChangeHold) => {}
                Some(Step::End(fault)) => {
                    let state = self.state_of(fault);
                    (state.ended, state.ended_us) = (true, now_us);
                    self.deadlines.end(&[fault]);
                    records.push(What::FaultEnded { fault });
                }
            }
            self.record_changes(1);
        }
        records
    }

    /// Called when services have nothing to do. If the run is to go on, its next timer becomes [owed](WaitingTimers::owed),
    /// and this returns the simulator's records.
    ///
    /// Time jumps to `lead_us` before that timer. Within that lead, periodic jobs notice the jump and renew their leases.
    pub fn await_next_timer(&mut self, timers: &mut WaitingTimers, lead_us: u64, now_us: u64) -> Option<Vec<What>> {
        if !self.runs_until_rest {
            return None;
        }
        let limit = self.wall_clocks.limit(self.bus_time(now_us));
        let (timer, due) = timers.await_next(WallTime(limit.0.saturating_add(lead_us)), now_us)?;
        let purpose = format!("after the faults, for the timer {} of {}", timer.name, timer.key);
        Some(Vec::from_iter(self.jump(WallTime(due.0.saturating_sub(lead_us)), &purpose, now_us)))
    }

    fn jump(&mut self, to: WallTime, purpose: &str, now_us: u64) -> Option<What> {
        let by_us = to.0.saturating_sub(self.bus_time(now_us).0);
        if by_us == 0 {
            return None;
        }
        self.wall_clocks.skip(by_us);
        self.record_changes(1);
        Some(time_jump::record(by_us, purpose))
    }

    fn state_of(&mut self, id: u32) -> &mut super::State {
        let index = self.faults.iter().position(|fault| fault.id == id).expect("the fault is of this plan");
        &mut self.states[index]
    }
}
