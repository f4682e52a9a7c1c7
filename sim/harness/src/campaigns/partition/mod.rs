//! One campaign on many machines. Each runs a [`Partition`] of the seeds and keeps a `Journal`; [`merge`] puts the
//! journals together in the order of the seeds.

mod journal;
mod merged;
pub mod share;

use std::{collections::BTreeMap, fmt, str::FromStr};

use serde::{Deserialize, Serialize};

pub(crate) use self::journal::Journal;
use crate::runs::engine::Engine;
pub use {
    self::journal::{JournalError, journals_below},
    self::merged::{Merged, merge},
};

/// The most pods that an indexed Kubernetes job runs at once.
const PARTITIONS_MAX: u32 = 100_000;

/// One share of a campaign's seeds, written as `3/16`. The first is 1.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct Partition {
    number: u32,
    of: u32,
}

/// Why a text names no partition.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0:?} is not a partition; write 3/16 for the third of 16 (they count from 1, up to {PARTITIONS_MAX})")]
pub struct NoPartition(String);

impl Partition {
    /// All seeds.
    pub const WHOLE: Self = Self { number: 1, of: 1 };

    /// Whether it is number 1, which also does what a campaign does only once.
    pub const fn is_first(self) -> bool {
        self.number == 1
    }

    /// This partition's share of the seeds, as pairs of (index among all seeds, seed).
    ///
    /// The seeds of each engine are dealt out separately. Otherwise one of ten machines would get every tenth seed:
    /// all those of a slow engine.
    pub fn deal(
        self,
        seeds: impl IntoIterator<Item = u64>,
        engine_of: impl Fn(u64) -> Engine,
    ) -> impl Iterator<Item = (u64, u64)> {
        let mut turns = BTreeMap::new();
        (0..).zip(seeds).filter(move |(_, seed)| {
            let turn = turns.entry(engine_of(*seed).name()).or_insert(0);
            *turn = *turn % self.of + 1;
            *turn == self.number
        })
    }

    /// The name of the directory for what it writes, so that all partitions can share the one above.
    pub fn directory(self) -> String {
        format!("partition-{}-of-{}", self.number, self.of)
    }
}

impl FromStr for Partition {
    type Err = NoPartition;

    fn from_str(text: &str) -> Result<Self, NoPartition> {
        let numbers = text.split_once('/').map(|(number, of)| (number.trim().parse(), of.trim().parse()));
        match numbers {
            Some((Ok(number @ 1..), Ok(of @ ..=PARTITIONS_MAX))) if number <= of => Ok(Self { number, of }),
            _ => Err(NoPartition(text.to_owned())),
        }
    }
}

impl TryFrom<String> for Partition {
    type Error = NoPartition;

    fn try_from(text: String) -> Result<Self, NoPartition> {
        text.parse()
    }
}

impl From<Partition> for String {
    fn from(partition: Partition) -> Self {
        partition.to_string()
    }
}

impl fmt::Display for Partition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.number, self.of)
    }
}
