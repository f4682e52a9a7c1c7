//! Builds the flow map of a log: a graph whose nodes are event types, and whose arrows show what causes what.
//!
//! * Bookkeeping events have no node. A timer is an arrow from the step that has set it to the type that it appends.
//! * A *read model* is a service that takes events and publishes none, or a reader that the bus has recorded.
//! * A step of a declared workflow that has no cause gets an arrow from the step before it.
//! * Parked events, and violated or stuck cases, are counted however old they are. All other counts are of the part that was read.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use dacapo_backends::Standing;
use dacapo_check::{Selection, Snapshot, State};
use dacapo_core::{
    Event, EventType, Position,
    bookkeeping::is_bookkeeping,
    store::{Query, StoreError, Taken},
    streams::{READINGS_NOTED, Readings},
    timer,
    unordered::Unordered,
};
use dacapo_picture::words::{count, grouped};

use crate::{
    log::{Log, LogError},
    progress::{Progress, beginning, called, ending, step_name},
    workflows::{Part, WorkflowCounts},
};

/// A map shows at most this many types: first those with a problem, then the commonest.
const TYPES_MAX: usize = 120;
/// A map shows at most this many arrows between types, the commonest. Each is routed around all others.
const ARROWS_MAX: usize = 240;
const READ_MODELS_MAX: usize = 20;
/// A read model that follows more types than this gets no arrows, since they would hide the flow.
const READ_ARROWS_MAX: usize = 8;
/// The events of at most this many parked lanes are looked up. Each needs a read.
const PARKED_MAX: usize = 200;
/// A node lists at most this many names of services.
const NAMES_MAX: usize = 12;

/// The types that each reader follows.
pub(crate) type Readers = BTreeMap<String, BTreeSet<EventType>>;

/// A type of events, or a read model.
#[derive(Debug, Default)]
pub(crate) struct Node {
    pub(crate) name: String,
    pub(crate) is_read_model: bool,
    /// The number of events of a type, or the number of types that a read model follows.
    pub(crate) count: u64,
    pub(crate) sources: BTreeSet<String>,
    pub(crate) takers: BTreeSet<String>,
    waiting: u64,
    failing: u64,
    parked: u64,
    ended: u64,
    stuck: u64,
    violated: u64,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum ArrowKind {
    /// The one event has caused the other.
    Cause,
    /// The one event's step has set the timer that appends the other.
    Timer,
    /// The one precedes the other in a declared workflow, and is not its cause.
    Order,
    /// A read model follows the type.
    Read,
}

/// An arrow between two indices of nodes.
#[derive(Debug)]
pub(crate) struct Arrow {
    pub(crate) from: usize,
    pub(crate) to: usize,
    pub(crate) kind: ArrowKind,
    pub(crate) count: u64,
}

#[derive(Debug)]
pub(crate) struct Flow {
    pub(crate) nodes: Vec<Node>,
    /// The commonest first.
    pub(crate) arrows: Vec<Arrow>,
    /// Whether a limit has left nodes or arrows out.
    pub(crate) is_capped: bool,
}

impl Node {
    /// Describes who publishes the type, and who takes it.
    pub(crate) fn services(&self) -> String {
        if self.is_read_model {
            return format!("read model of {}", count(self.count, "type", "types"));
        }
        let takers = if self.takers.is_empty() { "nobody".to_owned() } else { join_names(&self.takers) };
        format!("{} → {takers}", join_names(&self.sources))
    }

    /// Returns a CSS class and a label for each count of events that wait or end here, the worst first.
    pub(crate) fn badges(&self) -> Vec<(&'static str, String)> {
        let all = [
            ("bad", self.parked, "parked"),
            ("bad", self.failing, "failing"),
            ("bad", self.violated, "violated"),
            ("bad", self.stuck, "stuck"),
            ("warn", self.waiting, "waiting"),
            ("good", self.ended, "ended"),
        ];
        let present = all.into_iter().filter(|(_, number, _)| *number > 0);
        present.map(|(class, number, word)| (class, format!("{} {word}", grouped(number)))).collect()
    }

    pub(crate) fn has_problem(&self) -> bool {
        self.parked + self.failing + self.stuck + self.violated > 0
    }

    pub(crate) fn is_untaken(&self) -> bool {
        !self.is_read_model && self.takers.is_empty()
    }

    /// Describes the node, with a line for each fact.
    pub(crate) fn lines(&self) -> Vec<String> {
        let mut lines = vec![step_name(&self.name), self.services()];
        if !self.is_read_model {
            lines.push(count(self.count, "event", "events"));
        }
        lines.extend(self.badges().into_iter().map(|(_, words)| words));
        lines
    }
}

impl Flow {
    /// Builds the map. `readers` are those that a running bus knows.
    pub(crate) fn build(
        log: &mut Log,
        standing: &Standing,
        cases: &WorkflowCounts,
        readers: Readers,
        declared: Option<&Snapshot<'_>>,
    ) -> Result<Self, LogError> {
        let mut counts = Counts::default();
        counts.add_events(cases);
        match declared {
            Some(snapshot) => {
                counts.add_order(cases, snapshot)?;
                counts.add_cases(cases.part, snapshot)?;
            }
            None => counts.add_endings(cases),
        }
        counts.add_older_parked(log, standing, cases)?;
        let read_models = read_models(log, standing, &counts, readers)?;
        let mut flow = counts.into_flow(standing);
        flow.is_capped |= read_models.len() > READ_MODELS_MAX;
        for (name, types) in read_models.into_iter().take(READ_MODELS_MAX) {
            flow.add_read_model(name, &types);
        }
        Ok(flow)
    }

    /// Returns the caption that says, in an exported file, which part of the log the map shows.
    pub(crate) fn caption(&self, part: Part) -> String {
        format!("{part}{}", if self.is_capped { "; without the rarest types and arrows" } else { "" })
    }

    fn add_read_model(&mut self, name: String, types: &BTreeSet<EventType>) {
        let (to, mut arrows) = (self.nodes.len(), Vec::new());
        for (from, node) in self.nodes.iter_mut().enumerate() {
            if !node.is_read_model && types.contains(node.name.as_str()) {
                node.takers.insert(name.clone());
                arrows.push(Arrow { from, to, kind: ArrowKind::Read, count: 0 });
            }
        }
        if arrows.is_empty() {
            return;
        }
        self.nodes.push(Node { name, is_read_model: true, count: arrows.len() as u64, ..Node::default() });
        if arrows.len() <= READ_ARROWS_MAX {
            self.arrows.extend(arrows);
        }
    }
}

#[derive(Default)]
struct Counts {
    nodes: BTreeMap<EventType, Node>,
    arrows: BTreeMap<(EventType, EventType, ArrowKind), u64>,
}

impl Counts {
    /// Returns the node of a type, and adds the source of `published_as` to its publishers.
    fn node(&mut self, event_type: &EventType, published_as: &Event) -> &mut Node {
        let node = self.nodes.entry(event_type.clone()).or_default();
        if !node.sources.contains(published_as.source.as_str()) {
            node.sources.insert(published_as.source.to_string());
        }
        node
    }

    fn add_events(&mut self, cases: &WorkflowCounts) {
        // For each event id: the type at which the arrows to its effects begin, and their kind.
        let mut origins: Unordered<&str, (&EventType, ArrowKind)> = Unordered::default();
        // A step is the events that were written together. A timer without a cause is drawn from the beginning of its step.
        for step in cases.events.chunk_by(|one, next| one.correlation == next.correlation && one.time == next.time) {
            let first = beginning(step);
            for event in step {
                let origin = event.causation.as_ref().and_then(|cause| origins.get(cause.as_str())).copied();
                if event.event_type.as_str() == timer::SET {
                    let from = origin.map_or(&first.event_type, |(from, _)| from);
                    origins.insert(event.id.as_str(), (from, ArrowKind::Timer));
                    self.add_timer(cases, event, from);
                } else if !is_bookkeeping(&event.event_type) {
                    origins.insert(event.id.as_str(), (&event.event_type, ArrowKind::Cause));
                    self.add_event(cases, event, origin);
                } else if let Some(origin) = origin {
                    // The event has no node, so the arrows to its effects begin where its own would.
                    origins.insert(event.id.as_str(), origin);
                }
            }
        }
    }

    fn add_event(&mut self, cases: &WorkflowCounts, event: &Event, origin: Option<(&EventType, ArrowKind)>) {
        let node = self.node(&event.event_type, event);
        node.count += 1;
        match cases.obstacles.at(event).map(|obstacle| obstacle.progress) {
            Some(Progress::Parked) => node.parked += 1,
            Some(Progress::Failing) => node.failing += 1,
            Some(_) => node.waiting += 1,
            None => {}
        }
        if let Some((from, kind)) = origin {
            *self.arrows.entry((from.clone(), event.event_type.clone(), kind)).or_default() += 1;
        }
    }

    /// Puts a waiting timer on the map, even if no timer of its type has fired yet.
    fn add_timer(&mut self, cases: &WorkflowCounts, request: &Arc<Event>, from: &EventType) {
        if let Some(obstacle) = cases.obstacles.at(request)
            && let Some((event_type, _)) = obstacle.timer()
        {
            self.node(&event_type, request).waiting += 1;
            self.arrows.entry((from.clone(), event_type, ArrowKind::Timer)).or_default();
        }
    }

    /// Counts where the completed workflows have ended. This is for logs without declarations.
    fn add_endings(&mut self, cases: &WorkflowCounts) {
        for (_, row) in cases.rows().filter(|(_, row)| row.progress == Progress::Completed) {
            for workflow in &row.workflows {
                let last = ending(&workflow.events).pop().unwrap_or(&workflow.events[0]);
                if let Some(node) = self.nodes.get_mut(&last.event_type) {
                    node.ended += 1;
                }
            }
        }
    }

    /// Adds an arrow to each step of a declared workflow that has no cause, from the step before it.
    fn add_order(&mut self, cases: &WorkflowCounts, snapshot: &Snapshot<'_>) -> Result<(), LogError> {
        // Two workflows may have the same pair of events.
        let mut pairs = BTreeSet::new();
        for (workflow, row) in snapshot.rules.list().iter().zip(snapshot.rows()?) {
            if workflow.steps().is_none() || row.mistake.is_some() {
                continue;
            }
            let mut last_steps: Unordered<String, &Event> = Unordered::default();
            for event in &cases.events {
                for id in workflow.ids_of(event) {
                    let Some(last) = last_steps.insert(id, event) else { continue };
                    if event.causation.is_none() && pairs.insert((last.position, event.position)) {
                        *self
                            .arrows
                            .entry((last.event_type.clone(), event.event_type.clone(), ArrowKind::Order))
                            .or_default() += 1;
                    }
                }
            }
        }
        Ok(())
    }

    /// Counts the declared cases at their last step: the violated and stuck ones of the whole log, and the ended ones of `part`.
    fn add_cases(&mut self, part: Part, snapshot: &Snapshot<'_>) -> Result<(), LogError> {
        let (after, before) = (Position(part.first.0.saturating_sub(1)), Some(part.last.next()));
        let ended = snapshot.variants(Selection { after, before, ..Selection::default() }, &[State::Satisfied])?;
        for variant in snapshot.variants(Selection::default(), &[State::Violated, State::Stuck])?.iter().chain(&ended) {
            let Some(last) = snapshot.path(variant)?.steps.pop() else { continue };
            let node = self.nodes.entry(last).or_default();
            match variant.state {
                State::Violated => node.violated += variant.count,
                State::Stuck => node.stuck += variant.count,
                _ => node.ended += variant.count,
            }
        }
        Ok(())
    }

    fn add_older_parked(
        &mut self,
        log: &mut Log,
        standing: &Standing,
        cases: &WorkflowCounts,
    ) -> Result<(), StoreError> {
        for lane in standing.lanes.iter().filter(|lane| lane.parked.is_some()).take(PARKED_MAX) {
            if let Some(event) = log.first_open(lane)?.filter(|event| !cases.part.contains(event.position)) {
                self.node(&event.event_type, &event).parked += 1;
            }
        }
        Ok(())
    }

    fn into_flow(self, standing: &Standing) -> Flow {
        let is_capped = self.nodes.len() > TYPES_MAX || self.arrows.len() > ARROWS_MAX;
        let mut kept: Vec<_> = self.nodes.into_iter().collect();
        kept.sort_by_key(|(_, node)| Reverse((node.has_problem(), node.count)));
        kept.truncate(TYPES_MAX);
        kept.sort_by_key(|(_, node)| Reverse(node.count));
        let (mut nodes, mut indices) = (Vec::new(), BTreeMap::new());
        for (event_type, node) in kept {
            let takers = standing.services.iter().filter(|service| Taken::find(&service.types, &event_type).is_some());
            let takers = takers.map(|service| service.name.to_string()).collect();
            nodes.push(Node { name: event_type.to_string(), takers, ..node });
            indices.insert(event_type, nodes.len() - 1);
        }
        let mut arrows = Vec::new();
        for ((from, to, kind), count) in self.arrows {
            if let (Some(&from), Some(&to)) = (indices.get(&from), indices.get(&to)) {
                arrows.push(Arrow { from, to, kind, count });
            }
        }
        arrows.sort_by_key(|arrow| Reverse(arrow.count));
        arrows.truncate(ARROWS_MAX);
        Flow { nodes, arrows, is_capped }
    }
}

/// Returns the read models with their types: the readers in `all`, those that the log has recorded, and services.
fn read_models(log: &mut Log, standing: &Standing, counts: &Counts, mut all: Readers) -> Result<Readers, StoreError> {
    let newest = Query { types: vec![EventType::of(READINGS_NOTED)], newest_first: true, limit: 1, ..Query::default() };
    let mut readings = Readings::default();
    for noted in log.ask(&newest)?.events {
        readings.apply(&noted);
    }
    for reading in readings.all() {
        all.entry(reading.reader.clone()).or_default().insert(reading.event_type.clone());
    }
    let publishers: BTreeSet<&str> = counts.nodes.values().flat_map(|node| &node.sources).map(String::as_str).collect();
    for service in &standing.services {
        let mut types = all.remove(&format!("service {}", service.name)).unwrap_or_default();
        if publishers.contains(service.name.as_str()) {
            // It reads the types that it takes to rebuild its states.
            types.retain(|event_type| Taken::find(&service.types, event_type).is_none());
        } else {
            types.extend(service.types.iter().map(|taken| taken.event_type.clone()));
        }
        // The events of calls do not make a read model.
        types.retain(|event_type| called(event_type.as_str()).is_none());
        if !types.is_empty() {
            all.insert(service.name.to_string(), types);
        }
    }
    Ok(all)
}

pub(crate) fn join_names(names: &BTreeSet<String>) -> String {
    let mut shown: Vec<&str> = names.iter().take(NAMES_MAX).map(String::as_str).collect();
    if names.len() > NAMES_MAX {
        shown.push("…");
    }
    shown.join(", ")
}
