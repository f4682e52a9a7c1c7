//! `dacapo diff`: the first difference between two recorded runs.

use std::path::Path;

use dacapo_core::narrate;
use dacapo_picture::{
    run::{Run, divergence},
    words::grouped,
};
use dacapo_terminal::{
    Terminal,
    exit::{Exit, Usage},
    faint, strong,
};

use super::export::locate;
use crate::arguments::DiffArguments;

/// How many records are shown before the first one that differs.
const CONTEXT: usize = 5;

/// Compares the two runs, and prints where they begin to differ.
pub(crate) fn run(terminal: &Terminal, arguments: &DiffArguments) -> anyhow::Result<Exit> {
    let open = |path: &Path| Run::open(path).map_err(|error| Usage::error(error.to_string()));
    let (one_path, other_path) = (locate(&arguments.one)?, locate(&arguments.other)?);
    let (one, other) = (open(&one_path)?, open(&other_path)?);
    if arguments.one != arguments.other && one_path.canonicalize()? == other_path.canonicalize()? {
        return Err(same_run(arguments, &one_path));
    }
    let at = divergence(&one.records, &other.records);
    terminal.object(
        "difference",
        &serde_json::json!({ "equal": at.is_none(), "step": at.map(|at| at + 1), "runs": [one.id, other.id] }),
    );
    let Some(at) = at else {
        terminal.line(format_args!("equal: {} records", grouped(one.records.len() as u64)));
        return Ok(Exit::Passed);
    };
    terminal.line(format_args!("equal for {} records", grouped(at as u64)));
    for record in &one.records[at.saturating_sub(CONTEXT)..at] {
        terminal.line(faint(narrate::line(record)));
    }
    for run in [&one, &other] {
        terminal.line(strong(&run.manifest.name));
        match run.records.get(at) {
            Some(record) => terminal.line(narrate::line(record)),
            None => terminal.line("  (the run had ended)"),
        }
    }
    Ok(Exit::Differ)
}

/// The error for two names that both mean the run at `path`.
fn same_run(arguments: &DiffArguments, path: &Path) -> anyhow::Error {
    let advice = match path.file_name().and_then(|name| name.to_str()?.strip_suffix("-small")) {
        Some(bug) => format!("a bug's name means its smallest run, and {bug}-as-found that of the original plan"),
        None => "name two different runs".to_owned(),
    };
    Usage::error(format!("{} and {} are the same run; {advice}", arguments.one.display(), arguments.other.display()))
}
