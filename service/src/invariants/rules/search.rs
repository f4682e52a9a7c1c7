//! Supplies the states that a rule reads, and searches for a combination of them for which the rule holds.
//!
//! * On a real log, only the present states are known. A simulated run also keeps the earlier ones, as its [`History`].
//! * Where several states of an id fit the window, each choice is tried, the newest first, until the rule holds.

use std::{
    cell::{Cell, RefCell},
    collections::BTreeMap,
    rc::Rc,
};

use dacapo_core::{Event, EventId, Position, WallTime};

use super::{Lookup, RuleResult, Skip};
use crate::invariants::{Declaration, FoldState, Memory, Objection, declaration::Logic, state::Live};

/// The most calls of a rule in one search. Six ids with three states each need 729.
const TRIES_MAX: usize = 1_000;

/// A violation gets this many values of a split state. No report shows more.
const SHOWN_VALUES_MAX: usize = 2_000;

/// The range of log positions at which the state of an id may be read.
#[doc(hidden)]
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Window {
    pub first: Position,
    pub last: Position,
    /// Replaces `first` if the rule says that the route may lag. `None` if a view may stem from a previous log.
    pub first_if_lagging: Option<Position>,
}

impl Window {
    pub fn between(first: Position, last: Position) -> Self {
        Self { first, last, first_if_lagging: Some(Position::ZERO) }
    }

    pub fn before(position: Position) -> Self {
        let length = Position(position.0.saturating_sub(1));
        Self::between(length, length)
    }
}

/// A function that converts a state into the type of its invariant.
type Decoder = fn(&FoldState) -> RuleResult<Rc<dyn Live>>;

/// What a rule can query.
pub(crate) trait States {
    /// Passes the state of an id to `take`, unless the id has no event.
    fn read(&self, id: &str, take: &mut dyn FnMut(&FoldState)) -> RuleResult;
    /// Returns the state of an id in its own type, unless the id has no event. A large state stays live, if the memory allows.
    fn read_live(&self, id: &str, decode: Decoder) -> RuleResult<Option<Rc<dyn Live>>>;
    /// Declares that the ids which are read from now on may have any earlier state.
    fn may_lag(&self);
    /// Returns the time that the route or handler saw on the clock.
    fn time(&self) -> RuleResult<WallTime>;
    /// Whether the ids of the fold are keys.
    fn are_keys(&self) -> bool;
}

/// The earlier states and event times that a simulated run keeps for its rules.
#[derive(Debug, Default)]
pub(in crate::invariants) struct History {
    /// By declaration and id.
    states: BTreeMap<usize, BTreeMap<String, Versions>>,
    times: BTreeMap<EventId, WallTime>,
}

/// Each state of an id, with the position of the event that produced it.
type Versions = Vec<(Position, FoldState)>;

impl History {
    pub(in crate::invariants) fn record_state(
        &mut self,
        index: usize,
        id: &str,
        position: Position,
        state: &FoldState,
    ) {
        let states = self.states.entry(index).or_default().entry(id.to_owned()).or_default();
        if states.last().is_none_or(|(_, last)| !state.is_unchanged_from(last)) {
            states.push((position, state.clone()));
        }
    }

    pub(in crate::invariants) fn record_time(&mut self, event: &Event) {
        self.times.insert(event.id.clone(), event.time);
    }

    /// A handler's clock shows the time of the event that it handles.
    pub(in crate::invariants) fn time_of_cause(&self, event: &Event) -> Option<WallTime> {
        self.times.get(event.causation.as_ref()?).copied()
    }
}

/// The calls of one rule for one event or request.
pub(super) struct Search<'a> {
    pub(super) index: usize,
    pub(super) declaration: &'a Declaration,
    pub(super) window: Window,
    pub(super) time: Option<WallTime>,
    pub(super) history: Option<&'a History>,
    pub(super) memory: RefCell<&'a mut dyn Memory>,
    pub(super) progress: Progress,
}

#[derive(Default)]
pub(super) struct Progress {
    choices: RefCell<Choices>,
    is_lagging: Cell<bool>,
    /// Set if the rule has asked for something unknown.
    unknown: Cell<Option<Skip>>,
}

/// The state chosen for each id.
#[derive(Default)]
struct Choices {
    /// In the order of their first lookups.
    list: Vec<Choice>,
    /// The index of each id in `list`.
    indices: BTreeMap<Rc<str>, usize>,
}

struct Choice {
    id: Rc<str>,
    /// How many newer states are skipped, out of the `count` states that fit the window.
    age: usize,
    count: usize,
}

/// What a search has found.
pub(super) struct Finding {
    /// If the rule holds for no choice, this is its result for the newest states.
    pub(super) result: RuleResult,
    pub(super) skip: Option<Skip>,
    /// The ids that the rule has read with the newest states.
    pub(super) lookups: Vec<Lookup>,
}

impl Search<'_> {
    pub(super) fn run(&self, rule: impl Fn(&dyn States) -> RuleResult) -> Finding {
        let Progress { choices, is_lagging, unknown } = &self.progress;
        let mut result = rule(self);
        let ids: Vec<String> = choices.borrow().list.iter().map(|choice| String::from(&*choice.id)).collect();
        let has_lagged = is_lagging.get();
        let mut tries = 1;
        while result.is_err() && unknown.get().is_none() && self.choose_next() {
            tries += 1;
            is_lagging.set(false);
            if tries > TRIES_MAX {
                unknown.set(Some(Skip::TooManyStates));
            } else if rule(self).is_ok() {
                result = Ok(());
            }
        }
        let knows_earlier_states = self.history.is_some() && self.window.first_if_lagging.is_some();
        let lacks_history = result.is_err() && has_lagged && !knows_earlier_states;
        let skip = unknown.get().or(lacks_history.then_some(Skip::FormerState));
        choices.take();
        let lookups = ids.into_iter().map(|id| self.newest(id, result.is_err())).collect();
        Finding { result, skip, lookups }
    }

    /// Advances the choices like an odometer. The ids after the one that changes are chosen again, as the rule may read others.
    fn choose_next(&self) -> bool {
        let Choices { list, indices } = &mut *self.progress.choices.borrow_mut();
        while let Some(exhausted) = list.pop_if(|choice| choice.age + 1 == choice.count) {
            indices.remove(&exhausted.id);
        }
        list.last_mut().map(|choice| choice.age += 1).is_some()
    }

    /// Looks up the newest state of an id. The state is copied only `with_state`, since only a violation needs it.
    fn newest(&self, id: String, with_state: bool) -> Lookup {
        let mut lookup = Lookup { id, state: None };
        if with_state {
            drop(self.read(&lookup.id, &mut |state| lookup.state = Some(state.beginning(&mut { SHOWN_VALUES_MAX }))));
        }
        lookup
    }

    /// Returns how many of an id's newest states are skipped in this try. Registers the id if this is its first lookup.
    fn age_of(&self, id: &str, count: usize) -> usize {
        let Choices { list, indices } = &mut *self.progress.choices.borrow_mut();
        if let Some(index) = indices.get(id) {
            return list[*index].age;
        }
        let id = Rc::from(id);
        indices.insert(Rc::clone(&id), list.len());
        list.push(Choice { id, age: 0, count });
        0
    }

    /// Passes the JSON of an id's state to `take`, or else returns its live state. Does neither if the id has no event.
    fn look_up(&self, id: &str, take: &mut dyn FnMut(&FoldState)) -> RuleResult<Option<Rc<dyn Live>>> {
        let mut memory = self.memory.borrow_mut();
        let not_judged = memory.find(self.index, id).and_then(|entry| entry.not_judged.as_ref());
        if not_judged.is_some_and(|why| why.position <= self.window.last) {
            self.age_of(id, 1);
            return Err(self.skip(Skip::IdNotJudged));
        }
        if let Some(history) = self.history {
            let states = history.states.get(&self.index).and_then(|all| all.get(id)).map_or(&[][..], Vec::as_slice);
            let Window { first, last, first_if_lagging } = self.window;
            let first = if self.progress.is_lagging.get() { first_if_lagging.unwrap_or_default() } else { first };
            // The number of states that the id has had by each end of the window. Any number between them may be chosen.
            let [fewest, most] = [first, last].map(|end| states.partition_point(|(at, _)| *at <= end));
            let known = &states[..most - self.age_of(id, most - fewest + 1)];
            known.last().into_iter().for_each(|(_, state)| take(state));
            return Ok(None);
        }
        // Without a history there is one choice. The call only registers the lookup.
        self.age_of(id, 1);
        if let Some(live) = memory.live_states().and_then(|all| all.0.get(&(self.index, id.to_owned()))) {
            return Ok(Some(Rc::clone(live)));
        }
        if let Some(entry) = memory.find(self.index, id).filter(|entry| entry.position > Position::ZERO) {
            // A state that has just been loaded is whole.
            if matches!(&self.declaration.logic, Logic::Fold(fold) if fold.splits_states()) {
                entry.state.split();
            }
            take(&entry.state);
        }
        Ok(None)
    }

    fn skip(&self, why: Skip) -> Objection {
        self.progress.unknown.set(Some(why));
        why.into()
    }
}

impl States for Search<'_> {
    fn read(&self, id: &str, take: &mut dyn FnMut(&FoldState)) -> RuleResult {
        if let Some(live) = self.look_up(id, take)? {
            take(&(*live).to_json()?.into());
        }
        Ok(())
    }

    fn read_live(&self, id: &str, decode: Decoder) -> RuleResult<Option<Rc<dyn Live>>> {
        let mut found = None;
        let live = self.look_up(id, &mut |state| found = Some((decode(state), state.is_large())))?;
        let Some((decoded, is_large)) = found else { return Ok(live) };
        let decoded = decoded?;
        if is_large
            && self.history.is_none()
            && let Some(all) = self.memory.borrow_mut().live_states()
        {
            all.0.insert((self.index, id.to_owned()), Rc::clone(&decoded));
        }
        Ok(Some(decoded))
    }

    fn may_lag(&self) {
        self.progress.is_lagging.set(true);
    }

    fn time(&self) -> RuleResult<WallTime> {
        self.time.ok_or_else(|| self.skip(Skip::UnknownTime))
    }

    fn are_keys(&self) -> bool {
        self.declaration.by.is_none()
    }
}
