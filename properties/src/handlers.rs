//! Properties of handlers, timers and read models ([`What::HandlerChecked`]). Most are for Lua, which guarantees none of them.

use dacapo_core::trace::{Check, Record, What};

use crate::{
    kinds::Kinds,
    property::{Promise, Property, Verdict},
};

/// The promise that a second call checks. Programs on a bus report a breach themselves.
pub const TRANSACTIONS: Promise = Promise {
    name: "handlers_are_transactions",
    sentence: "a handler that is called again with the same event and state does the same: it changes nothing but its \
               state and what it sends",
    source: "docs/reference/lua.md#rules-for-scripts",
};

const ERRORS: Promise = Promise {
    name: "handlers_do_not_fail",
    sentence: "no handler ends with an error; one that has to wait calls bus:retry",
    source: "docs/reference/lua.md#rules-for-scripts",
};

const TIMERS: Promise =
    Promise { name: "timers_do_not_fail", sentence: "no timer ends with an error", source: "docs/guides/timers.md" };

const READ_MODELS: Promise = Promise {
    name: "read_models_do_not_fail",
    sentence: "no read model ends with an error",
    source: "docs/guides/rust-read-models.md",
};

/// The promise of read models in Rust. It must come before that of timers, which blames every error on a timer.
pub fn of_read_models() -> Box<dyn Property> {
    Box::new(HandlerCheck { promise: &READ_MODELS, check: Check::Errors, checks: 0 })
}

/// The promise of timers in Rust. Nobody waits for a timer, so its errors show nowhere else.
pub fn of_timers() -> Box<dyn Property> {
    Box::new(HandlerCheck { promise: &TIMERS, check: Check::Errors, checks: 0 })
}

/// The promise of handlers in Lua that they raise no error.
pub fn of_errors() -> Box<dyn Property> {
    Box::new(HandlerCheck { promise: &ERRORS, check: Check::Errors, checks: 0 })
}

/// The promises of handlers. The result of a rebuild handler is judged by `rebuild_equals_live`.
pub fn properties() -> Vec<Box<dyn Property>> {
    vec![Box::new(HandlerCheck { promise: &TRANSACTIONS, check: Check::SecondCall, checks: 0 }), of_errors()]
}

/// A property that fails when a `HandlerChecked` record of its kind reports a flaw.
struct HandlerCheck {
    promise: &'static Promise,
    check: Check,
    checks: u64,
}

impl Property for HandlerCheck {
    fn name(&self) -> &'static str {
        self.promise.name
    }

    fn sentence(&self) -> &'static str {
        self.promise.sentence
    }

    fn source(&self) -> &'static str {
        self.promise.source
    }

    fn looks_at(&self) -> Kinds {
        Kinds::CHECKED
    }

    fn observe(&mut self, record: &Record) -> Verdict {
        let What::HandlerChecked { check, flaw, position } = &record.what else { return Ok(()) };
        // A tick has no position, and its errors are not those of a read model.
        let is_tick = position.0 == 0;
        if *check != self.check || (*self.promise == READ_MODELS && is_tick) {
            return Ok(());
        }
        self.checks += 1;
        match flaw {
            Some(flaw) => self.promise.broken(record, format!("{}: {flaw}", record.node), &[]),
            None => Ok(()),
        }
    }

    fn checks(&self) -> u64 {
        self.checks
    }
}
