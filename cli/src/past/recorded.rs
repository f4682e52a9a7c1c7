//! `dacapo sim --from`: recorded requests as the workload.
//!
//! What is taken from the store goes into a file, and the scenario's name holds its path: `from:FILE:bank`. So workers
//! and replays need no store, and no plan holds the address of one.

use std::{
    fs,
    path::{Path, PathBuf},
};

use anyhow::Context as _;
use clap::Args;
use dacapo_core::{digest::digest_of, moment::Moment};
use dacapo_harness::lua::intern;
use dacapo_properties::Scenario;
use dacapo_sim::{
    lua::LuaScenario,
    recorded::{Excerpt, Recorded, Wanted},
};

use super::{cli_error, open, usage};
use crate::{
    files,
    subject::Subject,
    terminal::{Terminal, count},
};

const DIRECTORY: &str = ".dacapo/excerpts";

/// Which requests `sim` takes from a store.
#[derive(Debug, Args)]
#[command(next_help_heading = "Recorded requests as the workload")]
#[command(group = clap::ArgGroup::new("asking").args(["from", "workload"]).multiple(true))]
pub(crate) struct FromArguments {
    /// Begin with the log of this store, and send the requests that it has on record
    #[arg(long, value_name = "STORE", conflicts_with_all = ["hosts", "operations"])]
    from: Option<PathBuf>,
    /// Begin at this time, position or KEY@VERSION [default: just before the last requests]
    #[arg(long, value_name = "MOMENT", requires = "from")]
    at: Option<Moment>,
    /// Send at most this many of the recorded requests
    #[arg(long, value_name = "N", default_value_t = 500, requires = "from", value_parser = clap::value_parser!(u32).range(1..=100_000))]
    requests: u32,
    /// Keep personal values; they get into plans and recordings, which `forget` does not reach
    #[arg(long, requires = "from")]
    with_personal: bool,
}

impl FromArguments {
    /// This subject with the recorded requests, if they are asked for.
    pub(crate) fn applied_to(&self, terminal: &Terminal, subject: Subject) -> anyhow::Result<Subject> {
        let Some(store) = &self.from else { return Ok(subject) };
        let wanted = Wanted { at: self.at.clone(), requests: self.requests as usize, personal: self.with_personal };
        let excerpt = Excerpt::of(open(store)?.reader(), &*services(&subject)?, &wanted).map_err(cli_error)?;
        let text = serde_json::to_string(&excerpt)?;
        let file = format!("{DIRECTORY}/{:016x}.json", digest_of(0, &text));
        // Another campaign may be reading the same excerpt.
        let unfinished = format!("{file}.{}", std::process::id());
        dacapo_harness::secrets::create_directory(DIRECTORY)
            .and_then(|()| files::write_like(store, Path::new(&unfinished), &text))
            .and_then(|()| fs::rename(&unfinished, &file))
            .with_context(|| format!("cannot write {file}; use a working directory that you may write to"))?;
        let (position, requests, passed_over) =
            (excerpt.past.events.len(), excerpt.requests.len(), excerpt.passed_over);
        terminal.object("excerpt", &serde_json::json!({ "file": file, "position": position, "requests": requests, "passed_over": passed_over }));
        let requests = count(requests as u64, "recorded request", "recorded requests");
        terminal.sentence(format_args!("runs begin at position {position} of the log, and send {requests}"));
        if passed_over > 0 {
            terminal.sentence(format_args!("{passed_over} more cannot be sent: no route, not on record, or forgotten"));
        }
        Ok(Subject::Recorded { excerpt: file.into(), of: Box::new(subject) })
    }
}

/// The scenario of this name: a subject with the requests in a file.
pub(crate) fn scenario(name: &str, file: &Path, subject: &Subject) -> anyhow::Result<Box<dyn Scenario>> {
    let excerpt = serde_json::from_str(&files::read(file, "the recorded requests")?).map_err(|error| {
        usage(format!("{} is no excerpt of a log: {error}; take it anew with `sim --from`", file.display()))
    })?;
    Ok(Box::new(Recorded::new(intern(name), services(subject)?, excerpt).map_err(cli_error)?))
}

fn services(subject: &Subject) -> anyhow::Result<Box<dyn Scenario>> {
    let Subject::Scripts { services, workload } = subject else { return subject.scenario() };
    Ok(Box::new(LuaScenario::without_requests(services, workload.as_deref()).map_err(usage)?))
}
