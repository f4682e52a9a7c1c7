//! The runs of a check: seeds, or a plan from a file; environment variables can change them.

use std::path::PathBuf;

use super::error::SetupError;
use crate::{
    basics::seed,
    campaigns::{default_seeds, partition::Partition},
};

/// The runs of a check.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Which {
    /// A plan is drawn from each of these.
    Seeds(Vec<u64>),
    /// This plan.
    Plan(PathBuf),
}

/// This number of seeds, always the same ones.
pub fn seeds(count: usize) -> Which {
    Which::Seeds(default_seeds(count))
}

/// Only this seed.
pub fn seed(seed: u64) -> Which {
    Which::Seeds(vec![seed])
}

/// The plan in this file, such as one that a failed check has saved. A relative path starts at the package's directory.
pub fn plan(file: impl Into<PathBuf>) -> Which {
    Which::Plan(file.into())
}

/// The environment variables that override which runs a check makes.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Environment {
    /// `DACAPO_SEED`: this seed alone.
    seed: Option<u64>,
    /// `DACAPO_SEEDS`: the first seed, and how many.
    seeds: Option<(u64, usize)>,
    /// `DACAPO_TRACE`: show the records of that one seed.
    trace: bool,
    /// `DACAPO_PARTITION`: only this share of the seeds.
    pub(super) partition: Option<Partition>,
}

impl Environment {
    /// Reads the variables of this process.
    pub fn read() -> Result<Self, SetupError> {
        Self::from(|name| std::env::var_os(name).map(|value| value.to_string_lossy().into_owned()))
    }

    fn from(variable: impl Fn(&str) -> Option<String>) -> Result<Self, SetupError> {
        let given = |name: &'static str| variable(name).filter(|value| !value.is_empty()).map(|value| (name, value));
        let wrong = |name, reason: String| SetupError::Environment { name, reason };
        let seed =
            given("DACAPO_SEED").map(|(name, value)| seed::parse(&value).map_err(|no| wrong(name, no.to_string())));
        let seeds = given("DACAPO_SEEDS").map(|(name, value)| {
            let why =
                || format!("{value:?} is not a number of seeds; use a whole number from 1, or a range as 5000..6000");
            range(&value).ok_or_else(|| wrong(name, why()))
        });
        let trace = given("DACAPO_TRACE").is_some_and(|(_, value)| value != "0");
        let partition = given(super::part::VARIABLE)
            .map(|(name, value)| value.parse::<Partition>().map_err(|no| wrong(name, no.to_string())));
        Ok(Self { seed: seed.transpose()?, seeds: seeds.transpose()?, trace, partition: partition.transpose()? })
    }

    /// Whether it asks for the records of a run.
    pub(super) fn wants_trace(self) -> bool {
        self.trace
    }

    /// Whether it names a seed.
    pub(super) fn names_one(self) -> bool {
        self.seed.is_some()
    }

    /// Returns the runs to make, and whether they are enough to demand that all situations occur. A user who asks for one seed
    /// only wants to see that seed. A plan that the test names is never overridden.
    pub(super) fn choose(self, written: Which) -> (Which, bool) {
        match (written, self.seed, self.seeds) {
            (Which::Plan(file), _, _) => (Which::Plan(file), false),
            (Which::Seeds(_), Some(one), _) => (seed(one), false),
            (Which::Seeds(written), None, Some((first, count))) => {
                let seeds = (0..count as u64).map(|index| first.wrapping_add(index)).collect();
                (Which::Seeds(seeds), count >= written.len())
            }
            (Which::Seeds(written), None, None) => (Which::Seeds(written), true),
        }
    }
}

/// Parses seeds as (first, count). `1000` means the seeds from 1 to 1000, and `5000..6000` those from 5000 to 5999.
fn range(text: &str) -> Option<(u64, usize)> {
    let (first, count) = match text.split_once("..") {
        Some((first, end)) => {
            // `a..=b` includes its end, which is then one higher.
            let (end, included) = end.strip_prefix('=').map_or((end, 0), |last| (last, 1));
            let (first, end) = (first.trim().parse().ok()?, end.trim().parse::<u64>().ok()?.checked_add(included)?);
            (first, usize::try_from(end.checked_sub(first)?).ok()?)
        }
        None => (1, text.trim().parse().ok()?),
    };
    (count > 0).then_some((first, count))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn environment(seed: &str, seeds: &str) -> Result<Environment, SetupError> {
        Environment::from(|name| match name {
            "DACAPO_SEED" => Some(seed.to_owned()),
            "DACAPO_SEEDS" => Some(seeds.to_owned()),
            _ => None,
        })
    }

    #[test]
    fn the_environment_says_which_seeds() {
        let choose = |one, many, written| environment(one, many).expect("it is right").choose(written);
        assert_eq!(choose("", "", seeds(3)), (Which::Seeds(vec![1, 2, 3]), true));
        assert_eq!(choose("0x10", "", seeds(3)), (Which::Seeds(vec![16]), false));
        assert_eq!(choose("", "2", seeds(3)), (Which::Seeds(vec![1, 2]), false));
        assert_eq!(choose("", "4", seeds(3)), (Which::Seeds(vec![1, 2, 3, 4]), true));
        assert_eq!(choose("", "7..9", seeds(3)), (Which::Seeds(vec![7, 8]), false));
        assert_eq!(choose("", "7..=9", seeds(3)), (Which::Seeds(vec![7, 8, 9]), true));
        assert_eq!(choose("9", "4", seeds(3)), (Which::Seeds(vec![9]), false), "the one seed wins");
        assert_eq!(choose("9", "4", plan("a.json")), (plan("a.json"), false), "a plan stays");
    }

    #[test]
    fn a_variable_that_makes_no_sense_is_named() {
        for (one, many, words) in [
            ("many", "", "DACAPO_SEED: \"many\" is not a seed"),
            ("", "-1", "DACAPO_SEEDS: \"-1\" is not a number of seeds; use a whole number from 1"),
            ("", "0", "DACAPO_SEEDS: \"0\" is not a number of seeds"),
            ("", "9..7", "or a range as 5000..6000"),
        ] {
            let error = environment(one, many).expect_err("it makes no sense").to_string();
            assert!(error.contains(words), "{error}");
        }
    }
}
