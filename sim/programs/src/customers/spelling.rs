//! Sends the names of headers as a test has spelled them. `hyper` writes small letters, and some applications tell the difference.

use std::{
    collections::BTreeSet,
    io::{self, IoSlice},
    pin::Pin,
    task::{Context, Poll, ready},
};

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

/// A stream for one request, whose first write offers the whole head.
pub(super) struct Respelling<S> {
    stream: S,
    names: BTreeSet<String>,
    /// What is left to send of the first write.
    first: Option<Vec<u8>>,
}

impl<S> Respelling<S> {
    pub(super) const fn new(stream: S, names: BTreeSet<String>) -> Self {
        Self { stream, names, first: None }
    }
}

/// The start of a request with these names in its head. Its length stays.
fn respelled(request: &[u8], names: &BTreeSet<String>) -> Vec<u8> {
    let mut bytes = request.to_vec();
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
        let (Self { stream, names, first }, mut parts) = (self.get_mut(), parts.to_vec());
        let Some(offered) = parts.first_mut() else { return Poll::Ready(Ok(0)) };
        let first = first.get_or_insert_with(|| respelled(offered, names));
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
    fn only_whole_names_in_the_head_are_respelled() {
        let sent = respelled(b"PUT / HTTP/1.1\r\nx-id: x-id\r\nx-ids: 2\r\n\r\nx-id: 3", &["X-ID".to_owned()].into());
        assert_eq!(sent, b"PUT / HTTP/1.1\r\nX-ID: x-id\r\nx-ids: 2\r\n\r\nx-id: 3");
    }
}
