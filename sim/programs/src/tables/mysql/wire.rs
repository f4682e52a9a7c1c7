//! A minimal client of `MySQL` and MariaDB, for the text protocol. A packet begins with its length (3 bytes) and sequence number.

use super::passwords::{self, CACHING_SHA2, NATIVE};
use crate::tables::{
    c_string, little_endian,
    logins::Login,
    server::Row,
    stream::{Failure, Stream},
};

/// `LONG_PASSWORD`, `CONNECT_WITH_DB`, `PROTOCOL_41`, `SECURE_CONNECTION`, `MULTI_STATEMENTS`, `MULTI_RESULTS`, `PLUGIN_AUTH`.
const CAPABILITIES: u32 = 0x000b_8209;
const CONNECT_WITH_DB: u8 = 8;
const UTF8MB4: u8 = 45;
const NONCE_BYTES: usize = 20;

/// A packet of this length is continued in the next one.
const PACKET_BYTES_MAX: usize = 0xff_ffff;

const COM_QUIT: u8 = 1;
const COM_INIT_DB: u8 = 2;
const COM_QUERY: u8 = 3;

/// The first bytes of the server's packets. During a login, `END` asks for another plugin.
const OK: u8 = 0;
const MORE: u8 = 1;
const END: u8 = 0xfe;
const ERROR: u8 = 0xff;

/// The steps of `caching_sha2_password`.
const WANTS_KEY: u8 = 2;
const IS_CACHED: u8 = 3;
const IS_NOT_CACHED: u8 = 4;

const NULL: u8 = 0xfb;
const MORE_RESULTS: usize = 8;

/// A login has the packet's head (4 bytes), capabilities (4), the largest packet size (4), a character set (1), and a
/// filler (23), of which MariaDB uses the last 4. Then come the user, the proof of the password, and the database.
const USER_AT: usize = 36;

/// The user, if these first bytes of a client are a login. That is a whole packet with the sequence number 1.
pub(crate) fn user_of(bytes: &[u8]) -> Option<String> {
    let is_login = bytes.len() > USER_AT && little_endian::<4>(bytes, 0)? == (bytes.len() - 4) | 1 << 24;
    (is_login && bytes[13..32] == [0; 19]).then(|| c_string(&bytes[USER_AT..]))
}

/// The database that a packet of a client chooses, if it does.
pub(crate) fn database_of(bytes: &[u8]) -> Option<String> {
    if let Some(user) = user_of(bytes) {
        let mut rest = bytes.get(USER_AT + user.len() + 1..).filter(|_| bytes[4] & CONNECT_WITH_DB != 0)?;
        let proof_bytes = take_integer(&mut rest)?;
        return rest.get(proof_bytes..).map(c_string);
    }
    // A command is a whole packet with the sequence number 0.
    match bytes.get(3..).filter(|_| little_endian::<3>(bytes, 0) == bytes.len().checked_sub(4))? {
        [0, COM_INIT_DB, name @ ..] => Some(c_string(name)),
        [0, COM_QUERY, sql @ ..] if sql.get(..4)?.eq_ignore_ascii_case(b"use ") => {
            Some(c_string(&sql[4..]).split(';').next()?.trim().trim_matches('`').to_owned())
        }
        _ => None,
    }
}

pub(super) fn log_in(stream: &mut Stream<'_>, login: &Login, database: &str) -> Result<(), Failure> {
    let Login { user, password, .. } = login;
    let scrambled = |plugin: &str, nonce: &[u8]| {
        passwords::scrambled(plugin, password, nonce).ok_or_else(|| Failure::Refused(format!("it asks for {plugin}")))
    };
    let (plugin, mut nonce) = challenge(&receive(stream)?.1).ok_or_else(Failure::malformed)?;
    let proof = scrambled(plugin, &nonce)?;
    let head = [&CAPABILITIES.to_le_bytes()[..], &(1_u32 << 30).to_le_bytes(), &[UTF8MB4], &[0; 23]].concat();
    let tail = format!("{database}\0{plugin}\0");
    send(stream, 1, &[&head, user.as_bytes(), &[0, proof.len() as u8], &proof, tail.as_bytes()].concat())?;
    loop {
        let (sequence, packet) = receive(stream)?;
        let response = match &packet[..] {
            [OK, ..] => return Ok(()),
            [END, rest @ ..] => {
                let plugin = c_string(rest);
                nonce = rest.iter().skip(plugin.len() + 1).take(NONCE_BYTES).copied().collect();
                scrambled(&plugin, &nonce)?
            }
            [MORE, IS_CACHED] => continue,
            [MORE, IS_NOT_CACHED] => vec![WANTS_KEY],
            [MORE, key @ ..] => {
                passwords::encrypted(password, &nonce, &c_string(key)).ok_or_else(Failure::malformed)?
            }
            _ => return Err(Failure::malformed()),
        };
        send(stream, sequence.wrapping_add(1), &response)?;
    }
}

pub(super) fn log_out(stream: &mut Stream<'_>) -> Result<(), Failure> {
    send(stream, 0, &[COM_QUIT])
}

pub(super) fn query(stream: &mut Stream<'_>, sql: &str) -> Result<Vec<Row>, Failure> {
    // A row can begin with `END` too, but is then at least 9 bytes long.
    let is_end = |packet: &[u8]| packet.len() < 9 && packet.starts_with(&[END]);
    if sql.len() + 1 >= PACKET_BYTES_MAX {
        return Err(Failure::Refused("a row has more than 16 MiB".to_owned()));
    }
    send(stream, 0, &[&[COM_QUERY], sql.as_bytes()].concat())?;
    let mut rows = Vec::new();
    loop {
        let mut packet = receive(stream)?.1;
        if !packet.starts_with(&[OK]) {
            // The descriptions of the columns come first.
            while !is_end(&receive(stream)?.1) {}
            packet = receive(stream)?.1;
            while !is_end(&packet) {
                rows.push(parse_row(&packet).ok_or_else(Failure::malformed)?);
                packet = receive(stream)?.1;
            }
        }
        if status(&packet).ok_or_else(Failure::malformed)? & MORE_RESULTS == 0 {
            return Ok(rows);
        }
    }
}

/// The plugin and the nonce in the server's greeting.
fn challenge(greeting: &[u8]) -> Option<(&'static str, Vec<u8>)> {
    let after_version = &greeting[greeting.iter().position(|byte| *byte == 0)? + 1..];
    // After the version: the connection's id, 8 bytes of the nonce, flags and fillers, 12 more and a 0, and the plugin.
    let nonce = [after_version.get(4..12)?, after_version.get(31..43)?].concat();
    Some((if c_string(after_version.get(44..)?) == CACHING_SHA2 { CACHING_SHA2 } else { NATIVE }, nonce))
}

fn send(stream: &mut Stream<'_>, sequence: u8, payload: &[u8]) -> Result<(), Failure> {
    stream.send(&[&payload.len().to_le_bytes()[..3], &[sequence], payload])
}

/// The sequence number and the payload of the next packet. An error packet becomes `Failure::Refused`.
fn receive(stream: &mut Stream<'_>) -> Result<(u8, Vec<u8>), Failure> {
    let (mut payload, mut sequence, mut length) = (Vec::new(), 0, PACKET_BYTES_MAX);
    while length == PACKET_BYTES_MAX {
        let head = stream.take(4)?;
        (sequence, length) = (head[3], little_endian::<3>(head, 0).unwrap_or_default());
        payload.extend_from_slice(stream.take(length)?);
    }
    match &payload[..] {
        // An error has a code, perhaps `#` and an SQL state, and its text.
        [ERROR, _, _, b'#', _, _, _, _, _, text @ ..] | [ERROR, _, _, text @ ..] => {
            Err(Failure::Refused(c_string(text)))
        }
        _ => Ok((sequence, payload)),
    }
}

/// The flags in the packet that ends a result.
fn status(packet: &[u8]) -> Option<usize> {
    let Some(mut rest) = packet.strip_prefix(&[OK]) else { return little_endian::<2>(packet, 3) };
    // The count of changed rows and the last id come first.
    take_integer(&mut rest)?;
    take_integer(&mut rest)?;
    little_endian::<2>(rest, 0)
}

/// Consumes a length-encoded integer.
fn take_integer(bytes: &mut &[u8]) -> Option<usize> {
    match *bytes.split_off_first()? {
        NULL => Some(0),
        0xfc => little_endian::<2>(bytes.split_off(..2)?, 0),
        0xfd => little_endian::<3>(bytes.split_off(..3)?, 0),
        0xfe => little_endian::<8>(bytes.split_off(..8)?, 0),
        short => Some(short.into()),
    }
}

fn parse_row(mut packet: &[u8]) -> Option<Row> {
    let mut row = Row::new();
    while let Some(&first) = packet.first() {
        let length = take_integer(&mut packet)?;
        let value = packet.split_off(..length)?;
        row.push((first != NULL).then(|| value.to_vec()));
    }
    Some(row)
}
