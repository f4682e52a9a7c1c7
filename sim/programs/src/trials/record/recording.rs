//! Records the exchanges of a test from what its host sends and receives, and from its [hooks].

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use dacapo_core::{
    ServiceName,
    trace::{Record, What},
};
use dacapo_picture::words::count;

use super::{
    BODY_BYTES_MAX, Cause, Context, Exchange, Remarks, advice, check_size,
    hooks::{self, Cases},
    last_lines::LastLines,
    logs::Logs,
    own_servers::OwnServers,
    protocol::Protocol,
    serial, static_files,
    stores::OtherStores,
};
use crate::{
    authority,
    observe::protocols::http::{Message, Parser},
    program::{Program, ProgramSpec},
    run_request::{Line, Packet},
    script::split_url,
    system::{CodeSpec, HostSpec},
    tables::copying::{ServiceDisk, activity::Activity},
    trials::{Test, progress::Progress},
};

/// Up to this many static files do not count towards the limit of requests.
const STATIC_FILES_MAX: usize = 50_000;

/// What is known of a test while it runs.
#[derive(Debug, Default)]
pub(crate) struct Recording {
    /// The exchanges in the order of their requests. One without a response has the status 0.
    exchanges: Vec<Exchange>,
    connections: BTreeMap<u64, Connection>,
    /// The other protocols that the test uses, each with the peer's service and port.
    others: BTreeSet<(Protocol, String)>,
    /// The indices of the exchanges that are left out as static files. Only their statuses are kept.
    static_files: BTreeSet<usize>,
    cases: Cases,
    own_servers: OwnServers,
    stores: OtherStores,
    /// For each exchange, the index of its test case.
    case_indices: Vec<Option<usize>>,
    /// Whether the test has changed a database since its last request.
    has_new_rows: bool,
    /// The wall clock at the time 0 of the exchanges.
    began_us: u64,
    bytes: usize,
    lines: LastLines,
    logs: Logs,
    pub(crate) service_disk: Option<ServiceDisk>,
    pub(crate) refuses_serial_flags: bool,
}

#[derive(Debug)]
struct Connection {
    parser: Parser,
    /// The indices of its exchanges that wait for a response.
    open: VecDeque<usize>,
    /// Its protocol, if it turns out not to be HTTP/1.
    protocol: Protocol,
    /// The service and port to which the test has sent something other than HTTP/1, unless that is a provider.
    unread_at: Option<String>,
}

/// The host on which a test runs.
pub(crate) fn host(test: &Test, others: &[HostSpec]) -> HostSpec {
    let name = if others.iter().any(|host| host.service.as_str() == "test") { "dacapo-test" } else { "test" };
    let code = CodeSpec::Command(["/bin/sh", "-c", &test.command].map(str::to_owned).into());
    let mut spec = ProgramSpec::new(ServiceName::of(name), 1, code);
    let own = std::env::vars_os().filter_map(|(name, value)| name.into_string().ok().zip(value.into_string().ok()));
    // No proxy and no temporary folder of the real machine is there.
    spec.variables = own.filter(|(name, _)| !name.to_lowercase().ends_with("_proxy") && name != "TMPDIR").collect();
    (spec.is_test, spec.may_exit) = (true, true);
    let spec = test.in_service(Program { spec }.directory(&test.directory).spec);
    let mut host = Program { spec }.hosts().next().expect("it has one instance");
    if authority::is_needed(others) {
        host.program.variables.retain(|(name, _)| !authority::VARIABLES.contains(&name.as_str()));
        authority::install_certificates(&mut host);
    }
    hooks::install(&mut host.program);
    host
}

impl Recording {
    /// Processes a line from the supervisor. Fails if the test exceeds a limit.
    pub(crate) fn take(&mut self, line: Line, hosts: &[HostSpec], progress: &Progress) -> Result<(), String> {
        self.stores.take(&line, hosts, self.cases.waiting().next().is_some() || self.own_servers.is_serving());
        match line {
            Line::Packet(at_us, packet) => {
                let answered = self.own_servers.answered();
                self.take_packet(at_us, &packet, hosts)?;
                if self.own_servers.answered() > answered {
                    progress.set_recorded(self.progress());
                }
            }
            Line::Activity(Activity::Begins(wall_us)) => self.began_us = wall_us,
            Line::Activity(Activity::Listens(actor, port)) => _ = self.own_servers.listen(actor, port),
            Line::Activity(Activity::Reports(actor)) => self.cases.reporter = actor,
            Line::Activity(Activity::Used(name, actors)) => self.cases.databases.take_use(&name, actors),
            Line::Activity(Activity::Opens(name)) => self.cases.databases.backdate(&name),
            Line::Hook(at_us, event) => {
                if let Some((method, target)) = self.cases.take(at_us, &event) {
                    self.own_servers.hand_over(&method, &target);
                }
                progress.set_recorded(self.progress());
            }
            Line::Rows(changed) => {
                // The dump for a request from outside is reported even if no table has changed, so `changed` may be empty.
                self.has_new_rows |= changed.iter().all(|table| !table.service.is_empty());
                self.cases.take_dump(changed);
            }
            Line::NoteOnRows(text) => self.cases.note(text),
            Line::ServiceDisk(disk) => self.service_disk = Some(disk),
            Line::Record(Record { at, node, what: What::Said { text }, .. }) => {
                match hosts.iter().rfind(|host| host.name == node) {
                    Some(host) if host.is_test => self.receive(&text),
                    Some(host) => self.logs.receive(at.0, &host.service, &text),
                    None => {}
                }
            }
            _ => {}
        }
        Ok(())
    }

    fn take_packet(&mut self, at_us: u64, packet: &Packet, hosts: &[HostSpec]) -> Result<(), String> {
        let [Some(caller), Some(listener)] = packet.hosts.map(|n| hosts.get(n)) else { return Ok(()) };
        if caller.is_test && listener.is_test {
            self.own_servers.take(at_us, packet, &mut self.cases);
        }
        if !caller.is_test || listener.is_test {
            return Ok(());
        }
        let connection = self.connections.entry(packet.connection).or_insert_with(|| {
            let protocol = Protocol::of(&packet.bytes);
            Connection { parser: Parser::new(BODY_BYTES_MAX), open: VecDeque::new(), protocol, unread_at: None }
        });
        let (service, port) = (&listener.service, packet.ports[1] as u16);
        let (is_request, is_response) = (packet.way == 0, packet.way == 1);
        for mut message in connection.parser.feed(packet.way, &packet.bytes) {
            if is_response {
                message.decompress(BODY_BYTES_MAX);
            }
            if message.is_too_large() {
                message.body = Vec::new();
            }
            if let Some(&index) = connection.open.front().filter(|_| is_response)
                && static_files::is_left_out(&self.exchanges[index].request, &message, &self.exchanges[..index])
            {
                message = Message { status: message.status, ..Message::default() };
                self.static_files.insert(index);
            }
            self.bytes += message.body.len();
            check_size(self.exchanges.len() - self.static_files.len().min(STATIC_FILES_MAX), self.bytes)?;
            if is_request {
                message.target = split_url(&message.target).map(|(_, path)| path.to_owned()).unwrap_or(message.target);
                self.own_servers.hand_to_service(&message);
                connection.open.push_back(self.exchanges.len());
                let (service, request, answer) = (service.clone(), message, Message::default());
                let mut context = Context::default();
                if std::mem::take(&mut self.has_new_rows) {
                    context.fixture = self.cases.rows_of_services();
                }
                self.case_indices.push(self.cases.running());
                let (sent_us, answered_us) = (at_us, at_us);
                self.exchanges.push(Exchange { service, port, request, answer, sent_us, answered_us, context });
            } else if message.status == 101 {
                connection.protocol = Protocol::Upgraded;
            } else if let Some(index) = connection.open.pop_front() {
                (self.exchanges[index].answer, self.exchanges[index].answered_us) = (message, at_us);
            }
        }
        if connection.parser.is_foreign() {
            self.others.insert((connection.protocol, format!("{service}:{port}")));
            if connection.protocol.is_request(packet) && listener.network.public_names.is_empty() {
                connection.unread_at = Some(format!("{service}:{port}"));
            }
        }
        Ok(())
    }

    /// How many cases have ended, and how many requests were sent.
    const fn progress(&self) -> (usize, usize) {
        let (cases, requests) = self.cases.progress();
        (cases, requests + self.exchanges.len() + self.own_servers.answered())
    }

    /// Takes a line of the test's output.
    fn receive(&mut self, line: &str) {
        self.refuses_serial_flags |= serial::is_refusal(line);
        self.lines.push(line);
    }

    /// Builds the text that helps the user to see why the test has failed.
    pub(crate) fn advice(&self, hosts: &[HostSpec]) -> String {
        let (_, request_count) = self.progress();
        let advice = match self.others.first() {
            Some((protocol @ (Protocol::Tls | Protocol::Http2), whom)) => protocol.note(whom),
            reached if request_count == 0 => {
                let seen = match reached {
                    Some((_, whom)) => format!(
                        "The test has reached {whom}, but has failed before any request was recorded. Check that it \
                         passes outside Dacapo."
                    ),
                    None => "No request has reached a service.".to_owned(),
                };
                let ports: BTreeSet<u16> =
                    hosts.iter().flat_map(|host| &host.published).map(|(port, _)| *port).collect();
                let ports = ports.iter().map(u16::to_string).collect::<Vec<_>>().join(", ");
                format!(
                    "{seen} The test finds services by their names, and at localhost by the \
                     `ports` of the compose file ({}); a service has to listen at 0.0.0.0.",
                    if ports.is_empty() { "it has none" } else { &ports }
                )
            }
            _ => {
                "The test has to pass against services that have just started, with only the data that `prepare` gives \
                 them. To try what was recorded anyway, append `|| true` to the command."
                    .to_owned()
            }
        };
        let cause = self.logs.explain(&self.exchanges).or_else(|| self.logs.last_lines(&self.exchanges));
        let cause = cause.map_or_default(|cause| cause + "\n");
        format!("{}\n{cause}{advice}", self.lines)
    }

    /// Inserts the services' output into the error of a run that ended before its test did, between the fact and the advice.
    /// An error of several lines already quotes its program.
    pub(crate) fn with_logs(&self, error: String) -> String {
        let Some(logs) = self.logs.last_lines(&self.exchanges) else { return error };
        if error.contains('\n') {
            return error;
        }
        match error.split_once("; ") {
            Some((fact, advice)) => format!("{fact}\n{logs}\n{advice}"),
            None => format!("{error}\n{logs}"),
        }
    }

    /// The exchanges of a test that has passed, and notes about what else it did.
    pub(crate) fn finish(mut self, test: &Test) -> Result<(Vec<Exchange>, Remarks), String> {
        for (exchange, case) in self.exchanges.iter_mut().zip(&self.case_indices) {
            if let Some(case) = case {
                self.cases.assign(*case, &mut exchange.context);
            }
        }
        let dumped = self.cases.rows_of_services().unwrap_or_default();
        let are_early_reads = self.exchanges.iter().all(|it| self.own_servers.is_early_read(&it.request));
        let mut omitted = self.own_servers.finish(&mut self.cases);
        omitted.extend(self.cases.take_omitted());
        let (of_hooks, mut notes) = self.cases.finish();
        let case_notes = notes.len();
        // Whether the test runs the application in its own process, and not only servers that may be mocks.
        let has_application =
            of_hooks.iter().any(|it| it.context.unproven.is_none() || !it.context.written().is_empty());
        for (protocol, whom) in &self.others {
            // An application in the test's process talks to its stores, and fixtures repeat what a test writes to a database.
            let is_expected = has_application
                || self.stores.follows(whom)
                || dumped.iter().any(|it| whom.split(':').next() == Some(it.service.as_str()));
            if !is_expected {
                notes.push(protocol.note(whom));
            }
            if !is_expected || *protocol != Protocol::Unknown {
                let unread = self.connections.values().filter(|it| it.unread_at.as_ref() == Some(whom));
                for _ in unread.filter(|it| it.protocol == *protocol) {
                    protocol.omit(whom, is_expected, &mut omitted);
                }
            }
        }
        if let Some(Exchange { request, .. }) = self.exchanges.iter().find(|it| it.answer.status == 0) {
            let path = request.target.split('?').next().unwrap_or_default();
            notes.push(format!("requests without a whole response are left out, such as {} {path}", request.method));
        }
        if !self.static_files.is_empty() {
            let requests = count(self.static_files.len() as u64, "request", "requests");
            notes.push(format!("left out: {requests} for static files"));
        }
        let logs = self.logs.last_lines(&self.exchanges).map_or_default(|logs| logs + "\n");
        let (mut kept, mut fixture) = (Vec::new(), None);
        for (index, mut exchange) in self.exchanges.into_iter().enumerate() {
            // A request that is left out passes its fixture on.
            fixture = exchange.context.fixture.take().or(fixture);
            let Exchange { request, answer, .. } = &exchange;
            if self.static_files.contains(&index) {
                omitted.add(&request.method, &request.target, Cause::StaticFile);
            } else if are_early_reads && has_application {
                omitted.add(&request.method, &request.target, Cause::EarlyRead);
            } else if answer.status == 0 {
                omitted.add(&request.method, &request.target, Cause::NoResponse);
            } else if request.is_too_large() || answer.is_too_large() {
                omitted.add(&request.method, &request.target, Cause::TooLarge);
            } else {
                exchange.context.fixture = fixture.take();
                kept.push(exchange);
            }
        }
        kept.extend(of_hooks);
        notes.extend(self.stores.attach(&mut kept));
        for exchange in kept.iter_mut().filter(|it| it.context.fixture.is_some() || it.context.client.is_some()) {
            exchange.context.time_us.get_or_insert(self.began_us + exchange.sent_us);
        }
        if !kept.is_empty() {
            return Ok((kept, Remarks { notes, omitted }));
        }
        let why = match self.others.first() {
            _ if !self.static_files.is_empty() => "the test asks only for static files, which are left out".to_owned(),
            Some((protocol, whom)) if *protocol != Protocol::Unknown => protocol.note(whom),
            _ => advice::on_nothing_recorded(&test.command, &test.directory),
        };
        let output = self.lines.to_string();
        let output =
            if output.is_empty() { "It has printed nothing.".to_owned() } else { format!("Its last lines:{output}") };
        let lines = [
            format!("the test has passed, but has sent no request of HTTP/1 that got a response. {output}"),
            logs + &why,
        ];
        Err([&lines[..], &notes[..case_notes], omitted.first_gap().as_slice()].concat().join("\n"))
    }
}
