//! An `Operation`: one request that a simulated customer sends.

use std::time::Duration;

use dacapo_core::{
    Data, ServiceName,
    details::{AwaitedEvent, AwaitedTimers, Encoding, RequestDetails},
};
use dacapo_service::{Method, driver::routing::nearest_method};
use serde::{Deserialize, Serialize};

/// Something that a customer does: one HTTP request to a service, repeated with the same idempotency key until its
/// outcome is known.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Operation {
    /// Its identity in the plan, and (as `op-<id>`) its idempotency key.
    pub id: u64,
    /// Who does it: customers are numbered from 0, and each does one thing at a time.
    pub customer: u32,
    /// Not before this time of the run, in microseconds.
    pub at_us: u64,
    /// Only after these have ended with a 2xx; if one did not, or is not in the plan, this one is skipped.
    #[serde(default)]
    pub after: Vec<u64>,
    /// The service that is asked.
    pub service: ServiceName,
    /// The method. One that this enum lacks is stored in the details, and [`method_name`](Self::method_name) returns it. This
    /// field is then `Get` if that method changes nothing, else `Post`.
    pub method: Method,
    /// The path, with its query.
    pub path: String,
    /// JSON, or empty; any text after [`text`](Self::text).
    pub body: String,
    /// Its headers, how its body is sent, and what it waits for.
    #[serde(default, skip_serializing_if = "RequestDetails::is_empty")]
    pub details: RequestDetails,
}

impl Operation {
    /// A GET of this path, by customer 0 at the beginning of the run. The methods below change these defaults. If a workload
    /// leaves the ids at 0, its operations are numbered in their order.
    ///
    /// # Panics
    /// When the service's name is no name.
    #[track_caller]
    pub fn get(service: &str, path: impl Into<String>) -> Self {
        Self::request("GET", service, path)
    }

    /// A POST, as [`get`](Self::get).
    #[track_caller]
    pub fn post(service: &str, path: impl Into<String>) -> Self {
        Self::request("POST", service, path)
    }

    /// A PUT, as [`get`](Self::get).
    #[track_caller]
    pub fn put(service: &str, path: impl Into<String>) -> Self {
        Self::request("PUT", service, path)
    }

    /// A DELETE, as [`get`](Self::get).
    #[track_caller]
    pub fn delete(service: &str, path: impl Into<String>) -> Self {
        Self::request("DELETE", service, path)
    }

    /// A PATCH, as [`get`](Self::get).
    #[track_caller]
    pub fn patch(service: &str, path: impl Into<String>) -> Self {
        Self::request("PATCH", service, path)
    }

    /// A request with any method, such as `HEAD`, as [`get`](Self::get). Services on the bus have only those of
    /// [`Method`].
    #[track_caller]
    pub fn request(method: &str, service: &str, path: impl Into<String>) -> Self {
        let (service, path, body) = (ServiceName::of(service), path.into(), String::new());
        let (after, details) = Default::default();
        Self { id: 0, customer: 0, at_us: 0, after, service, method: Method::Get, path, body, details }
            .with_method(method)
    }

    /// With this method.
    #[doc(hidden)]
    #[must_use]
    pub fn with_method(self, name: &str) -> Self {
        let method = nearest_method(name);
        let other = (method.as_str() != name).then(|| name.to_owned());
        Self { method, ..self }.change_details(|details| details.method = other)
    }

    /// With this body, as JSON.
    #[must_use]
    pub fn body<T: Serialize + ?Sized>(self, body: &T) -> Self {
        self.with_body(Data::of(body).as_str().to_owned(), Encoding::Json)
    }

    /// With this body, as it is.
    #[must_use]
    pub fn text(self, text: impl Into<String>) -> Self {
        self.with_body(text.into(), Encoding::Text)
    }

    /// With the fields of this map or struct as the body, as a browser sends a form. A list repeats its field.
    #[must_use]
    pub fn form<T: Serialize + ?Sized>(self, fields: &T) -> Self {
        self.with_body(Data::of(fields).as_str().to_owned(), Encoding::Form)
    }

    /// With this header, which also overrides one that customers send by default, such as `Host`. `${1.token}` in the
    /// value stands for a field of an [earlier](Self::after) response. Only programs see headers.
    #[must_use]
    pub fn header(self, name: &str, value: impl Into<String>) -> Self {
        self.change_details(|details| drop(details.headers.insert(name.to_ascii_lowercase(), value.into())))
    }

    /// Done by this customer.
    #[must_use]
    pub fn by(mut self, customer: u32) -> Self {
        self.customer = customer;
        self
    }

    /// Not before this time of the run.
    #[must_use]
    pub fn at(mut self, at: Duration) -> Self {
        self.at_us = at.as_micros() as u64;
        self
    }

    /// Only if this operation has succeeded.
    #[must_use]
    pub fn after(mut self, operation: u64) -> Self {
        self.after.push(operation);
        self
    }

    /// Only after this event is in the log; its customer does other things meanwhile. If the event never comes, the
    /// operation is not sent, and the report counts it.
    ///
    /// Its path and body may name the event: `${event.data.amount}`, `${event.key}`, or `${event.key#invoice-}` for the key
    /// without that prefix.
    #[must_use]
    pub fn after_event(self, event: AwaitedEvent) -> Self {
        self.change_details(|details| details.after_event = Some(event))
    }

    /// Only after these timers have fired, if they are set.
    #[doc(hidden)]
    #[must_use]
    pub fn after_timers(self, timers: Option<AwaitedTimers>) -> Self {
        self.change_details(|details| details.after_timers = timers)
    }

    /// Whether it waits for an event or for timers.
    #[doc(hidden)]
    pub fn waits_for_log(&self) -> bool {
        self.details.after_event.is_some() || self.details.after_timers.is_some()
    }

    /// Without waiting for an event or for timers.
    #[doc(hidden)]
    #[must_use]
    pub fn without_waits(self) -> Self {
        self.change_details(|details| (details.after_event, details.after_timers) = (None, None))
    }

    /// With this id, which is not 0.
    #[must_use]
    pub fn numbered(mut self, id: u64) -> Self {
        self.id = id;
        self
    }

    /// The method, as it is sent.
    pub fn method_name(&self) -> String {
        // If code has set the field `method` since, the field takes precedence.
        let other = self.details.method.clone().filter(|name| nearest_method(name) == self.method);
        other.unwrap_or_else(|| self.method.as_str().to_owned())
    }

    fn with_body(self, body: String, encoding: Encoding) -> Self {
        Self { body, ..self }.change_details(|details| details.encoding = encoding)
    }

    fn change_details(mut self, change: impl FnOnce(&mut RequestDetails)) -> Self {
        change(&mut self.details);
        self
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn details_are_members_in_a_file_and_come_back() {
        let login = Operation::post("shop", "/login").header("X-Key", "7").form(&json!({ "name": "ann" }));
        let written = serde_json::to_value(&login).unwrap();
        assert_eq!(written["path"], "/login");
        assert_eq!(written["details"], json!({ "headers": { "x-key": "7" }, "encoding": "form" }));
        assert_eq!(serde_json::from_value::<Operation>(written).unwrap(), login);
    }

    #[test]
    fn an_operation_without_details_has_no_such_member() {
        let plain = Operation::put("shop", "/a").body(&7);
        assert_eq!(serde_json::to_value(&plain).unwrap().get("details"), None);
    }
}
