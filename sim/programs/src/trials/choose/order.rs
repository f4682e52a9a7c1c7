//! The order of the trials of one route.
//!
//! Trials come in lists, such as all holds for one rival. Each list begins with the trial likeliest to find a bug. The lists
//! take turns (round robin). All lists of one [`Tier`] end before those of the next begin.

use std::{collections::BTreeMap, sync::Arc};

use dacapo_harness::{
    Fault,
    plans::plan::{Aim, Circumstance, Hold, Trial},
    runs::judging::ledger::Reason,
};

use crate::trials::circumstances::Proposal;

/// A trial that has no seed yet. Many drafts share their requests, and so their baselines.
#[derive(Debug, Clone)]
pub(super) struct Draft {
    pub(super) trial: Arc<Trial>,
    pub(super) form: Form,
}

/// What a trial does to the requests under test.
#[derive(Debug, Clone)]
pub(super) enum Form {
    /// A race by timing alone. Holds the number of its schedule.
    Timing(usize),
    Aim(Aim),
    Crash(Fault),
    Circumstance {
        circumstance: Circumstance,
        faults: Vec<Fault>,
        lasting_us: Option<u64>,
    },
}

/// The priority of a list of trials.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Tier {
    Likely,
    Later,
    Last,
}

/// Lists of trials.
#[derive(Debug, Default)]
pub(super) struct Drafts {
    pub(super) lists: Vec<(Tier, Vec<Draft>)>,
    /// How many trials were beyond the limit of their list.
    pub(super) omitted_count: usize,
    /// Why a rival has no trial. `None` also if the only reason is that there is no step to hold.
    pub(super) why_none: Option<Reason>,
}

/// A queue that interleaves the items of several lists, round robin within each tier.
#[derive(Debug)]
pub(super) struct Queue<T> {
    /// The key is the tier, the turn, and the number of the list.
    items: BTreeMap<(Tier, usize, usize), T>,
    list_count: usize,
    /// The turn of the last item that was taken. A list that is added joins in this turn.
    turn: usize,
}

impl From<Hold> for Form {
    fn from(hold: Hold) -> Self {
        Self::Aim(Aim::Hold(hold))
    }
}

impl From<Proposal> for Draft {
    fn from(Proposal { trial, circumstance, faults, lasting_us }: Proposal) -> Self {
        Self { trial: Arc::new(trial), form: Form::Circumstance { circumstance, faults, lasting_us } }
    }
}

impl Drafts {
    pub(super) fn add(&mut self, tier: Tier, trial: &Arc<Trial>, forms: impl IntoIterator<Item: Into<Form>>) {
        let draft = |form| Draft { trial: Arc::clone(trial), form };
        self.lists.push((tier, forms.into_iter().map(Into::into).map(draft).collect()));
    }

    /// Returns the first `limit` items, and counts the others as omitted.
    pub(super) fn at_most<T>(&mut self, limit: usize, mut items: Vec<T>) -> Vec<T> {
        self.omitted_count += items.len().saturating_sub(limit);
        items.truncate(limit);
        items
    }

    /// Returns all trials, list after list.
    pub(super) fn into_all(self) -> impl Iterator<Item = Draft> {
        self.lists.into_iter().flat_map(|(_, list)| list)
    }

    /// Takes the first trial of the first list that has one.
    pub(super) fn take_first(&mut self) -> Option<Draft> {
        self.lists.iter_mut().find(|(_, list)| !list.is_empty()).map(|(_, list)| list.remove(0))
    }
}

impl<T> Default for Queue<T> {
    fn default() -> Self {
        Self { items: BTreeMap::new(), list_count: 0, turn: 0 }
    }
}

impl<T> Queue<T> {
    pub(super) fn add(&mut self, tier: Tier, list: impl IntoIterator<Item = T>) {
        self.list_count += 1;
        for (turn, item) in (self.turn..).zip(list) {
            self.items.insert((tier, turn, self.list_count), item);
        }
    }

    pub(super) fn pop(&mut self) -> Option<T> {
        let ((_, turn, _), item) = self.items.pop_first()?;
        self.turn = turn;
        Some(item)
    }

    pub(super) fn items(&self) -> impl Iterator<Item = &T> {
        self.items.values()
    }
}
