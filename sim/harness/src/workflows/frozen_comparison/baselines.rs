//! Builds the plans of baselines. They have no faults, and a fast network and store, so that requests hardly overlap.
//!
//! Faults delay requests and cause some to be refused. That alone changes how workflows end, and is not a bug. So a run's
//! baselines send only the requests that took effect in the run, one at a time, in the order that they had there.
//! A step is a *decision* if a service or a publisher chose it, rather than the clock or an external service.

use std::collections::{BTreeMap, BTreeSet};

use dacapo_core::workflow::StepKind;

use super::run::{Run, TracedStep};
use crate::{
    fault::{Fault, Harm, Trigger},
    plan::{Plan, Settings, StoreKind, TimeJump},
};

/// How long a message, a commit or a read takes.
const QUICK_US: (u64, u64) = (100, 100);

/// The least time between two requests. It is enough for a chain of a few dozen handler runs.
pub(super) const GAP_US: u64 = 25_000;

/// The longest that a request waits for the decision on the one before it.
const WAIT_MAX_US: u64 = 3_000_000;

/// The number of time jumps that make timers fire. The first is a second, and each is four times longer, up to two years.
const JUMPS: u32 = 14;
const JUMP_GAP_US: u64 = 10 * GAP_US;

/// The kinds of baseline that a run can get.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Baseline {
    /// All requests, at their planned times.
    AsPlanned,
    /// Each request is sent at the time when the run wrote its first event.
    AsArrived,
    /// Each request is sent at the time when the run decided on it, so competing requests for a key have the same winners.
    AsDecided,
    /// Like `AsDecided`, but a little later and with other random numbers. What differs between the two is noise.
    DecidedControl,
    /// Like `AsArrived`, but a little later and with other random numbers.
    ArrivedControl,
    /// Like `AsArrived`, with the rolling update and no other fault.
    OnlyUpdate,
    /// Like `AsArrived`, with the release from before a rolling update.
    OldRelease,
}

impl Baseline {
    /// Returns the plan of this baseline, or `None` if the run has no such baseline.
    pub(super) fn plan(self, plan: &Plan, run: &Run) -> Option<Plan> {
        match self {
            Self::AsPlanned => Some(without_faults(plan)),
            Self::AsArrived => Some(retimed_plan(plan, run, &BTreeMap::new())),
            Self::AsDecided => Some(retimed_plan(plan, run, &decisions(run))),
            Self::DecidedControl => Self::AsDecided.plan(plan, run).map(into_control),
            Self::ArrivedControl => Self::AsArrived.plan(plan, run).map(into_control),
            Self::OnlyUpdate => {
                let faults = vec![rolling_update(plan)?.clone()];
                Some(Plan { faults, ..Self::AsArrived.plan(plan, run)? })
            }
            Self::OldRelease => {
                let update = rolling_update(plan)?;
                let mut baseline = Self::AsArrived.plan(plan, run)?;
                if run.steps.iter().any(|step| step.kind == StepKind::Timer) {
                    add_time_jumps(&mut baseline);
                }
                let us = baseline.settings.duration_us + WAIT_MAX_US;
                baseline.faults.push(Fault { trigger: Trigger::At { us }, ..update.clone() });
                baseline.settings.duration_us = us + update.duration_us;
                Some(baseline)
            }
        }
    }
}

pub(super) fn rolling_update(plan: &Plan) -> Option<&Fault> {
    plan.faults.iter().find(|it| matches!(it.what, Harm::RollingUpdate { .. }))
}

/// Adds time jumps, so that the old release handles its timers before it is replaced. A run rests only after its faults.
fn add_time_jumps(plan: &mut Plan) {
    let mut details = plan.details.clone();
    if details.time_jumps.iter().any(|jump| jump.at_us.is_some()) {
        return;
    }
    for index in 0..JUMPS {
        plan.settings.duration_us += JUMP_GAP_US;
        let (at_us, by_us) = (Some(plan.settings.duration_us), 1_000_000 * 4_u64.pow(index));
        details.time_jumps.push(TimeJump { at_us, by_us });
    }
    plan.details = details;
}

/// Makes a *control* of a baseline: the same requests, a little later and with other random numbers.
fn into_control(mut baseline: Plan) -> Plan {
    baseline.seed = !baseline.seed;
    baseline.settings.commit_us = (2 * QUICK_US.0, 3 * QUICK_US.1);
    baseline.settings.duration_us += WAIT_MAX_US;
    for operation in &mut baseline.operations {
        operation.at_us += WAIT_MAX_US / 2;
    }
    baseline
}

pub(super) fn without_faults(plan: &Plan) -> Plan {
    let Settings { customers, duration_us, tick_us, reconcile_every_us, .. } = plan.settings;
    let mut settings = Settings { customers, duration_us, tick_us, reconcile_every_us, ..Settings::plain() };
    (settings.latency_us, settings.commit_us, settings.read_us) = (QUICK_US, QUICK_US, QUICK_US);
    if plan.behaviour().costly_runs {
        // Programs need the store and the deadlines that were chosen for them.
        settings = Settings { latency_us: QUICK_US, commit_us: QUICK_US, read_us: QUICK_US, ..plan.settings.clone() };
    } else {
        // Nothing fails, so heartbeats would only cost time.
        settings.limits.heartbeat_deadline = dacapo_core::Limits::default().heartbeat_deadline;
        settings.store = StoreKind::Memory;
    }
    Plan { settings, faults: Vec::new(), mask: BTreeMap::new(), ..plan.clone() }.seeking(None).until_rest()
}

/// Whether this step is a decision, and another request writes an event of the same type on the same key.
pub(super) fn is_contested(run: &Run, step: &TracedStep) -> bool {
    // A published step that leads to another on its own key only asks for the decision.
    let only_asks = step.kind == StepKind::Published && step.effects.iter().any(|it| run.steps[*it].key == step.key);
    step.is_decision()
        && !only_asks
        && run.on_key(&step.key).any(|it| it.event_type == step.event_type && it.request != step.request)
}

/// When the run decided on a request.
struct Decision {
    at_us: u64,
    /// The position of the deciding step in the log. It orders decisions of the same time.
    step: u64,
    /// How long the decision takes without faults.
    duration_us: u64,
}

/// Finds the decision on each request: its first contested step, or else its last step before any timer or response.
fn decisions(run: &Run) -> BTreeMap<u64, Decision> {
    // For each type, the shortest time from the first step of a correlation to a step of that type.
    let mut quickest_us = BTreeMap::new();
    for step in &run.steps {
        let least = quickest_us.entry(&step.event_type).or_insert(WAIT_MAX_US);
        *least = step.at_us.saturating_sub(run.steps[step.root].at_us).min(*least);
    }
    let mut all = BTreeMap::new();
    for request in run.by_request.keys() {
        let contested = run.request_steps(*request).find(|step| is_contested(run, step));
        let immediate = run.request_steps(*request).take_while(|step| step.is_decision()).last();
        if let Some(step) = contested.or(immediate) {
            let duration_us = contested.map_or(0, |step| quickest_us[&step.event_type]);
            all.insert(*request, Decision { at_us: step.at_us, step: step.position.0, duration_us });
        }
    }
    all
}

/// Builds a baseline that sends each request at the time of its decision. One without a decision is sent as it arrived.
fn retimed_plan(plan: &Plan, run: &Run, decisions: &BTreeMap<u64, Decision>) -> Plan {
    let mut baseline = without_faults(plan);
    let awaited: BTreeSet<u64> = plan.operations.iter().flat_map(|it| &it.after).copied().collect();
    // The time of a plan begins when its programs are ready.
    let mut began_us = u64::MAX;
    let mut order = Vec::new();
    for operation in std::mem::take(&mut baseline.operations) {
        let (id, first) = (operation.id, run.request_steps(operation.id).next());
        let Some(request) = run.requests.get(&id) else { continue };
        began_us = began_us.min(request.sent_us.saturating_sub(operation.at_us));
        let is_needed = request.is_confirmed_write() || (awaited.contains(&id) && request.status < 300);
        // A request is placed by time, and then by log position. One that wrote nothing comes last among those of its time.
        let when = match (decisions.get(&id), first) {
            (Some(decision), _) => (decision.at_us, decision.step),
            (None, Some(first)) => (first.at_us.min(request.answered_us), first.position.0),
            (None, None) if is_needed && !run.has_lost(id) => (request.answered_us, u64::MAX),
            (None, None) => continue,
        };
        order.push((when, operation));
    }
    order.sort_by_key(|(when, _)| *when);
    let mut next_free_us = 0;
    for ((at_us, _), mut operation) in order {
        operation.at_us = at_us.saturating_sub(began_us).max(next_free_us);
        next_free_us = operation.at_us + GAP_US + decisions.get(&operation.id).map_or(0, |it| it.duration_us);
        let uses_response = operation.path.contains("${") || operation.body.contains("${");
        // With decisions, their times alone order the requests, unless one needs an earlier response.
        if !decisions.is_empty() && !uses_response {
            operation.after.clear();
        }
        baseline.operations.push(operation);
    }
    baseline.settings.duration_us = baseline.settings.duration_us.max(next_free_us);
    baseline
}
