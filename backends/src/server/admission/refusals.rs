//! The answers that are given without the bus: on a full disk, and by a standby. Also the HTTP status of each error.

use dacapo_core::{
    Position, Receipt,
    wire::{Closing, Error, ErrorCode, FromBus, Pong, Receipts, ToBus},
};

/// The answer to a frame while the disk is full. `None` if the connection must end with [`closing_while_full`].
pub(crate) fn answer_while_full(frame: &ToBus) -> Option<FromBus> {
    Some(match frame {
        ToBus::Publish(publish) => {
            let receipts = vec![Receipt::Throttled; publish.events.len().max(1)];
            Receipts { request: publish.request, receipts }.into()
        }
        ToBus::Ping(ping) => Pong { nonce: ping.nonce }.into(),
        ToBus::Read(read) => disk_full(Some(read.request)).into(),
        ToBus::Rebuild(rebuild) => disk_full(Some(rebuild.request)).into(),
        // An instance's frames lead to commits, and the deliveries of a bus that is gone are invalid.
        ToBus::Hello(_)
        | ToBus::Ready(_)
        | ToBus::Complete(_)
        | ToBus::Nack(_)
        | ToBus::Extend(_)
        | ToBus::Credit(_)
        | ToBus::Bye(_) => return None,
    })
}

/// The frame that closes a connection while the disk is full.
pub(crate) fn closing_while_full() -> Closing {
    Closing { reason: "the disk is full; reconnect when there is space".to_owned() }
}

pub(super) fn disk_full(request: Option<u64>) -> Error {
    Error {
        request,
        ..Error::new(
            ErrorCode::Unavailable,
            "the disk is full, so the bus cannot start",
            "free some space; the bus continues by itself",
        )
    }
}

/// The error for a frame that a standby does not accept, if it shows the log up to `shown`.
pub(super) fn standby_error(frame: &ToBus, shown: Position) -> Option<Error> {
    match frame {
        // The bus would conclude that the client has read another log.
        ToBus::Rebuild(rebuild) if rebuild.after > shown => Some(Error {
            message: format!("this standby shows the log up to {shown}, which is before {}", rebuild.after),
            ..leader_only()
        }),
        ToBus::Ping(_) | ToBus::Read(_) | ToBus::Rebuild(_) | ToBus::Credit(_) | ToBus::Bye(_) => None,
        ToBus::Hello(_)
        | ToBus::Ready(_)
        | ToBus::Publish(_)
        | ToBus::Complete(_)
        | ToBus::Nack(_)
        | ToBus::Extend(_) => Some(leader_only()),
    }
}

pub(super) fn leader_only() -> Error {
    Error::new(
        ErrorCode::Unavailable,
        "this bus stands by, and only answers reads",
        "connect again, and follow the redirect to the leader",
    )
}

/// The status with which a route answers an error of the bus.
pub fn status_of(code: ErrorCode) -> u16 {
    match code {
        ErrorCode::Malformed | ErrorCode::UnknownKind | ErrorCode::Reserved => 400,
        ErrorCode::Unauthorized => 401,
        ErrorCode::Forbidden => 403,
        ErrorCode::NotFound => 404,
        ErrorCode::OutOfTurn | ErrorCode::TypesDiffer | ErrorCode::InstanceAlive | ErrorCode::Superseded => 409,
        ErrorCode::TooLarge => 413,
        ErrorCode::LimitReached => 429,
        ErrorCode::Unavailable | ErrorCode::Silent | ErrorCode::SlowReader => 503,
    }
}
