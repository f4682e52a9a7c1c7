//! Whether a bug is fixed whose plan passes now. What is run may have changed in a way that only moved its timing.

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
    Engines, Outcome, Plan, Runner,
    bugbase::inputs::Inputs,
    finding::Identity,
    neighbours::{Nearby, neighbours},
};
use dacapo_sim::bugbase::KnownBug;

use crate::{
    inputs::Differences,
    scenario_files,
    sim_command::{engine_flag, program, word},
    subject::Subject,
    terminal::{Activity, Terminal, bad, good, strong},
    view::record::DIRECTORY,
};

/// A run of programs takes seconds, so all their timings would take minutes.
const QUICK_TIMINGS_OF_PROGRAMS: usize = 6;

/// The verdict of a command that only shows a bug, and saves none. For programs it tries only a few timings.
pub(crate) fn quick_verdict(
    terminal: &Terminal,
    subject: &Subject,
    runner: &dyn Runner,
    bug: &KnownBug,
    plan: &Plan,
    changes: &Changes,
) -> anyhow::Result<String> {
    // A trial has only a few anyway.
    if !subject.is_programs() || plan.has_trial() {
        return verdict(subject, &nearby(terminal, runner, bug, plan, changes), bug, changes);
    }
    match first_timings(QUICK_TIMINGS_OF_PROGRAMS, terminal, runner, bug, plan, changes) {
        Nearby::Passes(tried) if changes.is_any && !changes.is_other_setting() => Ok(format!(
            "{}, with {tried} other timings too; {changes}; `dacapo bugs rerun` tries more",
            strong("passes")
        )),
        nearby => verdict(subject, &nearby, bug, changes),
    }
}

/// Tries all other timings of a bug's plan that passes.
pub(super) fn nearby(
    terminal: &Terminal,
    runner: &dyn Runner,
    bug: &KnownBug,
    plan: &Plan,
    changes: &Changes,
) -> Nearby {
    first_timings(usize::MAX, terminal, runner, bug, plan, changes)
}

/// Tries at most so many. With other variables, none would say anything.
fn first_timings(
    most: usize,
    terminal: &Terminal,
    runner: &dyn Runner,
    bug: &KnownBug,
    plan: &Plan,
    changes: &Changes,
) -> Nearby {
    if changes.is_other_setting() {
        return Nearby::Passes(0);
    }
    // Another finding of trials may violate the same property.
    let own = bug.identity();
    let is_own = |now: &Identity| if own.route.is_some() { own.is_like(now) } else { own.property == now.property };
    let timings = || neighbours(plan).take(most);
    let (id, all, begun) = (&bug.id, timings().count(), AtomicUsize::new(0));
    let begin_run = |_: &Plan| {
        begun.fetch_add(1, Ordering::Relaxed);
        bug.engine
    };
    let how_far = || Some(format!("{id}: its plan passes; trying timing {} of {all}", begun.load(Ordering::Relaxed)));
    Activity::show(terminal, &how_far, |_| Nearby::among(runner, timings(), &begin_run, &is_own))
}

/// What they show, in words. A plan that fails is written to a file, which the verdict names.
pub(super) fn verdict(subject: &Subject, nearby: &Nearby, bug: &KnownBug, changes: &Changes) -> anyhow::Result<String> {
    match nearby {
        Nearby::Passes(_) if changes.is_other_setting() => Ok(changes.undecided()),
        Nearby::Passes(tried) if bug.plan.has_trial() => Ok(format!(
            "{}: it passes with {tried} other timings too, but an edit may only have moved the bug; `dacapo bugs rerun` \
             decides with new trials",
            strong("undecided")
        )),
        Nearby::Passes(tried) if !changes.is_any => Ok(format!(
            "{}, with {tried} other timings too, but none of its saved inputs has changed; look for another cause, such as \
             a library or a file of data",
            strong("passes")
        )),
        Nearby::Passes(0) => Ok(format!("{}: it passes; {changes}", good("fixed"))),
        Nearby::Passes(tried) => Ok(format!("{}: it passes with {tried} other timings, too; {changes}", good("fixed"))),
        Nearby::Fails { plan, message, .. } => {
            let file = Path::new(DIRECTORY).join(format!("{}-retimed.json", bug.id));
            dacapo_harness::secrets::create_directory(DIRECTORY)?;
            fs::write(&file, plan.to_json())?;
            let engine = engine_flag(subject, bug.engine, Engines::Both.of(plan.seed));
            Ok(format!(
                "{}: {changes}, and with another timing it still violates {}: {message}; see `{} replay {}{engine}`",
                bad("not fixed"),
                bug.property,
                program(),
                word(file.display()),
            ))
        }
    }
}

/// Says so if a plan that passes no longer reaches its fault. One that was not shrunk may have faults that never began.
pub(crate) fn missed_fault(outcome: &Outcome, is_shrunk: bool) -> Option<String> {
    let missed = outcome.faults.iter().find(|fault| fault.begun == 0)?;
    let is_needed = is_shrunk || outcome.faults.iter().all(|fault| fault.begun == 0);
    is_needed.then(|| format!("its plan no longer reaches its fault ({}), so it shows little", missed.description))
}

/// The version of what runs a scenario, such as `0.1.0+code.5f1c07aa.files.90be4d12`: with digests of this program and
/// of the scenario's files. The commit of the working directory says nothing of either.
pub(crate) fn version(subject: &Subject) -> String {
    static CODE: LazyLock<u64> =
        LazyLock::new(|| digest_of(0, &env::current_exe().and_then(fs::read).unwrap_or_default()));
    let files = scenario_files::digest(subject).map(|files| format!(".files.{:08x}", files >> 32));
    format!("{}+code.{:08x}{}", env!("CARGO_PKG_VERSION"), *CODE >> 32, files.unwrap_or_default())
}

/// What has changed since a bug was found.
pub(crate) struct Changes {
    /// In general words.
    pub(crate) summary: &'static str,
    pub(crate) inputs: Differences,
    /// What it was found with.
    pub(crate) saved: Inputs,
    /// What is tested is as it was. The simulator may differ.
    pub(crate) is_same_code: bool,
    /// Something has changed that may be a fix.
    pub(super) is_any: bool,
    /// Says so if a service runs something else than then, and has not got the image that it asks for.
    substitute: Option<String>,
}

impl Changes {
    /// For the bug in this file.
    pub(crate) fn of(subject: &Subject, bug: &KnownBug, file: &Path) -> Self {
        let saved = Inputs::saved_in(file);
        let lacks_variables = saved.is_none() && !crate::inputs::of(subject).variables.is_empty();
        let substitute = saved.as_ref().and_then(|then| substitute_since(then, subject));
        let inputs = saved.as_ref().map(|then| Differences::since(then, subject)).unwrap_or_default();
        let now = version(subject);
        let [then, now] = [&bug.provenance.version, &now].map(|it| it.split_once(".files.").unwrap_or((it, "")));
        let same = (then.0 == now.0, then.1 == now.1 && inputs.is_empty() && subject.to_string() == bug.scenario);
        let summary = match same {
            _ if lacks_variables => {
                "the variables of its compose files were not saved with it; check that they are the same"
            }
            _ if !then.0.contains('+') => "it was found by an earlier version of dacapo",
            _ if !inputs.variables.is_empty() => "its variables have changed since it was found",
            // Programs read more than is saved.
            (true, true) if subject.is_programs() => "none of its saved inputs has changed since it was found",
            (true, true) => "nothing has changed since it was found",
            (true, false) => "its scripts or programs have changed since it was found",
            (false, true) => "the code of dacapo has changed since it was found",
            (false, false) => "its scripts or programs and the code of dacapo have changed since it was found",
        };
        // Only where it is the bus, too, can another build of dacapo have fixed anything.
        let is_only_simulator = subject.is_programs() && !subject.is_programs_on_bus() && saved.is_some();
        let is_any = !(same.1 && (same.0 || is_only_simulator));
        let is_same_code = same.1 && (same.0 || !matches!(subject, Subject::BuiltIn(_)));
        Self { summary, inputs, saved: saved.unwrap_or_default(), is_same_code, is_any, substitute }
    }

    /// Whether this shell has other variables, or a substitute runs, so that a plan that passes says nothing of the bug.
    pub(crate) fn is_other_setting(&self) -> bool {
        !self.inputs.variables.is_empty() || self.substitute.is_some()
    }

    /// The verdict in that case.
    pub(crate) fn undecided(&self) -> String {
        match &self.substitute {
            Some(substitute) => format!("{}: {}", bad("undecided"), readable(substitute)),
            None => format!("{}: {self}; set them as they were, or delete the bug's file", bad("undecided")),
        }
    }
}

fn substitute_since(then: &Inputs, subject: &Subject) -> Option<String> {
    let is_about_other_image = |sentence: &&String| {
        let service = sentence.split(' ').next().unwrap_or_default();
        then.images.get(service) != crate::inputs::of(subject).images.get(service)
    };
    subject.substitutes().iter().find(is_about_other_image).cloned()
}

impl fmt::Display for Changes {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // This is saved with the bug, so it has none of the tool's words.
        if self.substitute.is_some() {
            return f.write_str("a service has not got the image that it asks for");
        }
        f.write_str(self.summary)?;
        if self.inputs.is_empty() { Ok(()) } else { write!(f, " ({})", self.inputs) }
    }
}
