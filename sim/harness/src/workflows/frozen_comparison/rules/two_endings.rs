//! A workflow has all steps of its baseline, and also one that no baseline has together with them: it is paid and cancelled.
//!
//! It is right if a further step follows both, which settles the matter, or if the step has led to the usual ending. A timer's
//! step is no ending if another timer still waits, if it is named as a notice, or if it repeats a request.

use dacapo_core::workflow::StepKind;

use super::{Deviation, follows_deadline, is_named, is_signal};
use crate::{
    plan::ending::UsualBehaviour,
    workflows::frozen_comparison::{pair::Pair, run::TracedStep},
};

/// The stems of types that only tell somebody, or note a delay.
const NOTICES: [&str; 9] = ["remind", "nudge", "dunning", "chase", "warn", "alerted", "overdue", "breach", "delayed"];

pub(super) fn find(pair: &Pair<'_>, usual: &UsualBehaviour) -> Option<Deviation> {
    let is_repeated = |step: &TracedStep| pair.common().any(|(own, _)| own.event_type == step.event_type);
    if pair.missing().next().is_some() {
        return None;
    }
    for step in pair.extra().filter(|step| step.kind != StepKind::Call && !is_repeated(step)) {
        let mut endings: Vec<(&TracedStep, &TracedStep)> = pair.common().collect();
        endings.retain(|(own, _)| {
            let has_led_to_it = pair.run.lineage(step).any(|it| it.record == own.record);
            own.is_decision()
                && own.kind != StepKind::Call
                && !has_led_to_it
                && !usual.has_together(step, own)
                && !is_signal(pair, own)
        });
        let rank = |(own, expected): &(&TracedStep, &TracedStep)| {
            (own.key == step.key, own.cause.is_some(), expected.position)
        };
        let Some((ending, _)) = endings.into_iter().max_by_key(rank) else { continue };
        let second = if ending.position > step.position { ending } else { step };
        let is_settled = pair.extra().any(|it| {
            let goes_on_from_step = pair.run.lineage(it).any(|cause| cause.record == step.record);
            it.record >= second.record && !(goes_on_from_step && second.record == step.record)
        });
        let asks_again = pair.extra().any(|it| it.record == step.record && is_repeated(it) && !it.effects.is_empty());
        if is_named(step, &NOTICES) && step.position < ending.position {
            continue;
        }
        let is_interim = follows_deadline(pair, step) && step.position < ending.position && step.leaves_timer;
        let is_detour = pair.run.lineage(ending).skip(1).any(|it| it.position == step.position);
        if is_settled
            || undoes_call(pair, step, ending)
            || is_detour
            || asks_again
            || is_interim
            || pair.run.count_like(step) <= pair.baseline.count_like(step)
        {
            return None;
        }
        let mut names = [step.name(), ending.name()];
        names.sort();
        return Some(Deviation::at(second, pair, format!("{} and {} both happen", names[0], names[1])));
    }
    None
}

/// Whether a step follows a call from before the ending and another one from after it, as a refund does.
fn undoes_call(pair: &Pair<'_>, step: &TracedStep, ending: &TracedStep) -> bool {
    let calls: Vec<&TracedStep> = pair.run.lineage(step).filter(|it| it.kind == StepKind::Call).collect();
    let [later, .., earlier] = calls[..] else { return false };
    later.label() != earlier.label() && (earlier.position..later.position).contains(&ending.position)
}
