//! The findings of a campaign on the terminal.
//!
//! A campaign of a test is brief, and so is one of programs with several findings: each finding has its story and one
//! command, and the rest stands once below them. That command prints the whole report, as `--stats` does.

use dacapo_core::{
    finding::{Line, LineKind},
    readable::readable,
};
use dacapo_harness::{Plan, campaign::tally::Tally, report::Printer};

use super::{
    failure::{self, SavedFailure, program},
    groups::{self, Group},
    report::Found,
    summary::CampaignInfo,
    summary_text::{self, some_of},
};
use crate::{
    bugs::state::QuietFinding,
    terminal::{Terminal, strong},
};

/// From so many findings of a test on, the terminal leaves more to the page.
const MANY: usize = 4;

/// Prints all that stands between the counts and the verdict.
pub(super) fn write(terminal: &Terminal, tally: &Tally, found: &[Found<'_>], info: &CampaignInfo<'_>) {
    let saved: Vec<&SavedFailure> = found.iter().filter_map(|(_, saved)| saved.as_ref()).collect();
    let is_long = info.subject.has_test() || (info.subject.is_programs() && saved.len() > 1);
    let is_brief = is_long && !info.is_replay && !info.verbose;
    let has_many = info.subject.has_test() && saved.len() >= MANY;
    for group in groups::of(found) {
        terminal.line("");
        let written = if is_brief {
            write_briefly(terminal, &group, info, has_many)
        } else {
            failure::write(terminal, &group, info)
        };
        if let Err(error) = written {
            terminal.error(&error);
        }
    }
    if !found.is_empty() {
        tally.tested.print_incidents(terminal);
        if tally.tested.routes.is_empty() {
            terminal.line("");
        }
    }
    summary_text::write_routes(terminal, tally, info);
    write_review(terminal, info);
    if is_brief {
        write_saved(terminal, &saved, info);
        let mut acceptances = failure::acceptances(found.iter().filter(|(_, saved)| saved.is_some()), info);
        if let [(_, how), _, _, ..] = &mut acceptances[..]
            && has_many
        {
            how.insert_str(0, "the page has a line for each finding; for the first, ");
            acceptances.truncate(2);
        }
        for (label, line) in &acceptances {
            terminal.command(label, line);
        }
    }
}

/// Prints the story and the command of a finding.
pub(super) fn write_briefly(
    out: &dyn Printer,
    group: &Group<'_>,
    info: &CampaignInfo<'_>,
    has_many: bool,
) -> anyhow::Result<()> {
    let (result, saved) = group.first;
    let (Some(violated), Some(saved)) = (result.violated(), saved) else {
        return failure::write(out, group, info);
    };
    let plan = Plan::from_json(&violated.plan)?;
    let mut report = failure::report_of(violated, &plan, Some(saved), info);
    let mut finding = failure::smallest(result, Some(saved)).finding();
    if let Some(finding) = finding.as_mut().filter(|_| has_many) {
        finding.story.retain(is_essential);
    }
    let replay = failure::replay_of(result, Some(saved), info);
    report.commands.extend(replay.map(|replay| ("repeat", format!("{} {replay}", program()))));
    report.facts = group.facts();
    report.print_briefly_with(out, finding.as_ref(), &group.diagnosis(), &format!(" ({})", saved.state.word()));
    Ok(())
}

/// Whether a line is printed also beside many other findings.
fn is_essential(line: &Line) -> bool {
    !matches!(line.kind, LineKind::DifferencesHeading | LineKind::FurtherRow)
}

/// Prints the findings that do not fail the campaign.
fn write_review(terminal: &Terminal, info: &CampaignInfo<'_>) {
    for warning in &info.review.warnings {
        terminal.item(format_args!("{}: {}", strong("WARNING"), readable(warning)));
    }
    for QuietFinding { identity, state, bug, reason } in &info.review.quiet {
        let bug = bug.as_ref().map(|bug| format!(", {bug}")).unwrap_or_default();
        terminal.status(state.word(), readable(&format!("{identity}{bug}: {reason}")));
    }
}

fn write_saved(terminal: &Terminal, saved: &[&SavedFailure], info: &CampaignInfo<'_>) {
    let Some(directory) = saved.first().and_then(|first| first.added.path.parent()) else { return };
    let bugs = some_of(saved.iter().map(|it| format!("{} ({})", it.added.bug.id, it.state.word())));
    let has_code = info.provenance.is_known() || !info.subject.has_test();
    let code = if has_code { format!(", at {}", summary_text::code(info)) } else { String::new() };
    terminal.status("saved", format_args!("{bugs} in {}{code}", directory.display()));
    // The page of a test's campaign leads to all pictures.
    if saved.len() == 1 || !info.subject.has_test() {
        let pages = saved.iter().filter_map(|it| it.picture.as_ref());
        for (index, (page, _)) in pages.enumerate() {
            terminal.status(if index == 0 { "picture" } else { "" }, page.display());
        }
    }
}
