//! Reads the commands and replies of Redis, in RESP 2 and 3.

use std::collections::VecDeque;

use dacapo_picture::detail::Effect;

use super::{
    conversation::{Reader, value},
    message::{Body, Message, Outcome},
    secrets::{MASK, is_secret_column},
};

/// At most this many values of a command or a reply are shown.
const VALUES_MAX: usize = 24;
const LINE_BYTES_MAX: usize = 64 << 10;

/// Keys are searched for among at most this many words of a command.
const WORDS_MAX: usize = 10_000;

const SESSION: &str = "AUTH HELLO CLIENT SELECT PING INFO QUIT COMMAND READONLY";
const TRANSACTION: &str = "MULTI EXEC DISCARD WATCH UNWATCH";
const READING: &str = "GET MGET GETRANGE STRLEN EXISTS TYPE TTL PTTL KEYS SCAN HGET HMGET HGETALL HKEYS HVALS HLEN HEXISTS \
    HSCAN LLEN LINDEX LRANGE LPOS SMEMBERS SISMEMBER SCARD SSCAN ZCARD ZCOUNT ZSCORE ZRANK ZRANGE ZREVRANGE ZRANGEBYSCORE \
    ZREVRANGEBYSCORE XLEN XRANGE XREAD SUBSCRIBE PSUBSCRIBE";

#[derive(Default)]
pub(super) struct Redis {
    partials: [Partial; 2],
    has_subscribed: bool,
    /// For each command without a reply: whether it reads a secret.
    open: VecDeque<bool>,
}

/// A message that is being read. Nested lists are flattened.
#[derive(Default)]
struct Partial {
    /// The first byte of a list, where `>` is a push from the server. Every single value has `+`.
    kind: u8,
    values: Vec<String>,
    count: usize,
    /// How many values and lists are still to come.
    left: usize,
    is_error: bool,
}

impl Reader for Redis {
    fn read(&mut self, way: usize, bytes: &[u8], out: &mut Vec<Message>) -> Option<usize> {
        let Some(end) = bytes.iter().position(|byte| *byte == b'\n') else {
            return (bytes.len() < LINE_BYTES_MAX).then_some(0);
        };
        let Some((&kind, line)) = bytes[..end].trim_ascii_end().split_first() else { return Some(end + 1) };
        let number = || Some(str::from_utf8(line).ok()?.parse::<u32>().ok()? as usize);
        // Each item gives its text if it is a value, how many members follow it, and the bytes that it takes after this line.
        // `$`, `=` and `!` are strings with a length; `*`, `~` and `>` lists; `%` maps; `|` attributes. `-` and `!` are errors.
        let (text, members, length) = match (kind, line) {
            (b'$' | b'*', b"-1") | (b'_', _) => (Some("nil".to_owned()), 0, 0),
            (b'$' | b'=' | b'!', _) => match bytes[end + 1..].get(..number()? + 2) {
                Some([text @ .., b'\r', b'\n']) => (Some(value(text)), 0, text.len() + 2),
                Some(_) => return None,
                None => return Some(0),
            },
            (b'*' | b'~' | b'>', _) => (None, number()?, 0),
            (b'%', _) => (None, 2 * number()?, 0),
            (b'|', _) => (None, 2 * number()? + 1, 0),
            (b'+' | b'-' | b':' | b',' | b'#' | b'(', _) => (Some(value(line)), 0, 0),
            _ => return None,
        };
        let partial = &mut self.partials[way];
        if partial.left == 0 {
            (partial.kind, partial.left) = (if text.is_some() { b'+' } else { kind }, 1);
        }
        partial.left = partial.left.checked_add(members)? - 1;
        partial.is_error |= matches!(kind, b'-' | b'!');
        partial.count += usize::from(text.is_some());
        partial.values.extend(text.filter(|_| partial.count <= if way == 0 { WORDS_MAX } else { VALUES_MAX }));
        if partial.left == 0 {
            let whole = std::mem::take(partial);
            out.push(if way == 0 { self.command(whole)? } else { self.reply(whole) });
        }
        Some(end + 1 + length)
    }
}

impl Redis {
    fn command(&mut self, mut whole: Partial) -> Option<Message> {
        whole.values.first_mut()?.make_ascii_uppercase();
        let name = whole.values[0].clone();
        self.has_subscribed |= name.ends_with("SUBSCRIBE");
        let effect = effect_of(&name);
        let words = whole.values.clone();
        whole.values.truncate(VALUES_MAX);
        let is_script = name.starts_with("EVAL");
        if let Some(script) = whole.values.get_mut(1).filter(|_| is_script) {
            *script = dacapo_picture::words::clipped(script, if name == "EVAL" { 40 } else { 8 });
        }
        self.open.push_back(effect == Effect::Read && whole.values.iter().any(|it| is_secret_column(it)));
        let first_masked = match name.as_str() {
            "AUTH" | "HELLO" | "ACL" | "MIGRATE" => 1,
            _ if !is_script && whole.values.get(1).is_some_and(|key| is_secret_column(key)) => 2,
            _ => usize::MAX,
        };
        let secrets = whole.mask(first_masked);
        Some(Message { secrets, ..Message::request(Body::Command(words, whole.shown()), effect) })
    }

    fn reply(&mut self, mut whole: Partial) -> Message {
        let first = whole.values.first().map_or("", String::as_str);
        let is_alone = (whole.kind == b'>' && !first.ends_with("subscribe"))
            || (self.has_subscribed && matches!(first, "message" | "pmessage" | "smessage"));
        let reads_secret = !is_alone && self.open.pop_front() == Some(true);
        let hides = reads_secret && !whole.is_error && whole.values != ["nil"];
        let outcomes = vec![whole.outcome()];
        let secrets = whole.mask(if hides { 0 } else { usize::MAX });
        let body = if whole.kind == b'+' { Body::Text(whole.shown().concat()) } else { Body::List(whole.shown()) };
        Message { is_alone, secrets, outcomes, ..Message::reply(body, whole.is_error) }
    }
}

/// Classifies a command by its name, which must be in capitals.
pub(crate) fn effect_of(name: &str) -> Effect {
    let lists = [(SESSION, Effect::Session), (TRANSACTION, Effect::Control), (READING, Effect::Read)];
    lists.iter().find(|(list, _)| list.split(' ').any(|it| it == name)).map_or(Effect::Write, |it| it.1)
}

impl Partial {
    fn outcome(&self) -> Outcome {
        match (self.kind, &self.values[..]) {
            (b'+', _) if self.is_error => Outcome::Failed,
            (b'+', [only]) if only == "nil" => Outcome::Nil,
            (_, values) => Outcome::of(values.iter().all(|value| matches!(value.as_str(), "nil" | "0"))),
        }
    }

    /// Masks the values from the index `from` on, and those that follow the name of a secret. Returns the original values.
    fn mask(&mut self, from: usize) -> Vec<Vec<u8>> {
        let names_secret = |name: &str| is_secret_column(name) || matches!(name, "requirepass" | "masterauth");
        let follows_secret_name = |n: usize| n > 0 && names_secret(&self.values[n - 1]);
        let indices: Vec<_> = (0..self.values.len()).filter(|n| *n >= from || follows_secret_name(*n)).collect();
        indices.into_iter().map(|n| std::mem::replace(&mut self.values[n], MASK.to_owned()).into()).collect()
    }

    fn shown(&self) -> Vec<String> {
        let values = self.values.iter().map(|it| if it.is_empty() { "\"\"" } else { it });
        values.chain((self.count > VALUES_MAX).then_some("…")).map(str::to_owned).collect()
    }
}
