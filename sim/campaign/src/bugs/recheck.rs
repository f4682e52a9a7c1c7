//! Decides whether a saved bug of a recorded test still occurs, for `bugs rerun` and `bugs promote`.
//!
//! It records the test again, once for each scenario and profile, and runs the trials that `retrial` picks until one shows the bug.

use std::{
    collections::BTreeMap,
    sync::atomic::{AtomicUsize, Ordering},
};

use anyhow::bail;
use dacapo_harness::{
    Engines, Plan, Tester,
    campaigns::{result::SeedResult, tally::Tally},
    findings::{
        finding::{Identity, Occurrence, State},
        report::Thoroughness,
    },
};
use dacapo_terminal::{Activity, Terminal};

use super::{
    base::{KnownBug, standing::Standing},
    retrial::{FreshTrials, Retrial},
};
use crate::{
    running::{CampaignConfig, run_seed},
    seed::Seed,
    subject::{
        Subject, accepted, profile,
        programs::{self, Suite},
    },
};

/// Caches one recording and its trials per scenario and profile. An `Err` says why the recording failed.
#[derive(Default)]
pub(super) struct Rechecker(BTreeMap<(String, String), Result<RecordedTest, String>>);

struct RecordedTest {
    fresh: FreshTrials,
    results: BTreeMap<u64, SeedResult>,
}

/// What new trials show of a bug.
pub(super) enum Recheck {
    /// The violation of a new trial, and its plan.
    Reproduced(Box<Occurrence>, Box<Plan>),
    /// No new trial shows it, or none could run. The bug is accepted, fixed or undecided.
    NotReproduced(Standing),
}

impl Rechecker {
    /// What all new trials so far have violated.
    pub(super) fn violations(&self) -> impl Iterator<Item = Occurrence> {
        self.0.values().flatten().flat_map(|trials| trials.results.values()).filter_map(SeedResult::occurrence)
    }

    pub(super) fn check(
        &mut self,
        terminal: &Terminal,
        bug: &KnownBug,
        identity: &Identity,
    ) -> anyhow::Result<Recheck> {
        let key = (bug.scenario.clone(), bug.plan.profile.clone());
        let trials = self.0.entry(key).or_insert_with(|| {
            terminal.note("recording the test, to derive its trials anew");
            RecordedTest::record(terminal, bug).map_err(|error| error.to_string())
        });
        match trials {
            Ok(trials) => trials.check(terminal, bug, identity),
            Err(reason) => {
                let reason = reason.lines().next().unwrap_or_default();
                Ok(Recheck::NotReproduced(Standing::new(
                    State::Undecided,
                    format!("cannot derive its trials anew: {reason}"),
                )))
            }
        }
    }
}

impl RecordedTest {
    fn record(terminal: &Terminal, bug: &KnownBug) -> anyhow::Result<Self> {
        let subject = Subject::parse(&bug.scenario)?;
        let usual = CampaignConfig::new(&subject, &bug.plan.profile, None, false)?;
        let config = CampaignConfig { engines: Engines::Event, telling: Thoroughness::Brief, ..usual };
        let Subject::Programs(named) = &config.subject else { bail!("no test is named") };
        let progress = || Some(format!("learning: {}", programs::learning_progress(named)?));
        let fresh = Activity::show(terminal, &progress, |_| FreshTrials::derive(&config, suite_of(&config)?))?;
        Ok(Self { fresh, results: BTreeMap::new() })
    }

    fn check(&mut self, terminal: &Terminal, bug: &KnownBug, identity: &Identity) -> anyhow::Result<Recheck> {
        let retrial = self.fresh.retrial(&bug.plan, identity)?;
        let (id, all, done) = (&bug.id, retrial.seeds.len(), AtomicUsize::new(0));
        let progress = || Some(format!("{id}: {}/{all} new trials", done.load(Ordering::Relaxed)));
        Activity::show(terminal, &progress, |_| self.run_until_reproduced(identity, &retrial, &done))
    }

    /// Runs the trials until one shows the bug, and counts them in `done`.
    fn run_until_reproduced(
        &mut self,
        identity: &Identity,
        retrial: &Retrial,
        done: &AtomicUsize,
    ) -> anyhow::Result<Recheck> {
        let config = &self.fresh.config;
        let (runner, accepted) = (config.subject.runner()?, accepted::read_all(&config.subject)?);
        let (tester, mut tally) = (Tester::of(runner.scenario()), Tally::default());
        for &seed in &retrial.seeds {
            let result = self
                .results
                .entry(seed)
                .or_insert_with(|| run_seed(config, &*runner, &tester, Seed(seed), &accepted, &|_| {}));
            // A code location that no trial sees any more may have been renamed, so a violation anywhere counts.
            let is_anywhere = identity.route.is_none() || retrial.unseen.is_some();
            if let Some((occurrence, plan)) = result.occurrence_in_plan()
                && occurrence.identity.property == identity.property
                && (is_anywhere || identity.is_like(&occurrence.identity))
            {
                return Ok(Recheck::Reproduced(Box::new(occurrence), Box::new(plan)));
            }
            tally.add(result.clone());
            done.fetch_add(1, Ordering::Relaxed);
        }
        if suite_of(config)?.is_in_doubt() {
            tally.gaps.extend([dacapo_harness::campaigns::extent::Extent::DOUBT.to_owned()]);
        }
        Ok(Recheck::NotReproduced(
            match tally.accepted.iter().find(|(accepted_identity, _)| identity.is_like(accepted_identity)) {
                Some((_, reason)) => Standing::new(State::Accepted, reason),
                None => retrial.standing(identity, &tally),
            },
        ))
    }
}

/// Returns the suite of the recorded test. Only the first call records it.
fn suite_of(config: &CampaignConfig) -> anyhow::Result<&Suite> {
    let subject = &config.subject;
    let (Subject::Programs(named), true) = (subject, subject.has_test()) else { bail!("no test is named") };
    programs::suite(named, &profile::parse(&config.profile)?, &|_, _| {})
}
