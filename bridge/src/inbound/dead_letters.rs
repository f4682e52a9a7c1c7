//! The topic for records that the bus refuses.

use tokio::time::timeout;

use super::{log::Verdict, retrying};
use crate::{
    Bridge, Error,
    bridge::TICK,
    kafka::{FetchedRecord, Outcome, Producer, Record, Topic},
    status::Part,
};

pub(super) struct DeadLetters {
    pub(super) topic: String,
    producer: Producer<()>,
}

impl DeadLetters {
    pub(super) fn open(bridge: &Bridge, topic: &str) -> Result<Self, Error> {
        if topic == bridge.topic.name {
            return Err(Error::Usage(format!("refused records would be read again from {topic}; name another topic")));
        }
        Topic::open(&bridge.settings, topic)?;
        Ok(Self { topic: topic.to_owned(), producer: Producer::new(&bridge.settings, topic)? })
    }

    /// Sends the record unchanged, with headers for its origin and the reason, and waits for the broker.
    pub(super) fn send(&mut self, bridge: &Bridge, fetched: &FetchedRecord, reason: &str) -> Result<Verdict, Error> {
        let mut record = fetched.record.clone();
        record.add_header("dacapo_reason", reason);
        record.add_header("dacapo_record", format!("{}/{}/{}", bridge.topic.name, fetched.partition, fetched.offset));
        retrying(bridge, Part::Producer, || match self.attempt(bridge, &record)? {
            Outcome::Acknowledged => Ok(Verdict::Accepted),
            Outcome::Refused(why) => Ok(Verdict::Refused(why)),
            Outcome::Failed(why) => Err(Error::Unavailable(format!("cannot write to {}: {why}", self.topic))),
        })
    }

    fn attempt(&mut self, bridge: &Bridge, record: &Record) -> Result<Outcome, Error> {
        self.producer.send_unordered(record, ());
        loop {
            let report = bridge.runtime.block_on(async { timeout(TICK, self.producer.next_report()).await });
            match (report, self.producer.renew_if_broken()?) {
                (_, Some(why)) => return Ok(Outcome::Failed(why)),
                (Ok(report), None) => return Ok(report.outcome),
                (Err(_), None) => bridge.check_running()?,
            }
        }
    }
}
