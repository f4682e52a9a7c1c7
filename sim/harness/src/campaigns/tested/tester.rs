//! Follows the records of a run, and collects what the run has tested.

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
use dacapo_properties::{Judged, Scenario, one_key_per_intent::OneKeyPerIntent};
use dacapo_service::{Method, Route, driver::routing::find};

use super::{
    Tested, actions,
    clients::Judges,
    competition::Writers,
    conflicts::OpenEvents,
    exposure::ExposureFinder,
    known_types,
    never_called::EntryPoint,
    parked::Finder,
    traffic::{self, Counter},
    waits,
};
use crate::{
    basics::cast::{Cast, routes},
    plans::plan::requests::INSPECTIONS_FROM,
    runs::{judging::pattern::is_exempt, run::RunOptions},
};

/// Finds out what runs test by observing their records. It follows one run at a time.
#[derive(Debug, Clone)]
pub struct Tester(Arc<Mutex<TesterState>>);

#[derive(Debug, Default)]
struct TesterState {
    routes: BTreeMap<ServiceName, Vec<Route>>,
    action_paths: Vec<String>,
    /// The path segments of `routes` and of `action_paths`.
    segments: BTreeSet<String>,
    /// See [`Scenario::untested`].
    exempt: Vec<String>,
    doubted_types: BTreeSet<String>,
    /// The hosts that run programs on a bus.
    programs: BTreeSet<NodeName>,
    /// The service of each host and connection. A program may run several services, such as one with its couriers.
    services: BTreeMap<(NodeName, Option<u64>), ServiceName>,
    /// The event types that each service takes, each with whether one was delivered.
    types: BTreeMap<ServiceName, BTreeMap<EventType, bool>>,
    /// The routes that were called, as (service, method, path).
    called_routes: BTreeSet<(ServiceName, &'static str, &'static str)>,
    /// Unanswered operations: their method and path, and whether they change something. Tracked until one such change succeeds.
    open: BTreeMap<u64, (String, bool)>,
    /// The hosts that run clients.
    clients: BTreeSet<NodeName>,
    exposure: ExposureFinder,
    counter: Counter,
    open_events: OpenEvents,
    writers: Writers,
    /// Present only if there are clients.
    judges: Option<Judges>,
    /// Present only if programs have a bus.
    parked: Option<Finder>,
    /// Present only if services make calls.
    keys: Option<OneKeyPerIntent>,
    /// How many runs have begun. A plan that is verified runs twice, and counts once.
    runs: u32,
    tested: Tested,
}

impl Tester {
    /// For runs of this scenario.
    pub fn of(scenario: &dyn Scenario) -> Self {
        let routes = routes(scenario);
        // On a bus, a service without known routes is an unmodified program.
        let mut cast = Cast::of(scenario, 0);
        cast.services.retain(|(name, _)| scenario.has_programs_on_bus() && !routes.contains_key(name));
        let programs = cast.instances().into_iter().collect();
        let parked = scenario.has_programs_on_bus().then(Finder::default);
        let mut clients = Cast::of(scenario, 0);
        clients.services.retain(|(name, _)| scenario.clients().contains(name));
        let mut paths = scenario.action_paths();
        paths.extend(routes.values().flatten().map(|route| route.path.to_owned()));
        let watched = TesterState {
            segments: paths.iter().flat_map(|path| path.split(['/', '?'])).map(str::to_owned).collect(),
            action_paths: scenario.action_paths(),
            clients: clients.instances().into_iter().collect(),
            routes,
            exempt: [scenario.untested(), known_types::aliases(scenario)].concat(),
            doubted_types: known_types::doubts(scenario),
            judges: Judges::of(scenario),
            keys: (!scenario.calls().is_empty()).then(OneKeyPerIntent::default),
            programs,
            parked,
            ..TesterState::default()
        };
        Self(Arc::new(Mutex::new(watched)))
    }

    /// Announces the plan that runs next. Records show neither what its requests wait for, nor the routes of unsent ones.
    pub fn prepare_for(&self, plan: &crate::Plan) {
        let TesterState { routes, action_paths, counter, .. } =
            &mut *self.0.lock().unwrap_or_else(PoisonError::into_inner);
        counter.awaited = waits::awaited_types(plan);
        counter.actions = actions::of_operations(plan, action_paths);
        counter.planned.clear();
        for operation in &plan.operations {
            let (method, path) = (operation.method_name(), operation.path.split('?').next().unwrap_or_default());
            let found = routes.get(&operation.service).and_then(|routes| find(routes, &method, path, "").ok());
            let route = found.map(|(route, _)| route.path);
            counter.planned.insert(operation.id, traffic::row_label(&operation.service, &method, route, path));
        }
    }

    /// Adds a tap to the options, through which the tester observes the run.
    pub fn watching(&self, options: RunOptions) -> RunOptions {
        let watched = Arc::clone(&self.0);
        let tap = move |record: &Record| watched.lock().unwrap_or_else(PoisonError::into_inner).observe(record);
        RunOptions { tap: Some(Arc::new(tap)), ..options }
    }

    /// Records the results of the properties of the observed run, which has passed.
    pub(crate) fn passed(&self, properties: &[Judged]) {
        let mut watched = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if let TesterState { judges: Some(judges), tested, .. } = &mut *watched {
            tested.clients.finish(judges, properties);
        }
    }

    /// Returns what was tested since the last call, and resets it.
    pub fn take(&self) -> Tested {
        let mut watched = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let keys = watched.keys.is_some().then(OneKeyPerIntent::default);
        let TesterState {
            routes,
            action_paths,
            segments,
            exempt,
            doubted_types,
            judges,
            programs,
            types,
            called_routes,
            mut tested,
            counter,
            mut parked,
            clients,
            exposure,
            writers,
            ..
        } = std::mem::take(&mut *watched);
        if !programs.is_empty() {
            tested.uses_bus.get_or_insert(false);
        }
        tested.parked = parked.as_mut().map_or_default(std::mem::take).found;
        tested.invariants.untested.clone_from(&exempt);
        tested.doubted_types.clone_from(&doubted_types);
        tested.exposure = Some(exposure.found);
        tested.competition = writers.into_competition();
        tested.traffic = counter.into_traffic();
        tested.traffic.segments.clone_from(&segments);
        for (service, types) in types {
            let types =
                types.into_iter().filter(|(taken, _)| !taken.is_reserved() && !is_exempt(&exempt, taken.as_str()));
            for (taken, called) in types {
                let handler = EntryPoint::Handler { service: service.to_string(), event_type: taken.to_string() };
                tested.called.insert(handler, called);
            }
        }
        for (service, routes) in &routes {
            for route in routes.iter().filter(|route| route.method != Method::Get && !is_exempt(&exempt, route.path)) {
                let method = route.method.as_str();
                let called = called_routes.contains(&(service.clone(), method, route.path));
                let (method, template, service) = (method.to_owned(), route.path.to_owned(), service.to_string());
                tested.called.insert(EntryPoint::Route { method, template, service }, called);
            }
        }
        // Only what comes from the scenario is kept for the next run.
        *watched = TesterState {
            routes,
            action_paths,
            segments,
            exempt,
            doubted_types,
            programs,
            clients,
            judges,
            parked,
            keys,
            ..TesterState::default()
        };
        tested
    }
}

impl TesterState {
    fn observe(&mut self, record: &Record) {
        let begins_run = record.step == 1;
        self.runs += u32::from(begins_run);
        if self.runs > 1 {
            return;
        }
        self.counter.observe(record);
        self.exposure.observe(record, &self.clients, self.counter.is_busy() || !self.open_events.is_empty());
        self.tested.routes.observe(record);
        if let (Some(keys), What::CommitDurable { commit }) = (&mut self.keys, &record.what) {
            self.tested.seen_in_log.add_risks(&keys.risks_in(commit));
        }
        if let Some(judges) = &self.judges {
            self.tested.clients.observe(judges, record);
        }
        if let What::OperationAnswered { operation, .. } = &record.what {
            self.writers.request_answered(*operation);
        }
        match &record.what {
            What::FrameSent { frame: Frame::ToBus(frame), connection } => {
                let is_program = self.programs.contains(&record.node);
                if is_program {
                    self.tested.uses_bus.get_or_insert(true);
                }
                // A hostile client also sends service names, so the host's name must match.
                let is_own = |service: &ServiceName| {
                    self.routes.contains_key(service) && record.node.as_str().starts_with(service.as_str())
                };
                if let ToBus::Hello(hello) = &**frame
                    && (is_program || is_own(&hello.service))
                {
                    self.add_instance(&record.node, false);
                    self.services.insert(self.instance(record, *connection), hello.service.clone());
                    let types = self.types.entry(hello.service.clone()).or_default();
                    for taken in &hello.types {
                        types.entry(taken.clone()).or_default();
                    }
                }
            }
            What::FrameReceived { frame: Frame::FromBus(frame), connection } => {
                self.on_bus_frame(record, *connection, frame);
            }
            What::OperationSent { operation, attempt: 1, service, method, path, body } => {
                let path = path.split_once('?').map_or(path.as_str(), |(path, _)| path);
                let is_final_read = *operation >= INSPECTIONS_FROM;
                if is_final_read {
                    self.tested.inspected = Some(true);
                }
                let route = self.route(service, method, path);
                let label = self.counter.set_route(*operation, service, method, route, path);
                if !is_safe(method) && !is_exempt(&self.exempt, path) {
                    self.writers.request_sent(*operation, label.split_once(' ').map_or(label, |it| it.1), path, body);
                }
                if !self.tested.changed && !is_final_read {
                    let changes = !is_safe(method) && !is_exempt(&self.exempt, path);
                    self.open.insert(*operation, (format!("{method} {path}"), changes));
                }
            }
            What::OperationAnswered { operation, status, .. } => match self.open.remove(operation) {
                Some((_, changes)) if (200..400).contains(status) => {
                    self.tested.succeeded = true;
                    self.tested.changed |= changes;
                }
                Some((request, changes)) => {
                    let got = || format!("{request} got {status}");
                    self.tested.refused.get_or_insert_with(got);
                    if changes {
                        self.tested.change_refused.get_or_insert_with(got);
                    }
                }
                None => {}
            },
            What::Program(InProgram::Warning { property, text }) => self.tested.warned.record(record, property, text),
            What::OperationSkipped { operation: INSPECTIONS_FROM.., .. } => {
                _ = self.tested.inspected.get_or_insert(false);
            }
            // A program has this record only if it reports its folds.
            What::Forgotten { .. } => self.add_instance(&record.node, true),
            What::CommitDurable { commit } => {
                self.writers.committed(commit);
                commit.events.iter().for_each(|event| self.tested.seen_in_log.observe(event));
                if let Some(parked) = &mut self.parked {
                    commit.events.iter().for_each(|event| parked.observe(event));
                }
            }
            What::Program(InProgram::History(entry)) => self.on_client_entry(&record.node, entry),
            _ => {}
        }
    }

    fn on_bus_frame(&mut self, record: &Record, connection: u64, frame: &FromBus) {
        let Some(service) = self.services.get(&self.instance(record, connection)) else { return };
        match frame {
            FromBus::Deliver(deliver) => {
                self.open_events.delivered(service, deliver);
                self.writers.delivered(service, &deliver.event);
                if let Some(types) = self.types.get_mut(service)
                    && let Some(called) = types.get_mut(&deliver.event.event_type)
                {
                    *called = true;
                }
            }
            FromBus::Conflict(conflict) => self.open_events.lost(service, conflict, &mut self.tested.losers),
            FromBus::Completed(completed) => {
                if let Some(event) = self.open_events.completed(service, completed.position) {
                    self.writers.completed(service, &event);
                }
            }
            _ => {}
        }
    }

    /// Returns the key into `services`. Only the services of a program need the connection to tell them apart.
    fn instance(&self, record: &Record, connection: u64) -> (NodeName, Option<u64>) {
        (record.node.clone(), self.programs.contains(&record.node).then_some(connection))
    }

    /// Notes whether the program on `host` (`PROGRAM-N`) reports its folds. Once it has, that stands.
    fn add_instance(&mut self, host: &NodeName, reports_folds: bool) {
        if self.programs.contains(host) {
            let program = host.as_str().rsplit_once('-').map_or(host.as_str(), |(program, _)| program);
            *self.tested.reports_folds.entry(program.to_owned()).or_default() |= reports_folds;
        }
    }

    fn on_client_entry(&mut self, client: &NodeName, entry: &Entry) {
        // `f` names what the client does.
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

    /// Records that the route of a request was called, and returns its template. Returns `None` if the route is unknown.
    fn route(&mut self, service: &ServiceName, method: &str, path: &str) -> Option<&'static str> {
        let routes = self.routes.get(service)?;
        if let Ok((route, _)) = find(routes, method, path, "") {
            self.called_routes.insert((service.clone(), route.method.as_str(), route.path));
            return Some(route.path);
        }
        if !is_exempt(&self.exempt, path) {
            self.tested.nowhere.get_or_insert_with(|| format!("{service} has no route for {method} {path}"));
        }
        None
    }
}
