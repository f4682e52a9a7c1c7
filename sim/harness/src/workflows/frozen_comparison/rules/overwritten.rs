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
    for late @ (own_late, expected_late) in pair.common().filter(|(own, _)| own.kind == StepKind::Emitted) {
        for newer @ (own_newer, expected_newer) in
            pair.common().rev().filter(|(own, _)| own.key == own_late.key && own.is_decision())
        {
            // It comes first in the run, but clearly later in the baseline, whose requests are at least `GAP_US` apart.
            let has_overtaken =
                own_newer.position < own_late.position && expected_newer.at_us > expected_late.at_us + GAP_US / 2;
            if has_overtaken && order_matters(pair, late, newer) {
                let article = if own_late.event_type == own_newer.event_type { "a newer " } else { "" };
                let what = format!("{} comes after {article}{}", own_late.name(), own_newer.name());
                return Some(Deviation::at(own_late, pair, what));
            }
        }
    }
    None
}

fn order_matters(pair: &Pair<'_>, late: StepPair<'_>, newer: StepPair<'_>) -> bool {
    let ((late, expected_late), (newer, expected_newer)) = (late, newer);
    let is_same_type = late.event_type == newer.event_type;
    let (Some(own), Some(expected)) = (pair.run.states.get(&late.key), pair.baseline.states.get(&expected_late.key))
    else {
        let is_last = pair.run.on_key(&late.key).all(|it| it.record <= late.record || !it.is_decision());
        return is_last && !is_same_type && newer.kind == StepKind::Emitted && newer.source == late.source;
    };
    let has_same_data = pair.common().all(|(own, other)| own.key != late.key || own.event.data == other.event.data);
    let is_own_key = pair.run.on_key(&late.key).count() == pair.own_steps().filter(|it| it.key == late.key).count();
    for (service, own) in own {
        let Some(expected) = expected.get(service) else { continue };
        let (end, expected_end) = (own.values().next_back(), expected.values().next_back());
        let folds_both = changes_state(own, late) && changes_state(own, newer);
        if !folds_both || after(own, late) != end {
            continue;
        }
        // A service folds a key only as far as it needs it.
        let knows_end = after(expected, expected_newer).is_some();
        if knows_end && end == expected_end {
            continue;
        }
        // The late step has led to the same state as in the baseline, but from another: the newer step has left no trace.
        let has_erased = end == after(expected, expected_late) && before(own, late) != before(expected, expected_late);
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
