//! Runs plans in the simulator, and converts its results into [`SeedResult`].

use dacapo_core::{
    planted::{BUILT_IN, Bug},
    trace::{Record, What},
};
use dacapo_harness::{Runner, Tested, Tester, cluster, told, verify};
use dacapo_properties::{Scenario, Violation};
use dacapo_sim::{
    Difference, End, Engine, Engines, Outcome, Plan, PlanError, Profile, RunOptions,
    bugbase::KnownBug,
    marks::{Mark, Needs, Reach, Reached},
    narrate,
    recorder::Keep,
};
use serde::{Deserialize, Serialize};

use super::{
    failure::story_line,
    profile,
    result::{Failure, FaultLine, SeedResult, StoryLine, Violated},
};
use crate::{exit::Usage, programs, scenarios, seed::Seed};

/// How many records are printed with a violation; `replay --trace` prints all.
const STORY_LINES_MAX: usize = 12;

/// How plans are generated and run.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct CampaignConfig {
    /// Which scenario.
    pub(crate) scenario: String,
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
}

/// How much is found out about a failure, at the price of further runs.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Telling {
    /// The property, its message and the plan.
    Brief,
    /// Also the records that led to it: one more run.
    Story,
    /// Also which faults are needed: one more run for each.
    Attributed,
}

impl CampaignConfig {
    /// Checks the names, so that a wrong one is an error before the first seed runs.
    pub(crate) fn new(scenario: &str, profile: &str, bug: Option<&str>, verify: bool) -> anyhow::Result<Self> {
        let named = scenarios::named(scenario)?;
        let drawn_from = profile::named(profile)?;
        if programs::flags(scenario).is_some() || !named.planned().is_empty() {
            // Not every profile has faults that programs can meet, and a workload may name a host that is none.
            let plan = scenarios::draw(&*named, 1, &drawn_from)?;
            plan.check(&*named).map_err(|error| Usage::error(error.to_string()))?;
        }
        let bug = bug.map(planted).transpose()?;
        if let Some(needed) = bug.and_then(cluster::profile_for).filter(|_| !drawn_from.is_of_cluster()) {
            return Err(Usage::error(format!("this planted bug needs several buses; add --profile {}", needed.name)));
        }
        Ok(Self {
            scenario: scenario.to_owned(),
            profile: profile.to_owned(),
            engines: Engines::default(),
            bug,
            verify,
            telling: Telling::Attributed,
        })
    }

    /// The same with engines that can run its profile.
    pub(crate) fn fitted(self) -> anyhow::Result<Self> {
        Ok(Self { engines: self.engines.for_profile(&profile::named(&self.profile)?), ..self })
    }

    /// The marks that a campaign of this kind can reach, and should if it is long enough.
    pub(crate) fn expected_marks(&self) -> anyhow::Result<Vec<Mark>> {
        let scenario = scenarios::named(&self.scenario)?;
        let own = scenario.situations().into_iter().map(|name| Mark { name, risk: "", needs: Needs::Nothing });
        // How often marks are reached is known of the built-in profiles alone.
        if !scenario.leads_everywhere() || Profile::named(&self.profile).is_none() {
            return Ok(own.collect());
        }
        let reach = Reach::of(&self.scenario, &profile::named(&self.profile)?, self.engines);
        Ok(own.chain(Reached::default().missed(&reach)).collect())
    }

    /// The plan of a seed; the scenario is the one that was named.
    pub(crate) fn plan(&self, scenario: &dyn Scenario, seed: Seed) -> anyhow::Result<Plan> {
        let plan = scenarios::draw(scenario, seed.0, &profile::named(&self.profile)?)?;
        Ok(match self.bug {
            Some(bug) => plan.with_bug(bug),
            None => plan,
        })
    }
}

/// A planted bug by name. In a build without planted bugs, the error says how to build one that has them.
pub(crate) fn planted(name: &str) -> anyhow::Result<Bug> {
    let bug: Bug = name.parse().map_err(Usage::error)?;
    if BUILT_IN {
        Ok(bug)
    } else {
        Err(Usage::error(format!(
            "cannot plant {name}: this build has no planted bugs; build one that has with `cargo build --release \
             --features planted-bugs`, or run `cargo run --release --features planted-bugs -- sim --bug {name}`"
        )))
    }
}

/// Runs one seed; runner and tester are those of the scenario.
pub(crate) fn run_seed(config: &CampaignConfig, runner: &dyn Runner, tester: &Tester, seed: Seed) -> SeedResult {
    let result = config.plan(runner.scenario(), seed).and_then(|plan| {
        let options = RunOptions { engine: config.engines.of(seed.0), ..RunOptions::default() };
        let finished = run_plan(runner, &plan, config.verify, config.telling, &tester.watching(options))?;
        Ok(SeedResult { tested: tester.take(), ..finished.result })
    });
    result.unwrap_or_else(|error| SeedResult::harness(seed, config.engines.of(seed.0), format!("{error:#}")))
}

/// A finished run, with the records that were asked for.
pub(crate) struct FinishedRun {
    /// Its result. Whether it has tested anything is for campaigns to say.
    pub(crate) result: SeedResult,
    /// What the engine says of it.
    pub(crate) outcome: Outcome,
}

impl FinishedRun {
    /// Whether it was stopped at the step of `--until`.
    pub(crate) fn stopped(&self) -> bool {
        self.outcome.end == End::Stopped
    }
}

/// Runs one plan; twice, to compare the runs, if asked for.
pub(crate) fn run_plan(
    runner: &dyn Runner,
    plan: &Plan,
    twice: bool,
    telling: Telling,
    options: &RunOptions,
) -> Result<FinishedRun, PlanError> {
    let (outcome, difference) = if twice {
        let verified = verify(runner, plan, options)?;
        (verified.outcome, verified.difference)
    } else {
        (runner.run(plan, options)?, None)
    };
    let failure = match (difference, &outcome.violation) {
        (Some(difference), _) => Some(Failure::Differs(difference_words(&difference))),
        (None, Some(violation)) => {
            let mut violated = explain(runner, plan, options.engine, &outcome, violation, telling)?;
            if telling == Telling::Attributed {
                try_without_faults(runner, plan, options.engine, &mut violated)?;
            }
            Some(Failure::Violated(violated))
        }
        (None, None) => None,
    };
    Ok(FinishedRun { result: result_of(plan, options.engine, &outcome, failure), outcome })
}

/// What the smallest plan of a bug violates now, and what leads to it; none if it passes.
pub(crate) fn violated_by(bug: &KnownBug) -> anyhow::Result<Option<Violated>> {
    Ok(violated_in(&*scenarios::runner(&bug.scenario)?, bug.smallest(), bug.engine)?)
}

/// What a plan violates, and what leads to it; none if it passes.
pub(crate) fn violated_in(runner: &dyn Runner, plan: &Plan, engine: Engine) -> Result<Option<Violated>, PlanError> {
    let options = RunOptions { engine, ..RunOptions::default() };
    let finished = run_plan(runner, plan, false, Telling::Story, &options)?;
    Ok(match finished.result.failure {
        Some(Failure::Violated(violated)) => Some(violated),
        _ => None,
    })
}

fn result_of(plan: &Plan, engine: Engine, outcome: &Outcome, failure: Option<Failure>) -> SeedResult {
    let faults = outcome.faults_by_family();
    SeedResult {
        seed: Seed(plan.seed),
        engine,
        fingerprint: outcome.fingerprint.0,
        simulated_us: u64::try_from(outcome.simulated.as_micros()).unwrap_or(u64::MAX),
        records: outcome.steps,
        events: outcome.events,
        operations: plan.operations.len() as u64,
        faults_planned: plan.faults.len() as u64,
        faults: faults.into_iter().map(|(family, (begun, _))| (family.to_string(), begun)).collect(),
        checks: outcome.judged.iter().map(|judged| (judged.name.to_owned(), judged.checks)).collect(),
        tested: Tested::default(),
        shapes: outcome.shapes.clone(),
        marks: outcome.reached.counts().map(|(name, count)| (name.to_owned(), count)).collect(),
        failure,
    }
}

/// Runs the plan again and keeps its records, to find out what led to the violation.
fn explain(
    runner: &dyn Runner,
    plan: &Plan,
    engine: Engine,
    outcome: &Outcome,
    violation: &Violation,
    telling: Telling,
) -> Result<Violated, PlanError> {
    let records = match telling {
        Telling::Brief => Vec::new(),
        Telling::Story | Telling::Attributed => {
            runner.run(plan, &RunOptions { engine, keep: Keep::All, ..RunOptions::default() })?.records
        }
    };
    let mut steps = violation.steps.clone();
    steps.extend(Some(violation.step).filter(|step| *step > 0));
    let at = |step: u64| records.get(usize::try_from(step.checked_sub(1)?).ok()?);
    let told = if records.is_empty() { Vec::new() } else { told(runner.scenario(), plan, &records, violation) };
    let mut story: Vec<StoryLine> = steps.iter().filter_map(|step| at(*step)).map(narrate::line).collect();
    story.drain(..story.len().saturating_sub(STORY_LINES_MAX));
    let end_us = u64::try_from(outcome.simulated.as_micros()).unwrap_or(u64::MAX);
    Ok(Violated {
        property: violation.property.to_owned(),
        sentence: violation.sentence.to_owned(),
        step: violation.step,
        at_us: at(violation.step).map_or(end_us, |record| record.at.0),
        message: violation.message.clone(),
        told,
        story,
        faults: fault_lines(plan, &records, violation.step),
        without_faults: None,
        plan: plan.to_json(),
    })
}

/// Runs the plan without any fault, then without one fault at a time, to find out which are needed for the violation.
fn try_without_faults(
    runner: &dyn Runner,
    plan: &Plan,
    engine: Engine,
    violated: &mut Violated,
) -> Result<(), PlanError> {
    let breaks = |plan: &Plan| -> Result<bool, PlanError> {
        let outcome = runner.run(plan, &RunOptions { engine, ..RunOptions::default() })?;
        Ok(outcome.violation.is_some_and(|violation| violation.property == violated.property))
    };
    let without_faults = breaks(&Plan { faults: Vec::new(), ..plan.clone() })?;
    if !without_faults {
        let begun: Vec<u32> = violated.faults.iter().map(|line| line.fault).collect();
        let needed = begun.into_iter().map(|fault| Ok(!breaks(&plan.clone().without_fault(fault))?));
        let needed: Vec<bool> = needed.collect::<Result<_, PlanError>>()?;
        for (line, needed) in violated.faults.iter_mut().zip(needed) {
            line.needed = Some(needed);
        }
    }
    violated.without_faults = Some(without_faults);
    Ok(())
}

/// The faults that had begun before a step (0: in the whole run), in the order in which they last began.
fn fault_lines(plan: &Plan, records: &[Record], step: u64) -> Vec<FaultLine> {
    let mut lines: Vec<FaultLine> = Vec::new();
    for record in records.iter().take_while(|record| step == 0 || record.step <= step) {
        match record.what {
            What::FaultBegun { fault } => {
                lines.retain(|line| line.fault != fault);
                let text = plan.faults.iter().find(|planned| planned.id == fault);
                lines.push(FaultLine {
                    fault,
                    step: record.step,
                    at_us: record.at.0,
                    on: true,
                    needed: None,
                    text: text.map_or_else(|| "not in the plan".to_owned(), dacapo_sim::Fault::describe),
                });
            }
            What::FaultEnded { fault } => {
                lines.iter_mut().filter(|line| line.fault == fault).for_each(|line| line.on = false);
            }
            _ => {}
        }
    }
    lines
}

fn difference_words(difference: &Difference) -> String {
    let mut text = format!(
        "fingerprints {} and {}; the runs are equal up to step {} or later",
        difference.fingerprints.0, difference.fingerprints.1, difference.equal_until
    );
    let mut say = |line: &str| {
        text.push('\n');
        text.push_str(line);
    };
    if difference.one.is_none() && difference.other.is_none() {
        say("further runs of the plan were equal: it is not deterministic only now and then");
        return text;
    }
    for record in &difference.before {
        say(&story_line(&narrate::line(record)));
    }
    let side = |record: &Option<Record>| match record {
        Some(record) => story_line(&narrate::line(record)),
        None => "  (had ended)".to_owned(),
    };
    for line in ["one run:", &side(&difference.one), "the other:", &side(&difference.other)] {
        say(line);
    }
    if let Some(field) = difference.field() {
        say(&field.to_string());
    }
    for context in &difference.led {
        say(&format!("earlier records of {}:", context.about));
        for record in &context.records {
            say(&story_line(&narrate::line(record)));
        }
    }
    text
}
