//! Whole keys that are read for a handler.

use std::sync::atomic::{AtomicUsize, Ordering};

use tracing::{Level, Metadata, Subscriber, span};

use super::*;
use crate::instance::{Waiter, queries::EVENTS_MAX};

/// Counts the warnings that are logged.
#[derive(Default)]
struct Warnings(AtomicUsize);

impl Subscriber for Warnings {
    fn enabled(&self, _: &Metadata<'_>) -> bool {
        true
    }

    fn event(&self, event: &tracing::Event<'_>) {
        self.0.fetch_add(usize::from(*event.metadata().level() == Level::WARN), Ordering::Relaxed);
    }

    fn new_span(&self, _: &span::Attributes<'_>) -> span::Id {
        span::Id::from_u64(1)
    }

    fn record(&self, _: &span::Id, _: &span::Record<'_>) {}

    fn record_follows_from(&self, _: &span::Id, _: &span::Id) {}

    fn enter(&self, _: &span::Id) {}

    fn exit(&self, _: &span::Id) {}
}

#[test]
fn a_warning_is_logged_only_if_the_newest_events_of_a_key_are_left_out() {
    for (events, more, is_done, expected) in
        [(EVENTS_MAX, true, true, 1), (EVENTS_MAX, false, true, 0), (1, true, false, 0)]
    {
        let (mut rig, key, warnings) = (Rig::ready(), Key::of("a"), Arc::new(Warnings::default()));
        let events = vec![rig.put("a", 1); events];
        let page = Events { request: 0, events, heads: Vec::new(), position: rig.end(), more };
        rig.instance.query(&key, Waiter::Request(1));
        tracing::subscriber::with_default(Arc::clone(&warnings), || rig.instance.queried(&key, &page));
        assert_eq!(rig.instance.queries.read(&key).is_some(), is_done);
        assert_eq!(warnings.0.load(Ordering::Relaxed), expected);
    }
}
