//! Computes how two classified trees differ. The first is always the trial's, and the second the baseline's.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
};

use dacapo_harness::plans::plan::{FieldPath, PathStep};

use super::{
    difference::Change,
    sentence::{in_brief, is_secret_value, shown, shown_line},
};
use crate::script::tree::{Detail, Node};

/// At most this many unshared items of each list are examined and reported. One is enough for a difference.
const ITEMS_MAX: usize = 200;

pub(super) type Changes = Vec<(FieldPath, Change)>;

/// The indices of the items that two lists do not share.
pub(super) struct ListDiff {
    /// Pairs of an item of the first list and the most similar item of the second.
    pub(super) changed: Vec<[usize; 2]>,
    pub(super) extra: Vec<usize>,
    pub(super) missing: Vec<usize>,
}

pub(super) fn between(nodes: [&Node; 2]) -> Changes {
    let mut found = Changes::new();
    add_changes(nodes, &mut Vec::new(), &mut found);
    found
}

/// For each of two lists, the indices of the items that have no equal partner in the other.
pub(super) fn surplus<T: Ord>(lists: [&[T]; 2]) -> [Vec<usize>; 2] {
    [0, 1].map(|side| {
        let mut partners: BTreeMap<&T, usize> = BTreeMap::new();
        for other in lists[1 - side] {
            *partners.entry(other).or_default() += 1;
        }
        let mut left = Vec::new();
        for (at, item) in lists[side].iter().enumerate() {
            match partners.get_mut(item) {
                Some(count @ 1..) => *count -= 1,
                _ => left.push(at),
            }
        }
        left
    })
}

pub(super) fn digests(items: &[Node]) -> Vec<u64> {
    items.iter().map(|item| item.digest(Detail::All)).collect()
}

/// How often each list has an item with this digest.
pub(super) fn occurrences(digest: u64, lists: &[Vec<u64>; 2]) -> [usize; 2] {
    lists.each_ref().map(|list| list.iter().filter(|other| **other == digest).count())
}

impl ListDiff {
    pub(super) fn of(lists: [&[Node]; 2]) -> Self {
        let [mut extra, mut missing] = surplus([&digests(lists[0]), &digests(lists[1])]);
        extra.truncate(ITEMS_MAX);
        missing.truncate(ITEMS_MAX);
        let others: Vec<_> = missing.iter().map(|at| (*at, features(&lists[1][*at]))).collect();
        let mut candidates = Vec::new();
        for own in &extra {
            let own_features = features(&lists[0][*own]);
            for (other, features) in &others {
                candidates.push((Reverse(own_features.intersection(features).count()), *own, *other));
            }
        }
        candidates.sort_unstable();
        // The most similar pairs come first. A pair is taken if both its items are still free.
        let mut changed = Vec::new();
        for (_, own, other) in candidates {
            if let (Ok(here), Ok(there)) = (extra.binary_search(&own), missing.binary_search(&other)) {
                changed.push([extra.remove(here), missing.remove(there)]);
            }
        }
        changed.sort_unstable();
        Self { changed, extra, missing }
    }
}

/// The features by which the similarity of two items is measured.
fn features(item: &Node) -> BTreeSet<(&PathStep, u64)> {
    let mut all = BTreeSet::from([(&PathStep::Item, item.digest(Detail::WithoutNumbers))]);
    for (step, child) in item.children().take(ITEMS_MAX) {
        // One feature for having the field at all, and one for its value.
        all.extend([(step, 0), (step, child.digest(Detail::All))]);
    }
    all
}

fn add_changes(nodes: [&Node; 2], path: &mut FieldPath, found: &mut Changes) {
    if found.len() >= ITEMS_MAX || nodes[0].digest(Detail::All) == nodes[1].digest(Detail::All) {
        return;
    }
    match nodes {
        [here, _] if nodes.iter().any(|node| is_secret_value(path, node)) => {
            found.push((path.clone(), Change::Secret { is_empty: here.is_empty() }));
        }
        [Node::Record(_), Node::Record(_)] => {
            let mut fields: BTreeMap<&PathStep, [&Node; 2]> = BTreeMap::new();
            for (side, node) in nodes.iter().enumerate() {
                for (step, child) in node.fields() {
                    fields.entry(step).or_insert([&Node::Null; 2])[side] = child;
                }
            }
            for (step, children) in fields {
                path.push(step.clone());
                add_changes(children, path, found);
                path.pop();
            }
        }
        [Node::Lines(here), Node::Lines(baseline)] => add_lines([here, baseline], path, found),
        // A map keyed by ids is parsed as a list, but an empty one as a record.
        [Node::List(_), other] | [other, Node::List(_)] if is_list_beside(other, nodes) => {
            add_items(nodes.map(Node::items), path, found);
        }
        [here, baseline] => {
            let change = Change::Value { here: shown(here), baseline: shown(baseline), is_empty: here.is_empty() };
            found.push((path.clone(), change));
        }
    }
}

/// Whether `other`, whose counterpart is a list, is compared as a list too. Two empty nodes of different types are not.
fn is_list_beside(other: &Node, nodes: [&Node; 2]) -> bool {
    match other {
        Node::List(_) => true,
        Node::Record(fields) => fields.is_empty() && !nodes.iter().all(|node| node.is_empty()),
        _ => false,
    }
}

fn add_items([here, baseline]: [&[Node]; 2], path: &mut FieldPath, found: &mut Changes) {
    let ListDiff { changed, extra, missing } = ListDiff::of([here, baseline]);
    if here.len() == baseline.len() {
        path.push(PathStep::Item);
        for [own, other] in changed {
            add_changes([&here[own], &baseline[other]], path, found);
        }
        path.pop();
    } else {
        // The example comes from the longer list: an item without a partner, or else a changed one.
        let (side, items, unpaired) =
            if here.len() > baseline.len() { (0, here, extra) } else { (1, baseline, missing) };
        let example = in_brief(&items[unpaired.first().copied().unwrap_or_else(|| changed[0][side])]);
        found.push((path.clone(), Change::Items { counts: [here.len(), baseline.len()], example }));
    }
}

fn add_lines(lines: [&[Node]; 2], path: &[PathStep], found: &mut Changes) {
    let ListDiff { changed, extra, missing } = ListDiff::of(lines);
    let all = lines.map(digests);
    let mut changes = Vec::new();
    if lines[0].len() == lines[1].len() {
        for [own, other] in changed {
            let change = Change::Line { here: shown_line(&lines[0][own]), baseline: shown_line(&lines[1][other]) };
            changes.push((&lines[0][own], change));
        }
    } else {
        let mut listed = BTreeSet::new();
        for (side, left) in [extra, missing].into_iter().enumerate() {
            for at in left.into_iter().chain(changed.iter().map(|pair| pair[side])) {
                if listed.insert(all[side][at]) {
                    let (line, counts) = (&lines[side][at], occurrences(all[side][at], &all));
                    changes.push((line, Change::Lines { line: shown_line(line), counts }));
                }
            }
        }
    }
    // Report first what a reader of the page sees, and what the other page does not have at all.
    changes.sort_by_key(|(line, change)| {
        let is_in_both = matches!(change, Change::Lines { counts, .. } if !counts.contains(&0));
        (!has_text(line), is_in_both)
    });
    for (line, change) in changes {
        let element = line.fields().first().map(|(step, _)| step);
        found.push((path.iter().chain([&PathStep::Item]).chain(element).cloned().collect(), change));
    }
}

/// Whether a line shows a word. A line is a text, or a record whose only field is an element.
fn has_text(line: &Node) -> bool {
    let text = line.fields().first().map_or(Some(line), |(_, element)| element.field(&PathStep::Content));
    matches!(text, Some(Node::Leaf(leaf)) if leaf.shown().split(' ').any(|it| it.starts_with(char::is_alphanumeric)))
}
