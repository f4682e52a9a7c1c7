//! What a power cut leaves of names on ext4.

use std::collections::BTreeSet;

use dacapo_disk::Cut;
use dacapo_preload::{
    abi::{S_IFDIR, S_IFREG},
    files::journal::{REPLACES, Record, TOGETHER, What},
};

use crate::disk::{
    losses::Before,
    tree::{ROOT, Tree},
};

fn act(tree: &mut Tree, new: u32, step: &str) {
    let words: Vec<&str> = step.split(' ').collect();
    let find = |name: &str| tree.children(ROOT).find(|(other, ..)| *other == name).map(|(_, file, _)| file.0);
    let file = find(words[1]).unwrap_or(new);
    let name = |name: &str, file, mode, at| (Record { mode, ..Record::of(What::Name, file, at) }, format!("/{name}"));
    let plain = |what| (Record::of(what, file, 0), String::new());
    let records = match words[..] {
        ["create", path] => vec![name(path, file, S_IFREG, 0)],
        ["mkdir", path] => vec![name(path, file, S_IFDIR, 0)],
        ["remove", path] => vec![name(path, 0, 0, 0)],
        ["rename", from, to] => vec![name(to, file, 0, find(to).map_or(0, |_| REPLACES)), name(from, 0, 0, TOGETHER)],
        ["write", _, text] => vec![(Record::of(What::Write, file, 0), text.to_owned())],
        ["begin", _] => vec![plain(What::SyncBegins)],
        ["end", _] => vec![plain(What::Sync)],
        ["sync", _] => vec![plain(What::SyncBegins), plain(What::Sync)],
        _ => panic!("{step}"),
    };
    for (record, bytes) in records {
        tree.apply(&record, bytes.as_bytes(), 1);
    }
}

/// The names and contents that a cut leaves, and whether a loss is said to be impossible on ext4.
fn cut(steps: &str, is_ordered: bool, seed: u64) -> (String, bool) {
    let mut tree = Tree::default();
    (tree.has_whole_sectors, tree.has_ordered_names) = (true, is_ordered);
    (2..).zip(steps.split(", ")).for_each(|(new, step)| act(&mut tree, new, step));
    let before = Before::of(&tree);
    let on_ext4 = tree.cut(Cut::default(), seed);
    let left = tree.children(ROOT).map(|(name, _, node)| format!("{name}{}", node.content.view().escape_ascii()));
    (left.collect(), before.losses(&tree, &on_ext4).iter().any(|(_, change)| change.contains("ext4")))
}

/// Steps, and all that ext4 may have of them.
const CASES: &[(&str, &[&str])] = &[
    ("create a, create b, create c", &["", "a", "ab", "abc"]),
    ("create a, create b, sync b, create c", &["ab", "abc"]),
    ("create a, sync a, create b, sync a", &["a", "ab"]),
    ("create a, sync a, create b, write a 1, sync a", &["a1b"]),
    ("create a, begin a, create b, end a", &["a", "ab"]),
    ("mkdir d, sync d, create a, sync d", &["ad"]),
    ("create a, create b, remove a, create c", &["", "a", "ab", "b", "bc"]),
    ("create a, sync a, rename a b", &["a", "b"]),
    ("create a, sync a, rename a b, sync b", &["b"]),
    ("create a, write a 1, sync a, create b, write b 2, rename b a", &["a1", "a1b", "a1b2", "a2"]),
    ("create b, write b 2, rename b a", &["", "a", "a2", "b", "b2"]),
];

#[test]
fn a_power_cut_leaves_all_that_ext4_may_and_nothing_else() {
    for (steps, possible) in CASES {
        let left: BTreeSet<_> = (0..300).map(|seed| cut(steps, true, seed)).collect();
        assert_eq!(left, possible.iter().map(|left| ((*left).to_owned(), false)).collect(), "{steps}");
    }
}

#[test]
fn a_loss_names_ext4_exactly_if_that_would_not_have_had_it() {
    // Folders are not among the losses.
    for (steps, possible) in CASES.iter().filter(|(steps, _)| !steps.contains("mkdir")) {
        let left: BTreeSet<_> = (0..300).map(|seed| cut(steps, false, seed)).collect();
        for (left, names_ext4) in left {
            assert_eq!(names_ext4, !possible.contains(&left.as_str()), "{steps}: {left}");
        }
    }
}
