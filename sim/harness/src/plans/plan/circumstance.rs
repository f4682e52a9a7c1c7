//! Circumstances: things that are normal in production, but that a test does not have.

use std::fmt;

use dacapo_core::{NodeName, ServiceName, Timestamp, finding::Verdict};
use serde::{Deserialize, Serialize};

use super::{Aim, Trial};

/// One change to a run without faults that must not affect its result. Only Dacapo's crates match it; it may gain variants.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum Circumstance {
    /// The tried request is sent again after its response.
    SentAgain,
    /// The test's reads come before the tried request too.
    ReadsFirst,
    /// The tried request comes [many times](Self::BURST) at once.
    Burst,
    /// This host restarts while it is idle.
    Restart { host: NodeName },
    /// This database, cache or broker is down for `us` microseconds.
    Away { host: NodeName, us: u64 },
    /// No request comes for `us` microseconds.
    HoursPass { us: u64 },
    /// Requests alternate between two replicas of this service. Unless the project says it has several, a finding only warns.
    Replicas { service: ServiceName, is_demanded: bool },
}

impl Circumstance {
    /// The number of copies of a request in a burst.
    pub const BURST: usize = 50;

    /// The longest time that a circumstance may take: a week.
    const US_MAX: u64 = 7 * 24 * 3_600_000_000;

    /// The property that it tests.
    pub const fn property(&self) -> Verdict {
        match self {
            Self::SentAgain => Verdict::AgainAsOnce,
            Self::ReadsFirst => Verdict::ReadsAreFresh,
            Self::Burst => Verdict::RecoversFromBurst,
            Self::Restart { .. } => Verdict::RestartIsHarmless,
            Self::Away { .. } => Verdict::RecoversFromOutage,
            Self::HoursPass { .. } => Verdict::WorksHoursLater,
            Self::Replicas { is_demanded: true, .. } => Verdict::ReplicasAgree,
            Self::Replicas { is_demanded: false, .. } => Verdict::ReplicasDiffer,
        }
    }

    /// The host or service that it is about, if it is not about a route.
    pub fn host(&self) -> Option<String> {
        match self {
            Self::Restart { host } | Self::Away { host, .. } => Some(host.to_string()),
            Self::Replicas { service, .. } => Some(service.to_string()),
            Self::SentAgain | Self::ReadsFirst | Self::Burst | Self::HoursPass { .. } => None,
        }
    }

    /// Validates the circumstance. The error completes a sentence whose subject is the trial.
    pub(super) fn check(&self, tried: &[u32], hosts: &[NodeName]) -> Result<(), String> {
        match self {
            _ if tried.len() != 1 => Err("has a circumstance, so it needs one request under `tried`".to_owned()),
            Self::Restart { host } | Self::Away { host, .. } if !hosts.contains(host) => {
                Err(format!("takes {host} down; use one of its hosts"))
            }
            Self::Away { us, .. } | Self::HoursPass { us } if *us > Self::US_MAX => {
                Err(format!("waits too long; use a `us` of at most {}", Self::US_MAX))
            }
            _ => Ok(()),
        }
    }
}

impl fmt::Display for Circumstance {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::SentAgain => f.write_str("the request is sent again"),
            Self::ReadsFirst => f.write_str("the test's reads come first"),
            Self::Burst => write!(f, "the request comes {} times at once", Self::BURST),
            Self::Restart { host } => write!(f, "{host} restarts while it is idle"),
            Self::Away { host, us } => write!(f, "{host} is away for {}", Timestamp(*us)),
            Self::HoursPass { us } => write!(f, "no request comes for {}", Timestamp(*us)),
            Self::Replicas { service, .. } => write!(f, "two replicas of {service} are asked in turn"),
        }
    }
}

impl Trial {
    pub const fn circumstance(&self) -> Option<&Circumstance> {
        if let Some(Aim::Circumstance(circumstance)) = &self.aim { Some(circumstance) } else { None }
    }
}
