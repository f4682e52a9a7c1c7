//! Judges the log of the demo by the bank's own workflow and invariants.
//!
//! The demo stores this check's cache beside its store. That file tells a later viewer that the store is the bank's.

use std::{
    path::{Path, PathBuf},
    sync::Arc,
};

use dacapo_bank::lua;
use dacapo_check::{Checker, Monitor, Rules, Source};
use dacapo_core::digest::digest_of;
use dacapo_service::lua::{LuaSettings, LuaWorkload};
use dacapo_terminal::Terminal;

use crate::check::cli_error;

/// Starts a monitor of the demo's store. The cache is stored beside the file `beside`.
pub(crate) fn of_demo(terminal: &Terminal, store: &Path, beside: &Path) -> Option<Arc<Monitor>> {
    // An error is only printed, because the viewer is useful without verdicts too.
    let note = |error| terminal.note(format_args!("workflows are only guessed: {error}"));
    start(store, &cache_beside(beside)).map(Arc::new).map_err(note).ok()
}

/// Starts a monitor of a store that a demo has judged, unless this directory has invariants of its own.
pub(super) fn after_demo(terminal: &Terminal, store: &Path) -> Option<Arc<Monitor>> {
    if Path::new(super::INVARIANTS).exists() || !cache_beside(store).is_file() {
        return None;
    }
    of_demo(terminal, store, store)
}

fn cache_beside(file: &Path) -> PathBuf {
    file.with_extension("bank-check.db")
}

fn start(store: &Path, cache: &Path) -> anyhow::Result<Monitor> {
    let script = lua::invariants();
    let workload = LuaWorkload::for_real_log(&script, &LuaSettings::default())?;
    let mut rules = Rules::new(script.file(), workload.declarations());
    rules.digest = digest_of(0, env!("CARGO_PKG_VERSION"));
    rules.add_source(script.file(), script.text()).map_err(anyhow::Error::msg)?;
    let checker = Checker::open(rules, Source::store(store), Some(cache)).map_err(cli_error)?;
    Monitor::start(checker, || Ok(None)).map_err(cli_error)
}
