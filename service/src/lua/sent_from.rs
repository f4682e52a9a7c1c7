//! Remembers which line of a script sent an event, for reports of failures.

use std::{cell::RefCell, collections::BTreeMap};

use dacapo_core::{Data, Event, EventType, Key, digest::digest_of};

thread_local! {
    /// Lines by the digest of what they sent. A run has one thread, and other runs go on beside it.
    static LINES: RefCell<BTreeMap<u64, String>> = const { RefCell::new(BTreeMap::new()) };
}

/// Lines by what they sent, in the run of this thread.
#[derive(Debug, Clone, Default)]
pub struct SentFrom(());

fn digest(event_type: &EventType, key: &Key, data: &Data, cause: &str) -> u64 {
    digest_of(0, &(event_type, key, data.as_str(), cause))
}

/// Two lines may send the same. The `cause` tells them apart: the id of the handled event, or the correlation of the
/// request.
pub(super) fn note(event_type: &EventType, key: &Key, data: &Data, cause: &str, line: &str) {
    let entries = [cause, ""].map(|cause| (digest(event_type, key, data, cause), line.to_owned()));
    LINES.with_borrow_mut(|lines| lines.extend(entries));
}

impl SentFrom {
    /// Forgets everything: another run begins.
    pub fn clear(&self) {
        LINES.take();
    }

    /// What is said of an event, with the line that sent it.
    pub fn told(&self, event: &Event, what: String) -> String {
        let cause = event.causation.as_ref().map_or(event.correlation.as_str(), |cause| cause.as_str());
        let digests = [cause, ""].map(|cause| digest(&event.event_type, &event.key, &event.data, cause));
        match LINES.with_borrow(|lines| digests.iter().find_map(|digest| lines.get(digest)).cloned()) {
            Some(line) => format!("{what}; sent at {line}"),
            None => what,
        }
    }
}
