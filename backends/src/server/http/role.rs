//! What a server answers in each phase: `/readyz`, and the gate in front of the routes, which redirects writers to the leader.

use std::sync::Arc;

use axum::{
    extract::{Request, State},
    http::{HeaderValue, Method, StatusCode, Uri, header, uri::PathAndQuery},
    middleware::Next,
    response::{IntoResponse, Response},
};
use dacapo_core::{Position, Term, wire};
use serde::Serialize;
use tokio::time::timeout;

use super::{HttpError, backup, cookie, event_source, json};
use crate::{
    cluster::{Node, Role},
    server::shared::{Phase, Shared},
};

/// With this header a bus of a cluster answers only once it shows that position.
const MIN_POSITION: &str = "dacapo-min-position";

/// Middleware that admits a request if the server's phase allows it. It waits while the hooks pause the process.
pub(super) async fn gate(State(shared): State<Arc<Shared>>, request: Request, next: Next) -> Response {
    shared.pause().await;
    let is_read = only_reads(&request);
    if let Some(node) = shared.node() {
        if let Some(leader) = wait_for_a_leader(&shared, node, is_read).await {
            return redirect(&leader, request.uri());
        }
    } else if event_source::is_requested(&request) {
        let recovered = shared.phase.wait_until(|phase| *phase != Phase::Recovering);
        // If the recovery takes longer, the client is asked to retry.
        let _ = timeout(shared.config.request_deadline, recovered).await;
    }
    if !shared.may_trust_tokens().await {
        return HttpError::unavailable("this standby cannot ask the primary which tokens are revoked").into_response();
    }
    let is_read_in_cluster = is_read && shared.node().is_some();
    let can_read = || shared.phase() == Phase::Standby || running(&shared).is_ok();
    let admitted = if is_read_in_cluster && can_read() {
        match min_position(&request) {
            Ok(position) => catch_up(&shared, position).await,
            Err(error) => Err(error),
        }
    } else if is_follower_catching_up(&shared, &request) {
        Ok(())
    } else {
        running(&shared)
    };
    if let Err(error) = admitted {
        return error.into_response();
    }
    let response = next.run(request).await;
    shared.pause().await;
    response
}

/// Whether this is a follower's request to a bus that is shutting down and waiting for it to catch up.
fn is_follower_catching_up(shared: &Shared, request: &Request) -> bool {
    request.uri().path() == backup::CHANGES && shared.phase() == Phase::Closing && shared.has_followers()
}

/// Fails unless this server has a bus that writes, or will have when there is space.
pub(super) fn running(shared: &Shared) -> Result<(), HttpError> {
    let reason = match (shared.phase(), shared.node()) {
        (Phase::Ready { .. } | Phase::Draining | Phase::Full, _) => return Ok(()),
        (Phase::Closing | Phase::Dead, _) => "the bus is shutting down".to_owned(),
        (Phase::Recovering | Phase::Standby, None) => wire::RECOVERING.to_owned(),
        (Phase::Recovering | Phase::Standby, Some(node)) => {
            problem(node).unwrap_or_else(|| match node.living_leader(&node.knowledge.get()) {
                Some(leader) => format!("this bus stands by; the leader is {leader}"),
                None => "no bus leads at the moment".to_owned(),
            })
        }
    };
    Err(HttpError::unavailable(reason))
}

/// Waits until this bus shows `position`. A standby or deposed bus lags, and must not deny what the leader told a client.
pub(super) async fn catch_up(shared: &Shared, position: Position) -> Result<(), HttpError> {
    match shared.node() {
        Some(node) if !node.catch_up(position).await => {
            Err(HttpError::unavailable(format!("this standby does not show position {position} yet")))
        }
        _ => Ok(()),
    }
}

/// `/readyz`: whether writers should come here; with `role=any`, whether this bus leads or stands by.
pub(super) async fn ready(State(shared): State<Arc<Shared>>, uri: Uri) -> Result<Response, HttpError> {
    #[derive(Serialize)]
    struct Ready {
        status: &'static str,
        #[serde(skip_serializing_if = "Option::is_none")]
        role: Option<&'static str>,
        #[serde(skip_serializing_if = "Option::is_none")]
        leader: Option<String>,
        term: Term,
        position: Position,
    }
    shared.pause().await;
    let (role, term) = match (shared.phase(), shared.node()) {
        (Phase::Ready { term }, node) => (node.map(|_| "leader"), term),
        (Phase::Standby, Some(node)) if has_field(&uri, "role=any") && problem(node).is_none() => {
            (Some("standby"), node.knowledge.get().row.tenure.term)
        }
        (Phase::Full, _) => return Err(HttpError::unavailable("the disk is full; free some space")),
        (Phase::Draining, _) => return Err(HttpError::unavailable("the bus is shutting down and takes no new work")),
        // Always an error: that of `running` if it has one, since it says more.
        _ => return running(&shared).and(Err(HttpError::unavailable("the bus is not running"))),
    };
    let leader = shared.node().and_then(|node| node.knowledge.get().row.leader);
    Ok(json(StatusCode::OK, &Ready { status: "ready", role, leader, term, position: shared.position.get() }))
}

/// Why this bus could not take over.
fn problem(node: &Node) -> Option<String> {
    match node.role.get() {
        Role::Halted(message) => Some(message),
        _ => node.knowledge.get().problem,
    }
}

/// Holds a request during a takeover, so that nobody is sent to a leader that has fallen silent. Returns the leader's
/// address if the request must be redirected.
async fn wait_for_a_leader(shared: &Shared, node: &Node, is_read: bool) -> Option<String> {
    let is_answered_here = |phase: &Phase| *phase != Phase::Recovering && (is_read || *phase != Phase::Standby);
    let settled = async {
        tokio::select! {
            biased;
            _ = shared.phase.wait_until(is_answered_here) => None,
            _ = node.role.wait_until(|role| matches!(role, Role::Halted(_))) => None,
            now = node.knowledge.wait_until(|now| node.living_leader(now).is_some()), if !is_read => now.row.leader,
        }
    };
    let leader = timeout(node.config.call_deadline, settled).await.unwrap_or_default();
    shared.pause().await;
    leader
}

fn redirect(leader: &str, uri: &Uri) -> Response {
    let url = format!("{leader}{}", uri.path_and_query().map_or("/", PathAndQuery::as_str));
    let Ok(location) = HeaderValue::from_bytes(url.as_bytes()) else {
        return HttpError::unavailable(format!("the leader's address {leader:?} is no URL")).into_response();
    };
    let help = format!("send the same request to the leader, {leader}");
    let problem = HttpError::new(StatusCode::TEMPORARY_REDIRECT, "this bus stands by", help).with_kind("standby");
    ([(header::LOCATION, location)], problem).into_response()
}

/// Whether a standby may answer the request. New routes go to the leader by default.
fn only_reads(request: &Request) -> bool {
    match (request.method(), request.uri().path()) {
        (_, cookie::PATH) => true,
        (_, wire::PATH) => has_field(request.uri(), "role=any"),
        (&Method::GET | &Method::HEAD, path) => path.starts_with("/v1/events") || path.starts_with("/v1/keys"),
        _ => false,
    }
}

fn has_field(uri: &Uri, wanted: &str) -> bool {
    uri.query().is_some_and(|query| query.split('&').any(|field| field == wanted))
}

fn min_position(request: &Request) -> Result<Position, HttpError> {
    let Some(value) = request.headers().get(MIN_POSITION) else { return Ok(Position::ZERO) };
    let position = value.to_str().ok().and_then(|text| text.parse().ok()).map(Position);
    position.ok_or_else(|| HttpError::bad("Dacapo-Min-Position is not a position", "send a whole number"))
}
