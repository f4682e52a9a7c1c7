//! How frames count against the limit of a connection's queue, and what happens beyond it.

use dacapo_core::{
    event::Event,
    wire::{Error, ErrorCode, FromBus},
};

/// The usual bytes of a frame without its events, and of an event without its data.
pub(in crate::server) const FRAME: usize = 256;
const EVENT: usize = 384;

/// What waits for the connection's peer has passed the limit: the connection must be ended.
#[derive(Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Full;

/// Returns the bytes that a frame of this weight adds to a queue, and whether the connection may go on.
///
/// The frame is queued in either case. A peer may well read, and only have asked for many pages at once: if it did not
/// get the page that was too much, it would ask for the same on its next connection, for ever.
#[inline]
pub fn charge(queued: Option<usize>, weight: usize, bytes_max: usize) -> (usize, Result<(), Full>) {
    queued_weight(queued, weight, bytes_max).map_or((weight, Err(Full)), |bytes| (bytes, Ok(())))
}

/// How much memory a frame takes by waiting. The event of a delivery is the lane's, where it is in memory in any case,
/// and credit bounds how many there are. Counted in full, a few large ones would end the connection of an instance that
/// reads them.
#[inline]
pub fn waiting_weight(frame: &FromBus) -> usize {
    if matches!(frame, FromBus::Deliver(_)) { FRAME + EVENT } else { weight_of(frame) }
}

/// What a frame of this weight counts in a queue that holds so many bytes, if any; `None`: there is no room for it. An
/// empty queue takes a page of any size and counts at most half the limit for it, so that what belongs behind the page
/// finds room.
pub fn queued_weight(queued: Option<usize>, bytes: usize, bytes_max: usize) -> Option<usize> {
    match queued {
        None => Some(bytes.min(bytes_max.div_ceil(2))),
        Some(queued) => (queued + bytes <= bytes_max).then_some(bytes),
    }
}

/// About how many bytes a frame takes as JSON. Cheap, since the driver asks it for every frame: names are counted by
/// their usual size and payloads by their true one.
pub fn weight_of(frame: &FromBus) -> usize {
    let of = |event: &Event| EVENT + event.data.as_str().len();
    FRAME
        + match frame {
            FromBus::Deliver(deliver) => of(&deliver.event),
            FromBus::Events(page) => {
                page.events.iter().map(|event| of(event)).sum::<usize>() + page.heads.len() * FRAME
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
    Error {
        code: ErrorCode::SlowReader,
        message: format!("more than {bytes_max} bytes wait for this connection, which does not read them"),
        help: "reconnect, read faster, or ask for less credit".to_owned(),
        request: None,
    }
}
