//! Export to an OpenTelemetry collector: OTLP over HTTP, in JSON.
//!
//! The OpenTelemetry crates would add generated protobuf code, a second HTTP client and some forty packages to every
//! build, for one POST with a JSON body. Plain HTTP only: a collector runs beside the bus.

use std::{sync::atomic::Ordering, time::Duration};

use axum::body::Bytes;
use futures_util::FutureExt as _;
use http_body_util::{BodyExt as _, Full};
use hyper::{Request, client::conn::http1, header};
use hyper_util::rt::TokioIo;
use serde_json::{Value, json};
use tokio::{net::TcpStream, sync::watch, time::timeout};

use super::{Exported, Span};

/// The most spans in one request.
const BATCH_MAX: usize = 512;
/// How long the first span of a batch waits for others.
const BATCH_DELAY: Duration = Duration::from_secs(1);
/// How long a collector may take to respond.
const DEADLINE: Duration = Duration::from_secs(5);
/// The first delay before a batch is sent again. It doubles with each retry.
const RETRY_DELAY_FIRST: Duration = Duration::from_millis(500);
/// The longest delay, even if the collector asks for more: new spans are waiting meanwhile.
const RETRY_DELAY_MAX: Duration = Duration::from_secs(30);

/// A collector's address.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Collector {
    authority: String,
}

impl Collector {
    /// Parses an endpoint such as `http://127.0.0.1:4318`. Returns `None` if it has another form.
    pub fn of(endpoint: &str) -> Option<Self> {
        let authority = endpoint.strip_prefix("http://")?.trim_end_matches('/');
        let (host, port) = authority.rsplit_once(':')?;
        let is_valid = !host.is_empty() && !authority.contains('/') && port.parse::<u16>().is_ok();
        is_valid.then(|| Self { authority: authority.to_owned() })
    }
}

/// Sends spans until their queue is [closed](super::Spans::close) and empty.
pub async fn export(mut exported: Exported, collector: Collector) {
    loop {
        let batch = next_batch(&mut exported).await;
        if batch.is_empty() {
            return;
        }
        let lost = send_with_retries(&collector, &batch, &mut exported.is_closed).await;
        exported.lost.fetch_add(lost, Ordering::Relaxed);
    }
}

/// Waits for a span, and briefly for more. Once the queue is closed, it returns only those that are there.
async fn next_batch(Exported { spans, is_closed, .. }: &mut Exported) -> Vec<Span> {
    let mut batch = Vec::new();
    let gather = async {
        batch.extend(spans.recv().await);
        let fill = async {
            while batch.len() < BATCH_MAX
                && let Some(span) = spans.recv().await
            {
                batch.push(span);
            }
        };
        let _ = timeout(BATCH_DELAY, fill).await;
    };
    tokio::select! {
        biased;
        () = closed(is_closed) => {}
        () = gather => {}
    }
    let room = BATCH_MAX - batch.len();
    batch.extend(std::iter::from_fn(|| spans.try_recv().ok()).take(room));
    batch
}

/// Returns when the queue is closed, or all its senders are gone.
async fn closed(is_closed: &mut watch::Receiver<bool>) {
    let _ = is_closed.wait_for(|is_closed| *is_closed).await;
}

/// A collector may ask for a longer pause than the back-off's, but not for a shorter one: it rounds down to whole seconds.
fn retry_delay(back_off: Duration, retry_after: Option<Duration>) -> Duration {
    back_off.max(retry_after.unwrap_or_default()).min(RETRY_DELAY_MAX)
}

/// A collector's response to a batch.
#[derive(Debug, PartialEq, Eq)]
enum CollectorReply {
    /// The collector has accepted the batch, except for this many spans.
    Taken { rejected: u64 },
    /// It will never take them.
    Refused { status: u16 },
    /// It may take them later. `after` comes from its `Retry-After` header.
    Later { status: u16, after: Option<Duration> },
}

/// Sends a batch until the collector accepts or refuses it, and returns how many spans are lost.
/// A span that is sent twice does no harm, since it has the same id.
async fn send_with_retries(collector: &Collector, batch: &[Span], is_closed: &mut watch::Receiver<bool>) -> u64 {
    let count = batch.len() as u64;
    let mut pause = RETRY_DELAY_FIRST;
    loop {
        let is_last_attempt = closed(is_closed).now_or_never().is_some();
        let mut retry_after = None;
        match timeout(DEADLINE, send(collector, batch)).await {
            Ok(Ok(CollectorReply::Taken { rejected: 0 })) => return 0,
            Ok(Ok(CollectorReply::Taken { rejected })) => {
                tracing::warn!(count = rejected, "the collector refuses some of the spans");
                return rejected.min(count);
            }
            Ok(Ok(CollectorReply::Refused { status })) => {
                tracing::warn!(status, count, "the collector refuses spans");
                return count;
            }
            Ok(Ok(CollectorReply::Later { status, after: asked })) => {
                tracing::warn!(status, count, "the collector refuses spans for now; they are sent again");
                retry_after = asked;
            }
            Ok(Err(error)) => tracing::warn!(%error, count, "spans cannot be sent for now; they are sent again"),
            Err(_) => tracing::warn!(count, "the collector does not respond; the spans are sent again"),
        }
        if is_last_attempt {
            tracing::warn!(count, "spans are lost, since the bus ends");
            return count;
        }
        let _ = timeout(retry_delay(pause, retry_after), closed(is_closed)).await;
        pause = (pause * 2).min(RETRY_DELAY_MAX);
    }
}

/// Sends the spans in one request.
async fn send(
    collector: &Collector,
    spans: &[Span],
) -> Result<CollectorReply, Box<dyn std::error::Error + Send + Sync>> {
    let stream = TcpStream::connect(&collector.authority).await?;
    let (mut sender, connection) = http1::handshake(TokioIo::new(stream)).await?;
    let connection = tokio::spawn(connection);
    let request = Request::post("/v1/traces")
        .header(header::HOST, &collector.authority)
        .header(header::CONTENT_TYPE, "application/json")
        .body(Full::new(Bytes::from(encode_spans(spans).to_string())))?;
    let response = sender.send_request(request).await?;
    let status = response.status().as_u16();
    let after = response.headers().get(header::RETRY_AFTER).and_then(|after| after.to_str().ok()?.parse().ok());
    let reply = response.into_body().collect().await?.to_bytes();
    connection.abort();
    Ok(parse_reply(status, after.map(Duration::from_secs), &reply))
}

/// Interprets an HTTP response by the rules of OTLP.
fn parse_reply(status: u16, after: Option<Duration>, reply: &[u8]) -> CollectorReply {
    match status {
        200..=299 => {
            let reply: Value = serde_json::from_slice(reply).unwrap_or_default();
            let count = &reply["partialSuccess"]["rejectedSpans"];
            // OTLP's JSON encodes 64-bit numbers as strings.
            CollectorReply::Taken {
                rejected: count.as_u64().or_else(|| count.as_str()?.parse().ok()).unwrap_or_default(),
            }
        }
        // Too Many Requests, Bad Gateway, Service Unavailable and Gateway Timeout.
        429 | 502 | 503 | 504 => CollectorReply::Later { status, after },
        _ => CollectorReply::Refused { status },
    }
}

fn encode_spans(spans: &[Span]) -> Value {
    let text = |key: &str, value: &str| json!({"key": key, "value": {"stringValue": value}});
    let spans: Vec<Value> = spans
        .iter()
        .map(|span| {
            let mut attributes: Vec<Value> = span.attributes.iter().map(|(key, value)| text(key, value)).collect();
            attributes.extend(span.failure.map(|failure| text("error.type", failure.name())));
            json!({
                "traceId": span.trace_id,
                "spanId": span.id,
                "parentSpanId": span.parent_id,
                "name": span.name,
                // OTLP's span kinds: 5 is consumer (the bus receives the event), and 4 is producer (it delivers the event).
                "kind": if span.name == "publish" { 5 } else { 4 },
                "startTimeUnixNano": (u128::from(span.began.0) * 1_000).to_string(),
                "endTimeUnixNano": (u128::from(span.ended.0) * 1_000).to_string(),
                "attributes": attributes,
                // OTLP's status codes: 2 is error, and 1 is ok.
                "status": {"code": if span.failure.is_some() { 2 } else { 1 }},
            })
        })
        .collect();
    json!({"resourceSpans": [{
        "resource": {"attributes": [text("service.name", "dacapo"), text("service.version", dacapo_core::RELEASE)]},
        "scopeSpans": [{"scope": {"name": "dacapo"}, "spans": spans}],
    }]})
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_answer_means_what_otlp_says() {
        let second = Some(Duration::from_secs(1));
        assert_eq!(parse_reply(200, None, b"{}"), CollectorReply::Taken { rejected: 0 });
        assert_eq!(parse_reply(200, None, b""), CollectorReply::Taken { rejected: 0 });
        let partly = br#"{"partialSuccess":{"rejectedSpans":"3","errorMessage":"too old"}}"#;
        assert_eq!(parse_reply(200, None, partly), CollectorReply::Taken { rejected: 3 });
        assert_eq!(parse_reply(503, second, b""), CollectorReply::Later { status: 503, after: second });
        assert_eq!(parse_reply(429, None, b""), CollectorReply::Later { status: 429, after: None });
        assert_eq!(parse_reply(400, second, b""), CollectorReply::Refused { status: 400 });
    }

    #[test]
    fn a_collector_can_lengthen_the_back_off_but_not_shorten_it() {
        let delay = |asked: u64| retry_delay(RETRY_DELAY_FIRST, Some(Duration::from_secs(asked)));
        assert_eq!([0, 2, u64::MAX].map(delay), [RETRY_DELAY_FIRST, Duration::from_secs(2), RETRY_DELAY_MAX]);
    }

    #[test]
    fn only_plain_endpoints_are_taken() {
        assert!(Collector::of("http://127.0.0.1:4318").is_some());
        assert!(Collector::of("http://otel:4318/").is_some());
        for endpoint in ["https://otel:4318", "otel:4318", "http://otel", "http://:1", "http://otel:4318/v1/traces"] {
            assert_eq!(Collector::of(endpoint), None, "{endpoint}");
        }
    }
}
