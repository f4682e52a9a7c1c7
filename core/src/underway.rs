//! Tracks what each simulated run is doing at the moment. A watchdog needs this to say where an endless loop is, and a
//! logger needs it to say when and where a handler wrote a line.
//!
//! Outside a simulation, nothing is recorded.

use std::{
    cell::{Cell, RefCell},
    collections::BTreeMap,
    fmt,
    sync::{
        Arc, Mutex, PoisonError, Weak,
        atomic::{AtomicU64, Ordering},
    },
};

use crate::{
    event::Event,
    names::{EventType, InstanceName, Key},
    time::Timestamp,
};

/// A simulated run in progress on some thread.
#[derive(Debug)]
pub struct Underway {
    /// The seed of its plan.
    pub seed: u64,
    step: AtomicU64,
    at_us: AtomicU64,
    doing: Mutex<Option<Doing>>,
}

/// A call of a service's function that has not returned yet.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Doing {
    /// The instance.
    pub host: InstanceName,
    /// `handles`, `answers`, …
    pub verb: &'static str,
    /// The event's type and key, or the route.
    pub about: About,
}

/// What a function is called with.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum About {
    /// An event of this type, on this key.
    Event(EventType, Key),
    /// A request for this route.
    Route(&'static str),
}

impl Doing {
    /// Describes a call whose argument is an event.
    pub fn of(host: &InstanceName, verb: &'static str, event: &Event) -> Self {
        Self { host: host.clone(), verb, about: About::Event(event.event_type.clone(), event.key.clone()) }
    }
}

/// `accounts-1 handles Moved on acc-3`
impl fmt::Display for Doing {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {} ", self.host, self.verb)?;
        match &self.about {
            About::Event(event_type, key) => write!(f, "{event_type} on {key}"),
            About::Route(route) => f.write_str(route),
        }
    }
}

thread_local! {
    static CURRENT_RUN: RefCell<Option<Arc<Underway>>> = const { RefCell::new(None) };
    static REPEATING: Cell<bool> = const { Cell::new(false) };
    /// The JSON of states, by their digests. It is `Some` only within `keeping_values`.
    static VALUES_BY_DIGEST: RefCell<Option<BTreeMap<u64, String>>> = const { RefCell::new(None) };
}

static ALL_RUNS: Mutex<Vec<Weak<Underway>>> = Mutex::new(Vec::new());

/// Ends the run of this thread when it is dropped.
#[derive(Debug)]
pub struct Begun {
    previous: Option<Arc<Underway>>,
}

impl Drop for Begun {
    fn drop(&mut self) {
        crate::invocation::stop_collecting();
        CURRENT_RUN.with(|here| *here.borrow_mut() = self.previous.take());
    }
}

/// Registers a run of this seed on this thread, until the result is dropped.
pub fn begin(seed: u64) -> Begun {
    let (step, at_us, doing) = (AtomicU64::new(0), AtomicU64::new(0), Mutex::new(None));
    let run = Arc::new(Underway { seed, step, at_us, doing });
    let mut all = ALL_RUNS.lock().unwrap_or_else(PoisonError::into_inner);
    all.retain(|run| run.strong_count() > 0);
    all.push(Arc::downgrade(&run));
    REPEATING.set(false);
    Begun { previous: CURRENT_RUN.with(|here| here.borrow_mut().replace(run)) }
}

/// The runs of all threads.
pub fn all() -> Vec<Arc<Underway>> {
    ALL_RUNS.lock().unwrap_or_else(PoisonError::into_inner).iter().filter_map(Weak::upgrade).collect()
}

/// The run of this thread.
pub fn here() -> Option<Arc<Underway>> {
    CURRENT_RUN.with(|here| here.borrow().clone())
}

/// Records that the run of this thread has reached this step, at this time.
pub fn reach(step: u64, at: Timestamp) {
    CURRENT_RUN.with(|here| {
        if let Some(run) = &*here.borrow() {
            run.step.store(step, Ordering::Relaxed);
            run.at_us.store(at.0, Ordering::Relaxed);
        }
    });
}

/// Calls a function of a service. For the duration of the call, the run shows `doing` as its activity.
pub fn calling<T>(doing: impl FnOnce() -> Doing, call: impl FnOnce() -> T) -> T {
    let Some(run) = here() else { return call() };
    let set_doing = |doing| *run.doing.lock().unwrap_or_else(PoisonError::into_inner) = doing;
    set_doing(Some(doing()));
    let returned = call();
    set_doing(None);
    returned
}

/// Calls a function of a service once more, only to check it. The first call has already written its log lines.
pub fn repeating<T>(call: impl FnOnce() -> T) -> T {
    let was_repeating = REPEATING.replace(true);
    let returned = call();
    REPEATING.set(was_repeating);
    returned
}

/// Whether this thread is within [`repeating`].
pub fn is_repeating() -> bool {
    REPEATING.get()
}

/// Calls `run`, and meanwhile stores the value behind each digest of a state. That is slow, and only done for a report.
#[doc(hidden)]
pub fn keeping_values<T>(run: impl FnOnce() -> T) -> T {
    VALUES_BY_DIGEST.set(Some(BTreeMap::new()));
    let returned = run();
    VALUES_BY_DIGEST.set(None);
    returned
}

/// Returns the digest. Within [`keeping_values`], its value is kept as JSON.
#[doc(hidden)]
pub fn digest_with_value(digest: u64, value: &impl serde::Serialize) -> u64 {
    VALUES_BY_DIGEST.with_borrow_mut(|values| {
        // JSON has no form for some values, such as a map with tuples as keys. They are shown as digests.
        if let Some(values) = values
            && let Ok(value) = serde_json::to_string(value)
        {
            values.insert(digest, value);
        }
    });
    digest
}

/// The value behind a digest, if it was kept.
#[doc(hidden)]
pub fn value_of(digest: u64) -> Option<String> {
    VALUES_BY_DIGEST.with_borrow(|values| values.as_ref()?.get(&digest).cloned())
}

impl Underway {
    /// The last step, and when it was in the run's time.
    pub fn step(&self) -> (u64, Timestamp) {
        (self.step.load(Ordering::Relaxed), Timestamp(self.at_us.load(Ordering::Relaxed)))
    }

    /// The call that is in progress, if any.
    pub fn doing(&self) -> Option<Doing> {
        self.doing.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn doing() -> Doing {
        let about = About::Event(EventType::of("Moved"), Key::of("acc-3"));
        Doing { host: InstanceName::of("accounts-1"), verb: "handles", about }
    }

    #[test]
    fn another_thread_sees_what_a_run_is_doing() {
        let begun = begin(7);
        reach(3, Timestamp(5));
        let seen = calling(doing, || {
            let all = std::thread::spawn(all).join().expect("it looks");
            all.into_iter().find(|run| run.seed == 7).map(|run| (run.step(), run.doing()))
        });
        assert_eq!(seen, Some(((3, Timestamp(5)), Some(doing()))));
        assert_eq!(doing().to_string(), "accounts-1 handles Moved on acc-3");
        assert_eq!(here().and_then(|run| run.doing()), None, "it has returned");
        drop(begun);
        assert!(here().is_none());
    }

    #[test]
    fn outside_of_a_run_nothing_is_noted() {
        assert_eq!(calling(|| unreachable!("nobody wants to know"), || 5), 5);
    }
}
