//! Finds the keys of a server that have changed. A suite leaves thousands behind, and there are two dumps for each request.
//!
//! * Only keys that are new, or that a command has named, are read. After a script, all are read.
//! * A command may still be in flight at a dump, so it counts for the next dump too.
//! * A large database is not listed, and a long sequence is not read again while it only grows.

use std::collections::{BTreeMap, BTreeSet};

use super::{Changes, Command, Content, Key, Session, Usage, wire::encoded};
use crate::tables::{
    copying::{ROWS_MAX, text_or_bytes},
    stream::Failure,
};

/// Appends to a larger sequence are ignored: a queue without a worker keeps growing, and each version would be stored.
const GROWING_BYTES_MAX: usize = 64 << 10;

/// Two readings of the same expiry time differ by less than this.
const EXPIRY_ERROR_US: u64 = 100_000;

/// What a server had at its last dump, and what its clients have used since the dump before that.
#[derive(Debug, Default)]
pub(crate) struct Mirror {
    known: BTreeMap<Key, Content>,
    used: UsedKeys,
    used_earlier: UsedKeys,
}

#[derive(Debug, Default)]
struct UsedKeys {
    keys: BTreeSet<Key>,
    /// The databases in which any key may have changed.
    databases: BTreeSet<u32>,
}

impl Mirror {
    pub(crate) fn observe(&mut self, command: &Command) {
        for key in command.keys() {
            let is_long = self.known.get(&key).is_some_and(|it| it.is_sequence() && it.bytes() > GROWING_BYTES_MAX);
            if !(is_long && command.usage == Usage::Append) {
                self.used.keys.insert(key);
            }
        }
        if command.may_write && command.uses_unnamed_keys {
            self.used.databases.insert(command.database);
        }
    }

    pub(crate) fn dump(&mut self, session: &mut Session<'_>, now_us: u64) -> Result<Changes, Failure> {
        let (mut changes, mut sizes) = (Changes::new(), session.sizes()?);
        for key in self.known.keys() {
            sizes.entry(key.database).or_default();
        }
        for (database, size) in sizes {
            session.select(database)?;
            let keys = self.maybe_changed(session, database, size)?;
            let contents = read(session, &keys, now_us)?;
            changes.extend(keys.into_iter().zip(contents));
        }
        // Update the mirror, and keep only the keys that differ from it.
        changes.retain(|(key, content)| match content {
            Some(new) => self.known.insert(key.clone(), new.clone()).is_none_or(|old| !is_same(&old, new)),
            None => self.known.remove(key).is_some(),
        });
        self.used_earlier = std::mem::take(&mut self.used);
        Ok(changes)
    }

    fn maybe_changed(&self, session: &mut Session<'_>, database: u32, size: usize) -> Result<BTreeSet<Key>, Failure> {
        let is_own = |key: &&Key| key.database == database;
        let mut keys: BTreeSet<Key> = self.used.keys.union(&self.used_earlier.keys).filter(is_own).cloned().collect();
        if size <= ROWS_MAX {
            let present: BTreeSet<Key> = session.names()?.into_iter().map(|name| Key { database, name }).collect();
            let reads_all = self.used.databases.contains(&database) || self.used_earlier.databases.contains(&database);
            keys.extend(self.known.keys().filter(is_own).filter(|key| !present.contains(key)).cloned());
            keys.extend(present.into_iter().filter(|key| reads_all || !self.known.contains_key(key)));
        }
        Ok(keys)
    }
}

/// The content of each of these keys of the selected database.
fn read(session: &mut Session<'_>, keys: &BTreeSet<Key>, now_us: u64) -> Result<Vec<Option<Content>>, Failure> {
    let commands: Vec<_> = keys.iter().map(|key| encoded(&[b"TYPE", &key.name])).collect();
    let kinds = session.pipeline(&commands)?;
    let mut commands = Vec::new();
    for (key, kind) in keys.iter().zip(&kinds) {
        let verb = if kind.text() == "string" { "GET" } else { "DUMP" };
        commands.extend([encoded(&[b"PTTL", &key.name]), encoded(&[verb.as_bytes(), &key.name])]);
    }
    let (replies, mut contents) = (session.pipeline(&commands)?, Vec::new());
    for ([ttl_ms, value], kind) in replies.as_chunks().0.iter().zip(&kinds) {
        // It is negative if the key does not expire.
        let expires_us = ttl_ms.text().parse::<u64>().ok().map(|ms| ms.saturating_mul(1_000).saturating_add(now_us));
        contents.push(value.0.first().map(|it| Content { kind: kind.text(), value: text_or_bytes(it), expires_us }));
    }
    Ok(contents)
}

fn is_same(old: &Content, new: &Content) -> bool {
    let [old_us, new_us] = [old, new].map(|it| it.expires_us.unwrap_or(u64::MAX));
    old.kind == new.kind && old.value == new.value && old_us.abs_diff(new_us) < EXPIRY_ERROR_US
}
