//! Reads ranges of offsets. It joins no group, and commits nothing.

use std::{ops::Range, time::Duration};

use rdkafka::{
    Offset,
    consumer::{BaseConsumer, Consumer as _},
    error::{KafkaError, RDKafkaErrorCode as Code},
};

use super::{FetchedRecord, context::Context};
use crate::{Bridge, Error, bridge::TICK};

/// A read fails if no record arrives for this long.
const SILENCE_MAX: Duration = Duration::from_secs(30);

pub(crate) struct Reader<'a> {
    bridge: &'a Bridge,
    client: BaseConsumer<Context>,
}

impl<'a> Reader<'a> {
    pub(crate) fn new(bridge: &'a Bridge) -> Result<Self, Error> {
        let settings = &bridge.settings;
        let mut config = settings.config();
        // librdkafka assigns partitions only to a client that names a group.
        config.set("group.id", bridge.group()).set("enable.auto.commit", "false");
        // A fetch that waits at the end of one partition delays the next.
        config.set("enable.partition.eof", "true").set("fetch.wait.max.ms", "10");
        let client = config.create_with_context(Context::new(settings, ()));
        Ok(Self { bridge, client: client.map_err(|error| settings.unusable(&error))? })
    }

    /// Passes each record in `offsets` to the callback. Compaction and transactions leave gaps, also at the end.
    pub(crate) fn read(
        &self,
        partition: i32,
        offsets: Range<i64>,
        mut on_record: impl FnMut(FetchedRecord) -> Result<(), Error>,
    ) -> Result<(), Error> {
        let topic = &self.bridge.topic;
        let failure = |why: String| format!("cannot read partition {partition} of {}: {why}", topic.name);
        let start = topic.list([(partition, Offset::Offset(offsets.start))]);
        self.client.assign(&start).map_err(|error| Error::Unavailable(failure(error.to_string())))?;
        let (mut next, mut last_read) = (offsets.start, self.bridge.now());
        while next < offsets.end {
            self.bridge.check_running()?;
            match self.client.poll(TICK) {
                Some(Ok(message)) => {
                    let fetched = FetchedRecord::from_message(&message);
                    (next, last_read) = (fetched.offset + 1, self.bridge.now());
                    if offsets.contains(&fetched.offset) {
                        on_record(fetched)?;
                    }
                }
                // The partition has no more records, so the rest of the range is a gap.
                Some(Err(KafkaError::PartitionEOF(ended))) if ended == partition => break,
                Some(Err(KafkaError::MessageConsumption(code))) if is_permanent(code) => {
                    return Err(Error::Failed(failure(code.to_string())));
                }
                _ if self.bridge.now().since(last_read) > SILENCE_MAX => {
                    let why = self.client.context().last_error().map(|complaint| complaint.text);
                    return Err(Error::Unavailable(failure(why.unwrap_or("Kafka does not respond".to_owned()))));
                }
                // Nothing has arrived yet, or librdkafka recovers from the error by itself.
                _ => {}
            }
        }
        Ok(())
    }
}

fn is_permanent(code: Code) -> bool {
    code == Code::TopicAuthorizationFailed || loses_records(code)
}

/// After these errors librdkafka skips records that it could not read, or stops fetching.
pub(super) fn loses_records(code: Code) -> bool {
    matches!(
        code,
        Code::AutoOffsetReset | Code::LogTruncation | Code::BadMessage | Code::BadCompression | Code::NotImplemented
    )
}
