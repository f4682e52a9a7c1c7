//! Lists the faults that each mark needs to be reachable. A mark that is not listed is reachable in every campaign.

use super::{BUS_ENDS, Needs, SEPARATIONS, ZOMBIES};
use crate::plans::fault::Family;

/// Faults that make an instance leave, or a new one join.
const COMINGS_AND_GOINGS: &[Family] = &[
    Family::CrashInstance,
    Family::CrashLoop,
    Family::StateDestroyed,
    Family::ScaleOut,
    Family::ScaleIn,
    Family::GracefulRestart,
    Family::Isolate,
    Family::Partition,
];

/// Faults that make a delivery fail.
const FAILURES: &[Family] = &[
    Family::FailingHandler,
    Family::PoisonEvent,
    Family::CompletionLost,
    Family::CompletionLate,
    Family::MuteInstance,
];

/// Faults that delay the response to a delivery beyond its deadline.
const LATE_ANSWERS: &[Family] = &[Family::CompletionLost, Family::CompletionLate, Family::MuteInstance];

/// Faults that make a connection look dead to the bus.
const SILENCES: &[Family] =
    &[Family::Partition, Family::PartitionOneWay, Family::Isolate, Family::Hold, Family::Pause, Family::CrashInstance];

/// Faults that make an instance give up a connection that the bus still considers open.
const CUTS: &[Family] = &[Family::Partition, Family::PartitionOneWay, Family::Isolate, Family::Hold];

/// Faults that break a connection whose instance comes back soon.
const SHORT_BREAKS: &[Family] = &[Family::Reset, Family::Hold, Family::Partition, Family::Isolate];

/// Faults that slow down the store, or the path to it.
const SLOWNESS: &[Family] = &[Family::SlowStore, Family::SlowDisk, Family::CompletionLate, Family::SlowHandler];

/// Faults that make an instance replay past events while customers keep sending requests.
const REBUILDS: &[Family] = &[
    Family::StateDestroyed,
    Family::RebuildsTogether,
    Family::RebuildCutShort,
    Family::CrashInstance,
    Family::ScaleOut,
];

/// Faults that make a customer repeat a request whose first attempt took effect.
const REPEATED_REQUESTS: &[Family] = &[
    Family::CrashInstance,
    Family::CrashCustomer,
    Family::InstanceAtPoint,
    Family::StateDestroyed,
    Family::DuplicateAttempt,
    Family::Partition,
    Family::PartitionOneWay,
    Family::Isolate,
    Family::Reset,
    Family::Hold,
];

/// What the mark with this name needs.
pub(super) fn of(mark: &str) -> Needs {
    match mark {
        "duplicate receipt"
        | "completed already"
        | "outcome unknown"
        | "redelivery"
        | "owner moved"
        | "healed with a backlog"
        | "redelivered"
        | "completed_already"
        | "duplicate"
        | "a completion of a former session was asked again"
        | "instance_away"
        | "a delivery showed a gap in a state" => Needs::OneOf(SEPARATIONS),
        "fenced completion" | "completion_fenced" | "a fenced delivery was dropped" => Needs::OneOf(ZOMBIES),
        "lane parked" | "lane retried" | "parked" | "retried" => Needs::OneOf(&[Family::PoisonEvent]),
        "event skipped" | "skipped" => Needs::In("bank", &[Family::PoisonEvent]),
        "commit_waited" => Needs::In("bank", &[]),
        "bus recovered" | "recovered with lanes behind" | "recovered_with_lanes_behind" => Needs::OneOf(BUS_ENDS),
        "nacked" => Needs::OneOf(&[Family::FailingHandler, Family::PoisonEvent]),
        "backed_off" | "delivered beside a failed lane" => Needs::OneOf(FAILURES),
        "deadline_passed" | "a completion that was not answered was asked again" => Needs::OneOf(LATE_ANSWERS),
        "owner_left" | "idle_lanes_moved" => Needs::OneOf(COMINGS_AND_GOINGS),
        "silent_connection_closed" => Needs::OneOf(SILENCES),
        "reconnected_within_grace" => Needs::OneOf(SHORT_BREAKS),
        "session_superseded" => Needs::Rare(CUTS),
        "extended" => Needs::OneOf(SLOWNESS),
        "handlers waited for answers to completions" => Needs::Rare(SLOWNESS),
        "rebuild_meets_live" => Needs::Rare(REBUILDS),
        "a request was answered from the log" => Needs::OneOf(REPEATED_REQUESTS),
        "a rebuild that was cut short went on" => Needs::Rare(BUS_ENDS),
        "parked_by_disconnects" => Needs::Rare(&[Family::CrashLoop, Family::CrashInstance, Family::CrashAtPoint]),
        "answered before the end" => Needs::OneOf(&[Family::GracefulRestart]),
        "refused for its token" | "refused by rights" => Needs::OneOf(&[Family::HostileClient]),
        "throttled by a full disk" | "recovered from a full disk" => Needs::OneOf(&[Family::DiskFull]),
        "log replaced" => Needs::OneOf(&[Family::Restore]),
        "former log forgotten" => Needs::Rare(&[Family::Restore]),
        "backup restored" => Needs::OneOf(&[Family::Backup]),
        "backup restored behind the log" => Needs::Rare(&[Family::Backup]),
        "types_changed" => Needs::OutOfReach("only a former release with other types changes them"),
        "system_event_skipped" => Needs::OutOfReach("the scenarios' services take no system events"),
        "completion_rejected" => Needs::OutOfReach("the scenarios' handlers produce nothing that breaks a rule"),
        "conflict_without_progress" => Needs::OutOfReach("a handler that runs again demands what the log says"),
        "refused" => Needs::OutOfReach("the scenarios' services publish nothing that breaks a rule"),
        _ => Needs::Nothing,
    }
}
