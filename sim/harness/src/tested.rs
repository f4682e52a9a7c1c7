//! What runs have tested at all. A campaign whose requests reach nothing passes every property.

mod clients;
mod conflicts;
mod exposure;
mod keys;
mod known_types;
#[doc(hidden)]
pub mod ledger;
mod parked;
mod races;
mod reach;
mod routes;
mod seen_in_log;
mod traffic;
mod waits;
mod warned;
mod warning;

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, Mutex, PoisonError},
};

use dacapo_core::{
    EventType, NodeName, ServiceName,
    details::is_safe,
    readable::readable,
    trace::{
        Frame, InProgram, Record, What,
        history::{Entry, EntryType},
    },
    wire::{FromBus, ToBus},
};
use dacapo_properties::{Judged, Scenario, ServiceSpec, one_key_per_intent::OneKeyPerIntent};
use dacapo_service::{Method, Route, driver::routing::find};
use serde::{Deserialize, Serialize};

use self::{
    clients::{Clients, Judges},
    conflicts::{Losers, OpenEvents},
    exposure::ExposureFinder,
    keys::ChangedKeys,
    parked::{Finder, Parked},
    seen_in_log::SeenInLog,
    traffic::{Counter, Traffic},
    warned::Warned,
};
pub use self::{
    exposure::Exposure,
    routes::{RouteRow, Routes, TrialKind},
    warning::Warning,
};
use crate::{
    campaign::{new_faults, policy::Needs, seed::Purpose},
    cast::Cast,
    invariants::Coverage,
    report::Printer,
    run::RunOptions,
    simulation::INSPECTIONS_FROM,
    workflows::WorkflowSummary,
};

/// The source of a property that only forbids a warning. It holds in a run that tests nothing, too.
#[doc(hidden)]
pub const DEMANDED_WARNING: &str = "a warning that the test demands";

/// The routes of each service of a scenario. Those of programs are not known.
pub(crate) fn routes(scenario: &dyn Scenario) -> BTreeMap<ServiceName, Vec<Route>> {
    let routes = |spec: ServiceSpec| (spec.name.clone(), spec.sample().routes());
    scenario.services().into_iter().map(routes).collect()
}

/// What was tested, in one run or many.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Tested {
    /// Whether any request of the workload succeeded.
    succeeded: bool,
    /// The first one that did not, with its answer.
    refused: Option<String>,
    /// The first one for which there is no route.
    nowhere: Option<String>,
    /// Each handler, and each route but those that only read: whether it was called.
    called: BTreeMap<String, bool>,
    /// Whether any request succeeded that changes something.
    #[serde(default)]
    changed: bool,
    /// The first such request that did not, with its answer.
    #[serde(default)]
    change_refused: Option<String>,
    #[serde(default)]
    traffic: Traffic,
    #[serde(default, skip_serializing_if = "Clients::is_empty")]
    clients: Clients,
    /// Whether any request at the end was sent; none if there were none to send or skip.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    inspected: Option<bool>,
    /// Where programs have a bus: whether one of them has sent it anything.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    uses_bus: Option<bool>,
    /// The programs that are instances of services: whether they report their folds.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    reports_folds: BTreeMap<String, bool>,
    #[serde(default, skip_serializing_if = "Parked::is_empty")]
    parked: Parked,
    #[serde(default, skip_serializing_if = "Losers::is_empty")]
    losers: Losers,
    #[serde(default, skip_serializing_if = "ChangedKeys::is_empty")]
    pub(crate) changed_keys: ChangedKeys,
    #[serde(default, skip_serializing_if = "new_faults::Warnings::is_empty")]
    pub(crate) new_faults: new_faults::Warnings,
    #[serde(default, skip_serializing_if = "Warned::is_empty")]
    warned: Warned,
    #[serde(default, rename = "failed_ticks", skip_serializing_if = "SeenInLog::is_empty")]
    seen_in_log: SeenInLog,
    /// What trials have done and found.
    #[doc(hidden)]
    #[serde(default, skip_serializing_if = "Routes::is_empty")]
    pub routes: Routes,
    /// How workflows have ended.
    #[doc(hidden)]
    #[serde(default, skip_serializing_if = "WorkflowSummary::is_empty")]
    pub workflows: WorkflowSummary,
    /// What invariants have judged.
    #[doc(hidden)]
    #[serde(default, skip_serializing_if = "Coverage::is_empty")]
    pub invariants: Coverage,
    /// What faults have met, if that is known.
    #[doc(hidden)]
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub exposure: Option<Exposure>,
    /// The first two runs of a plan that had equal traces and different system calls, in words.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) calls_differ: Option<String>,
    /// The lowest seed whose violation was put down to an expired session, and that violation.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) expired_session: Option<(u64, String)>,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    runs: BTreeMap<Purpose, u64>,
    /// What may be a mistake in the types of the services.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    doubted_types: BTreeSet<String>,
}

impl Tested {
    /// Adds another run.
    pub fn add(&mut self, other: &Self) {
        self.succeeded |= other.succeeded;
        self.refused = self.refused.take().or_else(|| other.refused.clone());
        self.nowhere = self.nowhere.take().or_else(|| other.nowhere.clone());
        self.add_called(other);
        self.changed |= other.changed;
        self.change_refused = self.change_refused.take().or_else(|| other.change_refused.clone());
        self.traffic.add(&other.traffic);
        self.clients.add(&other.clients);
        self.inspected = self.inspected.max(other.inspected);
        self.uses_bus = self.uses_bus.max(other.uses_bus);
        for (program, reports) in &other.reports_folds {
            *self.reports_folds.entry(program.clone()).or_default() |= reports;
        }
        if let Some(more) = other.exposure {
            self.exposure.get_or_insert_default().add(more);
        }
        self.losers.add(&other.losers);
        self.parked.add(&other.parked);
        self.changed_keys.add(&other.changed_keys);
        self.new_faults.add(&other.new_faults);
        self.routes.add(&other.routes);
        self.workflows.add(&other.workflows);
        self.invariants.add(&other.invariants);
        self.warned.add(&other.warned);
        self.doubted_types.extend(other.doubted_types.iter().cloned());
        self.seen_in_log.add(&other.seen_in_log);
        self.calls_differ = self.calls_differ.take().or_else(|| other.calls_differ.clone());
        self.expired_session = self.expired_session.take().into_iter().chain(other.expired_session.clone()).min();
        other.runs.iter().for_each(|(purpose, runs)| self.count_runs(*purpose, *runs));
    }

    pub(crate) fn count_runs(&mut self, purpose: Purpose, runs: u64) {
        *self.runs.entry(purpose).or_default() += runs;
    }

    /// The runs of seeds by their purpose, without those that verify, explain or shrink another.
    #[doc(hidden)]
    pub fn runs(&self) -> impl Iterator<Item = (&'static str, u64)> {
        self.runs.iter().map(|(purpose, runs)| (purpose.words(), *runs))
    }

    /// Says which seed its one run had.
    pub(crate) fn set_seed(&mut self, seed: u64) {
        self.losers.set_seed(seed);
        self.changed_keys.set_seed(seed);
        self.parked.set_seed(seed);
        self.warned.set_seed(seed);
        self.seen_in_log.set_seed(seed);
    }

    /// What programs and services did that is probably a mistake: a text of some lines for each kind.
    #[doc(hidden)]
    pub fn suspicious(&self) -> Vec<String> {
        self.probable_mistakes().into_iter().map(|warning| warning.text).collect()
    }

    /// All that was found and is no violation, but for [parked keys](Self::parked).
    #[doc(hidden)]
    pub fn warnings(&self) -> Vec<Warning> {
        [self.routes.findings(), self.probable_mistakes()].concat()
    }

    /// The word before the number of a run.
    fn run_noun(&self) -> &'static str {
        if self.routes.is_empty() { "seed" } else { "trial" }
    }

    pub(crate) fn probable_mistakes(&self) -> Vec<Warning> {
        let noun = self.run_noun();
        let named = |name: &'static str| move |text: String| Warning::new(name, Needs::NEVER, text);
        let mut all = self.warned.warnings(noun);
        all.extend(self.clients.doubts().map(named("unjudged_clients")));
        all.extend(self.traffic.unfilled().map(named("unfilled_request")));
        all.extend(self.losers.sentences(noun).map(named("repeated_conflicts")));
        all.extend(self.seen_in_log.sentences(noun).map(named("ticks_and_calls")));
        all.extend(self.changed_keys.warning(noun));
        if let Some((seed, violation)) = &self.expired_session {
            let text = format!(
                "a violation was not counted, since 401 or 403 after a jump of time may be an expired session \
                 (first in {noun} {seed}): {violation}"
            );
            all.push(Warning::new("expired_session", Needs::NEVER, text));
        }
        for (property, text) in self.new_faults.properties().zip(self.new_faults.texts()) {
            all.push(Warning::new(property, Needs::STRICT, text));
        }
        all
    }

    /// Says what was found that would have failed a strict campaign, if anything.
    #[doc(hidden)]
    pub fn lenient_findings(&self) -> Option<String> {
        let warnings = self.probable_mistakes().into_iter().chain(self.workflows.brief_warnings());
        let names: BTreeSet<String> = warnings.filter(|it| it.needs == Needs::STRICT).map(|it| it.property).collect();
        let names = Vec::from_iter(names).join(", ");
        self.routes.lenient_findings().or((!names.is_empty()).then(|| format!("{names} would fail a strict campaign")))
    }

    /// The keys that the simulator has retried and production would have left parked, in sentences.
    #[doc(hidden)]
    pub fn parked(&self) -> Vec<String> {
        self.parked.sentences(self.run_noun())
    }

    /// The programs that are instances of services, and have reported nothing of their states.
    #[doc(hidden)]
    pub fn without_folds(&self) -> Vec<&str> {
        self.reports_folds.iter().filter(|(_, reports)| !**reports).map(|(program, _)| program.as_str()).collect()
    }

    /// What is wrong with the requests, in sentences. More seeds do not help against it.
    pub fn in_vain(&self) -> Vec<String> {
        if !self.routes.is_empty() {
            return Vec::from_iter(self.routes.in_vain());
        }
        let unused = "no program has sent the bus anything; its address is in the variable DACAPO_BUS";
        let unused = (self.uses_bus == Some(false)).then(|| unused.to_owned());
        self.nowhere.iter().cloned().chain(self.no_success()).chain(unused).chain(self.clients.in_vain()).collect()
    }

    /// The first request for which there is no route, if that is all that is wrong with the requests.
    pub(crate) fn only_unrouted(&self) -> Option<&String> {
        self.nowhere
            .as_ref()
            .filter(|_| self.succeeded && self.no_success().is_none() && self.clients.in_vain().next().is_none())
    }

    fn no_success(&self) -> Option<String> {
        match (&self.refused, &self.change_refused) {
            (Some(first), _) if !self.succeeded => Some(format!("no request succeeded ({first})")),
            (_, Some(first)) if !self.changed => Some(format!("no request that changes something succeeded ({first})")),
            _ if self.inspected == Some(false) => Some(
                "no request at the end was sent; what their `after` names has failed, or does not exist".to_owned(),
            ),
            _ => None,
        }
    }

    /// The operations that customers and clients have begun.
    #[doc(hidden)]
    pub fn operations(&self) -> u64 {
        self.traffic.requests
    }

    /// Says so if no two requests were ever under way at once.
    pub(crate) fn never_overlapped(&self) -> Option<String> {
        self.traffic.never_overlapped().filter(|_| self.routes.is_empty())
    }

    /// What invariants and the requests of a workload on a bus have looked for in vain, in sentences.
    pub(crate) fn doubts(&self) -> Vec<String> {
        let mut sentences = self.invariants.doubts();
        sentences.extend(self.doubted_types.iter().cloned());
        if self.invariants.has_log() && self.routes.is_empty() && self.in_vain().is_empty() {
            sentences.extend(self.traffic.never_succeeded(&self.invariants.untested));
        }
        sentences
    }

    /// The runs that excuses have left unjudged, in sentences.
    pub(crate) fn unjudged(&self) -> impl Iterator<Item = String> {
        self.warned.unjudged()
    }

    /// The assertions of programs that some run had to meet and none did, in sentences.
    pub(crate) fn unmet_assertions(&self) -> impl Iterator<Item = String> {
        self.traffic.unmet_assertions()
    }

    /// The hosts that were not ready when the time of a plan began, and the folders that nobody had made, in sentences.
    pub(crate) fn unprepared(&self) -> impl Iterator<Item = String> {
        self.traffic.not_ready().chain(self.traffic.appeared())
    }

    /// Prints the answers by route and status, and how many requests overlapped.
    #[doc(hidden)]
    pub fn print_answers(&self, out: &dyn Printer) {
        if self.routes.is_empty() {
            self.traffic.print_answers(out);
            self.print_reach(out);
        }
    }

    /// Prints only how many of the planned requests were sent, and the routes that seldom succeeded.
    #[doc(hidden)]
    pub fn print_reach(&self, out: &dyn Printer) {
        let runs = self.runs.get(&Purpose::AsDrawn).copied().unwrap_or(0);
        self.traffic.print_reach(out, runs, &self.invariants.untested);
    }

    /// Prints the calls that the simulator refused, and how programs ended by themselves.
    #[doc(hidden)]
    pub fn print_incidents(&self, out: &dyn Printer) {
        self.print_incidents_within(out, None);
    }

    /// Prints the incidents. With a width, the refused calls share one line.
    #[doc(hidden)]
    pub fn print_incidents_within(&self, out: &dyn Printer, width: Option<usize>) {
        // The calm runs of a test are refused the same calls, and pass. Any other refusal leaves its trial undecided.
        if self.routes.is_empty() {
            self.traffic.print_refusals(out, width);
        }
        self.traffic.print_exits(out);
    }

    /// The same figures for programs.
    #[doc(hidden)]
    pub fn traffic(&self) -> &impl Serialize {
        &self.traffic
    }

    /// Adds only the handlers and routes that another run has called.
    pub(crate) fn add_called(&mut self, other: &Self) {
        for (name, called) in &other.called {
            *self.called.entry(name.clone()).or_default() |= called;
        }
    }

    /// What was never called, in sentences.
    pub fn never_called(&self) -> Vec<String> {
        let never = self.called.iter().filter(|(_, called)| !**called);
        let never = never.map(|(name, _)| format!("{name} was never called"));
        never.chain(self.traffic.waits.always_in_vain()).chain(self.routes.gaps()).collect()
    }
}

/// Finds out what runs test, by looking at their records. It follows one run at a time.
#[derive(Debug, Clone)]
pub struct Tester(Arc<Mutex<Watched>>);

#[derive(Debug, Default)]
struct Watched {
    routes: BTreeMap<ServiceName, Vec<Route>>,
    /// The segments of those routes, and of the paths of actions.
    segments: BTreeSet<String>,
    /// See [`Scenario::untested`].
    exempt: Vec<String>,
    doubted_types: BTreeSet<String>,
    /// The hosts that run programs on a bus.
    programs: BTreeSet<NodeName>,
    /// By host and connection: a program may run several services, such as one with its couriers.
    services: BTreeMap<(NodeName, Option<u64>), ServiceName>,
    /// The types that each service takes: whether one was delivered.
    types: BTreeMap<ServiceName, BTreeMap<EventType, bool>>,
    asked: BTreeSet<(ServiceName, &'static str, &'static str)>,
    /// Method and path by operation, and whether it changes something; until such an operation has succeeded.
    open: BTreeMap<u64, (String, bool)>,
    /// The hosts that run clients.
    clients: BTreeSet<NodeName>,
    exposure: ExposureFinder,
    counter: Counter,
    open_events: OpenEvents,
    /// Only where there are clients.
    judges: Option<Judges>,
    /// Only where programs have a bus.
    parked: Option<Finder>,
    /// Only where services make calls.
    keys: Option<OneKeyPerIntent>,
    /// How many runs have begun. A plan that is verified runs twice, and counts once.
    runs: u32,
    tested: Tested,
}

impl Tester {
    /// For runs of this scenario.
    pub fn of(scenario: &dyn Scenario) -> Self {
        let (routes, mut cast) = (routes(scenario), Cast::of(scenario, 0));
        cast.services.retain(|(name, _)| scenario.has_programs_on_bus() && !routes.contains_key(name));
        let programs = cast.instances().into_iter().collect();
        let parked = scenario.has_programs_on_bus().then(Finder::default);
        let mut clients = Cast::of(scenario, 0);
        clients.services.retain(|(name, _)| scenario.clients().contains(name));
        let mut paths = scenario.action_paths();
        paths.extend(routes.values().flatten().map(|route| route.template().to_owned()));
        let watched = Watched {
            segments: paths.iter().flat_map(|path| path.split(['/', '?'])).map(str::to_owned).collect(),
            clients: clients.instances().into_iter().collect(),
            routes,
            exempt: [scenario.untested(), known_types::aliases(scenario)].concat(),
            doubted_types: known_types::doubts(scenario),
            judges: Judges::of(scenario),
            keys: (!scenario.calls().is_empty()).then(OneKeyPerIntent::with_own_keys),
            programs,
            parked,
            ..Watched::default()
        };
        Self(Arc::new(Mutex::new(watched)))
    }

    /// Says which plan runs next. Records do not tell what its requests wait for, nor the routes of those that are not sent.
    #[doc(hidden)]
    pub fn prepare_for(&self, plan: &crate::Plan) {
        let Watched { routes, counter, .. } = &mut *self.0.lock().unwrap_or_else(PoisonError::into_inner);
        counter.awaited = waits::awaited_types(plan);
        counter.planned.clear();
        for operation in &plan.operations {
            let (method, path) = (operation.method_name(), operation.target().split('?').next().unwrap_or_default());
            let found = routes.get(&operation.service).and_then(|routes| find(routes, &method, path, "").ok());
            let route = found.map(|(route, _)| route.template());
            counter.planned.insert(operation.id, traffic::row_of(&operation.service, &method, route, path));
        }
    }

    /// The options of a run that it looks at.
    pub fn watching(&self, options: RunOptions) -> RunOptions {
        let watched = Arc::clone(&self.0);
        let tap = move |record: &Record| watched.lock().unwrap_or_else(PoisonError::into_inner).observe(record);
        RunOptions { tap: Some(Arc::new(tap)), ..options }
    }

    /// Takes what the properties say of the run that it has looked at, which has passed.
    pub(crate) fn passed(&self, properties: &[Judged]) {
        let mut watched = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if let Watched { judges: Some(judges), tested, .. } = &mut *watched {
            tested.clients.finish(judges, properties);
        }
    }

    /// What was tested since it was last asked.
    pub fn take(&self) -> Tested {
        let mut watched = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let keys = watched.keys.is_some().then(OneKeyPerIntent::with_own_keys);
        let Watched {
            routes,
            segments,
            exempt,
            doubted_types,
            judges,
            programs,
            types,
            asked,
            mut tested,
            counter,
            mut parked,
            clients,
            exposure,
            ..
        } = std::mem::take(&mut *watched);
        tested.uses_bus = tested.uses_bus.or((!programs.is_empty()).then_some(false));
        tested.parked = parked.as_mut().map(std::mem::take).unwrap_or_default().found;
        tested.invariants.untested.clone_from(&exempt);
        tested.doubted_types.clone_from(&doubted_types);
        tested.exposure = Some(exposure.found);
        tested.traffic = counter.into_traffic();
        tested.traffic.segments.clone_from(&segments);
        for (service, types) in types {
            let types =
                types.into_iter().filter(|(taken, _)| !taken.is_reserved() && !is_exempt(&exempt, taken.as_str()));
            tested
                .called
                .extend(types.map(|(taken, called)| (format!("the handler of {service} for {taken}"), called)));
        }
        for (service, routes) in &routes {
            for route in
                routes.iter().filter(|route| route.method != Method::Get && !is_exempt(&exempt, route.template()))
            {
                let method = route.method_name();
                let called = asked.contains(&(service.clone(), method, route.path));
                tested.called.insert(format!("the route {method} {} of {service}", route.template()), called);
            }
        }
        *watched = Watched {
            routes,
            segments,
            exempt,
            doubted_types,
            programs,
            clients,
            judges,
            parked,
            keys,
            ..Watched::default()
        };
        tested
    }
}

pub(crate) fn is_exempt(exempt: &[String], name: &str) -> bool {
    exempt.iter().any(|it| it.strip_suffix('*').map_or(it == name, |begin| name.starts_with(begin)))
}

impl Watched {
    fn observe(&mut self, record: &Record) {
        self.runs += u32::from(record.step == 1);
        if self.runs > 1 {
            return;
        }
        self.counter.observe(record);
        self.exposure.observe(record, &self.clients, self.counter.is_busy() || !self.open_events.is_empty());
        self.tested.routes.observe(record);
        if let Some(keys) = &mut self.keys {
            if let Err(violation) = keys.follow(record) {
                self.tested.changed_keys.note(violation.message);
            }
            self.tested.seen_in_log.note_risks(&keys.take_risks());
        }
        if let Some(judges) = &self.judges {
            self.tested.clients.observe(judges, record);
        }
        match &record.what {
            What::FrameSent { frame: Frame::ToBus(frame), connection } => {
                let is_program = self.programs.contains(&record.node);
                self.tested.uses_bus = self.tested.uses_bus.or(is_program.then_some(true));
                // A hostile client names services, too.
                let is_own = |service: &ServiceName| {
                    self.routes.contains_key(service) && record.node.as_str().starts_with(service.as_str())
                };
                if let ToBus::Hello(hello) = &**frame
                    && (is_program || is_own(&hello.service))
                {
                    self.note_instance(&record.node, false);
                    self.services.insert(self.instance(record, *connection), hello.service.clone());
                    let types = self.types.entry(hello.service.clone()).or_default();
                    for taken in hello.event_types() {
                        types.entry(taken.clone()).or_default();
                    }
                }
            }
            What::FrameReceived { frame: Frame::FromBus(frame), connection } => {
                self.instance_hears(record, *connection, frame);
            }
            What::OperationSent { operation, attempt: 1, service, method, path, .. } => {
                let path = path.split_once('?').map_or(path.as_str(), |(path, _)| path);
                self.tested.inspected = self.tested.inspected.max((*operation >= INSPECTIONS_FROM).then_some(true));
                let route = self.route(service, method, path);
                self.counter.name(*operation, service, method, route, path);
                if !self.tested.changed && *operation < INSPECTIONS_FROM {
                    let changes = !is_safe(method) && !is_exempt(&self.exempt, path);
                    self.open.insert(*operation, (format!("{method} {path}"), changes));
                }
            }
            What::OperationAnswered { operation, status, .. } => match self.open.remove(operation) {
                Some((_, changes)) if (200..400).contains(status) => {
                    self.tested.succeeded = true;
                    self.tested.changed |= changes;
                }
                Some((asked, changes)) => {
                    let got = || format!("{asked} got {status}");
                    self.tested.refused.get_or_insert_with(got);
                    if changes {
                        self.tested.change_refused.get_or_insert_with(got);
                    }
                }
                None => {}
            },
            What::Program(InProgram::Warning { property, text }) => self.tested.warned.note(record, property, text),
            What::OperationSkipped { operation: INSPECTIONS_FROM.., .. } => {
                _ = self.tested.inspected.get_or_insert(false);
            }
            What::Forgotten { .. } => self.note_instance(&record.node, true),
            What::CommitDurable { commit } => {
                commit.events.iter().for_each(|event| self.tested.seen_in_log.observe(event));
                if let Some(parked) = &mut self.parked {
                    commit.events.iter().for_each(|event| parked.observe(event));
                }
            }
            What::Program(InProgram::History(entry)) => self.client_says(&record.node, entry),
            _ => {}
        }
    }

    fn instance_hears(&mut self, record: &Record, connection: u64, frame: &FromBus) {
        let Some(service) = self.services.get(&self.instance(record, connection)) else { return };
        match frame {
            FromBus::Deliver(deliver) => {
                self.open_events.delivered(service, deliver);
                if let Some(types) = self.types.get_mut(service)
                    && let Some(called) = types.get_mut(&deliver.event.event_type)
                {
                    *called = true;
                }
            }
            FromBus::Conflict(conflict) => self.open_events.lost(service, conflict, &mut self.tested.losers),
            FromBus::Completed(completed) => self.open_events.completed(service, completed.position),
            _ => {}
        }
    }

    fn instance(&self, record: &Record, connection: u64) -> (NodeName, Option<u64>) {
        (record.node.clone(), self.programs.contains(&record.node).then_some(connection))
    }

    fn note_instance(&mut self, host: &NodeName, reports_folds: bool) {
        if self.programs.contains(host) {
            let program = host.as_str().rsplit_once('-').map_or(host.as_str(), |(program, _)| program);
            *self.tested.reports_folds.entry(program.to_owned()).or_default() |= reports_folds;
        }
    }

    fn client_says(&mut self, client: &NodeName, entry: &Entry) {
        let changes = entry.f != "read";
        match entry.entry_type {
            EntryType::Invoke => {}
            EntryType::Ok => {
                self.tested.succeeded = true;
                self.tested.changed |= changes;
            }
            _ => {
                let got = || readable(&format!("{client}, {entry}")).into_owned();
                self.tested.refused.get_or_insert_with(got);
                if changes {
                    self.tested.change_refused.get_or_insert_with(got);
                }
            }
        }
    }

    /// Notes that the route of a request was called, and returns it; none if it is not known.
    fn route(&mut self, service: &ServiceName, method: &str, path: &str) -> Option<&'static str> {
        let routes = self.routes.get(service)?;
        if let Ok((route, _)) = find(routes, method, path, "") {
            self.asked.insert((service.clone(), route.method_name(), route.path));
            return Some(route.template());
        }
        if !is_exempt(&self.exempt, path) {
            self.tested.nowhere.get_or_insert_with(|| format!("{service} has no route for {method} {path}"));
        }
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_any_run_has_tested_is_tested() {
        let run = |succeeded, a, b| Tested {
            succeeded,
            refused: Some("POST /a got 400".to_owned()),
            nowhere: None,
            called: [("a".to_owned(), a), ("b".to_owned(), b)].into(),
            ..Tested::default()
        };
        let mut sum = run(false, false, true);
        assert_eq!(sum.in_vain(), ["no request succeeded (POST /a got 400)"]);
        assert_eq!(sum.never_called(), ["a was never called"]);
        sum.add(&run(true, true, false));
        assert_eq!((sum.in_vain().len(), sum.never_called().len()), (0, 0));
    }

    #[test]
    fn a_warning_calls_the_run_of_a_test_a_trial() {
        let warned = r#"{"no_server_error": {"runs": 1, "first": [[1, 7, "app-0 sent 500"]]}}"#;
        let mut tested = Tested { warned: serde_json::from_str(warned).expect("is valid"), ..Tested::default() };
        assert_eq!(tested.suspicious(), ["no_server_error would fail in 1 run\n  seed 1: app-0 sent 500"]);

        let routes = r#"{"routes": {"POST /a": {"raced": 1, "struck": 0, "violations": [], "has_warning": false}}}"#;
        tested.routes = serde_json::from_str(routes).expect("is valid");
        assert_eq!(tested.suspicious(), ["no_server_error would fail in 1 run\n  trial 1: app-0 sent 500"]);
    }

    #[test]
    fn a_star_stands_for_the_rest_of_a_name() {
        let exempt = ["Paid".to_owned(), "/admin/*".to_owned()];
        assert_eq!(["Paid", "PaidOut", "/admin/{id}"].map(|name| is_exempt(&exempt, name)), [true, false, true]);
    }
}
