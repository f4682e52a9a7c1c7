//! Records the requests that a test sends to servers on its own host, from their packets. It needs no hook.
//!
//! * Each call of `listen` creates another *listener*, even at a port that was used before. Its requests form a case, or one for
//!   each case that a hook names. `roles` distinguishes the application's listeners from mocks.
//! * A request is *nested* if it begins while another listener or a test client has a request without a response. A stream counts
//!   as answered once its head is sent.
//! * A request that is recorded elsewhere counts only there: a hook reports it, or its listener forwards it to a service.
//! * Every other request that is not recorded is counted as left out.
//!
//! A request's id is the tick at which it began. In a connection, way 0 is from the client and way 1 from the server.

mod roles;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use dacapo_harness::runs::judging::ledger::{Reason, Weight};

use self::roles::Role;
use super::{
    BODY_BYTES_MAX, Cause, Exchange, InProcess, OmittedRequests,
    databases::{Origin, RowsAround, Tick},
    hooks::{BYTES_MAX, Cases, ClosedExchange, REQUESTS_MAX},
    omitted::without_values,
    protocol::Protocol,
};
use crate::{
    observe::protocols::http::{Message, Parser},
    run_request::Packet,
    script::split_url,
    tables::copying::activity::Actor,
    trials::learn::routes::READING_METHODS,
};

const PEER: &str = "a server that the test runs";

#[derive(Debug, Default)]
pub(super) struct OwnServers {
    listeners: Vec<Listener>,
    /// The index of the latest listener at each port.
    ports: BTreeMap<u16, usize>,
    connections: BTreeMap<u64, Connection>,
    requests: BTreeMap<Tick, ServerRequest>,
    /// The requests whose responses have not begun.
    waiting: BTreeSet<Tick>,
    /// How many requests are recorded here so far, and the bytes of their bodies.
    answered: usize,
    bytes: usize,
}

#[derive(Debug, Default)]
struct Listener {
    actor: Actor,
    /// Whether it has been asked for a `WebDriver` session.
    steers_browser: bool,
}

#[derive(Debug)]
struct Connection {
    listener: usize,
    parser: Parser,
    /// The request whose body is not complete yet, and (`open`) all requests without a complete response.
    sending: Option<Tick>,
    open: VecDeque<Tick>,
    /// Its protocol if it is not HTTP/1, and whether the client has sent a request in that protocol.
    protocol: Protocol,
    has_unread: bool,
    is_nested: bool,
}

#[derive(Debug)]
struct ServerRequest {
    listener: usize,
    origin: Origin,
    request: Message,
    sent_us: u64,
    is_whole: bool,
    /// The requests in which it is nested.
    callers: Vec<Tick>,
    mocks: BTreeSet<String>,
    /// The response, or why there is none.
    outcome: Result<Response, Cause<'static>>,
}

#[derive(Debug)]
struct Response {
    message: Message,
    at_us: u64,
    tick: Tick,
    rows: RowsAround,
    /// Whether one of its callers was still waiting for it.
    is_awaited: bool,
}

impl OwnServers {
    pub(super) fn listen(&mut self, actor: Actor, port: u16) -> usize {
        self.ports.insert(port, self.listeners.len());
        self.listeners.push(Listener { actor, steers_browser: false });
        self.listeners.len() - 1
    }

    pub(super) fn take(&mut self, at_us: u64, packet: &Packet, cases: &mut Cases) {
        let mut connection = self.connections.remove(&packet.connection).unwrap_or_else(|| self.connect(packet, cases));
        let messages = connection.parser.feed(packet.way, &packet.bytes);
        if packet.way == 0 {
            self.take_requests(at_us, &mut connection, messages, cases);
        } else {
            self.take_responses(at_us, &mut connection, messages, cases);
        }
        // The connection has ended, or has left HTTP/1, so its open requests will get no response.
        if packet.bytes.is_empty() || connection.parser.is_foreign() {
            self.waiting.retain(|id| !connection.open.contains(id));
            connection.has_unread |= connection.protocol.is_request(packet);
        }
        self.connections.insert(packet.connection, connection);
    }

    pub(super) fn is_serving(&self) -> bool {
        !self.waiting.is_empty()
    }

    /// Forgets the request in flight with this method and target, since a hook records it. A router may have stripped a prefix
    /// from the path.
    pub(super) fn hand_over(&mut self, method: &str, target: &str) {
        let path = |target: &str| target.split('?').next().unwrap_or_default().trim_end_matches('/').to_owned();
        let waiting = self.waiting.iter().map(|id| (*id, &self.requests[id]));
        let alike = waiting.filter(|(_, it)| {
            let is_of_browser = self.listeners[it.listener].steers_browser;
            !is_of_browser && it.request.method == method && path(&it.request.target).ends_with(&path(target))
        });
        if let Some((id, _)) = alike.min_by_key(|(_, it)| it.request.target != target) {
            self.forget(id);
        }
    }

    /// Forgets the request in flight that its listener has forwarded unchanged to a service.
    pub(super) fn hand_to_service(&mut self, sent: &Message) {
        let is_same = |own: &Message| own.method == sent.method && own.target == sent.target && own.body == sent.body;
        if let Some(&id) = self.waiting.iter().find(|id| is_same(&self.requests[*id].request)) {
            self.forget(id);
        }
    }

    /// Whether a request that has reached a service is a read that was meant for one of these servers. A service that
    /// publishes the same port answers while the test waits for its own server.
    pub(super) fn is_early_read(&self, request: &Message) -> bool {
        let Some((host, port)) = request.header("host").and_then(|it| it.rsplit_once(':')) else { return false };
        READING_METHODS.contains(&request.method.as_str())
            && matches!(host, "localhost" | "127.0.0.1" | "0.0.0.0" | "[::1]")
            && port.parse::<u16>().is_ok_and(|port| self.ports.contains_key(&port))
    }

    pub(super) const fn answered(&self) -> usize {
        self.answered
    }

    /// Adds the requests of the application to `cases`, and returns the rest as omitted.
    pub(super) fn finish(self, cases: &mut Cases) -> OmittedRequests {
        let (roles, mut omitted) = (roles::of(&self.listeners, &self.requests), OmittedRequests::default());
        for connection in self.connections.values().filter(|it| it.has_unread) {
            let reason = connection.reason(roles[connection.listener]);
            if reason.weight == Weight::Gap {
                cases.note(reason.why.clone());
            }
            omitted.add_named(format!("a connection to {PEER}"), reason, 1);
        }
        let mut requests: Vec<ServerRequest> = self.requests.into_values().collect();
        requests.sort_by_key(|it| it.outcome.as_ref().ok().map(|response| response.tick));
        let mut indices = BTreeMap::new();
        for asked in requests {
            let (method, target) = (asked.request.method.clone(), asked.request.target.clone());
            let (listener, named) = (asked.listener, asked.origin.case);
            match asked.into_answered(roles[listener]) {
                Ok(answered) => {
                    let case = *indices.entry((listener, named)).or_insert_with(|| cases.begin_part_of(named));
                    cases.add(case, answered);
                }
                Err(cause) => omitted.add(&method, &target, cause),
            }
        }
        omitted
    }

    fn connect(&mut self, first: &Packet, cases: &Cases) -> Connection {
        let port = first.ports[1] as u16;
        Connection {
            listener: self.ports.get(&port).copied().unwrap_or_else(|| self.listen(Actor::default(), port)),
            parser: Parser::new(BODY_BYTES_MAX),
            sending: None,
            open: VecDeque::new(),
            protocol: Protocol::of(&first.bytes),
            has_unread: false,
            is_nested: !self.waiting.is_empty() || cases.waiting().next().is_some(),
        }
    }

    fn take_requests(&mut self, at_us: u64, connection: &mut Connection, whole: Vec<Message>, cases: &mut Cases) {
        for mut request in whole {
            // This is how a client of `WebDriver` asks for a session.
            self.listeners[connection.listener].steers_browser |= request.target.ends_with("/session")
                && String::from_utf8_lossy(&request.body).contains("\"capabilities\"");
            let (body, body_bytes) = (std::mem::take(&mut request.body), request.body_bytes);
            let id = connection.sending.take().unwrap_or_else(|| self.begin(at_us, connection, request, cases));
            let is_full = self.is_full();
            let Some(asked) = self.requests.get_mut(&id) else { continue };
            if is_full {
                asked.outcome = Err(Cause::RecordingIsFull);
            } else {
                self.bytes += body.len();
                (asked.request.body, asked.request.body_bytes, asked.is_whole) = (body, body_bytes, true);
            }
        }
        // A server may act before it has the body.
        if let Some(head) = connection.parser.unfinished(0).filter(|_| connection.sending.is_none()) {
            let head = Message { body: Vec::new(), ..head.clone() };
            connection.sending = Some(self.begin(at_us, connection, head, cases));
        }
    }

    fn begin(&mut self, sent_us: u64, connection: &mut Connection, mut request: Message, cases: &mut Cases) -> Tick {
        let (listener, id) = (connection.listener, cases.databases.tick());
        let may_call = |other: usize| other != listener && !self.listeners[other].steers_browser;
        let own = self.waiting.iter().copied().filter(|other| may_call(self.requests[other].listener));
        let callers: Vec<Tick> = own.chain(cases.waiting()).collect();
        let actor = self.listeners[listener].actor;
        let origin = Origin {
            since: id,
            actor,
            worker: format!("listener {listener}"),
            case: cases.running(),
            is_nested: !callers.is_empty(),
        };
        request.target = split_url(&request.target).map(|(_, path)| path.to_owned()).unwrap_or(request.target);
        let (mocks, outcome) = (BTreeSet::new(), Err(Cause::NoResponse));
        self.requests
            .insert(id, ServerRequest { listener, origin, request, sent_us, is_whole: false, callers, mocks, outcome });
        self.waiting.insert(id);
        connection.open.push_back(id);
        id
    }

    fn take_responses(&mut self, at_us: u64, connection: &mut Connection, whole: Vec<Message>, cases: &mut Cases) {
        for response in whole {
            let Some(id) = connection.open.pop_front() else { break };
            self.waiting.remove(&id);
            if response.status == 101 {
                connection.protocol = Protocol::Upgraded;
            } else {
                self.respond(id, at_us, response, cases);
            }
        }
        // A response has begun, and may be a stream that never ends.
        if let Some(id) = connection.open.front().filter(|_| connection.parser.unfinished(1).is_some()) {
            self.waiting.remove(id);
        }
    }

    fn respond(&mut self, id: Tick, at_us: u64, mut message: Message, cases: &mut Cases) {
        let is_full = self.is_full();
        let Some(asked) = self.requests.get_mut(&id) else { return };
        if is_full {
            asked.outcome = Err(Cause::RecordingIsFull);
            return;
        }
        message.decompress(BODY_BYTES_MAX);
        self.bytes += message.body.len();
        self.answered += 1;
        let rows = cases.databases.around(&asked.origin, [&asked.request, &message]);
        let mut callers = asked.callers.clone();
        callers.retain(|caller| self.waiting.contains(caller) || cases.waiting().any(|other| other == *caller));
        let (is_used, is_awaited, mock) = (rows.is_used, !callers.is_empty(), format!("{} of {PEER}", asked.route()));
        asked.outcome = Ok(Response { message, at_us, tick: cases.databases.tick(), rows, is_awaited });
        // A request that has used no database was a call to a mock. Each caller that still waits for it records that.
        for caller in callers.into_iter().filter(|_| !is_used) {
            match self.requests.get_mut(&caller) {
                Some(own) => _ = own.mocks.insert(mock.clone()),
                None => cases.add_mock(caller, &mock),
            }
        }
    }

    fn forget(&mut self, id: Tick) {
        self.waiting.remove(&id);
        self.bytes -= self.requests.remove(&id).map_or(0, |asked| asked.request.body.len());
    }

    const fn is_full(&self) -> bool {
        self.answered >= REQUESTS_MAX || self.bytes > BYTES_MAX
    }
}

impl Connection {
    /// Why the traffic of this connection is left out.
    fn reason(&self, role: Role) -> Reason {
        match self.protocol {
            _ if self.is_nested && role != Role::Application => {
                Reason::new(Weight::Harmless, "it is made to serve another request, as to a mock")
            }
            Protocol::Unknown => Reason::new(Weight::Named, "it carries no HTTP"),
            protocol => Reason::new(Weight::Gap, protocol.note(PEER)),
        }
    }
}

impl ServerRequest {
    fn route(&self) -> String {
        format!("{} {}", self.request.method, without_values(&self.request.target))
    }

    fn into_answered(self, role: Role) -> Result<ClosedExchange, Cause<'static>> {
        let unproven = match role {
            Role::Browser => return Err(Cause::Browser),
            Role::Mock => return Err(Cause::Mock),
            Role::Unproven(it) if it.is_called && self.outcome.is_err() => return Err(Cause::Mock),
            Role::Unproven(it) => Some(it),
            Role::Application => None,
        };
        let Response { message, at_us, tick, rows, .. } = self.outcome?;
        if !self.is_whole {
            return Err(Cause::Unfinished);
        }
        let client = InProcess { mocks: self.mocks.into_iter().collect(), ..InProcess::default() };
        let mut exchange = Exchange::in_process([self.request, message], [self.sent_us, at_us], client);
        exchange.context.unproven = unproven;
        Ok(ClosedExchange { exchange, rows, ticks: self.origin.since..tick })
    }
}
