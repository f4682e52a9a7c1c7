//! A *story* is a list of actions that a sequence follows on the same ids. A *journey* is a story that the seed draws.
//!
//! * One customer sends the requests, so they keep their order, and a refusal holds up only those that need it.
//! * A customer passes over a request that waits for an event. So all later ones wait for that request.
//! * The seed adds *twists*: an action comes twice, races with the one before, or waits for a timer. Some stories get further
//!   requests at their end, rivals, or a contest.
//! * The stories of a list take turns, and get about half of a run's requests.

use std::collections::BTreeSet;

use dacapo_properties::scenario::Draw;

use super::{Definition, Sequence, Step, weighted_index};

/// A journey leads to an action with at least this many requests before it. Other moves get through shorter chains.
const JOURNEY_NEEDS_MIN: usize = 4;

/// The pauses of a story are divided by one of these. A short story leaves time for its handlers and calls before the run ends.
pub(super) const HASTES: [u64; 4] = [1, 2, 4, 8];

/// The number of twists in a story, and of further requests at its end, are drawn from these lists.
const TWISTS: [usize; 5] = [0, 1, 1, 2, 3];
const FURTHER_REQUESTS: [usize; 4] = [0, 0, 1, 3];

// The chances below are in percent.
/// That a story ends in a contest, if one of its actions allows one.
const CONTEST: u64 = 15;
/// That a story may get rivals.
const RIVALS: u64 = 20;
/// That a further request is of an action of the story, and not of any.
const OF_STORY: u64 = 50;
/// That a further request makes no pause.
const HURRIED_AT_END: u64 = 50;

/// Decides which story the next sequence follows.
pub(super) struct StoryTurns {
    story_count: usize,
    turn: usize,
    /// How many requests stories have had.
    requests: usize,
}

impl StoryTurns {
    pub(super) fn draw(story_count: usize, draw: &mut dyn Draw) -> Self {
        Self { story_count, turn: draw.below(story_count.max(1) as u64) as usize, requests: 0 }
    }

    /// Returns the index of a story, unless they have had more than half of the run's `requests`.
    pub(super) fn next(&mut self, requests: usize) -> Option<usize> {
        if self.requests * 2 > requests {
            return None;
        }
        self.turn += 1;
        self.turn.checked_rem(self.story_count)
    }

    /// Counts the requests of a story. One without any counts too, so that other sequences get their turn.
    pub(super) fn count(&mut self, requests: usize) {
        self.requests += requests.max(1);
    }
}

/// Keeps the requests of a story in order.
#[derive(Clone, Copy, Default)]
pub(super) struct StoryProgress {
    /// The latest step that waits for an event.
    waiting: Option<usize>,
}

impl StoryProgress {
    /// Records a step, and returns the one that it must wait for.
    pub(super) fn add(&mut self, step: usize, action: &Definition) -> Option<usize> {
        if action.after_event.is_some() { self.waiting.replace(step) } else { self.waiting }
    }
}

/// What a seed does to one action of a story.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Twist {
    Repeat,
    RacingRepeat,
    Race,
    Timer,
}

const TWIST_KINDS: [Twist; 6] =
    [Twist::Repeat, Twist::RacingRepeat, Twist::RacingRepeat, Twist::Race, Twist::Race, Twist::Timer];

impl Sequence<'_> {
    /// Adds the requests of a story, and its twists.
    pub(super) fn follow_story(&mut self, story: &[usize]) -> Result<(), String> {
        let contested: Vec<usize> = (0..story.len()).filter(|at| self.catalogue.can_be_contested(story[*at])).collect();
        if !contested.is_empty() && self.draw.chance(CONTEST) {
            let place = *self.draw.pick(&contested);
            return self.contest(&story[..place], story[place]);
        }
        self.rates.haste = *self.draw.pick(&HASTES);
        self.begin_story();
        let mut twists = vec![None; story.len()];
        for _ in 0..*self.draw.pick(&TWISTS) {
            // The greater of two draws favours late actions, since a twist may end the story.
            let [first, second] = [(); 2].map(|()| self.draw.below(story.len() as u64) as usize);
            twists[first.max(second)] = Some(*self.draw.pick(&TWIST_KINDS));
        }
        for (index, twist) in story.iter().zip(twists) {
            self.perform_twisted(*index, twist)?;
        }
        self.rates.hurried = HURRIED_AT_END;
        for _ in 0..*self.draw.pick(&FURTHER_REQUESTS) {
            let index =
                if self.draw.chance(OF_STORY) { *self.draw.pick(story) } else { self.rates.any_action(self.draw) };
            self.perform(index, true)?;
        }
        if self.draw.chance(RIVALS) { self.add_rivals() } else { Ok(()) }
    }

    /// From now on, the requests keep their ids, their customer and their order.
    pub(super) fn begin_story(&mut self) {
        (self.rates.sticky, self.rates.hurried, self.rates.patient) = (100, 0, 0);
        self.story = Some(StoryProgress::default());
    }

    fn perform_twisted(&mut self, index: usize, twist: Option<Twist>) -> Result<(), String> {
        if twist == Some(Twist::Timer) && !self.steps.is_empty() {
            self.let_timer_fire();
        }
        self.perform(index, true)?;
        if matches!(twist, Some(Twist::Repeat | Twist::RacingRepeat)) {
            // A repeat is often refused, so nothing waits for it.
            let progress = self.story;
            self.perform(index, true)?;
            self.story = progress;
        }
        if matches!(twist, Some(Twist::Race | Twist::RacingRepeat)) {
            self.race_with_previous();
        }
        Ok(())
    }

    /// Lets another customer send the last request at about the time of the one before it.
    fn race_with_previous(&mut self) {
        let [.., previous, last] = &self.steps[..] else { return };
        let (previous, last) = (previous.clone(), last.clone());
        let moment = self.racing(previous.moment);
        let moment = self.with_required_customer(moment, last.action, &last.after);
        self.steps.pop();
        self.steps.push(Step { moment, also_after: previous.also_after, ..last });
    }

    /// Draws a story to the end of a chain of actions, the more often the longer that is. `None` if all chains are short.
    pub(super) fn journey(&mut self) -> Option<Vec<usize>> {
        let (catalogue, mut weights) = (self.catalogue, vec![0; self.rates.weights.len()]);
        let list = &catalogue.actions.list;
        for index in catalogue.writes() {
            let needs = self.chain_to(index).len() - 1;
            if needs >= JOURNEY_NEEDS_MIN {
                weights[index] = list[index].weight_in_percent() * needs as u64;
            }
        }
        if weights.iter().all(|weight| *weight == 0) {
            return None;
        }
        let mut end = weighted_index(&weights, self.draw);
        loop {
            let next: Vec<usize> =
                catalogue.writes().filter(|it| catalogue.predecessor(&list[*it]) == Some(end)).collect();
            if next.is_empty() {
                return Some(self.chain_to(end));
            }
            end = *self.draw.pick(&next);
        }
    }

    /// The actions that one needs, in the order of the list, and then that one.
    pub(super) fn chain_to(&mut self, end: usize) -> Vec<usize> {
        let mut needs = BTreeSet::new();
        self.collect_needs(end, &mut needs);
        needs.into_iter().filter(|index| *index != end).chain([end]).collect()
    }
}
