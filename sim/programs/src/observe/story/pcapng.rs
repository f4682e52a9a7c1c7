//! Writes what was sent as a pcapng file. The simulated network has no packets, so each write becomes TCP segments over IPv4.

use std::{
    collections::{BTreeMap, BTreeSet},
    ops::Range,
};

use dacapo_core::{NodeName, Timestamp};

use crate::{observe::protocols::secrets, topology::address};

/// TCP's flags. `FIN`, `RST` and `PUSH` include `ACK`.
pub(super) const FIN: u8 = 0x11;
pub(super) const RST: u8 = 0x14;
const SYN: u8 = 0x02;
const ACK: u8 = 0x10;
const PUSH: u8 = 0x18;

/// Packets beyond this size of the file are left out, and the file's comment says so.
const FILE_BYTES_MAX: usize = 32 << 20;
const SEGMENT_BYTES_MAX: usize = 60_000;
const HEADERS_BYTES: usize = 40;

/// Shorter secrets are not hidden, since they could be part of a protocol's framing.
const SECRET_BYTES_MIN: usize = 4;

/// A connection.
#[derive(Default)]
pub(super) struct Flow {
    hosts: [usize; 2],
    ports: [u32; 2],
    /// The next sequence number of each end.
    next: [u32; 2],
    number: u32,
}

#[derive(Default)]
pub(super) struct Capture {
    epoch_us: u64,
    blocks: Vec<u8>,
    flows: u32,
    /// The byte ranges in `blocks` that hold the payload, for each flow and direction.
    payloads: BTreeMap<(u32, usize), Vec<Range<usize>>>,
    secrets: BTreeMap<u32, BTreeSet<Vec<u8>>>,
    is_cut: bool,
}

impl Capture {
    pub(super) fn new(epoch_us: u64) -> Self {
        Self { epoch_us, ..Self::default() }
    }

    pub(super) fn connect(&mut self, at: Timestamp, hosts: [usize; 2], ports: [u32; 2]) -> Flow {
        self.flows += 1;
        // A host reuses its ports after a restart. Different sequence numbers distinguish such connections.
        let mut flow = Flow { hosts, ports, next: [self.flows.wrapping_mul(0x9e37_79b9); 2], number: self.flows };
        self.signal(at, &mut flow, 0, SYN);
        self.signal(at, &mut flow, 1, SYN | ACK);
        self.packet(at, &mut flow, 0, ACK, &[]);
        flow
    }

    pub(super) fn signal(&mut self, at: Timestamp, flow: &mut Flow, way: usize, flags: u8) {
        self.packet(at, flow, way, flags, &[]);
        flow.next[way] = flow.next[way].wrapping_add(1);
    }

    /// Records that `bytes` bytes were sent. Those that `data` lacks leave a gap in the sequence numbers.
    pub(super) fn send(&mut self, at: Timestamp, flow: &mut Flow, way: usize, data: &[u8], bytes: u64) {
        data.chunks(SEGMENT_BYTES_MAX).for_each(|segment| self.packet(at, flow, way, PUSH, segment));
        flow.next[way] = flow.next[way].wrapping_add(bytes.saturating_sub(data.len() as u64) as u32);
        self.is_cut |= data.is_empty();
    }

    /// Registers secrets that are to be overwritten wherever they occur in a flow.
    pub(super) fn hide(&mut self, flow: &Flow, secrets: impl Iterator<Item = Vec<u8>>) {
        for secret in secrets {
            self.secrets.entry(flow.number).or_default().insert(secret);
        }
    }

    /// Returns the file, with the registered and the `known` secrets overwritten.
    pub(super) fn finish(mut self, hosts: &[NodeName], known: &BTreeSet<String>) -> Vec<u8> {
        for ((flow, _), ranges) in &self.payloads {
            let own = self.secrets.get(flow).into_iter().flatten().map(Vec::as_slice);
            let stream: Vec<u8> = ranges.iter().flat_map(|range| &self.blocks[range.clone()]).copied().collect();
            let all = own.chain(known.iter().map(String::as_bytes)).chain(http_secrets(&stream));
            overwrite(&mut self.blocks, ranges, &stream, all);
        }
        let comment =
            if self.is_cut { "Simulated by Dacapo. Some bytes are left out." } else { "Simulated by Dacapo." };
        let name = |(n, host): (usize, &NodeName)| {
            option(1, &[&address(n).to_be_bytes(), host.as_str().as_bytes(), b"\0"].concat())
        };
        let (mut file, names) = (Vec::new(), hosts.iter().enumerate().flat_map(name).collect::<Vec<u8>>());
        // The blocks: a section of version 1.0 and unknown length, an interface (1) for raw IP (101), and the names of the
        // addresses (4). Four zero bytes end a list, and the option 1 is a comment or an IPv4 name.
        let version = [0x1a, 0x2b, 0x3c, 0x4d, 0, 1, 0, 0];
        block(&mut file, 0x0a0d_0d0a, &[&version, &[0xff; 8], &option(1, comment.as_bytes()), &[0; 4]]);
        block(&mut file, 1, &[&[0, 101, 0, 0], &[0; 4]]);
        block(&mut file, 4, &[&names, &[0; 4]]);
        file.append(&mut self.blocks);
        file
    }

    fn packet(&mut self, at: Timestamp, flow: &mut Flow, way: usize, flags: u8, data: &[u8]) {
        if self.blocks.len() > FILE_BYTES_MAX {
            self.is_cut = true;
            return;
        }
        let (length, us) = ((HEADERS_BYTES + data.len()) as u32, self.epoch_us + at.0);
        // The words of an IPv4 header: version and length; no fragments; 64 hops, TCP and the checksum; source; destination.
        let mut ip =
            [0x4500_0000 | length, 0x4000, 0x4006_0000, address(flow.hosts[way]), address(flow.hosts[1 - way])];
        ip[2] |= (0xffff - ip.iter().map(|word| u64::from(*word)).sum::<u64>() % 0xffff) as u32;
        let (ports, acknowledged) = (flow.ports[way] << 16 | flow.ports[1 - way], flow.next[1 - way]);
        let acknowledged = if flags == SYN { 0 } else { acknowledged };
        // The fourth word of TCP's header has its length (5 words), the flags, and the window.
        let tcp = [ports, flow.next[way], acknowledged, 0x5000_ffff | u32::from(flags) << 16, 0];
        // A packet block (6) begins with its interface, its time, and its length twice. 8 bytes of `block` precede that.
        let head = [[0, (us >> 32) as u32, us as u32, length, length], ip, tcp].map(|it| it.map(u32::to_be_bytes));
        let start = self.blocks.len() + 8 + size_of_val(&head);
        block(&mut self.blocks, 6, &[head.as_flattened().as_flattened(), data]);
        self.payloads.entry((flow.number, way)).or_default().push(start..start + data.len());
        flow.next[way] = flow.next[way].wrapping_add(data.len() as u32);
    }
}

/// Finds the secrets in an HTTP stream, even in messages that were too long to report, or never ended.
fn http_secrets(stream: &[u8]) -> impl Iterator<Item = &[u8]> {
    let texts = stream.utf8_chunks().map(|chunk| chunk.valid());
    let is_http = texts.clone().take(1).filter_map(|text| text.lines().next()).any(|line| line.contains("HTTP/1."));
    texts
        .take_while(move |_| is_http)
        .flat_map(|text| secrets::find(text).into_iter().map(|range| &text.as_bytes()[range]))
}

/// Overwrites with `*` the secrets in the stream that these ranges make up.
fn overwrite<'a>(blocks: &mut [u8], ranges: &[Range<usize>], stream: &[u8], secrets: impl Iterator<Item = &'a [u8]>) {
    let mut by_start: BTreeMap<[u8; SECRET_BYTES_MIN], Vec<&[u8]>> = BTreeMap::new();
    for (start, secret) in secrets.filter_map(|secret| Some((*secret.first_chunk()?, secret))) {
        by_start.entry(start).or_default().push(secret);
    }
    if by_start.is_empty() {
        return;
    }
    let mut until = 0;
    for (at, offset) in ranges.iter().cloned().flatten().enumerate() {
        let alike = stream[at..].first_chunk::<SECRET_BYTES_MIN>().and_then(|start| by_start.get(start));
        let found = alike.into_iter().flatten().filter(|secret| stream[at..].starts_with(secret));
        until = found.fold(until, |until, secret| until.max(at + secret.len()));
        if at < until {
            blocks[offset] = b'*';
        }
    }
}

fn block(file: &mut Vec<u8>, kind: u32, parts: &[&[u8]]) {
    let mut body = parts.concat();
    body.resize(body.len().next_multiple_of(4), 0);
    let length = (body.len() as u32 + 12).to_be_bytes();
    file.extend([&kind.to_be_bytes()[..], &length, &body, &length].concat());
}

fn option(code: u16, value: &[u8]) -> Vec<u8> {
    let mut bytes = [&code.to_be_bytes(), &(value.len() as u16).to_be_bytes(), value].concat();
    bytes.resize(bytes.len().next_multiple_of(4), 0);
    bytes
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_request_that_never_ends_loses_its_secrets_too() {
        let (mut capture, sent) =
            (Capture::default(), b"PUT / HTTP/1.1\r\nAuthorization: Basic abcd\r\n\r\n\xff&password=efgh&n=1");
        let mut flow = capture.connect(Timestamp(0), [0, 1], [9, 80]);
        capture.send(Timestamp(0), &mut flow, 0, sent, sent.len() as u64);
        let file = capture.finish(&[], &BTreeSet::new());
        assert!(String::from_utf8_lossy(&file).contains("Authorization: **********\r\n\r\n\u{fffd}&password=****&n=1"));
    }
}
