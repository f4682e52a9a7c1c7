//! OpenTelemetry spans for events of a sampled trace (W3C Trace Context, the attribute `traceparent`).
//!
//! There are two: `publish`, from the decision about an event until it is durable, and `deliver`, from sending it to an
//! owner until that answers. Both are children of the span that the event names. The bus never waits for the exporter:
//! a span that finds the queue full is dropped and counted, as is one that the collector refuses.
//!
//! A span with an error names its kind, and never its text. That may quote personal values, and no forgetting reaches a collector.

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
use tokio::sync::mpsc;

pub use otlp::{Collector, export};

/// Spans that wait for the exporter at most.
const WAITING_MAX: usize = 4_096;

/// Where spans go.
#[derive(Debug, Clone)]
pub struct Spans {
    sender: mpsc::Sender<Span>,
    /// Those that the exporter could not bring to the collector.
    lost: Arc<AtomicU64>,
}

/// Where an exporter gets them.
#[derive(Debug)]
pub struct Exported {
    spans: mpsc::Receiver<Span>,
    lost: Arc<AtomicU64>,
}

impl Spans {
    /// Both ends.
    pub fn channel() -> (Self, Exported) {
        let (sender, spans) = mpsc::channel(WAITING_MAX);
        let lost = Arc::new(AtomicU64::new(0));
        (Self { sender, lost: Arc::clone(&lost) }, Exported { spans, lost })
    }

    /// How many the exporter has lost.
    pub(super) fn lost(&self) -> u64 {
        self.lost.load(Ordering::Relaxed)
    }
}

/// Something that the bus did.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Span {
    /// 32 digits.
    trace: String,
    /// 16 digits.
    id: String,
    /// 16 digits.
    parent: String,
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

    fn of_nack(nack: &Nack) -> Option<Self> {
        match nack.pause() {
            None => Some(Self::Handler),
            Some(_) => (!nack.gives_back()).then_some(Self::Attempt),
        }
    }

    fn of_completion(event: &Event, complete: &Complete) -> Option<Self> {
        #[derive(Deserialize)]
        struct Response {
            in_doubt: bool,
        }
        let [response] = &complete.events[..] else { return None };
        let is_call = event.event_type.as_str().starts_with(CALL_REQUESTED);
        (is_call && matches!(response.data.to(), Ok(Response { in_doubt: true }))).then_some(Self::UnknownCall)
    }
}

/// A delivery of a sampled event that is open.
#[derive(Debug)]
struct Open {
    deliver: Deliver,
    began: WallTime,
    /// What its completion says, until that is durable.
    failure: Option<Failure>,
}

/// The trace and the span that an event names, if it is to be sampled.
fn sampled(event: &Event) -> Option<(&str, &str)> {
    let traceparent = event.attributes.get(TRACEPARENT).filter(|text| is_traceparent(text))?;
    let (trace, rest) = traceparent.get(3..)?.split_once('-')?;
    let (span, flags) = rest.split_once('-')?;
    let flags = u8::from_str_radix(flags.get(..2)?, 16).ok()?;
    (flags & 1 == 1).then_some((trace, span))
}

/// What the driver remembers between the beginning and the end of a span.
#[derive(Debug, Default)]
pub(super) struct Watch {
    spans: Option<Spans>,
    services: BTreeMap<ConnId, ServiceName>,
    /// As many as there are open deliveries at most.
    open: BTreeMap<(ConnId, Position), Open>,
}

impl Watch {
    pub(super) fn new(spans: Option<Spans>) -> Self {
        Self { spans, ..Self::default() }
    }

    /// A frame came. Returns how many spans were dropped.
    pub(super) fn received(&mut self, conn: ConnId, frame: &ToBus, now: WallTime) -> usize {
        match frame {
            ToBus::Hello(hello) => drop(self.services.insert(conn, hello.service.clone())),
            ToBus::Nack(nack)
                if self.open.get(&(conn, nack.position)).is_some_and(|it| it.deliver.token == nack.token) =>
            {
                return self.ended(conn, nack.position, Failure::of_nack(nack), now);
            }
            ToBus::Complete(complete) => {
                if let Some(open) = self.open.get_mut(&(conn, complete.position)) {
                    open.failure = Failure::of_completion(&open.deliver.event, complete);
                }
            }
            _ => {}
        }
        0
    }

    /// A commit is durable. Returns how many spans were dropped.
    pub(super) fn committed(&mut self, commit: &Commit, now: WallTime) -> usize {
        let Some(spans) = &self.spans else { return 0 };
        // The bus itself writes the response of a call that is given up.
        let failure = |event: &Event| event.id.as_str().starts_with(GIVEN_UP_ID_PREFIX).then_some(Failure::UnknownCall);
        let span = |event: &Event| {
            let parent = sampled(event)?;
            Some(span(event, "publish", &(), event.time, now, failure(event), parent))
        };
        let dropped = |span: Span| usize::from(spans.sender.try_send(span).is_err());
        commit.events.iter().filter_map(|event| span(event)).map(dropped).sum()
    }

    /// A frame goes out. Returns how many spans were dropped.
    pub(super) fn sent(&mut self, conn: ConnId, frame: &FromBus, now: WallTime) -> usize {
        if self.spans.is_none() {
            return 0;
        }
        match frame {
            FromBus::Deliver(deliver) if sampled(&deliver.event).is_some() => {
                let open = Open { deliver: deliver.clone(), began: now, failure: None };
                self.open.insert((conn, deliver.event.position), open);
                0
            }
            FromBus::Completed(completed) => self.ended(conn, completed.position, None, now),
            FromBus::Fenced(fenced) => self.ended(conn, fenced.position, Some(Failure::Fenced), now),
            _ => 0,
        }
    }

    /// A connection is gone. Returns how many spans were dropped.
    pub(super) fn parted(&mut self, conn: ConnId, now: WallTime) -> usize {
        let of_conn = (conn, Position::ZERO)..=(conn, Position(u64::MAX));
        let open: Vec<Position> = self.open.range(of_conn).map(|((_, position), _)| *position).collect();
        let dropped =
            open.into_iter().map(|position| self.ended(conn, position, Some(Failure::Disconnected), now)).sum();
        self.services.remove(&conn);
        dropped
    }

    fn ended(&mut self, conn: ConnId, position: Position, failure: Option<Failure>, now: WallTime) -> usize {
        let (Some(open), Some(spans)) = (self.open.remove(&(conn, position)), &self.spans) else { return 0 };
        let (deliver, began, failure) = (open.deliver, open.began, failure.or(open.failure));
        let Some(parent) = sampled(&deliver.event) else { return 0 };
        let service = self.services.get(&conn);
        let which = (service, deliver.token.epoch, deliver.token.attempt);
        let mut span = span(&deliver.event, "deliver", &which, began, now, failure, parent);
        span.attributes.push(("dacapo.attempt", deliver.token.attempt.to_string()));
        if let Some(service) = service {
            span.attributes.push(("messaging.consumer.group.name", service.to_string()));
        }
        usize::from(spans.sender.try_send(span).is_err())
    }
}

fn span(
    event: &Event,
    name: &'static str,
    which: &impl std::hash::Hash,
    began: WallTime,
    ended: WallTime,
    failure: Option<Failure>,
    (trace, parent): (&str, &str),
) -> Span {
    // A digest that is zero would be no span.
    let id = digest_of(0, &(name, &event.id, which)).max(1);
    Span {
        trace: trace.to_owned(),
        id: format!("{id:016x}"),
        parent: parent.to_owned(),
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
