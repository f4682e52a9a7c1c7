//! The *trunk* of a run is what it does before its tried request. Runs with equal trunks can branch from one snapshot.
//!
//! A cold run too begins with only the request for its trunk, and gets the whole one at the *branch point*. So nothing before
//! that point can depend on how the run goes on. Variations, and faults that wait for a call, begin there.

use std::collections::BTreeSet;

use dacapo_core::trace::{InProgram, What};
use dacapo_harness::{
    Plan, Trigger,
    plan::{Trial, TrialRequest},
};

use super::{
    flows,
    runs::calm,
    script::{Move, Script},
};
use crate::{
    protocols::secrets::masked,
    run_request::{RunRequest, Task},
};

/// The file of the customers' disk in which the player finds the whole request.
pub(crate) const REQUEST_FILE: &str = "/dacapo-request.json";

/// Returns the request for the trunk of a run; none if the run has no branch point.
pub(crate) fn of(request: &RunRequest) -> Option<RunRequest> {
    let ((script, _), whole) = (split(request)?, &request.plan);
    let mut trial = whole.details().trial?;
    let services: BTreeSet<_> = trial.requests.iter().map(|request| request.service.clone()).collect();
    trial.requests.retain(|request| script.0.iter().any(|it| matches!(it, Move::Send(_, id) if *id == request.id)));
    // The start waits for each service that is asked at any time.
    trial.requests.extend(services.into_iter().map(|service| TrialRequest::new(0, service, 0, String::new())));
    trial.asks_one_instance = false;
    let mut plan = Plan { seed: whole.seed, bug: whole.bug, ..calm(whole, &trial) };
    let mut details = plan.details();
    details.trial.as_mut()?.secrets = flows::secrets_in(&trial.requests);
    plan.set_details(&details);
    if whole.faults.iter().any(|fault| !matches!(fault.trigger, Trigger::On { .. })) {
        plan.faults.clone_from(&whole.faults);
    }
    Some(RunRequest { plan, task: Task::Play(script), inspections: Vec::new(), allows_exits: false, ..request.clone() })
}

/// Returns the moves up to the branch point, and those after it.
pub(crate) fn split(request: &RunRequest) -> Option<(Script, Script)> {
    let Task::Play(Script(moves)) = &request.task else { return None };
    let (trunk, sequel) = moves.split_at(moves.iter().position(|it| matches!(it, Move::BranchPoint))? + 1);
    // These stand first in a script, and change nothing before the tried request.
    let (late, trunk): (Vec<_>, _) = trunk.iter().cloned().partition(|it| matches!(it, Move::Trace | Move::Expect(_)));
    Some((Script(trunk), Script([&late, sequel].concat())))
}

/// Adds to a record what the trunk did not know: which trial this is, and the secrets of its later requests.
pub(crate) fn complete(what: &mut What, trial: &Trial) {
    match what {
        What::Program(InProgram::Trial { route, is_race, untested }) => {
            (*route, *is_race, *untested) = (trial.route.clone(), trial.tried.len() == 2, trial.untested.clone());
        }
        What::OperationSent { path, body, .. } => {
            mask(path, trial);
            mask(body, trial);
        }
        What::OperationAnswered { body: text, .. } | What::OperationUnknown { error: text, .. } => mask(text, trial),
        _ => {}
    }
}

/// Masks the secrets of a trial in a text that may have been cut in the middle of one.
pub(crate) fn mask(text: &mut String, trial: &Trial) {
    if trial.secrets.iter().any(|secret| text.contains(secret)) {
        *text = masked(text, &trial.secrets);
    }
    let Some(kept) = text.strip_suffix('…') else { return };
    let begins_secret = |at: &usize| trial.secrets.iter().any(|secret| secret.starts_with(&kept[*at..]));
    if let Some(at) = kept.char_indices().map(|(at, _)| at).find(begins_secret) {
        text.replace_range(at.., "…");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_secret_of_a_later_request_is_masked_also_where_it_is_cut() {
        let mut trial = Trial::default();
        trial.secrets.insert("k7q2m9x4".to_owned());
        let mut text = "use k7q2m9x4 or k7q2m…".to_owned();
        mask(&mut text, &trial);
        assert!(!text.contains("k7") && text.ends_with(" or …"), "{text}");
    }
}
