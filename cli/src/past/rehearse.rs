//! `dacapo rehearse`: runs new code on the events and requests that a service has handled, and compares its decisions.

use std::{
    fs,
    path::{Path, PathBuf},
};

use clap::Args;
use dacapo_core::moment::Moment;
use dacapo_picture::words::{count, grouped};
use dacapo_service::past::{Accepted, Rehearsed, Verdict};
use dacapo_terminal::{Terminal, bad, exit::Exit, files, good, strong};

use super::{LANGUAGES, MOMENTS, PastArguments, cli_error, open, usage};

/// `rehearse`
#[derive(Debug, Args)]
#[command(after_help = format!("{MOMENTS}\n\n{LANGUAGES}\n\nExit codes: 0 the same, 5 different, 3 cannot tell."))]
pub(crate) struct RehearseArguments {
    /// The new Lua script; or bank:accounts, bank:users, bank:transactions
    #[arg(value_name = "FILE.lua")]
    service: PathBuf,
    /// Only what came after this moment, such as the last release
    #[arg(long, value_name = "MOMENT", default_value = "0")]
    since: Moment,
    /// A file of intended differences, one per line. If it does not exist, it is written with those that are found
    #[arg(long, value_name = "FILE")]
    accept: Option<PathBuf>,
    #[command(flatten)]
    past: PastArguments,
}

/// Rehearses the service, and prints the decisions that differ from the log.
pub(crate) fn run(terminal: &Terminal, arguments: &RehearseArguments) -> anyhow::Result<Exit> {
    let (code, mut log) = (arguments.past.load(&arguments.service)?, open(&arguments.past.db)?);
    let mut accepted = Accepted::default();
    if let Some(file) = arguments.accept.as_deref().filter(|file| file.exists()) {
        accepted.add(&files::read(file, "the wanted differences")?);
    }
    let after = arguments.since.position(log.reader(), None).map_err(cli_error)?;
    let report = code.rehearse(log.reader(), after, &accepted).map_err(cli_error)?;
    super::reach::print_of(terminal, log.reader())?;
    print_report(terminal, &report);
    if let Some(file) = arguments.accept.as_deref().filter(|file| !file.exists() && report.different > 0) {
        write_accept_file(&report, file)?;
        terminal.aside(format_args!(
            "{} now holds these differences; delete those that you do not want, and rehearse again",
            file.display()
        ));
    }
    Ok(match report.verdict() {
        Verdict::Same => Exit::Passed,
        Verdict::Different => Exit::Differ,
        Verdict::CannotTell => Exit::Inconclusive,
    })
}

fn print_report(terminal: &Terminal, report: &Rehearsed) {
    terminal.object("rehearsed", report);
    let Rehearsed { service, code, position, decisions, requests, .. } = report;
    terminal.line(format_args!(
        "{} code {code} of {service} up to position {position}: {}, {}",
        strong("rehearsed"),
        count(decisions - requests, "handled event", "handled events"),
        count(*requests, "request", "requests"),
    ));
    for findings in report.findings.chunk_by(|one, next| one.verdict == next.verdict) {
        let (title, total) = match findings[0].verdict {
            Verdict::Different => (bad("different"), report.different),
            Verdict::CannotTell => (strong("cannot tell"), report.cannot_tell),
            Verdict::Same => (good("accepted"), report.accepted),
        };
        terminal.line(format_args!("{title}: {} of {}", grouped(total), count(*decisions, "decision", "decisions")));
        for finding in findings {
            terminal.line(format_args!("{:>9} {finding}", grouped(finding.count)));
        }
    }
    for warning in &report.warnings {
        terminal.line(format_args!("{}: {warning}", strong("warning")));
    }
    if *decisions == 0 {
        terminal.line(format_args!(
            "{}: {service} has decided nothing there; check its name and the store",
            strong("cannot tell")
        ));
    } else if report.findings.is_empty() {
        terminal.line(format_args!(
            "{}: 0 differences in {}",
            good("the same"),
            count(*decisions, "decision", "decisions")
        ));
    }
}

fn write_accept_file(report: &Rehearsed, file: &Path) -> anyhow::Result<()> {
    let different = report.findings.iter().filter(|finding| finding.verdict == Verdict::Different);
    let lines: Vec<&str> = different.map(|finding| finding.what.as_str()).collect();
    let text = format!("# What {} may decide otherwise than the log says.\n{}\n", report.service, lines.join("\n"));
    fs::write(file, text).map_err(|error| usage(format!("cannot write {}: {error}; name another file", file.display())))
}
