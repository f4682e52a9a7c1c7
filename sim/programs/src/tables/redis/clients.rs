//! Parses the commands that programs send to Redis. A server is recognised by its clients' protocol, not its name or port.

use std::collections::BTreeMap;

use super::{
    Key,
    wire::{Frame, Words},
};
use crate::observe::{Packet, keys};

/// These commands append to a sequence or trim it, and do not reply with its items.
const APPENDING: [&str; 8] = ["LPUSH", "RPUSH", "ZADD", "XADD", "LTRIM", "XTRIM", "EXPIRE", "PEXPIRE"];

/// Parts of the names of the commands with which a worker can take items, or look for those that are due.
const TAKING: [&str; 7] = ["POP", "LMOVE", "XREAD", "CLAIM", "ZRANGEBYSCORE", "EVAL", "FCALL"];

/// The open connections. `None` marks one that uses another protocol.
#[derive(Debug, Default)]
pub(crate) struct Clients(BTreeMap<u64, Option<Client>>);

#[derive(Debug, Default)]
struct Client {
    database: u32,
    unread: Vec<u8>,
}

/// A command that uses keys.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Command {
    pub(crate) database: u32,
    pub(crate) names: Vec<Vec<u8>>,
    pub(crate) usage: Usage,
    pub(crate) may_write: bool,
    /// It may use keys that it does not name, as a search or a script does.
    pub(crate) uses_unnamed_keys: bool,
}

/// What a command does if its key is a list, a sorted set or a stream.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Usage {
    Append,
    Take,
    Other,
}

impl Clients {
    /// Returns the commands that a packet completes.
    pub(crate) fn feed(&mut self, packet: &Packet) -> Vec<Command> {
        let mut commands = Vec::new();
        let is_reply = packet.way == 1;
        if is_reply {
            return commands;
        }
        if packet.bytes.is_empty() {
            self.0.remove(&packet.connection);
            return commands;
        }
        let connection = self.0.entry(packet.connection).or_insert_with(|| Some(Client::default()));
        let Some(client) = connection else { return commands };
        client.unread.extend(&packet.bytes);
        let mut consumed = 0;
        loop {
            match Frame::of(&client.unread[consumed..]) {
                Frame::Whole(words, length) => {
                    consumed += length;
                    commands.extend(client.command(&words));
                }
                Frame::Partial => {
                    client.unread.drain(..consumed);
                    return commands;
                }
                Frame::Foreign => {
                    *connection = None;
                    return commands;
                }
            }
        }
    }
}

impl Client {
    fn command(&mut self, words: &Words) -> Option<Command> {
        // Each byte becomes one character, so a binary name stays whole.
        let mut words: Vec<String> = words.iter().map(|word| word.iter().copied().map(char::from).collect()).collect();
        words.first_mut()?.make_ascii_uppercase();
        let verb = words[0].as_str();
        if verb == "SELECT" {
            self.database = words.get(1)?.parse().ok()?;
        }
        let keys::KeyUse { names, may_write, is_complete } = keys::key_use(&words)?;
        let looks_for_due = verb == "ZRANGE" && words.iter().any(|word| word.eq_ignore_ascii_case("BYSCORE"));
        let usage = if APPENDING.contains(&verb) {
            Usage::Append
        } else if looks_for_due || TAKING.iter().any(|part| verb.contains(part)) {
            Usage::Take
        } else {
            Usage::Other
        };
        let names = names.iter().map(|name| name.chars().map(|it| it as u8).collect()).collect();
        Some(Command { database: self.database, names, usage, may_write, uses_unnamed_keys: !is_complete })
    }
}

impl Command {
    pub(crate) fn keys(&self) -> impl Iterator<Item = Key> {
        self.names.iter().map(|name| Key { database: self.database, name: name.clone() })
    }
}
