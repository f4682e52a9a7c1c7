//! An operator's pause of a service.
//!
//! * Nothing is delivered to a paused service. Its open deliveries may be answered, and it may read and publish.
//! * A courier holds calls that wait for their turn, so it is asked to give those back.
//! * The calls of a paused courier can be skipped, and a parked lane can be retried or skipped. A retry waits for the resume.
//! * Pausing or resuming twice is harmless, and is audited twice.
//! * A bus that cannot tell whether its log was restored pauses all couriers, so that a person decides on their calls. Until
//!   one of them is resumed, it also pauses couriers that register later.

use super::{
    AdminAnswer, Bus, ConnId, admin::no_such_service, audit::add_actor, calls::makes_calls, existing::Existing,
};
use crate::{
    names::{ServiceName, TokenName},
    pause::{PAUSED, PausedBy, RESUMED},
    wire::Notice,
};

impl Bus {
    /// Pauses all couriers by the bus's first commit, since its log may have been restored.
    #[doc(hidden)]
    #[must_use]
    pub fn with_couriers_paused(mut self) -> Self {
        self.is_restore_suspected = true;
        for name in self.services.keys().cloned().collect::<Vec<_>>() {
            self.pause_if_restore_suspected(&name);
        }
        self.run_until_idle();
        self
    }

    pub(super) fn pause_if_restore_suspected(&mut self, name: &ServiceName) {
        if self.is_restore_suspected && self.services.existing(name).is_some_and(makes_calls) {
            self.pause_service(name, &PausedBy::PossibleRestore);
        }
    }

    pub(super) fn pause_service(&mut self, name: &ServiceName, by: &PausedBy) -> AdminAnswer {
        let Some(service) = self.services.get_mut(name) else { return no_such_service(name) };
        service.is_paused = true;
        let mut data = serde_json::json!({ "service": name });
        if !by.is_anonymous() {
            data["by"] = serde_json::json!(by);
        }
        let position = self.append_system_event(name, PAUSED, None, &data);
        self.recall_calls(name);
        self.schedule_untried_record(name);
        AdminAnswer::Done(position)
    }

    pub(super) fn resume_service(&mut self, name: &ServiceName, by: Option<&TokenName>) -> AdminAnswer {
        let Some(service) = self.services.get_mut(name) else { return no_such_service(name) };
        service.is_paused = false;
        if makes_calls(service) {
            self.is_restore_suspected = false;
        }
        let mut data = serde_json::json!({ "service": name });
        add_actor(&mut data, by);
        let position = self.append_system_event(name, RESUMED, None, &data);
        self.probe_soon(name);
        self.dirty_services.insert(name.clone());
        self.schedule_untried_record(name);
        AdminAnswer::Done(position)
    }

    pub(super) fn recall_calls(&mut self, name: &ServiceName) {
        let Some(service) = self.services.existing(name) else { return };
        let conns: Vec<ConnId> = service.instances.values().filter_map(|instance| instance.conn).collect();
        for conn in conns {
            self.ask_to_give_back(conn);
        }
    }

    /// Asks a courier to give back the calls that it is not attempting. No further delivery follows.
    pub(super) fn ask_to_give_back(&mut self, conn: ConnId) {
        if self.conns.get(&conn).is_some_and(|state| state.capabilities.courier) {
            let position = self.knowledge.position;
            self.send(conn, Notice::GiveBack.frame(position));
        }
    }
}
