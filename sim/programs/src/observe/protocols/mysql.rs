//! Reads the protocol of `MySQL` and MariaDB: statements, prepared or not, and their results.

use std::collections::{BTreeMap, VecDeque};

use dacapo_picture::detail::Effect;

use super::{
    conversation::{Reader, take_text, value},
    message::{Body, Column, Message, Outcome, Query, Rows, SqlResult},
};

/// Capability flags of a client.
const COMPRESS: u64 = 1 << 5;
const TLS: u64 = 1 << 11;
const NO_EOF: u64 = 1 << 24;
const ATTRIBUTES: u64 = 1 << 27;

/// Flags in the status of a result: a transaction is open; another result follows.
const IN_TRANSACTION: u64 = 1;
const MORE_RESULTS: u64 = 8;

/// A flag in the type of a value.
const UNSIGNED: u32 = 0x8000;

/// The first byte of a command.
const COM_QUIT: u64 = 0x01;
const COM_INIT_DB: u64 = 0x02;
const COM_QUERY: u64 = 0x03;
const COM_PING: u64 = 0x0e;
const COM_STMT_PREPARE: u64 = 0x16;
const COM_STMT_EXECUTE: u64 = 0x17;
const COM_STMT_SEND_LONG_DATA: u64 = 0x18;
const COM_STMT_CLOSE: u64 = 0x19;

/// The first byte of a packet in a reply.
const OK_PACKET: u8 = 0;
const EOF_PACKET: u8 = 0xfe;
const ERR_PACKET: u8 = 0xff;

#[derive(Default)]
pub(super) struct MySql {
    offered: Option<u64>,
    /// The capabilities that both sides have, once the client has answered the greeting.
    capabilities: Option<u64>,
    statements: BTreeMap<u64, Statement>,
    last_prepared: String,
    pending: VecDeque<Call>,
    stage: Stage,
    columns: Vec<Column>,
    rows: Rows,
    results: Vec<SqlResult>,
    outcomes: Vec<Outcome>,
}

#[derive(Clone, Default)]
struct Statement {
    sql: String,
    parameters: usize,
    types: Vec<u32>,
    columns: Vec<Column>,
}

/// A command that the server has yet to answer.
enum Call {
    Login,
    Query,
    Prepare(String),
    Execute(u64),
    /// Only the first packet of the reply is read.
    Other,
}

/// Which packets of a reply come next.
#[derive(Clone, Copy, Default)]
enum Stage {
    #[default]
    First,
    Columns(u64),
    EndOfColumns,
    Rows,
    /// The id of a prepared statement, and how many packets about its parameters are left. Its columns follow.
    Prepared(u64, u64),
}

impl Reader for MySql {
    fn read(&mut self, way: usize, mut bytes: &[u8], out: &mut Vec<Message>) -> Option<usize> {
        // A packet begins with its length and its sequence number, which is 0 for a command and 1 where a reply begins.
        let Some((length, sequence)) = number(&mut bytes, 3).zip(number(&mut bytes, 1)) else { return Some(0) };
        let Some(mut body) = bytes.get(..length as usize) else { return Some(0) };
        match (way, self.offered, self.capabilities) {
            (1, None, _) => {
                // The greeting: a version, 13 other bytes, the low half of the capabilities, 3 other bytes, and their high half.
                take_text(&mut body)?;
                self.offered = Some(number(&mut body.get(13..)?, 2)? | number(&mut body.get(18..)?, 2)? << 16);
            }
            (0, Some(offered), None) => {
                // The log-in: the capabilities, 28 other bytes, and the user.
                let both = Some(number(&mut body, 4)? & offered).filter(|it| it & (TLS | COMPRESS) == 0)?;
                out.push(Message::request(Body::LogIn(take_text(&mut body.get(28..)?)?), Effect::Session));
                self.capabilities = Some(both);
                self.pending.push_back(Call::Login);
            }
            (0, ..) if sequence == 0 => self.read_command(body, out)?,
            (0, ..) => {}
            _ => self.read_reply(sequence, body, out)?,
        }
        Some(4 + length as usize)
    }
}

impl MySql {
    fn supports(&self, capability: u64) -> bool {
        self.capabilities.is_some_and(|all| all & capability != 0)
    }

    fn read_command(&mut self, mut body: &[u8], out: &mut Vec<Message>) -> Option<()> {
        let (body, has_names) = (&mut body, self.supports(ATTRIBUTES));
        let (request, call) = match number(body, 1)? {
            COM_QUERY => {
                if has_names {
                    let (count, _) = (packed(body)?, packed(body)?);
                    parameters(body, count as usize, &mut Vec::new(), true)?;
                }
                (Body::Execute(vec![Query::new(String::from_utf8_lossy(body).into(), Vec::new(), true)]), Call::Query)
            }
            COM_STMT_PREPARE => {
                self.last_prepared = String::from_utf8_lossy(body).into_owned();
                let query = Query::new(self.last_prepared.clone(), Vec::new(), true);
                (Body::Prepare(query), Call::Prepare(self.last_prepared.clone()))
            }
            COM_STMT_EXECUTE => {
                let (id, _) = (number(body, 4)?, number(body, 5)?);
                // MariaDB executes the last statement before its id is known.
                let (sql, count) = (self.last_prepared.clone(), self.last_prepared.matches('?').count());
                let mut last = Statement { sql, parameters: count, ..Statement::default() };
                let statement = self.statements.get_mut(&id).unwrap_or(&mut last);
                let count = if has_names { packed(body).unwrap_or(0) as usize } else { statement.parameters };
                let values = parameters(body, count, &mut statement.types, has_names).unwrap_or_default();
                (Body::Execute(vec![Query::new(statement.sql.clone(), values, true)]), Call::Execute(id))
            }
            // These have no reply.
            COM_QUIT | COM_STMT_SEND_LONG_DATA | COM_STMT_CLOSE => return Some(()),
            COM_INIT_DB => (Body::Text(format!("USE {}", value(body))), Call::Other),
            COM_PING => (Body::Ping, Call::Other),
            other => (Body::UnknownCommand(other), Call::Other),
        };
        out.push(Message::request(request, Effect::Session));
        self.pending.push_back(call);
        Some(())
    }

    fn read_reply(&mut self, sequence: u64, mut body: &[u8], out: &mut Vec<Message>) -> Option<()> {
        let (first, mut rest) = body.split_first().map(|(first, rest)| (*first, rest))?;
        let after_columns = if self.supports(NO_EOF) { Stage::Rows } else { Stage::EndOfColumns };
        // An OK packet has the number of changed rows, the last inserted id, and the status. This returns the first and the last.
        let status = |rest: &mut &[u8]| Some((packed(rest)?, packed(rest).and(number(rest, 2))?));
        match (self.stage, self.pending.front(), first) {
            (.., ERR_PACKET) => {
                let code = number(&mut rest, 2)?;
                // `#` and the five characters of the SQL state may precede the text.
                let message = String::from_utf8_lossy(rest.get(if rest.starts_with(b"#") { 6 } else { 0 }..)?);
                self.finish(SqlResult::Error(format!("ERROR {code}: {message}")), 0, out);
            }
            (Stage::Columns(left), ..) => {
                self.columns.push(column(body)?);
                self.stage = if left > 1 { Stage::Columns(left - 1) } else { after_columns };
            }
            (Stage::EndOfColumns, ..) => self.stage = Stage::Rows,
            (Stage::Rows, _, EOF_PACKET) => {
                let status = if self.supports(NO_EOF) { status(&mut rest)?.1 } else { number(&mut rest, 4)? >> 16 };
                self.outcomes.push(Outcome::of(self.rows.count == 0));
                let rows = SqlResult::Rows(std::mem::take(&mut self.rows));
                self.finish(rows, status, out);
            }
            (Stage::Rows, call, _) => {
                let is_binary = matches!(call, Some(Call::Execute(_)));
                self.rows.add(&self.columns, || row(body, &self.columns, is_binary));
            }
            (Stage::Prepared(id, 0), ..) if sequence != 1 => self.statements.get_mut(&id)?.columns.extend(column(body)),
            (Stage::Prepared(id, left), ..) if sequence != 1 => self.stage = Stage::Prepared(id, left - 1),
            (_, Some(Call::Login), OK_PACKET) => self.finish(SqlResult::Changed(0), 0, out),
            // These are steps of the authentication, or the rest of a reply that is finished already.
            (_, None | Some(Call::Login), _) => {}
            _ if sequence != 1 && self.results.is_empty() => {}
            (_, Some(Call::Other), _) => self.finish(SqlResult::Changed(0), 0, out),
            (_, Some(Call::Prepare(sql)), _) => {
                // The id is followed by the numbers of columns and of parameters, in two bytes each.
                let (id, parameters) = (number(&mut rest, 4)?, number(&mut rest, 4)? >> 16);
                let statement = Statement { sql: sql.clone(), parameters: parameters as usize, ..Statement::default() };
                self.statements.insert(id, statement);
                self.finish(SqlResult::Changed(0), 0, out);
                self.stage = Stage::Prepared(id, parameters);
            }
            (.., OK_PACKET) => {
                let (changed, status) = status(&mut rest)?;
                self.outcomes.push(Outcome::of(changed == 0));
                self.finish(SqlResult::Changed(changed), status, out);
            }
            (_, call, _) => {
                // A result with rows begins with its number of columns.
                (self.stage, self.columns) = (Stage::Columns(packed(&mut body)?), Vec::new());
                // MariaDB does not repeat the columns of a prepared statement.
                if let (Some(Call::Execute(id)), [0]) = (call, body) {
                    let statement = self.statements.get(id).or(self.statements.values().next_back())?;
                    (self.stage, self.columns) = (after_columns, statement.columns.clone());
                }
            }
        }
        Some(())
    }

    fn finish(&mut self, result: SqlResult, status: u64, out: &mut Vec<Message>) {
        let is_error = matches!(result, SqlResult::Error(_));
        self.results.push(result);
        (self.stage, self.rows) = Default::default();
        if status & MORE_RESULTS == 0 {
            self.pending.pop_front();
            let outcomes = std::mem::take(&mut self.outcomes);
            let is_in_transaction = (!is_error && !outcomes.is_empty()).then_some(status & IN_TRANSACTION != 0);
            let reply = Message::reply(Body::Results(std::mem::take(&mut self.results)), is_error);
            out.push(Message { outcomes, is_in_transaction, ..reply });
        }
    }
}

fn number(body: &mut &[u8], bytes: usize) -> Option<u64> {
    Some(body.split_off(..bytes)?.iter().rfold(0, |number, byte| number << 8 | u64::from(*byte)))
}

/// Reads a length-encoded integer, whose first byte says how long it is.
fn packed(body: &mut &[u8]) -> Option<u64> {
    match number(body, 1)? {
        0xfb | 0xff => None,
        0xfc => number(body, 2),
        0xfd => number(body, 3),
        0xfe => number(body, 8),
        small => Some(small),
    }
}

fn bytes<'a>(body: &mut &'a [u8]) -> Option<&'a [u8]> {
    let length = packed(body)? as usize;
    body.split_off(..length)
}

/// Reads the definition of a column. Its fifth string is the name. Near its end are the type and flags, where 0x20 is unsigned.
fn column(mut body: &[u8]) -> Option<Column> {
    let name = value((0..5).map_while(|_| bytes(&mut body)).nth(4)?);
    let [kind, flags, ..] = *body.last_chunk::<6>()?;
    Some((name, u32::from(kind) | if flags & 0x20 == 0 { 0 } else { UNSIGNED }))
}

fn row(mut body: &[u8], columns: &[Column], is_binary: bool) -> Option<Vec<Option<String>>> {
    if !is_binary {
        return Some(columns.iter().map(|_| bytes(&mut body).map(value)).collect());
    }
    // A binary row begins with a zero byte, and a bitmap of nulls whose first two bits are unused.
    let nulls = &body.split_off(..=(columns.len() + 2).div_ceil(8))?[1..];
    values(&mut body, nulls, (2..).zip(columns.iter().map(|(_, kind)| *kind)))
}

/// Reads a bitmap of nulls, a byte that is 1 if new `types` follow (each with a name if `has_names`), and the values.
fn parameters(body: &mut &[u8], count: usize, types: &mut Vec<u32>, has_names: bool) -> Option<Vec<Option<String>>> {
    let nulls = body.split_off(..count.div_ceil(8))?;
    if count > 0 && number(body, 1)? == 1 {
        let one = |_| {
            let kind = number(body, 2)? as u32;
            (!has_names || bytes(body).is_some()).then_some(kind)
        };
        *types = (0..count).map(one).collect::<Option<_>>()?;
    }
    values(body, nulls, types.iter().copied().enumerate())
}

/// Reads values in the binary format. `all` gives each value's bit in `nulls`, and its type.
fn values(body: &mut &[u8], nulls: &[u8], all: impl Iterator<Item = (usize, u32)>) -> Option<Vec<Option<String>>> {
    all.map(
        |(bit, kind)| if nulls.get(bit / 8)? >> (bit % 8) & 1 == 1 { Some(None) } else { binary(body, kind).map(Some) },
    )
    .collect()
}

fn binary(body: &mut &[u8], kind: u32) -> Option<String> {
    // The types: 1 `TINY`, 2 `SHORT`, 13 `YEAR`, 3 `LONG`, 9 `INT24`, 8 `LONGLONG`, 4 `FLOAT`, 5 `DOUBLE`, 7 `TIMESTAMP`,
    // 10 `DATE` and 12 `DATETIME`. The others are read as strings.
    let length = match kind & 0xff {
        1 => 1,
        2 | 13 => 2,
        3 | 9 => 4,
        8 => 8,
        4 => return Some(f32::from_bits(number(body, 4)? as u32).to_string()),
        5 => return Some(f64::from_bits(number(body, 8)?).to_string()),
        7 | 10 | 12 => {
            let mut time = bytes(body)?;
            let [year, month, day, hour, minute, second] =
                [2, 1, 1, 1, 1, 1].map(|n| number(&mut time, n).unwrap_or(0));
            return Some(format!("{year:04}-{month:02}-{day:02} {hour:02}:{minute:02}:{second:02}"));
        }
        _ => return bytes(body).map(value),
    };
    let (bits, unused) = (number(body, length)?, 64 - 8 * length);
    Some(if kind & UNSIGNED == 0 { ((bits << unused) as i64 >> unused).to_string() } else { bits.to_string() })
}
