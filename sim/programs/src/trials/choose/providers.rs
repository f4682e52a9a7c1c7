//! How providers fail: each call gets a 503, silence, and a slow reply with a copy of the request meanwhile.
//!
//! These count as failures of the connection. A campaign has them where it may reset that.

use dacapo_harness::{
    cast,
    plan::{Aim, Hold},
};

use super::{crashes::AllowedFaults, holds::Phase};
use crate::script::{Access, Footprint, Resource};

/// How long a slow call has taken when the copy is sent. Short locks have expired by then, and a timeout of 30 s has not.
const SLOW_US: u64 = 20_000_000;

/// The failures of the calls of one request.
#[derive(Debug, Default)]
pub(super) struct Failures {
    /// The request is sent once.
    pub(super) alone: Vec<Aim>,
    /// Its copy is the rival.
    pub(super) slow: Vec<Hold>,
}

/// The failures of the calls in a footprint.
pub(super) fn failures(footprint: &Footprint, allowed: &AllowedFaults) -> Failures {
    let mut failures = Failures::default();
    for phase in Phase::both(footprint) {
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
