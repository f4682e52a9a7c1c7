//! Decides which file changes make two starts differ from one. A false positive costs only time, so doubtful cases count.
//!
//! * A file that is replaced without being read, such as one with a process id, does not depend on the first start.
//! * A log is not data. It is only appended to, is never read, and what is appended contains a time of day.
//! * A third-party image that changes binary files is a store with its own format, which rewrites its files at each start.
//!   On such a host, only text that is appended without reading the file counts, as a script would write it.

use std::path::PathBuf;

use crate::tables::has_time_of_day;

/// The first thing that a start has done to a file, other than writing to it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum FirstUse {
    Read,
    Replaced,
}

/// A file that differs between the first start and the second.
#[derive(Debug)]
pub(super) struct Change {
    name: PathBuf,
    kind: Kind,
    is_text: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Kind {
    Created,
    Appended,
    Edited,
}

impl Change {
    /// Compares the contents of a file. Returns `None` if no data differs.
    pub(super) fn new(name: PathBuf, before: Option<&[u8]>, after: &[u8], first_use: Option<FirstUse>) -> Option<Self> {
        let (kind, added) = match (before, first_use) {
            (None, _) => (Kind::Created, after),
            (Some(before), _) if before == after => return None,
            (Some(_), Some(FirstUse::Replaced)) => return None,
            (Some(before), None) if after.starts_with(before) => (Kind::Appended, &after[before.len()..]),
            (Some(_), _) => (Kind::Edited, after),
        };
        let text = str::from_utf8(added).ok().filter(|text| !text.contains('\0'));
        let is_log = kind != Kind::Edited && text.is_some_and(has_time_of_day);
        (!is_log).then_some(Self { name, kind, is_text: text.is_some() })
    }
}

/// Describes what the second start of a host does to its data, as the predicate of a sentence.
pub(super) fn effect(changes: &[Change], is_own_code: bool) -> Option<String> {
    let is_store = !is_own_code && changes.iter().any(|change| !change.is_text);
    let is_appended_text = |change: &Change| change.is_text && change.kind == Kind::Appended;
    let change = changes.iter().find(|change| !is_store || is_appended_text(change))?;
    let verb = match change.kind {
        Kind::Created => "makes",
        Kind::Appended => "adds to",
        Kind::Edited => "changes",
    };
    Some(format!("{verb} {}", change.name.display()))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn change(before: &str, after: &str, first_use: Option<FirstUse>) -> Option<Change> {
        Change::new("/f".into(), Some(before.as_bytes()), after.as_bytes(), first_use)
    }

    #[test]
    fn seeds_and_counters_are_data_and_logs_and_process_ids_are_not() {
        assert!(change("ann\n", "ann\nann\n", None).is_some());
        assert!(change("1", "2", Some(FirstUse::Read)).is_some());
        assert!(change("1", "1", Some(FirstUse::Read)).is_none());
        assert!(change("7", "5", Some(FirstUse::Replaced)).is_none());
        let (once, twice) = ("23:00:01 up\n", "23:00:01 up\n00:00:01 up\n");
        assert!(change(once, twice, None).is_none());
        assert!(change(once, twice, Some(FirstUse::Read)).is_some());
    }

    #[test]
    fn a_foreign_store_may_rewrite_its_files() {
        let mut changes = vec![change("\0a", "\0b", None).unwrap(), change("1", "2", Some(FirstUse::Read)).unwrap()];
        assert_eq!((effect(&changes, false), effect(&changes, true).as_deref()), (None, Some("changes /f")));
        changes.extend(change("a", "aa", None));
        assert_eq!(effect(&changes, false).as_deref(), Some("adds to /f"));
    }
}
