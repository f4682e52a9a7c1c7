//! A PostgreSQL client for simple queries. Those of other crates draw a random nonce, so runs would not repeat.
//! A message has a tag, a length that includes its own 4 bytes, and a body. The server's tags are `R` for authentication,
//! `D` for a row, `E` for an error, and `Z` once it is ready for a query.

use base64::prelude::{BASE64_STANDARD, Engine as _};
use md5::{Digest as _, Md5};
use ring::{digest, hmac, pbkdf2};

use crate::tables::{
    big_endian, c_string,
    logins::Login,
    server::Row,
    stream::{Failure, Stream},
    values::hex,
};

const VERSION: [u8; 4] = [0, 3, 0, 0];

/// These take precedence over the settings of the server, the database and the user.
const OPTIONS: &str = "-c search_path=pg_catalog -c lock_timeout=1s -c statement_timeout=0 -c row_security=off -c jit=off \
                       -c enable_seqscan=off -c max_parallel_workers_per_gather=0 -c bytea_output=hex -c datestyle=ISO";

const SCRAM_FIRST: &str = "n=,r=dacapo";

pub(super) fn log_in(stream: &mut Stream<'_>, login: &Login, database: &str) -> Result<(), Failure> {
    let Login { user, password, .. } = login;
    let parameters = format!("user\0{user}\0database\0{database}\0options\0{OPTIONS}\0\0");
    send(stream, b"", &[&VERSION, parameters.as_bytes()].concat())?;
    loop {
        let (tag, body) = receive(stream)?;
        // The kinds of authentication: 3 is a plain password, 5 is MD5, 10 begins SASL, and 11 continues it.
        let response = match (tag, big_endian::<4>(&body, 0)) {
            (b'Z', _) => return Ok(()),
            (b'E', _) => return Err(parse_error(&body)),
            (b'R', Some(3)) => format!("{password}\0").into_bytes(),
            (b'R', Some(5)) => {
                let stored = hex(&Md5::digest(format!("{password}{user}")));
                format!("md5{}\0", hex(&Md5::digest([stored.as_bytes(), &body[4..]].concat()))).into_bytes()
            }
            (b'R', Some(10)) => {
                let first = format!("n,,{SCRAM_FIRST}");
                [&b"SCRAM-SHA-256\0"[..], &(first.len() as u32).to_be_bytes(), first.as_bytes()].concat()
            }
            (b'R', Some(11)) => {
                scram(password, SCRAM_FIRST, &c_string(&body[4..])).ok_or_else(Failure::malformed)?.into()
            }
            (b'R', Some(1..=9)) => return Err(Failure::Refused("it asks for more than a password".to_owned())),
            _ => continue,
        };
        send(stream, b"p", &response)?;
    }
}

pub(super) fn query(stream: &mut Stream<'_>, sql: &str) -> Result<Vec<Row>, Failure> {
    send(stream, b"Q", format!("{sql}\0").as_bytes())?;
    let (mut rows, mut error) = (Vec::new(), None);
    loop {
        match receive(stream)? {
            (b'D', body) => rows.push(parse_row(&body).ok_or_else(Failure::malformed)?),
            (b'E', body) => error = Some(parse_error(&body)),
            (b'Z', _) => return error.map_or(Ok(rows), Err),
            _ => {}
        }
    }
}

pub(super) fn send(stream: &mut Stream<'_>, tag: &[u8], body: &[u8]) -> Result<(), Failure> {
    stream.send(&[tag, &(body.len() as u32 + 4).to_be_bytes(), body])
}

fn receive(stream: &mut Stream<'_>) -> Result<(u8, Vec<u8>), Failure> {
    let head = stream.take(5)?;
    let (tag, length) = (head[0], big_endian::<4>(head, 1).and_then(|length| length.checked_sub(4)));
    Ok((tag, stream.take(length.ok_or_else(Failure::malformed)?)?.to_vec()))
}

fn parse_row(body: &[u8]) -> Option<Row> {
    // After the number of columns, each has a length and a value. The length -1 means null.
    let (mut rest, mut row) = (body.get(2..)?, Row::new());
    while let Some(length) = rest.split_off(..4) {
        row.push(match big_endian::<4>(length, 0)? {
            0xffff_ffff => None,
            length => Some(rest.split_off(..length)?.to_vec()),
        });
    }
    Some(row)
}

fn parse_error(body: &[u8]) -> Failure {
    let text = String::from_utf8_lossy(body);
    let field = |tag: char| text.split('\0').find_map(|field| field.strip_prefix(tag)).unwrap_or_default();
    let message = field('M').to_owned();
    match field('C') {
        // The server is shutting down, starting or recovering.
        "57P01" | "57P02" | "57P03" => Failure::Unavailable(message),
        _ => Failure::Refused(message),
    }
}

/// The client's last message, as in RFC 7677.
fn scram(password: &str, first: &str, challenge: &str) -> Option<String> {
    let field = |name: &str| challenge.split(',').find_map(|field| field.strip_prefix(name));
    let sign = |key: &[u8], text: &str| hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, key), text.as_bytes());
    let (salt, rounds) = (BASE64_STANDARD.decode(field("s=")?).ok()?, field("i=")?.parse().ok()?);
    let mut salted = [0; 32];
    pbkdf2::derive(pbkdf2::PBKDF2_HMAC_SHA256, rounds, &salt, password.as_bytes(), &mut salted);
    let (key, last) = (sign(&salted, "Client Key"), format!("c=biws,r={}", field("r=")?));
    let signature =
        sign(digest::digest(&digest::SHA256, key.as_ref()).as_ref(), &format!("{first},{challenge},{last}"));
    let proof: Vec<u8> = key.as_ref().iter().zip(signature.as_ref()).map(|(one, other)| one ^ other).collect();
    Some(format!("{last},p={}", BASE64_STANDARD.encode(proof)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_proof_is_that_of_the_standard() {
        let challenge = "r=rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0,s=W22ZaJ0SNY7soEsUEjb6gQ==,i=4096";
        let last = scram("pencil", "n=user,r=rOprNGfwEbeRWgbNEkqO", challenge).unwrap();
        assert!(last.ends_with("$k0,p=dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ="));
    }
}
