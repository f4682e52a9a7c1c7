//! The process that sends the customers' requests. It is simulated like all others. Each customer has an address of its own,
//! sends one request at a time, and repeats it with the same idempotency key until its outcome is known.
//!
//! | module | content |
//! |---|---|
//! | `request`, `http` | what is sent for an operation; one attempt at it |
//! | `memory` | what final reads need to know of the workload |
//! | `player` | sends the requests of a recorded test, instead of a workload |
//! | `meeting` | sends a rival while a step of the first request is held |
//! | `cookies` | the cookies that services have set |
//! | `spelling` | header names and targets, exactly as a test has sent them |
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
    Harm, Plan, Settings,
    basics::cast,
    runs::engine::{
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

/// The time between two probes of a program that is not ready. `PROBE_WITHIN` is the timeout of each probe.
const PROBE_EVERY: Duration = Duration::from_millis(100);
const PROBE_WITHIN: Duration = Duration::from_secs(5);

/// How often customers poll for news of the log, if any request waits for an event.
const NEWS_EVERY: Duration = Duration::from_millis(20);

/// After this many attempts, a customer's pauses grow to about ten seconds. Otherwise a long outage costs thousands of requests.
const QUICK_ATTEMPTS: u32 = 10;

/// The operations that this process must send, and what it knows of the hosts.
#[derive(Debug)]
pub(crate) struct Work {
    operations: Vec<Operation>,
    /// The operations of an earlier customers' process that these come after, with their responses.
    earlier: Vec<(Operation, Response)>,
    /// How many attempts earlier processes have made at each operation.
    earlier_attempts: BTreeMap<u64, u32>,
    /// The path and the body with which they have sent each.
    earlier_requests: BTreeMap<u64, (String, String)>,
    settings: Settings,
    chance: Chance,
    patience: Patience,
    /// Hosts of programs with their services, in the order of their addresses.
    hosts: Vec<(NodeName, ServiceName)>,
    /// The hosts of a rolling update. If one fails at a request, the retry goes to it again, since another release would hide that.
    updated: BTreeSet<NodeName>,
    /// The offset of a function that is called instead of sending HTTP.
    client: Option<usize>,
    /// When the time of the plan began.
    origin: SystemTime,
    cookies: RefCell<Cookies>,
}

impl Work {
    /// Creates the work for these operations. `origin_ns` is the time of the run at which the plan began.
    pub(crate) fn of(request: &RunRequest, operations: &[Operation], origin_ns: u64, memory: &Memory) -> Self {
        Self {
            operations: operations.to_vec(),
            earlier: memory.answers.clone(),
            earlier_attempts: memory.attempts.clone(),
            earlier_requests: memory.sent.clone().unwrap_or_default(),
            settings: request.plan.settings.clone(),
            chance: Chance::new(request.plan.seed, None),
            patience: Patience::of(&request.plan),
            updated: updated_hosts(&request.plan),
            client: request.system.client,
            hosts: request.system.hosts.iter().map(|host| (host.name.clone(), host.service.clone())).collect(),
            origin: wall_time(request.plan.details.epoch_us(), origin_ns),
            cookies: RefCell::new(memory.cookies.clone()),
        }
    }

    /// Sends all operations, and returns the exit code of the process.
    pub(crate) fn run(self) -> i32 {
        let pending = RefCell::new(PendingOperations::new(&self.operations));
        for (operation, response) in &self.earlier {
            pending.borrow_mut().add(operation.clone().without_waits());
            complete(&mut pending.borrow_mut(), operation.id, response);
        }
        for operation in &self.operations {
            if let Some((path, body)) = self.earlier_requests.get(&operation.id) {
                pending.borrow_mut().sent_as(operation.id, path, body);
            }
        }
        let shared = Rc::new(Customers { pending, changed: Notify::new(), http_hosts: RefCell::default(), work: self });
        run_all(|| {
            if shared.pending.borrow().has_waits() {
                // This task ends with the last customer.
                spawn_local(Rc::clone(&shared).read_news());
            }
            (0..shared.work.settings.customers).map(|n| spawn_local(Rc::clone(&shared).run(n))).collect()
        })
    }
}

/// The file in which the supervisor puts the numbered batch of news for requests that wait for an event.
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

/// The wall-clock time that customers see at `now_ns` of the run.
fn wall_time(epoch_us: u64, now_ns: u64) -> SystemTime {
    UNIX_EPOCH + Duration::from_micros(epoch_us) + Duration::from_nanos(now_ns)
}

/// Returns a function that requests each host's probe path until it responds with a 2xx, and then returns the exit code.
pub(crate) fn probe(request: &RunRequest) -> impl FnOnce() -> i32 + Send + use<> {
    let probes = request
        .system
        .hosts
        .iter()
        .enumerate()
        .filter_map(|(to, host)| Some((to, host.name.clone(), host.probe.clone()?)));
    let (probes, from): (Vec<_>, _) = (probes.collect(), request.system.hosts.len());
    let poll = move |(to, name, path): (usize, NodeName, String)| async move {
        loop {
            let headers = vec![("host".to_owned(), name.to_string())];
            match timeout(PROBE_WITHIN, http::ask(Attempt { from, to, method: "GET", path: &path, headers, body: &[] }))
                .await
            {
                Ok(Ok(Response { status: 200..300, .. })) => return send_note(Note::Ready(to)),
                Ok(Err(NoResponse::Unsendable(error))) => {
                    let reason =
                        format!("the probe {path:?} of {name} cannot be sent: {error}; name a path such as /health");
                    return send_note(Note::End(Ending::Unusable(reason)));
                }
                _ => sleep(PROBE_EVERY).await,
            }
        }
    };
    move || run_all(|| probes.into_iter().map(|probe| spawn_local(poll(probe))).collect())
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

fn send_note(note: Note) {
    HostMessage::Note(note).send();
}

/// The failures of the attempts at one request so far.
#[derive(Default)]
struct Setbacks {
    /// How many attempts have timed out after the long wait.
    long_waits: u32,
    /// The host of a rolling update at which the latest attempts have failed, and their number.
    failing: Option<(NodeName, u32)>,
}

struct Customers {
    work: Work,
    pending: RefCell<PendingOperations>,
    /// Is notified when an operation ends, or when there is news of the log.
    changed: Notify,
    /// The indices of the hosts that are known to speak HTTP.
    http_hosts: RefCell<BTreeSet<usize>>,
}

impl Customers {
    /// The current time of the plan.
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
                    // Wait for the next due time or a change, whichever comes first. The loop then checks both.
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
        let instances = hosts.iter().filter(|(_, of)| *of == service).map(|(name, _)| name.clone());
        let (to, failures) = setbacks
            .failing
            .take()
            .unwrap_or_else(|| (asking::instance(chance, operation, attempt, instances.collect()), 0));
        let (method, path, body) = (request.method.clone(), operation.path.clone(), operation.body.clone());
        record(customer, What::OperationSent { operation: id, attempt, service, method, path, body });
        let wait_us = patience.wait_us(self.now_us(), setbacks.long_waits);
        let outcome = timeout(Duration::from_micros(wait_us), self.send(&to, request)).await;
        let has_failed = matches!(outcome, Ok(Ok(Response { status: 500, .. }) | Err(NoResponse::Closed(_))));
        let error = match outcome {
            Ok(Ok(response)) if asking::is_known(response.status) => return self.finish(operation, attempt, response),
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
            send_note(Note::Failed(FailedRequest { operation: id, host: to.clone(), line, error, in_a_row }));
            setbacks.failing = Some((to, in_a_row));
        }
        let usual_us = asking::back_off_us(settings, chance, id, attempt);
        // The pause doubles with every second attempt beyond the quick ones, up to five times, until the faults end.
        let slow_us = usual_us << (attempt.saturating_sub(QUICK_ATTEMPTS) / 2).min(5);
        let left_us = self.work.settings.duration_us.saturating_sub(self.now_us());
        sleep(Duration::from_micros(slow_us.min(left_us).max(usual_us))).await;
    }

    fn finish(&self, operation: &Operation, attempt: u32, response: Response) {
        let (id, customer) = (operation.id, operation.customer);
        complete(&mut self.pending.borrow_mut(), id, &response);
        let Response { status, headers, body } = response;
        self.work.cookies.borrow_mut().store(Visit::of(operation, now()), &headers);
        if !headers.is_empty() {
            record(customer, What::Program(InProgram::Headers { operation: id, headers }));
        }
        record(customer, What::OperationAnswered { operation: id, attempt, status, body });
        self.changed.notify_waiters();
    }

    async fn send(&self, host: &NodeName, request: &Request) -> Result<Response, NoResponse> {
        let Request { operation, method, .. } = request;
        if let Some(client) = self.work.client {
            let operation = operation.clone().with_method(method);
            let (status, body) = entry::client(client)(host.to_string(), operation).await.map_err(NoResponse::Other)?;
            return Ok(Response { status, headers: Vec::new(), body });
        }
        let to = self.work.hosts.iter().position(|(name, _)| name == host).expect("it was chosen among these");
        // The addresses of customers come after those of all hosts.
        let from = self.work.hosts.len() + operation.customer as usize;
        let (path, body) = (&operation.path, operation.body.as_bytes());
        let jar = self.work.cookies.borrow().get(Visit::of(operation, now()));
        let is_after_faults = self.now_us() > self.work.settings.duration_us;
        let reply = http::ask(Attempt { from, to, method, path, headers: request.headers(host, jar), body }).await;
        match &reply {
            Ok(_) => drop(self.http_hosts.borrow_mut().insert(to)),
            Err(NoResponse::Unsendable(error)) => send_note(Note::End(Ending::Unusable(format!(
                "the request {method} {path:?} cannot be sent: {error}; write a space in a path as %20, and no line break \
                 into a header"
            )))),
            Err(NoResponse::TooLarge) => send_note(Note::End(Ending::BeyondLimits(format!(
                "the response of {host} to {method} {path} has more than the {} MiB that a customer reads; ask for less",
                http::BODY_BYTES_MAX >> 20
            )))),
            Err(NoResponse::NotHttp(_)) => send_note(Note::NotHttp(to, "responds with something else".to_owned())),
            Err(NoResponse::Closed(_)) if is_after_faults => self.probe_http(from, to, host).await,
            Err(NoResponse::Closed(_) | NoResponse::Other(_)) => {}
        }
        reply
    }

    /// Tests whether a host speaks HTTP. A failing handler and a database both close the connection, but only the former responds to
    /// `OPTIONS`. A connection that was made during the faults proves nothing, even if its reset arrives after them.
    async fn probe_http(&self, from: usize, to: usize, host: &NodeName) {
        if self.http_hosts.borrow().contains(&to) {
            return;
        }
        let headers = vec![("host".to_owned(), host.to_string())];
        match http::ask(Attempt { from, to, method: "OPTIONS", path: "/", headers, body: &[] }).await {
            Ok(_) => drop(self.http_hosts.borrow_mut().insert(to)),
            Err(NoResponse::Closed(_) | NoResponse::NotHttp(_)) => {
                send_note(Note::NotHttp(to, "closes each connection without a response".to_owned()));
            }
            Err(_) => {}
        }
    }
}

/// Completes an operation with its response, which later operations may use.
fn complete(pending: &mut PendingOperations, id: u64, response: &Response) {
    pending.store_body(id, &response.body);
    pending.store_headers(id, &response.headers);
    pending.answered(id, response.status);
}
