//! Writes the attempts of calls down before they begin, so that a crash leaves only those calls in doubt.
//!
//! * A courier whose calls must not be repeated says in its `hello` that it *notes* its attempts. A delivery to it leaves a call
//!   untried. Before an attempt, it sends an `extend` that says so, and waits until that is durable.
//! * The note is in the lane's record: an attempt counts as a failure until its call is given back as untried. Unlike an event,
//!   that does not grow while a provider is down.
//! * A missing note proves something only by a [record](crate::untried) of the term before. The bus writes that while all
//!   instances of the courier note their attempts, and voids it before it delivers to another.

use super::{Bus, existing::Existing};
use crate::{
    names::{Key, Position, ServiceName},
    untried::{ATTEMPTS_NOTED, UntriedCalls},
};

/// Whether the log says that all attempts of a courier are noted.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash)]
pub(super) enum NotesRecord {
    #[default]
    None,
    /// It says so of the term before, and nothing has been delivered since.
    Inherited,
    Written,
}

impl Bus {
    /// Notes that the open call of a lane is about to be attempted.
    pub(super) fn note_attempt(&mut self, name: &ServiceName, key: &Key, call: Position) {
        let Some(service) = self.services.existing_mut(name) else { return };
        service.in_doubt.later.insert(call);
        if let Some(lane) = service.lanes.existing_mut(key).filter(|lane| lane.failures == 0) {
            lane.failures = 1;
            self.list_lane(name, key);
        }
    }

    /// Takes that note back, since the call is untried after all.
    pub(super) fn erase_attempt(&mut self, name: &ServiceName, key: &Key) {
        if let Some(lane) = self.lane_mut(name, key).filter(|lane| lane.failures > 0 && !lane.probe.is_in_flight()) {
            lane.failures = 0;
            self.list_lane(name, key);
        }
    }

    /// Writes or voids a courier's record, if its instances have changed what it must say.
    pub(super) fn update_notes_record(&mut self, name: &ServiceName) {
        let Some(service) = self.services.existing_mut(name).filter(|it| !it.in_doubt.awaits_record) else { return };
        let (instances, in_doubt) = (&service.instances, &mut service.in_doubt);
        let are_noted = if instances.is_empty() {
            in_doubt.notes != NotesRecord::None
        } else {
            instances.values().all(|instance| instance.notes_attempts)
        };
        let notes = if are_noted { NotesRecord::Written } else { NotesRecord::None };
        let was_written = std::mem::replace(&mut in_doubt.notes, notes) == NotesRecord::Written;
        if are_noted == was_written {
            return;
        }
        let data = if are_noted {
            let after = in_doubt.through.unwrap_or(self.position_at_start);
            serde_json::json!(UntriedCalls::new(name.clone(), self.term, after, &in_doubt.later))
        } else {
            serde_json::json!({ "service": name, "ended": true })
        };
        self.append_system_event(name, ATTEMPTS_NOTED, None, &data);
    }
}
