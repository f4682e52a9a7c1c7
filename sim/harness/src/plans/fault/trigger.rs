//! Triggers: the time or the point at which a fault begins.

use dacapo_core::{NodeName, hooks::Identity};
use serde::{Deserialize, Serialize};

/// When a fault begins.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Trigger {
    /// At this time of the run.
    At {
        /// Microseconds since the run's start.
        us: u64,
    },
    /// When a host reaches a point for the n-th time, such as "before sending the receipts of request 17".
    On {
        /// The host.
        host: NodeName,
        /// The point's name.
        point: String,
        /// If set, the point counts only when it concerns this identity.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        identity: Option<Identity>,
        /// Which occurrence of the point triggers the fault, counted from 1.
        nth: u64,
    },
}
