//! Records each version of each Redis key while a test runs, and each command that uses keys.

use std::{
    collections::{BTreeMap, BTreeSet},
    ops::Range,
};

use crate::tables::redis::{Address, Changes, Command, Content, Key, Usage};

/// The memory limit of a history, and roughly what an entry takes besides its name and value.
pub(super) const BYTES_MAX: usize = 512 << 20;
const ENTRY_BYTES: usize = 96;

/// An index into [`History::keys`].
pub(super) type KeyId = usize;

/// A server, and the number of one of its databases.
pub(super) type Database = (Address, u32);

#[derive(Debug, Default)]
pub(super) struct History {
    pub(super) keys: Vec<KeyHistory>,
    /// In the order of their times.
    pub(super) uses: Vec<Use>,
    /// Each change of a key with the time of the dump that found it, in the order of those times.
    changes: Vec<(u64, KeyId)>,
    ids: BTreeMap<(Address, Key), KeyId>,
    first_dumps_us: BTreeMap<Address, u64>,
    failures: BTreeMap<Address, String>,
    pub(super) bytes: usize,
}

#[derive(Debug)]
pub(super) struct KeyHistory {
    pub(super) server: Address,
    pub(super) key: Key,
    pub(super) versions: Vec<Version>,
}

#[derive(Debug)]
pub(super) struct Version {
    pub(super) dumped_us: u64,
    pub(super) content: Option<Content>,
}

/// A Redis command that uses keys.
#[derive(Debug)]
pub(super) struct Use {
    pub(super) at_us: u64,
    pub(super) database: Database,
    pub(super) keys: Vec<KeyId>,
    pub(super) usage: Usage,
    pub(super) may_write: bool,
    /// It may read keys that it does not name.
    pub(super) is_search: bool,
    pub(super) is_of_test: bool,
}

impl History {
    pub(super) fn take_command(&mut self, at_us: u64, server: &Address, command: &Command, is_of_test: bool) {
        if self.bytes > BYTES_MAX {
            return;
        }
        let keys: Vec<KeyId> = command.keys().map(|key| self.id(server, key)).collect();
        let Command { database, usage, may_write, uses_unnamed_keys, .. } = *command;
        // Scripts are meant to name their keys, and nearly all do.
        let is_search = uses_unnamed_keys && (keys.is_empty() || usage != Usage::Take);
        self.bytes += ENTRY_BYTES;
        self.uses.push(Use {
            at_us,
            database: (server.clone(), database),
            keys,
            usage,
            may_write,
            is_search,
            is_of_test,
        });
    }

    pub(super) fn take_dump(&mut self, at_us: u64, server: &Address, changes: &Result<Changes, String>) {
        if let Err(why) = changes {
            self.failures.insert(server.clone(), why.clone());
            return;
        }
        if self.bytes > BYTES_MAX {
            return;
        }
        let is_first = *self.first_dumps_us.entry(server.clone()).or_insert(at_us) == at_us;
        for (key, content) in changes.iter().flatten() {
            let id = self.id(server, key.clone());
            self.bytes += ENTRY_BYTES + content.as_ref().map_or(0, Content::bytes);
            self.keys[id].versions.push(Version { dumped_us: at_us, content: content.clone() });
            self.changes.extend((!is_first).then_some((at_us, id)));
        }
    }

    /// Notes on the test's keys that the history lacks.
    pub(super) fn gaps(&self) -> Vec<String> {
        let mut notes = Vec::new();
        for (server, why) in &self.failures {
            if self.uses.iter().any(|it| it.is_of_test && it.database.0 == *server) {
                notes.push(format!("fixtures may lack keys of Redis at {}: {why}", server.host));
            }
        }
        if self.bytes > BYTES_MAX {
            let limit = BYTES_MAX >> 20;
            notes.push(format!("fixtures follow only the first {limit} MiB of keys; record the suite in parts"));
        }
        notes
    }

    pub(super) fn uses_in(&self, span: &Range<u64>) -> impl Iterator<Item = &Use> {
        let first = self.uses.partition_point(|it| it.at_us < span.start);
        self.uses[first..].iter().take_while(|it| it.at_us < span.end)
    }

    /// The keys that were changed in a span. A dump at its start shows what came before.
    pub(super) fn changed_in(&self, span: &Range<u64>) -> impl Iterator<Item = KeyId> {
        let first = self.changes.partition_point(|(at_us, _)| *at_us <= span.start);
        self.changes[first..].iter().take_while(|(at_us, _)| *at_us <= span.end).map(|(_, id)| *id)
    }

    /// The version that a key had at a time, unless it had never existed.
    pub(super) fn version_at(&self, id: KeyId, at_us: u64) -> Option<&Version> {
        let versions = &self.keys[id].versions;
        versions[..versions.partition_point(|it| it.dumped_us <= at_us)].last()
    }

    /// When the server of a key was first dumped. The test had sent it nothing by then.
    pub(super) fn first_dump_us(&self, id: KeyId) -> u64 {
        self.first_dumps_us.get(&self.keys[id].server).copied().unwrap_or_default()
    }

    /// Whether the test has added to a sequence from which a service takes items.
    pub(super) fn has_job_of_test(&self) -> bool {
        let keys = |is_of_test: bool, usage: Usage| -> BTreeSet<&KeyId> {
            self.uses
                .iter()
                .filter(|it| it.is_of_test == is_of_test && it.usage == usage)
                .flat_map(|it| &it.keys)
                .collect()
        };
        !keys(true, Usage::Append).is_disjoint(&keys(false, Usage::Take))
    }

    /// Whether a dump of a server has succeeded.
    pub(super) fn is_read(&self, server: &Address) -> bool {
        self.first_dumps_us.contains_key(server)
    }

    fn id(&mut self, server: &Address, key: Key) -> KeyId {
        *self.ids.entry((server.clone(), key)).or_insert_with_key(|(server, key)| {
            self.bytes += 2 * (ENTRY_BYTES + key.name.len());
            self.keys.push(KeyHistory { server: server.clone(), key: key.clone(), versions: Vec::new() });
            self.keys.len() - 1
        })
    }
}

impl KeyHistory {
    pub(super) fn database(&self) -> Database {
        (self.server.clone(), self.key.database)
    }

    /// Whether the key has only ever been a list, a sorted set or a stream.
    pub(super) fn is_sequence(&self) -> bool {
        self.versions.iter().flat_map(|it| &it.content).all(Content::is_sequence)
    }
}
