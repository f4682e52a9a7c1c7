//! OpenTelemetry spans for events of a sampled trace (W3C Trace Context, the attribute `traceparent`).
//!
//! There are two spans: `publish`, from the decision about an event until it is durable, and `deliver`, from sending it to
//! an instance until that answers. Both are children of the span that the event names. The bus never waits for the exporter:
//! a span that finds the queue full is dropped and counted, as is one that the collector refuses.
//!
//! A span names only the kind of an error. The text may quote personal data, which could not be erased from a collector.

mod otlp;

use std::{
    collections::BTreeMap,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
};

use dacapo_core::{
    attributes::{TRACEPARENT, is_traceparent},
    bookkeeping::{CALL_REQUESTED, GIVEN_UP_ID_PREFIX},
    bus::ConnId,
    digest::digest_of,
    event::Event,
    names::{Position, ServiceName},
    store::Commit,
    time::WallTime,
    wire::{Complete, Deliver, FromBus, Nack, ToBus},
};
use serde::Deserialize;
use tokio::sync::{mpsc, watch};

pub use otlp::{Collector, export};

/// At most this many spans wait for the exporter.
const QUEUE_SPANS_MAX: usize = 4_096;

/// The sending end of the queue of spans.
#[derive(Debug, Clone)]
pub struct Spans {
    sender: mpsc::Sender<Span>,
    is_closed: watch::Sender<bool>,
    /// How many spans the exporter could not deliver to the collector.
    lost: Arc<AtomicU64>,
}

/// The receiving end of the queue of spans, from which an exporter reads.
#[derive(Debug)]
pub struct Exported {
    spans: mpsc::Receiver<Span>,
    is_closed: watch::Receiver<bool>,
    lost: Arc<AtomicU64>,
}

impl Spans {
    /// Creates the queue, and returns both its ends.
    pub fn channel() -> (Self, Exported) {
        let (sender, spans) = mpsc::channel(QUEUE_SPANS_MAX);
        let lost = Arc::new(AtomicU64::new(0));
        let (closer, is_closed) = watch::channel(false);
        (Self { sender, is_closed: closer, lost: Arc::clone(&lost) }, Exported { spans, is_closed, lost })
    }

    /// Tells the exporter to send the waiting spans at once, and then to end.
    pub fn close(&self) {
        self.is_closed.send_replace(true);
    }

    /// How many the exporter has lost.
    pub(super) fn lost(&self) -> u64 {
        self.lost.load(Ordering::Relaxed)
    }
}

/// Something that the bus did.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Span {
    /// 32 hex digits.
    trace_id: String,
    /// 16 hex digits.
    id: String,
    /// 16 hex digits.
    parent_id: String,
    name: &'static str,
    began: WallTime,
    ended: WallTime,
    failure: Option<Failure>,
    attributes: Vec<(&'static str, String)>,
}

/// Why a span has an error.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Failure {
    Handler,
    Attempt,
    UnknownCall,
    Fenced,
    Disconnected,
}

impl Failure {
    fn name(self) -> &'static str {
        match self {
            Self::Handler => "handler_failed",
            Self::Attempt => "attempt_failed",
            Self::UnknownCall => "call_unknown",
            Self::Fenced => "fenced",
            Self::Disconnected => "disconnected",
        }
    }

    /// A nack without a pause is a handler's failure. One with a pause is a failed attempt, unless it only gives the event back.
    fn from_nack(nack: &Nack) -> Option<Self> {
        match nack.pause {
            None => Some(Self::Handler),
            Some(_) => (!nack.gives_back()).then_some(Self::Attempt),
        }
    }

    /// Completing a call emits one event, its response. The span fails if that leaves the call's effect in doubt.
    fn from_completion(event: &Event, complete: &Complete) -> Option<Self> {
        #[derive(Deserialize)]
        struct Response {
            in_doubt: bool,
        }
        let [response] = &complete.events[..] else { return None };
        let is_call = event.event_type.as_str().starts_with(CALL_REQUESTED);
        (is_call && matches!(response.data.to(), Ok(Response { in_doubt: true }))).then_some(Self::UnknownCall)
    }
}

/// An open delivery of a sampled event.
#[derive(Debug)]
struct OpenDelivery {
    deliver: Deliver,
    began: WallTime,
    /// The failure that the completion reports. It is stored here until the completion is durable.
    failure: Option<Failure>,
}

/// Returns the trace id and span id in the event's `traceparent`, if its sampled flag is set.
fn sampled_parent(event: &Event) -> Option<(&str, &str)> {
    let traceparent = event.attributes.get(TRACEPARENT).filter(|text| is_traceparent(text))?;
    // The form is `VV-TRACE-SPAN-FLAGS`: two digits of version come first, and the lowest flag means *sampled*.
    let (trace, rest) = traceparent.get(3..)?.split_once('-')?;
    let (span, flags) = rest.split_once('-')?;
    let flags = u8::from_str_radix(flags.get(..2)?, 16).ok()?;
    (flags & 1 == 1).then_some((trace, span))
}

/// What the driver remembers between the beginning and the end of a span.
#[derive(Debug, Default)]
pub(super) struct SpanTracker {
    spans: Option<Spans>,
    services: BTreeMap<ConnId, ServiceName>,
    /// Has at most one entry for each open delivery.
    open: BTreeMap<(ConnId, Position), OpenDelivery>,
}

impl SpanTracker {
    pub(super) fn new(spans: Option<Spans>) -> Self {
        Self { spans, ..Self::default() }
    }

    /// Handles a frame from a client. Returns how many spans were dropped.
    pub(super) fn on_received(&mut self, conn: ConnId, frame: &ToBus, now: WallTime) -> usize {
        match frame {
            ToBus::Hello(hello) => drop(self.services.insert(conn, hello.service.clone())),
            ToBus::Nack(nack)
                if self.open.get(&(conn, nack.position)).is_some_and(|it| it.deliver.token == nack.token) =>
            {
                return self.end_delivery(conn, nack.position, Failure::from_nack(nack), now);
            }
            ToBus::Complete(complete) => {
                if let Some(open) = self.open.get_mut(&(conn, complete.position)) {
                    open.failure = Failure::from_completion(&open.deliver.event, complete);
                }
            }
            _ => {}
        }
        0
    }

    /// A commit is durable. Returns how many spans were dropped.
    pub(super) fn on_committed(&mut self, commit: &Commit, now: WallTime) -> usize {
        let Some(spans) = &self.spans else { return 0 };
        // The bus itself writes the response of a call that is given up.
        let failure = |event: &Event| event.id.as_str().starts_with(GIVEN_UP_ID_PREFIX).then_some(Failure::UnknownCall);
        let span = |event: &Event| {
            let parent = sampled_parent(event)?;
            Some(build_span(event, "publish", &(), event.time, now, failure(event), parent))
        };
        let dropped = |span: Span| usize::from(spans.sender.try_send(span).is_err());
        commit.events.iter().filter_map(|event| span(event)).map(dropped).sum()
    }

    /// A frame goes out. Returns how many spans were dropped.
    pub(super) fn on_sent(&mut self, conn: ConnId, frame: &FromBus, now: WallTime) -> usize {
        if self.spans.is_none() {
            return 0;
        }
        match frame {
            FromBus::Deliver(deliver) if sampled_parent(&deliver.event).is_some() => {
                let open = OpenDelivery { deliver: deliver.clone(), began: now, failure: None };
                self.open.insert((conn, deliver.event.position), open);
                0
            }
            FromBus::Completed(completed) => self.end_delivery(conn, completed.position, None, now),
            FromBus::Fenced(fenced) => self.end_delivery(conn, fenced.position, Some(Failure::Fenced), now),
            _ => 0,
        }
    }

    /// A connection is gone. Returns how many spans were dropped.
    pub(super) fn on_disconnected(&mut self, conn: ConnId, now: WallTime) -> usize {
        let conn_range = (conn, Position::ZERO)..=(conn, Position(u64::MAX));
        let open: Vec<Position> = self.open.range(conn_range).map(|((_, position), _)| *position).collect();
        let dropped =
            open.into_iter().map(|position| self.end_delivery(conn, position, Some(Failure::Disconnected), now)).sum();
        self.services.remove(&conn);
        dropped
    }

    fn end_delivery(&mut self, conn: ConnId, position: Position, failure: Option<Failure>, now: WallTime) -> usize {
        let (Some(open), Some(spans)) = (self.open.remove(&(conn, position)), &self.spans) else { return 0 };
        let OpenDelivery { deliver, began, failure: reported_failure } = open;
        let failure = failure.or(reported_failure);
        let Some(parent) = sampled_parent(&deliver.event) else { return 0 };
        let service = self.services.get(&conn);
        let id_input = (service, deliver.token.epoch, deliver.token.attempt);
        let mut span = build_span(&deliver.event, "deliver", &id_input, began, now, failure, parent);
        span.attributes.push(("dacapo.attempt", deliver.token.attempt.to_string()));
        if let Some(service) = service {
            span.attributes.push(("messaging.consumer.group.name", service.to_string()));
        }
        usize::from(spans.sender.try_send(span).is_err())
    }
}

/// The span's id is a hash of `name`, the event's id and `id_input`, which tells the deliveries of one event apart.
fn build_span(
    event: &Event,
    name: &'static str,
    id_input: &impl std::hash::Hash,
    began: WallTime,
    ended: WallTime,
    failure: Option<Failure>,
    (trace, parent): (&str, &str),
) -> Span {
    // Zero is not a valid span id.
    let id = digest_of(0, &(name, &event.id, id_input)).max(1);
    Span {
        trace_id: trace.to_owned(),
        id: format!("{id:016x}"),
        parent_id: parent.to_owned(),
        name,
        began,
        ended: ended.max(began),
        failure,
        attributes: vec![
            ("messaging.system", "dacapo".to_owned()),
            ("messaging.message.id", event.id.to_string()),
            ("messaging.destination.name", event.event_type.to_string()),
            ("dacapo.key", event.key.to_string()),
            ("dacapo.version", event.version.to_string()),
            ("dacapo.position", event.position.to_string()),
            ("dacapo.correlation", event.correlation.to_string()),
        ],
    }
}
