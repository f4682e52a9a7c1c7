//! Finds a key that ends with a step which the baseline has much earlier, where order matters: `Running` after `Succeeded`.
//!
//! The order matters if a service folds both steps, and ends with another state than in the baseline. If no state of the key is
//! known, the order is assumed to matter if handlers of one service emitted both steps.

use dacapo_core::workflow::StepKind;

use super::Deviation;
use crate::workflows::frozen_comparison::{
    baselines::GAP_US,
    pair::Pair,
    run::{States, TracedStep},
};

/// A step of the run, and its match in the baseline.
type StepPair<'a> = (&'a TracedStep, &'a TracedStep);

pub(super) fn find(pair: &Pair<'_>) -> Option<Deviation> {
    if pair.extra().chain(pair.missing()).next().is_some() {
        return None;
    }
    for late in pair.common().filter(|(own, _)| own.kind == StepKind::Emitted) {
        for newer in pair.common().rev().filter(|(own, _)| own.key == late.0.key && own.is_decision()) {
            let has_overtaken = newer.0.position < late.0.position && newer.1.at_us > late.1.at_us + GAP_US / 2;
            if has_overtaken && order_matters(pair, late, newer) {
                let article = if late.0.event_type == newer.0.event_type { "a newer " } else { "" };
                let what = format!("{} comes after {article}{}", late.0.name(), newer.0.name());
                return Some(Deviation::at(late.0, pair, what));
            }
        }
    }
    None
}

fn order_matters(pair: &Pair<'_>, late: StepPair<'_>, newer: StepPair<'_>) -> bool {
    let is_same_type = late.0.event_type == newer.0.event_type;
    let (Some(own), Some(expected)) = (pair.run.states.get(&late.0.key), pair.baseline.states.get(&late.1.key)) else {
        let is_last = pair.run.on_key(&late.0.key).all(|it| it.record <= late.0.record || !it.is_decision());
        return is_last && !is_same_type && newer.0.kind == StepKind::Emitted && newer.0.source == late.0.source;
    };
    let has_same_data = pair.common().all(|(own, other)| own.key != late.0.key || own.event.data == other.event.data);
    let is_own_key = pair.run.on_key(&late.0.key).count() == pair.own_steps().filter(|it| it.key == late.0.key).count();
    for (service, own) in own {
        let Some(expected) = expected.get(service) else { continue };
        let (end, expected_end) = (own.values().next_back(), expected.values().next_back());
        if !changes_state(own, late.0) || !changes_state(own, newer.0) || after(own, late.0) != end {
            continue;
        }
        // A service folds a key only as far as it needs it.
        let knows_end = after(expected, newer.1).is_some();
        if knows_end && end == expected_end {
            continue;
        }
        let has_erased = end == after(expected, late.1) && before(own, late.0) != before(expected, late.1);
        // States with times in them always differ.
        let is_comparable = has_same_data && own.values().next() == expected.values().next();
        if has_erased || (knows_end && is_comparable && is_own_key && !is_same_type) {
            return true;
        }
    }
    false
}

/// The digest of the state before `step` was folded. `after` returns the one after it.
fn before<'a>(states: &'a States, step: &TracedStep) -> Option<&'a u64> {
    states.range(..step.event.version).next_back().map(|(_, digest)| digest)
}

fn after<'a>(states: &'a States, step: &TracedStep) -> Option<&'a u64> {
    states.get(&step.event.version)
}

pub(super) fn changes_state(states: &States, step: &TracedStep) -> bool {
    after(states, step).is_some() && after(states, step) != before(states, step)
}
