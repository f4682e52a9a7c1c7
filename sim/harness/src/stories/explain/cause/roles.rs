//! Chooses the steps to look at if neither a pattern nor a stale read identifies them. The first of these that exists is used:
//!
//! 1. The changes on both sides of a host's stop.
//! 2. A call to a provider that has failed or got no response. In a crash trial, a statement counts too.
//! 3. The last step of a racing request before its 5xx.
//! 4. The last change of the wrong item. For a read that stays stale, that is the change which it misses.

use dacapo_core::finding::{Role, TrialKind, Verdict};
use dacapo_picture::detail::{Action, Kind};

use super::{Facts, choice::Choice, trail::accesses_of};

pub(super) fn without_pattern<'a>(facts: &Facts<'a, '_>, choice: &Choice<'a>) -> Vec<(&'a Action, Role)> {
    let around_stop = around_stop(choice);
    if !around_stop.is_empty() {
        return around_stop;
    }
    let verdict = facts.past.finding.map(|finding| finding.verdict);
    let writes = if verdict == Some(Verdict::ReadsAreFresh) { &choice.steps } else { &choice.decision.steps };
    let candidates = [
        (choice.steps.iter().copied().find(|step| is_failed_call(facts, step)), Role::FailedCall),
        (before_error(&choice.steps).filter(|_| verdict == Some(Verdict::NoErrorInRace)), Role::BeforeError),
        (writes.iter().copied().rfind(|step| changes(step)), Role::WrongWrite),
    ];
    let chosen = candidates.into_iter().find_map(|(step, role)| Some((step?, role)));
    Vec::from_iter(chosen)
}

/// The last change before a host's stop, and the first that the stop left undone. Empty if no host has stopped.
fn around_stop<'a>(Choice { steps, undone, .. }: &Choice<'a>) -> Vec<(&'a Action, Role)> {
    let Some(stop) = steps.iter().find(|step| step.kind == Kind::Stop) else { return Vec::new() };
    let done = steps.iter().rfind(|step| step.id < stop.id && changes(step));
    let next = undone.iter().find(|step| changes(step)).or(undone.first());
    [(done, Role::Done), (next, Role::Undone)].into_iter().filter_map(|(step, role)| Some((*step?, role))).collect()
}

fn is_failed_call(facts: &Facts<'_, '_>, step: &Action) -> bool {
    let is_crash = facts.past.finding.is_some_and(|finding| finding.kind == TrialKind::Strike);
    // `is_call` means a call to a provider. In a crash trial, any access that serves a request counts.
    let counts = accesses_of(&[step]).iter().any(|it| it.is_call() || (is_crash && step.request.is_some()));
    let is_unanswered = facts.reply(step).is_none_or(|reply| reply.read_at.is_none());
    step.kind == Kind::Call && counts && (is_unanswered || facts.has_failed(step))
}

fn before_error<'a>(steps: &[&'a Action]) -> Option<&'a Action> {
    let error = steps.iter().find(|step| step.kind == Kind::Reply && step.is_error)?;
    steps
        .iter()
        .copied()
        .rfind(|step| step.id < error.id && step.request == error.request && !accesses_of(&[step]).is_empty())
}

fn changes(step: &Action) -> bool {
    accesses_of(&[step]).iter().any(|it| it.changes())
}
