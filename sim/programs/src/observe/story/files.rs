//! Calls on files in words. Reads or writes that follow each other are one action.

use std::collections::{BTreeMap, BTreeSet};

use dacapo_picture::{
    detail::{
        Action, Effect, Kind,
        meaning::{Access, Operation, Store},
    },
    words::count,
};
use dacapo_preload::observed::{Call, Verb};

use super::{Observer, error_of, ties::Thread};
use crate::observe::protocols::{conversation::as_text, secrets::is_secret_file};

/// Of the bytes of one action.
const CONTENT_BYTES_MAX: usize = 256;

#[derive(Default)]
pub(super) struct Files {
    /// The last action of each thread, while it can grow.
    folds: BTreeMap<Thread, Fold>,
    /// The last action on each path.
    last: BTreeMap<String, u64>,
    /// The paths of locked files, by host, process and inode.
    locks: BTreeMap<(usize, u32, u32), String>,
}

struct Fold {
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
    pub(super) fn on_file(&mut self, thread: Thread, call: &Call<'_>) {
        let (mut verb, mut path) = (call.verb, String::from_utf8_lossy(call.path).into_owned());
        let lock = (thread.host, thread.process, call.object);
        let is_of_sqlite = !is_miss(call) && self.on_sqlite(thread, &path, call);
        match verb {
            // Only trials are short enough to keep all that programs look for.
            Verb::Open if is_miss(call) && self.racer.is_none() => return,
            Verb::Read | Verb::Open | Verb::Lock | Verb::LockShared | Verb::Unlock if is_of_sqlite => return,
            Verb::Read | Verb::Open if !self.has_begun || self.databases.contains(&thread.host) => return,
            // Python's cache of compiled modules is nobody's data.
            _ if path.contains("/__pycache__") => return,
            Verb::Close => match self.files.locks.remove(&lock) {
                Some(locked) => (verb, path) = (Verb::Unlock, locked),
                None => return,
            },
            Verb::Unlock => drop(self.files.locks.remove(&lock)),
            Verb::Lock | Verb::LockShared if call.result == 0 => drop(self.files.locks.insert(lock, path.clone())),
            _ => {}
        }
        let goes_on =
            |fold: &Fold| fold.verb == verb && call.result >= 0 && self.files.last.get(&path) == Some(&fold.id);
        let fold = self.files.folds.remove(&thread).filter(goes_on);
        let mut fold = fold.unwrap_or(Fold { id: 0, verb, bytes: 0, content: Vec::new() });
        let is_quoted = !self.databases.contains(&thread.host) && !is_secret_file(&path, call.data);
        if is_quoted && fold.content.len() as u64 == fold.bytes {
            fold.content.extend(call.data.iter().take(CONTENT_BYTES_MAX - fold.content.len()));
        }
        fold.bytes += call.result.max(0) as u64;
        let mut action = fold.action(&path, call);
        if is_of_sqlite {
            action.effect = Effect::Session;
            action.meaning.accesses.clear();
        }
        action.machine.clone_from(&self.machines[thread.host]);
        if fold.id == 0 {
            let tie = self.ties.of(thread, &action);
            fold.id = self.add(thread, tie, action);
        } else {
            let text = self.shown(&action.text);
            self.actions.entry(fold.id).and_modify(|action| action.text = text);
        }
        self.files.last.insert(path, fold.id);
        if matches!(verb, Verb::Read | Verb::Write) && call.result >= 0 {
            self.files.folds.insert(thread, fold);
        }
    }
}

/// Whether it tries to open a file that is not there.
fn is_miss(call: &Call<'_>) -> bool {
    call.verb == Verb::Open && call.result < 0
}

/// Programs look for many files in vain. That tells something only if the run also changes the file.
pub(super) fn drop_idle_misses(actions: &mut Vec<Action>) {
    let accesses = actions.iter().flat_map(|action| &action.meaning.accesses);
    let changes = accesses.filter(|access| access.store == Store::File && access.operation != Operation::Read);
    let changed: BTreeSet<String> = changes.map(|access| access.object.clone()).collect();
    actions.retain(|action| {
        let is_miss = action.kind == Kind::File && action.effect == Effect::Read && action.meaning.is_empty;
        !is_miss || changed.contains(&action.object)
    });
}

impl Fold {
    fn action(&self, path: &str, call: &Call<'_>) -> Action {
        let (other, bytes) = (String::from_utf8_lossy(call.data), count(self.bytes, "byte", "bytes"));
        let content = match as_text(&self.content).filter(|text| !text.is_empty()) {
            _ if call.result < 0 => String::new(),
            Some(text) if text.len() as u64 == self.bytes => format!(": {text}"),
            Some(text) => format!(" ({bytes}): {text}…"),
            None => format!(" ({bytes})"),
        };
        let inode = format!(" (inode {})", call.object);
        let (kind, effect, verb, rest) = match self.verb {
            Verb::Read => (Kind::File, Effect::Read, "read", content),
            Verb::Open if is_miss(call) => (Kind::File, Effect::Read, "open", String::new()),
            Verb::Write => (Kind::File, Effect::Write, "write", content),
            Verb::Create => (Kind::File, Effect::Write, "create", String::new()),
            Verb::MakeFolder => (Kind::File, Effect::Write, "create", "/".to_owned()),
            Verb::Truncate => (Kind::File, Effect::Write, "truncate", format!(" to {bytes}")),
            Verb::Rename => (Kind::File, Effect::Write, "rename", format!(" to {other}")),
            Verb::Link => (Kind::File, Effect::Write, "link", format!(" as {other}")),
            Verb::Delete => (Kind::File, Effect::Write, "delete", String::new()),
            Verb::Sync => (Kind::Sync, Effect::Control, "sync", if path.is_empty() { "all files" } else { "" }.into()),
            Verb::Lock => (Kind::Lock, Effect::Write, "lock", inode),
            Verb::LockShared => (Kind::Lock, Effect::Read, "lock", inode + " for reading"),
            Verb::Unlock => (Kind::Lock, Effect::Control, "unlock", inode),
            _ => (Kind::File, Effect::Session, "open", String::new()),
        };
        let text = match call.result {
            0.. => format!("{verb}s {path}{rest}"),
            _ if is_miss(call) => format!("finds no {path}"),
            _ if kind == Kind::Lock && call.result == -i64::from(libc::EAGAIN) => format!("finds {path}{rest} locked"),
            _ => format!("cannot {verb} {path}{rest}: {}", error_of(call)),
        };
        let mut action = Action::new(kind, text);
        let object = if matches!(self.verb, Verb::Rename | Verb::Link) { &other } else { path };
        object.trim_end_matches(" (deleted)").clone_into(&mut action.object);
        (action.effect, action.inode, action.is_error) = (effect, call.object, call.result < 0 && !is_miss(call));
        action.meaning.is_empty = call.result == -i64::from(libc::ENOENT);
        let operation = match self.verb {
            Verb::Read => Operation::Read,
            Verb::Open if is_miss(call) => Operation::Read,
            Verb::Rename | Verb::Truncate => Operation::Overwrite,
            Verb::Create | Verb::Link => Operation::Insert,
            Verb::Delete => Operation::Delete,
            Verb::Write => Operation::Change,
            _ => return action,
        };
        action.meaning.accesses.push(Access::new(Store::File, &action.object, operation));
        action
    }
}
