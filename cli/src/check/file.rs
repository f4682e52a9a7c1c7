//! Loads a file of invariants, notices edits to it, and chooses the path of its cache.

use std::{
    fs,
    path::{self, Path, PathBuf},
};

use dacapo_backends::location;
use dacapo_check::{Checker, Error, Monitor, Rules, Source};
use dacapo_core::{digest::digest_of, text_file};
use dacapo_service::lua::{LuaSettings, LuaWorkload, Script};
use dacapo_terminal::{Terminal, exit::Usage};

use super::cli_error;

const CACHES: &str = ".dacapo/check";

/// A file of invariants with the checker that applies it to one log.
pub(crate) struct Check {
    pub(crate) checker: Checker,
    pub(super) file: RulesFile,
}

pub(super) struct RulesFile {
    path: PathBuf,
    /// The script and its modules, as they were loaded. The cache of a monitor in Rust has none.
    contents: Vec<(PathBuf, String)>,
}

impl Check {
    pub(crate) fn on_store(terminal: &Terminal, file: &Path, store: &Path) -> anyhow::Result<Self> {
        let absolute = if location::is_address(store) { store.to_owned() } else { path::absolute(store)? };
        Self::open(terminal, file, || Ok(Source::store(store)), &location::shown(&absolute))
    }

    /// Each pair of file and log has its own cache. If that cannot be written, a temporary cache is used.
    pub(super) fn open(
        terminal: &Terminal,
        path: &Path,
        source: impl Fn() -> anyhow::Result<Source>,
        log: &str,
    ) -> anyhow::Result<Self> {
        let mut file = RulesFile { path: path.to_owned(), contents: Vec::new() };
        if is_cache(path) {
            return Ok(Self { checker: Checker::of_monitor(path, source()?).map_err(cli_error)?, file });
        }
        let (rules, first_source) = (file.read().map_err(Usage::error)?, source()?);
        let cache = Path::new(CACHES).join(format!("{:016x}.db", digest_of(0, &(path::absolute(path)?, log))));
        let why = match dacapo_harness::plans::secrets::create_directory(CACHES) {
            Err(error) => error.to_string(),
            Ok(()) => match Checker::open(rules, first_source, Some(&cache)) {
                Err(Error::Cache(why)) => why,
                checker => return Ok(Self { checker: checker.map_err(cli_error)?, file }),
            },
        };
        terminal.note(format_args!("cannot write to {CACHES}: {why}; the whole log is judged, with a temporary cache"));
        let checker = Checker::open(file.read().map_err(Usage::error)?, source()?, None).map_err(cli_error)?;
        Ok(Self { checker, file })
    }

    pub(crate) fn follow(self) -> anyhow::Result<Monitor> {
        let Self { checker, mut file } = self;
        Monitor::start(checker, move || file.reload()).map_err(cli_error)
    }
}

impl RulesFile {
    /// Returns new rules if the file differs from the last one that could be used.
    pub(super) fn reload(&mut self) -> Result<Option<Rules>, String> {
        let is_same = self.contents.iter().all(|(path, text)| read_text(path).as_ref() == Some(text));
        if is_same { Ok(None) } else { self.read().map(Some) }
    }

    fn read(&mut self) -> Result<Rules, String> {
        let script = Script::read(&self.path).map_err(|error| error.to_string())?;
        let workload =
            LuaWorkload::for_real_log(&script, &LuaSettings::default()).map_err(|error| error.to_string())?;
        let (declarations, not_run) = workload.of_real_log();
        let name = self.path.display().to_string();
        if declarations.list().is_empty() {
            return Err(format!(
                "{name} declares nothing that can judge a real log; write bus:workflow, or bus:invariant with a table"
            ));
        }
        let mut rules = Rules::new(&name, declarations);
        rules.not_run = not_run;
        // Another release of Dacapo does not reuse the cache.
        rules.digest = digest_of(0, env!("CARGO_PKG_VERSION"));
        rules.untested = workload.untested();
        let mut contents = Vec::new();
        for (file, text) in workload.sources() {
            rules.add_source(&file, text)?;
            contents.push((self.path.with_file_name(file), text.to_owned()));
        }
        self.contents = contents;
        Ok(rules)
    }
}

/// Whether the path names the cache of a monitor in Rust rather than a script.
pub(super) fn is_cache(path: &Path) -> bool {
    path.extension().is_some_and(|it| it == "db")
}

/// Reads a file with the same decoding and line endings as a loaded script.
fn read_text(path: &Path) -> Option<String> {
    let text = text_file::decode(&fs::read(path).ok()?).ok()?;
    Some(text.replace('\r', "\n"))
}
