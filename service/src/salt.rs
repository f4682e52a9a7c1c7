//! Lets `math.random` and new ids differ from one simulated run to the next.
//!
//! Both derive from idempotency keys. Those differ in production, but every simulated run has `op-1`, `op-2` and so on. The salt
//! belongs to the run's thread, since instances and the properties that repeat their calls must agree on it.

use std::cell::Cell;

thread_local! {
    static SALT: Cell<u64> = const { Cell::new(0) };
}

/// The services of this thread have a salt until it is dropped.
#[derive(Debug)]
pub struct Salted {
    former: u64,
}

impl Salted {
    pub fn with(salt: u64) -> Self {
        Self { former: SALT.replace(salt) }
    }
}

impl Drop for Salted {
    fn drop(&mut self) {
        SALT.set(self.former);
    }
}

/// It is 0 in production.
pub(crate) fn present() -> u64 {
    SALT.get()
}
