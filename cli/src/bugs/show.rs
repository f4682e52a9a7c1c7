//! `dacapo bugs show`.

use dacapo_sim::BugBase;

use super::{ShowArguments, list::BugLine, mended::changes, named};
use crate::{
    diagnose::plan_text,
    exit::Exit,
    sim_command::{program, tell, violated_by},
    terminal::{Terminal, bad, count, good, strong},
};

/// Prints everything that is known about a bug. The flag is that of its base, for commands.
pub(super) fn run(terminal: &Terminal, base: &BugBase, arguments: &ShowArguments, flag: &str) -> anyhow::Result<Exit> {
    let bug = named(base, &arguments.id)?;
    // What is stored may be out of date.
    if let Some(violated) = violated_by(&bug)? {
        tell(terminal, &violated, false);
    } else {
        terminal.sentence(format_args!("{} {}: {}", bad("VIOLATED"), strong(&bug.property), bug.sentence));
        terminal.sentence(&bug.message);
        terminal.sentence(format_args!("{}; {}", good("its plan passes now"), changes(&bug)));
        terminal.line("");
    }
    let plan = bug.smallest();
    for line in plan_text::lines(plan) {
        terminal.record(format_args!("  {line}"));
    }
    terminal.line("");
    if let Some(small) = &bug.small {
        terminal.status(
            "smallest",
            format_args!(
                "{}, of {} operations and {} faults; {}",
                plan_text::size(plan),
                bug.plan.operations.len(),
                bug.plan.faults.len(),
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
    terminal.status(
        "code",
        format_args!(
            "commit {}{clean}, version {}, profile {}",
            bug.provenance.commit, bug.provenance.version, bug.plan.profile
        ),
    );
    terminal.status("file", base.path(&bug).display());
    terminal.object("bug", &BugLine::of(base, &bug));
    Ok(Exit::Passed)
}
