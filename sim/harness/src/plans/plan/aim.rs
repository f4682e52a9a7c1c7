//! Describes the one disturbance that an aimed trial applies to its requests.

use std::fmt;

use dacapo_core::{NodeName, Timestamp};
use serde::{Deserialize, Serialize};

use super::Circumstance;

/// What is done to the tried requests of a [`Trial`](super::Trial).
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum Aim {
    /// A step of the first request is held. The second, if there is one, is sent meanwhile.
    Hold(Hold),
    /// This call to a provider gets a 503, and is not delivered.
    Unavailable(Step),
    /// This call to a provider is delivered, and never answered. Its connection stays open.
    Silence(Step),
    /// A webhook comes twice, one after the other. Unless the user has named its route, a finding only warns.
    Twice { is_named: bool },
    /// Two webhooks come in the other order.
    Swapped { is_named: bool },
    /// The test runs without faults, but with this one change.
    Circumstance(Circumstance),
}

/// A step that waits while a rival is served.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Hold {
    pub step: Step,
    /// How long the step has waited when the rival is sent.
    pub lead_us: u64,
    /// The step belongs to background work. So the rival is sent after the response, and may use values from it.
    pub is_in_background: bool,
    /// The first step of that background work. In one of the baselines, the rival is sent before it.
    pub start_of_work: Option<Step>,
    /// The step is a message that is delivered normally, and it is its reply that waits.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_of_reply: bool,
}

/// Work that a host starts by its own timer.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ScheduledJob {
    /// Its service and its first effects, for display.
    pub name: String,
    /// How long after the response the job ran in a baseline.
    pub due_us: u64,
    /// For how long a held step waits for another run of the job.
    pub hold_us: u64,
}

/// A message, or a call on a file, counted from the sending of the first tried request.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Step {
    pub host: NodeName,
    /// Such as `message to db-0` or `write`.
    pub point: String,
    /// Which occurrence of the point, counted from 1.
    pub nth: u64,
}

impl Aim {
    /// The longest wait of a held step for its rival.
    const LEAD_MAX_US: u64 = 50_000_000;

    /// Validates the aim. `tried` are the numbers of the requests under test.
    /// The error completes a sentence whose subject is the trial.
    pub(super) fn check(&self, tried: &[u32], hosts: &[NodeName]) -> Result<(), String> {
        let steps: Vec<&Step> = match (self, tried) {
            (Self::Circumstance(circumstance), _) => return circumstance.check(tried, hosts),
            (Self::Hold(hold), _) if hold.lead_us > Self::LEAD_MAX_US => {
                return Err(format!("holds a step too long; use a `lead_us` of at most {}", Self::LEAD_MAX_US));
            }
            (Self::Hold(hold), _) => hold.start_of_work.iter().chain([&hold.step]).collect(),
            (Self::Unavailable(step) | Self::Silence(step), [_]) => vec![step],
            (Self::Twice { .. }, [one, other]) if one == other => Vec::new(),
            (Self::Swapped { .. }, [one, other]) if one != other => Vec::new(),
            (Self::Twice { .. }, _) => return Err("needs one request twice under `tried`".to_owned()),
            (Self::Swapped { .. }, _) => return Err("needs two different requests under `tried`".to_owned()),
            _ => return Err("lets a provider fail, so it needs one request under `tried`".to_owned()),
        };
        match steps.into_iter().find(|step| step.nth == 0 || !hosts.contains(&step.host)) {
            Some(step) => Err(format!("aims at {step}; use one of its hosts, and count from 1")),
            None => Ok(()),
        }
    }
}

impl fmt::Display for Aim {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Hold(Hold { step, is_of_reply: true, .. }) => write!(f, "the reply to {step} is held"),
            Self::Hold(Hold { step, lead_us: 0, .. }) => write!(f, "{step} is held"),
            Self::Hold(Hold { step, lead_us, .. }) => {
                write!(f, "{step} is held, and the rival comes after {}", Timestamp(*lead_us))
            }
            Self::Unavailable(step) => write!(f, "{step} gets a 503"),
            Self::Silence(step) => write!(f, "{step} gets no response"),
            Self::Twice { .. } => f.write_str("the webhook comes twice"),
            Self::Swapped { .. } => f.write_str("the webhooks come in the other order"),
            Self::Circumstance(circumstance) => circumstance.fmt(f),
        }
    }
}

impl fmt::Display for Step {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} #{} on {}", self.point, self.nth, self.host)
    }
}

impl Hold {
    /// A hold before the response, during which the rival is sent at once.
    pub const fn of(step: Step) -> Self {
        Self { step, lead_us: 0, is_in_background: false, start_of_work: None, is_of_reply: false }
    }
}

impl Step {
    pub const fn new(host: NodeName, point: String, nth: u64) -> Self {
        Self { host, point, nth }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_aim_must_fit_its_requests_and_hosts() {
        let step = |host, nth| Step::new(NodeName::of(host), "call to bank".to_owned(), nth);
        let held = |lead_us| Aim::Hold(Hold { lead_us, ..Hold::of(step("app-0", 1)) });
        for (aim, tried, is_valid) in [
            (held(0), &[1][..], true),
            (Aim::Circumstance(Circumstance::Burst), &[1], true),
            (Aim::Circumstance(Circumstance::Burst), &[1, 1], false),
            (Aim::Circumstance(Circumstance::Restart { host: NodeName::of("app-1") }), &[1], false),
            (Aim::Circumstance(Circumstance::HoursPass { us: u64::MAX }), &[1], false),
            (held(Aim::LEAD_MAX_US), &[1, 2], true),
            (held(u64::MAX), &[1, 2], false),
            (Aim::Silence(step("app-0", 1)), &[1], true),
            (Aim::Silence(step("app-0", 1)), &[1, 1], false),
            (Aim::Unavailable(step("app-0", 0)), &[1], false),
            (Aim::Unavailable(step("app-1", 1)), &[1], false),
            (Aim::Twice { is_named: true }, &[1, 1], true),
            (Aim::Twice { is_named: true }, &[1, 2], false),
            (Aim::Swapped { is_named: true }, &[1, 2], true),
            (Aim::Swapped { is_named: true }, &[1], false),
        ] {
            assert_eq!(aim.check(tried, &[NodeName::of("app-0")]).is_ok(), is_valid, "{aim} for {tried:?}");
        }
    }
}
