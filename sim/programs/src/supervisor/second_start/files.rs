//! Which changes of files make two starts differ from one. A wrong yes costs only time, so what is in doubt counts.
//!
//! * A file that is replaced without being read, such as one with a process id, does not depend on the first start.
//! * A log is no data. It is only added to, is not read, and what is added has a time of day.
//! * A foreign image that changes binary files is a store with its own format, which rewrites its files at each start. Of such
//!   a host only text counts that is blindly appended, as a script does.

use std::path::PathBuf;

use crate::tables::has_time_of_day;

/// What a start has done to a file first, other than to write to it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum FirstUse {
    Read,
    Replaced,
}

/// A file that the second start has left otherwise than the first.
#[derive(Debug)]
pub(super) struct Change {
    name: PathBuf,
    kind: Kind,
    is_text: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Kind {
    Made,
    Appended,
    Edited,
}

impl Change {
    /// Compares the contents of a file. Returns none if no data differs.
    pub(super) fn of(name: PathBuf, before: Option<&[u8]>, after: &[u8], first_use: Option<FirstUse>) -> Option<Self> {
        let (kind, added) = match (before, first_use) {
            (None, _) => (Kind::Made, after),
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

/// What the second start of a host does to its data, as the end of a sentence.
pub(super) fn effect(changes: &[Change], is_own_code: bool) -> Option<String> {
    let is_store = !is_own_code && changes.iter().any(|change| !change.is_text);
    let change = changes.iter().find(|change| !is_store || change.is_text && change.kind == Kind::Appended)?;
    let verb = match change.kind {
        Kind::Made => "makes",
        Kind::Appended => "adds to",
        Kind::Edited => "changes",
    };
    Some(format!("{verb} {}", change.name.display()))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn change(before: &str, after: &str, first_use: Option<FirstUse>) -> Option<Change> {
        Change::of("/f".into(), Some(before.as_bytes()), after.as_bytes(), first_use)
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
