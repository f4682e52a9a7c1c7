//! Decides which faults affect an attempt to call an external service, and what its caller gets back.

use std::time::Duration;

use dacapo_core::{
    Event, Key, Version,
    call::{Served, key_lifetime},
};
use dacapo_service::outside::Reply;

use super::{
    aim,
    provider::{Decision, ProviderFault, reply},
};
use crate::{
    plans::fault::{Fault, Harm, Waits},
    runs::engine::chance::Chance,
};

/// Identifies an attempt for random draws: the event of its call, and its number within that call.
#[derive(Debug, Clone)]
pub struct AttemptId {
    pub key: Key,
    pub version: Version,
    pub number: u32,
}

/// Who sends an attempt, as far as that decides which faults it can meet.
#[derive(Debug, Clone, Copy)]
pub enum Sender<'a> {
    /// A courier, for the call of this event.
    Courier(&'a Event),
    Program,
}

/// What becomes of an attempt between its caller and the provider.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Fate {
    Answered,
    Fails {
        applied: bool,
    },
    Lost,
    /// The body of a 2xx does not arrive whole.
    BreaksOff,
    Copy,
}

/// What a caller gets for an attempt.
#[derive(Debug)]
pub enum Returned {
    OfMock(Reply),
    OfFault(Reply),
    /// Its status arrives, and the connection breaks within its body.
    BrokenOff(Reply),
    /// No response comes, and the connection breaks when the faults end.
    Lost,
    Nothing,
}

/// The faults of a run at one moment.
#[derive(Debug)]
pub struct CallFaults<'a> {
    pub chance: &'a Chance,
    /// In the order of the plan.
    pub active: Vec<&'a Fault>,
    /// Whether the drawn faults spare most calls; see the module `aim`.
    pub are_aimed: bool,
}

impl CallFaults<'_> {
    /// Leaves out the faults that keep another external service waiting.
    #[must_use]
    pub fn of_outside(mut self, outside: &dacapo_core::ServiceName) -> Self {
        self.active.retain(|it| !matches!(&it.what, Harm::DeadlinePasses { waits, .. } if !waits.is_outside(outside)));
        self
    }

    fn affecting(&self, attempt: &AttemptId) -> Vec<&Fault> {
        let mut faults = self.active.clone();
        if self.are_aimed {
            // A fault of deadlines has chosen its call when it began.
            faults.retain(|fault| {
                fault.awaits_workflow() || !aim::spares(fault, self.chance, &attempt.key, attempt.version)
            });
        }
        faults
    }

    /// Returns an attempt's extra delay in each direction, in microseconds, and the fates of the attempt and of its copies.
    pub fn on_the_way(&self, attempt: &AttemptId, sender: Sender<'_>) -> (u64, Vec<Fate>) {
        let (may_break_off, may_be_copied) = match sender {
            Sender::Courier(call) => {
                let is_first_attempt = attempt.number == 1;
                // A provider without idempotency keys gets no duplicates. No service could make those harmless.
                let is_spared = key_lifetime(call) == Some(Duration::ZERO);
                (is_first_attempt, !is_spared)
            }
            Sender::Program => (false, true),
        };
        let identity = (&attempt.key, attempt.version, attempt.number);
        // The first fate is that of the attempt itself.
        let (mut way_us, mut fates) = (0_u64, vec![Fate::Answered]);
        for Fault { id, what, .. } in self.affecting(attempt) {
            let happens = |share_permille| self.chance.happens("call fault", &(id, identity), share_permille);
            match *what {
                Harm::OutsideSlow { extra_us } => way_us = way_us.saturating_add(extra_us / 2),
                Harm::OutsideFails { share_permille, applied } if happens(share_permille) => {
                    fates[0] = Fate::Fails { applied };
                }
                Harm::DeadlinePasses { waits: Waits::Outside(_), .. } => {
                    fates[0] = Fate::Fails { applied: happens(500) }
                }
                Harm::OutsideAnswerLost { share_permille } if happens(share_permille) => fates[0] = Fate::Lost,
                Harm::OutsideTwice { share_permille } if may_be_copied && happens(share_permille) => {
                    fates.push(Fate::Copy);
                }
                Harm::OutsideBreaksOff { share_permille }
                    if may_break_off && fates[0] == Fate::Answered && happens(share_permille) =>
                {
                    fates[0] = Fate::BreaksOff;
                }
                _ => {}
            }
        }
        (way_us, fates)
    }

    /// What goes wrong within the provider that an attempt reaches now. Of several faults, the first in the plan counts.
    pub fn in_provider(&self, attempt: &AttemptId, timeout: Duration) -> Option<ProviderFault> {
        let call = (&attempt.key, attempt.version);
        for Fault { id, what, .. } in self.affecting(attempt) {
            let meets_call = |share| self.chance.happens("provider fault", &(id, call), share);
            let meets_attempt = |share| self.chance.happens("provider fault", &(id, call, attempt.number), share);
            match *what {
                Harm::OutsideBusy { share_permille, extra_us, gateway_timeout, status }
                    if meets_call(share_permille) =>
                {
                    let waited = if gateway_timeout { Duration::ZERO } else { timeout };
                    return Some(ProviderFault::Busy {
                        work: waited + Duration::from_micros(extra_us),
                        gateway_timeout,
                        status: status.unwrap_or(409),
                    });
                }
                Harm::OutsideThrottles { share_permille, retry_after_us } if meets_attempt(share_permille) => {
                    return Some(ProviderFault::Throttled { retry_after: Duration::from_micros(retry_after_us) });
                }
                Harm::OutsideErrorStored { share_permille, applied, status } if meets_call(share_permille) => {
                    return Some(ProviderFault::ErrorStored { applied, status: status.unwrap_or(500) });
                }
                Harm::OutsideLate { share_permille } if meets_call(share_permille) => return Some(ProviderFault::Late),
                _ => {}
            }
        }
        None
    }
}

/// Whether the reply is a 2xx with a body. HTTP allows none for 204 and 205.
fn is_success_with_body(reply: &Reply) -> bool {
    (200..300).contains(&reply.status) && !matches!(reply.status, 204 | 205) && !reply.body.is_empty()
}

impl Fate {
    /// Whether the attempt gets as far as the provider.
    pub fn reaches_provider(self) -> bool {
        self != Self::Fails { applied: false }
    }

    /// Returns what the caller gets, and a description of what went wrong. `is_late` says that the caller has timed out.
    pub fn settle(self, decision: Decision, served: &Served, is_late: bool) -> (Returned, Option<String>) {
        let of_provider = match (decision.reply, served) {
            (Some(reply), _) => Returned::OfFault(reply),
            // A remark without a reply means that the provider does not respond.
            _ if decision.remark.is_some() => Returned::Lost,
            (_, Served::Answered(status, body)) => Returned::OfMock(Reply { body: body.clone(), ..reply(*status) }),
            (_, Served::Not | Served::Objected(_)) => Returned::Nothing,
        };
        let has_reply = matches!(of_provider, Returned::OfMock(_) | Returned::OfFault(_));
        let (returned, on_the_way) = match self {
            Self::Answered | Self::BreaksOff if has_reply && is_late => {
                (of_provider, Some("the way is slower than the caller waits"))
            }
            Self::Answered => (of_provider, None),
            Self::BreaksOff => match of_provider {
                Returned::OfMock(reply) if is_success_with_body(&reply) => {
                    (Returned::BrokenOff(reply), Some("the body of that response breaks off"))
                }
                whole => (whole, None),
            },
            Self::Fails { .. } if decision.remark.is_some() => {
                (Returned::OfFault(reply(500)), Some("on the way, that becomes a 500"))
            }
            Self::Fails { .. } => (Returned::OfFault(reply(500)), Some("the caller gets a 500")),
            Self::Lost => (Returned::Lost, Some("that answer is lost")),
            Self::Copy => (Returned::Nothing, Some("this is a copy that was made on the way")),
        };
        let mishap = match (decision.remark.as_deref(), on_the_way) {
            (Some(remark), Some(on_the_way)) => Some(format!("{remark}; but {on_the_way}")),
            (remark, on_the_way) => remark.or(on_the_way).map(str::to_owned),
        };
        (returned, mishap)
    }
}
