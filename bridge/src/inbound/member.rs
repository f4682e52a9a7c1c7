//! One membership in the consumer group, for one topic and one log.

use std::{collections::BTreeMap, convert::Infallible, thread, time::Duration};

use dacapo_core::Data;

use super::{
    batch::{Batch, Entry},
    bookmark::{Assigned, Bookmark, Progress},
    dead_letters::DeadLetters,
    log::{Log, Verdict},
    patiently,
};
use crate::{
    Bridge, Error,
    bridge::TICK,
    kafka::{Fetched, Group, Rebalance},
    mapping::incoming::{Incoming, Route},
    status::Part,
};

/// While the bus takes a batch of at least so many records, a thread prepares the next.
const WORTH_A_THREAD: usize = 50;

/// How often topic and log are checked while no record comes.
const IDLE_CHECK: Duration = Duration::from_secs(1);

pub(super) struct Member<'a> {
    bridge: &'a Bridge,
    dead_letters: Option<&'a mut DeadLetters>,
    group: &'a Group,
    route: Route<'a>,
    log: Log<'a>,
    partitions: BTreeMap<i32, Progress>,
    /// The last that this process has stored for each partition. Some brokers keep no text beside an offset.
    bookmarks: &'a mut BTreeMap<i32, String>,
}

impl Member<'_> {
    /// Joins once both sides respond, and leaves at the first error.
    pub(super) fn run(
        bridge: &Bridge,
        dead_letters: Option<&mut DeadLetters>,
        bookmarks: &mut BTreeMap<i32, String>,
    ) -> Result<Infallible, Error> {
        let (log, topic) = (Log::new(bridge), &bridge.topic);
        log.check()?;
        let (topic_id, group) = (topic.id()?, Group::join(bridge)?);
        let route =
            Route { bus: &bridge.bus.name, topic: &topic.name, topic_id: topic_id.as_deref(), address: &topic.address };
        let mut member =
            Member { bridge, dead_letters, group: &group, route, log, partitions: BTreeMap::new(), bookmarks };
        let ended = member.consume();
        for partition in member.partitions.into_keys() {
            bridge.status.recover(Part::Partition(partition));
        }
        group.leave();
        ended
    }

    fn consume(&mut self) -> Result<Infallible, Error> {
        let (mut checked, mut was_assigned) = (self.bridge.now(), false);
        loop {
            self.bridge.go_on()?;
            let batch = Batch::poll(self.group, &self.route, TICK);
            if !batch.entries.is_empty() || batch.positions.is_err() || self.bridge.now().since(checked) >= IDLE_CHECK {
                self.take_backlog(batch)?;
                checked = self.bridge.now();
                if was_assigned {
                    self.bridge.status.recover(Part::Consumer);
                }
            }
            match self.group.rebalance() {
                Some(Rebalance::Assign(partitions)) => {
                    self.assign(&partitions)?;
                    (checked, was_assigned) = (self.bridge.now(), true);
                }
                Some(Rebalance::Revoke(partitions)) => self.revoke(&partitions)?,
                None => {}
            }
        }
    }

    /// Takes a batch, and those that wait behind it.
    fn take_backlog(&mut self, mut batch: Batch) -> Result<(), Error> {
        let (group, route) = (self.group, self.route);
        while batch.entries.len() >= WORTH_A_THREAD && batch.positions.is_ok() && group.rebalance().is_none() {
            batch = thread::scope(|scope| {
                let next = scope.spawn(|| Batch::poll(group, &route, Duration::ZERO));
                self.take(batch).map(|()| next.join().expect("polling does not panic"))
            })?;
            self.bridge.status.recover(Part::Consumer);
            self.bridge.go_on()?;
        }
        self.take(batch)
    }

    fn take(&mut self, Batch { entries, positions }: Batch) -> Result<(), Error> {
        // A record does not tell the id of its topic. If the id is the same after the fetch, it was so during it.
        let topic = &self.bridge.topic;
        if patiently(self.bridge, Part::Topic, || topic.id())?.as_deref() != self.route.topic_id {
            return Err(Error::Unavailable(format!("the topic {} was made anew", topic.name)));
        }
        let mut wanted = Vec::new();
        for entry in &entries {
            match entry.incoming {
                Incoming::Skipped(why) => self.skip(&entry.fetched, why),
                _ => wanted.push(entry),
            }
        }
        if wanted.is_empty() {
            self.log.check()?;
        }
        for alike in wanted.chunk_by(|one, next| next.incoming.may_follow(&one.incoming)) {
            self.publish(alike)?;
        }
        let ends: BTreeMap<i32, i64> = entries.iter().map(|it| (it.fetched.partition, it.fetched.offset + 1)).collect();
        self.advance(ends)?;
        self.advance(positions?)
    }

    fn skip(&self, Fetched { partition, offset, .. }: &Fetched, why: &str) {
        let mut figures = self.bridge.status.figures();
        figures.skipped += 1;
        if figures.skipped.is_power_of_two() {
            tracing::info!(
                "offset {offset} of partition {partition} is skipped, since {why} ({} so far)",
                figures.skipped
            );
        }
    }

    /// The bus takes all of a batch or none. Halving a refused one finds the record at fault, or the first that is no repeat.
    fn publish(&mut self, alike: &[&Entry]) -> Result<(), Error> {
        let is_running =
            |entry: &&Entry| self.partitions.get(&entry.fetched.partition).is_some_and(|it| !it.is_stopped);
        let entries: Vec<&Entry> = alike.iter().copied().filter(is_running).collect();
        let body = || format!("[{}]", entries.iter().filter_map(|it| it.incoming.json()).collect::<Vec<_>>().join(","));
        let verdict = match entries.first().map(|first| &first.incoming) {
            Some(Incoming::Event(_)) => self.log.publish("application/json", &body())?,
            Some(Incoming::CloudEvent(_) | Incoming::Uncorrelated(_)) => {
                self.log.publish("application/cloudevents-batch+json", &body())?
            }
            Some(Incoming::Unreadable(why)) => Verdict::Refused(why.clone()),
            Some(Incoming::Skipped(_)) | None => Verdict::Accepted,
        };
        match (verdict, &entries[..]) {
            (Verdict::Accepted, _) => Ok(()),
            (Verdict::Refused(why), [entry]) => self.refuse(&entry.fetched, &why, false),
            (Verdict::Forbidden(why), [entry]) => self.refuse(&entry.fetched, &why, true),
            _ => {
                let (earlier, later) = entries.split_at(entries.len() / 2);
                self.publish(earlier)?;
                self.publish(later)
            }
        }
    }

    fn refuse(&mut self, fetched: &Fetched, why: &str, is_forbidden: bool) -> Result<(), Error> {
        let (bridge, partition, offset) = (self.bridge, fetched.partition, fetched.offset);
        bridge.status.figures().refused += 1;
        let refusal =
            format!("the bus refuses offset {offset} of partition {partition} of {}: {why}", bridge.topic.name);
        let help = match &mut self.dead_letters {
            _ if is_forbidden => "restart the bridge with a token that allows it".to_owned(),
            None => "remove the cause and restart the bridge, or give it --dead-letters TOPIC".to_owned(),
            Some(dead_letters) => match dead_letters.send(bridge, fetched, why)? {
                Verdict::Refused(why) | Verdict::Forbidden(why) => {
                    format!("the topic {} refuses it too: {why}", dead_letters.topic)
                }
                Verdict::Accepted => {
                    tracing::warn!("{refusal}; it is now in the topic {}", dead_letters.topic);
                    return Ok(());
                }
            },
        };
        self.advance([(partition, offset)])?;
        self.partitions.entry(partition).and_modify(|progress| progress.is_stopped = true);
        bridge.status.fail(Part::Partition(partition), &format!("{refusal}; the partition is stopped; {help}"));
        self.group.pause(partition)
    }

    /// Notes that partitions are done up to these offsets, unless they are stopped.
    fn advance(&mut self, offsets: impl IntoIterator<Item = (i32, i64)>) -> Result<(), Error> {
        for (partition, next) in offsets {
            if let Some(progress) = self.partitions.get_mut(&partition).filter(|it| !it.is_stopped && it.next < next) {
                progress.next = next;
                self.store(partition)?;
            }
        }
        Ok(())
    }

    fn store(&mut self, partition: i32) -> Result<(), Error> {
        let Progress { first, next, .. } = self.partitions[&partition];
        let bookmark = Bookmark { topic_id: self.route.topic_id.map(str::to_owned), first, receipt: self.log.newest };
        self.bridge.status.advance(partition, next);
        self.bookmarks.insert(partition, Data::of(&bookmark).as_str().to_owned());
        self.group.store(partition, next, &self.bookmarks[&partition])
    }

    fn assign(&mut self, partitions: &[i32]) -> Result<(), Error> {
        let Bridge { topic, status, .. } = self.bridge;
        let mut committed = self.group.committed(partitions)?;
        for (partition, (_, text)) in committed.iter_mut().filter(|(_, (_, text))| text.is_empty()) {
            *text = self.bookmarks.get(partition).cloned().unwrap_or_default();
        }
        let (beginnings, ends) = (topic.beginnings(partitions)?, topic.ends(partitions)?);
        for &partition in partitions {
            let assigned = Assigned {
                partition,
                topic_id: self.route.topic_id,
                offsets: beginnings[&partition]..ends[&partition],
                committed: committed.remove(&partition),
            };
            self.partitions.insert(partition, assigned.start(self.bridge, &mut self.log)?);
        }
        self.group.assign(partitions.iter().map(|partition| (*partition, self.partitions[partition].next)))?;
        status.keep_partitions(|partition| self.partitions.contains_key(&partition));
        tracing::info!("this instance reads the partitions {:?}", self.partitions.keys());
        partitions.iter().try_for_each(|partition| self.store(*partition))
    }

    fn revoke(&mut self, partitions: &[i32]) -> Result<(), Error> {
        for partition in partitions {
            self.partitions.remove(partition);
            self.bridge.status.recover(Part::Partition(*partition));
        }
        self.group.revoke(partitions)
    }
}
