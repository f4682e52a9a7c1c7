//! Learns *noise*: what differs between two baselines of one script.
//!
//! As little as possible is left out: a word of a text or link, else the rest of that text, else the whole value. Only if the
//! trees still differ is a whole field or list marked unstable, and then only for one request, not for its route.

use std::collections::{BTreeMap, BTreeSet};

use dacapo_harness::plans::plan::{FieldClass, FieldScope, PathStep, WordForm};

use super::{
    Rules, calls,
    diff::{self, surplus},
    rows,
};
use crate::script::{
    Part, RunResponse, ScriptRun,
    tree::{Leaf, Node, Syntax},
    words,
};

/// Unstable parts are removed from two trees at most this many times. Then the whole trees count as unstable.
const ROUNDS_MAX: usize = 3;

impl Rules {
    /// Learns the noise between two baselines of one script.
    pub(in crate::trials) fn learn(&mut self, runs: [&ScriptRun; 2]) {
        let [ones, others] = runs.map(|run| run.responses.iter().filter(|response| response.part != Part::Unheard));
        let mut diverged_in = None;
        for (one, other) in ones.zip(others) {
            // After a change that has succeeded in only one of the runs, their states differ.
            let is_same_request = (one.part, one.id) == (other.part, other.id);
            let change_has_diverged = !one.is_read && one.answer.status != other.answer.status;
            if !is_same_request || change_has_diverged {
                diverged_in = Some(one.part);
                break;
            }
            self.learn_responses([one, other]);
        }
        let is_comparable = |part: Part| diverged_in.is_none_or(|parted| part < parted);
        for tables in rows::pairs(runs).iter().filter(|tables| is_comparable(tables.part)) {
            let scope = tables.scope();
            if !self.ignores(&scope, &[]) {
                self.learn_values(&scope, tables.parse(self));
                self.learn_structure(&scope, tables.classified(self));
            }
        }
        for route in calls::by_route(self, runs, &is_comparable) {
            self.learn_values(&route.scope(), route.parse(self));
            self.learn_structure(&route.scope(), route.classified(self));
        }
        self.learn_quantities(runs[0]);
    }

    fn learn_responses(&mut self, pair: [&RunResponse; 2]) {
        let [one, other] = pair;
        let request = FieldScope::Request(one.id);
        if !self.may_differ(pair) {
            return;
        }
        let has_same_status = one.answer.status == other.answer.status;
        if has_same_status {
            self.learn_values(&self.scope_of(one.id), pair.map(|response| self.parse_response(response)));
        }
        // A guessed value may name an object in only one of the runs.
        if one.is_guessed {
            return;
        }
        if has_same_status {
            self.learn_structure(&request, pair.map(|response| self.classified_response(response)));
        } else {
            self.add(&request, &[], FieldClass::Unstable);
        }
    }

    fn learn_values(&mut self, scope: &FieldScope, [mut one, mut other]: [Node; 2]) {
        let others = other.leaves();
        for (path, ones) in one.leaves() {
            // One more item of a list would make all its fields noise.
            let Some(others) = others.get(&path).filter(|others| others.len() == ones.len()) else { continue };
            let mut classes = self.at(scope, &path).clone();
            if !classes.contains(&FieldClass::Noise) && !ones[0].is_noise {
                classify(&path, [&ones, others], &mut classes);
                for class in classes {
                    self.add(scope, &path, class);
                }
            }
        }
    }

    fn learn_structure(&mut self, scope: &FieldScope, mut trees: [Node; 2]) {
        for _ in 0..ROUNDS_MAX {
            let changes = diff::between(trees.each_ref());
            if changes.is_empty() {
                return;
            }
            for (mut path, _) in changes {
                // A field name with digits is data, and the next run will have a different one.
                let is_data = |step: &PathStep| matches!(step, PathStep::Field(name) if words::form_of(name).is_some());
                // The path of a column has two steps: the row, and the column's name.
                let is_column = matches!(scope, FieldScope::Table(_)) && path.len() <= 2;
                if !is_column && path.last().is_some_and(is_data) {
                    path.pop();
                }
                self.add(scope, &path, FieldClass::Unstable);
            }
            for tree in &mut trees {
                self.prune(scope, tree);
            }
        }
        self.add(scope, &[], FieldClass::Unstable);
    }
}

/// Adds the classes under which the leaves of one path are equal in both runs.
fn classify(path: &[PathStep], leaves: [&[&mut Leaf]; 2], classes: &mut BTreeSet<FieldClass>) {
    let texts = differing(leaves, classes);
    if texts[0].is_empty() {
        return;
    }
    let are_links = texts.iter().flatten().all(|text| words::is_link(text));
    // An attribute that differs everywhere, and is a single word, is noise as a whole.
    let are_tokens = matches!(path.last(), Some(PathStep::Attribute(_)))
        && texts[0].len() == leaves[0].len()
        && !texts[0].iter().any(|text| text.contains([' ', '"', '?']));
    let is_prose = leaves[0][0].syntax == Syntax::Prose && !are_tokens;
    if are_links || is_prose {
        classes.extend(noisy_words(&texts, classes));
        let [ones, others] = differing(leaves, classes);
        let rests: Vec<_> =
            ones.iter().zip(others).filter_map(|(one, other)| noisy_rest([one, other], classes)).collect();
        classes.extend(rests);
        if differing(leaves, classes)[0].is_empty() {
            return;
        }
    }
    *classes = [FieldClass::Noise].into();
}

/// The sorted texts of each run that the other lacks, apart from known noise.
fn differing<'a>(leaves: [&'a [&mut Leaf]; 2], classes: &BTreeSet<FieldClass>) -> [Vec<&'a str>; 2] {
    let masked = |leaf: &&mut Leaf| match classes.len() {
        0 => leaf.text.clone(),
        _ => words::without_noise(&leaf.text, classes),
    };
    let [ones, others] = leaves.map(|leaves| leaves.iter().map(masked).collect::<Vec<_>>());
    let left = surplus([&ones, &others]);
    [0, 1].map(|side| {
        let mut texts: Vec<&str> = left[side].iter().map(|at| leaves[side][*at].text.as_str()).collect();
        texts.sort_unstable();
        texts
    })
}

/// Finds the numbers, times and tokens of which both runs have equally many at one location, but with different values.
fn noisy_words(texts: &[Vec<&str>; 2], classes: &BTreeSet<FieldClass>) -> Vec<FieldClass> {
    let mut spots: BTreeMap<(String, WordForm), [Vec<&str>; 2]> = BTreeMap::new();
    for (side, texts) in texts.iter().enumerate() {
        for word in texts.iter().flat_map(|text| words::of(text, classes)).filter(|word| !word.is_noise) {
            if let Some(form) = words::form_of(word.text) {
                spots.entry((word.after, form)).or_default()[side].push(word.text);
            }
        }
    }
    let mut found = Vec::new();
    for ((after, form), [ones, others]) in spots {
        let [left, _] = surplus([&ones, &others]);
        let Some(first) = left.first().filter(|_| ones.len() == others.len()) else { continue };
        // By chance, a token may have only letters or only digits.
        if form == WordForm::Token {
            found.push(FieldClass::NoisyWord { after: after.clone(), form: WordForm::Length(ones[*first].len()) });
        }
        found.push(FieldClass::NoisyWord { after, form });
    }
    found
}

/// Classifies the rest of two texts as noise, from the first word in which they differ.
fn noisy_rest(texts: [&str; 2], classes: &BTreeSet<FieldClass>) -> Option<FieldClass> {
    let [ones, others] = texts.map(|text| words::of(text, classes));
    let mut pairs = ones.into_iter().zip(others);
    let (one, _) = pairs.find(|(one, other)| one.text != other.text && !(one.is_noise && other.is_noise))?;
    Some(FieldClass::NoisyWord { after: one.after, form: WordForm::Rest })
}
