//! A list, kept outside the store, of what was declared personal and who was forgotten, and when. It holds no values.
//!
//! A backup does not know who was forgotten after it was made, so a restore reads that here. Each line is a JSON object.

use std::{
    collections::BTreeSet,
    fs,
    path::{Path, PathBuf},
};

use dacapo_core::{
    Data, Event, Position, WallTime,
    personal::{Book, Change, is_handle},
    store::{Query, QueryPage, Store, StoreError},
    text_file,
};
use serde::{Deserialize, Serialize};

/// A line of the list.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Entry {
    /// Identifies the log by the time of its first event. `user-7` of another log is another person.
    pub log: WallTime,
    /// When it happened.
    pub time: WallTime,
    /// What happened.
    #[serde(flatten)]
    pub change: Change,
}

impl Entry {
    /// The entry for an event, if it needs one, in the log that begins with `first`.
    pub fn of(event: &Event, first: &Event) -> Option<Self> {
        Some(Self { log: first.time, time: event.time, change: Change::of(event)? })
    }

    /// Formats the entry as a line of the list, with its line break.
    pub fn line(&self) -> String {
        format!("{}\n", Data::of(self).as_str())
    }
}

/// The path of the list for a store that is a file.
pub fn beside(store: &Path) -> PathBuf {
    let mut path = store.as_os_str().to_owned();
    path.push(".forgotten");
    path.into()
}

/// The entries that a log holds, and its [`Entry::log`] unless it is empty.
pub fn of_log(
    run: impl FnMut(&Query) -> Result<QueryPage, StoreError>,
) -> Result<(Vec<Entry>, Option<WallTime>), StoreError> {
    of_log_after(None, run)
}

/// The same, with only the entries after a position.
pub(crate) fn of_log_after(
    cursor: Option<Position>,
    mut run: impl FnMut(&Query) -> Result<QueryPage, StoreError>,
) -> Result<(Vec<Entry>, Option<WallTime>), StoreError> {
    let Some(first) = run(&Query { limit: 1, ..Query::default() })?.events.pop() else { return Ok((Vec::new(), None)) };
    let (mut entries, mut query) = (Vec::new(), Query { cursor, ..Book::query() });
    loop {
        let page = run(&query)?;
        entries.extend(page.events.iter().filter_map(|event| Entry::of(event, &first)));
        query.cursor = page.next;
        if query.cursor.is_none() {
            return Ok((entries, Some(first.time)));
        }
    }
}

/// Parses the content of a list. A line that is not a valid entry yields its line number as the error.
pub fn read(content: &[u8]) -> Vec<Result<Entry, usize>> {
    let text = text_file::decode(content).unwrap_or_else(|_| String::from_utf8_lossy(content).into_owned());
    let lines = text.lines().zip(1..).filter(|(line, _)| !line.trim().is_empty());
    let entry = |line| serde_json::from_str(line).ok().filter(|entry: &Entry| entry.change.check().is_ok());
    lines.map(|(line, number)| entry(line).ok_or(number)).collect()
}

/// The entries of the list at this path.
pub fn read_file(path: &Path) -> Result<Vec<Entry>, StoreError> {
    let refusal = |why: String| StoreError::NotAStore(format!("the list {} {why}", path.display()));
    let content = fs::read(path).map_err(|error| refusal(format!("cannot be read: {error}; check its path")))?;
    let entries: Result<_, usize> = read(&content).into_iter().collect();
    entries.map_err(|line| refusal(format!("has no entry in line {line}; fix or remove the line")))
}

/// Writes the listed entries that are not among a restored store's `own`. Returns how many persons were forgotten
/// by that, or `None` if there was nothing to write.
pub fn repeat(store: &mut dyn Store, own: &[Entry], mut listed: Vec<Entry>) -> Result<Option<usize>, StoreError> {
    let mut known: BTreeSet<String> = own.iter().map(Entry::line).collect();
    listed.retain(|entry| known.insert(entry.line()));
    if listed.is_empty() {
        return Ok(None);
    }
    let persons = |entry: &Entry| match &entry.change {
        Change::Forgotten(persons) => persons.iter().filter(|person| !is_handle(person)).count(),
        _ => 0,
    };
    let forgotten = listed.iter().map(persons).sum();
    super::write(store, listed.into_iter().map(|entry| (entry.time, entry.change)), "$restore")?;
    Ok(Some(forgotten))
}
