//! The pattern in which a provider accepts the same call twice without an idempotency key, which is once too often.

use dacapo_picture::detail::{Kind, meaning::Operation};

use super::{ActionAccess, Decision, Evidence, Role, is_same_work};

pub(super) fn find<'a>(evidence: &Evidence<'a, '_>) -> Option<Decision<'a>> {
    let calls: Vec<_> = evidence.all().filter(|call| is_suspect(evidence, *call)).collect();
    let [first, again] = first_repeated(&calls)?;
    // In a race, a key would only hide the second call, and its cause would remain.
    let is_of_race = evidence.facts.is_race && !is_same_work(first.action, again.action);
    let remedy = if is_of_race {
        "Two requests have both decided to call, so let only one pass their check. A key alone would hide that race"
    } else {
        "Send a key that is the same for each attempt"
    };
    let mut decision = evidence.likeliest_race();
    for call in [first, again] {
        if let Some(check) = evidence.work_of(call).rfind(|it| it.is_read() && it.is_before(call)) {
            decision.steps.push(check.action);
        }
        decision.steps.push(call.action);
    }
    let mistake = format!("Repeated call to {} without an idempotency key", again.access.label);
    let decision = decision.blaming(again.action, Role::RepeatedCall);
    Some(decision.named(&mistake, "a call without an idempotency key", remedy))
}

fn is_suspect(evidence: &Evidence<'_, '_>, call: ActionAccess<'_>) -> bool {
    let is_accepted = call.changes() && call.action.kind == Kind::Call && !evidence.facts.has_failed(call.action);
    matches!(call.access.operation, Operation::CallWithoutKey(_)) && is_accepted && evidence.is_surplus(call)
}

fn first_repeated<'a>(calls: &[ActionAccess<'a>]) -> Option<[ActionAccess<'a>; 2]> {
    for (index, first) in calls.iter().enumerate() {
        if let Some(again) = calls[index + 1..].iter().find(|it| it.access == first.access) {
            return Some([*first, *again]);
        }
    }
    None
}
