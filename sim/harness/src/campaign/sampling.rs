//! Decides which further runs a seed gets after its first has passed. Only the seed, the policy and that run matter.
//!
//! * A seed that lacks the new kinds of faults runs again with them, if they can show anything. A strict seed has had them.
//! * It also runs again if handlers in Lua or Rust have failed beside an update, since only a strict plan is judged for that.
//! * Baselines run only where `ends_as_in_baseline` is called.

use super::policy::{Needs, Policy};

/// Runs of programs are costly, so only one seed in this many runs again just to let time pass.
const PROGRAMS_RERUN_EVERY: u64 = 10;

/// One seed in this many is judged for shared keys and final reads. That takes a baseline of its own, which costs half a
/// seed. Campaigns of programs do it more often: they have fewer seeds, and their read models lie outside the log.
const THOROUGH_EVERY: u64 = 4;
const THOROUGH_OF_PROGRAMS_EVERY: u64 = 2;

/// What occurred in a seed's first run.
#[derive(Debug, Clone, Copy, Default)]
#[expect(clippy::struct_excessive_bools, reason = "each is a fact of its own")]
pub(super) struct RunFeatures {
    pub(super) programs: bool,
    pub(super) timers: bool,
    pub(super) calls: bool,
    pub(super) update: bool,
    pub(super) failed_handlers: bool,
}

/// When a seed runs again with the plan that a strict campaign draws.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum RerunRule {
    Never,
    /// If that plan has a new fault of an external service.
    ForProviders,
    /// Also if it has a fault of deadlines.
    ForNewFaults,
    Always,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Baselines {
    None,
    Plain,
    Thorough,
}

pub(super) fn further_runs(seed: u64, policy: &Policy, facts: RunFeatures) -> (RerunRule, Baselines) {
    // Whether the seed may run again just to let time pass.
    let tries_time = !facts.programs || seed.is_multiple_of(PROGRAMS_RERUN_EVERY);
    let rerun = match facts {
        _ if policy.draws_new_faults => RerunRule::Never,
        RunFeatures { update: true, failed_handlers: true, programs: false, .. } => RerunRule::Always,
        RunFeatures { timers: true, .. } if tries_time => RerunRule::Always,
        RunFeatures { calls: true, .. } if tries_time => RerunRule::ForNewFaults,
        _ => RerunRule::ForProviders,
    };
    let every = if facts.programs { THOROUGH_OF_PROGRAMS_EVERY } else { THOROUGH_EVERY };
    let baselines = if seed % every == 1 { Baselines::Thorough } else { Baselines::Plain };
    (rerun, if policy.fails(Needs::BASELINES) { baselines } else { Baselines::None })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_strict_seed_has_one_run() {
        let facts = RunFeatures { timers: true, calls: true, ..RunFeatures::default() };
        for seed in 0..20 {
            assert_eq!(further_runs(seed, &Policy::strict_if(true), facts), (RerunRule::Never, Baselines::None));
        }
    }

    #[test]
    fn timers_give_each_seed_of_services_a_second_run_and_each_tenth_of_programs() {
        let second_runs = |programs| {
            let facts = RunFeatures { programs, timers: true, ..RunFeatures::default() };
            let runs = (1..=20).map(|seed| further_runs(seed, &Policy::default(), facts));
            runs.filter(|runs| *runs == (RerunRule::Always, Baselines::None)).count()
        };
        assert_eq!([false, true].map(second_runs), [20, 2]);
    }
}
