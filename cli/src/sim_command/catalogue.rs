//! The names that `dacapo list` prints.

use dacapo_core::{Limits, finding::reworded};
use dacapo_properties::Judge;
use dacapo_sim::{
    Family, Profile,
    marks::{Mark, Needs, marks as all_marks},
};

use crate::{list::Item, programs};

/// The profiles.
pub(crate) fn profiles() -> Vec<Item> {
    Profile::all().into_iter().map(|profile| Item::new(profile.name, profile.description)).collect()
}

/// The promises of the bus, those of every scenario, and those of programs.
pub(crate) fn properties() -> Vec<Item> {
    let mut items: Vec<Item> = Vec::new();
    for scenario in crate::subject::listed() {
        for judged in Judge::of_cluster(&Limits::default(), scenario.properties()).judging_follower().summary() {
            if items.iter().all(|item| item.name != judged.name) {
                items.push(Item::new(judged.name, judged.sentence));
            }
        }
    }
    for (name, sentence) in programs::properties().iter().chain(programs::trial_properties()) {
        if items.iter().all(|item| item.name != *name) {
            items.push(Item::new(*name, reworded(sentence)));
        }
    }
    let demanded = |(name, sentence)| Item::new(name, format!("{sentence} (a warning, unless --check names it)"));
    items.extend(programs::warnings().into_iter().map(demanded));
    items.push(Item::new("deterministic", "two runs of a plan on the same engine are equal (checked with --verify)"));
    items
}

/// The kinds of faults.
pub(crate) fn faults() -> Vec<Item> {
    let item =
        |family: &Family| Item { applies_to: applies_to(*family), ..Item::new(family.name(), family.sentence()) };
    Family::ALL.iter().map(item).collect()
}

fn applies_to(family: Family) -> &'static [&'static str] {
    match family {
        _ if family.is_of_programs() => &["programs"],
        _ if programs::can_meet(family) || family == Family::RollingUpdate => &["bus", "programs"],
        _ => &["bus"],
    }
}

/// The coverage marks.
pub(crate) fn marks() -> Vec<Item> {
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
