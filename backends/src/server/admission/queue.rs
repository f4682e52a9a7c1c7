//! How frames count against the limit of a connection's queue, and what happens beyond it.

use dacapo_core::{
    event::Event,
    wire::{Error, ErrorCode, FromBus},
};

/// The typical size in bytes of a frame without its events. `EVENT` is that of an event without its data.
pub(in crate::server) const FRAME: usize = 256;
const EVENT: usize = 384;

/// The most that a page of a stream counts for. It may have three times as much, and cannot be held back as a read can. An
/// instance asks for four at once, for its view and for each read model, and they must fit beside its reads.
const STREAM_PAGE_WEIGHT_MAX: usize = 1 << 20;

/// The connection's queue has exceeded its limit, so the connection must be ended.
#[derive(Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Full;

/// Returns the bytes that a frame of this weight adds to a queue, and whether the connection may continue.
///
/// The frame is queued in either case. The peer may be reading, and merely have requested many pages at once. If it did
/// not get the page that was too much, it would request the same on every new connection.
#[inline]
pub fn charge(queued: Option<usize>, weight: usize, bytes_max: usize) -> (usize, Result<(), Full>) {
    queued_weight(queued, weight, bytes_max).map_or((weight, Err(Full)), |bytes| (bytes, Ok(())))
}

/// The extra memory that a queued frame takes. A delivery's event does not count: its lane holds it anyway, and credit
/// bounds their number. Otherwise a few large events would end the connection of an instance that does read them.
#[inline]
pub fn waiting_weight(frame: &FromBus) -> usize {
    match frame {
        FromBus::Deliver(_) => FRAME + EVENT,
        // The page of a read names its key's head.
        FromBus::Events(page) if page.heads.is_empty() => weight_of(frame).min(STREAM_PAGE_WEIGHT_MAX),
        _ => weight_of(frame),
    }
}

/// What a frame of `bytes` counts in a queue of size `queued` (`None` if empty). Returns `None` if it does not fit. An
/// empty queue takes a page of any size and counts at most half the limit for it, so that the frames after the page
/// still fit.
pub(crate) fn queued_weight(queued: Option<usize>, bytes: usize, bytes_max: usize) -> Option<usize> {
    match queued {
        None => Some(bytes.min(bytes_max.div_ceil(2))),
        Some(queued) => (queued + bytes <= bytes_max).then_some(bytes),
    }
}

/// Estimates a frame's size as JSON. It is cheap, since the driver calls it for every frame: names count with
/// their typical size, and payloads with their true one.
pub(crate) fn weight_of(frame: &FromBus) -> usize {
    let size_of = |event: &Event| EVENT + event.data.as_str().len();
    FRAME
        + match frame {
            FromBus::Deliver(deliver) => size_of(&deliver.event),
            FromBus::Events(page) => {
                page.events.iter().map(|event| size_of(event)).sum::<usize>() + page.heads.len() * FRAME
            }
            FromBus::Receipts(receipts) => receipts.receipts.len() * FRAME,
            FromBus::Completed(completed) => completed.produced.len() * EVENT,
            FromBus::Conflict(conflict) => conflict.heads.len() * FRAME,
            FromBus::Welcome(_)
            | FromBus::Fenced(_)
            | FromBus::Rejected(_)
            | FromBus::Rebuilt(_)
            | FromBus::Resume(_)
            | FromBus::Pong(_)
            | FromBus::Error(_)
            | FromBus::Closing(_) => 0,
        }
}

/// The last frame of a connection whose queue has passed the limit.
pub(super) fn slow_reader(bytes_max: usize) -> Error {
    Error::new(
        ErrorCode::SlowReader,
        format!("more than {bytes_max} bytes wait for this connection, which does not read them"),
        "reconnect, read faster, or ask for less credit",
    )
}
