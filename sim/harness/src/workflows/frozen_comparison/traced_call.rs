//! A call to an external service, and what its mock did with it.

use dacapo_core::{Event, details::is_safe};
use serde_json::Value;

use super::values::without_ids;

pub(super) struct TracedCall {
    /// As [`route_of`] gives it.
    pub(super) route: String,
    method: String,
    pub(super) path: String,
    pub(super) body: String,
    /// The mock's response, if the call writes and the mock has carried it out under a new idempotency key.
    pub(super) response: Option<String>,
}

impl TracedCall {
    /// The call that an event asks for.
    pub(super) fn of(event: &Event) -> Self {
        let data: Value = event.data.to().unwrap_or_default();
        let text = |field: &str| data["call"]["request"][field].as_str().unwrap_or_default().to_owned();
        let (method, path, body) = (text("method"), text("path"), text("body"));
        let outside = event.event_type.as_str().rsplit('.').next().unwrap_or_default();
        Self { route: route_of(&method, &path, outside), method, path, body, response: None }
    }

    pub(super) fn is_safe(&self) -> bool {
        is_safe(&self.method)
    }

    /// Whether HTTP promises that a repeat changes nothing more.
    pub(super) fn is_idempotent(&self) -> bool {
        matches!(self.method.as_str(), "PUT" | "DELETE")
    }
}

/// For example `POST /charges/* of payments`.
pub(super) fn route_of(method: &str, target: &str, outside: &str) -> String {
    format!("{method} {} of {outside}", without_ids(target.split('?').next().unwrap_or_default()))
}
