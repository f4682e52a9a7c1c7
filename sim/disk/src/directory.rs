//! The names of simulated files: what processes see, and what remains after a power cut.
//!
//! Unless its directory was synced, a new file is gone after a power cut, even if the file itself was synced, and a
//! deleted file may be back.

use std::collections::{BTreeMap, BTreeSet};

/// Identifies a file independently of its names.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Inode(
    /// Its number.
    pub u32,
);

/// A change of one name that has not been synced.
#[derive(Debug, Clone)]
struct Change {
    name: String,
    before: Option<Inode>,
    after: Option<Inode>,
    /// A power cut keeps or loses this change together with the previous one.
    is_joined: bool,
}

/// The names on a disk.
#[derive(Debug, Clone, Default)]
pub struct Directory {
    entries: BTreeMap<String, Inode>,
    changes: Vec<Change>,
}

impl Directory {
    /// The file of this name.
    pub fn find(&self, name: &str) -> Option<Inode> {
        self.entries.get(name).copied()
    }

    /// All names in order.
    pub fn names(&self) -> impl Iterator<Item = (&str, Inode)> {
        self.entries.iter().map(|(name, inode)| (name.as_str(), *inode))
    }

    /// The names that start with the prefix `begin`, in order, each without that prefix.
    pub fn names_after(&self, begin: String) -> impl Iterator<Item = (&str, Inode)> {
        let entries = self.entries.range(begin.clone()..);
        entries.map_while(move |(name, inode)| Some((name.strip_prefix(&begin)?, *inode)))
    }

    /// Makes `name` refer to this file.
    pub fn create(&mut self, name: &str, inode: Inode) {
        let before = self.entries.insert(name.to_owned(), inode);
        self.changes.push(Change { name: name.to_owned(), before, after: Some(inode), is_joined: false });
    }

    /// Removes a name, and returns whether it existed.
    pub fn delete(&mut self, name: &str) -> bool {
        let Some(before) = self.entries.remove(name) else { return false };
        self.changes.push(Change { name: name.to_owned(), before: Some(before), after: None, is_joined: false });
        true
    }

    /// Makes the last two changes reach the disk together or not at all, as when a file is renamed.
    pub fn join(&mut self) {
        if let [.., _, last] = self.changes.as_mut_slice() {
            last.is_joined = true;
        }
    }

    /// Makes the names that `is_synced` selects durable, together with all changes that led to their present state.
    pub fn sync_those(&mut self, is_synced: impl Fn(&str) -> bool) {
        // Goes through the groups of joined changes, newest first. A group that becomes durable is dropped, and makes all
        // earlier changes of its `names` durable too.
        let mut names = BTreeSet::new();
        let mut end = self.changes.len();
        while end > 0 {
            let start = self.changes[..end].iter().rposition(|change| !change.is_joined).unwrap_or(0);
            let group = &self.changes[start..end];
            if group.iter().any(|change| is_synced(&change.name) || names.contains(&change.name)) {
                names.extend(self.changes.drain(start..end).map(|change| change.name));
            }
            end = start;
        }
    }

    /// Makes all names durable.
    pub fn sync(&mut self) {
        self.changes.clear();
    }

    /// Simulates a power cut. `kept` gets the index and name of each unsynced change, and says whether it had reached the disk.
    pub fn cut(&mut self, mut kept: impl FnMut(usize, &str) -> bool) {
        let changes = std::mem::take(&mut self.changes);
        // Undoes all changes, and then redoes those that are kept.
        for Change { name, before, .. } in changes.iter().rev() {
            self.set(name, *before);
        }
        let mut is_kept = false;
        for (index, Change { name, after, is_joined, .. }) in changes.iter().enumerate() {
            is_kept = if *is_joined { is_kept } else { kept(index, name) };
            if is_kept {
                self.set(name, *after);
            }
        }
    }

    fn set(&mut self, name: &str, inode: Option<Inode>) {
        match inode {
            Some(inode) => drop(self.entries.insert(name.to_owned(), inode)),
            None => drop(self.entries.remove(name)),
        }
    }

    /// Whether any change of a name has not been synced.
    pub fn is_changed(&self) -> bool {
        !self.changes.is_empty()
    }

    /// All files that have a name, or may have one again after a power cut.
    pub fn named(&self) -> BTreeSet<Inode> {
        let changed = self.changes.iter().flat_map(|change| [change.before, change.after]).flatten();
        self.entries.values().copied().chain(changed).collect()
    }

    /// Whether a file has a name, or may have one again after a power cut.
    pub fn may_name(&self, inode: Inode) -> bool {
        self.entries.values().any(|known| *known == inode)
            || self.changes.iter().any(|change| change.before == Some(inode) || change.after == Some(inode))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_that_was_never_synced_may_be_gone_and_a_synced_one_is_not() {
        let mut directory = Directory::default();
        directory.create("a", Inode(1));
        directory.sync();
        directory.create("b", Inode(2));
        assert!(directory.delete("a"));
        assert!(directory.may_name(Inode(1)), "it may be back");
        directory.cut(|_, _| false);
        assert_eq!((directory.find("a"), directory.find("b")), (Some(Inode(1)), None));
    }

    #[test]
    fn a_renamed_file_has_one_of_its_names_after_a_power_cut() {
        for is_kept in [false, true] {
            let mut directory = Directory::default();
            directory.create("old", Inode(1));
            directory.create("new", Inode(2));
            directory.sync();
            directory.create("new", Inode(1));
            directory.delete("old");
            directory.join();
            directory.cut(|_, _| is_kept);
            let expected = if is_kept { (None, Some(Inode(1))) } else { (Some(Inode(1)), Some(Inode(2))) };
            assert_eq!((directory.find("old"), directory.find("new")), expected);
        }
    }

    #[test]
    fn syncing_a_folder_brings_down_what_led_to_its_names_and_nothing_else() {
        let mut directory = Directory::default();
        directory.create("a/1", Inode(1));
        directory.create("a/2", Inode(2));
        directory.create("b/1", Inode(1));
        directory.delete("a/1");
        directory.join();
        directory.sync_those(|name| name.starts_with("b/"));
        directory.cut(|_, _| false);
        let found = ["a/1", "a/2", "b/1"].map(|name| directory.find(name));
        assert_eq!(found, [None, None, Some(Inode(1))]);
    }

    #[test]
    fn each_change_has_a_fate_of_its_own() {
        let mut directory = Directory::default();
        directory.create("a", Inode(1));
        directory.delete("a");
        directory.create("a", Inode(2));
        directory.cut(|index, _| index < 2);
        assert_eq!(directory.find("a"), None, "created and deleted, and not created again");
        assert!(!directory.delete("a"));
    }
}
