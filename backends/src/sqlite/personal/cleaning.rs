//! Cleaning removes the traces of forgotten and expired values: older states of their pages in the file, the write-ahead log and the spare.
//!
//! The commit sets a flag that cleaning is due, and the flag is cleared last. Every step can be repeated.
//! The *spare* is a copy of the write-ahead log beside the store.

use std::{
    collections::BTreeSet,
    fs,
    io::{self, ErrorKind},
    path::{Path, PathBuf},
    time::Duration,
};

use dacapo_core::{
    Position,
    store::{Cleaning, Query, StoreError},
};

use crate::{
    personal::{
        PUT_ASIDE,
        list::{self, Entry},
    },
    sqlite::{
        Db, Options, error,
        files::{Files, directory_of},
        wal::spare::{Spare, beside, io_error},
    },
};

/// How long one attempt waits for readers that block it. Commits wait meanwhile.
const READERS_TIMEOUT: Duration = Duration::from_millis(50);

/// What a process has last written to the list of forgotten persons.
#[derive(Debug, Clone, Copy)]
pub(in crate::sqlite) struct ListEnd {
    /// The list has the log's entries up to here.
    position: Position,
    bytes: u64,
}

impl Db {
    /// Cleans, if that is due.
    pub(in crate::sqlite) fn clean(&mut self, store: &Path, options: &Options) -> Result<Cleaning, StoreError> {
        if !super::has_tables(&self.connection)? {
            return Ok(Cleaning::Done(Vec::new()));
        }
        if let Some(why) = &self.needs_recovery {
            return Err(StoreError::Io(why.clone()));
        }
        let due = self.connection.query_row("SELECT count(*) > 0 FROM personal_cleaning", [], |row| row.get(0));
        self.is_cleaning_due = due.map_err(error::map)?;
        let (files, list) = (options.files(), list::beside(store));
        if self.is_cleaning_due || !files.exists(&list) {
            self.write_list(&*files, &list)?;
        }
        if self.is_cleaning_due {
            let is_wiped =
                self.wipe(store, options).inspect_err(|error| self.needs_recovery = Some(error.to_string()))?;
            if !is_wiped {
                return Ok(Cleaning::Waits);
            }
            self.is_cleaning_due = false;
        }
        // These files may still hold forgotten values. They are only reported.
        let set_aside = side_files(store, options, |rest| {
            [".before-restore", ".restoring", "-wal.overwritten"].iter().any(|start| rest.starts_with(start))
        });
        Ok(Cleaning::Done(set_aside.iter().map(|path| format!("{}{PUT_ASIDE}", path.display())).collect()))
    }

    /// The entries that the list beside the store has of this log, and the log lacks. Such a store was set back by other means than a restore.
    pub(in crate::sqlite) fn entries_lost(&mut self, store: &Path) -> Result<Vec<Entry>, StoreError> {
        // Cleaning reports a list that cannot be used.
        let Ok(content) = fs::read(list::beside(store)) else { return Ok(Vec::new()) };
        let (own, log) = self.snapshot(|snapshot| list::of_log(|query| snapshot.query(query)))?;
        let mut known: BTreeSet<String> = own.iter().map(Entry::line).collect();
        Ok(list::read(&content)
            .into_iter()
            .flatten()
            .filter(|it| Some(it.log) == log && known.insert(it.line()))
            .collect())
    }

    /// Updates the list of forgotten persons. If it is as this process has left it, the new entries are appended. Otherwise it is
    /// written in full, since an earlier attempt may be torn or not synced.
    fn write_list(&mut self, files: &dyn Files, path: &Path) -> Result<(), StoreError> {
        let known = self.list_end.take().filter(|end| files.size(path).is_ok_and(|bytes| bytes == end.bytes));
        let (own, position) = self.snapshot(|snapshot| {
            let (own, _) = list::of_log_after(known.map(|end| end.position), |query: &Query| snapshot.query(query))?;
            Ok((own, snapshot.end()?))
        })?;
        if own.is_empty() {
            self.list_end = known;
            return Ok(());
        }
        let to_error = |error: io::Error| match error.kind() {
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
        let own: Vec<String> = own.iter().map(Entry::line).collect();
        if let Some(ListEnd { bytes, .. }) = known {
            let lines = own.concat();
            files.append(path, lines.as_bytes()).map_err(to_error)?;
            self.list_end = Some(ListEnd { position, bytes: bytes + lines.len() as u64 });
            return Ok(());
        }
        let previous = files.read(path).map_err(to_error)?.unwrap_or_default();
        let known: BTreeSet<&String> = own.iter().collect();
        // Keep the entries that this log does not have, such as those of another log.
        let previous_lines = list::read(&previous).into_iter().flatten().map(|entry| entry.line());
        let others: String = previous_lines.filter(|line| !known.contains(line)).collect();
        let mut content = (others + &own.concat()).into_bytes();
        // Overwriting does not shorten the file, so empty lines cover the rest of it.
        content.resize(content.len().max(previous.len()), b'\n');
        files.overwrite(path, &content).map_err(to_error)?;
        self.list_end = Some(ListEnd { position, bytes: content.len() as u64 });
        Ok(())
    }

    /// Wipes the write-ahead log, the spare and leftover backups. Returns false if readers block that.
    fn wipe(&self, store: &Path, options: &Options) -> Result<bool, StoreError> {
        self.connection.busy_timeout(READERS_TIMEOUT).map_err(error::map)?;
        let emptied = self.log.as_ref().map_or(Ok(true), |log| log.empty(&self.connection));
        self.connection.busy_timeout(options.busy_timeout).map_err(error::map)?;
        if !emptied? {
            return Ok(false);
        }
        let files = options.files();
        Spare::new(store, options.files()).wipe()?;
        // Backups that a bus did not finish or send.
        let mut copies = side_files(store, options, |rest| rest.starts_with("-backup.") && rest.ends_with(".partial"));
        copies.extend([beside(store, "-backup.partial"), beside(store, "-backup")]);
        for copy in copies {
            files.remove(&copy).map_err(|error| io_error(&copy, &error))?;
        }
        self.connection.execute("DELETE FROM personal_cleaning", []).map_err(error::map)?;
        Ok(true)
    }
}

/// The files whose names are the store's name plus a suffix for which `is_wanted` holds. None on a custom file system.
fn side_files(store: &Path, options: &Options, is_wanted: impl Fn(&str) -> bool) -> Vec<PathBuf> {
    let (Some(prefix), None) = (store.file_name(), &options.vfs) else { return Vec::new() };
    let names = fs::read_dir(directory_of(store)).into_iter().flatten().flatten().map(|entry| entry.file_name());
    let names =
        names.filter(|name| name.to_string_lossy().strip_prefix(&*prefix.to_string_lossy()).is_some_and(&is_wanted));
    names.collect::<BTreeSet<_>>().into_iter().map(|name| store.with_file_name(name)).collect()
}
