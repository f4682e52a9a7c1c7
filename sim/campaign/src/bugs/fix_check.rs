//! Decides whether a bug is fixed when its plan passes. A change may only have moved the bug's timing, so the plan is also
//! run with other timings.

use std::{
    env, fmt, fs,
    path::Path,
    sync::{
        LazyLock,
        atomic::{AtomicUsize, Ordering},
    },
};

use dacapo_core::{digest::digest_of, readable::readable};
use dacapo_harness::{
    Engine, Engines, Outcome, Plan, Runner,
    findings::{
        finding::Identity,
        neighbours::{Nearby, neighbours, passes_in_other_revision},
    },
};
use dacapo_terminal::{
    Activity, Terminal, bad, good,
    shell::{program, quote},
    strong,
};

use super::base::{KnownBug, inputs::Inputs};
use crate::{
    output::{commands::engine_flag, record::DIRECTORY},
    subject::{Subject, inputs::Differences, scenario_files},
};

/// A run of programs takes seconds, so all their timings would take minutes.
const QUICK_TIMINGS_MAX: usize = 6;

/// What to do about a bug that only a new revision of the simulator may have hidden.
pub(crate) const UNCHANGED_CODE: &str = "its code is not known to have changed, so look for it with `dacapo sim`, and delete its file if that finds nothing";

/// The verdict of a command that only shows a bug, and saves none. For programs it tries only a few timings.
pub fn quick_verdict(
    terminal: &Terminal,
    subject: &Subject,
    runner: &dyn Runner,
    bug: &KnownBug,
    plan: &Plan,
    changes: &Changes,
) -> anyhow::Result<String> {
    // A trial has only a few timings anyway.
    if !subject.is_programs() || plan.has_trial() {
        return verdict(subject, &try_all_timings(terminal, runner, bug, plan, changes), bug, changes);
    }
    match try_timings(QUICK_TIMINGS_MAX, terminal, runner, bug, plan, changes) {
        Nearby::Passes(tried) if changes.may_fix && !changes.env_differs() => Ok(format!(
            "{}, with {tried} other timings too; {changes}; `dacapo bugs rerun` tries more",
            strong("passes")
        )),
        nearby => verdict(subject, &nearby, bug, changes),
    }
}

/// Runs a bug's passing plan with all other timings.
pub(super) fn try_all_timings(
    terminal: &Terminal,
    runner: &dyn Runner,
    bug: &KnownBug,
    plan: &Plan,
    changes: &Changes,
) -> Nearby {
    try_timings(usize::MAX, terminal, runner, bug, plan, changes)
}

/// Tries at most `limit` timings, and none if the environment differs, since no result would say anything about the bug.
fn try_timings(
    limit: usize,
    terminal: &Terminal,
    runner: &dyn Runner,
    bug: &KnownBug,
    plan: &Plan,
    changes: &Changes,
) -> Nearby {
    if changes.env_differs() {
        return Nearby::Passes(0);
    }
    let timings = neighbours(plan).take(limit).collect();
    try_plans(terminal, runner, &bug.id, timings, bug.engine, &|now| is_same_bug(bug, now))
}

/// Whether a violation is this bug. Other findings of trials may violate its property, so a bug with a route is matched whole.
pub(crate) fn is_same_bug(bug: &KnownBug, now: &Identity) -> bool {
    let own = bug.identity();
    if own.route.is_some() { own.is_like(now) } else { own.property == now.property }
}

/// Runs plans until one has a violation that `counts`, and shows the progress under `name`.
pub(crate) fn try_plans(
    terminal: &Terminal,
    runner: &dyn Runner,
    name: &str,
    plans: Vec<Plan>,
    engine: Engine,
    counts: &dyn Fn(&Identity) -> bool,
) -> Nearby {
    let (all, begun) = (plans.len(), AtomicUsize::new(0));
    let begin_run = |_: &Plan| {
        begun.fetch_add(1, Ordering::Relaxed);
        engine
    };
    let progress =
        || Some(format!("{name}: its plan passes; trying timing {} of {all}", begun.load(Ordering::Relaxed)));
    Activity::show(terminal, &progress, |_| Nearby::among(runner, plans.into_iter(), &begin_run, counts))
}

/// Describes the result of the other timings. A plan that fails is written to a file, which the verdict names.
pub(super) fn verdict(subject: &Subject, nearby: &Nearby, bug: &KnownBug, changes: &Changes) -> anyhow::Result<String> {
    match nearby {
        // `Passes` holds the number of other timings that were tried.
        Nearby::Passes(_) if changes.env_differs() => Ok(changes.undecided()),
        Nearby::Passes(tried) if bug.plan.has_trial() => Ok(format!(
            "{}: it passes with {tried} other timings too, but an edit may only have moved the bug; `dacapo bugs rerun` \
             decides with new trials",
            strong("undecided")
        )),
        Nearby::Passes(tried) if changes.is_other_revision => {
            // The original plan has run before.
            let has_original = bug.original_of(bug.smallest()).is_some();
            Ok(changes.old_plan_verdict(&passes_in_other_revision(tried + usize::from(has_original), has_original)))
        }
        Nearby::Passes(tried) if !changes.may_fix => Ok(format!(
            "{}, with {tried} other timings too, but none of its saved inputs has changed; look for another cause, such as \
             a library or a file of data",
            strong("passes")
        )),
        Nearby::Passes(0) => Ok(format!("{}: it passes; {changes}", good("fixed"))),
        Nearby::Passes(tried) => Ok(format!("{}: it passes with {tried} other timings, too; {changes}", good("fixed"))),
        Nearby::Fails { plan, message, .. } => {
            let file = Path::new(DIRECTORY).join(format!("{}-retimed.json", bug.id));
            dacapo_harness::plans::secrets::create_directory(DIRECTORY)?;
            fs::write(&file, plan.to_json())?;
            let engine = engine_flag(subject, bug.engine, Engines::Both.of(plan.seed));
            Ok(format!(
                "{}: {changes}, and with another timing it still violates {}: {message}; see `{} replay {}{engine}`",
                bad("not fixed"),
                bug.property,
                program(),
                quote(file.display()),
            ))
        }
    }
}

/// A warning if a passing plan no longer reaches its fault. A plan that was not shrunk may have faults that never began.
pub(crate) fn missed_fault(outcome: &Outcome, is_shrunk: bool) -> Option<String> {
    let missed = outcome.faults.iter().find(|fault| fault.begun == 0)?;
    let is_needed = is_shrunk || outcome.faults.iter().all(|fault| fault.begun == 0);
    is_needed.then(|| format!("its plan no longer reaches its fault ({}), so it shows little", missed.description))
}

/// The version of what runs a scenario, such as `0.1.0+code.5f1c07aa.files.90be4d12`. It has digests of this executable and
/// of the scenario's files, since the commit of the working directory identifies neither.
pub(crate) fn version(subject: &Subject) -> String {
    static CODE: LazyLock<u64> =
        LazyLock::new(|| digest_of(0, &env::current_exe().and_then(fs::read).unwrap_or_default()));
    let files = scenario_files::digest(subject).map(|files| format!(".files.{:08x}", files >> 32));
    format!("{}+code.{:08x}{}", dacapo_core::RELEASE, *CODE >> 32, files.unwrap_or_default())
}

/// What has changed since a bug was found.
#[expect(clippy::struct_excessive_bools, reason = "each is a fact of its own")]
pub struct Changes {
    /// A short description of the changes.
    pub(crate) summary: &'static str,
    pub(crate) inputs: Differences,
    /// The inputs that the bug was found with.
    pub saved: Inputs,
    /// Whether the code under test is unchanged. The simulator may differ.
    pub is_same_code: bool,
    /// Whether something has changed that may be a fix.
    pub(super) may_fix: bool,
    /// Whether the bug was saved without digests of its code.
    is_code_unknown: bool,
    /// Whether its plans are [of another revision](Plan::is_of_other_revision).
    pub(super) is_other_revision: bool,
    /// Describes a service that runs a substitute for the image that it asks for, if that differs from when the bug was found.
    substitute: Option<String>,
}

impl Changes {
    /// Compares the subject with what is saved in the bug's `file`.
    pub fn detect(subject: &Subject, bug: &KnownBug, file: &Path) -> Self {
        let saved = Inputs::saved_in(file);
        let lacks_variables = saved.is_none() && !crate::subject::inputs::digests(subject).variables.is_empty();
        let substitute = saved.as_ref().and_then(|then| substitute_since(then, subject));
        let inputs = saved.as_ref().map_or_default(|then| Differences::since(then, subject));
        let now = version(subject);
        // See `version` for the two parts. Earlier releases wrote no digests, and so no `+`.
        let [(code_then, files_then), (code_now, files_now)] =
            [&bug.provenance.version, &now].map(|it| it.split_once(".files.").unwrap_or((it, "")));
        let is_same_dacapo = code_then == code_now;
        let is_same_subject = files_then == files_now && inputs.is_empty() && subject.to_string() == bug.scenario;
        let summary = match (is_same_dacapo, is_same_subject) {
            _ if lacks_variables => {
                "the variables of its compose files were not saved with it; check that they are the same"
            }
            _ if !code_then.contains('+') => "it was found by an earlier version of dacapo",
            _ if !inputs.variables.is_empty() => "its variables have changed since it was found",
            // Programs read more than is saved.
            (true, true) if subject.is_programs() => "none of its saved inputs has changed since it was found",
            (true, true) => "nothing has changed since it was found",
            (true, false) => "its scripts or programs have changed since it was found",
            (false, true) => "the code of dacapo has changed since it was found",
            (false, false) => "its scripts or programs and the code of dacapo have changed since it was found",
        };
        // Another build of Dacapo can only have fixed the bug if Dacapo is also the bus, and not just the simulator.
        let is_only_simulator = subject.is_programs() && !subject.is_programs_on_bus() && saved.is_some();
        let may_fix = !is_same_subject || (!is_same_dacapo && !is_only_simulator);
        // The code of a built-in scenario is a part of Dacapo.
        let is_same_code = is_same_subject && (is_same_dacapo || !matches!(subject, Subject::BuiltIn(_)));
        let is_other_revision = subject.scenario().is_ok_and(|scenario| bug.plan.is_of_other_revision(&*scenario));
        let is_code_unknown = !code_then.contains('+') && !matches!(subject, Subject::BuiltIn(_));
        let saved = saved.unwrap_or_default();
        Self { summary, inputs, saved, is_same_code, may_fix, is_code_unknown, is_other_revision, substitute }
    }

    /// Whether only the simulator's revision is known to have changed. A pass then decides nothing.
    pub(crate) const fn only_revision_differs(&self) -> bool {
        self.is_other_revision && (self.is_same_code || self.is_code_unknown)
    }

    /// The verdict on a bug of another revision. `tried` says which plans have passed.
    fn old_plan_verdict(&self, tried: &str) -> String {
        if self.only_revision_differs() {
            format!("{}: {tried}; {UNCHANGED_CODE}", bad("undecided"))
        } else {
            format!("{}: {self}; {tried}", good("fixed"))
        }
    }

    /// Whether this shell has other variables, or a substitute image runs. A passing plan then says nothing about the bug.
    pub(crate) fn env_differs(&self) -> bool {
        !self.inputs.variables.is_empty() || self.substitute.is_some()
    }

    /// The verdict if the environment differs.
    pub(crate) fn undecided(&self) -> String {
        match &self.substitute {
            Some(substitute) => format!("{}: {}", bad("undecided"), readable(substitute)),
            None => format!("{}: {self}; set them as they were, or delete the bug's file", bad("undecided")),
        }
    }
}

/// The first sentence about a substitute image whose service had another image then. Each begins with the service's name.
fn substitute_since(then: &Inputs, subject: &Subject) -> Option<String> {
    let is_about_other_image = |sentence: &&String| {
        let service = sentence.split(' ').next().unwrap_or_default();
        then.images.get(service) != crate::subject::inputs::digests(subject).images.get(service)
    };
    subject.substitutes().iter().find(is_about_other_image).cloned()
}

impl fmt::Display for Changes {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // This text is saved with the bug, so it is fixed and does not quote the description in `substitute`.
        if self.substitute.is_some() {
            return f.write_str("a service has not got the image that it asks for");
        }
        f.write_str(self.summary)?;
        if self.inputs.is_empty() { Ok(()) } else { write!(f, " ({})", self.inputs) }
    }
}
