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

/// The largest answer that a customer reads.
const BODY_BYTES_MAX: usize = 8 << 20;

/// Why there is no answer, in words for the trace. Nothing that differs from run to run may be in it.
#[derive(Debug)]
pub(crate) struct NoAnswer(pub(crate) String);

impl NoAnswer {
    fn of(doing: &str, error: &dyn fmt::Display) -> Self {
        Self(format!("{doing}: {error}"))
    }
}

/// A request on its way to a host.
pub(crate) struct HttpRequest<'a> {
    pub(crate) to: &'a NodeName,
    pub(crate) port: u16,
    pub(crate) method: &'a str,
    pub(crate) path: &'a str,
    pub(crate) body: &'a str,
    pub(crate) idempotency_key: Option<String>,
    /// Only an answer that has seen this position will do.
    pub(crate) at_least: Option<Position>,
    /// The token to show.
    pub(crate) secret: Option<Secret>,
}

/// Sends a request and reads the answer: status and body.
pub(crate) async fn ask(
    run_state: &Arc<RunState>,
    incarnation: &Arc<Incarnation>,
    asking: &HttpRequest<'_>,
) -> Result<(u16, String), NoAnswer> {
    let (status, body) = fetch(run_state, incarnation, asking).await?;
    Ok((status, String::from_utf8_lossy(&body).into_owned()))
}

/// Sends a request and reads the answer, whose body need not be text.
pub(crate) async fn fetch(
    run_state: &Arc<RunState>,
    incarnation: &Arc<Incarnation>,
    asking: &HttpRequest<'_>,
) -> Result<(u16, Bytes), NoAnswer> {
    let stream = connect(Arc::clone(run_state), Arc::clone(incarnation), asking.to.clone(), asking.port)
        .await
        .map_err(|error| NoAnswer::of("connecting", &error))?;
    let (mut sender, connection) =
        http1::handshake(TokioIo::new(stream)).await.map_err(|error| NoAnswer::of("connecting", &error))?;
    let driving = tokio::spawn(async move {
        // What becomes of the connection is told to whoever waits for the answer.
        let _ = connection.await;
    });
    let _driving = Ends(driving);
    let request = request(incarnation, asking).map_err(|error| NoAnswer::of("asking", &error))?;
    let response = sender.send_request(request).await.map_err(|error| NoAnswer::of("asking", &error))?;
    let status = response.status().as_u16();
    let body = Limited::new(response.into_body(), BODY_BYTES_MAX)
        .collect()
        .await
        .map_err(|error| NoAnswer::of("reading the answer", &error))?;
    Ok((status, body.to_bytes()))
}

/// Ends a task when it is dropped, be it by a deadline.
struct Ends(JoinHandle<()>);

impl Drop for Ends {
    fn drop(&mut self) {
        self.0.abort();
    }
}

fn request(incarnation: &Incarnation, asking: &HttpRequest<'_>) -> Result<Request<Full<Bytes>>, hyper::http::Error> {
    let mut request = Request::builder()
        .method(asking.method)
        .uri(asking.path)
        .header("host", asking.to.as_str())
        .header("caller", incarnation.host.as_str());
    if let Some(key) = &asking.idempotency_key {
        request = request.header("idempotency-key", key);
    }
    if let Some(secret) = &asking.secret {
        request = request.header("authorization", format!("Bearer {}", secret.reveal()));
    }
    if !asking.body.is_empty() {
        request = request.header("content-type", "application/json");
    }
    if let Some(position) = asking.at_least {
        request = request.header("dacapo-position", position.to_string());
    }
    request.body(Full::new(Bytes::copy_from_slice(asking.body.as_bytes())))
}
