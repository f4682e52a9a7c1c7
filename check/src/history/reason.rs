//! Why work makes no progress. The overview, the page of an id and `dacapo check` all take their wording from here.

use std::fmt;

use dacapo_core::ServiceName;

/// Why an id is waiting. Ids with equal reasons have one cause. A `step` is the display name of an event type.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[non_exhaustive]
pub enum Reason {
    Parked {
        service: ServiceName,
        error: String,
    },
    /// A handler fails, and gets the event again.
    Failing {
        service: ServiceName,
    },
    Skipped,
    TimerFailed,
    Paused {
        service: ServiceName,
    },
    NoInstance {
        service: ServiceName,
    },
    /// `ending` is how the last attempt has ended, such as `status 503`.
    FailingCall {
        outside: String,
        ending: String,
    },
    /// No courier has registered for the calls.
    NoCourier {
        outside: String,
    },
    /// A call has ended, and may or may not have taken effect.
    UnknownCall {
        outside: String,
    },
    OpenCall {
        service: ServiceName,
        outside: String,
    },
    Unhandled {
        service: ServiceName,
        step: String,
    },
    /// The services have handled the step and emitted nothing. `status` is set if the step is an unsuccessful response.
    Silence {
        services: Vec<ServiceName>,
        step: String,
        status: Option<u16>,
    },
    Untaken {
        step: String,
    },
    Timer {
        step: String,
    },
}

impl Reason {
    /// Whether somebody has to act. Otherwise it may only be slow.
    pub fn has_failed(&self) -> bool {
        matches!(self, Self::Parked { .. } | Self::Failing { .. } | Self::Skipped | Self::TimerFailed)
    }

    /// Whether no work is open, so that nothing will follow.
    pub fn is_final(&self) -> bool {
        matches!(self, Self::UnknownCall { .. } | Self::Silence { .. } | Self::Untaken { .. })
    }

    /// The service to look at.
    pub fn service(&self) -> Option<&ServiceName> {
        match self {
            Self::Parked { service, .. }
            | Self::Failing { service }
            | Self::Paused { service }
            | Self::NoInstance { service }
            | Self::OpenCall { service, .. }
            | Self::Unhandled { service, .. } => Some(service),
            Self::Silence { services, .. } => services.first(),
            _ => None,
        }
    }

    /// Ranks reasons; the lowest is reported as the cause. What blocks work now ranks before what was given up earlier.
    pub(super) fn urgency(&self) -> u8 {
        match self {
            Self::Parked { .. } | Self::Failing { .. } => 0,
            Self::Paused { .. } | Self::NoInstance { .. } | Self::FailingCall { .. } | Self::NoCourier { .. } => 1,
            Self::Skipped | Self::TimerFailed => 2,
            Self::Timer { .. } => 4,
            _ => 3,
        }
    }

    /// Describes this reason for ids that wait behind other keys, which `keys` names.
    pub(super) fn describe_behind(&self, keys: Option<&str>) -> String {
        match keys.filter(|_| matches!(self, Self::Parked { .. } | Self::Failing { .. })) {
            Some(keys) => format!("behind {keys}, {self}"),
            None => self.to_string(),
        }
    }
}

impl fmt::Display for Reason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Parked { service, .. } => write!(f, "parked in {service}"),
            Self::Failing { service } => write!(f, "failing in {service}"),
            Self::Skipped => f.write_str("an event was skipped, and is never handled"),
            Self::TimerFailed => f.write_str("a timer has failed"),
            Self::Paused { service } => write!(f, "{service} is paused"),
            Self::NoInstance { service } => write!(f, "{service} has no instance"),
            Self::FailingCall { outside, ending } => match ending.strip_prefix("status ") {
                Some(status) => write!(f, "{outside} responds with {status}"),
                None => write!(f, "the call to {outside} fails: {ending}"),
            },
            Self::NoCourier { outside } => write!(f, "no service has registered to call {outside}"),
            Self::UnknownCall { outside } => write!(f, "the call to {outside} has an unknown effect"),
            Self::OpenCall { outside, .. } => write!(f, "waits for the response of {outside}"),
            Self::Unhandled { service, step } => write!(f, "waits for {service} to handle {step}"),
            Self::Silence { services, step, status } => {
                let names: Vec<&str> = services.iter().map(ServiceName::as_str).collect();
                write!(f, "{} emitted nothing for {step}", names.join(" and "))?;
                status.map_or(Ok(()), |status| write!(f, ", {status}"))
            }
            Self::Untaken { step } => write!(f, "no service has taken {step}"),
            Self::Timer { step } => write!(f, "waits for the timer of {step}"),
        }
    }
}
