//! Answers HTTP requests while a bus is still waiting for its store.

use std::{convert::Infallible, time::Duration};

use axum::{
    Json,
    http::{Request, StatusCode},
    response::IntoResponse as _,
    serve::Listener,
};
use hyper::{body::Incoming, server::conn::http1, service::service_fn};
use hyper_util::rt::TokioIo;
use tokio::{
    task::JoinSet,
    time::{sleep, timeout},
};

/// Nothing is answered during this time. An available store opens sooner, and the bus then serves the waiting clients.
const GRACE: Duration = Duration::from_secs(1);

/// How long a connection may last, and how many there may be.
const DEADLINE: Duration = Duration::from_secs(5);
const CONNECTIONS_MAX: usize = 256;

/// Answers `/healthz` with 200 and everything else with 503, until it is dropped.
#[doc(hidden)]
pub async fn while_waiting<L: Listener>(listener: &mut L) -> Infallible {
    sleep(GRACE).await;
    let mut connections = JoinSet::new();
    loop {
        while connections.try_join_next().is_some() {}
        if connections.len() >= CONNECTIONS_MAX {
            connections.join_next().await;
        }
        let (stream, _) = listener.accept().await;
        let answer = service_fn(async |request: Request<Incoming>| {
            Ok::<_, Infallible>(match request.uri().path() {
                "/healthz" => (StatusCode::OK, Json(serde_json::json!({ "status": "ok" }))).into_response(),
                "/readyz" => super::http::unavailable("the bus waits for its database"),
                // Clients recognise by this text that nothing was done.
                _ => super::http::unavailable(super::RECOVERING),
            })
        });
        connections.spawn(timeout(
            DEADLINE,
            http1::Builder::new().keep_alive(false).serve_connection(TokioIo::new(stream), answer),
        ));
    }
}
