//! The names that `dacapo list` prints.

use dacapo_core::finding::reworded;
use dacapo_harness::{
    Family, Profile,
    runs::{
        judging::properties,
        marks::{Mark, Needs, marks as all_marks},
    },
};
use dacapo_properties::Scenario as _;
use serde::Serialize;

use crate::subject::programs;

/// A name with its sentence.
#[derive(Debug, Serialize)]
pub struct Item {
    /// As the command line takes it.
    pub name: String,
    /// One line.
    pub sentence: String,
    /// For a kind of fault, where it can occur: `bus`, `programs`.
    #[serde(skip_serializing_if = "<[_]>::is_empty")]
    pub applies_to: &'static [&'static str],
    /// For a property, the kind of campaign that judges it.
    #[serde(skip_serializing_if = "str::is_empty")]
    pub scope: &'static str,
    /// For a property, when it fails that campaign.
    #[serde(skip_serializing_if = "str::is_empty")]
    pub fails: &'static str,
}

impl Item {
    /// A name with its sentence.
    pub fn new(name: impl Into<String>, sentence: impl Into<String>) -> Self {
        Self { name: name.into(), sentence: sentence.into(), applies_to: &[], scope: "", fails: "" }
    }
}

/// The profiles.
pub fn profiles() -> Vec<Item> {
    Profile::all().into_iter().map(|profile| Item::new(profile.name, profile.description)).collect()
}

/// The built-in properties, and those of the example.
pub fn properties() -> Vec<Item> {
    let mut items = Vec::new();
    // The warnings of programs have sentences of their own.
    let of_programs = programs::warnings();
    for row in properties::all() {
        let sentence = of_programs.iter().find(|(name, _)| *name == row.name).map_or(row.sentence, |&(_, own)| own);
        items.push(Item { scope: row.scope, fails: row.enforcement.word(), ..Item::new(row.name, reworded(sentence)) });
    }
    for own in dacapo_bank::bank().properties() {
        items.push(Item { scope: "bank", fails: "always", ..Item::new(own.name(), own.sentence()) });
    }
    items
}

/// The kinds of faults.
pub fn faults() -> Vec<Item> {
    let item =
        |family: &Family| Item { applies_to: applies_to(*family), ..Item::new(family.name(), family.sentence()) };
    Family::ALL.iter().map(item).collect()
}

fn applies_to(family: Family) -> &'static [&'static str] {
    match family {
        _ if family.is_of_programs() => &["programs"],
        _ if programs::can_meet(family) || matches!(family, Family::RollingUpdate | Family::PersonForgotten) => {
            &["bus", "programs"]
        }
        _ => &["bus"],
    }
}

/// The coverage marks.
pub fn marks() -> Vec<Item> {
    let names = |families: &[Family]| match families {
        [one] => one.to_string(),
        several => format!("one of {}", several.iter().map(|family| family.name()).collect::<Vec<_>>().join(", ")),
    };
    let sentence = |mark: &Mark| match mark.needs {
        Needs::Nothing => format!("if never reached: {}", mark.risk),
        Needs::OneOf(families) => format!("needs {}; if never reached: {}", names(families), mark.risk),
        Needs::Rare(families) => format!("needs many seeds and {}; if never reached: {}", names(families), mark.risk),
        Needs::On(engine, []) => format!("needs the {engine} engine; if never reached: {}", mark.risk),
        Needs::On(engine, families) => {
            format!("needs the {engine} engine and {}; if never reached: {}", names(families), mark.risk)
        }
        Needs::In(scenario, families) => {
            format!("needs the scenario {scenario} and {}; if never reached: {}", names(families), mark.risk)
        }
        Needs::OutOfReach(reason) => format!("cannot be reached: {reason}; so: {}", mark.risk),
    };
    all_marks().iter().map(|mark| Item::new(mark.name, sentence(mark))).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_warning_about_programs_fails_with_check() {
        for (name, _) in programs::warnings() {
            assert_eq!(properties::named(name).map(|row| row.enforcement.word()), Some("--check"), "{name}");
        }
    }
}
