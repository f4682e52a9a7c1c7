//! Describes one difference in words. Acceptances match this text, so the wording for responses is a released format.

use std::collections::BTreeSet;

use dacapo_core::finding::Comparison;
use dacapo_harness::plans::plan::PathStep;
use dacapo_picture::words::{clipped, count};
use serde_json::Value;

use super::{
    calls::MAIL,
    difference::{Change, Difference, Origin, Status},
};
use crate::{
    observe::protocols::secrets::{MASK, is_secret, is_secret_column, masked},
    script::{
        tree::{ID, NOISE, Node, Syntax, name_of},
        words,
    },
};

const VALUE_CHARS_MAX: usize = 90;

/// This many characters of two long values are shown before their first difference.
const LEAD_CHARS: usize = 30;

impl Difference {
    /// Describes the difference, such as `GET /cart: total is 8, but 10`. The baseline's value follows the "but".
    pub(in crate::trials) fn sentence(&self, secrets: &BTreeSet<String>) -> String {
        // Acceptances may quote the beginning of a field's value.
        self.describe(secrets, matches!(self.change, Change::Line { .. }), "but")
    }

    /// The sentence for a story. It shows two long values at the place where they differ.
    pub(in crate::trials) fn evidence(&self, secrets: &BTreeSet<String>) -> String {
        self.describe(secrets, true, "expected")
    }

    /// The two values of that sentence as separate fields.
    pub(in crate::trials) fn comparison(&self, secrets: &BTreeSet<String>, condition: &str) -> Comparison {
        let (field, [_, here, baseline]) = (self.field(), self.clauses());
        let counting = |what: String, counts: &[usize; 2]| [what, counts[0].to_string(), counts[1].to_string()];
        let clauses = match &self.change {
            Change::Status { .. } => ["status".to_owned(), here, baseline],
            Change::Line { .. } => ["text".to_owned(), here, baseline],
            Change::Lines { line, .. } => [format!("`{line}`"), here, baseline],
            Change::Duplicates { counts } => counting(format!("rows with the same `{field}`"), counts),
            Change::Copies { counts, .. } => match &self.origin {
                Origin::Call { route, .. } if route == MAIL => counting(format!("mails like {here}"), counts),
                Origin::Call { .. } => counting(format!("calls of {here}"), counts),
                _ => counting(format!("{}s like {here}", self.row_noun()), counts),
            },
            _ => [field, here, baseline],
        };
        let [what, actual, expected] = self.fit_to_show(clauses, secrets, true);
        let mut comparison = Comparison::default();
        comparison.subject = format!("{}: {what}", self.subject(secrets));
        condition.clone_into(&mut comparison.condition);
        (comparison.expected, comparison.actual) = (expected, actual);
        comparison
    }

    /// Masks and shortens clauses.
    fn fit_to_show(&self, clauses: [String; 3], secrets: &BTreeSet<String>, may_cut_beginning: bool) -> [String; 3] {
        let [what, here, baseline] = clauses.map(|clause| {
            let mut clause = masked(&clause, secrets);
            // Rows and calls hold keys that the test has never seen, under any name.
            if !matches!(self.origin, Origin::Response { .. }) && clause.contains(['"', '`']) {
                clause = words::without_opaque(&clause, MASK);
            }
            clause
        });
        let [here, baseline] = if may_cut_beginning { near_difference([here, baseline]) } else { [here, baseline] };
        [what, here, baseline].map(|clause| clipped(&clause, VALUE_CHARS_MAX))
    }

    fn subject(&self, secrets: &BTreeSet<String>) -> String {
        match &self.origin {
            Origin::Response { line, .. } => line.clone(),
            Origin::Table { name, .. } => format!("`{name}`"),
            Origin::Call { provider, .. } if matches!(self.change, Change::Copies { .. }) => provider.to_string(),
            Origin::Call { provider, route, .. } if route == MAIL => format!("a mail through {provider}"),
            Origin::Call { provider, route, .. } => format!("{} to {provider}", masked(route, secrets)),
        }
    }

    fn describe(&self, secrets: &BTreeSet<String>, may_cut_beginning: bool, before_baseline: &str) -> String {
        let (subject, [what, here, baseline]) =
            (self.subject(secrets), self.fit_to_show(self.clauses(), secrets, may_cut_beginning));
        let names_field = matches!(
            self.change,
            Change::Value { .. } | Change::Secret { .. } | Change::Items { .. } | Change::Identifiers { .. }
        );
        format!("{subject}{} {what} {here}, {before_baseline} {baseline}", if names_field { ":" } else { "" })
    }

    fn row_noun(&self) -> &'static str {
        if self.event_type().is_some() { "event" } else { "row" }
    }

    fn field(&self) -> String {
        match (format_path(&self.path), &self.origin) {
            (field, _) if !field.is_empty() => field,
            (_, Origin::Response { .. }) => "the response".to_owned(),
            _ => "the body".to_owned(),
        }
    }

    /// Three clauses: what differs, its value in the trial, and its value in the baseline.
    fn clauses(&self) -> [String; 3] {
        let field = self.field();
        let times = |number: usize| count(number as u64, "time", "times");
        match &self.change {
            Change::Status { here, baseline } => ["answers".to_owned(), status(*here), status(*baseline)],
            Change::Value { here, baseline, .. } => [format!("{field} is"), here.clone(), baseline.clone()],
            Change::Secret { .. } => [format!("{field} is"), MASK.to_owned(), "another".to_owned()],
            Change::Items { counts: [here, baseline], example } => {
                let (items, word) =
                    (count(*here as u64, "item", "items"), if here > baseline { "also" } else { "without" });
                [format!("{field} has"), format!("{items} ({word} {example})"), baseline.to_string()]
            }
            Change::Identifiers { counts: [here, baseline] } => {
                let values = count(*here as u64, "value", "different values");
                [format!("{} has", field.replace("[]", "")), values, baseline.to_string()]
            }
            Change::Line { here, baseline } => ["shows".to_owned(), format!("`{here}`"), format!("`{baseline}`")],
            Change::Lines { line, counts } => [format!("shows `{line}`"), times(counts[0]), times(counts[1])],
            Change::Duplicates { counts: [here, baseline] } => {
                [format!("has {}", counted(*here, "row")), format!("with this `{field}`"), spelled(*baseline)]
            }
            Change::Copies { like, counts: [here, baseline] } => match &self.origin {
                Origin::Call { route, .. } if route == MAIL => {
                    [format!("got {} like", counted(*here, "mail")), like.clone(), spelled(*baseline)]
                }
                Origin::Call { route, .. } => {
                    let call = format!("{route} {like}").trim_end().to_owned();
                    [format!("got {} of", counted(*here, "call")), call, spelled(*baseline)]
                }
                _ => [format!("has {} like", counted(*here, self.row_noun())), like.clone(), spelled(*baseline)],
            },
        }
    }
}

/// Drops most of the common beginning of two values, if clipping would hide how they differ. An opening quote stays.
fn near_difference(values: [String; 2]) -> [String; 2] {
    let [one, other] = &values;
    let common = one.chars().zip(other.chars()).take_while(|(a, b)| a == b).count();
    let both_fit = values.iter().all(|value| value.chars().count() <= VALUE_CHARS_MAX);
    if both_fit || one == other || common + LEAD_CHARS <= VALUE_CHARS_MAX {
        return values;
    }
    values.map(|value| {
        let quote = value.chars().next().filter(|first| matches!(first, '`' | '"'));
        quote.into_iter().chain(['…']).chain(value.chars().skip(common - LEAD_CHARS)).collect()
    })
}

/// Such as `items[].price`, or `<input.quantity> value`.
pub(super) fn format_path(path: &[PathStep]) -> String {
    let mut text = String::new();
    for step in path {
        match step {
            PathStep::Field(name) => text.extend([".", name]),
            PathStep::Item => text.push_str("[]"),
            PathStep::Key => text.push_str(".(key)"),
            PathStep::Url => text.push_str(".the URL"),
            PathStep::Element { selector, .. } => text = format!("<{selector}>"),
            PathStep::Attribute(name) => text.extend([" ", name]),
            PathStep::Content => {}
        }
    }
    text.trim_start_matches("[].").trim_start_matches('.').to_owned()
}

/// Whether this value, or list of values, must not be shown. A number in a field such as `tokens_left` is only a count, and so is
/// one of fewer than three digits, which is too short for a PIN.
pub(super) fn is_secret_value(path: &[PathStep], node: &Node) -> bool {
    let Node::Leaf(leaf) = node.items().first().unwrap_or(node) else { return false };
    match leaf.syntax {
        Syntax::Literal => is_secret_column(name_of(path)) && leaf.text.parse::<u64>().is_ok_and(|pin| pin > 99),
        _ => path.iter().any(|step| matches!(step, PathStep::Field(name) if is_secret(name))),
    }
}

/// A node as JSON, without its secrets.
pub(super) fn shown(node: &Node) -> String {
    json(node, &mut Vec::new()).to_string()
}

/// An item as JSON, without the fields that are masked or empty.
pub(super) fn in_brief(item: &Node) -> String {
    let whole = json(item, &mut Vec::new());
    let mut fields = whole.as_object().cloned().unwrap_or_default();
    fields.retain(|_, value| !value.is_null() && !matches!(value.as_str(), Some(ID | NOISE | "")));
    if fields.is_empty() { whole } else { fields.into() }.to_string()
}

/// A line of a text, or an element with its attributes and its own text.
pub(super) fn shown_line(line: &Node) -> String {
    let (step, element) = match (line, line.fields()) {
        (Node::Leaf(leaf), _) => return leaf.shown().to_owned(),
        (_, [(step, element)]) => (step, element),
        _ => return String::new(),
    };
    let is_hidden = is_secret_column(name_of(std::slice::from_ref(step)));
    let (mut tag, mut attributes, mut text) = (None, String::new(), None);
    for (step, node) in element.fields() {
        match step {
            PathStep::Key => tag = Some(shown_line(node)),
            PathStep::Attribute(name) => attributes.extend([" ", name, "=\"", &shown_line(node), "\""]),
            _ => text = Some(if is_hidden { MASK.to_owned() } else { shown_line(node) }),
        }
    }
    match (tag, text) {
        (Some(tag), Some(text)) => format!("<{tag}{attributes}>{text}</{tag}>"),
        (Some(tag), None) => format!("<{tag}{attributes}>"),
        (None, text) => text.unwrap_or_default(),
    }
}

fn json(node: &Node, path: &mut Vec<PathStep>) -> Value {
    match node {
        Node::Null => Value::Null,
        Node::Leaf(leaf) if leaf.is_noise => NOISE.into(),
        Node::Leaf(_) if is_secret_value(path, node) => MASK.into(),
        Node::Leaf(leaf) if leaf.syntax == Syntax::Literal => leaf.text.parse().unwrap_or_default(),
        Node::Leaf(leaf) => leaf.text.as_str().into(),
        Node::List(items) => items.iter().map(|item| json(item, path)).collect(),
        Node::Lines(lines) => lines.iter().map(shown_line).collect::<Vec<_>>().join(" ").into(),
        Node::Record(fields) => {
            if let Some(content) = node.field(&PathStep::Content) {
                return json(content, path);
            }
            let mut object = serde_json::Map::new();
            for (step, child) in fields {
                path.push(step.clone());
                object.insert(format_path(std::slice::from_ref(step)), json(child, path));
                path.pop();
            }
            object.into()
        }
    }
}

fn status(Status { code, shows_error }: Status) -> String {
    match code {
        0 => "nothing".to_owned(),
        _ if shows_error => format!("{code} with an error"),
        _ => code.to_string(),
    }
}

fn spelled(number: usize) -> String {
    ["none", "one", "two", "three"].get(number).map_or_else(|| number.to_string(), |word| (*word).to_owned())
}

fn counted(number: usize, thing: &str) -> String {
    match number {
        0 => format!("no {thing}"),
        1 => format!("one {thing}"),
        _ => format!("{} {thing}s", spelled(number)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_values_are_shown_where_they_differ() {
        let pair = |before: &str, after: &str| [90, 80].map(|number| format!("`{before}{number}{after}`"));
        let long = "ä".repeat(200);
        assert_eq!(near_difference(pair(&long, ">")), pair(&format!("…{}", "ä".repeat(LEAD_CHARS)), ">"));
        for whole in [pair("<", &long), pair(&"ä".repeat(80), ">")] {
            assert_eq!(near_difference(whole.clone()), whole);
        }
    }
}
