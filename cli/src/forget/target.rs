//! Where personal fields are declared and forgotten: on a running bus, or in a file that no bus is using.

use std::{
    fs::File,
    io::Write as _,
    os::unix::fs::OpenOptionsExt as _,
    path::{Path, PathBuf},
};

use anyhow::{Context as _, bail};
use clap::Args;
use dacapo_backends::{
    SqliteReader, SqliteStore,
    clock::SystemClock,
    personal::{self, NEVER_REACHED, Outcome, list},
    sqlite::Options,
};
use dacapo_core::{
    Key,
    hooks::Clock as _,
    personal::{Book, Change, Findings, Rule, Search},
    store::{Cleaning, Reader as _, Store as _},
};
use dacapo_service::{Client, Method};
use dacapo_terminal::exit::Usage;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use tokio::runtime::Runtime;

use crate::{
    administer::cli_error,
    client::ClientArguments,
    store,
    wrong_store::{self, Creation},
};

#[derive(Debug, Args)]
pub(super) struct TargetArguments {
    /// The address of the bus, or several with commas; `DACAPO_BUS` sets the default
    #[arg(long, value_name = "URL", default_value_t = dacapo_terminal::arguments::default_bus("http"))]
    bus: String,
    /// Instead of a bus, a store's file that no bus is using
    #[arg(long, value_name = "FILE", conflicts_with = "bus")]
    db: Option<PathBuf>,
    /// Also append what was done to this list, for `dacapo restore --forgotten`; keep it away from the store's disk
    #[arg(long, value_name = "FILE")]
    list: Option<PathBuf>,
    #[command(flatten)]
    client: ClientArguments,
}

/// The response to `GET /v1/personal`.
#[derive(Serialize, Deserialize)]
pub(super) struct PersonalRules {
    personal: Vec<Rule>,
    /// The key prefix of each rule.
    prefixes: Vec<String>,
    pub(super) forgotten: u64,
}

impl PersonalRules {
    /// The rules, each with its key prefix. A rule whose fields are all covered by rules for all keys is left out.
    pub(super) fn rules(&self) -> Vec<Rule> {
        let all: Vec<Rule> =
            self.personal.iter().zip(&self.prefixes).map(|(rule, prefix)| rule.clone().on_prefix(prefix)).collect();
        let holds_on_all_keys = |rule: &Rule, field: &String| {
            let mut alike = all.iter().filter(|it| (&it.event_type, &it.about) == (&rule.event_type, &rule.about));
            alike.any(|it| it.prefix().is_empty() && it.fields.contains(field))
        };
        let is_needed =
            |rule: &&Rule| rule.prefix().is_empty() || !rule.fields.iter().all(|field| holds_on_all_keys(rule, field));
        all.iter().filter(is_needed).cloned().collect()
    }
}

pub(super) struct Target {
    log: Log,
    list: Option<File>,
}

enum Log {
    Bus(Client, Runtime),
    File(PathBuf),
}

impl Target {
    pub(super) fn open(arguments: &TargetArguments) -> anyhow::Result<Self> {
        let log = match &arguments.db {
            Some(path) if dacapo_backends::location::is_address(path) => {
                return Err(Usage::error(
                    "--db takes a file here; reach a log in a database through its bus, with --bus",
                ));
            }
            Some(path) => Log::File(path.clone()),
            None => {
                let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
                Log::Bus(arguments.client.bus(&arguments.bus)?, runtime)
            }
        };
        let open = |path: &PathBuf| {
            // The list gets the permissions of the store, or else is only for its owner.
            let mode = arguments.db.as_deref().map_or(0o600, dacapo_backends::location::mode);
            let opened = File::options().append(true).create(true).mode(mode).open(path);
            opened.map_err(|error| Usage::error(format!("cannot write {}: {error}; check the path", path.display())))
        };
        Ok(Self { log, list: arguments.list.as_ref().map(open).transpose()? })
    }

    pub(super) fn read_rules(&self) -> anyhow::Result<PersonalRules> {
        match &self.log {
            Log::Bus(bus, runtime) => {
                runtime.block_on(bus.call(Method::Get, &["v1", "personal"], &Value::Null)).map_err(cli_error)
            }
            Log::File(path) => {
                let book = Book::read(&mut SqliteReader::open_read_only(path).map_err(store::cli_error)?)?;
                Ok(PersonalRules {
                    personal: book.rules().cloned().collect(),
                    prefixes: book.rules().map(|rule| rule.prefix().to_owned()).collect(),
                    forgotten: book.count_forgotten(),
                })
            }
        }
    }

    pub(super) fn search(&self, persons: &[Key]) -> anyhow::Result<Findings> {
        match &self.log {
            Log::Bus(bus, runtime) => {
                // This waits for a bus that recovers, and finds the leader among several.
                self.read_rules()?;
                let request = json!({"persons": persons, "dry_run": true});
                let outcome: Outcome =
                    runtime.block_on(bus.post_and_wait(&["v1", "forgotten"], &request)).map_err(cli_error)?;
                outcome.found.context("the bus did not search")
            }
            Log::File(path) => {
                let mut store = SqliteReader::open_read_only(path).map_err(store::cli_error)?;
                let book = Book::read(&mut store)?;
                book.check(&Change::Forgotten(persons.to_vec())).map_err(Usage::error)?;
                let mut search = Search::new(book, persons);
                while let Some(query) = search.query() {
                    search.take(&store.query(&query)?);
                }
                Ok(search.findings())
            }
        }
    }

    /// Applies a change, and appends it to the `--list` file. A `Change::Lifted` must name exactly one person.
    pub(super) fn commit(&mut self, change: Change) -> anyhow::Result<Outcome> {
        let outcome = match &self.log {
            Log::Bus(bus, runtime) => {
                let (method, path, body) = match &change {
                    Change::Declared(rule) => (Method::Post, vec!["v1", "personal"], json!(rule)),
                    Change::Forgotten(_) | Change::NewLog => (
                        Method::Post,
                        vec!["v1", "forgotten"],
                        json!({"persons": change.forgotten_names(), "search": false}),
                    ),
                    Change::Lifted(one) => (Method::Delete, vec!["v1", "forgotten", one[0].as_str()], Value::Null),
                };
                runtime.block_on(bus.call(method, &path, &body)).map_err(cli_error)?
            }
            Log::File(path) => commit_to_file(path, change)?,
        };
        if let Some(list) = &mut self.list {
            let line = outcome.entry.as_ref().context("the bus sent no line for the list; repeat the command")?.line();
            let written = list.write_all(line.as_bytes()).and_then(|()| list.sync_all());
            written.context("it is done, but not in the list; repeat the command")?;
        }
        Ok(outcome)
    }
}

fn commit_to_file(path: &Path, change: Change) -> anyhow::Result<Outcome> {
    change.check().map_err(Usage::error)?;
    if !matches!(change, Change::Declared(_)) {
        // Fail if the store is missing, since only a valid declaration may create one.
        SqliteReader::open_read_only(path).map_err(store::cli_error)?;
    }
    if let Some(refusal) = Creation::IfNeverServed.refusal(path).filter(|_| wrong_store::is_missing(path)) {
        return Err(refusal);
    }
    let mut store =
        SqliteStore::open_with(path, Options { alone: true, ..Options::default() }).map_err(store::cli_error)?;
    let book = Book::read(&mut store)?;
    let change = if let Change::Lifted(one) = &change { book.lifting(&one[0]) } else { change };
    book.check(&change).map_err(Usage::error)?;
    let forgets = matches!(change, Change::Forgotten(_));
    let written = personal::write(&mut store, [(SystemClock::new().now().wall, change)], "$file");
    let position = Some(written.map_err(store::cli_error)?);
    // Cleaning removes deleted values from the store's files, and names the places that it cannot reach.
    let not_reached = match store.clean().map_err(store::cli_error)? {
        _ if !forgets => Vec::new(),
        Cleaning::Done(places) => [places, vec![NEVER_REACHED.to_owned()]].concat(),
        Cleaning::Waits => {
            bail!("the files are not clean yet, since another process reads them; end it, and forget again")
        }
    };
    // The newest entry of the log's list is the one for this change.
    let entry = list::of_log(|query| store.query(query))?.0.pop();
    Ok(Outcome { found: None, position, entry, not_reached })
}
