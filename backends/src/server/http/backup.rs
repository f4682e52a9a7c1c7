//! `GET /v1/backup`: makes and checks a backup beside the store, then sends it.
//!
//! The file is unlinked before its first byte is sent, so that nothing is left behind if either side dies. It takes its
//! room on the disk until the last one is read, so the next backup may begin only then.
//!
//! `POST /v1/backup/changes`: what a following backup lacks. The reply is read whole before it is sent, so a follower
//! that stalls holds nothing of the store.

use std::{convert::Infallible, sync::Arc};

use axum::{
    Extension,
    body::{Body, Bytes},
    extract::State,
    http::{Method, StatusCode, Uri, header},
    response::{IntoResponse, Response},
};
use dacapo_core::{WallTime, store::StoreError};
use futures_util::stream::{self, StreamExt as _};

use super::{HttpError, fields::Fields};
use crate::{
    backup_lag::LatestBackup,
    server::{permit::Permit, shared::Shared},
    sqlite::following::{Outcome, Request},
};

/// The route of followers.
pub(super) const CHANGES: &str = "/v1/backup/changes";

/// The header that tells what is in the backup, as JSON.
const HEADER: &str = "dacapo-backup";
const MEDIA_TYPE: &str = "application/vnd.sqlite3";

pub(super) async fn send(State(shared): State<Arc<Shared>>, method: Method, uri: Uri) -> Result<Response, HttpError> {
    let fields = Fields::of(&uri, &["rate"])?;
    let rate = fields.number("rate")?;
    if method == Method::HEAD {
        // Nobody would read what is made, and nobody knows yet how long it would be.
        let nothing = Body::from_stream(stream::empty::<Result<Bytes, Infallible>>());
        return Ok(([(header::CONTENT_TYPE, MEDIA_TYPE)], nothing).into_response());
    }
    let Ok(alone) = Arc::clone(&shared.backups).try_acquire_owned() else {
        return Err(HttpError::new(
            StatusCode::TOO_MANY_REQUESTS,
            "a backup is being made or downloaded",
            "wait until it is done",
        ));
    };
    let made = tokio::select! {
        biased;
        made = shared.port.back_up(rate) => made,
        // This drops the other future, which stops the copy. The server would wait for it.
        () = shared.closing() => {
            return Err(HttpError::unavailable("the bus is shutting down, and has stopped the backup"));
        }
    };
    let backed_up = made.map_err(|error| match error {
        StoreError::NotAStore(sentence) => HttpError::new(
            StatusCode::NOT_IMPLEMENTED,
            sentence,
            "back up what the store is kept in with its own tools",
        ),
        error => HttpError::from(error),
    })?;
    let pieces = shared.port.take_backup(&backed_up).map_err(|error| {
        HttpError::from(StoreError::Io(format!("the backup {} cannot be read: {error}", backed_up.path.display())))
    })?;
    let pieces = stream::unfold((pieces, alone), |(mut pieces, alone)| async move {
        let piece = pieces.next().await?;
        Some((piece, (pieces, alone)))
    });
    let summary = serde_json::to_string(&backed_up).unwrap_or_default();
    let headers = [
        (header::CONTENT_TYPE, MEDIA_TYPE.to_owned()),
        (header::CONTENT_LENGTH, backed_up.bytes.to_string()),
        (header::HeaderName::from_static(HEADER), summary),
    ];
    Ok((headers, Body::from_stream(pieces)).into_response())
}

pub(super) async fn changes(
    State(shared): State<Arc<Shared>>,
    Extension(permit): Extension<Permit>,
    body: Bytes,
) -> Result<Response, HttpError> {
    permit.of_follower.notify_one();
    let request: Request = super::parse(&body, "this route is for `dacapo backup --follow`")?;
    let asked_at = shared.world.clock.now().wall;
    let reply = shared.port.changes(request.to_json()).await.map_err(|error| match error {
        StoreError::NotAStore(sentence) => HttpError::new(
            StatusCode::NOT_IMPLEMENTED,
            sentence,
            "on PostgreSQL, use a replica, or pg_basebackup with archived write-ahead logs",
        ),
        error => HttpError::from(error),
    })?;
    let outcome = Outcome::of(&reply)?;
    if matches!(outcome, Outcome::Rows(_)) {
        note_lag(&shared, &request, asked_at);
        shared.note_follower(request);
    }
    if outcome == Outcome::NoNotes {
        shared.port.note_changes().await?;
    }
    Ok(([(header::CONTENT_TYPE, "application/octet-stream")], reply).into_response())
}

/// Notes when this follower last held everything, unless another one is more current.
fn note_lag(shared: &Shared, request: &Request, asked_at: WallTime) {
    let Some(lag_ms) = request.lag_ms else { return };
    let complete_at = WallTime(asked_at.0.saturating_sub(lag_ms.saturating_mul(1_000)));
    let backup = LatestBackup { name: request.name.clone(), position: request.position(), complete_at };
    let now = shared.world.clock.now().wall;
    if shared.port.latest_backup().is_none_or(|known| backup.lag(now) <= known.lag(now)) {
        shared.port.note_backup(backup);
    }
}
