//! Invariants of the log itself, checked from all events after every commit.

use dacapo_core::{Event, Position, ServiceName};

use super::{Judged, Log, must};

/// Checks that each event at or before a service's frontier has ended or is in a lane that is behind, and that the record
/// of such a lane does not skip an event.
pub(super) fn check_frontiers(log: &Log) -> Judged {
    for (service, record) in log.services() {
        must!(record.frontier <= log.position(), "frontier", "{service} has {} beyond the log", record.frontier);
        for event in log.undone(service) {
            match log.lane(service, &event.key) {
                Some(lane) => must!(
                    event.version >= lane.next_version,
                    "frontier",
                    "{} is undone, yet the lane's record begins with {}",
                    describe(service, event),
                    lane.next_version
                ),
                None => must!(
                    event.position > record.frontier,
                    "frontier",
                    "{} is undone and in no lane behind, yet the frontier is {}",
                    describe(service, event),
                    record.frontier
                ),
            }
        }
    }
    Ok(())
}

/// Formats an event and its service for a message.
pub(super) fn describe(service: &ServiceName, event: &Event) -> String {
    format!("{service}'s {} ({}@{}, {})", event.position, event.key, event.version, event.id)
}

/// Returns the events that must still be handled: those that are taken, not ended, and not in a parked lane.
pub(super) fn outstanding(log: &Log) -> Vec<(ServiceName, Position)> {
    let mut owed = vec![];
    for service in log.services().keys() {
        for event in log.undone(service) {
            if log.lane(service, &event.key).is_none_or(|lane| lane.parked.is_none()) {
                owed.push((service.clone(), event.position));
            }
        }
    }
    owed
}
