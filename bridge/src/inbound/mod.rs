//! From Kafka to the bus: a consumer that publishes the topic's records, and commits their offsets once the bus has them.
//!
//! * **Exactly once** needs no fencing. A record always gets the same id, so a repeat is a duplicate.
//! * **Order.** Every instance publishes a partition without gaps from a committed offset, one batch after the other. So even
//!   an instance that has lost the partition can only add the record that is next.
//! * **Before each batch** it makes sure that topic and log are still the same. Otherwise, and after any error that lasts, it
//!   leaves the group, and begins again from what was committed.
//! * **A partition without a leader** is assigned but paused, until the brokers can say at which offset it continues.
//! * **Memory** is two batches, and what librdkafka fetches ahead.

mod batch;
mod bookmark;
mod dead_letters;
mod log;
mod member;
mod start;

use std::{collections::BTreeMap, convert::Infallible, net::SocketAddr, time::Duration};

use self::{dead_letters::DeadLetters, member::Member};
use crate::{
    Bridge, Error,
    status::{Direction, Part},
};

/// An instance keeps its partitions for this long while it cannot continue. It is well below `max.poll.interval.ms`.
const RETRY_TIMEOUT: Duration = Duration::from_secs(60);

/// Each join rebalances the whole group. So while joins keep failing, the number of pauses before each doubles, up to this.
const PAUSES_MAX: u32 = 64;

/// What a bridge does if the bus's log is not the one that its consumer group has written to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum NewLog {
    /// It logs a warning, and reads the topic again.
    Replay,
    /// It ends, and leaves the log and the group's offsets as they are.
    Refuse,
}

/// Runs until it is interrupted, or the bus refuses its token. Refused records go to the topic `dead_letters`, or else stop
/// their partition. `http` is for health and metrics.
pub fn bring_in(
    bridge: &Bridge,
    dead_letters: Option<&str>,
    new_log: NewLog,
    http: Option<SocketAddr>,
) -> Result<Infallible, Error> {
    let mut dead_letters = dead_letters.map(|topic| DeadLetters::open(bridge, topic)).transpose()?;
    bridge.monitor(Direction::In, http)?;
    tracing::info!("reading the topic {} in the group {}", bridge.topic.name, bridge.group());
    let started = bridge.now();
    let mut pauses = 1;
    // The last metadata that this process has committed for each partition. It outlives a membership.
    let mut bookmarks = BTreeMap::new();
    loop {
        let joined = bridge.now();
        match Member::run(bridge, dead_letters.as_mut(), new_log, &mut bookmarks) {
            // A denial soon after the start ends the bridge. A later one is retried.
            Err(denied @ Error::Denied(_)) if bridge.now().since(started) < RETRY_TIMEOUT => return Err(denied),
            Err(Error::Unavailable(why) | Error::Denied(why)) => bridge.status.fail(Part::Consumer, &why),
            Err(error) => return Err(error),
        }
        let failed_soon = bridge.now().since(joined) < RETRY_TIMEOUT;
        pauses = if failed_soon { (2 * pauses).min(PAUSES_MAX) } else { 1 };
        (0..pauses).try_for_each(|_| bridge.pause())?;
    }
}

/// Retries while a part is unavailable, for at most `RETRY_TIMEOUT`.
fn retrying<T>(bridge: &Bridge, part: Part, mut attempt: impl FnMut() -> Result<T, Error>) -> Result<T, Error> {
    let since = bridge.now();
    loop {
        match attempt() {
            Err(Error::Unavailable(why)) if bridge.now().since(since) < RETRY_TIMEOUT => bridge.status.fail(part, &why),
            result => return result.inspect(|_| bridge.status.recover(part)),
        }
        bridge.pause()?;
    }
}
