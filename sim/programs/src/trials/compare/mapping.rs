//! Maps each identifier of a trial to the baseline's identifier for the same object, for each kind of object.
//!
//! They differ since PostgreSQL skips 32 ids after a crash, a rolled-back insert skips one, and racing requests swap theirs.
//! Objects are matched by their content, or else by the order in which they were created.

use std::collections::{BTreeMap, BTreeSet};

use dacapo_harness::plans::plan::{FieldPath, FieldScope};

use crate::script::{
    tree::{Detail, Node},
    words::is_number,
};

/// Among objects with equal content, each may match those that were created at most this many positions before or after it.
const TIE_DISTANCE_MAX: usize = 3;

/// An identifier in the trial, and one in the baseline.
pub(super) type Pair = (String, String);

/// A kind of object, identified by the location that issues its identifiers.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Kind {
    pub(super) evidence: Evidence,
    pub(super) scope: FieldScope,
    pub(super) path: FieldPath,
    /// The word that precedes the identifiers in a text, or the place of their flow.
    pub(super) after: String,
}

/// How it is known that a value is an identifier.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Evidence {
    Catalogue,
    Provider,
    Flow,
    Hint,
}

#[derive(Default)]
pub(super) struct Pairs {
    /// The pairs that name the same object.
    pub(super) same: BTreeSet<Pair>,
    /// The pairs that name objects which are otherwise indistinguishable.
    pub(super) tied: BTreeSet<Pair>,
}

/// An identifier, and two digests of the record that it names: `content` omits identifiers, and `outline` omits numbers.
pub(super) struct Object {
    id: String,
    content: u64,
    outline: u64,
}

/// Collects the pairs of each kind.
#[derive(Default)]
pub(super) struct Kinds(pub(super) BTreeMap<Kind, Pairs>);

#[derive(Default)]
pub(super) struct Mapping {
    pub(super) kinds: Kinds,
    /// All pairs of unequal identifiers that name the same object, each with the kinds that have it.
    pub(super) moved: BTreeMap<Pair, Vec<Kind>>,
    /// The tied pairs of all kinds.
    pub(super) tied: BTreeSet<Pair>,
    /// The moved identifiers that are not numbers.
    pub(super) words: BTreeSet<String>,
}

impl Object {
    pub(super) fn new(id: &str, record: &Node) -> Self {
        let [content, outline] = [Detail::WithoutIdentifiers, Detail::WithoutNumbers].map(|it| record.digest(it));
        Self { id: id.to_owned(), content, outline }
    }
}

impl Kinds {
    /// Pairs the identifiers that were taken out of two trees.
    pub(super) fn add_trees(&mut self, evidence: Evidence, scope: &FieldScope, trees: &[Node; 2]) {
        let [own, mut baseline] = trees.each_ref().map(|tree| {
            let mut objects = BTreeMap::new();
            collect_objects(tree, &mut Vec::new(), &mut objects);
            objects
        });
        for (spot, own) in own {
            if let Some(baseline) = baseline.remove(&spot) {
                let kind = Kind { evidence, scope: scope.clone(), path: spot.0, after: spot.1 };
                self.0.entry(kind).or_default().add([own, baseline]);
            }
        }
    }

    pub(super) fn finish(self) -> Mapping {
        let mut mapping = Mapping::default();
        for (kind, pairs) in &self.0 {
            // A database may use an id again, and a provider answers a repeated call with a new one.
            let is_certain = matches!(kind.evidence, Evidence::Catalogue | Evidence::Provider);
            let trusted = if is_certain { pairs.same.iter().collect() } else { pairs.one_to_one() };
            for pair in trusted.into_iter().filter(|(own, baseline)| own != baseline) {
                mapping.moved.entry(pair.clone()).or_default().push(kind.clone());
                mapping.words.extend([&pair.0, &pair.1].into_iter().filter(|id| !is_number(id)).cloned());
            }
            mapping.tied.extend(pairs.tied.iter().cloned());
        }
        Mapping { kinds: self, ..mapping }
    }
}

impl Mapping {
    pub(super) fn is_identity(&self) -> bool {
        self.moved.is_empty() && self.tied.is_empty()
    }

    /// Whether two objects have each other's identifiers.
    pub(super) fn is_swap(&self, (own, baseline): &Pair) -> bool {
        self.moved.contains_key(&(baseline.clone(), own.clone()))
    }

    /// The numbers that name a different object in each run because one run skipped some. Only kinds with this `evidence` count.
    pub(super) fn skipped(&self, evidence: &[Evidence]) -> BTreeSet<u64> {
        let mut numbers = BTreeSet::new();
        for (pair, kinds) in &self.moved {
            if !self.is_swap(pair) && kinds.iter().any(|kind| evidence.contains(&kind.evidence)) {
                numbers.extend([&pair.0, &pair.1].into_iter().filter_map(|id| id.parse::<u64>().ok()));
            }
        }
        numbers
    }
}

impl Pairs {
    /// Pairs the objects of the trial with those of the baseline.
    pub(super) fn add(&mut self, mut objects: [Vec<Object>; 2]) {
        for side in &mut objects {
            // Shorter ids first, so that numbers are in the order of their creation.
            side.sort_by(|one, other| (one.id.len(), &one.id).cmp(&(other.id.len(), &other.id)));
            side.dedup_by(|one, other| one.id == other.id);
        }
        let [own, baseline] = &objects;
        let mut by_content: BTreeMap<u64, [Vec<usize>; 2]> = BTreeMap::new();
        for (side, objects) in objects.iter().enumerate() {
            for (at, object) in objects.iter().enumerate() {
                by_content.entry(object.content).or_default()[side].push(at);
            }
        }
        let pair = |here: usize, there: usize| (own[here].id.clone(), baseline[there].id.clone());
        // Content that mentions renumbered objects matches only in part, and then by chance.
        let is_complete = by_content.values().all(|[own, baseline]| own.len() == baseline.len());
        // If the outlines agree position by position, the objects are paired in that order instead.
        if !is_complete && own.iter().map(|it| it.outline).eq(baseline.iter().map(|it| it.outline)) {
            return self.same.extend((0..own.len()).map(|at| pair(at, at)));
        }
        // Among objects of equal content, the nth of one side is the same as the nth of the other, and is tied with its neighbours.
        let (mut own_left, mut baseline_left) = (Vec::new(), Vec::new());
        for [heres, theres] in by_content.into_values() {
            for (nth, here) in heres.iter().enumerate() {
                let near = theres.iter().enumerate().take(nth + TIE_DISTANCE_MAX + 1);
                for (other, there) in near.skip(nth.saturating_sub(TIE_DISTANCE_MAX)) {
                    let pairs = if other == nth { &mut self.same } else { &mut self.tied };
                    pairs.insert(pair(*here, *there));
                }
            }
            own_left.extend(heres.iter().skip(theres.len()).map(|at| (own[*at].outline, *at)));
            baseline_left.extend(theres.iter().skip(heres.len()).map(|at| (baseline[*at].outline, *at)));
        }
        // What is left over is paired by outline, and then by order.
        if own_left.len() == baseline_left.len() {
            own_left.sort_unstable();
            baseline_left.sort_unstable();
            self.same.extend(own_left.into_iter().zip(baseline_left).map(|(here, there)| pair(here.1, there.1)));
        }
    }

    /// The pairs of which neither identifier is in another pair.
    fn one_to_one(&self) -> Vec<&Pair> {
        let mut uses: BTreeMap<&str, [usize; 2]> = BTreeMap::new();
        for (own, baseline) in &self.same {
            uses.entry(own).or_default()[0] += 1;
            uses.entry(baseline).or_default()[1] += 1;
        }
        self.same
            .iter()
            .filter(|(own, baseline)| uses[own.as_str()][0] == 1 && uses[baseline.as_str()][1] == 1)
            .collect()
    }
}

/// Collects the identifiers in a tree, by their path and the word before them. The record of each is the parent of its leaf.
fn collect_objects(node: &Node, path: &mut FieldPath, all: &mut BTreeMap<(FieldPath, String), Vec<Object>>) {
    let mut record = None;
    for (step, child) in node.children() {
        path.push(step.clone());
        if let Node::Leaf(leaf) = child {
            for (after, id) in &leaf.issued {
                let record = record.get_or_insert_with(|| Object::new("", node));
                all.entry((path.clone(), after.clone())).or_default().push(Object { id: id.clone(), ..*record });
            }
        }
        collect_objects(child, path, all);
        path.pop();
    }
}
