//! The ways in which a sequence chooses its actions. Each finds bugs that the others miss; `benches/sagas` measures that.
//!
//! * A **walk** takes an exact repeat, the same action again, the next one of the list, or any.
//! * A **focus** takes a few actions and what they need, and then those few again and again.
//! * A **tour** takes most of the list in its order, on the same ids. It postpones a few actions, and goes back for some.
//! * A [**journey**](super::stories) takes one long chain of actions to its end, and a [**contest**](super::contests) lets ids compete.
//! * A walk seldom gets to the end of a long list. So the longer the list, the fewer sequences are walks.

use std::collections::BTreeSet;

use dacapo_core::details::is_safe;

use super::{Sequence, TRIES};

/// With this many actions in the list, half of the sequences are walks.
const EVEN_AT_ACTIONS: u64 = 6;

/// With less room than this, the last requests of a contest or a journey would mostly be cut off.
const ROOM_FOR_CHAINS: usize = 10;

const WALK_LENGTHS: [usize; 7] = [3, 6, 6, 12, 12, 20, 40];

/// How many actions a focus is on, and how many requests follow its first pass.
const TARGETS: [usize; 3] = [2, 3, 4];
const FURTHER_REQUESTS: [usize; 3] = [3, 6, 12];

/// A tour goes back for up to this many actions in a row.
const STRETCH_MAX: u64 = 3;

// The chances below are in percent.
/// That a walk repeats an earlier request exactly.
const EXACT_REPEAT: u64 = 7;
/// That a walk takes its last action again.
const SAME_ACTION: u64 = 15;
/// That a sequence which is no walk is a contest, if the list allows one.
const CONTEST: u64 = 35;
/// That one which is neither is a journey, if the list has a long chain.
const JOURNEY: u64 = 40;
/// That any other sequence is a tour, and not a focus.
const TOUR: u64 = 65;
/// That a tour includes an action. Each tour draws one of these.
const TOUR_SHARES: [u64; 2] = [60, 85];
/// That a tour goes back after an action. Each tour draws one of these.
const GOING_BACK: [u64; 2] = [0, 30];
/// That the first pass of a focus includes an action which its targets do not need.
const DETOUR: u64 = 30;
/// That a further request of a focus is one of its targets.
const ON_TARGET: u64 = 70;
/// That a relaxed request makes no pause.
const HURRIED_IF_RELAXED: u64 = 5;

impl Sequence<'_> {
    /// Adds all requests of the sequence. `room` is roughly how many more the run can take.
    pub(super) fn grow(&mut self, room: usize) -> Result<(), String> {
        let is_walk = self.draw.below(EVEN_AT_ACTIONS + self.action_count() as u64) < EVEN_AT_ACTIONS;
        if !is_walk && room >= ROOM_FOR_CHAINS {
            if self.draw.chance(CONTEST)
                && let Some(action) = self.contested_action()
            {
                return self.contest(&[], action);
            }
            if self.draw.chance(JOURNEY)
                && let Some(journey) = self.journey()
            {
                return self.follow_story(&journey);
            }
        }
        // A tour that is always cut short would never reach the last actions.
        if is_walk || room < self.action_count() {
            let length = *self.draw.pick(&WALK_LENGTHS);
            return self.walk(length.min(room));
        }
        if self.draw.chance(TOUR) {
            self.tour()?;
        } else {
            self.focus()?;
        }
        self.add_rivals()
    }

    fn action_count(&self) -> usize {
        self.catalogue.actions.list.len()
    }

    fn walk(&mut self, length: usize) -> Result<(), String> {
        let mut last = None;
        for _ in 0..length * TRIES {
            if self.steps.len() >= length {
                break;
            }
            if !self.steps.is_empty() && self.draw.chance(EXACT_REPEAT) {
                self.repeat();
                continue;
            }
            // `None` stands for any action, which is then drawn by the weights.
            let next_in_order = match last {
                Some(index) if self.draw.chance(SAME_ACTION) => Some(index),
                _ if !self.draw.chance(self.rates.orderly) => None,
                Some(index) => Some((index + 1) % self.rates.weights.len()),
                None => Some(0),
            };
            let index = next_in_order.unwrap_or_else(|| self.rates.any_action(self.draw));
            last = Some(index);
            // An action that was not drawn by its weight is skipped the more often, the lower that weight is.
            if next_in_order.is_none() || self.draw.chance(self.rates.weights[index]) {
                self.perform(index, false)?;
            }
        }
        Ok(())
    }

    /// Sends an earlier request again, often the last one, unless it only reads.
    fn repeat(&mut self) {
        let earlier =
            if self.draw.chance(50) { &self.steps[self.steps.len() - 1] } else { self.draw.pick(&self.steps) };
        let mut step = earlier.clone();
        if !is_safe(&self.catalogue.actions.list[step.action].method) {
            step.moment = self.next_moment(step.action, &step.after);
            self.steps.push(step);
        }
    }

    fn focus(&mut self) -> Result<(), String> {
        let count = *self.draw.pick(&TARGETS);
        let targets: Vec<usize> = (0..count).map(|_| self.rates.any_action(self.draw)).collect();
        let mut chosen = BTreeSet::new();
        for target in &targets {
            self.collect_needs(*target, &mut chosen);
        }
        // An action may depend on earlier ones that it does not name.
        for index in 0..chosen.last().copied().unwrap_or(0) {
            if self.includes(index, DETOUR) {
                self.collect_needs(index, &mut chosen);
            }
        }
        for index in &chosen {
            self.perform_relaxed(*index)?;
        }
        // From now on, it mostly keeps the ids of its last requests.
        self.rates.sticky = 90;
        let chosen = Vec::from_iter(chosen);
        for _ in 0..*self.draw.pick(&FURTHER_REQUESTS) {
            let among = if self.draw.chance(ON_TARGET) { &targets } else { &chosen };
            let index = *self.draw.pick(among);
            self.perform(index, false)?;
        }
        Ok(())
    }

    fn tour(&mut self) -> Result<(), String> {
        let share = *self.draw.pick(&TOUR_SHARES);
        let going_back = *self.draw.pick(&GOING_BACK);
        let mut chosen = BTreeSet::new();
        for index in 0..self.action_count() {
            if self.includes(index, share) {
                self.collect_needs(index, &mut chosen);
            }
        }
        let mut chosen = Vec::from_iter(chosen);
        for _ in 0..self.draw.below(chosen.len() as u64 + 1) {
            self.postpone(&mut chosen);
        }
        // It always keeps the ids of its last requests.
        self.rates.sticky = 100;
        // All that follows a timer waits for it, and a tour is long.
        self.rates.patient /= 4;
        for (done, index) in chosen.iter().enumerate() {
            self.perform_relaxed(*index)?;
            if self.draw.chance(going_back) {
                self.go_back(&chosen[..=done])?;
            }
        }
        self.go_back(&chosen)
    }

    /// Moves an action behind some later ones, together with all that need it.
    fn postpone(&mut self, order: &mut [usize]) {
        let from = self.draw.below(order.len() as u64) as usize;
        let to = from + self.draw.below((order.len() - from) as u64) as usize;
        let postponed = order[from];
        // The sort is stable, and puts those last that are, or need, the postponed action.
        order[from..=to].sort_by_cached_key(|index| {
            let mut needs = BTreeSet::new();
            self.collect_needs(*index, &mut needs);
            needs.contains(&postponed)
        });
    }

    /// Repeats a few of the `passed` actions. It leaves out those that would begin another workflow.
    fn go_back(&mut self, passed: &[usize]) -> Result<(), String> {
        let mut indices = passed.to_vec();
        indices.retain(|index| self.steps.iter().any(|step| step.action == *index && !self.begins_workflow(step)));
        if indices.is_empty() {
            return Ok(());
        }
        let first = self.draw.below(indices.len() as u64) as usize;
        let length = 1 + self.draw.below(STRETCH_MAX) as usize;
        indices[first..].iter().take(length).try_for_each(|index| self.perform(*index, false))
    }

    fn begins_workflow(&self, step: &super::Step) -> bool {
        step.after.is_empty() && self.catalogue.actions.list[step.action].makes.is_some()
    }

    /// Draws whether a pass includes an action, with the chance `share`, in percent. A low weight reduces that chance.
    fn includes(&mut self, index: usize, share: u64) -> bool {
        self.draw.chance(share) && self.draw.chance(self.catalogue.actions.list[index].weight_in_percent())
    }

    /// Adds a request on the latest ids, seldom in a race, and without a timer that would end its workflow early.
    fn perform_relaxed(&mut self, index: usize) -> Result<(), String> {
        let usual = (self.rates.sticky, self.rates.hurried, self.rates.patient);
        (self.rates.sticky, self.rates.hurried, self.rates.patient) = (100, HURRIED_IF_RELAXED, 0);
        let performed = self.perform(index, true);
        (self.rates.sticky, self.rates.hurried, self.rates.patient) = usual;
        performed
    }

    /// Adds an action to the chosen ones, with its predecessor and a maker of each of its ids.
    pub(super) fn collect_needs(&mut self, index: usize, chosen: &mut BTreeSet<usize>) {
        if !chosen.insert(index) {
            return;
        }
        let catalogue = self.catalogue;
        if let Some(earlier) = catalogue.predecessor(&catalogue.actions.list[index]) {
            self.collect_needs(earlier, chosen);
        }
        for name in &catalogue.samples[index] {
            let makers = catalogue.makers(catalogue.pool_of(name));
            if !makers.is_empty() && !makers.iter().any(|maker| chosen.contains(maker)) {
                let maker = *self.draw.pick(makers);
                self.collect_needs(maker, chosen);
            }
        }
    }
}
