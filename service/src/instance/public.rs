//! The public `Instance`, which wraps the type-erased machine and knows the type of its service.

use std::{
    marker::PhantomData,
    panic::{RefUnwindSafe, UnwindSafe},
};

use dacapo_core::Now;

use super::{AnyInstance, Input, InstanceConfig, Machine, Output, erased::ErasedService};
use crate::{Service, forward_to};

/// One process of the service `S`.
#[derive(Clone)]
pub struct Instance<S: Service> {
    pub(crate) inner: AnyInstance,
    service: PhantomData<S>,
}

// An instance holds only a service of type `S` and its states.
impl<S: Service<State: UnwindSafe + RefUnwindSafe> + UnwindSafe> UnwindSafe for Instance<S> {}
impl<S: Service<State: RefUnwindSafe> + RefUnwindSafe> RefUnwindSafe for Instance<S> {}

impl<S: Service> Instance<S> {
    /// An instance that has not started.
    ///
    /// # Panics
    /// When the configuration cannot work: without credit, or without room for a state.
    pub fn new(service: S, config: InstanceConfig) -> Self {
        Self { inner: AnyInstance::new(Box::new(ErasedService(service)), config), service: PhantomData }
    }

    /// Creates a boxed instance. The caller's crate then compiles nothing of the machine but the calls of its service.
    #[doc(hidden)]
    pub fn boxed(service: S, config: InstanceConfig) -> Box<dyn Machine> {
        AnyInstance::boxed(Box::new(ErasedService(service)), config)
    }

    pub(crate) fn service(&self) -> &S {
        self.inner.service.typed()
    }

    /// Returns the service, so that it can be given what it waits for.
    pub(crate) fn service_mut(&mut self) -> &mut S {
        self.inner.service.typed_mut()
    }
}

impl<S: Service> Machine for Instance<S> {
    forward_to!(inner: poll_timeout, routes, timers, outsides, key_lifetime, header_names, incarnation, catching_up);
    forward_to!(inner: holds_unauthorized, logs_replaced, undeclared, failing_timers, known_types);
    forward_to!(inner: has_personal_fields, has_read_models, stale_read_model, has_failing_read_model);
    forward_to!(inner: keep_data_in, allow_early_deliveries, record_forgettings);
    forward_to!(inner: record_times, catch_panics, note_headers, check_invariants, digest);

    fn handle_input(&mut self, now: Now, input: Input) {
        self.inner.handle_input(now, input);
    }

    fn poll_output(&mut self) -> Option<Output> {
        self.inner.poll_output()
    }

    fn boxed_clone(&self) -> Box<dyn Machine> {
        self.inner.boxed_clone()
    }
}
