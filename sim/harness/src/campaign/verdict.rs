//! The verdict of a campaign or a check: the worst result of any seed, and whether enough was tested.

use super::{end::CampaignEnd, result::SeedFailure, tally::Tally};
use crate::{fault::Family, marks::Mark};

/// From this many seeds on, a campaign should call each handler. A single seed is not expected to.
const SEEDS_OF_CAMPAIGN: u64 = 2;

/// From this many seeds on, a check should call each handler. Many tests run only a few seeds, for one purpose.
const SEEDS_OF_CHECK: u64 = 10;

/// The message for a campaign that proves nothing, because every run stopped at an accepted finding.
pub(crate) const ALL_CUT_SHORT: &str =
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

/// The judgement of a tally.
#[derive(Debug, Clone)]
pub struct Verdict {
    /// How the campaign ends.
    pub conclusion: Conclusion,
    /// What had to be tested and was not, in sentences.
    pub untested: Vec<String>,
    /// What was tested less than it could be, such as handlers that were never called, in sentences.
    pub(crate) unreached: Vec<String>,
    /// Whether the entries of `unreached` count as untested. Otherwise they are only warnings.
    is_strict: bool,
    doubts: Vec<String>,
}

impl Verdict {
    /// Judges a campaign that should reach these marks. `never` describes the requested faults that never began.
    pub fn of_campaign(
        tally: &Tally,
        ended: CampaignEnd,
        expected: &[Mark],
        never: Vec<String>,
        is_strict: bool,
    ) -> Self {
        // A mark that `chances` tracks is missed only if enough runs could have reached it.
        let is_tracked = |mark: &str| tally.chances.runs().any(|(name, _)| name == mark);
        let is_due =
            |mark: &&str| tally.seeds >= SEEDS_OF_CAMPAIGN && (!is_tracked(mark) || tally.chances.expect(mark));
        let missed = tally.missing(expected).into_iter().filter(is_due).map(|mark| format!("`{mark}` never happened"));
        Self::of(tally, ended, Some(missed.chain(never).collect()), (1, SEEDS_OF_CAMPAIGN), is_strict)
    }

    /// Judges a check. `missed` describes its demands that were never met. It is `None` if the check has run too little of
    /// what the test asks for to be judged by its coverage.
    pub(crate) fn of_check(tally: &Tally, missed: Option<Vec<String>>, is_strict: bool) -> Self {
        Self::of(tally, CampaignEnd::SeedsDone, missed, (SEEDS_OF_CAMPAIGN, SEEDS_OF_CHECK), is_strict)
    }

    /// Adds something that was not tested. It makes a strict campaign inconclusive, and is a warning in any other.
    pub fn add_gap(&mut self, sentence: String) {
        if self.is_strict {
            self.untested.insert(0, sentence);
            self.conclusion = self.conclusion.max(Conclusion::Inconclusive);
        } else {
            self.unreached.insert(0, sentence);
        }
    }

    /// Adds something that was not tested, and changes no conclusion.
    pub fn add_doubt(&mut self, sentence: String) {
        self.doubts.push(sentence);
    }

    /// What was not tested and does not change the conclusion, in sentences.
    pub fn warnings(&self) -> &[String] {
        if self.is_strict { &[] } else { &self.unreached }
    }

    /// Describes what invariants and requests have looked for and never found. It changes no conclusion.
    #[doc(hidden)]
    pub fn doubts(&self) -> &[String] {
        &self.doubts
    }

    /// Judges a tally. Requests should overlap from `overlap_from` seeds on, and each handler be called from `handlers_from` on.
    fn of(
        tally: &Tally,
        ended: CampaignEnd,
        missed: Option<Vec<String>>,
        (overlap_from, handlers_from): (u64, u64),
        is_strict: bool,
    ) -> Self {
        let (mut untested, mut unreached) = (tally.gaps.clone(), Vec::new());
        let (invariants, mut doubts) = (&tally.tested.invariants, Vec::new());
        // A recorded test is not to blame for routes whose trials have not run yet.
        let is_premature = !tally.tested.routes.is_empty() && (ended == CampaignEnd::Interrupted || tally.seeds == 0);
        // Coverage is judged over all partitions together.
        let is_whole = !tally.is_part && tally.gaps.is_empty();
        // What is `untested` makes the campaign inconclusive, what is `unreached` does so only if it is strict, and
        // `doubts` never do.
        if let Some(missed) = missed.filter(|_| is_whole && !is_premature) {
            match tally.tested.only_unrouted() {
                Some(unrouted) => unreached.push(unrouted.clone()),
                None => untested = tally.tested.in_vain(),
            }
            if tally.seeds >= handlers_from {
                unreached.extend(tally.tested.never_called());
            }
            if tally.seeds >= SEEDS_OF_CAMPAIGN {
                untested.extend(invariants.idle());
                unreached.extend(invariants.gaps());
            } else {
                doubts = invariants.gaps();
            }
            doubts.extend(tally.tested.doubts());
            unreached.extend(tally.tested.routes.doubts());
            unreached.extend(invariants.copies());
            unreached.extend(tally.tested.never_overlapped().filter(|_| tally.seeds >= overlap_from));
            unreached.extend(tally.tested.unprepared());
            unreached.extend(tally.tested.calls_differ.clone());
            untested.extend(tally.tested.unmet_assertions().filter(|_| tally.seeds >= SEEDS_OF_CAMPAIGN));
            untested.extend(tally.tested.unjudged().filter(|_| is_strict));
            untested.extend(tally.tested.passed_violations());
            untested.extend(unreached.iter().filter(|_| is_strict).cloned().chain(missed));
        }
        if tally.seeds > 0 && tally.cut_short.seeds() == tally.seeds && !tally.is_part {
            untested.insert(0, ALL_CUT_SHORT.to_owned());
        }
        let failures = tally.failed.iter().filter_map(|result| result.failure.as_ref()).map(|failure| match failure {
            SeedFailure::Violated(_) => Conclusion::Violated,
            SeedFailure::Differs(_) => Conclusion::NotDeterministic,
            SeedFailure::Harness(_) => Conclusion::SimulatorFailed,
            SeedFailure::Unusable(_) => Conclusion::Unusable,
            SeedFailure::Undecided(_) => Conclusion::Inconclusive,
        });
        let has_run_nothing = tally.seeds == 0 && !tally.is_part;
        let conclusion = failures.max().unwrap_or(match ended {
            CampaignEnd::Interrupted => Conclusion::Interrupted,
            CampaignEnd::CapReached => Conclusion::Inconclusive,
            _ if has_run_nothing || !untested.is_empty() => Conclusion::Inconclusive,
            _ => Conclusion::Passed,
        });
        Self { conclusion, untested, unreached, is_strict, doubts }
    }
}

/// Returns a sentence for each kind of fault that was asked for by name and never began.
pub fn never_began(named: &[Family], began: impl Fn(Family) -> bool) -> Vec<String> {
    // `cluster` says what is simulated, and is no fault.
    let never = named.iter().filter(|family| **family != Family::Cluster && !began(**family));
    never.map(|family| format!("no fault of the kind `{family}` ever began")).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{campaign::result::SeedResult, marks::Needs};

    fn tally(seeds: u64) -> Tally {
        let mut tally = Tally::of("swarm");
        (0..seeds).for_each(|seed| tally.add(SeedResult::reaching(seed, &[("redelivered", seed % 2)])));
        tally
    }

    #[test]
    fn a_mark_counts_only_from_a_hundred_seeds_on() {
        let marks = ["redelivered", "conflict"].map(|name| Mark { name, risk: "", needs: Needs::Nothing });
        let of = |seeds, marks: &[Mark]| {
            Verdict::of_campaign(&tally(seeds), CampaignEnd::SeedsDone, marks, Vec::new(), false).conclusion
        };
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
        let of =
            |is_strict| Verdict::of_campaign(&tally, CampaignEnd::SeedsDone, &[], Vec::new(), is_strict).conclusion;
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
            let verdict = Verdict::of_campaign(&tally, CampaignEnd::SeedsDone, &[], Vec::new(), false);
            assert_eq!((verdict.conclusion, tally.tested.warnings().len()), (Conclusion::Inconclusive, 1));
        }
    }

    #[test]
    fn a_campaign_that_ends_before_its_first_trial_does_not_blame_the_test() {
        let mut tally = tally(0);
        tally.tested.routes.add_untried("POST /orders", "its turn has not come");
        for ended in [CampaignEnd::Interrupted, CampaignEnd::TimeOver] {
            let verdict = Verdict::of_campaign(&tally, ended, &[], Vec::new(), true);
            assert!(verdict.untested.is_empty() && verdict.conclusion != Conclusion::Passed, "{verdict:?}");
        }
    }

    #[test]
    fn the_worst_that_happened_decides_the_conclusion() {
        let of =
            |tally: &Tally| Verdict::of_campaign(tally, CampaignEnd::Interrupted, &[], Vec::new(), false).conclusion;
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
