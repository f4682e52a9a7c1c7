//! `dacapo bugs show`: prints everything that is known about one saved bug.

use dacapo_campaign::{
    bugs::{
        base::{BugBase, KnownBug},
        find_bug, fix_check,
    },
    report::{Wording, plan_text, terminal::print_violation},
    subject::Subject,
};
use dacapo_harness::campaigns::result::explained;
use dacapo_picture::words::count;
use dacapo_terminal::{Terminal, bad, exit::Exit, shell::program, strong};

use super::{ShowArguments, list::BugLine};

/// `flag` is the ` --bugs DIR` that printed commands need, or empty.
pub(super) fn run(terminal: &Terminal, base: &BugBase, arguments: &ShowArguments, flag: &str) -> anyhow::Result<Exit> {
    let bug = find_bug(base, &arguments.id)?;
    if let Err(error) = print_current(terminal, base, &bug) {
        print_saved(terminal, base, &bug);
        terminal.sentence(format_args!("its plan cannot be run here: {error}"));
        terminal.line("");
    }
    let plan = bug.smallest();
    for line in plan_text::lines(plan) {
        terminal.item(format_args!("  {line}"));
    }
    terminal.line("");
    if let Some(small) = &bug.small {
        terminal.status(
            "smallest",
            format_args!(
                "{}, of {} and {}; {}",
                plan_text::size(plan),
                count(bug.plan.operation_count(), "operation", "operations"),
                count(bug.plan.faults.len() as u64, "fault", "faults"),
                plan_text::minimality(small.minimality),
            ),
        );
    } else {
        terminal.status("plan", plan_text::size(plan));
        terminal.command("shrink", format_args!("{} shrink {}{flag}", program(), bug.id));
    }
    terminal.status(
        "found",
        format_args!(
            "{}, from {} to {}, by `{}`",
            count(bug.count, "time", "times"),
            bug.first_seen,
            bug.last_seen,
            bug.provenance.command,
        ),
    );
    let clean = match bug.provenance.clean {
        Some(false) => ", with uncommitted changes",
        _ => "",
    };
    let is_drawn = !bug.plan.has_trial();
    let profile = if is_drawn { format!(", profile {}", bug.plan.profile) } else { String::new() };
    let (commit, version) = (&bug.provenance.commit, &bug.provenance.version);
    terminal.status("code", format_args!("commit {commit}{clean}, version {version}{profile}"));
    terminal.status("file", base.path(&bug).display());
    terminal.object("bug", &BugLine::new(base, &bug));
    Ok(Exit::Passed)
}

/// Runs the plan and prints its result, since what is stored may be out of date.
fn print_current(terminal: &Terminal, base: &BugBase, bug: &KnownBug) -> anyhow::Result<()> {
    let subject = Subject::parse(&bug.scenario)?
        .with_images(dacapo_campaign::subject::programs::ImageChoice::pinned(bug.plan.details.images.clone()));
    if !subject.images().is_empty() {
        terminal.aside("note: this runs the images that it was found with; `dacapo bugs rerun` tries today's");
    }
    let (runner, plan) = (subject.runner()?, bug.smallest());
    let result = explained(&*runner, plan, bug.engine)?;
    let Some(now) = result.occurrence() else {
        let changes = fix_check::Changes::detect(&subject, bug, &base.path(bug));
        let verdict = fix_check::quick_verdict(terminal, &subject, &*runner, bug, plan, &changes)?;
        print_saved(terminal, base, bug);
        terminal.sentence(format_args!("its plan passes now; {verdict}"));
        terminal.line("");
        return Ok(());
    };
    if !bug.recurs(&base.occurrence(bug), runner.scenario(), plan, &now) {
        print_saved(terminal, base, bug);
        terminal.line("its plan fails in another way or place now:\n");
    }
    print_violation(terminal, &result, plan);
    Ok(())
}

fn print_saved(terminal: &Terminal, base: &BugBase, bug: &KnownBug) {
    terminal.sentence(format_args!(
        "{} {}: {}",
        bad("VIOLATED"),
        strong(&bug.property),
        Wording::about(&bug.property, &bug.sentence)
    ));
    terminal.sentence(format_args!("when it was found: {}", Wording::of_occurrence(&base.occurrence(bug))));
}
