//! Finds the keys that a Redis command reads and writes, according to the Redis command reference.

use dacapo_picture::detail::Effect;

use super::{
    event::{Event, IfEmpty, Operation, Values},
    protocols::redis::effect_of,
};
use crate::script::{Resource, databases::Clarity};

/// Commands that only read, besides those for which `effect_of` returns `Effect::Read`.
const READING: &str = "WATCH EVAL_RO EVALSHA_RO FCALL_RO DUMP GETBIT BITCOUNT BITPOS EXPIRETIME HSTRLEN HRANDFIELD PFCOUNT SDIFF \
    SINTER SUNION SMISMEMBER SRANDMEMBER ZMSCORE ZREVRANK ZSCAN ZRANGEBYLEX ZLEXCOUNT XREVRANGE XPENDING GEOPOS GEODIST GEOSEARCH \
    JSON.GET";

/// These commands have changed nothing if they reply with nil or 0. That also holds for all that pop, move, remove or delete.
const COUNTING: &str = "SETNX MSETNX HSETNX RENAMENX SADD UNLINK EXPIRE PEXPIRE EXPIREAT PERSIST GETEX XREADGROUP XACK";

/// These commands, and those in `COUNTING`, are known to change only the keys in their arguments.
const CHANGING: &str = "APPEND SETRANGE SETBIT BITFIELD GETSET INCR INCRBY INCRBYFLOAT DECR DECRBY PEXPIREAT RENAME COPY RESTORE \
    HDEL HINCRBY HINCRBYFLOAT LPUSH RPUSH LPUSHX RPUSHX LPOP RPOP BLPOP BRPOP LMPOP BLMPOP LMOVE BLMOVE RPOPLPUSH BRPOPLPUSH LSET \
    LINSERT LREM LTRIM SREM SPOP SMOVE SDIFFSTORE SINTERSTORE SUNIONSTORE ZADD ZINCRBY ZREM ZREMRANGEBYSCORE ZREMRANGEBYRANK \
    ZREMRANGEBYLEX ZPOPMIN ZPOPMAX BZPOPMIN BZPOPMAX ZMPOP BZMPOP XADD XDEL XTRIM XGROUP XCLAIM XAUTOCLAIM PFADD PFMERGE GEOADD \
    PUBLISH JSON.SET";

/// The stored keys that a command uses.
pub(crate) struct KeyUse {
    pub(crate) names: Vec<String>,
    pub(crate) may_write: bool,
    /// Whether the command is known to use no other keys.
    pub(crate) is_complete: bool,
}

/// Returns `None` for a command that uses no stored key, such as one on a channel. The first word must be in capitals.
pub(crate) fn key_use(words: &[String]) -> Option<KeyUse> {
    let (name, arguments) = words.split_first()?;
    let event = read(words, effect_of(name), Resource::Key(String::new()), false)?;
    let is_complete = event.clarity == Clarity::Parsed;
    let is_pubsub = name.ends_with("PUBLISH") || name.ends_with("SUBSCRIBE");
    let uses_no_key = is_complete && event.reads.is_empty() && event.writes.is_empty();
    if is_pubsub || uses_no_key {
        return None;
    }
    Some(KeyUse { names: keys(name, arguments).unwrap_or_default(), may_write: !event.writes.is_empty(), is_complete })
}

/// Returns the event for a command, whose name is the first word, in capitals. `anything` stands for all keys of its server.
pub(super) fn read(words: &[String], effect: Effect, anything: Resource, with_values: bool) -> Option<Event> {
    let (name, arguments) = words.split_first()?;
    let is_in = |list: &str| list.split(' ').any(|listed| listed == name);
    let has_part = |parts: [&str; 4]| parts.iter().any(|part| name.contains(part));
    let has_option = |option: &str| arguments.iter().skip(2).any(|word| word.eq_ignore_ascii_case(option));
    let keys = keys(name, arguments).filter(|_| effect != Effect::Session).unwrap_or_default();
    let keys: Vec<Resource> = keys.into_iter().map(Resource::Key).collect();
    let operation = match name.as_str() {
        _ if effect == Effect::Session => Operation::Upkeep,
        _ if effect == Effect::Read || is_in(READING) => Operation::Read,
        "MULTI" => Operation::Begin,
        "EXEC" => Operation::Commit,
        "DISCARD" => Operation::Rollback,
        "EVAL" | "EVALSHA" | "FCALL" if keys.is_empty() => Operation::Unknown,
        "SET" if has_option("NX") => Operation::Insert,
        "SETNX" => Operation::Insert,
        "SET" | "SETEX" | "PSETEX" | "MSET" | "HSET" | "HMSET" => Operation::Overwrite,
        "DEL" | "UNLINK" | "GETDEL" | "FLUSHDB" | "FLUSHALL" => Operation::Delete,
        _ => Operation::Change,
    };
    // What a reply of nil or 0 says about whether the command has written.
    let if_empty = match name.as_str() {
        "SET" if !has_option("GET") => IfEmpty::Unchanged,
        _ if has_part(["POP", "MOVE", "REM", "DEL"]) || is_in(COUNTING) => IfEmpty::Unchanged,
        _ if has_part(["INCR", "DECR", "HSET", "ZADD"]) => IfEmpty::Changed,
        _ => IfEmpty::Unknown,
    };
    // How sure it is that `keys` are all that the command uses. A script may use keys that it was not given.
    let clarity = match (operation, name.as_str()) {
        (_, "SCAN" | "KEYS" | "DBSIZE" | "RANDOMKEY" | "EVAL_RO" | "EVALSHA_RO" | "FCALL_RO") => Clarity::UnknownRead,
        (Operation::Unknown, _) | (_, "FLUSHDB" | "FLUSHALL") => Clarity::Unknown,
        (Operation::Change, _) if !keys.is_empty() && !is_in(CHANGING) && !is_in(COUNTING) => Clarity::Unknown,
        _ => Clarity::Parsed,
    };
    let (reads, writes) = match (operation, name.as_str()) {
        (Operation::Read, _) => (keys, Vec::new()),
        (Operation::Unknown, _) | (_, "FLUSHDB" | "FLUSHALL") => (Vec::new(), vec![anything]),
        (_, "EVAL" | "EVALSHA" | "FCALL") => (keys.clone(), keys),
        _ => (Vec::new(), keys),
    };
    let field = arguments.get(1).filter(|_| with_values && is_in("HGET HSET HMSET HINCRBY"));
    let values =
        field.map(|field| Values { conditions: vec![("field".to_owned(), field.clone())], ..Values::default() });
    Some(Event { operation, verb: name.clone(), reads, writes, clarity, if_empty, values, ..Event::default() })
}

/// The arguments that are keys.
fn keys(name: &str, arguments: &[String]) -> Option<Vec<String>> {
    // Returns the arguments that follow a count (`numkeys`) at this index.
    let counted_at = |at: usize| arguments.get(at + 1..)?.get(..arguments[at].parse::<usize>().ok()?);
    let keys = match name {
        "SCAN" | "KEYS" | "SCRIPT" | "FUNCTION" | "CONFIG" | "CLUSTER" | "ECHO" | "WAIT" | "MEMORY" | "OBJECT"
        | "PUBSUB" | "XINFO" | "UNSUBSCRIBE" | "PUNSUBSCRIBE" | "FLUSHDB" | "FLUSHALL" => return None,
        "MSET" | "MSETNX" => return Some(arguments.iter().step_by(2).cloned().collect()),
        "DEL" | "UNLINK" | "EXISTS" | "MGET" | "WATCH" | "SDIFF" | "SINTER" | "SUNION" | "SDIFFSTORE"
        | "SINTERSTORE" | "SUNIONSTORE" | "PFCOUNT" | "PFMERGE" => arguments,
        "BLPOP" | "BRPOP" | "BZPOPMIN" | "BZPOPMAX" => arguments.split_last()?.1,
        "RENAME" | "RENAMENX" | "COPY" | "SMOVE" | "LMOVE" | "BLMOVE" | "RPOPLPUSH" | "BRPOPLPUSH" => {
            arguments.get(..2)?
        }
        "EVAL" | "EVALSHA" | "EVAL_RO" | "EVALSHA_RO" | "FCALL" | "FCALL_RO" | "BLMPOP" | "BZMPOP" => counted_at(1)?,
        "LMPOP" | "ZMPOP" => counted_at(0)?,
        "XGROUP" => arguments.get(1..2)?,
        "XREAD" | "XREADGROUP" => {
            let keys_and_ids = arguments.splitn(2, |word| word.eq_ignore_ascii_case("STREAMS")).nth(1)?;
            &keys_and_ids[..keys_and_ids.len() / 2]
        }
        _ => arguments.get(..1)?,
    };
    Some(keys.to_vec())
}
