//! Finds a workflow with all steps of its baseline, and one more that no baseline combines with them: paid and cancelled.
//!
//! That is correct if a further step follows both and resolves the conflict, or if the step led to the usual ending. A timer's
//! step is not an ending if another timer is still pending, if its name marks it as a notice, or if it repeats a request.

use dacapo_core::workflow::StepKind;

use super::{Deviation, follows_deadline, is_signal, type_has_stem};
use crate::{
    plan::ending::UsualBehaviour,
    workflows::frozen_comparison::{pair::Pair, run::TracedStep},
};

/// The stems of types that only notify somebody, or record a delay.
const NOTICES: [&str; 9] = ["remind", "nudge", "dunning", "chase", "warn", "alerted", "overdue", "breach", "delayed"];

pub(super) fn find(pair: &Pair<'_>, usual: &UsualBehaviour) -> Option<Deviation> {
    let is_repeated = |step: &TracedStep| pair.common().any(|(own, _)| own.event_type == step.event_type);
    if pair.missing().next().is_some() {
        return None;
    }
    for step in pair.extra().filter(|step| step.kind != StepKind::Call && !is_repeated(step)) {
        // `step` is one ending, which only the run has. The other is a step that the baseline has too.
        let mut endings: Vec<(&TracedStep, &TracedStep)> = pair.common().collect();
        endings.retain(|(own, _)| {
            let caused_step = pair.run.cause_chain(step).any(|it| it.record == own.record);
            own.is_decision()
                && own.kind != StepKind::Call
                && !caused_step
                && !usual.occur_together(step, own)
                && !is_signal(pair, own)
        });
        // Prefer one on the same key, then one that has a cause, and then the baseline's latest.
        let rank = |(own, expected): &(&TracedStep, &TracedStep)| {
            (own.key == step.key, own.cause.is_some(), expected.position)
        };
        let Some((ending, _)) = endings.into_iter().max_by_key(rank) else { continue };
        let second = if ending.position > step.position { ending } else { step };
        let is_resolved = pair.extra().any(|it| {
            // What merely follows from `step` resolves nothing if `step` is in the later commit of the two.
            let follows_step = pair.run.cause_chain(it).any(|cause| cause.record == step.record);
            let only_continues_step = follows_step && second.record == step.record;
            it.record >= second.record && !only_continues_step
        });
        let asks_again = pair.extra().any(|it| it.record == step.record && is_repeated(it) && !it.effects.is_empty());
        if type_has_stem(step, &NOTICES) && step.position < ending.position {
            continue;
        }
        let is_interim = follows_deadline(pair, step) && step.position < ending.position && step.leaves_timer;
        let is_detour = pair.run.cause_chain(ending).skip(1).any(|it| it.position == step.position);
        if is_resolved
            || undoes_call(pair, step, ending)
            || is_detour
            || asks_again
            || is_interim
            || pair.run.count_of_type(step) <= pair.baseline.count_of_type(step)
        {
            return None;
        }
        let mut names = [step.name(), ending.name()];
        names.sort();
        return Some(Deviation::at(second, pair, format!("{} and {} both happen", names[0], names[1])));
    }
    None
}

/// Whether a step follows from a call before the ending and a different call after it, as a refund does.
fn undoes_call(pair: &Pair<'_>, step: &TracedStep, ending: &TracedStep) -> bool {
    let calls: Vec<&TracedStep> = pair.run.cause_chain(step).filter(|it| it.kind == StepKind::Call).collect();
    let [later, .., earlier] = calls[..] else { return false };
    later.label() != earlier.label() && (earlier.position..later.position).contains(&ending.position)
}
