//! Takes what librdkafka logs, and keeps its latest complaint for the bridge's own messages.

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

/// The context of a client, with what that kind of client needs besides.
pub(super) struct Context<T = ()> {
    pub(super) settings: Arc<Settings>,
    pub(super) own: T,
    complaint: Mutex<Option<Complaint>>,
    has_logged: AtomicBool,
}

#[derive(Debug, Clone)]
pub(super) struct Complaint {
    pub(super) code: RDKafkaErrorCode,
    pub(super) text: String,
}

impl<T> Context<T> {
    pub(super) fn new(settings: &Arc<Settings>, own: T) -> Self {
        Self { settings: Arc::clone(settings), own, complaint: Mutex::default(), has_logged: AtomicBool::new(false) }
    }

    /// Whether a line has come since this was last asked.
    pub(super) fn has_logged(&self) -> bool {
        self.has_logged.swap(false, Ordering::Relaxed)
    }

    pub(super) fn complaint(&self) -> Option<Complaint> {
        lock(&self.complaint).clone()
    }

    pub(super) fn forget_complaint(&self) {
        *lock(&self.complaint) = None;
    }
}

impl<T: Send + Sync> ClientContext for Context<T> {
    fn log(&self, level: RDKafkaLogLevel, facility: &str, text: &str) {
        self.has_logged.store(true, Ordering::Relaxed);
        let text = self.settings.masked(text);
        if matches!(level, RDKafkaLogLevel::Debug) {
            // There are such lines only if the setting `debug` asks for them.
            tracing::info!("librdkafka: {facility} {text}");
            return;
        }
        tracing::debug!("librdkafka: {facility} {text}");
        if facility == "FAIL" {
            // Some lost connections are only logged.
            let text = text.split_once("]: ").map_or(text.as_str(), |(_thread, text)| text).to_owned();
            lock(&self.complaint).get_or_insert(Complaint { code: RDKafkaErrorCode::BrokerTransportFailure, text });
        }
    }

    fn stats_raw(&self, _statistics: &[u8]) {
        self.has_logged.store(true, Ordering::Relaxed);
    }

    fn error(&self, error: KafkaError, reason: &str) {
        match error.rdkafka_error_code() {
            // The first follows the errors that name the cause, and the second is none.
            Some(RDKafkaErrorCode::AllBrokersDown | RDKafkaErrorCode::PartitionEOF) | None => {}
            Some(code) => *lock(&self.complaint) = Some(Complaint { code, text: self.settings.masked(reason) }),
        }
    }
}

impl ConsumerContext for Context {}
