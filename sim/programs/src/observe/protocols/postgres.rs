//! Reads the protocol of PostgreSQL. A request is everything up to a `Query` or `Sync`; its reply ends with `ReadyForQuery`.
//!
//! In a pipeline, a request can also end with a `Flush`, after which the client may wait. The reply then ends with the last
//! result, and the transaction stays open until the `Sync`.

use std::collections::{BTreeMap, VecDeque};

use dacapo_core::WallTime;
use dacapo_picture::{calendar, detail::Effect};

use super::{
    conversation::{Reader, take_text, value},
    message::{BATCH_MAX, Body, Column, Message, Outcome, Query, Rows, SqlResult},
};

/// The codes with which a client asks for encryption, and cancels a statement.
const ENCRYPTION: [usize; 2] = [80_877_103, 80_877_104];
const CANCEL: usize = 80_877_102;

#[derive(Default)]
pub(super) struct Postgres {
    pipelines: Pipelines,
    has_started: bool,
    asks_for_encryption: bool,
    statements: BTreeMap<String, Statement>,
    /// For each portal: the name of its statement, its query, and the formats of its results.
    portals: BTreeMap<String, (String, Query, Vec<usize>)>,
    batch: Vec<Query>,
    parsed: String,
    pending: VecDeque<Reply>,
    /// The result columns of a simple query.
    columns: Vec<Column>,
    rows: Rows,
    results: Vec<SqlResult>,
    outcomes: Vec<Outcome>,
    has_failed: bool,
    secrets: Vec<Vec<u8>>,
}

/// Where a request of a pipeline ends.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum Pipelines {
    #[default]
    EndAtFlush,
    /// A saved trial with `pipelines_end_at_sync` has numbered its steps this way.
    EndAtSync,
}

#[derive(Default)]
struct Statement {
    sql: String,
    types: Vec<usize>,
    columns: Vec<Column>,
}

/// A response that the server has yet to send. The strings are statement names.
#[derive(PartialEq)]
enum Reply {
    Description(String),
    Result(String, Vec<usize>),
    Ready,
    /// The end of a reply that has no `ReadyForQuery`.
    Flush,
}

impl Reader for Postgres {
    fn read(&mut self, way: usize, bytes: &[u8], out: &mut Vec<Message>) -> Option<usize> {
        // The server answers a request for encryption with one byte. After anything but `N`, for no, the rest is unreadable.
        if way == 1 && std::mem::take(&mut self.asks_for_encryption) {
            return (bytes[0] == b'N').then_some(1);
        }
        // A message is a tag (except before the start), a length that includes itself, and a body.
        let tag_bytes = usize::from(way == 1 || self.has_started);
        let mut rest = &bytes[tag_bytes..];
        let Some(length) = number(&mut rest, 4) else { return Some(0) };
        let Some(body) = rest.get(..length.checked_sub(4).filter(|it| *it < 1 << 30)?) else { return Some(0) };
        match (way, tag_bytes) {
            (0, 0) => self.start(body, out),
            // A `Flush` does not count if a `Sync` follows at once, since that ends the request.
            (0, _) if bytes[0] == b'H' && rest.first() == Some(&b'S') => Some(()),
            (0, _) => self.read_frontend(bytes[0], body, out),
            _ => self.read_backend(bytes[0], body, out),
        }?;
        Some(tag_bytes + length)
    }
}

impl Postgres {
    pub(super) fn new(pipelines: Pipelines) -> Self {
        Self { pipelines, ..Self::default() }
    }

    fn start(&mut self, mut body: &[u8], out: &mut Vec<Message>) -> Option<()> {
        match number(&mut body, 4)? {
            code if ENCRYPTION.contains(&code) => self.asks_for_encryption = true,
            CANCEL => out.push(Message { is_alone: true, ..Message::request(Body::Cancel, Effect::Control) }),
            _ => {
                let mut fields = std::iter::from_fn(|| take_text(&mut body).zip(take_text(&mut body)));
                let (_, user) = fields.find(|(name, _)| name == "user")?;
                out.push(Message::request(Body::LogIn(user), Effect::Session));
                self.pending.push_back(Reply::Ready);
                self.has_started = true;
            }
        }
        Some(())
    }

    fn read_frontend(&mut self, tag: u8, mut body: &[u8], out: &mut Vec<Message>) -> Option<()> {
        let body = &mut body;
        // `Q`uery, `P`arse, `B`ind, `D`escribe, `E`xecute, `p`assword, `H` for `Flush`, `S`ync and `F`unction call. The rest are ignored.
        match tag {
            b'Q' => self.batch.push(Query::new(take_text(body)?, Vec::new(), false)),
            b'P' => {
                let statement = self.statements.entry(take_text(body)?).or_default();
                (statement.sql, statement.types) = (take_text(body)?, numbers(body, 4)?);
                self.parsed.clone_from(&statement.sql);
            }
            b'B' => {
                let (portal, name, formats) = (take_text(body)?, take_text(body)?, numbers(body, 2)?);
                let unknown = || Statement { sql: format!("EXECUTE {name}"), ..Statement::default() };
                let statement = self.statements.entry(name.clone()).or_insert_with(unknown);
                let parameters = values(body, &formats, |n| statement.types.get(n).copied())?;
                let query = Query::new(statement.sql.clone(), parameters, false);
                self.portals.insert(portal, (name, query, numbers(body, 2)?));
            }
            b'D' => {
                let (kind, name) = (*body.split_off_first()?, take_text(body)?);
                let portal = self.portals.get(&name).filter(|_| kind == b'P');
                self.pending.push_back(Reply::Description(portal.map_or(name, |(name, ..)| name.clone())));
            }
            b'E' => {
                let (name, query, formats) = self.portals.get(&take_text(body)?).cloned().unwrap_or_default();
                self.pending.push_back(Reply::Result(name, formats));
                self.batch.push(query);
            }
            // SCRAM messages do not end with a zero byte, and contain no password.
            b'p' => self.secrets.extend(body.strip_suffix(b"\0").map(<[u8]>::to_vec)),
            b'H' if self.pipelines == Pipelines::EndAtFlush
                && !self.batch.is_empty()
                && matches!(self.pending.back(), Some(Reply::Result(..))) =>
            {
                self.pending.push_back(Reply::Flush);
                out.push(self.take_batch());
            }
            b'S' | b'F' | b'H' | b'C' | b'X' | b'd' | b'c' | b'f' => {}
            _ => return None,
        }
        if matches!(tag, b'Q' | b'S' | b'F') {
            self.pending.push_back(Reply::Ready);
            out.push(self.take_batch());
        }
        Some(())
    }

    fn take_batch(&mut self) -> Message {
        let (batch, parsed) = (std::mem::take(&mut self.batch), std::mem::take(&mut self.parsed));
        let body = match (batch.is_empty(), parsed.is_empty()) {
            (true, true) => Body::Text("sync".to_owned()),
            (true, false) => Body::Prepare(Query::new(parsed, Vec::new(), false)),
            (false, _) => Body::Execute(batch),
        };
        Message::request(body, Effect::Session)
    }

    fn read_backend(&mut self, tag: u8, mut body: &[u8], out: &mut Vec<Message>) -> Option<()> {
        let body = &mut body;
        // `t` describes parameters, `T` columns, and `n` no columns. `D` is a row. `C`, `I` (empty) and `s` (suspended) end a result.
        // `E` is an error, `A` a notification, and `Z` is `ReadyForQuery`, whose body is `I` outside a transaction.
        match (tag, self.pending.front()) {
            (b't', Some(Reply::Description(name))) => {
                self.statements.entry(name.clone()).or_default().types = numbers(body, 4)?;
            }
            (b'T' | b'n', Some(Reply::Description(name))) => {
                self.statements.entry(name.clone()).or_default().columns = columns(body).unwrap_or_default();
                self.pending.pop_front();
            }
            (b'T', _) => self.columns = columns(body)?,
            (b'D', next) => {
                let (columns, formats) = match next {
                    Some(Reply::Result(name, formats)) => {
                        (&self.statements.entry(name.clone()).or_default().columns, &formats[..])
                    }
                    _ => (&self.columns, &[][..]),
                };
                self.rows.add(columns, || values(body, formats, |n| Some(columns.get(n)?.1 as usize)));
            }
            (b'C' | b'I' | b's', next) => {
                if matches!(next, Some(Reply::Result(..))) {
                    self.pending.pop_front();
                }
                let status = take_text(body).unwrap_or_default();
                // `ROLLBACK` is also the reply to the `COMMIT` of a failed transaction.
                let outcome = if status == "ROLLBACK" { Outcome::Failed } else { Outcome::of(status.ends_with(" 0")) };
                self.outcomes.extend((tag != b'I').then_some(outcome));
                let is_in_transaction = Some(!matches!(status.as_str(), "COMMIT" | "ROLLBACK"));
                let (is_select, rows) = (status.starts_with("SELECT"), std::mem::take(&mut self.rows));
                self.results.push(if is_select { SqlResult::Rows(rows) } else { SqlResult::Tagged(status, rows) });
                self.results.truncate(BATCH_MAX);
                if self.pending.front() == Some(&Reply::Flush) {
                    out.push(Message { is_in_transaction, ..self.take_reply() });
                }
            }
            (b'E', _) => {
                let fields: BTreeMap<u8, String> =
                    std::iter::from_fn(|| Some((*body.split_off_first()?, take_text(body)?))).collect();
                let [severity, code, message] = b"SCM".map(|name| fields.get(&name).map_or("", String::as_str));
                self.results.push(SqlResult::Error(format!("{severity} {code}: {message}")));
                (self.has_failed, self.rows) = (true, Rows::default());
                if matches!(fields.get(&b'V').map_or(severity, String::as_str), "FATAL" | "PANIC") {
                    out.push(self.take_reply());
                }
            }
            (b'A', _) => {
                let (_, channel, payload) = (number(body, 4)?, take_text(body)?, take_text(body)?);
                let body = Body::Text(format!("NOTIFY {channel} {payload}"));
                out.push(Message { is_alone: true, ..Message::reply(body, false) });
            }
            (b'Z', _) => {
                // After an error, the server skips everything up to the `Sync`.
                let skipped =
                    self.pending.iter().take_while(|next| **next != Reply::Ready).filter(|next| **next == Reply::Flush);
                for _ in 0..=skipped.count() {
                    out.push(Message { is_in_transaction: Some(**body != *b"I"), ..self.take_reply() });
                }
            }
            _ => return tag.is_ascii_alphanumeric().then_some(()),
        }
        Some(())
    }

    fn take_reply(&mut self) -> Message {
        while self.pending.pop_front().is_some_and(|due| !matches!(due, Reply::Ready | Reply::Flush)) {}
        let reply =
            Message::reply(Body::Results(std::mem::take(&mut self.results)), std::mem::take(&mut self.has_failed));
        Message { secrets: std::mem::take(&mut self.secrets), outcomes: std::mem::take(&mut self.outcomes), ..reply }
    }
}

fn number(body: &mut &[u8], bytes: usize) -> Option<usize> {
    Some(body.split_off(..bytes)?.iter().fold(0, |number, byte| number << 8 | usize::from(*byte)))
}

fn numbers(body: &mut &[u8], bytes: usize) -> Option<Vec<usize>> {
    (0..number(body, 2)?).map(|_| number(body, bytes)).collect()
}

/// Reads the name and type of each column. Of the 18 bytes after a name, the type begins at the seventh.
fn columns(body: &mut &[u8]) -> Option<Vec<Column>> {
    (0..number(body, 2)?)
        .map(|_| Some((take_text(body)?, number(&mut &body.split_off(..18)?[6..], 4)? as u32)))
        .collect()
}

/// Reads the values of a row, or parameters. A length of -1 is null. Format 1 is binary; a single format applies to all.
fn values(
    body: &mut &[u8],
    formats: &[usize],
    type_of: impl Fn(usize) -> Option<usize>,
) -> Option<Vec<Option<String>>> {
    let count = number(body, 2)?;
    let one = |n: usize| match number(body, 4)? {
        0xffff_ffff => Some(None),
        length => {
            let bytes = body.split_off(..length)?;
            let oid = type_of(n).filter(|_| formats.get(n).or(formats.first()) == Some(&1));
            Some(Some(oid.and_then(|oid| binary(oid, bytes)).unwrap_or_else(|| value(bytes))))
        }
    };
    (0..count).map(one).collect()
}

/// Decodes a value in the binary format. `oid` is the number of its type in `pg_type`: 16 is `bool`, 1114 and 1184 are
/// timestamps, 2950 is `uuid`, and 3802 is `jsonb`, which begins with a version.
fn binary(oid: usize, mut bytes: &[u8]) -> Option<String> {
    const YEAR_2000_US: u64 = 946_684_800_000_000;
    Some(match oid {
        16 => (bytes != [0]).to_string(),
        20 => i64::from_be_bytes(bytes.try_into().ok()?).to_string(),
        21 => i16::from_be_bytes(bytes.try_into().ok()?).to_string(),
        23 | 26 => i32::from_be_bytes(bytes.try_into().ok()?).to_string(),
        700 => f32::from_be_bytes(bytes.try_into().ok()?).to_string(),
        701 => f64::from_be_bytes(bytes.try_into().ok()?).to_string(),
        1114 | 1184 => {
            let us = YEAR_2000_US.checked_add_signed(i64::from_be_bytes(bytes.try_into().ok()?))?;
            (us < 100 * YEAR_2000_US).then(|| calendar::show(WallTime(us)))?
        }
        // A `numeric` is a count of digits, the power of the first, a sign, a number of decimals, and the digits, to the base
        // 10,000. It is written out with 16 such digits, or 64 decimals, after the point.
        1700 => {
            let all: Vec<usize> = std::iter::from_fn(|| number(&mut bytes, 2)).collect();
            let &[0..=32, weight, sign @ (0 | 0x4000), scale @ 0..=64, ref digits @ ..] = &all[..] else { return None };
            let weight = Some(i32::from(weight as i16)).filter(|weight| *weight < 32)?;
            let digit = |power| usize::try_from(weight - power).ok().and_then(|n| digits.get(n)).unwrap_or(&0);
            let text = (-16..=weight.max(0)).rev().map(|it| format!("{:04}", digit(it))).collect::<Vec<_>>().concat();
            let (whole, fraction) = text.split_at(text.len() - 64);
            let (sign, point) = (if sign == 0 { "" } else { "-" }, if scale == 0 { "" } else { "." });
            format!("{sign}{:0>1}{point}{}", whole.trim_start_matches('0'), &fraction[..scale])
        }
        2950 => {
            let hex = format!("{:032x}", u128::from_be_bytes(bytes.try_into().ok()?));
            [&hex[..8], &hex[8..12], &hex[12..16], &hex[16..20], &hex[20..]].join("-")
        }
        3802 => value(bytes.get(1..)?),
        _ => return None,
    })
}
