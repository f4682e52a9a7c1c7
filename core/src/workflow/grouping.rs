//! Groups steps into workflows. Only causes, correlations and whole keys are evidence; no name is interpreted.
//!
//! * A key is *shared*, as an account or a product is, if three correlations write one type on it, or two that
//!   [may be about](super::main_key) different keys. If that happens on many keys of a type, every key with that type is shared.
//! * Any other key belongs to the workflow that wrote it first, with all its later steps. So a cancellation joins its order, and
//!   a job that expires many orders gives each its own step.
//! * A step on a shared or new key belongs to its cause, or else to its correlation.
//! * A workflow that writes on the keys of exactly one other is part of that one, as a payment is of its order.

use std::collections::{BTreeMap, BTreeSet};

use super::{StepKind, Steps, Variant, main_key::RequestKeys};
use crate::{EventType, Key, unordered::Unordered};

/// A key is shared from this many correlations on. Two with one type on a key may be a request and its repetition.
const SHARING_WRITERS_MIN: usize = 3;

/// All keys with a type count as shared if at least one in this many is. Fewer are treated as accidents.
const SHARED_ONE_IN: usize = 10;

/// The requests of one order or sign-up, and all that they caused.
#[derive(Debug, Clone, Default)]
#[non_exhaustive]
pub struct Workflow {
    /// Indices into [`Steps::all`], ascending. There is at least one.
    pub steps: Vec<usize>,
    /// The types of its waiting timers, and of its calls without a response.
    pub waits_for: BTreeSet<EventType>,
    /// It began before the stretch that was read, so its variant lacks steps.
    pub is_partial: bool,
}

/// A union-find structure: disjoint sets of the numbers below a bound. Each set is identified by its lowest member.
#[derive(Debug)]
pub struct Partition(Vec<usize>);

impl Partition {
    /// Puts each number in a set of its own.
    pub fn new(bound: usize) -> Self {
        Self((0..bound).collect())
    }

    /// The lowest member of a number's set.
    pub fn find(&mut self, mut member: usize) -> usize {
        while self.0[member] != member {
            self.0[member] = self.0[self.0[member]];
            member = self.0[member];
        }
        member
    }

    /// Unites the sets of two numbers.
    pub fn join(&mut self, one: usize, other: usize) {
        let (one, other) = (self.find(one), self.find(other));
        self.0[one.max(other)] = one.min(other);
    }
}

/// The correlations that wrote one type on one key, by their first steps.
#[derive(Default)]
struct Writers {
    roots: Vec<usize>,
    is_shared: bool,
}

impl Steps {
    /// The workflows, in the order of their beginnings. Each step is in exactly one.
    pub fn workflows(&self) -> Vec<Workflow> {
        let shared = self.shared_keys();
        let (mut sets, owners) = self.partition(&shared);
        let mut is_answered = vec![false; self.all().len()];
        for step in self.all() {
            if let (StepKind::Response(_), Some(call)) = (step.kind, step.cause) {
                is_answered[call] = true;
            }
        }
        let mut workflows: BTreeMap<usize, Workflow> = BTreeMap::new();
        for (index, step) in self.all().iter().enumerate() {
            let workflow = workflows.entry(sets.find(index)).or_default();
            // If its first step is on a key of its own whose earlier events were not read, the workflow began before them.
            let began_earlier = !shared.contains_key(&&step.key) && self.read_from_start.get(&step.key) == Some(&false);
            workflow.is_partial |= step.lacks_cause || (began_earlier && workflow.steps.is_empty());
            workflow.steps.push(index);
            if step.kind == StepKind::Call && !is_answered[index] {
                workflow.waits_for.insert(step.event_type.clone());
            }
        }
        for (id, timer) in self.timers.sorted() {
            if let Some(step) = owners.get(&&id.key).copied().or(timer.cause) {
                workflows.entry(sets.find(step)).or_default().waits_for.insert(timer.event_type.clone());
            }
        }
        workflows.into_values().collect()
    }

    /// The variant of one of its workflows.
    pub fn variant(&self, workflow: &Workflow) -> Variant {
        Variant::of(self.all(), workflow, self.key_of(workflow))
    }

    /// The key that one of its workflows is about. Of other workflows only the timers count, so that alike workflows agree.
    pub fn key_of(&self, workflow: &Workflow) -> &Key {
        let all = self.all();
        RequestKeys::among(self, workflow.steps.iter().map(|index| &all[*index])).main_key(workflow.steps[0])
    }

    /// The steps of each workflow, and the first step of each key that is not shared.
    fn partition(&self, shared: &Unordered<&Key, ()>) -> (Partition, Unordered<&Key, usize>) {
        let mut sets = Partition::new(self.all().len());
        let mut owners: Unordered<&Key, usize> = Unordered::default();
        // For each workflow, the other workflows on whose keys it has written.
        let mut written_to: BTreeMap<usize, BTreeSet<usize>> = BTreeMap::new();
        for (index, step) in self.all().iter().enumerate() {
            // A step's `root` is the first step of its correlation.
            let origin = step.cause.unwrap_or(step.root);
            let owner = if shared.contains_key(&&step.key) { index } else { *owners.entry(&step.key).or_insert(index) };
            let is_on_shared_or_new_key = owner == index;
            sets.join(index, if is_on_shared_or_new_key { origin } else { owner });
            let (writer, written) = (sets.find(origin), sets.find(index));
            // A step without a cause counts only if its request began a workflow. A batch that begins on an older key may be a
            // job, whose keys have nothing to do with each other.
            if writer != written && (step.cause.is_some() || writer == step.root) {
                written_to.entry(writer).or_default().insert(written);
            }
        }
        for (writer, others) in written_to {
            if let (1, Some(other)) = (others.len(), others.first()) {
                sets.join(writer, *other);
            }
        }
        (sets, owners)
    }

    fn shared_keys(&self) -> Unordered<&Key, ()> {
        let steps = self.all();
        let requests = RequestKeys::among(self, steps.iter());
        let differ =
            |one: usize, other: usize| one != other && requests.may_be_about(one).ne(requests.may_be_about(other));
        let mut all_writers: Unordered<(&Key, &EventType), Writers> = Unordered::default();
        // For each type: the number of keys that have it, and how many of those are shared.
        let mut keys_of_type: Unordered<&EventType, (usize, usize)> = Unordered::default();
        let mut shared = Unordered::default();
        // All calls to one external service have one type, so that type is no evidence.
        for step in steps.iter().filter(|step| step.kind != StepKind::Call) {
            let writers = all_writers.entry((&step.key, &step.event_type)).or_default();
            if writers.is_shared || writers.roots.contains(&step.root) {
                continue;
            }
            let (keys, sharing) = keys_of_type.entry(&step.event_type).or_default();
            *keys += usize::from(writers.roots.is_empty());
            writers.roots.push(step.root);
            if writers.roots.len() >= SHARING_WRITERS_MIN || differ(writers.roots[0], step.root) {
                writers.is_shared = true;
                *sharing += 1;
                shared.insert(&step.key, ());
            }
        }
        for step in steps {
            if keys_of_type.get(&&step.event_type).is_some_and(|(keys, sharing)| sharing * SHARED_ONE_IN >= *keys) {
                shared.insert(&step.key, ());
            }
        }
        shared
    }
}
