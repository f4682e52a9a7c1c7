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
    waiting: Mutex<Option<Rebalance>>,
    is_leaving: AtomicBool,
}

impl Group {
    pub(crate) fn join(bridge: &Bridge) -> Result<Self, Error> {
        let (settings, name) = (&bridge.settings, bridge.group());
        let context = Context::new(settings, Rebalances::default());
        let client = settings.config().set("group.id", &name).create_with_context(context);
        let client = client.map_err(|error| settings.unusable(&error))?;
        let group = Self { name, topic: Arc::clone(&bridge.topic), client };
        group.checked(group.client.subscribe(&[&group.topic.name]))?;
        Ok(group)
    }

    /// The next record, unless none comes in time or a rebalance waits. After an error the group must be joined anew.
    pub(crate) fn poll(&self, within: Duration) -> Result<Option<FetchedRecord>, Error> {
        match self.client.poll(within) {
            Some(Ok(message)) => Ok(Some(FetchedRecord::of(&message))),
            None | Some(Err(KafkaError::PartitionEOF(_))) => Ok(None),
            Some(Err(KafkaError::MessageConsumption(code))) if passes(code) => Ok(None),
            Some(Err(error)) => self.checked(Err(error)),
        }
    }

    pub(crate) fn rebalance(&self) -> Option<Rebalance> {
        lock(&self.client.context().own.waiting).clone()
    }

    pub(crate) fn assign(&self, starts: impl Iterator<Item = (i32, i64)>) -> Result<(), Error> {
        *lock(&self.client.context().own.waiting) = None;
        let list = self.topic.list(starts.map(|(partition, offset)| (partition, Offset::Offset(offset))));
        self.checked(assign(&self.client, &list))
    }

    /// Gives partitions up. That commits what was stored for them.
    pub(crate) fn revoke(&self, partitions: &[i32]) -> Result<(), Error> {
        *lock(&self.client.context().own.waiting) = None;
        let list = self.list(partitions);
        // A pause would outlast the assignment.
        self.checked(self.client.resume(&list).and(revoke(&self.client, &list)))
    }

    pub(crate) fn pause(&self, partition: i32) -> Result<(), Error> {
        self.checked(self.client.pause(&self.list(&[partition])))
    }

    /// Lets a paused partition go on at this offset.
    pub(crate) fn resume(&self, partition: i32, next: i64) -> Result<(), Error> {
        self.checked(self.client.seek(&self.topic.name, partition, Offset::Offset(next), TIMEOUT))?;
        self.checked(self.client.resume(&self.list(&[partition])))
    }

    /// The group's offsets, each with the text that was committed beside it.
    pub(crate) fn committed(&self, partitions: &[i32]) -> Result<BTreeMap<i32, (i64, String)>, Error> {
        let mut committed = BTreeMap::new();
        if partitions.is_empty() {
            return Ok(committed);
        }
        for entry in self.checked(self.client.committed_offsets(self.list(partitions), TIMEOUT))?.elements() {
            self.checked(entry.error())?;
            if let Offset::Offset(offset) = entry.offset() {
                committed.insert(entry.partition(), (offset, entry.metadata().to_owned()));
            }
        }
        Ok(committed)
    }

    /// The offsets behind all that was polled, including the markers of transactions.
    pub(crate) fn positions(&self) -> Result<Vec<(i32, i64)>, Error> {
        let mut positions = Vec::new();
        for entry in self.checked(self.client.position())?.elements() {
            if let Offset::Offset(offset) = entry.offset() {
                positions.push((entry.partition(), offset));
            }
        }
        Ok(positions)
    }

    /// Lets librdkafka commit an offset: at its interval, at a rebalance, and at the end.
    pub(crate) fn store(&self, partition: i32, next: i64, text: &str) -> Result<(), Error> {
        let list = self.topic.list([(partition, Offset::Offset(next))]);
        list.elements()[0].set_metadata(text);
        self.checked(self.client.store_offsets(&list))
    }

    /// Commits and leaves. If the brokers are down, that goes on in the background.
    pub(crate) fn leave(self) {
        self.client.context().own.is_leaving.store(true, Ordering::SeqCst);
        let _ = match self.rebalance() {
            Some(Rebalance::Assign(partitions)) => assign(&self.client, &self.list(&partitions)),
            Some(Rebalance::Revoke(partitions)) => revoke(&self.client, &self.list(&partitions)),
            None => Ok(()),
        };
        let (done, left) = mpsc::channel();
        thread::spawn(move || {
            drop(self);
            done.send(())
        });
        let _ = left.recv_timeout(TIMEOUT);
    }

    fn list(&self, partitions: &[i32]) -> TopicPartitionList {
        self.topic.list(partitions.iter().map(|partition| (*partition, Offset::Invalid)))
    }

    fn checked<T>(&self, result: KafkaResult<T>) -> Result<T, Error> {
        result.map_err(|error| {
            let complaint = self.client.context().complaint().filter(|it| Some(it.code) == error.rdkafka_error_code());
            let why = complaint.map_or_else(|| error.to_string(), |complaint| complaint.text);
            let failure = format!("cannot read {} in the group {}: {why}", self.topic.name, self.name);
            match error.rdkafka_error_code() {
                Some(Code::GroupAuthorizationFailed | Code::TopicAuthorizationFailed) => {
                    Error::Denied(format!("{failure}; check the ACLs"))
                }
                _ => Error::Unavailable(failure),
            }
        })
    }
}

/// Whether librdkafka gets over an error by itself. Its own codes are negative; a broker's, such as a denied right, need a person.
fn passes(code: Code) -> bool {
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
        if self.own.is_leaving.load(Ordering::SeqCst) {
            let _ = if is_assigned { assign(client, list) } else { revoke(client, list) };
            return;
        }
        let partitions = list.elements().iter().map(TopicPartitionListElem::partition).collect();
        let rebalance = if is_assigned { Rebalance::Assign(partitions) } else { Rebalance::Revoke(partitions) };
        *lock(&self.own.waiting) = Some(rebalance);
    }

    fn commit_callback(&self, result: KafkaResult<()>, _offsets: &TopicPartitionList) {
        if let Some(error) = result.err().filter(|error| error.rdkafka_error_code() != Some(Code::NoOffset)) {
            tracing::info!("offsets were not committed, so records may be read again as duplicates: {error}");
        }
    }
}
