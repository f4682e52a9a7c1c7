//! Receives librdkafka's log lines and errors, and keeps the latest error for the bridge's own messages.

use std::sync::{
    Arc, Mutex,
    atomic::{AtomicBool, Ordering},
};

use rdkafka::{
    ClientContext,
    config::RDKafkaLogLevel,
    consumer::ConsumerContext,
    error::{KafkaError, RDKafkaErrorCode},
};

use crate::{Settings, status::lock};

/// The callback context of a client. `T` is the extra state that a producer or a group member needs.
pub(super) struct Context<T = ()> {
    pub(super) settings: Arc<Settings>,
    pub(super) state: T,
    last_error: Mutex<Option<ClientError>>,
    has_logged: AtomicBool,
}

#[derive(Debug, Clone)]
pub(super) struct ClientError {
    pub(super) code: RDKafkaErrorCode,
    pub(super) text: String,
}

impl<T> Context<T> {
    pub(super) fn new(settings: &Arc<Settings>, state: T) -> Self {
        Self { settings: Arc::clone(settings), state, last_error: Mutex::default(), has_logged: AtomicBool::new(false) }
    }

    /// Whether librdkafka has logged a line or sent statistics since the previous call.
    pub(super) fn take_has_logged(&self) -> bool {
        self.has_logged.swap(false, Ordering::Relaxed)
    }

    pub(super) fn last_error(&self) -> Option<ClientError> {
        lock(&self.last_error).clone()
    }

    pub(super) fn clear_last_error(&self) {
        *lock(&self.last_error) = None;
    }
}

impl<T: Send + Sync> ClientContext for Context<T> {
    fn log(&self, level: RDKafkaLogLevel, facility: &str, text: &str) {
        self.has_logged.store(true, Ordering::Relaxed);
        let text = self.settings.redact(text);
        if matches!(level, RDKafkaLogLevel::Debug) {
            // There are such lines only if the setting `debug` asks for them.
            tracing::info!("librdkafka: {facility} {text}");
            return;
        }
        tracing::debug!("librdkafka: {facility} {text}");
        if facility == "FAIL" {
            // Some lost connections are only logged.
            let text = text.split_once("]: ").map_or(text.as_str(), |(_thread, text)| text).to_owned();
            lock(&self.last_error).get_or_insert(ClientError { code: RDKafkaErrorCode::BrokerTransportFailure, text });
        }
    }

    fn stats_raw(&self, _statistics: &[u8]) {
        self.has_logged.store(true, Ordering::Relaxed);
    }

    fn error(&self, error: KafkaError, reason: &str) {
        match error.rdkafka_error_code() {
            // `AllBrokersDown` only follows the errors that name the cause, and `PartitionEOF` is not a failure.
            Some(RDKafkaErrorCode::AllBrokersDown | RDKafkaErrorCode::PartitionEOF) | None => {}
            Some(code) => *lock(&self.last_error) = Some(ClientError { code, text: self.settings.redact(reason) }),
        }
    }
}

impl ConsumerContext for Context {}
