//! Decides whether a seed gets a second run after its first has passed. Only the seed, the policy and that run matter.
//!
//! * A seed that lacks the new kinds of faults runs again with them, if they can show anything. A strict seed has had them.
//! * It also runs again if handlers in Lua or Rust have failed beside an update, since only a strict plan is judged for that.

use super::policy::Policy;

/// Runs of programs are costly, so only one seed in this many runs again just to let time pass.
const PROGRAMS_RERUN_EVERY: u64 = 10;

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

pub(super) fn rerun_rule(seed: u64, policy: &Policy, facts: RunFeatures) -> RerunRule {
    // Whether the seed may run again just to let time pass.
    let tries_time = !facts.programs || seed.is_multiple_of(PROGRAMS_RERUN_EVERY);
    match facts {
        _ if policy.draws_new_faults => RerunRule::Never,
        RunFeatures { update: true, failed_handlers: true, programs: false, .. } => RerunRule::Always,
        RunFeatures { timers: true, .. } if tries_time => RerunRule::Always,
        RunFeatures { calls: true, .. } if tries_time => RerunRule::ForNewFaults,
        _ => RerunRule::ForProviders,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_strict_seed_has_one_run() {
        let facts = RunFeatures { timers: true, calls: true, ..RunFeatures::default() };
        for seed in 0..20 {
            assert_eq!(rerun_rule(seed, &Policy::strict_if(true), facts), RerunRule::Never);
        }
    }

    #[test]
    fn timers_give_each_seed_of_services_a_second_run_and_each_tenth_of_programs() {
        let second_runs = |programs| {
            let facts = RunFeatures { programs, timers: true, ..RunFeatures::default() };
            let runs = (1..=20).map(|seed| rerun_rule(seed, &Policy::default(), facts));
            runs.filter(|rule| *rule == RerunRule::Always).count()
        };
        assert_eq!([false, true].map(second_runs), [20, 2]);
    }
}
