//! Ranks the source lines that a reader should check first, if no [sign](super::signs) names the mistake. No verdict depends on it.
//!
//! * A handler is **idle** if it has run for an event of the failing id, and has emitted nothing. A service that only folds the
//!   event has no handler.
//! * If an id is stuck or wrong at rest, the first line is the idle handler that most likely should have emitted something. Most
//!   handlers are rightly idle for most events, so suspicion needs a reason: see [`Reasons`].
//! * If an event violates, its line comes first. An idle handler follows only if it has emitted for the same type before.
//! * Then come the fold that computed the deciding state, and the previous step. The first line of a handler only fills the list.

use dacapo_core::finding::{Line, Role};

use super::{Handling, Handlings, is_timer_event};
use crate::stories::explain::subject::{Ending, Subject};

/// At most this many idle handlers are suspected.
const IDLE_MAX: usize = 2;

/// The order of source lines in the `look at` list of a report, the most suspicious first.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Rank {
    Registration,
    Failure,
    Request,
    IdleAtRest,
    Emit,
    IdleBefore,
    StepOfWorkflow,
    ReadOfIdle,
    OtherIdle,
    Fold,
    Read,
    StepBefore,
    Handler,
}

impl Rank {
    pub(super) const fn given_to(self, mut line: Line) -> Line {
        line.rank = Some(self as u8);
        line
    }
}

/// Ranks the lines that have a role and no rank yet.
pub(super) fn rank_by_roles(story: &mut [Line], subject: &Subject<'_>) {
    for line in story.iter_mut().filter(|line| line.rank.is_none()) {
        let rank = match line.role {
            None => continue,
            Some(Role::Emit) => Rank::Emit,
            Some(Role::StepBefore) if subject.step_before.is_some() => Rank::StepOfWorkflow,
            Some(Role::StepBefore) => Rank::StepBefore,
            Some(Role::Fold) => Rank::Fold,
            Some(Role::DecidingRead) => Rank::Read,
            Some(Role::Handler) => Rank::Handler,
            Some(_) => Rank::Failure,
        };
        line.rank = Some(rank as u8);
    }
}

/// Reasons to think that an idle handler should have emitted something. Earlier fields weigh more in comparisons.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
#[expect(clippy::struct_excessive_bools, reason = "each is a reason of its own")]
struct Reasons {
    /// Its event is not from a timer. It is normal for a timer to find nothing to do.
    is_not_timer: bool,
    /// It handled the id's last event, and `has_worked_for_id` holds.
    ends_own_work: bool,
    /// It has emitted something for another event of this type.
    acts_elsewhere: bool,
    /// A handler of its service has emitted an event of the id.
    has_worked_for_id: bool,
    has_last_event: bool,
    /// A handler of its service has emitted the event, as a step of its own work.
    follows_own_step: bool,
    /// It has not even read a state, as when a `match` forgets a variant.
    falls_through: bool,
}

impl<'a> Handlings<'a> {
    /// The idle handlers to suspect, the most likely first, each with its rank.
    pub(super) fn idle_handlers(&self, subject: &Subject<'a>) -> Vec<(&Handling<'a>, Rank)> {
        let mut candidates = Vec::new();
        for handling in self.all.iter().filter(|it| it.is_silent() && !it.is_read_model()) {
            let reasons = self.reasons(handling, subject);
            let is_of_id = subject.has(handling.event) && reasons.is_not_timer;
            let is_candidate = match subject.ending {
                // If the violation's message names the type of the last event, only that event's handlers are suspected.
                _ if subject.is_last_named => reasons.has_last_event,
                Ending::Violates => is_of_id && reasons.acts_elsewhere,
                Ending::Stuck(_) => is_dead_end(handling, subject),
                // The violation was seen only after the id's last event.
                Ending::Precedes => {
                    let has_reason = reasons.acts_elsewhere || reasons.has_worked_for_id;
                    (is_of_id && has_reason) || (is_dead_end(handling, subject) && reasons.is_not_timer)
                }
            };
            if is_candidate {
                candidates.push((reasons, handling));
            }
        }
        // The list is read backwards, so of equal candidates the latest comes first.
        candidates.sort_by_key(|(reasons, _)| *reasons);
        let (first_rank, room) = match subject.ending {
            Ending::Violates => (Rank::IdleBefore, 1),
            _ => (Rank::IdleAtRest, IDLE_MAX),
        };
        let mut idle: Vec<(&Handling<'a>, Rank)> = Vec::new();
        for (_, handling) in candidates.into_iter().rev() {
            if idle.len() < room && idle.iter().all(|(other, _)| !is_same_function(other, handling)) {
                idle.push((handling, if idle.is_empty() { first_rank } else { Rank::OtherIdle }));
            }
        }
        idle
    }

    fn reasons(&self, handling: &Handling<'a>, subject: &Subject<'a>) -> Reasons {
        let mut of_service = self.all.iter().filter(|other| other.service() == handling.service());
        let has_worked_for_id = of_service.clone().any(|other| other.emitted.iter().any(|it| subject.has(it)));
        let has_last_event = handling.event.id == subject.last.id;
        let has_same_type = |other: &Handling<'_>| other.event.event_type == handling.event.event_type;
        Reasons {
            is_not_timer: !is_timer_event(handling.event),
            ends_own_work: has_last_event && has_worked_for_id,
            acts_elsewhere: of_service
                .clone()
                .any(|other| has_same_type(other) && !other.emitted.is_empty() && !other.is_silent()),
            has_worked_for_id,
            has_last_event,
            follows_own_step: of_service.any(|other| other.emitted.iter().any(|it| it.id == handling.event.id)),
            falls_through: handling.deciding().reads.is_empty(),
        }
    }
}

/// Whether a handling is for the id's last event, or for a later event with the same key or correlation.
pub(super) fn is_dead_end(handling: &Handling<'_>, subject: &Subject<'_>) -> bool {
    let (event, last) = (handling.event, subject.last);
    event.position >= last.position && (event.key == last.key || event.correlation == last.correlation)
}

fn is_same_function(one: &Handling<'_>, other: &Handling<'_>) -> bool {
    let (own, others) = (&one.deciding().stack, &other.deciding().stack);
    one.service() == other.service() && own == others && (!own.is_empty() || one.event.id == other.event.id)
}
