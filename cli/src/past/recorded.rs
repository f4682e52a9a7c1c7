//! `dacapo sim --from`: uses the requests that a store has recorded as the workload.
//!
//! What is taken from the store, the *excerpt*, is written to a file. The scenario's name holds that file's path
//! (`from:FILE:bank`), so workers and replays need no store, and no plan holds a store's address.

use std::{
    fs,
    path::{Path, PathBuf},
};

use anyhow::Context as _;
use clap::Args;
use dacapo_campaign::subject::{
    Subject,
    recorded::{Excerpt, Wanted, base_scenario},
};
use dacapo_core::{digest::digest_of, moment::Moment};
use dacapo_picture::words::count;
use dacapo_terminal::{Terminal, files};

use super::{cli_error, open};

const EXCERPTS_DIRECTORY: &str = ".dacapo/excerpts";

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
    /// With `--from`, writes the excerpt and makes it the workload of `subject`. Otherwise returns `subject` unchanged.
    pub(crate) fn applied_to(&self, terminal: &Terminal, subject: Subject) -> anyhow::Result<Subject> {
        let Some(store) = &self.from else { return Ok(subject) };
        let wanted = Wanted { at: self.at.clone(), requests: self.requests as usize, personal: self.with_personal };
        let mut log = open(store)?;
        super::reach::print_of(terminal, log.reader())?;
        let excerpt = Excerpt::of(log.reader(), &*base_scenario(&subject)?, &wanted).map_err(cli_error)?;
        let text = serde_json::to_string(&excerpt)?;
        let file = format!("{EXCERPTS_DIRECTORY}/{:016x}.json", digest_of(0, &text));
        // The file is replaced atomically, because another campaign may be reading the same excerpt.
        let temporary = format!("{file}.{}", std::process::id());
        dacapo_harness::plans::secrets::create_directory(EXCERPTS_DIRECTORY)
            .and_then(|()| files::write_like(store, Path::new(&temporary), &text))
            .and_then(|()| fs::rename(&temporary, &file))
            .with_context(|| format!("cannot write {file}; use a working directory that you may write to"))?;
        let position = excerpt.past.events.len();
        let requests = excerpt.requests.len();
        let passed_over = excerpt.passed_over;
        terminal.object("excerpt", &serde_json::json!({ "file": file, "position": position, "requests": requests, "passed_over": passed_over }));
        let requests = count(requests as u64, "recorded request", "recorded requests");
        terminal.sentence(format_args!("runs begin at position {position} of the log, and send {requests}"));
        if passed_over > 0 {
            terminal.sentence(format_args!(
                "{passed_over} more cannot be sent: no route, not on record, expired or forgotten"
            ));
        }
        Ok(Subject::Recorded { excerpt: file.into(), of: Box::new(subject) })
    }
}
