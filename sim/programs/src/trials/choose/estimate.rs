//! Estimates how long a campaign will take, before most of its trials are known.
//!
//! The target in the middle of the test is the sample for all. Its slowest baseline has started the programs, unless an earlier
//! snapshot has. Its last baselines have used a snapshot if possible. The time that findings add is not included.

use std::{collections::VecDeque, time::Duration};

use dacapo_harness::Family;

use super::order::{Drafts, Form};
use crate::script::SendMode;

/// The baselines whose time stands for that of a trial. Crashes need them anyway. The faster counts, as one may start cold.
pub(super) const TIMED_MODES: [SendMode; 2] = [SendMode::Lost, SendMode::Unanswered];

/// Counts that were observed in whole campaigns: the trials of a pair, and the baselines of a pair and of a target.
const TRIALS_OF_PAIR: usize = 3;
const BASELINES_OF_PAIR: usize = 3;
const BASELINES_OF_TARGET: usize = 8;

/// What a campaign has to do.
pub(super) struct Size {
    pub(super) trials: usize,
    baseline_runs: usize,
    /// Program starts: one for each trial that takes a host down, and one for each target's snapshot.
    starts: usize,
}

impl Size {
    /// `sample` has the trials of one target, without those of its pairs.
    pub(super) fn of(sample: &Drafts, targets: usize, pairs: usize) -> Self {
        let forms = sample.lists.iter().flat_map(|(_, list)| list).map(|draft| &draft.form);
        let kills = forms.clone().filter(|form| matches!(form, Form::Crash(crash) if crash.family != Family::Reset));
        Self {
            trials: targets * forms.count() + pairs * TRIALS_OF_PAIR,
            baseline_runs: targets * BASELINES_OF_TARGET + pairs * BASELINES_OF_PAIR,
            starts: targets * (kills.count() + 1),
        }
    }

    /// `times` are those of the sample's baselines, the latest first, and then that of a start.
    pub(super) fn time(&self, times: &VecDeque<Duration>) -> Option<Duration> {
        let (run, slowest) = (*times.iter().take(TIMED_MODES.len()).min()?, times.iter().max()?);
        Some(run * (self.trials + self.baseline_runs) as u32 + slowest.saturating_sub(run) * self.starts as u32)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_starts_cost_what_a_snapshot_saves() {
        let size = Size { trials: 60, baseline_runs: 40, starts: 10 };
        let seconds = |times: [u64; 3]| size.time(&times.map(Duration::from_secs).into()).unwrap().as_secs();
        assert_eq!([seconds([5, 1, 4]), seconds([5, 5, 4])], [140, 500]);
    }
}
