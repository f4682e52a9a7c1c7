//! A seed on the command line; [`dacapo_harness::basics::seed`] describes how it may be written.

use std::{fmt, str::FromStr};

use dacapo_harness::basics::seed::{NoSeed, parse};
use serde::{Deserialize, Serialize};

/// The number from which a plan is generated.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Seed(pub u64);

impl Seed {
    /// The seed that comes `n` after this one; after the largest comes 0.
    #[must_use]
    pub fn plus(self, n: u64) -> Self {
        Self(self.0.wrapping_add(n))
    }
}

impl fmt::Display for Seed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(&self.0, f)
    }
}

impl FromStr for Seed {
    type Err = NoSeed;

    fn from_str(text: &str) -> Result<Self, NoSeed> {
        parse(text).map(Self)
    }
}
