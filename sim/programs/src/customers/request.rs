//! Turns an operation of a plan into the request that a customer sends.

use std::collections::BTreeMap;

use dacapo_core::{
    NodeName,
    details::{Encoding, RequestDetails},
};
use dacapo_harness::runs::engine::asking;
use dacapo_properties::Operation;

/// What all attempts at an operation have in common. Its texts have earlier responses filled in, and carry no details.
pub(super) struct Request {
    /// Its method is only the closest one that the bus knows. `method` holds the real one.
    pub(super) operation: Operation,
    pub(super) method: String,
    headers: BTreeMap<String, String>,
    encoding: Encoding,
}

impl Request {
    pub(super) fn of(operation: Operation, details: RequestDetails) -> Self {
        let method = details.method.unwrap_or_else(|| operation.method_name());
        let headers = details.headers.into_iter().map(|(name, value)| (name.to_ascii_lowercase(), value)).collect();
        Self { operation, method, headers, encoding: details.encoding }
    }

    /// Returns the default headers, the customer's stored cookies, and the operation's own headers, which replace defaults.
    pub(super) fn headers(&self, host: &NodeName, stored: impl IntoIterator<Item = String>) -> Vec<(String, String)> {
        let (operation, mut own) = (&self.operation, self.headers.clone());
        let cookies: Vec<String> = own.remove("cookie").into_iter().chain(stored).collect();
        let defaults = [
            ("host", Some(host.to_string())),
            ("idempotency-key", Some(asking::idempotency_key(operation.id))),
            ("content-type", (!operation.body.is_empty()).then(|| self.encoding.content_type().to_owned())),
            ("cookie", (!cookies.is_empty()).then(|| cookies.join("; "))),
        ];
        let mut headers: Vec<(String, String)> = defaults
            .into_iter()
            .filter_map(|(name, default)| Some((name.to_owned(), own.remove(name).or(default)?)))
            .collect();
        headers.extend(own);
        headers
    }
}
