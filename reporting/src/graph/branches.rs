//! Decides which lines show a graph as a collapsible tree, with each effect below its cause. A *branch* is an event with all
//! that follows from it. A *path* leads down through events of which only one effect matters.
//!
//! * A branch with a marked event is open, and comes before its siblings. Other large branches are closed.
//! * Equal siblings share one line, except for the first marked ones.
//! * The middle of a long path is folded. The path to a wrong event is kept short, so that the event is on the first screen.
//! * A small graph is shown whole. Whatever is hidden is counted, and is opened by the position of its first event.

use std::{
    cell::OnceCell,
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
};

use dacapo_core::{Position, digest::digest_of};

use super::{Graph, stretches::Stretch};
use crate::tree;

const SMALL_EVENTS_MAX: usize = 20;
/// At least this many equal siblings are merged into one line.
const EQUALS_MIN: usize = 3;
/// A branch of at most this many lines is open by default.
const OPEN_LINES_MAX: usize = 12;
/// This many siblings, or events of a long path, are shown before a fold.
const PAGE: usize = 50;
const LINES_MAX: usize = 600;

/// Why an event must be visible. Branches with greater marks are shown first.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) enum Mark {
    #[default]
    None,
    /// It waits, or matches a filter.
    Notable,
    Wrong,
    Selected,
}

/// A line of the tree. Events are named by their indices.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Line {
    /// One event. If its branch can be closed, `branch` has the number of events below it, and whether they are shown.
    Event { index: usize, branch: Option<(usize, bool)> },
    /// Equal siblings, with the path down from the first. If the line is open, the siblings follow it.
    Equals { path: Vec<usize>, siblings: usize, events: usize, is_open: bool },
    /// Further siblings, or the middle of a long path.
    Fold { first: usize, events: usize, is_repeat: bool },
    /// What does not fit on a page.
    Rest,
}

/// An event with all that follows from it.
#[derive(Clone, Default)]
struct Branch {
    /// The direct effects, those with the greatest mark first.
    effects: Vec<usize>,
    events: usize,
    /// The number of lines that the branch takes if it is open.
    lines: usize,
    /// The greatest mark of its events.
    mark: Mark,
    /// A digest of its shape, which equal branches share.
    digest: u64,
    /// If a path goes through this event: the effect on which it continues, and its remaining length.
    path: Option<(usize, usize)>,
}

pub(crate) struct Branches<'a> {
    graph: &'a Graph,
    all: Vec<Branch>,
    stretches: OnceCell<BTreeMap<usize, Stretch>>,
    /// The events that the reader has opened or closed.
    open: &'a BTreeSet<Position>,
    closed: &'a BTreeSet<Position>,
}

enum Task {
    /// Shows an event. `ahead` more events of its path are shown before a fold. It is `None` if no path leads here.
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
            branches.all[index] = branches.build_branch(index, marks[index]);
        }
        branches
    }

    /// Returns the lines, each with the index of the line of its cause.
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

    fn build_branch(&self, index: usize, own: Mark) -> Branch {
        let mut effects = self.graph.effects(index);
        // An effect whose branch is not built yet closes a cycle.
        effects.retain(|effect| self.all[*effect].events > 0);
        let effects = self.sorted(effects);
        let below = || effects.iter().map(|effect| &self.all[*effect]);
        let events = 1 + below().map(|branch| branch.events).sum::<usize>();
        let lines_of =
            |equals: &Vec<usize>| if equals.len() < EQUALS_MIN { equals.len() * self.all[equals[0]].lines } else { 1 };
        let shape = below().map(|branch| branch.digest).fold(0, u64::wrapping_add);
        // A path continues with the effect whose branch has the greatest mark, and then the most events.
        let main = effects.iter().copied().max_by_key(|effect| (self.all[*effect].mark, self.all[*effect].events));
        // Only that effect may matter: the other branches are small together, or it alone has a mark.
        let is_path = |main: &usize| match below().filter(|branch| branch.mark > Mark::None).count() {
            0 => self.all[*main].events + OPEN_LINES_MAX >= events,
            marked => marked == 1,
        };
        let path = main.filter(|main| own == Mark::None && is_path(main));
        Branch {
            events,
            lines: 1 + self.classes(&effects).iter().map(lines_of).sum::<usize>(),
            mark: below().map(|branch| branch.mark).fold(own, Mark::max),
            digest: digest_of(shape, &(self.graph.nodes()[index].name(usize::MAX), own)),
            path: path.map(|main| (main, 1 + self.all[main].path.map_or(0, |(_, length)| length))),
            effects,
        }
    }

    fn sorted(&self, mut siblings: Vec<usize>) -> Vec<usize> {
        siblings.sort_by_key(|index| Reverse(self.all[*index].mark));
        siblings
    }

    /// Groups equal siblings, in the order of the first of each group.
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
        // This many events are shown at the start and at the end of a path.
        let (shown_first, shown_last) = if branch.mark >= Mark::Wrong { (1, 1) } else { (8, 4) };
        let length = branch.path.map_or(0, |(_, length)| length);
        let is_long = ahead == Some(0) && length > 2 * shown_last && !self.is_small();
        if is_long && !self.is_opened(index) {
            let path =
                std::iter::successors(Some(index), |at| Some(self.all[*at].path?.0)).take(length - shown_last + 1);
            // End the fold at the event that breaks a repetition, unless something is known to be wrong.
            let stretch = if branch.mark < Mark::Wrong {
                self.stretches.get_or_init(|| self.graph.stretches()).get(&index)
            } else {
                None
            };
            let end = path.clone().find(|at| stretch.is_some_and(|it| it.next == *at)).or(path.last()).unwrap_or(index);
            let fold =
                Line::Fold { first: index, events: branch.events - self.all[end].events, is_repeat: stretch.is_some() };
            return (fold, vec![Task::Visit { index: end, ahead: Some(shown_first) }]);
        }
        let is_root = self.graph.cause(index).is_none() && self.all.len() == branch.events;
        let is_wanted = branch.mark > Mark::None || branch.lines <= OPEN_LINES_MAX || ahead.is_some() || is_root;
        let is_open =
            (is_wanted || self.is_small() || self.is_opened(index)) && !self.closed.contains(&self.position(index));
        // An event within a path can be closed only where the path branches.
        let can_close = branch.events > 2 && (ahead.is_none() || branch.effects.len() > 1);
        let line = Line::Event { index, branch: (can_close || !is_open).then_some((branch.events - 1, is_open)) };
        // A fold that the reader has opened shows another page of its path.
        let ahead = if is_long { PAGE } else { ahead.unwrap_or(shown_first) }.saturating_sub(1);
        let path = branch.path.map(|(next, _)| (next, ahead));
        (line, if is_open { self.siblings(&branch.effects, path) } else { Vec::new() })
    }

    /// Returns the tasks for siblings. `path` is the one on which a path continues, and how many events it shows before a fold.
    fn siblings(&self, siblings: &[usize], path: Option<(usize, usize)>) -> Vec<Task> {
        let visit = |index: &usize| Task::Visit {
            index: *index,
            ahead: path.filter(|(next, _)| next == index).map(|(_, ahead)| ahead),
        };
        if self.is_small() {
            return siblings.iter().map(visit).collect();
        }
        let mut tasks = Vec::new();
        // The number of events in the branches that have no task yet.
        let mut left = siblings.iter().map(|index| self.all[*index].events).sum::<usize>();
        for class in self.classes(siblings) {
            let Branch { mark, events, .. } = self.all[class[0]];
            // This many of the equal siblings get lines of their own, before the rest share one.
            let singles = if mark >= Mark::Wrong { EQUALS_MIN } else { usize::from(mark == Mark::Notable) };
            for (rank, index) in class.iter().enumerate() {
                let is_page_full = !tasks.is_empty() && tasks.len().is_multiple_of(PAGE);
                if is_page_full && !self.is_opened(*index) {
                    tasks.push(Task::Put(Line::Fold { first: *index, events: left, is_repeat: false }));
                    return tasks;
                }
                let equals = class.len() - rank;
                if rank == singles && equals >= EQUALS_MIN {
                    let path = std::iter::successors(Some(*index), |at| self.all[*at].effects.first().copied());
                    let (path, is_open) = (path.take(OPEN_LINES_MAX).collect(), self.is_opened(*index));
                    tasks.push(Task::Put(Line::Equals { path, siblings: equals, events: equals * events, is_open }));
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
