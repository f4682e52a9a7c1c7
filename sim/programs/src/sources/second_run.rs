//! Copies stacks to a run from a second run of the same plan. That run has the hook, and may therefore differ.
//!
//! Two actions are *alike* if they have the same host, route and text, apart from numbers and ids. An action gets the stack of the
//! alike actions that have the same earlier actions in their requests. If there are none, it gets the stack of all alike actions,
//! provided that both runs have equally many. It gets no stack if those stacks differ.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use dacapo_core::digest::digest_of;
use dacapo_picture::detail::{
    Action,
    meaning::{Frame, Operation, Store},
};

use super::{is_work, plain_words, request_lines};

/// The digests by which the action at an index is recognised.
struct Key {
    index: usize,
    alone: u64,
    /// This digest also covers the earlier actions of its request, and whether they found anything.
    in_order: Option<u64>,
}

pub(crate) fn copy_stacks(second: &[Action], first: &mut [Action]) {
    let mut stacks = BTreeMap::<u64, Vec<&Arc<[Frame]>>>::new();
    for Key { index, alone, in_order } in keys(second) {
        for digest in in_order.into_iter().chain([alone]) {
            stacks.entry(digest).or_default().push(&second[index].meaning.stack);
        }
    }
    stacks.retain(|_, all| all.iter().all(|stack| *stack == all[0]));
    let (keys, mut counts) = (keys(first), BTreeMap::<u64, usize>::new());
    for key in &keys {
        *counts.entry(key.alone).or_default() += 1;
    }
    for Key { index, alone, in_order } in keys {
        let equally_many = stacks.get(&alone).filter(|all| all.len() == counts[&alone]);
        let own = &mut first[index].meaning.stack;
        if let Some(all) = in_order.and_then(|digest| stacks.get(&digest)).or(equally_many)
            && own.is_empty()
        {
            *own = Arc::clone(all[0]);
        }
    }
}

fn keys(actions: &[Action]) -> Vec<Key> {
    let (requests, mut pasts, mut keys) = (request_lines(actions), BTreeMap::new(), Vec::new());
    for (index, action) in actions.iter().enumerate().filter(|(_, action)| is_work(action)) {
        let (method, path) = action.request.and_then(|step| requests.get(&step)).copied().unwrap_or_default();
        // Bodies and the contents of files are data.
        let is_data = action.is_on_file() || action.is_http();
        let text = if is_data { action.text.split(' ').next().unwrap_or_default() } else { &action.meaning.content };
        let words = [method, path, &action.object, text].map(|text| plain_words(text).collect::<Vec<_>>());
        // The commits of SQLite differ only in their tables.
        let changes =
            action.meaning.accesses.iter().filter(|it| it.store == Store::Table && it.operation != Operation::Read);
        let tables: BTreeSet<&str> = changes.map(|access| access.object.as_str()).collect();
        let alone = digest_of(0, &(&action.host, words, tables));
        let in_order = action.request.map(|step| {
            let past: &mut u64 = pasts.entry((step, &action.host)).or_default();
            let digest = digest_of(*past, &alone);
            *past = digest_of(digest, &action.meaning.is_empty);
            digest
        });
        keys.push(Key { index, alone, in_order });
    }
    keys
}
