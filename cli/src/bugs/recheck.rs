//! Tries the finding of a saved trial with new trials of its route, for `bugs rerun` and `bugs promote`.

use std::{
    collections::BTreeMap,
    sync::atomic::{AtomicUsize, Ordering},
};

use anyhow::bail;
use dacapo_harness::{
    Engines, Tester,
    bugbase::{KnownBug, standing::Standing},
    campaign::{result::SeedResult, tally::Tally},
    finding::{Identity, State},
    report::{Telling, Violated},
};

use super::retrial::{FreshTrials, Retrial};
use crate::{
    programs::{self, Suite},
    seed::Seed,
    sim_command::{CampaignConfig, accepted, profile, run_seed},
    subject::Subject,
    terminal::{Activity, Terminal},
};

/// Bugs of one scenario, profile and strictness share one recording, and its trials. The error says why there is none.
#[derive(Default)]
pub(super) struct Rechecker(BTreeMap<(String, String, bool), Result<Recorded, String>>);

struct Recorded {
    fresh: FreshTrials,
    results: BTreeMap<u64, SeedResult>,
}

/// What new trials show of a bug.
pub(super) enum Rechecked {
    Fails(Box<Violated>),
    /// It is accepted, fixed or undecided.
    Quiet(Standing),
}

impl Rechecker {
    pub(super) fn check(&mut self, terminal: &Terminal, bug: &KnownBug) -> anyhow::Result<Rechecked> {
        let is_strict = bug.plan.details().trial.is_some_and(|trial| trial.is_strict);
        let key = (bug.scenario.clone(), bug.plan.profile_name().to_owned(), is_strict);
        let recorded = self.0.entry(key).or_insert_with(|| {
            terminal.note("recording the test, to derive its trials anew");
            Recorded::of(terminal, bug, is_strict).map_err(|error| error.to_string())
        });
        match recorded {
            Ok(recorded) => recorded.check(terminal, bug),
            Err(why) => {
                let why = why.lines().next().unwrap_or_default();
                Ok(Rechecked::Quiet(Standing::new(State::Undecided, format!("cannot derive its trials anew: {why}"))))
            }
        }
    }
}

impl Recorded {
    fn of(terminal: &Terminal, bug: &KnownBug, strict_trials: bool) -> anyhow::Result<Self> {
        let subject = Subject::named(&bug.scenario)?;
        let usual = CampaignConfig::new(&subject, bug.plan.profile_name(), None, false)?;
        let config = CampaignConfig { engines: Engines::Event, telling: Telling::Brief, strict_trials, ..usual };
        let Subject::Programs(named) = &config.subject else { bail!("no test is named") };
        let how_far = || Some(format!("learning: {}", programs::learning_progress(named)?));
        let fresh = Activity::show(terminal, &how_far, |_| FreshTrials::of(&config, suite_of(&config)?))?;
        Ok(Self { fresh, results: BTreeMap::new() })
    }

    fn check(&mut self, terminal: &Terminal, bug: &KnownBug) -> anyhow::Result<Rechecked> {
        let retrial = self.fresh.retrial(&bug.plan, &bug.identity())?;
        let (id, all, done) = (&bug.id, retrial.seeds.len(), AtomicUsize::new(0));
        let how_far = || Some(format!("{id}: {}/{all} new trials", done.load(Ordering::Relaxed)));
        Activity::show(terminal, &how_far, |_| self.run(bug, &retrial, &done))
    }

    /// Runs the trials until one shows the bug, and counts them in `done`.
    fn run(&mut self, bug: &KnownBug, retrial: &Retrial, done: &AtomicUsize) -> anyhow::Result<Rechecked> {
        let (config, identity) = (&self.fresh.config, bug.identity());
        let (runner, accepted) = (config.subject.runner()?, accepted::of(&config.subject)?);
        let (tester, mut tally) = (Tester::of(runner.scenario()), Tally::default());
        for &seed in &retrial.seeds {
            let result = self
                .results
                .entry(seed)
                .or_insert_with(|| run_seed(config, &*runner, &tester, Seed(seed), &accepted, &|_| {}));
            // A place that no trial can see any more may have been renamed.
            let is_anywhere = identity.route.is_none() || retrial.unseen.is_some();
            if let Some(violated) = result.violated().filter(|violated| violated.property == bug.property)
                && (is_anywhere || identity.is_like(&Identity::of_violated(violated)))
            {
                return Ok(Rechecked::Fails(Box::new(violated.clone())));
            }
            tally.add(result.clone());
            done.fetch_add(1, Ordering::Relaxed);
        }
        tally.gaps.extend(suite_of(config)?.is_in_doubt().then(|| Suite::DOUBT.to_owned()));
        Ok(Rechecked::Quiet(match tally.accepted.iter().find(|(later, _)| identity.is_like(later)) {
            Some((_, reason)) => Standing::new(State::Accepted, reason),
            None => retrial.standing(&bug.property, &tally),
        }))
    }
}

/// Only the first call records the test.
fn suite_of(config: &CampaignConfig) -> anyhow::Result<&Suite> {
    let subject = &config.subject;
    let (Subject::Programs(named), true) = (subject, subject.has_test()) else { bail!("no test is named") };
    programs::suite(named, &profile::named(&config.profile)?, &|_, _| {})
}
