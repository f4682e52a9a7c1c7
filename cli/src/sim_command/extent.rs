//! Records how much a campaign had to try, to judge what it has left untried.

use std::collections::{BTreeMap, BTreeSet};

use dacapo_core::readable::readable;
use dacapo_harness::{
    campaign::{end::CampaignEnd, tally::Tally, verdict::Verdict},
    tested::ledger::Claims,
};
use serde::{Deserialize, Serialize};

use super::{CampaignConfig, arguments::SimArguments, list_some};
use crate::{programs::Suite, seed::Seed, terminal::count};

/// The scope of a campaign. It is stored in the journal of a partition, since partitions are judged when they are merged.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Extent {
    has_test: bool,
    /// How many trials the test has, once that is known.
    trials: Option<u64>,
    /// Whether the test has `[races, crashes]` that `--seeds` or `--time` may have left out.
    at_risk: [bool; 2],
    /// Sentences that say what ran in place of images that could not be fetched.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    substitutes: BTreeSet<String>,
    /// Whether trials may have passed only because they were wrongly branched from a snapshot.
    is_in_doubt: bool,
    /// The test's requests and rivals, with the seeds that cover each. A partition knows them only up to its last trial.
    #[serde(skip_serializing_if = "Option::is_none")]
    claims: Option<Claims>,
    /// The routes whose trials are all known, with their seeds.
    #[serde(skip_serializing_if = "Option::is_none")]
    seeds_by_route: Option<BTreeMap<String, BTreeSet<u64>>>,
}

impl Extent {
    /// Determines the extent of a campaign that has ended.
    pub(super) fn of(
        arguments: &SimArguments,
        config: &CampaignConfig,
        suite: Option<&Suite>,
        (tally, ended): (&Tally, CampaignEnd),
    ) -> anyhow::Result<Self> {
        let substitutes = config.subject.substitutes().iter().cloned().collect();
        let Some(suite) = suite else {
            return Ok(Self { substitutes, ..Self::default() });
        };
        let is_limited = (arguments.seeds.is_some() || arguments.time.is_some()) && ended != CampaignEnd::Interrupted;
        // Looking for a crash trial needs baseline runs, so it is done only if it can change the verdict.
        let may_decide = config.is_strict && tally.failed.is_empty() && tally.tested.never_called().is_empty();
        let mut at_risk = [false; 2];
        let needs_risks = tally.is_part || (may_decide && tally.seeds > 0);
        if is_limited && needs_risks {
            let [_, crashes] = tally.tested.routes.totals();
            let has_races = !suite.is_empty();
            let has_crashes = crashes > 0 || has_crash_trial(config, suite)?;
            at_risk = [has_races, has_crashes];
        }
        let is_in_doubt = suite.is_in_doubt();
        Ok(Self {
            has_test: true,
            trials: suite.count(),
            at_risk,
            substitutes,
            is_in_doubt,
            claims: Some(suite.claims()),
            seeds_by_route: Some(suite.seeds_by_route()),
        })
    }

    /// Merges the extents of all partitions. Each has fetched its own images, so their substitutes may differ.
    pub(super) fn merged<'a>(mut parts: impl Iterator<Item = &'a Self>) -> Self {
        let mut whole = parts.next().cloned().unwrap_or_default();
        for part in parts {
            whole.substitutes.extend(part.substitutes.clone());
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

    pub(super) fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// Keeps a campaign from passing, and its bugs from being fixed, if its trials are in doubt.
    pub(super) fn add_doubt(&self, tally: &mut Tally) {
        if self.is_in_doubt && !tally.gaps.iter().any(|gap| gap == Suite::DOUBT) {
            tally.gaps.push(Suite::DOUBT.to_owned());
        }
    }

    /// Builds the ledger of which requests and rivals were tried. This is skipped for a partition.
    pub(super) fn fill_ledger(&self, tally: &mut Tally) {
        if let Some(claims) = self.claims.as_ref().filter(|_| !tally.is_part) {
            tally.tested.routes.settle(claims, tally.trials.keys().copied());
        }
    }

    /// Returns the end of the report's last line, if the campaign was cut short.
    pub(super) fn describe_early_end(&self, tally: &Tally, ended: CampaignEnd) -> Option<String> {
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

    /// Describes which routes have had all their trials. A partition cannot know that, nor do the journals of 0.3.0 record it.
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
    pub(super) fn is_complete(&self, tally: &Tally, ended: CampaignEnd) -> bool {
        let has_ended = matches!(ended, CampaignEnd::SeedsDone | CampaignEnd::TimeOver | CampaignEnd::Covered);
        let is_whole = !tally.is_part && tally.gaps.is_empty();
        let is_more_than_one_seed = self.has_test || tally.seeds > 1;
        has_ended && is_whole && self.describe_early_end(tally, ended).is_none() && is_more_than_one_seed
    }

    /// Adds what was left untried to the verdict. Routes without a trial are already in the table of routes.
    pub(super) fn amend(&self, mut verdict: Verdict, tally: &Tally, ended: CampaignEnd) -> Verdict {
        for sentence in &self.substitutes {
            verdict.add_gap(sentence.clone());
        }
        let is_cut = !tally.is_part && self.describe_early_end(tally, ended).is_some();
        let tried_by_kind = tally.tested.routes.totals();
        for ((kind, is_at_risk), tried) in ["race", "crash"].iter().zip(self.at_risk).zip(tried_by_kind) {
            if is_cut && is_at_risk && tried == 0 {
                verdict.add_gap(format!("no {kind} was tried; raise --seeds or --time"));
            }
        }
        verdict
    }
}

fn has_crash_trial(config: &CampaignConfig, suite: &Suite) -> anyhow::Result<bool> {
    if super::profile::parse(&config.profile)?.families.is_empty() {
        return Ok(false);
    }
    let scenario = config.subject.scenario()?;
    let mut plans = suite.seeds_from(1).filter_map(|seed| config.plan(&*scenario, Seed(seed)).ok());
    Ok(plans.any(|plan| plan.trial().is_some_and(|trial| !trial.kind().is_race() && trial.circumstance().is_none())))
}

#[cfg(test)]
mod tests {
    use dacapo_harness::campaign::verdict::Conclusion;

    use super::*;

    #[test]
    fn a_partition_whose_branches_are_in_doubt_does_not_pass() {
        for (journal, expected) in [("{}", Conclusion::Passed), (r#"{"is_in_doubt":true}"#, Conclusion::Inconclusive)] {
            let (extent, mut tally) = (serde_json::from_str::<Extent>(journal).unwrap(), Tally::default());
            tally.is_part = true;
            extent.add_doubt(&mut tally);
            let verdict = Verdict::of_campaign(&tally, CampaignEnd::SeedsDone, &[], Vec::new(), false);
            assert_eq!(verdict.conclusion, expected);
        }
    }
}
