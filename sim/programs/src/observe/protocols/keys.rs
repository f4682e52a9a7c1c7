//! Finds the keys that a command of Redis reads and writes, as the reference of its commands gives them.

use dacapo_picture::detail::Effect;

use super::command::{Action, Command};

/// Reads besides those that reports know.
const READING: &str = "WATCH EVAL_RO EVALSHA_RO FCALL_RO DUMP GETBIT BITCOUNT BITPOS EXPIRETIME HSTRLEN HRANDFIELD PFCOUNT SDIFF \
    SINTER SUNION SMISMEMBER SRANDMEMBER ZMSCORE ZREVRANK ZSCAN ZRANGEBYLEX ZLEXCOUNT XREVRANGE XPENDING GEOPOS GEODIST GEOSEARCH \
    JSON.GET";

/// These have changed nothing if they reply with nil or 0. So have all that pop, move, remove or delete.
const COUNTING: &str = "SETNX MSETNX HSETNX RENAMENX SADD UNLINK EXPIRE PEXPIRE EXPIREAT PERSIST GETEX XREADGROUP XACK";

/// The command of these words. The first is its name, in capitals.
pub(super) fn command(words: &[String], effect: Effect) -> Option<Command> {
    let (name, arguments) = words.split_first()?;
    let is_in = |list: &str| list.split(' ').any(|listed| listed == name);
    let keys = if effect == Effect::Session { Vec::new() } else { keys(name, arguments).unwrap_or_default() };
    let is_script = name.starts_with("EVAL") || name.starts_with("FCALL");
    let is_taking = ["POP", "MOVE", "REM", "DEL"].iter().any(|part| name.contains(part));
    let action = match name.as_str() {
        "MULTI" => Action::Begin,
        "EXEC" => Action::Commit,
        "DISCARD" => Action::Rollback,
        "FLUSHDB" | "FLUSHALL" => Action::Unknown,
        "EVAL" | "EVALSHA" | "FCALL" if keys.is_empty() => Action::Unknown,
        "SET" if !arguments.iter().skip(2).any(|option| option.eq_ignore_ascii_case("GET")) => Action::Counted,
        _ if is_taking || is_in(COUNTING) => Action::Counted,
        _ => Action::Uncounted,
    };
    let (reads, writes) = if effect == Effect::Read || is_in(READING) {
        (keys, Vec::new())
    } else {
        (if is_script { keys.clone() } else { Vec::new() }, keys)
    };
    Some(Command { verb: name.clone(), action, reads, writes, shape: 0 })
}

/// The arguments that are keys.
fn keys(name: &str, arguments: &[String]) -> Option<Vec<String>> {
    let counted_at = |at: usize| arguments.get(at + 1..)?.get(..arguments[at].parse::<usize>().ok()?);
    let keys = match name {
        "SCAN" | "KEYS" | "SCRIPT" | "FUNCTION" | "CONFIG" | "CLUSTER" | "ECHO" | "WAIT" | "MEMORY" | "OBJECT"
        | "PUBSUB" | "XINFO" | "UNSUBSCRIBE" | "PUNSUBSCRIBE" => return None,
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
