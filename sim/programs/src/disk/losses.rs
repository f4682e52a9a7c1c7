//! Describes in words what a power cut has changed, file by file.

use std::collections::BTreeMap;

use dacapo_disk::Inode;
use dacapo_preload::abi::{S_IFDIR, S_IFMT, S_IFREG};

use super::{
    ext4::RecoveredState,
    names,
    sparse::SparseCopy,
    tree::{IN_MEMORY, Node, ROOT, Tree, find},
    view::MEMORY,
};

/// At most this many files are reported for one cut.
const FILES_MAX: usize = 20;

/// The note that is added to a loss that POSIX allows, but that ext4 would not cause.
const NOT_ON_EXT4: &str = "; POSIX allows this, but ext4 would not have done it (fault `unordered-names`)";

/// The files of a disk as programs saw them before a cut, by path. Only unsynced files have their content stored.
pub(super) struct Before(BTreeMap<String, (Inode, Option<SparseCopy>)>);

impl Before {
    pub(super) fn of(tree: &Tree) -> Self {
        let unsynced = |node: &Node| (!node.content.is_synced()).then(|| SparseCopy::of(node.content.view()));
        Self(files(tree).into_iter().map(|(path, (inode, node))| (path, (inode, unsynced(node)))).collect())
    }

    /// Each file that differs now, with the rest of a sentence about it.
    pub(super) fn losses(self, tree: &Tree, on_ext4: &RecoveredState) -> Vec<(String, String)> {
        let (mut after, mut losses) = (files(tree), Vec::new());
        for (path, (inode, content)) in self.0 {
            let survivor = after.remove(&path);
            // Whether ext4 could have caused this loss too. It keeps a file's content only if a rename has flushed all of it.
            let is_as_on_ext4 = match survivor {
                Some((same, node)) if same == inode => on_ext4.flushed.get(&inode) != Some(&node.content.operations()),
                _ => find(&on_ext4.names, &path) == tree.find(&path),
            };
            let change = match survivor {
                None => Some("is gone: its directory was not synced after it got this name".to_owned()),
                Some((other, _)) if other != inode => {
                    Some("is an older file again: its directory was not synced after the rename".to_owned())
                }
                Some((_, node)) => content.and_then(|content| describe_change(&content, node.content.view())),
            };
            losses.extend(change.map(|change| (path, change, is_as_on_ext4)));
        }
        for (path, (inode, _)) in after {
            let is_as_on_ext4 = find(&on_ext4.names, &path) == Some(inode);
            losses.push((path, "is back: its directory was not synced after it was removed".to_owned(), is_as_on_ext4));
        }
        // Not all losses are reported, so those that ext4 would not have caused come first.
        losses.sort_by_key(|(.., is_as_on_ext4)| *is_as_on_ext4);
        let shown = |path: String| String::from_utf8_lossy(&names::unescape(&path)).into_owned();
        let listed = losses.into_iter().take(FILES_MAX);
        listed
            .map(|(path, change, is_as_on_ext4)| (shown(path), change + if is_as_on_ext4 { "" } else { NOT_ON_EXT4 }))
            .collect()
    }
}

fn describe_change(before: &SparseCopy, after: &[u8]) -> Option<String> {
    let (was, is) = (before.size, after.len());
    let differing = before.differing(after);
    let size = match is {
        _ if is == was => None,
        0 => Some(format!("lost all its {was} bytes")),
        _ if is < was => Some(format!("lost the last {} of its {was} bytes", was - is)),
        _ => Some(format!("has {is} bytes again instead of {was}")),
    };
    let content = (differing > 0).then(|| format!("has {differing} bytes that are not what was written"));
    let changes: Vec<String> = size.into_iter().chain(content).collect();
    (!changes.is_empty()).then(|| format!("{}: it was not synced", changes.join(", and ")))
}

/// Returns all files by their paths, except for those in memory, which nobody expects to survive.
fn files(tree: &Tree) -> BTreeMap<String, (Inode, &Node)> {
    let (mut files, mut folders) = (BTreeMap::new(), vec![(String::new(), ROOT)]);
    while let Some((above, folder)) = folders.pop() {
        if above == IN_MEMORY || above == MEMORY {
            continue;
        }
        for (name, inode, node) in tree.children(folder) {
            match node.mode & S_IFMT {
                S_IFDIR => folders.push((format!("{above}/{name}"), inode)),
                S_IFREG => drop(files.insert(format!("{above}/{name}"), (inode, node))),
                _ => {}
            }
        }
    }
    files
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_a_file_has_lost_is_counted() {
        assert_eq!(describe_change(&SparseCopy::of(b"abc"), b"abc"), None);
        assert_eq!(describe_change(&SparseCopy::of(b"abc"), b"").unwrap(), "lost all its 3 bytes: it was not synced");
        let torn = "lost the last 2 of its 5 bytes, and has 2 bytes that are not what was written: it was not synced";
        assert_eq!(describe_change(&SparseCopy::of(b"abcde"), b"a\0\0").unwrap(), torn);
    }
}
