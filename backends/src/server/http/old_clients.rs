//! The entry point for clients of the old protocol: a WebSocket on any path outside of `/v1/`.
//!
//! They cannot set a header. So their rights are those of a token in the URL, or of their address. The URL is therefore
//! never logged or repeated.

use std::sync::Arc;

use axum::{
    Router,
    extract::{Request, State},
    http::{HeaderName, StatusCode, Uri, header},
    middleware::{self, Next},
    response::{IntoResponse, Response},
};
use dacapo_core::{
    access::{Denied, Secret, Speaker},
    limits::FRAME_BYTES_MAX,
};
use dacapo_http::names::{host, is_ours};
use hyper::service::Service as _;
use hyper_util::{rt::TokioIo, service::TowerToHyperService};
use tokio::time::timeout;
use tokio_tungstenite::tungstenite::{
    handshake::server::create_response_with_body,
    protocol::{Role, WebSocketConfig},
};

use super::is_old_client;
use super::{HttpError, SOCKET_BUFFER_BYTES, browsers, identify, role::running};
use crate::server::{
    old::{Groups, OldClients, socket},
    permit::Permit,
    shared::{Phase, Shared},
};

struct Entrance {
    shared: Arc<Shared>,
    config: OldClients,
    groups: Arc<Groups>,
}

/// Wraps the routes in a layer that diverts old clients to the old protocol.
pub(in crate::server) fn beside(routes: Router, shared: &Arc<Shared>, mut config: OldClients) -> Router {
    config.hosts = config.hosts.iter().filter_map(|name| host(name).ok()).collect();
    let old = Router::new()
        .fallback(open)
        .layer(middleware::from_fn_with_state(Arc::new(browsers::AllowedNames::of(&shared.config)), browsers::admit))
        .with_state(Arc::new(Entrance { shared: Arc::clone(shared), config, groups: Arc::default() }));
    routes.layer(middleware::from_fn_with_state(old, divert))
}

async fn divert(State(old): State<Router>, mut request: Request, next: Next) -> Response {
    if !is_old_client(&request) {
        return next.run(request).await;
    }
    // Old client libraries send the bus's own host as their origin. No browser leaves the scheme out.
    let origin = text(&request, header::ORIGIN);
    if origin == text(&request, header::HOST) && origin != "null" {
        request.headers_mut().remove(header::ORIGIN);
    }
    TowerToHyperService::new(old).call(request).await.into_response()
}

/// The handshake is made without axum, whose sockets cannot send a message in fragments.
async fn open(State(entrance): State<Arc<Entrance>>, mut request: Request) -> Result<Response, HttpError> {
    let shared = Arc::clone(&entrance.shared);
    // Old clients do not retry, so wait for a recovery to end.
    let _ = timeout(shared.config.request_deadline, shared.phase.wait_until(|phase| *phase != Phase::Recovering)).await;
    running(&shared)?;
    let Some(mut permit) = request.extensions_mut().remove::<Permit>() else { unreachable!("every request has one") };
    permit.speaker = entrance.speaker(&request, &permit).inspect_err(|error| {
        shared.metrics.denied.add(1);
        // Old clients do not show the body of a refusal.
        tracing::warn!(
            peer = permit.peer.map(|peer| tracing::field::display(peer.ip())),
            reason = error.message(),
            "an old client is refused"
        );
    })?;
    permit.token_share = shared.access.share(&shared.metrics, &permit.speaker)?;
    let response = create_response_with_body(&request, axum::body::Body::empty)
        .map_err(|error| HttpError::bad(error.to_string(), "use a WebSocket library"))?;
    let upgrade = hyper::upgrade::on(&mut request);
    tokio::spawn(async move {
        let Ok(upgraded) = upgrade.await else { return }; // The client has left.
        let config = WebSocketConfig::default()
            .read_buffer_size(SOCKET_BUFFER_BYTES)
            .write_buffer_size(0)
            .max_message_size(Some(FRAME_BYTES_MAX))
            .max_frame_size(Some(FRAME_BYTES_MAX));
        let opened = socket::Socket::from_raw_socket(TokioIo::new(upgraded), Role::Server, Some(config)).await;
        socket::run(opened, shared, Arc::clone(&entrance.groups), permit).await;
    });
    Ok(response)
}

impl Entrance {
    fn speaker(&self, request: &Request, permit: &Permit) -> Result<Speaker, HttpError> {
        let Shared { access, world, .. } = &*self.shared;
        if access.speaker(None, world.clock.now().wall) == Ok(Speaker::Anyone) {
            return Ok(Speaker::Anyone);
        }
        // A proxy may add the header. A cookie is for reading alone, and does not count.
        let has_header = request.headers().contains_key(header::AUTHORIZATION);
        let secret = if has_header { identify::token_of(request)? } else { token_in(request.uri())? };
        if secret.is_some() {
            return Ok(access.speaker(secret.as_ref(), world.clock.now().wall)?);
        }
        let Some(name) = permit.peer.and_then(|peer| self.config.token_of(peer.ip())) else {
            let error = "this bus requires a token, and neither the URL has one (/?token=…) nor the address (--old-client-address)";
            let error = HttpError::new(StatusCode::UNAUTHORIZED, error, "see docs/guides/migration.md");
            return Err(error.with(header::WWW_AUTHENTICATE, "Bearer"));
        };
        // A web page could reach the bus under a name of its own, and would get the rights of its visitor's address.
        if request.headers().contains_key(header::ORIGIN) && !is_ours(text(request, header::HOST), &self.config.hosts) {
            let error = "rights of an address do not count under a host name that --host does not name";
            return Err(HttpError::new(
                StatusCode::MISDIRECTED_REQUEST,
                error,
                "use the bus's IP address, or add the name",
            ));
        }
        let book = access.book();
        let token = book.get(name).ok_or(Denied::UnknownToken)?;
        Ok(Speaker::of(&book, Some(&token.hash), world.clock.now().wall)?)
    }
}

/// The token in a URL: `?token=…`, or a segment of the path.
fn token_in(uri: &Uri) -> Result<Option<Secret>, Denied> {
    let mut fields = uri.query().unwrap_or_default().split('&');
    match fields.find_map(|field| field.strip_prefix("token=").or_else(|| field.strip_prefix("access_token="))) {
        Some(text) => text.parse().map(Some).or(Err(Denied::UnknownToken)),
        None => Ok(uri.path().split('/').find_map(|part| part.parse().ok())),
    }
}

fn text(request: &Request, name: HeaderName) -> &str {
    request.headers().get(name).and_then(|value| value.to_str().ok()).unwrap_or_default()
}
