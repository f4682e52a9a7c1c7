//! The process that does what customers do. It is simulated like all others: each customer has an address of its own,
//! does one thing at a time, and repeats a request with the same idempotency key until its outcome is known.

use std::{
    cell::RefCell,
    io::Write as _,
    net::{Ipv4Addr, SocketAddr, SocketAddrV4},
    rc::Rc,
    time::{Duration, SystemTime, UNIX_EPOCH},
};

use bytes::Bytes;
use dacapo_core::{
    NodeName, Timestamp,
    trace::{self, Record, What},
};
use dacapo_harness::{
    Settings, cast,
    engine::{
        EPOCH_US, asking,
        chance::Chance,
        pending_operations::{Next, PendingOperations},
    },
};
use dacapo_properties::Operation;
use dacapo_service::driver::routing::method_name;
use http_body_util::{BodyExt, Full, Limited};
use hyper::{Request, client::conn::http1};
use hyper_util::rt::TokioIo;
use tokio::{net::TcpSocket, sync::Notify, task::LocalSet, time::timeout};

use crate::{
    entry::{self, AnyError},
    run_request::RunRequest,
    supervisor,
};

/// The largest answer that a customer reads.
const BODY_BYTES_MAX: usize = 8 << 20;

/// What is to be done, and what is known of the hosts.
#[derive(Debug)]
pub(crate) struct Work {
    operations: Vec<Operation>,
    settings: Settings,
    chance: Chance,
    /// Hosts of programs with their services, in the order of their addresses.
    hosts: Vec<(NodeName, String)>,
    /// What is done instead of a request over HTTP.
    client: Option<usize>,
}

impl Work {
    /// What customers do in this run, or what they look at when it is over.
    pub(crate) fn of(request: &RunRequest, at_the_end: bool) -> Self {
        let operations = if at_the_end { &request.inspections } else { &request.plan.operations };
        Self {
            operations: operations.clone(),
            settings: request.plan.settings.clone(),
            chance: Chance::new(request.plan.seed, None),
            client: request.client,
            hosts: request.hosts.iter().map(|host| (host.name.clone(), host.service.to_string())).collect(),
        }
    }

    /// Does all of it.
    pub(crate) fn run(self) -> i32 {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
        let Ok(runtime) = runtime else { return 1 };
        let shop = Rc::new(Customers {
            pending: RefCell::new(PendingOperations::new(&self.operations)),
            changed: Notify::new(),
            work: self,
        });
        runtime.block_on(LocalSet::new().run_until(async move {
            let customers = 0..shop.work.settings.customers;
            let all: Vec<_> = customers.map(|n| tokio::task::spawn_local(run(Rc::clone(&shop), n))).collect();
            for one in all {
                if one.await.is_err() {
                    return 1;
                }
            }
            0
        }))
    }
}

struct Customers {
    work: Work,
    pending: RefCell<PendingOperations>,
    /// An operation has ended.
    changed: Notify,
}

/// The run's time.
#[expect(clippy::disallowed_methods, reason = "this process is simulated: its clock is the run's")]
fn now_us() -> u64 {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    (now.as_micros() as u64).saturating_sub(EPOCH_US)
}

/// Puts a record of a customer into the trace.
fn record(customer: u32, what: &What) {
    let mut out = std::io::stdout().lock();
    // The supervisor gives it its step and its time.
    let record = Record { step: 0, at: Timestamp(0), node: cast::customer(customer), what: what.clone() };
    // The other end is memory.
    let _ = writeln!(out, "{}@{}", supervisor::MARK, trace::encode(&record));
}

async fn run(all: Rc<Customers>, customer: u32) {
    loop {
        let now = now_us();
        let (next, due_us) = {
            let pending = all.pending.borrow();
            (pending.next(customer, now), pending.next_due_us(customer, now))
        };
        match next {
            Next::Finished => return,
            Next::Wait => {
                let left = due_us.map_or(Duration::from_secs(3_600), |due| Duration::from_micros(due - now));
                // Whichever comes first; both are looked at again.
                let _ = timeout(left, all.changed.notified()).await;
            }
            Next::Skip { operation, because } => {
                all.pending.borrow_mut().skip(operation);
                record(customer, &What::OperationSkipped { operation, because });
                all.changed.notify_waiters();
            }
            Next::Do(operation) => attempt(&all, customer, &operation).await,
        }
    }
}

async fn attempt(all: &Customers, customer: u32, operation: &Operation) {
    let Work { settings, chance, hosts, .. } = &all.work;
    let attempt = all.pending.borrow_mut().begin(operation.id);
    let of_service = hosts.iter().filter(|(_, service)| *service == operation.service.as_str());
    let to = asking::instance(chance, operation, attempt, of_service.map(|(name, _)| name.clone()).collect());
    let sent = What::OperationSent {
        operation: operation.id,
        attempt,
        service: operation.service.clone(),
        method: method_name(operation.method).to_owned(),
        path: operation.path.clone(),
        body: operation.body.clone(),
    };
    record(customer, &sent);
    let deadline = Duration::from_micros(settings.attempt_deadline_us);
    let error = match timeout(deadline, ask(&all.work, customer, &to, operation)).await {
        Ok(Ok((status, body))) if asking::is_known(status) => {
            all.pending.borrow_mut().heard(operation.id, &body);
            all.pending.borrow_mut().answered(operation.id, status);
            record(customer, &What::OperationAnswered { operation: operation.id, attempt, status, body });
            all.changed.notify_waiters();
            return;
        }
        Ok(Ok((status, body))) => asking::unsettled(&to, status, &body),
        Ok(Err(error)) => format!("{to}: {error}"),
        Err(_) => format!("{to} gave no answer in time"),
    };
    all.pending.borrow_mut().unknown(operation.id);
    record(customer, &What::OperationUnknown { operation: operation.id, attempt, error });
    let wait = asking::back_off_us(settings, chance, operation.id, attempt);
    tokio::time::sleep(Duration::from_micros(wait)).await;
}

/// The address of a host, at a port that is found where the call arrives.
fn address(host: usize) -> SocketAddr {
    SocketAddrV4::new(Ipv4Addr::from_bits(supervisor::host::address(host)), 0).into()
}

async fn ask(all: &Work, customer: u32, to: &NodeName, operation: &Operation) -> Result<(u16, String), AnyError> {
    if let Some(client) = all.client {
        return entry::client(client)(to.to_string(), operation.clone()).await;
    }
    let Some(place) = all.hosts.iter().position(|(name, _)| name == to) else { return Err("no such host".into()) };
    let socket = TcpSocket::new_v4()?;
    socket.bind(address(all.hosts.len() + customer as usize))?;
    let stream = socket.connect(address(place)).await?;
    let (mut sender, connection) = http1::handshake(TokioIo::new(stream)).await?;
    let driving = tokio::task::spawn_local(async move {
        // What becomes of the connection is told to whoever waits for the answer.
        let _ = connection.await;
    });
    let _driving = Ends(driving);
    let mut request = Request::builder()
        .method(method_name(operation.method))
        .uri(&operation.path)
        .header("host", to.as_str())
        .header("idempotency-key", asking::idempotency_key(operation.id));
    if !operation.body.is_empty() {
        request = request.header("content-type", "application/json");
    }
    let request = request.body(Full::new(Bytes::copy_from_slice(operation.body.as_bytes())))?;
    let response = sender.send_request(request).await?;
    let status = response.status().as_u16();
    let body = Limited::new(response.into_body(), BODY_BYTES_MAX).collect().await?.to_bytes();
    Ok((status, String::from_utf8_lossy(&body).into_owned()))
}

/// Ends a task when it is dropped, be it by a deadline.
struct Ends(tokio::task::JoinHandle<()>);

impl Drop for Ends {
    fn drop(&mut self) {
        self.0.abort();
    }
}
