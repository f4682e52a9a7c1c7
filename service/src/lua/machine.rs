//! The machine of a script: an [`Instance`] of its service.
//!
//! Requests without an idempotency key get a new one, so repeating such a request repeats its effect.

use dacapo_core::{Attributes, Now, ServiceName, Timestamp};

use super::{LuaService, old::Beginning};
use crate::{
    instance::{CatchingUp, Input, Instance, InstanceConfig, Machine, Output},
    service::Route,
    timer::Timer,
};

/// A script's instance.
#[derive(Clone)]
pub struct LuaMachine {
    instance: Instance<LuaService>,
    /// Of an old script.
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
    fn handle_input(&mut self, now: Now, input: Input) {
        let input = match input {
            Input::Request { id, mut request } => {
                let own = || format!("without-key-{:x}-{id}", self.incarnation());
                request.idempotency_key.get_or_insert_with(own);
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
            // Any other output may rest on a value that is missing.
            return (!std::mem::replace(&mut self.has_failed, true)).then_some(Output::Exit);
        }
        let mut outputs = std::iter::from_fn(|| self.instance.poll_output());
        outputs.find(|output| !self.beginning.as_mut().is_some_and(|beginning| beginning.takes(output)))
    }

    fn poll_timeout(&self) -> Option<Timestamp> {
        // Before the instance has started, and after it has ended, it waits for nothing.
        let due = self.instance.poll_timeout()?;
        Some(self.beginning.iter().filter_map(Beginning::due).fold(due, Timestamp::min))
    }

    fn timers(&self) -> Vec<Timer> {
        self.instance.timers()
    }

    fn outsides(&self) -> Vec<ServiceName> {
        self.instance.outsides()
    }

    fn key_lifetime(&self, outside: &ServiceName) -> Option<std::time::Duration> {
        self.instance.key_lifetime(outside)
    }

    fn known_types(&self) -> crate::KnownTypes {
        self.instance.known_types()
    }

    fn routes(&self) -> Vec<Route> {
        self.instance.routes()
    }

    fn incarnation(&self) -> u64 {
        self.instance.incarnation()
    }

    fn trace_request(&mut self, id: u64, trace: Attributes) {
        self.instance.trace_request(id, trace);
    }

    fn wake_for_each_state(&mut self) {
        self.instance.wake_for_each_state();
    }

    fn trust_failures(&mut self) {
        self.instance.trust_failures();
    }

    fn behave_as_0_6(&mut self) {
        self.instance.behave_as_0_6();
    }

    fn allow_narrow_guards(&mut self) {
        self.instance.allow_narrow_guards();
    }

    fn allow_early_deliveries(&mut self) {
        self.instance.allow_early_deliveries();
    }

    fn failing_timers(&self) -> Vec<(&'static str, String)> {
        self.instance.failing_timers()
    }

    fn undeclared(&self) -> Option<&str> {
        self.instance.undeclared()
    }

    fn catching_up(&self) -> Option<CatchingUp> {
        self.instance.catching_up()
    }

    fn logs_replaced(&self) -> u64 {
        self.instance.logs_replaced()
    }

    fn check_invariants(&self) {
        self.instance.check_invariants();
    }

    fn digest(&self) -> u64 {
        self.instance.digest()
    }

    fn boxed_clone(&self) -> Box<dyn Machine> {
        Box::new(self.clone())
    }
}
