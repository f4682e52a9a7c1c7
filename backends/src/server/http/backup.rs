//! `GET /v1/backup`: creates and checks a backup beside the store, then sends it.
//!
//! The file is unlinked before its first byte is sent, so that nothing is left behind if either side dies. It takes up
//! disk space until its last byte is read, so the next backup may begin only then.
//!
//! `POST /v1/backup/changes`: returns what a follower lacks. The reply is read whole before it is sent, so a follower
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

/// The header that summarises the backup, as JSON.
const HEADER: &str = "dacapo-backup";
const MEDIA_TYPE: &str = "application/vnd.sqlite3";

pub(super) async fn send(State(shared): State<Arc<Shared>>, method: Method, uri: Uri) -> Result<Response, HttpError> {
    let fields = Fields::of(&uri, &["rate"])?;
    let rate = fields.number("rate")?;
    if method == Method::HEAD {
        // No backup is made, since nobody would read it. Its length is therefore unknown.
        let nothing = Body::from_stream(stream::empty::<Result<Bytes, Infallible>>());
        return Ok(([(header::CONTENT_TYPE, MEDIA_TYPE)], nothing).into_response());
    }
    let Ok(permit) = Arc::clone(&shared.backups).try_acquire_owned() else {
        return Err(HttpError::new(
            StatusCode::TOO_MANY_REQUESTS,
            "a backup is being made or downloaded",
            "wait until it is done",
        ));
    };
    let result = tokio::select! {
        biased;
        result = shared.port.back_up(rate) => result,
        // This drops the other future, which stops the copy. Otherwise the shutdown would wait for it.
        () = shared.closing() => {
            return Err(HttpError::unavailable("the bus is shutting down, and has stopped the backup"));
        }
    };
    let backed_up = result.map_err(|error| match error {
        StoreError::NotAStore(message) => {
            HttpError::new(StatusCode::NOT_IMPLEMENTED, message, "back up what the store is kept in with its own tools")
        }
        error => HttpError::from(error),
    })?;
    let pieces = shared.port.take_backup(&backed_up).map_err(|error| {
        HttpError::from(StoreError::Io(format!("the backup {} cannot be read: {error}", backed_up.path.display())))
    })?;
    let pieces = stream::unfold((pieces, permit), |(mut pieces, permit)| async move {
        let piece = pieces.next().await?;
        Some((piece, (pieces, permit)))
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
        StoreError::NotAStore(message) => HttpError::new(
            StatusCode::NOT_IMPLEMENTED,
            message,
            "on PostgreSQL, use a replica, or pg_basebackup with archived write-ahead logs",
        ),
        error => HttpError::from(error),
    })?;
    let outcome = Outcome::of(&reply)?;
    if matches!(outcome, Outcome::Rows(_)) {
        record_lag(&shared, &request, asked_at);
        shared.record_follower(request);
    }
    // The store has never been followed, and must first begin to note what each commit changes.
    if outcome == Outcome::NoNotes {
        shared.port.note_changes().await?;
    }
    Ok(([(header::CONTENT_TYPE, "application/octet-stream")], reply).into_response())
}

/// Records when this follower last held everything, unless another one is more current.
fn record_lag(shared: &Shared, request: &Request, asked_at: WallTime) {
    let Some(lag_ms) = request.lag_ms else { return };
    let complete_at = WallTime(asked_at.0.saturating_sub(lag_ms.saturating_mul(1_000)));
    let backup = LatestBackup { name: request.name.clone(), position: request.position(), complete_at };
    let now = shared.world.clock.now().wall;
    if shared.port.latest_backup().is_none_or(|known| backup.lag(now) <= known.lag(now)) {
        shared.port.note_backup(backup);
    }
}
