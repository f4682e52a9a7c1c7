//! Records the calls that programs make to providers by HTTP, and the mails that they send to any service by SMTP.
//!
//! A call is *in doubt* if its sender may be unable to record that it made the call. This applies to the call that a trial fails or
//! slows, the last one before a fault, and one made after a fault by a host that has not yet noticed its broken connection.
//!
//! A packet's `hosts` are the caller and the listener. Its `way` is 0 if the caller has sent it, and 1 if the listener has.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use dacapo_picture::words::grouped;
use serde_json::{Map, Value};

use super::{
    journal::{Entry, Journal, Target},
    without_values,
};
use crate::{
    observe::{
        Packet, Point,
        event::{Event, EventId, Operation, Outcome},
        protocols::{
            http::{Message, Parser},
            mail::{Progress, Smtp},
            multipart,
            web::{idempotency_key, is_read},
        },
    },
    script::{Call, Part, Resource, text_of},
};

const CALLS_MAX: usize = 10_000;

/// Of a longer body, only the start and the length are compared.
const BODY_BYTES_MAX: usize = 256 << 10;

const JSON: &str = "application/json";

/// The calls of a run.
#[derive(Default)]
pub(crate) struct Calls {
    all: Vec<TrackedCall>,
    /// The connection that a trial has cut off from its provider. What the provider then sends does not count as a response.
    pub(crate) cut_off: Option<u64>,
    /// The caller and the listener of all connections so far.
    pub(super) peers: BTreeSet<[usize; 2]>,
    /// The pairs of caller and listener whose connection a fault has broken, and that have not reconnected.
    unaware: BTreeSet<[usize; 2]>,
}

struct TrackedCall {
    call: Call,
    connection: u64,
    /// How many bytes the caller had sent on the connection when this call ended. `None` until the whole call is sent.
    end: Option<usize>,
}

/// Reads the calls of one connection.
pub(crate) struct CallReader {
    wire: Wire,
    is_sending: bool,
    /// The indices of the calls that await a response. `None` stands for a call that is not recorded, as outside the script.
    unanswered: VecDeque<Option<usize>>,
}

enum Wire {
    Http(Box<Parser>),
    Smtp(Box<Smtp>),
}

impl Calls {
    /// Records a fault during a tried request. It has killed these hosts if `kills`, or else reset the connections between them.
    pub(crate) fn record_fault(&mut self, hosts: &[usize], kills: bool) {
        if let Some(tracked) = self.all.last_mut().filter(|tracked| matches!(tracked.call.request.0, Part::Tried(_))) {
            tracked.call.is_in_doubt = true;
        }
        // A killed caller has no broken connection to notice. A reset needs both ends.
        let is_broken = |[caller, listener]: &[usize; 2]| {
            let includes_caller = hosts.contains(caller);
            hosts.contains(listener) && if kills { !includes_caller } else { includes_caller }
        };
        self.unaware = self.peers.iter().copied().filter(is_broken).collect();
    }

    /// Marks the call that has just begun on a connection as in doubt.
    pub(crate) fn mark_in_doubt(&mut self, connection: u64) {
        if let Some(tracked) = self.all.last_mut().filter(|tracked| tracked.connection == connection) {
            tracked.call.is_in_doubt = true;
        }
    }

    /// Returns the calls that were sent completely. `arrived_bytes` has the number of bytes that arrived on each connection.
    pub(crate) fn finish(self, arrived_bytes: &BTreeMap<u64, usize>) -> Vec<Call> {
        let finished = |TrackedCall { call, connection, end }| {
            Some(Call { has_arrived: arrived_bytes.get(&connection).copied().unwrap_or(0) >= end?, ..call })
        };
        self.all.into_iter().filter_map(finished).collect()
    }

    pub(super) fn on_connect(&mut self, hosts: [usize; 2]) {
        self.peers.insert(hosts);
        self.unaware.remove(&hosts);
    }

    /// Records a new call, and returns its index. Calls before the first request or after the script are not recorded.
    fn begin(&mut self, packet: &Packet, journal: &mut Journal) -> Option<usize> {
        let request = journal.requests.last().filter(|_| journal.ended_ns.is_none())?.name;
        if self.all.len() == CALLS_MAX {
            journal.gaps.insert(format!("all after the first {} calls of a run", grouped(CALLS_MAX as u64)));
            return None;
        }
        let call = Call {
            request,
            provider: journal.programs[packet.hosts[1]].service.clone(),
            method: String::new(),
            path: String::new(),
            content_type: JSON.to_owned(),
            body: String::new(),
            idempotency_key: None,
            has_arrived: false,
            status: 0,
            response: String::new(),
            is_in_doubt: journal.counts_steps() && self.unaware.iter().any(|[caller, _]| *caller == packet.hosts[0]),
        };
        self.all.push(TrackedCall { call, connection: packet.connection, end: None });
        Some(self.all.len() - 1)
    }
}

impl CallReader {
    pub(crate) const fn is_smtp(&self) -> bool {
        matches!(self.wire, Wire::Smtp(_))
    }

    /// Whether a call has begun, and its end is still to come.
    pub(crate) const fn is_sending(&self) -> bool {
        self.is_sending
    }

    /// Creates the reader for a connection that begins with this packet, if the connection carries calls.
    pub(super) fn detect(first: &Packet, journal: &mut Journal) -> Option<Self> {
        let listener = &mut journal.programs[first.hosts[1]];
        let wire = match (first.way, &first.bytes[..]) {
            // An SMTP server greets first, with the code 220.
            (1, [b'2', b'2', b'0', b' ' | b'-', ..]) => {
                listener.is_server |= first.hosts[0] != first.hosts[1];
                Wire::Smtp(Box::default())
            }
            _ if !listener.is_provider => return None,
            // An HTTP/1 request begins with its method. `PRI *` begins HTTP/2.
            (0, [b'A'..=b'Z', ..]) if !first.bytes.starts_with(b"PRI *") => {
                Wire::Http(Box::new(Parser::new(BODY_BYTES_MAX)))
            }
            _ => {
                note_unreadable(first, journal);
                return None;
            }
        };
        Some(Self { wire, is_sending: false, unanswered: VecDeque::new() })
    }

    /// Processes a packet. `end` is how many bytes the caller has sent so far. Returns the event of a call that begins with it.
    pub(super) fn feed(
        &mut self,
        packet: &Packet,
        end: usize,
        calls: &mut Calls,
        journal: &mut Journal,
    ) -> Option<EventId> {
        let mut event = None;
        match &mut self.wire {
            _ if packet.way == 1 && calls.cut_off == Some(packet.connection) => {}
            // A *foreign* connection has turned out to speak another protocol.
            Wire::Http(parser) if parser.is_foreign() => note_unreadable(packet, journal),
            Wire::Smtp(smtp) if smtp.is_foreign => note_unreadable(packet, journal),
            Wire::Http(parser) => {
                let messages = parser.feed(packet.way, &packet.bytes);
                if packet.way == 0 && !packet.bytes.trim_ascii().is_empty() {
                    event = self.begin(packet, calls, journal);
                }
                for mut message in messages {
                    message.decompress(BODY_BYTES_MAX);
                    if packet.way == 1 {
                        self.set_response(message.status, text_of(&message.body, false), calls);
                        continue;
                    }
                    // A packet may hold several requests.
                    self.begin(packet, calls, journal);
                    if let Some(call) = self.end(end, calls) {
                        describe(&message, call);
                    }
                }
            }
            Wire::Smtp(smtp) => {
                for progress in smtp.feed(packet.way, &packet.bytes) {
                    match progress {
                        Progress::Begun => event = self.begin(packet, calls, journal),
                        Progress::Answered(code, text) => self.set_response(code, text, calls),
                        Progress::Sent(mail) => {
                            let Some(call) = self.end(end, calls) else { continue };
                            (call.method, call.body) = ("MAIL".to_owned(), serde_json::json!(mail).to_string());
                        }
                    }
                }
            }
        }
        event
    }

    /// Begins a call with this packet, unless one is still being sent.
    fn begin(&mut self, packet: &Packet, calls: &mut Calls, journal: &mut Journal) -> Option<EventId> {
        if std::mem::replace(&mut self.is_sending, true) {
            return None;
        }
        self.unanswered.push_back(calls.begin(packet, journal));
        let [caller, listener] = packet.hosts;
        let provider = journal.programs[listener].service.clone();
        let (name, verb) = if self.is_smtp() {
            (format!("mail to {provider}"), "MAIL".to_owned())
        } else {
            let mut words = packet.bytes.split(|byte| b" ?\r".contains(byte)).map(String::from_utf8_lossy);
            let (method, path) = (words.next().unwrap_or_default(), words.next().unwrap_or_default());
            (format!("{method} {} to {provider}", without_values(&path)), method.into_owned())
        };
        let step = journal.step(caller, &Point::Call(provider.to_string()));
        let operation = if is_read(&verb) { Operation::Read } else { Operation::Change };
        let event = Event::on(Resource::Provider(provider), operation, Outcome::Done);
        journal.add(Entry { verb, step, ..Entry::new(caller, Target::Provider(listener), name, &event) })
    }

    /// Marks the current call as completely sent. Returns it, to be filled in.
    fn end<'a>(&mut self, end: usize, calls: &'a mut Calls) -> Option<&'a mut Call> {
        self.is_sending = false;
        let tracked = &mut calls.all[(*self.unanswered.back()?)?];
        tracked.end = Some(end);
        Some(&mut tracked.call)
    }

    fn set_response(&mut self, status: u16, response: String, calls: &mut Calls) {
        // A provider may respond before it has read the whole request.
        let is_early = self.is_sending && self.unanswered.len() == 1;
        let index = if is_early { self.unanswered.front().copied() } else { self.unanswered.pop_front() };
        if let Some(Some(index)) = index {
            let call = &mut calls.all[index].call;
            (call.status, call.response) = (status, response);
        }
    }
}

fn note_unreadable(packet: &Packet, journal: &mut Journal) {
    let service = &journal.programs[packet.hosts[1]].service;
    journal
        .gaps
        .insert(format!("calls to {service}:{}, which are neither plain HTTP/1 nor plain SMTP", packet.ports[1]));
}

fn describe(request: &Message, call: &mut Call) {
    (call.method, call.path) = (request.method.clone(), request.target.clone());
    // A form is stored by its fields, since its multipart boundary is random.
    if let Some(fields) = multipart::fields(&request.body) {
        let mut form = Map::new();
        for (name, value) in fields {
            let earlier = form.get(&name).and_then(Value::as_str).map(|earlier| format!("{earlier}\n"));
            form.insert(name, (earlier.unwrap_or_default() + &value).into());
        }
        call.body = Value::Object(form).to_string();
    } else {
        request.header("content-type").unwrap_or_default().clone_into(&mut call.content_type);
        call.body = text_of(&request.body, false);
    }
    if request.body_bytes > request.body.len() as u64 {
        call.body = format!("{}… ({} bytes)", call.body, request.body_bytes);
    }
    call.idempotency_key = idempotency_key(request, &call.body).filter(|key| !key.is_empty());
}
