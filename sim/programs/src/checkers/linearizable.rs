//! Searches for an order of the accesses to a register in which each takes effect between its start and its end.
//!
//! The search goes through the history once, and tracks the states in which the register can be. An access takes effect as late
//! as it can: when it ends, or just before another ends. An *open* access has no end, and can take effect at any later time.
//! So a state that has used fewer open accesses is as good as one that has used more, and the latter is dropped.
//!
//! With many open accesses and few values, too many states remain. So two cheaper searches come first. A *lenient* one lets each
//! open access take effect any number of times: if it finds no order, there is none. The other keeps only a few states: any
//! order that it finds is valid.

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
    /// It takes effect by this step, or never.
    Optional(u64),
    /// It takes effect at any time, or never.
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
    /// No order exists for the history up to the end of the access with this index.
    NoOrder(usize),
    OutOfSteps,
}

/// One possible linearization of the history so far. All lists are sorted.
#[derive(Debug, Clone, Default)]
struct State {
    value: u32,
    /// The writes and the reads in flight that have already taken effect.
    writes: Vec<usize>,
    reads: Vec<usize>,
    /// The effects of the open accesses that have taken effect.
    used: Vec<Effect>,
}

impl State {
    fn has_applied(&self, access: usize) -> bool {
        self.writes.contains(&access) || self.reads.contains(&access)
    }

    /// Whether this state allows every continuation that `other` does. Both must have the same value and writes.
    fn covers(&self, other: &Self) -> bool {
        is_subset(&other.reads, &self.reads) && is_subset(&self.used, &other.used)
    }
}

/// Whether the sorted list `whole` contains each item of `part`, at least as often.
fn is_subset<T: PartialEq>(part: &[T], whole: &[T]) -> bool {
    let mut rest = whole.iter();
    part.len() <= whole.len() && part.iter().all(|item| rest.any(|other| other == item))
}

fn insert_sorted<T: Ord>(sorted: &mut Vec<T>, item: T) {
    sorted.insert(sorted.partition_point(|other| *other < item), item);
}

/// A set of states of which none covers another, grouped by value and writes.
#[derive(Default)]
struct States(BTreeMap<(u32, Vec<usize>), Vec<State>>);

/// A series of searches that share one budget of steps.
pub(super) struct Search {
    steps_left: u64,
    /// At most `width` states with equal value and writes are kept. `was_truncated` says whether any had to be dropped.
    width: usize,
    was_truncated: bool,
}

/// The widths that are tried one after the other.
const WIDTHS: [usize; 3] = [4, 64, usize::MAX];

/// The accesses that have begun and not ended.
struct InFlight<'a> {
    accesses: &'a [Access],
    /// The indices of those that have an end.
    ending: BTreeSet<usize>,
    /// The number of open accesses with each effect.
    open: BTreeMap<Effect, usize>,
    /// Whether open accesses may take effect any number of times.
    is_lenient: bool,
}

impl Search {
    pub(super) fn with_budget(steps: u64) -> Self {
        Self { steps_left: steps, width: usize::MAX, was_truncated: false }
    }

    pub(super) fn run(&mut self, accesses: &[Access]) -> Result<(), Stop> {
        self.width = usize::MAX;
        // The lenient search suffices if it finds no order, or if no access is open.
        let mut found = self.pass(accesses, true);
        if found.is_ok() && accesses.iter().any(|access| access.need.end().is_none()) {
            for width in WIDTHS {
                self.width = width;
                self.was_truncated = false;
                found = self.pass(accesses, false);
                let may_have_missed_order = self.was_truncated && matches!(found, Err(Stop::NoOrder(_)));
                if !may_have_missed_order {
                    break;
                }
            }
        }
        found
    }

    fn pass(&mut self, accesses: &[Access], is_lenient: bool) -> Result<(), Stop> {
        let is_relevant = |it: &Access| it.effect.leaves.is_some() || matches!(it.need, Need::Done(_));
        let all = accesses.iter().enumerate().filter(|(_, access)| is_relevant(access));
        let ends = all.clone().filter_map(|(n, access)| Some((access.need.end()?, n)));
        // The start and the end of each access, as (step, index).
        let mut moments: Vec<(u64, usize)> = all.map(|(n, access)| (access.began, n)).chain(ends).collect();
        moments.sort_unstable();
        self.spend(accesses.len())?;
        let mut in_flight = InFlight { accesses, ending: BTreeSet::new(), open: BTreeMap::new(), is_lenient };
        let mut states = vec![State::default()];
        for (step, n) in moments {
            match accesses[n] {
                Access { need: Need::Open, effect, .. } => *in_flight.open.entry(effect).or_default() += 1,
                Access { began, .. } if began == step => drop(in_flight.ending.insert(n)),
                _ => {
                    states = self.end_access(n, states, &in_flight)?;
                    in_flight.ending.remove(&n);
                }
            }
        }
        Ok(())
    }

    /// Returns the states that are possible after `access` has ended.
    fn end_access(&mut self, access: usize, before: Vec<State>, in_flight: &InFlight<'_>) -> Result<Vec<State>, Stop> {
        let useful = in_flight.useful();
        let is_optional = matches!(in_flight.accesses[access].need, Need::Optional(_));
        self.spend(in_flight.open.len())?;
        let (mut seen, mut after) = (States::default(), States::default());
        // Apply further writes until the access has taken effect. If it is optional, the initial states may also skip it.
        let mut queue: VecDeque<(State, bool)> = before.into_iter().map(|state| (state, is_optional)).collect();
        while let Some((mut state, may_skip)) = queue.pop_front() {
            in_flight.apply_reads(&mut state);
            if state.has_applied(access) {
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
                queue.extend(in_flight.successors(&state, &useful).map(|next| (next, false)));
            }
        }
        let after: Vec<State> = after.0.into_values().flatten().collect();
        if after.is_empty() { Err(Stop::NoOrder(access)) } else { Ok(after) }
    }

    /// Adds a state unless another covers it. Returns whether it was added.
    fn add(&mut self, states: &mut States, state: &State) -> Result<bool, Stop> {
        /// Creating and looking up a state costs as much as this many comparisons.
        const COST: usize = 150;
        let alike = states.0.entry((state.value, state.writes.clone())).or_default();
        self.spend(COST + alike.len())?;
        if !alike.iter().any(|other| other.covers(state)) {
            alike.retain(|other| !state.covers(other));
            let index = alike.partition_point(|other| other.used.len() <= state.used.len());
            alike.insert(index, state.clone());
            self.was_truncated |= alike.len() > self.width;
            alike.truncate(self.width);
            return Ok(index < self.width);
        }
        Ok(false)
    }

    fn spend(&mut self, steps: usize) -> Result<(), Stop> {
        self.steps_left = self.steps_left.checked_sub(steps as u64).ok_or(Stop::OutOfSteps)?;
        Ok(())
    }
}

impl InFlight<'_> {
    /// Applies every read in flight that matches the state's value. That never harms another access.
    fn apply_reads(&self, state: &mut State) {
        let fitting = Effect { needs: Some(state.value), leaves: None };
        for n in self.ending.iter().filter(|n| self.accesses[**n].effect == fitting) {
            if !state.reads.contains(n) {
                insert_sorted(&mut state.reads, *n);
            }
        }
    }

    /// The effects of open accesses that lead, directly or through others, to a value that an access in flight needs.
    fn useful(&self) -> Vec<Effect> {
        let mut needed: BTreeSet<u32> = self.ending.iter().filter_map(|n| self.accesses[*n].effect.needs).collect();
        loop {
            let leads_there = |effect: &Effect| effect.leaves.is_some_and(|value| needed.contains(&value));
            let useful: Vec<Effect> = self.open.keys().copied().filter(leads_there).collect();
            let before = needed.len();
            needed.extend(useful.iter().filter_map(|effect| effect.needs));
            if needed.len() == before {
                return useful;
            }
        }
    }

    /// The states after one more write or cas.
    fn successors(&self, state: &State, useful: &[Effect]) -> impl Iterator<Item = State> {
        let after = |effect: Effect| {
            let value = effect.leaves.filter(|_| effect.needs.is_none_or(|needed| needed == state.value))?;
            Some(State { value, ..state.clone() })
        };
        let ending = self.ending.iter().filter(|n| !state.writes.contains(n)).filter_map(move |n| {
            let mut next = after(self.accesses[*n].effect)?;
            insert_sorted(&mut next.writes, *n);
            Some(next)
        });
        let is_left = |effect: Effect| {
            self.open.get(&effect).is_some_and(|all| *all > state.used.iter().filter(|it| **it == effect).count())
        };
        // An open cas is used before an open write of the same value, since the write can do later what the cas can, and more.
        let is_best =
            move |effect: Effect| effect.needs.is_some() || !is_left(Effect { needs: Some(state.value), ..effect });
        let open =
            useful.iter().copied().filter(move |it| it.leaves != Some(state.value) && is_left(*it) && is_best(*it));
        ending.chain(open.filter_map(move |effect| {
            let mut next = after(effect)?;
            if !self.is_lenient {
                insert_sorted(&mut next.used, effect);
            }
            Some(next)
        }))
    }
}
