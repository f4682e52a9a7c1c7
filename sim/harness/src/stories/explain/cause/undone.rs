//! Finds the changes that a crashed request left undone, by comparing it with a run of the same plan without faults.

use std::collections::BTreeMap;

use dacapo_core::trace::Record;
use dacapo_picture::detail::{Action, Detail, Effect, Kind, Request};

use super::{
    shape,
    trail::{accesses_of, is_client_request},
};

/// Appends those changes to `detail`. `baseline` performs the other run, and is called only if the story has such a request.
pub(crate) fn add_undone(
    detail: &mut Detail,
    records: &[Record],
    baseline: impl FnOnce() -> Option<(Vec<Record>, Detail)>,
) {
    let undone = undone_actions(detail, records, baseline).unwrap_or_default();
    let (last, step) = detail.actions.last().map_or((0, 0), |it| (it.id, it.step));
    for (id, mut action) in (last + 1..).zip(undone) {
        (action.id, action.step) = (id, step);
        detail.actions.push(action);
    }
}

fn undone_actions(
    detail: &Detail,
    records: &[Record],
    baseline: impl FnOnce() -> Option<(Vec<Record>, Detail)>,
) -> Option<Vec<Action>> {
    // `is_told` means that the story mentions the action.
    let stop = detail.actions.iter().find(|it| it.kind == Kind::Stop && it.is_told)?;
    let requests = detail.requests(records);
    let request = requests.get(&stop.request?)?;
    let is_alike = |it: &&Request<'_>| (&it.host, &it.asked) == (&request.host, &request.asked);
    // The same request is found in the baseline by its place among the requests that are alike.
    let nth = requests.values().filter(is_alike).position(|it| it.step == request.step)?;
    let (baseline_records, baseline) = baseline()?;
    let baseline_requests = baseline.requests(&baseline_records);
    let is_trial = !detail.differing.is_empty();
    let uninterrupted = baseline_requests.values().filter(is_alike).nth(nth)?;
    let whole = work_of(uninterrupted, &baseline, &baseline_requests, is_trial);
    let mut remaining = whole.iter().filter(|it| is_change(it));
    // A retry starts from the beginning, so only the attempt that was interrupted counts.
    let from = request.actions.iter().rfind(|it| it.id < stop.id && is_client_request(it)).map_or(0, |it| it.id);
    let to = request.actions.iter().find(|it| it.id > stop.id && is_client_request(it)).map_or(u64::MAX, |it| it.id);
    for done in
        work_of(request, detail, &requests, is_trial).iter().filter(|it| (from..to).contains(&it.id) && is_change(it))
    {
        // Skip the baseline's changes up to the one that matches. A shape is a verb, and an object without its numbers.
        match remaining.clone().position(|it| shape(it) == shape(done)) {
            Some(index) => drop(remaining.nth(index)),
            // Temporary files have other names in each run, so for the very next change the same verb is enough.
            None if remaining.clone().next().is_some_and(|it| shape(it).0 == shape(done).0) => drop(remaining.next()),
            None => {}
        }
    }
    let undone = remaining.map(|it| {
        let mut action = Action::new(Kind::Undone, it.text.clone());
        (action.host, action.peer, action.object) = (it.host.clone(), it.peer.clone(), it.object.clone());
        (action.machine, action.meaning) = (it.machine.clone(), it.meaning.clone());
        action.source.clone_from(&it.source);
        action.at = stop.at;
        action.request = stop.request;
        // Ids begin at 1, so 0 means that no attempt was found.
        action.cause = Some(from).filter(|id| *id > 0);
        action
    });
    Some(undone.collect())
}

/// The actions of a request. A trial waits for background work, so in a trial its changes before the next request count too.
fn work_of<'a>(
    request: &Request<'_>,
    detail: &'a Detail,
    all: &BTreeMap<u64, Request<'_>>,
    is_trial: bool,
) -> Vec<&'a Action> {
    let steps = request.step..all.range(request.step + 1..).next().map_or(u64::MAX, |(step, _)| *step);
    let is_own = |action: &&Action| match action.request {
        Some(step) => step == request.step,
        None => is_trial && steps.contains(&action.step) && accesses_of(&[action]).iter().any(|it| it.changes()),
    };
    detail.actions.iter().filter(is_own).collect()
}

fn is_change(action: &Action) -> bool {
    matches!(action.kind, Kind::Call | Kind::File | Kind::Sync)
        && action.effect != Effect::Read
        && !(action.is_routine() || action.is_error || is_client_request(action))
}
