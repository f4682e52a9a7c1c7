//! The process that does what customers do. It is simulated like all others: each customer has an address of its own,
//! does one thing at a time, and repeats a request with the same idempotency key until its outcome is known.
//!
//! | module | content |
//! |---|---|
//! | `request`, `http` | what is sent for an operation; one attempt at it |
//! | `memory` | what requests at the end know of the workload |
//! | `player` | the requests of a recorded test, in the place of a workload |
//! | `meeting` | a rival that is sent while a step is held |
//! | `cookies` | what services have set |
//! | `patience` | when an attempt is given up |

mod cookies;
mod http;
mod meeting;
mod memory;
mod patience;
mod player;
mod request;
mod spelling;

use std::{
    cell::RefCell,
    collections::{BTreeMap, BTreeSet},
    path::PathBuf,
    rc::Rc,
    time::{Duration, SystemTime, UNIX_EPOCH},
};

use dacapo_core::{
    NodeName, ServiceName, Timestamp,
    trace::{InProgram, Record, What},
};
use dacapo_harness::{
    Harm, Plan, Settings, cast,
    engine::{
        asking,
        chance::Chance,
        pending_operations::{Next, PendingOperations},
        waits::News,
    },
};
use dacapo_properties::Operation;
use tokio::{
    sync::Notify,
    task::{JoinHandle, LocalSet, spawn_local},
    time::{sleep, timeout},
};

use self::{
    cookies::{Cookies, Visit},
    http::{Attempt, NoResponse, Response},
    request::Request,
};
pub(crate) use self::{memory::Memory, patience::Patience, player::Player};
use crate::{
    entry,
    host_message::{FailedRequest, HostMessage, Note},
    run_request::{Ending, RunRequest},
};

/// The time between two probes of a program that is not ready, and how long one may take.
const PROBE_EVERY: Duration = Duration::from_millis(100);
const PROBE_WITHIN: Duration = Duration::from_secs(5);

/// So often customers look for news of the log, if any request waits for it.
const NEWS_EVERY: Duration = Duration::from_millis(20);

/// After so many attempts, a customer's pauses grow to about ten seconds. A long outage would cost thousands of requests.
const QUICK_ATTEMPTS: u32 = 10;

/// What is to be done, and what is known of the hosts.
#[derive(Debug)]
pub(crate) struct Work {
    operations: Vec<Operation>,
    /// Operations of an earlier process that these come after, with their answers.
    earlier: Vec<(Operation, Response)>,
    /// How many attempts earlier processes have made at each operation.
    earlier_attempts: BTreeMap<u64, u32>,
    settings: Settings,
    chance: Chance,
    patience: Patience,
    /// Until when a request that keeps failing is repeated ever more slowly.
    slows_until_us: u64,
    /// Hosts of programs with their services, in the order of their addresses.
    hosts: Vec<(NodeName, ServiceName)>,
    /// The hosts of a rolling update. One that fails at a request is asked again, since another release would hide that.
    updated: BTreeSet<NodeName>,
    /// What is done instead of a request over HTTP.
    client: Option<usize>,
    /// When the time of the plan began.
    origin: SystemTime,
    /// None in a plan of a version that has none.
    cookies: Option<RefCell<Cookies>>,
}

impl Work {
    /// These operations of a run, whose plan began so long after the run did.
    pub(crate) fn of(request: &RunRequest, operations: &[Operation], origin_ns: u64, memory: &Memory) -> Self {
        Self {
            operations: operations.to_vec(),
            earlier: memory.answers.clone(),
            earlier_attempts: memory.attempts.clone(),
            settings: request.plan.settings.clone(),
            chance: Chance::new(request.plan.seed, None),
            patience: Patience::of(&request.plan),
            slows_until_us: if request.plan.behaviour().long_outages { request.plan.settings.duration_us } else { 0 },
            updated: updated_hosts(&request.plan),
            client: request.system.client,
            hosts: request.system.hosts.iter().map(|host| (host.name.clone(), host.service.clone())).collect(),
            origin: wall(request.plan.details().epoch_us(), origin_ns),
            cookies: request.plan.behaviour().cookies.then(|| RefCell::new(memory.cookies.clone())),
        }
    }

    /// Does all of it; returns the exit code.
    pub(crate) fn run(self) -> i32 {
        let pending = RefCell::new(PendingOperations::new(&self.operations));
        for (operation, response) in &self.earlier {
            pending.borrow_mut().add(operation.clone().without_waits());
            settle(&mut pending.borrow_mut(), operation.id, response);
        }
        let all = Rc::new(Customers { pending, changed: Notify::new(), speak_http: RefCell::default(), work: self });
        run_all(|| {
            if all.pending.borrow().has_waits() {
                // It ends with the last customer.
                spawn_local(Rc::clone(&all).read_news());
            }
            (0..all.work.settings.customers).map(|n| spawn_local(Rc::clone(&all).run(n))).collect()
        })
    }
}

/// Where the supervisor puts news for the requests that wait for the log.
pub(crate) fn news_file(number: usize) -> PathBuf {
    format!("/dacapo-news-{number}.json").into()
}

fn updated_hosts(plan: &Plan) -> BTreeSet<NodeName> {
    let mut all = BTreeSet::new();
    for fault in &plan.faults {
        if let Harm::RollingUpdate { hosts, .. } = &fault.what {
            all.extend(hosts.iter().cloned());
        }
    }
    all
}

/// What the clocks of customers show at this time of the run.
fn wall(epoch_us: u64, now_ns: u64) -> SystemTime {
    UNIX_EPOCH + Duration::from_micros(epoch_us) + Duration::from_nanos(now_ns)
}

/// Asks each host for the path of its probe until it answers with a 2xx; returns the exit code.
pub(crate) fn probe(request: &RunRequest) -> impl FnOnce() -> i32 + Send + use<> {
    let probes = request
        .system
        .hosts
        .iter()
        .enumerate()
        .filter_map(|(to, host)| Some((to, host.name.clone(), host.probe.clone()?)));
    let (probes, from): (Vec<_>, _) = (probes.collect(), request.system.hosts.len());
    let one = move |(to, name, path): (usize, NodeName, String)| async move {
        loop {
            let headers = vec![("host".to_owned(), name.to_string())];
            match timeout(PROBE_WITHIN, http::ask(Attempt { from, to, method: "GET", path: &path, headers, body: &[] }))
                .await
            {
                Ok(Ok(Response { status: 200..300, .. })) => return note(Note::Ready(to)),
                Ok(Err(NoResponse::Unsendable(error))) => {
                    let why =
                        format!("the probe {path:?} of {name} cannot be sent: {error}; name a path such as /health");
                    return note(Note::End(Ending::Unusable(why)));
                }
                _ => sleep(PROBE_EVERY).await,
            }
        }
    };
    move || run_all(|| probes.into_iter().map(|probe| spawn_local(one(probe))).collect())
}

fn run_all(start: impl FnOnce() -> Vec<JoinHandle<()>>) -> i32 {
    let Ok(runtime) = tokio::runtime::Builder::new_current_thread().enable_all().build() else { return 1 };
    runtime.block_on(LocalSet::new().run_until(async {
        for task in start() {
            if task.await.is_err() {
                return 1;
            }
        }
        0
    }))
}

#[expect(clippy::disallowed_methods, reason = "this process is simulated: its clock is the run's")]
fn now() -> SystemTime {
    SystemTime::now()
}

/// Puts a record of a customer into the trace. The supervisor gives it its step and its time.
fn record(customer: u32, what: What) {
    HostMessage::Record(Record { step: 0, at: Timestamp(0), node: cast::customer(customer), what }).send();
}

fn note(note: Note) {
    HostMessage::Note(note).send();
}

/// What the attempts at one request have met so far.
#[derive(Default)]
struct Setbacks {
    /// How often it has run out of the long wait.
    long_waits: u32,
    /// The host of a rolling update that has failed at the latest attempts, and at how many.
    failing: Option<(NodeName, u32)>,
}

struct Customers {
    work: Work,
    pending: RefCell<PendingOperations>,
    /// An operation has ended, or there is news of the log.
    changed: Notify,
    /// The hosts that are known to speak HTTP, by their places.
    speak_http: RefCell<BTreeSet<usize>>,
}

impl Customers {
    /// The time of the plan.
    fn now_us(&self) -> u64 {
        now().duration_since(self.work.origin).unwrap_or_default().as_micros() as u64
    }

    async fn read_news(self: Rc<Self>) {
        let mut number = 0;
        loop {
            while let Ok(file) = std::fs::read(news_file(number)) {
                for news in serde_json::from_slice::<Vec<News>>(&file).expect("both are of one build") {
                    self.pending.borrow_mut().learn(news);
                }
                number += 1;
                self.changed.notify_waiters();
            }
            sleep(NEWS_EVERY).await;
        }
    }

    async fn run(self: Rc<Self>, customer: u32) {
        let mut begun: BTreeMap<u64, (Request, Setbacks)> = BTreeMap::new();
        loop {
            let now = self.now_us();
            let (next, due_us) = {
                let pending = self.pending.borrow();
                (pending.next(customer, now), pending.next_due_us(customer, now))
            };
            match next {
                Next::Finished => return,
                Next::Wait => {
                    let left = due_us.map_or(Duration::from_secs(3_600), |due| Duration::from_micros(due - now));
                    // Whichever comes first; both are looked at again.
                    let _ = timeout(left, self.changed.notified()).await;
                }
                Next::Skip { operation, because } => {
                    self.pending.borrow_mut().skip(operation);
                    record(customer, What::OperationSkipped { operation, because });
                    self.changed.notify_waiters();
                }
                Next::Do(operation) => {
                    let id = operation.id;
                    let (request, setbacks) = begun.entry(id).or_insert_with(|| {
                        (Request::of(operation, self.pending.borrow().details(id)), Setbacks::default())
                    });
                    self.attempt(request, setbacks).await;
                }
            }
        }
    }

    async fn attempt(&self, request: &Request, setbacks: &mut Setbacks) {
        let operation = &request.operation;
        let Work { settings, chance, hosts, patience, .. } = &self.work;
        let (id, customer, service) = (operation.id, operation.customer, operation.service.clone());
        let attempt = self.pending.borrow_mut().begin(id) + self.work.earlier_attempts.get(&id).unwrap_or(&0);
        let of_service = hosts.iter().filter(|(_, of)| *of == service).map(|(name, _)| name.clone());
        let (to, failures) = setbacks
            .failing
            .take()
            .unwrap_or_else(|| (asking::instance(chance, operation, attempt, of_service.collect()), 0));
        let (method, path, body) = (request.method.clone(), operation.path.clone(), operation.body.clone());
        record(customer, What::OperationSent { operation: id, attempt, service, method, path, body });
        let wait_us = patience.wait_us(self.now_us(), setbacks.long_waits);
        let outcome = timeout(Duration::from_micros(wait_us), self.ask(&to, request)).await;
        let has_failed = matches!(outcome, Ok(Ok(Response { status: 500, .. }) | Err(NoResponse::Closed(_))));
        let error = match outcome {
            Ok(Ok(response)) if asking::is_known(response.status) => return self.learn(operation, attempt, response),
            Ok(Ok(Response { status, body, .. })) => asking::unsettled(&to, status, &body),
            Ok(Err(error)) => format!("{to}: {error}"),
            Err(_) => {
                setbacks.long_waits += u32::from(wait_us >= patience.long_us());
                format!("{to} gave no answer in time")
            }
        };
        self.pending.borrow_mut().unknown(id);
        record(customer, What::OperationUnknown { operation: id, attempt, error: error.clone() });
        if has_failed && self.work.updated.contains(&to) {
            let (line, in_a_row) = (format!("{} {}", request.method, operation.path), failures + 1);
            note(Note::Failed(FailedRequest { operation: id, host: to.clone(), line, error, in_a_row }));
            setbacks.failing = Some((to, in_a_row));
        }
        let usual_us = asking::back_off_us(settings, chance, id, attempt);
        let slow_us = usual_us << (attempt.saturating_sub(QUICK_ATTEMPTS) / 2).min(5);
        let left_us = self.work.slows_until_us.saturating_sub(self.now_us());
        sleep(Duration::from_micros(slow_us.min(left_us).max(usual_us))).await;
    }

    fn learn(&self, operation: &Operation, attempt: u32, response: Response) {
        let (id, customer) = (operation.id, operation.customer);
        settle(&mut self.pending.borrow_mut(), id, &response);
        let Response { status, headers, body } = response;
        if let Some(cookies) = &self.work.cookies {
            cookies.borrow_mut().keep(Visit::of(operation, now()), &headers);
        }
        if !headers.is_empty() {
            record(customer, What::Program(InProgram::Headers { operation: id, headers }));
        }
        record(customer, What::OperationAnswered { operation: id, attempt, status, body });
        self.changed.notify_waiters();
    }

    async fn ask(&self, host: &NodeName, request: &Request) -> Result<Response, NoResponse> {
        let Request { operation, method, .. } = request;
        if let Some(client) = self.work.client {
            let operation = operation.clone().with_method(method);
            let (status, body) = entry::client(client)(host.to_string(), operation).await.map_err(NoResponse::Other)?;
            return Ok(Response { status, headers: Vec::new(), body });
        }
        let to = self.work.hosts.iter().position(|(name, _)| name == host).expect("it was chosen among these");
        let from = self.work.hosts.len() + operation.customer as usize;
        let (path, body) = (&operation.path, operation.body.as_bytes());
        let kept = self.work.cookies.as_ref().map(|it| it.borrow().of(Visit::of(operation, now()))).unwrap_or_default();
        let is_after_faults = self.now_us() > self.work.settings.duration_us;
        let asked = http::ask(Attempt { from, to, method, path, headers: request.headers(host, kept), body }).await;
        match &asked {
            Ok(_) => drop(self.speak_http.borrow_mut().insert(to)),
            Err(NoResponse::Unsendable(error)) => note(Note::End(Ending::Unusable(format!(
                "the request {method} {path:?} cannot be sent: {error}; write a space in a path as %20, and no line break \
                 into a header"
            )))),
            Err(NoResponse::TooLarge) => note(Note::End(Ending::BeyondLimits(format!(
                "the response of {host} to {method} {path} has more than the {} MiB that a customer reads; ask for less",
                http::BODY_BYTES_MAX >> 20
            )))),
            Err(NoResponse::NotHttp(_)) => note(Note::NotHttp(to, "responds with something else".to_owned())),
            Err(NoResponse::Closed(_)) if is_after_faults => self.ask_anything(from, to, host).await,
            Err(NoResponse::Closed(_) | NoResponse::Other(_)) => {}
        }
        asked
    }

    /// A handler that fails and a database both close the connection. Only the former has an answer to `OPTIONS`. A connection
    /// that was made while there were faults says nothing, even if its reset arrives after them.
    async fn ask_anything(&self, from: usize, to: usize, host: &NodeName) {
        if self.speak_http.borrow().contains(&to) {
            return;
        }
        let headers = vec![("host".to_owned(), host.to_string())];
        match http::ask(Attempt { from, to, method: "OPTIONS", path: "/", headers, body: &[] }).await {
            Ok(_) => drop(self.speak_http.borrow_mut().insert(to)),
            Err(NoResponse::Closed(_) | NoResponse::NotHttp(_)) => {
                note(Note::NotHttp(to, "closes each connection without a response".to_owned()));
            }
            Err(_) => {}
        }
    }
}

/// Ends an operation with its answer, which others may use.
fn settle(pending: &mut PendingOperations, id: u64, response: &Response) {
    pending.heard(id, &response.body);
    pending.heard_headers(id, &response.headers);
    pending.answered(id, response.status);
}
