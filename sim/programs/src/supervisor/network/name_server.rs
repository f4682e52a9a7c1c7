//! The name server that each host has on its loopback, as in a network of Docker. It answers over UDP (RFC 1035) from the
//! host's table of names, and has the faults of that host's look-ups.

use std::{net::Ipv4Addr, sync::atomic::Ordering::Relaxed};

use dacapo_preload::{names, shared_page::SharedPage};

/// A header has an id, flags, and the numbers of questions, answers and two further kinds of records, in two bytes each.
const HEADER_BYTES: usize = 12;
const LABEL_BYTES_MAX: usize = 63;
const NAME_BYTES_MAX: usize = 255;

/// Every resolver accepts a reply of this size. Addresses that do not fit are left out.
const REPLY_BYTES_MAX: usize = 512;

const TTL_SECONDS: u32 = 600;

const A: u16 = 1;
const PTR: u16 = 12;
const ANY: u16 = 255;

/// Bits of a header's third byte.
const IS_REPLY: u8 = 0x80;
const OPCODE: u8 = 0x78;
const RECURSION_DESIRED: u8 = 1;
/// A bit of its fourth.
const RECURSION_AVAILABLE: u8 = 0x80;

#[derive(Clone, Copy)]
enum Code {
    NoError = 0,
    FormatError = 1,
    ServerFailure = 2,
    NoSuchName = 3,
    NotImplemented = 4,
}

/// The response to a query.
pub(super) struct Reply {
    pub(super) bytes: Vec<u8>,
    /// The name whose address was asked for, if no host has it.
    pub(super) unknown: Option<String>,
}

struct Question<'a> {
    /// As it was sent: some resolvers compare the case of its letters.
    bytes: &'a [u8],
    name: String,
    kind: u16,
}

/// Answers a datagram, or returns `None` if it is not a query. `rotation` selects which of several addresses comes first.
pub(super) fn answer(query: &[u8], page: &SharedPage, rotation: usize) -> Option<Reply> {
    let (header, body) = query.split_first_chunk().filter(|(header, _)| header[2] & IS_REPLY == 0)?;
    let reply = |code, question, records| Reply { bytes: encode(header, code, question, records), unknown: None };
    let has_one_question = header[4..6] == [0, 1];
    let Some(Question { bytes, name, kind }) = parse_question(body).filter(|_| has_one_question) else {
        return Some(reply(Code::FormatError, &[], Vec::new()));
    };
    Some(match records(page, &name) {
        _ if header[2] & OPCODE != 0 => reply(Code::NotImplemented, bytes, Vec::new()),
        _ if page.lookup_fails.load(Relaxed) != 0 => reply(Code::ServerFailure, bytes, Vec::new()),
        // Resolvers ask for both families, which counts as one look-up.
        none if none.is_empty() => {
            Reply { unknown: (kind == A).then_some(name), ..reply(Code::NoSuchName, bytes, none) }
        }
        mut records => {
            let first = rotation % records.len();
            records.rotate_left(first);
            records.retain(|(its, _)| kind == *its || kind == ANY);
            reply(Code::NoError, bytes, records)
        }
    })
}

fn parse_question(body: &[u8]) -> Option<Question<'_>> {
    let (mut labels, mut at) = (Vec::new(), 0);
    while let length @ 1.. = usize::from(*body.get(at)?) {
        let label = body.get(at + 1..=at + length).filter(|_| length <= LABEL_BYTES_MAX)?;
        labels.push(label.escape_ascii().to_string());
        at += 1 + length;
    }
    // The zero at the name's end is followed by the type and the class.
    let bytes = body.get(..at + 5).filter(|_| at < NAME_BYTES_MAX)?;
    Some(Question { bytes, name: labels.join("."), kind: u16::from_be_bytes([bytes[at + 1], bytes[at + 2]]) })
}

/// Returns the type and the data of each record of a name.
fn records(page: &SharedPage, name: &str) -> Vec<(u16, Vec<u8>)> {
    let reversed = name.to_ascii_lowercase().strip_suffix(".in-addr.arpa").and_then(|it| it.parse::<Ipv4Addr>().ok());
    let Some(host) = reversed.and_then(|reversed| names::of(page, reversed.to_bits().swap_bytes())) else {
        return names::addresses_of(page, name.as_bytes()).map(|address| (A, address.to_be_bytes().into())).collect();
    };
    let host: Vec<u8> = host.collect();
    let labels = host.split(|byte| *byte == b'.').flat_map(|label| [&[label.len() as u8], label].concat());
    vec![(PTR, labels.chain([0]).collect())]
}

fn encode(query: &[u8; HEADER_BYTES], code: Code, question: &[u8], records: Vec<(u16, Vec<u8>)>) -> Vec<u8> {
    // A compressed name: a pointer to the name that follows the header.
    const NAME_OF_QUESTION: u16 = 0xc000 + HEADER_BYTES as u16;
    const INTERNET: u16 = 1;
    const ANSWERS_AT: usize = 7;
    let flags = [IS_REPLY | (query[2] & (OPCODE | RECURSION_DESIRED)), RECURSION_AVAILABLE | code as u8];
    let (question_count, record_counts) = ([0, u8::from(!question.is_empty())], [0; 6]);
    let mut bytes = [&query[..2], &flags, &question_count, &record_counts, question].concat();
    for (kind, data) in records {
        let head = [NAME_OF_QUESTION, kind, INTERNET].map(u16::to_be_bytes);
        let record = [head.as_flattened(), &TTL_SECONDS.to_be_bytes(), &[0, data.len() as u8], &data].concat();
        if bytes.len() + record.len() <= REPLY_BYTES_MAX {
            bytes.extend(record);
            bytes[ANSWERS_AT] += 1;
        }
    }
    bytes
}
