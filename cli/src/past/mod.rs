//! Runs current code on a recorded log: `dacapo state`, `dacapo rehearse`, `sim --from` and `view --services`.

pub(crate) mod reach;
pub(crate) mod recorded;
pub(crate) mod rehearse;
pub(crate) mod state;
pub(crate) mod viewer;

use std::path::{Path, PathBuf};

use clap::Args;
use dacapo_bank::{accounts::Accounts, transactions::Transactions, users::Users};
use dacapo_picture::run::Run;
use dacapo_reporting::log::Log;
use dacapo_service::{
    lua::{LuaService, LuaSettings, Meaning, Script},
    past::{Code, PastError},
};
use dacapo_terminal::exit::Usage;

/// The part of `--help` that explains how to write a moment.
const MOMENTS: &str = "\
A MOMENT is a time with its zone (2026-03-01T12:00Z), a position (4711), or a
version of a key (acc-3@7).";

/// Shown by `--help`, and in the error for a program that is not in Lua.
const LANGUAGES: &str = "\
`state` and `rehearse` take a service in Lua; one in Rust calls them as a
library. They cannot run Python or TypeScript. For such a service,
`dacapo events --db STORE key:KEY` lists what a state is folded from, and
`dacapo fork` makes a store up to a moment, on which new code can run.";

/// The file extensions of programs that are not in Lua.
const NON_LUA_EXTENSIONS: [&str; 8] = ["py", "ts", "mts", "cts", "js", "mjs", "cjs", "rs"];

/// What `state` and `rehearse` share.
#[derive(Debug, Args)]
struct PastArguments {
    /// The store: a file, a postgres:// address, or a recorded run. It is only read; a bus may be using it
    #[arg(long, visible_alias = "store", value_name = "STORE", default_value = "dacapo.db")]
    db: PathBuf,
    /// The script is one of the old platform; see docs/guides/migration.md
    #[arg(long)]
    old: bool,
}

impl PastArguments {
    /// Loads `service`, which is a Lua script, or `bank:NAME` for a service of the demonstration bank.
    fn load(&self, service: &Path) -> anyhow::Result<Code> {
        if let Some(name) = service.to_str().and_then(|name| name.strip_prefix("bank:")) {
            let unknown = || {
                usage(format!("the bank has no service {name:?}; use bank:accounts, bank:users or bank:transactions"))
            };
            return bank_services().into_iter().find(|code| code.name().as_str() == name).ok_or_else(unknown);
        }
        let extension = service.extension().and_then(|extension| extension.to_str()).unwrap_or_default();
        // A service's name, a folder or a command line is not a script either.
        let is_no_file = || service.is_dir() || !service.exists();
        if NON_LUA_EXTENSIONS.contains(&extension) || (extension != "lua" && is_no_file()) {
            return Err(usage(format!("{} is no script in Lua. {}", service.display(), LANGUAGES.replace('\n', " "))));
        }
        let script = Script::read(service).map_err(usage)?;
        let script = if self.old { script.with_meaning(Meaning::old("--old was given")) } else { script };
        Ok(LuaService::load(&script, &LuaSettings::default()).map_err(usage)?.into_code())
    }
}

fn bank_services() -> [Code; 3] {
    [Code::of(Accounts), Code::of(Transactions), Code::of(Users)]
}

/// Opens the log of a store, or of a recorded run.
fn open(store: &Path) -> anyhow::Result<Log> {
    let log = if Run::is_at(store) { Log::of_run(&Run::open(store).map_err(usage)?) } else { Log::open(store) };
    Ok(log.map_err(cli_error)?.showing(dacapo_backends::location::Requests::Whole))
}

fn cli_error(error: impl Into<PastError>) -> anyhow::Error {
    match error.into() {
        PastError::Store(error) => crate::store::cli_error(error),
        error => usage(error),
    }
}

fn usage(error: impl std::fmt::Display) -> anyhow::Error {
    Usage::error(format!("{error}"))
}
