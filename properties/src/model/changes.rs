//! Which changes to lanes behind and services a commit may contain, and what must have caused them.

use dacapo_core::{
    Position,
    bus::Admin,
    store::{Commit, LaneChange, LaneRecord, ServiceRecord},
    wire::Start,
};

use super::{Judged, Log, Mark, Model, must, releases::is_edited};

impl Model {
    /// Checks the lanes that a commit lists as behind. A lane cannot have failed more often than its first event was
    /// delivered. It is parked only after it has failed, or lost its instance, as often as the limits say.
    pub(super) fn check_lane_changes(&mut self, commit: &Commit, after: &Log) -> Judged {
        for change in &commit.lanes {
            let LaneChange::Put(lane) = change else {
                self.marks.reach(Mark::LaneCaughtUp);
                continue;
            };
            let was_parked = self.log.lane(&lane.service, &lane.key).is_some_and(|lane| lane.parked.is_some());
            if lane.parked.is_none() {
                self.marks.reach(if was_parked { Mark::Retried } else { Mark::LaneBehind });
            } else if !was_parked {
                self.marks.reach(Mark::Parked);
            }
            // Only the lane's last record in the commit is checked. A skip or a change of types in the same commit may leave the
            // lane with other events, or with none. An earlier change of types may have done that to a parked lane.
            let is_last = after.lane(&lane.service, &lane.key) == Some(lane);
            let types_change = commit.services.iter().any(|record| record.name == lane.service);
            if is_last && !types_change && !was_parked {
                self.check_failures(lane, after)?;
            }
        }
        Ok(())
    }

    fn check_failures(&self, lane: &LaneRecord, after: &Log) -> Judged {
        let first = after.undone(&lane.service).find(|event| event.key == lane.key);
        let delivered = first.and_then(|event| self.delivered.get(&(lane.service.clone(), event.position)));
        let delivered = delivered.copied().unwrap_or_default();
        must!(
            lane.failures <= delivered,
            "parking",
            "{lane:?} has failed more often than the {delivered} times that {first:?} was delivered"
        );
        let enough = lane.failures >= self.limits.failures_max || delivered >= self.limits.disconnects_max;
        must!(
            lane.parked.is_none() || enough,
            "parking",
            "{lane:?} is parked after {delivered} deliveries of {first:?}"
        );
        Ok(())
    }

    /// Checks the service records of a commit. A `hello` registers a service, an administrator changes it, and its types
    /// start at the position that they asked for. A later `hello` only adds types.
    pub(super) fn check_service_changes(&self, commit: &Commit) -> Judged {
        for (index, record) in commit.services.iter().enumerate() {
            // Another change, or the registration, may come before it in the same commit.
            let former = commit.services[..index].iter().rfind(|other| other.name == record.name);
            let former = former.or(self.log.services().get(&record.name));
            let registered = former.is_none() && self.connections.values().any(|it| it.may_register(record));
            let changed = self.admin_calls.iter().any(|asked| match &asked.admin {
                Admin::ChangeTypes { service, types, start } if *service == record.name => {
                    let begins = |position: Position| match start {
                        Start::Beginning => position == Position::ZERO,
                        Start::Now => position >= asked.since,
                    };
                    let kept = |taken| former.is_some_and(|former| former.types.contains(taken));
                    record
                        .types
                        .iter()
                        .all(|taken| types.contains(&taken.event_type) && (kept(taken) || begins(taken.since)))
                }
                Admin::EditTypes { service, edit } if *service == record.name => {
                    former.is_some_and(|former| is_edited(former, record, edit, asked.since))
                }
                _ => false,
            });
            // A later `hello` has added types.
            let widened = former.is_some_and(|former| self.is_widened(former, record));
            must!(
                registered || changed || widened,
                "types",
                "{record:?} is committed, and nobody asked; it was {former:?}"
            );
        }
        Ok(())
    }
}

/// Returns whether the types of a service start at the position that its first `hello` asked for.
pub(super) fn starts_as_asked(record: &ServiceRecord, start: Start, since: Position) -> bool {
    record.types.iter().all(|taken| match start {
        Start::Beginning => taken.since == Position::ZERO,
        Start::Now => taken.since >= since,
    })
}
