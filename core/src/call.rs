//! Calls to external services: the attributes of their events, the request that is sent, and its record in a run.

use std::{collections::BTreeMap, fmt, time::Duration};

use serde::{Deserialize, Serialize, de::DeserializeOwned};

use crate::{
    event::Event,
    names::{Key, ServiceName},
    time::WallTime,
};

/// The attribute of a call with a default idempotency key. It counts the earlier calls of the step whose keys derive from the
/// same inputs. A call without it has an explicit key, or one that derives from its index in the whole step, as up to 0.3.0.
#[doc(hidden)]
pub const PLACE: &str = "dacapoplace";

/// The attribute that the versions of a public event share. On a call it is the default idempotency key.
#[doc(hidden)]
pub const FACT: &str = "dacapofact";

/// The attribute of a call with the milliseconds for which its external service remembers an idempotency key.
#[doc(hidden)]
pub const KEY_LIFETIME: &str = "dacapokeylifetime";

/// The attribute with the time at which the bus has sent a call to its courier. It is not in the log.
#[doc(hidden)]
pub const DELIVERED: &str = "dacapodelivered";

/// The attribute by which the bus says that no earlier attempt of a call can have taken effect. Its value is the `attempt` of
/// the delivery. It is not in the log.
#[doc(hidden)]
pub const UNTRIED: &str = "dacapountried";

/// The deadline of a call that states none.
#[doc(hidden)]
pub const DEFAULT_DEADLINE_MS: u64 = 600_000;

/// The attribute by which the bus says that the deadline was the default before it added waits to it. It is not in the log.
#[doc(hidden)]
pub const DEFAULT_DEADLINE: &str = "dacapodefaultdeadline";

/// The longest timeout, deadline and expiry of a call. A longer wait is useless, and this keeps sums of times from overflowing.
#[doc(hidden)]
pub const WAIT_MS_MAX: u64 = 30 * 24 * 3_600_000;

/// The attribute of an event that may repeat an earlier one. Its value is the earliest time at which that may have happened.
pub(crate) const REPEATS: &str = "dacaporepeats";

/// The system event that records a call of unknown effect, on the reserved key of its courier.
#[doc(hidden)]
pub const UNKNOWN: &str = "$CallUnknown";

/// A key lifetime that stands for "for ever". It is over 300 years.
#[doc(hidden)]
pub const FOR_EVER: Duration = Duration::from_secs(10_000_000_000);

/// Why a lane is parked at an old event, until an operator decides.
#[doc(hidden)]
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Hold {
    /// A former service has done the same for it.
    Repeat,
    /// Its handler asks for a call, which no service is known to have made.
    OldCall,
}

impl Hold {
    /// How the reason of such a lane begins.
    pub const fn reason(self) -> &'static str {
        match self {
            Self::Repeat => "its handler would repeat the work for an old event: ",
            Self::OldCall => "its handler calls for an old event: ",
        }
    }

    /// The hold of a lane that is parked for this reason.
    pub fn of(reason: &str) -> Option<Self> {
        [Self::Repeat, Self::OldCall].into_iter().find(|hold| reason.starts_with(hold.reason()))
    }
}

/// A call of this age raises an alert if it has no key lifetime, since many providers forget a key after a day.
#[doc(hidden)]
pub const AGE_TO_WARN: Duration = Duration::from_hours(20);

/// Says that an external service has no key lifetime, and which line to add.
#[doc(hidden)]
pub fn key_lifetime_missing(outside: &str) -> String {
    format!(
        "{outside} has no key lifetime, so a call that may have taken effect is held instead of repeated; say for how many \
         seconds it remembers an idempotency key: `bus:outside(\"{outside}\", {{ key_lifetime = 86400 }})` in Lua, \
         `key_lifetime=86400` in Python, `keyLifetimeMs: 86_400_000` in TypeScript, `fn key_lifetime` in Rust. 0 means that it has \
         no such keys, and 1e10 for ever"
    )
}

/// Reads the attribute [`KEY_LIFETIME`].
#[doc(hidden)]
pub fn key_lifetime(call: &Event) -> Option<Duration> {
    numeric_attribute(call, KEY_LIFETIME).map(Duration::from_millis)
}

/// Reads the attribute [`DELIVERED`].
#[doc(hidden)]
pub fn delivered_at(call: &Event) -> Option<WallTime> {
    numeric_attribute(call, DELIVERED).map(WallTime)
}

/// The earliest time at which the same event may have happened before, as in a log that was lost.
#[doc(hidden)]
pub fn repeats_since(event: &Event) -> Option<WallTime> {
    numeric_attribute(event, REPEATS).map(WallTime)
}

fn numeric_attribute(event: &Event, attribute: &str) -> Option<u64> {
    event.attributes.get(attribute)?.parse().ok()
}

/// An HTTP request to another system.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(default)]
pub struct CallRequest {
    /// `GET`, `POST`, …
    pub method: String,
    /// The path with its query, which is appended to the address of the external service.
    pub path: String,
    /// The headers, by their names in lower case.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub headers: BTreeMap<String, String>,
    /// The header `Idempotency-Key`: the same in every attempt.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub idempotency_key: String,
    /// The body.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub body: String,
}

impl CallRequest {
    /// The body as a `T`.
    pub fn json<T: DeserializeOwned>(&self) -> serde_json::Result<T> {
        serde_json::from_str(&self.body)
    }
}

/// A request has reached a simulated system.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Called {
    /// The system.
    pub outside: ServiceName,
    /// The key of the call.
    pub key: Key,
    /// The request.
    pub request: CallRequest,
    /// What the system did with it.
    pub served: Served,
    /// A description of what a fault did to the request or its response, if anything.
    pub mishap: Option<String>,
}

/// What a simulated system did with a request.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Served {
    /// The system executed the request, and responded with this status and body.
    Answered(u16, String),
    /// A fault kept the system from doing anything.
    Not,
    /// The request must not be made, for this reason.
    Objected(String),
}

impl fmt::Display for Called {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { outside, request: CallRequest { method, path, idempotency_key, body, .. }, .. } = self;
        let request = format!("{method} {path} {body}");
        write!(f, "{outside} gets {} under the key {idempotency_key}", request.trim_end())?;
        match &self.served {
            Served::Answered(status, body) => write!(f, ", and responds with {status} {body}")?,
            Served::Not => f.write_str(", and does nothing")?,
            Served::Objected(_) => f.write_str(", and objects")?,
        }
        self.mishap.iter().try_for_each(|mishap| write!(f, "; {mishap}"))
    }
}
