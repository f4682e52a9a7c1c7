//! Faults that let deadlines pass.
//!
//! * From the time of its trigger on, such a fault waits for an event or a request whose workflow has a deadline: a timer,
//!   or the end of a call's retries. Without one it never begins. Only one is active at a time.
//! * It keeps that event or request waiting, and all wall clocks jump to the deadline. Monotonic clocks do not.
//! * When the timer has fired or the call has ended, the wait goes on for the fault's lag, so that the consequences come first.
//! * A call first fails for the lag, since only attempts and their pauses use its deadline up.
//! * If the call has a key lifetime and the fault has several deadlines, time then jumps beyond that lifetime.
//! * Then the fault ends, or time jumps to the workflow's next deadline.
//!
//! Which events and requests a fault picks depends on their keys and ids, so shrinking can remove all others.

mod hold;
mod workflow;

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use dacapo_core::{
    Event, EventType, Key, NodeName, Position, ServiceName, WallTime,
    bookkeeping::CALL_REQUESTED,
    call::key_lifetime,
    store::Commit,
    timer::{self, TimerId},
    trace::What,
};
use serde::Deserialize;

pub use self::hold::Hold;
use self::{hold::HoldTarget, workflow::Workflow};
use super::{chance::Chance, waiting_timers::WaitingTimers};
use crate::{
    plans::{
        fault::{Fault, Harm, Trigger, Waits},
        plan::Plan,
    },
    runs::outside::aim,
};

/// The faults of a run that let deadlines pass.
#[derive(Debug, Default)]
pub(super) struct Deadlines {
    /// The faults that have not begun.
    pending: Vec<Fault>,
    active: Option<ActiveFault>,
    /// What is being held back; `None` if the plan has no such fault.
    pub(super) hold: Option<Hold>,
    /// What has happened since the last [step](Self::step).
    occasions: Vec<Occasion>,
    /// The event types that each service takes.
    types: BTreeMap<ServiceName, Vec<EventType>>,
    /// The operations that have an `after`.
    followers: BTreeSet<u64>,
    /// The keys that have ever had a timer.
    timed_keys: BTreeSet<Key>,
    aims_at_calls: bool,
}

/// An event or request at which a fault may begin.
#[derive(Debug)]
enum Occasion {
    Event(Arc<Event>),
    Request { operation: u64, held: HoldTarget, workflow: Workflow },
}

#[derive(Debug)]
struct ActiveFault {
    fault: u32,
    workflow: Workflow,
    /// The call that is kept failing, until it has ended.
    call: Option<Call>,
    jumps_left: u32,
    lag_us: u64,
    /// Once the timer has fired, its event waits in place of the request.
    swaps_hold: bool,
    stage: Stage,
}

#[derive(Debug)]
struct Call {
    position: Position,
    key: Key,
    deadline: WallTime,
    /// Whether `deadline` is the time at which the external service has forgotten the call's idempotency key.
    outlives_key: bool,
}

#[derive(Debug)]
enum Stage {
    AwaitsTimer(TimerId, WallTime),
    AwaitsCall,
    Lags { until_us: u64 },
}

/// The state of the run from which a step is decided.
#[derive(Debug, Clone, Copy)]
pub(super) struct StepContext<'a> {
    pub(super) timers: &'a WaitingTimers,
    pub(super) now_us: u64,
    pub(super) bus_time: WallTime,
    /// Time may not jump beyond this.
    pub(super) limit: WallTime,
}

/// What the run has to do.
#[derive(Debug)]
pub(super) enum Step {
    Begin(u32),
    Jump { to: WallTime, purpose: String },
    ChangeHold,
    End(u32),
}

impl Deadlines {
    pub(super) fn of(plan: &Plan) -> Self {
        let pending: Vec<Fault> = plan.faults.iter().filter(|fault| fault.awaits_workflow()).cloned().collect();
        if pending.is_empty() {
            return Self::default();
        }
        let followers = plan.operations.iter().filter(|it| !it.after.is_empty()).map(|it| it.id).collect();
        Self {
            pending,
            followers,
            aims_at_calls: plan.details.aims_at_calls,
            hold: Some(Hold::default()),
            ..Self::default()
        }
    }

    /// Whether a step may be due even if no time passes.
    pub(super) fn needs_check(&self) -> bool {
        self.active.is_some() || !self.occasions.is_empty()
    }

    pub(super) fn next_step_us(&self) -> Option<u64> {
        if let Stage::Lags { until_us } = self.active.as_ref()?.stage { Some(until_us) } else { None }
    }

    pub(super) fn observe(&mut self, commit: &Commit) {
        if let Some(active) = &mut self.active {
            active.call.take_if(|call| commit.completions.iter().any(|done| done.position == call.position));
        }
        if self.pending.is_empty() {
            return;
        }
        for service in &commit.services {
            self.types.insert(service.name.clone(), service.types.iter().map(|it| it.event_type.clone()).collect());
        }
        let sets = commit.events.iter().filter(|event| event.event_type.as_str() == timer::SET);
        self.timed_keys.extend(sets.map(|event| event.key.clone()));
        let events = commit.events.iter().filter(|event| !event.event_type.is_reserved());
        self.occasions.extend(events.cloned().map(Occasion::Event));
    }

    /// Only a request's first attempt is an occasion. A later one would mostly meet the timer that the first has set.
    pub(super) fn observe_request(&mut self, customer: &NodeName, what: &What) {
        if let What::OperationSent { operation, attempt: 1, method, path, body, .. } = what
            && !self.pending.is_empty()
            && method != "GET"
        {
            let held = HoldTarget::Request(customer.clone(), format!("{method} {path}"));
            let workflow = Workflow::of_texts(path, body);
            self.occasions.push(Occasion::Request { operation: *operation, held, workflow });
        }
    }

    /// Releases the hold if the active fault is among `faults`, which have ended.
    pub(super) fn end(&mut self, faults: &[u32]) {
        if self.active.take_if(|active| faults.contains(&active.fault)).is_some() {
            self.set_held(None);
        }
    }

    /// All faults have ended for good.
    pub(super) fn heal(&mut self) {
        self.set_held(None);
        *self = Self { hold: self.hold.take(), ..Self::default() };
    }

    /// Returns the next thing to do now. The caller does it, and calls again.
    pub(super) fn step(&mut self, chance: &Chance, context: StepContext<'_>) -> Option<Step> {
        let occasions = std::mem::take(&mut self.occasions);
        let Some(active) = &mut self.active else {
            return occasions.iter().find_map(|occasion| self.begin_at(occasion, chance, context));
        };
        let lagging = Stage::Lags { until_us: context.now_us.saturating_add(active.lag_us) };
        match &active.stage {
            // The timer has fired, or was cancelled or set again.
            Stage::AwaitsTimer(timer, due) if context.timers.due(timer) != Some(*due) => {
                let key = timer.key.clone();
                active.stage = lagging;
                if active.swaps_hold {
                    self.set_held(Some(HoldTarget::Key(key)));
                }
                Some(Step::ChangeHold)
            }
            Stage::AwaitsCall if active.call.is_none() => {
                active.stage = lagging;
                Some(Step::ChangeHold)
            }
            Stage::Lags { until_us } if *until_us <= context.now_us => {
                let Some((to, stage, deadline)) = active.next_deadline(context) else {
                    return Some(Step::End(active.fault));
                };
                (active.stage, active.jumps_left) = (stage, active.jumps_left - 1);
                let held = self.hold.as_ref()?.held().as_ref()?.describe();
                Some(Step::Jump { to, purpose: format!("until {deadline}, while {held}") })
            }
            _ => None,
        }
    }

    fn begin_at(&mut self, occasion: &Occasion, chance: &Chance, context: StepContext<'_>) -> Option<Step> {
        for (index, fault) in self.pending.iter().enumerate() {
            if matches!(fault.trigger, Trigger::At { us } if us <= context.now_us)
                && let Some((held, active)) = self.try_occasion(fault, occasion, chance, context)
                && active.next_deadline(context).is_some()
            {
                self.set_held(Some(held));
                self.active = Some(active);
                return Some(Step::Begin(self.pending.remove(index).id));
            }
        }
        None
    }

    /// Returns what a fault would hold back at an occasion, with its state; `None` if it skips that occasion.
    fn try_occasion(
        &self,
        fault: &Fault,
        at: &Occasion,
        chance: &Chance,
        context: StepContext<'_>,
    ) -> Option<(HoldTarget, ActiveFault)> {
        let StepContext { timers, bus_time, now_us, .. } = context;
        let active = |workflow, jumps_left, lag_us| {
            let stage = Stage::Lags { until_us: now_us };
            ActiveFault { fault: fault.id, workflow, call: None, jumps_left, lag_us, swaps_hold: false, stage }
        };
        match (&fault.what, at) {
            (Harm::TimerFirst { share_permille, lag_us, handled }, Occasion::Request { operation, held, workflow }) => {
                if !chance.happens("timer first", &(fault.id, operation), *share_permille) {
                    return None;
                }
                let mut workflow = workflow.clone();
                // A request that follows another may belong to a workflow whose id it does not name.
                if self.followers.contains(operation) {
                    workflow = workflow.or_latest(&self.timed_keys, timers, bus_time);
                }
                Some((held.clone(), ActiveFault { swaps_hold: !handled, ..active(workflow, 1, *lag_us) }))
            }
            (Harm::DeadlinePasses { waits, share_permille, lag_us, deadlines }, Occasion::Event(event)) => {
                let is_picked = |name: &ServiceName| {
                    let identity = (fault.id, name, &event.key, &event.event_type);
                    // A service mostly just folds its own events on a timer's key, so those are picked less often.
                    let is_own = name.as_str() == event.source.as_str() && self.timed_keys.contains(&event.key);
                    let draws: u32 = if is_own { 3 } else { 1 };
                    (0..draws).all(|draw| chance.happens("deadline passes", &(identity, draw), *share_permille))
                };
                if let Waits::Outside(_) = waits {
                    let (outside, call) = Call::of(event).filter(|(to, _)| waits.is_outside(to) && is_picked(to))?;
                    if self.aims_at_calls && aim::spares(fault, chance, &event.key, event.version) {
                        return None;
                    }
                    // With several deadlines, time jumps beyond the lifetime of the call's key, if the limit allows that.
                    let mut active = match key_forgotten_at(event) {
                        Some(deadline) if *deadlines > 1 && deadline <= context.limit => {
                            let call = Some(Call { deadline, outlives_key: true, ..call });
                            ActiveFault { call, ..active(Workflow::default(), 1, *lag_us) }
                        }
                        _ => {
                            let of_workflow = active(Workflow::of_event(event), *deadlines, *lag_us);
                            ActiveFault { call: Some(call), ..of_workflow }
                        }
                    };
                    // Mere waiting does not use up a call's deadline, so the call must fail before time jumps.
                    active.stage = Stage::Lags { until_us: now_us.saturating_add(*lag_us) };
                    return Some((HoldTarget::Outside(outside), active));
                }
                // Deliveries are held back only while some timer is set.
                timers.iter().next()?;
                let mut takers = self.types.iter().filter(|(_, types)| types.contains(&event.event_type));
                let service = takers.find(|(service, _)| is_picked(service))?.0.clone();
                let held = if *waits == Waits::Key {
                    HoldTarget::Lane(service, event.key.clone())
                } else {
                    HoldTarget::Service(service)
                };
                let workflow = Workflow::of_event(event).or_latest(&self.timed_keys, timers, bus_time);
                Some((held, active(workflow, *deadlines, *lag_us)))
            }
            _ => None,
        }
    }

    fn set_held(&self, held: Option<HoldTarget>) {
        if let Some(hold) = &self.hold {
            *hold.held() = held;
        }
    }
}

impl ActiveFault {
    /// Returns the time of the next deadline, the stage that awaits it, and its description.
    fn next_deadline(&self, context: StepContext<'_>) -> Option<(WallTime, Stage, String)> {
        if self.jumps_left == 0 {
            return None;
        }
        let mut all = Vec::new();
        if let Some((timer, due)) = self.workflow.next_timer(context.timers, context.bus_time) {
            let words = format!("the timer {} of {} is due", timer.name, timer.key);
            all.push((due, Stage::AwaitsTimer(timer, due), words));
        }
        if let Some(Call { key, deadline, outlives_key, .. }) = &self.call {
            let words = if *outlives_key {
                format!("the idempotency key of the call for {key} is forgotten")
            } else {
                format!("the deadline of the call for {key}")
            };
            all.push((*deadline, Stage::AwaitsCall, words));
        }
        all.into_iter().filter(|(time, ..)| *time <= context.limit).min_by_key(|(time, ..)| *time)
    }
}

/// When a call's idempotency key counts as forgotten: after two lifetimes, so that the keys of later calls are too.
fn key_forgotten_at(call: &Event) -> Option<WallTime> {
    let length_us = u64::try_from(2 * key_lifetime(call)?.as_micros()).ok()?;
    call.time.0.checked_add(length_us).map(WallTime)
}

impl Call {
    /// The call that an event asks for, and its external service.
    fn of(event: &Event) -> Option<(ServiceName, Self)> {
        #[derive(Deserialize)]
        struct Requested {
            call: Fields,
        }
        #[derive(Deserialize)]
        struct Fields {
            to: ServiceName,
            deadline_ms: u64,
            expiry_ms: Option<u64>,
        }
        if !event.event_type.as_str().starts_with(CALL_REQUESTED) {
            return None;
        }
        let Fields { to, deadline_ms, expiry_ms } = event.data.to::<Requested>().ok()?.call;
        let length_us = deadline_ms.min(expiry_ms.unwrap_or(u64::MAX)).saturating_mul(1_000);
        let deadline = WallTime(event.time.0.saturating_add(length_us));
        Some((to, Self { position: event.position, key: event.key.clone(), deadline, outlives_key: false }))
    }
}
