//! Encodes a write as the arguments of one call, in the order in which `sql::writes` takes them.
//!
//! What can be checked within a commit is checked here. What needs the log is checked by the stored function.

use std::{
    borrow::Cow,
    collections::BTreeMap,
    sync::{Arc, PoisonError},
};

use dacapo_core::{
    Event, EventId, EventType, InstanceName, Key, Position, Version, digest,
    personal::{self, Change, Expiry, Value, annex::Lifetime},
    store::{Commit, Completion, Ended, LaneChange, StoreError},
};
use serde::Serialize;
use tokio_postgres::types::ToSql;

use super::{
    Log, Purpose,
    connect::Request,
    line::Line,
    read::distinct,
    sql::{Argument, Function, writes},
    timers::TimerRow,
};
use crate::{
    cluster::{Acknowledged, Row, Sight, Written},
    sqlite::chained,
};

impl Log {
    pub(super) async fn write(&self, seen: &Row, next: Row, commit: &Commit) -> Result<Written, StoreError> {
        // A write without events does not need the hash.
        let hash = if commit.events.is_empty() { Some([0; 32]) } else { self.hash_at(seen).await? };
        let Some(hash) = hash else { return Ok(Written::TooLate) };
        let heads = heads(seen.end.position, &commit.events)?;
        let stored: Vec<_> = commit.events.iter().map(|event| personal::stored(event)).collect();
        let timers = Box::pin(self.timer_rows(commit)).await?;
        if stored.iter().any(|event| personal::has_annex(event)) {
            Box::pin(self.allow_annexes()).await?;
        }
        let mut arguments = Arguments::default();
        for row in [seen, &next] {
            arguments.push(numbers(row)).push(vec![row.leader.clone(), row.lost.as_ref().map(json)]);
        }
        let new_keys = commit.events.iter().filter(|event| event.version == Version(1)).count();
        arguments.push(new_keys as i64);
        arguments.push(distinct(commit.events.iter().map(|event| &event.correlation)));
        arguments.events(&commit.events, &stored, hash).heads(&heads).completions(&commit.completions);
        arguments.services(commit).lanes(&commit.lanes).push(personal_rows(&commit.events));
        let function: &Function = if timers.is_empty() {
            &writes::WRITE
        } else {
            arguments.timers(&timers);
            &writes::WRITE_WITH_TIMERS
        };
        let borrowed: Vec<_> = arguments.0.iter().map(|argument| &**argument as Argument<'_>).collect();
        self.change(function, &borrowed).await
    }

    pub(super) async fn halt(&self, seen: &Row, lost: Acknowledged) -> Result<Written, StoreError> {
        let known = [lost.tenure.term.0, lost.tenure.holder, lost.extent.commits].map(u64::cast_signed).to_vec();
        self.change(&writes::HALT, &[&numbers(seen), &known, &json(&lost)]).await
    }

    async fn change(&self, function: &Function, arguments: &[Argument<'_>]) -> Result<Written, StoreError> {
        let (sql, arguments) = function.call(&self.address.schema(), arguments);
        let reply = self.hosts.send(Sight::End, Purpose::Lead, Request::Statement(&sql, &arguments)).await?;
        if reply.rows.is_empty() {
            return Ok(Written::TooLate);
        }
        let lead = Line::decode(reply.rows.first())?;
        *self.written.lock().unwrap_or_else(PoisonError::into_inner) = Some((lead.row()?, lead.hash()?));
        Ok(reply.warning.map_or(Written::Acknowledged, Written::Warned))
    }

    /// The hash at the end of `seen`. `None` if the row has changed since.
    async fn hash_at(&self, seen: &Row) -> Result<Option<[u8; 32]>, StoreError> {
        if let Some((row, hash)) = &*self.written.lock().unwrap_or_else(PoisonError::into_inner)
            && row == seen
        {
            return Ok(Some(*hash));
        }
        let now = self.lead(Sight::End).await?;
        Ok((now.row == *seen).then_some(now.hash))
    }
}

fn numbers(row: &Row) -> Vec<i64> {
    let Row { tenure, writes, end, shown, generation, leader: _, lost: _ } = row;
    [tenure.term.0, tenure.holder, *writes, end.commits, end.position.0, shown.commits, shown.position.0, *generation]
        .map(u64::cast_signed)
        .to_vec()
}

fn json(value: &impl Serialize) -> String {
    serde_json::to_string(value).expect("names and numbers are always JSON")
}

/// JSON with the personal values of these events, and with the names that they forget before which position.
fn personal_rows(events: &[Arc<Event>]) -> Option<String> {
    let expiring = |lifetime: Lifetime| Key::of(format!("{}{}", writes::EXPIRING, lifetime.part()));
    let (mut values, mut forgotten) = (Vec::new(), Vec::new());
    for event in events {
        for Value { part, about, salted, .. } in personal::rows(event) {
            let about: Vec<Key> = about.iter().cloned().chain(Lifetime::of_part(part).map(expiring)).collect();
            values.push(serde_json::json!({"place": event.position, "part": part, "salted": salted, "about": about}));
        }
        if let Some(expiry) = Expiry::of(event) {
            forgotten.extend(Lifetime::ALL.map(|lifetime| (expiring(lifetime), expiry.through(lifetime).next())));
        }
        if let Some(change) = Change::of(event) {
            forgotten.extend(change.forgotten_names().into_iter().map(|person| (person, event.position)));
        }
    }
    (values.len() + forgotten.len() > 0).then(|| json(&serde_json::json!({"values": values, "forgotten": forgotten})))
}

/// What a commit adds to a key.
struct HeadUpdate<'a> {
    events: u64,
    last: &'a Event,
    by_type: BTreeMap<&'a EventType, Version>,
}

/// Checks the events' positions and versions, and returns one update for each key, sorted by key.
fn heads(mut end: Position, events: &[Arc<Event>]) -> Result<Vec<HeadUpdate<'_>>, StoreError> {
    let mut heads = BTreeMap::new();
    for event in events {
        let Event { position, id, key, version, event_type, .. } = &**event;
        end = end.next();
        if *position != end {
            return Err(StoreError::Violation(format!("event {id} has position {position}, the next one is {end}")));
        }
        let head = heads.entry(key.as_str()).or_insert(HeadUpdate { events: 0, last: event, by_type: BTreeMap::new() });
        if head.events > 0 && *version != head.last.version.next() {
            return Err(StoreError::Violation(format!("event {id} does not have the next version of {key}")));
        }
        (head.events, head.last) = (head.events + 1, event);
        head.by_type.insert(event_type, *version);
    }
    Ok(heads.into_values().collect())
}

#[derive(Default)]
struct Arguments<'a>(Vec<Box<dyn ToSql + Send + Sync + 'a>>);

impl<'a> Arguments<'a> {
    fn push(&mut self, value: impl ToSql + Send + Sync + 'a) -> &mut Self {
        self.0.push(Box::new(value));
        self
    }

    fn each<'b, T, V: ToSql + Send + Sync + 'a>(&mut self, items: &'b [T], value: impl FnMut(&'b T) -> V) -> &mut Self {
        self.push(items.iter().map(value).collect::<Vec<_>>())
    }

    /// `shown` are the events with their personal values, and `events` as they are stored. `hash` is that of the event before.
    fn events(&mut self, shown: &[Arc<Event>], events: &'a [Cow<'a, Event>], mut hash: [u8; 32]) -> &mut Self {
        self.each(events, |event| event.position.0 as i64)
            .each(events, |event| event.version.0 as i64)
            .each(events, |event| event.time.0 as i64)
            .each(events, |event| digest::checksum(event) as i64)
            .each(shown, |event| event.bytes() as i64)
            .each(events, |event| event.id.as_str())
            .each(events, |event| event.event_type.as_str())
            .each(events, |event| event.key.as_str())
            .each(events, |event| event.correlation.as_str())
            .each(events, |event| event.causation.as_ref().map(EventId::as_str))
            .each(events, |event| event.source.as_str())
            .each(events, |event| event.data.as_str())
            .each(events, |event| (!event.attributes.is_empty()).then(|| json(&event.attributes)))
            .each(events, |event| {
                hash = chained(&hash, event);
                hash.to_vec()
            })
    }

    fn heads(&mut self, heads: &[HeadUpdate<'a>]) -> &mut Self {
        self.each(heads, |head| head.events as i64)
            .each(heads, |head| head.last.version.0 as i64)
            .each(heads, |head| head.last.position.0 as i64)
            .each(heads, |head| head.last.key.as_str())
            .each(heads, |head| head.last.id.as_str())
            .each(heads, |head| json(&head.by_type))
    }

    fn completions(&mut self, all: &'a [Completion]) -> &mut Self {
        self.each(all, |completion| completion.position.0 as i64)
            .each(all, |completion| completion.version.0 as i64)
            .each(all, |completion| completion.epoch as i64)
            .each(all, |completion| i64::from(completion.attempt))
            .each(all, |completion| completion.time.0 as i64)
            .each(all, |completion| completion.ended == Ended::Skipped)
            .each(all, |completion| completion.key.as_str())
            .each(all, |completion| completion.service.as_str())
            .each(all, |completion| completion.instance.as_ref().map(InstanceName::as_str))
            // Passed as array literals, since the arrays within an SQL array must all have the same length.
            .each(all, |completion| format!("{{{}}}", json(&completion.produced).trim_matches(['[', ']'])))
    }

    fn services(&mut self, Commit { services, frontiers, .. }: &'a Commit) -> &mut Self {
        self.each(services, |service| service.name.as_str())
            .each(services, |service| json(&service.types))
            .each(frontiers, |(service, _)| service.as_str())
            .each(services, |service| service.frontier.0 as i64)
            .each(frontiers, |(_, frontier)| frontier.0 as i64)
    }

    fn timers(&mut self, rows: &'a [TimerRow]) -> &mut Self {
        self.each(rows, |row| row.timer.key.as_str())
            .each(rows, |row| row.timer.source.as_str())
            .each(rows, |row| row.timer.name.as_str())
            .each(rows, |row| row.due.map(|due| due.0 as i64))
            .each(rows, |row| row.position.0 as i64)
    }

    fn lanes(&mut self, changes: &'a [LaneChange]) -> &mut Self {
        let parts = changes.iter().map(|change| match change {
            LaneChange::Put(lane) => (lane.service.as_str(), lane.key.as_str(), Some(lane)),
            LaneChange::Remove { service, key } => (service.as_str(), key.as_str(), None),
        });
        let lanes: Vec<_> = parts.collect();
        self.each(&lanes, |(service, ..)| *service)
            .each(&lanes, |(_, key, _)| *key)
            .each(&lanes, |(.., lane)| lane.and_then(|lane| lane.parked.as_ref().map(json)))
            .each(&lanes, |(.., lane)| lane.map(|lane| lane.next_version.0 as i64))
            .each(&lanes, |(.., lane)| lane.map(|lane| i64::from(lane.failures)))
    }
}
