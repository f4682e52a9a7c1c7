//! Reports one request and its response, for any framework.

use std::{
    sync::atomic::{AtomicU64, Ordering},
    time::UNIX_EPOCH,
};

use base64::prelude::{BASE64_STANDARD, Engine as _};
use serde_json::{Value, json};

use crate::{
    body::{BYTES_MAX, BodyCopy},
    case, events,
};

/// An extension that marks a request, so that a second layer does not report it again.
#[derive(Clone)]
pub(crate) struct ReportMarker;

/// The parts of a request's URL. The frameworks use different versions of the crate `http`.
#[derive(Clone, Copy)]
pub(crate) struct Url<'a> {
    pub(crate) scheme: Option<&'a str>,
    pub(crate) path: &'a str,
    pub(crate) query: Option<&'a str>,
}

/// A request that was reported, and has no response yet. If it is dropped, Dacapo counts the request as left out.
#[derive(Debug)]
pub(crate) struct Exchange {
    id: u64,
    worker: String,
    request_body: BodyCopy,
    /// The framework's pattern for the path.
    pub(crate) route: Option<String>,
}

impl Exchange {
    pub(crate) fn begin(method: &str, url: Url<'_>, mut headers: Vec<Value>, body: BodyCopy) -> Self {
        static NEXT_ID: AtomicU64 = AtomicU64::new(1);
        let (id, worker) = (NEXT_ID.fetch_add(1, Ordering::Relaxed), case::worker());
        let Url { scheme, path, query } = url;
        // Dacapo reaches the service without TLS, as a proxy does.
        if scheme == Some("https") && headers.iter().all(|pair| pair[0] != "x-forwarded-proto") {
            headers.push(json!(["x-forwarded-proto", "https"]));
        }
        let target = query.map_or_else(|| path.to_owned(), |query| format!("{path}?{query}"));
        // The application's lock file may hold an old `serde_json`, in which `json!` panics at a `u128`.
        let time_ms = u64::try_from(UNIX_EPOCH.elapsed().unwrap_or_default().as_millis()).unwrap_or_default();
        let fields = json!({ "id": id, "time_ms": time_ms, "method": method, "target": target, "headers": headers });
        events::emit("request", &worker, fields);
        events::pause();
        Self { id, worker, request_body: body, route: None }
    }

    pub(crate) fn end(self, status: u16, headers: &[Value], body: &[u8]) {
        if self.request_body.is_too_large() {
            let text = format!("a request was not recorded: a body has more than {} MiB", BYTES_MAX >> 20);
            return events::emit("note", &self.worker, json!({ "text": text }));
        }
        let fields = json!({
            "id": self.id,
            "request_body": BASE64_STANDARD.encode(self.request_body.take()),
            "status": status,
            "headers": headers,
            "body": BASE64_STANDARD.encode(body),
            "route": self.route,
        });
        events::emit("response", &self.worker, fields);
        events::pause();
    }
}

/// Headers as pairs of name and value.
pub(crate) fn pairs(headers: impl IntoIterator<Item = (impl AsRef<str>, impl AsRef<[u8]>)>) -> Vec<Value> {
    headers.into_iter().map(|(name, value)| json!([name.as_ref(), String::from_utf8_lossy(value.as_ref())])).collect()
}
