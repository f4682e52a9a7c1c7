//! Sends header names as a test has spelled them. `hyper` writes lower case, and some applications notice the difference.
//!
//! `hyper` also refuses or cuts targets that servers accept, such as a query with `"`. It gets a placeholder of the same length,
//! which is replaced here.

use std::{
    collections::BTreeSet,
    io::{self, IoSlice},
    pin::Pin,
    task::{Context, Poll, ready},
};

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

/// How a recorded request differs from what `hyper` would write.
#[derive(Default)]
pub(super) struct Spelling {
    /// The header names that contain capital letters.
    pub(super) names: BTreeSet<String>,
    /// The path and query, if they are sent without any check.
    pub(super) target: Option<String>,
}

impl Spelling {
    /// Sends this target unchanged. Only characters that would end it on the wire are encoded; a test client may allow them.
    pub(super) fn keep_target(&mut self, target: &str) {
        let mut sent = String::new();
        for character in target.chars() {
            if character == ' ' || character.is_ascii_control() {
                sent.push_str(percent_encoding::percent_encode_byte(character as u8));
            } else {
                sent.push(character);
            }
        }
        self.target = Some(sent);
    }

    /// The placeholder that `hyper` gets instead of the target.
    pub(super) fn placeholder(&self) -> Option<String> {
        self.target.as_ref().map(|target| "/".repeat(target.len()))
    }
}

/// A stream for one request, which rewrites its head. The first write must contain the whole head.
pub(super) struct Respelling<S> {
    stream: S,
    spelling: Spelling,
    /// The rewritten bytes of the first write that have not been sent yet.
    first: Option<Vec<u8>>,
}

impl<S> Respelling<S> {
    pub(super) const fn new(stream: S, spelling: Spelling) -> Self {
        Self { stream, spelling, first: None }
    }
}

/// Returns the start of a request with its head rewritten in this spelling. Its length does not change.
fn respelled(request: &[u8], Spelling { names, target }: &Spelling) -> Vec<u8> {
    let mut bytes = request.to_vec();
    if let Some(target) = target
        && let Some(placeholder) = bytes.split_mut(|byte| *byte == b' ').nth(1)
    {
        placeholder.copy_from_slice(target.as_bytes());
    }
    let lines = bytes.split_mut(|byte| *byte == b'\n').skip(1);
    for line in lines.take_while(|line| !line.trim_ascii().is_empty()) {
        let length = line.iter().position(|byte| *byte == b':').unwrap_or(0);
        if let Some(name) = names.iter().find(|name| name.as_bytes().eq_ignore_ascii_case(&line[..length])) {
            line[..length].copy_from_slice(name.as_bytes());
        }
    }
    bytes
}

impl<S: AsyncRead + Unpin> AsyncRead for Respelling<S> {
    fn poll_read(mut self: Pin<&mut Self>, context: &mut Context<'_>, into: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_read(context, into)
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for Respelling<S> {
    fn poll_write(self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        self.poll_write_vectored(context, &[IoSlice::new(bytes)])
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        parts: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let (Self { stream, spelling, first }, mut parts) = (self.get_mut(), parts.to_vec());
        let Some(offered) = parts.first_mut() else { return Poll::Ready(Ok(0)) };
        let first = first.get_or_insert_with(|| respelled(offered, spelling));
        if !first.is_empty() {
            *offered = IoSlice::new(first);
        }
        let written = ready!(Pin::new(stream).poll_write_vectored(context, &parts))?;
        first.drain(..written.min(first.len()));
        Poll::Ready(Ok(written))
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_target_is_sent_as_recorded_but_for_what_would_end_it() {
        let mut spelling = Spelling::default();
        spelling.keep_target("/a?q={\"ä\":1}&n>=0#x y\n");
        let placeholder: hyper::Uri = spelling.placeholder().unwrap().parse().unwrap();
        let sent = respelled(format!("GET {placeholder} HTTP/1.1\r\n\r\n").as_bytes(), &spelling);
        assert_eq!(sent, "GET /a?q={\"ä\":1}&n>=0#x%20y%0A HTTP/1.1\r\n\r\n".as_bytes());
    }

    #[test]
    fn only_whole_names_in_the_head_are_respelled() {
        let spelling = Spelling { names: ["X-ID".to_owned()].into(), target: None };
        let sent = respelled(b"PUT / HTTP/1.1\r\nx-id: x-id\r\nx-ids: 2\r\n\r\nx-id: 3", &spelling);
        assert_eq!(sent, b"PUT / HTTP/1.1\r\nX-ID: x-id\r\nx-ids: 2\r\n\r\nx-id: 3");
    }
}
