//! Panics of simulated code. A panic in a spawned task ends only that task; without this module, the run would continue
//! with a broken process, and pass.
//!
//! The process has one panic hook. This one records the panics of threads that run simulations, and passes those of
//! other threads to the previous hook.

use std::{cell::RefCell, panic, sync::Once};

thread_local! {
    static RECORDED: RefCell<Option<Vec<String>>> = const { RefCell::new(None) };
}

static INSTALLED: Once = Once::new();

/// Records the panics of this thread until it is dropped.
pub struct Watch {
    /// Made only by [`begin`](Self::begin).
    _private: (),
}

impl Watch {
    /// Begins to watch.
    pub fn begin() -> Self {
        INSTALLED.call_once(|| {
            let previous = panic::take_hook();
            panic::set_hook(Box::new(move |info| {
                crate::runs::logs::panicked();
                let is_recorded = RECORDED.with(|recorded| {
                    let Ok(mut recorded) = recorded.try_borrow_mut() else { return false };
                    let Some(panics) = recorded.as_mut() else { return false };
                    panics.push(info.to_string());
                    true
                });
                if !is_recorded {
                    previous(info);
                }
            }));
        });
        RECORDED.with(|noted| *noted.borrow_mut() = Some(Vec::new()));
        Self { _private: () }
    }

    /// The first panic so far. It is a method so that only the holder of a `Watch` can ask.
    pub fn first(&self) -> Option<String> {
        RECORDED.with(|noted| noted.borrow().as_ref().and_then(|noted| noted.first().cloned()))
    }
}

impl Drop for Watch {
    fn drop(&mut self) {
        RECORDED.with(|noted| *noted.borrow_mut() = None);
    }
}

/// Calls code that catches its own panics, which must not count as panics of a simulated process.
pub(crate) fn unwatched<T>(call: impl FnOnce() -> T) -> T {
    let before = RECORDED.with_borrow(|noted| noted.as_ref().map_or(0, Vec::len));
    let returned = call();
    RECORDED.with_borrow_mut(|noted| noted.as_mut().map(|noted| noted.truncate(before)));
    returned
}
