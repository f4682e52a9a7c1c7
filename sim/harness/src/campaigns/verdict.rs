//! The verdict of a campaign, for `dacapo sim` and `cargo test` alike: the worst result of any seed, and whether enough was tested.
//!
//! What a campaign has left untested has one of three weights:
//!
//! * A **requirement** that is unmet makes any campaign inconclusive.
//! * A **gap** makes a strict campaign inconclusive, and is a warning in any other.
//! * A **doubt** is only a warning.
//!
//! A partition is not judged by its coverage, nor is a campaign that lacks some of its results.

use super::{
    end::CampaignEnd,
    extent::Extent,
    goal::{Goal, SEEDS_FOR_COVERAGE},
    missed_faults::MissedFaults,
    result::SeedFailure,
    tally::Tally,
};

/// The message for a campaign that proves nothing, because every run stopped at an accepted finding.
const ALL_CUT_SHORT: &str =
    "every run stopped at an accepted finding; run more seeds, or leave out the faults that lead to them";

/// How a campaign ends. Worse conclusions compare as greater.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Conclusion {
    /// Every property held.
    Passed,
    /// Every property held, but too little was tested.
    Inconclusive,
    /// Every property held until the campaign was interrupted.
    Interrupted,
    /// A plan cannot be carried out.
    Unusable,
    /// The simulator could not complete a run.
    SimulatorFailed,
    /// Two runs of a plan differ.
    NotDeterministic,
    /// A property is violated.
    Violated,
}

/// The judgement of a campaign. Nothing can change it once it is made.
#[derive(Debug, Clone)]
pub struct Verdict {
    conclusion: Conclusion,
    untested: Vec<String>,
    gaps: Vec<String>,
    doubts: Vec<String>,
    missed_faults: Vec<String>,
    is_strict: bool,
}

/// What the runs have left untested, in sentences, by its weight.
#[derive(Default)]
struct Shortfall {
    requirements: Vec<String>,
    gaps: Vec<String>,
    doubts: Vec<String>,
}

impl Verdict {
    /// Judges the results of a campaign. The extent must have been [recorded](Extent::record_in) in the tally.
    pub fn of(goal: &Goal, extent: &Extent, tally: &Tally, ended: CampaignEnd) -> Self {
        // A recorded test is not to blame for routes whose trials have not run yet.
        let is_premature = !tally.tested.routes.is_empty() && (ended == CampaignEnd::Interrupted || tally.seeds == 0);
        let judges_coverage = !goal.is_sample && !tally.is_part && tally.gaps.is_empty() && !is_premature;
        let shortfall = if judges_coverage { Shortfall::of(goal, tally) } else { Shortfall::default() };
        let faults =
            if judges_coverage { MissedFaults::of(goal, extent, tally, ended) } else { MissedFaults::default() };

        // A fault or an image that is missing explains other gaps, so it comes first.
        let mut causes: Vec<String> = faults.gaps.iter().map(|fault| fault.sentence.clone()).collect();
        causes.extend(extent.gaps(tally, ended));
        let mut untested = if goal.is_strict { causes.clone() } else { Vec::new() };
        if tally.seeds > 0 && tally.cut_short.seeds() == tally.seeds && !tally.is_part {
            untested.push(ALL_CUT_SHORT.to_owned());
        }
        untested.extend(tally.gaps.iter().cloned().chain(shortfall.requirements));
        if goal.is_strict {
            untested.extend(shortfall.gaps.clone());
        }
        if judges_coverage {
            untested.extend(goal.unmet(tally));
        }
        Self {
            conclusion: conclusion_of(tally, ended, untested.is_empty()),
            untested,
            gaps: [causes, shortfall.gaps].concat(),
            doubts: shortfall.doubts.into_iter().chain(faults.doubt).collect(),
            missed_faults: faults.gaps.into_iter().map(|fault| fault.name).collect(),
            is_strict: goal.is_strict,
        }
    }

    /// How the campaign ends.
    pub const fn conclusion(&self) -> Conclusion {
        self.conclusion
    }

    /// Why the campaign is inconclusive, in sentences, unless something worse has happened.
    pub fn untested(&self) -> &[String] {
        &self.untested
    }

    /// The gaps of a campaign that is not strict, in sentences.
    pub fn warnings(&self) -> &[String] {
        if self.is_strict { &[] } else { &self.gaps }
    }

    /// Describes what invariants and requests have looked for and never found. It changes no conclusion.
    pub fn doubts(&self) -> &[String] {
        &self.doubts
    }

    /// The names of the requested profile or faults that have tested nothing.
    pub fn missed_faults(&self) -> &[String] {
        &self.missed_faults
    }
}

impl Shortfall {
    fn of(goal: &Goal, tally: &Tally) -> Self {
        let (tested, invariants) = (&tally.tested, &tally.tested.invariants);
        let (mut requirements, mut gaps, mut doubts) = (Vec::new(), Vec::new(), Vec::new());
        match tested.only_unrouted() {
            Some(unrouted) => gaps.push(unrouted.clone()),
            None => requirements = tested.in_vain(),
        }
        if tally.seeds >= SEEDS_FOR_COVERAGE {
            requirements.extend(invariants.idle());
            requirements.extend(tested.unmet_assertions());
            gaps.extend(tested.never_called());
            gaps.extend(invariants.gaps());
        } else {
            doubts = invariants.gaps();
        }
        requirements.extend(tested.unjudged().filter(|_| goal.is_strict));
        requirements.extend(tested.passed_violations());
        requirements.extend(tested.snapshots.doubt());
        gaps.extend(tested.routes.doubts());
        gaps.extend(invariants.copies());
        gaps.extend(tested.never_overlapped().filter(|_| tally.seeds > 0));
        gaps.extend(tested.unprepared());
        gaps.extend(tested.calls_differ.clone());
        doubts.extend(tested.doubts());
        Self { requirements, gaps, doubts }
    }
}

/// The worst failure decides. Without one, it is the campaign's end, and whether it has tested enough.
fn conclusion_of(tally: &Tally, ended: CampaignEnd, has_tested_enough: bool) -> Conclusion {
    let failures = tally.failed.iter().filter_map(|result| result.failure.as_ref()).map(|failure| match failure {
        SeedFailure::Violated(_) => Conclusion::Violated,
        SeedFailure::Differs(_) => Conclusion::NotDeterministic,
        SeedFailure::Harness(_) => Conclusion::SimulatorFailed,
        SeedFailure::Unusable(_) => Conclusion::Unusable,
        SeedFailure::Undecided(_) => Conclusion::Inconclusive,
    });
    let has_run_nothing = tally.seeds == 0 && !tally.is_part && !tally.has_run_saved_plan;
    failures.max().unwrap_or(match ended {
        CampaignEnd::Interrupted => Conclusion::Interrupted,
        CampaignEnd::CapReached => Conclusion::Inconclusive,
        _ if has_run_nothing || !has_tested_enough => Conclusion::Inconclusive,
        _ => Conclusion::Passed,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        campaigns::result::SeedResult,
        runs::marks::{Mark, Needs},
    };

    fn verdict(tally: &Tally, ended: CampaignEnd, marks: &[Mark], is_strict: bool) -> Verdict {
        let mut goal = Goal::default();
        (goal.marks, goal.is_strict) = (marks.to_vec(), is_strict);
        Verdict::of(&goal, &Extent::default(), tally, ended)
    }

    fn tally(seeds: u64) -> Tally {
        let mut tally = Tally::of("swarm");
        (0..seeds).for_each(|seed| tally.add(SeedResult::reaching(seed, &[("redelivered", seed % 2)])));
        tally
    }

    #[test]
    fn a_mark_counts_only_from_a_hundred_seeds_on() {
        let marks = ["redelivered", "conflict"].map(|name| Mark { name, risk: "", needs: Needs::Nothing });
        let of = |seeds, marks: &[Mark]| verdict(&tally(seeds), CampaignEnd::SeedsDone, marks, false).conclusion;
        assert_eq!(of(99, &marks), Conclusion::Passed);
        assert_eq!(of(100, &marks), Conclusion::Inconclusive);
        assert_eq!(of(100, &marks[..1]), Conclusion::Passed);
        assert_eq!(tally(100).missing(&marks), ["conflict"]);
        assert_eq!(of(0, &[]), Conclusion::Inconclusive);
    }

    #[test]
    fn an_excuse_makes_only_a_strict_campaign_inconclusive() {
        let mut tally = tally(1);
        let warned = r#"{"succeeded": true, "called": {}, "warned": {"no_early_read": {"runs": 1, "first": []}}}"#;
        tally.tested = serde_json::from_str(warned).unwrap();
        let of = |is_strict| verdict(&tally, CampaignEnd::SeedsDone, &[], is_strict).conclusion;
        assert_eq!([false, true].map(of), [Conclusion::Passed, Conclusion::Inconclusive]);
    }

    #[test]
    fn no_merge_passes_a_violation_that_a_journal_has_as_a_warning() {
        let second_run = serde_json::json!({ "no_overdraft": { "runs": 1, "seed": 1, "report": "below zero" } });
        let keys = serde_json::json!({ "runs": 1, "excused": 0, "first": [1, "it has another key"] });
        for (member, stored) in [("new_faults", second_run), ("changed_keys", keys)] {
            let mut tally = tally(1);
            let journal = serde_json::json!({ "succeeded": true, "called": {}, member: stored });
            tally.tested = serde_json::from_value(journal).unwrap();
            let verdict = verdict(&tally, CampaignEnd::SeedsDone, &[], false);
            assert_eq!((verdict.conclusion, tally.tested.warnings().len()), (Conclusion::Inconclusive, 1));
        }
    }

    #[test]
    fn a_campaign_that_ends_before_its_first_trial_does_not_blame_the_test() {
        let mut tally = tally(0);
        tally.tested.routes.add_untried("POST /orders", "its turn has not come");
        for ended in [CampaignEnd::Interrupted, CampaignEnd::TimeOver] {
            let verdict = verdict(&tally, ended, &[], true);
            assert!(verdict.untested.is_empty() && verdict.conclusion != Conclusion::Passed, "{verdict:?}");
        }
    }

    #[test]
    fn the_worst_that_happened_decides_the_conclusion() {
        let of = |tally: &Tally| verdict(tally, CampaignEnd::Interrupted, &[], false).conclusion;
        let failing = |seed, failure| SeedResult { failure: Some(failure), ..SeedResult::reaching(seed, &[]) };
        let mut tally = tally(3);
        assert_eq!(of(&tally), Conclusion::Interrupted);
        tally.add(failing(4, SeedFailure::Harness("out of memory".to_owned())));
        assert_eq!(of(&tally), Conclusion::SimulatorFailed);
        tally.add(failing(5, SeedFailure::Differs("step 3".to_owned())));
        assert_eq!(of(&tally), Conclusion::NotDeterministic);
        assert_eq!(tally.failed[1].failed(), Some("deterministic"));
    }
}
