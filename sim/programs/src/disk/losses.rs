//! What a power cut has changed, file by file, in words.

use std::collections::BTreeMap;

use dacapo_disk::Inode;
use dacapo_preload::abi::{S_IFDIR, S_IFMT, S_IFREG};

use super::{
    names,
    sparse::Copied,
    tree::{IN_MEMORY, Node, ROOT, Tree},
};

/// Files that are told of one cut.
const FILES_MAX: usize = 20;

/// The files of a disk as programs saw them; the content only of those that were not synced.
pub(super) struct Before(BTreeMap<String, (Inode, Option<Copied>)>);

impl Before {
    pub(super) fn of(tree: &Tree) -> Self {
        let unsynced = |node: &Node| (!node.content.is_synced()).then(|| Copied::of(node.content.view()));
        Self(files(tree).into_iter().map(|(path, (inode, node))| (path, (inode, unsynced(node)))).collect())
    }

    /// Each file that differs now, with the rest of a sentence about it.
    pub(super) fn losses(self, tree: &Tree) -> Vec<(String, String)> {
        let (mut after, mut losses) = (files(tree), Vec::new());
        for (path, (inode, content)) in self.0 {
            let change = match after.remove(&path) {
                None => Some("is gone: its folder was not synced after it got this name".to_owned()),
                Some((other, _)) if other != inode => {
                    Some("is an older file again: its folder was not synced after the rename".to_owned())
                }
                Some((_, node)) => content.and_then(|content| change(&content, node.content.view())),
            };
            losses.extend(change.map(|change| (path, change)));
        }
        losses.extend(
            after.into_keys().map(|path| (path, "is back: its folder was not synced after it was removed".to_owned())),
        );
        let shown = |path: String| String::from_utf8_lossy(&names::bytes(&path)).into_owned();
        losses.into_iter().take(FILES_MAX).map(|(path, change)| (shown(path), change)).collect()
    }
}

fn change(before: &Copied, after: &[u8]) -> Option<String> {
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

/// All files by their paths, but for those in memory, which nobody expects to survive.
fn files(tree: &Tree) -> BTreeMap<String, (Inode, &Node)> {
    let (mut files, mut folders) = (BTreeMap::new(), vec![(String::new(), ROOT)]);
    while let Some((above, folder)) = folders.pop() {
        if above == IN_MEMORY {
            continue;
        }
        for (name, inode, node) in tree.inside(folder) {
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
        assert_eq!(change(&Copied::of(b"abc"), b"abc"), None);
        assert_eq!(change(&Copied::of(b"abc"), b"").unwrap(), "lost all its 3 bytes: it was not synced");
        let torn = "lost the last 2 of its 5 bytes, and has 2 bytes that are not what was written: it was not synced";
        assert_eq!(change(&Copied::of(b"abcde"), b"a\0\0").unwrap(), torn);
    }
}
