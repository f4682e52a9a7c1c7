//! Whether two failures are the same.
//!
//! One property may be broken by several mistakes. What tells them apart is the shape of the message: the places in the
//! code that it names and its words, without the names, numbers and values of this one run.

use std::collections::BTreeSet;

use dacapo_properties::Violation;
use serde::{Deserialize, Serialize};

use crate::plan::Plan;

/// Panics and errors of scripts begin with their place; what comes after the second line are details.
const LINES: usize = 2;

/// What a smaller plan must still break: a property, in the same way.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Failing {
    /// The property.
    pub property: String,
    /// The shape of the message. Without it, any way to break the property is the same.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub class: Option<String>,
}

impl Failing {
    /// What this violation breaks.
    pub fn of(violation: &Violation) -> Self {
        Kinds::default().of(violation.property, &violation.message)
    }

    /// Whether this violation is the same failure.
    pub fn is(&self, violation: &Violation) -> bool {
        Kinds::default().is(self, violation)
    }
}

/// Tells failures of one plan, and of those that were made of it, apart.
#[derive(Debug, Clone, Default)]
pub struct Kinds {
    /// What customers brought: names of theirs say nothing about the kind of a failure.
    names: BTreeSet<String>,
}

impl Kinds {
    /// For the failures of this plan.
    pub fn in_plan(plan: &Plan) -> Self {
        let mut names = BTreeSet::new();
        for operation in &plan.operations {
            let texts = [operation.service.as_str(), &operation.path, &operation.body];
            let words = texts.into_iter().flat_map(|text| text.split(|c: char| !c.is_alphanumeric()));
            names.extend(words.filter(|word| word.len() > 1).map(str::to_owned));
        }
        Self { names }
    }

    /// The kind of a failure.
    pub fn of(&self, property: &str, message: &str) -> Failing {
        Failing { property: property.to_owned(), class: Some(self.shape(message)) }
    }

    /// Whether a violation is of this kind.
    pub fn is(&self, failing: &Failing, violation: &Violation) -> bool {
        failing.property == violation.property
            && failing.class.as_ref().is_none_or(|class| *class == self.shape(&violation.message))
    }

    /// The message with a `#` for each name, number and value. A list of them is as good as one.
    fn shape(&self, message: &str) -> String {
        let lines: Vec<&str> = message.lines().take(LINES).collect();
        let mut shape: Vec<String> = Vec::new();
        for word in without_values(&lines.join(" ")).split_whitespace() {
            let word = word.trim_matches(|c: char| !c.is_alphanumeric() && c != '#');
            let is_name = !is_place(word) && self.is_name(word);
            if is_name {
                let after_a_name = |last: &String| last == "#";
                if shape.last().is_some_and(|last| last == "and") && shape.iter().rev().nth(1).is_some_and(after_a_name)
                {
                    shape.pop();
                }
                if shape.last().is_some_and(after_a_name) {
                    continue;
                }
            }
            if !word.is_empty() {
                shape.push(if is_name { "#".to_owned() } else { word.to_owned() });
            }
        }
        shape.join(" ")
    }

    fn is_name(&self, word: &str) -> bool {
        let has_digit = word.bytes().any(|byte| byte.is_ascii_digit());
        // `ConfirmedDebit` and other types of events.
        let is_type = word.chars().filter(|c| c.is_uppercase()).count() > 1 && word.chars().any(char::is_lowercase);
        let mut parts = word.split(|c: char| !c.is_alphanumeric());
        has_digit || is_type || word.contains('#') || parts.any(|part| self.names.contains(part))
    }
}

/// `shop.lua:17` or `src/main.rs:12:5`.
fn is_place(word: &str) -> bool {
    let mut parts = word.split(':');
    let is_number = |part: &str| !part.is_empty() && part.bytes().all(|byte| byte.is_ascii_digit());
    parts.next().is_some_and(|file| file.contains('.')) && parts.clone().next().is_some() && parts.all(is_number)
}

/// The text with a `#` for each JSON object and each text in double quotes.
fn without_values(text: &str) -> String {
    let (mut kept, mut depth, mut quoted) = (String::with_capacity(text.len()), 0_u32, false);
    for c in text.chars() {
        match c {
            '"' => quoted = !quoted,
            '{' if !quoted => depth += 1,
            '}' if !quoted => depth = depth.saturating_sub(1),
            _ if depth == 0 && !quoted => {
                kept.push(c);
                continue;
            }
            _ => continue,
        }
        if !kept.ends_with('#') {
            kept.push('#');
        }
    }
    kept
}

#[cfg(test)]
mod tests {
    use dacapo_properties::Operation;

    use super::*;
    use crate::plan::Settings;

    fn violation(property: &'static str, message: &str) -> Violation {
        Violation { property, sentence: "it holds", step: 3, message: message.to_owned(), steps: vec![] }
    }

    fn same(one: &str, other: &str) -> bool {
        Failing::of(&violation("no_overdraft", one)).is(&violation("no_overdraft", other))
    }

    #[test]
    fn names_and_numbers_make_no_other_failure() {
        assert!(same("acc-3 holds -5, after 3 events", "acc-17 holds -120, after 12 events"));
        assert!(same("TookOut on acc-1@3 {\"pence\":3} leaves -1", "PaidOut on acc-2@14 {\"pence\":[3]} leaves -9"));
        assert!(same("lost: a-1, a-2 and a-3", "lost: a-7"));
        assert!(!same("acc-3 holds -5", "acc-3 was closed twice"));
        assert!(!Failing::of(&violation("one", "a")).is(&violation("other", "a")));
    }

    #[test]
    fn what_customers_call_things_makes_no_other_failure() {
        let operation = Operation::post("purses", "/purses/ann").body(&["lou gold"]);
        let plan = Plan {
            version: crate::plan::VERSION,
            seed: 1,
            scenario: "purses".to_owned(),
            profile: "calm".to_owned(),
            settings: Settings::plain(),
            mask: [].into(),
            operations: vec![operation],
            faults: Vec::new(),
            bug: None,
        };
        let kinds = Kinds::in_plan(&plan);
        let ann = kinds.of("no_overdraft", "the purse of ann is empty");
        assert!(kinds.is(&ann, &violation("no_overdraft", "the purse of lou-gold is empty")));
        assert!(!kinds.is(&ann, &violation("no_overdraft", "the purse of eve is empty")), "nobody brought that name");
        assert!(!kinds.is(&ann, &violation("no_overdraft", "the purse of lou-gold is gone")));
    }

    #[test]
    fn each_place_in_the_code_is_a_failure_of_its_own() {
        let at = |place: &str, words: &str| format!("panicked at {place}:\n{words}\nstack backtrace:\n  0: {words}");
        assert!(same(&at("core/src/feed.rs:12:5", "lane 17 is lost"), &at("core/src/feed.rs:12:5", "lane 4 is lost")));
        assert!(!same(&at("core/src/feed.rs:12:5", "lane 17 is lost"), &at("core/src/feed.rs:99:5", "lane 4 is lost")));
        assert!(!same(&at("core/src/feed.rs:12:5", "lane 17 is lost"), &at("core/src/feed.rs:12:5", "no lane")));
        assert!(!same("shop.lua:4: attempt to add a nil value", "shop.lua:9: attempt to add a nil value"));
    }
}
