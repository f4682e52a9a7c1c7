//! Decides which values are identifiers, and which numbers are known not to be.
//!
//! A value is an identifier if the database's catalogue says so, or if a response has issued it and a later request addresses
//! something with it. A field's name is only a hint, and only if its last word is one of [`ID_WORDS`].

use std::{
    collections::{BTreeMap, BTreeSet},
    ops::Range,
};

use dacapo_harness::plans::plan::{FieldClass, FieldPath, FieldScope, PathStep, Piece, TrialRequest};

use super::{Rules, rows};
use crate::script::{
    Part, RunResponse, ScriptRun,
    places::LONG,
    request::{self, ID_WORDS, is_id_name, last_word, plain, without_flows},
    tree::{ID, Leaf, Node, Syntax, name_of, replaced},
    words::{AFTER_BYTES_MAX, is_word_char},
};

/// A number in a text, or a word that is known to be an identifier.
pub(super) struct Mention<'a> {
    pub(super) range: Range<usize>,
    /// Without leading zeros.
    pub(super) value: &'a str,
    /// The last word before it that has no digit.
    pub(super) after: &'a str,
    pub(super) setting: Setting,
}

/// How a mention appears in its text.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Setting {
    /// It is the whole text.
    Alone,
    /// It is the value of the word before it, as in `amount=10`.
    Named,
    /// It is a segment of a path.
    Segment,
    /// It is written in a way that no quantity is: `#7`, `order-7`, `0007`.
    Label,
    InText,
}

/// The whole numbers of a text, and the identifiers in it that are `known`.
pub(super) fn mentions<'a>(text: &'a str, known: &BTreeSet<String>) -> Vec<Mention<'a>> {
    if known.contains(text) {
        return vec![Mention { range: 0..text.len(), value: text, after: "", setting: Setting::Label }];
    }
    let (mut all, mut after, mut after_end) = (Vec::new(), "", 0);
    for word_range in runs(text, is_word_char) {
        let word = &text[word_range.clone()];
        if known.contains(word) {
            all.push(Mention { range: word_range, value: word, after, setting: Setting::Label });
        } else if word.contains(char::is_numeric) {
            for digits in runs(word, |sign| sign.is_ascii_digit()) {
                let range = word_range.start + digits.start..word_range.start + digits.end;
                let Some(setting) = setting_of(text, &range, after_end) else { continue };
                all.push(Mention { value: word[digits].trim_start_matches('0'), range, after, setting });
            }
        } else if word.len() <= AFTER_BYTES_MAX {
            (after, after_end) = (word, word_range.end);
        }
    }
    all
}

/// Returns `None` for the digits of a fraction, a time or a token. `word_end` is where the last word without a digit ends, or 0.
fn setting_of(text: &str, digits: &Range<usize>, word_end: usize) -> Option<Setting> {
    let (before, rest) = (&text[..digits.start], &text[digits.end..]);
    // Whether the digits come after one of these signs, and that sign after a character of this kind.
    let follows =
        |signs: &[char], kind: fn(char) -> bool| before.strip_suffix(signs).is_some_and(|it| it.ends_with(kind));
    let continues = rest.strip_prefix(['.', ':']).is_some_and(|rest| rest.starts_with(char::is_numeric));
    if continues || follows(&['.', ':'], char::is_numeric) || rest.starts_with(char::is_alphabetic) {
        return None;
    }
    let is_padded = digits.len() > 2 && text[digits.start..].starts_with('0');
    // Outside a path, a slash between digits belongs to a date or a fraction.
    let is_segment = before.ends_with('/') && (text.starts_with('/') || !follows(&['/'], char::is_numeric));
    Some(if digits.len() == text.len() {
        Setting::Alone
    } else if is_segment {
        Setting::Segment
    } else if is_padded || before.ends_with('#') || follows(&['-', '_'], char::is_alphabetic) {
        Setting::Label
    } else if word_end > 0 && before[word_end..].chars().rev().all(|sign| "=:\"' ]".contains(sign)) {
        Setting::Named
    } else {
        Setting::InText
    })
}

impl Rules {
    /// Records what a request addresses with the values of earlier responses, and which numbers it has chosen itself.
    pub(super) fn learn_identifiers(&mut self, request: &TrialRequest) {
        for (pieces, is_target) in [(&request.path, true), (&request.body, false)] {
            let mut before = "";
            for piece in pieces {
                // A flow is the value at `place` in the responses `from`, and `or` is its fallback. `before` is the text that precedes it.
                let Piece::Flow { from, place, or, .. } = piece else {
                    before = if let Piece::Text(text) = piece { text } else { "" };
                    continue;
                };
                let (is_segment, field) = (is_target && !before.ends_with('='), last_word(before));
                let source = place.rsplit('.').next().unwrap_or_default();
                // A change may also copy an amount or a version into one of its fields.
                let only_addresses = request.is_read || request.method == "DELETE";
                let is_long = or.len() >= LONG && !or.contains('.');
                if is_segment || only_addresses || is_long || is_id_name(field) || is_id_name(source) {
                    for id in from {
                        self.add(&self.scope_of(*id), &[], FieldClass::Issues { place: place.clone() });
                    }
                    for name in [source].into_iter().chain((!is_segment).then_some(field)) {
                        self.add(&FieldScope::Everywhere, &[], FieldClass::Refers { name: name.to_owned() });
                    }
                }
            }
        }
        for mention in mentions(&plain(&request.path), &BTreeSet::new()) {
            if mention.setting == Setting::Segment {
                self.add(&FieldScope::Everywhere, &[], FieldClass::Addresses { after: mention.after.to_owned() });
            }
        }
        self.chosen.extend(fields_with_own_numbers(request));
    }

    /// Whether identifiers flow from or into a field of this name.
    pub(super) fn refers(&self, name: &str) -> bool {
        self.at(&FieldScope::Everywhere, &[]).contains(&FieldClass::Refers { name: name.to_owned() })
    }

    /// Takes the identifiers that a response issues out of its leaves.
    pub(super) fn take_identifiers(&self, response: &RunResponse, tree: &mut Node) {
        // The server has not issued a `product_id` that the test has chosen.
        let issues = |name: &str| is_id_name(name) && (ID_WORDS.contains(&name) || !self.chosen.contains(name));
        let addresses = |word: &str| {
            self.at(&FieldScope::Everywhere, &[]).contains(&FieldClass::Addresses { after: word.to_owned() })
        };
        for (path, leaves) in tree.leaves() {
            // Whether the whole leaf is an identifier. The keys of a map that is parsed as a list are, and an element's `id` is not.
            let is_whole = match &path[..] {
                [.., PathStep::Item, PathStep::Key] => true,
                [.., PathStep::Key] => false,
                [.., PathStep::Attribute(name)] if name == "id" => false,
                _ => issues(name_of(&path)),
            };
            let leads_to_new_object = !response.is_read && path == [PathStep::Url];
            for leaf in leaves {
                let can_be_id = !matches!(&*leaf.text, "" | "true" | "false");
                if is_whole && can_be_id {
                    take_whole(leaf);
                } else if !leaf.is_noise {
                    take_mentions(leaf, |mention| match mention.setting {
                        Setting::Named => issues(mention.after),
                        Setting::Segment => leads_to_new_object || addresses(mention.after),
                        _ => false,
                    });
                }
            }
        }
    }

    /// Marks the leaves that name objects, and records in each leaf how many identifiers among its siblings have its value.
    pub(super) fn mark_references(&self, node: &mut Node) {
        let mut identifiers: BTreeMap<String, usize> = BTreeMap::new();
        for (step, child) in node.children_mut() {
            if let (PathStep::Field(name), Node::Leaf(leaf)) = (step, &mut *child) {
                leaf.is_identifier |= is_id_name(name) || self.refers(name);
                let value = leaf.issued.first().map_or(&leaf.text, |(_, value)| value);
                if leaf.is_identifier {
                    *identifiers.entry(value.clone()).or_default() += 1;
                }
            }
            self.mark_references(child);
        }
        for (_, child) in node.children_mut() {
            if let Node::Leaf(leaf) = child {
                leaf.equal_identifiers = identifiers.get(&leaf.text).copied().unwrap_or_default();
            }
        }
    }

    /// Records as quantities the numbers that change during a run while their objects remain.
    pub(super) fn learn_quantities(&mut self, run: &ScriptRun) {
        let mut latest: BTreeMap<(u32, &str), &RunResponse> = BTreeMap::new();
        for response in run.responses.iter().filter(|it| it.is_read && !it.is_guessed && it.part != Part::Unheard) {
            let earlier = latest.insert((response.id, &response.line), response);
            if let Some(earlier) = earlier.filter(|earlier| earlier.answer.body != response.answer.body) {
                let versions = [earlier, response].map(|response| self.classified_response(response));
                self.add_quantities(&self.scope_of(response.id), versions);
            }
        }
        for (scope, versions) in rows::updates(run) {
            self.add_quantities(&scope, versions);
        }
    }

    /// Of two versions with the same objects, records the spots that have as many numbers as before, but other ones.
    fn add_quantities(&mut self, scope: &FieldScope, versions: [Node; 2]) {
        let [earlier, later] = versions.map(Numbers::of);
        if !earlier.issued.is_subset(&later.issued) {
            return;
        }
        for (spot, values) in earlier.by_spot {
            if later.by_spot.get(&spot).is_some_and(|later| later.len() == values.len() && *later != values) {
                self.add(scope, &spot.0, FieldClass::Quantity { after: spot.1 });
            }
        }
    }
}

/// The identifiers of a tree, and its other numbers by their path and the word before them.
#[derive(Default)]
struct Numbers {
    issued: BTreeSet<(String, String)>,
    by_spot: BTreeMap<(FieldPath, String), BTreeSet<String>>,
}

impl Numbers {
    fn of(mut tree: Node) -> Self {
        let mut numbers = Self::default();
        for (path, leaves) in tree.leaves() {
            for leaf in leaves.into_iter().filter(|leaf| !leaf.is_noise) {
                numbers.issued.extend(leaf.issued.drain(..));
                for mention in mentions(&leaf.text, &BTreeSet::new()) {
                    let spot = (path.clone(), mention.after.to_owned());
                    numbers.by_spot.entry(spot).or_default().insert(mention.value.to_owned());
                }
            }
        }
        numbers
    }
}

/// Treats the whole leaf as an identifier that was issued there, and replaces its text by a placeholder.
pub(super) fn take_whole(leaf: &mut Leaf) {
    leaf.issued.push((String::new(), std::mem::replace(&mut leaf.text, ID.to_owned())));
    (leaf.is_identifier, leaf.syntax) = (true, Syntax::Quoted);
}

fn take_mentions(leaf: &mut Leaf, is_issued: impl Fn(&Mention<'_>) -> bool) {
    let mut ranges = Vec::new();
    for mention in mentions(&leaf.text, &BTreeSet::new()).into_iter().filter(is_issued) {
        leaf.issued.push((mention.after.to_owned(), mention.value.to_owned()));
        ranges.push((mention.range, ID));
    }
    leaf.text = replaced(&leaf.text, &ranges);
}

/// The names of the fields in which a request sends a number that does not come from an earlier response.
fn fields_with_own_numbers(request: &TrialRequest) -> Vec<String> {
    let message = without_flows(request);
    let numbers = request::fields(&message).into_iter().filter(|(_, value)| value.parse::<u64>().is_ok());
    numbers.map(|(path, _)| last_word(&path).to_owned()).collect()
}

/// The maximal ranges of a text in which every character satisfies `is_of_kind`.
fn runs(text: &str, is_of_kind: fn(char) -> bool) -> Vec<Range<usize>> {
    let mut all: Vec<Range<usize>> = Vec::new();
    for (at, ch) in text.match_indices(is_of_kind) {
        match all.last_mut() {
            Some(last) if last.end == at => last.end += ch.len(),
            _ => all.push(at..at + ch.len()),
        }
    }
    all
}
