//! Sends records, and reports one outcome for each.
//!
//! **Only the broker's response to a record acknowledges it.** With idempotence, librdkafka also calls a failed batch delivered
//! once a later one succeeds, since a broker should refuse a gap in the sequence. A broker that does not know the producer yet
//! may take it, though. Such a record has no offset, and counts as failed.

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
    /// The broker will never take the record, or another one of its batch.
    Refused(String),
    /// It is not the record's fault. The topic may have it all the same.
    Failed(String),
}

pub(crate) struct Report<Tag> {
    pub(crate) tag: Tag,
    pub(crate) outcome: Outcome,
    /// The record's partition and offset, if it is acknowledged. The offsets of a duplicate batch count from -1.
    pub(crate) place: Option<(i32, i64)>,
}

/// The callers bound how many records are under way, and so how many reports wait.
type Reports<Tag> = UnboundedSender<Report<Tag>>;

pub(crate) struct Producer<Tag: Send + Sync + 'static> {
    topic: String,
    client: ThreadedProducer<Context<Reports<Tag>>>,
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
        let partitions = metadata.as_ref().map(Partitions::of).unwrap_or_default();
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
            let report = Report { tag: *sent.delivery_opaque, outcome: Outcome::of(&error), place: None };
            let _ = self.client.context().own.send(report);
        }
    }

    pub(crate) async fn report(&mut self) -> Report<Tag> {
        self.reports.recv().await.expect("the client has the sender")
    }

    pub(crate) fn try_report(&mut self) -> Option<Report<Tag>> {
        self.reports.try_recv().ok()
    }

    /// Replaces a client that librdkafka has given up, and returns why. Earlier records then get no report.
    pub(crate) fn renew_if_broken(&mut self) -> Result<Option<String>, Error> {
        let Some((_, why)) = self.client.client().fatal_error() else { return Ok(None) };
        *self = Self::new(&self.client.context().settings, &self.topic)?;
        Ok(Some(why))
    }
}

impl Outcome {
    fn of(error: &KafkaError) -> Self {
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

impl<Tag: Send + Sync> ProducerContext for Context<Reports<Tag>> {
    type DeliveryOpaque = Box<Tag>;

    fn delivery(&self, result: &DeliveryResult<'_>, tag: Box<Tag>) {
        let (outcome, place) = match result {
            Ok(sent) if Offset::from_raw(sent.offset()) == Offset::Invalid => {
                (Outcome::Failed("the broker has acknowledged only a later record".to_owned()), None)
            }
            Ok(sent) => (Outcome::Acknowledged, Some((sent.partition(), sent.offset()))),
            Err((error, _)) => (Outcome::of(error), None),
        };
        let _ = self.own.send(Report { tag: *tag, outcome, place });
    }
}
