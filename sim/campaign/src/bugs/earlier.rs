//! Replays the project's saved and promoted bugs before a campaign runs its seeds.
//!
//! A plan runs on the campaign's code, images and variables. It does not *fit* if it is
//! for other programs, has a fault that the campaign leaves out, or cannot be executed. That only causes a warning. These runs
//! count neither as seeds nor in the fingerprint.

use std::{
    fs,
    path::{Path, PathBuf},
    time::Duration,
};

use anyhow::{anyhow, bail, ensure};
use dacapo_harness::{
    Engine, Engines, Family, Plan, RunOptions, Runner, Tester,
    campaigns::{early, examination::Examination, result::SeedResult},
    findings::{
        acceptance::Acceptance,
        finding::{Identity, Occurrence, State},
        neighbours::{fallbacks, neighbours, passes_in_other_revision},
        report::Thoroughness,
    },
    plans::plan::planned,
    runs::{engine::phases::removed_check, recorder::Keep},
};
use dacapo_terminal::{Terminal, bad, files};
use serde::{Deserialize, Serialize};

use super::base::{BugBase, KnownBug, Regression, standing::Standing};
use crate::{
    bugs::{
        REGRESSIONS, fix_check,
        retrial::{FreshTrials, Retrial},
        saved_check::SavedCheck,
    },
    running::CampaignConfig,
    seed::Seed,
    subject::{
        Subject, accepted,
        programs::{self, Suite},
    },
};

/// The fallbacks of old plans end at this share of the time of a campaign, so that its seeds get the rest.
const FALLBACKS_SHARE: f64 = 0.25;

/// A saved or promoted bug, and the result of its plan in this campaign. It is stored in the journal of a partition.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Earlier {
    /// The id of a saved bug, or `None` for a promoted one.
    pub(super) id: Option<String>,
    pub(super) file: PathBuf,
    /// When a saved bug was first seen. This is empty for a promoted one.
    pub(crate) first_seen: String,
    pub(super) identity: Identity,
    /// Whether an acceptance covers the bug as it was saved.
    pub(super) is_covered: bool,
    pub(super) replay: Replay,
    /// What the campaign's trials can show about the bug, if all of those trials are known.
    pub(super) retrial: Option<Retrial>,
    #[serde(skip)]
    plan: Option<(Plan, Engine)>,
    /// A saved bug, with what its run showed when it was saved. It is `None` for a promoted one.
    #[serde(skip)]
    bug: Option<(KnownBug, Occurrence)>,
}

/// The result of replaying the plan of a bug.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Replay {
    #[default]
    NotRun,
    /// The plan does not fit the campaign, for this reason.
    Unfit(String),
    /// The run decides nothing, for this reason.
    Undecided(String),
    /// The check that the plan has violated is gone, as this text says. That makes the campaign inconclusive.
    Unjudged(String),
    /// The run passes. The text, if any, says why that shows little.
    Passes(Option<String>),
    Accepted(Acceptance),
    /// `is_same` is false if the run shows another finding than the saved bug.
    Fails {
        result: Box<SeedResult>,
        is_same: bool,
    },
}

/// Reads the promoted bugs, and those saved in this directory.
pub(crate) fn read(directory: &Path, subject: &Subject) -> anyhow::Result<Vec<Earlier>> {
    let unreadable =
        |file: &Path, why| Earlier { file: file.to_owned(), replay: Replay::Unfit(why), ..Earlier::default() };
    let mut promoted =
        fs::read_dir(REGRESSIONS).into_iter().flatten().flatten().map(|it| it.path()).collect::<Vec<_>>();
    promoted.retain(|file| file.extension().is_some_and(|ending| ending == "json"));
    promoted.sort();
    let mut all = Vec::new();
    for file in promoted {
        all.push(
            Earlier::read_promoted(&file).unwrap_or_else(|error| unreadable(&file, format!("cannot read it: {error}"))),
        );
    }
    // An unusable directory is ignored here. It becomes an error once there is something to save.
    let (base, accepted) = (BugBase::at(directory), accepted::read_all(subject)?);
    let contents = base.contents().unwrap_or_default();
    all.extend(contents.unreadable.iter().map(|error| unreadable(directory, error.to_string())));
    // Plans with a planted bug are skipped.
    for bug in contents.bugs.into_iter().filter(|bug| bug.plan.bug.is_none()) {
        // For a trial the original plan is used, since it shares its baselines with the campaign, and has all reads.
        let plan = if bug.plan.has_trial() { &bug.plan } else { bug.smallest() };
        let saved = base.occurrence(&bug);
        all.push(Earlier {
            id: Some(bug.id.clone()),
            file: base.path(&bug),
            first_seen: bug.first_seen.clone(),
            identity: saved.identity.clone(),
            is_covered: accepted.iter().any(|it| it.covers(plan, &saved)),
            plan: Some((plan.clone(), bug.engine)),
            bug: Some((bug, saved)),
            ..Earlier::default()
        });
    }
    Ok(all)
}

/// Replays the plans of the bugs, and then the fallbacks of the old ones among them. `has_used` says whether the campaign was
/// interrupted, or has used this share of its time.
pub(crate) fn replay(
    terminal: &Terminal,
    all: &mut [Earlier],
    config: &CampaignConfig,
    suite: Option<&Suite>,
    has_used: &dyn Fn(f64) -> bool,
) -> anyhow::Result<()> {
    if all.is_empty() {
        return Ok(());
    }
    let (runner, accepted) = (config.subject.runner()?, accepted::read_all(&config.subject)?);
    let replayer = Replayer { config, suite, runner: &*runner, accepted: &accepted };
    for earlier in all.iter_mut() {
        let Some((plan, engine)) = &earlier.plan else { continue };
        let replay = if has_used(1.0) {
            Err(anyhow!("the campaign ended early"))
        } else {
            replayer.replay(earlier, plan, *engine)
        };
        let replay = replay.unwrap_or_else(|why| match &plan.details.removed_check {
            Some(check) => Replay::Unjudged(removed_check(check)),
            None => Replay::Unfit(why.to_string()),
        });
        earlier.record(terminal, replay);
    }
    for earlier in all {
        if let Some(replay) = replayer.try_fallbacks(earlier, &|| has_used(FALLBACKS_SHARE)) {
            earlier.record(terminal, replay);
        }
    }
    Ok(())
}

/// For each saved trial that no longer fails as it did, finds the trials of the campaign that decide whether it is fixed.
pub(crate) fn add_retrials(all: &mut [Earlier], config: &CampaignConfig, suite: &Suite) -> anyhow::Result<()> {
    // The campaign's trials are derived only when the first bug needs them.
    let mut fresh = None;
    for Earlier { bug, file, identity, replay, retrial, .. } in all {
        let is_settled = matches!(replay, Replay::NotRun | Replay::Unfit(_) | Replay::Fails { is_same: true, .. });
        let Some((bug, _)) = bug.as_ref().filter(|_| !is_settled) else { continue };
        let fresh = match &mut fresh {
            Some(fresh) => fresh,
            none => none.insert(FreshTrials::derive(config, suite)?),
        };
        let retrial = retrial.insert(fresh.retrial(&bug.plan, identity)?);
        let changes = fix_check::Changes::detect(&config.subject, bug, file);
        if changes.env_differs() {
            retrial.obstacle = Some(changes.to_string());
        } else if let (Subject::Programs(now), Subject::Programs(previous)) =
            (&config.subject, Subject::parse(&bug.scenario)?)
            && !(now.has_same_setup(&previous) && now.arguments.variable == previous.arguments.variable)
        {
            retrial.obstacle = Some("it was found with other flags; `dacapo bugs rerun` uses those".to_owned());
        }
    }
    Ok(())
}

impl Earlier {
    /// Returns the bug's id, or else its file.
    pub(crate) fn name(&self) -> String {
        self.id.clone().unwrap_or_else(|| self.file.display().to_string())
    }

    /// The result of its plan, if that fails.
    pub(crate) fn failure(&self) -> Option<&SeedResult> {
        if let Replay::Fails { result, .. } = &self.replay { Some(result) } else { None }
    }

    /// Returns how long the failure's story may wait for the campaign's report, or `None` if the run has no story.
    pub(crate) fn story_delay(&self) -> Option<Duration> {
        let ((plan, _), violated) = self.plan.as_ref().zip(self.failure()?.violated())?;
        violated.has_story().then(|| early::patience(plan, Duration::ZERO))
    }

    pub(crate) fn print_failure(&self, terminal: &Terminal) {
        if let Some(((plan, _), result)) = self.plan.as_ref().zip(self.failure()) {
            let next = format!("That is the run of {}. The campaign goes on; Ctrl-C ends it.", self.name());
            early::print(&terminal.on_stderr(), result, plan, &next);
        }
    }

    /// Keeps the result of its plan, and tells a failure at once.
    fn record(&mut self, terminal: &Terminal, replay: Replay) {
        self.replay = replay;
        if let Replay::Fails { is_same: true, .. } = self.replay {
            terminal.note(format_args!("{} {}: {}", bad("still fails"), self.name(), self.identity));
        }
        if self.story_delay() == Some(Duration::ZERO) {
            self.print_failure(terminal);
        }
    }

    /// Whether it is a saved bug that new trials decide, or that `bugs rerun` has found to be fixed.
    fn is_decided_elsewhere(&self, plan: &Plan) -> bool {
        let is_fixed = || Standing::saved_in(&self.file).is_some_and(|standing| standing.state == State::Fixed);
        self.id.is_some() && (plan.has_trial() || is_fixed())
    }

    fn read_promoted(file: &Path) -> anyhow::Result<Self> {
        let text = files::read(file, "a regression")?;
        // The directory of a Rust `check` also holds bare plans.
        let (plan, engine, identity) =
            if let Some(Regression { story, property, engine, finding, plan, .. }) = Regression::from_json(&text)? {
                let identity = Occurrence::new(&plan, &property, &story, finding).identity;
                (plan, engine, identity)
            } else {
                let plan = Plan::from_json(&text)?;
                let engine = Engines::of_plan(&plan);
                (plan, engine, Identity::default())
            };
        Ok(Self { file: file.to_owned(), identity, plan: Some((plan, engine)), ..Self::default() })
    }
}

struct Replayer<'a> {
    config: &'a CampaignConfig,
    suite: Option<&'a Suite>,
    runner: &'a dyn Runner,
    accepted: &'a [Acceptance],
}

impl Replayer<'_> {
    /// Replays a saved plan. An error says why the plan does not fit the campaign.
    fn replay(&self, earlier: &Earlier, saved: &Plan, engine: Engine) -> anyhow::Result<Replay> {
        let engine = self.config.subject.engine(engine);
        let plan = self.fit_plan(saved)?;
        let replay = self.run(earlier, &plan, engine)?;
        // If the test has dropped the trial's route, no new trial covers it. An edit may have moved its step, so neighbours are tried.
        let trial = self.suite.zip(plan.trial());
        let is_dropped = trial.is_some_and(|(suite, trial)| !suite.routes().contains_key(trial.route.as_str()));
        if is_dropped && matches!(replay, Replay::Passes(_)) {
            let mut others = neighbours(&plan).filter_map(|other| self.run(earlier, &other, engine).ok());
            return Ok(others.find(|other| matches!(other, Replay::Fails { .. })).unwrap_or(replay));
        }
        Ok(replay)
    }

    /// Tries the original and the neighbours of a plan of another revision that has passed, until `is_over`.
    /// Returns `None` for any other plan.
    fn try_fallbacks(&self, earlier: &Earlier, is_over: &dyn Fn() -> bool) -> Option<Replay> {
        let (Some((saved, engine)), Replay::Passes(missed)) = (&earlier.plan, &earlier.replay) else { return None };
        if !saved.is_of_other_revision(self.runner.scenario()) || earlier.is_decided_elsewhere(saved) {
            return None;
        }
        let engine = self.config.subject.engine(*engine);
        let original = earlier.bug.as_ref().and_then(|(bug, _)| bug.original_of(saved));
        let original = original.and_then(|original| self.fit_plan(original).ok());
        let mut tried = 0;
        for other in fallbacks(&self.fit_plan(saved).ok()?, original.as_ref()).take_while(|_| !is_over()) {
            match self.run(earlier, &other, engine) {
                Ok(failure @ Replay::Fails { .. }) => return Some(failure),
                Ok(_) => tried += 1,
                // A neighbour that cannot be run proves nothing.
                Err(_) => {}
            }
        }
        let missed = missed.as_ref().map_or_default(|missed| format!("; {missed}"));
        Some(Replay::Passes(Some(passes_in_other_revision(tried, original.is_some() && tried > 0) + &missed)))
    }

    /// Adapts a saved plan to the campaign. An error says why it does not fit.
    fn fit_plan(&self, saved: &Plan) -> anyhow::Result<Plan> {
        let subject = &self.config.subject;
        let profile = crate::subject::profile::parse(&self.config.profile)?;
        let is_trial = saved.has_trial();
        // `left_out` is a kind of fault that the plan has, and the campaign lacks.
        let left_out = match (subject, Subject::parse(&saved.scenario)?) {
            // A trial brings its own requests, and needs no invariant.
            (Subject::Programs(now), _) if is_trial && now.has_test() => programs::left_out_of(now, saved, &profile)?,
            (Subject::Programs(now), Subject::Programs(then))
                if !is_trial && !now.has_test() && now.has_same_setup(&then) =>
            {
                programs::left_out_of(now, saved, &profile)?
            }
            _ if subject.is_programs() || subject.to_string() != saved.scenario => bail!("it is of another scenario"),
            // From here on, the plan is for the campaign's own services. *Planned* faults come from the workload, not the profile.
            _ if saved.profile == profile.name => None,
            _ => {
                let drawn = saved.faults.iter().filter(|fault| !planned::is_planned(fault)).map(|fault| fault.family);
                let cluster = saved.mask.contains_key(&Family::Cluster).then_some(Family::Cluster);
                drawn.chain(cluster).find(|kind| !profile.families.contains_key(kind))
            }
        };
        if let Some(kind) = left_out {
            bail!("it needs --faults {kind}");
        }
        for fault in saved.faults.iter().filter(|fault| planned::is_planned(fault) && !is_trial) {
            let current = self.config.plan(self.runner.scenario(), Seed(saved.seed))?.faults;
            let is_planned = current.iter().any(|other| planned::is_planned(other) && other.family == fault.family);
            ensure!(is_planned, "the workload no longer plans its {}", fault.family);
        }
        let plan = subject.adopt(saved.clone())?;
        plan.check(self.runner.scenario())?;
        Ok(plan)
    }

    fn run(&self, earlier: &Earlier, plan: &Plan, engine: Engine) -> anyhow::Result<Replay> {
        let (scenario, tester) = (self.runner.scenario(), Tester::of(self.runner.scenario()));
        // A trial's story comes from the campaign's own trial, which runs soon. Any other story comes from this run.
        // Further runs for it are made only of a small plan.
        let is_shrunk = earlier.bug.as_ref().is_none_or(|(bug, _)| bug.small.is_some());
        let story = if is_shrunk { Thoroughness::Story } else { Thoroughness::OneRun };
        let (telling, keep) = if plan.has_trial() { (Thoroughness::Brief, Keep::None) } else { (story, Keep::All) };
        let options = tester.watching(RunOptions { engine, keep, ..RunOptions::default() });
        let examination = Examination { telling, accepted: self.accepted, ..Examination::PLAIN };
        let run = examination.run(self.runner, plan, &options)?;
        let check = match &earlier.bug {
            Some((bug, _)) => SavedCheck::of_bug(bug),
            None => SavedCheck::of_regression(&earlier.identity.property, &self.config.subject),
        };
        if let Some(why) = check.why_gone(plan, &run.outcome) {
            // Removing an invariant is a way to settle its saved bug. A regression was meant to guard for good.
            let is_gap = earlier.id.is_none() || plan.details.removed_check.is_some();
            return Ok(if is_gap { Replay::Unjudged(why) } else { Replay::Undecided(why) });
        }
        if let Some(why) = run.result.undecided() {
            return Ok(Replay::Undecided(why.lines().next().unwrap_or_default().to_owned()));
        }
        if let Some(occurrence) = run.result.occurrence() {
            let is_same = match &earlier.bug {
                Some((bug, saved)) => {
                    let as_saved = Plan { scenario: bug.scenario.clone(), ..plan.clone() };
                    bug.recurs(saved, scenario, &as_saved, &occurrence)
                }
                None if earlier.identity.route.is_some() => earlier.identity.is_like(&occurrence.identity),
                // A promoted bug without a route goes by its property. That of a bare plan is empty, so any violation counts.
                None => ["", occurrence.identity.property.as_str()].contains(&earlier.identity.property.as_str()),
            };
            return Ok(Replay::Fails { result: Box::new(run.result), is_same });
        }
        let is_shrunk = earlier.bug.as_ref().is_some_and(|(bug, _)| bug.small.is_some());
        let is_blind = tester.take().routes.has_blind_trial();
        let missed = is_blind.then(|| "its plan no longer reaches the statement or call that it tests".to_owned());
        let missed = missed.or_else(|| fix_check::missed_fault(&run.outcome, is_shrunk));
        Ok(run.result.accepted.map_or(Replay::Passes(missed), Replay::Accepted))
    }
}
