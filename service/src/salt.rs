//! Lets `math.random` and new ids differ from one simulated run to the next.
//!
//! Both derive from idempotency keys. Those differ in production, but every simulated run has `op-1`, `op-2` and so on, so
//! a salt is mixed in. It belongs to the run's thread, since instances and the properties that repeat their calls must agree on it.

use std::cell::Cell;

thread_local! {
    static SALT: Cell<u64> = const { Cell::new(0) };
}

/// A guard that sets the salt for the services of this thread until it is dropped.
#[derive(Debug)]
pub struct Salted {
    previous: u64,
}

impl Salted {
    pub fn with(salt: u64) -> Self {
        Self { previous: SALT.replace(salt) }
    }
}

impl Drop for Salted {
    fn drop(&mut self) {
        SALT.set(self.previous);
    }
}

/// Returns this thread's salt, which is 0 in production.
pub(crate) fn current() -> u64 {
    SALT.get()
}
