//! Follows connections: who sends and reads each message, and for which request. `way` is 0 from the caller, and 1 to it.

use std::collections::{BTreeMap, VecDeque};

use dacapo_core::Timestamp;
use dacapo_picture::detail::{
    Action, Effect, Kind,
    meaning::{Access, Transaction},
};
use dacapo_preload::observed::{Call, Verb};

use super::{
    Observer, PATH_TOKENS_MAX, Stack,
    actions::{self, error_text},
    pcapng::{self, Flow},
    ties::{Source, Thread, Tie},
};
use crate::observe::{
    event::{Event, IfEmpty, Outcome},
    protocols::{
        conversation::Protocol,
        message::{Body, Message},
        secrets,
    },
    session::Session,
};

/// If a larger file is sent with `sendfile`, the rest of its connection is not parsed.
const FILE_BYTES_MAX: u64 = 16 << 20;

const TOKEN_BYTES_MIN: usize = 16;

/// A host, and the number of a socket within the host's current incarnation.
type Socket = (usize, u32);

#[derive(Default)]
pub(super) struct Connections {
    all: BTreeMap<u64, Connection>,
    count: u64,
    /// The connection of each socket, and which end it is.
    ends: BTreeMap<Socket, (u64, usize)>,
    /// The sockets that are connecting, each with the thread that called `connect`.
    connecting: BTreeMap<Socket, (Thread, Tie, Stack)>,
}

#[derive(Default)]
struct Connection {
    id: u64,
    hosts: [usize; 2],
    flow: Flow,
    session: Session<OpenCall>,
    ways: [Stream; 2],
    /// The tie of the last call.
    tie: Tie,
    /// If the last action reports only a size: its direction, its id, and the bytes so far.
    bulk: Option<(usize, u64, u64)>,
    /// What the simulator has sent on behalf of the listener, and the caller has not read yet.
    forged: VecDeque<String>,
    /// The accesses of the last line that named the recipient of a mail.
    mail: Vec<Access>,
}

/// The action of a call without a reply.
#[derive(Clone, Copy, Default)]
struct OpenCall {
    id: u64,
    tie: Tie,
    effect: Effect,
}

/// One direction of a connection: what one end sends.
#[derive(Default)]
struct Stream {
    sender: Thread,
    /// The stack of the last send. For HTTP it is that of the head, since some clients send the body from a separate task.
    stack: Stack,
    is_within_http_message: bool,
    reader: Thread,
    sent: u64,
    /// The offset at which the last send began.
    last_start: u64,
    read: u64,
    read_at: Timestamp,
    /// The unread messages, each with its offset in the stream, its id, and its tie.
    unread: VecDeque<(u64, u64, Tie)>,
    is_closed: bool,
}

impl Connections {
    pub(super) fn peer(&self, socket: Socket) -> Option<usize> {
        let (id, way) = self.ends.get(&socket)?;
        Some(self.all.get(id)?.hosts[1 - way])
    }

    /// Makes `text` the next bytes that the caller reads. Nothing from the listener reaches the caller any more.
    pub(super) fn forge_reply(&mut self, caller: Socket, text: String) {
        if let Some(connection) = self.ends.get(&caller).and_then(|(id, _)| self.all.get_mut(id)) {
            connection.forged.extend((!text.is_empty()).then_some(text));
            self.ends.retain(|_, end| *end != (connection.id, 1));
        }
    }

    pub(super) fn stop(&mut self, host: usize) {
        self.ends.retain(|socket, _| socket.0 != host);
        self.connecting.retain(|socket, _| socket.0 != host);
    }
}

impl Observer {
    pub(super) fn on_connected(&mut self, sockets: [Socket; 2], hosts: [usize; 2], ports: [u32; 2]) {
        let (thread, tie, stack) = self.caller(sockets[0], hosts[0]);
        // Traffic to the bus already appears in the records.
        if self.bus == Some(hosts[1]) {
            return;
        }
        self.connections.count += 1;
        let (id, flow) = (self.connections.count, self.capture.connect(self.now, hosts, ports));
        let connection = Connection { id, hosts: [thread.host, hosts[1]], flow, tie, ..Connection::default() };
        let text = format!("connects to {}:{}", self.name(hosts[1]), ports[1]);
        let mut action = self.on(&connection, 0, Action::new(Kind::Connect, text));
        action.meaning.stack = stack;
        self.add(thread, tie, action);
        self.connections.ends.extend([(sockets[0], (id, 0)), (sockets[1], (id, 1))]);
        self.connections.all.insert(id, connection);
    }

    pub(super) fn on_refused(&mut self, socket: Socket, hosts: [usize; 2], port: u32) {
        let ((thread, tie, stack), peer) = (self.caller(socket, hosts[0]), self.name(hosts[1]));
        let mut action = actions::build(Kind::Connect, format!("cannot connect to {peer}:{port}: refused"), &peer);
        (action.peer, action.is_error, action.meaning.stack) = (peer, true, stack);
        self.add(thread, tie, action);
    }

    /// Moves the messages that a trial has held back to the current time, at which they take effect.
    pub(super) fn on_released(&mut self, caller: Socket) {
        let Connections { all, ends, .. } = &mut self.connections;
        let Some(connection) = ends.get(&caller).and_then(|(id, _)| all.get_mut(id)) else { return };
        for (_, id, tie) in &mut connection.ways[0].unread {
            let Some(mut action) = self.actions.remove(&*id) else { continue };
            self.last_id += 1;
            if let Some((call, _)) = connection.session.calls.iter_mut().find(|(call, _)| call.id == *id) {
                call.id = self.last_id;
            }
            (*id, tie.cause) = (self.last_id, Some(self.last_id));
            (action.id, action.step, action.at) = (self.last_id, self.step, self.now);
            self.actions.insert(self.last_id, action);
        }
    }

    /// Returns the thread, tie and stack of a socket's `connect`. One process connects on behalf of all customers.
    fn caller(&mut self, socket: Socket, host: usize) -> (Thread, Tie, Stack) {
        let known = self.connections.connecting.remove(&socket).filter(|_| socket.0 == host || self.racer.is_some());
        known.unwrap_or_else(|| {
            (Thread::any(host), self.ties.tie_for(Thread::any(host), &Action::default()), Stack::default())
        })
    }

    pub(super) fn on_socket(&mut self, thread: Thread, call: &Call<'_>) {
        let socket = (thread.host, call.object);
        let Some(&(id, way)) = self.connections.ends.get(&socket) else {
            if call.verb == Verb::Connect {
                let thread = self.racer.filter(|_| thread.host >= self.names.len()).map_or(thread, Thread::any);
                let tie = self.ties.tie_for(thread, &Action::default());
                self.connections.connecting.insert(socket, (thread, tie, Stack::clone(&self.stack)));
            }
            return;
        };
        let Some(mut connection) = self.connections.all.remove(&id) else { return };
        let host = connection.hosts[way];
        let thread = if host == thread.host { thread } else { Thread::any(host) };
        match (call.verb, call.result) {
            (_, ..=-1) => self.close(&mut connection, way, thread, Some(&error_text(call.result))),
            (Verb::Hangup, _) => self.close(&mut connection, way, thread, None),
            (Verb::Receive, 1..) => {
                if let Some(text) = connection.forged.pop_front() {
                    let (mut sent, listener) = (*call, Thread::any(connection.hosts[1]));
                    (sent.verb, sent.result, sent.data) = (Verb::Send, text.len() as i64, text.as_bytes());
                    self.send(&mut connection, 1, listener, &sent);
                }
                if way == 0 {
                    self.servers.receive(host, connection.hosts[1], connection.tie);
                }
                let from = &mut connection.ways[1 - way];
                (from.reader, from.read_at) = (thread, self.now);
                from.read += call.result as u64;
                if from.read >= from.sent {
                    for message in connection.session.conversation.on_read(1 - way) {
                        self.add_message(&mut connection, message);
                    }
                }
                self.deliver(&mut connection, 1 - way);
            }
            (Verb::Send | Verb::SendFile, 1..) => self.send(&mut connection, way, thread, call),
            _ => {}
        }
        if !connection.ways.iter().all(|way| way.is_closed && way.unread.is_empty()) {
            self.connections.all.insert(id, connection);
        }
    }

    /// Adds the messages that only the end of their connection would have completed.
    pub(super) fn end_conversations(&mut self) {
        for mut connection in std::mem::take(&mut self.connections.all).into_values() {
            for message in [0, 1].map(|way| connection.session.conversation.end(way)).concat() {
                self.add_message(&mut connection, message);
            }
        }
    }

    /// Sets the connection and the peer of an action.
    fn on(&self, connection: &Connection, way: usize, mut action: Action) -> Action {
        (action.peer, action.connection) = (self.name(connection.hosts[1 - way]), connection.id);
        action
    }

    fn close(&mut self, connection: &mut Connection, way: usize, thread: Thread, error: Option<&str>) {
        if std::mem::replace(&mut connection.ways[way].is_closed, true) {
            return;
        }
        for message in connection.session.conversation.end(way) {
            self.add_message(connection, message);
        }
        let peer = self.name(connection.hosts[1 - way]);
        let (text, from, flag) = match error {
            Some(error) => (format!("loses its connection to {peer}: {error}"), 1 - way, pcapng::RST),
            None => (format!("closes its connection to {peer}"), way, pcapng::FIN),
        };
        self.capture.signal(self.now, &mut connection.flow, from, flag);
        let content = format!("{peer} {}", error.unwrap_or_default());
        let mut action = self.on(connection, way, actions::build(Kind::Close, text, &content));
        action.is_error = error.is_some();
        self.add(thread, connection.session.calls.front().map_or_default(|(call, _)| call.tie), action);
        self.ties.on_close(thread.host, connection.id);
    }

    fn send(&mut self, connection: &mut Connection, way: usize, thread: Thread, call: &Call<'_>) {
        let (own, bytes) = (&mut connection.ways[way], call.result as u64);
        own.sender = thread;
        (own.last_start, own.sent) = (own.sent, own.sent + bytes);
        if !own.is_within_http_message {
            own.stack.clone_from(&self.stack);
        }
        self.capture.send(self.now, &mut connection.flow, way, call.data, bytes);
        let conversation = &mut connection.session.conversation;
        let all = match call.verb {
            Verb::SendFile if conversation.protocol == Protocol::Http && bytes <= FILE_BYTES_MAX => {
                conversation.feed(way, &vec![0; bytes as usize])
            }
            _ if call.data.is_empty() => {
                conversation.give_up();
                Vec::new()
            }
            _ => conversation.feed(way, call.data),
        };
        own.is_within_http_message = conversation.protocol == Protocol::Http && all.is_empty();
        if matches!(conversation.protocol, Protocol::Sql | Protocol::Redis) {
            self.databases.insert(connection.hosts[1]);
        }
        if conversation.protocol == Protocol::Opaque && all.is_empty() {
            self.add_size(connection, way, bytes);
        }
        for message in all {
            self.add_message(connection, message);
        }
    }

    /// Adds bytes of an unknown protocol. Everything that one end sends until the other answers counts as one message.
    fn add_size(&mut self, connection: &mut Connection, way: usize, bytes: u64) {
        let unknown = |bytes| Message { way, body: Body::Unknown(bytes), ..Message::default() };
        if let Some((_, id, sum)) = connection.bulk.as_mut().filter(|(last, ..)| *last == way) {
            *sum += bytes;
            self.update(connection.hosts[way], *id, actions::for_message(&unknown(*sum), &[]));
        } else {
            let bytes = if connection.ways[1 - way].sent == 0 { connection.ways[way].sent } else { bytes };
            self.add_message(connection, unknown(bytes));
            connection.bulk = Some((way, self.last_id, bytes));
        }
    }

    /// Adds the action for a message: a call, a reply to one, or another message of the listener. `reader_tie` is the tie that
    /// the thread which reads it will get.
    fn add_message(&mut self, connection: &mut Connection, mut message: Message) {
        let (way, protocol) = (message.way, connection.session.conversation.protocol);
        let thread = connection.ways[way].sender;
        // What the caller sends has at least one event, and what the listener sends has none.
        let events = match self.services.get(connection.hosts[1]) {
            _ if way == 1 => Vec::new(),
            Some(peer) => peer.events(&mut message, true),
            None => vec![Event::default()],
        };
        let mut action = self.on(connection, way, actions::for_message(&message, &events));
        action.meaning.stack.clone_from(&connection.ways[way].stack);
        self.learn_secrets(connection, &message, &action.meaning.content);
        // Without a known protocol, a call is everything up to the next reply.
        let takes_turns = matches!(protocol, Protocol::Lines | Protocol::Opaque);
        let (id, reader_tie) = if way == 0 {
            if !message.is_alone && (!takes_turns || connection.session.calls.is_empty()) {
                action.kind = Kind::Call;
            }
            if protocol == Protocol::Lines && !action.meaning.accesses.is_empty() {
                connection.mail.clone_from(&action.meaning.accesses);
            }
            let (id, tie, effect) = (self.last_id + 1, self.ties.tie_for(thread, &action), action.effect);
            connection
                .session
                .calls
                .extend((action.kind == Kind::Call).then_some((OpenCall { id, tie, effect }, events)));
            (connection.tie, action.meaning.transaction) = (tie, Transaction::Open);
            if matches!(effect, Effect::Unknown | Effect::Write) && protocol != Protocol::Http {
                self.ties.on_store(Tie { cause: Some(id), ..tie }, &action.meaning.content);
            }
            (self.add(thread, tie, action), Tie { cause: Some(id), ..tie })
        } else if let Some(call) = self.finish_call(connection, &mut message) {
            (action.kind, action.effect, action.is_error) = (Kind::Reply, call.effect, message.is_error);
            let served = Tie { cause: Some(call.id), ..call.tie };
            self.ties.on_answer(thread, &Source::Message(call.id, connection.id), served);
            (self.add(thread, served, action), call.tie)
        } else {
            let tie = self.ties.tie_for(thread, &action);
            (self.add(thread, tie, action), if takes_turns { connection.tie } else { Tie::default() })
        };
        let own = &mut connection.ways[way];
        own.unread.push_back((own.last_start, id, reader_tie));
        self.deliver(connection, way);
    }

    /// Records the outcome of a reply in the call that it answers, and returns that call.
    fn finish_call(&mut self, connection: &mut Connection, reply: &mut Message) -> Option<OpenCall> {
        // In SMTP, a code from 400 on is a refusal.
        let refuses_mail =
            !connection.mail.is_empty() && matches!(&reply.body, Body::Text(line) if line.starts_with(['4', '5']));
        reply.is_error |= refuses_mail;
        let (call, events, transaction) = connection.session.match_reply(reply)?;
        let (row, row_count) = reply.body.last_rows().map_or((&[][..], 0), |rows| (&rows.first[0], rows.count));
        let row = row
            .iter()
            .filter(|cell| !cell.0.is_empty())
            .map(|(column, value)| (column.clone(), self.sanitise(value)))
            .collect();
        let Some(Action { meaning, .. }) = self.actions.get_mut(&call.id) else { return Some(call) };
        if refuses_mail {
            meaning.accesses.clone_from(&connection.mail);
        }
        (meaning.row, meaning.row_count, meaning.transaction) = (row, row_count, transaction);
        meaning.is_empty = match reply.outcomes.last() {
            Some(Outcome::Empty) => events[0].if_empty != IfEmpty::Changed,
            other => other == Some(&Outcome::Nil),
        };
        Some(call)
    }

    /// Hides the credentials of a message in the capture, and remembers those that may occur again.
    fn learn_secrets(&mut self, connection: &Connection, message: &Message, content: &str) {
        let named: Vec<&str> = secrets::find(content).into_iter().map(|range| &content[range]).collect();
        self.capture
            .hide(&connection.flow, named.iter().map(|it| it.as_bytes().to_vec()).chain(message.secrets.clone()));
        if let Body::Http(http) = &message.body {
            // In a header, only the long words are secret: not `Bearer`, or the name of a cookie.
            let headers = message.secrets.iter().filter_map(|it| str::from_utf8(it).ok());
            let words = headers.flat_map(|it| it.split([' ', ';', '=', '"'])).filter(|it| it.len() >= TOKEN_BYTES_MIN);
            words.chain(named).for_each(|secret| self.learn_secret(secret));
            if self.is_provider(connection.hosts[1]) {
                self.path_tokens.extend(secrets::in_path(&http.target).take(PATH_TOKENS_MAX - self.path_tokens.len()));
            }
        } else if message.effect != Effect::Session {
            message.secrets.iter().for_each(|secret| self.learn_secret(&String::from_utf8_lossy(secret)));
        }
    }

    /// Attributes the messages that have been read in one direction to the thread that read them.
    fn deliver(&mut self, connection: &mut Connection, way: usize) {
        let Stream { reader, read, read_at, unread, .. } = &mut connection.ways[way];
        self.files.end_fold(*reader);
        for (_, id, tie) in unread.drain(..unread.partition_point(|(start, ..)| start < read)) {
            let Some(action) = self.actions.get_mut(&id) else { continue };
            action.read_at = Some(action.at.max(*read_at));
            if way == 1 {
                self.ties.on_input(*reader, tie, &action.meaning.content);
            } else if let Some((first, ..)) = connection.session.calls.front().filter(|(first, ..)| first.id <= id) {
                let call = if action.kind == Kind::Call { id } else { first.id };
                self.ties.begin(*reader, Source::Message(call, connection.id), tie, &action.meaning.content);
            }
        }
    }
}
