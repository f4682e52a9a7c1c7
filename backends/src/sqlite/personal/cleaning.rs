//! Cleaning: after a forgetting, older states of its pages are still in the file, the write-ahead log and the spare.
//!
//! The commit notes that cleaning is due, and the note goes last. Every step can be repeated.

use std::{
    collections::BTreeSet,
    fs,
    io::{self, ErrorKind},
    path::{Path, PathBuf},
    time::Duration,
};

use dacapo_core::store::{Cleaning, StoreError};

use crate::{
    personal::list::{self, Entry},
    sqlite::{
        Db, Options, error,
        files::{Files, directory_of},
        wal::spare::{Spare, beside, io_error},
    },
};

/// How long commits wait for the readers that are in the way of one attempt.
const READERS_WAIT: Duration = Duration::from_millis(50);

impl Db {
    /// Cleans, if that is due.
    pub(in crate::sqlite) fn clean(&mut self, store: &Path, options: &Options) -> Result<Cleaning, StoreError> {
        if !super::has_tables(&self.connection)? {
            return Ok(Cleaning::Done(Vec::new()));
        }
        if let Some(why) = &self.unknown_ground {
            return Err(StoreError::Io(why.clone()));
        }
        let due = self.connection.query_row("SELECT count(*) > 0 FROM personal_cleaning", [], |row| row.get(0));
        self.is_cleaning_due = due.map_err(error::map)?;
        let (files, list) = (options.files(), list::beside(store));
        if self.is_cleaning_due || !files.exists(&list) {
            self.write_list(&*files, &list)?;
        }
        if self.is_cleaning_due {
            let wiped = self.wipe(store, options);
            if !wiped.inspect_err(|error| self.unknown_ground = Some(error.to_string()))? {
                return Ok(Cleaning::Waits);
            }
            self.is_cleaning_due = false;
        }
        let kept = named_after(store, options, |rest| {
            [".before-restore", ".restoring", "-wal.overwritten"].iter().any(|start| rest.starts_with(start))
        });
        Ok(Cleaning::Done(kept.iter().map(|path| format!("{}, which was put aside", path.display())).collect()))
    }

    /// Adds what the list lacks. All of it is written, since an earlier attempt may be torn, or in the system's cache alone.
    fn write_list(&mut self, files: &dyn Files, path: &Path) -> Result<(), StoreError> {
        let (own, _) = self.snapshot(|snapshot| list::of_log(|query| snapshot.query(query)))?;
        let unwritten = |error: io::Error| match error.kind() {
            ErrorKind::NotFound
            | ErrorKind::PermissionDenied
            | ErrorKind::IsADirectory
            | ErrorKind::ReadOnlyFilesystem => StoreError::NotAStore(format!(
                "the list of the forgotten, {}, cannot be written: {error}; check it, and the disk that it may be a \
                     link to",
                path.display()
            )),
            _ => io_error(path, &error),
        };
        let former = files.read(path).map_err(unwritten)?.unwrap_or_default();
        let own: Vec<String> = own.iter().map(Entry::line).collect();
        let known: BTreeSet<&String> = own.iter().collect();
        let others = list::read(&former).into_iter().flatten().map(|entry| entry.line());
        let mut content =
            (others.filter(|line| !known.contains(line)).collect::<String>() + &own.concat()).into_bytes();
        content.resize(content.len().max(former.len()), b'\n');
        files.overwrite(path, &content).map_err(unwritten)
    }

    /// Says no if readers are in the way.
    fn wipe(&self, store: &Path, options: &Options) -> Result<bool, StoreError> {
        self.connection.busy_timeout(READERS_WAIT).map_err(error::map)?;
        let emptied = self.log.as_ref().map_or(Ok(true), |log| log.empty(&self.connection));
        self.connection.busy_timeout(options.busy_timeout).map_err(error::map)?;
        if !emptied? {
            return Ok(false);
        }
        let files = options.files();
        Spare::of(store, options.files()).wipe()?;
        // Backups that a bus did not finish or send.
        let mut copies = named_after(store, options, |rest| rest.starts_with("-backup.") && rest.ends_with(".partial"));
        copies.extend([beside(store, "-backup.partial"), beside(store, "-backup")]);
        for copy in copies {
            files.remove(&copy).map_err(|error| io_error(&copy, &error))?;
        }
        self.connection.execute("DELETE FROM personal_cleaning", []).map_err(error::map)?;
        Ok(true)
    }
}

/// The files whose names begin with the store's, and go on as wanted.
fn named_after(store: &Path, options: &Options, is_wanted: impl Fn(&str) -> bool) -> Vec<PathBuf> {
    let (Some(own), None) = (store.file_name(), &options.vfs) else { return Vec::new() };
    let names = fs::read_dir(directory_of(store)).into_iter().flatten().flatten().map(|entry| entry.file_name());
    let names =
        names.filter(|name| name.to_string_lossy().strip_prefix(&*own.to_string_lossy()).is_some_and(&is_wanted));
    names.collect::<BTreeSet<_>>().into_iter().map(|name| store.with_file_name(name)).collect()
}
