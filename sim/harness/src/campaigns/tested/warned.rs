//! Collects the warnings about programs over one run or many. A warning fails a campaign only if its property is demanded.
//! Some warnings *excuse* a run, which leaves it unjudged. These make a strict campaign inconclusive.

use std::collections::BTreeMap;

use dacapo_core::{readable::readable, trace::Record};
use dacapo_picture::words::{clipped, count};
use serde::{Deserialize, Serialize};

use super::Warning;

/// At most this many instances of a warning are listed: the first ones that differ in more than their digits.
const EXAMPLES_MAX: usize = 3;
const TEXT_CHARS_MAX: usize = 300;

/// The warnings that leave a run unjudged: the property, the excuse, and what to do.
const EXCUSES: [(&str, &str, &str); 2] = [
    ("no_early_read", "an early read", "let each client wait for DACAPO_SECONDS, and then read"),
    ("no_excused_assertion", "an excused assertion", "let each client handle a failed exchange before it asserts"),
];

/// The instances of each warning, by the name of its property.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct WarningCounts(BTreeMap<String, Instances>);

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
struct Instances {
    runs: u64,
    /// The seed, step and sentence of each example. The lowest seeds are retained, in whatever order runs are added.
    first: Vec<(Option<u64>, u64, String)>,
}

impl WarningCounts {
    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Records a warning. `self` must cover a single run.
    pub(super) fn record(&mut self, record: &Record, property: &str, text: &str) {
        let instances = self.0.entry(property.to_owned()).or_default();
        instances.runs = 1;
        instances.add(&[(
            None,
            record.step,
            format!("at {}, {} {}", record.at, record.node, clipped(text, TEXT_CHARS_MAX)),
        )]);
    }

    pub(super) fn set_seed(&mut self, seed: u64) {
        self.0.values_mut().flat_map(|it| &mut it.first).for_each(|(example_seed, ..)| *example_seed = Some(seed));
    }

    pub(super) fn add(&mut self, other: &Self) {
        for (property, more) in &other.0 {
            let instances = self.0.entry(property.clone()).or_default();
            instances.runs += more.runs;
            instances.add(&more.first);
        }
    }

    /// Returns a sentence for each excuse, which says how many runs it left unjudged.
    pub(super) fn unjudged(&self) -> impl Iterator<Item = String> {
        EXCUSES.iter().filter_map(|(property, excuse, remedy)| {
            Some(format!("{excuse} left {} unjudged; {remedy}", count(self.0.get(*property)?.runs, "run", "runs")))
        })
    }

    /// A warning for each property, with a line for each instance.
    pub(super) fn warnings(&self, noun: &str) -> Vec<Warning> {
        let warning = |(property, Instances { runs, first }): (&String, &Instances)| {
            let lines = first.iter().map(|(seed, _, sentence)| {
                format!("  {}{}", seed.map_or_default(|seed| format!("{noun} {seed}: ")), readable(sentence))
            });
            let heading = format!("{property} would fail in {}", count(*runs, "run", "runs"));
            let sentences = first.iter().map(|(.., sentence)| sentence.as_str());
            let advice = mock_advice(sentences).filter(|_| property == "no_unknown_host");
            let text = [heading].into_iter().chain(lines).chain(advice).collect::<Vec<_>>().join("\n");
            Warning::new(property, text)
        };
        self.0.iter().map(warning).collect()
    }
}

/// Returns advice on how to mock the public host names that these sentences report as looked up.
fn mock_advice<'a>(sentences: impl Iterator<Item = &'a str>) -> Option<String> {
    let is_public =
        |name: &&str| name.contains('.') && name.chars().all(|c| c.is_ascii_alphanumeric() || "-_.".contains(c));
    // Such a sentence has the form `… looked up NAME, …`.
    let names = sentences.filter_map(|sentence| sentence.split_once(" looked up ")?.1.split(',').next());
    let names = Vec::from_iter(names.filter(is_public).collect::<std::collections::BTreeSet<_>>()).join(", ");
    (!names.is_empty()).then(|| {
        format!(
            "  A service of a compose file can be its mock, also over HTTPS:\n    services:\n      outside:\n        command: \
             PROGRAM ARGUMENT…\n        x-dacapo: {{ stands_in_for: [{names}] }}"
        )
    })
}

impl Instances {
    fn add(&mut self, more: &[(Option<u64>, u64, String)]) {
        self.first.extend_from_slice(more);
        self.first.sort();
        // Sentences that differ only in their digits have the same shape, and the first of them stays.
        let mut shapes = std::collections::BTreeSet::new();
        self.first.retain(|(.., sentence)| shapes.insert(sentence.replace(char::is_numeric, "")));
        self.first.truncate(EXAMPLES_MAX);
    }
}
