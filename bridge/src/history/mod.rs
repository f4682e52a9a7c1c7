//! Fills an empty bus from a topic that is the permanent copy of a log.
//!
//! * A partition has only each key's events in order, since lanes are independent. So all records are sorted on disk.
//! * Duplicates count once, and events that a restore took back are left out (`spool`).
//! * A copy has every position. Filling ends before the first that is missing, unless gaps are to be skipped.
//! * Each service of the log is registered without types. Types that it declares later count only from then on, so it folds
//!   the history, and does not handle it again.

pub(crate) mod retention;
mod spool;

use dacapo_core::{Event, InstanceName, Position, ServiceName, store::Query};
use dacapo_service::{Method, driver::link::Link};
use serde::Serialize;
use serde_json::Value;

use self::spool::Spool;
use crate::{
    Bridge, Error,
    kafka::Reader,
    mapping::{self, original},
};

/// A batch ends at this many events or bytes.
const BATCH_EVENTS: usize = 500;
const BATCH_BYTES: usize = 1 << 20;

/// A summary of what the topic held.
#[derive(Debug, Default, Serialize)]
#[non_exhaustive]
pub struct Filled {
    /// All records.
    pub records: u64,
    /// The records that do not belong to this bus's copy.
    pub foreign: u64,
    /// The records that are duplicates of an earlier one.
    pub repeats: u64,
    /// Events that a restore has taken back.
    pub taken_back: u64,
    /// Positions that were skipped, since the topic lacks them.
    pub missing: u64,
    /// Offsets that Kafka has deleted from the beginnings of the partitions.
    pub deleted: u64,
    /// The services that were registered.
    pub services: Vec<ServiceName>,
}

/// Gives the log's events to `publish` in batches, in their order. It can be interrupted, and repeated.
pub fn fill(
    bridge: &Bridge,
    skips_gaps: bool,
    mut publish: impl FnMut(&[Event]) -> Result<(), Error>,
) -> Result<Filled, Error> {
    check_no_service(bridge)?;
    let mut filled = Filled::default();
    let mut spool = read_topic(bridge, &mut filled)?;
    filled.foreign += spool.keep_one_log()?;
    filled.repeats += spool.drop_moved()?;
    filled.taken_back = spool.drop_taken_back()?;
    check_empty(bridge, &spool)?;
    let mut position = Position::ZERO;
    loop {
        bridge.check_running()?;
        let mut batch = spool.next_batch(position, BATCH_EVENTS, BATCH_BYTES)?;
        let (Some(first), Some(last)) = (batch.first(), batch.last()) else { return Ok(filled) };
        filled.missing += first.position.0 - position.0 - 1;
        if filled.missing > 0 && !skips_gaps {
            let help = match filled.deleted {
                0 => {
                    "run this again once `bridge out` has caught up or sent everything under a new --service".to_owned()
                }
                deleted => format!("Kafka has deleted {deleted} of its offsets, so restore a backup"),
            };
            return Err(Error::Failed(format!(
                "the topic lacks position {} of the log, so the bus has only the events and forgettings before it; \
                 {help}, or go on without the missing events with --skip-gaps",
                position.next()
            )));
        }
        position = last.position;
        for event in &mut batch {
            if let Some(service) = registered_service(event).filter(|service| *service != bridge.service()) {
                register(bridge, &service)?;
                filled.services.push(service);
            }
            // After a gap, the cause may be among the missing events, and is then left out.
            if let Some(cause) = event.causation.as_ref().filter(|_| filled.missing > 0)
                && !spool.contains(cause)?
            {
                event.causation = None;
            }
        }
        publish(&batch)?;
    }
}

/// Reads the topic up to its present end.
fn read_topic(bridge: &Bridge, filled: &mut Filled) -> Result<Spool, Error> {
    let (reader, spool, bus) = (Reader::new(bridge)?, Spool::new()?, bridge.bus.name.as_str());
    let partitions = bridge.topic.partitions()?;
    if let Some(problem) = partitions.problem(&bridge.topic.name) {
        return Err(Error::Unavailable(format!("{problem}, and a log needs all of them; check the brokers")));
    }
    if let Some(warning) = retention::warning(&bridge.topic) {
        tracing::warn!("{warning}");
    }
    for (partition, offsets) in bridge.topic.ranges(&partitions.all())? {
        filled.deleted += retention::report_deleted(&bridge.topic, partition, 0..offsets.start);
        if offsets.is_empty() {
            continue;
        }
        tracing::info!("reading partition {partition}, offsets {} to {}", offsets.start, offsets.end - 1);
        // Read until a fetch shows the partition's end. If given the end offset, the broker Tansu leaves out most of its last batch.
        reader.read(partition, offsets.start..i64::MAX, |fetched| {
            filled.records += 1;
            // A record belongs to the copy if it holds an original event, and was sent by this bus.
            match original::read(&fetched.record).filter(|_| mapping::sender(&fetched.record) == Some(bus)) {
                Some(original) => filled.repeats += u64::from(!spool.add(original.log, &original.event)?),
                None => filled.foreign += 1,
            }
            Ok(())
        })?;
    }
    if filled.foreign == filled.records {
        let topic = &bridge.topic.name;
        return Err(Error::Usage(format!(
            "the topic {topic} is no copy of the bus {bus}; one is written by `dacapo bridge out {topic} --bus-name {bus} \
             --all --personal`"
        )));
    }
    Ok(spool)
}

/// Refuses a bus with a service that takes any type. Those that an earlier attempt has registered take none.
fn check_no_service(bridge: &Bridge) -> Result<(), Error> {
    let listed: Value = bridge.wait_for(bridge.bus.client.call(Method::Get, &["v1", "services"], &Value::Null))??;
    match listed["services"].as_array().into_iter().flatten().find(|service| !service["types"][0].is_null()) {
        None => Ok(()),
        Some(service) => Err(Error::Usage(format!(
            "the service {} of this bus would handle the history again; fill a new store before any service connects",
            service["name"]
        ))),
    }
}

/// A bus counts as empty if its first and last events, apart from its own, are from an earlier attempt.
fn check_empty(bridge: &Bridge, spool: &Spool) -> Result<(), Error> {
    for newest_first in [false, true] {
        let mut query = Query { newest_first, ..Query::default() };
        let outermost = loop {
            let page = bridge.wait_for(bridge.bus.client.query(&query))??;
            let found = page.events.into_iter().find(|event| !event.key.is_reserved());
            if found.is_some() || page.next.is_none() {
                break found;
            }
            query.cursor = page.next;
        };
        if let Some(Event { id, .. }) = outermost
            && !spool.contains(&id)?
        {
            return Err(Error::Usage(format!("the bus is not empty: it has the event {id}; fill a new store")));
        }
    }
    Ok(())
}

/// The service that an event registers: the first event on a key `$service/NAME`.
fn registered_service(event: &Event) -> Option<ServiceName> {
    let name = event.key.as_str().strip_prefix("$service/").filter(|_| event.version.0 == 1)?;
    ServiceName::new(name).ok()
}

fn register(bridge: &Bridge, service: &ServiceName) -> Result<(), Error> {
    let hello = bridge.bus.hello(service.clone(), InstanceName::of("bridge-fill"), Vec::new());
    let joined = bridge.wait_for(Link::new(bridge.bus.connectors.clone()).join(hello, bridge.now()))?;
    let (session, _) =
        joined.map_err(|failure| Error::Failed(format!("cannot register {service}: {}", failure.why)))?;
    bridge.wait_for(session.leave())
}
