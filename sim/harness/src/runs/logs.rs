//! Captures what handlers and invariants log. A campaign shows none of it, because thousands of runs log the same lines.
//! When a single run is inspected, its lines are shown once, each with its time in the run and its host.

use std::{
    backtrace::{Backtrace, BacktraceStatus},
    cell::{Cell, RefCell},
    fmt::{self, Write as _},
};

use dacapo_core::{
    Timestamp,
    narrate::{self, StoryLine},
    readable::readable,
    trace::{Record, What},
    underway::{self, Begun},
};
use tracing::{
    Dispatch, Event, Metadata, Subscriber, dispatcher,
    field::{Field, Visit},
    span,
    subscriber::{DefaultGuard, NoSubscriber, set_default},
};

thread_local! {
    /// Collects the log of the next run; `None` if it is not wanted.
    static CAPTURE: RefCell<Option<Logged>> = const { RefCell::new(None) };
    /// The step and time of the record that the invariants are judging.
    static JUDGED: Cell<(u64, Timestamp)> = const { Cell::new((0, Timestamp::ZERO)) };
    /// The captured log, once its run is over.
    static FINISHED: RefCell<Option<Logged>> = const { RefCell::new(None) };
}

/// What a run logged apart from its trace.
#[derive(Debug, Default)]
pub struct Logged {
    /// The lines of handlers, each with the step before it.
    pub lines: Vec<StoryLine>,
    /// The backtrace of the first panic, if `RUST_BACKTRACE` asks for it.
    pub backtrace: Option<String>,
}

impl Logged {
    /// Merges the logged lines with the lines of `records`, by step. A record's line comes with that record.
    /// Unless `all` is set, only records of a program's output are included.
    pub fn among<'a>(&self, records: &'a [Record], all: bool) -> Vec<(StoryLine, Option<&'a Record>)> {
        let records = records.iter().filter(|record| all || matches!(record.what, What::Said { .. }));
        let mut lines: Vec<_> = records.map(|record| (narrate::line(record), Some(record))).collect();
        lines.extend(self.lines.iter().map(|line| (line.clone(), None)));
        lines.sort_by_key(|(line, _)| line.step);
        lines
    }
}

/// Calls `run`, and returns its result with the log of the first simulated run that it makes on this thread.
pub fn logged<T>(run: impl FnOnce() -> T) -> (T, Logged) {
    CAPTURE.set(Some(Logged::default()));
    let returned = run();
    CAPTURE.set(None);
    (returned, FINISHED.take().unwrap_or_default())
}

/// Captures the first panic's backtrace. Backtraces are slow and differ from call to call, so they are not part of a run.
pub(crate) fn panicked() {
    CAPTURE.with_borrow_mut(|wanted| {
        if let Some(Logged { backtrace: first @ None, .. }) = wanted {
            let backtrace = Backtrace::capture();
            *first = (backtrace.status() == BacktraceStatus::Captured).then(|| backtrace.to_string());
        }
    });
}

/// A guard for the duration of a run. It registers the run as in progress, and captures or discards its logs.
pub struct Noted {
    is_capturing: bool,
    _logs: DefaultGuard,
    _begun: Begun,
}

/// Marks the start of this seed's run on this thread.
pub fn begin(seed: u64) -> Noted {
    let is_capturing = CAPTURE.with(|wanted| wanted.borrow().is_some());
    let logs = if is_capturing { set_default(LineCollector::OfHandlers) } else { set_default(NoSubscriber::default()) };
    Noted { is_capturing, _logs: logs, _begun: underway::begin(seed) }
}

impl Drop for Noted {
    fn drop(&mut self) {
        if self.is_capturing {
            FINISHED.set(CAPTURE.take());
        }
    }
}

/// Keeps what the invariants of one run print, if its lines are wanted.
#[derive(Default)]
pub(crate) struct InvariantLog(Option<Dispatch>);

impl InvariantLog {
    pub(crate) fn if_wanted() -> Self {
        Self(CAPTURE.with_borrow(Option::is_some).then(|| Dispatch::new(LineCollector::OfInvariants)))
    }

    pub(crate) fn set_position(&self, step: u64, at: Timestamp) {
        if self.0.is_some() {
            JUDGED.set((step, at));
        }
    }

    pub(crate) fn capture<T>(&self, judge: impl FnOnce() -> T) -> T {
        match &self.0 {
            Some(lines) => dispatcher::with_default(lines, judge),
            None => judge(),
        }
    }

    /// Hands the captured lines over. A run of programs has no [`Noted`] that would do so.
    pub(crate) fn end(self) {
        if self.0.is_some()
            && underway::here().is_none()
            && let Some(logged) = CAPTURE.take()
        {
            FINISHED.set(Some(logged));
        }
    }
}

/// A `tracing` subscriber that captures the lines of users' code. What the server and the clients log is in the trace.
enum LineCollector {
    OfHandlers,
    OfInvariants,
}

impl LineCollector {
    /// Returns who is logging, with the current step and time.
    fn writer(&self) -> Option<(String, (u64, Timestamp))> {
        if matches!(self, Self::OfInvariants) {
            return Some(("invariant".to_owned(), JUDGED.get()));
        }
        let run = underway::here()?;
        Some((run.doing()?.host.to_string(), run.step()))
    }
}

impl Subscriber for LineCollector {
    fn enabled(&self, _: &Metadata<'_>) -> bool {
        true
    }

    fn new_span(&self, _: &span::Attributes<'_>) -> span::Id {
        span::Id::from_u64(1)
    }

    fn record(&self, _: &span::Id, _: &span::Record<'_>) {}

    fn record_follows_from(&self, _: &span::Id, _: &span::Id) {}

    fn event(&self, event: &Event<'_>) {
        // A call that is repeated only to check it has logged its lines already.
        let Some((node, (step, at))) = self.writer().filter(|_| !underway::is_repeating()) else { return };
        let mut text = Text(event.metadata().level().to_string());
        event.record(&mut text);
        let line = StoryLine { step, at_us: at.0, node, text: readable(&text.0).to_string() };
        CAPTURE.with(|wanted| {
            if let Some(Logged { lines, .. }) = &mut *wanted.borrow_mut() {
                lines.push(line);
            }
        });
    }

    fn enter(&self, _: &span::Id) {}

    fn exit(&self, _: &span::Id) {}
}

/// Formats a log event, such as `INFO sold seat=7`.
struct Text(String);

impl Visit for Text {
    fn record_debug(&mut self, field: &Field, value: &dyn fmt::Debug) {
        // Writing to a `String` cannot fail.
        let _ = match field.name() {
            "message" => write!(self.0, " {value:?}"),
            // A script's line already names its file.
            "script" => Ok(()),
            name => write!(self.0, " {name}={value:?}"),
        };
    }
}

#[cfg(test)]
mod tests {
    use dacapo_core::{
        EventType, InstanceName, Key, Timestamp,
        underway::{About, Doing},
    };

    use super::*;

    fn run(seat: u32) {
        let _noted = begin(7);
        underway::reach(12, Timestamp(5));
        tracing::info!("the driver's own");
        let about = About::Event(EventType::of("Sold"), Key::of("seat-7"));
        let doing = || Doing { host: InstanceName::of("seats-0"), verb: "handles", about };
        underway::calling(doing, || {
            tracing::warn!(seat, "sold");
            underway::repeating(|| tracing::warn!(seat, "sold"));
        });
    }

    #[test]
    fn the_lines_of_the_first_run_are_kept_with_their_place() {
        let ((), Logged { lines, .. }) = logged(|| {
            run(7);
            run(8);
        });
        let text = "WARN sold seat=7".to_owned();
        assert_eq!(lines, [StoryLine { step: 12, at_us: 5, node: "seats-0".to_owned(), text }]);
        run(9);
        assert!(logged(|| ()).1.lines.is_empty(), "nobody wanted them");
    }
}
