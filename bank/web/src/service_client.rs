//! HTTP requests to the bank's services and to the bus.
//!
//! A request has an idempotency key, so it can be repeated until its outcome is known: while a service restarts, or if
//! it asks for a retry. After a time limit the outcome is unknown, and the caller is told so.

use std::time::Duration;

use dacapo_bank::ids::UserId;
use dacapo_core::{Position, store::Query};
use dacapo_service::{
    Client, ServiceClient,
    client::{Call, Page},
};
use serde_json::Value;

/// The time limit of a query: a running bus answers within milliseconds.
const QUERY_MAX: Duration = Duration::from_secs(3);

/// The addresses of the services, each as `host:port`.
#[derive(Debug, Clone)]
pub struct ServiceAddresses {
    /// The users service.
    pub users: String,
    /// The accounts service.
    pub accounts: String,
    /// The transactions service.
    pub transactions: String,
    /// The bus, from which old entries are read; or several, with commas between them.
    pub bus: String,
}

/// A request to a service.
#[derive(Debug)]
pub(crate) struct ServiceRequest<'a> {
    /// The address of the service.
    pub(crate) address: &'a str,
    /// The path.
    pub(crate) path: String,
    /// The body.
    pub(crate) body: Value,
    /// The idempotency key.
    pub(crate) key: &'a str,
    /// The user who sends it.
    pub(crate) caller: &'a UserId,
}

/// The response of a service.
#[derive(Debug, Clone)]
pub(crate) struct ServiceResponse {
    /// The HTTP status, below 500.
    pub(crate) status: u16,
    /// The position of its last event in the log.
    pub(crate) position: Option<Position>,
}

/// Repeats the request until it is answered. Returns `None` if that takes too long; the outcome is then unknown.
pub(crate) async fn send(request: &ServiceRequest<'_>) -> Option<ServiceResponse> {
    let call =
        Call::post(request.path.as_str(), &request.body).idempotency_key(request.key).caller(request.caller.as_str());
    let result = match ServiceClient::new(&format!("http://{}", request.address)) {
        Ok(service) => service.send(&call).await,
        Err(error) => Err(error),
    };
    match result {
        Ok(response) if response.status < 500 => {
            Some(ServiceResponse { status: response.status, position: response.position })
        }
        Ok(response) => {
            tracing::warn!(status = response.status, path = request.path, "a service failed: {}", response.body);
            None
        }
        Err(error) => {
            tracing::warn!(%error, path = request.path, "no response from a service");
            None
        }
    }
}

/// Reads a page of the log; none if that fails.
pub(crate) async fn query(bus: &str, query: &Query) -> Option<Page> {
    let page = match Client::builder(bus).deadline(QUERY_MAX).build() {
        Ok(bus) => bus.query(query).await,
        Err(error) => Err(error),
    };
    page.inspect_err(|error| tracing::warn!(%error, "cannot read the log of the bus")).ok()
}
