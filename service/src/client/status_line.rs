//! Recovers the status of a response whose head cannot be read in full, by keeping a copy of its first bytes.

use std::{
    io,
    pin::Pin,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    task::{Context, Poll, ready},
};

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

/// Enough for a status line that follows some interim (1xx) responses.
const BYTES_MAX: usize = 2_048;

/// The first bytes of the response that a connection is receiving.
#[derive(Clone, Default)]
pub(super) struct FirstBytes(Arc<Mutex<Vec<u8>>>);

impl FirstBytes {
    /// Discards the bytes. It is called before each request.
    pub(super) fn clear(&self) {
        self.bytes().clear();
    }

    /// Returns the first status that is not an interim (1xx) one.
    pub(super) fn status(&self) -> Option<u16> {
        let text = String::from_utf8_lossy(&self.bytes()).replace('\r', "");
        // A head begins with a line such as `HTTP/1.1 200 OK`, which must be complete, and ends with an empty line.
        let status = |head: &str| {
            let code = head.split_once('\n')?.0.strip_prefix("HTTP/1.")?.split(' ').nth(1)?;
            code.parse().ok().filter(|status| (100..600).contains(status))
        };
        text.split_inclusive("\n\n").map_while(status).find(|status| *status >= 200)
    }

    fn bytes(&self) -> MutexGuard<'_, Vec<u8>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// A stream that copies the first bytes of each response that it reads.
pub(super) struct Recording<S>(pub(super) S, pub(super) FirstBytes);

impl<S: AsyncRead + Unpin> AsyncRead for Recording<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let before = buffer.filled().len();
        ready!(Pin::new(&mut self.0).poll_read(context, buffer))?;
        let mut bytes = self.1.bytes();
        let room = BYTES_MAX - bytes.len();
        bytes.extend(buffer.filled()[before..].iter().take(room));
        Poll::Ready(Ok(()))
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for Recording<S> {
    fn poll_write(mut self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.0).poll_write(context, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_shutdown(context)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_whole_status_line_of_a_final_answer_counts() {
        for (bytes, status) in [
            ("HTTP/1.1 201 Created\r\nContent-Length: many", Some(201)),
            ("HTTP/1.1 100 Continue\r\n\r\nHTTP/1.0 402\n", Some(402)),
            ("HTTP/1.1 103 Early Hints\r\nLink: x\r\n\r\n", None),
            ("HTTP/1.1 201", None),
            ("220 mail.example\r\n\r\nHTTP/1.1 200 OK\r\n", None),
        ] {
            assert_eq!(FirstBytes(Arc::new(Mutex::new(bytes.into()))).status(), status, "{bytes}");
        }
    }
}
