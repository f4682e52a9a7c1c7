//! Remembers which line of a script sent an event, for reports of failures.

use std::{cell::RefCell, collections::BTreeMap};

use dacapo_core::{Data, Event, EventType, Key, digest::digest_of};

thread_local! {
    /// Source lines by the digest of the event that they sent. Each run has one thread, and other runs execute in parallel.
    static LINES: RefCell<BTreeMap<u64, String>> = const { RefCell::new(BTreeMap::new()) };
}

/// Gives access to the source lines that sent events, in the run of this thread.
#[derive(Debug, Clone, Default)]
pub struct SentFrom(());

fn digest(event_type: &EventType, key: &Key, data: &Data, cause: &str) -> u64 {
    digest_of(0, &(event_type, key, data.as_str(), cause))
}

/// Records the line that sent an event. Two lines may send the same event. The `cause` tells them apart: it is the id of the
/// handled event, or the correlation of the request.
pub(super) fn record(event_type: &EventType, key: &Key, data: &Data, cause: &str, line: &str) {
    // The entry without a cause is the fallback for an event whose cause matches none.
    let entries = [cause, ""].map(|cause| (digest(event_type, key, data, cause), line.to_owned()));
    LINES.with_borrow_mut(|lines| lines.extend(entries));
}

impl SentFrom {
    /// Forgets all lines. Call it when another run begins.
    pub fn clear(&self) {
        LINES.take();
    }

    /// Appends the line that sent an event to a description of that event.
    pub fn told(&self, event: &Event, what: String) -> String {
        let cause = event.causation.as_ref().map_or(event.correlation.as_str(), |cause| cause.as_str());
        let digests = [cause, ""].map(|cause| digest(&event.event_type, &event.key, &event.data, cause));
        match LINES.with_borrow(|lines| digests.iter().find_map(|digest| lines.get(digest)).cloned()) {
            Some(line) => format!("{what}; sent at {line}"),
            None => what,
        }
    }
}
