//! The state machine that runs a script: an [`Instance`] of its service.
//!
//! Requests without an idempotency key get a new one, so repeating such a request repeats its effect.

use dacapo_core::{Now, Timestamp};

use super::{LuaService, old::Beginning};
use crate::instance::{Input, Instance, InstanceConfig, Machine, Output};

/// A script's instance.
#[derive(Clone)]
pub struct LuaMachine {
    instance: Instance<LuaService>,
    /// The start-up phase, which only a script of the old platform has.
    beginning: Option<Beginning>,
    has_failed: bool,
}

impl LuaMachine {
    /// An instance of a loaded script that has not started.
    pub fn new(service: LuaService, config: InstanceConfig) -> Self {
        Self {
            beginning: service.is_old.then(Beginning::default),
            instance: Instance::new(service, config),
            has_failed: false,
        }
    }
}

impl Machine for LuaMachine {
    crate::forward_to! {
        instance: allow_early_deliveries, catching_up, check_invariants, digest,
        failing_timers, has_personal_fields, header_names, holds_unauthorized, incarnation, key_lifetime,
        known_types, logs_replaced, outsides, record_times,
        record_forgettings, routes, timers, note_headers, undeclared
    }

    fn handle_input(&mut self, now: Now, input: Input) {
        let input = match input {
            Input::Request { id, mut request } => {
                let generated_key = || format!("without-key-{:x}-{id}", self.incarnation());
                request.idempotency_key.get_or_insert_with(generated_key);
                Input::Request { id, request }
            }
            other => other,
        };
        match &mut self.beginning {
            Some(beginning) => beginning.handle_input(&mut self.instance, now, input),
            None => self.instance.handle_input(now, input),
        }
    }

    fn poll_output(&mut self) -> Option<Output> {
        if self.instance.service().read_failure.get().is_some() {
            // Any other output may be based on a value that is missing.
            return (!std::mem::replace(&mut self.has_failed, true)).then_some(Output::Exit);
        }
        // The start-up phase keeps the outputs that are meant for it.
        let mut outputs = std::iter::from_fn(|| self.instance.poll_output());
        outputs.find(|output| !self.beginning.as_mut().is_some_and(|beginning| beginning.consume(output)))
    }

    fn poll_timeout(&self) -> Option<Timestamp> {
        // Before the instance has started, and after it has ended, it waits for nothing.
        let due = self.instance.poll_timeout()?;
        Some(self.beginning.iter().filter_map(Beginning::deadline).fold(due, Timestamp::min))
    }

    fn boxed_clone(&self) -> Box<dyn Machine> {
        Box::new(self.clone())
    }
}
