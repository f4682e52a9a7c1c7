//! Finds the test case to which a request belongs.
//!
//! * Rust's test harness gives each case a thread, and names it by the path of the test's function. A case begins when
//!   such a thread first builds or calls the application, and ends with the thread.
//! * A case has failed if its thread has panicked. An error that the function returns cannot be seen from here.
//! * A request on another thread, such as one of a runtime, belongs to the running case if there is only one.

use std::{
    cell::Cell,
    panic, process,
    sync::{Mutex, MutexGuard, Once, PoisonError},
    thread,
};

use serde_json::json;

use crate::events;

thread_local! {
    static CASE: Option<Case> = Case::begin();
    static HAS_PANICKED: Cell<bool> = const { Cell::new(false) };
}

/// Begins the case of this thread, if it has one that has not begun. Returns its worker.
pub(crate) fn enter() -> Option<String> {
    if !events::is_recording() {
        return None;
    }
    CASE.try_with(|case| Some(case.as_ref()?.worker.clone())).ok()?
}

/// The worker under which a request on this thread is reported.
pub(crate) fn worker() -> String {
    enter().unwrap_or_else(|| match running_workers().as_slice() {
        [only] => only.clone(),
        _ => process::id().to_string(),
    })
}

struct Case {
    worker: String,
}

impl Case {
    fn begin() -> Option<Self> {
        let thread = thread::current();
        let name = thread.name().filter(|name| is_path_of_test(name))?;
        let worker = format!("{}.{name}", process::id());
        watch_panics();
        running_workers().push(worker.clone());
        events::emit("case", &worker, json!({ "name": name }));
        Some(Self { worker })
    }
}

impl Drop for Case {
    fn drop(&mut self) {
        running_workers().retain(|worker| *worker != self.worker);
        events::emit("outcome", &self.worker, json!({ "passed": !HAS_PANICKED.get() }));
    }
}

fn running_workers() -> MutexGuard<'static, Vec<String>> {
    static RUNNING: Mutex<Vec<String>> = Mutex::new(Vec::new());
    RUNNING.lock().unwrap_or_else(PoisonError::into_inner)
}

fn is_path_of_test(name: &str) -> bool {
    name != "main" && name.chars().all(|sign| sign.is_alphanumeric() || "_:#".contains(sign))
}

fn watch_panics() {
    static WATCH: Once = Once::new();
    // Replacing the hook during a panic would abort the process.
    if thread::panicking() {
        return;
    }
    WATCH.call_once(|| {
        let earlier = panic::take_hook();
        panic::set_hook(Box::new(move |info| {
            HAS_PANICKED.set(true);
            earlier(info);
        }));
    });
}
