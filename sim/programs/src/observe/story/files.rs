//! Chooses the file calls that are reported. Consecutive reads or writes are merged (*folded*) into one action.

use std::collections::{BTreeMap, BTreeSet};

use dacapo_picture::detail::{
    Action, Effect,
    meaning::{Operation, Store},
};
use dacapo_preload::observed::Verb;

use super::{Observer, actions, ties::Thread};
use crate::observe::{files::FileCall, protocols::secrets::is_secret_file};

/// At most this many bytes of content are kept for one action.
const CONTENT_BYTES_MAX: usize = 256;

#[derive(Default)]
pub(super) struct Files {
    /// The last action of each thread, as long as further calls can extend it.
    folds: BTreeMap<Thread, Fold>,
    /// The last action on each path.
    last: BTreeMap<String, u64>,
    /// The paths of locked files, by host, process and inode.
    locks: BTreeMap<(usize, u32, u32), String>,
}

struct Fold {
    /// The id of its action, or 0 until that has been added.
    id: u64,
    verb: Verb,
    bytes: u64,
    content: Vec<u8>,
}

impl Files {
    pub(super) fn end_fold(&mut self, thread: Thread) {
        self.folds.remove(&thread);
    }

    pub(super) fn stop(&mut self, host: usize) {
        self.folds.retain(|thread, _| thread.host != host);
        self.locks.retain(|lock, _| lock.0 != host);
    }
}

impl Observer {
    pub(super) fn on_file(&mut self, thread: Thread, inode: u32, mut call: FileCall<'_>) {
        let lock = (thread.host, thread.process, inode);
        let is_sqlite = !call.is_miss() && self.on_sqlite(thread.host, Some(thread), &call);
        match call.verb {
            // Only trials are short enough to keep every failed attempt to open a file.
            Verb::Open if call.is_miss() && self.racer.is_none() => return,
            Verb::Read | Verb::Open | Verb::Lock | Verb::LockShared | Verb::Unlock if is_sqlite => return,
            Verb::Read | Verb::Open if !self.has_begun || self.databases.contains(&thread.host) => return,
            // Python's cache of compiled modules is not application data.
            _ if call.path.contains("/__pycache__") => return,
            Verb::Close => match self.files.locks.remove(&lock) {
                Some(locked) => (call.verb, call.path) = (Verb::Unlock, locked.into()),
                None => return,
            },
            Verb::Unlock => drop(self.files.locks.remove(&lock)),
            Verb::Lock | Verb::LockShared if call.result == 0 => {
                self.files.locks.insert(lock, call.path.to_string());
            }
            _ => {}
        }
        let (verb, path) = (call.verb, call.path.to_string());
        let continues =
            |fold: &Fold| fold.verb == verb && call.result >= 0 && self.files.last.get(&path) == Some(&fold.id);
        let fold = self.files.folds.remove(&thread).filter(continues);
        let mut fold = fold.unwrap_or(Fold { id: 0, verb, bytes: 0, content: Vec::new() });
        let is_quoted = !self.databases.contains(&thread.host) && !is_secret_file(&path, call.data);
        // The content is extended only while it has all bytes so far.
        if is_quoted && fold.content.len() as u64 == fold.bytes {
            fold.content.extend(call.data.iter().take(CONTENT_BYTES_MAX - fold.content.len()));
        }
        fold.bytes += call.result.max(0) as u64;
        let mut action = actions::for_file(&call, inode, fold.bytes, &fold.content);
        if is_sqlite {
            action.effect = Effect::Session;
            action.meaning.accesses.clear();
        }
        action.machine.clone_from(&self.machines[thread.host]);
        if fold.id == 0 {
            action.meaning.stack.clone_from(&self.stack);
            let tie = self.ties.tie_for(thread, &action);
            fold.id = self.add(thread, tie, action);
        } else {
            self.update(thread.host, fold.id, action);
        }
        self.files.last.insert(path, fold.id);
        if matches!(verb, Verb::Read | Verb::Write) && call.result >= 0 {
            self.files.folds.insert(thread, fold);
        }
    }
}

/// Programs look for many files that do not exist. Such a miss is kept only if the run also changes that file.
pub(super) fn drop_idle_misses(actions: &mut Vec<Action>) {
    let accesses = actions.iter().flat_map(|action| &action.meaning.accesses);
    let changes = accesses.filter(|access| access.store == Store::File && access.operation != Operation::Read);
    let changed: BTreeSet<String> = changes.map(|access| access.label.clone()).collect();
    actions.retain(|action| {
        let is_miss = action.meaning.operation == Operation::Open && action.meaning.is_empty;
        !is_miss || changed.contains(&action.object)
    });
}
