//! `/v1/tokens`: creates, lists and revokes bearer tokens. The bus never receives a secret: the client generates it, and
//! sends its hash.

use std::sync::Arc;

use axum::{
    Extension,
    extract::{Request, State},
    http::StatusCode,
    response::Response,
};
use dacapo_core::{
    access::{self, Grant, SecretHash},
    bus::{Admin, AdminAnswer},
    limits::TOKENS_MAX,
    names::{Position, TokenName, Version},
    store::SystemEvent,
    time::WallTime,
};
use serde::{Deserialize, Serialize};

use super::{HttpError, Permit, body, json, name, parse, path, services::Parts};
use crate::server::{
    read_filter::{Unreadable, retired},
    shared::Shared,
};

const HELP: &str = "send {\"name\": …, \"hash\": the SHA-256 of the token in hexadecimal digits, \"rights\": \
                    {\"publish\": [{\"types\": …, \"keys\": …}], \"services\": […], \"read\": true, \"administer\": true}, \
                    \"expires\": microseconds since 1970, or left out}";

/// All tokens, without what would help to guess one.
pub(super) async fn list(State(shared): State<Arc<Shared>>) -> Response {
    #[derive(Serialize)]
    struct Shown<'a> {
        name: &'a TokenName,
        rights: Grant,
        made: WallTime,
        expires: Option<WallTime>,
        revoked: bool,
    }
    #[derive(Serialize)]
    struct Tokens<'a> {
        tokens: Vec<Shown<'a>>,
    }
    let book = shared.access.book();
    let tokens = book.tokens().map(|token| Shown {
        name: &token.name,
        rights: book.grant(token),
        made: token.made,
        expires: token.expires,
        revoked: token.revoked,
    });
    json(StatusCode::OK, &Tokens { tokens: tokens.collect() })
}

/// Creates a token.
pub(super) async fn create(
    State(shared): State<Arc<Shared>>,
    Extension(permit): Extension<Permit>,
    request: Request,
) -> Result<Response, HttpError> {
    #[derive(Deserialize)]
    #[serde(deny_unknown_fields, expecting = "an object with name, hash and rights")]
    struct New {
        name: TokenName,
        hash: SecretHash,
        rights: Grant,
        #[serde(default)]
        expires: Option<WallTime>,
    }
    let text = body(&shared, request).await?;
    let New { name, hash, rights, expires } = parse(&text, HELP)?;
    let rights =
        Grant::new(rights.rights, rights.read_types).map_err(|why| HttpError::bad(why, "or leave out read_types"))?;
    let retirements = shared.access.retirements();
    if let Some(retirement) = rights.read_types.iter().find_map(|types| retirements.of(&types.to_string())) {
        return Err(Unreadable::Retired(retired(retirement, "it gets no new reader")).into());
    }
    let by = permit.speaker.name().map(ToString::to_string);
    let event = {
        let book = shared.access.book();
        let existing = book.get(&name);
        if existing.is_some_and(|token| !token.revoked) {
            let error = format!("a token named {name} already exists");
            return Err(HttpError::new(StatusCode::CONFLICT, error, "revoke it first, or choose another name"));
        }
        if existing.is_none() && book.len() >= TOKENS_MAX {
            let error = format!("there are {TOKENS_MAX} names of tokens, which is the limit");
            return Err(HttpError::new(StatusCode::TOO_MANY_REQUESTS, error, "reuse the name of a revoked one"));
        }
        let head = existing.map_or(Version::ZERO, |token| token.version);
        access::granted(&name, hash, rights, expires, by, head)
    };
    append(&shared, permit, event).await
}

/// Revokes a token. It is invalid everywhere by the time of the response.
pub(super) async fn revoke(
    State(shared): State<Arc<Shared>>,
    Extension(permit): Extension<Permit>,
    token: Parts<String>,
) -> Result<Response, HttpError> {
    let wanted: TokenName = name(path(token)?)?;
    let by = permit.speaker.name().map(ToString::to_string);
    let known = shared.access.book().get(&wanted).filter(|token| !token.revoked).cloned();
    let token = known.ok_or_else(|| {
        HttpError::not_found(format!("there is no valid token {wanted}"), "GET /v1/tokens lists them")
    })?;
    let answer = append(&shared, permit, access::revoked(&token, by)).await?;
    if !shared.outwait_standbys().await {
        let detail = "the token is revoked, but this bus lost the lead before it could tell the standbys";
        return Err(HttpError::new(StatusCode::SERVICE_UNAVAILABLE, detail, "it is invalid once a bus leads again"));
    }
    Ok(answer)
}

/// Puts an event of the bus's own into the log.
pub(super) async fn append(shared: &Arc<Shared>, permit: Permit, event: SystemEvent) -> Result<Response, HttpError> {
    #[derive(Serialize)]
    struct Done {
        position: Position,
    }
    match shared.admin(permit, Admin::Audit(event)).await? {
        AdminAnswer::Done(position) => Ok(json(StatusCode::OK, &Done { position })),
        AdminAnswer::Error(error) => Err(error.into()),
        _ => Err(HttpError::unavailable("the bus answered with something else than was asked")),
    }
}
