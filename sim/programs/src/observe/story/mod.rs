//! Builds the *detail* of a run, from its records and from the calls that the preloaded library reports. The detail is a list
//! of *actions* (messages, file calls, log lines), each with a *tie* to the request that it was done for. Stories are made from it.
//!
//! | module | content |
//! |---|---|
//! | `actions` | the meaning and the text of each action |
//! | `announced` | the stacks that the hook in Node reports |
//! | `connections` | who sends and reads each message |
//! | `files` | file calls, with consecutive ones merged |
//! | `sqlite`, `rows` | SQLite's file calls, as tables and rows |
//! | `readers` | the statement that stands for all that a request has read from SQLite |
//! | `servers` | who has answered each operation of a history |
//! | `ties` | which request a thread works for |
//! | `pcapng` | the packets, for Wireshark |

mod actions;
mod announced;
mod connections;
mod files;
mod pcapng;
mod readers;
mod rows;
mod servers;
mod sqlite;
#[cfg(test)]
mod tests;
mod ties;

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use dacapo_core::{
    NodeName, Timestamp,
    trace::{InProgram, What, history::EntryType},
};
use dacapo_harness::{Plan, basics::cast};
use dacapo_picture::{
    detail::{Action, Detail, Effect, Kind, meaning::Frame, reports_error},
    words::{grouped, shortened},
};
use dacapo_preload::observed::{Call, Verb};

use self::{
    announced::Announcements,
    connections::Connections,
    files::Files,
    pcapng::Capture,
    servers::Servers,
    sqlite::Databases,
    ties::{Source, Thread, Tie, Ties},
};
use super::{Observation, files::FileCall, protocols::secrets, session::Peer};
use crate::system::HostSpec;

/// At most this many tokens are collected from the URL paths of one run.
pub(crate) const PATH_TOKENS_MAX: usize = 256;

/// If a run has more actions, half this many are kept from its start, and half from its end.
const ACTIONS_MAX: u64 = 60_000;
/// The limit for the text of an action.
const TEXT_CHARS_MAX: usize = 1_000;

/// How many secrets are learned, to be masked where they recur without a name. Short ones, plain words and paths are not learned.
const SECRETS_MAX: usize = 256;

/// A stack is empty if it is not known.
type Stack = Arc<[Frame]>;

/// Observes one run.
#[derive(Default)]
pub(crate) struct Observer {
    /// The names of the programs' hosts, followed by those of the customers.
    names: Vec<NodeName>,
    /// The machine of each program.
    machines: Vec<String>,
    /// The service of each program.
    services: Vec<Peer>,
    /// The tokens in the paths of calls to providers.
    path_tokens: BTreeSet<String>,
    /// Hosts that are printing a traceback of Python, which ends with its exception.
    in_traceback: BTreeSet<usize>,
    bus: Option<usize>,
    /// Hosts that have answered in SQL or as Redis.
    databases: BTreeSet<usize>,
    secrets: BTreeSet<String>,
    secrets_max: usize,
    step: u64,
    now: Timestamp,
    has_begun: bool,
    actions: BTreeMap<u64, Action>,
    last_id: u64,
    /// The thread of each host that printed last.
    printers: BTreeMap<usize, Thread>,
    /// The step of each operation's first attempt.
    operations: BTreeMap<u64, u64>,
    /// In a trial, the customer that connects next. All customers share one address there. Outside a trial it is `None`.
    racer: Option<usize>,
    /// Hosts that have stopped since the last request was sent.
    restarted: BTreeSet<usize>,
    /// The stacks, by host and number.
    stacks: BTreeMap<(usize, u32), Stack>,
    /// The stack of the last call.
    stack: Stack,
    announcements: Announcements,
    node_hosts: BTreeSet<NodeName>,
    ties: Ties,
    servers: Servers,
    connections: Connections,
    files: Files,
    sqlite: Databases,
    capture: Capture,
}

impl Observer {
    /// `given` are the secrets of these hosts.
    pub(crate) fn new(hosts: &[HostSpec], plan: &Plan, given: BTreeSet<String>) -> Self {
        let peer =
            |it: &HostSpec| Peer { service: it.service.clone(), is_provider: !it.network.public_names.is_empty() };
        let customers = (0..plan.settings.customers).map(cast::customer);
        let mut observer = Self {
            names: hosts.iter().map(|host| host.name.clone()).chain(customers).collect(),
            machines: hosts.iter().map(|host| host.machine.clone()).collect(),
            services: hosts.iter().map(peer).collect(),
            capture: Capture::new(plan.details.epoch_us()),
            bus: hosts.iter().position(|host| host.is_bus),
            secrets: plan.trial().map_or_default(|trial| trial.secrets.clone()),
            racer: plan.trial().map(|_| hosts.len()),
            ..Self::default()
        };
        observer.secrets.extend(given);
        observer.secrets_max = observer.secrets.len() + SECRETS_MAX;
        observer
    }

    /// Processes the record of a step.
    pub(crate) fn record(&mut self, step: u64, at: Timestamp, node: &NodeName, what: &What) {
        (self.step, self.now, self.ties.now_us) = (step, at, at.0);
        self.has_begun |= matches!(what, What::Program(InProgram::Begun { .. }));
        let Some(host) = self.names.iter().position(|name| name == node) else { return };
        let thread = self.printers.get(&host).copied().unwrap_or(Thread::any(host));
        match what {
            What::OperationSent { operation, method, path, body, .. } => {
                self.racer = self.racer.and(Some(host));
                self.restarted.clear();
                let tie = Tie::to_request(*self.operations.entry(*operation).or_insert(step));
                self.ties.begin(thread, Source::Operation(*operation), tie, &format!("{method} {path} {body}"));
            }
            What::OperationAnswered { operation, .. } | What::OperationUnknown { operation, .. } => {
                self.ties.end(host, &Source::Operation(*operation));
            }
            What::Program(InProgram::History(entry)) if entry.entry_type == EntryType::Invoke => {
                let text = format!("{} {}", entry.key.as_deref().unwrap_or_default(), entry.value);
                self.ties.begin(thread, Source::History(entry.process.clone()), Tie::to_request(step), &text);
                self.servers.begin(host, &entry.process, step);
            }
            What::Program(InProgram::History(entry)) => {
                self.ties.end(host, &Source::History(entry.process.clone()));
                self.servers.end(host, &entry.process);
            }
            What::Said { text } => {
                let mut action = actions::build(Kind::Log, text.clone(), text);
                let is_exception = !text.starts_with(' ') && self.in_traceback.remove(&host);
                self.in_traceback.extend(text.contains("Traceback (most recent call last)").then_some(host));
                action.is_error = is_exception || reports_error(text);
                let tie = self.ties.tie_for(thread, &action);
                let is_notable_error = action.is_error && self.has_begun && !self.is_provider(host);
                if tie.request.is_some() || is_notable_error {
                    self.add(thread, tie, action);
                }
            }
            What::Stopped { reason } => {
                let mut ties = self.ties.stop(host, node.as_str());
                // In a trial, the stop of a program that works for no request is shown with the last one.
                ties.extend(self.last_trial_tie().filter(|_| ties.is_empty() && host < self.machines.len()));
                for tie in ties {
                    self.add(Thread::any(host), tie, Action::new(Kind::Stop, format!("stops: {reason}")));
                }
                self.restarted.insert(host);
                self.connections.stop(host);
                self.files.stop(host);
                self.servers.stop(host);
                self.announcements.stop(host);
                self.machines.get(host).into_iter().for_each(|machine| self.sqlite.stop(machine));
            }
            _ => {}
        }
    }

    /// Processes something that the supervisor has observed besides the records.
    pub(crate) fn observe(&mut self, at_us: u64, observation: Observation) {
        (self.now, self.ties.now_us) = (Timestamp(at_us), at_us);
        // A plan that did not have to wait for its programs begins without a record.
        self.has_begun |= at_us > 0;
        match observation {
            Observation::Connected { sockets, hosts, ports } => self.on_connected(sockets, hosts, ports),
            Observation::Refused { socket, hosts, port } => self.on_refused(socket, hosts, port),
            Observation::Reply(socket, text) => self.connections.forge_reply(socket, text),
            Observation::Released(socket) => self.on_released(socket),
            Observation::Loading(host, bytes) => {
                if let Some(call) = Call::decode(&bytes) {
                    self.on_sqlite(host, None, &FileCall::from_call(&call));
                }
            }
            Observation::Datagram { from, to } => self.servers.receive(to, from, Tie::default()),
            Observation::RunsNode(host) => self.node_hosts.extend(self.names.get(host).cloned()),
            Observation::Announced(host, line) => self.announcements.on_line(host, at_us, &line),
            Observation::Waits(host, waits) => self.add_waits(host, waits),
            Observation::Stack(host, number, stack) => {
                self.stacks.insert((host, number), stack.iter().map(Frame::from).collect());
            }
            Observation::Call(host, bytes) => {
                let Some(call) = Call::decode(&bytes) else { return };
                let thread = Thread { host, process: call.process, number: call.thread };
                self.stack = self
                    .stacks
                    .get(&(host, call.stack))
                    .cloned()
                    .unwrap_or_else(|| self.announcements.blocking(thread));
                match call.verb {
                    Verb::Wake => self.ties.on_loop_wake(thread),
                    Verb::Print => drop(self.printers.insert(host, thread)),
                    Verb::Connect | Verb::Send | Verb::SendFile | Verb::Receive | Verb::Hangup => {
                        self.on_socket(thread, &call);
                    }
                    _ if host < self.machines.len() => self.on_file(thread, call.object, FileCall::from_call(&call)),
                    _ => {}
                }
            }
        }
    }

    pub(crate) fn finish(mut self) -> Detail {
        self.end_conversations();
        self.sqlite.readers.assign_stacks(&mut self.actions);
        let databases: BTreeSet<&str> = self.databases.iter().map(|host| self.names[*host].as_str()).collect();
        let mut actions: Vec<Action> = self.actions.into_values().collect();
        for action in &mut actions {
            action.is_of_database = databases.contains(action.host.as_str());
            // A token may have been read from a database before a call showed that it is one.
            let cells = action.meaning.row.iter_mut().map(|(_, value)| value);
            for text in cells.chain([&mut action.text, &mut action.object]) {
                *text = secrets::without(text, &self.path_tokens);
            }
        }
        self.secrets.append(&mut self.path_tokens);
        if let Some(left_out @ 1..) = self.last_id.checked_sub(ACTIONS_MAX) {
            let [before, after] = [&actions[ACTIONS_MAX as usize / 2 - 1], &actions[ACTIONS_MAX as usize / 2]];
            let (count, from, to) = (grouped(left_out), before.at, after.at);
            let text =
                format!("{count} messages and file calls from {from} to {to} are left out; a shrunk plan has fewer");
            let mut note = Action::new(Kind::Note, text);
            (note.id, note.step, note.at) = (before.id + 1, before.step, before.at);
            actions.insert(ACTIONS_MAX as usize / 2, note);
        }
        files::drop_idle_misses(&mut actions);
        let mut detail = Detail::default();
        (detail.actions, detail.packets) = (actions, self.capture.finish(&self.names, &self.secrets));
        (detail.secrets, detail.node_hosts) = (self.secrets, self.node_hosts);
        for (step, hosts) in self.servers.by_operation {
            detail.servers.insert(step, hosts.into_iter().filter_map(|host| self.names.get(host).cloned()).collect());
        }
        detail
    }

    /// A trial sends one request or one pair at a time, so what follows a response probably belongs to the last request.
    fn last_trial_tie(&self) -> Option<Tie> {
        self.racer.and_then(|_| self.operations.values().max()).map(|step| Tie::to_request(*step))
    }

    /// Guesses the request for which a thread without a tie writes a file. A restarted host writes many files, so only those
    /// that the request has used before are attributed to it.
    fn guess_writer(&self, thread: Thread, path: &str) -> Option<Tie> {
        let last = self.last_trial_tie()?;
        let mut since = self.actions.values().rev().take_while(|it| Some(it.step) >= last.request);
        let is_its_own =
            !self.restarted.contains(&thread.host) || since.any(|it| it.request == last.request && it.object == path);
        is_its_own.then_some(Tie { is_guess: true, ..last })
    }

    /// Adds an action at the current time, and returns its id.
    fn add(&mut self, thread: Thread, tie: Tie, mut action: Action) -> u64 {
        let is_stray_write = tie.request.is_none() && action.kind == Kind::File && action.effect == Effect::Write;
        let tie = if is_stray_write { self.guess_writer(thread, &action.object).unwrap_or(tie) } else { tie };
        self.last_id += 1;
        (action.id, action.step, action.at) = (self.last_id, self.step, self.now);
        (action.host, action.process, action.thread) = (self.name(thread.host), thread.process, thread.number);
        (action.request, action.cause, action.is_guess) = (tie.request, tie.cause, tie.is_guess);
        if let Some(stack) = self.announcements.stack_of(thread, self.now.0, &action) {
            action.meaning.stack = stack;
        }
        self.mask(thread.host, &mut action);
        self.files.end_fold(thread);
        self.actions.insert(action.id, action);
        if self.last_id > ACTIONS_MAX {
            self.actions.remove(&(self.last_id - ACTIONS_MAX / 2));
        }
        self.last_id
    }

    /// Replaces the content of an action that further calls have extended.
    fn update(&mut self, host: usize, id: u64, mut grown: Action) {
        self.mask(host, &mut grown);
        if let Some(Action { text, meaning, .. }) = self.actions.get_mut(&id) {
            (*text, meaning.content, meaning.accesses) = (grown.text, grown.meaning.content, grown.meaning.accesses);
        }
    }

    /// Masks the secrets in an action. What is only compared stays unmasked, so that no password changes a pattern.
    fn mask(&self, host: usize, Action { text, object, meaning, .. }: &mut Action) {
        meaning.content = in_one_line(&meaning.content);
        for text in [text, object, &mut meaning.source] {
            *text = self.sanitise(text);
        }
        for access in &mut meaning.accesses {
            access.label = secrets::without(&access.object, &self.secrets);
            access.masked_columns = access.written.iter().map(|(column, _)| column.clone()).collect();
            access.masked_columns.retain(|column| secrets::without(column, &self.secrets) != *column);
        }
        // How a mock stores its data is not part of a story.
        if self.is_provider(host) {
            meaning.accesses.clear();
        }
    }

    fn is_provider(&self, host: usize) -> bool {
        self.services.get(host).is_some_and(|peer| peer.is_provider)
    }

    fn name(&self, host: usize) -> String {
        self.names.get(host).map_or("customers", NodeName::as_str).to_owned()
    }

    /// Returns a text on one line, with secrets masked.
    fn sanitise(&self, text: &str) -> String {
        in_one_line(&secrets::masked(text, &self.secrets))
    }

    fn learn_secret(&mut self, secret: &str) {
        if secrets::is_distinctive(secret) && self.secrets.len() < self.secrets_max {
            self.secrets.insert(secret.to_owned());
        }
    }

    /// Adds one action for all threads of a host that wait in the same call for the same peer.
    fn add_waits(&mut self, host: usize, waits: Vec<(String, u32, u64)>) {
        let mut alike: BTreeMap<_, (u64, u64)> = BTreeMap::new();
        for (call, socket, since_us) in waits {
            let (count, latest_us) = alike.entry((call, self.connections.peer((host, socket)))).or_default();
            (*count, *latest_us) = (*count + 1, since_us.max(*latest_us));
        }
        for ((call, peer), (count, since_us)) in alike {
            let who = if count == 1 { "1 thread".to_owned() } else { format!("{count} threads") };
            let whom = peer.map_or_default(|peer| format!(" for {}", self.name(peer)));
            let text = format!("{who} in {call}{whom} since {}", Timestamp(since_us));
            self.add(Thread::any(host), Tie::default(), Action::new(Kind::Wait, text));
        }
    }
}

fn in_one_line(text: &str) -> String {
    shortened(&text.split_whitespace().collect::<Vec<_>>().join(" "), TEXT_CHARS_MAX)
}
