//! Chooses the steps to look at if neither a pattern nor a stale read names them.
//!
//! Those are a call that has failed, and the changes on both sides of an interruption. Without either, it is the last change of
//! what is wrong.

use dacapo_core::finding::Role;
use dacapo_picture::detail::{Action, Kind};

use super::{Facts, choice::Choice, trail::touches};

pub(super) fn without_pattern<'a>(facts: &Facts<'a, '_>, choice: &Choice<'a>) -> Vec<(&'a Action, Role)> {
    let is_failed_call = |step: &&Action| {
        touches(&[step]).iter().any(|it| it.is_call()) && (facts.has_failed(step) || facts.reply(step).is_none())
    };
    let changes = |step: &&Action| touches(&[step]).iter().any(|it| it.changes());
    let told = || choice.steps.iter().copied();
    let mut roles = Vec::new();
    match told().find(|step| step.kind == Kind::Stop) {
        Some(stop) => {
            roles.extend(told().filter(changes).rfind(|step| step.id < stop.id).map(|step| (step, Role::Done)));
            let undone = choice.undone.iter().copied().find(changes).or(choice.undone.first().copied());
            roles.extend(undone.map(|step| (step, Role::Undone)));
        }
        None => roles.extend(told().find(is_failed_call).map(|step| (step, Role::FailedCall))),
    }
    if roles.is_empty() {
        roles.extend(choice.decision.steps.iter().copied().rfind(changes).map(|step| (step, Role::WrongWrite)));
    }
    roles
}
