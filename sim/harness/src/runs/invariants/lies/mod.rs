//! Finds wrong responses that no invariant would notice. It alters the records of a run that has passed, and shows each
//! alteration (a *lie*) to the invariants. No service runs again.
//!
//! | lie | it is tried on |
//! |---|---|
//! | a request is refused just before it succeeds | each route |
//! | a request gets its 2xx without any event | each route that has written one |
//! | a field of a response is wrong | each field of each GET |
//!
//! * Rules get the lies first, then folds that name `RequestAnswered`, and then the functions of a script that see responses.
//! * A property written in Rust gets no lies, since it may keep state outside itself, or panic.
//! * A lie may be harmless for one request, so each is tried on several. It counts as noticed if it is noticed once.
//! * No verdict depends on this. Lies are tried for only a few seeds, so that they take a small share of a campaign's time.
//!
//! | module | content |
//! |---|---|
//! | `fields` | the fields of a response, and wrong values for them |
//! | `functions` | tries lies on the functions of a script |
//! | `tally` | counts the lies that were tried and noticed, and describes the unnoticed ones |

mod fields;
mod functions;
mod tally;

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, Mutex, PoisonError},
};

use dacapo_core::{
    Data, Event,
    bookkeeping::REQUEST_ANSWERED,
    details::is_safe,
    trace::{Record, What},
    underway,
};
use dacapo_properties::{Known, Scenario};
use dacapo_service::invariants::{AnsweredRequest, Declarations, Evaluator, InMemory, RoutePattern};
use serde_json::{Value, json};

pub use self::tally::{LieCount, LieKind, LieTally};
use super::judge::RunJudge;
use crate::{
    Plan, RunOptions,
    plans::plan::requests::INSPECTIONS_FROM,
    runs::{engine::panics, run::tapped},
};

/// Lies are tried for one in this many seeds. They are rarer with script functions, which read the whole log for each try.
const EVERY_SEEDS: u64 = 10;
const EVERY_SEEDS_WITH_FUNCTIONS: u64 = 50;

/// The rules are shown each lie for at most this many requests of a run.
const REQUESTS_MAX: usize = 12;

/// Limits the fields of a route. A response that uses ids as field names could have any number of them.
const FIELDS_OF_ROUTE_MAX: usize = 64;

/// Collects the records of a run that the invariants can see.
pub(crate) struct LieTap(Arc<Mutex<Vec<Record>>>);

/// A request that succeeded or was refused, with its response.
pub(super) struct OperationResponse {
    pub(super) operation: u64,
    pub(super) request: Arc<AnsweredRequest>,
}

/// One lie, with the requests that it can be applied to.
struct Lie<'a> {
    route: String,
    kind: LieKind,
    /// The altered field. It is empty unless the kind is `WrongField`.
    field: String,
    /// The status and the body of a refusal.
    refusal: (u16, Value),
    requests: Vec<&'a OperationResponse>,
}

impl LieTap {
    /// Returns `None` unless lies are tried for the plan's seed, and the scenario has something that could notice them.
    pub(crate) fn of(scenario: &dyn Scenario, plan: &Plan) -> Option<Self> {
        if plan.seed % EVERY_SEEDS != 1 || !plan.has_workflows(scenario) {
            return None;
        }
        let is_wanted = if scenario.judges_of_responses().is_empty() {
            !scenario.declarations().list().is_empty()
        } else {
            plan.seed % EVERY_SEEDS_WITH_FUNCTIONS == 1
        };
        is_wanted.then(|| Self(Arc::default()))
    }

    pub(crate) fn added_to(&self, options: &RunOptions) -> RunOptions {
        let shared = Arc::clone(&self.0);
        tapped(options, move |record| {
            let mut records = shared.lock().unwrap_or_else(PoisonError::into_inner);
            // A runner may repeat a run, and the last one counts.
            if record.step == 1 {
                records.clear();
            }
            records.extend(is_seen_by_invariants(&record.what).then(|| record.clone()));
        })
    }

    /// Tries the lies on the run, which must have passed.
    pub(crate) fn try_out(self, scenario: &dyn Scenario, plan: &Plan) -> LieTally {
        let records = std::mem::take(&mut *self.0.lock().unwrap_or_else(PoisonError::into_inner));
        let _quiet = panics::Watch::begin();
        underway::repeating(|| try_out(scenario, plan, &records)).unwrap_or_default()
    }
}

fn is_seen_by_invariants(what: &What) -> bool {
    use What as W;
    matches!(what, W::CommitDurable { .. } | W::Found { .. } | W::LogReplaced { .. } | W::RouteRan { .. })
        || matches!(what, W::OperationSent { .. } | W::OperationAnswered { .. } | W::OperationUnknown { .. })
        || matches!(what, W::Called { .. } | W::Said { .. } | W::Message { .. } | W::Program(_))
}

fn try_out(scenario: &dyn Scenario, plan: &Plan, records: &[Record]) -> Option<LieTally> {
    let declarations = scenario.declarations();
    let with_routes = declarations.list().iter().filter(|it| it.rules.iter().any(|rule| rule.route().is_some()));
    let with_routes = with_routes.cloned().fold(Declarations::default(), Declarations::and);
    let (mut judge, mut known) = (RunJudge::new(with_routes, scenario, plan).keeping_requests(), Known::default());
    for record in records {
        known.observe(record);
        judge.observe(&known, record).ok()?;
    }
    let (requests, mut tally) = (judge.take_requests(), LieTally::default());

    // Each judge gets only the lies that are still `open`: first the rules, then folds of records, then functions.
    let (mut noticed, mut open): (Vec<Lie<'_>>, Vec<Lie<'_>>) = lies_about(&requests, scenario)
        .into_iter()
        .partition(|lie| lie.requests.iter().take(REQUESTS_MAX).any(|it| judge.objects_to(lie.apply(&it.request))));
    for declaration in declarations.list().iter().filter(|it| it.types.iter().any(|it| it.as_str() == REQUEST_ANSWERED))
    {
        let indices = noticed_in_records(declaration.clone().into(), &known, &open);
        noticed.extend(indices.into_iter().rev().map(|i| open.remove(i)));
    }
    noticed.extend(functions::try_out(scenario, records, &mut open));

    for (lies, is_noticed) in [(noticed, true), (open, false)] {
        for Lie { route, kind, field, .. } in lies {
            tally.count(LieCount { route, kind, field, told: 1, noticed: is_noticed.into() });
        }
    }
    Some(tally)
}

fn lies_about<'a>(requests: &'a [OperationResponse], scenario: &dyn Scenario) -> Vec<Lie<'a>> {
    let (paths, mut by_route) = (scenario.action_paths(), BTreeMap::<String, Vec<&OperationResponse>>::new());
    // The final reads come first. Their windows are narrow, and many checks examine only them.
    let (last, earlier): (Vec<_>, Vec<_>) = requests.iter().partition(|it| it.operation >= INSPECTIONS_FROM);
    for response in last.into_iter().chain(earlier).filter(|it| it.request.service != "bus") {
        if let Some(route) = route_of(&response.request, &paths) {
            by_route.entry(route).or_default().push(response);
        }
    }
    let mut lies = Vec::new();
    for (route, all) in by_route {
        let (granted, refused): (Vec<&OperationResponse>, Vec<&OperationResponse>) =
            all.into_iter().partition(|it| it.request.status < 400);
        let is_read = granted.first().is_some_and(|it| is_safe(&it.request.method));
        let refusal = usual_refusal(&refused, is_read);
        let mut add = |kind, field: &str, requests: Vec<&'a OperationResponse>| {
            let (route, field, refusal) = (route.clone(), field.to_owned(), refusal.clone());
            lies.extend((!requests.is_empty()).then_some(Lie { route, kind, field, refusal, requests }));
        };
        let mut by_field = BTreeMap::<String, Vec<&OperationResponse>>::new();
        for response in granted.iter().filter(|_| is_read) {
            for field in fields::of(&response.request.response) {
                by_field.entry(field).or_default().push(response);
            }
        }
        for (field, requests) in by_field.into_iter().take(FIELDS_OF_ROUTE_MAX) {
            add(LieKind::WrongField, &field, requests);
        }
        add(LieKind::NoEvents, "", granted.iter().copied().filter(|it| !it.request.events.is_empty()).collect());
        add(LieKind::NeedlessRefusal, "", granted);
    }
    lies
}

/// The route of a request. A program does not report its routes, so the best matching path of an action is used instead.
fn route_of(request: &AnsweredRequest, action_paths: &[String]) -> Option<String> {
    let method = &request.method;
    if let Some(route) = &request.route {
        return Some(format!("{method} {route}"));
    }
    let patterns = action_paths.iter().filter_map(|path| RoutePattern::parse(&format!("{method} {path}")).ok());
    let matching = patterns.filter_map(|pattern| Some((pattern.ids_in(method, &request.target)?.len(), pattern)));
    matching.min_by_key(|(placeholders, _)| *placeholders).map(|(_, pattern)| pattern.to_string())
}

/// The status and body for a false refusal: a real one of the route if possible, preferably a refusal because of the state.
fn usual_refusal(refused: &[&OperationResponse], is_read: bool) -> (u16, Value) {
    let usual = if is_read { 404 } else { 409 };
    // Statuses below 404 refuse a malformed or unauthorised request, whatever the state is.
    let real =
        refused.iter().find(|it| it.request.status == usual).or(refused.iter().find(|it| it.request.status > 404));
    real.map_or((usual, json!({ "error": "refused" })), |it| (it.request.status, it.request.response.clone()))
}

impl Lie<'_> {
    /// The request as altered by the lie.
    fn apply(&self, truth: &AnsweredRequest) -> AnsweredRequest {
        let mut request = truth.clone();
        match self.kind {
            LieKind::NeedlessRefusal => {
                request.events.clear();
                (request.status, request.response) = self.refusal.clone();
            }
            LieKind::NoEvents => request.events.clear(),
            LieKind::WrongField => fields::falsify(&mut request.response, &self.field),
        }
        request
    }

    /// The record of the altered request, if the true request has a record.
    fn record_of(&self, truth: &AnsweredRequest) -> Option<Event> {
        let (record, request) = (truth.record.as_deref()?, self.apply(truth));
        let mut data: Value = record.data.to().ok()?;
        (data["status"], data["body"]) = (request.status.into(), request.response.to_string().into());
        data["request"]["emitted"] = 0.into();
        Some(Event { data: Data::of(&data), ..record.clone() })
    }
}

/// Folds the log with a false record before each true request. Returns the indices of the lies that the fold objects to.
fn noticed_in_records(declaration: Declarations, known: &Known, lies: &[Lie<'_>]) -> BTreeSet<usize> {
    let mut false_records = BTreeMap::<_, Vec<_>>::new();
    for (index, lie) in lies.iter().enumerate() {
        for OperationResponse { request, .. } in &lie.requests {
            let record = lie.record_of(request).map(|record| (index, record));
            // A request's window ends just before its own events, so its false record is folded before those.
            false_records.entry(request.window.last.next()).or_default().extend(record);
        }
    }
    let (mut evaluator, mut memory, mut noticed) =
        (Evaluator::of_run(declaration), InMemory::default(), BTreeSet::new());
    for event in known.log().entries().iter().map(|entry| &*entry.event) {
        for (index, record) in false_records.remove(&event.position).unwrap_or_default() {
            let notices = evaluator.observe(&mut memory, &record);
            noticed.extend(notices.iter().any(|notice| notice.objection.is_some()).then_some(index));
        }
        evaluator.observe(&mut memory, event);
    }
    noticed
}
