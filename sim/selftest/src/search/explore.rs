//! Explores all states. It goes breadth first, so that the first violation has a shortest path. When there are too many states
//! to store, it continues depth first from there.

use std::{
    collections::{BTreeSet, VecDeque},
    panic::{AssertUnwindSafe, catch_unwind},
    sync::Arc,
};

use dacapo_properties::Violation;

use super::{
    heal::heal,
    scope::Scope,
    step::{Step, Taken},
    story::PathStep,
    world::{Outcomes, World},
};

/// The most states that the frontier may hold. Beyond that, the search continues depth first, which stores only one path.
const FRONTIER_MAX: usize = 20_000;

/// The number of transitions between two checks of whether to continue.
const CHECK_EVERY: u64 = 4_096;

/// The progress of a search.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Standing {
    /// Distinct states.
    pub states: u64,
    /// Choices taken from them, each with all its outcomes.
    pub transitions: u64,
    /// The longest path to a state when it was first seen.
    pub deepest: usize,
    /// The path length up to which every state was seen on a shortest path.
    pub breadth: usize,
    /// Runs in which the faults ended at a quiet state, to check that all work completes.
    pub healed: u64,
}

/// How a search ended.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum SearchEnd {
    /// Every state within the scope was seen.
    Complete,
    /// This many states were seen, and there are more.
    Bounded(u64),
    /// The caller asked it to end.
    Interrupted,
    /// A property was violated.
    Found(Box<Finding>),
}

/// A violation, and the path to it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Finding {
    /// What is broken.
    pub violation: Violation,
    /// The choices.
    pub path: Vec<Taken>,
    /// The path in words.
    pub told: Vec<PathStep>,
    /// Whether there is no shorter path.
    pub shortest: bool,
}

/// The result of a search.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Report {
    /// How far it got.
    pub standing: Standing,
    /// How it ended.
    pub ended: SearchEnd,
}

/// How a state was reached: its parent's index, and the indices of the choice and of that choice's outcome.
#[derive(Clone, Copy)]
struct Origin {
    parent: u32,
    choice: u16,
    outcome: u16,
}

struct Search<'a> {
    scope: Arc<Scope>,
    seen: BTreeSet<u64>,
    /// The origin of each state that was seen breadth first, by its index. The first is the initial state.
    origins: Vec<Origin>,
    standing: Standing,
    should_continue: &'a mut dyn FnMut(&Standing) -> bool,
}

/// Why a search ends early. With `Found`, `below` is the path from the state with the index `state` to the violation.
enum Stop {
    Bounded,
    Interrupted,
    Found { state: u32, below: Vec<Taken>, violation: Box<Violation> },
}

/// Explores every state within the scope. It calls `should_continue` now and then, and ends if that returns false.
pub fn search(scope: Scope, should_continue: &mut dyn FnMut(&Standing) -> bool) -> Report {
    let scope = Arc::new(scope);
    let origins = Vec::new();
    let mut search = Search { scope, seen: BTreeSet::new(), origins, standing: Standing::default(), should_continue };
    let ended = match search.walk() {
        Ok(()) => SearchEnd::Complete,
        Err(Stop::Bounded) => SearchEnd::Bounded(search.standing.states),
        Err(Stop::Interrupted) => SearchEnd::Interrupted,
        Err(Stop::Found { state, below, violation }) => {
            // Only the depth-first part finds paths of more than one step below a state.
            let shortest = below.len() <= 1;
            let mut path = search.path_to(state);
            path.extend(below);
            let told = search.describe(&path);
            SearchEnd::Found(Box::new(Finding { violation: *violation, path, told, shortest }))
        }
    };
    Report { standing: search.standing, ended }
}

impl Search<'_> {
    fn begin(&self) -> Result<World, Box<Violation>> {
        World::begin(&self.scope)
    }

    fn walk(&mut self) -> Result<(), Stop> {
        let world = self.begin().map_err(|violation| Stop::Found { state: 0, below: Vec::new(), violation })?;
        self.origins.push(Origin { parent: 0, choice: 0, outcome: 0 });
        self.seen.insert(world.digest());
        self.standing.states = 1;
        let mut frontier = VecDeque::from([(0, world)]);
        let mut depth = 0;
        while !frontier.is_empty() && frontier.len() <= FRONTIER_MAX {
            depth += 1;
            for (state, world) in std::mem::take(&mut frontier) {
                self.expand(state, &world, depth, &mut frontier)?;
            }
            self.standing.breadth = depth;
        }
        // The frontier is too large to grow further, so each of its states is explored depth first.
        while let Some((state, world)) = frontier.pop_front() {
            self.descend(state, world, depth)?;
        }
        Ok(())
    }

    /// Takes every choice of a state; new states join the frontier.
    fn expand(
        &mut self,
        state: u32,
        world: &World,
        depth: usize,
        frontier: &mut VecDeque<(u32, World)>,
    ) -> Result<(), Stop> {
        for (choice, step) in world.choices().iter().enumerate() {
            for (outcome, (taken, next)) in self.outcomes_of(world, step)?.into_iter().enumerate() {
                let found = |violation| Stop::Found { state, below: vec![taken.clone()], violation };
                let next = next.map_err(found)?;
                if !self.is_new(&next, depth)? {
                    continue;
                }
                self.check_liveness(&next).map_err(found)?;
                let origin = Origin { parent: state, choice: choice as u16, outcome: outcome as u16 };
                self.origins.push(origin);
                frontier.push_back((self.origins.len() as u32 - 1, next));
            }
        }
        Ok(())
    }

    /// Walks everything below a state, depth first.
    fn descend(&mut self, state: u32, world: World, depth: usize) -> Result<(), Stop> {
        // A state on the current path, with its choices that are left, and the outcomes that are left of the current choice.
        struct Level {
            world: World,
            steps: std::vec::IntoIter<Step>,
            outcomes: <Outcomes as IntoIterator>::IntoIter,
        }
        let level =
            |world: World| Level { steps: world.choices().into_iter(), outcomes: Vec::new().into_iter(), world };
        let mut levels = vec![level(world)];
        // The choices that lead from `state` to the top level.
        let mut below: Vec<Taken> = Vec::new();
        while let Some(top) = levels.last_mut() {
            let Some((taken, next)) = top.outcomes.next() else {
                if let Some(step) = top.steps.next() {
                    top.outcomes = self.outcomes_of(&top.world, &step)?.into_iter();
                } else {
                    levels.pop();
                    below.pop();
                }
                continue;
            };
            below.push(taken);
            let found = |below: &Vec<Taken>, violation| Stop::Found { state, below: below.clone(), violation };
            let next = next.map_err(|violation| found(&below, violation))?;
            if self.is_new(&next, depth + below.len())? {
                self.check_liveness(&next).map_err(|violation| found(&below, violation))?;
                levels.push(level(next));
            } else {
                below.pop();
            }
        }
        Ok(())
    }

    /// Returns all outcomes of a step. A panic of the machine counts as a violation.
    fn outcomes_of(&mut self, world: &World, step: &Step) -> Result<Outcomes, Stop> {
        self.standing.transitions += 1;
        if self.standing.transitions.is_multiple_of(CHECK_EVERY) && !(self.should_continue)(&self.standing) {
            return Err(Stop::Interrupted);
        }
        let taken = catch_unwind(AssertUnwindSafe(|| world.take(step)));
        Ok(taken.unwrap_or_else(|panic| {
            let taken = Taken { step: step.clone(), crash_after: None };
            vec![(taken, Err(Box::new(world.last_line_violation(&panic_text(&*panic)))))]
        }))
    }

    fn is_new(&mut self, world: &World, depth: usize) -> Result<bool, Stop> {
        if !self.seen.insert(world.digest()) {
            return Ok(false);
        }
        self.standing.states += 1;
        self.standing.deepest = self.standing.deepest.max(depth);
        if self.standing.states > self.scope.states_max {
            return Err(Stop::Bounded);
        }
        Ok(true)
    }

    /// Checks that from a *quiet* state, with no store call or frame in flight, all work completes once the faults end,
    /// even if an instance hangs.
    fn check_liveness(&mut self, world: &World) -> Result<(), Box<Violation>> {
        let Some(hung) = ways_to_heal(world) else { return Ok(()) };
        for hung in hung {
            self.standing.healed += 1;
            let mut world = world.clone();
            let healed = catch_unwind(AssertUnwindSafe(|| heal(&mut world, hung)));
            healed.unwrap_or_else(|panic| Err(Box::new(world.last_line_violation(&panic_text(&*panic)))))?;
        }
        Ok(())
    }

    /// The choices that led to a state.
    fn path_to(&self, state: u32) -> Vec<Taken> {
        let mut back = Vec::new();
        let mut at = state;
        while at != 0 {
            let origin = self.origins[at as usize];
            back.push(origin);
            at = origin.parent;
        }
        let mut path = Vec::new();
        let Ok(mut world) = self.begin() else { return path };
        for Origin { choice, outcome, .. } in back.into_iter().rev() {
            let steps = world.choices();
            let outcomes = world.take(&steps[usize::from(choice)]);
            let Some((taken, Ok(next))) = outcomes.into_iter().nth(usize::from(outcome)) else { return path };
            path.push(taken);
            world = next;
        }
        path
    }

    /// Describes the path in words, with the bus's outputs.
    fn describe(&self, path: &[Taken]) -> Vec<PathStep> {
        let Ok(mut world) = self.begin() else { return Vec::new() };
        world.story.start_recording();
        for taken in path {
            let mut story_so_far = world.story.clone();
            story_so_far.begin(&taken.step);
            match catch_unwind(AssertUnwindSafe(|| world.replay(taken))) {
                Ok((next, Ok(()))) => world = next,
                Ok((next, Err(_))) => return next.story.into_steps(),
                Err(_) => return story_so_far.into_steps(),
            }
        }
        if let Some(ways) = ways_to_heal(&world) {
            for hung in ways {
                let mut healing = world.clone();
                let healed = catch_unwind(AssertUnwindSafe(|| heal(&mut healing, hung)));
                if !matches!(healed, Ok(Ok(()))) {
                    return healing.story.into_steps();
                }
            }
        }
        world.story.into_steps()
    }
}

/// The healings to try from this state: each names the instance that hangs meanwhile, if any. `None` if there is none to try.
fn ways_to_heal(world: &World) -> Option<Vec<Option<usize>>> {
    if !world.is_quiet() {
        return None;
    }
    let holds = |index: &usize| world.peers[*index].held.iter().any(|held| !held.stale);
    let holding: Vec<usize> = (0..world.peers.len()).filter(holds).collect();
    // If exactly one instance holds deliveries, it hangs, and another must take them over.
    match holding[..] {
        [] => Some(vec![None]),
        [one] if world.peers.len() > 1 => Some(vec![Some(one)]),
        _ => None,
    }
}

fn panic_text(panic: &(dyn std::any::Any + Send)) -> String {
    let text = panic.downcast_ref::<String>().cloned();
    text.or_else(|| panic.downcast_ref::<&str>().map(|text| (*text).to_owned())).unwrap_or_default()
}
