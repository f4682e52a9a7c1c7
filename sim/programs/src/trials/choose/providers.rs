//! Trials in which a provider (a mock of an external service) fails. Each call to it gets a 503, no response, and a slow
//! response during which a copy of the request is sent.
//!
//! These count as connection failures, so a campaign has them only where it may reset that connection.

use dacapo_harness::{
    basics::cast,
    plans::plan::{Aim, Hold},
};

use super::{crashes::AllowedFaults, holds::Phase};
use crate::script::{Access, AccessSet, Resource};

/// How long a slow call has taken when the copy is sent. Short locks have expired by then, and a timeout of 30 s has not.
const SLOW_US: u64 = 20_000_000;

/// The failures of the calls of one request.
#[derive(Debug, Default)]
pub(super) struct Failures {
    /// The failures for which the request is sent only once.
    pub(super) alone: Vec<Aim>,
    /// The slow responses, for which a copy of the request is the rival.
    pub(super) slow: Vec<Hold>,
}

/// Returns the failures to inject into the calls of an access set.
pub(super) fn failures(access_set: &AccessSet, allowed: &AllowedFaults) -> Failures {
    let mut failures = Failures::default();
    for phase in Phase::both(access_set) {
        for call in phase.accesses.iter().filter(|access| may_fail(access, allowed)) {
            let Some(mut hold) = phase.hold(call) else { continue };
            failures.alone.extend([Aim::Unavailable(hold.step.clone()), Aim::Silence(hold.step.clone())]);
            hold.lead_us = SLOW_US;
            failures.slow.push(hold);
        }
    }
    failures
}

fn may_fail(access: &Access, allowed: &AllowedFaults) -> bool {
    let (Some(step), Some(Resource::Provider(provider))) = (&access.step, access.resources().next()) else {
        return false;
    };
    allowed.can_reset(&step.host, &cast::instance(provider, 0))
}
