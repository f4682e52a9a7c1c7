//! The search for an order of the accesses to a register in which each takes effect between its begin and its end.
//!
//! It goes through the history once, and keeps the states in which the register can be. An access takes effect as late as
//! it can: when it ends, or just before one that does. An access without an end can take effect at any later time, so a state
//! that has used fewer of those is as good as one that has used more, and the latter is dropped.
//!
//! With many such accesses and few values, too many states are still left. So two cheaper searches come first. One lets each
//! of them take effect any number of times: if it finds no order, there is none. The other keeps only a few states: an order
//! that it finds is one.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

/// What an access does: a read needs a value, a write leaves one, and a cas does both.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Effect {
    pub(super) needs: Option<u32>,
    pub(super) leaves: Option<u32>,
}

/// Whether an access has to take effect, and by which step.
#[derive(Debug, Clone, Copy)]
pub(super) enum Need {
    Done(u64),
    /// By this step or never.
    Optional(u64),
    /// At any time or never.
    Open,
}

impl Need {
    pub(super) fn end(self) -> Option<u64> {
        match self {
            Self::Done(end) | Self::Optional(end) => Some(end),
            Self::Open => None,
        }
    }

    pub(super) fn optional(self) -> Self {
        self.end().map_or(Self::Open, Self::Optional)
    }
}

#[derive(Debug, Clone, Copy)]
pub(super) struct Access {
    pub(super) effect: Effect,
    pub(super) began: u64,
    pub(super) need: Need,
}

/// Why no order was found.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Stop {
    /// There is none for the history up to the end of this access.
    NoOrder(usize),
    OutOfSteps,
}

/// One way in which the history so far can have gone. All lists are sorted.
#[derive(Debug, Clone, Default)]
struct State {
    value: u32,
    /// The accesses under way that have taken effect.
    writes: Vec<usize>,
    reads: Vec<usize>,
    /// The effects of the accesses without an end that have taken effect.
    used: Vec<Effect>,
}

impl State {
    fn has(&self, access: usize) -> bool {
        self.writes.contains(&access) || self.reads.contains(&access)
    }

    /// Whether it can go on in each way in which another with the same value and writes can.
    fn covers(&self, other: &Self) -> bool {
        is_within(&other.reads, &self.reads) && is_within(&self.used, &other.used)
    }
}

/// Whether a sorted list has each item of another, and as often.
fn is_within<T: PartialEq>(part: &[T], whole: &[T]) -> bool {
    let mut rest = whole.iter();
    part.len() <= whole.len() && part.iter().all(|item| rest.any(|other| other == item))
}

fn insert<T: Ord>(sorted: &mut Vec<T>, item: T) {
    sorted.insert(sorted.partition_point(|other| *other < item), item);
}

/// States of which none covers another, by value and writes.
#[derive(Default)]
struct States(BTreeMap<(u32, Vec<usize>), Vec<State>>);

/// Searches that share a number of steps.
pub(super) struct Search {
    steps_left: u64,
    /// How many states with the same value and writes are kept, and whether any had to go for that.
    width: usize,
    was_narrow: bool,
}

/// The widths that are tried one after the other.
const WIDTHS: [usize; 3] = [4, 64, usize::MAX];

/// The accesses that have begun and not ended.
struct UnderWay<'a> {
    accesses: &'a [Access],
    ending: BTreeSet<usize>,
    /// How many of those without an end have each effect.
    open: BTreeMap<Effect, usize>,
    /// They may take effect any number of times.
    is_lenient: bool,
}

impl Search {
    pub(super) fn within(steps: u64) -> Self {
        Self { steps_left: steps, width: usize::MAX, was_narrow: false }
    }

    pub(super) fn run(&mut self, accesses: &[Access]) -> Result<(), Stop> {
        self.width = usize::MAX;
        let mut found = self.pass(accesses, true);
        if found.is_ok() && accesses.iter().any(|access| access.need.end().is_none()) {
            for width in WIDTHS {
                (self.width, self.was_narrow) = (width, false);
                found = self.pass(accesses, false);
                if !(self.was_narrow && matches!(found, Err(Stop::NoOrder(_)))) {
                    break;
                }
            }
        }
        found
    }

    fn pass(&mut self, accesses: &[Access], is_lenient: bool) -> Result<(), Stop> {
        let says_something = |it: &Access| it.effect.leaves.is_some() || matches!(it.need, Need::Done(_));
        let all = accesses.iter().enumerate().filter(|(_, access)| says_something(access));
        let ends = all.clone().filter_map(|(n, access)| Some((access.need.end()?, n)));
        let mut moments: Vec<(u64, usize)> = all.map(|(n, access)| (access.began, n)).chain(ends).collect();
        moments.sort_unstable();
        self.spend(accesses.len())?;
        let mut under_way = UnderWay { accesses, ending: BTreeSet::new(), open: BTreeMap::new(), is_lenient };
        let mut states = vec![State::default()];
        for (step, n) in moments {
            match accesses[n] {
                Access { need: Need::Open, effect, .. } => *under_way.open.entry(effect).or_default() += 1,
                Access { began, .. } if began == step => drop(under_way.ending.insert(n)),
                _ => {
                    states = self.end(n, states, &under_way)?;
                    under_way.ending.remove(&n);
                }
            }
        }
        Ok(())
    }

    /// The states after the end of an access.
    fn end(&mut self, access: usize, before: Vec<State>, under_way: &UnderWay<'_>) -> Result<Vec<State>, Stop> {
        let (useful, is_optional) = (under_way.useful(), matches!(under_way.accesses[access].need, Need::Optional(_)));
        self.spend(under_way.open.len())?;
        let (mut seen, mut after) = (States::default(), States::default());
        let mut queue: VecDeque<(State, bool)> = before.into_iter().map(|state| (state, is_optional)).collect();
        while let Some((mut state, may_skip)) = queue.pop_front() {
            under_way.read(&mut state);
            if state.has(access) {
                state.writes.retain(|other| *other != access);
                state.reads.retain(|other| *other != access);
                self.add(&mut after, &state)?;
                continue;
            }
            if may_skip {
                self.add(&mut after, &state)?;
            }
            if self.add(&mut seen, &state)? {
                self.spend(useful.len())?;
                queue.extend(under_way.next(&state, &useful).map(|next| (next, false)));
            }
        }
        let after: Vec<State> = after.0.into_values().flatten().collect();
        if after.is_empty() { Err(Stop::NoOrder(access)) } else { Ok(after) }
    }

    /// Adds a state unless another covers it, and says whether it did.
    fn add(&mut self, states: &mut States, state: &State) -> Result<bool, Stop> {
        /// Making and finding a state takes as long as so many comparisons.
        const COST: usize = 150;
        let alike = states.0.entry((state.value, state.writes.clone())).or_default();
        self.spend(COST + alike.len())?;
        if !alike.iter().any(|other| other.covers(state)) {
            alike.retain(|other| !state.covers(other));
            let place = alike.partition_point(|other| other.used.len() <= state.used.len());
            alike.insert(place, state.clone());
            self.was_narrow |= alike.len() > self.width;
            alike.truncate(self.width);
            return Ok(place < self.width);
        }
        Ok(false)
    }

    fn spend(&mut self, steps: usize) -> Result<(), Stop> {
        self.steps_left = self.steps_left.checked_sub(steps as u64).ok_or(Stop::OutOfSteps)?;
        Ok(())
    }
}

impl UnderWay<'_> {
    /// Lets each read take effect that can. That harms no other access.
    fn read(&self, state: &mut State) {
        let fitting = Effect { needs: Some(state.value), leaves: None };
        for n in self.ending.iter().filter(|n| self.accesses[**n].effect == fitting) {
            if !state.reads.contains(n) {
                insert(&mut state.reads, *n);
            }
        }
    }

    /// The effects without an end that lead to a value which an access under way needs.
    fn useful(&self) -> Vec<Effect> {
        let mut needed: BTreeSet<u32> = self.ending.iter().filter_map(|n| self.accesses[*n].effect.needs).collect();
        loop {
            let leads_there = |effect: &Effect| effect.leaves.is_some_and(|value| needed.contains(&value));
            let (useful, before): (Vec<Effect>, _) =
                (self.open.keys().copied().filter(leads_there).collect(), needed.len());
            needed.extend(useful.iter().filter_map(|effect| effect.needs));
            if needed.len() == before {
                return useful;
            }
        }
    }

    /// The states after one more write or cas.
    fn next(&self, state: &State, useful: &[Effect]) -> impl Iterator<Item = State> {
        let after = |effect: Effect| {
            let value = effect.leaves.filter(|_| effect.needs.is_none_or(|needed| needed == state.value))?;
            Some(State { value, ..state.clone() })
        };
        let ending = self.ending.iter().filter(|n| !state.writes.contains(n)).filter_map(move |n| {
            let mut next = after(self.accesses[*n].effect)?;
            insert(&mut next.writes, *n);
            Some(next)
        });
        let is_left = |effect: Effect| {
            self.open.get(&effect).is_some_and(|all| *all > state.used.iter().filter(|it| **it == effect).count())
        };
        // A write can do later what the cas can, and more.
        let is_best =
            move |effect: Effect| effect.needs.is_some() || !is_left(Effect { needs: Some(state.value), ..effect });
        let open =
            useful.iter().copied().filter(move |it| it.leaves != Some(state.value) && is_left(*it) && is_best(*it));
        ending.chain(open.filter_map(move |effect| {
            let mut next = after(effect)?;
            if !self.is_lenient {
                insert(&mut next.used, effect);
            }
            Some(next)
        }))
    }
}
