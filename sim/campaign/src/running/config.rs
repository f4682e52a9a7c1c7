//! Defines what a campaign runs: its scenario, profile and engines, and the plan of each seed.

use std::time::Duration;

use dacapo_core::planted::{BUILT_IN, Bug};
use dacapo_harness::{
    Engine, Engines, Plan, Profile, RunOptions, Runner, Tester,
    campaigns::{
        examination::Examination, goal::Goal, mix::Mix, pulse::Pulse, result::SeedResult, seed::SeedRunner,
        workers::Message,
    },
    findings::{acceptance::Acceptance, report::Thoroughness},
    plans::cluster,
    runs::marks::{Mark, Needs, Reach, Reached},
};
use dacapo_properties::Scenario;
use dacapo_terminal::exit::Usage;
use serde::{Deserialize, Serialize};

use super::trials;
use crate::{
    seed::Seed,
    subject::{Subject, profile, programs::Pins},
};

/// How often a run reports its progress.
const PULSE_EVERY: Duration = Duration::from_secs(1);

/// How plans are generated and run.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct CampaignConfig {
    /// What is simulated.
    #[serde(rename = "scenario")]
    pub subject: Subject,
    /// The name of the profile.
    pub profile: String,
    /// The engines.
    pub engines: Engines,
    /// A planted bug.
    pub bug: Option<Bug>,
    /// Whether to run everything twice.
    pub verify: bool,
    /// How much effort goes into explaining a failure.
    pub telling: Thoroughness,
    /// Whether a gap makes the campaign inconclusive.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_strict: bool,
    /// The images that the campaign has obtained. Its workers use the same ones, and build none.
    #[serde(default, skip_serializing_if = "Pins::is_empty")]
    pub images: Pins,
}

impl CampaignConfig {
    /// Checks the names, so that a wrong one is an error before the first seed runs.
    pub fn new(subject: &Subject, profile: &str, bug: Option<&str>, verify: bool) -> anyhow::Result<Self> {
        let scenario = subject.scenario()?;
        let parsed_profile = profile::parse(profile)?;
        let has_plans_to_check = subject.is_programs() || !scenario.planned().is_empty();
        if has_plans_to_check && !subject.has_test() {
            // A sample plan is checked, since a profile may have no faults for programs, and a workload may name an unknown host.
            let plan = subject.draw(&*scenario, 1, &parsed_profile)?;
            plan.check(&*scenario).map_err(|error| Usage::error(error.to_string()))?;
        }
        let bug = bug.map(planted_bug).transpose()?;
        if let Some(needed) = bug.and_then(cluster::profile_for).filter(|_| !parsed_profile.is_of_cluster()) {
            return Err(Usage::error(format!("this planted bug needs several buses; add --profile {}", needed.name)));
        }
        Ok(Self {
            subject: subject.clone(),
            profile: profile.to_owned(),
            engines: Engines::default(),
            bug,
            verify,
            telling: Thoroughness::Attributed,
            is_strict: crate::subject::project::is_strict(subject)?,
            images: subject.images(),
        })
    }

    /// Applies the flag `--strict`. A workload may be strict without it.
    pub(crate) fn strict_if(self, has_flag: bool) -> Self {
        Self { is_strict: self.is_strict || has_flag, ..self }
    }

    /// Returns this configuration with engines that can run its profile.
    pub fn fit_engines(self) -> anyhow::Result<Self> {
        Ok(Self { engines: self.engines.for_profile(&profile::parse(&self.profile)?), ..self })
    }

    /// What its campaign is meant to test.
    pub(crate) fn goal(&self) -> anyhow::Result<Goal> {
        let (profile, named_kinds) = (profile::parse(&self.profile)?, profile::named_kinds(&self.profile));
        let mut goal =
            Goal::of(&*self.subject.scenario()?, &profile, named_kinds, self.mix(), &|it| self.engines.of(it));
        (goal.marks, goal.is_strict) = (self.expected_marks()?, self.is_strict);
        Ok(goal)
    }

    /// The marks that a campaign of this kind can reach, and should if it is long enough.
    fn expected_marks(&self) -> anyhow::Result<Vec<Mark>> {
        let scenario = self.subject.scenario()?;
        let situations = scenario.situations().into_iter().map(|name| Mark { name, risk: "", needs: Needs::Nothing });
        // How often marks are reached is known only for the built-in profiles.
        if !scenario.leads_everywhere() || Profile::named(&self.profile).is_none() {
            return Ok(situations.collect());
        }
        let reach = Reach::of(&self.subject.to_string(), &profile::parse(&self.profile)?, self.engines);
        Ok(situations.chain(Reached::default().missed(&reach)).collect())
    }

    /// Draws the plan of a seed. `scenario` must be that of this configuration's subject.
    pub fn plan(&self, scenario: &dyn Scenario, Seed(seed): Seed) -> anyhow::Result<Plan> {
        let draw = |profile: &Profile| self.subject.draw(scenario, seed, profile);
        let plan = self.mix().draw(scenario, seed, &profile::parse(&self.profile)?, draw)?;
        Ok(Plan { bug: self.bug, ..plan })
    }

    /// Returns the plan by which a campaign judges the seed whose first plan is `plan`. This runs the seed.
    pub fn judged_plan(&self, plan: &Plan, engine: Engine) -> anyhow::Result<Plan> {
        let (runner, accepted) = (self.subject.runner()?, crate::subject::accepted::read_all(&self.subject)?);
        let tester = Tester::of(runner.scenario());
        let examination = Examination { accepted: &accepted, ..Examination::PLAIN };
        let result = run_plan(&*runner, &tester, plan, engine, examination);
        Ok(result.judged_plan(plan).clone())
    }

    pub(super) fn mix(&self) -> Mix {
        profile::mix(&self.subject, &self.profile)
    }
}

/// Runs and examines the plan of a seed.
fn run_plan(
    runner: &dyn Runner,
    tester: &Tester,
    plan: &Plan,
    engine: Engine,
    examination: Examination<'_>,
) -> SeedResult {
    let seed_runner = SeedRunner { runner, tester, examination, explains: &trials::is_first_of_finding };
    match seed_runner.run(plan, &RunOptions { engine, ..RunOptions::default() }) {
        Ok(run) => run.result,
        Err(error) => SeedResult::unusable(plan.seed, engine, error.to_string()).watched_by(tester),
    }
}

/// Looks up a planted bug by name. In a build without planted bugs, the error says how to build one that has them.
pub fn planted_bug(name: &str) -> anyhow::Result<Bug> {
    let bug: Bug = name.parse().map_err(Usage::error)?;
    demand_planted_bugs(BUILT_IN, &format!("sim --bug {name}"))?;
    Ok(bug)
}

/// Refuses a command line that needs planted bugs, unless they are built in.
pub fn demand_planted_bugs(built_in: bool, command: &str) -> anyhow::Result<()> {
    if built_in {
        return Ok(());
    }
    Err(Usage::error(format!(
        "this build has no planted bugs; build one that has with `cargo build --release --features planted-bugs`, or \
         run `cargo run --release --features planted-bugs -- {command}`"
    )))
}

/// Runs one seed with the scenario's runner and tester. `send` receives progress and violations before the result is ready.
pub fn run_seed(
    config: &CampaignConfig,
    runner: &dyn Runner,
    tester: &Tester,
    seed: Seed,
    accepted: &[Acceptance],
    send: &(dyn Fn(Message) + Sync),
) -> SeedResult {
    let engine = config.engines.of(seed.0);
    let seen = &|result: &SeedResult| send(Message::Seen(result.clone()));
    let examination = Examination { twice: config.verify, telling: config.telling, accepted, seen };
    let run = |runner: &dyn Runner| {
        let plan = config.plan(runner.scenario(), seed)?;
        anyhow::Ok(run_plan(runner, tester, &plan, engine, examination))
    };
    let result = Pulse::during_runs(seed.0, runner, (PULSE_EVERY, &|it| send(Message::Running(it))), run);
    result.unwrap_or_else(|error| {
        let to_result = if error.is::<Usage>() { SeedResult::unusable } else { SeedResult::harness };
        to_result(seed.0, engine, format!("{error:#}"))
    })
}

#[cfg(test)]
mod tests {
    use dacapo_terminal::exit::Exit;

    use super::*;

    #[test]
    fn a_build_without_planted_bugs_refuses_them_and_says_how_to_build_the_other() {
        assert!(demand_planted_bugs(true, "bugs planted").is_ok());
        let refusal = demand_planted_bugs(false, "bugs planted").expect_err("there are none");
        assert_eq!(Exit::from_error(&refusal), Exit::Usage);
        assert!(refusal.to_string().contains("`cargo run --release --features planted-bugs -- bugs planted`"));
    }
}
