//! Extracts from a trace what the comparison needs: steps and their requests, completions, states, calls and final reads.
//!
//! A run's workflows are those of its log, joined where one request began several, or where one request is `after` another.

use std::{
    collections::{BTreeMap, BTreeSet},
    ops::Deref,
    sync::Arc,
};

use dacapo_core::{
    CorrelationId, Event, Key, Position, ServiceName, Version,
    call::{Called, Served},
    details::is_safe,
    recorded::Answered,
    store::Ended,
    timer::Change,
    trace::{Record, What},
    workflow::{Partition, Step, StepKind, Steps, Variant, Workflow},
};
use serde_json::Value;

use super::{
    requests::{self, Candidates, Request},
    traced_call::{TracedCall, route_of},
    values::{Values, values_of, without_ids, words_of},
};
use crate::{plan::Plan, workflows::variants};

/// A request that more than this many wait for is not joined with them. It prepares many workflows, like a sign-up for orders.
const FOLLOWERS_MAX: usize = 3;

/// A timer that has fired this many times, and is waiting again, is taken to renew itself for ever.
pub(super) const RENEWALS_MIN: usize = 4;

/// The reason why a workflow cannot be judged. It is printed after the number of such workflows.
pub(super) type Obstacle = &'static str;
pub(super) const WAITING: Obstacle = "still waiting for a timer or a call";
pub(super) const UNHANDLED: Obstacle = "with a skipped or parked event";
pub(super) const NO_BASELINE: Obstacle = "without a baseline that ends";
const RESTORED: Obstacle = "touched by a restore";
const NO_REQUEST: Obstacle = "begun by no request of the workload";

/// A step, with what only a simulation knows of it.
pub(super) struct TracedStep {
    step: Step,
    pub(super) event: Arc<Event>,
    /// The number of its commit's record.
    pub(super) record: u64,
    pub(super) at_us: u64,
    pub(super) request: Option<u64>,
    /// The steps that it caused.
    pub(super) effects: Vec<usize>,
    /// Whether a timer of its key was pending after its commit.
    pub(super) leaves_timer: bool,
    pub(super) call: Option<TracedCall>,
}

impl Deref for TracedStep {
    type Target = Step;

    fn deref(&self) -> &Step {
        &self.step
    }
}

impl TracedStep {
    pub(super) fn data(&self) -> Value {
        self.event.data.to().unwrap_or_default()
    }

    pub(super) fn values(&self) -> Values {
        values_of(self.event.data.as_str())
    }

    pub(super) fn words(&self) -> Values {
        words_of(self.event.data.as_str())
    }

    /// Its call, if that has changed something at the external service.
    pub(super) fn effective_call(&self) -> Option<&TracedCall> {
        self.call.as_ref().filter(|call| call.response.is_some())
    }

    /// Its name, or the route of its call. All calls to one external service have one type.
    pub(super) fn label(&self) -> String {
        self.call.as_ref().map_or_else(|| self.name(), |call| call.route.clone())
    }

    /// Whether both steps have a field whose words differ, such as `declined` and `paid`.
    pub(super) fn has_other_words(&self, other: &Self) -> bool {
        if self.kind != StepKind::Emitted || self.event.data == other.event.data {
            return false;
        }
        let expected = other.words();
        self.words().iter().any(|(path, words)| expected.get(path).is_some_and(|it| it != words))
    }

    /// The names of its fields that have a value.
    pub(super) fn fields(&self) -> BTreeSet<String> {
        let Value::Object(fields) = self.data() else { return BTreeSet::new() };
        fields.into_iter().filter(|(_, value)| !value.is_null()).map(|(name, _)| without_ids(&name)).collect()
    }

    /// Whether a service or a publisher decided on this step, rather than the clock or an external service.
    pub(super) fn is_decision(&self) -> bool {
        !matches!(self.kind, StepKind::Timer | StepKind::Response(_))
    }
}

/// A workflow with its requests. It has no steps if the requests wrote nothing.
#[derive(Default)]
pub(super) struct TracedWorkflow {
    pub(super) steps: Vec<usize>,
    pub(super) requests: BTreeSet<u64>,
    pub(super) obstacle: Option<Obstacle>,
    /// Whether its timers kept firing, although the run was extended so that it could rest.
    pub(super) is_endless: bool,
}

impl TracedWorkflow {
    /// Whether more time would not change the workflow.
    pub(super) fn is_final(&self) -> bool {
        self.obstacle.is_none() || self.is_endless
    }
}

/// The digests of a service's state of a key, by the version of the event that was folded last.
pub(super) type States = BTreeMap<Version, u64>;

#[derive(Default)]
pub(super) struct Run {
    pub(super) steps: Vec<TracedStep>,
    pub(super) by_key: BTreeMap<Key, Vec<usize>>,
    pub(super) by_request: BTreeMap<u64, Vec<usize>>,
    pub(super) workflows: Vec<TracedWorkflow>,
    /// The variants of the workflows as the log alone shows them, with their counts.
    pub(super) variants: BTreeMap<Variant, u64>,
    pub(super) requests: BTreeMap<u64, Request>,
    pub(super) final_reads: Vec<Request>,
    pub(super) states: BTreeMap<Key, BTreeMap<ServiceName, States>>,
    /// How often mocks have carried out each route, for calls that the log does not have.
    pub(super) direct_calls: BTreeMap<String, usize>,
    /// When the log was last replaced.
    pub(super) restored_us: Option<u64>,
    /// For each event, the services that completed it, how each ended, and the number of the record.
    completions: BTreeMap<Position, Vec<(ServiceName, Ended, u64)>>,
    lost_keys: BTreeSet<Key>,
}

/// An event, with the record of its commit.
type CommittedEvent<'a> = (&'a Arc<Event>, &'a Record);

impl Run {
    pub(super) fn of(plan: &Plan, records: &[Record]) -> Self {
        let (mut run, mut log) = (Self::default(), Vec::new());
        for record in records {
            run.observe(record, &mut log);
        }
        let last_operation = plan.operations.iter().map(|it| it.id).max().unwrap_or_default();
        // Final reads have higher ids than all operations of the plan.
        run.final_reads = run.requests.split_off(&last_operation.saturating_add(1)).into_values().collect();
        let steps = run.build_steps(&log);
        run.assign_requests(&log);
        let mut used_keys = BTreeSet::new();
        for record in records {
            if let What::Called { called } = &record.what {
                run.record_call(called, record.step, &mut used_keys);
            }
        }
        let log_workflows = steps.workflows();
        run.workflows = run.join_workflows(plan, &log_workflows);
        run.variants = variants::count(&steps, &log_workflows, &run.lost_keys);
        run
    }

    /// Whether the log has everything that was written, and services have handled all of it.
    pub(super) fn is_complete(&self) -> bool {
        self.restored_us.is_none() && self.workflows.iter().all(|workflow| workflow.obstacle != Some(UNHANDLED))
    }

    /// The record in which a service completed a step.
    pub(super) fn completion(&self, step: usize, service: &str) -> Option<u64> {
        let all = self.completions.get(&self.steps[step].position)?;
        all.iter().rfind(|(name, ..)| name.as_str() == service).map(|(.., record)| *record)
    }

    pub(super) fn on_key(&self, key: &Key) -> impl DoubleEndedIterator<Item = &TracedStep> + use<'_> {
        self.by_key.get(key).into_iter().flatten().map(|step| &self.steps[*step])
    }

    pub(super) fn request_steps(&self, request: u64) -> impl DoubleEndedIterator<Item = &TracedStep> {
        self.by_request.get(&request).into_iter().flatten().map(|step| &self.steps[*step])
    }

    /// A step, its cause, the cause of that, and so on.
    pub(super) fn cause_chain<'a>(&'a self, step: &'a TracedStep) -> impl Iterator<Item = &'a TracedStep> {
        std::iter::successors(Some(step), |step| Some(&self.steps[step.cause?]))
    }

    /// How many steps have the type of this one.
    pub(super) fn count_of_type(&self, step: &TracedStep) -> usize {
        self.steps.iter().filter(|it| it.event_type == step.event_type).count()
    }

    /// Whether a restore may have removed everything that a request wrote.
    pub(super) fn has_lost(&self, request: u64) -> bool {
        // `None`, which means no restore, is less than any time.
        !self.by_request.contains_key(&request) && self.restored_us >= Some(self.requests[&request].sent_us)
    }

    fn observe<'a>(&mut self, record: &'a Record, log: &mut Vec<CommittedEvent<'a>>) {
        match &record.what {
            What::OperationSent { operation, attempt, service, method, path, body } => {
                let request = self.requests.entry(*operation).or_insert_with(|| Request {
                    service: service.to_string(),
                    method: method.clone(),
                    path: path.clone(),
                    body: body.clone(),
                    sent_us: record.at.0,
                    answered_us: record.at.0,
                    ..Request::default()
                });
                request.attempts = *attempt;
            }
            What::OperationAnswered { operation, status, body, .. } => {
                let request = self.requests.entry(*operation).or_default();
                (request.answered_us, request.status) = (record.at.0, *status);
                request.response.clone_from(body);
            }
            What::CommitDurable { commit } => {
                log.extend(
                    commit.events.iter().filter(|it| !variants::is_from_simulator(it)).map(|event| (event, record)),
                );
                for it in &commit.completions {
                    self.completions.entry(it.position).or_default().push((it.service.clone(), it.ended, record.step));
                }
            }
            What::LogReplaced { position, .. } => {
                let kept = log.partition_point(|(event, _)| event.position <= *position);
                self.lost_keys.extend(log.drain(kept..).map(|(event, _)| event.key.clone()));
                self.completions.retain(|completed, _| completed <= position);
                self.restored_us = Some(record.at.0);
            }
            What::Applied { service, key, version, digest, .. } => {
                self.states
                    .entry(key.clone())
                    .or_default()
                    .entry(service.clone())
                    .or_default()
                    .insert(*version, *digest);
            }
            _ => {}
        }
    }

    fn build_steps(&mut self, log: &[CommittedEvent<'_>]) -> Steps {
        let mut steps = Steps::default();
        let mut timers: BTreeMap<Key, BTreeSet<_>> = BTreeMap::new();
        for commit in log.chunk_by(|(_, one), (_, next)| one.step == next.step) {
            for Change { timer, due, .. } in commit.iter().filter_map(|(event, _)| Change::of(event)) {
                let key_timers = timers.entry(timer.key.clone()).or_default();
                key_timers.remove(&timer);
                if due.is_some() {
                    key_timers.insert(timer);
                }
            }
            for (event, record) in commit {
                let Some(index) = steps.push(event) else { continue };
                let step = steps.all()[index].clone();
                if let Some(cause) = step.cause {
                    self.steps[cause].effects.push(index);
                }
                self.by_key.entry(event.key.clone()).or_default().push(index);
                self.steps.push(TracedStep {
                    call: (step.kind == StepKind::Call).then(|| TracedCall::of(event)),
                    step,
                    event: Arc::clone(event),
                    record: record.step,
                    at_us: record.at.0,
                    request: None,
                    effects: Vec::new(),
                    leaves_timer: timers.get(&event.key).is_some_and(|key_timers| !key_timers.is_empty()),
                });
            }
        }
        steps
    }

    /// Gives each step its request: that of its cause, else the one that is stored in the log, else a guess by its words.
    fn assign_requests(&mut self, log: &[CommittedEvent<'_>]) {
        // The request of each correlation whose response is stored in the log. It is `None` for a tick.
        let mut stored: BTreeMap<&CorrelationId, Option<u64>> = BTreeMap::new();
        for (event, _) in log {
            let Some(recorded) = Answered::of(event).and_then(|it| it.request) else { continue };
            let request = requests::operation_id_of(&recorded).filter(|id| self.requests.contains_key(id));
            if request.is_some() || recorded.is_timer() {
                stored.insert(&event.correlation, request);
            }
        }
        let mut served: BTreeSet<u64> = stored.values().flatten().copied().collect();
        let mut candidates = None;
        for index in 0..self.steps.len() {
            let step = &self.steps[index];
            let origin = &self.steps[step.cause.unwrap_or(step.root)];
            // Requests may share a correlation that their publisher has chosen, so its first step counts only within one commit.
            let is_committed_with_root = step.root != index && origin.record == step.record;
            let request = if step.cause.is_some() || is_committed_with_root {
                origin.request
            } else if let Some(request) = stored.get(&step.correlation) {
                *request
            } else {
                candidates.get_or_insert_with(|| Candidates::new(&self.requests)).cause_of(
                    &step.event,
                    step.at_us,
                    &served,
                )
            };
            self.steps[index].request = request;
            if let Some(request) = request {
                served.insert(request);
                self.by_request.entry(request).or_default().push(index);
            }
        }
    }

    /// Gives the response of a write that a mock has carried out to the step that asked for it. Without such a step, it is a
    /// direct call. A repeat of an idempotency key in `used_keys` has no effect, and is ignored.
    fn record_call<'a>(&mut self, called: &'a Called, record: u64, used_keys: &mut BTreeSet<(String, &'a str)>) {
        let Called { outside, key, request, served: Served::Answered(200..300, response), .. } = called else { return };
        let (route, used_key) =
            (route_of(&request.method, &request.path, outside.as_str()), request.idempotency_key.as_str());
        if is_safe(&request.method) || (!used_key.is_empty() && !used_keys.insert((route.clone(), used_key))) {
            return;
        }
        // Among several calls to one path, prefer the one with an equal body, and then one that still waits for a response.
        let rank = |index: &usize| {
            let step = &self.steps[*index];
            let call = step.call.as_ref().filter(|it| it.route == route && it.path == request.path)?;
            let has_ended = step.effects.iter().any(|it| self.steps[*it].record < record);
            // The lowest rank wins, and `false` sorts first.
            call.response.is_none().then_some((call.body != request.body, step.record > record, has_ended, *index))
        };
        let best = self.by_key.get(key).into_iter().flatten().filter_map(rank).min();
        match best.and_then(|(.., index)| self.steps[index].call.as_mut()) {
            Some(call) => call.response = Some(response.clone()),
            None => *self.direct_calls.entry(route).or_default() += 1,
        }
    }

    fn join_workflows(&self, plan: &Plan, log_workflows: &[Workflow]) -> Vec<TracedWorkflow> {
        // The members of the partition are the log's workflows, and after them the requests.
        let member_of: BTreeMap<u64, usize> = self.requests.keys().copied().zip(log_workflows.len()..).collect();
        let mut sets = Partition::new(log_workflows.len() + member_of.len());
        for (index, workflow) in log_workflows.iter().enumerate() {
            for request in workflow.steps.iter().filter_map(|step| self.steps[*step].request) {
                sets.join(index, member_of[&request]);
            }
        }
        // Join each request with those that wait for it.
        let mut followers: BTreeMap<u64, Vec<u64>> = BTreeMap::new();
        for operation in &plan.operations {
            for earlier in &operation.after {
                followers.entry(*earlier).or_default().push(operation.id);
            }
        }
        for (earlier, later) in followers.iter().filter(|(_, later)| later.len() <= FOLLOWERS_MAX) {
            for (one, other) in later.iter().filter_map(|id| member_of.get(earlier).zip(member_of.get(id))) {
                sets.join(*one, *other);
            }
        }
        // Each set becomes one workflow.
        let mut all: BTreeMap<usize, TracedWorkflow> = BTreeMap::new();
        for (index, workflow) in log_workflows.iter().enumerate() {
            let joined = all.entry(sets.find(index)).or_default();
            joined.steps.extend(&workflow.steps);
            if !workflow.waits_for.is_empty() {
                joined.obstacle = Some(WAITING);
            }
        }
        for (id, request) in &self.requests {
            if request.is_confirmed_write() || self.by_request.contains_key(id) {
                all.entry(sets.find(member_of[id])).or_default().requests.insert(*id);
            }
        }
        let runs_until_rest = plan.details.until_rest.is_some();
        for workflow in all.values_mut() {
            workflow.steps.sort_unstable();
            workflow.obstacle = self.obstacle_of(workflow).or(workflow.obstacle);
            let timers = workflow.steps.iter().filter(|it| self.steps[**it].kind == StepKind::Timer).count();
            workflow.is_endless = runs_until_rest && workflow.obstacle == Some(WAITING) && timers >= RENEWALS_MIN;
        }
        all.into_values().collect()
    }

    fn obstacle_of(&self, workflow: &TracedWorkflow) -> Option<Obstacle> {
        let steps = || workflow.steps.iter().map(|step| &self.steps[*step]);
        let mut completions = steps().filter_map(|step| self.completions.get(&step.position)).flatten();
        if steps().any(|it| self.lost_keys.contains(&it.key)) || workflow.requests.iter().any(|it| self.has_lost(*it)) {
            Some(RESTORED)
        } else if workflow.requests.is_empty() {
            Some(NO_REQUEST)
        } else {
            completions.any(|(_, ended, _)| *ended == Ended::Skipped).then_some(UNHANDLED)
        }
    }
}
