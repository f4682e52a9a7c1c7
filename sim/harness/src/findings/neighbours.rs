//! The *neighbours* of a plan differ from it only in their timing. A plan that has stopped failing may merely miss the
//! bug's timing, while the bug remains: any change in the number of messages moves everything after it.

use dacapo_picture::words::count;

use crate::{
    findings::finding::{Identity, Occurrence},
    plans::{
        fault::Trigger,
        plan::{Aim, Plan, Trial},
    },
    runs::{
        engine::Engine,
        run::{Outcome, RunOptions, Runner},
    },
};

/// Why the pass of an old plan proves little.
pub const OTHER_REVISION: &str = "its plan is of an older revision of the simulator, and may now miss its bug";

/// How many neighbours have the same operations and faults, with newly drawn latencies.
const REDRAWN: u64 = 20;

/// The offsets by which each operation or fault is moved, in microseconds.
const OFFSETS_US: [i64; 6] = [-100_000, -10_000, -1_000, 1_000, 10_000, 100_000];

/// At most this many neighbours are generated, which is enough for large plans.
const NEIGHBOURS_MAX: usize = 80;

/// The plan with other latencies, and with one operation or fault a little earlier or later. A trial has
/// neighbours of its own instead.
pub fn neighbours(plan: &Plan) -> impl Iterator<Item = Plan> {
    let redrawn = (1..=REDRAWN).map(|offset| Plan { seed: plan.seed.wrapping_add(offset), ..plan.clone() });
    // The items are the operations, and then the faults.
    let items = plan.operations.len() + plan.faults.len();
    let moved = OFFSETS_US.into_iter().flat_map(move |by| (0..items).map(move |item| (item, by)));
    let moved = moved.filter_map(|(item, by)| {
        let mut plan = plan.clone();
        let operations = plan.operations.len();
        let at_us = match plan.operations.get_mut(item) {
            Some(operation) => &mut operation.at_us,
            None => match &mut plan.faults[item - operations].trigger {
                Trigger::At { us } => us,
                Trigger::On { .. } => return None,
            },
        };
        *at_us = at_us.checked_add_signed(by)?;
        Some(plan)
    });
    let trial = plan.trial().cloned();
    let usual = redrawn.chain(moved).take(if trial.is_some() { 0 } else { NEIGHBOURS_MAX });
    usual.chain(trial.map_or_default(|trial| trial_neighbours(plan, trial)))
}

/// What to try when a plan [of another revision](Plan::is_of_other_revision) passes: the plan from which it was shrunk, and then
/// its neighbours. Shrinking has left only what failed under that revision, while the original has other chances.
pub fn fallbacks<'a>(plan: &'a Plan, original: Option<&Plan>) -> impl Iterator<Item = Plan> + use<'a> {
    original.cloned().into_iter().chain(neighbours(plan))
}

/// Says that a plan of another revision has passed, and so have `tried` of its [`fallbacks`].
pub fn passes_in_other_revision(tried: usize, has_original: bool) -> String {
    let timings = tried.saturating_sub(usize::from(has_original)) as u64;
    let timings = (timings > 0).then(|| count(timings, "other timing", "other timings"));
    let others: Vec<String> = has_original.then(|| "its original plan".to_owned()).into_iter().chain(timings).collect();
    if others.is_empty() {
        return format!("{OTHER_REVISION}; it passes, and no other timing was tried");
    }
    format!("{OTHER_REVISION}; it passes, and {} showed nothing either", others.join(" and "))
}

/// The neighbours of a trial: a race with each schedule, or a crash at each of the three calls before and after its own.
fn trial_neighbours(plan: &Plan, mut trial: Trial) -> Vec<Plan> {
    match trial.aim.take() {
        // The aim holds a step of the first of two racers. A change may have renamed that step, so the neighbours race
        // without the hold.
        Some(Aim::Hold(hold)) if trial.tried.len() == 2 && !hold.is_in_background => {}
        // No timing can reproduce what the other aims do.
        Some(_) => return Vec::new(),
        None => {}
    }
    let with_schedule = |nth| {
        let mut plan = plan.clone();
        plan.details.linux = Some(trial.schedule(nth));
        plan.details.trial = Some(trial.clone());
        plan
    };
    let moved = |by: i64| {
        let mut plan = plan.clone();
        let Trigger::On { nth, .. } = &mut plan.faults.first_mut()?.trigger else { return None };
        *nth = nth.checked_add_signed(by).filter(|nth| *nth > 0)?;
        Some(plan)
    };
    // A race has no fault, and a crash has one.
    if plan.faults.is_empty() {
        (0..Trial::SCHEDULES).map(with_schedule).collect()
    } else {
        [1, -1, 2, -2, 3, -3].into_iter().filter_map(moved).collect()
    }
}

/// The result of running the neighbours of a plan.
#[derive(Debug)]
pub enum Nearby {
    /// This many neighbours ran, and none failed.
    Passes(usize),
    /// This neighbour fails.
    Fails {
        plan: Box<Plan>,
        outcome: Box<Outcome>,
        /// The message of its violation.
        message: String,
    },
}

impl Nearby {
    /// Runs the neighbours of a plan until one violates this property; without a name, any property.
    pub(crate) fn of(
        runner: &dyn Runner,
        plan: &Plan,
        engine_of: &dyn Fn(&Plan) -> Engine,
        property: Option<&str>,
    ) -> Self {
        // Lines of the code may have moved, so any violation of the property counts.
        let counts = |now: &Identity| property.is_none_or(|property| property == now.property);
        Self::among(runner, neighbours(plan), engine_of, &counts)
    }

    /// Runs these plans until one has a violation for which `counts` returns true.
    pub fn among(
        runner: &dyn Runner,
        neighbours: impl Iterator<Item = Plan>,
        engine_of: &dyn Fn(&Plan) -> Engine,
        counts: &dyn Fn(&Identity) -> bool,
    ) -> Self {
        let mut tried = 0;
        for plan in neighbours {
            let options = RunOptions { engine: engine_of(&plan), ..RunOptions::default() };
            // A neighbour that cannot be run proves nothing.
            let Ok((outcome, now)) = Occurrence::in_run(runner, &plan, &options) else { continue };
            tried += 1;
            if let Some(Occurrence { message, .. }) = now.filter(|now| counts(&now.identity)) {
                return Self::Fails { plan: Box::new(plan), outcome: Box::new(outcome), message };
            }
        }
        Self::Passes(tried)
    }
}

#[cfg(test)]
mod tests {
    use dacapo_properties::Operation;

    use super::*;
    use crate::plans::plan::Settings;

    #[test]
    fn a_neighbour_has_the_same_items_at_other_times() {
        let plan = Plan {
            profile: "calm".to_owned(),
            operations: vec![Operation { id: 1, at_us: 5_000, ..Operation::post("tallies", "/") }],
            ..Plan::empty("tally", u64::MAX, Settings::plain())
        };
        let all: Vec<Plan> = neighbours(&plan).collect();
        assert_eq!(all.len(), REDRAWN as usize + 4, "nothing happens before a run begins");
        let times: Vec<u64> = all.iter().map(|plan| plan.operations[0].at_us).filter(|us| *us != 5_000).collect();
        assert_eq!(times, [4_000, 6_000, 15_000, 105_000]);
        assert!(all.iter().all(|other| *other != plan));
    }
}
