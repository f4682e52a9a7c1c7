//! Whether the two requests of a race have *met*, that is, really overlapped in a service.

use std::fmt;

use serde::{Deserialize, Serialize};

/// What came of sending two requests at once.
#[doc(hidden)]
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Meeting {
    pub overlap: Overlap,
    /// The service at which they met, or did not.
    pub service: String,
    /// Whether a step was paused on purpose, so that chance had no part in the result.
    pub is_held: bool,
    /// Whether the user has declared that this service is deployed to take one request at a time.
    pub is_deployed_so: bool,
}

/// How two requests were served.
#[doc(hidden)]
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum Overlap {
    /// The service has read one request while it worked on the other.
    Met,
    /// Its only worker took one after the other.
    OneAtATime,
    /// The rival has waited behind the held message, on the same connection.
    BehindHold,
    /// Nothing shows that they met, as when the held step never came.
    Apart,
}

impl Meeting {
    pub const fn new(overlap: Overlap, service: String, is_held: bool, is_deployed_so: bool) -> Self {
        Self { overlap, service, is_held, is_deployed_so }
    }
}

impl fmt::Display for Meeting {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.overlap.at(&self.service))
    }
}

impl Overlap {
    /// Describes the overlap at this service.
    pub fn at(self, service: &str) -> String {
        match self {
            Self::Met => format!("the requests met in {service}"),
            Self::OneAtATime => format!("{service} took one request at a time"),
            Self::BehindHold => format!("the other request waited behind the paused message of {service}"),
            Self::Apart => format!("the requests never met in {service}"),
        }
    }
}
