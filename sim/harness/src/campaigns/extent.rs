//! How much there was to try in a campaign of programs, to judge what it has left untried.

use std::collections::{BTreeMap, BTreeSet};

use dacapo_core::readable::readable;
use dacapo_picture::words::{count, list_some};
use serde::{Deserialize, Serialize};

use super::{end::CampaignEnd, tally::Tally};
use crate::runs::judging::ledger::Claims;

/// What there was to try. It is stored in the journal of a partition, since partitions are judged when they are merged.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Extent {
    /// Whether the seeds are the trials of a recorded test.
    pub has_test: bool,
    /// Whether that test has no trial.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub has_no_trial: bool,
    /// How many trials the test has, once that is known.
    pub trials: Option<u64>,
    /// Whether the test has `[races, crashes]` that a limit of seeds or time may have left out.
    pub at_risk: [bool; 2],
    /// Sentences that say what ran in place of images that could not be fetched.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub substitutes: BTreeSet<String>,
    /// Whether trials may have passed only because they were wrongly branched from a snapshot.
    pub is_in_doubt: bool,
    /// The test's requests and rivals, with the seeds that cover each. A partition knows them only up to its last trial.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub claims: Option<Claims>,
    /// The routes whose trials are all known, with their seeds.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub seeds_by_route: Option<BTreeMap<String, BTreeSet<u64>>>,
    /// The routes of the test, each with the reason to report if it has had no trial.
    #[serde(skip)]
    pub routes: BTreeMap<String, String>,
}

impl Extent {
    /// Why trials prove nothing, if they are [in doubt](Self::is_in_doubt).
    pub const DOUBT: &str = "a run from a snapshot has failed its check, so earlier ones may have hidden a finding; \
                             run again with DACAPO_SNAPSHOT_MB=0";

    const NO_TRIAL: &str =
        "the test has no request that changes something and succeeds; add one, and a read that shows its effect";

    /// Merges the extents of all partitions. Each has fetched its own images, so their substitutes may differ.
    pub fn merged<'a>(mut parts: impl Iterator<Item = &'a Self>) -> Self {
        let mut whole = parts.next().cloned().unwrap_or_default();
        for part in parts {
            whole.substitutes.extend(part.substitutes.clone());
            whole.is_in_doubt |= part.is_in_doubt;
            if part.last_claimed_seed() > whole.last_claimed_seed() {
                whole.claims.clone_from(&part.claims);
            }
        }
        whole
    }

    fn last_claimed_seed(&self) -> Option<u64> {
        let Claims { requests, rivals } = self.claims.as_ref()?;
        requests.iter().chain(rivals).flat_map(|claim| &claim.seeds).copied().max()
    }

    /// Adds to the tally what was not tried. That is left to the merge in a partition, but for a doubt.
    pub fn record_in(&self, tally: &mut Tally) {
        tally.gaps.extend(self.is_in_doubt.then(|| Self::DOUBT.to_owned()));
        tally.gaps.extend(self.has_no_trial.then(|| Self::NO_TRIAL.to_owned()));
        if tally.is_part {
            return;
        }
        for (route, why) in &self.routes {
            tally.tested.routes.add_untried(route, why);
        }
        if let Some(claims) = &self.claims {
            tally.tested.routes.settle(claims, tally.trials.keys().copied());
        }
    }

    pub(super) fn is_cut(&self, tally: &Tally, ended: CampaignEnd) -> bool {
        self.describe_early_end(tally, ended).is_some()
    }

    /// Returns the end of the report's last line, if the campaign was cut short.
    pub fn describe_early_end(&self, tally: &Tally, ended: CampaignEnd) -> Option<String> {
        if !self.has_test {
            // Without a failure, the verdict itself says so.
            let is_cut =
                matches!(ended, CampaignEnd::Interrupted | CampaignEnd::Incomplete) && !tally.failed.is_empty();
            return is_cut.then(|| format!("ended early after {}", count(tally.seeds, "seed", "seeds")));
        }
        let trials = match self.trials {
            _ if tally.is_part && ended == CampaignEnd::SeedsDone => return None,
            Some(all) if all <= tally.seeds => return None,
            Some(all) if !tally.is_part => format!("{} of {all} trials", tally.seeds),
            _ => count(tally.seeds, "trial", "trials"),
        };
        let routes = || tally.tested.routes.rows();
        let untested = match routes().filter(|route| route.untested().is_some()).count() {
            0 => String::new(),
            untested => format!(", with {untested} of {} routes untested", routes().count()),
        };
        Some(format!("ended early after {trials}{untested}{}", self.complete_routes(tally).unwrap_or_default()))
    }

    /// Describes which routes have had all their trials. A partition cannot know that, and older journals do not record it.
    fn complete_routes(&self, tally: &Tally) -> Option<String> {
        let known = self.seeds_by_route.as_ref().filter(|_| !tally.is_part)?;
        let complete = known.iter().filter(|(_, seeds)| seeds.iter().all(|seed| tally.trials.contains_key(seed)));
        let is_untested =
            |route: &str| tally.tested.routes.rows().any(|row| row.name == route && row.untested().is_some());
        let complete = complete.filter(|(route, _)| !is_untested(route));
        let routes: Vec<String> = complete.map(|(route, _)| readable(route).to_string()).collect();
        Some(match routes.len() {
            0 => "; no route had all its trials".to_owned(),
            1 => format!("; {} had all its trials", routes[0]),
            _ => format!("; {} had all their trials", list_some(routes.into_iter())),
        })
    }

    /// Whether the campaign has run everything that it had to.
    pub fn is_complete(&self, tally: &Tally, ended: CampaignEnd) -> bool {
        let has_ended = matches!(ended, CampaignEnd::SeedsDone | CampaignEnd::TimeOver | CampaignEnd::Covered);
        let is_whole = !tally.is_part && tally.gaps.is_empty();
        let is_more_than_one_seed = self.has_test || tally.seeds > 1;
        has_ended && is_whole && !self.is_cut(tally, ended) && is_more_than_one_seed
    }

    /// The gaps, in sentences. Routes without a trial are already in the table of routes.
    pub(super) fn gaps(&self, tally: &Tally, ended: CampaignEnd) -> Vec<String> {
        let mut gaps = Vec::new();
        let is_cut = !tally.is_part && self.is_cut(tally, ended);
        for ((kind, is_at_risk), tried) in ["race", "crash"].iter().zip(self.at_risk).zip(tally.tested.routes.totals())
        {
            if is_cut && is_at_risk && tried == 0 {
                gaps.insert(0, format!("no {kind} was tried; raise --seeds or --time"));
            }
        }
        gaps.extend(self.substitutes.iter().cloned());
        gaps
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::campaigns::{
        goal::Goal,
        verdict::{Conclusion, Verdict},
    };

    #[test]
    fn a_partition_whose_branches_are_in_doubt_does_not_pass() {
        for (journal, expected) in [("{}", Conclusion::Passed), (r#"{"is_in_doubt":true}"#, Conclusion::Inconclusive)] {
            let (extent, mut tally) = (serde_json::from_str::<Extent>(journal).unwrap(), Tally::default());
            tally.is_part = true;
            extent.record_in(&mut tally);
            let verdict = Verdict::of(&Goal::default(), &extent, &tally, CampaignEnd::SeedsDone);
            assert_eq!(verdict.conclusion(), expected);
        }
    }
}
