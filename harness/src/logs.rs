//! What handlers log. A campaign shows none of it: thousands of runs say the same. Whoever looks at one run gets its
//! lines once, each with its time in the run and its host.

use std::{
    cell::RefCell,
    fmt::{self, Write as _},
};

use dacapo_core::{
    narrate::StoryLine,
    underway::{self, Begun},
};
use tracing::{
    Event, Metadata, Subscriber,
    field::{Field, Visit},
    span,
    subscriber::{DefaultGuard, NoSubscriber, set_default},
};

thread_local! {
    /// Lines of the next run; none if nobody wants them.
    static WANTED: RefCell<Option<Vec<StoryLine>>> = const { RefCell::new(None) };
    /// A run has given its lines.
    static GIVEN: RefCell<Vec<StoryLine>> = const { RefCell::new(Vec::new()) };
}

/// Runs this, and hands back what handlers logged in the first run that it makes on this thread.
pub fn logged<T>(run: impl FnOnce() -> T) -> (T, Vec<StoryLine>) {
    WANTED.with(|wanted| *wanted.borrow_mut() = Some(Vec::new()));
    let returned = run();
    WANTED.with(|wanted| *wanted.borrow_mut() = None);
    (returned, GIVEN.with(|given| std::mem::take(&mut *given.borrow_mut())))
}

/// A run, from its begin to its end: whoever is interested knows what it does, and where its logs belong.
pub struct Noted {
    keeps: bool,
    _logs: DefaultGuard,
    _begun: Begun,
}

/// The run of this seed begins on this thread.
pub fn begin(seed: u64) -> Noted {
    let keeps = WANTED.with(|wanted| wanted.borrow().is_some());
    let logs = if keeps { set_default(Lines) } else { set_default(NoSubscriber::default()) };
    Noted { keeps, _logs: logs, _begun: underway::begin(seed) }
}

impl Drop for Noted {
    fn drop(&mut self) {
        if self.keeps {
            let lines = WANTED.with(|wanted| wanted.borrow_mut().take()).unwrap_or_default();
            GIVEN.with(|given| *given.borrow_mut() = lines);
        }
    }
}

/// Keeps the lines of handlers. What the server and the clients log is in the trace.
struct Lines;

impl Subscriber for Lines {
    fn enabled(&self, _: &Metadata<'_>) -> bool {
        true
    }

    fn new_span(&self, _: &span::Attributes<'_>) -> span::Id {
        span::Id::from_u64(1)
    }

    fn record(&self, _: &span::Id, _: &span::Record<'_>) {}

    fn record_follows_from(&self, _: &span::Id, _: &span::Id) {}

    fn event(&self, event: &Event<'_>) {
        let Some(run) = underway::here() else { return };
        let Some(doing) = run.doing() else { return };
        let (step, at) = run.step();
        let mut text = Text(event.metadata().level().to_string());
        event.record(&mut text);
        let line = StoryLine { step, at_us: at.0, node: doing.host.to_string(), text: text.0 };
        WANTED.with(|wanted| {
            if let Some(lines) = &mut *wanted.borrow_mut() {
                lines.push(line);
            }
        });
    }

    fn enter(&self, _: &span::Id) {}

    fn exit(&self, _: &span::Id) {}
}

/// `INFO sold seat=7`
struct Text(String);

impl Visit for Text {
    fn record_debug(&mut self, field: &Field, value: &dyn fmt::Debug) {
        // A text takes whatever is written.
        let _ = match field.name() {
            "message" => write!(self.0, " {value:?}"),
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
        underway::calling(doing, || tracing::warn!(seat, "sold"));
    }

    #[test]
    fn the_lines_of_the_first_run_are_kept_with_their_place() {
        let ((), lines) = logged(|| {
            run(7);
            run(8);
        });
        let text = "WARN sold seat=7".to_owned();
        assert_eq!(lines, [StoryLine { step: 12, at_us: 5, node: "seats-0".to_owned(), text }]);
        run(9);
        assert!(logged(|| ()).1.is_empty(), "nobody wanted them");
    }
}
