//! A report on the terminal: first the findings, then what was not tested, then the counts and the verdict.
//!
//! A campaign prints only what a reader can act on. A finding's `repeat` command prints it in full, and so does `--stats`.

use std::path::Path;

use dacapo_harness::{
    Plan,
    campaigns::result::SeedResult,
    findings::report::{FailureReport, Layout, Printer},
};
use dacapo_terminal::{Terminal, bad, exit::Exit, good, strong};

use super::{
    Level, Outcome, Report,
    campaign::{Detail, Kind},
    text::{self, Form},
};

/// If a test has at least this many findings, the terminal shortens them, and leaves the details to the HTML page.
const MANY_FINDINGS: usize = 4;

/// Prints everything but the verdict. `page` is the path of the campaign's HTML page.
pub(crate) fn write(out: &dyn Printer, report: &Report, page: Option<&Path>) {
    let form = choose_form(report);
    let (mut failures, mut warnings, mut remarks) = (Vec::new(), Vec::new(), Vec::new());
    let mut below_counts = Vec::new();
    for entry in &report.entries {
        if let Some(line) = &entry.one_line {
            let line: &str = if form == Form::WithRecords { &entry.summary } else { line };
            below_counts.push((&entry.property, line));
            continue;
        }
        match entry.level {
            Level::Violation | Level::Error | Level::Undecided => failures.push(entry),
            Level::Warning => warnings.push(entry),
            Level::Settled | Level::NotTested | Level::Gap => remarks.push(entry),
        }
    }
    for (index, entry) in failures.iter().enumerate() {
        // A brief report begins with the title of its first finding.
        if index > 0 || report.campaign.detail != Detail::Brief {
            out.blank();
        }
        entry.write(out, form);
    }
    // These two forms leave pictures and acceptances out of each entry.
    if matches!(form, Form::OneOfMany | Form::Story) {
        if failures.len() > 1 {
            out.blank();
        }
        write_pictures_and_acceptances(out, report, form);
    }
    for entry in &warnings {
        out.blank();
        entry.write(out, form);
    }
    // The labelled lines below a single story run on into those of the campaign, without a blank line.
    let is_lone_story = form == Form::Story && report.entries.len() == 1;
    let needs_blank_line = !warnings.is_empty() || (!failures.is_empty() && !is_lone_story);
    let shows_routes = report.campaign.detail != Detail::Brief && !report.campaign.routes.is_empty();
    if shows_routes {
        report.campaign.route_table.write(out);
    } else if needs_blank_line {
        out.blank();
    }
    for entry in &remarks {
        entry.write(out, form);
    }
    if report.outcome.exit == Exit::Passed && remarks.iter().any(|entry| entry.level == Level::Gap) {
        out.print(Layout::Status(""), "With --strict, the campaign is inconclusive instead.");
    }
    report.campaign.counts.write(out);
    for (label, line) in below_counts {
        out.print(Layout::Status(label), line);
    }
    if let Some(page) = page {
        out.print(Layout::Status("report"), &page.display().to_string());
    }
}

/// Prints the last line.
pub(crate) fn write_verdict(terminal: &Terminal, report: &Report) {
    let Outcome { exit, word, reason } = &report.outcome;
    let word = match exit {
        Exit::Passed => good(word),
        Exit::Interrupted => strong(word),
        _ => bad(word),
    };
    terminal.sentence(format_args!("{word}: {reason}"));
}

fn choose_form(report: &Report) -> Form {
    let violations = report.all_entries().filter(|entry| entry.level == Level::Violation).count();
    match (report.campaign.detail, report.campaign.kind) {
        (Detail::Stats, _) => Form::WithRecords,
        (Detail::Full, _) => Form::Full,
        (Detail::Brief, Kind::Trials) if violations >= MANY_FINDINGS => Form::OneOfMany,
        (Detail::Brief, Kind::Trials) => Form::Story,
        (Detail::Brief, Kind::Programs) if violations > 1 => Form::Story,
        (Detail::Brief, Kind::Programs | Kind::Services) => Form::WithFiles,
    }
}

/// Prints the lines that appear once, below all stories.
fn write_pictures_and_acceptances(out: &dyn Printer, report: &Report, form: Form) {
    // For a test, the campaign's page links to all pictures.
    if !report.campaign.has_test() {
        let pictures = report.all_entries().filter_map(|entry| entry.violation.as_ref()?.picture.as_ref());
        for (index, (page, _)) in pictures.enumerate() {
            out.print(Layout::Status(if index == 0 { "picture" } else { "" }), &page.display().to_string());
        }
    }
    let mut acceptances = text::acceptances(report.all_entries());
    // The first line is the instruction, and each further line accepts one finding.
    if form == Form::OneOfMany && acceptances.len() > 2 {
        acceptances[0].1.insert_str(0, "the page has a line for each finding; for the first, ");
        acceptances.truncate(2);
    }
    for (label, line) in &acceptances {
        out.print(Layout::Command(label), line);
    }
}

/// Prints what a plan violates and what led to it, for commands that print the rest themselves.
pub fn print_violation(terminal: &Terminal, result: &SeedResult, plan: &Plan) {
    if let Some(violated) = result.violated() {
        FailureReport::of(violated, plan).print_beginning(terminal, result.finding().as_ref(), &result.diagnosis());
    }
}
