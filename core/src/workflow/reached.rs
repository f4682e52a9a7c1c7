//! The file in which a campaign keeps its variants. It has names of types, and neither keys nor data.

use serde::{Deserialize, Serialize};

use super::Variant;

/// The variants that a campaign has reached.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct ReachedVariants {
    /// The version of the format, and of the rules that make variants.
    pub version: u32,
    /// How many seeds ran.
    pub seeds: u64,
    pub variants: Vec<ReachedVariant>,
}

/// A variant, and a run that has it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct ReachedVariant {
    pub variant: Variant,
    /// How many workflows of the seeds had it; 0 if only baselines had.
    pub count: u64,
    /// Whether a run without faults had it.
    pub in_baseline: bool,
    pub seed: u64,
    /// The command that shows that run.
    pub replay: String,
}

impl ReachedVariants {
    /// Its name in `.dacapo`, and in the directory of `--report`.
    pub const FILE: &str = "variants.json";

    const VERSION: u32 = 1;

    /// The file of a campaign that ran this many seeds.
    pub fn new(seeds: u64, variants: Vec<ReachedVariant>) -> Self {
        Self { version: Self::VERSION, seeds, variants }
    }

    /// Reads the file's text. The error says what is wrong, and what to do.
    pub fn from_json(text: &str) -> Result<Self, String> {
        let why = match serde_json::from_str::<Self>(text) {
            Ok(file) if file.version == Self::VERSION => return Ok(file),
            Ok(file) => format!("it has version {}, and this program reads version {}", file.version, Self::VERSION),
            Err(error) => format!("it is no list of variants ({error})"),
        };
        Err(format!("{why}; `dacapo sim` writes a new .dacapo/{}", Self::FILE))
    }

    /// The file's text.
    pub fn to_json(&self) -> String {
        serde_json::to_string_pretty(self).expect("variants are plain data") + "\n"
    }
}

impl ReachedVariant {
    /// A variant that is not counted yet.
    pub fn new(variant: Variant, seed: u64, replay: String) -> Self {
        Self { variant, count: 0, in_baseline: false, seed, replay }
    }
}
