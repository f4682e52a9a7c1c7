//! What an aimed trial does to its requests.

use dacapo_core::NodeName;
use serde::{Deserialize, Serialize};

/// What is done to the tried requests of a [`Trial`](super::Trial).
#[doc(hidden)]
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
#[non_exhaustive]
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
}

/// A step that waits while a rival is served.
#[doc(hidden)]
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct Hold {
    pub step: Step,
    /// How long it has waited when the rival is sent.
    pub lead_us: u64,
    /// The step is one of background work. So the rival is sent after the response, and may use it.
    pub is_in_background: bool,
    /// The first step of that work. In one of the calm runs the rival comes before it.
    pub start_of_work: Option<Step>,
}

/// A message, or a call on a file, counted from the sending of the first tried request.
#[doc(hidden)]
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct Step {
    pub host: NodeName,
    /// Such as `message to db-0` or `write`.
    pub point: String,
    /// From 1.
    pub nth: u64,
}

impl Hold {
    /// A hold before the response, with the rival at once.
    pub const fn of(step: Step) -> Self {
        Self { step, lead_us: 0, is_in_background: false, start_of_work: None }
    }
}

impl Step {
    pub const fn new(host: NodeName, point: String, nth: u64) -> Self {
        Self { host, point, nth }
    }
}
