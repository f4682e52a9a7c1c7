//! One HTTP request on a connection of its own. No redirect is followed.

use std::{
    io::{self, Read as _, Write as _},
    net::TcpStream,
};

use serde_json::Value;

/// What a server answered.
#[derive(Debug)]
pub(crate) struct Answer {
    pub(crate) status: u16,
    /// The status line and the headers.
    pub(crate) head: String,
    pub(crate) body: String,
}

impl Answer {
    /// The body, which must be JSON.
    #[track_caller]
    pub(crate) fn json(&self) -> Value {
        serde_json::from_str(&self.body).unwrap_or_else(|error| panic!("{error}: {self:?}"))
    }
}

/// Sends a request such as `GET /health`, and reads the whole answer. Each header is `name: value`.
#[track_caller]
pub(crate) fn request(authority: &str, line: &str, headers: &[&str], body: &str) -> Answer {
    try_request(authority, line, headers, body).unwrap_or_else(|| panic!("{authority} does not answer {line}"))
}

/// Sends a request and returns its answer; none if nobody answers.
pub(crate) fn try_request(authority: &str, line: &str, headers: &[&str], body: &str) -> Option<Answer> {
    let mut bytes = Vec::new();
    // A server that refuses a body may reset the connection behind its answer.
    let _ = send(authority, line, headers, body).ok()?.read_to_end(&mut bytes);
    let text = String::from_utf8_lossy(&bytes);
    let (head, body) = text.split_once("\r\n\r\n")?;
    Some(Answer { status: head.split(' ').nth(1)?.parse().ok()?, head: head.to_owned(), body: body.to_owned() })
}

/// Sends a request, and leaves the answer to the caller.
pub(crate) fn send(authority: &str, line: &str, headers: &[&str], body: &str) -> io::Result<TcpStream> {
    let mut stream = TcpStream::connect(authority)?;
    let first = format!("{line} HTTP/1.1\r\nhost: {authority}\r\nconnection: close\r\ncontent-length: {}", body.len());
    // A server that finds the body too large may answer and close before all of it is sent.
    let _ = stream.write_all([&[first.as_str()], headers, &["", body]].concat().join("\r\n").as_bytes());
    Ok(stream)
}
