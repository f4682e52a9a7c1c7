//! The lines in which rails show a graph: each effect below its cause.
//!
//! * A branch with a marked event is open, and comes before its siblings. Other large branches are closed.
//! * Equal siblings are one line, but for the first marked ones.
//! * The middle of a long way down is folded. The way to a wrong event is kept short, so that it is on the first screen.
//! * A small graph is shown whole. Whatever is hidden is counted, and opens at the position of its first event.

use std::{
    cell::OnceCell,
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
};

use dacapo_core::{Position, digest::digest_of};

use super::{Graph, stretches::Stretch};
use crate::tree;

const SMALL_EVENTS_MAX: usize = 20;
/// So many equal siblings become one line.
const EQUALS_MIN: usize = 3;
/// A branch of so many lines is open by itself.
const OPEN_LINES_MAX: usize = 12;
/// The siblings, or the events of a long way, that are shown before a fold.
const PAGE: usize = 50;
const LINES_MAX: usize = 600;

/// Why an event has to be seen. The greatest comes first.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) enum Mark {
    #[default]
    None,
    /// It waits, or matches a filter.
    Notable,
    Wrong,
    Selected,
}

/// Events are named by their indices.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Line {
    /// `branch` is how many events follow from it and whether they are shown, if they can be closed.
    Event { index: usize, branch: Option<(usize, bool)> },
    /// Equal siblings, with the way down from the first. If it is open, they follow it.
    Equals { way: Vec<usize>, siblings: usize, events: usize, is_open: bool },
    /// Further siblings, or the middle of a long way.
    Fold { first: usize, events: usize, is_repeat: bool },
    /// What does not fit on a page.
    Rest,
}

/// An event with all that follows from it.
#[derive(Clone, Default)]
struct Branch {
    /// The most marked first.
    effects: Vec<usize>,
    events: usize,
    /// Those that it takes if it is open.
    lines: usize,
    /// The greatest of its events.
    mark: Mark,
    /// Equal branches have the same one.
    digest: u64,
    /// The effect that has all that matters of it, and for how many events the way goes on like that.
    way: Option<(usize, usize)>,
}

pub(crate) struct Branches<'a> {
    graph: &'a Graph,
    all: Vec<Branch>,
    stretches: OnceCell<BTreeMap<usize, Stretch>>,
    open: &'a BTreeSet<Position>,
    closed: &'a BTreeSet<Position>,
}

enum Task {
    /// `ahead` events of its way are shown before a fold.
    Visit {
        index: usize,
        ahead: Option<usize>,
    },
    Put(Line),
}

impl<'a> Branches<'a> {
    pub(crate) fn of(
        graph: &'a Graph,
        marks: &[Mark],
        open: &'a BTreeSet<Position>,
        closed: &'a BTreeSet<Position>,
    ) -> Self {
        let mut branches =
            Self { graph, all: vec![Branch::default(); marks.len()], stretches: OnceCell::new(), open, closed };
        for (index, _) in tree::order(graph).into_iter().rev() {
            branches.all[index] = branches.branch(index, marks[index]);
        }
        branches
    }

    /// Each line comes with the line of its cause.
    pub(crate) fn lines(&self) -> Vec<(Line, Option<usize>)> {
        let (mut lines, mut tasks) = (Vec::new(), Vec::new());
        tasks.extend(self.siblings(&self.sorted(self.graph.roots()), None).into_iter().rev().map(|task| (task, None)));
        while let Some((task, cause)) = tasks.pop() {
            let (line, below) = match task {
                _ if lines.len() == LINES_MAX => return [lines, vec![(Line::Rest, None)]].concat(),
                Task::Put(line) => (line, Vec::new()),
                Task::Visit { index, ahead } => self.visit(index, ahead),
            };
            tasks.extend(below.into_iter().rev().map(|task| (task, Some(lines.len()))));
            lines.push((line, cause));
        }
        lines
    }

    fn branch(&self, index: usize, own: Mark) -> Branch {
        let mut effects = self.graph.effects(index);
        // An effect without a branch closes a circle.
        effects.retain(|effect| self.all[*effect].events > 0);
        let effects = self.sorted(effects);
        let below = || effects.iter().map(|effect| &self.all[*effect]);
        let events = 1 + below().map(|branch| branch.events).sum::<usize>();
        let lines_of =
            |equals: &Vec<usize>| if equals.len() < EQUALS_MIN { equals.len() * self.all[equals[0]].lines } else { 1 };
        let shape = below().map(|branch| branch.digest).fold(0, u64::wrapping_add);
        let main = effects.iter().copied().max_by_key(|effect| (self.all[*effect].mark, self.all[*effect].events));
        let is_way = |main: &usize| match below().filter(|branch| branch.mark > Mark::None).count() {
            0 => self.all[*main].events + OPEN_LINES_MAX >= events,
            marked => marked == 1,
        };
        let way = main.filter(|main| own == Mark::None && is_way(main));
        Branch {
            events,
            lines: 1 + self.classes(&effects).iter().map(lines_of).sum::<usize>(),
            mark: below().map(|branch| branch.mark).fold(own, Mark::max),
            digest: digest_of(shape, &(self.graph.nodes()[index].name(usize::MAX), own)),
            way: way.map(|main| (main, 1 + self.all[main].way.map_or(0, |(_, length)| length))),
            effects,
        }
    }

    fn sorted(&self, mut siblings: Vec<usize>) -> Vec<usize> {
        siblings.sort_by_key(|index| Reverse(self.all[*index].mark));
        siblings
    }

    /// The equal ones together, in the order of the first of each.
    fn classes(&self, siblings: &[usize]) -> Vec<Vec<usize>> {
        let (mut classes, mut places) = (Vec::<Vec<usize>>::new(), BTreeMap::new());
        for &index in siblings {
            let place = *places.entry(self.all[index].digest).or_insert(classes.len());
            classes.resize_with(classes.len().max(place + 1), Vec::new);
            classes[place].push(index);
        }
        classes
    }

    fn visit(&self, index: usize, ahead: Option<usize>) -> (Line, Vec<Task>) {
        let branch = &self.all[index];
        // Of a way, so many events are shown at each end.
        let (first, last) = if branch.mark >= Mark::Wrong { (1, 1) } else { (8, 4) };
        let length = branch.way.map_or(0, |(_, length)| length);
        let is_long = ahead == Some(0) && length > 2 * last && !self.is_small();
        if is_long && !self.is_opened(index) {
            let way = std::iter::successors(Some(index), |at| Some(self.all[*at].way?.0)).take(length - last + 1);
            // What breaks a repetition is worth a look, unless something is known to be wrong.
            let stretch = (branch.mark < Mark::Wrong)
                .then(|| self.stretches.get_or_init(|| self.graph.stretches()).get(&index))
                .flatten();
            let end = way.clone().find(|at| stretch.is_some_and(|it| it.next == *at)).or(way.last()).unwrap_or(index);
            let fold =
                Line::Fold { first: index, events: branch.events - self.all[end].events, is_repeat: stretch.is_some() };
            return (fold, vec![Task::Visit { index: end, ahead: Some(first) }]);
        }
        let is_root = self.graph.cause(index).is_none() && self.all.len() == branch.events;
        let is_wanted = branch.mark > Mark::None || branch.lines <= OPEN_LINES_MAX || ahead.is_some() || is_root;
        let is_open =
            (is_wanted || self.is_small() || self.is_opened(index)) && !self.closed.contains(&self.position(index));
        let can_close = branch.events > 2 && (ahead.is_none() || branch.effects.len() > 1);
        let line = Line::Event { index, branch: (can_close || !is_open).then_some((branch.events - 1, is_open)) };
        let ahead = if is_long { PAGE } else { ahead.unwrap_or(first) }.saturating_sub(1);
        let way = branch.way.map(|(next, _)| (next, ahead));
        (line, if is_open { self.siblings(&branch.effects, way) } else { Vec::new() })
    }

    /// `way` is the sibling on which a way goes on, and how many of its events are shown before a fold.
    fn siblings(&self, siblings: &[usize], way: Option<(usize, usize)>) -> Vec<Task> {
        let visit = |index: &usize| Task::Visit {
            index: *index,
            ahead: way.filter(|(next, _)| next == index).map(|(_, ahead)| ahead),
        };
        if self.is_small() {
            return siblings.iter().map(visit).collect();
        }
        let (mut tasks, mut left) = (Vec::new(), siblings.iter().map(|index| self.all[*index].events).sum::<usize>());
        for class in self.classes(siblings) {
            let Branch { mark, events, .. } = self.all[class[0]];
            let singles = if mark >= Mark::Wrong { EQUALS_MIN } else { usize::from(mark == Mark::Notable) };
            for (place, index) in class.iter().enumerate() {
                if !tasks.is_empty() && tasks.len().is_multiple_of(PAGE) && !self.is_opened(*index) {
                    tasks.push(Task::Put(Line::Fold { first: *index, events: left, is_repeat: false }));
                    return tasks;
                }
                let equals = class.len() - place;
                if place == singles && equals >= EQUALS_MIN {
                    let way = std::iter::successors(Some(*index), |at| self.all[*at].effects.first().copied());
                    let (way, is_open) = (way.take(OPEN_LINES_MAX).collect(), self.is_opened(*index));
                    tasks.push(Task::Put(Line::Equals { way, siblings: equals, events: equals * events, is_open }));
                    if !is_open {
                        left -= equals * events;
                        break;
                    }
                }
                tasks.push(visit(index));
                left -= events;
            }
        }
        tasks
    }

    fn is_small(&self) -> bool {
        self.all.len() <= SMALL_EVENTS_MAX
    }

    fn is_opened(&self, index: usize) -> bool {
        self.open.contains(&self.position(index))
    }

    fn position(&self, index: usize) -> Position {
        self.graph.nodes()[index].event.position
    }
}
