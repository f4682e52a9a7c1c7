//! Collects evidence that a request depends on a store that is in no fixture. It only explains why a request does not repeat.
//!
//! | store | evidence |
//! |---|---|
//! | a server | the test has written to it outside of any request, and this request uses it |
//! | a file | the test has created it outside of any request, and this request reads it |
//! | the test's memory | a hook reports that this request has found there what the test has put in |
//!
//! The evidence is strong if what was written contains a credential of the request, such as the id of its session.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::{
    observe::protocols::conversation::{Conversation, Protocol},
    run_request::Packet,
    script::request::secrets_of,
    system::HostSpec,
    trials::record::Exchange,
};

/// A credential is identified by this many bytes at the end of a long word, since stores put prefixes before it.
const TOKEN_BYTES: usize = 16;

/// The limits for the tokens of one server, the readings of the whole test, and the stores of one request.
const TOKENS_MAX: usize = 200_000;
const READINGS_MAX: usize = 1_000_000;
const STORES_MAX: usize = 4;

/// The prefix of a hook's line that names a store in memory.
const MEMORY_EVENT: &str = r#"{"dacapo_test":"memory""#;

const MONGODB: &str = "MongoDB";
const MEMCACHED: &str = "memcached";
const MEMCACHED_WRITES: [&str; 9] =
    ["set ", "add ", "replace ", "append ", "prepend ", "cas ", "incr ", "decr ", "ms "];
const MEMCACHED_OTHERS: [&str; 6] = ["get ", "gets ", "mg ", "delete ", "flush_all", "version\r"];

type Token = [u8; TOKEN_BYTES];

/// A store that Dacapo cannot load.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Store {
    /// `service` is `None` if the test has started the server itself.
    Server {
        product: Option<String>,
        service: Option<String>,
    },
    File(String),
    Memory(String),
}

/// A store on which a request may depend.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct StoreUse {
    pub(crate) has_credential: bool,
    pub(crate) store: Store,
}

#[derive(Debug, Default)]
pub(super) struct Evidence {
    /// The server of each open connection of the test, unless Dacapo follows its protocol.
    connections: BTreeMap<u64, Option<Store>>,
    /// What the test has written to each server outside of any request.
    servers: BTreeMap<Store, BTreeSet<Token>>,
    files: BTreeSet<String>,
    /// What the requests of a test client have used, in order of time.
    readings: Vec<(u64, StoreUse)>,
}

#[derive(Deserialize)]
struct MemoryEvent {
    name: String,
    #[serde(default)]
    has_credential: bool,
}

impl Evidence {
    /// Takes a packet of a connection that the test has opened.
    pub(super) fn take_packet(&mut self, at_us: u64, packet: &Packet, listener: &HostSpec, is_serving: bool) {
        // An empty packet ends one way of the connection. Way 0 is from the test.
        if packet.bytes.is_empty() {
            if packet.way == 0 {
                self.connections.remove(&packet.connection);
            }
            return;
        }
        let known = self.connections.entry(packet.connection).or_insert_with(|| server_of(packet, listener));
        let Some(store) = known.clone().filter(|_| packet.way == 0) else { return };
        if is_serving && self.servers.contains_key(&store) {
            self.add_reading(at_us, StoreUse { has_credential: false, store });
        } else if !is_serving && may_write(&store, &packet.bytes) {
            let seeds = self.servers.entry(store).or_default();
            let room = TOKENS_MAX - seeds.len();
            seeds.extend(tokens(&packet.bytes).take(room));
        }
    }

    pub(super) fn take_hook(&mut self, at_us: u64, line: &str) {
        if line.starts_with(MEMORY_EVENT)
            && let Ok(MemoryEvent { name, has_credential }) = serde_json::from_str(line)
        {
            self.add_reading(at_us, StoreUse { has_credential, store: Store::Memory(name) });
        }
    }

    /// Records that a file was created, by the test itself or by a request.
    pub(super) fn set_file(&mut self, path: &str, is_of_test: bool) {
        if is_of_test {
            self.files.insert(path.to_owned());
        } else {
            self.files.remove(path);
        }
    }

    pub(super) fn take_read(&mut self, at_us: u64, path: &str) {
        let is_of_sqlite = ["-wal", "-shm", "-journal"].iter().any(|ending| path.ends_with(ending));
        if self.files.contains(path) && !is_of_sqlite {
            self.add_reading(at_us, StoreUse { has_credential: false, store: Store::File(path.to_owned()) });
        }
    }

    /// Forgets a file that has turned out to be an SQLite database, and the read that SQLite makes right before locking it.
    pub(super) fn forget_database(&mut self, path: &str) {
        self.files.remove(path);
        self.readings.pop_if(|(_, last)| matches!(&last.store, Store::File(own) if own == path));
    }

    /// The stores of a request. The strongest evidence comes first.
    pub(super) fn of(&self, exchange: &Exchange) -> Vec<StoreUse> {
        let first = self.readings.partition_point(|(at_us, _)| *at_us < exchange.sent_us);
        let own = self.readings[first..].iter().take_while(|(at_us, _)| *at_us <= exchange.answered_us);
        let mut all: Vec<StoreUse> = own.map(|(_, it)| it.clone()).collect();
        for StoreUse { has_credential, store } in &mut all {
            *has_credential |= credentials(exchange).iter().any(|token| self.holds(store, token));
        }
        let ranked: BTreeSet<StoreUse> = all.into_iter().collect();
        ranked.into_iter().rev().take(STORES_MAX).collect()
    }

    fn holds(&self, store: &Store, token: &str) -> bool {
        match store {
            Store::File(path) => path.contains(token),
            _ => self.servers.get(store).is_some_and(|seeds| seeds.contains(token.as_bytes())),
        }
    }

    fn add_reading(&mut self, at_us: u64, reading: StoreUse) {
        let entry = (at_us, reading);
        if self.readings.len() < READINGS_MAX && self.readings.last() != Some(&entry) {
            self.readings.push(entry);
        }
    }
}

/// The pieces of a request's cookies and tokens by which a store would know them.
pub(crate) fn credentials(exchange: &Exchange) -> Vec<String> {
    let secrets = secrets_of("", "", &exchange.request.headers);
    let pieces = secrets.iter().flat_map(|secret| tokens(secret.as_bytes()));
    pieces.map(|token| String::from_utf8_lossy(&token).into_owned()).collect()
}

fn tokens(bytes: &[u8]) -> impl Iterator<Item = Token> {
    let words = bytes.split(|byte| !byte.is_ascii_alphanumeric() && !matches!(byte, b'-' | b'_'));
    words.filter_map(|word| word.last_chunk().copied())
}

/// Decides from the first packet of a connection whether it leads to a store that is in no fixture.
fn server_of(packet: &Packet, listener: &HostSpec) -> Option<Store> {
    let (bytes, mut conversation) = (&packet.bytes, Conversation::default());
    conversation.feed(packet.way, bytes);
    let product = match conversation.protocol {
        // A MongoDB header has 16 bytes. It ends with `responseTo`, which is 0, and the code of `OP_QUERY` or `OP_MSG`.
        _ if matches!(bytes.get(8..16), Some([0, 0, 0, 0, 0xd4 | 0xdd, 7, 0, 0])) => Some(MONGODB),
        Protocol::Redis if listener.is_test => Some("Redis"),
        Protocol::Sql if listener.is_test => Some("a database"),
        Protocol::Http | Protocol::Sql | Protocol::Redis | Protocol::Undecided => return None,
        _ if begins_with(bytes, &MEMCACHED_WRITES) || begins_with(bytes, &MEMCACHED_OTHERS) => Some(MEMCACHED),
        // The processes of a runner talk to each other, and a provider is no store.
        _ if listener.is_test || !listener.network.public_names.is_empty() => return None,
        _ => None,
    };
    let service = (!listener.is_test).then(|| listener.service.to_string());
    Some(Store::Server { product: product.map(str::to_owned), service })
}

/// Whether a message may be a write. Drivers also send greetings and heartbeats, which in an unknown protocol count as writes.
fn may_write(store: &Store, bytes: &[u8]) -> bool {
    let Store::Server { product: Some(product), .. } = store else { return true };
    let has_field = |name: &&str| bytes.windows(name.len()).any(|it| it.eq_ignore_ascii_case(name.as_bytes()));
    match product.as_str() {
        // These are the names of commands in BSON, where 2 is the type of a text and a NUL ends the name.
        MONGODB => ["\x02insert\0", "\x02update\0", "\x02findAndModify\0", "bulkWrite\0"].iter().any(has_field),
        MEMCACHED => begins_with(bytes, &MEMCACHED_WRITES),
        _ => true,
    }
}

fn begins_with(bytes: &[u8], commands: &[&str]) -> bool {
    commands.iter().any(|command| bytes.starts_with(command.as_bytes()))
}
