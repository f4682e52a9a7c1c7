//! The supervisor's end of a connection that carries one HTTP/1 request and its response. It never blocks.

use std::{collections::VecDeque, os::fd::OwnedFd};

use hyper::StatusCode;
use rustix::{
    io::Errno,
    net::{RecvFlags, SendFlags, recv, send},
};

use crate::observe::protocols::http::{Message, Parser};

/// The largest body that is passed on. Calls and their responses are far smaller.
const BODY_BYTES_MAX: usize = 64 << 20;

/// These headers describe one connection, so they are not passed on.
const HOP_BY_HOP_HEADERS: [&str; 5] = ["connection", "content-length", "expect", "keep-alive", "transfer-encoding"];

pub(super) struct HttpEnd {
    fd: OwnedFd,
    parser: Parser,
    /// The direction that this end receives, for the parser: 0 for requests, 1 for responses.
    direction: usize,
    unsent: VecDeque<u8>,
}

/// What has arrived since the previous call of `receive`.
pub(super) enum ReadProgress {
    Nothing,
    Part,
    Whole(Message),
    Closed,
    NotHttp,
}

impl HttpEnd {
    /// The end that receives the request.
    pub(super) fn server(fd: OwnedFd) -> Self {
        Self { fd, parser: Parser::new(BODY_BYTES_MAX), direction: 0, unsent: VecDeque::new() }
    }

    /// The end that sends this request.
    pub(super) fn client(fd: OwnedFd, request: &Message) -> Self {
        let (mut parser, bytes) = (Parser::new(BODY_BYTES_MAX), encode(request));
        // The parser must have seen the request in order to read its response.
        parser.feed(0, &bytes);
        let mut end = Self { fd, parser, direction: 1, unsent: bytes.into() };
        end.flush();
        end
    }

    /// The response is sent with the next [flush](Self::flush).
    pub(super) fn respond(&mut self, response: &Message) {
        self.unsent.extend(encode(response));
    }

    /// Responds without the second half of the body.
    pub(super) fn respond_half(&mut self, response: &Message) {
        self.respond(response);
        self.unsent.truncate(self.unsent.len() - response.body.len().div_ceil(2));
    }

    pub(super) fn has_unsent(&self) -> bool {
        !self.unsent.is_empty()
    }

    /// Sends as much as the socket accepts. Returns whether any bytes left the queue.
    pub(super) fn flush(&mut self) -> bool {
        let before = self.unsent.len();
        while self.has_unsent() {
            match send(&self.fd, self.unsent.as_slices().0, SendFlags::DONTWAIT | SendFlags::NOSIGNAL) {
                Ok(count) => drop(self.unsent.drain(..count)),
                Err(Errno::AGAIN) => break,
                Err(_) => self.unsent.clear(),
            }
        }
        self.unsent.len() < before
    }

    pub(super) fn receive(&mut self) -> ReadProgress {
        let (mut buffer, mut received) = ([0; 8_192], ReadProgress::Nothing);
        loop {
            let count = match recv(&self.fd, &mut buffer[..], RecvFlags::DONTWAIT) {
                Ok((count, _)) => count,
                Err(Errno::AGAIN) => return received,
                // Any other error counts as the end of the stream.
                Err(_) => 0,
            };
            if let Some(message) = self.parser.feed(self.direction, &buffer[..count]).into_iter().next() {
                return ReadProgress::Whole(message);
            }
            if self.parser.is_foreign() {
                return ReadProgress::NotHttp;
            }
            if count == 0 {
                return ReadProgress::Closed;
            }
            received = ReadProgress::Part;
        }
    }
}

/// A `POST` with a body in JSON.
pub(super) fn post(host: &str, target: &str, body: Vec<u8>) -> Message {
    let headers = vec![("host".into(), host.into()), ("content-type".into(), "application/json".into())];
    Message { method: "POST".into(), target: target.into(), headers, body, ..Message::default() }
}

fn encode(message: &Message) -> Vec<u8> {
    // A request has no valid status.
    let mut lines = vec![match StatusCode::from_u16(message.status) {
        Ok(status) => format!("HTTP/1.1 {} {}", message.status, status.canonical_reason().unwrap_or("Unknown")),
        Err(_) => format!("{} {} HTTP/1.1", message.method, message.target),
    }];
    for (name, value) in message.headers.iter().filter(|(name, _)| !HOP_BY_HOP_HEADERS.contains(&name.as_str())) {
        lines.push(format!("{}: {value}", message.spelled(name)));
    }
    let body = if matches!(message.status, 204 | 304) { &[] } else { message.body.as_slice() };
    lines.push(format!("Content-Length: {}\r\nConnection: close\r\n\r\n", body.len()));
    [lines.join("\r\n").as_bytes(), body].concat()
}
