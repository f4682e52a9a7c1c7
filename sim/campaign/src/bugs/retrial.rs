//! Decides whether a finding of trials is fixed. This is the whole policy.
//!
//! A passing saved plan proves nothing, since any edit may move the step that the plan aims at. So the test is recorded again,
//! and the finding is fixed if all of these hold:
//!
//! 1. The test still has trials of the finding's route, and still sends its *rival*, the other request of a race.
//! 2. Their baselines show each value that was wrong, and compare it.
//! 3. All trials of the finding's group (races, crashes, or one circumstance) have run on the route. None fails, except with
//!    another finding that cannot hide this one, or with an accepted one that was found by comparing with baselines.
//! 4. One of them has reached its step, and has judged the property. If steps of a race were held, rivals got in.
//!
//! Otherwise the finding is undecided.

use std::collections::BTreeSet;

use dacapo_core::finding::Verdict;
use dacapo_harness::{
    Plan,
    campaigns::{result::SeedResult, tally::Tally},
    findings::finding::{Identity, State},
    plans::plan::Trial,
};
use dacapo_picture::words::count;
use dacapo_properties::Scenario;
use serde::{Deserialize, Serialize};

use super::base::standing::Standing;
use crate::{
    running::CampaignConfig,
    seed::Seed,
    subject::{
        Subject,
        programs::{self, Suite},
    },
};

/// All trials of the test as it is now.
pub(crate) struct FreshTrials {
    pub(crate) config: CampaignConfig,
    scenario: Box<dyn Scenario>,
    entries: Vec<Entry>,
    /// The routes of all requests that the test sends.
    sent_routes: BTreeSet<String>,
}

struct Entry {
    seed: u64,
    route: String,
    group: Group,
}

/// What the current test can show of one finding.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Retrial {
    /// The seeds of the trials that decide the finding.
    pub(crate) seeds: Vec<u64>,
    /// A value that was wrong, and that those trials cannot see.
    pub(crate) unseen: Option<String>,
    /// Whether the test no longer sends the finding's route.
    pub(crate) is_route_gone: bool,
    /// The finding's route, if it was found by a race.
    #[serde(skip_serializing_if = "Option::is_none")]
    raced_route: Option<String>,
    /// Any other reason why those trials cannot decide the finding.
    pub(crate) obstacle: Option<String>,
}

/// The kind of a trial. A finding is decided only by trials of its own group.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Group {
    Races,
    Failures,
    Circumstance(Verdict),
}

impl Group {
    fn of(trial: &Trial) -> Self {
        match trial.circumstance() {
            Some(circumstance) => Self::Circumstance(circumstance.property()),
            None if trial.kind().is_race() => Self::Races,
            None => Self::Failures,
        }
    }
}

impl FreshTrials {
    /// Derives the trials, which requires baselines of all routes.
    pub(crate) fn derive(config: &CampaignConfig, suite: &Suite) -> anyhow::Result<Self> {
        let (scenario, mut entries) = (config.subject.scenario()?, Vec::new());
        let mut sent_routes: BTreeSet<String> = suite.routes().into_keys().map(str::to_owned).collect();
        for seed in suite.seeds_from(1) {
            // A route whose baseline fails has no trials.
            let Ok(plan) = config.plan(&*scenario, Seed(seed)) else { continue };
            let trial = plan.trial().cloned().unwrap_or_default();
            sent_routes.extend(trial.requests.iter().map(|request| request.route.clone()));
            entries.push(Entry { seed, group: Group::of(&trial), route: trial.route });
        }
        Ok(Self { config: config.clone(), scenario, entries, sent_routes })
    }

    /// What these trials can show of the finding of a saved plan.
    pub(crate) fn retrial(&self, saved: &Plan, identity: &Identity) -> anyhow::Result<Retrial> {
        let trial = saved.trial().cloned().unwrap_or_default();
        let (route, group) = (&trial.route, Group::of(&trial));
        let own = self.entries.iter().filter(|entry| entry.route == *route && entry.group == group);
        let seeds: Vec<u64> = own.map(|entry| entry.seed).collect();
        let is_gone = |route: &&String| !route.is_empty() && !self.sent_routes.contains(*route);
        let obstacle = match [route].into_iter().chain(trial.rival()).find(is_gone) {
            Some(gone) => Some(format!("the test no longer sends {gone}; send it, or delete the bug's file")),
            None if seeds.is_empty() => Some(format!("{route} is untested now; let it succeed, and read its effect")),
            None => None,
        };
        let unseen = if obstacle.is_none() { self.find_unseen(&seeds, identity)? } else { None };
        let raced_route = (group == Group::Races).then(|| route.clone());
        Ok(Retrial { seeds, unseen, is_route_gone: is_gone(&route), raced_route, obstacle })
    }

    /// A value that was wrong and that none of these trials sees. Plans are built only for as long as one is unseen.
    fn find_unseen(&self, seeds: &[u64], identity: &Identity) -> anyhow::Result<Option<String>> {
        let mut visible = BTreeSet::new();
        for seed in seeds {
            if let (Subject::Programs(named), Some(_)) = (&self.config.subject, identity.unseen(&visible)) {
                visible.extend(programs::visible(named, &self.config.plan(&*self.scenario, Seed(*seed))?)?);
            }
        }
        Ok(identity.unseen(&visible))
    }
}

impl Retrial {
    /// The state, fixed or undecided, of a finding that the trials in `tally` have not found again.
    pub(crate) fn standing(&self, identity: &Identity, tally: &Tally) -> Standing {
        let trials = count(self.seeds.len() as u64, "new trial", "new trials");
        let outcome = if self.failed(tally).next().is_some() { "have only other findings" } else { "passed" };
        match self.why_undecided(identity, tally) {
            Some(doubt) => Standing::new(State::Undecided, doubt),
            None => Standing::new(State::Fixed, format!("{trials} of its route would have shown it, and {outcome}")),
        }
    }

    fn failed<'a>(&self, tally: &'a Tally) -> impl Iterator<Item = &'a SeedResult> {
        tally.failed.iter().filter(|it| !it.is_saved && self.seeds.contains(&it.seed))
    }

    /// The first of the conditions at the head of this file that does not hold, in words.
    fn why_undecided(&self, identity: &Identity, tally: &Tally) -> Option<String> {
        let property = &identity.property;
        if let Some(obstacle) = &self.obstacle {
            return Some(obstacle.clone());
        }
        if tally.gaps.iter().any(|gap| gap == dacapo_harness::campaigns::extent::Extent::DOUBT) {
            return Some(dacapo_harness::campaigns::extent::Extent::DOUBT.to_owned());
        }
        if let Some(place) = &self.unseen {
            return Some(format!("its trials no longer see {place}; let the test read that, or delete the bug's file"));
        }
        if let Some(result) = self.failed(tally).find(|result| may_hide(result, identity)) {
            let (seed, failure) = (result.seed, result.failed().unwrap_or_default());
            return Some(format!(
                "trial {seed} of its route fails in another way ({failure}), which may hide it; settle that first"
            ));
        }
        // A run that ends early, as with a crash, is never compared.
        for (acceptance, seeds) in tally.cut_short.by_finding() {
            let other = &acceptance.property;
            if !is_trial_property(other)
                && let Some(seed) = seeds.iter().find(|seed| self.seeds.contains(seed))
            {
                return Some(format!("trial {seed} of its route stopped at an accepted finding ({other})"));
            }
        }
        // For each trial that has run, the properties that it has judged.
        let judged: Vec<&Vec<String>> = self.seeds.iter().filter_map(|seed| tally.trials.get(seed)).collect();
        if judged.len() < self.seeds.len() {
            return Some(format!("only {} of its {} trials have run", judged.len(), self.seeds.len()));
        }
        // A step of the race was held, but no rival got in meanwhile.
        if let Some(row) = tally.tested.routes.rows().find(|row| self.raced_route.as_deref() == Some(row.name))
            && let Some(reason) = row.not_raced().filter(|_| row.was_held_in_vain())
        {
            return Some(format!(
                "its route was {reason}; add a worker, or say `one_at_a_time` if production has only one"
            ));
        }
        // A property of every run counts as judged by any trial that has judged something.
        let is_judged = judged.into_iter().flatten().any(|name| name == property || !is_trial_property(property));
        (!is_judged).then(|| format!("no trial of its route has judged {property}; use the flags that have found it"))
    }
}

/// Whether a finding may still be there behind the failure of this run.
pub(crate) fn may_hide(result: &SeedResult, identity: &Identity) -> bool {
    result.occurrence().is_none_or(|other| !other.rules_out(identity))
}

/// Whether only trials judge this property. False for the properties that every run of programs judges.
fn is_trial_property(property: &str) -> bool {
    programs::trial_properties().iter().any(|(name, _)| *name == property)
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use dacapo_harness::{Engine, findings::acceptance::Acceptance};

    use super::*;

    #[test]
    fn fixed_needs_all_trials_one_that_judged_and_none_that_failed() {
        let (retrial, mut tally) = (Retrial { seeds: vec![1, 2], ..Retrial::default() }, Tally::default());
        let mut identity = Identity::default();
        identity.property = "as_if_in_turn".to_owned();
        let reason = |tally: &Tally| retrial.standing(&identity, tally).reason;
        tally.trials.insert(1, Vec::new());
        assert_eq!(reason(&tally), "only 1 of its 2 trials have run");
        tally.trials.insert(2, Vec::new());
        assert!(reason(&tally).starts_with("no trial of its route has judged"));
        tally.trials.insert(2, vec!["as_if_in_turn".to_owned()]);
        assert_eq!(retrial.standing(&identity, &tally).state, State::Fixed);
        tally.gaps.push(dacapo_harness::campaigns::extent::Extent::DOUBT.to_owned());
        assert_eq!(reason(&tally), tally.gaps.remove(0));
        for (property, state) in [("no_error_in_race", State::Fixed), ("keeps_running", State::Undecided)] {
            let mut result = SeedResult::harness(1, Engine::Event, String::new());
            (result.failure, result.accepted) = (None, Some(Acceptance::new(property, "**", "known")));
            tally.add(result);
            assert_eq!(retrial.standing(&identity, &tally).state, state, "{property}");
        }
        tally.add(SeedResult::harness(1, Engine::Event, String::new()));
        assert!(reason(&tally).starts_with("trial 1 of its route fails"));
    }
}
