//! Excuses the values that differ only because they refer to renumbered objects. They get the same label in both trees.
//!
//! | a value that is | is excused by |
//! |---|---|
//! | a reference by the catalogue | the mapping of the column that it refers to |
//! | named by a hint or a flow, a segment of a link, or a label such as `#7` | the mapping of any kind |
//! | a number that the test has chosen, or that changes while its object stays | nothing |
//! | any other number | skipped ids of a kind that no identifier in its own record accounts for |
//!
//! All values at one spot of a tree are excused together or not at all.
//!
//! Side 0 is the trial, and side 1 the baseline. The mapping's pairs are *moved* if one object has different ids in the two runs,
//! and *tied* if objects cannot be told apart. A *swap* is a moved pair whose reverse has moved too.

use std::collections::{BTreeMap, BTreeSet};

use dacapo_harness::plans::plan::{FieldClass, FieldPath, FieldScope, PathStep};

use super::{
    Rules,
    diff::surplus,
    identifiers::{Setting, mentions},
    mapping::{Evidence, Kind, Mapping, Pair},
};
use crate::script::{
    request::is_id_name,
    tree::{Leaf, Node, name_of, replaced},
};

/// A lost or doubled effect changes a count by less than this. So a number that moves with an id over such a gap is that id.
const GAP_MIN: u64 = 16;

/// The comparison of two runs under one mapping.
pub(super) struct Comparison<'a> {
    pub(super) rules: &'a Rules,
    pub(super) mapping: &'a Mapping,
}

/// What a number in a tree is known to be. `Declared` is a reference by the database's catalogue.
#[derive(Clone, Copy, PartialEq)]
enum Meaning<'a> {
    Declared(&'a Kind),
    Reference,
    Quantity,
    Unknown,
}

/// The values that both runs have at one path and after the same word.
#[derive(Default)]
struct Spot {
    values: [Vec<String>; 2],
    /// For each value of the trial, how many identifiers in its own record equal it.
    equal_identifiers: BTreeMap<String, usize>,
}

/// For each run, the labels of its values.
type Labels = [BTreeMap<String, usize>; 2];

impl Comparison<'_> {
    /// Gives equal labels to the values that refer to the same object. `declared` has the kind that each foreign key refers to.
    pub(super) fn relabel(&self, scope: &FieldScope, declared: &BTreeMap<FieldPath, Kind>, trees: &mut [Node; 2]) {
        if self.mapping.is_identity() {
            return;
        }
        let [own, mut baseline] = trees.each_mut().map(Node::leaves);
        for (path, own) in own {
            let Some(baseline) = baseline.remove(&path) else { continue };
            let leaves = [own, baseline];
            let mut labels = BTreeMap::new();
            for ((after, setting), spot) in self.spots(&leaves) {
                let meaning = match declared.get(&path) {
                    Some(kind) => Meaning::Declared(kind),
                    None => self.meaning(scope, &path, &after, setting),
                };
                labels.insert((after, setting), self.labels(scope, meaning, &spot));
            }
            for (side, leaves) in leaves.into_iter().enumerate() {
                for leaf in leaves.into_iter().filter(|leaf| !leaf.is_noise) {
                    let mut replacements = Vec::new();
                    for mention in mentions(&leaf.text, &self.mapping.words) {
                        let label = labels[&(mention.after.to_owned(), mention.setting)][side].get(mention.value);
                        replacements.extend(label.map(|label| (mention.range, format!("\0{label}\0"))));
                    }
                    leaf.relabelled = Some(replaced(&leaf.text, &replacements));
                }
            }
        }
    }

    fn spots(&self, leaves: &[Vec<&mut Leaf>; 2]) -> BTreeMap<(String, Setting), Spot> {
        let mut spots: BTreeMap<_, Spot> = BTreeMap::new();
        for (side, leaves) in leaves.iter().enumerate() {
            for leaf in leaves.iter().filter(|leaf| !leaf.is_noise) {
                for mention in mentions(&leaf.text, &self.mapping.words) {
                    let spot = spots.entry((mention.after.to_owned(), mention.setting)).or_default();
                    spot.values[side].push(mention.value.to_owned());
                    if side == 0 && leaf.equal_identifiers > 0 {
                        spot.equal_identifiers.insert(mention.value.to_owned(), leaf.equal_identifiers);
                    }
                }
            }
        }
        spots
    }

    fn meaning(&self, scope: &FieldScope, path: &[PathStep], after: &str, setting: Setting) -> Meaning<'static> {
        let name = match setting {
            Setting::Segment | Setting::Label => return Meaning::Reference,
            Setting::Named => after,
            Setting::Alone | Setting::InText => name_of(path),
        };
        if is_id_name(name) || path.last() == Some(&PathStep::Key) {
            Meaning::Reference
        } else if self.rules.at(scope, path).contains(&FieldClass::Quantity { after: after.to_owned() }) {
            Meaning::Quantity
        } else if self.rules.refers(name) {
            Meaning::Reference
        } else if self.rules.chosen.contains(name) {
            Meaning::Quantity
        } else {
            Meaning::Unknown
        }
    }

    /// The labels of the values at a spot. There are none if the mapping does not explain how they differ.
    fn labels(&self, scope: &FieldScope, meaning: Meaning<'_>, spot: &Spot) -> Labels {
        let [own, baseline] = spot.values.each_ref().map(|values| values.iter().collect::<BTreeSet<_>>());
        let left = surplus([&spot.values[0], &spot.values[1]]);
        let is_same = left.iter().all(Vec::is_empty);
        let mut pairs = Vec::new();
        for value in own {
            pairs.extend(self.partners(scope, meaning, spot, value, is_same));
        }
        pairs.retain(|(_, other)| baseline.contains(other));
        let moves: Vec<&Pair> = pairs.iter().filter(|(own, baseline)| own != baseline).collect();
        // With more values on one side the trees differ anyway, and labels only keep the rest out of the story.
        if spot.values[0].len() == spot.values[1].len() {
            let moved: [BTreeSet<&String>; 2] =
                [moves.iter().map(|pair| &pair.0).collect(), moves.iter().map(|pair| &pair.1).collect()];
            let is_explained = |side: usize| left[side].iter().all(|at| moved[side].contains(&spot.values[side][*at]));
            // A column such as `object_id` refers to several kinds, whose ids may coincide in only one run.
            let is_of_one_kind = matches!(meaning, Meaning::Declared(_))
                || self.mapping.kinds.0.len() == 1
                || moves.iter().any(|pair| self.mapping.is_swap(pair));
            let is_one_to_one = frequencies(&spot.values[0]) == frequencies(&spot.values[1]);
            let merges_or_splits = is_of_one_kind && !is_one_to_one;
            if !is_explained(0) || !is_explained(1) || merges_or_splits {
                return Labels::default();
            }
        }
        if moves.is_empty() { Labels::default() } else { connected(&pairs) }
    }

    /// Pairs a value of the trial with each baseline value that it may correspond to. `is_same` says that both runs have the same
    /// values at this spot, though maybe in different records.
    fn partners(&self, scope: &FieldScope, meaning: Meaning<'_>, spot: &Spot, value: &str, is_same: bool) -> Vec<Pair> {
        // The range of all pairs that begin with `value`. No text lies between `value` and `value` followed by a NUL.
        let of_value = || (value.to_owned(), String::new())..(format!("{value}\0"), String::new());
        let mut found = vec![(value.to_owned(), value.to_owned())];
        if let Meaning::Declared(kind) = meaning {
            let Some(pairs) = self.mapping.kinds.0.get(kind) else { return found };
            let own: Vec<Pair> = pairs.same.range(of_value()).chain(pairs.tied.range(of_value())).cloned().collect();
            return if own.is_empty() { found } else { own };
        }
        for (pair, kinds) in self.mapping.moved.range(of_value()) {
            // A response that shows a wrong reference must not excuse the row that has it.
            let is_only_shown = kinds.iter().all(|kind| kind.evidence == Evidence::Hint && !names_its_response(kind));
            let is_allowed = match meaning {
                Meaning::Quantity => false,
                _ if is_only_shown && matches!(scope, FieldScope::Table(_)) => false,
                _ if is_same => self.mapping.is_swap(pair),
                Meaning::Unknown => {
                    let accounted_for = spot.equal_identifiers.get(value).copied().unwrap_or_default();
                    !self.mapping.is_swap(pair) && (is_far(pair) || distinct_kinds(kinds) > accounted_for)
                }
                _ => true,
            };
            found.extend(is_allowed.then(|| pair.clone()));
        }
        if is_same && meaning == Meaning::Reference {
            found.extend(self.mapping.tied.range(of_value()).cloned());
        }
        found
    }
}

/// Whether `kind` is the response's own `id` or its redirect, and not a reference such as `owner_id`.
fn names_its_response(kind: &Kind) -> bool {
    matches!(&kind.path[..], [PathStep::Url]) || matches!(&kind.path[..], [PathStep::Field(name)] if name == "id")
}

fn is_far((own, baseline): &Pair) -> bool {
    matches!((own.parse::<u64>(), baseline.parse()), (Ok(own), Ok(baseline)) if own.abs_diff(baseline) >= GAP_MIN)
}

/// A lower bound on the distinct kinds of object in `kinds`. A table and several routes may all show the same objects.
fn distinct_kinds(kinds: &[Kind]) -> usize {
    // Each scope that is known by a hint is a view of its own. All other evidence shares the view `None`.
    let mut by_view: BTreeMap<Option<&FieldScope>, usize> = BTreeMap::new();
    for kind in kinds.iter().filter(|kind| kind.after.is_empty()) {
        *by_view.entry((kind.evidence == Evidence::Hint).then_some(&kind.scope)).or_default() += 1;
    }
    by_view.into_values().max().unwrap_or(1)
}

/// The sorted counts of how often each value occurs.
fn frequencies(values: &[String]) -> Vec<usize> {
    let mut counts: BTreeMap<&str, usize> = BTreeMap::new();
    for value in values {
        *counts.entry(value).or_default() += 1;
    }
    let mut counts: Vec<usize> = counts.into_values().collect();
    counts.sort_unstable();
    counts
}

/// Gives one label to each connected component of the graph whose edges are `pairs`.
fn connected(pairs: &[Pair]) -> Labels {
    let mut partners: BTreeMap<(usize, &String), Vec<&String>> = BTreeMap::new();
    for (own, baseline) in pairs {
        partners.entry((0, own)).or_default().push(baseline);
        partners.entry((1, baseline)).or_default().push(own);
    }
    let mut labels = Labels::default();
    for (label, (first, _)) in pairs.iter().enumerate() {
        let mut open = vec![(0, first)];
        while let Some((side, value)) = open.pop() {
            if let Some(others) = partners.remove(&(side, value)) {
                labels[side].insert(value.clone(), label);
                open.extend(others.into_iter().map(|other| (1 - side, other)));
            }
        }
    }
    labels
}
