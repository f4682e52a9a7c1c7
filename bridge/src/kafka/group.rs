//! A member of a consumer group. Its caller responds to rebalances, so that it can finish a batch first, and choose the
//! offsets to begin at.

use std::{
    collections::BTreeMap,
    sync::{
        Arc, Mutex,
        atomic::{AtomicBool, Ordering},
        mpsc,
    },
    thread,
    time::Duration,
};

use rdkafka::{
    Offset, TopicPartitionList,
    consumer::{BaseConsumer, Consumer as _, ConsumerContext, RebalanceProtocol},
    error::{KafkaError, KafkaResult, RDKafkaErrorCode as Code},
    topic_partition_list::TopicPartitionListElem,
    types::RDKafkaRespErr,
};

use super::{FetchedRecord, TIMEOUT, Topic, context::Context, reader::loses_records};
use crate::{Bridge, Error, status::lock};

/// A change of partitions that waits for [`Group::assign`] or [`Group::revoke`].
#[derive(Debug, Clone)]
pub(crate) enum Rebalance {
    Assign(Vec<i32>),
    Revoke(Vec<i32>),
}

pub(crate) struct Group {
    name: String,
    topic: Arc<Topic>,
    client: Member,
}

type Member = BaseConsumer<Context<Rebalances>>;

#[derive(Default)]
struct Rebalances {
    pending: Mutex<Option<Rebalance>>,
    is_leaving: AtomicBool,
}

impl Group {
    pub(crate) fn join(bridge: &Bridge) -> Result<Self, Error> {
        let (settings, name) = (&bridge.settings, bridge.group());
        let context = Context::new(settings, Rebalances::default());
        let client = settings.config().set("group.id", &name).create_with_context(context);
        let client = client.map_err(|error| settings.unusable(&error))?;
        let group = Self { name, topic: Arc::clone(&bridge.topic), client };
        group.check(group.client.subscribe(&[&group.topic.name]))?;
        Ok(group)
    }

    /// Returns `None` if no record arrives in time or a rebalance is pending. After an error, join the group again.
    pub(crate) fn poll(&self, timeout: Duration) -> Result<Option<FetchedRecord>, Error> {
        match self.client.poll(timeout) {
            Some(Ok(message)) => Ok(Some(FetchedRecord::from_message(&message))),
            None | Some(Err(KafkaError::PartitionEOF(_))) => Ok(None),
            Some(Err(KafkaError::MessageConsumption(code))) if is_transient(code) => Ok(None),
            Some(Err(error)) => self.check(Err(error)),
        }
    }

    pub(crate) fn pending_rebalance(&self) -> Option<Rebalance> {
        lock(&self.client.context().state.pending).clone()
    }

    pub(crate) fn assign(&self, starts: impl Iterator<Item = (i32, i64)>) -> Result<(), Error> {
        *lock(&self.client.context().state.pending) = None;
        let list = self.topic.list(starts.map(|(partition, offset)| (partition, Offset::Offset(offset))));
        self.check(assign(&self.client, &list))
    }

    /// Gives up partitions, which also commits the offsets that were stored for them.
    pub(crate) fn revoke(&self, partitions: &[i32]) -> Result<(), Error> {
        *lock(&self.client.context().state.pending) = None;
        let list = self.partition_list(partitions);
        // A pause would outlast the assignment.
        self.check(self.client.resume(&list).and(revoke(&self.client, &list)))
    }

    pub(crate) fn pause(&self, partition: i32) -> Result<(), Error> {
        self.check(self.client.pause(&self.partition_list(&[partition])))
    }

    /// Resumes a paused partition at the offset `next`.
    pub(crate) fn resume(&self, partition: i32, next: i64) -> Result<(), Error> {
        self.check(self.client.seek(&self.topic.name, partition, Offset::Offset(next), TIMEOUT))?;
        self.check(self.client.resume(&self.partition_list(&[partition])))
    }

    /// The group's committed offset of each partition, with the metadata text that was committed with it.
    pub(crate) fn committed(&self, partitions: &[i32]) -> Result<BTreeMap<i32, (i64, String)>, Error> {
        let mut committed = BTreeMap::new();
        if partitions.is_empty() {
            return Ok(committed);
        }
        for entry in self.check(self.client.committed_offsets(self.partition_list(partitions), TIMEOUT))?.elements() {
            self.check(entry.error())?;
            if let Offset::Offset(offset) = entry.offset() {
                committed.insert(entry.partition(), (offset, entry.metadata().to_owned()));
            }
        }
        Ok(committed)
    }

    /// Each partition with the offset after everything that was polled, including transaction markers.
    pub(crate) fn positions(&self) -> Result<Vec<(i32, i64)>, Error> {
        let mut positions = Vec::new();
        for entry in self.check(self.client.position())?.elements() {
            if let Offset::Offset(offset) = entry.offset() {
                positions.push((entry.partition(), offset));
            }
        }
        Ok(positions)
    }

    /// Stores an offset for librdkafka to commit: periodically, at a rebalance, and when the client closes.
    pub(crate) fn store_offset(&self, partition: i32, next: i64, metadata: &str) -> Result<(), Error> {
        let list = self.topic.list([(partition, Offset::Offset(next))]);
        list.elements()[0].set_metadata(metadata);
        self.check(self.client.store_offsets(&list))
    }

    /// Commits and leaves the group. If the brokers are down, this continues in the background.
    pub(crate) fn leave(self) {
        self.client.context().state.is_leaving.store(true, Ordering::SeqCst);
        let _ = match self.pending_rebalance() {
            Some(Rebalance::Assign(partitions)) => assign(&self.client, &self.partition_list(&partitions)),
            Some(Rebalance::Revoke(partitions)) => revoke(&self.client, &self.partition_list(&partitions)),
            None => Ok(()),
        };
        let (done, left) = mpsc::channel();
        thread::spawn(move || {
            drop(self);
            done.send(())
        });
        let _ = left.recv_timeout(TIMEOUT);
    }

    fn partition_list(&self, partitions: &[i32]) -> TopicPartitionList {
        self.topic.list(partitions.iter().map(|partition| (*partition, Offset::Invalid)))
    }

    fn check<T>(&self, result: KafkaResult<T>) -> Result<T, Error> {
        result.map_err(|error| {
            let cause = self.client.context().last_error().filter(|it| Some(it.code) == error.rdkafka_error_code());
            let reason = cause.map_or_else(|| error.to_string(), |cause| cause.text);
            let failure = format!("cannot read {} in the group {}: {reason}", self.topic.name, self.name);
            match error.rdkafka_error_code() {
                Some(Code::GroupAuthorizationFailed | Code::TopicAuthorizationFailed) => {
                    Error::Denied(format!("{failure}; check the ACLs"))
                }
                _ => Error::Unavailable(failure),
            }
        })
    }
}

/// Whether librdkafka recovers by itself. Its own codes are negative; a broker's, such as denied access, need an operator.
fn is_transient(code: Code) -> bool {
    (code as i32) < 0 && !loses_records(code)
}

fn assign(client: &Member, list: &TopicPartitionList) -> KafkaResult<()> {
    match client.rebalance_protocol() {
        RebalanceProtocol::Cooperative => client.incremental_assign(list),
        _ => client.assign(list),
    }
}

fn revoke(client: &Member, list: &TopicPartitionList) -> KafkaResult<()> {
    match client.rebalance_protocol() {
        RebalanceProtocol::Cooperative => client.incremental_unassign(list),
        _ => client.unassign(),
    }
}

impl ConsumerContext for Context<Rebalances> {
    fn rebalance(&self, client: &Member, kind: RDKafkaRespErr, list: &mut TopicPartitionList) {
        let is_assigned = kind == RDKafkaRespErr::RD_KAFKA_RESP_ERR__ASSIGN_PARTITIONS;
        if self.state.is_leaving.load(Ordering::SeqCst) {
            let _ = if is_assigned { assign(client, list) } else { revoke(client, list) };
            return;
        }
        let partitions = list.elements().iter().map(TopicPartitionListElem::partition).collect();
        let rebalance = if is_assigned { Rebalance::Assign(partitions) } else { Rebalance::Revoke(partitions) };
        *lock(&self.state.pending) = Some(rebalance);
    }

    fn commit_callback(&self, result: KafkaResult<()>, _offsets: &TopicPartitionList) {
        if let Some(error) = result.err().filter(|error| error.rdkafka_error_code() != Some(Code::NoOffset)) {
            tracing::info!("offsets were not committed, so records may be read again as duplicates: {error}");
        }
    }
}
