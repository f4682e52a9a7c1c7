//! Parses both directions of an HTTP/1 connection, however the bytes are split into packets.

use std::{
    collections::{BTreeSet, VecDeque},
    io::Read,
};

const HEAD_BYTES_MAX: usize = 256 << 10;
const HEADERS_MAX: usize = 256;

/// The longest line between two chunks.
const LINE_BYTES_MAX: usize = 8 << 10;

/// A request or a response.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Message {
    /// The method and the target are empty in a response.
    pub(crate) method: String,
    pub(crate) target: String,
    /// 0 in a request.
    pub(crate) status: u16,
    /// The names are in lower case.
    pub(crate) headers: Vec<(String, String)>,
    /// The original spelling of those header names in a request that have capitals.
    pub(crate) spellings: BTreeSet<String>,
    /// Without the framing of chunks, and cut at the parser's limit.
    pub(crate) body: Vec<u8>,
    /// The length of the whole body.
    pub(crate) body_bytes: u64,
}

/// The state of one connection. `way` is the direction: 0 from the caller, and 1 to it.
#[derive(Debug)]
pub(crate) struct Parser {
    ways: [Stream; 2],
    /// For each request that has no response yet, whether it is a `HEAD`.
    asked: VecDeque<bool>,
    body_bytes_max: usize,
    is_foreign: bool,
}

#[derive(Debug, Default)]
struct Stream {
    unread: Vec<u8>,
    awaits: Awaits,
    message: Message,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
enum Awaits {
    #[default]
    Head,
    /// This many bytes are left. `Body(0)` also stands for any message that is complete.
    Body(u64),
    ChunkSize,
    Chunk(u64),
    Trailer,
    Close,
}

/// The bytes are not HTTP.
struct Foreign;

impl Message {
    pub(crate) fn header(&self, name: &str) -> Option<&str> {
        self.headers.iter().find(|(own, _)| own == name).map(|(_, value)| value.as_str())
    }

    pub(crate) fn keep_spellings<'a>(&mut self, names: impl Iterator<Item = &'a str>) {
        self.spellings = names.filter(|name| name.contains(char::is_uppercase)).map(str::to_owned).collect();
    }

    /// The name of a header as it was sent.
    pub(crate) fn spelled<'a>(&'a self, name: &'a str) -> &'a str {
        self.spellings.iter().find(|sent| sent.eq_ignore_ascii_case(name)).map_or(name, String::as_str)
    }

    /// Undoes the body's `Content-Encoding`, and keeps at most `bytes_max` bytes. If that fails, the body is unchanged.
    pub(crate) fn decompress(&mut self, bytes_max: usize) {
        let packed = self.body.as_slice();
        let reader: Box<dyn Read> = match self.header("content-encoding").map(str::to_ascii_lowercase).as_deref() {
            Some("gzip" | "x-gzip") => Box::new(flate2::read::MultiGzDecoder::new(packed)),
            // `deflate` may come with zlib's header, which begins with this byte, or without.
            Some("deflate") if packed.first() == Some(&0x78) => Box::new(flate2::read::ZlibDecoder::new(packed)),
            Some("deflate") => Box::new(flate2::read::DeflateDecoder::new(packed)),
            Some("br") => Box::new(brotli_decompressor::Decompressor::new(packed, 4_096)),
            Some("zstd") => match ruzstd::decoding::StreamingDecoder::new(packed) {
                Ok(decoder) => Box::new(decoder),
                Err(_) => return,
            },
            _ => return,
        };
        let mut body = Vec::new();
        if reader.take(bytes_max as u64 + 1).read_to_end(&mut body).is_ok() {
            self.body_bytes = body.len() as u64;
            body.truncate(bytes_max);
            self.body = body;
            self.headers.retain(|(name, _)| name != "content-encoding");
        }
    }
}

impl Parser {
    /// Creates a parser that keeps at most `body_bytes_max` bytes of each body.
    pub(crate) fn new(body_bytes_max: usize) -> Self {
        Self { ways: Default::default(), asked: VecDeque::new(), body_bytes_max, is_foreign: false }
    }

    /// Whether the connection carries something other than HTTP, from its start or since an upgrade.
    pub(crate) const fn is_foreign(&self) -> bool {
        self.is_foreign
    }

    /// Returns the message in this direction whose head has been read, but whose body is incomplete.
    pub(crate) fn unfinished(&self, way: usize) -> Option<&Message> {
        (self.ways[way].awaits != Awaits::Head).then_some(&self.ways[way].message)
    }

    /// Takes the next bytes in one direction (empty at its end). Returns the messages that they complete, but no interim responses.
    pub(crate) fn feed(&mut self, way: usize, bytes: &[u8]) -> Vec<Message> {
        let (mut unread, mut at, mut complete) = (std::mem::take(&mut self.ways[way].unread), 0, Vec::new());
        unread.extend_from_slice(bytes);
        if bytes.is_empty() && self.ways[way].awaits == Awaits::Close {
            self.ways[way].awaits = Awaits::Body(0);
        }
        while !self.is_foreign {
            if self.ways[way].awaits == Awaits::Body(0) {
                let Stream { message, .. } = std::mem::take(&mut self.ways[way]);
                // 101 switches to another protocol.
                self.is_foreign = message.status == 101;
                let is_interim = matches!(message.status, 100 | 102..200);
                complete.extend((!is_interim).then_some(message));
                continue;
            }
            match self.read(way, &unread[at..]) {
                Ok(0) => {
                    self.ways[way].unread = unread.split_off(at);
                    break;
                }
                Ok(count) => at += count,
                Err(Foreign) => self.is_foreign = true,
            }
        }
        complete
    }

    /// Reads the next part of a message, and returns its length; 0 if more bytes are needed.
    fn read(&mut self, way: usize, bytes: &[u8]) -> Result<usize, Foreign> {
        let Stream { awaits, message, .. } = &mut self.ways[way];
        let left = match *awaits {
            Awaits::Head => return self.read_head(way, bytes),
            Awaits::Body(left) | Awaits::Chunk(left) => left,
            Awaits::Close => u64::MAX,
            Awaits::ChunkSize | Awaits::Trailer => {
                let Some(end) = bytes.iter().position(|byte| *byte == b'\n') else {
                    return if bytes.len() > LINE_BYTES_MAX { Err(Foreign) } else { Ok(0) };
                };
                let line = String::from_utf8_lossy(&bytes[..end]);
                *awaits = match (*awaits, line.split(';').next().unwrap_or_default().trim()) {
                    (Awaits::Trailer, "") => Awaits::Body(0),
                    // An empty line ends the previous chunk.
                    (Awaits::Trailer, _) | (_, "") => *awaits,
                    (_, size) => match u64::from_str_radix(size, 16).map_err(|_| Foreign)? {
                        0 => Awaits::Trailer,
                        size => Awaits::Chunk(size),
                    },
                };
                return Ok(end + 1);
            }
        };
        let count = left.min(bytes.len() as u64);
        let room = self.body_bytes_max - message.body.len();
        message.body.extend_from_slice(&bytes[..room.min(count as usize)]);
        message.body_bytes += count;
        *awaits = match *awaits {
            Awaits::Chunk(_) if count == left => Awaits::ChunkSize,
            Awaits::Chunk(_) => Awaits::Chunk(left - count),
            Awaits::Body(_) => Awaits::Body(left - count),
            other => other,
        };
        Ok(count as usize)
    }

    fn read_head(&mut self, way: usize, bytes: &[u8]) -> Result<usize, Foreign> {
        let (mut headers, mut message) = (vec![httparse::EMPTY_HEADER; HEADERS_MAX], Message::default());
        let parsed = if way == 0 {
            let mut request = httparse::Request::new(&mut headers);
            let parsed = request.parse(bytes);
            [message.method, message.target] = [request.method, request.path].map(|it| it.unwrap_or("").to_owned());
            parsed
        } else {
            let mut response = httparse::Response::new(&mut headers);
            let parsed = response.parse(bytes);
            message.status = response.code.unwrap_or_default();
            parsed
        };
        let httparse::Status::Complete(length) = parsed.map_err(|_| Foreign)? else {
            return if bytes.len() > HEAD_BYTES_MAX { Err(Foreign) } else { Ok(0) };
        };
        let headers = headers.iter().take_while(|header| !header.name.is_empty());
        if way == 0 {
            message.keep_spellings(headers.clone().map(|header| header.name));
        }
        message.headers =
            headers.map(|it| (it.name.to_ascii_lowercase(), String::from_utf8_lossy(it.value).into_owned())).collect();
        self.asked.extend((way == 0).then_some(message.method == "HEAD"));
        let answers_head = message.status >= 200 && self.asked.pop_front() == Some(true);
        let awaits = match (message.header("transfer-encoding"), message.header("content-length")) {
            _ if answers_head || matches!(message.status, 100..200 | 204 | 304) => Awaits::Body(0),
            (Some(encoding), _) if encoding.to_ascii_lowercase().ends_with("chunked") => Awaits::ChunkSize,
            (_, Some(length)) => Awaits::Body(length.trim().parse().map_err(|_| Foreign)?),
            _ if way == 0 => Awaits::Body(0),
            _ => Awaits::Close,
        };
        (self.ways[way].awaits, self.ways[way].message) = (awaits, message);
        Ok(length)
    }
}
