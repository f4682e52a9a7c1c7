//! Holds deliveries back from an instance while a fault lets a deadline pass. Its other keys and its routes keep working.

use std::time::Duration;

use dacapo_core::{
    Now, ServiceName, Timestamp,
    wire::{Deliver, FromBus, Notice},
};
use dacapo_harness::runs::engine::deadlines::Hold;
use dacapo_service::instance::{Input, Machine, Output};

/// How often the machine checks whether deliveries must still wait.
const CHECK_EVERY: Duration = Duration::from_millis(20);

/// Wraps the machine of an instance of this service, so that its deliveries can be held back, if the run has a hold.
pub(crate) fn with_hold(hold: Option<&Hold>, service: &ServiceName, machine: Box<dyn Machine>) -> Box<dyn Machine> {
    let Some(hold) = hold.cloned() else { return machine };
    Box::new(HoldingMachine {
        machine,
        service: service.clone(),
        hold,
        waiting: Vec::new(),
        checked_at: Timestamp::ZERO,
    })
}

struct HoldingMachine {
    machine: Box<dyn Machine>,
    service: ServiceName,
    hold: Hold,
    /// The held deliveries, in the order of their arrival. They are lost with their connection, like frames in flight.
    waiting: Vec<Deliver>,
    checked_at: Timestamp,
}

impl Machine for HoldingMachine {
    dacapo_service::forward_to! {
        machine: allow_early_deliveries, check_invariants, digest, failing_timers, has_personal_fields, header_names,
        holds_unauthorized, incarnation, key_lifetime, logs_replaced, outsides, routes, timers, note_headers, undeclared
    }

    fn handle_input(&mut self, now: Now, input: Input) {
        self.checked_at = now.monotonic;
        match &input {
            Input::Disconnected | Input::Shutdown => self.waiting.clear(),
            Input::Frame(FromBus::Fenced(fenced)) => {
                self.waiting.retain(|it| it.event.position != fenced.position || it.token != fenced.token);
            }
            // Releases them before a notice of forgetting: an instance assumes that later deliveries lack the forgotten values.
            Input::Frame(FromBus::Events(page)) if page.notice() == Some(Notice::Personal) => {
                for deliver in self.waiting.drain(..) {
                    self.machine.handle_input(now, Input::Frame(deliver.into()));
                }
            }
            _ => {}
        }
        if let Input::Frame(FromBus::Deliver(deliver)) = input {
            // A lane that has missed its deadline is delivered again, which replaces its held deliveries from this event on.
            let event = &deliver.event;
            self.waiting.retain(|it| it.event.key != event.key || it.event.position < event.position);
            self.waiting.push(deliver);
        } else {
            self.machine.handle_input(now, input);
        }
        // Every delivery joins `waiting` first. Those that the hold does not keep leave it at once.
        for deliver in self.waiting.extract_if(.., |it| !self.hold.keeps_delivery(&self.service, &it.event.key)) {
            self.machine.handle_input(now, Input::Frame(deliver.into()));
        }
    }

    fn poll_output(&mut self) -> Option<Output> {
        let output = self.machine.poll_output();
        if matches!(output, Some(Output::Close)) {
            self.waiting.clear();
        }
        output
    }

    fn poll_timeout(&self) -> Option<Timestamp> {
        let next_check = (!self.waiting.is_empty()).then(|| self.checked_at + CHECK_EVERY);
        self.machine.poll_timeout().into_iter().chain(next_check).min()
    }

    fn boxed_clone(&self) -> Box<dyn Machine> {
        let (service, hold, waiting) = (self.service.clone(), self.hold.clone(), self.waiting.clone());
        Box::new(Self { machine: self.machine.boxed_clone(), service, hold, waiting, checked_at: self.checked_at })
    }
}
