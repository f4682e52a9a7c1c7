//! `/v1/retirements/{types}`: retires event types, and cancels a retirement.

use std::sync::Arc;

use axum::{
    Extension,
    extract::{Request, State},
    http::{StatusCode, Uri},
    response::Response,
};
use dacapo_core::{
    access::Glob,
    calendar::{self, TimeForm},
    limits::RETIREMENTS_MAX,
    streams::Retirements,
};
use serde::Deserialize;

use super::{HttpError, Permit, body, name, parse, path, readers::takers, services::Parts, tokens::append};
use crate::server::shared::Shared;

const HELP: &str = r#"send {"on": "2027-03-01T00:00:00Z"}, and if you like "migration": a URL, and "force": true"#;

/// The length limit of the migration URL, which goes into a header of each event in binary mode.
const MIGRATION_BYTES_MAX: usize = 1_024;

pub(super) async fn retire(
    State(shared): State<Arc<Shared>>,
    Extension(permit): Extension<Permit>,
    types: Parts<String>,
    request: Request,
) -> Result<Response, HttpError> {
    #[derive(Deserialize)]
    #[serde(deny_unknown_fields, expecting = "an object with on")]
    struct Asked {
        on: String,
        migration: Option<String>,
        #[serde(default)]
        force: bool,
    }
    let types: Glob = name(path(types)?)?;
    let Asked { on, migration, force } = parse(&body(&shared, request).await?, HELP)?;
    let time = calendar::parse(&on).filter(|it| it.form != TimeForm::Microseconds).map(|it| it.time);
    let on = time.ok_or_else(|| HttpError::bad(format!("{on:?} is not a time"), HELP))?;
    let is_url =
        |text: &str| text.len() <= MIGRATION_BYTES_MAX && text.parse::<Uri>().is_ok_and(|it| it.scheme().is_some());
    if !migration.as_deref().is_none_or(is_url) {
        let error = format!("the migration is not a URL of at most {MIGRATION_BYTES_MAX} bytes");
        return Err(HttpError::bad(error, "give one such as https://example.com/orders-v2"));
    }
    if !shared.access.is_from_the_log() {
        let error = "this server reads no tokens from its log, and so no retirements either";
        return Err(HttpError::new(
            StatusCode::NOT_IMPLEMENTED,
            error,
            "start it with Tokens::Kept or Tokens::Demanded",
        ));
    }
    if shared.access.retirements().all().filter(|it| it.types != types).count() >= RETIREMENTS_MAX {
        let error = format!("{RETIREMENTS_MAX} patterns are retired, which is the limit");
        return Err(HttpError::new(StatusCode::CONFLICT, error, "cancel some, or cover several with one pattern"));
    }
    let takers = takers(&shared, permit.clone(), &types).await?;
    if !force && !takers.is_empty() {
        let error = format!("{types} is not retired, because it is taken by {}", takers.join(", "));
        return Err(HttpError::new(StatusCode::CONFLICT, error, "move these services first, or force it (--force)"));
    }
    let event = Retirements::change(&types, Some(on), migration.as_deref(), permit.speaker.name());
    append(&shared, permit, event).await
}

pub(super) async fn cancel(
    State(shared): State<Arc<Shared>>,
    Extension(permit): Extension<Permit>,
    types: Parts<String>,
) -> Result<Response, HttpError> {
    let types: Glob = name(path(types)?)?;
    if !shared.access.retirements().all().any(|it| it.types == types) {
        return Err(HttpError::not_found(
            format!("{types} is not retired"),
            "name the pattern as `dacapo readers '*'` lists it",
        ));
    }
    let event = Retirements::change(&types, None, None, permit.speaker.name());
    append(&shared, permit, event).await
}
