//! Sends records, and reports one outcome for each.
//!
//! **Only the broker's response to a record acknowledges it.** With idempotence, librdkafka also reports a failed batch as
//! delivered once a later one succeeds, since a broker should refuse a gap in the sequence. But a broker that does not know
//! the producer yet may accept the gap. Such a record has no offset, and counts as failed.

use std::sync::Arc;

use rdkafka::{
    Offset,
    error::{KafkaError, RDKafkaErrorCode as Code},
    message::{DeliveryResult, Header, Message as _, OwnedHeaders},
    producer::{BaseRecord, Producer as _, ProducerContext, ThreadedProducer},
};
use tokio::sync::mpsc::{self, UnboundedReceiver, UnboundedSender};

use super::{Partitions, Record, TIMEOUT, context::Context};
use crate::{Error, Settings};

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Outcome {
    Acknowledged,
    /// The broker will never accept this record, or another record in the same batch.
    Refused(String),
    /// Sending failed for a reason other than the record's content. The record may still have reached the topic.
    Failed(String),
}

pub(crate) struct Report<Tag> {
    pub(crate) tag: Tag,
    pub(crate) outcome: Outcome,
    /// The record's partition and offset, if it is acknowledged. The offsets of a duplicate batch count from -1.
    pub(crate) location: Option<(i32, i64)>,
}

/// Unbounded, because callers limit how many records are in flight, and so how many reports can queue up.
type ReportSender<Tag> = UnboundedSender<Report<Tag>>;

pub(crate) struct Producer<Tag: Send + Sync + 'static> {
    topic: String,
    client: ThreadedProducer<Context<ReportSender<Tag>>>,
    reports: UnboundedReceiver<Report<Tag>>,
}

impl<Tag: Send + Sync + 'static> Producer<Tag> {
    pub(crate) fn new(settings: &Arc<Settings>, topic: &str) -> Result<Self, Error> {
        let (sender, reports) = mpsc::unbounded_channel();
        let client = settings.config().create_with_context(Context::new(settings, sender));
        Ok(Self { topic: topic.to_owned(), client: client.map_err(|error| settings.unusable(&error))?, reports })
    }

    pub(crate) fn send(&self, record: &Record, tag: Tag) {
        self.send_to(None, record, tag);
    }

    /// Sends a record whose order does not matter. If its key's partition has no leader, it goes to another.
    pub(crate) fn send_unordered(&self, record: &Record, tag: Tag) {
        let metadata = self.client.client().fetch_metadata(Some(&self.topic), TIMEOUT);
        let partitions = metadata.as_ref().map_or_default(Partitions::from_metadata);
        let settings = &self.client.context().settings;
        let would_wait = record.key.as_ref().is_some_and(|key| partitions.leaderless_for(key, settings).is_some());
        let partition = if would_wait { partitions.with_leader().pop() } else { None };
        self.send_to(partition, record, tag);
    }

    fn send_to(&self, partition: Option<i32>, record: &Record, tag: Tag) {
        let mut headers = OwnedHeaders::new_with_capacity(record.headers.len());
        for header in &record.headers {
            headers = headers.insert(Header { key: &header.name, value: header.value.as_deref() });
        }
        let mut sent = BaseRecord::with_opaque_to(&self.topic, Box::new(tag)).headers(headers);
        (sent.key, sent.payload) = (record.key.as_deref(), record.value.as_deref());
        sent.partition = partition;
        if let Err((error, sent)) = self.client.send(sent) {
            let report = Report { tag: *sent.delivery_opaque, outcome: Outcome::from_error(&error), location: None };
            let _ = self.client.context().state.send(report);
        }
    }

    pub(crate) async fn next_report(&mut self) -> Report<Tag> {
        self.reports.recv().await.expect("the client has the sender")
    }

    pub(crate) fn try_next_report(&mut self) -> Option<Report<Tag>> {
        self.reports.try_recv().ok()
    }

    /// Replaces the client after a fatal error of librdkafka, and returns the reason. Earlier records then get no report.
    pub(crate) fn renew_if_broken(&mut self) -> Result<Option<String>, Error> {
        let Some((_, reason)) = self.client.client().fatal_error() else { return Ok(None) };
        *self = Self::new(&self.client.context().settings, &self.topic)?;
        Ok(Some(reason))
    }
}

impl Outcome {
    fn from_error(error: &KafkaError) -> Self {
        match error.rdkafka_error_code() {
            Some(
                code @ (Code::MessageSizeTooLarge
                | Code::MessageBatchTooLarge
                | Code::InvalidMessageSize
                | Code::InvalidMessage
                | Code::InvalidRecord),
            ) => Self::Refused(code.to_string()),
            code => Self::Failed(code.map_or_else(|| error.to_string(), |code| code.to_string())),
        }
    }
}

impl<Tag: Send + Sync> ProducerContext for Context<ReportSender<Tag>> {
    type DeliveryOpaque = Box<Tag>;

    fn delivery(&self, result: &DeliveryResult<'_>, tag: Box<Tag>) {
        let (outcome, location) = match result {
            Ok(sent) if Offset::from_raw(sent.offset()) == Offset::Invalid => {
                (Outcome::Failed("the broker has acknowledged only a later record".to_owned()), None)
            }
            Ok(sent) => (Outcome::Acknowledged, Some((sent.partition(), sent.offset()))),
            Err((error, _)) => (Outcome::from_error(error), None),
        };
        let _ = self.state.send(Report { tag: *tag, outcome, location });
    }
}
