//! The HTTP client of customers and of the administrator: one connection per request.

use std::{fmt, sync::Arc};

use bytes::Bytes;
use dacapo_core::{NodeName, Position, access::Secret};
use http_body_util::{BodyExt, Full, Limited};
use hyper::{Request, client::conn::http1};
use hyper_util::rt::TokioIo;
use tokio::task::JoinHandle;

use super::{
    run_state::{Incarnation, RunState},
    sockets::connect,
};

/// The largest response that a customer reads.
const BODY_BYTES_MAX: usize = 8 << 20;

/// Why there is no response, as text for the trace. It must hold nothing that differs from run to run.
#[derive(Debug)]
pub(crate) struct NoAnswer(pub(crate) String);

impl NoAnswer {
    fn new(doing: &str, error: &dyn fmt::Display) -> Self {
        Self(format!("{doing}: {error}"))
    }
}

/// A request to a simulated host.
pub(crate) struct HttpRequest<'a> {
    pub(crate) to: &'a NodeName,
    pub(crate) port: u16,
    pub(crate) method: &'a str,
    pub(crate) path: &'a str,
    pub(crate) body: &'a str,
    pub(crate) idempotency_key: Option<String>,
    /// The response must reflect the log at least up to this position.
    pub(crate) at_least: Option<Position>,
    /// The bearer token.
    pub(crate) secret: Option<Secret>,
}

/// Sends a request, and returns the response's status and body.
pub(crate) async fn send(
    run_state: &Arc<RunState>,
    incarnation: &Arc<Incarnation>,
    spec: &HttpRequest<'_>,
) -> Result<(u16, String), NoAnswer> {
    let (status, body) = fetch(run_state, incarnation, spec).await?;
    Ok((status, String::from_utf8_lossy(&body).into_owned()))
}

/// As `send`, for a body that need not be text.
pub(crate) async fn fetch(
    run_state: &Arc<RunState>,
    incarnation: &Arc<Incarnation>,
    spec: &HttpRequest<'_>,
) -> Result<(u16, Bytes), NoAnswer> {
    let stream = connect(Arc::clone(run_state), Arc::clone(incarnation), spec.to.clone(), spec.port)
        .await
        .map_err(|error| NoAnswer::new("connecting", &error))?;
    let (mut sender, connection) =
        http1::handshake(TokioIo::new(stream)).await.map_err(|error| NoAnswer::new("connecting", &error))?;
    let driving = tokio::spawn(async move {
        // An error of the connection is also reported to the caller that waits for the response.
        let _ = connection.await;
    });
    let _driving = AbortOnDrop(driving);
    let request = to_hyper(incarnation, spec).map_err(|error| NoAnswer::new("asking", &error))?;
    let response = sender.send_request(request).await.map_err(|error| NoAnswer::new("asking", &error))?;
    let status = response.status().as_u16();
    let body = Limited::new(response.into_body(), BODY_BYTES_MAX)
        .collect()
        .await
        .map_err(|error| NoAnswer::new("reading the answer", &error))?;
    Ok((status, body.to_bytes()))
}

/// Aborts a task when it is dropped, such as by a timeout.
struct AbortOnDrop(JoinHandle<()>);

impl Drop for AbortOnDrop {
    fn drop(&mut self) {
        self.0.abort();
    }
}

fn to_hyper(incarnation: &Incarnation, spec: &HttpRequest<'_>) -> Result<Request<Full<Bytes>>, hyper::http::Error> {
    let mut request = Request::builder()
        .method(spec.method)
        .uri(spec.path)
        .header("host", spec.to.as_str())
        .header("caller", incarnation.host.as_str());
    if let Some(key) = &spec.idempotency_key {
        request = request.header("idempotency-key", key.as_bytes());
    }
    if let Some(secret) = &spec.secret {
        request = request.header("authorization", format!("Bearer {}", secret.reveal()));
    }
    if !spec.body.is_empty() {
        request = request.header("content-type", "application/json");
    }
    if let Some(position) = spec.at_least {
        request = request.header("dacapo-position", position.to_string());
    }
    request.body(Full::new(Bytes::copy_from_slice(spec.body.as_bytes())))
}
