//! The *variations* of a run of programs: behaviour that Linux may show, but need not. They are not faults.

use serde::{Deserialize, Serialize};

use super::PlanError;
use crate::basics::draw::Stream;

/// Each kind of variation is enabled in this many of a thousand runs.
const ON_PERMILLE: u32 = 700;

/// The longest time for which a call is delayed.
const DELAY_MAX_US: u32 = 100_000;

/// How the system under simulated programs varies. In the default, nothing does.
///
/// Where a variation happens depends on the seed and on the calls that a thread has made since it last waited, not on the
/// time. So it stays where it is when requests are taken out of a plan.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Linux {
    /// Threads have priorities, and one in this many calls and locks is a *change point*, at which the running thread gets the
    /// lowest priority. With 0, threads are switched only where they wait.
    pub switch_every: u32,
    /// The longest time for which a thread loses the processor at a change point.
    pub switch_us: u32,
    /// The longest time that a call on a file takes.
    pub file_call_us: u32,
    /// The share of large writes to a connection that arrive in pieces, or are short.
    pub pieces_permille: u32,
    /// Unless it is empty, only the variations with these ids happen, and each has a record.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub only: Vec<u32>,
    /// All variations have records. The shrinker finds their ids in this way.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) records_all: bool,
}

impl Linux {
    /// The longest list in [`only`](Self::only).
    pub(crate) const ONLY_MAX: usize = 4_096;

    /// Draws the variations of a seed.
    pub fn draw(seed: u64, may_have_pieces: bool) -> Self {
        let mut stream = Stream::new(seed, "linux");
        let mut one_of = |values: &[u32]| if stream.chance(ON_PERMILLE) { *stream.pick(values) } else { 0 };
        let (switch_every, file_call_us) = (one_of(&[4, 12, 50]), one_of(&[50, 300, 1_000]));
        let pieces_permille = if may_have_pieces { one_of(&[200, 600, 1_000]) } else { 0 };
        let switch_us = if switch_every == 0 { 0 } else { *stream.pick(&[1_000, 8_000, 30_000]) };
        Self { switch_every, switch_us, file_call_us, pieces_permille, ..Self::default() }
    }

    /// Whether the variation with this id may happen.
    pub fn allows(&self, id: u32) -> bool {
        self.only.is_empty() || self.only.contains(&id)
    }

    /// Whether variations have records.
    pub fn is_recorded(&self) -> bool {
        self.records_all || !self.only.is_empty()
    }

    pub(super) fn check(&self) -> Result<(), PlanError> {
        let limits = [
            ("switch_us", self.switch_us, DELAY_MAX_US, "at most 100,000"),
            ("file_call_us", self.file_call_us, DELAY_MAX_US, "at most 100,000"),
            ("pieces_permille", self.pieces_permille, 1_000, "at most 1,000"),
            ("only", self.only.len() as u32, Self::ONLY_MAX as u32, "at most 4,096 ids"),
        ];
        match limits.into_iter().find(|(_, value, most, _)| value > most) {
            Some((setting, value, _, range)) => Err(PlanError::Setting { setting, value: value.into(), range }),
            None => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_kind_is_off_in_a_share_of_the_runs_and_a_calm_run_has_no_pieces() {
        let kinds: [fn(&Linux) -> u32; 3] = [|it| it.switch_every, |it| it.file_call_us, |it| it.pieces_permille];
        for kind in kinds {
            let off = (0..200).filter(|seed| kind(&Linux::draw(*seed, true)) == 0).count();
            assert!((40..80).contains(&off), "{off}");
        }
        assert!((0..50).all(|seed| Linux::draw(seed, false).pieces_permille == 0));
    }

    #[test]
    fn numbers_out_of_range_are_refused_by_name() {
        assert!((0..50).all(|seed| Linux::draw(seed, true).check().is_ok()));
        let error = Linux { pieces_permille: 1_001, ..Linux::default() }.check().unwrap_err();
        assert!(error.to_string().contains("pieces_permille = 1001"), "{error}");
    }
}
