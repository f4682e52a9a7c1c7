//! What the services of a test's thread log.

use std::{
    fmt,
    sync::{Arc, Mutex},
};

use tracing::{
    Event, Level, Metadata, Subscriber,
    field::Field,
    span::{Attributes, Id, Record},
    subscriber::DefaultGuard,
};

pub(super) struct Log {
    lines: Lines,
    _default: DefaultGuard,
}

impl Log {
    pub(super) fn begin() -> Self {
        let lines = Lines::default();
        Self { _default: tracing::subscriber::set_default(lines.clone()), lines }
    }

    pub(super) fn has(&self, words: &str) -> bool {
        self.lines.0.lock().expect("is not poisoned").iter().any(|line| line.contains(words))
    }
}

/// Keeps warnings and errors.
#[derive(Clone, Default)]
struct Lines(Arc<Mutex<Vec<String>>>);

impl Subscriber for Lines {
    fn enabled(&self, metadata: &Metadata<'_>) -> bool {
        *metadata.level() <= Level::WARN
    }

    fn event(&self, event: &Event<'_>) {
        let mut lines = self.0.lock().expect("is not poisoned");
        event.record(&mut |_: &Field, value: &dyn fmt::Debug| lines.push(format!("{value:?}")));
    }

    fn new_span(&self, _: &Attributes<'_>) -> Id {
        Id::from_u64(1)
    }

    fn record(&self, _: &Id, _: &Record<'_>) {}

    fn record_follows_from(&self, _: &Id, _: &Id) {}

    fn enter(&self, _: &Id) {}

    fn exit(&self, _: &Id) {}
}
