//! Loads the rows and the time of a fixture into the running services. The player waits, while the programs keep running.

use std::{
    io,
    path::{Path, PathBuf},
};

use dacapo_harness::plans::plan::TableRows;
use dacapo_preload::message::Message;

use super::{SqliteFile, shown_name};
use crate::{
    disk::MachineFiles,
    host_message::{HostMessage, Note},
    run_request::Line,
    script::LoadFailure,
    supervisor::{Run, SECOND_NS, US_NS, host, inbox::InboxItem, process::Code, snapshot},
    tables::{
        copying::{
            self, DatabaseName, SQLITE, Source,
            placing::{self, Target},
        },
        redis::REDIS,
        sqlite,
    },
};

/// Clocks are set this far past the fixture's time. That time is rounded, and nothing from the test may lie in the future.
const CLOCK_MARGIN_US: u64 = 2_000;

/// How long the process that loads an SQLite file may take. It stops waiting for a lock much sooner.
const WRITER_MAX_NS: u64 = 30 * SECOND_NS;

#[derive(Debug, Default)]
pub(in crate::supervisor) struct Loader {
    /// The request whose fixture the player has asked for.
    pub(in crate::supervisor) due: Option<u32>,
    /// What wall clocks would have shown when the run began, once a fixture has set them.
    epoch_us: Option<u64>,
    /// The databases that were found for an earlier fixture.
    targets: Vec<(Target, Location)>,
    writer: Option<Writer>,
}

#[derive(Debug, Clone)]
enum Location {
    /// The server at this index in [`Run::servers`].
    Server(usize),
    /// An SQLite file: each host that sees it, with its path there.
    File(Vec<(usize, PathBuf)>),
}

/// The process that loads rows into an SQLite file.
#[derive(Debug)]
struct Writer {
    host: usize,
    result: Option<Result<(), String>>,
    has_ended: bool,
}

/// The outer error ends the run. The inner one says why rows are missing.
type Loaded<Why = String> = io::Result<Result<(), Why>>;

impl Loader {
    /// Consumes an inbox item of a host if it comes from the loading of a file. Returns whether it did.
    pub(in crate::supervisor) fn intercept(&mut self, host: usize, item: &InboxItem, has_health_check: bool) -> bool {
        let (Some(writer), InboxItem::Message(message)) = (self.writer.as_mut().filter(|it| it.host == host), item)
        else {
            return false;
        };
        match message {
            Message::Hosted(bytes) => {
                if let Ok(HostMessage::Note(Note::Written(result))) = serde_json::from_slice(bytes) {
                    writer.result = Some(result);
                }
            }
            // A health check is an added process too. If the host has one, only an end after the writer's result is the writer's.
            Message::AddedEnded(_) if !writer.has_ended && (writer.result.is_some() || !has_health_check) => {
                writer.has_ended = true;
            }
            // The writer's calls belong to no request.
            Message::Step(_) => {}
            _ => return super::is_call_on_file(item),
        }
        true
    }
}

impl Run<'_> {
    /// What wall clocks count from, apart from faults.
    pub(in crate::supervisor) fn epoch_us(&self) -> u64 {
        self.tables.loader.epoch_us.unwrap_or_else(|| self.details.epoch_us())
    }

    /// Loads the fixture that the player has asked for, if any.
    pub(in crate::supervisor) fn load_fixture(&mut self) -> io::Result<()> {
        let Some((id, trial)) = self.tables.loader.due.take().zip(self.details.trial.as_ref()) else { return Ok(()) };
        let Some(fixture) = trial.request(id).and_then(|request| request.fixture.clone()) else { return Ok(()) };
        let tables: Vec<TableRows> = trial.tables_of(&fixture).into_iter().cloned().collect();
        let (unnamed, named): (Vec<_>, _) =
            Source::all(&Vec::from_iter(&tables)).into_iter().partition(|source| source.name.service.is_empty());
        let (keys, named): (Vec<_>, Vec<_>) = named.into_iter().partition(|source| source.name.kind == REDIS);
        // Set the time first, so that background workers never see the rows at another time than that of the fixture.
        self.set_time(fixture.time_us);
        let mut result = Ok(());
        for source in &named {
            result = result.and(self.load_named(source)?.map_err(|why| LoadFailure { is_of_other_kind: false, why }));
        }
        if !unnamed.is_empty() {
            result = result.and(self.load_by_tables(&unnamed)?);
        }
        result = result.and(self.load_keys(&keys)?.map_err(|why| LoadFailure { is_of_other_kind: false, why }));
        result.or_else(|unloaded| self.report(&Line::Unloaded(id, unloaded)))
    }

    fn set_time(&mut self, time_us: Option<u64>) {
        let Some(time_us) = time_us else { return };
        self.tables.loader.epoch_us = Some((time_us + CLOCK_MARGIN_US).saturating_sub(self.now_ns / US_NS));
        for host in &self.hosts {
            if let Some(process) = &host.process {
                let faults = self.faults.clocks(&host.name, self.plan_us());
                host::set_clocks(&process.page, self.epoch_us(), self.now_ns, faults);
            }
        }
    }

    /// Loads rows into the very database from which they were read.
    fn load_named(&mut self, source: &Source<'_>) -> Loaded {
        let DatabaseName { kind, service, name } = &source.name;
        let location = if kind == SQLITE {
            let hosts = (0..self.specs.len()).filter(|n| shown_name(&self.specs[*n]) == *service);
            Some(Location::File(hosts.map(|n| (n, PathBuf::from(name))).collect()))
        } else {
            self.servers().iter().position(|server| server.database(name) == source.name).map(Location::Server)
        };
        match location {
            Some(location) => self.load_into(&source.name, &location, source),
            None => Ok(Err(format!("{service} runs no database of the kind {kind}"))),
        }
    }

    /// Loads rows that name no service, into the databases whose tables match.
    fn load_by_tables(&mut self, sources: &[Source<'_>]) -> Loaded<LoadFailure> {
        let (mut targets, mut read_error) = (std::mem::take(&mut self.tables.loader.targets), None);
        // Each search costs more than the one before.
        if placed(&targets, sources).is_empty() {
            targets = self.open_targets(&mut read_error)?;
        }
        if placed(&targets, sources).is_empty() {
            targets.extend(self.unopened_targets());
        }
        let mut chosen = placed(&targets, sources);
        if chosen.is_empty() {
            chosen.extend(targets.iter().filter_map(|it| Some((it, placing::by_definition(&it.0, sources)?))));
        }
        let mut result = if chosen.is_empty() { Err(no_match_failure(&targets, sources, read_error)) } else { Ok(()) };
        for ((target, location), source) in chosen {
            let is_of_other_kind = target.name.kind != source.name.kind;
            let loaded = self.load_into(&target.name, location, source)?;
            result = result.and(loaded.map_err(|why| LoadFailure { is_of_other_kind, why }));
        }
        self.tables.loader.targets = targets;
        Ok(result)
    }

    /// The databases of all servers, and the files that programs have opened.
    fn open_targets(&mut self, read_error: &mut Option<String>) -> io::Result<Vec<(Target, Location)>> {
        let mut targets = Vec::new();
        for nth in 0..self.servers().len() {
            match self.visit(nth, copying::Access::targets)? {
                Ok(all) => targets.extend(all.into_iter().map(|target| (target, Location::Server(nth)))),
                Err(why) => *read_error = Some(format!("{} cannot be read: {why}", self.servers()[nth].server.name)),
            }
        }
        for files in self.machines.files(self.specs) {
            targets.extend(files.opened_sqlite().iter().filter_map(|path| file_target(&files, path)));
        }
        Ok(targets)
    }

    /// The SQLite files that no program has opened yet. Many services open their file only for a request.
    fn unopened_targets(&self) -> Vec<(Target, Location)> {
        let mut targets = Vec::new();
        for files in self.machines.files(self.specs) {
            targets.extend(files.unopened_sqlite().iter().filter_map(|path| file_target(&files, path)));
        }
        targets
    }

    fn load_into(&mut self, target: &DatabaseName, location: &Location, source: &Source<'_>) -> Loaded {
        let mut result = Err("no program runs that sees it".to_owned());
        match location {
            Location::Server(nth) => {
                let loaded = self.visit(*nth, |server, visit| server.load(visit, &target.name, source))?;
                result = loaded.map_err(|why| why.to_string());
            }
            // Try each host, since some may have only read access.
            Location::File(paths) => {
                for (host, path) in paths {
                    if result.is_err() && self.hosts[*host].process.is_some() {
                        result = self.write_file(*host, path, source)?;
                    }
                }
            }
        }
        Ok(result
            .map_err(|why| format!("the database {} of {} does not take the rows: {why}", target.name, target.service)))
    }

    fn write_file(&mut self, host: usize, path: &Path, source: &Source<'_>) -> Loaded {
        self.catch_up()?;
        let (path, tables) = (path.to_owned(), source.to_tables());
        let write = move || -> i32 {
            let result =
                Source::all(&Vec::from_iter(&tables)).iter().try_for_each(|it| copying::sqlite::load(&path, it));
            // The service may not have synced the file that these rows build on.
            rustix::fs::sync();
            HostMessage::Note(Note::Written(result)).send();
            // Skip the exit handlers, whose behaviour depends on the inherited heap.
            snapshot::exit(0)
        };
        let code = Code::Function(Vec::new(), Box::new(write));
        if !self.hosts[host].process.as_mut().map_or(Ok(false), |process| process.add_code(code))? {
            return Ok(Err("its host has no room for another process".to_owned()));
        }
        self.hosts[host].wakes_ns = self.now_ns;
        self.tables.loader.writer = Some(Writer { host, result: None, has_ended: false });
        let until_ns = self.now_ns + WRITER_MAX_NS;
        while self.tables.loader.writer.as_ref().is_some_and(|it| !it.has_ended)
            && self.now_ns < until_ns
            && self.ending.is_none()
        {
            self.step_without_player(until_ns)?;
        }
        let result = self.tables.loader.writer.take().and_then(|writer| writer.result);
        Ok(result.unwrap_or_else(|| Err("the process that writes them has not come to its end".to_owned())))
    }
}

fn file_target(files: &MachineFiles<'_>, path: &Path) -> Option<(Target, Location)> {
    let SqliteFile { name, paths } = SqliteFile::of(files, path)?;
    Some((Target { name, tables: sqlite::table_names(files, path) }, Location::File(paths)))
}

/// Pairs each target with the source whose tables match it, if there is one.
fn placed<'a>(
    targets: &'a [(Target, Location)],
    sources: &'a [Source<'a>],
) -> Vec<(&'a (Target, Location), &'a Source<'a>)> {
    let all: Vec<&Target> = targets.iter().map(|(target, _)| target).collect();
    targets.iter().filter_map(|it| Some((it, placing::by_tables(&it.0, &all, sources)?))).collect()
}

fn no_match_failure(targets: &[(Target, Location)], sources: &[Source<'_>], read_error: Option<String>) -> LoadFailure {
    let is_of_same_kind =
        |(target, _): &(Target, Location)| sources.iter().any(|source| source.name.kind == target.name.kind);
    let lacking =
        "no database of the services has the tables of the test; let a service or its `prepare` step make them";
    LoadFailure {
        is_of_other_kind: read_error.is_none() && !targets.is_empty() && !targets.iter().any(is_of_same_kind),
        why: read_error.unwrap_or_else(|| lacking.to_owned()),
    }
}
