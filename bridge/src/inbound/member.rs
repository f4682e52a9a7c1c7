//! One membership in the consumer group, for one topic and one log.

use std::{
    collections::{BTreeMap, BTreeSet},
    convert::Infallible,
    thread,
    time::Duration,
};

use dacapo_core::Data;

use super::{
    NewLog,
    batch::{Batch, Entry},
    bookmark::{Bookmark, CommittedOffset, LastRecord},
    dead_letters::DeadLetters,
    log::{Log, Verdict},
    retrying,
    start::{Progress, StartFinder},
};
use crate::{
    Bridge, Error,
    bridge::TICK,
    kafka::{FetchedRecord, Group, Rebalance},
    mapping::incoming::{Incoming, Route},
    status::Part,
};

/// While the bus processes a batch of at least this many records, a thread prepares the next one.
const PREFETCH_MIN: usize = 50;

/// How often topic and log are checked while no record comes.
const IDLE_CHECK: Duration = Duration::from_secs(1);

pub(super) struct Member<'a> {
    bridge: &'a Bridge,
    dead_letters: Option<&'a mut DeadLetters>,
    group: &'a Group,
    route: Route<'a>,
    log: Log<'a>,
    new_log: NewLog,
    partitions: BTreeMap<i32, Progress>,
    /// The partitions that have had no leader since they were assigned.
    leaderless: BTreeSet<i32>,
    /// The last bookmark, which is the text beside a committed offset, that this process has stored for each partition.
    bookmarks: &'a mut BTreeMap<i32, Bookmark>,
}

impl Member<'_> {
    /// Joins once both sides respond, and leaves at the first error.
    pub(super) fn run(
        bridge: &Bridge,
        dead_letters: Option<&mut DeadLetters>,
        new_log: NewLog,
        bookmarks: &mut BTreeMap<i32, Bookmark>,
    ) -> Result<Infallible, Error> {
        let (log, topic) = (Log::new(bridge), &bridge.topic);
        log.check()?;
        let (topic_id, group) = (topic.id()?, Group::join(bridge)?);
        let route =
            Route { bus: &bridge.bus.name, topic: &topic.name, topic_id: topic_id.as_deref(), address: &topic.address };
        let mut member = Member {
            bridge,
            dead_letters,
            group: &group,
            route,
            log,
            new_log,
            partitions: BTreeMap::new(),
            leaderless: BTreeSet::new(),
            bookmarks,
        };
        let result = member.consume();
        for partition in member.partitions.into_keys() {
            bridge.status.recover(Part::Partition(partition));
        }
        group.leave();
        result
    }

    fn consume(&mut self) -> Result<Infallible, Error> {
        let (mut checked, mut was_assigned) = (self.bridge.now(), false);
        loop {
            self.bridge.check_running()?;
            let batch = Batch::poll(self.group, &self.route, TICK);
            let has_news = !batch.entries.is_empty() || batch.positions.is_err();
            if has_news || self.bridge.now().since(checked) >= IDLE_CHECK {
                self.process_backlog(batch)?;
                checked = self.bridge.now();
                if was_assigned {
                    self.bridge.status.recover(Part::Consumer);
                }
            }
            match self.group.pending_rebalance() {
                Some(Rebalance::Assign(partitions)) => {
                    self.assign(&partitions)?;
                    checked = self.bridge.now();
                    was_assigned = true;
                }
                Some(Rebalance::Revoke(partitions)) => self.revoke(&partitions)?,
                None if self.has_leader_returned() => self.resume()?,
                None => {}
            }
        }
    }

    /// Processes a batch, and those that wait behind it.
    fn process_backlog(&mut self, mut batch: Batch) -> Result<(), Error> {
        let (group, route) = (self.group, self.route);
        // Fetch the next batch meanwhile, unless this one is small or has failed, or the partitions are about to change.
        while batch.entries.len() >= PREFETCH_MIN
            && batch.positions.is_ok()
            && group.pending_rebalance().is_none()
            && !self.has_leader_returned()
        {
            batch = thread::scope(|scope| {
                let next = scope.spawn(|| Batch::poll(group, &route, Duration::ZERO));
                self.process_batch(batch).map(|()| next.join().expect("polling does not panic"))
            })?;
            self.bridge.status.recover(Part::Consumer);
            self.bridge.check_running()?;
        }
        self.process_batch(batch)
    }

    fn process_batch(&mut self, Batch { entries, positions }: Batch) -> Result<(), Error> {
        // A record does not carry its topic's id. If the id is unchanged after the fetch, it was the same during it.
        let topic = &self.bridge.topic;
        if retrying(self.bridge, Part::Topic, || topic.id())?.as_deref() != self.route.topic_id {
            return Err(Error::Unavailable(format!("the topic {} was made anew", topic.name)));
        }
        let mut wanted = Vec::new();
        for entry in &entries {
            match entry.incoming {
                Incoming::Skipped(why) => self.skip(&entry.fetched, why),
                _ => wanted.push(entry),
            }
        }
        // Publishing checks that the log is still the same. With nothing to publish, that is checked here.
        if wanted.is_empty() {
            self.log.check()?;
        }
        // Each run of records can be published in one request.
        for run in wanted.chunk_by(|one, next| next.incoming.may_follow(&one.incoming)) {
            self.publish(run)?;
        }
        let last_records: BTreeMap<i32, &FetchedRecord> =
            entries.iter().map(|it| (it.fetched.partition, &it.fetched)).collect();
        for (partition, last) in last_records {
            self.advance(partition, last.offset + 1, Some(LastRecord::new(last)))?;
        }
        // The consumer's positions may be beyond the last records, since some offsets have no record.
        for (partition, next) in positions? {
            let last = self.partitions.get(&partition).and_then(|progress| progress.last.clone());
            self.advance(partition, next, last)?;
        }
        Ok(())
    }

    fn skip(&self, FetchedRecord { partition, offset, .. }: &FetchedRecord, why: &str) {
        let mut figures = self.bridge.status.figures();
        figures.skipped += 1;
        if figures.skipped.is_power_of_two() {
            tracing::info!(
                "offset {offset} of partition {partition} is skipped, since {why} ({} so far)",
                figures.skipped
            );
        }
    }

    /// The bus accepts all of a batch or none. Halving a refused one finds the record at fault, or the first that is no duplicate.
    fn publish(&mut self, run: &[&Entry]) -> Result<(), Error> {
        let is_running =
            |entry: &&Entry| self.partitions.get(&entry.fetched.partition).is_some_and(|it| !it.is_stopped);
        let entries: Vec<&Entry> = run.iter().copied().filter(is_running).collect();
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
            (Verdict::Refused(why), [entry]) => self.handle_refused(&entry.fetched, &why, false),
            (Verdict::Forbidden(why), [entry]) => self.handle_refused(&entry.fetched, &why, true),
            _ => {
                let (earlier, later) = entries.split_at(entries.len() / 2);
                self.publish(earlier)?;
                self.publish(later)
            }
        }
    }

    /// Sends a refused record to the dead letters if possible, and otherwise stops its partition.
    fn handle_refused(&mut self, fetched: &FetchedRecord, why: &str, is_forbidden: bool) -> Result<(), Error> {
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
        self.advance(partition, offset, None)?;
        self.partitions.entry(partition).and_modify(|progress| progress.is_stopped = true);
        bridge.status.fail(Part::Partition(partition), &format!("{refusal}; the partition is stopped; {help}"));
        self.group.pause(partition)
    }

    /// Records that a partition is done up to this offset, unless it is stopped.
    fn advance(&mut self, partition: i32, next: i64, last: Option<LastRecord>) -> Result<(), Error> {
        if let Some(progress) = self.partitions.get_mut(&partition).filter(|it| !it.is_stopped && it.next < next) {
            (progress.next, progress.last) = (next, last);
            self.store_offset(partition)?;
        }
        Ok(())
    }

    fn store_offset(&mut self, partition: i32) -> Result<(), Error> {
        let progress = &self.partitions[&partition];
        let bookmark = Bookmark {
            topic_id: self.route.topic_id.map(str::to_owned),
            first: progress.first,
            receipt: self.log.newest,
            oldest: self.log.oldest()?,
            last: progress.last.clone(),
        };
        let text = Data::of(&bookmark);
        self.bridge.status.advance(partition, progress.next);
        self.bookmarks.insert(partition, bookmark);
        self.group.store_offset(partition, progress.next, text.as_str())
    }

    fn assign(&mut self, partitions: &[i32]) -> Result<(), Error> {
        let started = self.find_starts(partitions)?;
        let next = |partition: i32| self.partitions.get(&partition).map_or(0, |progress| progress.next);
        self.group.assign(partitions.iter().map(|partition| (*partition, next(*partition))))?;
        for &partition in partitions {
            if started.contains(&partition) {
                self.store_offset(partition)?;
            } else {
                self.leaderless.insert(partition);
                self.group.pause(partition)?;
            }
        }
        self.bridge.status.retain_partitions(|partition| self.partitions.contains_key(&partition));
        Ok(())
    }

    /// Whether a partition that was assigned without a leader has one now.
    fn has_leader_returned(&self) -> bool {
        !self.leaderless.is_subset(&self.bridge.topic.known_partitions().leaderless)
    }

    fn resume(&mut self) -> Result<(), Error> {
        let waiting: Vec<i32> = self.leaderless.iter().copied().collect();
        for partition in self.find_starts(&waiting)? {
            self.leaderless.remove(&partition);
            self.group.resume(partition, self.partitions[&partition].next)?;
            self.store_offset(partition)?;
        }
        Ok(())
    }

    /// Finds the offsets at which these partitions continue. Skips those without a leader, and returns the others.
    fn find_starts(&mut self, partitions: &[i32]) -> Result<Vec<i32>, Error> {
        let topic = &self.bridge.topic;
        let known = topic.partitions()?;
        let usable: Vec<i32> = partitions.iter().copied().filter(|it| !known.leaderless.contains(it)).collect();
        let mut to_check = usable.clone();
        if self.new_log == NewLog::Refuse {
            // An instance must refuse even if its own partitions have had no record yet.
            to_check.extend(known.all().into_iter().filter(|partition| !usable.contains(partition)));
        }
        let mut committed = BTreeMap::new();
        for (partition, (next, text)) in self.group.committed(&to_check)? {
            committed.insert(partition, CommittedOffset::read(next, &text, self.bookmarks.get(&partition)));
        }
        let mut is_same_log = true;
        for CommittedOffset { bookmark, .. } in committed.values() {
            is_same_log &= self.log.recognise(bookmark)?;
        }
        if !is_same_log {
            self.handle_new_log()?;
        }
        let mut starts = StartFinder::new(self.bridge, self.route.topic_id)?;
        for (partition, offsets) in topic.ranges(&usable)? {
            let progress = starts.find(partition, offsets, committed.remove(&partition), &mut self.log)?;
            self.partitions.insert(partition, progress);
        }
        tracing::info!("this instance reads the partitions {:?}", self.partitions.keys());
        Ok(usable)
    }

    fn handle_new_log(&self) -> Result<(), Error> {
        let (topic, group) = (self.route.topic, self.bridge.group());
        let why = format!("the bus does not have the log that the group {group} has written to");
        if self.new_log == NewLog::Refuse {
            return Err(Error::Usage(format!(
                "the topic {topic} is not replayed into a new log: {why}; restore its backup, or run this once with \
                 --replay-into-new-log"
            )));
        }
        tracing::warn!(
            "about to replay the topic {topic} into a new log: {why}; services will handle again each record that it lacks"
        );
        Ok(())
    }

    fn revoke(&mut self, partitions: &[i32]) -> Result<(), Error> {
        for partition in partitions {
            self.partitions.remove(partition);
            self.leaderless.remove(partition);
            self.bridge.status.recover(Part::Partition(*partition));
        }
        self.group.revoke(partitions)
    }
}
