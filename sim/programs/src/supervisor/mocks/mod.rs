//! A proxy between each mock and its callers, which injects the faults that [`dacapo_harness::runs::outside`] chooses.
//!
//! * It accepts the connections to a mock, and calls the mock over connections of its own. So callers need no code for this,
//!   and a slow response does not delay others.
//! * A courier's attempt is subject to all faults of calls, and is recorded as with services in Lua.
//! * Any other request of a program is subject only to faults in transit, and those of customers and clients to none.
//! * When the faults end, nothing is delayed any longer, and the connections of lost responses break.
//!
//! | module | content |
//! |---|---|
//! | `calls` | which call a request belongs to |
//! | `responses` | what is recorded, and what the caller gets |

mod calls;
mod responses;

use std::{
    collections::{BTreeMap, BTreeSet},
    io,
    rc::Rc,
    sync::Arc,
};

use dacapo_core::{
    Event, Key, Position, ServiceName, Timestamp, Version, call::CallRequest, trace::Frame, wire::FromBus,
};
use dacapo_harness::{
    plans::plan::{Plan, planned::is_planned},
    runs::outside::{AttemptId, CallFaults, Decision, Fate, KeyMemory, Provider, Request, Sender, show_key_header},
};

use self::calls::{Call, Calls};
use super::{
    Run, SECOND_NS, US_NS, host,
    http_end::{self, HttpEnd, ReadProgress},
    network::MockConnection,
};
use crate::{
    observe::protocols::http::Message,
    run_request::{Ending, Line},
    system::MockKind,
    warning::Warning,
};

/// A send that has found the socket full is retried after this time.
const SEND_AGAIN_NS: u64 = SECOND_NS / 100;

/// A late attempt waits at most this long for the mock to finish the request that has overtaken it.
const FINISHES_WITHIN_NS: u64 = 10 * SECOND_NS;

/// Everything that is in flight between the mocks and their callers.
#[derive(Default)]
pub(super) struct Mocks {
    calls: Calls,
    pub(super) keys: KeyMemory,
    /// The calls that have changed something while a backup waits for its restore, each with the host index of its mock.
    carried_out: Vec<(usize, Call)>,
    providers: BTreeMap<ServiceName, Provider>,
    /// Each mock with a courier that has reached it.
    couriers: BTreeSet<(ServiceName, ServiceName)>,
    /// A caller's connection moves through these three: it waits for its request, for the response, and for room to send that.
    reading: BTreeMap<u64, (Route, HttpEnd)>,
    waiting: BTreeMap<u64, HttpEnd>,
    closing: Vec<HttpEnd>,
    /// The attempts that a provider may carry out later, by their connections.
    deferred: BTreeMap<u64, Rc<Attempt>>,
    /// By arrival time, then by sequence number.
    in_flight: BTreeMap<(u64, u64), InFlight>,
    jobs: Vec<(Job, HttpEnd)>,
    last_number: u64,
}

/// The host indices of a caller and a mock, and the mock's port.
#[derive(Clone, Copy)]
struct Route {
    caller: usize,
    mock: usize,
    port: u32,
}

struct Attempt {
    connection: u64,
    route: Route,
    request: Message,
    /// `None` unless a courier has sent the request.
    call: Option<Call>,
    id: AttemptId,
    /// The delay that faults add in each direction.
    delay_us: u64,
}

enum InFlight {
    Request(Rc<Attempt>, Fate),
    /// The response for this connection. With `None`, the connection is closed without one.
    Response(u64, Option<Message>),
    /// The connection is closed in the middle of the body of this response.
    BrokenResponse(u64, Message),
}

/// An attempt for which the simulated provider has decided what happens.
struct Job {
    attempt: Rc<Attempt>,
    fate: Fate,
    decision: Decision,
    /// The provider carries it out late, and its caller has already been dealt with.
    is_deferred: bool,
    began_ns: u64,
}

impl Attempt {
    /// The request as a mock in Lua gets it.
    fn call_request(&self) -> CallRequest {
        if let Some(call) = &self.call {
            return call.request.clone();
        }
        CallRequest {
            method: self.request.method.clone(),
            path: self.request.target.clone(),
            headers: self.request.headers.iter().cloned().collect(),
            idempotency_key: self.request.header("idempotency-key").unwrap_or_default().to_owned(),
            body: String::from_utf8_lossy(&self.request.body).into_owned(),
        }
    }
}

impl Mocks {
    pub(super) fn new(plan: &Plan) -> Self {
        Self { keys: KeyMemory::of(plan), ..Self::default() }
    }

    /// Observes a frame that the bus has sent.
    pub(super) fn observe_frame(&mut self, frame: &Frame) {
        if let Frame::FromBus(frame) = frame
            && let FromBus::Deliver(deliver) = &**frame
        {
            self.calls.record_delivery(&deliver.event);
        }
    }

    /// Finds the call of a request, if it has one. In both, replaces the idempotency key with the one that the provider sees.
    fn identify(&mut self, mock: &ServiceName, request: &mut Message) -> Option<Call> {
        let mut call = self.calls.count_attempt(mock, request)?;
        let delivered = self.calls.take_delivery(&call);
        self.keys.pass(mock, &call.event, delivered, &mut call.request);
        show_key_header(&call.event, &mut call.request);
        for (_, value) in request.headers.iter_mut().filter(|(name, _)| name == call.key_header()) {
            value.clone_from(&call.request.idempotency_key);
        }
        Some(call)
    }

    /// When something next happens by itself.
    pub(super) fn next_ns(&self, now_ns: u64) -> u64 {
        let arrives_ns = self.in_flight.keys().next().map_or(u64::MAX, |(at_ns, _)| *at_ns);
        let lacks_room = !self.closing.is_empty() || self.jobs.iter().any(|(_, end)| end.has_unsent());
        if lacks_room { arrives_ns.min(now_ns + SEND_AGAIN_NS) } else { arrives_ns }
    }

    /// Whether a mock is working on a call, even one for which no courier waits.
    pub(super) fn is_working(&self, now_ns: u64) -> bool {
        self.recent_calls(now_ns).next().is_some()
    }

    fn recent_calls(&self, now_ns: u64) -> impl Iterator<Item = &Call> {
        let recent = self.jobs.iter().filter(move |(job, _)| now_ns < job.began_ns + FINISHES_WITHIN_NS);
        recent.filter_map(|(job, _)| job.attempt.call.as_ref())
    }

    /// Moves a connection to `closing`, where it is closed as soon as its output has been sent.
    fn close(&mut self, connection: u64) -> &mut HttpEnd {
        self.closing.push(self.waiting.remove(&connection).expect("a request has one response"));
        self.closing.last_mut().expect("it was put there above")
    }

    fn next_number(&mut self) -> u64 {
        self.last_number += 1;
        self.last_number
    }
}

impl Run<'_> {
    /// Observes a durable event, which may request a call. Gives advice if that call has no mock.
    pub(super) fn observe_call(&mut self, event: &Arc<Event>) -> io::Result<()> {
        let now_us = self.plan_us();
        let Some(Call { outside, .. }) = self.mocks.calls.observe(event, now_us) else { return Ok(()) };
        if dacapo_core::call::key_lifetime(event).is_none() {
            let sentence =
                format!("in {}, {}", event.source, dacapo_core::call::key_lifetime_missing(outside.as_str()));
            self.ending.get_or_insert(Ending::Unusable(sentence));
            return Ok(());
        }
        if self.request.is_test_run() || self.specs.iter().any(|it| it.mock.is_some() && it.written_name() == outside) {
            return Ok(());
        }
        let advice = format!(
            "note: no mock has the name {outside}, and only calls to mocks get the faults of external services; add \
             bus:outside(\"{outside}\") to the workload"
        );
        self.report(&Line::Advice(advice))
    }

    /// Called before a restore cuts the log after `kept`. Warns of the first executed call whose whole workflow is lost.
    pub(super) fn warn_of_orphaned_call(&mut self, kept: Position) -> io::Result<()> {
        let Some(bus) = &self.bus else { return Ok(()) };
        let is_kept =
            |call: &Call| bus.events().any(|it| it.position <= kept && it.correlation == call.event.correlation);
        let orphan = std::mem::take(&mut self.mocks.carried_out).into_iter().find(|(_, call)| !is_kept(call));
        let Some((mock, Call { event, request, .. })) = orphan else { return Ok(()) };
        let text = format!(
            "has carried out {} {} for {}, and a restore loses the request behind it. Simulated customers repeat that, and \
             real ones may not: after a restore, compare the provider's records with the log",
            request.method, request.path, event.key
        );
        self.warn(mock, Warning::OrphanedCall, text)
    }

    /// Moves all requests and responses as far as they can get now.
    pub(super) fn serve_mocks(&mut self) -> io::Result<()> {
        if self.network.mocks.is_empty() {
            return Ok(());
        }
        let mut has_moved_bytes = self.receive_requests();
        self.receive_responses()?;
        while let Some(entry) = self.mocks.in_flight.first_entry()
            && entry.key().0 <= self.now_ns
        {
            match entry.remove() {
                InFlight::Request(attempt, fate) => self.reach_provider(attempt, fate)?,
                InFlight::Response(connection, None) => _ = self.mocks.close(connection),
                InFlight::Response(connection, Some(response)) => self.mocks.close(connection).respond(&response),
                InFlight::BrokenResponse(connection, response) => self.mocks.close(connection).respond_half(&response),
            }
        }
        self.catch_up_providers()?;
        has_moved_bytes |= !self.mocks.closing.is_empty();
        for end in &mut self.mocks.closing {
            end.flush();
        }
        self.mocks.closing.retain(HttpEnd::has_unsent);
        if has_moved_bytes {
            let (network, world) = self.network();
            for mock in network.mocks.clone() {
                network.after_turn(mock, &world);
            }
            self.mail.append(&mut self.network.touched);
            self.report_news()?;
        }
        Ok(())
    }

    /// Accepts new connections and reads requests. Returns whether anything has arrived.
    fn receive_requests(&mut self) -> bool {
        for MockConnection { fd, caller, mock, port } in std::mem::take(&mut self.network.intercepted) {
            let connection = self.mocks.next_number();
            self.mocks.reading.insert(connection, (Route { caller, mock, port }, HttpEnd::server(fd)));
        }
        let mut has_received = false;
        for (connection, (route, mut end)) in std::mem::take(&mut self.mocks.reading) {
            let received = end.receive();
            has_received |= !matches!(received, ReadProgress::Nothing);
            match received {
                ReadProgress::Nothing | ReadProgress::Part => drop(self.mocks.reading.insert(connection, (route, end))),
                ReadProgress::Closed => {}
                ReadProgress::NotHttp => self.end(Ending::Unusable(format!(
                    "{} sends something other than HTTP/1 to the mock {}; give it the address http://{1}",
                    self.names[route.caller], self.specs[route.mock].service
                ))),
                ReadProgress::Whole(request) => {
                    self.mocks.waiting.insert(connection, end);
                    self.begin_attempt(connection, route, request);
                }
            }
        }
        has_received
    }

    fn begin_attempt(&mut self, connection: u64, route: Route, mut request: Message) {
        let is_of_server = route.caller < self.specs.len() && self.is_server(route.caller);
        let call = self.mocks.identify(self.specs[route.mock].written_name(), &mut request);
        let id = match &call {
            Some(Call { event, attempts, .. }) => {
                AttemptId { key: event.key.clone(), version: event.version, number: *attempts }
            }
            // A request that belongs to no call is identified by its caller and its connection.
            None => {
                AttemptId { key: Key::of(self.names[route.caller].as_str()), version: Version(connection), number: 1 }
            }
        };
        let sender = call.as_ref().map_or(Sender::Program, |call| Sender::Courier(&call.event));
        let (delay_us, fates) =
            if is_of_server { self.call_faults(route).on_the_way(&id, sender) } else { (0, vec![Fate::Answered]) };
        let attempt = Rc::new(Attempt { connection, route, request, call, id, delay_us });
        for fate in fates {
            self.send_delayed(delay_us, InFlight::Request(Rc::clone(&attempt), fate));
        }
    }

    fn call_faults(&self, route: Route) -> CallFaults<'_> {
        let without = &self.specs[route.mock].without;
        let active = self.faults.active().map(|(fault, _)| fault);
        CallFaults {
            are_aimed: self.details.aims_at_calls,
            chance: &self.chance,
            active: active.filter(|it| is_planned(it) || !without.contains(&it.family)).collect(),
        }
        .of_outside(&self.specs[route.mock].service)
    }

    fn until_healed_us(&self) -> u64 {
        self.request.plan.settings.duration_us.saturating_sub(self.plan_us())
    }

    fn send_delayed(&mut self, delay_us: u64, what: InFlight) {
        let arrives_ns = self.now_ns + delay_us.min(self.until_healed_us()) * US_NS;
        let number = self.mocks.next_number();
        self.mocks.in_flight.insert((arrives_ns, number), what);
    }

    fn reach_provider(&mut self, attempt: Rc<Attempt>, fate: Fate) -> io::Result<()> {
        self.catch_up_providers()?;
        let decision = match &attempt.call {
            _ if !fate.reaches_provider() => Decision::UNREACHED,
            None => Decision::WORK,
            Some(call) => {
                let fault = self.call_faults(attempt.route).in_provider(&attempt.id, call.timeout);
                let (mock, now) = (self.specs[attempt.route.mock].service.clone(), Timestamp(self.plan_us()));
                let (caller, key) = (call.courier.clone(), call.event.key.clone());
                if fault.is_some() {
                    self.mocks.couriers.insert((mock.clone(), caller.clone()));
                    self.mocks.deferred.insert(attempt.connection, Rc::clone(&attempt));
                }
                let request = Request { id: attempt.connection, caller, key, http: call.request.clone() };
                self.mocks.providers.entry(mock).or_default().receive(now, &request, fault)
            }
        };
        self.begin_job(Job { attempt, fate, decision, is_deferred: false, began_ns: self.now_ns })
    }

    /// Carries out slow and late attempts that are due. Heartbeats wake the run often enough, so this needs no timer.
    fn catch_up_providers(&mut self) -> io::Result<()> {
        // Once the faults are over, there is no time limit: everything counts as due.
        let now = (!self.faults.is_healed()).then_some(Timestamp(self.plan_us()));
        for (mock, courier) in self.mocks.couriers.clone() {
            // A courier's next late attempt waits while the mock still works on one of its calls.
            while !self.mocks.recent_calls(self.now_ns).any(|call| call.courier == courier) {
                let provider = self.mocks.providers.get_mut(&mock).expect("a courier has reached it");
                let Some((request, decision)) = provider.catch_up(now, &courier) else { break };
                let attempt = Rc::clone(&self.mocks.deferred[&request.id]);
                self.begin_job(Job {
                    attempt,
                    fate: Fate::Answered,
                    decision,
                    is_deferred: true,
                    began_ns: self.now_ns,
                })?;
            }
        }
        Ok(())
    }

    fn begin_job(&mut self, job: Job) -> io::Result<()> {
        if !job.decision.reaches_mock {
            return self.finish_job(job, None);
        }
        let Route { caller, mock, port } = job.attempt.route;
        let from = host::own_address(self.specs, caller);
        let (network, world) = self.network();
        let Ok(fd) = network.connect_privately(from, (mock, port), &world) else { return self.finish_job(job, None) };
        let end = if self.specs[mock].mock == Some(MockKind::Function) {
            let request = serde_json::to_vec(&job.attempt.call_request())?;
            HttpEnd::client(fd, &http_end::post(self.names[mock].as_str(), "/", request))
        } else {
            HttpEnd::client(fd, &job.attempt.request)
        };
        self.mocks.jobs.push((job, end));
        self.mail.insert(mock);
        Ok(())
    }

    fn receive_responses(&mut self) -> io::Result<()> {
        for (job, mut end) in std::mem::take(&mut self.mocks.jobs) {
            let has_sent = end.flush();
            let received = end.receive();
            if has_sent || !matches!(received, ReadProgress::Nothing) {
                self.mail.insert(job.attempt.route.mock);
            }
            match received {
                ReadProgress::Nothing | ReadProgress::Part => self.mocks.jobs.push((job, end)),
                ReadProgress::Whole(response) => self.finish_job(job, Some(response))?,
                ReadProgress::Closed | ReadProgress::NotHttp => self.finish_job(job, None)?,
            }
        }
        Ok(())
    }
}
