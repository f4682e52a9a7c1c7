//! What a campaign runs: its scenario, profile and engines, and the plan of each seed.

use std::time::Duration;

use dacapo_core::planted::{BUILT_IN, Bug};
use dacapo_harness::{
    Runner, Tester,
    campaign::{
        examination::Examination,
        pulse::Pulse,
        result::{SeedFailure, SeedResult},
    },
    cluster,
    report::Telling,
    simulation::Acceptance,
    workflows::{CommonBaselines, WorkflowJudge},
};
use dacapo_properties::Scenario;
use dacapo_sim::{
    Engine, Engines, Plan, PlanError, Profile, RunOptions,
    marks::{Mark, Needs, Reach, Reached},
};
use serde::{Deserialize, Serialize};

use super::{Answer, commands::program, failed_seeds::SeedRun, profile, trials};
use crate::{exit::Usage, programs::Pins, seed::Seed, subject::Subject};

/// A run says in this interval how far it is.
const PULSE_EVERY: Duration = Duration::from_secs(1);

/// How plans are generated and run.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[expect(clippy::struct_excessive_bools, reason = "each is a field of saved journals")]
pub(crate) struct CampaignConfig {
    /// What is simulated.
    #[serde(rename = "scenario")]
    pub(crate) subject: Subject,
    /// Which profile.
    pub(crate) profile: String,
    /// The engines.
    pub(crate) engines: Engines,
    /// A planted bug.
    pub(crate) bug: Option<Bug>,
    /// Whether to run everything twice.
    pub(crate) verify: bool,
    /// How much is found out about a failure.
    pub(crate) telling: Telling,
    /// A folder that a program uses without making it does not appear.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) strict_folders: bool,
    /// Its trials demand the properties of a strict campaign.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) strict_trials: bool,
    /// The default idempotency keys of its services must outlast a restore.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) strict_keys: bool,
    /// The images that the campaign has got. Its workers take the same, and build none.
    #[serde(default, skip_serializing_if = "Pins::is_empty")]
    pub(crate) images: Pins,
}

impl CampaignConfig {
    /// Checks the names, so that a wrong one is an error before the first seed runs.
    pub(crate) fn new(subject: &Subject, profile: &str, bug: Option<&str>, verify: bool) -> anyhow::Result<Self> {
        let named = subject.scenario()?;
        let drawn_from = profile::named(profile)?;
        if (subject.is_programs() || !named.planned().is_empty()) && !subject.has_test() {
            // Not every profile has faults that programs can meet, and a workload may name a host that is none.
            let plan = subject.draw(&*named, 1, &drawn_from)?;
            plan.check(&*named).map_err(|error| Usage::error(error.to_string()))?;
        }
        let bug = bug.map(planted).transpose()?;
        if let Some(needed) = bug.and_then(cluster::profile_for).filter(|_| !drawn_from.is_of_cluster()) {
            return Err(Usage::error(format!("this planted bug needs several buses; add --profile {}", needed.name)));
        }
        Ok(Self {
            subject: subject.clone(),
            profile: profile.to_owned(),
            engines: Engines::default(),
            bug,
            verify,
            telling: Telling::Attributed,
            strict_folders: false,
            strict_trials: false,
            strict_keys: false,
            images: subject.images(),
        })
    }

    /// The same with the plans of a strict campaign, or without.
    pub(crate) fn strict_if(self, is_strict: bool) -> Self {
        let (is_of_programs, has_test) = (self.subject.is_programs(), self.subject.has_test());
        Self {
            strict_folders: is_strict && is_of_programs && !has_test,
            strict_trials: is_strict && has_test,
            strict_keys: is_strict && !has_test,
            ..self
        }
    }

    /// The same with engines that can run its profile.
    pub(crate) fn fitted(self) -> anyhow::Result<Self> {
        Ok(Self { engines: self.engines.for_profile(&profile::named(&self.profile)?), ..self })
    }

    /// The marks that a campaign of this kind can reach, and should if it is long enough.
    pub(crate) fn expected_marks(&self) -> anyhow::Result<Vec<Mark>> {
        let scenario = self.subject.scenario()?;
        let own = scenario.situations().into_iter().map(|name| Mark { name, risk: "", needs: Needs::Nothing });
        // How often marks are reached is known of the built-in profiles alone.
        if !scenario.leads_everywhere() || Profile::named(&self.profile).is_none() {
            return Ok(own.collect());
        }
        let reach = Reach::of(&self.subject.to_string(), &profile::named(&self.profile)?, self.engines);
        Ok(own.chain(Reached::default().missed(&reach)).collect())
    }

    /// Whether its plans have the new kinds of faults: it is strict, or its planted bug needs them. Trials have none.
    pub(super) fn has_new_faults(&self) -> bool {
        self.strict_folders || self.strict_keys || matches!(self.bug, Some(Bug::ConflictIsFinal | Bug::CallOutlivesKey))
    }

    /// The profile that its plans are drawn from.
    pub(super) fn drawn_from(&self, scenario: &dyn Scenario) -> anyhow::Result<Profile> {
        let profile = profile::named(&self.profile)?;
        Ok(if self.has_new_faults() { profile.with_new_faults(scenario).unwrap_or(profile) } else { profile })
    }

    /// The plan of a seed; the scenario is the one that was named.
    pub(crate) fn plan(&self, scenario: &dyn Scenario, seed: Seed) -> anyhow::Result<Plan> {
        let plan = self.plan_from(scenario, seed, &self.drawn_from(scenario)?)?;
        Ok(if self.has_new_faults() { plan.with_strict_end(scenario) } else { plan })
    }

    /// The plan with which a seed fails `ends_as_in_baseline`, if it does.
    pub(crate) fn plan_of_ending(&self, plan: &Plan, engine: Engine) -> anyhow::Result<Option<Plan>> {
        let (runner, accepted) = (self.subject.runner()?, super::accepted::of(&self.subject)?);
        let (judge, options) = (WorkflowJudge::new(&*runner), RunOptions { engine, ..RunOptions::default() });
        // The caller's own run tells what is wrong with the plan.
        let Ok(mut ran) = Examination::PLAIN.run(&judge, plan, &options) else { return Ok(None) };
        let draw = |seed| self.plan(runner.scenario(), Seed(seed)).ok();
        Ok(judge.judge(&mut ran.result, &mut CommonBaselines::default(), &draw, &accepted))
    }

    fn plan_from(&self, scenario: &dyn Scenario, seed: Seed, profile: &Profile) -> anyhow::Result<Plan> {
        let mut plan = self.subject.draw(scenario, seed.0, profile)?;
        if self.strict_folders {
            let mut details = plan.details();
            details.strict_folders = true;
            plan.set_details(&details);
        }
        let plan = if self.strict_trials { plan.with_strict_trial() } else { plan };
        let plan = plan.with_strict_keys(self.strict_keys, scenario);
        Ok(match self.bug {
            Some(bug) => plan.with_bug(bug),
            None => plan,
        })
    }
}

/// A planted bug by name. In a build without planted bugs, the error says how to build one that has them.
pub(crate) fn planted(name: &str) -> anyhow::Result<Bug> {
    let bug: Bug = name.parse().map_err(Usage::error)?;
    demand_planted_bugs(BUILT_IN, &format!("sim --bug {name}"))?;
    Ok(bug)
}

/// Refuses a command line that needs planted bugs, unless they are built in.
pub(crate) fn demand_planted_bugs(built_in: bool, command: &str) -> anyhow::Result<()> {
    if built_in {
        return Ok(());
    }
    Err(Usage::error(format!(
        "this build has no planted bugs; build one that has with `cargo build --release --features planted-bugs`, or \
         run `cargo run --release --features planted-bugs -- {command}`"
    )))
}

/// Runs one seed; runner and tester are those of the scenario. `tell` gets all that is known before the result.
pub(crate) fn run_seed(
    config: &CampaignConfig,
    runner: &dyn Runner,
    tester: &Tester,
    baselines: &mut CommonBaselines,
    seed: Seed,
    accepted: &[Acceptance],
    tell: &(dyn Fn(Answer) + Sync),
) -> SeedResult {
    let run = |runner: &dyn Runner| -> anyhow::Result<SeedResult> {
        let plan = config.plan(runner.scenario(), seed)?;
        let options = RunOptions { engine: config.engines.of(seed.0), ..RunOptions::default() };
        let seen = &|result: &SeedResult| tell(Answer::Seen(result.clone()));
        let examination = Examination { twice: config.verify, telling: config.telling, accepted, seen };
        let judge = WorkflowJudge::new(runner);
        let ran = examination.run_drawn(&judge, &plan, &tester.watching(options), &trials::is_first_of_finding);
        let unusable = |error: PlanError| SeedResult::unusable(seed.0, config.engines.of(seed.0), error.to_string());
        let mut result = ran.map_or_else(unusable, |ran| ran.result).watched_by(tester);
        try_new_faults(config, &judge, accepted, &mut result)?;
        let draw = |seed| config.plan(runner.scenario(), Seed(seed)).ok();
        if let Some(failing) = judge.judge(&mut result, baselines, &draw, accepted) {
            let options = RunOptions { engine: result.engine, ..RunOptions::default() };
            let again = examination.run(runner, &failing, &options)?.result;
            if again.violated().is_none() {
                let why = "a workflow ended otherwise than in its baseline, and in a second run it did not";
                result.failure = Some(SeedFailure::Differs(why.to_owned()));
            }
            result.take_violation(again);
        }
        Ok(result)
    };
    let result = Pulse::during_runs(seed.0, runner, (PULSE_EVERY, &|it| tell(Answer::Running(it))), run);
    result.unwrap_or_else(|error| {
        let failed = if error.is::<Usage>() { SeedResult::unusable } else { SeedResult::harness };
        failed(seed.0, config.engines.of(seed.0), format!("{error:#}"))
    })
}

/// Runs a seed again with the new kinds of faults, unless it had them.
fn try_new_faults(
    config: &CampaignConfig,
    runner: &dyn Runner,
    accepted: &[Acceptance],
    result: &mut SeedResult,
) -> anyhow::Result<()> {
    let (scenario, seed) = (runner.scenario(), result.seed);
    if config.has_new_faults() || config.subject.has_test() {
        return Ok(());
    }
    let Some(profile) = result.second_profile(&config.drawn_from(scenario)?, scenario) else { return Ok(()) };
    let strict = SeedRun {
        seed,
        subject: &config.subject,
        profile: &config.profile,
        engine: result.engine,
        is_strict: true,
        bug: config.bug.map(Bug::name),
    };
    let repeat = format!("{} replay {seed}{}", program(), strict.flags().concat());
    let plan = config.plan_from(scenario, Seed(seed), &profile)?.with_strict_end(scenario);
    result.try_new_faults(runner, &plan, accepted, &repeat);
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::exit::Exit;

    #[test]
    fn a_build_without_planted_bugs_refuses_them_and_says_how_to_build_the_other() {
        assert!(demand_planted_bugs(true, "bugs planted").is_ok());
        let refusal = demand_planted_bugs(false, "bugs planted").expect_err("there are none");
        assert_eq!(Exit::of(&refusal), Exit::Usage);
        assert!(refusal.to_string().contains("`cargo run --release --features planted-bugs -- bugs planted`"));
    }
}
